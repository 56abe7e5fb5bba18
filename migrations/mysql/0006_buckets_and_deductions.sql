-- Copies of two settings, for jobs and views.
ALTER TABLE activity ADD COLUMN gate VARCHAR(32) NULL;
ALTER TABLE activity ADD COLUMN deduct VARCHAR(16) NOT NULL DEFAULT 'on-order';

-- The available stock of a db-buckets activity, whose `activity_sku.available` is unused and stays 0.
-- `version` and `sells_until` have the same meaning as in `activity_sku`.
CREATE TABLE stock_bucket (
  activity_id VARCHAR(36) NOT NULL,
  sku VARCHAR(64) NOT NULL,
  bucket BIGINT NOT NULL,
  available BIGINT NOT NULL CHECK (available >= 0),
  version BIGINT NOT NULL DEFAULT 0,
  sells_until BIGINT NOT NULL,
  PRIMARY KEY (activity_id, sku, bucket)
) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;

-- The orders whose units were deducted by their payment. A refund sets `released_at`.
CREATE TABLE deduction (
  order_id VARCHAR(36) PRIMARY KEY,
  activity_id VARCHAR(36) NOT NULL,
  deducted_at BIGINT NOT NULL,
  released_at BIGINT NULL
) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE INDEX deduction_activity ON deduction (activity_id, deducted_at);
CREATE INDEX deduction_released ON deduction (activity_id, released_at);
