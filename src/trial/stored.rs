//! Finds and reads the journals of a run directory.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use flashlock_platform::files::file_error;

use crate::definition::Trial;
use crate::history::History;
use crate::journal::{self, Event};

/// The content of one journal file.
pub struct StoredJournal {
    pub path: PathBuf,
    pub trial: Trial,
    pub events: Vec<Event>,
}

impl StoredJournal {
    /// Lists the journals in the directory `path`, or the single journal that `path` names, by the
    /// name of their trial. Those without a readable event come last, because the first describes them all.
    pub fn list(path: &Path) -> io::Result<BTreeMap<String, Vec<PathBuf>>> {
        let mut journals = Vec::new();
        for file in journal::files(path).map_err(|error| file_error(path, error))? {
            let (trial, mut events) = journal::open(&file)?;
            let is_unreadable = events.next().is_none();
            journals.push((is_unreadable, file.clone(), trial.name()));
        }
        journals.sort();

        let mut by_name: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (_, file, name) in journals {
            by_name.entry(name).or_default().push(file);
        }
        Ok(by_name)
    }

    pub fn read(path: &Path) -> io::Result<Self> {
        let (trial, events) = journal::open(path)?;
        Ok(Self {
            path: path.to_path_buf(),
            trial,
            events: events.collect(),
        })
    }

    pub fn history(&self) -> History<'_> {
        History::new(&self.trial, &self.events)
    }
}
