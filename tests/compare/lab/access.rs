//! Other local accounts reach neither the lab's servers nor their files.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use flashlock_lab::distance::Distance;
use flashlock_lab::proxy::Proxy;
use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::server::kafka::KAFKA;
use flashlock_lab::server::mariadb::GALERA;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::STANDBY;
use flashlock_lab::server::rabbitmq::RABBITMQ;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::server::zookeeper::ENSEMBLE;
use flashlock_lab::server::{self, ServerKind};
use flashlock_lab::{Lab, Variable};
use rustix::process::geteuid;

use crate::docs::read;

const FLASHLOCK: &str = env!("CARGO_BIN_EXE_flashlock");
/// This is `nobody`, which many daemons share.
const STRANGER: u32 = 65_534;
const ORDINARY_USER: u32 = 65_500;

/// Returns a command that runs its arguments as `user`. That needs root, or sudo without a password.
fn as_user(user: u32) -> Command {
    let mut command = Command::new("env");
    if !geteuid().is_root() {
        command.args(["sudo", "--non-interactive"]);
    }
    command.args(["setpriv", "--clear-groups"]);
    command.args([format!("--reuid={user}"), format!("--regid={user}")]);
    command.args(["env", "-i", "PATH=/usr/bin:/bin"]);
    command.current_dir("/");
    command
}

/// Runs a script as another account, in a process that does not descend from this one. Returns its output.
fn run_as_stranger(script: &str) -> String {
    let mut launcher = as_user(STRANGER)
        .args(["setsid", "--fork", "bash", "-c"])
        .arg(format!("exec 2>&1; read -r; {script}"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let start_signal = launcher.stdin.take();
    assert!(launcher.wait().unwrap().success());
    drop(start_signal);
    std::io::read_to_string(launcher.stdout.unwrap()).unwrap()
}

/// Asserts that another account's connection ends before it has sent or received anything.
#[track_caller]
fn assert_refuses_strangers(address: SocketAddr) {
    const END_OF_STREAM: &str = "status 1, received []";
    let output = run_as_stranger(&format!(
        "{{ read -r -t 30 -N 1 byte; echo \"status $?, received [$byte]\"; }} </dev/tcp/{}/{}",
        address.ip(),
        address.port()
    ));
    let is_reset_early = output.contains("connect: Connection reset by peer");
    assert!(
        is_reset_early || output.trim_end().ends_with(END_OF_STREAM),
        "{address}: {output}"
    );
}

/// Returns the directories in `/proc` of the processes that work in `dir`.
fn processes_in(dir: &Path) -> Vec<PathBuf> {
    let processes = fs::read_dir("/proc").unwrap().flatten().map(|it| it.path());
    processes
        .filter(|process| fs::read_link(process.join("cwd")).is_ok_and(|cwd| cwd.starts_with(dir)))
        .collect()
}

/// Returns every address at which a process in `dir` listens, including those for peers and tools.
fn listeners_in(dir: &Path) -> Vec<SocketAddr> {
    let descriptors = processes_in(dir).into_iter().flat_map(|process| {
        let entries = fs::read_dir(process.join("fd")).into_iter().flatten();
        entries.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok())
    });
    let descriptors: Vec<PathBuf> = descriptors.collect();

    let tables = read("/proc/net/tcp") + &fs::read_to_string("/proc/net/tcp6").unwrap_or_default();
    let mut listeners = Vec::new();
    for row in tables.lines() {
        let columns: Vec<&str> = row.split_whitespace().collect();
        if let [_, address, _, "0A", _, _, _, _, _, inode, ..] = columns[..]
            && descriptors.contains(&format!("socket:[{inode}]").into())
        {
            listeners.push(parse_address(address));
        }
    }
    listeners
}

/// The kernel prints an address as hexadecimal words in the machine's byte order.
fn parse_address(text: &str) -> SocketAddr {
    let (ip, port) = text.split_once(':').unwrap();
    let word = |at: usize| u32::from_str_radix(&ip[at..at + 8], 16).unwrap();
    let words = (0..ip.len()).step_by(8).map(word);
    let bytes: Vec<u8> = words.flat_map(u32::to_ne_bytes).collect();
    let ip = match <[u8; 16]>::try_from(bytes) {
        Ok(bytes) => IpAddr::from(bytes).to_canonical(),
        Err(bytes) => IpAddr::from(<[u8; 4]>::try_from(bytes).unwrap()),
    };
    SocketAddr::new(ip, u16::from_str_radix(port, 16).unwrap())
}

async fn assert_is_closed_to_strangers(kind: &'static ServerKind, env: &[Variable]) {
    let name = kind.name;
    let nodes = Lab::of_process().start(kind, env).await.unwrap();
    for node in &nodes {
        for process in processes_in(&node.dir) {
            let is_root =
                fs::read_to_string(process.join("status")).is_ok_and(|it| it.contains("Uid:\t0\t"));
            assert!(!is_root, "{name} runs as root");
        }
        assert_hidden_from_strangers(&node.dir.join("conf"));

        let listeners = listeners_in(&node.dir);
        assert!(listeners.contains(&(node.ip, kind.port).into()), "{name}");
        if name != ETCD.name {
            listeners.into_iter().for_each(assert_refuses_strangers);
        }
        node.sh(kind.ask).await.expect("it still serves its owner");
    }
}

#[track_caller]
fn assert_hidden_from_strangers(file: &Path) {
    let output = run_as_stranger(&format!("cat {}", file.display()));
    assert!(output.contains("Permission denied"), "{file:?}: {output}");
}

#[tokio::test]
async fn debians_servers_are_closed_to_strangers() {
    let topologies = [&STANDBY, &GALERA, &ENSEMBLE, &RABBITMQ];
    for kind in server::ALL.iter().copied().chain(topologies) {
        assert_is_closed_to_strangers(kind, &[]).await;
    }
}

#[tokio::test]
#[ignore = "needs MySQL"]
async fn mysql_is_closed_to_strangers() {
    assert_is_closed_to_strangers(&MYSQL, &[]).await;
}

#[tokio::test]
#[ignore = "needs Kafka"]
async fn kafka_is_closed_to_strangers() {
    let jars = std::env::var("KAFKA_LIBS").expect("scripts/topologies.sh sets KAFKA_LIBS");
    assert_is_closed_to_strangers(&KAFKA, &[("KAFKA_LIBS", jars)]).await;
}

#[test]
fn the_lab_of_an_ordinary_user_is_closed_to_strangers() {
    let dir = tempfile::tempdir_in("/var/tmp").unwrap();
    fs::set_permissions(&dir, Permissions::from_mode(0o755)).unwrap();
    let program = dir.path().join("flashlock");
    fs::copy(FLASHLOCK, &program).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();

    let script = r#"redis-cli -u "$FLASHLOCK_REDIS_URL" config get dir | tail -n 1
        psql "$FLASHLOCK_DATABASE_URL" -XAtc "SELECT host(inet_server_addr()) || ':' || inet_server_port()"
        echo "${FLASHLOCK_REDIS_URL#redis://}"; cat"#;
    let mut lab = as_user(ORDINARY_USER)
        .arg(program)
        .args(["lab", "--only", "postgres,redis", "--", "sh", "-c", script])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(lab.stdout.take().unwrap()).lines();
    let [redis_dir, postgres, redis] = [(); 3].map(|()| lines.next().unwrap().unwrap());

    assert_hidden_from_strangers(&Path::new(&redis_dir).join("conf"));
    assert_refuses_strangers(postgres.parse().unwrap());
    assert_refuses_strangers(redis.parse().unwrap());
    assert!(lab.wait().unwrap().success());
}

#[test]
fn an_audits_servers_and_proxies_are_closed_to_strangers() {
    const ADDRESSES: &str = "{{db_host}}:{{db_port}} {{redis_host}}:{{redis_port}} \
        {{rabbitmq_host}}:{{rabbitmq_port}}";
    // A shop that root starts may switch to another user.
    let setup = format!("echo {ADDRESSES} >servers; echo {{{{tmp}}}} >tmp");
    let start = format!(
        "((EUID)) || worker='setpriv --reuid {ORDINARY_USER}'; $worker redis-cli -u $REDIS_URL ping >pong; \
         echo {ADDRESSES} >proxies; until [ -e done ]; do sleep 0.1; done"
    );
    let file = read("examples/shops/python/queued.toml")
        .replace("./install.sh && python3 queued.py migrate", &setup)
        .replace("python3 queued.py {{port}}", &start)
        .replace("python3 queued.py work", "sleep 600");
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    fs::write(path("shop.toml"), file).unwrap();
    let mut audit = Command::new(FLASHLOCK)
        .args(["audit", "shop.toml", "--out", "run"])
        .current_dir(&dir)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    while !fs::read_to_string(path("proxies")).is_ok_and(|it| it.ends_with('\n')) {
        assert_eq!(audit.try_wait().unwrap(), None);
        std::thread::sleep(Duration::from_millis(50));
    }

    assert_eq!(read(path("pong")), "PONG\n");
    for address in (read(path("servers")) + &read(path("proxies"))).split_whitespace() {
        assert_refuses_strangers(address.parse().unwrap());
    }
    assert_hidden_from_strangers(read(path("tmp")).trim().as_ref());
    fs::write(path("done"), "").unwrap();
    audit.wait().unwrap();
}

/// The kernel reports a closed socket as root's.
#[tokio::test]
async fn a_stranger_who_leaves_before_the_server_accepts_is_not_served() {
    let redis = Lab::of_process()
        .start(&REDIS, &[])
        .await
        .unwrap()
        .remove(0);
    redis.process.pause().await;
    let output = run_as_stranger(&format!(
        "echo SET visited 1 >/dev/tcp/{}/{} && echo sent",
        redis.ip, REDIS.port
    ));
    assert_eq!(output, "sent\n");
    redis.process.resume();

    let keys = redis
        .sh("redis-cli -h $IP ping && redis-cli -h $IP dbsize")
        .await;
    assert_eq!(keys.unwrap(), "PONG\n0\n");
}

#[tokio::test]
async fn a_server_that_would_admit_strangers_does_not_start() {
    const UNGUARDED: ServerKind = ServerKind {
        run: "LD_PRELOAD= exec redis-server conf --bind $IP --port $REDIS_PORT",
        ..REDIS
    };
    let error = Lab::of_process().start(&UNGUARDED, &[]).await.unwrap_err();
    assert!(error.to_string().contains("ignores LD_PRELOAD"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_does_not_lend_its_account_to_a_stranger() {
    let lab = Lab::of_process();
    let [server, delaying, faulting] = [(); 3].map(|()| lab.address().unwrap());
    let listener = TcpListener::bind((server, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    Distance::default().lead(delaying, server, port).unwrap();
    let _proxy = Proxy::start(faulting, server, port).await.unwrap();

    for proxy in [delaying, faulting] {
        assert_refuses_strangers((proxy, port).into());
    }
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err(), "a proxy has connected");
}
