//! Lists the shop's tables, without the copies of snapshots.

use flashlock_lab::server::DatabaseKind;

use super::{Database, MYSQL_SYSTEM_SCHEMAS};

const POSTGRES_TABLES: &str = "
    SELECT quote_ident(nspname) || '.' || quote_ident(relname), string_agg(quote_ident(attname), ', '),
      string_agg(quote_ident(attname), ', ') FILTER (WHERE attnum = ANY (indkey))
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid
      LEFT JOIN pg_index ON indrelid = c.oid AND indisprimary
    WHERE relkind = 'r' AND nspname !~ '^(pg_|audit_snapshot|information_schema$)'
      AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
    GROUP BY nspname, relname";
const MYSQL_TABLES: &str = "
    SET group_concat_max_len = 1000000;
    SELECT CONCAT('`', REPLACE(t.table_schema, '`', '``'), '`.`', REPLACE(t.table_name, '`', '``'), '`'),
      GROUP_CONCAT(CONCAT('`', REPLACE(column_name, '`', '``'), '`')),
      GROUP_CONCAT(IF(column_key = 'PRI', CONCAT('`', REPLACE(column_name, '`', '``'), '`'), NULL))
    FROM information_schema.tables t JOIN information_schema.columns c
      ON c.table_schema = t.table_schema AND c.table_name = t.table_name
    WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND COALESCE(generation_expression, '') = ''
      AND t.table_schema NOT IN $SYSTEM AND t.table_schema NOT LIKE 'audit_snapshot%'
    GROUP BY t.table_schema, t.table_name";

/// The names in a table's description are quoted.
pub(super) struct Table {
    pub name: String,
    /// The columns that can be written.
    pub columns: String,
    /// The primary key, if it is one column.
    pub key: Option<String>,
}

impl Table {
    pub(super) async fn all(database: &Database) -> Result<Vec<Self>, String> {
        let sql = match database.product {
            DatabaseKind::Postgres => POSTGRES_TABLES.to_string(),
            _ => MYSQL_TABLES.replace("$SYSTEM", MYSQL_SYSTEM_SCHEMAS),
        };
        let tables = database.rows(&sql).await?.into_iter().map(|row| Self {
            name: row[0].clone().unwrap_or_default(),
            columns: row[1].clone().unwrap_or_default(),
            key: row[2].clone().filter(|key| !key.contains(',')),
        });
        Ok(tables.collect())
    }

    /// Returns the name in lower case, without its schema and quotes.
    pub(super) fn short_name(&self) -> String {
        let name = self.name.rsplit('.').next().unwrap_or_default();
        name.replace(['"', '`'], "").to_lowercase()
    }
}
