//! Splits the requests of a Redis client into commands, even if they are pipelined, and replaces
//! the addresses in replies.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};

const LINE_END_BYTES: usize = 2;
const COMMAND_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The commands that set up or monitor a connection, and touch no key.
const HOUSEKEEPING: [&str; 14] = [
    "ASKING",
    "AUTH",
    "CLIENT",
    "CLUSTER",
    "COMMAND",
    "CONFIG",
    "HELLO",
    "INFO",
    "PING",
    "READONLY",
    "READWRITE",
    "ROLE",
    "SCRIPT",
    "SELECT",
];

/// The commands whose failure alone would leave a connection in a state that no real error does.
const NEVER_REJECTED: [&str; 6] = [
    "MULTI",
    "EXEC",
    "DISCARD",
    "UNWATCH",
    "UNSUBSCRIBE",
    "PUNSUBSCRIBE",
];
/// Like a command that is refused for lack of memory, an unknown one aborts its transaction.
const UNKNOWN_COMMAND: &[u8] = b"*1\r\n$27\r\nERROR-INJECTED-BY-FLASHLOCK\r\n";

/// The addresses of servers, and those of the proxies that clients must be told instead.
#[derive(Debug, Clone, Default)]
pub struct Aliases(Arc<[(String, String)]>);

impl Aliases {
    pub fn new(pairs: &[(Ipv4Addr, Ipv4Addr)]) -> Self {
        let texts = pairs
            .iter()
            .map(|(server, proxy)| (server.to_string(), proxy.to_string()));
        Self(texts.collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads the replies that have arrived, with each address replaced.
    pub(super) async fn read_replies(
        &self,
        from: &mut BufReader<impl AsyncRead + Unpin>,
    ) -> io::Result<Vec<u8>> {
        let mut replies = Vec::new();
        loop {
            let mut line = Vec::new();
            let bulk_length = read_header(from, &['$', '='], &mut line).await?;
            if let Some(length) = bulk_length {
                let mut body = vec![0; length as usize + LINE_END_BYTES];
                from.read_exact(&mut body).await?;
                let body = self.replace(&body);
                replies.push(line[0]);
                replies.extend(format!("{}\r\n", body.len() - LINE_END_BYTES).bytes());
                replies.extend(body);
            } else {
                replies.extend(self.replace(&line));
            }
            if from.buffer().is_empty() {
                return Ok(replies);
            }
        }
    }

    fn replace(&self, text: &[u8]) -> Vec<u8> {
        let is_in_address = |byte: &u8| byte.is_ascii_digit() || *byte == b'.';
        let words = text.chunk_by(|a, b| is_in_address(a) == is_in_address(b));
        let replaced = words.flat_map(|word| {
            let alias = self.0.iter().find(|(server, _)| server.as_bytes() == word);
            alias.map_or(word, |(_, proxy)| proxy.as_bytes())
        });
        replaced.copied().collect()
    }
}

/// Reads one array of bulk strings, or one inline command.
pub(super) async fn read_command(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut from = from.take(COMMAND_BYTES_MAX);
    let mut command = Vec::new();
    let arguments = read_header(&mut from, &['*'], &mut command).await?;
    for _ in 0..arguments.unwrap_or(0) {
        let length = read_header(&mut from, &['$'], &mut command).await?;
        let length = u64::from(length.ok_or(io::ErrorKind::InvalidData)?);
        (&mut from)
            .take(length + LINE_END_BYTES as u64)
            .read_to_end(&mut command)
            .await?;
    }
    Ok(command)
}

/// Appends a line to `command`, and returns the number in it if it starts with one of `prefixes`.
async fn read_header(
    from: &mut (impl AsyncBufRead + Unpin),
    prefixes: &[char],
    command: &mut Vec<u8>,
) -> io::Result<Option<u32>> {
    let start = command.len();
    if from.read_until(b'\n', command).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let line = String::from_utf8_lossy(&command[start..]);
    Ok(line
        .strip_prefix(prefixes)
        .and_then(|number| number.trim().parse().ok()))
}

/// Reads one reply, or one message that the server pushes.
pub(super) async fn read_reply(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
    const BULK: [char; 3] = ['$', '=', '!'];
    const AGGREGATES: [char; 5] = ['*', '~', '>', '%', '|'];

    let mut reply = Vec::new();
    let mut values_left = 1_u64;
    while values_left > 0 {
        values_left -= 1;
        let start = reply.len();
        let prefixes = [&BULK[..], &AGGREGATES].concat();
        let Some(length) = read_header(from, &prefixes, &mut reply).await? else {
            continue;
        };
        let length = u64::from(length);
        match char::from(reply[start]) {
            prefix if BULK.contains(&prefix) => {
                let mut body = (&mut *from).take(length + LINE_END_BYTES as u64);
                body.read_to_end(&mut reply).await?;
            }
            '%' => values_left += 2 * length,
            // Attributes precede the value that they describe.
            '|' => values_left += 2 * length + 1,
            _ => values_left += length,
        }
    }
    Ok(reply)
}

/// Returns whether a reply on a subscribed connection is a message or confirms a subscription.
pub(super) fn is_published(reply: &[u8]) -> bool {
    let kind = reply
        .split(|byte| *byte == b'\n')
        .nth(2)
        .unwrap_or_default();
    reply.starts_with(b"*") && (kind.ends_with(b"message\r") || kind.ends_with(b"subscribe\r"))
}

/// Counts the lines of a reply that announce a bulk string.
pub(super) fn count_strings(reply: &[u8]) -> usize {
    let lines = reply.split(|byte| *byte == b'\n');
    lines
        .filter(|line| matches!(line, [b'$', b'0'..=b'9', ..]))
        .count()
}

/// Returns a reply for display. Of an aggregate, that is only the number of its elements.
pub(super) fn describe_reply(reply: &[u8]) -> String {
    let reply = String::from_utf8_lossy(reply);
    let (header, body) = reply.split_once("\r\n").unwrap_or_default();
    match header.split_at_checked(1).unwrap_or_default() {
        ("_", _) | ("$" | "*", "-1") => "nil".to_string(),
        ("$" | "=", _) => body.trim_end().to_string(),
        ("-" | "!", error) => format!("ERROR {}", error.split(' ').next().unwrap_or_default()),
        ("*" | "~" | "%", count) => format!("[{count}]"),
        (_, value) => value.to_string(),
    }
}

/// Returns the name and the arguments of a command, or `None` if it is housekeeping.
pub(super) fn words(command: &str) -> Option<Vec<&str>> {
    let words: Vec<&str> = if command.starts_with('*') {
        command.split("\r\n").skip(2).step_by(2).collect()
    } else {
        command.split_whitespace().collect()
    };
    let name = words.first()?.to_uppercase();
    (!HOUSEKEEPING.contains(&name.as_str())).then_some(words)
}

/// Returns a command for display, or `None` if it is housekeeping.
pub(super) fn describe(command: &str) -> Option<String> {
    words(command).map(|words| words.join(" "))
}

/// Returns a command to send in place of `command`, which the server answers with an error.
pub(super) fn invalid_command(command: &str) -> Option<Vec<u8>> {
    let name = describe(command)?.split(' ').next()?.to_uppercase();
    (!NEVER_REJECTED.contains(&name.as_str())).then(|| UNKNOWN_COMMAND.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn whole_addresses_are_replaced_and_their_lengths_corrected() {
        let aliases = Aliases::new(&[([127, 0, 0, 9].into(), [127, 0, 0, 10].into())]);
        let replies =
            "*3\r\n$9\r\n127.0.0.9\r\n$10\r\n127.0.0.91\r\n$-1\r\n-MOVED 1 127.0.0.9:1\r\n";
        let mut stream = BufReader::new(replies.as_bytes());
        assert_eq!(
            aliases.read_replies(&mut stream).await.unwrap(),
            b"*3\r\n$10\r\n127.0.0.10\r\n$10\r\n127.0.0.91\r\n$-1\r\n-MOVED 1 127.0.0.10:1\r\n"
        );
    }

    #[tokio::test]
    async fn a_stream_is_split_into_replies() {
        let replies = [
            (":-1\r\n", "-1"),
            ("$4\r\na\r\nb\r\n", "a\r\nb"),
            ("$-1\r\n", "nil"),
            ("*2\r\n*1\r\n+OK\r\n$0\r\n\r\n", "[2]"),
            ("%1\r\n+a\r\n_\r\n", "[1]"),
            ("-NOSCRIPT No such script\r\n", "ERROR NOSCRIPT"),
        ];
        let stream = replies.map(|(reply, _)| reply).concat();
        let mut stream = stream.as_bytes();
        for (reply, description) in replies {
            assert_eq!(read_reply(&mut stream).await.unwrap(), reply.as_bytes());
            assert_eq!(describe_reply(reply.as_bytes()), description);
        }
    }

    #[tokio::test]
    async fn a_pipeline_is_split_into_commands() {
        let commands = [
            "*2\r\n$3\r\nGET\r\n$4\r\na\n*1\r\n",
            "ping\r\n",
            "DEL a\r\n",
        ];
        let pipeline = commands.concat();
        let mut stream = pipeline.as_bytes();
        for command in commands {
            assert_eq!(read_command(&mut stream).await.unwrap(), command.as_bytes());
        }
        assert!(read_command(&mut stream).await.is_err());
        assert_eq!(
            commands.map(describe),
            [Some("GET a\n*1".into()), None, Some("DEL a".into())]
        );
    }
}
