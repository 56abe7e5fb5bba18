//! A proxy that shows every command and its result to an [`Observer`], which can delay or fail it.
//!
//! A [`Proxy`](super::Proxy) stops at one breakpoint in traffic that we know. This one serves
//! programs whose traffic has yet to be learned.

mod amqp;
mod values;

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use tokio::io::{AsyncWriteExt, BufReader, BufWriter};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

pub(crate) use self::amqp::Method;
pub(crate) use self::values::Column;
use self::values::Values;
use super::pending::{Completed, Pending};
use super::protocol::{Parser, Protocol};
use super::resp;
use crate::harness::lab::Node;
use crate::harness::server::rabbitmq::RABBITMQ;

/// What a client has sent, or a broker is about to deliver.
#[derive(Debug, Clone)]
pub(crate) enum Command {
    /// The statement, and the values that are bound to it.
    Postgres(String, Vec<String>),
    Mysql(String, Vec<String>),
    /// The name and the arguments.
    Redis(Vec<String>),
    /// The method, and the queue or routing key of its message.
    Amqp(Method, String),
}

/// A server's response to a command.
#[derive(Debug, Default)]
pub(crate) struct Reply {
    /// The result, such as `UPDATE 1`, if the command has one.
    pub result: Option<String>,
    /// The first row of an SQL result.
    pub row: Vec<Column>,
    /// The number of strings in a Redis reply, however deeply they are nested.
    pub strings: usize,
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
    /// An AMQP acknowledgement returns its message to the queue instead. Other commands are forwarded.
    Requeue,
}

#[async_trait]
pub(crate) trait Observer: Send + Sync {
    /// Receives a command, and returns an id for it. Its connection waits meanwhile. `round_trips`
    /// counts those since the connection's previous command, and is 0 inside a pipeline.
    async fn request(&self, connection: u64, command: Command, round_trips: u32) -> (u64, Action);
    /// Receives the reply to a command. Anything but [`Action::Forward`] closes the connection in
    /// its place.
    async fn response(&self, id: u64, reply: Reply) -> Action;
    /// Receives the name of an AMQP queue that a client declares or reads.
    fn uses_queue(&self, name: &str);
    /// Receives the number of messages that an AMQP consumer's connection has yet to acknowledge.
    fn consumes(&self, connection: u64, unacknowledged: usize);
    fn closed(&self, connection: u64);
}

/// Starts a proxy for `node` on the same port of the address `at`.
pub(crate) async fn start(
    at: Ipv4Addr,
    node: &Node,
    observer: Arc<dyn Observer>,
) -> io::Result<()> {
    static CONNECTIONS: AtomicU64 = AtomicU64::new(0);

    let server = node.address();
    let usual_port = node.kind.port;
    let listener = TcpListener::bind((at, server.port())).await?;
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let id = CONNECTIONS.fetch_add(1, Ordering::Relaxed);
            let observer = Arc::clone(&observer);
            tokio::spawn(async move {
                let _closed = forward(id, client, server, usual_port, &*observer).await;
                observer.closed(id);
            });
        }
    });
    Ok(())
}

/// Forwards one connection, in the protocol that `usual_port` stands for.
async fn forward(
    id: u64,
    client: TcpStream,
    server: SocketAddrV4,
    usual_port: u16,
    observer: &dyn Observer,
) -> io::Result<()> {
    let server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    if usual_port == RABBITMQ.port {
        return amqp::forward(id, client, server, observer).await;
    }

    let protocol = Protocol::by_command(usual_port);
    let connection = Connection {
        id,
        protocol,
        observer,
        state: Mutex::new(State {
            parser: Parser::new(protocol),
            pending: Pending::new(protocol),
            values: Values::default(),
        }),
        has_responded: AtomicBool::new(true),
    };
    connection.forward(client, server).await
}

/// A connection whose server responds to the requests in order.
struct Connection<'a> {
    id: u64,
    protocol: Protocol,
    observer: &'a dyn Observer,
    state: Mutex<State>,
    /// Whether the server has sent anything since the client's previous message.
    has_responded: AtomicBool,
}

struct State {
    parser: Parser,
    pending: Pending<(u64, Action)>,
    values: Values,
}

impl Connection<'_> {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the mutex is not poisoned")
    }

    async fn forward(&self, mut client: TcpStream, mut server: TcpStream) -> io::Result<()> {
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
            let parameters = self.state().values.request(self.protocol, &message);
            let mut decision = None;
            if let Some(command) = self.command(&text, parameters) {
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
            if self.report(abandoned, &[]).await {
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
                let state = &mut *self.state();
                state.values.response(&state.parser, &message);
                let is_lost = matches!(state.pending.first(), Some((_, Action::LoseReply)));
                let result = state.parser.response(&mut message);
                (is_lost, state.pending.receive(&message, result))
            };
            if self.report(completed, &message).await {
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

    fn command(&self, text: &str, parameters: Vec<String>) -> Option<Command> {
        match self.protocol {
            _ if text.is_empty() => None,
            Protocol::Postgres => Some(Command::Postgres(text.to_string(), parameters)),
            Protocol::Mysql => Some(Command::Mysql(text.to_string(), parameters)),
            Protocol::Redis | Protocol::ZooKeeper | Protocol::Opaque => {
                let words = resp::words(text)?.into_iter().map(str::to_string);
                Some(Command::Redis(words.collect()))
            }
        }
    }

    /// Passes results to the observer. Returns whether the connection has to close, to lose one.
    async fn report(&self, completed: Vec<Completed<(u64, Action)>>, message: &[u8]) -> bool {
        let mut must_close = false;
        for ((id, action), result) in completed {
            let reply = Reply {
                result,
                row: self.state().values.take_row(),
                strings: resp::count_strings(message),
            };
            must_close |= self.observer.response(id, reply).await != Action::Forward;
            must_close |= action == Action::LoseReply;
        }
        must_close
    }
}
