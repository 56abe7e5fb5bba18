//! Locks beside those of other libraries. Each side runs in processes of its own, which take turns. They write a journal
//! of each round: how fast a lock is, how long its clients wait, and whether it lets two in at once follow from it.

use std::fs::{read_dir, read_to_string};
use std::io::{BufWriter, Write, stdin, stdout};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use etcd_client::LockOptions as EtcdOptions;
use flashlock::bench::holds::{Hold, holds, overlap_ms, wait_max_ms};
use flashlock::bench::journal::{Event, LockStep, Step, What, now};
use flashlock::bench::plan::Trial;
use flashlock::bench::seen::Seen;
use flashlock::bench::stats;
use flashlock::lab::{Lab, Node};
use flashlock::lock::{self, LockClient, redis::Redis, redlock::RedLock, zookeeper::ZooKeeper};
use flashlock::server::{
    ServerKind, etcd::ETCD, redis::REDIS, redis::REDLOCK, zookeeper::ZOOKEEPER,
};
use futures::future::{BoxFuture, FutureExt, try_join_all};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use zookeeper_client::{Acls, CreateMode, LockPrefix};

use super::{Bed, Outcome, Row};

const ROUND: Duration = Duration::from_millis(500);
/// A side is warm when two rounds in a row were not faster by this factor than one before them.
const FASTER: f64 = 1.05;
/// On a busy machine it may never be.
const WARM_MAX: usize = 20;
const TTL: Duration = Duration::from_secs(10);

/// Processes, clients in each, and whether they have a key each.
type Load = (&'static str, usize, usize, &'static str);
const LOADS: [Load; 4] = [
    ("1 client", 1, 1, "own"),
    ("8 clients, own keys", 1, 8, "own"),
    ("32 on one key", 1, 32, "one"),
    ("32 on one key, 4 processes", 4, 8, "one"),
];

/// Libraries whose clients ask again after a pause. With the default, 100 or 200 ms, the last holder often takes the lock
/// again before the others ask: that is fast, and they wait for long. Tuned, the pause is 5 ms.
const POLLING: [&str; 4] = ["rslock", "redis-py", "node-redlock", "pottery"];
const RETRY: Duration = Duration::from_millis(5);

/// Libraries for other languages: the command that runs them, and what says that they are installed. `make peers` does.
const PEERS: [(&str, &str, &str); 5] = [
    (
        "curator",
        "java -cp /usr/share/java/curator-recipes.jar:/usr/share/java/slf4j-nop.jar benches/speed/Curator.java",
        "/usr/share/java/curator-recipes.jar",
    ),
    (
        "kazoo",
        "target/peers/bin/python benches/speed/locks.py",
        "target/peers/bin/python",
    ),
    (
        "pottery",
        "target/peers/bin/python benches/speed/locks.py",
        "target/peers/bin/python",
    ),
    (
        "redis-py",
        "target/peers/bin/python benches/speed/locks.py",
        "target/peers/bin/python",
    ),
    (
        "node-redlock",
        "node benches/speed/locks.mjs",
        "target/peers/node_modules/redlock",
    ),
];

/// Ours, the other, and the lowest ratio under each load.
type Race = (
    &'static ServerKind,
    &'static str,
    &'static str,
    [Option<f64>; 4],
);
const RACES: [Race; 9] = [
    (
        &REDIS,
        "redis",
        "rslock",
        [Some(1.0), Some(0.9), Some(2.0), Some(3.0)],
    ),
    (
        &REDLOCK,
        "redlock",
        "rslock",
        [Some(1.1), Some(1.0), Some(5.0), Some(10.0)],
    ),
    (
        &ZOOKEEPER,
        "zookeeper",
        "zookeeper-client",
        [Some(1.0), Some(0.95), None, None],
    ),
    (
        &ZOOKEEPER,
        "zookeeper",
        "curator",
        [None, None, Some(2.0), Some(2.0)],
    ),
    (
        &ETCD,
        "etcd",
        "etcd-client",
        [Some(0.95), Some(0.95), None, None],
    ),
    (&REDIS, "redis", "redis-py", [Some(1.0); 4]),
    (&REDLOCK, "redlock", "node-redlock", [Some(1.0); 4]),
    (&REDLOCK, "redlock", "pottery", [Some(1.0); 4]),
    (&ZOOKEEPER, "zookeeper", "kazoo", [Some(1.0); 4]),
];

/// A lock under one load, and what its rounds have shown.
struct Side {
    lock: &'static str,
    /// Each plays a round for every line that it reads, and keeps the lock each time for as many milliseconds as the
    /// line says. It answers with the round's journal and an empty line.
    processes: Vec<(Child, ChildStdin, Lines<BufReader<ChildStdout>>)>,
    rates: Vec<f64>,
    wait_max_ms: f64,
    /// How often its threads have waited, for each time that the lock was acquired and released.
    switches: Vec<f64>,
}

/// Acquires the lock of a key, and answers what releases it.
type Acquire = Arc<dyn Fn(String) -> BoxFuture<'static, Outcome<Release>> + Send + Sync>;
type Release = BoxFuture<'static, ()>;

pub async fn locks(bed: &Bed) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    for (kind, ours, other, targets) in RACES {
        if PEERS
            .iter()
            .any(|(name, _, needs)| *name == other && !Path::new(needs).exists())
        {
            println!("{other} is not installed: make peers");
            continue;
        }
        let nodes = Lab::of_process().shared(kind).await?;
        for (load, target) in LOADS.iter().zip(targets) {
            let Some(target) = target else { continue };
            let can_wait = load.3 == "one";
            let retries: &[_] = match can_wait && POLLING.contains(&other) {
                true => &[
                    ("tuned", "", target),
                    ("default", ", its default retry", 1.0),
                ],
                false => &[("default", "", target)],
            };
            for (retry, of_name, target) in retries {
                let name = format!("{ours} on {} / {other}, {}{of_name}", nodes.len(), load.0);
                let mut sides = [
                    Side::start(ours, &nodes, load, retry)?,
                    Side::start(other, &nodes, load, retry)?,
                ];
                for side in &mut sides {
                    side.warm_up().await?;
                }
                for _ in 0..bed.rounds {
                    for side in &mut sides {
                        side.measure().await?;
                    }
                }
                let ratios = sides[0]
                    .rates
                    .iter()
                    .zip(&sides[1].rates)
                    .map(|(ours, other)| ours / other);
                rows.push(Row::at_least(name, ratios.collect(), *target));
                for side in &mut sides {
                    let (rate, wait_max_ms) = (stats::mean(&side.rates), side.wait_max_ms);
                    let switches = stats::mean(&side.switches);
                    println!(
                        "    {}: {rate:.0} a second, longest wait {wait_max_ms:.0} ms, {switches:.2} switches between threads each",
                        side.lock
                    );
                    let overlap_ms = if can_wait {
                        side.overlap_ms().await?
                    } else {
                        0.0
                    };
                    if overlap_ms > 0.0 {
                        let name =
                            format!("{}, {}: ms with two holders at once", side.lock, load.0);
                        rows.push(Row::at_most(name, vec![overlap_ms], 0.0));
                    }
                }
            }
        }
    }
    Ok(rows)
}

// === impl Side ===

impl Side {
    fn start(lock: &'static str, nodes: &[Node], load: &Load, retry: &str) -> Outcome<Self> {
        let urls: Vec<String> = nodes.iter().map(Node::url).collect();
        let (_, processes, clients, keys) = load;
        let start = |_| {
            let mut command = match PEERS.iter().find(|(name, ..)| *name == lock) {
                Some((_, command, _)) => {
                    let mut words = command.split(' ');
                    let mut command = Command::new(words.next().unwrap_or_default());
                    command.args(words);
                    command
                }
                None => Command::new(std::env::current_exe()?),
            };
            command.args([
                "lock",
                lock,
                &urls.join(","),
                &clients.to_string(),
                keys,
                retry,
            ]);
            let mut child = command
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;
            let (input, output) = child
                .stdin
                .take()
                .zip(child.stdout.take())
                .ok_or("no pipes")?;
            Ok((child, input, BufReader::new(output).lines()))
        };
        let processes = (0..*processes).map(start).collect::<Outcome<_>>()?;
        Ok(Self {
            lock,
            processes,
            rates: Vec::new(),
            wait_max_ms: 0.0,
            switches: Vec::new(),
        })
    }

    /// Plays a round, and answers its holds.
    async fn round(&mut self, hold_ms: u8) -> Outcome<Vec<Hold>> {
        let played = self.processes.iter_mut().map(async |(_, input, output)| {
            input.write_all(format!("{hold_ms}\n").as_bytes()).await?;
            let mut events: Vec<Event> = Vec::new();
            loop {
                match output
                    .next_line()
                    .await?
                    .ok_or("a process of the race has ended")?
                {
                    line if line.is_empty() => return Outcome::Ok(events),
                    line => events.push(serde_json::from_str(&line)?),
                }
            }
        });
        let events = try_join_all(played).await?.concat();
        Ok(holds(&Seen::new(&Trial::default(), &events)))
    }

    /// Until it does not get faster any more: a Java program does for a while.
    async fn warm_up(&mut self) -> Outcome<()> {
        let (mut fastest, mut same) = (0.0, 0);
        for _ in 0..WARM_MAX {
            let rate = per_second(&self.round(0).await?);
            same = if rate > fastest * FASTER { 0 } else { same + 1 };
            fastest = rate.max(fastest);
            if same == 2 {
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

    /// As Linux counts them.
    fn switches_so_far(&self) -> f64 {
        let threads = self
            .processes
            .iter()
            .filter_map(|(child, ..)| read_dir(format!("/proc/{}/task", child.id()?)).ok());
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

    /// How long two had the lock at once, in a round in which each keeps it for a moment: others get their chance.
    async fn overlap_ms(&mut self) -> Outcome<f64> {
        Ok(overlap_ms(&self.round(1).await?))
    }
}

/// How often the lock was acquired and released while the round lasted.
fn per_second(holds: &[Hold]) -> f64 {
    let begun = holds
        .iter()
        .map(|hold| hold.asked)
        .min()
        .unwrap_or_default();
    let is_in_time = |hold: &&Hold| u128::from(hold.ended - begun) < ROUND.as_nanos();
    // A ratio needs a number, also beside a lock that nobody got.
    holds.iter().filter(is_in_time).count().max(1) as f64 / ROUND.as_secs_f64()
}

/// A process of one side: `lock NAME URLS CLIENTS own|one default|tuned`.
pub async fn work(args: &[String]) -> Outcome<()> {
    let [lock, urls, clients, keys, retry] = args else {
        return Err("lock NAME URLS CLIENTS own|one default|tuned".into());
    };
    let urls: Vec<String> = urls.split(',').map(str::to_string).collect();
    let clients: Vec<Acquire> = match lock.as_str() {
        "etcd-client" => {
            // A lease is an owner there, so each client has one.
            let opened = (0..clients.parse()?).map(|_| etcd_client(&urls));
            try_join_all(opened).await?
        }
        _ => vec![open(lock, &urls, retry).await?; clients.parse()?],
    };
    // The main task may block: the clients are tasks of their own.
    for line in stdin().lines() {
        let (until, hold) = (
            now() + ROUND.as_nanos() as u64,
            Duration::from_millis(line?.parse()?),
        );
        let clients = clients.iter().enumerate().map(|(n, acquire)| {
            let key = if keys == "own" {
                format!("race-{n}")
            } else {
                "race".to_string()
            };
            let acquire = acquire.clone();
            tokio::spawn(async move {
                let mut holds = Vec::new();
                while now() < until {
                    let asked = now();
                    let release = acquire(key.clone()).await.expect("acquired");
                    let granted = now();
                    if !hold.is_zero() {
                        tokio::time::sleep(hold).await;
                    }
                    holds.push((asked, granted, now()));
                    release.await;
                }
                holds.into_iter().map(move |hold| (key.clone(), hold))
            })
        });
        let holds = try_join_all(clients.collect::<Vec<_>>())
            .await?
            .into_iter()
            .flatten();
        let mut journal = BufWriter::new(stdout().lock());
        for (n, (key, (asked, granted, released))) in holds.enumerate() {
            let held = Step::Granted {
                token: None,
                valid_until: granted + TTL.as_nanos() as u64,
            };
            for (at, step) in [
                (asked, Step::Asked),
                (granted, held),
                (released, Step::Released),
            ] {
                let (name, owner) = (key.clone(), format!("{}-{n}", std::process::id()));
                let event = Event(
                    at,
                    lock.clone().into(),
                    What::Lock(LockStep { name, owner, step }),
                );
                writeln!(journal, "{}", serde_json::to_string(&event)?)?;
            }
        }
        writeln!(journal)?;
        journal.flush()?;
    }
    Ok(())
}

async fn open(lock: &str, urls: &[String], retry: &str) -> Outcome<Acquire> {
    let ours = match lock {
        "redis" => LockClient::new(Redis::new(
            urls[0].as_str(),
            "race:",
            Duration::from_secs(1),
        )?),
        "redlock" => LockClient::new(RedLock::new(urls, "race:")?),
        "zookeeper" => LockClient::new(ZooKeeper::new(&urls.join(","), "/race")),
        "etcd" => LockClient::new(lock::etcd::Etcd::new(urls, "race/", Default::default())),
        "rslock" => return rslock(urls, retry),
        "zookeeper-client" => return zookeeper_client(&urls.join(",")).await,
        _ => return Err(format!("there is no lock {lock}").into()),
    };
    let ours = ours.with(lock::LockOptions {
        wait: Duration::from_secs(60),
        ttl: TTL,
        hold_max: TTL * 6,
    });
    Ok(Arc::new(move |key| {
        let ours = ours.clone();
        async move {
            let held = ours.acquire(&key.parse()?).await?;
            let release = async move {
                match held.release().await {
                    // Of five servers on a busy machine, some may answer late: it is repeated in the background.
                    Ok(()) | Err(lock::ReleaseError::Pending(_)) => {}
                    Err(error) => panic!("{error}"),
                }
            };
            Ok(release.boxed())
        }
        .boxed()
    }))
}

fn rslock(urls: &[String], retry: &str) -> Outcome<Acquire> {
    let nodes: Result<_, _> = urls
        .iter()
        .map(|url| redis::Client::open(url.as_str()))
        .collect();
    let mut locks = rslock::LockManager::from_clients(nodes?);
    if retry == "tuned" {
        locks.set_retry(3, RETRY);
    }
    Ok(Arc::new(move |key| {
        let locks = locks.clone();
        async move {
            loop {
                match locks.lock(key.as_str(), TTL).await {
                    Ok(held) => return Ok(held.release().boxed()),
                    Err(::rslock::LockError::Unavailable) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        .boxed()
    }))
}

/// Its node is deleted in the background: there is no release to wait for.
async fn zookeeper_client(servers: &str) -> Outcome<Acquire> {
    let client = zookeeper_client::Client::connect(servers).await?;
    Ok(Arc::new(move |key| {
        let client = client.clone();
        async move {
            let directory = format!("/race-client/{key}");
            #[expect(
                clippy::disallowed_methods,
                reason = "it is measured as its documentation uses it"
            )]
            let prefix = LockPrefix::new_curator(&directory, "lock-")?;
            let parents = CreateMode::Persistent.with_acls(Acls::anyone_all());
            let options = zookeeper_client::LockOptions::new(Acls::anyone_all());
            let held = client
                .lock(prefix, b"", options.with_ancestor_options(parents)?)
                .await?
                .into_owned();
            Ok(async move { drop(held) }.boxed())
        }
        .boxed()
    }))
}

async fn etcd_client(urls: &[String]) -> Outcome<Acquire> {
    let mut client = etcd_client::Client::connect(urls, None).await?;
    let lease = client.lease_grant(600, None).await?.id();
    Ok(Arc::new(move |key| {
        let mut client = client.clone();
        async move {
            let options = EtcdOptions::new().with_lease(lease);
            let held = client
                .lock(format!("race-client/{key}"), Some(options))
                .await?;
            Ok(async move { client.unlock(held.key()).await.map(drop).expect("released") }.boxed())
        }
        .boxed()
    }))
}
