//! Stores this process's measurements in the background.
//!
//! A write holds no lock between two requests, so a paused process delays no other. It is repeated
//! until it is known to have committed, and its sequence number keeps it from counting twice.

use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;
use std::time::Duration;

use uuid::Uuid;

use crate::app::{App, lock};
use crate::domain::error::Refusal;
use crate::store::{RecordUpdate, ShareId, Store, StoredRecord};
use crate::tally::{Recorder, Tally, process_time_ms};

/// The most sales that one statement reads or writes.
const BATCH_SIZE: usize = 32;
/// After this many conflicts with other processes, a write waits for the job's next step.
const ATTEMPTS_MAX: u64 = 6;
const BACKOFF_MS: u64 = 10;
/// Beyond this many recorders, an id gets one only after its activity has been read.
const UNVERIFIED_MAX: usize = 1_000;

/// The recorders of the sales that are loaded, or that have measurements left to store.
#[derive(Debug, Default)]
pub(in crate::app) struct Recorders(Mutex<HashMap<Uuid, Recorder>>);

#[derive(Debug)]
pub(in crate::app) struct Writer {
    last_id: ShareId,
    /// The shares that may not be stored yet. Each stays unchanged until it is.
    unconfirmed: BTreeMap<Uuid, Share>,
}

/// What this process has measured of one sale between two writes.
#[derive(Debug)]
struct Share {
    id: ShareId,
    tally: Tally,
}

impl Recorders {
    pub(in crate::app) fn of(&self, activity: Uuid) -> Recorder {
        lock(&self.0).entry(activity).or_default().clone()
    }

    /// Like [`Self::of`], for an activity that may not exist.
    pub(in crate::app) fn of_unverified(&self, activity: Uuid) -> Option<Recorder> {
        let mut recorders = lock(&self.0);
        (recorders.len() < UNVERIFIED_MAX || recorders.contains_key(&activity))
            .then(|| recorders.entry(activity).or_default().clone())
    }
}

impl App {
    /// Stores everything that this process has measured so far. Cancel safe.
    pub(crate) async fn save_results(&self) -> Result<(), Refusal> {
        let mut writer = self.result_writer.lock().await;
        writer.store_all(&self.store).await?;
        writer.collect(&self.recorders);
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
        }
    }
}

impl Writer {
    /// Must be called only while no share is unconfirmed.
    fn collect(&mut self, recorders: &Recorders) {
        self.last_id.sequence += 1;
        let id = self.last_id;
        lock(&recorders.0).retain(|activity, recorder| {
            if let Some(tally) = recorder.take() {
                self.unconfirmed.insert(*activity, Share { id, tally });
            }
            !recorder.is_unused()
        });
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
                }) if !record.includes(share.id) => {
                    record.add(share.id, &share.tally, read_at_ms - now_ms);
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
