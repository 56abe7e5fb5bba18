//! Several processes contend for one lock and record their holds on the shared monotonic clock.

use std::fs::File;
use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flashlock::lock::{LockName, LockOptions};
use flashlock_lab::Node;
use flashlock_lab::process::Process;
use futures::future::try_join_all;
use rustix::time::{ClockId, clock_gettime};
use tokio::time::{Instant, sleep, timeout};

use super::backend;
use super::bed::{SOON, Servers, Testbed};

const OPTIONS: LockOptions = LockOptions {
    wait: Duration::from_secs(4),
    ttl: Duration::from_secs(1),
    hold_max: Duration::from_secs(60),
};
const FAULTS_FOR: Duration = Duration::from_secs(8);
const REJOIN_MAX: Duration = Duration::from_secs(60);

/// One interval during which a process held the lock. Times are in nanoseconds.
#[derive(Debug, Clone, Copy)]
struct Hold {
    process: u32,
    token: i64,
    from: i64,
    until: i64,
}

fn now_ns() -> i64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec * 1_000_000_000 + now.tv_nsec
}

/// The workers are subprocesses that run this test with `IS_TEST_SUBPROCESS` set.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_worker_records_its_holds() {
    if std::env::var_os("IS_TEST_SUBPROCESS").is_some() {
        return work().await;
    }

    let servers = Arc::new(Servers::start(&backend::REDIS).await);
    let bed = Testbed::new(&servers, "worker").await;
    let hold_log = servers.file("worker");
    ended(&[start(&bed, &hold_log, Duration::from_secs(2))]).await;
    assert!(!checked(&bed, &hold_log).is_empty());
}

/// Acquires and releases the lock for the configured duration, and records each hold.
async fn work() {
    let variable = |name: &str| std::env::var(name).unwrap();
    let backend = backend::ALL
        .iter()
        .find(|it| it.name == variable("BACKEND"));
    let urls: Vec<String> = variable("URLS").split(' ').map(str::to_string).collect();
    let end = Instant::now() + Duration::from_secs_f64(variable("SECONDS").parse().unwrap());
    let hold_log = File::options()
        .create(true)
        .append(true)
        .open(variable("NOTES"));
    let hold_log = Arc::new(Mutex::new(hold_log.unwrap()));
    let locks = (backend.unwrap().client)(&urls).with(OPTIONS);
    let name: LockName = variable("LOCK").parse().unwrap();
    let work = (0..4).map(|n| {
        let locks = locks.clone();
        let name = name.clone();
        let hold_log = hold_log.clone();
        tokio::spawn(async move {
            while Instant::now() < end {
                let Ok(guard) = locks.acquire(&name).await else {
                    sleep(Duration::from_millis(10)).await;
                    continue;
                };
                let from = now_ns();
                if n % 2 == 1 {
                    sleep(Duration::from_millis(rand::random_range(0..10))).await;
                }
                // A correct holder starts no write after its lease has ended.
                let over = Instant::now().saturating_duration_since(guard.valid_until());
                let until = (now_ns() - over.as_nanos() as i64).max(from);
                let token = guard.fencing_token().unwrap_or(0);
                let note = format!("{} {token} {from} {until}\n", std::process::id());
                hold_log.lock().unwrap().write_all(note.as_bytes()).unwrap();
                drop(guard.release().await);
            }
        })
    });
    for client in work.collect::<Vec<_>>() {
        client.await.unwrap();
    }
}

fn start(bed: &Testbed, hold_log: &str, lasts: Duration) -> Process {
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "KILL"])
        .arg(std::env::current_exe().unwrap());
    command.args(["--exact", "locks::contention::a_worker_records_its_holds"]);
    command
        .env("IS_TEST_SUBPROCESS", "1")
        .env("BACKEND", bed.backend.name)
        .env("URLS", bed.servers.urls.join(" "));
    command
        .env("SECONDS", lasts.as_secs_f64().to_string())
        .env("NOTES", hold_log);
    command
        .env("LOCK", bed.name.to_string())
        .stdout(Stdio::null());
    Process::start(command).unwrap()
}

async fn ended(workers: &[Process]) {
    for worker in workers {
        while worker.ended().is_none() {
            sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Asserts that holds do not overlap and that tokens increase. Returns the holds in time order.
fn checked(bed: &Testbed, hold_log: &str) -> Vec<Hold> {
    let text = std::fs::read_to_string(hold_log).unwrap();
    let hold = |line: &str| {
        let n: Vec<i64> = line.split(' ').map(|n| n.parse().unwrap()).collect();
        Hold {
            process: n[0] as u32,
            token: n[1],
            from: n[2],
            until: n[3],
        }
    };
    let mut holds: Vec<Hold> = text.lines().map(hold).collect();
    holds.sort_by_key(|hold| hold.from);
    for pair in holds.windows(2) {
        assert!(pair[0].until <= pair[1].from, "overlapping holds: {pair:?}");
        let rises = pair[0].token < pair[1].token || !bed.backend.has_tokens;
        assert!(rises, "tokens fell: {pair:?}");
    }
    holds
}

/// No process monopolizes the lock, and FIFO backends share it about equally.
pub(crate) async fn fair(bed: Testbed) {
    let hold_log = bed.servers.file("fair");
    let workers = [0; 4].map(|_| start(&bed, &hold_log, Duration::from_secs(3)));
    ended(&workers).await;
    let holds = checked(&bed, &hold_log);
    let mut counts = std::collections::BTreeMap::new();
    for hold in &holds {
        *counts.entry(hold.process).or_insert(0.0) += 1.0;
    }
    // Jain's fairness index is 1 if all shares are equal.
    let (sum, squares) = counts.values().fold((0.0, 0.0), |(sum, squares), n: &f64| {
        (sum + n, squares + n * n)
    });
    let jain = sum * sum / (4.0 * squares);
    println!(
        "{}: {} holds by four processes, Jain's index {jain:.2}",
        bed.backend.name,
        holds.len()
    );
    assert!(
        jain > if bed.backend.is_fifo { 0.8 } else { 0.5 },
        "{counts:?}"
    );
}

/// Restarts a server that was killed. A member of ZooKeeper occasionally does not rejoin its ensemble. All members are
/// restarted then, which is one more fault for the lock to survive.
async fn restart(bed: &Testbed, node: &Node) {
    match timeout(REJOIN_MAX, node.restart()).await {
        Ok(restarted) => restarted.unwrap(),
        Err(_elapsed) => {
            println!("{} has not rejoined:\n{}", node.ip, node.log());
            let restarts = bed.servers.nodes.iter().map(Node::restart);
            try_join_all(restarts).await.unwrap();
        }
    }
}

/// Mutual exclusion holds while randomly chosen servers and workers are killed or paused.
pub(crate) async fn mutual_exclusion_holds_under_faults(bed: Testbed) {
    let hold_log = bed.servers.file("faults");
    // Allow three seconds for the last fault, plus time for the last lease to expire.
    let rest = bed.backend.lease_max(OPTIONS.ttl) + Duration::from_secs(4);
    let end = Instant::now() + FAULTS_FOR + rest;
    let left = || end.saturating_duration_since(Instant::now());
    let mut workers = [0; 3].map(|_| start(&bed, &hold_log, left()));
    let pause = |from, to| sleep(Duration::from_millis(rand::random_range(from..to)));
    let mut faults = [0; 4];
    // Include every server once, so that the leader is covered.
    for node in &bed.servers.nodes {
        pause(100, 300).await;
        node.process.kill();
        restart(&bed, node).await;
        faults[0] += 1;
    }
    while left() > rest {
        pause(100, 700).await;
        let worker = rand::random_range(0..workers.len());
        let nodes = &bed.servers.nodes;
        let fault = rand::random_range(if nodes.is_empty() { 2 } else { 0 }..4);
        faults[fault] += 1;
        match fault {
            0 => {
                let node = &nodes[rand::random_range(0..nodes.len())];
                node.process.kill();
                pause(0, 1000).await;
                restart(&bed, node).await;
            }
            1 => {
                let node = &nodes[rand::random_range(0..nodes.len())];
                node.process.pause().await;
                pause(100, 2000).await;
                node.process.resume();
            }
            2 => {
                workers[worker].pause().await;
                pause(100, 2000).await;
                workers[worker].resume();
            }
            _ => {
                workers[worker].kill();
                workers[worker] = start(&bed, &hold_log, left());
            }
        }
    }
    ended(&workers).await;
    let holds = checked(&bed, &hold_log);
    println!(
        "{}: {} holds; killed and frozen servers, frozen and killed workers: {faults:?}",
        bed.backend.name,
        holds.len()
    );
    assert!(holds.len() > 20);
    // No lock has leaked.
    let rival = bed.client(LockOptions {
        wait: SOON * 4,
        ..OPTIONS
    });
    timeout(SOON * 4, bed.acquired(&rival))
        .await
        .expect("free")
        .release()
        .await
        .unwrap();
}
