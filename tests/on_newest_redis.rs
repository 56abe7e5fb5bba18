//! Repeats the lock tests that use Redis, on the newest Redis and Valkey of conda-forge.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::{Command, Stdio};

fn run_lock_tests_on(product: &str) {
    let installed = Command::new("bash")
        .args(["scripts/redis.sh", product])
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(installed.status.success(), "{product} cannot be installed");
    let server = String::from_utf8(installed.stdout).unwrap();

    let programs = tempfile::tempdir().unwrap();
    fs::set_permissions(programs.path(), Permissions::from_mode(0o755)).unwrap();
    symlink(server.trim_end(), programs.path().join("redis-server")).unwrap();

    let path = std::env::var("PATH").unwrap();
    let status = Command::new(std::env::current_exe().unwrap())
        .env("PATH", format!("{}:{path}", programs.path().display()))
        .args([
            "locks::red",
            "locks::restart::",
            "--skip",
            "etcd",
            "--skip",
            "zookeeper",
        ])
        .status()
        .unwrap();
    assert!(
        status.success(),
        "the failures on {product} are listed above"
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
