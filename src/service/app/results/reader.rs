//! Reads the results of a sale, at a cost that stays low however often they are requested.
//!
//! The first read replays all orders. Later ones continue from the orders that can no longer change.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::report::Performance;
use super::speed::Replay;
use crate::app::{ActivitySnapshot, App, lock};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::store::{Store, TRANSACTION_MAX};

/// An order that is older than this has committed, or never will.
const SETTLING_TIME: Duration = TRANSACTION_MAX.saturating_mul(3);
/// A replay starts again after this time, so that it notices the commits that a failover has lost.
const REPLAY_AGE_MAX: Duration = Duration::from_secs(600);
/// The most sales whose replays are kept.
const READERS_MAX: usize = 256;
/// A longer read fails with `Busy`, and the next request continues it.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const SAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// The result of a slower replay is reused, so that it takes a twentieth of the time.
const QUICK_REPLAY: Duration = Duration::from_millis(100);
const REUSE_FACTOR: u32 = 20;
const REUSE_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(in crate::app) struct Readers(Mutex<HashMap<Uuid, Arc<Reader>>>);

#[derive(Debug)]
struct Reader {
    created_at: Instant,
    /// This differs if the activity has been deleted, and its id used again.
    opens_at: Timestamp,
    state: tokio::sync::Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    settled: Option<Replay>,
    last: Option<LastRead>,
}

#[derive(Debug)]
struct LastRead {
    /// The requests that arrive before this time receive `performance`.
    reuse_until: Instant,
    performance: Performance,
}

impl App {
    /// Returns an activity, and how it has performed.
    pub(crate) async fn results(
        &self,
        id: Uuid,
    ) -> Result<(Arc<ActivitySnapshot>, Performance), Refusal> {
        let arrived_at = Instant::now();
        let snapshot = self.reads.activity(id).await?;
        let reader = self.result_readers.of(&snapshot.settings);

        let read = async {
            let mut state = reader.state.lock().await;
            if let Some(last) = state.last.as_ref()
                && arrived_at < last.reuse_until
            {
                return Ok(last.performance.clone());
            }
            let started_at = Instant::now();
            // With a single process, the results then include every purchase so far.
            let _left_to_the_job = timeout(SAVE_TIMEOUT, self.save_results()).await;
            state
                .read(&self.store.for_reports(), &snapshot.settings, started_at)
                .await
        };
        let performance = timeout(READ_TIMEOUT, read).await;
        Ok((snapshot, performance.unwrap_or(Err(Refusal::BUSY))?))
    }
}

impl Readers {
    fn of(&self, activity: &Activity) -> Arc<Reader> {
        let mut readers = lock(&self.0);
        readers.retain(|id, reader| {
            let is_replaced = *id == activity.id && reader.opens_at != activity.opens_at;
            !is_replaced && reader.created_at.elapsed() < REPLAY_AGE_MAX
        });
        if let Some(reader) = readers.get(&activity.id) {
            return Arc::clone(reader);
        }

        if readers.len() >= READERS_MAX
            && let Some((&oldest, _)) = readers.iter().min_by_key(|(_, it)| it.created_at)
        {
            readers.remove(&oldest);
        }
        let reader = Arc::new(Reader {
            created_at: Instant::now(),
            opens_at: activity.opens_at,
            state: tokio::sync::Mutex::default(),
        });
        readers.insert(activity.id, Arc::clone(&reader));
        reader
    }
}

impl State {
    async fn read(
        &mut self,
        store: &Store,
        activity: &Activity,
        started_at: Instant,
    ) -> Result<Performance, Refusal> {
        let now = store.now().await?;
        let settled = self.settled.get_or_insert_with(|| Replay::start(activity));
        settled
            .advance(store, activity, (now - SETTLING_TIME).as_millisecond())
            .await?;

        let replaying_from = Instant::now();
        let mut replay = settled.clone();
        replay.advance(store, activity, i64::MAX).await?;
        let excess = replaying_from.elapsed().saturating_sub(QUICK_REPLAY);

        let record = store.record(activity.id).await?;
        let performance = Performance::new(activity, now, record, replay, settled.orders);
        let last = self.last.insert(LastRead {
            reuse_until: started_at + (excess * REUSE_FACTOR).min(REUSE_MAX),
            performance,
        });
        Ok(last.performance.clone())
    }
}
