//! Repeats the service and lock tests that use MariaDB, with MySQL in its place.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::docs::{files, read};

/// The tests that depend on MariaDB itself.
const MARIADB_ONLY: [&str; 8] = [
    // This reads its statistics of tables.
    "service::job_cost::",
    // These restore its dumps.
    "service::import::",
    "service::upgrade::",
    // These use its SQL modes, its replication and Galera.
    "service::server_defaults::",
    "service::topology::mysql::",
    "promotion_of_a_mariadb_replica",
    "galera",
    // These imitate TiDB with its option `--version`, which makes MySQL exit.
    "doctor::an_untested_database_",
];

/// Returns a test filter for each file of service tests that uses MariaDB.
fn modules_that_use_mariadb() -> Vec<String> {
    let uses_mariadb = |source: String| {
        let names = ["mariadb", "MARIADB", "DATABASES", "everywhere("];
        names.iter().any(|name| source.contains(name))
    };
    files("tests/service".as_ref(), ".rs")
        .iter()
        .filter(|file| uses_mariadb(read(file)))
        .map(|file| file.strip_prefix("tests").unwrap().with_extension(""))
        .map(|module| module.to_string_lossy().replace('/', "::") + "::")
        .collect()
}

/// The lab asks `mariadbd` for its version, in the caller's directory, where the rest of the script
/// would start a server. The response is empty, because MySQL's version is too low for a MariaDB.
const WITHOUT_VERSION: &str = "[ \"$1\" != --version ] || exit 0\n";

/// Returns a directory for the front of `PATH`, with which the lab starts MySQL instead of MariaDB.
fn mysql_as_mariadb() -> TempDir {
    // Servers run as another user if the tests run as root.
    let publish = |path: &Path| fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    let directory = tempfile::tempdir_in("/var/tmp").unwrap();
    publish(directory.path());

    let server = WITHOUT_VERSION.to_string() + &read("src/lab/server/conf/mysql.sh");
    for (program, script) in [("mariadb-install-db", ""), ("mariadbd", &server)] {
        let path = directory.path().join(program);
        fs::write(&path, format!("#!/bin/bash\n{script}")).unwrap();
        publish(&path);
    }
    directory
}

mod alone {
    use super::*;

    #[test]
    #[ignore = "needs MySQL"]
    fn the_mariadb_tests_pass_on_mysql() {
        let version = Command::new("mysqld").arg("--version").output();
        let version = String::from_utf8(version.expect("mysqld is in PATH").stdout).unwrap();
        assert!(!version.contains("MariaDB"), "PATH leads to {version}");

        let programs = mysql_as_mariadb();
        let path = std::env::var("PATH").unwrap();
        let tests = || {
            let mut command = Command::new(std::env::current_exe().unwrap());
            command.env("PATH", format!("{}:{path}", programs.path().display()));
            command
        };
        let list = tests()
            .args(["--list", "locks::mariadb"])
            .args(modules_that_use_mariadb())
            .args(MARIADB_ONLY.iter().flat_map(|&tests| ["--skip", tests]))
            .output()
            .unwrap();
        let list = String::from_utf8(list.stdout).unwrap();
        let (alone, concurrent): (Vec<_>, Vec<_>) = list
            .lines()
            .filter_map(|line| line.strip_suffix(": test"))
            .partition(|name| name.contains("::alone::"));
        assert!(!alone.is_empty() && !concurrent.is_empty(), "{list}");

        let statuses = [
            tests().arg("--exact").args(concurrent).status(),
            tests()
                .args(["--exact", "--test-threads=1"])
                .args(alone)
                .status(),
        ];
        assert!(
            statuses.into_iter().all(|status| status.unwrap().success()),
            "the failures on MySQL are listed above"
        );
    }
}
