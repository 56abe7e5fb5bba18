//! Shows the messages of an AMQP 0-9-1 connection to an observer.
//!
//! A broker pushes deliveries and does not respond to every method, so each direction is followed
//! by itself. A failure closes the connection, which is how a client meets a broker's failure.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Buf;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::{Action, Command, Observer, Reply};

const PROTOCOL_HEADER_BYTES: usize = 8;
/// A frame starts with its type, its channel and its length, and ends with one more byte.
const HEADER_BYTES: usize = 7;
const FRAME_BYTES_MAX: usize = 128 << 20;
const METHOD_FRAME: u8 = 1;
/// The time in which the broker takes a message whose confirmation is to be lost.
const LINGER: Duration = Duration::from_millis(150);

// The class and the number of each method.
const CHANNEL_CLOSE: (u16, u16) = (20, 40);
const QUEUE_DECLARE: (u16, u16) = (50, 10);
const QUEUE_DECLARE_OK: (u16, u16) = (50, 11);
const CONSUME: (u16, u16) = (60, 20);
const CONSUME_OK: (u16, u16) = (60, 21);
const PUBLISH: (u16, u16) = (60, 40);
const DELIVER: (u16, u16) = (60, 60);
const GET: (u16, u16) = (60, 70);
const GET_OK: (u16, u16) = (60, 71);
const ACK: (u16, u16) = (60, 80);
const REJECT: (u16, u16) = (60, 90);
const NACK: (u16, u16) = (60, 120);

const EXCLUSIVE_FLAG: u8 = 4;
const AUTO_DELETE_FLAG: u8 = 8;
const CONSUME_NO_ACK_FLAG: u8 = 2;
const GET_NO_ACK_FLAG: u8 = 1;
const MULTIPLE_FLAG: u8 = 1;
const NACK_REQUEUE_FLAG: u8 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    Publish,
    Deliver,
    Ack,
    Nack,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sender {
    Client,
    Broker,
}

struct Connection<'a> {
    id: u64,
    observer: &'a dyn Observer,
    channels: Mutex<HashMap<u16, Channel>>,
    /// Whether the broker's frames are discarded, because the connection is about to close.
    is_losing_replies: AtomicBool,
}

#[derive(Default)]
struct Channel {
    /// The queue that the client has last asked to read.
    latest: Option<Source>,
    /// The queue of each consumer tag.
    consumers: HashMap<String, Source>,
    /// The queue of each delivery tag.
    unacknowledged: BTreeMap<u64, String>,
}

#[derive(Clone)]
struct Source {
    queue: String,
    needs_ack: bool,
}

pub(super) async fn forward(
    id: u64,
    mut client: TcpStream,
    mut broker: TcpStream,
    observer: &dyn Observer,
) -> io::Result<()> {
    let mut header = [0; PROTOCOL_HEADER_BYTES];
    client.read_exact(&mut header).await?;
    broker.write_all(&header).await?;

    let connection = Connection {
        id,
        observer,
        channels: Mutex::default(),
        is_losing_replies: AtomicBool::new(false),
    };
    let (from_client, to_client) = client.into_split();
    let (from_broker, to_broker) = broker.into_split();
    tokio::select! {
        result = connection.relay(Sender::Client, from_client, to_broker) => result,
        result = connection.relay(Sender::Broker, from_broker, to_client) => result,
    }
}

impl Connection<'_> {
    async fn relay(
        &self,
        sender: Sender,
        from: OwnedReadHalf,
        mut to: OwnedWriteHalf,
    ) -> io::Result<()> {
        let mut from = BufReader::new(from);
        loop {
            let mut frame = read_frame(&mut from).await?;
            if self.is_losing_replies.load(Ordering::Relaxed) {
                continue;
            }
            if let Some((method, name)) = self.follow(sender, &frame) {
                let command = Command::Amqp(method, name);
                let (id, action) = self.observer.request(self.id, command, 0).await;
                self.observer.response(id, Reply::default()).await;
                match action {
                    Action::Requeue if method == Method::Ack => turn_into_nack(&mut frame),
                    Action::Forward | Action::Requeue => {}
                    Action::LoseReply if sender == Sender::Client => {
                        self.is_losing_replies.store(true, Ordering::Relaxed);
                        to.write_all(&frame).await?;
                        // The message's content follows in further frames.
                        let _elapsed =
                            tokio::time::timeout(LINGER, tokio::io::copy(&mut from, &mut to)).await;
                        return Ok(());
                    }
                    Action::LoseReply | Action::Reject | Action::Drop => return Ok(()),
                }
            }
            to.write_all(&frame).await?;
        }
    }

    /// Returns what `frame` does to a message, and that message's queue or routing key.
    fn follow(&self, sender: Sender, frame: &[u8]) -> Option<(Method, String)> {
        let mut body = frame
            .get(HEADER_BYTES..)
            .filter(|_| frame[0] == METHOD_FRAME)?;
        let method = (body.try_get_u16().ok()?, body.try_get_u16().ok()?);
        let mut channels = self.channels.lock().expect("the mutex is not poisoned");
        let channel = channels
            .entry(u16::from_be_bytes([frame[1], frame[2]]))
            .or_default();

        let was_consuming = channel.latest.is_some();
        let message = channel.follow(sender, method, body, self.observer);
        if was_consuming || channel.latest.is_some() {
            let unacknowledged = channels.values().flat_map(|it| it.unacknowledged.values());
            self.observer
                .consumes(self.id, unacknowledged.cloned().collect());
        }
        message
    }
}

impl Channel {
    fn follow(
        &mut self,
        sender: Sender,
        method: (u16, u16),
        mut body: &[u8],
        observer: &dyn Observer,
    ) -> Option<(Method, String)> {
        let body = &mut body;
        match method {
            CHANNEL_CLOSE => *self = Self::default(),
            QUEUE_DECLARE => {
                let _reserved = body.try_get_u16().ok()?;
                let queue = short_string(body)?;
                if body.first()? & (EXCLUSIVE_FLAG | AUTO_DELETE_FLAG) != 0 {
                    observer.declares_temporary(&queue);
                }
            }
            QUEUE_DECLARE_OK => observer.uses_queue(&short_string(body)?),
            CONSUME | GET => {
                let _reserved = body.try_get_u16().ok()?;
                let queue = short_string(body)?;
                let no_ack_flag = match method {
                    CONSUME => short_string(body).map(|_tag| CONSUME_NO_ACK_FLAG)?,
                    _ => GET_NO_ACK_FLAG,
                };
                observer.uses_queue(&queue);
                observer.subscribes(&queue);
                self.latest = Some(Source {
                    queue,
                    needs_ack: body.first()? & no_ack_flag == 0,
                });
            }
            CONSUME_OK => drop(
                self.consumers
                    .insert(short_string(body)?, self.latest.clone()?),
            ),
            PUBLISH => {
                let _reserved = body.try_get_u16().ok()?;
                let route = format!("{} {}", short_string(body)?, short_string(body)?);
                return Some((Method::Publish, route.trim().to_string()));
            }
            DELIVER | GET_OK => {
                let consumer = match method {
                    DELIVER => self.consumers.get(&short_string(body)?),
                    _ => None,
                };
                let source = consumer.or(self.latest.as_ref())?.clone();
                if source.needs_ack {
                    self.unacknowledged
                        .insert(body.try_get_u64().ok()?, source.queue.clone());
                }
                return Some((Method::Deliver, source.queue));
            }
            // The broker uses the same methods for publisher confirms.
            ACK | NACK | REJECT if sender == Sender::Client => {
                let tag = body.try_get_u64().ok()?;
                let queue = self.unacknowledged.remove(&tag).unwrap_or_default();
                if method != REJECT && body.first()? & MULTIPLE_FLAG != 0 {
                    self.unacknowledged
                        .retain(|other, _| tag != 0 && *other > tag);
                }
                return Some((
                    if method == ACK {
                        Method::Ack
                    } else {
                        Method::Nack
                    },
                    queue,
                ));
            }
            _ => {}
        }
        None
    }
}

async fn read_frame(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; HEADER_BYTES];
    from.read_exact(&mut frame).await?;
    let length = (&frame[3..]).get_u32() as usize;
    if length > FRAME_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    frame.resize(HEADER_BYTES + length + 1, 0);
    from.read_exact(&mut frame[HEADER_BYTES..]).await?;
    Ok(frame)
}

fn short_string(body: &mut &[u8]) -> Option<String> {
    let length = usize::from(*body.split_off_first()?);
    Some(String::from_utf8_lossy(body.split_off(..length)?).into_owned())
}

/// Both methods consist of a delivery tag and a byte of flags.
fn turn_into_nack(ack: &mut [u8]) {
    ack[HEADER_BYTES + 2..][..2].copy_from_slice(&NACK.1.to_be_bytes());
    ack[ack.len() - 2] |= NACK_REQUEUE_FLAG;
}
