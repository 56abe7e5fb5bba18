//! Records the books after each request of a walk, once they have settled.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Run;
use crate::buyer::Buyer;
use crate::history::{Answer, Entry, Progress};
use crate::invariant::{self, Symptom};
use crate::traffic::wait_until;
use crate::trial::{Experiment, Move};

const POLL_INTERVAL: Duration = Duration::from_millis(40);
const QUIET_WAIT_MAX: Duration = Duration::from_secs(5);
/// A shop without a consumer has finished its work when it responds. If not, its books are read again.
const SHORT_SILENCE: Duration = Duration::from_millis(4);

/// Describes the last request of `buyer`.
pub(super) fn entry(
    index: usize,
    taken: &Move,
    buyer: &Buyer,
    progress: Progress,
) -> Result<Entry, String> {
    Ok(Entry {
        index,
        taken: taken.clone(),
        flow: buyer.flow(),
        request: buyer.request.clone(),
        status: buyer.status(),
        answer: buyer.last_answer(),
        excerpt: buyer.excerpt.clone(),
        is_sold_out: buyer.is_told_sold_out(),
        progress,
        steps_done: buyer.position,
        change: buyer.change()?,
        books: Vec::new(),
        settled_ms: 0,
    })
}

impl Run<'_> {
    /// The timeline of a walk shows its last entry.
    pub(super) fn begin_entry(&self) {
        if self.observation.borrow().trial.experiment == Experiment::Walk {
            self.testbed.traffic.take_events();
            self.recording_since.set(Some(Instant::now()));
        }
    }

    /// Adds `entry`, and reads the books until they add up. If they do not, the script ends.
    pub(super) async fn enter(&self, entry: Entry) -> Result<Option<Symptom>, String> {
        if entry.answer == Answer::TimedOut {
            return Err(format!("{} timed out", entry.request));
        }
        self.wait_for_effects().await?;
        let has_crashed = entry.answer == Answer::Failed && self.restart_exited().await?;
        self.end_timeline();
        self.observation.borrow_mut().entries.push(entry);

        let started = Instant::now();
        loop {
            let waited = started.elapsed();
            let symptom = self.read_books(waited).await?;
            let is_final = match symptom {
                // Only another buyer can show that a stranded unit has returned.
                None | Some(Symptom::Stranded) => true,
                Some(Symptom::Oversold | Symptom::DuplicateOrder) if !self.behavior.is_queued => {
                    waited >= POLL_INTERVAL
                }
                Some(_) => waited >= self.pace.patience,
            };
            if is_final {
                self.has_ended.set(symptom.is_some() || has_crashed);
                return Ok(symptom);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn wait_for_effects(&self) -> Result<(), String> {
        let testbed = self.testbed;
        let is_immediate = !self.behavior.has_consumer && !self.behavior.is_queued;
        let silence = if is_immediate {
            SHORT_SILENCE
        } else {
            testbed.silence.get()
        };
        let started = Instant::now();
        let is_quiet = wait_until(QUIET_WAIT_MAX, || {
            testbed.traffic.is_quiet(silence, started)
        })
        .await;
        is_quiet
            .then_some(())
            .ok_or_else(|| "the shop did not become quiet".to_string())
    }

    async fn read_books(&self, waited: Duration) -> Result<Option<Symptom>, String> {
        let books = self.testbed.books_of_all_products().await?;
        let broken = self.testbed.broken_invariants().await?;
        let mut observation = self.observation.borrow_mut();
        if let Some(entry) = observation.entries.last_mut() {
            entry.books = books;
            entry.settled_ms = waited.as_millis() as u64;
        }
        observation.broken = broken;
        drop(observation);
        Ok(self.symptom_of_walk())
    }

    pub(super) fn symptom_of_walk(&self) -> Option<Symptom> {
        let observation = self.observation.borrow();
        invariant::of_walk(self.header, &observation)
            .or((!observation.broken.is_empty()).then_some(Symptom::BrokenInvariant))
    }

    pub(super) fn close_walk(&self) {
        let mut observation = self.observation.borrow_mut();
        let last = observation.entries.last().and_then(|it| it.books.first());
        observation.final_books = Some(last.copied().unwrap_or_default());
        observation.books = observation.final_books;
    }
}
