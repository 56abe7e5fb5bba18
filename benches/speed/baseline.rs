//! Compares a binary with a baseline, such as the last release: its throughput, its processor time per
//! response, and its latency under a steady load.
//!
//! Each binary has a database and a lock server of its own. While one is measured, the other is paused,
//! so that each pays for its own background work. The baseline always has its default settings.

use std::net::SocketAddr;
use std::time::Duration;

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_lab::{Lab, Node};
use flashlock_trial::stats::quantile;
use serde_json::json;
use tokio::sync::watch;

use super::load::Load;
use super::open_loop::Spike;
use super::overload::AMPLE_STOCK;
use super::overload::deployment::at_a_distance;
use super::sale::purchases;
use super::testbed::create_activity;
use super::{Outcome, Row, median};

/// This is longer than the interval of the jobs, so that each round includes them.
const ROUND: Duration = Duration::from_millis(1_500);
/// The ratio that counts as unchanged.
const TOLERANCE: f64 = 0.97;
/// With this many clients and a distant database, the locks should sell twice as fast as with batches of 64.
const MANY_CLIENTS: usize = 2_048;
const STEADY_BUYERS_PER_S: f64 = 1_000.0;
const SOLD_OUT: &str = "sold-out";

#[derive(clap::Args)]
pub struct BaselineOptions {
    /// The absolute path of the binary that `baseline` compares with
    #[arg(long)]
    baseline: Option<String>,
    /// The strategies of `baseline`, separated by commas. `sold-out` measures refusals
    #[arg(long, value_delimiter = ',')]
    #[arg(default_values = ["db-conditional-update", "redis-set-nx", "zookeeper", SOLD_OUT])]
    strategies: Vec<String>,
    /// The numbers of clients of `baseline`, separated by commas. 0 measures the p99 of 1,000 buyers/s
    #[arg(long, value_delimiter = ',', default_values_t = [0, 256, MANY_CLIENTS])]
    clients: Vec<usize>,
    /// The batch sizes that `baseline` measures, separated by commas [default: the binary's]
    #[arg(long, value_delimiter = ',')]
    batch_max: Vec<u32>,
    /// Run `baseline` on MySQL instead of PostgreSQL
    #[arg(long)]
    mysql: bool,
    /// Run `baseline` without the 1 ms between the service and its servers
    #[arg(long)]
    loopback: bool,
}

/// A paused service process, with an activity for each batch size.
struct Side {
    service: Node,
    _lock_server: Vec<Node>,
    activities: Vec<String>,
    /// The status of the responses that are counted.
    status: u16,
}

/// One round on one activity.
#[derive(Clone, Copy)]
struct Sample {
    /// The responses per second, or with a steady load their p99 in milliseconds.
    value: f64,
    cpu_us_per_response: f64,
}

pub async fn baseline(options: &BaselineOptions, binary: &str, rounds: usize) -> Outcome<Vec<Row>> {
    // This raises the limit on open files, which the clients would exceed.
    flashlock_service::http::ConnectionLimit::of_process();
    let baseline = options.baseline.as_deref().ok_or("give --baseline PATH")?;
    let mut sizes = Vec::from_iter(options.batch_max.iter().copied().map(Some));
    if sizes.is_empty() {
        sizes.push(None);
    }

    let mut rows = Vec::new();
    for strategy in &options.strategies {
        let old = Side::start(options, baseline, strategy, &[None]).await?;
        let new = Side::start(options, binary, strategy, &sizes).await?;
        let sales = Vec::from_iter(
            [&old, &new]
                .into_iter()
                .flat_map(|side| side.activities.iter().map(move |id| (side, id))),
        );

        for &clients in &options.clients {
            let mut samples = vec![Vec::new(); sales.len()];
            for round in 0..rounds {
                for index in (0..sales.len()).map(|n| (n + round) % sales.len()) {
                    let (side, activity) = sales[index];
                    samples[index].push(side.measure(activity, clients).await?);
                }
            }
            for (size, new) in sizes.iter().zip(&samples[1..]) {
                let size = size.map_or(String::new(), |size| format!(", batch {size}"));
                let name = format!("{strategy}{size}, {clients} clients");
                let is_lock = ["redis-set-nx", "zookeeper"].contains(&strategy.as_str());
                let should_double = is_lock && clients >= MANY_CLIENTS && !options.loopback;
                rows.extend(compare(&name, clients, should_double, new, &samples[0]));
            }
        }
    }
    Ok(rows)
}

fn compare(
    name: &str,
    clients: usize,
    should_double: bool,
    new: &[Sample],
    old: &[Sample],
) -> [Row; 2] {
    type Metric = fn(&Sample) -> f64;
    let ratios = |metric: Metric| {
        Vec::from_iter(
            new.iter()
                .zip(old)
                .map(|(new, old)| metric(new) / metric(old)),
        )
    };
    let medians = |metric: Metric| {
        let [new, old] = [new, old].map(|side| median(&Vec::from_iter(side.iter().map(metric))));
        format!("{new:.1} / {old:.1}")
    };

    let value: Metric = |sample| sample.value;
    let cpu: Metric = |sample| sample.cpu_us_per_response;
    let first = if clients == 0 {
        Row::at_most(
            format!("{name}: p99 {} ms", medians(value)),
            ratios(value),
            TOLERANCE.recip(),
        )
    } else {
        let target = if should_double { 2.0 } else { TOLERANCE };
        Row::at_least(
            format!("{name}: {} per s", medians(value)),
            ratios(value),
            target,
        )
    };
    let second = Row::at_most(
        format!("{name}: {} µs of CPU each", medians(cpu)),
        ratios(cpu),
        TOLERANCE.recip(),
    );
    [first, second]
}

impl Side {
    async fn start(
        options: &BaselineOptions,
        binary: &str,
        strategy: &str,
        sizes: &[Option<u32>],
    ) -> Outcome<Self> {
        let lab = Lab::of_process();
        let kind: &ServerKind = if options.mysql { &MYSQL } else { &POSTGRES };
        let database = &lab.shared(kind).await?[0];
        let url = database
            .create_database(&format!("baseline{}", rand::random::<u32>()))
            .await?;
        let kind: &ServerKind = if strategy == "zookeeper" {
            &ZOOKEEPER
        } else {
            &REDIS
        };
        let lock_server = lab.start(kind, &[]).await?;

        let mut env = vec![("FLASHLOCK_BIN", binary.to_string())];
        for (server, url) in [(database, url), (&lock_server[0], lock_server[0].url())] {
            env.push(if options.loopback {
                (server.kind.option, url)
            } else {
                at_a_distance(server, &url)?
            });
        }
        let (strategy, stock, status) = match strategy {
            SOLD_OUT => ("db-conditional-update", 1, 409),
            _ => (strategy, AMPLE_STOCK, 201),
        };
        let mut side = Self {
            service: lab.start(&FLASHLOCK, &env).await?.remove(0),
            _lock_server: lock_server,
            activities: Vec::new(),
            status,
        };

        let http = flashlock_platform::http::http_client().no_proxy().build()?;
        for size in sizes {
            let mut terms =
                json!({"strategy": strategy, "skus": [{"sku": "tea0", "stock": stock}]});
            if let Some(size) = size {
                terms["batch_max"] = json!(size);
            }
            side.activities
                .push(create_activity(&http, &side.service, terms).await?);
        }
        for activity in &side.activities {
            let _warm_up = side.measure(activity, 256).await?;
        }
        Ok(side)
    }

    async fn measure(&self, activity: &str, clients: usize) -> Outcome<Sample> {
        let address = (self.service.ip, FLASHLOCK.port).into();
        self.service.process.resume();
        // A pause can outlast a lock server's session, which these purchases renew.
        let awake = Load {
            connections: 4,
            ..Load::of(20)
        };
        awake.send(address, purchases(activity, 1)).await?;

        let cpu_before_us = self.service.process.cpu_us();
        let (value, responses) = if clients == 0 {
            steady_p99_ms(address, activity).await?
        } else {
            let load = Load {
                connections: clients,
                ..Load::lasting(ROUND)
            };
            let tally = load
                .send(address, purchases(activity, 1))
                .await?
                .expect_only(&[201, self.status])?;
            (tally.per_s(self.status), tally.count(self.status) as f64)
        };
        let cpu_us = self.service.process.cpu_us() - cpu_before_us;
        self.service.process.pause().await;
        Ok(Sample {
            value,
            cpu_us_per_response: cpu_us as f64 / responses,
        })
    }
}

/// Returns the p99 of buyers who arrive at a steady rate, and their number.
async fn steady_p99_ms(address: SocketAddr, activity: &str) -> Outcome<(f64, f64)> {
    let buyers = STEADY_BUYERS_PER_S * ROUND.as_secs_f64();
    let spike = Spike {
        servers: vec![address],
        connections_max: 256,
        purchases: purchases(activity, 1),
        buyers: buyers as u32,
        duration: ROUND,
        limit: 10 * ROUND,
        latest_order: watch::channel(None).0,
        first_is_removed: None,
    };
    let observed = spike.send().await?;
    let times_s = [observed.winners_s, observed.losers_s].concat();
    Ok((1_000.0 * quantile(times_s, 0.99), buyers))
}
