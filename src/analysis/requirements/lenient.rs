//! Accepts requirements as people type them: in any case, and with numbers or lists in quotes.

use std::collections::BTreeMap;

use serde_json::json;
use toml::{Spanned, Table, Value};

use super::number::Quantity;
use super::prompt;

const FLAGS: [&str; 4] = ["fairness", "failover", "batching", "replicated"];
/// The databases, which people list among their servers.
const DATABASES: [&str; 4] = ["postgres", "mysql", "mariadb", "sqlite"];

/// Returns the fields of a file in the form that deserialization expects.
pub(super) fn fields(source: &str) -> Result<Table, String> {
    // Text that is copied from a web page or typed with an input method has other spaces than TOML allows.
    let source = &source.replace(|it: char| it.is_whitespace() && !it.is_ascii(), " ");
    let written: BTreeMap<String, Spanned<Value>> =
        toml::from_str(source).map_err(|error| error.to_string())?;
    let mut fields = Table::new();
    for (name, value) in written {
        let text = match value.get_ref() {
            Value::String(text) => text.trim().to_string(),
            // Only the source tells 80.000 from 80.0.
            Value::Float(_) => source[value.span()].replace('_', ""),
            other => json!(other).to_string(),
        };
        let value = normalized(&name, value.get_ref(), &text.to_lowercase())?;
        fields.insert(name, value);
    }
    move_database_from_servers(&mut fields)?;
    Ok(fields)
}

fn normalized(name: &str, value: &Value, text: &str) -> Result<Value, String> {
    if let Some(quantity) = Quantity::of(name) {
        let number = quantity
            .read(name, text)
            .map_err(|problem| problem.to_string())?;
        Ok(match quantity {
            Quantity::Count => Value::Integer(number as i64),
            Quantity::Amount | Quantity::Delay => Value::Float(number),
        })
    } else if FLAGS.contains(&name) {
        Ok(prompt::flag(text)
            .or(Err(format!("{name} must be true or false")))?
            .into())
    } else if name == "servers" {
        let names = prompt::words(text).map(canonical);
        Ok(Value::from(names.collect::<Vec<_>>()))
    } else if value.is_str() {
        Ok(canonical(text).into())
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
