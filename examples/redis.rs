//! Two clients contend for a lock on a single Redis server.
//!
//! Run `cargo run --no-default-features --features lock-redis --example redis [redis://127.0.0.1]`.

#[path = "shared/work.rs"]
mod work;

use std::error::Error;
use std::time::Duration;

use flashlock::lock::{LockClient, redis::Redis};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let urls = work::urls(&["redis://127.0.0.1"]);
    let client =
        || Redis::new(urls[0].as_str(), "example:", Duration::from_secs(1)).map(LockClient::new);
    work::write_reports(|| client().expect("a valid URL")).await
}
