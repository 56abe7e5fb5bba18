-- Logs every change of an order or a stock row. A rollback removes its rows. The triggers only
-- append, and use no AUTO_INCREMENT, so that they make no transaction wait for another.
CREATE TABLE change_log (
  n BIGINT UNSIGNED PRIMARY KEY,
  activity_id VARCHAR(36) NOT NULL,
  source VARCHAR(16) NOT NULL,
  connection BIGINT NOT NULL,
  statement_at DATETIME(6) NOT NULL,
  at DATETIME(6) NOT NULL,
  -- The user of an order, or the SKU of a stock row.
  name VARBINARY(255) NOT NULL,
  -- For an order, 1 if it is live. For a stock row, its available units.
  was BIGINT NOT NULL,
  became BIGINT NOT NULL,
  is_newly_paid BIGINT NOT NULL DEFAULT 0,
  fence_generation BIGINT NOT NULL DEFAULT 0,
  fence BIGINT NOT NULL DEFAULT 0
) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;

CREATE TRIGGER log_new_order AFTER INSERT ON orders FOR EACH ROW
  INSERT INTO change_log VALUES (UUID_SHORT(), NEW.activity_id, 'order', CONNECTION_ID(),
    UTC_TIMESTAMP(6), SYSDATE(6), NEW.user_id, 0, NEW.live_key IS NOT NULL, 0, 0, 0);

CREATE TRIGGER log_order AFTER UPDATE ON orders FOR EACH ROW
  INSERT INTO change_log VALUES (UUID_SHORT(), NEW.activity_id, 'order', CONNECTION_ID(),
    UTC_TIMESTAMP(6), SYSDATE(6), NEW.user_id, OLD.live_key IS NOT NULL, NEW.live_key IS NOT NULL,
    NEW.state = 'PAID' AND OLD.state <> 'PAID', 0, 0);

-- Only a write of the count changes the version. A claim of the fence does not.
CREATE TRIGGER log_stock AFTER UPDATE ON activity_sku FOR EACH ROW
  IF NEW.version <> OLD.version THEN
    INSERT INTO change_log VALUES (UUID_SHORT(), NEW.activity_id, 'stock', CONNECTION_ID(),
      UTC_TIMESTAMP(6), SYSDATE(6), NEW.sku, OLD.available, NEW.available, 0,
      NEW.fence_generation, NEW.fence);
  END IF;

CREATE TRIGGER log_bucket AFTER UPDATE ON stock_bucket FOR EACH ROW
  INSERT INTO change_log VALUES (UUID_SHORT(), NEW.activity_id, 'bucket', CONNECTION_ID(),
    UTC_TIMESTAMP(6), SYSDATE(6), NEW.sku, OLD.available, NEW.available, 0, 0, 0);
