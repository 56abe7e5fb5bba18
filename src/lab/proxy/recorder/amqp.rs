//! Shows the messages of an AMQP 0-9-1 connection to an observer.
//!
//! A broker pushes deliveries and does not respond to every method, so each direction is followed
//! by itself. A failure closes the connection, which is how a client meets a broker's failure.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use amq_protocol::frame::{
    AMQPFrame, FRAME_HEADER_SIZE, PROTOCOL_HEADER_SIZE, frame_len, parse_frame,
};
use amq_protocol::protocol::basic::{AMQPMethod as Basic, Consume, Get};
use amq_protocol::protocol::constants::FRAME_METHOD;
use amq_protocol::protocol::{AMQPClass, channel, queue};
use amq_protocol::types::ShortString;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::{Action, Command, Observer, Reply};

const FRAME_BYTES_MAX: u64 = 128 << 20;
/// The time in which the broker takes a message whose confirmation is to be lost.
const LINGER: Duration = Duration::from_millis(150);
const NACK_METHOD_ID: u16 = 120;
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
    consumers: HashMap<ShortString, Source>,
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
    let mut header = [0; PROTOCOL_HEADER_SIZE];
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
        // Parsing the content of a message would copy it.
        if frame[0] != FRAME_METHOD {
            return None;
        }
        let (_, AMQPFrame::Method(number, method)) = parse_frame(frame).ok()? else {
            return None;
        };
        let mut channels = self.channels.lock().expect("the mutex is not poisoned");
        let channel = channels.entry(number).or_default();

        let was_consuming = channel.latest.is_some();
        let message = channel.follow(sender, method, self.observer);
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
        method: AMQPClass,
        observer: &dyn Observer,
    ) -> Option<(Method, String)> {
        match method {
            AMQPClass::Channel(channel::AMQPMethod::Close(_)) => *self = Self::default(),
            AMQPClass::Queue(queue::AMQPMethod::Declare(it)) if it.exclusive || it.auto_delete => {
                observer.declares_temporary(it.queue.as_str());
            }
            AMQPClass::Queue(queue::AMQPMethod::DeclareOk(it)) => {
                observer.uses_queue(it.queue.as_str())
            }
            AMQPClass::Basic(
                Basic::Consume(Consume { queue, no_ack, .. }) | Basic::Get(Get { queue, no_ack }),
            ) => {
                observer.uses_queue(queue.as_str());
                observer.subscribes(queue.as_str());
                self.latest = Some(Source {
                    queue: queue.to_string(),
                    needs_ack: !no_ack,
                });
            }
            AMQPClass::Basic(Basic::ConsumeOk(it)) => {
                self.consumers.insert(it.consumer_tag, self.latest.clone()?);
            }
            AMQPClass::Basic(method) => return self.follow_message(sender, method),
            _ => {}
        }
        None
    }

    fn follow_message(&mut self, sender: Sender, method: Basic) -> Option<(Method, String)> {
        Some(match method {
            Basic::Publish(it) => {
                let route = format!("{} {}", it.exchange, it.routing_key);
                (Method::Publish, route.trim().to_string())
            }
            Basic::Deliver(it) => (
                Method::Deliver,
                self.deliver(it.delivery_tag, Some(&it.consumer_tag))?,
            ),
            Basic::GetOk(it) => (Method::Deliver, self.deliver(it.delivery_tag, None)?),
            // The broker uses the methods below for publisher confirms.
            _ if sender == Sender::Broker => return None,
            Basic::Ack(it) => (Method::Ack, self.settle(it.delivery_tag, it.multiple)),
            Basic::Nack(it) => (Method::Nack, self.settle(it.delivery_tag, it.multiple)),
            Basic::Reject(it) => (Method::Nack, self.settle(it.delivery_tag, false)),
            _ => return None,
        })
    }

    /// Returns the queue of the delivery `tag`.
    fn deliver(&mut self, tag: u64, consumer: Option<&ShortString>) -> Option<String> {
        let source = consumer
            .and_then(|it| self.consumers.get(it))
            .or(self.latest.as_ref())?;
        if source.needs_ack {
            self.unacknowledged.insert(tag, source.queue.clone());
        }
        Some(source.queue.clone())
    }

    /// Returns the queue of the delivery `tag`.
    fn settle(&mut self, tag: u64, includes_earlier: bool) -> String {
        let queue = self.unacknowledged.remove(&tag).unwrap_or_default();
        if includes_earlier {
            self.unacknowledged
                .retain(|other, _| tag != 0 && *other > tag);
        }
        queue
    }
}

async fn read_frame(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; FRAME_HEADER_SIZE];
    from.read_exact(&mut frame).await?;
    let Ok(length @ ..=FRAME_BYTES_MAX) = frame_len(frame.as_slice()) else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    frame.resize(length as usize, 0);
    from.read_exact(&mut frame[FRAME_HEADER_SIZE..]).await?;
    Ok(frame)
}

/// Both methods consist of a delivery tag and a byte of flags.
fn turn_into_nack(ack: &mut [u8]) {
    ack[FRAME_HEADER_SIZE + 2..][..2].copy_from_slice(&NACK_METHOD_ID.to_be_bytes());
    ack[ack.len() - 2] |= NACK_REQUEUE_FLAG;
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use async_trait::async_trait;
    use tokio::net::TcpListener;

    use super::*;

    /// Records the messages, and requeues those of the queue `again`.
    #[derive(Default)]
    struct Log(Mutex<Vec<(Method, String)>>);

    #[async_trait]
    impl Observer for Log {
        async fn request(&self, _: u64, command: Command, _: u32) -> (u64, Action) {
            let Command::Amqp(method, name) = command else {
                panic!("the command is not AMQP");
            };
            let action = if name == "again" {
                Action::Requeue
            } else {
                Action::Forward
            };
            self.0.lock().unwrap().push((method, name));
            (0, action)
        }
        async fn response(&self, _: u64, _: Reply) -> Action {
            Action::Forward
        }
        fn uses_queue(&self, _: &str) {}
        fn declares_temporary(&self, _: &str) {}
        fn subscribes(&self, _: &str) {}
        fn consumes(&self, _: u64, _: BTreeSet<String>) {}
        fn closed(&self, _: u64) {}
    }

    fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        let length = (payload.len() as u32).to_be_bytes();
        [&[kind, 0, 1], &length[..], payload, &[0xce]].concat()
    }

    fn basic(method: u8, arguments: &[u8]) -> Vec<u8> {
        frame(1, &[&[0, 60, 0, method], arguments].concat())
    }

    async fn socket_pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).await;
        (near.unwrap(), listener.accept().await.unwrap().0)
    }

    async fn pass(bytes: &[u8], from: &mut TcpStream, to: &mut TcpStream) -> Vec<u8> {
        let mut received = vec![0; bytes.len()];
        from.write_all(bytes).await.unwrap();
        to.read_exact(&mut received).await.unwrap();
        received
    }

    #[tokio::test]
    async fn only_a_requeued_acknowledgement_is_changed() {
        let (mut client, from_client) = socket_pair().await;
        let (to_broker, mut broker) = socket_pair().await;
        let log = Log::default();

        let talk = async {
            let requests = [
                b"AMQP\0\0\x09\x01".to_vec(),
                basic(40, b"\0\0\x04shop\x06orders\0"),
                frame(3, b"the content"),
                frame(9, b"an unknown type of frame"),
                basic(255, b"an unknown method"),
                basic(70, b"\0\0\x05again\0"),
            ]
            .concat();
            assert_eq!(pass(&requests, &mut client, &mut broker).await, requests);

            let tag = 7u64.to_be_bytes();
            let with_tag = |method, rest: &[u8]| basic(method, &[&tag, rest].concat());
            let confirm_and_get_ok = [with_tag(80, &[0]), with_tag(71, &[0; 7])].concat();
            assert_eq!(
                pass(&confirm_and_get_ok, &mut broker, &mut client).await,
                confirm_and_get_ok
            );

            let requeued = pass(&with_tag(80, &[0]), &mut client, &mut broker).await;
            assert_eq!(requeued, with_tag(120, &[2]));
        };
        tokio::select! {
            () = talk => {}
            result = forward(0, from_client, to_broker, &log) => panic!("{result:?}"),
        }

        let expected = [
            (Method::Publish, "shop orders"),
            (Method::Deliver, "again"),
            (Method::Ack, "again"),
        ];
        assert_eq!(
            *log.0.lock().unwrap(),
            expected.map(|(method, name)| (method, name.to_string()))
        );
    }
}
