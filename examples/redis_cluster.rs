//! Two clients contend for a lock on Redis Cluster. One seed node is enough.
//!
//! Run `cargo run --example redis_cluster [redis://a redis://b]`.

#[path = "shared/work.rs"]
mod work;

use std::error::Error;
use std::time::Duration;

use flashlock::lock::{LockClient, redis::RedisCluster};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let urls = work::urls(&["redis://127.0.0.1"]);
    let client =
        || RedisCluster::new(&urls, "example:", Duration::from_secs(1)).map(LockClient::new);
    work::write_reports(|| client().expect("valid URLs")).await
}
