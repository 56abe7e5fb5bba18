-- Cancelled orders that a constraint or trigger keeps out of `orders`, even as REJECTED rows.
-- The columns have the same meaning as in that table.
CREATE TABLE order_tombstone (
  id VARCHAR(36) PRIMARY KEY,
  activity_id VARCHAR(36) NOT NULL,
  user_id VARBINARY(128) NOT NULL,
  state VARCHAR(16) NOT NULL,
  reason VARCHAR(32) NULL,
  cart TEXT NOT NULL,
  created_at BIGINT NOT NULL,
  pay_deadline BIGINT NULL,
  closed_at BIGINT NULL
) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE INDEX order_tombstone_created ON order_tombstone (activity_id, created_at);
CREATE INDEX order_tombstone_user ON order_tombstone (user_id, created_at);
