//! A lock in a database, and a write that its fencing token guards: `cargo run --example database [postgres://…]`.
//!
//! Without a URL it uses a file of SQLite. MySQL and MariaDB do as well.

use std::error::Error;
use std::time::Duration;

use flashlock::lock::{LockClient, LockOptions, database::Database};
use sqlx::pool::PoolOptions;
use sqlx::{AnyPool, Row};
use tokio::time::sleep;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let file = std::env::temp_dir().join(format!("lock-example-{}", std::process::id()));
    let own = format!("sqlite://{}?mode=rwc", file.display());
    let url = std::env::args().nth(1).unwrap_or(own);
    sqlx::any::install_default_drivers();
    // A pool of the locks' own: a renewal must not wait behind the program's queries.
    let pool = || {
        PoolOptions::new()
            .max_connections(4)
            .acquire_timeout(Duration::from_secs(1))
    };
    let (data, locks) = (pool().connect(&url).await?, pool().connect(&url).await?);
    let table = Database::new(locks);
    table.create_table().await?;
    sqlx::query("CREATE TABLE IF NOT EXISTS lock_example (text VARCHAR(99), fence BIGINT)")
        .execute(&data)
        .await?;
    sqlx::query("DELETE FROM lock_example")
        .execute(&data)
        .await?;
    sqlx::query("INSERT INTO lock_example VALUES ('', 0)")
        .execute(&data)
        .await?;

    // A short lease that is not renewed, and a holder that is held up for longer, as by a pause of its machine.
    let ttl = Duration::from_millis(500);
    let locks = LockClient::new(table).with(LockOptions {
        ttl,
        hold_max: ttl,
        ..LockOptions::default()
    });
    let slow = locks.acquire(&"report".parse()?).await?;
    sleep(ttl * 2).await;
    let fast = locks.acquire(&"report".parse()?).await?;
    println!(
        "fast: {}",
        write(&data, "by the fast one", fast.fencing_token()).await?
    );
    println!(
        "slow: {}",
        write(&data, "by the slow one", slow.fencing_token()).await?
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

/// The row keeps the highest token that has written it, and refuses a lower one in the statement itself: no pause
/// of its writer can come in between.
async fn write(
    data: &AnyPool,
    text: &str,
    token: Option<i64>,
) -> Result<&'static str, sqlx::Error> {
    let token = token.expect("a lock in a database has tokens");
    // The number is an i64: it can stand in the text, which then suits every database.
    let sql =
        format!("UPDATE lock_example SET text = '{text}', fence = {token} WHERE fence <= {token}");
    let done = sqlx::query(sqlx::AssertSqlSafe(sql)).execute(data).await?;
    Ok(if done.rows_affected() == 1 {
        "written"
    } else {
        "refused, since a later holder has written"
    })
}
