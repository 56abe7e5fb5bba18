//! Restores the tables that a trial has changed, while the shop keeps its connections.
//!
//! Sequences are not restored, so the shop never sees an id twice.

use super::Database;
use crate::harness::bench::plan::Product;

/// The schema that holds the copies.
const COPIES: &str = "audit_snapshot";

/// Each lists the quoted name of every table, and its columns that can be written.
const POSTGRES_TABLES: &str = "
    SELECT c.oid::regclass, string_agg(quote_ident(attname), ', ')
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid
    WHERE relkind = 'r' AND nspname !~ '^(pg_|information_schema$)'
      AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
    GROUP BY c.oid";
const MYSQL_TABLES: &str = "
    SET group_concat_max_len = 1000000;
    SELECT CONCAT('`', REPLACE(t.table_schema, '`', '``'), '`.`', REPLACE(t.table_name, '`', '``'), '`'),
      GROUP_CONCAT(CONCAT('`', REPLACE(column_name, '`', '``'), '`'))
    FROM information_schema.tables t JOIN information_schema.columns c
      ON c.table_schema = t.table_schema AND c.table_name = t.table_name
    WHERE table_type = 'BASE TABLE' AND COALESCE(generation_expression, '') = ''
      AND t.table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')
    GROUP BY t.table_schema, t.table_name";

pub(in crate::harness::audit) struct Snapshot {
    tables: Vec<Table>,
    /// One for each table, from when it last equalled its copy.
    checksums: Vec<Option<String>>,
}

struct Table {
    name: String,
    columns: String,
    copy: String,
}

impl Snapshot {
    pub(in crate::harness::audit) async fn take(database: &Database) -> Result<Self, String> {
        let list = match database.product {
            Product::Postgres => POSTGRES_TABLES,
            _ => MYSQL_TABLES,
        };
        let tables = database
            .rows(list)
            .await?
            .into_iter()
            .enumerate()
            .map(|(index, row)| Table {
                name: row[0].clone().unwrap_or_default(),
                columns: row[1].clone().unwrap_or_default(),
                copy: format!("{COPIES}.t{index}"),
            });
        let tables: Vec<_> = tables.collect();

        let mut sql = format!("CREATE SCHEMA {COPIES}");
        for Table {
            name,
            columns,
            copy,
        } in &tables
        {
            sql += &format!("; CREATE TABLE {copy} AS SELECT {columns} FROM {name}");
        }
        database.rows(&sql).await?;
        Ok(Self {
            checksums: checksums(database, tables.iter()).await?,
            tables,
        })
    }

    pub(in crate::harness::audit) async fn restore(
        &mut self,
        database: &Database,
    ) -> Result<(), String> {
        let current = checksums(database, self.tables.iter()).await?;
        let changed: Vec<_> = (0..current.len())
            .filter(|it| current[*it] != self.checksums[*it])
            .collect();
        if changed.is_empty() {
            return Ok(());
        }

        // Foreign keys, and on PostgreSQL triggers, are switched off meanwhile.
        let (begin, only, overriding, finally) = match database.product {
            Product::Postgres => (
                "BEGIN; SET LOCAL session_replication_role = replica",
                "ONLY",
                "OVERRIDING SYSTEM VALUE",
                "ROLLBACK",
            ),
            _ => (
                "SET @mode = @@sql_mode, sql_mode = 'NO_AUTO_VALUE_ON_ZERO', foreign_key_checks = 0; BEGIN",
                "",
                "",
                "ROLLBACK; SET sql_mode = @mode, foreign_key_checks = 1",
            ),
        };
        let tables = || changed.iter().map(|index| &self.tables[*index]);
        let mut sql = begin.to_string();
        for Table {
            name,
            columns,
            copy,
        } in tables()
        {
            sql += &format!(
                "; DELETE FROM {only} {name}; INSERT INTO {name} ({columns}) {overriding} SELECT {columns} FROM {copy}"
            );
        }
        let restored = database.rows(&format!("{sql}; COMMIT")).await;
        database.rows(finally).await?;
        restored?;

        for (index, checksum) in changed.iter().zip(checksums(database, tables()).await?) {
            self.checksums[*index] = checksum;
        }
        Ok(())
    }
}

/// On PostgreSQL, every write changes the number of rows or the transaction id of one.
async fn checksums(
    database: &Database,
    tables: impl Iterator<Item = &Table>,
) -> Result<Vec<Option<String>>, String> {
    let query = |Table { name, .. }: &Table| match database.product {
        Product::Postgres => {
            format!("SELECT COUNT(*) || ' ' || SUM(xmin::text::bigint) FROM ONLY {name};")
        }
        _ => format!("CHECKSUM TABLE {name};"),
    };
    let sql: String = tables.map(query).collect();
    if sql.is_empty() {
        return Ok(Vec::new());
    }
    let rows = database.rows(&sql).await?;
    Ok(rows
        .into_iter()
        .map(|mut row| row.pop().flatten())
        .collect())
}
