-- The views no longer depend on the user who created them, who may be dropped.
CREATE OR REPLACE SQL SECURITY INVOKER VIEW stock_ledger AS
  SELECT o.id AS order_id, CONVERT(line.sku USING utf8mb4) COLLATE utf8mb4_bin AS sku, 'DEDUCT' AS kind,
    line.quantity, COALESCE(d.deducted_at, o.created_at) AS at
  FROM orders o JOIN activity a ON a.id = o.activity_id LEFT JOIN deduction d ON d.order_id = o.id,
    JSON_TABLE(o.cart, '$[*]' COLUMNS (
      sku VARCHAR(64) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin PATH '$.sku',
      quantity BIGINT PATH '$.quantity'
    )) AS line
  WHERE o.state <> 'REJECTED' AND (a.deduct = 'on-order' OR d.order_id IS NOT NULL)
  UNION ALL
  SELECT o.id, CONVERT(line.sku USING utf8mb4) COLLATE utf8mb4_bin AS sku, 'RELEASE',
    line.quantity, o.closed_at
  FROM orders o JOIN activity a ON a.id = o.activity_id LEFT JOIN deduction d ON d.order_id = o.id,
    JSON_TABLE(o.cart, '$[*]' COLUMNS (
      sku VARCHAR(64) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin PATH '$.sku',
      quantity BIGINT PATH '$.quantity'
    )) AS line
  WHERE o.state = 'CLOSED' AND (a.deduct = 'on-order' OR d.order_id IS NOT NULL);

CREATE OR REPLACE SQL SECURITY INVOKER VIEW live_line AS
  SELECT o.activity_id, CONVERT(line.sku USING utf8mb4) COLLATE utf8mb4_bin AS sku, line.quantity
  FROM orders o JOIN activity a ON a.id = o.activity_id,
    JSON_TABLE(o.cart, '$[*]' COLUMNS (
      sku VARCHAR(64) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin PATH '$.sku',
      quantity BIGINT PATH '$.quantity'
    )) AS line
  WHERE o.live_key IS NOT NULL AND (a.deduct = 'on-order' OR o.state = 'PAID');
