//! Reads the results of a sale, at a cost that stays low however often they are requested.
//!
//! The first read replays all orders. Later ones continue from the orders that can no longer change.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::periods::SalePeriod;
use super::report::{Performance, possible_orders};
use super::speed::Replay;
use super::summary::OrderSummary;
use crate::app::{ActivitySnapshot, App, lock};
use crate::domain::activity::{Activity, Period};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::store::{Lane, Record, Store, TRANSACTION_MAX};
use crate::tally::process_time_ms;

/// An order that is older than this has committed, or never will.
const SETTLING_TIME: Duration = TRANSACTION_MAX.saturating_mul(3);
/// A replay starts again after this time, so that it notices the commits that a failover has lost.
const REPLAY_AGE_MAX: Duration = Duration::from_secs(600);
/// The most sales whose replays are kept.
const READERS_MAX: usize = 256;
/// A longer read fails with `Busy`, and the next request continues it.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const SAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// The time that other processes get to store the purchases of the orders that a read has found.
const RECORD_WAIT: Duration = Duration::from_secs(2);
const RECORD_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// If the database's clock falls further behind, new orders may lie in the part that has been replayed.
const CLOCK_STEP_MAX_MS: i64 = 5_000;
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
    period: Period,
    state: tokio::sync::Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    settled: Option<Replay>,
    /// The most that the database's clock has been ahead of this process's since `settled` began.
    clock_offset_ms: Option<i64>,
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
            state.read(self, &snapshot.settings, started_at).await
        };
        let performance = timeout(READ_TIMEOUT, read).await;
        Ok((
            snapshot,
            performance.unwrap_or(Err(BusyCause::SlowDatabase.into()))?,
        ))
    }

    /// Stores what the activity's orders add to its results, so that they can be deleted.
    pub(in crate::app) async fn keep_results(&self, id: Uuid) -> Result<(), Refusal> {
        let store = &self.store;
        if store.order_summary::<OrderSummary>(id).await?.is_some() {
            return Ok(());
        }
        let (activity, _) = store.activity(id).await?;
        let periods = SalePeriod::read_all(store, &activity).await?;
        let summary = summarize(store, &activity, Replay::start(&activity, &periods)).await?;
        Ok(store.keep_order_summary(id, &summary).await?)
    }

    /// Stores this process's counts, and reads the record. It waits briefly until that accounts for
    /// `orders`, unless it lacks some of the `settled_orders`, whose purchases have had ample time.
    async fn record_of_orders(
        &self,
        activity: Uuid,
        orders: u64,
        settled_orders: u64,
    ) -> Result<Option<Record>, Refusal> {
        let started_at = Instant::now();
        loop {
            let _left_to_the_job = timeout(SAVE_TIMEOUT, self.save_results()).await;
            let record = self.store.record(activity).await?;
            let is_behind = record.as_ref().is_some_and(|record| {
                !record.has_gap
                    && (settled_orders..orders).contains(&possible_orders(&record.tally))
            });
            if !is_behind || started_at.elapsed() >= RECORD_WAIT {
                return Ok(record);
            }
            sleep(RECORD_POLL_INTERVAL).await;
        }
    }
}

impl Readers {
    fn of(&self, activity: &Activity) -> Arc<Reader> {
        let mut readers = lock(&self.0);
        readers.retain(|id, reader| {
            let is_replaced = *id == activity.id
                && (reader.opens_at != activity.opens_at || reader.period != activity.period);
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
            period: activity.period,
            state: tokio::sync::Mutex::default(),
        });
        readers.insert(activity.id, Arc::clone(&reader));
        reader
    }
}

impl State {
    async fn read(
        &mut self,
        app: &App,
        activity: &Activity,
        started_at: Instant,
    ) -> Result<Performance, Refusal> {
        let store = &app.store;
        let now = store.now_in(Lane::Report).await?;
        self.follow_clock(now);
        let periods = SalePeriod::read_all(store, activity).await?;
        let settled = (self.settled).get_or_insert_with(|| Replay::start(activity, &periods));
        settled
            .advance(store, activity, (now - SETTLING_TIME).as_millisecond())
            .await?;

        let replaying_from = Instant::now();
        let mut summary = summarize(store, activity, settled.clone()).await?;
        let excess = replaying_from.elapsed().saturating_sub(QUICK_REPLAY);
        // This is read last, because the deletion of the orders may have begun during their replay.
        if activity.rehearsal {
            summary = store.order_summary(activity.id).await?.unwrap_or(summary);
        }

        let settled_orders = settled.summary.whole.orders;
        let record = app.record_of_orders(activity.id, summary.whole.orders, settled_orders);
        let performance = Performance::new(activity, &periods, now, record.await?, summary);
        let last = self.last.insert(LastRead {
            reuse_until: started_at + (excess * REUSE_FACTOR).min(REUSE_MAX),
            performance,
        });
        Ok(last.performance.clone())
    }

    /// Starts the replay again if the database's clock has stepped back.
    fn follow_clock(&mut self, now: Timestamp) {
        let offset_ms = now.as_millisecond() - process_time_ms();
        let earlier_ms = self.clock_offset_ms.get_or_insert(offset_ms);
        if *earlier_ms - offset_ms > CLOCK_STEP_MAX_MS {
            self.settled = None;
            *earlier_ms = offset_ms;
        }
        *earlier_ms = offset_ms.max(*earlier_ms);
    }
}

/// Continues `replay` up to now.
async fn summarize(
    store: &Store,
    activity: &Activity,
    mut replay: Replay,
) -> Result<OrderSummary, Refusal> {
    // These are counted first, so that the replay includes their booking.
    let paid = store.count_paid_orders(activity.id).await?;
    replay.advance(store, activity, i64::MAX).await?;
    Ok(OrderSummary {
        paid,
        ..replay.summary
    })
}
