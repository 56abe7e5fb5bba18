//! Forwards one connection message by message, and applies the fault that a policy chooses for each.

use std::io;
use std::net::SocketAddrV4;
use std::pin::pin;
use std::task::Poll;

use tokio::io::{AsyncWriteExt, BufReader, BufWriter};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::protocol::Protocol;

pub(super) type Reader = BufReader<OwnedReadHalf>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// The request is replaced with one that the server answers with an error. If no server would reject
    /// it, as is true of `COMMIT`, the connection closes instead.
    Reject,
    /// The message is dropped, and the connection stays open.
    Discard,
    /// The connection closes in place of the message.
    Close,
}

/// Decides what happens to the messages of one connection. It holds one back by returning late.
pub(super) trait Policy {
    /// What the policy remembers of a request until it is sent.
    type Note;

    /// Returns once `request` can be parsed.
    async fn wait_for_turn(&self, _request: &[u8]) {}

    /// Returns the text of the command in `request`, which is empty if it has none.
    fn parse(&self, request: &[u8]) -> String;

    async fn on_request(
        &self,
        request: &[u8],
        text: &str,
        is_pipelined: bool,
    ) -> (Option<Fault>, Self::Note);

    /// Is called just before `request` is sent. The future runs just after that, and its error closes the connection.
    fn on_send(
        &self,
        request: &[u8],
        text: &str,
        note: Self::Note,
    ) -> impl Future<Output = io::Result<()>>;

    async fn read_reply(&self, server: &mut Reader) -> io::Result<Vec<u8>>;

    async fn on_reply(&self, reply: &mut Vec<u8>) -> Option<Fault>;
}

impl Fault {
    /// Returns the bytes to send in place of `message`. An error closes the connection.
    fn apply(self, protocol: Protocol, message: &[u8], text: &str) -> io::Result<Vec<u8>> {
        let replacement = match self {
            Self::Reject => protocol.invalid_request(message, text),
            Self::Discard => Some(Vec::new()),
            Self::Close => None,
        };
        replacement.ok_or_else(|| io::ErrorKind::ConnectionAborted.into())
    }
}

/// Connects to `server` on behalf of `client`.
pub(super) async fn connect(client: &TcpStream, server: SocketAddrV4) -> io::Result<TcpStream> {
    let server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    Ok(server)
}

/// Forwards in both directions, until either side or a fault closes the connection.
pub(super) async fn forward(
    mut client: TcpStream,
    mut server: TcpStream,
    protocol: Protocol,
    policy: &impl Policy,
) -> io::Result<()> {
    let startup = protocol.read_startup(&mut client).await?;
    server.write_all(&startup).await?;

    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    tokio::select! {
        result = forward_requests(BufReader::new(from_client), to_server, protocol, policy) => result,
        result = forward_replies(BufReader::new(from_server), to_client, protocol, policy) => result,
    }
}

async fn forward_requests(
    mut client: Reader,
    mut server: OwnedWriteHalf,
    protocol: Protocol,
    policy: &impl Policy,
) -> io::Result<()> {
    loop {
        let is_pipelined = !client.buffer().is_empty();
        let mut request = protocol.read_request(&mut client).await?;
        policy.wait_for_turn(&request).await;
        let text = policy.parse(&request);
        let (fault, note) = policy.on_request(&request, &text, is_pipelined).await;
        if let Some(fault) = fault {
            request = fault.apply(protocol, &request, &text)?;
        }
        let sent = policy.on_send(&request, &text, note);
        server.write_all(&request).await?;
        sent.await?;
    }
}

/// Replies that arrive together leave together, except that none waits for a later one's hold or fault.
async fn forward_replies(
    mut server: Reader,
    client: OwnedWriteHalf,
    protocol: Protocol,
    policy: &impl Policy,
) -> io::Result<()> {
    let mut client = BufWriter::new(client);
    loop {
        let mut reply = policy.read_reply(&mut server).await?;
        let fault = {
            let mut decision = pin!(policy.on_reply(&mut reply));
            match futures::poll!(&mut decision) {
                Poll::Ready(fault) => fault,
                Poll::Pending => {
                    client.flush().await?;
                    decision.await
                }
            }
        };
        if let Some(fault) = fault {
            client.flush().await?;
            reply = fault.apply(protocol, &reply, "")?;
        }
        client.write_all(&reply).await?;
        if server.buffer().is_empty() {
            client.flush().await?;
        }
    }
}
