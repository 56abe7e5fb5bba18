//! Compares flashlock's locks with those of other libraries.
//!
//! Each library runs in its own worker processes, in alternating rounds. Throughput, waiting times
//! and violations of mutual exclusion are computed from the workers' journals.

use std::fs::{read_dir, read_to_string};
use std::path::Path;
use std::process::Stdio;

use flashlock::bench::holds::{Hold, holds, overlap_ms, wait_max_ms};
use flashlock::bench::journal::Event;
use flashlock::bench::plan::Trial;
use flashlock::bench::seen::Seen;
use flashlock::bench::stats;
use flashlock::lab::{Lab, Node};
use flashlock::server::{
    ServerKind, etcd::ETCD, redis::REDIS, redis::REDLOCK, zookeeper::ZOOKEEPER,
};
use futures::future::try_join_all;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::lock_worker::{Keys, ROUND, Retry};
use super::{Outcome, Row, Testbed};

/// Warm-up ends when two consecutive rounds fail to beat the best one by this factor.
const WARM_UP_GAIN: f64 = 1.05;
/// The limit on warm-up rounds, because throughput may never settle on a busy machine.
const WARM_UP_ROUNDS_MAX: usize = 20;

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
const POLLING: [&str; 4] = ["rslock", "redis-py", "node-redlock", "pottery"];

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
    /// The minimum throughput ratio for each of [`LOADS`], or `None` to skip that load.
    targets: [Option<f64>; 4],
}

const PAIRS: [Pair; 9] = [
    Pair {
        server: &REDIS,
        ours: "redis",
        other: "rslock",
        targets: [Some(1.0), Some(0.9), Some(2.0), Some(3.0)],
    },
    Pair {
        server: &REDLOCK,
        ours: "redlock",
        other: "rslock",
        targets: [Some(1.1), Some(1.0), Some(5.0), Some(10.0)],
    },
    Pair {
        server: &ZOOKEEPER,
        ours: "zookeeper",
        other: "zookeeper-client",
        targets: [Some(1.0), Some(0.95), None, None],
    },
    Pair {
        server: &ZOOKEEPER,
        ours: "zookeeper",
        other: "curator",
        targets: [None, None, Some(2.0), Some(2.0)],
    },
    Pair {
        server: &ETCD,
        ours: "etcd",
        other: "etcd-client",
        targets: [Some(0.95), Some(0.95), None, None],
    },
    Pair {
        server: &REDIS,
        ours: "redis",
        other: "redis-py",
        targets: [Some(1.0); 4],
    },
    Pair {
        server: &REDLOCK,
        ours: "redlock",
        other: "node-redlock",
        targets: [Some(1.0); 4],
    },
    Pair {
        server: &REDLOCK,
        ours: "redlock",
        other: "pottery",
        targets: [Some(1.0); 4],
    },
    Pair {
        server: &ZOOKEEPER,
        ours: "zookeeper",
        other: "kazoo",
        targets: [Some(1.0); 4],
    },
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

pub async fn locks(testbed: &Testbed) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    for pair in PAIRS {
        if peer(pair.other).is_some_and(|peer| !Path::new(peer.installed_at).exists()) {
            println!("{} is not installed; run `make peers`", pair.other);
            continue;
        }

        let nodes = Lab::of_process().shared(pair.server).await?;
        for (load, target) in LOADS.iter().zip(pair.targets) {
            let Some(target) = target else { continue };
            let name = format!(
                "{} on {} / {}, {}",
                pair.ours,
                nodes.len(),
                pair.other,
                load.name
            );
            let start = |retry| pair.start(&nodes, load, retry);

            if load.keys == Keys::Shared && POLLING.contains(&pair.other) {
                rows.extend(compare(testbed, start(Retry::Tuned)?, load, &name, target).await?);
                let name = format!("{name}, its default retry");
                rows.extend(compare(testbed, start(Retry::Default)?, load, &name, 1.0).await?);
            } else {
                rows.extend(compare(testbed, start(Retry::Default)?, load, &name, target).await?);
            }
        }
    }
    Ok(rows)
}

/// Returns the throughput ratio of the two sides, and a row for each side that violated mutual
/// exclusion.
async fn compare(
    testbed: &Testbed,
    mut sides: [Side; 2],
    load: &Load,
    name: &str,
    target: f64,
) -> Outcome<Vec<Row>> {
    for side in &mut sides {
        side.warm_up().await?;
    }
    for _ in 0..testbed.rounds {
        for side in &mut sides {
            side.measure().await?;
        }
    }

    let ratios = sides[0]
        .rates
        .iter()
        .zip(&sides[1].rates)
        .map(|(ours, other)| ours / other);
    let mut rows = vec![Row::at_least(name, ratios.collect(), target)];

    for side in &mut sides {
        println!(
            "    {}: {:.0}/s, longest wait {:.0} ms, {:.2} context switches per acquisition",
            side.lock,
            stats::mean(&side.rates),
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

impl Pair {
    fn start(&self, nodes: &[Node], load: &Load, retry: Retry) -> Outcome<[Side; 2]> {
        Ok([
            Side::start(self.ours, nodes, load, retry)?,
            Side::start(self.other, nodes, load, retry)?,
        ])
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
    fn start(lock: &'static str, nodes: &[Node], load: &Load, retry: Retry) -> Outcome<Self> {
        let urls: Vec<String> = nodes.iter().map(Node::url).collect();
        let processes = (0..load.processes)
            .map(|_| Worker::spawn(lock, &urls.join(","), load, retry))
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
