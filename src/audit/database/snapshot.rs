//! Restores the tables that a trial has changed, while the shop keeps its connections.
//!
//! Sequences are not restored, so the shop never sees an id twice.

use std::collections::BTreeSet;

use flashlock_lab::server::DatabaseKind;

use super::table::Table;
use super::{Database, trigger};

/// The schema that holds the copies.
pub(crate) const COPIES: &str = "audit_snapshot";
/// A table of this size is rewritten only if deleting its new rows does not restore it.
const LARGE_ROWS_MIN: u64 = 1000;

pub(crate) struct Snapshot(Vec<SavedTable>);

struct SavedTable {
    table: Table,
    copy: String,
    rows: u64,
    /// The checksum from when the table last equalled its copy.
    checksum: Option<String>,
}

impl Snapshot {
    /// Copies the tables, and prepares the database for [`Self::restore`]. `earlier` counts the other snapshots.
    pub(crate) async fn take(database: &Database, earlier: usize) -> Result<Self, String> {
        if earlier == 0 {
            trigger::exempt_resets(database).await?;
        }
        let mut snapshot = Self::copy_to(database, &format!("{COPIES}{earlier}")).await?;
        for saved in &mut snapshot.0 {
            let count = database
                .values(&format!("SELECT COUNT(*) FROM {}", saved.copy))
                .await?;
            saved.rows = count.concat().parse().unwrap_or(0);
            saved.checksum = saved.current_checksum(database).await?;
            if let Some(key) = saved
                .table
                .key
                .take()
                .filter(|_| saved.rows >= LARGE_ROWS_MIN)
            {
                // This fails for a key on the prefix of a text, whose table is then rewritten.
                let indexed = write(
                    database,
                    format!("ALTER TABLE {} ADD PRIMARY KEY ({key});", saved.copy),
                )
                .await;
                saved.table.key = indexed.is_ok().then_some(key);
            }
        }
        Ok(snapshot)
    }

    /// Copies the columns that can be written to the schema [`COPIES`].
    pub(crate) async fn copy(database: &Database) -> Result<Self, String> {
        Self::copy_to(database, COPIES).await
    }

    async fn copy_to(database: &Database, schema: &str) -> Result<Self, String> {
        let mut sql = format!("CREATE SCHEMA {schema};");
        let mut tables = Vec::new();
        for (index, table) in Table::all(database).await?.into_iter().enumerate() {
            let copy = format!("{schema}.t{index}");
            sql += &format!(
                "CREATE TABLE {copy} AS SELECT {} FROM {} {};",
                table.columns,
                only(database.product),
                table.name
            );
            tables.push(SavedTable {
                table,
                copy,
                rows: 0,
                checksum: None,
            });
        }
        write(database, sql).await?;
        Ok(Self(tables))
    }

    /// Returns a script that fills every table from its copy.
    pub(crate) fn script(&self, product: DatabaseKind) -> String {
        let (begin, finally) = without_constraints(product);
        let tables: String = self.0.iter().map(|it| it.rewrite(product)).collect();
        format!("{begin};\n{tables}COMMIT; {finally};\n")
    }

    /// Returns the name and the rows of the largest table, if that is large.
    pub(crate) fn largest_table(&self) -> Option<(String, u64)> {
        let largest = self.0.iter().max_by_key(|it| it.rows)?;
        (largest.rows >= LARGE_ROWS_MIN).then(|| (largest.table.short_name(), largest.rows))
    }

    /// Returns whether a saved row has been changed or deleted, in a table among `names` that gained at least
    /// `growth_min` rows between `earlier` and this snapshot.
    pub(crate) async fn has_changed_rows(
        &self,
        database: &Database,
        names: &BTreeSet<String>,
        earlier: &Self,
        growth_min: u64,
    ) -> Result<bool, String> {
        for SavedTable {
            table, copy, rows, ..
        } in &self.0
        {
            let has_grown = earlier
                .0
                .iter()
                .any(|it| it.table.name == table.name && it.rows + growth_min <= *rows);
            if !has_grown || !names.contains(&table.short_name()) {
                continue;
            }
            // Some of PostgreSQL's types, such as `json`, cannot be compared.
            let row = match database.product {
                DatabaseKind::Postgres => format!("ROW({})::text", table.columns),
                _ => table.columns.clone(),
            };
            let missing = format!(
                "SELECT {row} FROM {copy} EXCEPT SELECT {row} FROM {}",
                table.name
            );
            if !database
                .rows(&format!("SELECT 1 FROM ({missing}) missing LIMIT 1"))
                .await?
                .is_empty()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(crate) async fn restore(&mut self, database: &Database) -> Result<(), String> {
        let product = database.product;
        write(
            database,
            self.0
                .iter()
                .filter_map(|it| it.delete_appended_rows(product))
                .collect(),
        )
        .await?;

        let current = checksums(database, &self.0).await?;
        let mut changed = Vec::new();
        for (saved, mut checksum) in self.0.iter_mut().zip(current) {
            if let Some(sql) = saved
                .delete_new_rows(product)
                .filter(|_| checksum != saved.checksum)
            {
                write(database, sql).await?;
                checksum = saved.current_checksum(database).await?;
            }
            if checksum != saved.checksum {
                changed.push(saved);
            }
        }

        write(
            database,
            changed.iter().map(|it| it.rewrite(product)).collect(),
        )
        .await?;
        for saved in changed {
            saved.checksum = saved.current_checksum(database).await?;
        }
        Ok(())
    }
}

impl SavedTable {
    /// With ascending keys, this finds all new rows without a scan.
    fn delete_appended_rows(&self, product: DatabaseKind) -> Option<String> {
        let key = self.table.key.as_ref()?;
        let last = format!("SELECT {key} FROM {} ORDER BY 1 DESC LIMIT 1", self.copy);
        Some(format!("{} WHERE {key} > ({last});", self.delete(product)))
    }

    fn delete_new_rows(&self, product: DatabaseKind) -> Option<String> {
        let key = self.table.key.as_ref()?;
        let saved = format!(
            "SELECT 1 FROM {} saved WHERE saved.{key} = {}.{key}",
            self.copy, self.table.name
        );
        Some(format!(
            "{} WHERE NOT EXISTS ({saved});",
            self.delete(product)
        ))
    }

    fn rewrite(&self, product: DatabaseKind) -> String {
        let Table { name, columns, .. } = &self.table;
        let overriding = if product == DatabaseKind::Postgres {
            "OVERRIDING SYSTEM VALUE"
        } else {
            ""
        };
        format!(
            "{}; INSERT INTO {name} ({columns}) {overriding} SELECT {columns} FROM {};\n",
            self.delete(product),
            self.copy
        )
    }

    fn delete(&self, product: DatabaseKind) -> String {
        format!("DELETE FROM {} {}", only(product), self.table.name)
    }

    async fn current_checksum(&self, database: &Database) -> Result<Option<String>, String> {
        Ok(checksums(database, std::slice::from_ref(self))
            .await?
            .pop()
            .flatten())
    }
}

/// Returns the word that excludes the rows of inheriting tables.
fn only(product: DatabaseKind) -> &'static str {
    if product == DatabaseKind::Postgres {
        "ONLY"
    } else {
        ""
    }
}

/// Returns the statements before and after a transaction without foreign keys and triggers.
fn without_constraints(product: DatabaseKind) -> (&'static str, &'static str) {
    match product {
        DatabaseKind::Postgres => (
            "BEGIN; SET LOCAL session_replication_role = replica",
            "ROLLBACK",
        ),
        _ => (
            "SET @mode = @@sql_mode, sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', \
             foreign_key_checks = 0, @audit_reset = 1; BEGIN",
            "ROLLBACK; SET sql_mode = @mode, foreign_key_checks = 1, @audit_reset = NULL",
        ),
    }
}

async fn write(database: &Database, statements: String) -> Result<(), String> {
    if statements.is_empty() {
        return Ok(());
    }
    let (begin, finally) = without_constraints(database.product);
    let written = database
        .rows(&format!("{begin}; {statements} COMMIT"))
        .await;
    database.rows(finally).await?;
    written.map(drop)
}

/// On PostgreSQL, every write changes the number of rows or the transaction id of one.
async fn checksums(
    database: &Database,
    tables: &[SavedTable],
) -> Result<Vec<Option<String>>, String> {
    let query = |name: &String| match database.product {
        DatabaseKind::Postgres => {
            format!("SELECT COUNT(*) || ' ' || SUM(xmin::text::bigint) FROM ONLY {name};")
        }
        _ => format!("CHECKSUM TABLE {name};"),
    };
    let sql: String = tables.iter().map(|it| query(&it.table.name)).collect();
    if sql.is_empty() {
        return Ok(Vec::new());
    }
    let rows = database.rows(&sql).await?;
    Ok(rows
        .into_iter()
        .map(|mut row| row.pop().flatten())
        .collect())
}
