//! A steady sale on replicated servers loses a service process or a node. Each explanation names the
//! setting that determines the outage.

use super::process::{kill_victim, pause_victim};
use super::*;
use crate::cluster::{self, Cluster};
use crate::definition::{Failure, Trial};
use crate::fault::place::ROW;
use crate::fault::workload::ZOOKEEPER_LEASE_MIN_MS;
use crate::metrics::outage::{NODE_FREEZE_NAME, PROCESS_FREEZE_NAME};
use crate::topology::SENTINEL_DETECTION;

/// In this order, only the last needs a new testbed, because a lost node does not return.
pub(super) const FAULTS: &[Fault] = &[PROCESS_LOSS, PROCESS_FREEZE, NODE_LOSS, NODE_FREEZE];

/// The settings that all outages share.
const OUTAGE: Fault = Fault {
    workload: Workload::SteadySale,
    // Another scenario would take the processor from an outage, and cause gaps of its own.
    runs_alone: true,
    lease_ms: DEFAULT_LEASE_MS,
    ..DEFAULTS
};

/// Returns the names of the faults that measure outages.
pub fn names() -> impl Iterator<Item = String> {
    FAULTS.iter().map(|fault| fault.name.to_string())
}

/// The idle transaction timeout that the service sets on each database connection.
pub const IDLE_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(12);
/// The `tickTime` of the configuration that ZooKeeper ships.
pub const ZOOKEEPER_TICK: Duration = Duration::from_secs(2);
/// The ticks after which followers abandon a silent leader.
const ZOOKEEPER_SYNC_LIMIT: u32 = 5;
/// The service's default. The activity requests no lease of its own.
const DEFAULT_LEASE_MS: u64 = 10_000;

/// A service process is killed while it holds the lock or the stock row.
pub const PROCESS_LOSS: Fault = Fault {
    name: "process_loss",
    #[rustfmt::skip]
    cells: &[
        cells(Full, Only(&[RedisSetNx, Redlock, DbUniqueInsert]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The lock is free when its lease ends (lock.ttl_ms, 10 s)."),
        cells(Full, Only(&[Zookeeper]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The lock is free at the first tick after its session ends (sessionTimeout, 4 s)."),
        cells(Full, Only(&[StrategyKind::Etcd]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The lock is free when the rest of its process's lease ends (lock.ttl_ms, 10 s)."),
        cells(Full, Only(&[DbConditionalUpdate, RedisLua]), &[Unguarded], ROW, Survives, ANY_RESPONSE,
            "The database frees the row when the connection closes, without a timeout."),
    ],
    witness: |testbed| Box::pin(async { Ok(testbed.victim.describe_state()) }),
    strike: |testbed| Box::pin(kill_victim(testbed)),
    ..OUTAGE
};

/// The process of [`PROCESS_LOSS`] freezes instead, and never resumes.
pub const PROCESS_FREEZE: Fault = Fault {
    name: PROCESS_FREEZE_NAME,
    #[rustfmt::skip]
    cells: &[
        cells(Full, Only(&[RedisSetNx, Redlock, DbUniqueInsert]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The lock is free when its lease ends (lock.ttl_ms, 10 s)."),
        cells(Full, Only(&[Zookeeper]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The lock is free at the first tick after its session ends (sessionTimeout, 4 s)."),
        cells(Full, Only(&[StrategyKind::Etcd]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The lock is free when the rest of its process's lease ends (lock.ttl_ms, 10 s)."),
        cells(Full, Only(&[DbConditionalUpdate, RedisLua]), &[Unguarded], ROW, Survives, ANY_RESPONSE,
            "The database frees the row when it ends the silent session (idle timeout, 12 s)."),
    ],
    strike: |testbed| Box::pin(pause_victim(testbed)),
    heal: PROCESS_LOSS.strike,
    ..PROCESS_LOSS
};

/// The Redis master and its sentinel, one of RedLock's nodes, or the leader of ZooKeeper or etcd is killed.
pub const NODE_LOSS: Fault = Fault {
    name: "node_loss",
    #[rustfmt::skip]
    cells: &[
        cells(Full, Only(&[RedisSetNx]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The sentinels detect the failure (down-after-milliseconds, 5 s) and promote a replica. A split vote adds twice their failover-timeout of 3 s."),
        cells(Full, Only(&[Redlock]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The other four nodes are a majority."),
        cells(Full, Only(&[Zookeeper]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The followers see their connections close, and elect a leader (finalizeWait, 0.2 s)."),
        cells(Full, Only(&[StrategyKind::Etcd]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The followers wait for one to two election timeouts (--election-timeout, 1 s)."),
        cells(Full, Only(&[RedisLua]), &[Unguarded], WRITE, Survives, ANY_RESPONSE,
            "The database sells alone until the sentinels have promoted a replica."),
    ],
    witness: |testbed| Box::pin(Cluster(&testbed.lock_servers).describe()),
    strike: |testbed| Box::pin(fail_primary(testbed, Failure::Killed)),
    ..OUTAGE
};

/// The node of [`NODE_LOSS`] freezes instead, and never resumes.
pub const NODE_FREEZE: Fault = Fault {
    name: NODE_FREEZE_NAME,
    #[rustfmt::skip]
    cells: &[
        cells(Full, Only(&[RedisSetNx]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The sentinels detect the failure (down-after-milliseconds, 5 s) and promote a replica. A split vote adds twice their failover-timeout of 3 s."),
        cells(Full, Only(&[Redlock]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The other four nodes are a majority."),
        cells(Full, Only(&[Zookeeper]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The followers wait for five ticks (tickTime, 2 s), and then elect a leader."),
        cells(Full, Only(&[StrategyKind::Etcd]), &[Fence], WRITE, Survives, ANY_RESPONSE,
            "The followers wait for one to two election timeouts (--election-timeout, 1 s)."),
        cells(Full, Only(&[RedisLua]), &[Unguarded], WRITE, Survives, ANY_RESPONSE,
            "The database sells alone until the sentinels have promoted a replica."),
    ],
    strike: |testbed| Box::pin(fail_primary(testbed, Failure::Frozen)),
    heal: |testbed| Box::pin(kill_frozen_nodes(testbed)),
    ..NODE_LOSS
};

/// Returns the options with which the lock servers of `cell` differ from the lab's usual ones. Other
/// scenarios need a short tick, so that a session expires before the held statement times out.
pub(in crate::fault) fn server_options(cell: &Cell) -> Option<String> {
    (cell.is_outage() && cell.strategy == Zookeeper).then(|| {
        format!(
            "tickTime={} syncLimit={ZOOKEEPER_SYNC_LIMIT}",
            ZOOKEEPER_TICK.as_millis()
        )
    })
}

/// Returns the longest acceptable gap between orders: the detection of the failure, one lease, and
/// [`Fault::recovery`] for an election. A longer one is a defect of the client.
pub(crate) fn gap_max(fault: &Fault, trial: &Trial) -> Duration {
    let loses_node = [NODE_LOSS.name, NODE_FREEZE.name].contains(&fault.name);
    let detection = match trial.strategy() {
        RedisSetNx if loses_node => SENTINEL_DETECTION,
        Zookeeper if fault.name == NODE_FREEZE.name => ZOOKEEPER_TICK * ZOOKEEPER_SYNC_LIMIT,
        _ => Duration::ZERO,
    };
    detection + fault.recovery + lease(fault, trial)
}

/// Returns the time for which the lock or the row lock of `trial` outlives its holder.
fn lease(fault: &Fault, trial: &Trial) -> Duration {
    match trial.strategy() {
        Zookeeper => Duration::from_millis(ZOOKEEPER_LEASE_MIN_MS) + ZOOKEEPER_TICK,
        kind if kind.has_lock() => Duration::from_millis(fault.lease_ms),
        _ if fault.name == PROCESS_FREEZE.name => IDLE_TRANSACTION_TIMEOUT,
        _ => Duration::ZERO,
    }
}

async fn fail_primary(testbed: &FaultTestbed, failure: Failure) -> Result<(), LabError> {
    cluster::fail(Cluster(&testbed.lock_servers).primary().await?, failure).await;
    Ok(())
}

async fn kill_frozen_nodes(testbed: &FaultTestbed) -> Result<(), LabError> {
    Cluster(&testbed.lock_servers).kill_frozen();
    Ok(())
}

#[cfg(test)]
mod tests {
    use flashlock_service::domain::activity::LockTerms;

    use super::*;

    #[test]
    fn the_explanations_state_the_settings_that_apply() {
        assert_eq!(DEFAULT_LEASE_MS as i64, LockTerms::default().ttl_ms);
        let cells = FAULTS.iter().flat_map(|fault| fault.cells);
        let explanations: String = cells.map(|it| it.why).collect();
        for (setting, seconds) in [
            ("lock.ttl_ms", DEFAULT_LEASE_MS / 1000),
            ("sessionTimeout", ZOOKEEPER_LEASE_MIN_MS / 1000),
            ("idle timeout", IDLE_TRANSACTION_TIMEOUT.as_secs()),
            ("tickTime", ZOOKEEPER_TICK.as_secs()),
            ("down-after-milliseconds", SENTINEL_DETECTION.as_secs()),
        ] {
            assert!(
                explanations.contains(&format!("({setting}, {seconds} s)")),
                "{setting}"
            );
        }
    }
}
