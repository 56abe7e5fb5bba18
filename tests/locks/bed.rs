//! Where a claim is tried: real servers, and a line to them that can fail.

use std::net::Ipv4Addr;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use flashlock::lab::{Lab, Node};
use flashlock::lock::database::Database;
use flashlock::lock::{AcquireError, LockClient, LockGuard, LockName, LockOptions};
use futures::future::select;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, tcp::OwnedReadHalf, tcp::OwnedWriteHalf};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::backend::{Backend, pool};

/// Far more than a round trip on a busy machine, and far less than the leases of `LONG`.
pub(crate) const SOON: Duration = Duration::from_secs(5);

/// Leases that would be noticed if they were left behind.
pub(crate) const LONG: LockOptions = LockOptions {
    wait: Duration::from_secs(30),
    ttl: Duration::from_secs(30),
    hold_max: Duration::from_secs(60),
};
pub(crate) const SHORT: LockOptions = LockOptions {
    ttl: Duration::from_secs(2),
    ..LONG
};

/// What a line lets through. What it holds back is delivered late, as TCP does after a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Line {
    Open,
    /// Requests arrive, answers do not.
    Mute,
    /// Nothing arrives, and nothing ends.
    Dead,
    /// Every connection ends.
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

/// A claim's own lock on them, and its own line to them.
#[derive(Debug, Clone)]
pub(crate) struct Bed {
    pub(crate) servers: Arc<Servers>,
    pub(crate) backend: &'static Backend,
    pub(crate) name: LockName,
    remote_urls: Vec<String>,
    line: watch::Sender<Line>,
}

// === impl Servers ===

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
                let log = "PRAGMA journal_mode = WAL"; // Else a reader blocks the writer.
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

    /// A file in the directory of these servers.
    pub(crate) fn file(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }
}

// === impl Bed ===

impl Bed {
    pub(crate) async fn new(servers: &Arc<Servers>, claim: &str) -> Self {
        let line = watch::Sender::new(Line::Open);
        let mut remote_urls = Vec::new();
        for node in &servers.nodes {
            let at = servers.lab.address().unwrap();
            proxy(at, node.ip, node.kind.port, line.clone()).await;
            remote_urls.push(node.url().replace(&node.ip.to_string(), &at.to_string()));
        }
        Self {
            servers: servers.clone(),
            backend: servers.backend,
            name: format!("{claim}: Straße/1 {{a}}").parse().unwrap(),
            remote_urls,
            line,
        }
    }

    /// Another process, as the servers see it.
    pub(crate) fn client(&self, options: LockOptions) -> LockClient {
        (self.backend.client)(&self.servers.urls).with(options)
    }

    /// The same, behind the line that `line` changes.
    pub(crate) fn remote_client(&self, options: LockOptions) -> LockClient {
        (self.backend.client)(&self.remote_urls).with(options)
    }

    pub(crate) fn line(&self, line: Line) {
        self.line.send_replace(line);
    }

    pub(crate) async fn acquired(&self, client: &LockClient) -> LockGuard {
        client.acquire(&self.name).await.expect("acquired")
    }

    /// Once the servers are back: those of a cluster have to find each other first.
    pub(crate) async fn acquired_again(&self, client: &LockClient) -> LockGuard {
        let deadline = Instant::now() + SOON * 2;
        loop {
            match client.acquire(&self.name).await {
                Ok(guard) => return guard,
                Err(error) => assert!(Instant::now() < deadline, "they do not come back: {error}"),
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Connects, so that what follows is the lock's own call.
    pub(crate) async fn warm(&self, client: &LockClient) {
        let warm = format!("{} warm", self.name).parse().unwrap();
        let guard = client.acquire(&warm).await.expect("connected");
        guard.release().await.expect("released");
    }

    /// Another process gets the lock soon: nothing was left behind.
    pub(crate) async fn assert_free(&self, rival: &LockClient, why: &str) {
        let acquired = tokio::time::timeout(SOON, rival.acquire(&self.name)).await;
        let guard = acquired.unwrap_or_else(|_elapsed| panic!("{why}: left behind"));
        guard.expect(why).release().await.expect(why);
    }

    /// On a busy machine, a server may take longer than the second that it has for one question.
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

/// Passes what comes to the one address on to the other, as `line` says at that moment.
async fn proxy(at: Ipv4Addr, server: Ipv4Addr, port: u16, line: watch::Sender<Line>) {
    let listener = TcpListener::bind((at, port)).await.unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(connect(client, (server, port), line.subscribe()));
        }
    });
}

async fn connect(client: TcpStream, server: (Ipv4Addr, u16), line: watch::Receiver<Line>) {
    if *line.borrow() == Line::Cut {
        return;
    }
    let Ok(server) = TcpStream::connect(server).await else {
        return;
    };
    drop((client.set_nodelay(true), server.set_nodelay(true)));
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    let requests = pass(
        from_client,
        to_server,
        line.clone(),
        &[Line::Open, Line::Mute],
    );
    let answers = pass(from_server, to_client, line, &[Line::Open]);
    // Both end together, but a request that is held back still arrives.
    select(pin!(requests), pin!(answers)).await;
}

async fn pass(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut line: watch::Receiver<Line>,
    when: &[Line],
) {
    let mut buffer = vec![0; 65536];
    loop {
        let mut cut = line.clone();
        let read = tokio::select! {
            read = from.read(&mut buffer) => read.unwrap_or(0),
            _ = cut.wait_for(|line| *line == Line::Cut) => return,
        };
        let now = line
            .wait_for(|line| when.contains(line) || *line == Line::Cut)
            .await;
        let is_cut = now.is_ok_and(|now| *now == Line::Cut);
        if read == 0 || is_cut || to.write_all(&buffer[..read]).await.is_err() {
            return;
        }
    }
}
