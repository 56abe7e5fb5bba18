//! Network partitions between the members of a ZooKeeper ensemble or an etcd cluster.
//!
//! Members reach each other through relays. All loopback connections have the same source address,
//! so a relay finds the sender of a connection by the process that owns its socket.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::OnceLock;
use std::time::Duration;

use futures::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::distance::{CONNECT_TRIES, connect};
use super::{Lab, LabError, Node, Variable, admission, platform};
use crate::server::Consensus;
use crate::server::zookeeper::ELECTION_PORT;

const CHUNK_BYTES: usize = 16 * 1024;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Separates the first member of a cluster from the others.
#[derive(Debug, Clone)]
pub struct Partition {
    /// The member that is cut off at the moment.
    isolated: watch::Sender<Option<Member>>,
    first: Member,
}

#[derive(Debug, Clone, Copy)]
struct Member {
    ip: Ipv4Addr,
    pid: u32,
}

impl Partition {
    /// Starts a cluster whose members communicate through relays. Its leader is the first node.
    pub async fn start(
        lab: &Lab,
        cluster: &'static Consensus,
        env: &[Variable],
    ) -> Result<(Vec<Node>, Self), LabError> {
        let members = lab.addresses(cluster.kind.nodes)?;
        let relays = lab.addresses(cluster.kind.nodes)?;
        let isolated = watch::Sender::new(None);
        for (&relay, &member) in relays.iter().zip(&members) {
            for &usual_port in cluster.peer_ports {
                let port = lab.port(usual_port);
                let listener = TcpListener::bind((relay, port)).await?;
                let destination = SocketAddrV4::new(member, port);
                tokio::spawn(accept(
                    listener,
                    destination,
                    usual_port,
                    isolated.subscribe(),
                ));
            }
        }

        let mut nodes = lab.start_at(cluster.kind, &members, &relays, env).await?;
        let leader = leader(cluster, &nodes).await?;
        nodes.swap(0, leader);

        let first = Member {
            ip: nodes[0].ip,
            pid: nodes[0].process.id(),
        };
        Ok((nodes, Self { isolated, first }))
    }

    /// Stops all traffic between the first member and the others, without closing a connection.
    pub fn begin(&self) {
        self.isolated.send_replace(Some(self.first));
    }

    /// Delivers the traffic that was held back, and everything after it.
    pub fn end(&self) {
        self.isolated.send_replace(None);
    }
}

/// Waits for a leader, and returns the index of the last of `nodes` that considers itself one.
pub async fn leader(cluster: &Consensus, nodes: &[Node]) -> Result<usize, LabError> {
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    while Instant::now() < deadline {
        let queries: Vec<_> = nodes.iter().map(|node| is_leader(cluster, node)).collect();
        if let Some(index) = join_all(queries).await.iter().rposition(|leads| *leads) {
            return Ok(index);
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(LabError::other("the cluster has elected no leader"))
}

async fn is_leader(cluster: &Consensus, node: &Node) -> bool {
    let query = async {
        let mut connection = TcpStream::connect(node.address()).await?;
        let request = cluster.status_request.as_bytes();
        connection.write_all(request).await?;
        let mut response = String::new();
        connection.read_to_string(&mut response).await?;
        io::Result::Ok(response)
    };
    let response = timeout(STATUS_TIMEOUT, query).await;
    matches!(response, Ok(Ok(response)) if (cluster.is_leader)(&response))
}

async fn accept(
    listener: TcpListener,
    destination: SocketAddrV4,
    usual_port: u16,
    isolated: watch::Receiver<Option<Member>>,
) {
    while let Ok((client, SocketAddr::V4(source))) = admission::accept(&listener).await {
        let link = Link {
            source,
            destination,
            usual_port,
            isolated: isolated.clone(),
            crosses_partition: OnceLock::new(),
        };
        tokio::spawn(link.relay(client));
    }
}

/// One connection between two members.
struct Link {
    source: SocketAddrV4,
    destination: SocketAddrV4,
    usual_port: u16,
    isolated: watch::Receiver<Option<Member>>,
    crosses_partition: OnceLock<bool>,
}

impl Link {
    async fn relay(self, mut client: TcpStream) -> io::Result<()> {
        self.wait_until_open().await;
        let mut server = connect(self.destination, CONNECT_TRIES).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        if self.usual_port == ELECTION_PORT {
            forward_server_id(&mut client, &mut server).await?;
        }

        let (from_client, to_client) = client.split();
        let (from_server, to_server) = server.split();
        tokio::select! {
            result = self.copy(from_client, to_server) => result,
            result = self.copy(from_server, to_client) => result,
        }
    }

    /// Forwards one direction. A partition also holds back the end of the stream.
    async fn copy(&self, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            let read = from.read(&mut chunk).await;
            self.wait_until_open().await;
            match read? {
                0 => return Ok(()),
                length => to.write_all(&chunk[..length]).await?,
            }
        }
    }

    async fn wait_until_open(&self) {
        let mut isolated = self.isolated.clone();
        let is_open = |member: &Option<Member>| member.is_none_or(|member| !self.involves(member));
        let _testbed_is_gone = isolated.wait_for(is_open).await;
    }

    fn involves(&self, member: Member) -> bool {
        *self.crosses_partition.get_or_init(|| {
            *self.destination.ip() == member.ip
                || platform::is_connected_from(member.pid, self.source)
        })
    }
}

/// Reduces the greeting of a ZooKeeper election connection to its older form, the server's id.
///
/// The current form includes the sender's own address. The receiver would connect back to that,
/// and so bypass the relays.
async fn forward_server_id(client: &mut TcpStream, server: &mut TcpStream) -> io::Result<()> {
    let _protocol_version = client.read_i64().await?;
    let id = client.read_i64().await?;
    let address_bytes = client.read_u32().await?;
    let mut address = client.take(address_bytes.into());
    tokio::io::copy(&mut address, &mut tokio::io::sink()).await?;
    server.write_i64(id).await
}
