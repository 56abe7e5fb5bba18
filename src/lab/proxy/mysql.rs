//! Follows the protocol of MariaDB and MySQL, to find the SQL and the result of each statement.
//!
//! Results are worded like PostgreSQL's command tags, such as `UPDATE 1`. A session follows one
//! command at a time, so a pipelined one must wait as [`Session::turn`] says. A query with several statements has the result
//! of its last `UPDATE`, unless it fails although that has matched a row. Without an `UPDATE`, it has the
//! result of its `COMMIT`, or else of its last statement.

use std::collections::HashMap;
use std::io;

use tokio::io::{AsyncRead, AsyncReadExt};

/// A packet starts with a length of three bytes and a sequence number, which is 0 for a command.
pub(super) const HEADER_BYTES: usize = 4;

// The first byte of a command.
const USE_DATABASE: u8 = 0x02;
const QUERY: u8 = 0x03;
const PREPARE: u8 = 0x16;
pub(super) const EXECUTE: u8 = 0x17;
pub(super) const CLOSE: u8 = 0x19;
const PING: u8 = 0x0e;
const RESET_STATEMENT: u8 = 0x1a;
const FETCH: u8 = 0x1c;
const RESET_CONNECTION: u8 = 0x1f;

/// MariaDB's id for the statement that was prepared last, which a client can execute without waiting.
pub(super) const LAST_PREPARED: u32 = u32::MAX;

// The first byte of a response.
pub(super) const OK: u8 = 0x00;
pub(super) const END: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// The status flag of a result that is not the last of its query.
const MORE_RESULTS: u8 = 0x08;
const NO_ROW_UPDATED: &str = "UPDATE 0";

/// The start of a query from a client that supports query attributes, and sends none.
const NO_ATTRIBUTES: &[u8] = &[0, 1];
/// The statements with which drivers and pools set up or inspect a session.
const HOUSEKEEPING: [&str; 3] = ["SET ", "SHOW ", "SELECT @@"];

/// The distance in a greeting from the end of the version to the byte with the flag `CLIENT_SSL`.
const TLS_FLAG_OFFSET: usize = 15;
const TLS_FLAG: u8 = 0x08;
/// The flag `CLIENT_COMPRESS`, which is in the byte before that.
const COMPRESSION_FLAG: u8 = 0x20;
/// The same distance to MariaDB's own flags, which allow pipelining and results without columns.
const MARIADB_FLAGS_OFFSET: usize = 28;
/// The flag `CLIENT_DEPRECATE_EOF`, in the fourth byte of the client's handshake.
const DEPRECATE_EOF_FLAG: u8 = 0x01;

/// The state of one connection.
#[derive(Default)]
pub(super) struct Session {
    /// The SQL of the prepared statements, by id.
    statements: HashMap<u32, String>,
    /// The SQL of the latest command.
    sql: String,
    /// The number of that command's statements that have completed, and the result that stands for
    /// all of them.
    completed: usize,
    main_result: Option<String>,
    expects: Expects,
    /// Whether an `END` packet separates the columns of a result from its rows.
    ends_columns: bool,
}

/// The next packet from the server.
#[derive(Clone, Copy, Default)]
pub(super) enum Expects {
    #[default]
    Greeting,
    /// The client's handshake comes first.
    Authentication,
    /// The packet does not belong to a statement's result.
    Anything,
    /// The single packet that answers a command without SQL.
    Status,
    StatementId,
    /// The parameters and columns of a prepared statement.
    Definitions {
        left: u64,
    },
    Result,
    Columns {
        left: u64,
    },
    ColumnsEnd,
    Rows {
        count: u64,
    },
}

/// When a session can follow a client's packet.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Turn {
    Now,
    /// The server has yet to respond to the previous command.
    AfterResponse,
    /// A response has begun. Its end may never come, as when it opens a cursor.
    AfterRest,
}

/// Reads one packet, including its header.
pub(super) async fn read_packet(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut packet = vec![0; HEADER_BYTES];
    from.read_exact(&mut packet).await?;
    packet.resize(HEADER_BYTES + little_endian(&packet[..3]) as usize, 0);
    from.read_exact(&mut packet[HEADER_BYTES..]).await?;
    Ok(packet)
}

impl Session {
    pub(super) fn expects(&self) -> Expects {
        self.expects
    }

    pub(super) fn turn(&self, packet: &[u8]) -> Turn {
        if !matches!(packet, [_, _, _, 0, command, ..] if *command != FETCH) {
            return Turn::Now;
        }
        match self.expects {
            Expects::Greeting | Expects::Authentication | Expects::Anything => Turn::Now,
            Expects::Status | Expects::StatementId | Expects::Result => Turn::AfterResponse,
            Expects::Definitions { .. }
            | Expects::Columns { .. }
            | Expects::ColumnsEnd
            | Expects::Rows { .. } => Turn::AfterRest,
        }
    }

    /// Returns the SQL that a client's packet executes, if any.
    pub(super) fn request(&mut self, packet: &[u8]) -> Option<String> {
        if let (Expects::Authentication, [_, _, _, 1, _, _, _, flags, ..]) = (self.expects, packet)
        {
            self.ends_columns = flags & DEPRECATE_EOF_FLAG == 0;
        }
        let [_, _, _, 0, command, body @ ..] = packet else {
            return None;
        };
        match *command {
            QUERY => {
                let sql = body.strip_prefix(NO_ATTRIBUTES).unwrap_or(body);
                self.sql = without_settings(&String::from_utf8_lossy(sql)).to_string();
            }
            EXECUTE => self.sql = self.statements.get(&statement_id(body)?)?.clone(),
            PREPARE => {
                self.sql = without_settings(&String::from_utf8_lossy(body)).to_string();
                self.statements.insert(LAST_PREPARED, self.sql.clone());
                self.expects = Expects::StatementId;
                return None;
            }
            CLOSE => {
                self.statements.remove(&statement_id(body)?);
                return None;
            }
            PING | USE_DATABASE | RESET_STATEMENT | RESET_CONNECTION
                if matches!(self.expects, Expects::Anything) =>
            {
                self.expects = Expects::Status;
                return None;
            }
            _ => return None,
        }
        self.completed = 0;
        self.main_result = None;
        self.expects = Expects::Result;
        Some(self.sql.clone())
    }

    /// Returns the statement's result if a server's packet completes it.
    pub(super) fn response(&mut self, packet: &mut [u8]) -> Option<String> {
        let payload = &mut packet[HEADER_BYTES..];
        let first = *payload.first()?;
        let expected = std::mem::replace(&mut self.expects, Expects::Anything);
        match (expected, first) {
            (Expects::Greeting, _) => {
                decline_extensions(payload);
                self.expects = Expects::Authentication;
            }
            (Expects::StatementId, OK) => {
                let id = statement_id(&payload[1..])?;
                self.statements.insert(id, self.sql.clone());
                let counts = [payload.get(5..7)?, payload.get(7..9)?].map(little_endian);
                let packets = counts.map(|count| count + u64::from(count > 0 && self.ends_columns));
                self.expect_definitions(packets.iter().sum());
            }
            (Expects::Definitions { left }, _) => self.expect_definitions(left - 1),
            (
                Expects::Anything
                | Expects::Status
                | Expects::Authentication
                | Expects::StatementId,
                _,
            ) => {}
            (_, ERROR) => {
                let error = format!("ERROR {}", little_endian(payload.get(1..3)?));
                let rejected = self.main_result.take().filter(|tag| tag == NO_ROW_UPDATED);
                return Some(rejected.unwrap_or(error));
            }
            (Expects::Result, OK) => {
                let (rows, _) = length_encoded(&payload[1..])?;
                return self.complete(rows, payload);
            }
            (Expects::Result, _) => {
                let (left, _) = length_encoded(payload)?;
                self.expects = Expects::Columns { left };
            }
            (Expects::Columns { left: ..=1 }, _) if self.ends_columns => {
                self.expects = Expects::ColumnsEnd;
            }
            (Expects::Columns { left: ..=1 } | Expects::ColumnsEnd, _) => {
                self.expects = Expects::Rows { count: 0 };
            }
            (Expects::Columns { left }, _) => self.expects = Expects::Columns { left: left - 1 },
            (Expects::Rows { count }, END) => return self.complete(count, payload),
            (Expects::Rows { count }, _) => self.expects = Expects::Rows { count: count + 1 },
        }
        None
    }

    fn expect_definitions(&mut self, left: u64) {
        if left > 0 {
            self.expects = Expects::Definitions { left };
        }
    }

    /// Ends a statement that has returned or matched `rows`, given its last packet. Returns the
    /// query's result unless more statements follow.
    fn complete(&mut self, rows: u64, payload: &[u8]) -> Option<String> {
        let statement = self.sql.split(';').nth(self.completed).unwrap_or_default();
        let verb = without_comments(statement).split_whitespace().next();
        let verb = verb.unwrap_or_default().to_uppercase();
        let tag = match verb.as_str() {
            verb @ ("SELECT" | "INSERT" | "UPDATE" | "DELETE") => format!("{verb} {rows}"),
            verb => verb.to_string(),
        };
        if verb == "UPDATE" || (verb == "COMMIT" && self.main_result.is_none()) {
            self.main_result = Some(tag.clone());
        }

        if !has_more_results(payload) {
            return Some(self.main_result.take().unwrap_or(tag));
        }
        self.completed += 1;
        self.expects = Expects::Result;
        None
    }
}

/// Reads the status of an `OK` or `END` packet, which follows the affected rows and the insert id.
fn has_more_results(payload: &[u8]) -> bool {
    let status = length_encoded(&payload[1..])
        .and_then(|(_, rest)| length_encoded(rest))
        .and_then(|(_, rest)| rest.first());
    status.is_some_and(|status| status & MORE_RESULTS != 0)
}

/// Returns `sql` for display, or `None` if it is housekeeping.
pub(super) fn describe(sql: &str) -> Option<String> {
    let words: Vec<&str> = without_comments(sql).split_whitespace().collect();
    let sql = words.join(" ");
    let upper = sql.to_uppercase();
    // `SET @result = GET_LOCK(…)` sets no option.
    let is_housekeeping =
        HOUSEKEEPING.iter().any(|start| upper.starts_with(start)) && !upper.contains("_LOCK(");
    (!sql.is_empty() && !is_housekeeping).then_some(sql)
}

/// Returns a command that fails, and leaves the session and its transaction as they were.
pub(super) fn invalid_command() -> Vec<u8> {
    let name = b"error_injected_by_flashlock";
    [&[name.len() as u8 + 1, 0, 0, 0, USE_DATABASE][..], name].concat()
}

/// Skips the comments at the start of `sql`.
fn without_comments(sql: &str) -> &str {
    let mut sql = sql.trim_start();
    while let Some((_, rest)) = sql.split_once("*/").filter(|_| sql.starts_with("/*")) {
        sql = rest.trim_start();
    }
    sql
}

/// Returns the statement that MariaDB's `SET STATEMENT … FOR` wraps, or else `sql`.
fn without_settings(sql: &str) -> &str {
    let mut rest = without_comments(sql);
    let mut words = std::iter::from_fn(|| {
        let (word, after) = rest.split_once(char::is_whitespace)?;
        rest = after.trim_start();
        Some(word)
    });
    let is_wrapped = ["SET", "STATEMENT"].iter().all(|start| {
        words
            .next()
            .is_some_and(|it| it.eq_ignore_ascii_case(start))
    }) && words.any(|it| it.eq_ignore_ascii_case("FOR"));
    if is_wrapped { rest } else { sql }
}

/// Clears the capability flags of the extensions that would hide the traffic, such as TLS.
fn decline_extensions(greeting: &mut [u8]) {
    let Some(version_end) = greeting.iter().position(|byte| *byte == 0) else {
        return;
    };
    for (offset, flags) in [
        (TLS_FLAG_OFFSET, TLS_FLAG),
        (TLS_FLAG_OFFSET - 1, COMPRESSION_FLAG),
        (MARIADB_FLAGS_OFFSET, u8::MAX),
    ] {
        if let Some(byte) = greeting.get_mut(version_end + offset) {
            *byte &= !flags;
        }
    }
}

pub(super) fn statement_id(bytes: &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.first_chunk()?))
}

/// Reads an integer whose first byte is either its value or announces its length, and returns it
/// with the bytes that follow.
pub(super) fn length_encoded(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (first, rest) = bytes.split_first()?;
    let length = match *first {
        0xfc => 2,
        0xfd => 3,
        0xfe => 8,
        value => return Some((value.into(), rest)),
    };
    let (value, rest) = rest.split_at_checked(length)?;
    Some((little_endian(value), rest))
}

pub(super) fn little_endian(bytes: &[u8]) -> u64 {
    let from_high_to_low = bytes.iter().rev();
    from_high_to_low.fold(0, |value, byte| value << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet(sequence: u8, payload: &[u8]) -> Vec<u8> {
        [&[payload.len() as u8, 0, 0, sequence], payload].concat()
    }

    fn result_of(session: &mut Session, responses: &[&[u8]]) -> Vec<String> {
        let results = responses.iter();
        results
            .filter_map(|payload| session.response(&mut packet(1, payload)))
            .collect()
    }

    #[test]
    fn a_prepared_statement_is_matched_when_it_is_executed() {
        let sql = "/* write_stock */ UPDATE t SET a = ?";
        let mut session = Session::default();
        let prepare = [&[PREPARE], sql.as_bytes()].concat();
        assert_eq!(session.request(&packet(0, &prepare)), None);
        assert!(result_of(&mut session, &[&[OK, 7, 0, 0, 0], b"\x03def"]).is_empty());

        for (response, result) in [
            (&[OK, 0, 0][..], "UPDATE 0"),
            (&[OK, 0xfc, 0x2c, 1], "UPDATE 300"),
            (&[ERROR, 0xb5, 4], "ERROR 1205"),
        ] {
            let executed = session.request(&packet(0, &[EXECUTE, 7, 0, 0, 0]));
            assert_eq!(executed.as_deref(), Some(sql));
            assert_eq!(result_of(&mut session, &[response]), [result]);
        }
    }

    #[test]
    fn a_pipelined_execution_waits_for_the_whole_response_to_its_preparation() {
        let mut session = Session::default();
        session.request(&packet(0, b"\x16UPDATE t SET a = ?"));
        let execute = packet(0, &[EXECUTE, 0xff, 0xff, 0xff, 0xff]);
        assert_eq!(session.turn(&execute), Turn::AfterResponse);
        result_of(&mut session, &[&[OK, 7, 0, 0, 0, 0, 0, 1, 0]]);
        assert_eq!(session.turn(&execute), Turn::AfterRest);
        result_of(&mut session, &[b"\x03def"]);
        assert_eq!(session.turn(&execute), Turn::Now);

        assert_eq!(session.request(&execute).unwrap(), "UPDATE t SET a = ?");
        assert_eq!(result_of(&mut session, &[&[OK, 1, 0]]), ["UPDATE 1"]);
    }

    #[test]
    fn the_settings_of_one_statement_do_not_hide_it() {
        let wrapped = "/* a */ set statement a=1, b=2\nFOR SELECT a FROM t FOR UPDATE";
        assert_eq!(without_settings(wrapped), "SELECT a FROM t FOR UPDATE");
        let plain = "SET @a = (SELECT a FROM t FOR UPDATE)";
        assert_eq!(without_settings(plain), plain);
    }

    #[test]
    fn a_result_set_ends_after_its_rows() {
        let mut session = Session::default();
        session.request(&packet(0, b"\x03SELECT a, b FROM t"));
        let responses: [&[u8]; 5] = [&[2], b"\x03def", b"\x03def", &[OK, 1], &[END, 0, 0]];
        assert_eq!(result_of(&mut session, &responses), ["SELECT 1"]);
    }

    #[test]
    fn an_older_client_receives_an_end_packet_before_the_rows() {
        let mut session = Session::default();
        session.response(&mut packet(0, b"\x0a8.4.0\0"));
        session.request(&packet(1, &[0x0d, 0xa2, 0x3a, 0]));
        session.request(&packet(0, b"\x03select a from t"));
        let end: &[u8] = &[END, 0, 0, 2, 0];
        let responses: [&[u8]; 5] = [&[1], b"\x03def", end, b"\x011", end];
        assert_eq!(result_of(&mut session, &responses), ["SELECT 1"]);
    }

    #[test]
    fn several_statements_have_one_result() {
        let more = |rows| [OK, rows, 0, MORE_RESULTS, 0];
        let error: &[u8] = &[ERROR, 0x9a, 6];
        for (updated, last, result) in [
            (1, &[OK, 0, 0, 0, 0][..], "UPDATE 1"),
            (0, error, "UPDATE 0"),
            (1, error, "ERROR 1690"),
        ] {
            let mut session = Session::default();
            session.request(&packet(0, b"\x03BEGIN; /* a */ UPDATE t; COMMIT"));
            let responses: [&[u8]; 3] = [&more(0), &more(updated), last];
            assert_eq!(result_of(&mut session, &responses), [result]);
        }

        let mut session = Session::default();
        session.request(&packet(0, b"\x03COMMIT; SET autocommit = 1"));
        let responses: [&[u8]; 2] = [&more(0), &[OK, 0, 0, 0, 0]];
        assert_eq!(result_of(&mut session, &responses), ["COMMIT"]);
    }

    #[test]
    fn the_statements_of_a_driver_are_not_commands() {
        let mut session = Session::default();
        let mut command = |payload: &[u8]| describe(&session.request(&packet(0, payload))?);
        assert_eq!(command(b"\x03\0\x01SET autocommit=0"), None);
        assert_eq!(command(b"\x03/* driver */SELECT  @@session.x"), None);
        assert_eq!(command(b"\x03\0\x01commit").unwrap(), "commit");
        assert!(command(b"\x03SET @a = GET_LOCK('a', 1)").is_some());
    }

    #[test]
    fn the_greeting_offers_neither_tls_nor_compression() {
        let payload = [&b"\x0a8.4.0\0"[..], &[1; 12], &[0, 0xff, 0xff]].concat();
        let mut greeting = packet(0, &payload);
        Session::default().response(&mut greeting);
        assert_eq!(greeting.last_chunk(), Some(&[0xdf, 0xf7]));
    }
}
