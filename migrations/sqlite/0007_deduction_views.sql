-- With deduction on payment, an order that was never paid appears in neither view.
DROP VIEW stock_ledger;
CREATE VIEW IF NOT EXISTS stock_ledger AS
  SELECT o.id AS order_id, line.value ->> 'sku' AS sku, 'DEDUCT' AS kind,
    line.value ->> 'quantity' AS quantity, COALESCE(d.deducted_at, o.created_at) AS at
  FROM orders o JOIN activity a ON a.id = o.activity_id LEFT JOIN deduction d ON d.order_id = o.id,
    json_each(cart) AS line
  WHERE o.state <> 'REJECTED' AND (a.deduct = 'on-order' OR d.order_id IS NOT NULL)
  UNION ALL
  SELECT o.id, line.value ->> 'sku' AS sku, 'RELEASE',
    line.value ->> 'quantity' AS quantity, o.closed_at
  FROM orders o JOIN activity a ON a.id = o.activity_id LEFT JOIN deduction d ON d.order_id = o.id,
    json_each(cart) AS line
  WHERE o.state = 'CLOSED' AND (a.deduct = 'on-order' OR d.order_id IS NOT NULL);

DROP VIEW live_line;
CREATE VIEW IF NOT EXISTS live_line AS
  SELECT o.activity_id, line.value ->> 'sku' AS sku, line.value ->> 'quantity' AS quantity
  FROM orders o JOIN activity a ON a.id = o.activity_id,
    json_each(cart) AS line
  WHERE o.live_key IS NOT NULL AND (a.deduct = 'on-order' OR o.state = 'PAID');
