//! Stores this process's measurements in the background.
//!
//! A write holds no lock between two requests, so a paused process delays no other. It is repeated
//! until it is known to have committed, and its sequence number keeps it from counting twice.
//!
//! Once a sale is idle, and at shutdown, a last write says that this process has stored everything. A
//! record that lacks that write has lost the counts of a process.

use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use uuid::Uuid;

use crate::app::{App, lock};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::store::{Record, RecordUpdate, ShareId, Store, StoredRecord};
use crate::tally::{Recorder, Tallies, process_time_ms};

/// The most sales that one statement reads or writes.
const BATCH_SIZE: usize = 32;
/// After this many conflicts with other processes, a write waits for the job's next step.
const ATTEMPTS_MAX: u64 = 6;
const BACKOFF_MS: u64 = 10;
/// A sale is idle after this time without a measurement.
const IDLE_TIME: Duration = Duration::from_millis(900);
/// Beyond this many recorders, an id gets one only after its activity has been read.
const UNVERIFIED_MAX: usize = 1_000;

/// The recorders of the sales that are loaded, or that have measurements left to store. Each period has its own.
#[derive(Debug, Default)]
pub(in crate::app) struct Recorders(Mutex<HashMap<(Uuid, Option<i64>), Recorder>>);

#[derive(Debug)]
pub(in crate::app) struct Writer {
    last_id: ShareId,
    /// The shares that may not be stored yet. Each stays unchanged until it is.
    unconfirmed: BTreeMap<Uuid, Share>,
    /// The sales that still need their last write, and when each was last measured.
    active: HashMap<Uuid, Instant>,
}

/// What this process has measured of one sale between two writes.
#[derive(Debug)]
struct Share {
    id: ShareId,
    tallies: Tallies,
    is_last: bool,
}

impl Share {
    /// An empty share only ends this process's part of a record. The id may belong to another sale by now.
    fn is_missing_from(&self, record: &Record) -> bool {
        !record.includes(self.id)
            && (record.has_writer(self.id.process) || !self.tallies.is_empty())
    }
}

impl Recorders {
    pub(in crate::app) fn of(&self, activity: &Activity) -> Recorder {
        let key = (activity.id, Some(activity.period.number));
        lock(&self.0).entry(key).or_default().clone()
    }

    /// Like [`Self::of`], for an activity that may not exist.
    pub(in crate::app) fn of_unverified(&self, activity: Uuid) -> Option<Recorder> {
        let key = (activity, None);
        let mut recorders = lock(&self.0);
        (recorders.len() < UNVERIFIED_MAX || recorders.contains_key(&key))
            .then(|| recorders.entry(key).or_default().clone())
    }
}

impl App {
    /// Stores everything that this process has measured so far. Cancel safe.
    pub(crate) async fn save_results(&self) -> Result<(), Refusal> {
        self.write_results(IDLE_TIME).await
    }

    /// Like [`Self::save_results`], for a process that serves no more purchases.
    pub(crate) async fn finish_results(&self) -> Result<(), Refusal> {
        self.write_results(Duration::ZERO).await
    }

    async fn write_results(&self, idle_time: Duration) -> Result<(), Refusal> {
        let mut writer = self.result_writer.lock().await;
        writer.store_all(&self.store).await?;
        writer.collect(&self.recorders, idle_time);
        writer.store_all(&self.store).await
    }
}

impl Default for Writer {
    fn default() -> Self {
        Self {
            last_id: ShareId {
                process: rand::random(),
                sequence: 0,
            },
            unconfirmed: BTreeMap::new(),
            active: HashMap::new(),
        }
    }
}

impl Writer {
    /// Must be called only while no share is unconfirmed.
    fn collect(&mut self, recorders: &Recorders, idle_time: Duration) {
        self.last_id.sequence += 1;
        let id = self.last_id;
        let share = || Share {
            id,
            tallies: Tallies::new(),
            is_last: false,
        };
        lock(&recorders.0).retain(|(activity, period), recorder| {
            if let Some(tally) = recorder.take() {
                let share = self.unconfirmed.entry(*activity).or_insert_with(share);
                share.tallies.insert(*period, tally);
                self.active.insert(*activity, Instant::now());
            }
            !recorder.is_unused()
        });
        for (activity, _) in self.active.extract_if(|_, at| at.elapsed() >= idle_time) {
            let last = self.unconfirmed.entry(activity);
            last.or_insert_with(share).is_last = true;
        }
    }

    async fn store_all(&mut self, store: &Store) -> Result<(), Refusal> {
        let mut conflicts = 0;
        while !self.unconfirmed.is_empty() {
            match self.store_batch(store).await {
                Ok(()) => conflicts = 0,
                Err(Refusal::Conflict) if conflicts + 1 < ATTEMPTS_MAX => {
                    conflicts += 1;
                    let pause_ms = rand::random_range(0..=BACKOFF_MS << conflicts);
                    tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                }
                Err(refusal) => return Err(refusal),
            }
        }
        Ok(())
    }

    /// Stores the first shares, or returns `Conflict` if another process has written any of their rows.
    async fn store_batch(&mut self, store: &Store) -> Result<(), Refusal> {
        let activities = Vec::from_iter(self.unconfirmed.keys().take(BATCH_SIZE).copied());
        let mut records = store.records_to_update(&activities).await?;
        let now_ms = process_time_ms();

        let mut updates = Vec::new();
        for activity in &activities {
            let share = &self.unconfirmed[activity];
            match records.remove(activity) {
                Some(StoredRecord {
                    version,
                    mut record,
                    read_at_ms,
                }) if share.is_missing_from(&record) => {
                    let active_at_ms = (!share.is_last).then_some(read_at_ms);
                    record.add(share.id, &share.tallies, read_at_ms - now_ms, active_at_ms);
                    updates.push(RecordUpdate::new(*activity, version, &record));
                }
                // The share is stored already, or it has no record to go into.
                Some(_) | None => drop(self.unconfirmed.remove(activity)),
            }
        }

        store.update_records(&updates).await?;
        self.unconfirmed
            .retain(|activity, _| !activities.contains(activity));
        Ok(())
    }
}
