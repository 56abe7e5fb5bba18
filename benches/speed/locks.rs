//! Compares flashlock's locks with those of other libraries.
//!
//! Each library runs in its own worker processes, in alternating rounds. Throughput, waiting times
//! and violations of mutual exclusion are computed from the workers' journals. The target is that no
//! other library is ahead.

use std::fs::{read_dir, read_to_string};
use std::path::Path;
use std::process::Stdio;

use flashlock::bench::holds::{Hold, holds, overlap_ms, wait_max_ms};
use flashlock::bench::journal::Event;
use flashlock::bench::plan::Trial;
use flashlock::bench::seen::Seen;
use flashlock::bench::stats;
use flashlock::lab::distance::Distance;
use flashlock::lab::{Lab, Node};
use flashlock::server::{
    ServerKind, etcd::ETCD, redis::REDIS, redis::REDLOCK, zookeeper::ZOOKEEPER,
};
use futures::future::try_join_all;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::lock_worker::{Keys, ROUND, Retry, ZOOKEEPER_UNAWAITED};
use super::{Outcome, Row, median};

/// Warm-up ends when two consecutive rounds fail to beat the best one by this factor.
const WARM_UP_GAIN: f64 = 1.05;
/// The limit on warm-up rounds, because throughput may never settle on a busy machine.
const WARM_UP_ROUNDS_MAX: usize = 20;
/// A JVM gains speed in steps, so it runs this many rounds before its throughput is compared.
const JVM_ROUNDS: usize = 12;

/// The options of this benchmark.
#[derive(clap::Args)]
pub struct LockOptions {
    /// Libraries that `locks` compares with, separated by commas [default: all]
    #[arg(long, value_delimiter = ',')]
    #[arg(value_parser = PAIRS.map(|pair| pair.other))]
    peers: Vec<String>,
    /// Round-trip times in milliseconds that `locks` adds, separated by commas
    #[arg(long, value_delimiter = ',', default_values_t = [0, 1])]
    rtt_ms: Vec<u8>,
}

/// The way from the workers to the servers.
struct Route {
    urls: String,
    rtt_ms: u8,
    distance: Distance,
}

struct Load {
    name: &'static str,
    processes: usize,
    /// The number of clients per process.
    clients: usize,
    keys: Keys,
}

const LOADS: [Load; 4] = [
    Load {
        name: "1 client",
        processes: 1,
        clients: 1,
        keys: Keys::PerClient,
    },
    Load {
        name: "8 clients, own keys",
        processes: 1,
        clients: 8,
        keys: Keys::PerClient,
    },
    Load {
        name: "32 on one key",
        processes: 1,
        clients: 32,
        keys: Keys::Shared,
    },
    Load {
        name: "32 on one key, 4 processes",
        processes: 4,
        clients: 8,
        keys: Keys::Shared,
    },
];

/// The libraries that poll for a held lock. They are measured with each [`Retry`] setting.
const POLLING: [&str; 5] = ["rslock", "redsync", "redis-py", "node-redlock", "pottery"];

/// A library in another language. `make peers` installs them.
struct Peer {
    command: &'static str,
    /// A path that exists once the library is installed.
    installed_at: &'static str,
}

fn peer(library: &str) -> Option<Peer> {
    match library {
        "curator" => Some(Peer {
            command: "java @examples/adapters/curator.args Curator",
            installed_at: "target/peers/classes/Curator.class",
        }),
        "redisson" => Some(Peer {
            command: "java -cp target/peers/redisson-worker:target/peers/redisson.d/* RedissonLock",
            installed_at: "target/peers/redisson-worker/RedissonLock.class",
        }),
        "redsync" => Some(Peer {
            command: "target/peers/redsync-worker",
            installed_at: "target/peers/redsync-worker",
        }),
        "kazoo" | "pottery" | "redis-py" => Some(Peer {
            command: "target/peers/bin/python benches/speed/locks.py",
            installed_at: "target/peers/bin/python",
        }),
        "node-redlock" => Some(Peer {
            command: "node benches/speed/locks.mjs",
            installed_at: "examples/adapters/node_modules/redlock",
        }),
        _ => None,
    }
}

/// One of flashlock's locks and the library that it is compared with.
struct Pair {
    server: &'static ServerKind,
    ours: &'static str,
    other: &'static str,
}

const PAIRS: [Pair; 12] = [
    Pair::new(&REDIS, "redis", "rslock"),
    Pair::new(&REDIS, "redis", "redisson"),
    Pair::new(&REDIS, "redis", "redsync"),
    Pair::new(&REDIS, "redis", "redis-py"),
    Pair::new(&REDLOCK, "redlock", "rslock"),
    Pair::new(&REDLOCK, "redlock", "redsync"),
    Pair::new(&REDLOCK, "redlock", "node-redlock"),
    Pair::new(&REDLOCK, "redlock", "pottery"),
    Pair::new(&ZOOKEEPER, ZOOKEEPER_UNAWAITED, "zookeeper-client"),
    Pair::new(&ZOOKEEPER, "zookeeper", "curator"),
    Pair::new(&ZOOKEEPER, "zookeeper", "kazoo"),
    Pair::new(&ETCD, "etcd", "etcd-client"),
];

/// One library under one workload, and its measurements.
struct Side {
    lock: &'static str,
    processes: Vec<Worker>,
    rates: Vec<f64>,
    wait_max_ms: f64,
    /// Each round's voluntary context switches per acquisition.
    switches: Vec<f64>,
}

struct Worker {
    child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

pub async fn locks(options: &LockOptions, rounds: usize) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    for pair in PAIRS {
        if !options.peers.is_empty() && !options.peers.iter().any(|name| name == pair.other) {
            continue;
        }
        if peer(pair.other).is_some_and(|peer| !Path::new(peer.installed_at).exists()) {
            println!("{} is not installed; run `make peers`", pair.other);
            continue;
        }

        let nodes = Lab::of_process().shared(pair.server).await?;
        for &rtt_ms in &options.rtt_ms {
            let route = Route::open(&nodes, rtt_ms)?;
            for load in &LOADS {
                rows.extend(pair.run(&route, load, rounds).await?);
            }
        }
    }
    Ok(rows)
}

/// Returns the throughput ratio of the two sides, and a row for each side that violated mutual
/// exclusion.
async fn compare(
    mut sides: [Side; 2],
    route: &Route,
    load: &Load,
    name: &str,
    rounds: usize,
) -> Outcome<Vec<Row>> {
    // Without the delay, a JIT compiler sees more calls.
    route.distance.set_round_trip(0.0);
    for side in &mut sides {
        side.warm_up().await?;
    }
    route.distance.set_round_trip(route.rtt_ms.into());
    for _ in 0..rounds {
        for side in &mut sides {
            side.measure().await?;
        }
    }

    let ratios = sides[0]
        .rates
        .iter()
        .zip(&sides[1].rates)
        .map(|(ours, other)| ours / other);
    let mut rows = vec![Row::at_least(name, ratios.collect(), 1.0)];

    for side in &mut sides {
        println!(
            "    {}: {:.0}/s, longest wait {:.0} ms, {:.2} context switches per acquisition",
            side.lock,
            median(&side.rates),
            side.wait_max_ms,
            stats::mean(&side.switches)
        );
        let overlap_ms = match load.keys {
            Keys::Shared => side.overlap_ms().await?,
            Keys::PerClient => 0.0,
        };
        if overlap_ms > 0.0 {
            let name = format!("{}, {}: ms with two holders at once", side.lock, load.name);
            rows.push(Row::at_most(name, vec![overlap_ms], 0.0));
        }
    }
    Ok(rows)
}

impl Route {
    /// Starts a proxy for each node, unless `rtt_ms` is zero.
    fn open(nodes: &[Node], rtt_ms: u8) -> Outcome<Self> {
        let distance = Distance::default();
        let mut urls = Vec::new();
        for node in nodes {
            let mut url = node.url();
            if rtt_ms > 0 {
                let proxy = Lab::of_process().address()?;
                distance.lead(proxy, node.ip, node.kind.port)?;
                url = url.replace(&node.ip.to_string(), &proxy.to_string());
            }
            urls.push(url);
        }
        Ok(Self {
            urls: urls.join(","),
            rtt_ms,
            distance,
        })
    }
}

impl Pair {
    const fn new(server: &'static ServerKind, ours: &'static str, other: &'static str) -> Self {
        Self {
            server,
            ours,
            other,
        }
    }

    async fn run(&self, route: &Route, load: &Load, rounds: usize) -> Outcome<Vec<Row>> {
        let mut retries = vec![(Retry::Default, "")];
        if load.keys == Keys::Shared && POLLING.contains(&self.other) {
            retries.push((Retry::Tuned, ", tuned"));
        }

        let mut rows = Vec::new();
        for (retry, setting) in retries {
            let name = format!(
                "{} / {}{setting}, {} ms, {}",
                self.ours, self.other, route.rtt_ms, load.name
            );
            let start = |lock| Side::start(lock, &route.urls, load, retry);
            let sides = [start(self.ours)?, start(self.other)?];
            rows.extend(compare(sides, route, load, &name, rounds).await?);
        }
        Ok(rows)
    }
}

impl Worker {
    fn spawn(lock: &str, urls: &str, load: &Load, retry: Retry) -> Outcome<Self> {
        let mut command = match peer(lock) {
            Some(peer) => {
                let mut words = peer.command.split(' ');
                let mut command = Command::new(words.next().unwrap_or_default());
                command.args(words).env("PYTHONPATH", "examples/adapters");
                command
            }
            None => Command::new(std::env::current_exe()?),
        };
        let mut child = command
            .args(["lock", lock, urls])
            .arg(load.clients.to_string())
            .arg(load.keys.to_string())
            .arg(retry.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;

        let input = child.stdin.take().ok_or("the worker has no stdin")?;
        let output = child.stdout.take().ok_or("the worker has no stdout")?;
        Ok(Self {
            child,
            input,
            output: BufReader::new(output).lines(),
        })
    }

    async fn round(&mut self, hold_ms: u8) -> Outcome<Vec<Event>> {
        self.input
            .write_all(format!("{hold_ms}\n").as_bytes())
            .await?;

        let mut events = Vec::new();
        loop {
            let line = self.output.next_line().await?.ok_or("a worker exited")?;
            if line.is_empty() {
                return Ok(events);
            }
            events.push(serde_json::from_str(&line)?);
        }
    }
}

impl Side {
    fn start(lock: &'static str, urls: &str, load: &Load, retry: Retry) -> Outcome<Self> {
        let processes = (0..load.processes)
            .map(|_| Worker::spawn(lock, urls, load, retry))
            .collect::<Outcome<_>>()?;
        Ok(Self {
            lock,
            processes,
            rates: Vec::new(),
            wait_max_ms: 0.0,
            switches: Vec::new(),
        })
    }

    /// Runs one round in which each holder keeps the lock for `hold_ms`.
    async fn round(&mut self, hold_ms: u8) -> Outcome<Vec<Hold>> {
        let rounds = self
            .processes
            .iter_mut()
            .map(|worker| worker.round(hold_ms));
        let events = try_join_all(rounds).await?.concat();
        Ok(holds(&Seen::new(&Trial::default(), &events)))
    }

    /// Runs rounds until throughput stops improving, which gives JIT compilers time to work.
    async fn warm_up(&mut self) -> Outcome<()> {
        if peer(self.lock).is_some_and(|peer| peer.command.starts_with("java")) {
            for _ in 0..JVM_ROUNDS {
                self.round(0).await?;
            }
        }

        let mut fastest = 0.0;
        let mut stable_rounds = 0;
        for _ in 0..WARM_UP_ROUNDS_MAX {
            let rate = per_second(&self.round(0).await?);
            stable_rounds = if rate > fastest * WARM_UP_GAIN {
                0
            } else {
                stable_rounds + 1
            };
            fastest = rate.max(fastest);
            if stable_rounds == 2 {
                break;
            }
        }
        Ok(())
    }

    async fn measure(&mut self) -> Outcome<()> {
        let before = self.switches_so_far();
        let holds = self.round(0).await?;
        self.switches
            .push((self.switches_so_far() - before) / holds.len().max(1) as f64);
        self.rates.push(per_second(&holds));
        self.wait_max_ms = self.wait_max_ms.max(wait_max_ms(&holds));
        Ok(())
    }

    /// Sums the voluntary context switches of all worker threads, as reported by `/proc`.
    fn switches_so_far(&self) -> f64 {
        let threads = self.processes.iter().filter_map(|Worker { child, .. }| {
            read_dir(format!("/proc/{}/task", child.id()?)).ok()
        });
        let status = threads
            .flatten()
            .filter_map(|thread| read_to_string(thread.ok()?.path().join("status")).ok());
        let waits = |status: String| {
            let count = status
                .lines()
                .find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
            count.and_then(|count| count.trim().parse::<f64>().ok())
        };
        status.filter_map(waits).sum()
    }

    /// Returns the time with two holders in an extra round. Each hold lasts 1 ms, to give a
    /// violation time to occur.
    async fn overlap_ms(&mut self) -> Outcome<f64> {
        Ok(overlap_ms(&self.round(1).await?))
    }
}

/// Returns the rate of holds that completed within the round.
fn per_second(holds: &[Hold]) -> f64 {
    let started = holds
        .iter()
        .map(|hold| hold.asked)
        .min()
        .unwrap_or_default();
    let is_in_time = |hold: &&Hold| u128::from(hold.ended - started) < ROUND.as_nanos();
    // Count at least one hold, so that ratios stay finite.
    holds.iter().filter(is_in_time).count().max(1) as f64 / ROUND.as_secs_f64()
}
