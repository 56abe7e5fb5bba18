//! Shows how a fencing token rejects the write of a holder whose lease has expired.
//!
//! That is enough only for a write that depends on no earlier read, and only while tokens rise. A
//! stock count needs a condition or a version check instead: see `docs/fencing.md`.
//!
//! Run `cargo run --example database [URL]` with a PostgreSQL, MySQL or MariaDB URL. The default is
//! a temporary SQLite file.

use std::error::Error;
use std::time::Duration;

use flashlock::lock::{LockClient, LockOptions, database::Database};
use sqlx::pool::PoolOptions;
use sqlx::{AnyPool, Row};
use tokio::time::sleep;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let file = std::env::temp_dir().join(format!("lock-example-{}", std::process::id()));
    let default_url = format!("sqlite://{}?mode=rwc", file.display());
    let url = std::env::args().nth(1).unwrap_or(default_url);
    sqlx::any::install_default_drivers();

    // The locks get a dedicated pool, so that renewals do not queue behind application queries.
    let pool = || {
        PoolOptions::new()
            .max_connections(4)
            .acquire_timeout(Duration::from_secs(1))
    };
    let data = pool().connect(&url).await?;
    let backend = Database::new(pool().connect(&url).await?);
    backend.create_table().await?;

    sqlx::query("CREATE TABLE IF NOT EXISTS lock_example (text VARCHAR(99), fence BIGINT)")
        .execute(&data)
        .await?;
    sqlx::query("DELETE FROM lock_example")
        .execute(&data)
        .await?;
    sqlx::query("INSERT INTO lock_example VALUES ('', 0)")
        .execute(&data)
        .await?;

    // Disable renewal and sleep past the lease, to simulate a holder whose process is paused.
    let ttl = Duration::from_millis(500);
    let locks = LockClient::new(backend).with(LockOptions {
        ttl,
        hold_max: ttl,
        ..LockOptions::default()
    });
    let slow = locks.acquire(&"report".parse()?).await?;
    sleep(ttl * 2).await;

    let fast = locks.acquire(&"report".parse()?).await?;
    println!(
        "fast: {}",
        write(&data, "by the fast holder", fast.fencing_token()).await?
    );
    println!(
        "slow: {}",
        write(&data, "by the slow holder", slow.fencing_token()).await?
    );

    let report = sqlx::query("SELECT text FROM lock_example")
        .fetch_one(&data)
        .await?;
    println!("the report is {}", report.get::<String, _>(0));
    println!(
        "slow: {:?}, fast: {:?}",
        slow.release().await,
        fast.release().await
    );
    drop(std::fs::remove_file(file));
    Ok(())
}

/// Writes `text` unless the row has seen a higher token. The check and the write are one statement,
/// so a pause cannot separate them.
async fn write(
    data: &AnyPool,
    text: &str,
    token: Option<i64>,
) -> Result<&'static str, sqlx::Error> {
    let token = token.expect("database locks issue fencing tokens");
    // Placeholder syntax differs between databases, so this example inlines its own trusted values.
    // Use bind parameters for user input.
    let sql =
        format!("UPDATE lock_example SET text = '{text}', fence = {token} WHERE fence <= {token}");
    let result = sqlx::query(sqlx::AssertSqlSafe(sql)).execute(data).await?;
    Ok(if result.rows_affected() == 1 {
        "written"
    } else {
        "rejected because of a stale fencing token"
    })
}
