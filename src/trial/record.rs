//! A trial in progress: its parameters, its activity, and a journal that is not written yet.

use std::io;
use std::path::Path;
use std::time::Instant;

use uuid::Uuid;

use crate::definition::Trial;
use crate::history::History;
use crate::journal::{Event, Journal, Suspension};
use crate::services::{Sale, marked_id};

pub struct Record {
    pub trial: Trial,
    pub activity: Uuid,
    pub journal: Journal,
    pub started: Instant,
}

impl Record {
    /// Chooses the id of the trial's activity, without creating it.
    pub fn new(trial: Trial) -> Self {
        Self {
            activity: marked_id(&trial.subject),
            trial,
            journal: Journal::default(),
            started: Instant::now(),
        }
    }

    pub fn sale(&self) -> Sale<'_> {
        Sale {
            activity: self.activity,
            journal: &self.journal,
        }
    }

    /// Computes a metric from the events so far, unless the trial is void.
    pub fn measure(&self, metric: fn(&History) -> Option<f64>) -> Option<f64> {
        let events = self.journal.events();
        let history = History::new(&self.trial, &events);
        metric(&history).filter(|_| !history.is_void())
    }

    pub(crate) fn was_suspended(&self) -> bool {
        let events = self.journal.events();
        let history = History::new(&self.trial, &events);
        history.suspension(Suspension::Void).is_some()
    }

    /// Counts the successful payments.
    pub fn payments(&self) -> usize {
        self.journal
            .events()
            .iter()
            .filter_map(|Event(_, _, kind)| kind.try_as_change_ref())
            .filter(|change| change.is_payment() && change.is_done)
            .count()
    }

    /// Writes the journal to `file`.
    pub fn write(&self, file: &Path) -> io::Result<()> {
        self.journal.write(file, &self.trial)
    }
}
