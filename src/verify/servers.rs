//! The servers of each backend, and the addresses at which adapters reach them.

use std::io;

use flashlock_lab::adapter::Launch;
use flashlock_lab::adapter::protocol::Backend;
use flashlock_lab::proxy::{Aliases, Proxy};
use flashlock_lab::server::redis::SENTINEL_PORT;
use flashlock_lab::server::{DatabaseKind, mysql};
use flashlock_lab::{Lab, LabError, Node};

use super::replicas;

/// Returns the database that holds the sale, and with a SQL backend the locks too.
pub(super) fn database(backend: Backend) -> DatabaseKind {
    match backend {
        Backend::Mysql if mysql::program().is_some() => DatabaseKind::Mysql,
        Backend::Mysql => DatabaseKind::Mariadb,
        _ => DatabaseKind::Postgres,
    }
}

pub(super) async fn start(lab: &Lab, backend: Backend) -> Result<Vec<Node>, LabError> {
    let nodes = lab.start(backend.kind(), &[]).await?;
    replicas::prevent_spontaneous_failover(backend, &nodes).await?;
    Ok(nodes)
}

/// Returns a copy of `launch` that connects to `servers` directly.
pub(super) fn direct(launch: &Launch, servers: &[Node]) -> Launch {
    let mut launch = launch.clone();
    let backend = launch.hello.backend;
    launch.hello.servers = servers
        .iter()
        .map(|node| backend.address(node, node.ip))
        .collect();
    launch
}

/// Starts a proxy for each of `servers`, and returns a copy of `launch` that connects through them.
pub(super) async fn proxied(
    lab: &Lab,
    launch: &Launch,
    servers: &[Node],
) -> io::Result<(Launch, Vec<Proxy>)> {
    let backend = launch.hello.backend;
    let routes = servers.iter().map(|node| Ok((node.ip, lab.address()?)));
    let routes: Vec<_> = routes.collect::<io::Result<_>>()?;
    // These servers tell clients about each other, which would lead them past the proxies.
    let aliases = if backend.has_replicas() {
        Aliases::new(&routes)
    } else {
        Aliases::default()
    };

    let mut launch = direct(launch, &[]);
    let mut proxies = Vec::new();
    for (node, &(server, entry)) in servers.iter().zip(&routes) {
        proxies.push(Proxy::by_command(lab, entry, server, backend.kind().port, &aliases).await?);
        if backend == Backend::RedisSentinel {
            Proxy::by_command(lab, entry, server, SENTINEL_PORT, &aliases).await?;
        }
        launch.hello.servers.push(backend.address(node, entry));
    }
    Ok((launch, proxies))
}
