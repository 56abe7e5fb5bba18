//! Two clients contend for a lock on a majority of independent Redis servers.
//!
//! Run `cargo run --example redlock [redis://a redis://b redis://c]`.

#[path = "shared/work.rs"]
mod work;

use std::error::Error;

use flashlock::lock::{LockClient, redlock::RedLock};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let urls = work::urls(&[
        "redis://127.0.0.1:6379",
        "redis://127.0.0.1:6380",
        "redis://127.0.0.1:6381",
    ]);
    let client = || RedLock::new(&urls, "example:").map(LockClient::new);
    work::write_reports(|| client().expect("an odd number of valid URLs")).await
}
