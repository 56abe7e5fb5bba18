//! The processes of one design of the Spring Boot shop.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};

use flashlock_lab::process::Process;

use crate::Outcome;
use crate::java_shop::{free_addresses, wait_until_listening};

pub const DIRECTORY: &str = "examples/shops/recipes";
/// This is more than Tomcat's 200 threads. A buyer's time includes the wait for a connection.
pub const CONNECTIONS_PER_PROCESS: usize = 256;
const PROCESSES: usize = 2;
/// The settings of `examples/guides/deduct-stock.md`.
const TIMEOUTS: &str =
    "sessionVariables=innodb_lock_wait_timeout=3,wait_timeout=12&socketTimeout=20000";

#[derive(Clone, Copy)]
pub enum Design {
    Batch,
    Update,
    Lock,
    Queue,
    BatchedQueue,
}

pub struct Shop {
    pub design: Design,
    pub addresses: Vec<SocketAddr>,
    pub processes: Vec<Process>,
}

impl Design {
    /// Returns the value of `--shop.design`, which also names the design's Redis stream.
    pub fn name(self) -> &'static str {
        match self {
            Self::Batch => "batch",
            Self::Update => "update",
            Self::Lock => "lock",
            Self::Queue => "queue",
            Self::BatchedQueue => "queue-batch",
        }
    }

    /// Returns how many transactions all processes together can have open for one product.
    pub fn transactions_max(self) -> usize {
        match self {
            Self::Lock => 1,
            Self::Batch | Self::BatchedQueue => PROCESSES,
            Self::Queue => 8 * PROCESSES,
            Self::Update => 10 * PROCESSES,
        }
    }
}

impl Shop {
    /// Starts processes that reach MySQL and Redis at `host`.
    pub async fn start(design: Design, host: Ipv4Addr, options: &[&str]) -> Outcome<Self> {
        let addresses = free_addresses(PROCESSES)?;
        let mut processes = Vec::new();
        for &address in &addresses {
            let mut command = Command::new("java");
            command
                .args(["-jar", &format!("{DIRECTORY}/target/shop.jar")])
                .arg(format!("--server.port={}", address.port()))
                .arg(format!("--shop.design={}", design.name()))
                .arg(format!("--shop.stream={}", design.name()))
                .arg(format!("--shop.redis-url=redis://{host}:6379"))
                .arg(format!(
                    "--spring.datasource.url=jdbc:mysql://{host}/flashlock?user=root&{TIMEOUTS}"
                ))
                // The load generator opens all of its connections together.
                .arg(format!(
                    "--server.tomcat.accept-count={CONNECTIONS_PER_PROCESS}"
                ))
                .args(options)
                .stdout(Stdio::null());
            processes.push(Process::start(command)?);
            wait_until_listening(address).await?;
        }
        Ok(Self {
            design,
            addresses,
            processes,
        })
    }
}
