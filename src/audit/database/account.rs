//! Creates the databases and users that a shop or its dump expects.

use flashlock_lab::server::DatabaseKind;

use super::table::Table;
use super::{Database, MYSQL_SYSTEM_SCHEMAS};
use crate::file::quoting::{sql_name, sql_string};

impl Database {
    /// Returns the names of the server's databases, apart from its own.
    pub(crate) async fn names(&self) -> Result<Vec<String>, String> {
        let sql = match self.product {
            DatabaseKind::Postgres => {
                "SELECT datname FROM pg_database WHERE NOT datistemplate".to_string()
            }
            _ => format!(
                "SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN {MYSQL_SYSTEM_SCHEMAS}"
            ),
        };
        self.values(&sql).await
    }

    /// Returns whether the connection's current database has tables.
    pub(crate) async fn has_tables(&self) -> Result<bool, String> {
        Ok(match self.product {
            DatabaseKind::Postgres => !Table::all(self).await?.is_empty(),
            _ => !self.rows("SHOW TABLES").await?.is_empty(),
        })
    }

    pub(crate) async fn ensure_database(&self, name: &str) -> Result<(), String> {
        if !self.names().await?.iter().any(|it| it == name) {
            self.rows(&format!("CREATE DATABASE {}", sql_name(name, self.product)))
                .await?;
        }
        Ok(())
    }

    /// Makes `user` an administrator. The lab's PostgreSQL accepts any password.
    pub(crate) async fn ensure_user(&self, user: &str, password: &str) -> Result<(), String> {
        let string = |text| sql_string(text, self.product);
        if self.product == DatabaseKind::Postgres {
            let existing = self
                .rows(&format!(
                    "SELECT 1 FROM pg_roles WHERE rolname = {}",
                    string(user)
                ))
                .await?;
            let verb = if existing.is_empty() {
                "CREATE"
            } else {
                "ALTER"
            };
            return self
                .rows(&format!(
                    "{verb} ROLE {} SUPERUSER LOGIN",
                    sql_name(user, self.product)
                ))
                .await
                .map(drop);
        }
        // The server chooses the account with the most specific host.
        for host in ["%", "localhost", "127.0.0.1"] {
            let account = self.ensure_mysql_account(user, host).await?;
            self.rows(&format!(
                "ALTER USER {account} IDENTIFIED BY {}",
                string(password)
            ))
            .await?;
        }
        Ok(())
    }

    /// Makes `user` an administrator when it connects from `host`. Returns the account's quoted name.
    pub(crate) async fn ensure_mysql_account(
        &self,
        user: &str,
        host: &str,
    ) -> Result<String, String> {
        let account = [user, host]
            .map(|it| sql_string(it, self.product))
            .join("@");
        self.rows(&format!(
            "CREATE USER IF NOT EXISTS {account}; GRANT ALL ON *.* TO {account} WITH GRANT OPTION"
        ))
        .await?;
        Ok(account)
    }
}
