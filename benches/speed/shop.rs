//! Checks the critical section that `flashlock audit` reports for the Java reference shop.
//!
//! The audit counts round trips from the positions at which a buyer is blocked. Here, a delay between
//! the shop and its servers measures them instead, as the slope of the time per order.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use flashlock::lab::distance::Distance;
use flashlock::lab::{Lab, Node};
use flashlock::server::{mysql::MYSQL, redis::REDIS};
use serde_json::Value;
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use super::load::{self, Load};
use super::sale::CURRENT;
use super::{Outcome, Row, median};

const DIRECTORY: &str = "examples/shops/java";
/// The designs in which buyers wait for one lock. The others retry, or do not share one.
const DESIGNS: [&str; 4] = ["update-first", "update-last", "for-update", "redis-lock"];
/// Both delays are long enough for the lock, and not the processor, to limit the rate.
const DELAYS_MS: [f64; 2] = [3.0, 8.0];
const DIFFERENCE_MAX: f64 = 1.0;
const START_MAX: Duration = Duration::from_secs(60);
const SLICE: Load = Load {
    connections: 8,
    requests: u64::MAX,
    duration: Duration::from_secs(3),
};

/// The shop on MySQL and Redis, both behind a delay.
struct Shop {
    address: SocketAddr,
    distance: Distance,
    _process: Child,
    _servers: Vec<Vec<Node>>,
    _lab: Lab,
}

pub async fn shop(rounds: usize) -> Outcome<Vec<Row>> {
    let build = Command::new(format!("{DIRECTORY}/build.sh"))
        .output()
        .await?;
    if !build.status.success() {
        return Err(String::from_utf8_lossy(&build.stderr).into());
    }
    let launcher = String::from_utf8(build.stdout)?;

    let mut rows = Vec::new();
    for design in DESIGNS {
        let counted = audit(design).await?;
        let slopes = Shop::start(launcher.trim(), design)
            .await?
            .slopes(rounds)
            .await?;
        rows.push(Row::at_most(
            format!(
                "{design}: audit counts {counted}, a delay shows {:.1}; difference",
                median(&slopes)
            ),
            slopes.iter().map(|slope| (slope - counted).abs()).collect(),
            DIFFERENCE_MAX,
        ));
    }
    Ok(rows)
}

async fn audit(design: &str) -> Outcome<f64> {
    let out = tempfile::tempdir()?;
    let run = Command::new(CURRENT)
        .args([
            "audit",
            &format!("{DIRECTORY}/shop.toml"),
            "--only",
            "critical-section",
            "--out",
        ])
        .arg(out.path())
        .env("DESIGN", design)
        .output()
        .await?;
    if !run.status.success() {
        return Err(String::from_utf8_lossy(&[run.stdout, run.stderr].concat()).into());
    }
    let report: Value = serde_json::from_slice(&std::fs::read(out.path().join("report.json"))?)?;
    Ok(report["critical_section"]["round_trips"]
        .as_f64()
        .ok_or("the audit found no critical section")?)
}

impl Shop {
    async fn start(launcher: &str, design: &str) -> Outcome<Self> {
        let lab = Lab::new()?;
        let servers = vec![lab.start(&MYSQL, &[]).await?, lab.start(&REDIS, &[]).await?];
        let schema = [(
            "SCHEMA",
            std::fs::read_to_string(format!("{DIRECTORY}/schema.sql"))?,
        )];
        servers[0][0]
            .sh_with(
                r#"mariadb --no-defaults -h $IP -u root flashlock <<< "$SCHEMA""#,
                &schema,
            )
            .await?;

        let distance = Distance::default();
        let at = lab.address()?;
        for node in servers.iter().flatten() {
            distance.lead(at, node.ip, node.kind.port)?;
        }
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        let process = Command::new(launcher)
            .env("DESIGN", design)
            .env("PORT", address.port().to_string())
            .env(
                "JDBC_URL",
                format!("jdbc:mysql://{at}/flashlock?user=root&sslMode=DISABLED"),
            )
            .env("REDIS_URL", format!("redis://{at}:6379"))
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;

        let listens = async {
            while tokio::net::TcpStream::connect(address).await.is_err() {
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(START_MAX, listens).await?;
        Ok(Self {
            address,
            distance,
            _process: process,
            _servers: servers,
            _lab: lab,
        })
    }

    /// Returns the round trips per order in each round.
    async fn slopes(&self, rounds: usize) -> Outcome<Vec<f64>> {
        let create = Arc::new(|_| load::post("/products?stock=10000000", ""));
        Load {
            connections: 1,
            ..Load::of(1)
        }
        .send(self.address, create)
        .await?
        .expect_only(&[201])?;
        // The JVM compiles during this slice.
        self.ms_per_order(0, 0.0).await?;

        let [short, long] = DELAYS_MS;
        let mut slopes = Vec::new();
        for round in 1..=rounds as u64 {
            let fast = self.ms_per_order(2 * round, short).await?;
            let slow = self.ms_per_order(2 * round + 1, long).await?;
            slopes.push((slow - fast) / (long - short));
        }
        Ok(slopes)
    }

    async fn ms_per_order(&self, slice: u64, delay_ms: f64) -> Outcome<f64> {
        self.distance.set_round_trip(delay_ms);
        let buy = Arc::new(move |n| {
            load::post(
                &format!("/orders?product=1&user={}", slice * 1_000_000 + n + 1),
                "",
            )
        });
        let tally = SLICE.send(self.address, buy).await?.expect_only(&[201])?;
        Ok(1000.0 / tally.per_s(201))
    }
}
