//! Recognizes databases that use the protocol of PostgreSQL or MySQL, but lock differently.

use std::time::Duration;

use futures::future::select_ok;
use sqlx::{AnyConnection, Connection, Executor};
use tokio::time::timeout;

use crate::store::{Dialect, text};
use crate::tls::DatabaseUrl;

const DETECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// Unlike `version()`, the setting `server_version` does not name CockroachDB.
const POSTGRES_VERSION: &str = "SELECT version() AS version_text";
/// The two can differ. Vitess, for example, lets its operator replace `@@version`.
const MYSQL_VERSION: &str = "SELECT CONCAT(VERSION(), ' ', @@version) AS version_text";

/// Each product, after the lowercase text that identifies it in a version.
const PRODUCTS: [(&str, &str); 5] = [
    ("tidb", "TiDB"),
    ("oceanbase", "OceanBase"),
    ("vitess", "Vitess"),
    ("cockroachdb", "CockroachDB"),
    ("-yb-", "YugabyteDB"),
];

/// A database on which the service's guarantees have not been tested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct UntestedDatabase {
    pub product: &'static str,
}

impl UntestedDatabase {
    /// Identifies the first host of `url` that responds. Returns `None` if none does.
    ///
    /// It connects without the service's session settings, which such a database may reject.
    pub(crate) async fn detect(url: &str) -> Option<Self> {
        let dialect = Dialect::of_url(url);
        if dialect == Dialect::Sqlite {
            return None;
        }

        sqlx::any::install_default_drivers();
        let mut attempts = Vec::new();
        for host in DatabaseUrl::parse(url).ok()?.hosts {
            attempts.push(Box::pin(Self::of_host(host.url, dialect)));
        }
        let first = timeout(DETECTION_TIMEOUT, select_ok(attempts)).await;
        let (database, _slower_hosts) = first.ok()?.ok()?;
        database
    }

    async fn of_host(url: String, dialect: Dialect) -> Result<Option<Self>, sqlx::Error> {
        let mut connection = AnyConnection::connect(&url).await?;
        let database = Self::of_connection(&mut connection, dialect).await;
        let _dropped_anyway = connection.close().await;
        Ok(database)
    }

    /// Identifies the server of an open connection. Returns `None` if it hides its version.
    pub(super) async fn of_connection(
        connection: &mut AnyConnection,
        dialect: Dialect,
    ) -> Option<Self> {
        let query = match dialect {
            Dialect::Sqlite => return None,
            Dialect::Postgres => POSTGRES_VERSION,
            Dialect::Mariadb | Dialect::Mysql => MYSQL_VERSION,
        };
        let rows = connection.fetch_all(sqlx::raw_sql(query)).await.ok()?;
        Self::of_version(&text(rows.first()?, "version_text").ok()?)
    }

    fn of_version(version: &str) -> Option<Self> {
        let version = version.to_ascii_lowercase();
        PRODUCTS
            .into_iter()
            .find(|(marker, _)| version.contains(*marker))
            .map(|(_, product)| Self { product })
    }
}

#[cfg(test)]
mod tests {
    use super::UntestedDatabase;

    #[test]
    fn an_untested_database_is_named_from_its_version() {
        for (version, product) in [
            ("8.0.11-TiDB-v8.5.3-serverless", "TiDB"),
            ("5.7.25-OceanBase-v4.2.1.10", "OceanBase"),
            ("5.7.25-OceanBase_CE-v4.3.5.6", "OceanBase"),
            ("8.0.40-Vitess 8.0.30-Customized", "Vitess"),
            ("5.7.9-vitess-10.0.0-SNAPSHOT", "Vitess"),
            (
                "CockroachDB CCL v24.1.32 (aarch64-unknown-linux-gnu)",
                "CockroachDB",
            ),
            (
                "PostgreSQL 11.2-YB-2.20.0.0-b0 on x86_64-pc-linux-gnu",
                "YugabyteDB",
            ),
        ] {
            let database = UntestedDatabase::of_version(version);
            assert_eq!(database, Some(UntestedDatabase { product }), "{version}");
        }
    }

    #[test]
    fn other_versions_cause_no_warning() {
        for version in [
            "PostgreSQL 15.14 (Debian 15.14-0+deb12u1) on x86_64-pc-linux-gnu",
            "10.11.19-MariaDB-0+deb12u1",
            "8.4.2",
            "",
        ] {
            assert_eq!(UntestedDatabase::of_version(version), None, "{version}");
        }
    }
}
