//! Reads the files of a run directory. Every error names its file.

use std::io;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;

use crate::harness::bench::journal::{self, Event};
use crate::harness::bench::plan::Trial;
use crate::harness::bench::seen::Seen;

/// The content of one journal file.
pub(crate) struct StoredJournal {
    pub path: PathBuf,
    pub trial: Trial,
    pub events: Vec<Event>,
}

impl StoredJournal {
    /// Reads all journals in the directory `path`, or the single journal that `path` names.
    pub(crate) fn read_all(path: &Path) -> io::Result<Vec<Self>> {
        let paths = journal::files(path).map_err(|error| file_error(path, error))?;
        let journals = std::iter::zip(paths, journal::read(path)?);
        Ok(journals
            .map(|(path, (trial, events))| Self {
                path,
                trial,
                events,
            })
            .collect())
    }

    pub(crate) fn history(&self) -> Seen<'_> {
        Seen::new(&self.trial, &self.events)
    }
}

pub(super) fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    let bytes = std::fs::read(path).map_err(|error| file_error(path, error))?;
    serde_json::from_slice(&bytes).map_err(|error| file_error(path, error.into()))
}

/// Prefixes the message of `error` with the path that it concerns.
pub(crate) fn file_error(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
