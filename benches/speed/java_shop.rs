//! Runs the Java reference shop on MySQL and Redis, both behind an adjustable delay.
//!
//! The shop reaches MySQL over TLS, which is its default, and Redis without it.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::Stdio;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::distance::Distance;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use tokio::process::{Child, Command};
use tokio::sync::OnceCell;
use tokio::time::{sleep, timeout};

use super::Outcome;
use super::load::{self, Load};

pub const DIRECTORY: &str = "examples/shops/java";
const START_MAX: Duration = Duration::from_secs(60);
/// The JVM compiles during this load.
const WARM_UP: Load = Load {
    connections: 8,
    requests: u64::MAX,
    duration: Duration::from_secs(8),
};
/// The load on each of several designs, which warm their shared JVM in turns.
pub const WARM_UP_TURN: Load = Load {
    connections: 16,
    duration: Duration::from_millis(500),
    ..WARM_UP
};
/// The unit of the times in `/proc/PID/stat`.
const TICK_S: f64 = 0.01;

/// The servers that a shop's processes share.
pub struct Servers {
    /// The reference shop, which is built when it first starts.
    launcher: OnceCell<String>,
    /// The address at which both servers are behind the delay.
    pub delayed: Ipv4Addr,
    distance: Distance,
    nodes: Vec<Vec<Node>>,
    _lab: Lab,
}

/// One design of the shop, with a product whose stock does not run out.
pub struct Shop<'a> {
    servers: &'a Servers,
    pub address: SocketAddr,
    product: u64,
    loads: u64,
    jvm: Rc<Jvm>,
}

/// A process of the shop, which ends with the last of its designs.
struct Jvm {
    process: Child,
    /// The id of the latest product of any design.
    last_product: Cell<u64>,
}

impl Servers {
    pub async fn start() -> Outcome<Self> {
        let lab = Lab::new()?;
        let nodes = vec![lab.start(&MYSQL, &[]).await?, lab.start(&REDIS, &[]).await?];
        let distance = Distance::default();
        let delayed = lab.address()?;
        for node in nodes.iter().flatten() {
            distance.lead(delayed, node.ip, node.kind.port)?;
        }
        Ok(Self {
            launcher: OnceCell::new(),
            delayed,
            distance,
            nodes,
            _lab: lab,
        })
    }

    pub fn mysql(&self) -> &Node {
        &self.nodes[0][0]
    }

    pub fn redis(&self) -> &Node {
        &self.nodes[1][0]
    }

    /// Returns the number of statements that MySQL has executed.
    pub async fn statements(&self) -> Outcome<f64> {
        let table = self
            .sql("SHOW GLOBAL STATUS LIKE 'Questions'".into())
            .await?;
        let count = table.split_whitespace().find_map(|word| word.parse().ok());
        Ok(count.ok_or("MySQL did not report its statements")?)
    }

    pub fn set_delay(&self, ms: f64) {
        self.distance.set_round_trip(ms);
    }

    pub async fn sql(&self, sql: String) -> Outcome<String> {
        let client = r#"mariadb --no-defaults --table -h $IP -u root <<< "$SQL""#;
        Ok(self.mysql().sh_with(client, &[("SQL", sql)]).await?)
    }

    /// Starts and warms the shop on empty servers.
    pub async fn shop(&self, design: &str) -> Outcome<Shop<'_>> {
        let mut shop = self.cold_shops(&[design]).await?.remove(0);
        shop.orders_per_s(WARM_UP, 0.0).await?;
        Ok(shop)
    }

    /// Starts `designs` in one JVM on empty servers, so that all of them run equally compiled code.
    pub async fn cold_shops(&self, designs: &[&str]) -> Outcome<Vec<Shop<'_>>> {
        let schema = std::fs::read_to_string(format!("{DIRECTORY}/schema.sql"))?;
        let sql =
            format!("DROP DATABASE flashlock; CREATE DATABASE flashlock; USE flashlock; {schema}");
        self.sql(sql).await?;
        self.redis().sh("redis-cli -h $IP flushall").await?;
        self.distance.set_round_trip(0.0);

        let addresses = free_addresses(designs.len())?;
        let ports: Vec<_> = addresses.iter().map(|it| it.port().to_string()).collect();
        let delayed = self.delayed;
        let process = Command::new(self.launcher.get_or_try_init(build).await?)
            .env("DESIGN", designs.join(","))
            .env("PORT", ports.join(","))
            // A compiler thread that exits would take its processor time with it.
            .env("JDK_JAVA_OPTIONS", "-XX:-UseDynamicNumberOfCompilerThreads")
            .env(
                "JDBC_URL",
                format!("jdbc:mysql://{delayed}/flashlock?user=root&sslMode=REQUIRED"),
            )
            .env("REDIS_URL", format!("redis://{delayed}:6379"))
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let jvm = Rc::new(Jvm {
            process,
            last_product: Cell::new(0),
        });

        let mut shops = Vec::new();
        for address in addresses {
            wait_until_listening(address).await?;

            let mut shop = Shop {
                servers: self,
                address,
                product: 0,
                loads: 0,
                jvm: Rc::clone(&jvm),
            };
            shop.product = shop.create_product(10_000_000).await?;
            shops.push(shop);
        }
        Ok(shops)
    }
}

impl Shop<'_> {
    /// Returns the id of a new product.
    pub async fn create_product(&self, stock: u64) -> Outcome<u64> {
        let once = Load {
            connections: 1,
            ..Load::of(1)
        };
        let create = Arc::new(move |_| load::post(&format!("/products?stock={stock}"), ""));
        once.send(self.address, create).await?.expect_only(&[201])?;
        let product = self.jvm.last_product.get() + 1;
        self.jvm.last_product.set(product);
        Ok(product)
    }

    /// Returns the processor time that the JVM has spent on JIT compilation.
    pub fn compilation_s(&self) -> Outcome<f64> {
        let id = self.jvm.process.id().ok_or("the shop has exited")?;
        let mut ticks = 0.0;
        for thread in std::fs::read_dir(format!("/proc/{id}/task"))? {
            ticks += compiler_ticks(&thread?.path()).unwrap_or_default();
        }
        Ok(ticks * TICK_S)
    }

    /// A buyer whose retries take too long receives 503, and does not count.
    pub async fn orders_per_s(&mut self, load: Load, delay_ms: f64) -> Outcome<f64> {
        self.servers.set_delay(delay_ms);
        self.loads += 1;
        let first_user = self.loads * 1_000_000;
        let product = self.product;
        let buy = Arc::new(move |n: u64| purchase(product, first_user + n));
        let tally = load.send(self.address, buy).await?;
        Ok(tally.expect_only(&[201, 503])?.per_s(201))
    }
}

pub fn purchase(product: u64, user: u64) -> String {
    load::post(&format!("/orders?product={product}&user={user}"), "")
}

/// Builds the reference shop, and returns the path of its launcher.
async fn build() -> Outcome<String> {
    run_build(&format!("{DIRECTORY}/build.sh"), &[]).await
}

/// Runs a build script, and returns the path that it prints.
pub async fn run_build(script: &str, arguments: &[&str]) -> Outcome<String> {
    let build = Command::new(script).args(arguments).output().await?;
    if !build.status.success() {
        return Err(String::from_utf8_lossy(&build.stderr).into());
    }
    Ok(String::from_utf8(build.stdout)?.trim().to_string())
}

pub async fn wait_until_listening(address: SocketAddr) -> Outcome<()> {
    let listens = async {
        while tokio::net::TcpStream::connect(address).await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(START_MAX, listens).await?;
    Ok(())
}

pub fn free_addresses(count: usize) -> std::io::Result<Vec<SocketAddr>> {
    // All stay bound until the last is chosen, so that they differ.
    let mut listeners = Vec::new();
    for _ in 0..count {
        listeners.push(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?);
    }
    listeners.iter().map(TcpListener::local_addr).collect()
}

/// Returns the user and system time of a thread in `/proc`, if it is one of the JVM's compilers.
fn compiler_ticks(thread: &Path) -> Option<f64> {
    let stat = std::fs::read_to_string(thread.join("stat")).ok()?;
    let (name, fields) = stat.rsplit_once(')')?;
    if !name.contains("Compiler") {
        return None;
    }
    let times = fields.split_whitespace().skip(11).take(2);
    times.map(|ticks| ticks.parse::<f64>().ok()).sum()
}
