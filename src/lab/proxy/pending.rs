//! Matches the responses on one connection to its requests, which may be pipelined.

use std::collections::VecDeque;

use super::protocol::{BIND, Protocol, QUERY};
use super::resp;

// PostgreSQL message types.
const SYNC: u8 = b'S';
const READY_FOR_QUERY: u8 = b'Z';
const EMPTY_QUERY: u8 = b'I';
const PORTAL_SUSPENDED: u8 = b's';

/// The requests whose responses are outstanding, each with the caller's value `T` if it is a command.
pub(super) struct Pending<T> {
    protocol: Protocol,
    requests: VecDeque<Request<T>>,
    has_subscribed: bool,
}

struct Request<T> {
    command: Option<T>,
    /// Whether PostgreSQL ends its response with `ReadyForQuery`.
    awaits_ready: bool,
    result: Option<String>,
}

/// A command and its result, which is `None` if the server has skipped it or sends none.
pub(super) type Completed<T> = (T, Option<String>);

impl<T> Pending<T> {
    pub(super) fn new(protocol: Protocol) -> Self {
        Self {
            protocol,
            requests: VecDeque::new(),
            has_subscribed: false,
        }
    }

    /// Returns the command to which the next response belongs.
    pub(super) fn first(&self) -> Option<&T> {
        self.requests.front()?.command.as_ref()
    }

    /// Notes a `message` with `text` that is about to be sent. Returns the commands for which no
    /// response will be recognized.
    pub(super) fn send(
        &mut self,
        message: &[u8],
        text: &str,
        command: Option<T>,
    ) -> Vec<Completed<T>> {
        let mut abandoned = Vec::new();
        let mut awaits_ready = false;
        match self.protocol {
            Protocol::Postgres => match message[0] {
                QUERY | SYNC => awaits_ready = true,
                BIND => {}
                // A request that was replaced has become a `Parse`.
                _ if command.is_some() => {}
                _ => return abandoned,
            },
            Protocol::Mysql if command.is_none() => return abandoned,
            // The parser follows one statement at a time.
            Protocol::Mysql => abandoned = self.complete(self.requests.len()),
            Protocol::Redis | Protocol::ZooKeeper | Protocol::Opaque => {
                let name = resp::words(text).map(|words| words[0].to_uppercase());
                if name.is_some_and(|name| name.ends_with("SUBSCRIBE")) {
                    self.has_subscribed = true;
                    return command.map(|command| (command, None)).into_iter().collect();
                }
            }
        }
        self.requests.push_back(Request {
            command,
            awaits_ready,
            result: None,
        });
        abandoned
    }

    /// Notes a `message` of the server, in which the parser has found `result`. Returns the commands
    /// that it completes.
    pub(super) fn receive(&mut self, message: &[u8], result: Option<String>) -> Vec<Completed<T>> {
        let Some(first) = self.requests.front_mut() else {
            return Vec::new();
        };
        let count = match (self.protocol, message[0]) {
            // After an error, the server skips the requests before the next `Sync`.
            (Protocol::Postgres, READY_FOR_QUERY) => {
                let last = self.requests.iter().position(|it| it.awaits_ready);
                last.map_or(0, |last| last + 1)
            }
            (Protocol::Postgres, EMPTY_QUERY | PORTAL_SUSPENDED) => {
                usize::from(!first.awaits_ready)
            }
            (Protocol::Postgres | Protocol::Mysql, _) if result.is_none() => 0,
            (Protocol::Postgres | Protocol::Mysql, _) => {
                first.result = result;
                usize::from(!first.awaits_ready)
            }
            (_, b'>') => 0,
            _ if self.has_subscribed && resp::is_published(message) => 0,
            _ => {
                first.result = Some(resp::describe_reply(message));
                1
            }
        };
        self.complete(count)
    }

    fn complete(&mut self, count: usize) -> Vec<Completed<T>> {
        let requests = self.requests.drain(..count);
        requests
            .filter_map(|request| Some((request.command?, request.result)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tag(tag: &str) -> Option<String> {
        Some(tag.to_string())
    }

    #[test]
    fn an_error_skips_the_rest_of_a_postgres_pipeline() {
        let mut pending = Pending::new(Protocol::Postgres);
        for command in ["begin", "update", "insert"] {
            pending.send(b"P", "", None);
            pending.send(b"B", command, Some(command));
        }
        pending.send(b"S", "", None);
        pending.send(b"Q", "rollback", Some("rollback"));

        assert_eq!(pending.receive(b"1", None), []);
        assert_eq!(
            pending.receive(b"C", tag("BEGIN")),
            [("begin", tag("BEGIN"))]
        );
        assert_eq!(
            pending.receive(b"E", tag("ERROR")),
            [("update", tag("ERROR"))]
        );
        assert_eq!(pending.receive(b"Z", None), [("insert", None)]);
        assert_eq!(pending.receive(b"C", tag("ROLLBACK")), []);
        assert_eq!(pending.receive(b"Z", None), [("rollback", tag("ROLLBACK"))]);
    }

    #[test]
    fn a_published_message_is_not_a_reply() {
        let mut pending = Pending::new(Protocol::Redis);
        assert_eq!(pending.send(b"*", "SUBSCRIBE a", Some(1)), [(1, None)]);
        pending.send(b"*", "PING", None);
        pending.send(b"*", "GET a", Some(2));

        assert_eq!(pending.receive(b"*3\r\n$7\r\nmessage\r\n", None), []);
        assert_eq!(pending.receive(b"+PONG\r\n", None), []);
        assert_eq!(pending.receive(b">3\r\n$7\r\nmessage\r\n", None), []);
        assert_eq!(pending.receive(b":7\r\n", None), [(2, tag("7"))]);
    }
}
