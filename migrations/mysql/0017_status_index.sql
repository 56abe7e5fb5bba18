-- The list of an activity's orders in one state.
CREATE INDEX orders_status ON orders (activity_id, state, created_at);
