//! A fault-injection proxy that can hold back or drop a chosen request or response.

mod forwarder;
mod mysql;
mod pending;
mod protocol;
pub mod recorder;
mod resp;
mod zookeeper;

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::future::{join_all, select_all};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{oneshot, watch};

use self::forwarder::{Fault, Policy, Reader};
use self::protocol::{Parser, Protocol};
pub use self::resp::Aliases;
use super::admission;
use super::{Lab, Node};

/// The result of [`Proxy::release`] if nothing was held, or if the connection closed first.
pub const NOTHING: &str = "nothing";

/// The result of [`Proxy::release`] if PostgreSQL aborted the statement with a check violation, which
/// is how a booking fails its condition.
pub const ABORTED: &str = "ERROR 23514";

/// The number of recent commands that a proxy remembers.
const COMMANDS_MAX: usize = 64;
/// The time within which a client that addresses several servers in parallel reaches all of them.
const FAN_OUT_WAIT: Duration = Duration::from_millis(150);

/// Controls one proxy, which can stop one connection at a time at a breakpoint.
#[derive(Debug, Clone)]
pub struct Proxy {
    /// The address to which new connections are forwarded.
    server: watch::Sender<Ipv4Addr>,
    state: watch::Sender<State>,
    commands: Commands,
    /// Each connection subscribes to this, and ends when it changes.
    disconnects: watch::Sender<()>,
    arrivals: Arc<Mutex<Arrivals>>,
}

/// What a proxy knows of new connections.
#[derive(Debug, Default)]
struct Arrivals {
    /// Whether a connection has been forwarded since the last disconnect.
    has_reconnected: bool,
    /// While its receiver exists, the next connection is closed instead of being forwarded.
    close_next: Option<oneshot::Sender<()>>,
}

impl Arrivals {
    /// Returns whether a new connection may be forwarded.
    fn admit(&mut self) -> bool {
        let close_next = self.close_next.take();
        let is_closed = close_next.is_some_and(|closed| closed.send(()).is_ok());
        self.has_reconnected |= !is_closed;
        !is_closed
    }
}

type Commands = Arc<Mutex<VecDeque<String>>>;

/// The half of a command's round trip that a proxy holds back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Request,
    Reply,
}

/// A breakpoint: a sequence of requests, each identified by a marker in its text. One SQL
/// request that does several steps matches all of their markers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Point {
    /// Holds back the last request, and everything after it on the same connection.
    Request(&'static [&'static str]),
    /// Lets the server execute all the requests, but holds back the response to the last.
    Answer(&'static [&'static str]),
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    /// All traffic is forwarded.
    Open,
    /// The proxy is waiting for the remaining requests of a breakpoint.
    Armed(Point),
    /// The proxy forwards `skip` more commands of any kind, and then stops at the next.
    Counting { skip: usize, side: Side },
    /// The last request has been forwarded, and its response will be held.
    AwaitingResponse,
    /// A request or response is being held.
    Held,
    /// The held message may proceed.
    Released,
    /// The held message is dropped, and its connection is closed.
    Cut,
    /// The held request is replaced with one that the server answers with an error.
    Rejected,
    /// Each connection is closed at its next request.
    Unreachable,
    /// No traffic is forwarded, but connections stay open.
    Silent,
    /// The request has completed with this result, such as `UPDATE 1`.
    Completed(String),
}

impl Proxy {
    /// Starts a proxy from `at:port` to `server:port`. Port 5432 is parsed as PostgreSQL.
    pub async fn start(at: Ipv4Addr, server: Ipv4Addr, port: u16) -> io::Result<Self> {
        Self::listen(
            at,
            server,
            port,
            Protocol::for_port(port),
            &Aliases::default(),
        )
        .await
    }

    /// Like [`Self::start`], but also parses the protocol of MariaDB and MySQL, and keeps their
    /// clients from using TLS.
    pub async fn for_node(at: Ipv4Addr, node: &Node) -> io::Result<Self> {
        let port = node.address().port();
        Self::listen(
            at,
            node.ip,
            port,
            Protocol::by_statement(node.kind.port),
            &Aliases::default(),
        )
        .await
    }

    /// Like [`Self::for_node`], but also separates pipelined Redis commands, and applies `aliases` to
    /// the replies of Redis.
    pub async fn by_command(
        lab: &Lab,
        at: Ipv4Addr,
        server: Ipv4Addr,
        usual_port: u16,
        aliases: &Aliases,
    ) -> io::Result<Self> {
        Self::listen(
            at,
            server,
            lab.port(usual_port),
            Protocol::by_command(usual_port),
            aliases,
        )
        .await
    }

    async fn listen(
        at: Ipv4Addr,
        server: Ipv4Addr,
        port: u16,
        protocol: Protocol,
        aliases: &Aliases,
    ) -> io::Result<Self> {
        let aliases = aliases.clone();
        let listener = TcpListener::bind((at, port)).await?;
        let state = watch::Sender::new(State::Open);
        let commands = Commands::default();
        let server = watch::Sender::new(server);
        let disconnects = watch::Sender::new(());
        let arrivals = Arc::<Mutex<Arrivals>>::default();
        let proxy = Self {
            disconnects: disconnects.clone(),
            arrivals: Arc::clone(&arrivals),
            server: server.clone(),
            state: state.clone(),
            commands: Arc::clone(&commands),
        };

        tokio::spawn(async move {
            while let Ok((client, _)) = admission::accept(&listener).await {
                if !arrivals.lock().expect("the mutex is not poisoned").admit() {
                    continue;
                }
                let connection = Connection {
                    state: state.clone(),
                    commands: Arc::clone(&commands),
                    protocol,
                    aliases: aliases.clone(),
                    parser: Mutex::new(Parser::new(protocol)),
                    hit_breakpoint: AtomicBool::new(false),
                    awaits_response: AtomicBool::new(false),
                };
                let forwarding = forward(client, *server.borrow(), port, connection);
                // The copy of the sender keeps the channel open if this loop ends.
                let sender = disconnects.clone();
                let mut disconnects = sender.subscribe();
                tokio::spawn(async move {
                    let _sender = sender;
                    tokio::select! {
                        _closed = forwarding => {}
                        _changed = disconnects.changed() => {}
                    }
                });
            }
        });
        Ok(proxy)
    }

    /// Sets a breakpoint and waits until a client is held at it.
    pub async fn keep(&self, point: Point) {
        self.state.send_replace(State::Armed(point));
        self.held().await;
    }

    /// Clears any breakpoint or fault, and forwards all traffic again.
    pub fn open(&self) {
        self.state.send_replace(State::Open);
    }

    /// Drops the held message and closes its connection, as if the client had crashed.
    pub fn cut(&self) {
        self.state.send_replace(State::Cut);
    }

    /// Makes the server answer the held request with an error, without executing it. A request that
    /// no server would reject is dropped instead, as by [`cut`](Self::cut).
    pub fn reject(&self) {
        self.state.send_replace(State::Rejected);
    }

    /// Closes every connection now, even an idle one. New connections work. Returns whether any was open.
    pub fn disconnect(&self) -> bool {
        self.arrivals().has_reconnected = false;
        self.disconnects.send(()).is_ok()
    }

    /// Returns whether a client has connected since the last [`disconnect`](Self::disconnect).
    pub fn has_reconnected(&self) -> bool {
        self.arrivals().has_reconnected
    }

    /// Closes the next new connection before it reaches the server, unless the result is dropped first.
    /// The result is ready once that has happened.
    pub fn close_next_connection(&self) -> oneshot::Receiver<()> {
        let (sender, closed) = oneshot::channel();
        self.arrivals().close_next = Some(sender);
        closed
    }

    fn arrivals(&self) -> MutexGuard<'_, Arrivals> {
        self.arrivals.lock().expect("the mutex is not poisoned")
    }

    /// Closes every connection at its next request, as if the server were down.
    pub fn make_unreachable(&self) {
        self.state.send_replace(State::Unreachable);
    }

    /// Simulates a network partition: stops forwarding without closing any connection.
    pub fn silence(&self) {
        self.state.send_replace(State::Silent);
    }

    /// Forwards new connections to another server, as a virtual IP address does after a failover.
    pub fn redirect(&self, server: Ipv4Addr) {
        self.server.send_replace(server);
    }

    /// Returns whether [`cut`](Self::cut) is in effect.
    pub fn is_cut(&self) -> bool {
        *self.state.borrow() == State::Cut
    }

    /// Returns whether [`silence`](Self::silence) is in effect.
    pub fn is_silent(&self) -> bool {
        *self.state.borrow() == State::Silent
    }

    /// Returns the latest commands since the previous call, without heartbeats and handshakes.
    pub fn take_commands(&self) -> Vec<String> {
        let mut commands = self.commands.lock().expect("the mutex is not poisoned");
        commands.drain(..).collect()
    }

    async fn held(&self) {
        wait_for(&self.state, |state| *state == State::Held).await;
    }

    /// Forwards the held message and returns the request's result, such as `UPDATE 1`. Returns
    /// [`NOTHING`] if no message is held or the connection closes first.
    pub async fn release(&self) -> String {
        if !transition(&self.state, &[State::Held], State::Released) {
            return NOTHING.to_string();
        }

        match wait_for(&self.state, |state| matches!(state, State::Completed(_))).await {
            State::Completed(result) => result,
            _ => String::new(),
        }
    }
}

/// Arms each proxy immediately to stop at the command after the next `skip`. The future waits until
/// at least one has stopped, and returns the commands that it has seen.
pub fn hold_command(
    proxies: &[Proxy],
    skip: usize,
    side: Side,
) -> impl Future<Output = Vec<String>> {
    for proxy in proxies {
        proxy.take_commands();
        proxy.state.send_replace(State::Counting { skip, side });
    }
    async move {
        let mut commands = first_held(proxies).await.take_commands();
        commands.truncate(skip + 1);
        commands
    }
}

/// Holds the next request at each proxy, even a heartbeat. Waits until at least one has stopped.
pub async fn hold_any_request(proxies: &[Proxy]) {
    for proxy in proxies {
        proxy
            .state
            .send_replace(State::Armed(Point::Request(&[""])));
    }
    first_held(proxies).await;
}

/// The other proxies may never stop, because a client can address its servers one by one, or only
/// a majority of them.
async fn first_held(proxies: &[Proxy]) -> &Proxy {
    let ((), first, others) = select_all(proxies.iter().map(|proxy| Box::pin(proxy.held()))).await;
    let _not_all = tokio::time::timeout(FAN_OUT_WAIT, join_all(others)).await;
    &proxies[first]
}

impl State {
    /// Counts a command, and returns whether the proxy has to stop at it.
    fn count(&mut self) -> bool {
        let Self::Counting { skip, side } = *self else {
            return false;
        };
        *self = match (skip, side) {
            (0, Side::Request) => Self::Held,
            (0, Side::Reply) => Self::AwaitingResponse,
            _ => Self::Counting {
                skip: skip - 1,
                side,
            },
        };
        skip == 0
    }

    /// Advances an armed breakpoint if `request` contains its next marker. Returns whether that was
    /// the last marker.
    fn advance(&mut self, request: &str, protocol: Protocol) -> bool {
        let Self::Armed(point) = *self else {
            return false;
        };
        if request.contains(flashlock_platform::PROBE_TAG) {
            return false;
        }
        let (Point::Request(markers) | Point::Answer(markers)) = point;
        let [marker, rest @ ..] = markers else {
            return false;
        };
        let Some((_, remainder)) = request.split_once(marker) else {
            return false;
        };

        *self = match (point, rest) {
            (Point::Request(_), []) => Self::Held,
            (Point::Answer(_), []) => Self::AwaitingResponse,
            (Point::Request(_), rest) => Self::Armed(Point::Request(rest)),
            (Point::Answer(_), rest) => Self::Armed(Point::Answer(rest)),
        };
        let is_sql = matches!(protocol, Protocol::Postgres | Protocol::Mysql);
        rest.is_empty() || (is_sql && self.advance(remainder, protocol))
    }
}

async fn wait_for(state: &watch::Sender<State>, condition: impl FnMut(&State) -> bool) -> State {
    let mut receiver = state.subscribe();
    let state = receiver.wait_for(condition).await;
    state.expect("the sender is borrowed").clone()
}

/// Atomically changes the state to `to` if it is one of `from`. Returns whether it did.
fn transition(state: &watch::Sender<State>, from: &[State], to: State) -> bool {
    state.send_if_modified(|state| {
        let applies = from.contains(state);
        if applies {
            *state = to;
        }
        applies
    })
}

/// Forwards one connection in both directions until either side closes it.
async fn forward(
    client: TcpStream,
    server: Ipv4Addr,
    port: u16,
    connection: Connection,
) -> io::Result<()> {
    let server = forwarder::connect(&client, SocketAddrV4::new(server, port)).await?;
    let result = forwarder::forward(client, server, connection.protocol, &connection).await;

    // Unblock `Proxy::release` if the connection closed before the response. `Cut` is preserved.
    if connection.hit_breakpoint.load(Ordering::Relaxed) {
        let unfinished = [State::AwaitingResponse, State::Held, State::Released];
        let completed = State::Completed(NOTHING.to_string());
        transition(&connection.state, &unfinished, completed);
    }
    result
}

/// The state that both directions of a proxied connection share.
struct Connection {
    state: watch::Sender<State>,
    commands: Commands,
    protocol: Protocol,
    aliases: Aliases,
    parser: Mutex<Parser>,
    /// Whether the last request of a breakpoint arrived on this connection.
    hit_breakpoint: AtomicBool,
    /// Whether the response to that request is outstanding.
    awaits_response: AtomicBool,
}

impl Connection {
    fn parser(&self) -> MutexGuard<'_, Parser> {
        self.parser.lock().expect("the mutex is not poisoned")
    }

    /// Remembers a request if it is a command, and returns whether it is.
    fn record(&self, message: &[u8], text: &str) -> bool {
        let Some(command) = self.protocol.command(message, text) else {
            return false;
        };
        let mut commands = self.commands.lock().expect("the mutex is not poisoned");
        if commands.len() == COMMANDS_MAX {
            commands.pop_front();
        }
        commands.push_back(command);
        true
    }

    /// Waits until the held message may proceed, or has to meet a fault.
    async fn wait_while_held(&self) -> Option<Fault> {
        match wait_for(&self.state, |state| *state != State::Held).await {
            State::Cut => Some(Fault::Close),
            State::Rejected => Some(Fault::Reject),
            _ => None,
        }
    }
}

impl Policy for Connection {
    /// Whether the request is the last of a breakpoint.
    type Note = bool;

    fn parse(&self, request: &[u8]) -> String {
        self.parser().request(request)
    }

    async fn on_request(&self, request: &[u8], text: &str, _: bool) -> (Option<Fault>, bool) {
        if wait_for(&self.state, |state| *state != State::Silent).await == State::Unreachable {
            return (Some(Fault::Close), false);
        }
        let is_command = self.record(request, text);
        if !self.state.send_if_modified(|state| {
            (is_command && state.count()) || state.advance(text, self.protocol)
        }) {
            return (None, false);
        }
        self.hit_breakpoint.store(true, Ordering::Relaxed);
        (self.wait_while_held().await, true)
    }

    fn on_send(&self, _: &[u8], _: &str, is_last: bool) -> impl Future<Output = io::Result<()>> {
        self.awaits_response.fetch_or(is_last, Ordering::Relaxed);
        std::future::ready(Ok(()))
    }

    async fn read_reply(&self, server: &mut Reader) -> io::Result<Vec<u8>> {
        if self.aliases.is_empty() {
            self.protocol.read_message(server).await
        } else {
            self.aliases.read_replies(server).await
        }
    }

    async fn on_reply(&self, reply: &mut Vec<u8>) -> Option<Fault> {
        wait_for(&self.state, |state| *state != State::Silent).await;
        let result = self.parser().response(reply)?;
        if self.awaits_response.swap(false, Ordering::Relaxed) {
            if transition(&self.state, &[State::AwaitingResponse], State::Held)
                && self.wait_while_held().await == Some(Fault::Close)
            {
                return Some(Fault::Close);
            }
            self.hit_breakpoint.store(false, Ordering::Relaxed);
            self.state.send_replace(State::Completed(result));
        }
        None
    }
}
