//! Reads the journals and histories of a run, which hold one JSON value per line.
//!
//! One rule applies to all of them. A damaged line voids the trial that it belongs to, and no other. The
//! run still fails for a violation in another trial, and is otherwise inconclusive. Only a damaged header
//! is an error, because nothing can be checked without it.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Split};
use std::path::Path;

use serde::de::DeserializeOwned;

pub struct JsonLines(Split<BufReader<File>>);

/// A line that cannot be read or parsed.
pub struct Damaged;

impl JsonLines {
    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Self(BufReader::new(File::open(path)?).split(b'\n')))
    }

    pub fn header<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let line = self.0.next().ok_or(io::ErrorKind::UnexpectedEof)??;
        Ok(serde_json::from_slice(&line)?)
    }

    /// Returns the remaining lines that are not blank. They end after a read error, which could repeat for ever.
    pub fn values<T: DeserializeOwned>(self) -> impl Iterator<Item = Result<T, Damaged>> {
        let lines = self.0.scan(false, |has_failed, line| {
            (!std::mem::replace(has_failed, line.is_err())).then_some(line.ok())
        });
        lines
            .filter(|line| line.as_ref().is_none_or(|it| !it.trim_ascii().is_empty()))
            .map(|line| {
                line.and_then(|it| serde_json::from_slice(&it).ok())
                    .ok_or(Damaged)
            })
    }
}
