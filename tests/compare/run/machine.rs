//! The harness on a machine that has its own servers, old packages and tight limits.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use rustix::process::geteuid;
use serde_json::Value;
use tempfile::TempDir;

use super::{Finished, ON_DISK, finish, report_json};

const BINARY: &str = env!("CARGO_BIN_EXE_flashlock");
const SMALL: &str =
    "compare --blocks 1 --stock 20 --crowd 16 --guards fence --batch-max 4 --out run";
/// Runs a command while every usual port is taken, and fails if anything connects to one.
const OCCUPY_PORTS: &str = "import fcntl, select, socket, struct, subprocess, sys
SET_FLAGS, UP = 0x8914, 0x41
fcntl.ioctl(socket.socket(), SET_FLAGS, struct.pack('16sH22x', b'lo', UP))
ports = 2181, 2379, 2380, 2888, 3306, 3888, 5432, 6379, 8080, 16379, 26379
servers = [socket.create_server(('', port)) for port in ports]
subprocess.run(sys.argv[1:], check=True)
assert not (contacted := select.select(servers, [], [], 0)[0]), contacted";

/// A working directory, whose programs take precedence over the installed ones.
struct Machine {
    dir: TempDir,
    launcher: Vec<&'static str>,
}

impl Machine {
    /// Commands run under `launcher`.
    fn new(launcher: &[&'static str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(&dir, Permissions::from_mode(0o755)).unwrap();
        Self {
            dir,
            launcher: launcher.to_vec(),
        }
    }

    /// The ports are taken in a new network namespace, where they disturb no other test.
    fn with_ports_taken() -> Self {
        let mut launcher = vec!["unshare", "--net"];
        if !geteuid().is_root() {
            launcher.extend(["--map-current-user", "--keep-caps"]);
        }
        launcher.extend(["python3", "-c", OCCUPY_PORTS]);
        Self::new(&launcher)
    }

    fn install(&self, program: &str, script: &str) {
        let file = self.dir.path().join(program);
        fs::write(&file, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(file, Permissions::from_mode(0o755)).unwrap();
    }

    /// Asserts the exit code of a command, and returns its output on one line.
    #[track_caller]
    fn run(&self, arguments: &str, expected: i32) -> String {
        let _absent = fs::remove_dir_all(self.dir.path().join("run"));
        let path = format!(
            "{}:{}",
            self.dir.path().display(),
            std::env::var("PATH").unwrap()
        );
        let mut command = Command::new("env");
        command
            .args(&self.launcher)
            .arg(BINARY)
            .args(arguments.split_whitespace());
        command
            .current_dir(&self.dir)
            .env("PATH", path)
            .env("TMPDIR", ON_DISK);
        let Finished { code, output } = finish(&mut command);
        assert_eq!(code, Some(expected), "{arguments}: {output}");
        output.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    fn report(&self) -> Value {
        report_json(&self.dir.path().join("run"))
    }
}

#[test]
fn a_comparison_sends_nothing_to_the_programs_on_the_usual_ports() {
    let machine = Machine::with_ports_taken();
    machine.run(
        &format!("{SMALL} --strategies redis-set-nx,zookeeper,etcd --rtt-ms 1"),
        0,
    );
    assert_eq!(machine.report()["results"][0]["safety"]["verdict"], "ok");
}

#[test]
fn clusters_form_although_the_usual_ports_are_taken() {
    let machine = Machine::with_ports_taken();
    for servers in ["postgres-standby,redis-cluster", "mariadb,redis-sentinel"] {
        // The lab's standby is asynchronous.
        let doctor = format!("{BINARY} doctor --accept-data-loss");
        machine.run(&format!("lab --only {servers} -- {doctor}"), 0);
    }
}

#[test]
fn servers_that_are_old_or_broken_cost_only_their_own_rows() {
    let machine = Machine::new(&[]);
    machine.install("redis-server", "echo Redis server v=6.0.16 sha=00000000:0");
    machine.install("java", "echo 3.4.13-6--1, built on Tue, 08 Mar 2022");
    machine.install("etcd", "echo unsupported architecture >&2; exit 1");
    let compare = format!("{SMALL} --database sqlite");

    let output = machine.run(&compare, 3);
    for part in [
        "Redis 6.0.16 is too old",
        "--server DIR/bin/redis-server",
        "unsupported architecture",
        "Skipped etcd",
    ] {
        assert!(output.contains(part), "{part}: {output}");
    }
    let report = machine.report();
    assert_eq!(report["environment"]["outdated"]["zookeeper"], "3.4.13");
    assert!(report["conclusion"].is_object());
    assert_eq!(report["results"][0]["safety"]["verdict"], "ok");

    for (named, error) in [
        ("--strategies redis-lua", "too old"),
        ("--server ./redis-server", "too old"),
        ("--strategies db-version,etcd", "unsupported architecture"),
        ("--server ./etcd", "unsupported architecture"),
    ] {
        let output = machine.run(&format!("{compare} {named}"), 2);
        assert!(output.contains(error), "{output}");
    }

    machine.install("etcd", "echo etcd Version: 3.3.25");
    machine.run(&compare, 0);
}

#[test]
fn a_failed_start_shows_the_last_error_of_its_probe() {
    let machine = Machine::new(&[]);
    machine.install(
        "redis-cli",
        "echo certificate rejected >&2
        if [ -e probed ]; then /usr/bin/redis-cli -h $IP -p $REDIS_PORT shutdown nosave; sleep 1; fi
        touch probed; exit 1",
    );
    let output = machine.run("lab --only redis -- true", 2);
    assert!(
        output.contains("The last probe failed: certificate rejected"),
        "{output}"
    );
}

#[test]
fn root_needs_no_permission_to_trace_its_servers() {
    let without_ptrace = [
        "setpriv",
        "--bounding-set=-sys_ptrace",
        "--inh-caps=-sys_ptrace",
    ];
    let machine = Machine::new(if geteuid().is_root() {
        &without_ptrace
    } else {
        &[]
    });
    machine.run(&format!("lab --only postgres -- {BINARY} doctor"), 0);
}

#[test]
fn the_summary_names_a_tmpdir_in_memory_and_a_low_limit_of_open_files() {
    let machine = Machine::new(&["TMPDIR=/dev/shm", "prlimit", "--nofile=1024"]);
    let compare = SMALL.replace("--crowd 16", "--crowd 2000");
    let output = machine.run(
        &format!("{compare} --strategies db-conditional-update --rtt-ms 1"),
        0,
    );
    for part in [
        "TMPDIR names a directory in memory",
        "1024 open files restricted the load to 256",
    ] {
        assert!(output.contains(part), "{part}: {output}");
    }
    assert_eq!(
        machine.report()["results"][0]["figures"]["unknown"]["value"],
        0.0
    );
}

#[test]
fn mariadb_needs_no_client_and_a_version_check_retries_a_snapshot_conflict() {
    let machine = Machine::new(&[]);
    machine.install("mariadb", "exit 1");
    machine.install(
        "mariadbd",
        r#"exec /usr/sbin/mariadbd "$@" --innodb-snapshot-isolation=ON"#,
    );
    machine.run(&format!("{SMALL} --database mariadb --strategies db-conditional-update --ordinary version --rtt-ms 0"), 0);
    let figures = &machine.report()["ordinary"][0]["figures"];
    for failure in ["busy", "unknown", "unexpected"] {
        assert_eq!(figures[failure]["value"], 0.0, "{figures}");
    }
}

#[test]
fn the_users_umask_tmpdir_and_pgoptions_do_not_reach_the_servers() {
    let with_umask = r#"umask 077; exec "$0" "$@""#;
    let machine = Machine::new(&["PGOPTIONS=-c search_path=myapp", "sh", "-c", with_umask]);
    // This scenario also loads the clock library into the database.
    machine.run("faults clock_step.db-unique-insert.fence --out run", 0);

    for (variable, mode, is_ignored) in [
        ("TMPDIR=my files", 0o755, true),
        ("TMPDIR=private", 0o700, geteuid().is_root()),
    ] {
        let machine = Machine::new(&[variable]);
        let dir = machine
            .dir
            .path()
            .join(variable.trim_start_matches("TMPDIR="));
        fs::create_dir(&dir).unwrap();
        fs::set_permissions(dir, Permissions::from_mode(mode)).unwrap();
        let output = machine.run("lab --only postgres -- true", 0);
        assert_eq!(output.contains("not in TMPDIR"), is_ignored, "{output}");
    }
}

#[test]
fn a_run_in_the_users_repository_names_our_version_and_the_cores_that_it_can_use() {
    // The name of the repository also needs escaping in the URL of SQLite.
    let on_one_core_in_a_repository = r#"unset ${!GIT_@}; export GIT_CONFIG_GLOBAL=/dev/null
        mkdir 'feature%2Fsale? #1' && ln -s 'feature%2Fsale? #1/run' run && cd feature* && git init -q &&
        git config user.name test && git config user.email test@example.com &&
        git commit -qm first --allow-empty && git tag -am release v9.9.9 &&
        exec taskset -c $(taskset -cp $$ | grep -o '[0-9]*$') "$0" "$@""#;
    let machine = Machine::new(&[
        "OMP_NUM_THREADS=16",
        "bash",
        "-c",
        on_one_core_in_a_repository,
    ]);
    let output = machine.run(
        &format!("{SMALL} --database sqlite --strategies db-conditional-update"),
        0,
    );

    let version = finish(Command::new(BINARY).arg("--version")).output;
    let version = version.trim().replace("flashlock", "version");
    assert!(output.contains(&version), "{version}: {output}");
    let report = machine.report();
    let facts = &report["environment"]["machine"];
    assert_eq!(facts["harness_version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(facts["cores"], "1");
    assert!(!report.to_string().contains("v9.9.9"));
}

#[test]
fn a_full_disk_is_named() {
    // The first is full from the start, and the second fills while the server initializes.
    for size in ["SIZE=1m", "SIZE=20m"] {
        let mut launcher = vec![size, "TMPDIR=small", "unshare", "--mount"];
        if !geteuid().is_root() {
            launcher.extend(["--map-current-user", "--keep-caps"]);
        }
        launcher.extend([
            "sh",
            "-c",
            r#"mkdir small && mount -t tmpfs -o size=$SIZE tmpfs small && exec "$0" "$@""#,
        ]);
        let output = Machine::new(&launcher).run("lab --only postgres -- true", 2);
        assert!(output.contains("is full; free some space"), "{output}");
    }
}

#[test]
fn a_run_says_first_that_another_process_took_its_processor() {
    // The loop is a sibling of the comparison, on the only core that both may use.
    let beside_a_loop = r#"core=$(taskset -cp $$ | grep -o '[0-9]*$')
        timeout 120 taskset -c $core sh -c 'while :; do :; done' >/dev/null 2>&1 &
        taskset -c $core "$0" "$@"; status=$?; kill $!; exit $status"#;
    let machine = Machine::new(&["sh", "-c", beside_a_loop]);
    let output = machine.run(
        &format!("{SMALL} --database sqlite --strategies db-conditional-update"),
        0,
    );
    assert!(
        output.starts_with("Warning: this machine was busy")
            && output.contains("this machine is busy"),
        "{output}"
    );

    let mut environment = machine.report()["environment"].take();
    environment["machine"]["other_processes_percent"] = "3".into();
    environment["machine"]["steal_percent"] = "2".into();
    let run = machine.dir.path().join("run");
    fs::write(run.join("environment.json"), environment.to_string()).unwrap();
    let output = finish(Command::new(BINARY).arg("report").arg(run)).output;
    assert!(output.starts_with("flashlock compare"), "{output}");
}
