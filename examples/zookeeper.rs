//! Two clients contend for a lock on ZooKeeper.
//!
//! Run `cargo run --example zookeeper [127.0.0.1:2181]`.

#[path = "shared/work.rs"]
mod work;

use std::error::Error;

use flashlock::lock::{LockClient, zookeeper::ZooKeeper};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let urls = work::urls(&["127.0.0.1:2181"]);
    work::write_reports(|| LockClient::new(ZooKeeper::new(&urls.join(","), "/example"))).await
}
