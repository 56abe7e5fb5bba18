//! Runs single trials, and completes their journals with the final state.

use std::path::Path;

use futures::future::join_all;
use uuid::Uuid;

use super::deployment::Deployment;
use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::final_state;
use crate::harness::bench::history::History;
use crate::harness::bench::journal::{Event, Journal};
use crate::harness::bench::plan::Trial;
use crate::harness::bench::services::{Sale, Services};
use crate::harness::lab::LabError;

/// A trial with its activity, and a journal that is not written yet.
pub(super) struct Record {
    pub(super) trial: Trial,
    pub(super) activity: Uuid,
    pub(super) journal: Journal,
}

impl Record {
    pub(super) fn new(activity: Uuid, trial: Trial) -> Self {
        Self {
            trial,
            activity,
            journal: Journal::default(),
        }
    }

    pub(super) fn sale(&self) -> Sale<'_> {
        Sale {
            activity: self.activity,
            journal: &self.journal,
        }
    }

    /// Computes a metric from the events so far, unless a process died.
    pub(super) fn measure(&self, metric: fn(&History) -> Option<f64>) -> Option<f64> {
        let events = self.journal.events();
        let history = History::new(&self.trial, &events);
        metric(&history).filter(|_| !history.is_void())
    }

    /// Counts the successful payments.
    pub(super) fn payments(&self) -> usize {
        self.journal
            .events()
            .iter()
            .filter_map(|Event(_, _, kind)| kind.try_as_change_ref())
            .filter(|change| change.is_payment() && change.is_done)
            .count()
    }

    /// Writes the journal to `out`, as number `index` of the block `name`.
    pub(super) fn write(&self, out: &Path, name: &str, index: usize) -> std::io::Result<()> {
        self.journal
            .write(&out.join(format!("{name}-{index:02}.jsonl")), &self.trial)
    }
}

impl Deployment {
    /// Runs the workload of [`Buyers`] on a new activity.
    pub(super) async fn sell(&self, trial: Trial) -> Result<Record, LabError> {
        let shop = self.shop.for_trial(&trial);
        let record = Record::new(self.open(&trial).await?, trial);
        Buyers::new(&shop, &record.sale(), &record.trial)
            .sell_out(&self.nodes_of(&record.trial))
            .await;
        self.shop.revive().await?;
        Ok(record)
    }

    /// Stops the services of `shop`, so that nothing changes the final state of `records`.
    pub(super) async fn stop(&self, shop: &Services, records: &[Record]) {
        self.distance.set_round_trip(0.0);

        // A gate can be briefly out of date, and only a running service reconciles it.
        let gated = records.iter().filter(|record| record.trial.has_gate());
        join_all(gated.map(|record| shop.settle(record.activity, usize::MAX))).await;
        shop.stop().await;
    }

    /// Reads the final state after [`Self::stop`], and writes the journals as the block `name`.
    pub(super) async fn write_journals(
        &self,
        records: &[Record],
        out: &Path,
        name: &str,
    ) -> Result<(), LabError> {
        let sales: Vec<_> = records.iter().map(Record::sale).collect();
        final_state::read(&self.database_url, &sales).await?;
        for (index, record) in records.iter().enumerate() {
            if record.trial.has_gate() {
                final_state::read_gate(&self.redis_url, &record.sale()).await?;
            }
            record.write(out, name, index)?;
        }
        Ok(())
    }
}
