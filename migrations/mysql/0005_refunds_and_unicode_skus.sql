-- A refund finds the payment of its order.
CREATE INDEX payment_order ON payment (order_id);

-- Without a character set, JSON_TABLE converts a SKU to the database's default, often latin1.
CREATE OR REPLACE VIEW stock_ledger AS
  SELECT id AS order_id, CONVERT(line.sku USING utf8mb4) COLLATE utf8mb4_bin AS sku,
    'DEDUCT' AS kind, line.quantity, created_at AS at
  FROM orders, JSON_TABLE(cart, '$[*]' COLUMNS (
    sku VARCHAR(64) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin PATH '$.sku',
    quantity BIGINT PATH '$.quantity'
  )) AS line WHERE state <> 'REJECTED'
  UNION ALL
  SELECT id, CONVERT(line.sku USING utf8mb4) COLLATE utf8mb4_bin AS sku,
    'RELEASE', line.quantity, closed_at
  FROM orders, JSON_TABLE(cart, '$[*]' COLUMNS (
    sku VARCHAR(64) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin PATH '$.sku',
    quantity BIGINT PATH '$.quantity'
  )) AS line WHERE state = 'CLOSED';

CREATE OR REPLACE VIEW live_line AS
  SELECT activity_id, CONVERT(line.sku USING utf8mb4) COLLATE utf8mb4_bin AS sku, line.quantity
  FROM orders, JSON_TABLE(cart, '$[*]' COLUMNS (
    sku VARCHAR(64) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin PATH '$.sku',
    quantity BIGINT PATH '$.quantity'
  )) AS line WHERE live_key IS NOT NULL;
