//! The matrix of faults: strategy, fault, guard and point, with what must come of each, written before any run.

mod clock_step;
mod db_restart;
mod db_slow;
mod evict;
mod holder_kill;
mod holder_pause;
mod lock_blackhole;
mod long_work;
mod node_hang;
mod planted;
mod redis_down;
mod redis_empty;
mod redis_failover;
mod redis_kill_aof_tail;
mod redlock_amnesia;
mod redlock_minority;
mod renewal_fail_once;
mod reply_drop;
mod script_flush;
mod zk_leader_kill;
mod zk_node_deleted;

use std::collections::HashSet;
use std::path::Path;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

use self::Expect::{Holds, KeepsOut, Oversells, Survives};
use self::Profile::{Full, Quick};
use crate::domain::strategy::StrategyKind;
use crate::harness::bench::compare::{begin, describe};
use crate::harness::bench::stage::{self, Stage};
use crate::harness::lab::tap::Point;
use crate::harness::lab::{Lab, LabError};
use crate::harness::server::postgres::POSTGRES;
use crate::service::store::tag;

/// A new fault is a file and its line here.
const ALL: &[&Fault] = &[
    &holder_pause::HOLDER_PAUSE,
    &holder_pause::LONG_PAUSE,
    &long_work::LONG_WORK,
    &long_work::LONG_WORK_UNRENEWED,
    &holder_kill::HOLDER_KILL,
    &reply_drop::REPLY_DROP,
    &renewal_fail_once::RENEWAL_FAIL_ONCE,
    &lock_blackhole::LOCK_BLACKHOLE,
    &redis_empty::REDIS_EMPTY,
    &redis_kill_aof_tail::REDIS_KILL_AOF_TAIL,
    &redis_failover::REDIS_FAILOVER,
    &redis_failover::REDIS_FAILOVER_STALE,
    &evict::EVICTION,
    &script_flush::SCRIPT_FLUSH,
    &redlock_amnesia::REDLOCK_AMNESIA,
    &redlock_minority::REDLOCK_MINORITY,
    &redlock_minority::REDLOCK_MAJORITY,
    &node_hang::NODE_HANG,
    &redis_down::REDIS_DOWN,
    &zk_node_deleted::ZK_NODE_DELETED,
    &zk_leader_kill::ZK_LEADER_KILL,
    &clock_step::CLOCK_STEP,
    &clock_step::CLOCK_STEP_MINORITY,
    &clock_step::CLOCK_STEP_SERVICE,
    &db_restart::DB_RESTART,
    &db_slow::DB_SLOW,
    &planted::RELEASE_BEFORE_COMMIT,
    &planted::READ_BEFORE_LOCK,
    &planted::CONSTANT_TOKEN,
];

/// Stages that play at the same time. They wait for leases most of it.
const STAGES_MAX: usize = 4;

#[derive(Debug)]
pub struct Fault {
    pub name: &'static str,
    pub cells: &'static [Cells],
    pub setup: Setup,
    pub lease_ms: u64,
    /// What checks find, whether it oversells or not.
    pub breaks: &'static [&'static str],
    /// Whether holders renew their lease while they work.
    pub is_renewed: bool,
    /// For how many leases it lasts at least.
    pub leases: u32,
    /// Once it and a lease are over, the next unit is sold within this, on a busy machine too.
    pub recovery: Duration,
    /// How long a unit may be kept for a victim that is gone. Whatever comes back then has to be sold.
    pub keeps_units: Duration,
    /// Before the victim comes.
    pub prepare: for<'a> fn(&'a Stage) -> Striking<'a, ()>,
    /// What is seen from outside the victim. It has landed if that is another before it struck than before it heals.
    pub witness: for<'a> fn(&'a Stage) -> Striking<'a, String>,
    /// Strikes while the victim stands at its point.
    pub strike: for<'a> fn(&'a Stage) -> Striking<'a, ()>,
    /// Puts it right, before the victim goes on. A server that is still dead is started after the sale.
    pub heal: for<'a> fn(&'a Stage) -> Striking<'a, ()>,
}

type Striking<'a, T> = BoxFuture<'a, Result<T, LabError>>;

/// What most faults have in common.
const FAULT: Fault = Fault {
    name: "",
    cells: &[],
    setup: Setup::Plain,
    lease_ms: 1000,
    breaks: &[],
    is_renewed: true,
    leases: 0,
    recovery: Duration::from_secs(4),
    keeps_units: Duration::ZERO,
    prepare: |_| Box::pin(async { Ok(()) }),
    witness: |stage| Box::pin(stage.holder()),
    strike: |_| Box::pin(async { Ok(()) }),
    heal: |_| Box::pin(async { Ok(()) }),
};

/// What those have in common in which a lock's server forgets. They strike before the first renewal, which would find
/// the lock gone.
const FORGETTING: Fault = Fault {
    lease_ms: 10_000,
    ..FAULT
};

/// How the servers are started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setup {
    Plain,
    /// With a wall clock that can be set.
    OwnClock,
    /// ZooKeeper on three nodes.
    Ensemble,
    /// With a Redis that follows the first one.
    Replica,
    /// With a mistake in the victim's service.
    Planted(&'static str),
}

/// What a fault has to do to some strategies, under each of these guards.
#[derive(Debug)]
pub struct Cells {
    profile: Profile,
    strategies: &'static [&'static str],
    guards: &'static [&'static str],
    pub at: Place,
    pub expect: Expect,
    /// What the server has to say to the victim's request, if that is certain.
    pub answer: &'static str,
    pub why: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Profile {
    /// Each fault at the point that says most
    Quick,
    /// All cells
    Full,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expect {
    /// As many units are oversold as rivals bought, or were about to.
    Oversells,
    /// Nothing is oversold, though rivals bought or were about to.
    Holds,
    /// Nothing is oversold, whoever buys meanwhile.
    Survives,
    /// No other buyer gets a unit while it lasts.
    KeepsOut,
}

/// Where the victim stands.
#[derive(Debug, Clone, Copy)]
pub struct Place {
    pub name: &'static str,
    pub on: Way,
    pub point: Point,
}

/// A way on which the victim's requests go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    Database,
    /// To so many of the lock's servers.
    Locks(usize),
}

const fn cells(
    profile: Profile,
    strategies: &'static [&'static str],
    guards: &'static [&'static str],
    at: Place,
    expect: Expect,
    answer: &'static str,
    why: &'static str,
) -> Cells {
    Cells {
        profile,
        strategies,
        guards,
        at,
        expect,
        answer,
        why,
    }
}

const fn in_database(name: &'static str, point: Point) -> Place {
    Place {
        name,
        on: Way::Database,
        point,
    }
}

/// Before the victim has anything that others could wait for.
const LOOK: Place = in_database("look", Point::Request(&[tag::FIND_ORDERS]));
const WRITE: Place = in_database("write", Point::Request(&[tag::WRITE_STOCK]));
/// The victim cancels an order.
pub const CLOSE: Place = in_database("close", WRITE.point);
const COMMIT: Place = in_database("commit", Point::Request(&[tag::WRITE_STOCK, tag::COMMIT]));
/// Carried out, and not answered.
const COMMITTED: Place = in_database("committed", Point::Answer(&[tag::WRITE_STOCK, tag::COMMIT]));

/// With a lock that another than the stock's row keeps.
pub const LOCKS: &[&str] = &[
    "redis-set-nx",
    "redlock",
    "rslock",
    "zookeeper",
    "etcd",
    "db-unique-insert",
];
/// Those that renew their leases.
const RENEWED: &[&str] = &[
    "redis-set-nx",
    "redlock",
    "zookeeper",
    "etcd",
    "db-unique-insert",
];
pub const GATES: &[&str] = &["redis-lua", "redis-watch"];
const IN_DATABASE: &[&str] = &[
    "db-conditional-update",
    "db-version",
    "db-for-update",
    "db-advisory",
];
/// Of strategies that have none.
const UNGUARDED: &[&str] = &["none"];

#[derive(Debug, clap::Args, Serialize, Deserialize)]
pub struct FaultPlan {
    /// Cells to play, as FAULT, FAULT.STRATEGY, FAULT.STRATEGY.GUARD or FAULT.STRATEGY.GUARD.POINT; all unless some are named
    #[arg(value_parser = known_cell)]
    pub only: Vec<String>,
    /// Strategies to try them on; all unless some are named
    #[arg(long, value_delimiter = ',')]
    pub strategies: Vec<StrategyKind>,
    /// How many of the cells; of a name that has none in it, all
    #[arg(long, value_enum, default_value = "quick")]
    pub profile: Profile,
    /// Strikes nothing, once for each fault: then no cell may say that it landed
    #[arg(long, hide = true)]
    pub spare: bool,
}

/// One cell of the matrix.
#[derive(Debug, Clone, Copy)]
pub struct Cell {
    pub fault: &'static Fault,
    pub strategy: &'static str,
    pub guard: &'static str,
    pub of: &'static Cells,
}

impl Cell {
    /// Such as `holder_pause.redis-set-nx.fence.write`.
    pub fn name(&self) -> String {
        [self.fault.name, self.strategy, self.guard, self.of.at.name].join(".")
    }
}

fn all() -> impl Iterator<Item = Cell> {
    let cells = ALL
        .iter()
        .flat_map(|fault| fault.cells.iter().map(move |of| (*fault, of)));
    cells.flat_map(|(fault, of)| {
        let guarded = of
            .strategies
            .iter()
            .flat_map(|strategy| of.guards.iter().map(move |guard| (strategy, guard)));
        guarded.map(move |(strategy, guard)| Cell {
            fault,
            strategy,
            guard,
            of,
        })
    })
}

/// The names of the quick cells that show what a strategy guarantees as it is by default.
pub fn cells_that_hold(strategy: StrategyKind) -> Vec<String> {
    let guard = if strategy.has_lock() { "fence" } else { "none" };
    let is_its = |cell: &Cell| {
        let is_default = cell.strategy == <&str>::from(strategy) && cell.guard == guard;
        is_default && cell.of.profile == Profile::Quick && cell.of.expect != Expect::Oversells
    };
    all().filter(is_its).map(|cell| cell.name()).collect()
}

/// Whether a name means a cell: its own, or the beginning of it.
fn means(name: &str, cell: &Cell) -> bool {
    let own = cell.name();
    own.strip_prefix(name)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn known_cell(name: &str) -> Result<String, String> {
    if all().any(|cell| means(name, &cell)) {
        return Ok(name.to_string());
    }
    let faults: Vec<_> = ALL.iter().map(|fault| fault.name).collect();
    Err(format!(
        "there is no such cell; the faults are {}",
        faults.join(", ")
    ))
}

impl FaultPlan {
    /// What tells a lock with a guard from one without.
    pub fn holder_pause(strategies: Vec<StrategyKind>) -> Self {
        let only = vec![holder_pause::HOLDER_PAUSE.name.to_string()];
        Self {
            only,
            strategies,
            profile: Profile::Quick,
            spare: false,
        }
    }

    pub fn cells(&self) -> Vec<Cell> {
        let its = || {
            let is_its = |s: &StrategyKind, cell: &Cell| cell.strategy == <&str>::from(s);
            all().filter(move |cell| {
                self.strategies.is_empty() || self.strategies.iter().any(|s| is_its(s, cell))
            })
        };
        let is_in_profile =
            |cell: &Cell| self.profile == Profile::Full || cell.of.profile == Profile::Quick;
        // Who names what the profile has nothing of wants it all the same.
        let is_left_out =
            |name: &str| !its().any(|cell| means(name, &cell) && is_in_profile(&cell));
        let is_asked = |cell: &Cell| match self.only.as_slice() {
            [] => is_in_profile(cell),
            names => names
                .iter()
                .any(|name| means(name, cell) && (is_in_profile(cell) || is_left_out(name))),
        };
        let mut spared = HashSet::new();
        its()
            .filter(is_asked)
            .filter(|cell| !self.spare || spared.insert(cell.fault.name))
            .collect()
    }
}

pub async fn run(plan: &FaultPlan, out: &Path) -> Result<(), LabError> {
    if plan.cells().is_empty() {
        return Err(std::io::Error::other("these strategies have no such cell").into());
    }
    begin(out, plan)?;
    let lab = Lab::new()?;
    describe(out, &[lab.start(&POSTGRES, &[]).await?]).await?;
    play(&lab, plan, out).await
}

/// Nothing breaks on a stage that is spared: a strategy may have several.
const SPARED_MAX: usize = 6;

/// Plays the cells of a plan. Each strategy has a stage of its own, with servers that only it breaks; some of them
/// play at the same time.
pub async fn play(lab: &Lab, plan: &FaultPlan, out: &Path) -> Result<(), LabError> {
    let mut stages: Vec<(Setup, Vec<(usize, Cell)>)> = Vec::new();
    for (n, cell) in plan.cells().into_iter().enumerate() {
        let its = if plan.spare {
            Setup::Plain
        } else {
            cell.fault.setup
        };
        let is_its = |(setup, cells): &&mut (Setup, Vec<(usize, Cell)>)| {
            let has_room = !plan.spare || cells.len() < SPARED_MAX;
            *setup == its && cells[0].1.strategy == cell.strategy && has_room
        };
        match stages.iter_mut().find(is_its) {
            Some((_, cells)) => cells.push((n, cell)),
            None => stages.push((its, vec![(n, cell)])),
        }
    }
    // The longest first, so that none is left alone in the end.
    stages.sort_by_key(|(_, cells)| std::cmp::Reverse(cells.len()));
    let file = |n: usize| out.join(format!("fault-{n:03}.jsonl"));
    let played = stages.into_iter().map(|(setup, cells)| async move {
        let mut stage = match Stage::open(lab, cells[0].1.strategy, setup).await {
            Ok(stage) => stage,
            // Without its servers, a strategy is unknown; the others are not.
            Err(why) => {
                return cells
                    .iter()
                    .try_for_each(|(n, cell)| Ok(stage::give_up(cell, &why, &file(*n))?));
            }
        };
        for (n, cell) in cells {
            // On a busy machine, a victim may give up before all is in place.
            if !stage.play_to_file(&cell, plan.spare, &file(n)).await? && !plan.spare {
                stage.play_to_file(&cell, plan.spare, &file(n)).await?;
            }
        }
        stage.close().await;
        Ok(())
    });
    stream::iter(played)
        .buffer_unordered(STAGES_MAX)
        .try_collect()
        .await
}

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator;

    use super::*;

    #[test]
    fn each_cell_has_a_name_of_its_own() {
        let names: Vec<_> = all().map(|cell| cell.name()).collect();
        let unique: HashSet<_> = names.iter().collect();
        assert_eq!(unique.len(), names.len(), "{names:#?}");
        known_cell("holder_pause.redis-set-nx").unwrap();
        known_cell("holder_pause.redis").unwrap_err();
    }

    #[test]
    fn every_strategy_shows_what_it_guarantees() {
        for strategy in StrategyKind::iter().filter(|strategy| *strategy != StrategyKind::NoLock) {
            assert!(cells_that_hold(strategy).len() > 2, "{strategy}");
            let published: Vec<_> = strategy.evidence().collect();
            assert_eq!(
                published,
                cells_that_hold(strategy),
                "update src/domain/strategy/evidence.txt"
            );
        }
    }

    #[test]
    fn a_cell_is_found_by_its_name() {
        let plan = |only: &[&str], profile| {
            let only = only.iter().map(|name| name.to_string()).collect();
            FaultPlan {
                only,
                strategies: Vec::new(),
                profile,
                spare: false,
            }
            .cells()
            .len()
        };
        assert_eq!(
            plan(&["holder_pause.redis-set-nx.lease.commit"], Profile::Quick),
            1
        );
        assert!(plan(&[], Profile::Quick) < plan(&[], Profile::Full));
    }
}
