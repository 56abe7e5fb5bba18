//! Finds the version of an installed server without starting it, and recognizes one that is too old for the service.

use std::process::{Command, Stdio};

use flashlock_platform::minimum::{self, Minimum};

use crate::server::etcd::ETCD;
use crate::server::mariadb::MARIADB;
use crate::server::mysql::{self, MYSQL};
use crate::server::postgres::POSTGRES;
use crate::server::redis::REDIS;
use crate::server::zookeeper::ZOOKEEPER;
use crate::server::{ServerKind, named};

const QUERY_TIMEOUT_S: &str = "20";

/// How to learn the version of the servers that share the packages of `kind`.
struct Query {
    kind: &'static ServerKind,
    program: &'static str,
    arguments: &'static [&'static str],
    minimum: Minimum,
    /// The package of conda-forge that has a newer version.
    package: Option<&'static str>,
}

const QUERIES: [Query; 6] = [
    Query::new(&POSTGRES, "postgres", minimum::POSTGRES, Some("postgresql")),
    Query::new(&MARIADB, "mariadbd", minimum::MARIADB, None),
    Query::new(&MYSQL, "mysqld", minimum::MYSQL, Some("mysql-server")),
    Query::new(&REDIS, "redis-server", minimum::REDIS, Some("redis-server")),
    Query::new(&ETCD, "etcd", minimum::ETCD, Some("etcd")),
    Query {
        arguments: &[
            "-cp",
            "/usr/share/java/zookeeper.jar",
            "org.apache.zookeeper.Version",
        ],
        ..Query::new(&ZOOKEEPER, "java", minimum::ZOOKEEPER, None)
    },
];

/// A server whose installed version is too old. It displays how to get a newer one.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{} {version} is too old: flashlock needs {} or newer. {remedy}", minimum.product, minimum.version)]
pub struct Outdated {
    pub version: String,
    minimum: Minimum,
    remedy: String,
}

/// Returns the version of the installed server, unless it is unknown.
pub fn installed(kind: &ServerKind) -> Option<String> {
    Query::of(kind)?.run()
}

/// Returns `None` if the installed server is new enough, or if its version is unknown.
pub fn outdated(kind: &ServerKind) -> Option<Outdated> {
    let query = Query::of(kind)?;
    let version = query.run()?;
    (!query.minimum.is_met_by(&version)).then(|| Outdated {
        version,
        minimum: query.minimum,
        remedy: query.remedy(),
    })
}

impl Query {
    const fn new(
        kind: &'static ServerKind,
        program: &'static str,
        minimum: Minimum,
        package: Option<&'static str>,
    ) -> Self {
        Self {
            kind,
            program,
            arguments: &["--version"],
            minimum,
            package,
        }
    }

    fn of(kind: &ServerKind) -> Option<&'static Self> {
        QUERIES.iter().find(|it| it.kind.packages == kind.packages)
    }

    fn run(&self) -> Option<String> {
        let program = if self.kind.name == MYSQL.name {
            mysql::program()?.to_path_buf()
        } else {
            named::find(self.program)?
        };
        let mut command = Command::new("timeout");
        command
            .arg(QUERY_TIMEOUT_S)
            .arg(program)
            .args(self.arguments);
        let output = command.stdin(Stdio::null()).output().ok()?;
        parse(&String::from_utf8_lossy(&output.stdout)).map(String::from)
    }

    fn remedy(&self) -> String {
        match self.package {
            Some(package) => format!(
                "Run `conda create -p DIR -c conda-forge {package}`, and add `--server DIR/bin/{}`.",
                self.program
            ),
            None => "The container in docs/getting-started.md has a newer one.".to_string(),
        }
    }
}

/// Returns the first word that is a dotted version, without any suffix.
fn parse(output: &str) -> Option<&str> {
    output
        .split([' ', '=', '\n'])
        .filter_map(|word| word.split(|c: char| !c.is_ascii_digit() && c != '.').next())
        .find(|word| word.contains('.') && !word.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_server_states_its_version_differently() {
        for (output, version) in [
            (
                "Redis server v=6.0.16 sha=00000000:0 malloc=jemalloc-5.2.1",
                "6.0.16",
            ),
            ("etcd Version: 3.3.25\nGo Version: go1.18.1", "3.3.25"),
            ("3.4.13-6--1, built on Tue, 08 Mar 2022", "3.4.13"),
            ("postgres (PostgreSQL) 15.18 (Debian 15.18-0)", "15.18"),
            ("/opt/5.7/mariadbd  Ver 11.8.3-MariaDB-0", "11.8.3"),
        ] {
            assert_eq!(parse(output), Some(version));
        }
    }
}
