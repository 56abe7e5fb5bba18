-- The list of an activity's orders in one state. As an expression, this key is the planner's only choice for that
-- list, and no choice for any other query.
CREATE INDEX IF NOT EXISTS orders_status ON orders ((activity_id || ' ' || state), created_at);
