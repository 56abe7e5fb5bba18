//! Stores a history as one JSON value per line, so that an interrupted run keeps its finished trials.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use flashlock_platform::files::file_error;
use flashlock_platform::json_lines::{Damaged, JsonLines};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{FORMAT, Header, History, Observation};

/// The extension differs from that of journals, which have another format.
const FILE: &str = "history.ndjson";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Header(Box<Header>),
    Trial(Box<Observation>),
    Spoiled(Box<Observation>),
    Background(Vec<String>),
    End,
}

/// Appends to the history of a run.
pub(crate) struct Writer {
    file: File,
    pub history: History,
}

impl History {
    /// Returns `None` if `dir` is not the directory of an audit. Damaged lines are counted and skipped.
    pub(crate) fn read(dir: &Path) -> io::Result<Option<Self>> {
        let path = dir.join(FILE);
        if !path.is_file() {
            return Ok(None);
        }
        let invalid = |problem: &str| file_error(&path, io::Error::other(problem));
        let mut lines = JsonLines::open(&path).map_err(|error| file_error(&path, error))?;
        // A later format may have a header that this version cannot parse.
        let first: Value = lines.header().unwrap_or_default();
        if first["header"]["format"].as_u64() > Some(FORMAT.into()) {
            return Err(invalid("a later version of flashlock has written it"));
        }
        let Ok(Line::Header(header)) = serde_json::from_value(first) else {
            return Err(invalid("the first line is damaged"));
        };

        let mut history = Self::new(*header);
        for line in lines.values() {
            match line {
                Ok(Line::Trial(observation)) => history.observations.push(*observation),
                Ok(Line::Spoiled(observation)) => history.spoiled.push(*observation),
                Ok(Line::Background(commands)) => history.background = commands,
                Ok(Line::End) => history.is_finished = true,
                Ok(Line::Header(_)) | Err(Damaged) => history.damaged_lines += 1,
            }
        }
        Ok(Some(history))
    }
}

impl Writer {
    pub(crate) fn create(dir: &Path, header: Header) -> io::Result<Self> {
        let path = dir.join(FILE);
        let mut writer = Self {
            file: File::create_new(&path).map_err(|error| file_error(&path, error))?,
            history: History::new(header.clone()),
        };
        writer.write(&Line::Header(Box::new(header)))?;
        Ok(writer)
    }

    pub(crate) fn add(&mut self, observation: Observation) -> io::Result<()> {
        self.write(&Line::Trial(Box::new(observation.clone())))?;
        self.history.observations.push(observation);
        Ok(())
    }

    /// Stores a run without its timeline, which no report shows.
    pub(crate) fn add_spoiled(&mut self, mut observation: Observation) -> io::Result<()> {
        observation.events.clear();
        observation.repetition = None;
        self.write(&Line::Spoiled(Box::new(observation)))
    }

    pub(crate) fn finish(mut self, background: Vec<String>) -> io::Result<()> {
        if !background.is_empty() {
            self.write(&Line::Background(background))?;
        }
        self.write(&Line::End)
    }

    fn write(&mut self, line: &Line) -> io::Result<()> {
        let mut bytes = serde_json::to_vec(line)?;
        bytes.push(b'\n');
        self.file.write_all(&bytes)
    }
}
