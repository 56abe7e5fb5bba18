//! Decodes the parameters of SQL statements, and the first row of their results, for display.

mod mysql;
mod postgres;

use crate::proxy::protocol::{Parser, Protocol};

const NULL: &str = "NULL";
/// Stands for a value in a binary format that is not decoded, such as a timestamp.
const UNKNOWN: &str = "…";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// Empty if the server has not sent it with this result.
    pub name: String,
    pub value: String,
}

/// Follows one connection. A message that cannot be decoded yields no values.
#[derive(Default)]
pub(super) struct Values {
    mysql: mysql::Decoder,
    postgres: postgres::Decoder,
    row: Option<Vec<Column>>,
}

impl Values {
    /// Returns the parameters that a client's message binds.
    pub(super) fn request(&mut self, protocol: Protocol, message: &[u8]) -> Vec<String> {
        let parameters = match protocol {
            Protocol::Postgres => postgres::parameters(message),
            Protocol::Mysql => self.mysql.parameters(message),
            Protocol::Redis | Protocol::ZooKeeper | Protocol::Opaque => None,
        };
        parameters.unwrap_or_default()
    }

    /// Follows a server's message, which `parser` has not seen yet.
    pub(super) fn response(&mut self, parser: &Parser, message: &[u8]) {
        if self.row.is_none() {
            self.row = match parser {
                Parser::Postgres(_) => self.postgres.row(message),
                Parser::Mysql(session) => self.mysql.row(session.expects(), message),
                Parser::Opaque => None,
            };
        }
    }

    /// Returns the first row since the previous call.
    pub(super) fn take_row(&mut self) -> Vec<Column> {
        self.row.take().unwrap_or_default()
    }
}

/// Returns `bytes` as text if they are printable.
fn printable(bytes: &[u8]) -> Option<String> {
    let text = str::from_utf8(bytes).ok()?;
    (!text.contains(char::is_control)).then(|| text.to_string())
}

/// Reads the lowest `bytes` bytes of `bits` in two's complement.
fn signed(bits: u64, bytes: usize) -> i64 {
    let unused = 64 - 8 * bytes;
    ((bits << unused) as i64) >> unused
}
