//! Several processes on one lock. Each notes when it held it, by the machine's one monotonic clock.

use std::fs::File;
use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flashlock::lab::process::Process;
use flashlock::lock::{LockName, LockOptions};
use rustix::time::{ClockId, clock_gettime};
use tokio::time::{Instant, sleep, timeout};

use super::backend;
use super::bed::{Bed, SOON};

const OPTIONS: LockOptions = LockOptions {
    wait: Duration::from_secs(4),
    ttl: Duration::from_secs(1),
    hold_max: Duration::from_secs(60),
};
const FAULTS_FOR: Duration = Duration::from_secs(8);

/// Who held it, with which token, from when to when (in nanoseconds).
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

/// Acquires and releases for so many seconds, and notes each hold.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "the process that the claims below start"]
async fn worker() {
    let variable = |name: &str| std::env::var(name).unwrap();
    let backend = backend::ALL
        .iter()
        .find(|it| it.name == variable("BACKEND"));
    let urls: Vec<String> = variable("URLS").split(' ').map(str::to_string).collect();
    let end = Instant::now() + Duration::from_secs_f64(variable("SECONDS").parse().unwrap());
    let notes = File::options()
        .create(true)
        .append(true)
        .open(variable("NOTES"));
    let notes = Arc::new(Mutex::new(notes.unwrap()));
    let locks = (backend.unwrap().client)(&urls).with(OPTIONS);
    let name: LockName = variable("LOCK").parse().unwrap();
    let work = (0..4).map(|n| {
        let (locks, name, notes) = (locks.clone(), name.clone(), notes.clone());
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
                // What it would write after its lease is not begun.
                let over = Instant::now().saturating_duration_since(guard.valid_until());
                let until = (now_ns() - over.as_nanos() as i64).max(from);
                let token = guard.fencing_token().unwrap_or(0);
                let note = format!("{} {token} {from} {until}\n", std::process::id());
                notes.lock().unwrap().write_all(note.as_bytes()).unwrap();
                drop(guard.release().await);
            }
        })
    });
    for client in work.collect::<Vec<_>>() {
        client.await.unwrap();
    }
}

fn start(bed: &Bed, notes: &str, lasts: Duration) -> Process {
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "KILL"])
        .arg(std::env::current_exe().unwrap());
    command.args(["--exact", "locks::contention::worker", "--ignored"]);
    command
        .env("BACKEND", bed.backend.name)
        .env("URLS", bed.servers.urls.join(" "));
    command
        .env("SECONDS", lasts.as_secs_f64().to_string())
        .env("NOTES", notes);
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

/// The holds in their order, once none overlaps another, and tokens rise.
fn checked(bed: &Bed, notes: &str) -> Vec<Hold> {
    let text = std::fs::read_to_string(notes).unwrap();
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
        assert!(pair[0].until <= pair[1].from, "two held it: {pair:?}");
        let rises = pair[0].token < pair[1].token || !bed.backend.has_tokens;
        assert!(rises, "tokens fell: {pair:?}");
    }
    holds
}

/// No process takes it all. Where there is a queue, all have about the same.
pub(crate) async fn fair(bed: Bed) {
    let notes = bed.servers.file("fair");
    let workers = [0; 4].map(|_| start(&bed, &notes, Duration::from_secs(3)));
    ended(&workers).await;
    let holds = checked(&bed, &notes);
    let mut counts = std::collections::BTreeMap::new();
    for hold in &holds {
        *counts.entry(hold.process).or_insert(0.0) += 1.0;
    }
    // Jain's index: 1 if all have the same.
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
        jain > if bed.backend.is_queue { 0.8 } else { 0.5 },
        "{counts:?}"
    );
}

/// Servers and processes are killed and frozen in turn, chosen by chance.
pub(crate) async fn excludes_whatever_fails(bed: Bed) {
    let notes = bed.servers.file("faults");
    // The last fault takes up to three seconds, and the last lock outlives it for a while.
    let rest = bed.backend.lease_max(OPTIONS.ttl) + Duration::from_secs(4);
    let end = Instant::now() + FAULTS_FOR + rest;
    let left = || end.saturating_duration_since(Instant::now());
    let mut workers = [0; 3].map(|_| start(&bed, &notes, left()));
    let pause = |from, to| sleep(Duration::from_millis(rand::random_range(from..to)));
    let mut faults = [0; 4];
    // Each server once: where they have a leader, it is among them.
    for node in &bed.servers.nodes {
        pause(100, 300).await;
        node.process.kill();
        node.restart().await.unwrap();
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
                node.restart().await.unwrap();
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
                workers[worker] = start(&bed, &notes, left());
            }
        }
    }
    ended(&workers).await;
    let holds = checked(&bed, &notes);
    println!(
        "{}: {} holds; killed and frozen servers, frozen and killed workers: {faults:?}",
        bed.backend.name,
        holds.len()
    );
    assert!(holds.len() > 20);
    // Nothing stays behind.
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
