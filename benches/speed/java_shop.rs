//! Runs the Java reference shop on MySQL and Redis, both behind an adjustable delay.
//!
//! The shop and the service both reach MySQL over TLS, which is its default, and Redis without it.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use flashlock::lab::distance::Distance;
use flashlock::lab::{Lab, Node};
use flashlock::server::{flashlock::FLASHLOCK, mysql::MYSQL, redis::REDIS};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use super::Outcome;
use super::load::{self, Load};
use super::sale::CURRENT;

pub const DIRECTORY: &str = "examples/shops/java";
const START_MAX: Duration = Duration::from_secs(60);
/// The JVM compiles during this load.
const WARM_UP: Load = Load {
    connections: 8,
    requests: u64::MAX,
    duration: Duration::from_secs(8),
};

/// The built shop, and the servers that its processes share.
pub struct Servers {
    launcher: String,
    /// The address at which both servers are behind the delay.
    delayed: Ipv4Addr,
    distance: Distance,
    nodes: Vec<Vec<Node>>,
    lab: Lab,
}

/// A warm process of the shop with one product.
pub struct Shop<'a> {
    servers: &'a Servers,
    pub address: SocketAddr,
    products: u64,
    loads: u64,
    _process: Child,
}

impl Servers {
    pub async fn start() -> Outcome<Self> {
        let build = Command::new(format!("{DIRECTORY}/build.sh"))
            .output()
            .await?;
        if !build.status.success() {
            return Err(String::from_utf8_lossy(&build.stderr).into());
        }

        let lab = Lab::new()?;
        let nodes = vec![lab.start(&MYSQL, &[]).await?, lab.start(&REDIS, &[]).await?];
        let distance = Distance::default();
        let delayed = lab.address()?;
        for node in nodes.iter().flatten() {
            distance.lead(delayed, node.ip, node.kind.port)?;
        }
        Ok(Self {
            launcher: String::from_utf8(build.stdout)?.trim().to_string(),
            delayed,
            distance,
            nodes,
            lab,
        })
    }

    /// Starts flashlock's service on a new `database` of the same MySQL, behind the same delay.
    pub async fn service(&self, database: String) -> Outcome<Node> {
        let mysql = &self.nodes[0][0];
        let url = mysql.create_database(&database).await?;
        let url =
            url.replace(&mysql.ip.to_string(), &self.delayed.to_string()) + "?ssl-mode=required";
        let env = [(MYSQL.option, url), ("FLASHLOCK_BIN", CURRENT.to_string())];
        Ok(self.lab.start(&FLASHLOCK, &env).await?.remove(0))
    }

    /// Returns MySQL's count and mean time of each frequent statement since the last call.
    pub async fn statement_times(&self) -> Outcome<String> {
        let sql = "USE performance_schema;
            SELECT schema_name, count_star, ROUND(avg_timer_wait / 1e6) AS mean_us,
                ROUND(quantile_95 / 1e6) AS p95_us, LEFT(digest_text, 50) AS statement
            FROM events_statements_summary_by_digest WHERE count_star > 1000 ORDER BY 1, 3 DESC;
            TRUNCATE events_statements_summary_by_digest";
        self.sql(sql.to_string()).await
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

    async fn sql(&self, sql: String) -> Outcome<String> {
        let client = r#"mariadb --no-defaults --table -h $IP -u root <<< "$SQL""#;
        Ok(self.nodes[0][0].sh_with(client, &[("SQL", sql)]).await?)
    }

    /// Starts the shop on empty servers. `alterations` is SQL that follows its schema.
    pub async fn shop(&self, design: &str, alterations: &str) -> Outcome<Shop<'_>> {
        let schema = std::fs::read_to_string(format!("{DIRECTORY}/schema.sql"))?;
        let sql = format!(
            "DROP DATABASE flashlock; CREATE DATABASE flashlock; USE flashlock; {schema} {alterations}"
        );
        self.sql(sql).await?;
        self.nodes[1][0].sh("redis-cli -h $IP flushall").await?;
        self.distance.set_round_trip(0.0);

        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        let delayed = self.delayed;
        let process = Command::new(&self.launcher)
            .env("DESIGN", design)
            .env("PORT", address.port().to_string())
            .env(
                "JDBC_URL",
                format!("jdbc:mysql://{delayed}/flashlock?user=root&sslMode=REQUIRED"),
            )
            .env("REDIS_URL", format!("redis://{delayed}:6379"))
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let listens = async {
            while tokio::net::TcpStream::connect(address).await.is_err() {
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(START_MAX, listens).await?;

        let mut shop = Shop {
            servers: self,
            address,
            products: 0,
            loads: 0,
            _process: process,
        };
        shop.create_product(10_000_000).await?;
        shop.orders_per_s(WARM_UP, 0.0).await?;
        Ok(shop)
    }
}

impl Shop<'_> {
    /// Returns the id of a new product.
    pub async fn create_product(&mut self, stock: u64) -> Outcome<u64> {
        let once = Load {
            connections: 1,
            ..Load::of(1)
        };
        let create = Arc::new(move |_| load::post(&format!("/products?stock={stock}"), ""));
        once.send(self.address, create).await?.expect_only(&[201])?;
        self.products += 1;
        Ok(self.products)
    }

    /// A buyer whose retries take too long receives 503, and does not count.
    pub async fn orders_per_s(&mut self, load: Load, delay_ms: f64) -> Outcome<f64> {
        self.servers.set_delay(delay_ms);
        self.loads += 1;
        let first_user = self.loads * 1_000_000;
        let buy = Arc::new(move |n| {
            load::post(&format!("/orders?product=1&user={}", first_user + n), "")
        });
        let tally = load.send(self.address, buy).await?;
        Ok(tally.expect_only(&[201, 503])?.per_s(201))
    }
}
