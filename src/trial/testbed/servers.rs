//! The running servers of a testbed, and the addresses at which its services reach them.

use std::io;
use std::net::Ipv4Addr;

use flashlock_lab::distance::Distance;
use flashlock_lab::partition::Partition;
use flashlock_lab::proxy::Proxy;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::{REDIS, SENTINEL_PORT};
use flashlock_lab::{Lab, LabError, Node, Variable};
use futures::future::try_join_all;

use crate::topology::{Layout, Server, Topology};

/// The environment variable that holds the URL of the database, whatever its kind.
pub const DATABASE_URL: &str = POSTGRES.option;

/// The servers of a [`Topology`].
#[derive(Debug, Clone, Default)]
pub struct Servers {
    /// The nodes of each server, in the order of the topology.
    pub nodes: Vec<Vec<Node>>,
    /// The replica of [`Layout::RedisWithReplica`].
    pub replica: Option<Node>,
    /// The links within a [`Layout::Partitioned`] cluster.
    pub partition: Option<Partition>,
    /// The latency between the services and the servers, if the topology has any.
    pub distance: Distance,
    external: Vec<Variable>,
    /// The index in `nodes` of the partitioned cluster.
    partitioned: Option<usize>,
}

/// The processes of one server.
struct Started {
    nodes: Vec<Node>,
    replica: Option<Node>,
    partition: Option<Partition>,
}

impl Servers {
    pub async fn start(lab: &Lab, topology: &Topology) -> Result<Self, LabError> {
        let mut servers = Self {
            external: topology.external.clone(),
            ..Self::default()
        };
        let distance = topology.has_latency.then(|| servers.distance.clone());
        let starts = topology
            .servers
            .iter()
            .map(|server| start(lab, server, distance.as_ref()));
        for Started {
            nodes,
            replica,
            partition,
        } in try_join_all(starts).await?
        {
            if partition.is_some() {
                servers.partitioned = Some(servers.nodes.len());
                servers.partition = partition;
            }
            servers.replica = servers.replica.or(replica);
            servers.nodes.push(nodes);
        }
        Ok(servers)
    }

    /// Returns the direct address of the server whose option is `variable`, or an empty string.
    pub fn address(&self, variable: &str) -> String {
        let started = self.nodes.iter().map(|nodes| flashlock_lab::option(nodes));
        let mut all = started.chain(self.external.iter().cloned());
        all.find_map(|(name, address)| (name == variable).then_some(address))
            .unwrap_or_default()
    }

    /// Returns the URL of the database's primary. After a failover, that is the surviving node.
    pub fn database_url(&self) -> String {
        let mut nodes = self.nodes.iter().flatten();
        nodes
            .find(|node| node.kind.option == DATABASE_URL && node.is_running())
            .map_or_else(|| self.address(DATABASE_URL), Node::own_url)
    }

    /// Returns the variables with which a service reaches every server.
    pub(super) fn addresses(&self, lab: &Lab, topology: &Topology) -> io::Result<Vec<Variable>> {
        let mut addresses = self.external.clone();
        for (index, nodes) in self.nodes.iter().enumerate() {
            let reachable = &nodes[usize::from(self.partitioned == Some(index))..];
            addresses.push(self.address_of(lab, topology, reachable)?);
        }
        Ok(addresses)
    }

    /// Returns the variable with which a service reaches `nodes`.
    fn address_of(&self, lab: &Lab, topology: &Topology, nodes: &[Node]) -> io::Result<Variable> {
        let mut address = flashlock_lab::option(nodes);
        for node in nodes {
            reroute(&mut address, node, self.entry_of(lab, topology, node)?);
        }
        Ok(address)
    }

    /// Returns the address at which a client reaches `node`, or its sentinel if it has one.
    pub fn entry_of(&self, lab: &Lab, topology: &Topology, node: &Node) -> io::Result<Ipv4Addr> {
        // Sentinels name the master by the address at which they reach it, which has the latency.
        let port = if node.kind.has_sentinels() {
            SENTINEL_PORT
        } else {
            node.kind.port
        };
        self.entry(lab, topology, node.ip, lab.port(port))
    }

    /// Returns the address at which a service reaches `ip`, with any latency of the topology.
    fn entry(
        &self,
        lab: &Lab,
        topology: &Topology,
        ip: Ipv4Addr,
        port: u16,
    ) -> io::Result<Ipv4Addr> {
        if !topology.has_latency {
            return Ok(ip);
        }
        let entry = lab.address()?;
        self.distance.lead(entry, ip, port)?;
        Ok(entry)
    }

    /// Adds the variables of [`Self::addresses`] to `env`, but through new proxies, which it returns
    /// by server.
    pub(super) async fn add_proxied_addresses(
        &self,
        lab: &Lab,
        topology: &Topology,
        env: &mut Vec<Variable>,
    ) -> Result<Vec<Vec<Proxy>>, LabError> {
        let mut all = Vec::new();
        for (index, nodes) in self.nodes.iter().enumerate() {
            // The sentinels would lead the service past any proxy.
            if topology.is_replicated() && nodes[0].kind.has_sentinels() {
                env.push(self.address_of(lab, topology, nodes)?);
                all.push(Vec::new());
                continue;
            }
            let reachable = if self.partitioned == Some(index) {
                &nodes[..1]
            } else {
                nodes
            };

            let mut address = flashlock_lab::option(reachable);
            let mut proxies = Vec::new();
            for node in reachable {
                let ip = lab.address()?;
                proxies.push(Proxy::for_node(ip, node).await?);
                let entry = self.entry(lab, topology, ip, node.address().port())?;
                reroute(&mut address, node, entry);
            }
            env.push(address);
            all.push(proxies);
        }
        env.extend(self.external.iter().cloned());
        Ok(all)
    }
}

async fn start(
    lab: &Lab,
    server: &Server,
    distance: Option<&Distance>,
) -> Result<Started, LabError> {
    let mut replica = None;
    let mut partition = None;
    let nodes = match server.layout {
        Layout::Nodes(kind) => lab.start(kind, &server.env).await?,
        Layout::Replicated(set) => match distance {
            Some(distance) => lab.start_apart(set, distance, &server.env).await?,
            None => lab.start(set.kind, &server.env).await?,
        },
        Layout::RedisWithReplica => {
            let master = lab.start(&REDIS, &server.env).await?;
            let options = format!("--replicaof {} {}", master[0].ip, lab.port(REDIS.port));
            replica = lab.start(&REDIS, &[("OPTIONS", options)]).await?.pop();
            master
        }
        Layout::Partitioned(cluster) => {
            let (nodes, links) = Partition::start(lab, cluster, &server.env).await?;
            partition = Some(links);
            nodes
        }
    };
    Ok(Started {
        nodes,
        replica,
        partition,
    })
}

/// Makes the URLs in `address` name `proxy` instead of `node`.
fn reroute((_, urls): &mut Variable, node: &Node, proxy: Ipv4Addr) {
    *urls = replace_ip(urls, &node.ip.to_string(), &proxy.to_string());
}

/// Replaces `ip` with `by` in comma-separated URLs, except where `ip` is the prefix of a longer
/// address.
pub(crate) fn replace_ip(urls: &str, ip: &str, by: &str) -> String {
    let urls = urls.split(',').map(|url| match url.split_once(ip) {
        Some((before, after)) if !after.starts_with(|c: char| c.is_ascii_digit()) => {
            format!("{before}{by}{after}")
        }
        _ => url.to_string(),
    });
    urls.collect::<Vec<_>>().join(",")
}
