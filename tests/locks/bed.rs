//! The testbed: real servers, and a proxied network link that can fail.

use std::net::Ipv4Addr;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use flashlock::lock::backend::Claim;
use flashlock::lock::database::Database;
use flashlock::lock::{AcquireError, LockClient, LockGuard, LockName, LockOptions};
use flashlock_lab::{Lab, Node};
use futures::future::select;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, tcp::OwnedReadHalf, tcp::OwnedWriteHalf};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::backend::{Backend, pool};

/// Much longer than a round trip on a busy machine, and much shorter than a `LONG` lease.
pub(crate) const SOON: Duration = Duration::from_secs(5);

/// A lease long enough that a leaked lock fails the test instead of expiring.
pub(crate) const LONG: LockOptions = LockOptions {
    wait: Duration::from_secs(30),
    ttl: Duration::from_secs(30),
    hold_max: Duration::from_secs(60),
};
pub(crate) const SHORT: LockOptions = LockOptions {
    ttl: Duration::from_secs(2),
    ..LONG
};

/// Returns a claim for calling a backend directly.
pub(crate) fn new_claim(name: &LockName) -> Claim {
    Claim {
        name: name.clone(),
        owner: format!("{:032x}", rand::random::<u128>()),
        ttl: LONG.ttl,
        token: None,
        key: None,
        refusals: 0,
    }
}

/// The state of the link. Blocked data is delivered when it reopens, like a TCP retransmission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Link {
    Open,
    /// Requests are delivered, but responses are blocked.
    ResponsesBlocked,
    /// Both directions are blocked, but connections stay open.
    Partitioned,
    /// Every connection is closed.
    Cut,
}

/// The servers of one backend.
#[derive(Debug)]
pub(crate) struct Servers {
    pub(crate) backend: &'static Backend,
    pub(crate) nodes: Vec<Node>,
    pub(crate) urls: Vec<String>,
    lab: Lab,
    dir: tempfile::TempDir,
}

/// One claim's private lock name and network link to the shared servers.
#[derive(Debug, Clone)]
pub(crate) struct Testbed {
    pub(crate) servers: Arc<Servers>,
    pub(crate) backend: &'static Backend,
    pub(crate) name: LockName,
    remote_urls: Vec<String>,
    link: watch::Sender<Link>,
}

impl Servers {
    pub(crate) async fn start(backend: &'static Backend) -> Self {
        let lab = Lab::new().unwrap();
        let memory = Path::new("/dev/shm");
        let dir = if memory.exists() {
            tempfile::tempdir_in(memory)
        } else {
            tempfile::tempdir()
        }
        .unwrap();
        let options = [("OPTIONS", backend.options.to_string())];
        let nodes = match backend.server {
            Some(kind) => lab.start(kind, &options).await.unwrap(),
            None => Vec::new(),
        };
        let mut urls: Vec<String> = nodes.iter().map(Node::url).collect();
        if urls.is_empty() {
            urls.push(format!("sqlite://{}/locks?mode=rwc", dir.path().display()));
        }
        if backend.is_database() {
            let database = Database::new(pool(&urls[0]));
            database.create_table().await.unwrap();
            if nodes.is_empty() {
                let log = "PRAGMA journal_mode = WAL"; // Otherwise readers block the writer.
                sqlx::query(log).execute(&pool(&urls[0])).await.unwrap();
            }
        }
        Self {
            backend,
            nodes,
            urls,
            lab,
            dir,
        }
    }

    /// Returns a path in the temporary directory.
    pub(crate) fn file(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }
}

impl Testbed {
    pub(crate) async fn new(servers: &Arc<Servers>, claim: &str) -> Self {
        let link = watch::Sender::new(Link::Open);
        let mut remote_urls = Vec::new();
        for node in &servers.nodes {
            let at = servers.lab.address().unwrap();
            proxy(at, node.ip, node.kind.port, link.clone()).await;
            remote_urls.push(node.url().replace(&node.ip.to_string(), &at.to_string()));
        }
        Self {
            servers: servers.clone(),
            backend: servers.backend,
            name: format!("{claim}: Straße/1 {{a}}").parse().unwrap(),
            remote_urls,
            link,
        }
    }

    /// Creates a directly connected client, which the servers see as a separate process.
    pub(crate) fn client(&self, options: LockOptions) -> LockClient {
        (self.backend.client)(&self.servers.urls).with(options)
    }

    /// Creates a client that connects through the link that `set_link` controls.
    pub(crate) fn remote_client(&self, options: LockOptions) -> LockClient {
        (self.backend.client)(&self.remote_urls).with(options)
    }

    pub(crate) fn set_link(&self, link: Link) {
        self.link.send_replace(link);
    }

    pub(crate) async fn acquired(&self, client: &LockClient) -> LockGuard {
        client.acquire(&self.name).await.expect("acquired")
    }

    /// Retries until the lock is acquired, because a restarted cluster needs time to form.
    pub(crate) async fn acquired_again(&self, client: &LockClient) -> LockGuard {
        let deadline = Instant::now() + SOON * 2;
        loop {
            match client.acquire(&self.name).await {
                Ok(guard) => return guard,
                Err(error) => assert!(Instant::now() < deadline, "no recovery: {error}"),
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Opens the connection, so that a later fault hits a lock request instead of the handshake.
    pub(crate) async fn warm(&self, client: &LockClient) {
        let warm = format!("{} warm", self.name).parse().unwrap();
        let guard = client.acquire(&warm).await.expect("connected");
        guard.release().await.expect("released");
    }

    /// Asserts that `rival` acquires the lock promptly, which shows that it was not leaked.
    pub(crate) async fn assert_free(&self, rival: &LockClient, why: &str) {
        let acquired = tokio::time::timeout(SOON, rival.acquire(&self.name)).await;
        let guard = acquired.unwrap_or_else(|_elapsed| panic!("{why}: the lock was leaked"));
        guard.expect(why).release().await.expect(why);
    }

    /// Asserts that `rival` gets `Busy`. Retries timeouts, which can occur on a busy machine.
    pub(crate) async fn assert_refused(&self, rival: &LockClient) {
        for _ in 0..10 {
            match rival.try_acquire(&self.name).await {
                Err(AcquireError::Busy) => return,
                Err(AcquireError::Unknown(_)) => {}
                other => panic!("{other:?}"),
            }
        }
        panic!("no answer");
    }

    pub(crate) fn each_node(&self, with: impl Fn(&Node)) {
        self.servers.nodes.iter().for_each(with);
    }
}

/// Starts a proxy from `at` to `server` that follows the current state of `link`.
async fn proxy(at: Ipv4Addr, server: Ipv4Addr, port: u16, link: watch::Sender<Link>) {
    let listener = TcpListener::bind((at, port)).await.unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(connect(client, (server, port), link.subscribe()));
        }
    });
}

async fn connect(client: TcpStream, server: (Ipv4Addr, u16), link: watch::Receiver<Link>) {
    if *link.borrow() == Link::Cut {
        return;
    }
    let Ok(server) = TcpStream::connect(server).await else {
        return;
    };
    drop((client.set_nodelay(true), server.set_nodelay(true)));
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    let requests = forward(
        from_client,
        to_server,
        link.clone(),
        &[Link::Open, Link::ResponsesBlocked],
    );
    let responses = forward(from_server, to_client, link, &[Link::Open]);
    // Both directions close together, but a blocked request is still delivered.
    select(pin!(requests), pin!(responses)).await;
}

async fn forward(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut link: watch::Receiver<Link>,
    when: &[Link],
) {
    let mut buffer = vec![0; 65536];
    loop {
        let mut cut = link.clone();
        let read = tokio::select! {
            read = from.read(&mut buffer) => read.unwrap_or(0),
            _ = cut.wait_for(|link| *link == Link::Cut) => return,
        };
        let now = link
            .wait_for(|link| when.contains(link) || *link == Link::Cut)
            .await;
        let is_cut = now.is_ok_and(|now| *now == Link::Cut);
        if read == 0 || is_cut || to.write_all(&buffer[..read]).await.is_err() {
            return;
        }
    }
}
