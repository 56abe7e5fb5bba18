-- The list of an activity's orders in one state. As an expression, this key is no choice for any other query.
CREATE INDEX IF NOT EXISTS orders_status ON orders ((activity_id || ' ' || state), created_at);
