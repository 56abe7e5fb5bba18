//! Collects converted rows and inserts them into today's tables.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::store::Migrator;

/// Keeps a statement well below the parameter limit of every database.
const ROWS_PER_INSERT: usize = 500;

type NewRow = Map<String, Value>;

#[derive(Debug, Default)]
pub(super) struct Batch {
    rows_by_table: BTreeMap<&'static str, Vec<NewRow>>,
    /// Describes each record that was changed or left out, with its id.
    pub(super) notices: Vec<String>,
}

impl Batch {
    /// Adds a row, given as a JSON object of strings, integers and nulls. All rows of a table name
    /// the same columns.
    pub(super) fn add(&mut self, table: &'static str, row: Value) {
        let Value::Object(row) = row else {
            unreachable!("a row is a JSON object")
        };
        self.rows_by_table.entry(table).or_default().push(row);
    }

    pub(super) async fn insert(&self, database: &mut Migrator) -> sqlx::Result<()> {
        for (table, rows) in &self.rows_by_table {
            for rows in rows.chunks(ROWS_PER_INSERT) {
                // The statement's text depends on where the nulls are, so caching it would only use
                // memory.
                let mut insert = database
                    .dialect
                    .sql(&insert_statement(table, rows))
                    .persistent(false);
                for value in rows
                    .iter()
                    .flat_map(Map::values)
                    .filter(|value| !value.is_null())
                {
                    insert = match value {
                        Value::String(text) => insert.bind(text.clone()),
                        number => insert.bind(number.as_i64()),
                    };
                }
                database.rows(insert).await?;
            }
        }
        Ok(())
    }
}

fn insert_statement(table: &str, rows: &[NewRow]) -> String {
    let columns: Vec<&str> = rows[0].keys().map(String::as_str).collect();
    let tuples: Vec<String> = rows.iter().map(placeholders).collect();
    format!(
        "INSERT INTO {table} ({}) VALUES {}",
        columns.join(", "),
        tuples.join(", ")
    )
}

/// Writes nulls as literals, because PostgreSQL needs the column's type for a bound null.
fn placeholders(row: &NewRow) -> String {
    let values: Vec<&str> = row
        .values()
        .map(|value| if value.is_null() { "NULL" } else { "?" })
        .collect();
    format!("({})", values.join(", "))
}
