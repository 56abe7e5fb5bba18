-- A refund finds the payment of its order.
CREATE INDEX payment_order ON payment (order_id);
