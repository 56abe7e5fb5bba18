//! Accepts requirements as people type them: in any case, and with numbers or lists in quotes.

use serde_json::json;
use toml::{Table, Value};

use super::prompt;

/// The fields that are whole numbers, and the other numbers.
const COUNTS: [&str; 5] = ["zones", "buyers", "processes", "skus", "extra_statements"];
const AMOUNTS: [&str; 5] = ["peak_rate_per_s", "stock", "rtt_ms", "hold_ms", "p99_ms"];
const FLAGS: [&str; 4] = ["fairness", "failover", "batching", "replicated"];
/// The databases, which people list among their servers.
const DATABASES: [&str; 4] = ["postgres", "mysql", "mariadb", "sqlite"];

/// Rewrites the fields of a file into the form that deserialization expects.
pub(super) fn normalize(fields: &mut Table) -> Result<(), String> {
    for (name, value) in fields.iter_mut() {
        *value = normalized(name, value).map_err(|expected| format!("{name}: {expected}"))?;
    }
    move_database_from_servers(fields)
}

fn normalized(name: &str, value: &Value) -> Result<Value, &'static str> {
    let text = match value {
        Value::String(text) => text.trim().to_lowercase(),
        other => json!(other).to_string().to_lowercase(),
    };
    if AMOUNTS.contains(&name) {
        Ok(prompt::number(&text)?.into())
    } else if COUNTS.contains(&name) {
        let count = prompt::number(&text).ok().filter(|it| it.fract() == 0.0);
        Ok((count.ok_or("expected a whole number")? as i64).into())
    } else if FLAGS.contains(&name) {
        Ok(prompt::flag(&text)
            .or(Err("expected true or false"))?
            .into())
    } else if name == "servers" {
        let names = prompt::words(&text).map(canonical);
        Ok(Value::from(names.collect::<Vec<_>>()))
    } else if value.is_str() {
        Ok(canonical(&text).into())
    } else {
        Ok(value.clone())
    }
}

fn canonical(name: &str) -> &str {
    match name {
        "postgresql" => "postgres",
        other => other,
    }
}

/// A database among the servers is the database of the sale, unless another field names that.
fn move_database_from_servers(fields: &mut Table) -> Result<(), String> {
    let Some(Value::Array(servers)) = fields.get_mut("servers") else {
        return Ok(());
    };
    let is_database = |name: &mut Value| DATABASES.iter().any(|it| name.as_str() == Some(it));
    let mut databases: Vec<_> = servers.extract_if(.., is_database).collect();
    databases.dedup();

    if databases.len() > 1 && !fields.contains_key("database") {
        return Err("servers lists several databases: name that of the sale in database".into());
    }
    if let Some(database) = databases.pop() {
        fields.entry("database").or_insert(database);
    }
    Ok(())
}
