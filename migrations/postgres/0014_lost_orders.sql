-- 1 while the activity is paused because the database lacks an order that a process has confirmed.
ALTER TABLE activity ADD COLUMN has_lost_orders BIGINT NOT NULL DEFAULT 0;
-- A missing order pauses the activity only if it is newer. The loss of an older one has been reported, or it belonged
-- to a deleted activity with the same id.
ALTER TABLE activity ADD COLUMN expects_orders_after BIGINT NOT NULL DEFAULT 0;
