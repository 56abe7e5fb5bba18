-- A refund finds the payment of its order.
CREATE INDEX IF NOT EXISTS payment_order ON payment (order_id);
