//! An ordinary project starts with its own dump, accounts and environment.

use std::process::Command;

use super::{FLASHLOCK, PYTHON_SHOP, Variant, audit, install_drivers, with_more_designs};
use crate::docs::{files, read};

/// The settings of a developer who uses other servers.
const ENV: [(&str, &str); 6] = [
    ("DESIGN", "trigger-deducts"),
    ("PGPORT", "1"),
    ("PGSSLMODE", "require"),
    ("MYSQL_PWD", "mine"),
    ("MYSQL_TCP_PORT", "1"),
    ("REDISCLI_AUTH", "mine"),
];

fn assert_dump_survives_the_cache_and_the_reset(database: &str, dump: &str, account: &str) {
    let settings = format!(
        "redis = true\nschema = 'dump.sql'\ncache = 'cache.sql'\n{account}\n\
         db_password = \"hunter2 &'@\"\nredis_password = 'hunter3 /'"
    );
    let variant = with_more_designs(&[("redis = true", &settings), ("setup =", "# setup =")]);
    variant.write("dump.sql", dump);
    audit(
        variant.path(),
        &ENV,
        &format!("--database {database} --only setup"),
        0,
    );

    variant.write("dump.sql", "The cache replaces this.");
    let run = audit(
        variant.path(),
        &ENV,
        &format!("--database {database} --only sequence"),
        0,
    );
    assert!(run.findings().is_empty(), "{}", run.output);
    assert!(
        !files(&run.file(""), "")
            .iter()
            .any(|file| read(file).contains("hunter"))
    );
}

#[test]
fn a_dump_of_postgres_survives_the_cache_and_the_reset() {
    assert_dump_survives_the_cache_and_the_reset(
        "postgres",
        include_str!("dumps/postgres.sql"),
        "db_name = 'store'\ndb_user = 'app'",
    );
}

#[test]
fn a_dump_of_mariadb_survives_the_cache_and_the_reset() {
    assert_dump_survives_the_cache_and_the_reset("mariadb", include_str!("dumps/mysql.sql"), "");
}

#[test]
#[ignore = "needs MySQL"]
fn a_dump_of_mysql_survives_the_cache_and_the_reset() {
    assert_dump_survives_the_cache_and_the_reset(
        "mysql",
        include_str!("dumps/mysql.sql"),
        "db_user = 'app'",
    );
}

/// On the machine's own network, these listeners would break every other test.
#[test]
#[ignore = "needs MySQL, and root for a network namespace"]
fn servers_on_the_usual_ports_are_left_alone() {
    const OCCUPY_PORTS: &str = "import fcntl, select, socket, struct, subprocess, sys
SET_FLAGS, UP = 0x8914, 0x41
fcntl.ioctl(socket.socket(), SET_FLAGS, struct.pack('16sH22x', b'lo', UP))
servers = [socket.create_server(('', port)) for port in (3306, 5432, 5672, 6379)]
subprocess.run(sys.argv[1:], check=True)
assert not select.select(servers, [], [], 0)[0]";

    install_drivers();
    let out = tempfile::tempdir().unwrap();
    for database in ["postgres", "mariadb", "mysql"] {
        let mut command = Command::new("unshare");
        command.args(["--net", "python3", "-c", OCCUPY_PORTS, FLASHLOCK, "audit"]);
        command.args([
            "examples/shops/python/queued.toml",
            "--only=setup",
            "--database",
            database,
        ]);
        let result = command.arg("--out").arg(out.path()).output().unwrap();
        assert!(result.status.success(), "{result:?}");
    }
}

#[test]
fn a_failed_start_shows_its_root_cause_and_leaves_no_daemon() {
    let start =
        "setsid sleep 600 & echo $! > daemon; echo 'Caused by: no such bean'; seq 50; exit 1";
    let variant = Variant::of(PYTHON_SHOP, &[("python3 shop.py {{port}}", start)]);
    let run = audit(variant.path(), &[], "", 2);
    run.assert_prints("The root cause may be: Caused by: no such bean");
    let daemon = read(variant.0.path().join("daemon"));
    super::wait_until(|| std::fs::read_link(format!("/proc/{}/cwd", daemon.trim())).is_err());
}
