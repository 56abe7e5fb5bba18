//! Keeps triggers from firing during a reset.

use flashlock_lab::server::DatabaseKind;

use super::{Database, MYSQL_SYSTEM_SCHEMAS};
use crate::file::quoting::{sql_name, sql_string};

/// A reset acts as a replica, in which PostgreSQL fires only the triggers that ask for it.
const POSTGRES_CHANGES: &str = "
    SELECT format('ALTER TABLE %s %s TRIGGER %I', tgrelid::regclass, CASE tgenabled WHEN 'A' THEN 'ENABLE' ELSE 'DISABLE' END, tgname)
    FROM pg_trigger WHERE tgenabled IN ('A', 'R')";

pub(super) async fn exempt_resets(database: &Database) -> Result<(), String> {
    if database.product != DatabaseKind::Postgres {
        return add_guards(database).await;
    }
    for sql in database.values(POSTGRES_CHANGES).await? {
        database.rows(&sql).await?;
    }
    Ok(())
}

/// MariaDB and MySQL cannot switch a trigger off. Each is recreated so that it does nothing in a session
/// that has set `@audit_reset`.
async fn add_guards(database: &Database) -> Result<(), String> {
    let name =
        |text: &Option<String>| sql_name(text.as_deref().unwrap_or_default(), database.product);
    let list = format!(
        "SELECT trigger_schema, trigger_name, DATABASE() FROM information_schema.triggers \
         WHERE trigger_schema NOT IN {MYSQL_SYSTEM_SCHEMAS} ORDER BY action_order"
    );
    for row in database.rows(&list).await? {
        let [schema, trigger, own_schema] = [&row[0], &row[1], &row[2]].map(name);
        let shown = database
            .values(&format!("SHOW CREATE TRIGGER {schema}.{trigger}"))
            .await?;
        let unreadable = || format!("the trigger {trigger} cannot be read");
        let [_, mode, definition, ..] = shown.as_slice() else {
            return Err(unreadable());
        };
        let (head, body) = definition.split_at(body_start(definition).ok_or_else(unreadable)?);
        let body = body.trim_end().trim_end_matches(';');
        let mode = sql_string(mode, database.product);

        for sql in [
            format!(
                "USE {schema}; DROP TRIGGER {trigger}; SET @mode = @@sql_mode, sql_mode = {mode}"
            ),
            format!("{head} IF @audit_reset IS NULL THEN {body}\n; END IF"),
            format!("SET sql_mode = @mode; USE {own_schema}"),
        ] {
            database.rows(&sql).await?;
        }
    }
    Ok(())
}

/// Returns the index after `FOR EACH ROW`.
fn body_start(definition: &str) -> Option<usize> {
    let upper = definition.to_ascii_uppercase();
    let ends = upper.match_indices("ROW").map(|(at, word)| at + word.len());
    ends.into_iter().find(|end| {
        upper[..*end]
            .split_whitespace()
            .rev()
            .take(3)
            .eq(["ROW", "EACH", "FOR"])
    })
}
