//! The lab starts, restarts and cleans up its servers without affecting anything else.

mod access;
mod clock;

use std::io::{BufRead, BufReader, ErrorKind};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use flashlock_lab::server::{self, ServerKind};
use flashlock_lab::{Lab, LabError};
use futures::future::join_all;
use tokio::time::sleep;

use super::binary;

/// Long enough for all servers to shut down gracefully.
const GONE_POLLS: u32 = 1200;
/// This variable is set when a test runs itself in a subprocess.
const IS_SUBPROCESS: &str = "IS_TEST_SUBPROCESS";

#[tokio::test]
async fn every_kind_starts_and_restarts() {
    let lab = Lab::of_process();
    let try_kind = async |kind: &'static ServerKind| -> Result<(), LabError> {
        let nodes = lab.start(kind, &[binary()]).await?;
        let facts = nodes[0].facts().await;
        for shown in kind.shows {
            let name = kind.name;
            assert!(facts.contains_key(*shown), "{name} does not report {shown}");
        }
        nodes[0].process.pause().await;
        assert!(nodes[0].process.is_paused());
        nodes[0].process.resume();
        nodes[0].process.kill();
        assert!(nodes[0].facts().await.is_empty());
        nodes[0].restart().await?;
        assert!(nodes[0].process.cpu_us() > 0);
        Ok(())
    };
    let kinds = server::ALL.iter().chain([&&server::flashlock::FLASHLOCK]);
    for tried in join_all(kinds.map(|kind| try_kind(kind))).await {
        tried.unwrap();
    }
}

/// Cleanup also covers paused servers and PostgreSQL's scarce System V shared memory.
#[tokio::test]
async fn nothing_is_left_of_a_killed_lab() {
    if std::env::var_os(IS_SUBPROCESS).is_some() {
        return run_servers_until_killed().await;
    }

    let this_test = "compare::lab::nothing_is_left_of_a_killed_lab";
    let mut harness = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", this_test, "--nocapture"])
        .env(IS_SUBPROCESS, "1")
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut said = BufReader::new(harness.stdout.take().unwrap()).lines();
    let dir = said.find_map(|line| Some(PathBuf::from(line.unwrap().strip_prefix("holds ")?)));
    let dir = dir.unwrap();
    let running = std::fs::read_to_string(dir.join("data/postmaster.pid")).unwrap();
    let memory = running
        .lines()
        .nth(6)
        .unwrap()
        .split_whitespace()
        .last()
        .unwrap()
        .to_string();
    let lab = dir.parent().unwrap();
    assert!(working_in(lab) > 8 && has_memory(&memory));

    harness.kill().unwrap();
    harness.wait().unwrap();
    for _ in 0..GONE_POLLS {
        if !lab.exists() {
            break;
        }
        sleep(Duration::from_millis(50)).await;
    }
    assert!(!lab.exists());
    assert_eq!(working_in(lab), 0);
    assert!(!has_memory(&memory), "segment {memory} was leaked");
}

async fn run_servers_until_killed() {
    let lab = Lab::of_process();
    let _running = lab.shared(&server::redis::CLUSTER).await.unwrap();
    let postgres = lab.shared(&server::postgres::POSTGRES).await.unwrap();
    let paused = lab.shared(&server::redis::REDIS).await.unwrap();
    paused[0].process.pause().await;
    println!("\nholds {}", postgres[0].dir.display());
    std::thread::sleep(Duration::from_secs(60));
}

#[tokio::test]
async fn an_unrelated_server_is_not_contacted() {
    let lab = Lab::new().unwrap();
    let next = Ipv4Addr::from_bits(lab.address().unwrap().to_bits() + 1);
    let stranger = TcpListener::bind((next, 6379)).unwrap();
    stranger.set_nonblocking(true).unwrap();
    let started = lab.start(&server::redis::REDIS, &[]).await;
    let why = started.unwrap_err().to_string();
    assert!(why.contains("Address already in use"), "{why}");
    assert_eq!(
        stranger.accept().unwrap_err().kind(),
        ErrorKind::WouldBlock,
        "the lab connected to an unrelated server"
    );
}

#[tokio::test]
async fn an_unrelated_directory_is_not_removed() {
    let theirs = std::env::temp_dir().join(format!("flashlock-lab-{}", std::process::id()));
    std::fs::create_dir(&theirs).unwrap();
    let lab = Lab::new().unwrap();
    let network = Ipv4Addr::from_bits(lab.address().unwrap().to_bits() - 1);
    let own = std::env::temp_dir().join(format!("flashlock-lab-{network}"));
    assert!(own.exists());
    drop(lab);
    for _ in 0..GONE_POLLS {
        if !own.exists() {
            break;
        }
        sleep(Duration::from_millis(50)).await;
    }
    assert!(!own.exists());
    std::fs::remove_dir(&theirs).unwrap();
}

#[tokio::test]
async fn databases_have_names_and_servers_have_settings() {
    let lab = Lab::of_process();
    let postgres = lab.shared(&server::postgres::POSTGRES).await.unwrap();
    let url = postgres[0].create_database("named").await.unwrap();
    assert!(url.contains("/named?"), "{url}");
    let options = [(
        "OPTIONS",
        "--maxmemory 7mb --appendfsync always".to_string(),
    )];
    let redis = lab.start(&server::redis::REDIS, &options).await.unwrap();
    let facts = redis[0].facts().await;
    assert_eq!(
        [&*facts["maxmemory"], &*facts["appendfsync"]],
        ["7340032", "always"]
    );
    let redlock = lab.shared(&server::redis::REDLOCK).await.unwrap();
    let (name, urls) = flashlock_lab::option(&redlock);
    assert_eq!(
        (name, urls.split(',').count()),
        ("FLASHLOCK_REDLOCK_URLS", 5)
    );
}

/// Counts the processes whose working directory is inside `dir`.
fn working_in(dir: &Path) -> usize {
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let cwd = processes.filter_map(|process| std::fs::read_link(process.path().join("cwd")).ok());
    cwd.filter(|cwd| cwd.starts_with(dir)).count()
}

fn has_memory(segment: &str) -> bool {
    let segments = std::fs::read_to_string("/proc/sysvipc/shm").unwrap();
    segments
        .lines()
        .any(|line| line.split_whitespace().nth(1) == Some(segment))
}
