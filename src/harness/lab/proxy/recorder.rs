//! A proxy that shows every command and its result to an [`Observer`], which can delay or fail it.
//!
//! A [`Proxy`](super::Proxy) stops at one breakpoint in traffic that we know. This one serves
//! programs whose traffic has yet to be learned.

use std::io;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use tokio::io::{AsyncWriteExt, BufReader, BufWriter};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

use super::pending::{Completed, Pending};
use super::protocol::{Parser, Protocol};
use super::resp;

/// What a client has sent.
#[derive(Debug, Clone)]
pub(crate) enum Command {
    Postgres(String),
    Mysql(String),
    /// The name and the arguments.
    Redis(Vec<String>),
}

/// What happens to a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Forward,
    /// The server executes it, and the connection closes in place of the response.
    LoseReply,
    /// The server responds with an error without executing it. If no server would reject it, as is
    /// true of `COMMIT`, it is dropped instead.
    Reject,
    /// The connection closes without forwarding it.
    Drop,
}

#[async_trait]
pub(crate) trait Observer: Send + Sync {
    /// Receives a command, and returns an id for it. Its connection waits meanwhile. `round_trips`
    /// counts those since the connection's previous command, and is 0 inside a pipeline.
    async fn request(&self, connection: u64, command: Command, round_trips: u32) -> (u64, Action);
    /// Receives the result of a command, such as `UPDATE 1`, or `None` if it has none.
    fn response(&self, id: u64, result: Option<String>);
    fn closed(&self, connection: u64);
}

/// Starts a proxy from `at:port` to `server:port`, where the port determines the protocol.
pub(crate) async fn start(
    at: Ipv4Addr,
    server: Ipv4Addr,
    port: u16,
    observer: Arc<dyn Observer>,
) -> io::Result<()> {
    static CONNECTIONS: AtomicU64 = AtomicU64::new(0);

    let listener = TcpListener::bind((at, port)).await?;
    let protocol = Protocol::by_command(port);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let connection = Connection {
                id: CONNECTIONS.fetch_add(1, Ordering::Relaxed),
                protocol,
                observer: Arc::clone(&observer),
                state: Mutex::new(State {
                    parser: Parser::new(protocol),
                    pending: Pending::new(protocol),
                }),
                has_responded: AtomicBool::new(true),
            };
            tokio::spawn(async move {
                let _closed = connection.forward(client, server, port).await;
                connection.observer.closed(connection.id);
            });
        }
    });
    Ok(())
}

struct Connection {
    id: u64,
    protocol: Protocol,
    observer: Arc<dyn Observer>,
    state: Mutex<State>,
    /// Whether the server has sent anything since the client's previous message.
    has_responded: AtomicBool,
}

struct State {
    parser: Parser,
    pending: Pending<(u64, Action)>,
}

impl Connection {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the mutex is not poisoned")
    }

    async fn forward(&self, mut client: TcpStream, server: Ipv4Addr, port: u16) -> io::Result<()> {
        let mut server = TcpStream::connect((server, port)).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let startup = self.protocol.read_startup(&mut client).await?;
        server.write_all(&startup).await?;

        let (from_client, to_client) = client.into_split();
        let (from_server, to_server) = server.into_split();
        tokio::select! {
            result = self.forward_requests(from_client, to_server) => result,
            result = self.forward_responses(from_server, to_client) => result,
        }
    }

    async fn forward_requests(
        &self,
        client: OwnedReadHalf,
        mut server: OwnedWriteHalf,
    ) -> io::Result<()> {
        let mut client = BufReader::new(client);
        let mut round_trips = 0;
        loop {
            let is_pipelined = !client.buffer().is_empty();
            let mut message = self.protocol.read_request(&mut client).await?;
            let has_responded = self.has_responded.swap(false, Ordering::Relaxed);
            round_trips += u32::from(has_responded && !is_pipelined);

            let text = self.state().parser.request(&message);
            let mut decision = None;
            if let Some(command) = self.command(&text) {
                let round_trips = std::mem::take(&mut round_trips);
                decision = Some(self.observer.request(self.id, command, round_trips).await);
            }
            match decision {
                Some((_, Action::Drop)) => return Ok(()),
                Some((_, Action::Reject)) => match self.protocol.invalid_request(&message, &text) {
                    Some(invalid) => message = invalid,
                    None => return Ok(()),
                },
                _ => {}
            }

            let abandoned = self.state().pending.send(&message, &text, decision);
            server.write_all(&message).await?;
            if self.report(abandoned) {
                return Ok(());
            }
        }
    }

    async fn forward_responses(
        &self,
        server: OwnedReadHalf,
        client: OwnedWriteHalf,
    ) -> io::Result<()> {
        let mut server = BufReader::new(server);
        let mut client = BufWriter::new(client);
        loop {
            let mut message = match self.protocol {
                Protocol::Redis => resp::read_reply(&mut server).await?,
                protocol => protocol.read_message(&mut server).await?,
            };
            self.has_responded.store(true, Ordering::Relaxed);

            let (is_lost, completed) = {
                let mut state = self.state();
                let is_lost = matches!(state.pending.first(), Some((_, Action::LoseReply)));
                let result = state.parser.response(&mut message);
                (is_lost, state.pending.receive(&message, result))
            };
            if self.report(completed) {
                return client.flush().await;
            }
            if !is_lost {
                client.write_all(&message).await?;
            }
            if server.buffer().is_empty() {
                client.flush().await?;
            }
        }
    }

    fn command(&self, text: &str) -> Option<Command> {
        match self.protocol {
            _ if text.is_empty() => None,
            Protocol::Postgres => Some(Command::Postgres(text.to_string())),
            Protocol::Mysql => Some(Command::Mysql(text.to_string())),
            Protocol::Redis | Protocol::ZooKeeper | Protocol::Opaque => {
                let words = resp::words(text)?.into_iter().map(str::to_string);
                Some(Command::Redis(words.collect()))
            }
        }
    }

    /// Passes results to the observer. Returns whether the connection has to close, to lose one.
    fn report(&self, completed: Vec<Completed<(u64, Action)>>) -> bool {
        let mut must_close = false;
        for ((id, action), result) in completed {
            self.observer.response(id, result);
            must_close |= action == Action::LoseReply;
        }
        must_close
    }
}
