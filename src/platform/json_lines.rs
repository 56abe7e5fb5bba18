//! Reads the journals and histories of a run, which hold one JSON value per line.
//!
//! One rule applies to all of them. A damaged line voids the trial that it belongs to, and no other. The
//! run still fails for a violation in another trial, and is otherwise inconclusive. Only a damaged header
//! is an error, because nothing can be checked without it.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use serde::de::DeserializeOwned;

use crate::files::open_regular;

/// A longer line is damaged, and is never held in memory whole.
const LINE_BYTES_MAX: u64 = 64 << 20;

pub struct JsonLines {
    reader: BufReader<File>,
    position: Position,
}

enum Position {
    LineStart,
    /// The rest of an overlong line is skipped only if the caller reads on.
    InOverlongLine,
    /// A read has failed, which could repeat for ever.
    Failed,
}

/// A line that cannot be read or parsed.
pub struct Damaged;

impl JsonLines {
    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Self {
            reader: BufReader::new(open_regular(path)?),
            position: Position::LineStart,
        })
    }

    pub fn header<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let line = self.next_line()?.ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(serde_json::from_slice(&line)?)
    }

    /// Returns the remaining lines that are not blank. They end after a read error.
    pub fn values<T: DeserializeOwned>(mut self) -> impl Iterator<Item = Result<T, Damaged>> {
        std::iter::from_fn(move || self.next_line().transpose())
            .filter(|line| !line.as_ref().is_ok_and(|it| it.trim_ascii().is_empty()))
            .map(|line| {
                let value = line.ok().and_then(|it| serde_json::from_slice(&it).ok());
                value.ok_or(Damaged)
            })
    }

    fn next_line(&mut self) -> io::Result<Option<Vec<u8>>> {
        // An early return leaves the position at `Failed`.
        match std::mem::replace(&mut self.position, Position::Failed) {
            Position::LineStart => {}
            Position::InOverlongLine => {
                self.reader.skip_until(b'\n')?;
            }
            Position::Failed => return Ok(None),
        }

        let mut line = Vec::new();
        let mut bounded = self.reader.by_ref().take(LINE_BYTES_MAX);
        bounded.read_until(b'\n', &mut line)?;
        if bounded.limit() == 0 && !line.ends_with(b"\n") {
            self.position = Position::InOverlongLine;
            let message = format!("a line is longer than {} MiB", LINE_BYTES_MAX >> 20);
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        self.position = Position::LineStart;
        Ok(Some(line).filter(|line| !line.is_empty()))
    }
}
