//! Counts the round trips of a design, from which its rates are estimated beyond the measured delays.

use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Contention, Deduction, Front};
use flashlock_trial::ordinary::{CONNECTIONS_MAX, THREADS};

use super::Candidate;

/// Orders that pick among 16 buckets at random collide, but keep at least this many of them busy.
const BUSY_BUCKETS_MIN: f64 = 6.0;
/// The service runs this many batches of a sale concurrently.
const BATCHES_PER_PROCESS: usize = 2;
/// The usual clients of a comparison fill batches of this size, so no estimate counts on larger ones.
const COUNTED_BATCH_MAX: u16 = 64;

/// The round trips of one transaction, with those of its front and its lock.
#[derive(Clone, Copy)]
pub(super) struct RoundTrips {
    pub total: f64,
    /// Those during which the next transaction on the same row or lock has to wait.
    pub exclusive: f64,
}

impl Candidate<'_> {
    /// A commit that waits for a standby takes one more.
    pub(super) fn round_trips(&self, has_standby: bool) -> RoundTrips {
        let trial = &self.row.trial;
        let (total, exclusive) = match (trial.deduction(), trial.strategy()) {
            (Some(Deduction::UpdateFirst | Deduction::Buckets), _) => (4.0, 3.0),
            (Some(Deduction::UpdateLast | Deduction::Batch), _) => (4.0, 1.0),
            (Some(Deduction::ForUpdate | Deduction::Version | Deduction::UnitRows), _) => {
                (5.0, 4.0)
            }
            (Some(Deduction::RedisLock), _) => (8.0, 7.0),
            (Some(Deduction::InsertOnly), _) => (3.0, 0.0),
            (None, StrategyKind::DbConditionalUpdate | StrategyKind::DbBuckets) => (2.0, 0.0),
            (None, StrategyKind::RedisLua) => (3.0, 0.0),
            (
                None,
                StrategyKind::RedisSetNx
                | StrategyKind::Redlock
                | StrategyKind::Rslock
                | StrategyKind::Zookeeper
                | StrategyKind::Etcd
                | StrategyKind::DbUniqueInsert,
            ) => (6.0, 5.0),
            (
                None,
                StrategyKind::DbForUpdate
                | StrategyKind::DbVersion
                | StrategyKind::DbAdvisory
                | StrategyKind::RedisWatch
                | StrategyKind::NoLock,
            ) => (6.0, 3.0),
        };
        let front = match trial.front() {
            Some(Front::Read | Front::SharedRead) => 2.0,
            Some(Front::Lua) => 1.0,
            Some(Front::None | Front::Flag) | None => 0.0,
        };
        let standby = f64::from(has_standby);
        RoundTrips {
            total: total + front + standby,
            exclusive: exclusive + standby,
        }
    }

    /// Returns the time that each millisecond of delay adds to an order, while buyers queue. Either the
    /// stock's row or the concurrent transactions are the limit.
    pub(super) fn round_trips_per_order(&self, has_standby: bool) -> f64 {
        let trial = &self.measured().trial;
        let trips = self.round_trips(has_standby);
        let extra = self.run.plan.extra_statements.into();
        let (own, own_exclusive) = match trial.deduction().map(|it| it.facts().contention) {
            Some(Contention::Whole | Contention::Spread) => (extra, extra),
            Some(Contention::Commit | Contention::Batch) => (extra, 0.0),
            None => (0.0, 0.0),
        };
        let (batch, per_process) = match trial.batch_max() {
            _ if trial.is_ordinary_batch() => (THREADS as f64, 1),
            ..=1 => (1.0, CONNECTIONS_MAX),
            size => (size.min(COUNTED_BATCH_MAX).into(), BATCHES_PER_PROCESS),
        };

        let by_row = (trips.exclusive + own_exclusive) / (batch * self.busy_rows());
        let by_concurrency =
            (trips.total / batch + own) / (per_process * self.processes_counted()) as f64;
        by_row.max(by_concurrency)
    }

    /// Returns how many orders of a product hold a stock row concurrently, while buyers queue.
    pub(super) fn busy_rows(&self) -> f64 {
        let trial = &self.row.trial;
        if trial.deduction() == Some(Deduction::UnitRows) {
            (CONNECTIONS_MAX * self.processes_counted()) as f64
        } else if trial.has_several_stock_rows() {
            BUSY_BUCKETS_MIN
        } else {
            1.0
        }
    }

    /// Returns the time that each millisecond of delay adds to a refusal that needs no connection of its own.
    /// The request threads of a process share at most two round trips, and a flag makes none.
    pub(super) fn round_trips_per_shared_refusal(&self) -> f64 {
        match self.row.trial.front() {
            Some(Front::Flag) => 0.0,
            _ => 2.0 / (THREADS * self.processes_counted()) as f64,
        }
    }

    /// No estimate counts on more processes than the run had.
    pub(super) fn processes_counted(&self) -> usize {
        let wanted = self.requirements.processes.map_or(usize::MAX, usize::from);
        self.measured().processes.min(wanted).max(1)
    }
}
