//! Repeats the tests that depend on a version of Redis, Valkey or PostgreSQL, on the newest of conda-forge.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Returns the path of the server.
fn install(product: &str) -> PathBuf {
    let installed = Command::new("bash")
        .args(["scripts/newest.sh", product])
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(installed.status.success(), "{product} cannot be installed");
    String::from_utf8(installed.stdout)
        .unwrap()
        .trim_end()
        .into()
}

/// Runs tests with `programs` at the front of `PATH`.
fn run_tests(programs: &Path, filters: &str) {
    let path = std::env::var("PATH").unwrap();
    let status = Command::new(std::env::current_exe().unwrap())
        .env("PATH", format!("{}:{path}", programs.display()))
        .args(filters.split(' '))
        .status()
        .unwrap();
    assert!(status.success(), "the failures are listed above");
}

fn run_lock_tests_on(product: &str) {
    let programs = tempfile::tempdir().unwrap();
    fs::set_permissions(programs.path(), Permissions::from_mode(0o755)).unwrap();
    symlink(install(product), programs.path().join("redis-server")).unwrap();
    run_tests(
        programs.path(),
        "locks::red locks::restart:: --skip etcd --skip zookeeper",
    );
}

#[test]
#[ignore = "needs conda-forge"]
fn the_tests_that_count_rows_pass_on_the_newest_postgres() {
    run_tests(
        install("postgres").parent().unwrap(),
        "service::lookup_cost:: service::job_cost:: service::recipes::plans:: --skip mariadb",
    );
}

mod alone {
    use super::run_lock_tests_on;

    #[test]
    #[ignore = "needs conda-forge"]
    fn the_lock_tests_pass_on_the_newest_redis() {
        run_lock_tests_on("redis");
    }

    #[test]
    #[ignore = "needs conda-forge"]
    fn the_lock_tests_pass_on_the_newest_valkey() {
        run_lock_tests_on("valkey");
    }
}
