//! Simulates work inside the critical section, with a trigger that sleeps while the stock is locked.
//!
//! The work is per order. Each order of a trial has one unit, so a write sleeps once for each unit that it
//! deducts, and at least once. Every such write adds one to the version, or deletes a unit's row.

use flashlock_lab::LabError;

use crate::final_state::execute;
use crate::record::Record;

const POSTGRES_TRIGGERS: &str = "
    CREATE TABLE comparison_delay (activity_id text PRIMARY KEY, s float8);
    CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN PERFORM pg_sleep(s * GREATEST(OLD.available - NEW.available, 1))
            FROM comparison_delay WHERE activity_id = NEW.activity_id;
        RETURN NEW; END';
    CREATE TRIGGER hold BEFORE UPDATE OF available ON activity_sku
        FOR EACH ROW WHEN (NEW.version = OLD.version + 1) EXECUTE FUNCTION hold();
    CREATE FUNCTION hold_buckets() RETURNS trigger LANGUAGE plpgsql AS
        'DECLARE units float8 := (SELECT SUM(available) FROM replaced) - (SELECT SUM(available) FROM written);
        BEGIN PERFORM pg_sleep(s * GREATEST(units, 1)) FROM comparison_delay
            WHERE activity_id IN (SELECT activity_id FROM written);
        RETURN NULL; END';
    CREATE TRIGGER hold AFTER UPDATE ON stock_bucket REFERENCING OLD TABLE AS replaced NEW TABLE AS written
        FOR EACH STATEMENT EXECUTE FUNCTION hold_buckets();
    CREATE FUNCTION hold_unit() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN PERFORM pg_sleep(s) FROM comparison_delay WHERE activity_id = OLD.activity_id; RETURN NULL; END';
    CREATE TRIGGER hold_unit AFTER DELETE ON stock_bucket FOR EACH ROW EXECUTE FUNCTION hold_unit();";

/// MySQL has only row triggers, so an order that takes from several buckets sleeps for each.
const MYSQL_TRIGGERS: &str = "
    CREATE TABLE comparison_delay (activity_id VARCHAR(36) PRIMARY KEY, s DOUBLE)
        CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
    CREATE PROCEDURE hold(activity VARCHAR(36) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin, units BIGINT) BEGIN
        DECLARE seconds DOUBLE;
        SELECT COALESCE(MAX(s), 0) INTO seconds FROM comparison_delay WHERE activity_id = activity;
        DO SLEEP(seconds * GREATEST(units, 1));
    END;
    CREATE TRIGGER hold BEFORE UPDATE ON activity_sku FOR EACH ROW
        IF NEW.version = OLD.version + 1 THEN CALL hold(NEW.activity_id, OLD.available - NEW.available); END IF;
    CREATE TRIGGER hold_buckets BEFORE UPDATE ON stock_bucket FOR EACH ROW
        CALL hold(NEW.activity_id, OLD.available - NEW.available);
    CREATE TRIGGER hold_unit AFTER DELETE ON stock_bucket FOR EACH ROW CALL hold(OLD.activity_id, 1);";

/// Creates the triggers in the database at `url`. The service's tables must exist.
pub(super) async fn install(url: &str) -> Result<(), LabError> {
    let triggers = if url.starts_with("postgres") {
        POSTGRES_TRIGGERS
    } else {
        MYSQL_TRIGGERS
    };
    execute(url, triggers.to_string()).await
}

/// Makes the triggers sleep for the `hold_ms` of the trial.
pub(super) async fn apply(url: &str, record: &Record) -> Result<(), LabError> {
    let activity = record.activity;
    let seconds = record.trial.conditions.hold_ms / 1e3;
    let sql = format!("INSERT INTO comparison_delay VALUES ('{activity}', {seconds})");
    execute(url, sql).await
}
