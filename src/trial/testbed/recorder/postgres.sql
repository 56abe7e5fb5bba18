-- Records every stock write with its buyers and its old and new values. `seen` is a `StockWrite`.
CREATE TABLE stock_write (
  n bigserial PRIMARY KEY, activity_id text, sku text, at timestamptz, seen json);

CREATE FUNCTION record_write(sale text, sku text, was bigint, became bigint, fence json)
RETURNS void LANGUAGE sql AS $$
  INSERT INTO stock_write (activity_id, sku, at, seen)
  SELECT sale, sku, clock_timestamp(), json_build_object(
    'was', was, 'became', became, 'fence', fence,
    'moved', COALESCE(SUM(CASE
      WHEN a.deduct = 'on-payment' THEN -(o.state = 'PAID')::int
      WHEN o.live_key IS NULL THEN 1
      ELSE -1 END), 0),
    'buyers', COALESCE(string_agg(user_id, ', '), 'no buyer'))
  FROM orders o JOIN activity a ON a.id = o.activity_id
  WHERE a.id = sale AND o.xmin = pg_current_xact_id()::xid
$$;

CREATE FUNCTION record_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  PERFORM record_write(NEW.activity_id, NEW.sku, OLD.available, NEW.available,
    json_build_array(NEW.fence_generation, NEW.fence));
  RETURN NULL;
END $$;

CREATE TRIGGER record_row AFTER UPDATE OF available ON activity_sku
  FOR EACH ROW EXECUTE FUNCTION record_row();

-- A statement that writes one or more buckets of a SKU counts as one write of their sum.
CREATE FUNCTION record_buckets() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  PERFORM record_write(activity_id, sku, (SUM(available) - delta)::bigint, SUM(available)::bigint,
    '[0, 0]')
  FROM stock_bucket JOIN (
    SELECT activity_id, sku, SUM(new_rows.available - old_rows.available) AS delta
    FROM new_rows JOIN old_rows USING (activity_id, sku, bucket) GROUP BY activity_id, sku
  ) AS written USING (activity_id, sku)
  GROUP BY activity_id, sku, delta;
  RETURN NULL;
END $$;

CREATE TRIGGER record_buckets AFTER UPDATE ON stock_bucket
  REFERENCING OLD TABLE AS old_rows NEW TABLE AS new_rows
  FOR EACH STATEMENT EXECUTE FUNCTION record_buckets();
