//! Splits a proxied byte stream into requests and responses.

use std::collections::HashMap;
use std::io;

use tokio::io::{AsyncBufRead, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::{mysql, resp, zookeeper};

const POSTGRES_PORT: u16 = 5432;
const MYSQL_PORT: u16 = 3306;
const REDIS_PORT: u16 = 6379;
const ZOOKEEPER_PORT: u16 = 2181;
/// The keep-alives and the flow control of etcd are no longer than this.
const HEARTBEAT_BYTES_MAX: usize = 32;
const CHUNK_BYTES: usize = 64 * 1024;
/// The result reported for a response that is not parsed. Journals contain this text.
const OPAQUE_RESULT: &str = "an answer";

// A PostgreSQL message consists of a type, a length that includes itself, and a body.
const TYPE_BYTES: usize = 1;
const LENGTH_BYTES: usize = 4;
const HEADER_BYTES: usize = TYPE_BYTES + LENGTH_BYTES;
/// Of the messages that can open a connection, only `SSLRequest` and `GSSENCRequest` are this short.
const ENCRYPTION_REQUEST_BYTES: usize = 8;

// PostgreSQL message types.
const PARSE: u8 = b'P';
pub(super) const BIND: u8 = b'B';
pub(super) const QUERY: u8 = b'Q';
const COMMAND_COMPLETE: u8 = b'C';
const ERROR_RESPONSE: u8 = b'E';

/// A statement that fails, and whose error says where it came from.
const INVALID_SQL: &str = "SELECT error_injected_by_flashlock()";
/// A server does not reject these and leave the transaction as it was.
const TRANSACTION_CONTROL: [&str; 5] = ["BEGIN", "START", "COMMIT", "END", "ROLLBACK"];

/// The SQL of a connection's prepared statements, by name.
type Statements = HashMap<String, String>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Postgres,
    Mysql,
    /// Requests are split into commands, and responses are opaque.
    Redis,
    /// Like [`Self::Opaque`], but requests have names.
    ZooKeeper,
    /// Any other protocol. The bytes of one read are treated as one message.
    Opaque,
}

impl Protocol {
    pub(super) fn for_port(port: u16) -> Self {
        match port {
            POSTGRES_PORT => Self::Postgres,
            _ => Self::Opaque,
        }
    }

    pub(super) fn by_statement(port: u16) -> Self {
        match port {
            MYSQL_PORT => Self::Mysql,
            _ => Self::for_port(port),
        }
    }

    pub(super) fn by_command(port: u16) -> Self {
        match port {
            REDIS_PORT => Self::Redis,
            ZOOKEEPER_PORT => Self::ZooKeeper,
            _ => Self::by_statement(port),
        }
    }

    /// Reads PostgreSQL's startup message, which has no type, and declines requests for encryption.
    /// Reads nothing for other protocols.
    pub(super) async fn read_startup(
        self,
        client: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> io::Result<Vec<u8>> {
        if self != Self::Postgres {
            return Ok(Vec::new());
        }
        loop {
            let frame = read_frame(client, 0).await?;
            if frame.len() != ENCRYPTION_REQUEST_BYTES {
                return Ok(frame);
            }
            client.write_all(b"N").await?;
        }
    }

    pub(super) async fn read_request(
        self,
        from: &mut (impl AsyncBufRead + Unpin),
    ) -> io::Result<Vec<u8>> {
        match self {
            Self::Redis => resp::read_command(from).await,
            Self::Postgres | Self::Mysql | Self::ZooKeeper | Self::Opaque => {
                self.read_message(from).await
            }
        }
    }

    pub(super) async fn read_message(
        self,
        from: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<Vec<u8>> {
        match self {
            Self::Postgres => read_frame(from, TYPE_BYTES).await,
            Self::Mysql => mysql::read_packet(from).await,
            Self::Redis | Self::ZooKeeper | Self::Opaque => read_chunk(from).await,
        }
    }

    /// Describes a request with the given text, unless it only maintains the connection.
    pub(super) fn command(self, message: &[u8], text: &str) -> Option<String> {
        match self {
            Self::Postgres => (!text.is_empty()).then(|| text.to_string()),
            Self::Mysql => mysql::describe(text),
            Self::Redis => resp::describe(text),
            Self::ZooKeeper => zookeeper::describe(message),
            Self::Opaque => {
                (message.len() > HEARTBEAT_BYTES_MAX).then(|| format!("{} bytes", message.len()))
            }
        }
    }

    /// Returns a request to send in place of `message`, which the server answers with an error.
    pub(super) fn invalid_request(self, message: &[u8], text: &str) -> Option<Vec<u8>> {
        match self {
            Self::Postgres | Self::Mysql if controls_transaction(text) => None,
            Self::Postgres => Some(invalid_statement(message[0])),
            Self::Mysql => Some(mysql::invalid_command()),
            Self::Redis => resp::invalid_command(text),
            Self::ZooKeeper | Self::Opaque => None,
        }
    }
}

/// Follows the messages of one connection.
pub(super) enum Parser {
    Postgres(Statements),
    Mysql(mysql::Session),
    Opaque,
}

impl Parser {
    pub(super) fn new(protocol: Protocol) -> Self {
        match protocol {
            Protocol::Postgres => Self::Postgres(Statements::new()),
            Protocol::Mysql => Self::Mysql(mysql::Session::default()),
            Protocol::Redis | Protocol::ZooKeeper | Protocol::Opaque => Self::Opaque,
        }
    }

    /// Returns the text of a request, against which breakpoints are matched.
    pub(super) fn request(&mut self, message: &[u8]) -> String {
        match self {
            Self::Postgres(statements) => executed_sql(message, statements).unwrap_or_default(),
            Self::Mysql(session) => session.request(message).unwrap_or_default(),
            Self::Opaque => String::from_utf8_lossy(message).into_owned(),
        }
    }

    /// Returns the result, such as `UPDATE 1`, if `message` completes a response. A server's
    /// greeting is changed so that it offers no encryption.
    pub(super) fn response(&mut self, message: &mut [u8]) -> Option<String> {
        match self {
            Self::Postgres(_) if message[0] == COMMAND_COMPLETE => strings(message).next(),
            Self::Postgres(_) if message[0] == ERROR_RESPONSE => statement_error(message),
            Self::Postgres(_) => None,
            Self::Mysql(session) => session.response(message),
            Self::Opaque => Some(OPAQUE_RESULT.to_string()),
        }
    }
}

async fn read_chunk(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut chunk = vec![0; CHUNK_BYTES];
    let length = from.read(&mut chunk).await?;
    if length == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }

    chunk.truncate(length);
    Ok(chunk)
}

/// Reads one PostgreSQL message, including its header.
async fn read_frame(from: &mut (impl AsyncRead + Unpin), type_bytes: usize) -> io::Result<Vec<u8>> {
    let header_bytes = type_bytes + LENGTH_BYTES;
    let mut frame = vec![0; header_bytes];
    from.read_exact(&mut frame).await?;

    let length = frame[type_bytes..]
        .iter()
        .fold(0, |length, byte| length << 8 | usize::from(*byte));
    frame.resize(type_bytes + length, 0);
    from.read_exact(&mut frame[header_bytes..]).await?;
    Ok(frame)
}

/// Returns the SQL that `frame` executes, if any. Records prepared statements, because clients send
/// the SQL once and then refer to it by name.
fn executed_sql(frame: &[u8], statements: &mut Statements) -> Option<String> {
    let mut fields = strings(frame);
    match frame[0] {
        PARSE => {
            statements.insert(fields.next()?, fields.next()?);
            None
        }
        BIND => statements.get(&fields.nth(1)?).cloned(),
        QUERY => fields.next(),
        _ => None,
    }
}

fn controls_transaction(sql: &str) -> bool {
    let sql = sql.trim_start().to_uppercase();
    TRANSACTION_CONTROL.iter().any(|word| sql.starts_with(word))
}

/// Replaces a simple query with another. Replaces a `Bind` with a `Parse`, after whose failure the
/// server skips the rest of the extended query.
fn invalid_statement(frame_type: u8) -> Vec<u8> {
    let (frame_type, body) = match frame_type {
        QUERY => (QUERY, format!("{INVALID_SQL}\0")),
        _ => (PARSE, format!("invalid\0{INVALID_SQL}\0\0\0")),
    };
    let length = (LENGTH_BYTES + body.len()) as u32;
    [&[frame_type][..], &length.to_be_bytes(), body.as_bytes()].concat()
}

/// Returns `ERROR` and the SQLSTATE, unless the error ends the connection. The first letter of a
/// field is its type: `V` for the severity, and `C` for the code.
fn statement_error(frame: &[u8]) -> Option<String> {
    strings(frame).find(|field| field == "VERROR")?;
    strings(frame).find_map(|field| Some(format!("ERROR {}", field.strip_prefix('C')?)))
}

/// Splits the body of a PostgreSQL message into null-terminated strings.
fn strings(frame: &[u8]) -> impl Iterator<Item = String> {
    frame[HEADER_BYTES..]
        .split(|byte| *byte == 0)
        .map(|field| String::from_utf8_lossy(field).into_owned())
}
