//! Two new service processes, with an empty database and a Redis that are 1 ms away.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::distance::Distance;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node, Variable};
use futures::future::try_join_all;
use rustix::time::{ClockId, clock_gettime};
use serde_json::Value;

use crate::Outcome;
use crate::load::{Load, post};
use crate::testbed::{create_activity, memory_kib};

const PROCESSES: usize = 2;
const ROUND_TRIP_MS: f64 = 1.0;
const WARM_UP: Duration = Duration::from_secs(1);
const CLOSED_LOOP: Duration = Duration::from_secs(3);

pub struct Deployment {
    services: Vec<Node>,
    database: Arc<[Node]>,
    redis: Node,
    http: reqwest::Client,
}

/// The processor time of each part of a deployment.
#[derive(Debug)]
pub struct CpuSeconds {
    services: f64,
    database: f64,
    redis: f64,
    /// This process, which generates the load and delays the servers' traffic.
    benchmark: f64,
}

impl Deployment {
    pub async fn start(binary: &str, database: &'static ServerKind) -> Outcome<Self> {
        let lab = Lab::of_process();
        let database = lab.shared(database).await?;
        let name = format!("spike{}", rand::random::<u32>());
        let redis = lab.start(&REDIS, &[]).await?.remove(0);
        let env = [
            at_a_distance(&database[0], &database[0].create_database(&name).await?)?,
            at_a_distance(&redis, &redis.url())?,
            ("FLASHLOCK_BIN", binary.to_string()),
        ];

        let mut services = Vec::new();
        for _ in 0..PROCESSES {
            services.extend(lab.start(&FLASHLOCK, &env).await?);
        }
        Ok(Self {
            services,
            database,
            redis,
            http: flashlock_platform::http::http_client().no_proxy().build()?,
        })
    }

    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.services
            .iter()
            .map(|service| (service.ip, FLASHLOCK.port).into())
            .collect()
    }

    /// Creates an activity and returns its id.
    pub async fn open(&self, terms: Value) -> Outcome<String> {
        create_activity(&self.http, &self.services[0], terms).await
    }

    /// Returns the orders per second of `clients` who each wait for their response.
    pub async fn closed_loop_per_s(&self, activity: &str, clients: usize) -> Outcome<f64> {
        let send = |duration| {
            let load = Load {
                connections: clients / PROCESSES,
                ..Load::lasting(duration)
            };
            try_join_all(self.addresses().into_iter().map(move |address| {
                let activity = activity.to_string();
                load.send(address, Arc::new(move |_| purchase(&activity)))
            }))
        };
        send(WARM_UP).await?;
        Ok(send(CLOSED_LOOP)
            .await?
            .iter()
            .map(|tally| tally.per_s(201))
            .sum())
    }

    /// Returns the units that the activity's orders hold.
    pub async fn units_sold(&self, activity: &str) -> Outcome<u64> {
        let url = format!(
            "{}/v1/activities/{activity}/reconciliation",
            self.services[0].url()
        );
        let books: Value = self.http.get(url).send().await?.json().await?;
        Ok(books["stock"][0]["held"]
            .as_u64()
            .ok_or(books.to_string())?)
    }

    /// Returns the number of purchases that have bypassed a gate.
    pub async fn bypasses(&self) -> Outcome<u64> {
        let mut total = 0;
        for service in &self.services {
            let url = format!("{}/metrics", service.url());
            let metrics = self.http.get(url).send().await?.text().await?;
            let count = metrics
                .lines()
                .find_map(|line| line.strip_prefix("flashlock_gate_fallbacks_total "));
            total += count
                .ok_or("the service does not count bypasses")?
                .parse::<u64>()?;
        }
        Ok(total)
    }

    /// Returns the highest resident memory that any service process has had.
    pub fn peak_memory_mb(&self) -> Outcome<f64> {
        let mut peak_kib = 0;
        for service in &self.services {
            peak_kib = peak_kib.max(memory_kib(service, "VmHWM")?);
        }
        Ok(peak_kib as f64 * 1024.0 / 1e6)
    }

    pub fn cpu(&self) -> CpuSeconds {
        let seconds = |node: &Node| node.process.cpu_us() as f64 / 1e6;
        let own = clock_gettime(ClockId::ProcessCPUTime);
        CpuSeconds {
            services: self.services.iter().map(seconds).sum(),
            database: seconds(&self.database[0]),
            redis: seconds(&self.redis),
            benchmark: own.tv_sec as f64 + own.tv_nsec as f64 / 1e9,
        }
    }
}

impl CpuSeconds {
    pub fn since(&self, earlier: &Self) -> Self {
        Self {
            services: self.services - earlier.services,
            database: self.database - earlier.database,
            redis: self.redis - earlier.redis,
            benchmark: self.benchmark - earlier.benchmark,
        }
    }
}

/// Returns the option with which a service reaches `url` through a delaying proxy.
pub fn at_a_distance(server: &Node, url: &str) -> Outcome<Variable> {
    let proxy = Lab::of_process().address()?;
    let distance = Distance::default();
    distance.set_round_trip(ROUND_TRIP_MS);
    distance.lead(proxy, server.ip, server.kind.port)?;
    let url = url.replace(&server.ip.to_string(), &proxy.to_string());
    Ok((server.kind.option, url))
}

/// Returns the request of a new user for one unit.
pub fn purchase(activity: &str) -> String {
    let user: u64 = rand::random();
    post(
        &format!("/v1/activities/{activity}/orders"),
        &format!(r#"{{"user_id":"{user:016x}","lines":[{{"sku":"tea","quantity":1}}]}}"#),
    )
}
