//! The defaults that depend on the profile and on other options: the rows and the delay.

use flashlock_analysis::plan::{Plan, Profile};
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::{Booking, Guard};
use flashlock_service::domain::strategy::{Server, StrategyKind};
use flashlock_trial::definition::{CROSS_ZONE_RTT_MS, Design, Parameter};
use flashlock_trial::stats::RANKED_BLOCKS_MIN;

use super::{can_run_ordinary, locks};

/// The strategies of the quick profile. The first is also the A/A run, which its short slices make cheap.
const QUICK_STRATEGIES: [StrategyKind; 7] = [
    StrategyKind::DbConditionalUpdate,
    StrategyKind::RedisLua,
    StrategyKind::RedisSetNx,
    StrategyKind::Redlock,
    StrategyKind::Zookeeper,
    StrategyKind::Etcd,
    StrategyKind::DbUniqueInsert,
];
/// The ordinary transactions of the quick profile.
pub(crate) const QUICK_DESIGNS: [Design; 4] = [
    Design::UPDATE_LAST,
    Design::UNIT_ROWS,
    Design::REDIS_LOCK,
    Design::BATCH,
];
/// The designs without a lock that accompany the libraries, unless `--ordinary` names others.
const RIVALS: [Design; 2] = [Design::UPDATE_LAST, Design::BATCH];
/// The most blocks of a quick run, which only its fast configurations get.
const SELECTED_BLOCKS_MAX: u16 = 10;

/// Fills in what the options of a run without requirements leave open.
pub(super) fn apply(plan: &mut Plan) {
    choose_delay(plan);
    if plan.conditions.replicated {
        locks::replicate(&mut plan.locks);
    }
    if !plan.named.strategies {
        choose_strategies(plan);
    }
    // The pause scenarios still show what a lock does without a guard.
    if plan.profile == Profile::Quick && plan.conditions.replicated && !plan.named.guards {
        plan.guards = vec![Guard::Fence];
    }
    if !plan.named.ordinary {
        plan.ordinary = default_ordinary(plan);
    }
    retain_default_ordinary(plan);
    if plan.is_selective() {
        plan.blocks = SELECTED_BLOCKS_MAX;
    }
}

/// Puts the servers in another availability zone than the service, if the run measures only one delay
/// and the options name none.
pub(crate) fn choose_delay(plan: &mut Plan) {
    if plan.named.delay || plan.varied_parameter() == Some(Parameter::RttMs) {
        return;
    }
    let has_network = plan.is_in_lab() && plan.database != DatabaseKind::Sqlite;
    let is_cross_zone = plan.conditions.replicated
        || !plan.locks.is_empty()
        || (plan.profile == Profile::Quick && plan.vary.is_none());
    plan.conditions.rtt_ms = (has_network && is_cross_zone).then_some(CROSS_ZONE_RTT_MS);
}

/// Libraries replace the strategies. A replicated run has them all, because `advise` chooses from its rates.
fn choose_strategies(plan: &mut Plan) {
    if !plan.locks.is_empty() {
        plan.strategies = vec![StrategyKind::NoLock];
        if !plan.named.blocks {
            plan.blocks = RANKED_BLOCKS_MIN as u16;
            plan.named.blocks = true;
        }
    } else if plan.profile == Profile::Quick && !plan.conditions.replicated {
        plan.strategies = QUICK_STRATEGIES.to_vec();
        if !plan.named.booking {
            plan.booking = vec![Booking::Sync];
        }
    }
}

/// Returns the ordinary transactions of a run without `--ordinary`.
fn default_ordinary(plan: &Plan) -> Vec<Design> {
    if !plan.locks.is_empty() {
        return RIVALS.to_vec();
    }
    if plan.named.strategies || plan.rate.is_some() {
        return Vec::new();
    }
    match plan.profile {
        Profile::Quick if plan.conditions.replicated => Design::defaults()
            .filter(|design| {
                QUICK_DESIGNS.contains(design) || (design.is_recipe() && !design.needs_redis())
            })
            .collect(),
        Profile::Quick => QUICK_DESIGNS.to_vec(),
        Profile::Standard | Profile::Thorough => Design::defaults().collect(),
    }
}

/// Drops the ordinary transactions that would add a server to the run, unless they were named.
pub(crate) fn retain_default_ordinary(plan: &mut Plan) {
    if plan.named.ordinary {
        return;
    }
    let subjects = plan.subjects();
    let mut servers = subjects.iter().map(|strategy| strategy.spec().server);
    let has_redis = servers.any(|server| server == Some(Server::Redis));
    let can_run = can_run_ordinary(plan);
    plan.ordinary
        .retain(|design| can_run && (has_redis || !design.needs_redis()));
}

#[cfg(test)]
mod tests {
    use super::super::tests::plan;
    use super::*;

    #[test]
    fn a_run_with_one_delay_has_a_millisecond_unless_the_options_name_another() {
        for (arguments, rtt_ms) in [
            ("", Some(1.0)),
            ("--skus 20", Some(1.0)),
            ("--rtt-ms 0", Some(0.0)),
            ("--vary skus=1,4", None),
            ("--database sqlite", None),
            ("--servers config", None),
            ("--target http://127.0.0.1:1", None),
            ("--profile standard", None),
            ("--profile standard --lock a redis true", Some(1.0)),
            ("--profile standard --replicated", Some(1.0)),
            ("--replicated --vary skus=1,4", Some(1.0)),
            ("--replicated --rtt-ms 0", Some(0.0)),
            ("--replicated --vary rtt_ms=2", None),
        ] {
            assert_eq!(plan(arguments).conditions.rtt_ms, rtt_ms, "{arguments}");
        }
    }

    #[test]
    fn only_the_quick_profile_on_single_nodes_narrows_the_strategies() {
        for (arguments, strategies, bookings) in [
            ("", 7, 1),
            ("--booking sync,async", 7, 2),
            ("--strategies redis-watch", 1, 2),
            ("--replicated", 13, 2),
            ("--profile standard", 13, 2),
        ] {
            let plan = plan(arguments);
            assert_eq!(plan.subjects().len(), strategies + 1, "{arguments}");
            assert_eq!(plan.booking.len(), bookings, "{arguments}");
        }
    }

    #[test]
    fn a_quick_replicated_run_loads_unguarded_locks_only_on_request() {
        assert_eq!(plan("--replicated").guards, [Guard::Fence]);
        assert_eq!(plan("--replicated --guards none").guards, [Guard::None]);
    }

    #[test]
    fn ordinary_transactions_run_unless_the_options_narrow_the_run() {
        let names: Vec<_> = Design::all().map(|it| it.to_string()).collect();
        for (arguments, count) in [
            ("", 4),
            ("--database mysql --vary skus=1,4", 4),
            ("--profile standard", 14),
            ("--strategies etcd", 0),
            (
                &format!("--strategies etcd --ordinary {}", names.join(",")),
                30,
            ),
            ("--ordinary none", 0),
            ("--replicated", 6),
            ("--replicated --ordinary update-last", 1),
            ("--replicated --profile standard", 14),
            ("--rate 100", 0),
            ("--database sqlite", 0),
            ("--target http://127.0.0.1:1", 0),
        ] {
            assert_eq!(plan(arguments).ordinary.len(), count, "{arguments}");
        }
    }
}
