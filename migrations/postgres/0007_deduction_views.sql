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
