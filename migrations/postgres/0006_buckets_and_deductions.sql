-- Copies of two settings, for jobs and views.
ALTER TABLE activity ADD COLUMN gate VARCHAR(32) NULL;
ALTER TABLE activity ADD COLUMN deduct VARCHAR(16) NOT NULL DEFAULT 'on-order';

-- The available stock of a db-buckets activity, whose `activity_sku.available` is unused and stays 0.
-- `version` and `sells_until` have the same meaning as in `activity_sku`.
CREATE TABLE stock_bucket (
  activity_id VARCHAR(36) COLLATE "C" NOT NULL,
  sku VARCHAR(64) COLLATE "C" NOT NULL,
  bucket BIGINT NOT NULL,
  available BIGINT NOT NULL CHECK (available >= 0),
  version BIGINT NOT NULL DEFAULT 0,
  sells_until BIGINT NOT NULL,
  PRIMARY KEY (activity_id, sku, bucket)
) WITH (fillfactor = 20);

-- The orders whose units were deducted by their payment.
CREATE TABLE deduction (
  order_id VARCHAR(36) COLLATE "C" PRIMARY KEY,
  activity_id VARCHAR(36) COLLATE "C" NOT NULL,
  deducted_at BIGINT NOT NULL
);
CREATE INDEX deduction_activity ON deduction (activity_id, deducted_at);

-- With deduction on payment, an order that was never paid appears in neither view.
CREATE OR REPLACE VIEW stock_ledger AS
  SELECT o.id AS order_id, line.sku, 'DEDUCT' AS kind,
    line.quantity, COALESCE(d.deducted_at, o.created_at) AS at
  FROM orders o JOIN activity a ON a.id = o.activity_id LEFT JOIN deduction d ON d.order_id = o.id,
    jsonb_to_recordset(cart::jsonb) AS line (sku text, quantity bigint)
  WHERE o.state <> 'REJECTED' AND (a.deduct = 'on-order' OR d.order_id IS NOT NULL)
  UNION ALL
  SELECT o.id, line.sku, 'RELEASE',
    line.quantity, o.closed_at
  FROM orders o JOIN activity a ON a.id = o.activity_id LEFT JOIN deduction d ON d.order_id = o.id,
    jsonb_to_recordset(cart::jsonb) AS line (sku text, quantity bigint)
  WHERE o.state = 'CLOSED' AND (a.deduct = 'on-order' OR d.order_id IS NOT NULL);

CREATE OR REPLACE VIEW live_line AS
  SELECT o.activity_id, line.sku, line.quantity
  FROM orders o JOIN activity a ON a.id = o.activity_id,
    jsonb_to_recordset(cart::jsonb) AS line (sku text, quantity bigint)
  WHERE o.live_key IS NOT NULL AND (a.deduct = 'on-order' OR o.state = 'PAID');
