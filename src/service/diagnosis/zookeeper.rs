//! Checks a ZooKeeper ensemble.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use flashlock_lock::zookeeper::connect;
use flashlock_platform::{PROBE_TAG, minimum};
use futures::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use zookeeper_client::{Acls, Client, CreateMode, Error, MultiWriteError};

use super::monitor::{Probe, ProbeResult};
use super::report::{Check, Report};

const DEFAULT_PORT: u16 = 2181;
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
const STATUS_BYTES_MAX: u64 = 4096;

pub(crate) struct ZooKeeperProbe {
    /// `HOST:PORT,HOST:PORT`, optionally followed by a chroot.
    pub servers: String,
    /// `USER:PASSWORD`.
    pub digest: Option<String>,
    /// The parent of all locks, a child of the chroot.
    pub root: &'static str,
}

#[async_trait]
impl Probe for ZooKeeperProbe {
    async fn run(&self, report: &mut Report) -> ProbeResult {
        let client = connect(self.servers.clone(), self.digest.clone()).await?;
        report.pass(Check::Connectivity, "connected");

        // The root is a container node, which the server removes while no lock is held.
        let mut created = try_create(&client, &format!("{}/probe", self.root)).await;
        if created == Err(Error::NoNode) {
            created = try_create(&client, self.root).await;
        }
        match created {
            Ok(()) | Err(Error::NodeExists) => {
                report.pass(Check::Permissions, "lock nodes can be created");
            }
            Err(Error::NoNode) => report.fail(
                Check::Permissions,
                format!("the chroot {} does not exist", client.path()),
                "create it with zkCli.sh",
            ),
            Err(Error::NoAuth) => report.fail(
                Check::Permissions,
                "an ACL forbids creating lock nodes",
                "give every process the same --zookeeper-auth, and grant it CREATE on the chroot",
            ),
            Err(error) => return Err(error.into()),
        }

        self.check_members(report).await;
        Ok(())
    }
}

impl ZooKeeperProbe {
    async fn check_members(&self, report: &mut Report) {
        let hosts = self.servers.split('/').next().unwrap_or_default();
        let hosts: Vec<&str> = hosts.split(',').collect();
        let queries: Vec<_> = hosts.iter().copied().map(status).collect();

        let mut version = None;
        for (host, status) in hosts.iter().zip(join_all(queries).await) {
            let Ok(status) = status else {
                let problem = format!("{host} does not respond");
                report.warn(Check::Topology, problem, "restore this member");
                continue;
            };
            let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
            let number = field("Zookeeper version: ").and_then(|text| text.split('-').next());
            version = version.or(number.map(String::from));
            match field("Mode: ") {
                Some("standalone") if hosts.len() > 1 => report.fail(
                    Check::Topology,
                    format!("{host} is standalone, so it grants locks that others do not know"),
                    "list the members of one ensemble",
                ),
                Some(mode) => report.pass(Check::Topology, format!("{host}: {mode}")),
                None => report.unknown(Check::Topology, format!("{host} reports no mode")),
            }
        }
        report.version(version.as_deref(), minimum::ZOOKEEPER);
    }
}

/// Tests whether `path` could be created. The transaction's second step always fails, which rolls
/// back the first.
async fn try_create(client: &Client, path: &str) -> Result<(), Error> {
    let mut transaction = client.new_multi_writer();
    let options = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
    transaction.add_create(path, PROBE_TAG.as_bytes(), &options)?;
    transaction.add_check_version(path, i32::MAX)?;
    match transaction.commit().await {
        Ok(_) | Err(MultiWriteError::OperationFailed { index: 1, .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Sends `srvr`, the only four-letter command that servers allow by default.
async fn status(host: &str) -> io::Result<String> {
    let query = async {
        let mut stream = if host.contains(':') {
            TcpStream::connect(host).await?
        } else {
            TcpStream::connect((host, DEFAULT_PORT)).await?
        };
        stream.write_all(b"srvr").await?;
        let mut status = String::new();
        stream
            .take(STATUS_BYTES_MAX)
            .read_to_string(&mut status)
            .await?;
        Ok(status)
    };
    timeout(STATUS_TIMEOUT, query).await?
}
