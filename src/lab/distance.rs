//! A TCP proxy that adds network latency, such as that between two availability zones.
//!
//! The proxy shares its cores with what it measures. One thread therefore serves all connections, and
//! each wake-up forwards everything that is due.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;
use tokio::sync::mpsc::{self, OwnedPermit, UnboundedReceiver, UnboundedSender};
use tokio::time::sleep;

use super::admission;
use super::platform::Timer;

const CHUNK_BYTES: usize = 64 * 1024;
/// A connection stops reading while this many chunks are under way in one direction.
const CHUNKS_MAX: usize = 1024;
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);
/// A proxy has already accepted its client, which therefore cannot retry a refused connection.
pub(super) const CONNECT_TRIES: u32 = 50;
const CONNECT_DELAY: Duration = Duration::from_millis(20);
/// The range of the intervals at which a proxy tries to reach a server that is down.
const PROBE_INTERVAL_MIN: Duration = Duration::from_millis(5);
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(1);

static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("delay-proxy")
        .enable_all()
        .build()
});

/// An adjustable latency, shared by all proxies that are started from this value or its clones.
#[derive(Debug, Clone, Default)]
pub struct Distance {
    one_way_us: Arc<AtomicU64>,
}

impl Distance {
    /// Sets the added round-trip time in milliseconds. Each direction is delayed by half of it.
    ///
    /// Waking the proxy's thread adds a little more. That is not deducted, because it shrinks when
    /// the cores are busy, and the delay must never be shorter than requested.
    pub fn set_round_trip(&self, ms: f64) {
        self.one_way_us
            .store((ms * 500.0) as u64, Ordering::Relaxed);
    }

    /// Starts a proxy from `at:port` to `server:port`, which runs until this process exits.
    pub fn lead(&self, at: Ipv4Addr, server: Ipv4Addr, port: u16) -> io::Result<()> {
        self.lead_with_tries(at, SocketAddrV4::new(server, port), 1)
    }

    /// Like [`Self::lead`], for a proxy that tries to connect to `server` up to `tries` times.
    pub(super) fn lead_with_tries(
        &self,
        at: Ipv4Addr,
        server: SocketAddrV4,
        tries: u32,
    ) -> io::Result<()> {
        let _context = RUNTIME.as_ref().map_err(io::Error::other)?.enter();
        let address = SocketAddrV4::new(at, server.port());
        let listener = listen(address)?;

        let (queue, chunks) = mpsc::unbounded_channel();
        let link = Link {
            distance: self.clone(),
            server,
            tries,
            queue,
        };
        tokio::spawn(deliver(chunks, Timer::new()?));
        tokio::spawn(link.serve(address, listener));
        Ok(())
    }
}

fn listen(address: SocketAddrV4) -> io::Result<TcpListener> {
    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

/// The path to one server, which all its connections share.
#[derive(Clone)]
struct Link {
    distance: Distance,
    server: SocketAddrV4,
    tries: u32,
    /// All chunks have the same delay, so they become due in this order.
    queue: UnboundedSender<Chunk>,
}

/// The bytes of one read.
struct Chunk {
    due: Instant,
    bytes: Vec<u8>,
    writer: OwnedPermit<Vec<u8>>,
}

impl Link {
    /// Refuses connections while the server does. If they were accepted and then closed, some clients would
    /// reconnect without any backoff, and slow down everything else.
    async fn serve(self, address: SocketAddrV4, mut listener: TcpListener) -> io::Result<()> {
        loop {
            self.accept_until_refused(listener).await;
            let since = Instant::now();
            while TcpStream::connect(self.server).await.is_err() {
                sleep((since.elapsed() / 50).clamp(PROBE_INTERVAL_MIN, PROBE_INTERVAL_MAX)).await;
            }
            listener = listen(address)?;
        }
    }

    async fn accept_until_refused(&self, listener: TcpListener) {
        let refused = Arc::new(Notify::new());
        let accepting = async {
            loop {
                match admission::accept(&listener).await {
                    Ok((client, _)) => drop(tokio::spawn(
                        self.clone().connect(client, Arc::clone(&refused)),
                    )),
                    Err(_out_of_files) => sleep(ACCEPT_RETRY_DELAY).await,
                }
            }
        };
        tokio::select! {
            () = accepting => {}
            () = refused.notified() => {}
        }
    }

    async fn connect(self, mut client: TcpStream, refused: Arc<Notify>) -> io::Result<()> {
        let mut server = connect(self.server, self.tries)
            .await
            .inspect_err(|error| {
                // A proxy with several tries is for clients that connect before their server listens.
                if error.kind() == io::ErrorKind::ConnectionRefused && self.tries == 1 {
                    refused.notify_one();
                }
            })?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;

        let (from_client, to_client) = client.split();
        let (from_server, to_server) = server.split();
        let (requests, responses) = tokio::join!(
            self.forward(from_client, to_server),
            self.forward(from_server, to_client)
        );
        requests.and(responses)
    }

    /// Forwards one direction, and then the end of its stream.
    async fn forward(&self, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
        let (sender, mut due_chunks) = mpsc::channel::<Vec<u8>>(CHUNKS_MAX);
        let reading = async move {
            let mut buffer = vec![0; CHUNK_BYTES];
            while let Ok(count @ 1..) = from.read(&mut buffer).await {
                let delay_us = self.distance.one_way_us.load(Ordering::Relaxed);
                let chunk = Chunk {
                    due: Instant::now() + Duration::from_micros(delay_us),
                    bytes: buffer[..count].to_vec(),
                    writer: sender
                        .clone()
                        .reserve_owned()
                        .await
                        .map_err(io::Error::other)?,
                };
                self.queue.send(chunk).map_err(io::Error::other)?;
            }
            Ok(())
        };
        let writing = async {
            while let Some(bytes) = due_chunks.recv().await {
                to.write_all(&bytes).await?;
            }
            to.shutdown().await
        };
        tokio::try_join!(reading, writing).map(drop)
    }
}

/// Connects to a server that may not be listening yet.
pub(super) async fn connect(server: SocketAddrV4, tries: u32) -> io::Result<TcpStream> {
    for _ in 1..tries {
        if let Ok(connection) = TcpStream::connect(server).await {
            return Ok(connection);
        }
        sleep(CONNECT_DELAY).await;
    }
    TcpStream::connect(server).await
}

/// Hands each chunk to its connection when it is due.
async fn deliver(mut chunks: UnboundedReceiver<Chunk>, timer: Timer) -> io::Result<()> {
    while let Some(Chunk { due, bytes, writer }) = chunks.recv().await {
        timer.sleep_until(due).await?;
        writer.send(bytes);
    }
    Ok(())
}

// Only Linux routes all of 127.0.0.0/8 to the loopback interface by default.
#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::{Read, Write};
    use std::net::{Shutdown, TcpListener, TcpStream};
    use std::thread;

    use super::*;

    #[test]
    fn a_response_is_delayed_by_the_round_trip() {
        let at = Ipv4Addr::new(127, 0, 7, 1);
        let server = Ipv4Addr::new(127, 0, 7, 2);
        let listener = TcpListener::bind((server, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            let (mut client, _) = listener.accept().unwrap();
            let _closed = io::copy(&mut client.try_clone().unwrap(), &mut client);
        });

        let distance = Distance::default();
        distance.set_round_trip(20.0);
        distance.lead(at, server, port).unwrap();

        let mut client = TcpStream::connect((at, port)).unwrap();
        let started_at = Instant::now();
        client.write_all(b"ping").unwrap();
        let mut response = [0; 4];
        client.read_exact(&mut response).unwrap();
        assert_eq!(&response, b"ping");
        assert!(started_at.elapsed() >= Duration::from_millis(20));

        // Bytes that are under way when the client closes still arrive, in order.
        let request: Vec<u8> = (0..1_000_000).map(|n| (n % 251) as u8).collect();
        client.write_all(&request).unwrap();
        client.shutdown(Shutdown::Write).unwrap();
        let mut echo = Vec::new();
        client.read_to_end(&mut echo).unwrap();
        assert!(echo == request);
    }

    #[test]
    fn connections_are_refused_while_the_server_is_down() {
        let at = Ipv4Addr::new(127, 0, 7, 3);
        let server = Ipv4Addr::new(127, 0, 7, 4);
        let port = TcpListener::bind((server, 0))
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        Distance::default().lead(at, server, port).unwrap();
        let await_listening = |is_expected| {
            let deadline = Instant::now() + Duration::from_secs(30);
            while TcpStream::connect((at, port)).is_ok() != is_expected {
                assert!(Instant::now() < deadline, "listening is not {is_expected}");
                thread::sleep(PROBE_INTERVAL_MIN);
            }
        };

        await_listening(false);
        let _restarted = TcpListener::bind((server, port)).unwrap();
        await_listening(true);
    }
}
