//! Two clients contend for a lock on etcd.
//!
//! Run `cargo run --example etcd [http://127.0.0.1:2379]`.

#[path = "shared/work.rs"]
mod work;

use std::error::Error;

use flashlock::lock::LockClient;
use flashlock::lock::etcd::{ConnectOptions, Etcd};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let urls = work::urls(&["http://127.0.0.1:2379"]);
    work::write_reports(|| LockClient::new(Etcd::new(&urls, "example/", ConnectOptions::new())))
        .await
}
