//! A proxy that shows every command and its result to an [`Observer`], which can delay or fail it.
//!
//! A [`Proxy`](super::Proxy) stops at one breakpoint in traffic that we know. This one serves
//! programs whose traffic has yet to be learned.

mod amqp;
mod values;

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::timeout;

pub use self::amqp::Method;
pub use self::values::Column;
use self::values::Values;
use super::forwarder::{self, Fault, Policy, Reader};
use super::mysql::Turn;
use super::pending::{Completed, Pending};
use super::protocol::{Parser, Protocol};
use super::resp;
use crate::server::rabbitmq::RABBITMQ;
use crate::{Node, admission};

/// The longest pause within a MySQL response for which the next command waits.
const RESPONSE_PAUSE_MAX: Duration = Duration::from_secs(1);

/// What a client has sent, or a broker is about to deliver.
#[derive(Debug, Clone)]
pub enum Command {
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
pub struct Reply {
    /// The result, such as `UPDATE 1`, if the command has one.
    pub result: Option<String>,
    /// The first row of an SQL result.
    pub row: Vec<Column>,
    /// The number of strings in a Redis reply, however deeply they are nested.
    pub strings: usize,
}

/// What happens to a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Forward,
    /// The server executes it, and the connection closes in place of the response.
    LoseReply,
    /// The server responds with an error, as `Fault::Reject` describes.
    Reject,
    /// The connection closes without forwarding it.
    Drop,
    /// An AMQP acknowledgement returns its message to the queue instead. Other commands are forwarded.
    Requeue,
}

#[async_trait]
pub trait Observer: Send + Sync {
    /// Receives a command, and returns an id for it. Its connection waits meanwhile. `round_trips`
    /// counts those since the connection's previous command, and is 0 inside a pipeline.
    async fn request(&self, connection: u64, command: Command, round_trips: u32) -> (u64, Action);
    /// Receives the reply to a command. Anything but [`Action::Forward`] closes the connection in
    /// its place.
    async fn response(&self, id: u64, reply: Reply) -> Action;
    /// Receives the name of an AMQP queue that a client declares or reads.
    fn uses_queue(&self, name: &str);
    /// Receives the name of an AMQP queue that is declared to end with its consumer.
    fn declares_temporary(&self, queue: &str);
    /// Receives the name of an AMQP queue that a client reads.
    fn subscribes(&self, queue: &str);
    /// Receives the queues whose messages an AMQP consumer's connection has yet to acknowledge.
    fn consumes(&self, connection: u64, unacknowledged: BTreeSet<String>);
    fn closed(&self, connection: u64);
}

/// Starts a proxy for `node` on the same port of the address `at`.
pub async fn start(at: Ipv4Addr, node: &Node, observer: Arc<dyn Observer>) -> io::Result<()> {
    static CONNECTIONS: AtomicU64 = AtomicU64::new(0);

    let server = node.address();
    let usual_port = node.kind.port;
    let listener = TcpListener::bind((at, server.port())).await?;
    tokio::spawn(async move {
        while let Ok((client, _)) = admission::accept(&listener).await {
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
    let server = forwarder::connect(&client, server).await?;
    if usual_port == RABBITMQ.port {
        return amqp::forward(id, client, server, observer).await;
    }

    let protocol = Protocol::by_command(usual_port);
    let connection = Connection {
        id,
        protocol,
        observer,
        replied: Notify::new(),
        state: Mutex::new(State {
            parser: Parser::new(protocol),
            pending: Pending::new(protocol),
            values: Values::default(),
            has_responded: true,
            round_trips: 0,
        }),
    };
    forwarder::forward(client, server, protocol, &connection).await
}

/// A connection whose server responds to the requests in order.
struct Connection<'a> {
    id: u64,
    protocol: Protocol,
    observer: &'a dyn Observer,
    replied: Notify,
    state: Mutex<State>,
}

struct State {
    parser: Parser,
    pending: Pending<(u64, Action)>,
    values: Values,
    /// Whether the server has sent anything since the client's previous message.
    has_responded: bool,
    /// The round trips since the previous command.
    round_trips: u32,
}

impl Connection<'_> {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the mutex is not poisoned")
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

impl Policy for Connection<'_> {
    type Note = Option<(u64, Action)>;

    async fn wait_for_turn(&self, request: &[u8]) {
        loop {
            let replied = self.replied.notified();
            let turn = match &self.state().parser {
                Parser::Mysql(session) => session.turn(request),
                Parser::Postgres(_) | Parser::Opaque => Turn::Now,
            };
            let limit = match turn {
                Turn::Now => return,
                Turn::AfterResponse => Duration::MAX,
                Turn::AfterRest => RESPONSE_PAUSE_MAX,
            };
            if timeout(limit, replied).await.is_err() {
                return;
            }
        }
    }

    fn parse(&self, request: &[u8]) -> String {
        self.state().parser.request(request)
    }

    async fn on_request(
        &self,
        request: &[u8],
        text: &str,
        is_pipelined: bool,
    ) -> (Option<Fault>, Self::Note) {
        let parameters = {
            let state = &mut *self.state();
            state.round_trips +=
                u32::from(std::mem::take(&mut state.has_responded) && !is_pipelined);
            state.values.request(self.protocol, request)
        };
        let Some(command) = self.command(text, parameters) else {
            return (None, None);
        };
        let round_trips = std::mem::take(&mut self.state().round_trips);
        let (id, action) = self.observer.request(self.id, command, round_trips).await;
        let fault = match action {
            Action::Drop => Some(Fault::Close),
            Action::Reject => Some(Fault::Reject),
            Action::Forward | Action::LoseReply | Action::Requeue => None,
        };
        (fault, Some((id, action)))
    }

    fn on_send(
        &self,
        request: &[u8],
        text: &str,
        note: Self::Note,
    ) -> impl Future<Output = io::Result<()>> {
        let abandoned = self.state().pending.send(request, text, note);
        async move {
            if self.report(abandoned, &[]).await {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            Ok(())
        }
    }

    async fn read_reply(&self, server: &mut Reader) -> io::Result<Vec<u8>> {
        match self.protocol {
            Protocol::Redis => resp::read_reply(server).await,
            protocol => protocol.read_message(server).await,
        }
    }

    async fn on_reply(&self, reply: &mut Vec<u8>) -> Option<Fault> {
        let (is_lost, completed) = {
            let state = &mut *self.state();
            state.has_responded = true;
            state.values.response(&state.parser, reply);
            let is_lost = matches!(state.pending.first(), Some((_, Action::LoseReply)));
            let result = state.parser.response(reply);
            (is_lost, state.pending.receive(reply, result))
        };
        if self.report(completed, reply).await {
            Some(Fault::Close)
        } else {
            self.replied.notify_waiters();
            is_lost.then_some(Fault::Discard)
        }
    }
}
