//! The worker process of the lock benchmark, for the Rust libraries.
//!
//! A worker runs one round for each line on stdin, which gives the hold time in milliseconds. It
//! prints the round's journal, followed by an empty line. The workers in other languages use the
//! same protocol.

use std::io::{BufWriter, Write, stdin, stdout};
use std::sync::Arc;
use std::time::Duration;

use etcd_client::LockOptions as EtcdOptions;
use flashlock::bench::journal::{Event, LockStep, Step, What, now};
use flashlock::lock::{self, LockClient, redis::Redis, redlock::RedLock, zookeeper::ZooKeeper};
use futures::future::{BoxFuture, FutureExt, try_join_all};
use redis::ConnectionInfo;
use redis::io::tcp::TcpSettings;
use zookeeper_client::{Acls, CreateMode, LockPrefix};

use super::Outcome;

pub const ROUND: Duration = Duration::from_millis(500);
/// Our ZooKeeper lock with its release in the background, as `zookeeper-client` has it.
pub const ZOOKEEPER_UNAWAITED: &str = "zookeeper-unawaited";
const TTL: Duration = Duration::from_secs(10);
const RETRY: Duration = Duration::from_millis(5);

/// Acquires the lock for a key and returns a future that releases it.
type Acquire = Arc<dyn Fn(String) -> BoxFuture<'static, Outcome<Release>> + Send + Sync>;

type Release = BoxFuture<'static, ()>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::EnumString)]
pub enum Keys {
    #[strum(serialize = "own")]
    PerClient,
    #[strum(serialize = "one")]
    Shared,
}

/// The delay between attempts in a library that polls.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum Retry {
    /// The library's default of 50 to 300 ms. The last holder often reacquires the lock before the
    /// others retry, which gives high throughput but starves them.
    Default,
    /// A delay of [`RETRY`].
    Tuned,
}

/// The timestamps of one acquisition.
struct Sample {
    requested: u64,
    granted: u64,
    released: u64,
}

/// Runs a worker until stdin closes.
pub async fn run(args: &[String]) -> Outcome<()> {
    let [lock, urls, clients, keys, retry] = args else {
        return Err("usage: lock NAME URLS CLIENTS own|one default|tuned".into());
    };
    let urls: Vec<String> = urls.split(',').map(str::to_string).collect();
    let keys: Keys = keys.parse()?;
    let key_of = |client: usize| match keys {
        Keys::PerClient => format!("race-{client}"),
        Keys::Shared => "race".to_string(),
    };
    let clients: Vec<Acquire> = match lock.as_str() {
        // In etcd's lock service the lease identifies the owner, so each client needs its own.
        "etcd-client" => try_join_all((0..clients.parse()?).map(|_| etcd_client(&urls))).await?,
        _ => vec![open(lock, &urls, retry.parse()?).await?; clients.parse()?],
    };

    // Blocking on stdin is safe, because the clients run in spawned tasks.
    for line in stdin().lines() {
        let until = now() + ROUND.as_nanos() as u64;
        let hold = Duration::from_millis(line?.parse()?);
        let tasks = clients.iter().enumerate().map(|(client, acquire)| {
            tokio::spawn(run_client(acquire.clone(), key_of(client), hold, until))
        });
        print_journal(lock, &try_join_all(tasks).await?, key_of)?;
    }
    Ok(())
}

async fn run_client(acquire: Acquire, key: String, hold: Duration, until: u64) -> Vec<Sample> {
    let mut samples = Vec::new();
    while now() < until {
        let requested = now();
        let release = acquire(key.clone()).await.expect("acquired");
        let granted = now();
        if !hold.is_zero() {
            tokio::time::sleep(hold).await;
        }
        samples.push(Sample {
            requested,
            granted,
            released: now(),
        });
        release.await;
    }
    samples
}

fn print_journal(
    lock: &str,
    clients: &[Vec<Sample>],
    key_of: impl Fn(usize) -> String,
) -> Outcome<()> {
    let mut journal = BufWriter::new(stdout().lock());
    for (client, samples) in clients.iter().enumerate() {
        for (index, sample) in samples.iter().enumerate() {
            let grant = Step::Granted {
                token: None,
                valid_until: sample.granted + TTL.as_nanos() as u64,
            };
            for (at, step) in [
                (sample.requested, Step::Asked),
                (sample.granted, grant),
                (sample.released, Step::Released),
            ] {
                let step = LockStep {
                    name: key_of(client),
                    owner: format!("{}-{client}-{index}", std::process::id()),
                    step,
                };
                let event = Event(at, lock.to_string().into(), What::Lock(step));
                writeln!(journal, "{}", serde_json::to_string(&event)?)?;
            }
        }
    }

    writeln!(journal)?;
    Ok(journal.flush()?)
}

async fn open(lock: &str, urls: &[String], retry: Retry) -> Outcome<Acquire> {
    let ours = match lock {
        "redis" => LockClient::new(Redis::new(
            urls[0].as_str(),
            "race:",
            Duration::from_secs(1),
        )?),
        "redlock" => LockClient::new(RedLock::new(urls, "race:")?),
        "zookeeper" | ZOOKEEPER_UNAWAITED => {
            LockClient::new(ZooKeeper::new(&urls.join(","), "/race"))
        }
        "etcd" => LockClient::new(lock::etcd::Etcd::new(urls, "race/", Default::default())),
        "rslock" => return rslock(urls, retry),
        "zookeeper-client" => return zookeeper_client(&urls.join(",")).await,
        _ => return Err(format!("unknown lock {lock}").into()),
    };
    let ours = ours.with(lock::LockOptions {
        wait: Duration::from_secs(60),
        ttl: TTL,
        hold_max: TTL * 6,
    });
    let awaits_release = lock != ZOOKEEPER_UNAWAITED;
    Ok(Arc::new(move |key| {
        let ours = ours.clone();
        async move {
            let held = ours.acquire(&key.parse()?).await?;
            let release = async move {
                if !awaits_release {
                    return drop(held);
                }
                match held.release().await {
                    // On a busy machine some servers respond late. The release is then retried in
                    // the background.
                    Ok(()) | Err(lock::ReleaseError::Pending(_)) => {}
                    Err(error) => panic!("{error}"),
                }
            };
            Ok(release.boxed())
        }
        .boxed()
    }))
}

fn rslock(urls: &[String], retry: Retry) -> Outcome<Acquire> {
    // Our locks set `TCP_NODELAY`, and both sides of a ratio have the same settings.
    let tcp = TcpSettings::default().set_nodelay(true);
    let mut nodes = Vec::new();
    for url in urls {
        let node: ConnectionInfo = url.parse()?;
        nodes.push(node.set_tcp_settings(tcp.clone()));
    }
    let mut locks = rslock::LockManager::new(nodes);
    if retry == Retry::Tuned {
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

/// Opens the lock of the `zookeeper-client` crate. It deletes its node in the background, so a
/// release cannot be awaited.
async fn zookeeper_client(servers: &str) -> Outcome<Acquire> {
    let client = zookeeper_client::Client::connect(servers).await?;
    Ok(Arc::new(move |key| {
        let client = client.clone();
        async move {
            let directory = format!("/race-client/{key}");
            #[expect(
                clippy::disallowed_methods,
                reason = "the benchmark follows the crate's documented usage"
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
