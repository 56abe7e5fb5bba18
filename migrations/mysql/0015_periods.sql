-- Each change of an activity's settings begins a period. A write of the stock requires the period of the settings
-- that its process has loaded. From now on, a SKU's available stock is that of its row and its buckets together.
ALTER TABLE activity_sku ADD COLUMN period_number BIGINT NOT NULL DEFAULT 0;
ALTER TABLE stock_bucket ADD COLUMN period_number BIGINT NOT NULL DEFAULT 0;
-- The settings of a period that begins once the activity's queue in Redis is empty.
ALTER TABLE activity ADD COLUMN next_terms TEXT NULL;

-- The periods that have ended. `gate_expires_at` is set while a period's keys have yet to be deleted from Redis.
CREATE TABLE activity_period (
  activity_id VARCHAR(36) NOT NULL,
  period_number BIGINT NOT NULL,
  ended_at BIGINT NOT NULL,
  terms TEXT NOT NULL,
  key_suffix VARCHAR(32) NOT NULL,
  gate_expires_at BIGINT NULL,
  PRIMARY KEY (activity_id, period_number)
) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE INDEX activity_period_gate ON activity_period (gate_expires_at);
