//! Loads the files under `tests/fixtures`, which released binaries wrote.

use std::path::{Path, PathBuf};

use flashlock_lab::Variable;
use serde::de::DeserializeOwned;
use sqlx::{AnyConnection, AssertSqlSafe, Connection};

use super::shop::Shop;

pub const RELEASE_222D87D: Fixture = Fixture { release: "222d87d" };
pub const RELEASE_A54A5AB: Fixture = Fixture { release: "a54a5ab" };
pub const RELEASE_850AB16: Fixture = Fixture { release: "850ab16" };
pub const RELEASE_1BC9CDD: Fixture = Fixture { release: "1bc9cdd" };
pub const RELEASE_2451D25: Fixture = Fixture { release: "2451d25" };
pub const RELEASE_2AE70DC: Fixture = Fixture { release: "2ae70dc" };
pub const RELEASE_A672D4F: Fixture = Fixture { release: "a672d4f" };
pub const RELEASE_2A7F1A9: Fixture = Fixture { release: "2a7f1a9" };
pub const RELEASE_095BFCC: Fixture = Fixture { release: "095bfcc" };
pub const RELEASE_308C4F6: Fixture = Fixture { release: "308c4f6" };

/// The release whose interfaces this version must keep.
pub const LAST_RELEASE: Fixture = RELEASE_308C4F6;

/// The fixtures of one release, named by its commit.
#[derive(Debug, Clone, Copy)]
pub struct Fixture {
    pub release: &'static str,
}

impl Fixture {
    pub fn path(self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/fixtures")
            .join(self.release)
            .join(name)
    }

    pub fn read(self, name: &str) -> String {
        let path = self.path(name);
        std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    }

    pub fn json<T: DeserializeOwned>(self, name: &str) -> T {
        serde_json::from_str(&self.read(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    /// Restores `<database>.sql` into a new database and returns a shop on it. `options` and
    /// `servers` are those of [`Shop::open_on`].
    ///
    /// No service is running yet, so the schema is still the released one. Start one with
    /// [`Shop::start_service`].
    pub async fn restore(self, database: &str, options: &str, servers: &[Variable]) -> Shop {
        let shop = Shop::open_on(database, 0, options, servers).await;
        load_dump(&shop.database_url(), &self.read(&format!("{database}.sql"))).await;
        shop
    }
}

/// Executes the output of `sqlite3 .dump`, `pg_dump --inserts` or `mariadb-dump --hex-blob`.
async fn load_dump(url: &str, dump: &str) {
    let url = if url.starts_with("sqlite:") {
        format!("{url}?mode=rwc")
    } else {
        url.to_string()
    };

    // Lines such as `\restrict` are psql commands, which the server does not understand.
    let statements: Vec<&str> = dump
        .lines()
        .filter(|line| !line.starts_with('\\'))
        .collect();

    // A dump changes session settings, so its connection must not return to a pool.
    let mut connection = AnyConnection::connect(&url)
        .await
        .expect("the new database accepts connections");
    sqlx::raw_sql(AssertSqlSafe(statements.join("\n")))
        .execute(&mut connection)
        .await
        .expect("the dump loads");
    connection.close().await.expect("the connection closes");
}
