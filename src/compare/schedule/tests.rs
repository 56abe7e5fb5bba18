//! The trials that options lead to.

use std::collections::BTreeSet;

use clap::Parser;
use flashlock_service::domain::activity::Guard;
use flashlock_trial::definition::Variant;
use strum::IntoEnumIterator;

use super::*;
use crate::arguments::Arguments;
use crate::arguments::tests::plan;

pub(super) fn planner(arguments: &str) -> Planner {
    Planner::new(&plan(arguments))
}

/// The A/A run has the same configuration as the baseline, including its guard.
#[test]
fn the_aa_run_repeats_the_baseline() {
    let planner = planner("--strategies redis-set-nx,db-version --guards fence --batch-max=1");
    let trials = planner.strategy_trials(0);
    let repeat = trials.iter().find(|trial| trial.is_twin).unwrap();
    assert_eq!(repeat.name(), "redis-set-nx + fence (again)");
    assert_eq!(trials.len(), 4, "the control is included");
    assert!(
        trials.iter().any(|trial| trial.name() == "no-lock"),
        "the control has no guard"
    );
}

#[test]
fn the_trial_order_depends_on_seed_and_block() {
    let order = |seed: &str, block| {
        let trials = planner(&format!("--seed {seed}")).strategy_trials(block);
        trials.iter().map(Trial::name).collect::<Vec<_>>()
    };
    assert_eq!(order("1", 0), order("1", 0));
    assert_ne!(order("1", 0), order("1", 1));
    assert_ne!(order("1", 0), order("2", 0));
}

#[test]
fn the_defaults_have_the_strongest_guard_in_any_order() {
    for guards in ["--guards=fence,lease,none", "--guards=none,fence,lease"] {
        let planner = planner(&format!("--strategies=redlock --batch-max=64,1 {guards}"));
        assert_eq!(planner.defaults()[0].name(), "redlock + fence, batch 64");
    }
}

#[test]
fn a_default_run_measures_eleven_rows_at_one_delay_and_nothing_for_the_map() {
    let schedule = Schedule::new(&plan(""));
    let [leg] = &schedule.legs[..] else {
        panic!("{} legs", schedule.legs.len());
    };
    assert!(leg.refusals.is_empty() && leg.flows.is_empty() && !leg.saturates);
    assert!(schedule.spike.sales.is_empty() && schedule.spike.map_checks_max == 0);

    let trials = all_trials(&schedule);
    assert!(trials.iter().all(|trial| trial.conditions.rtt_ms == 1.0));
    let names = BTreeSet::from_iter(trials.iter().map(Trial::qualified_strategy));
    let expected = [
        "db-conditional-update",
        "db-unique-insert",
        "etcd",
        "no-lock",
        "ordinary batch",
        "ordinary redis-lock",
        "ordinary unit-rows",
        "ordinary update-last",
        "redis-lua",
        "redis-set-nx",
        "redlock",
        "zookeeper",
    ];
    assert_eq!(Vec::from_iter(names), expected);
}

#[test]
fn the_quick_profile_loads_a_lock_without_its_guard_once_unless_the_guards_are_named() {
    let names = |arguments: &str| {
        let trials = planner(&format!("--strategies etcd {arguments}")).sell_outs(0);
        let names = trials.iter().filter(|it| !it.is_twin).map(Trial::name);
        Vec::from_iter(BTreeSet::from_iter(names))
    };
    assert_eq!(
        names(""),
        ["etcd", "etcd + fence", "etcd + fence, batch 500", "no-lock"]
    );
    assert_eq!(names("--guards none,fence").len(), 6);
    assert!(names("--batch-max 64").contains(&"etcd, batch 64".to_string()));
}

#[test]
fn a_plan_says_whether_its_run_has_the_rates_for_a_map() {
    for (arguments, has_map, has_refusal_slices) in [
        ("", false, false),
        ("--strategies db-version --database sqlite", false, false),
        ("--profile standard", true, true),
        ("--replicated", true, true),
        ("--vary rtt_ms=1,3", true, false),
        ("--target http://127.0.0.1:1", true, false),
    ] {
        let mut plan = plan(arguments);
        describe_choices(&mut plan);
        assert_eq!(plan.has_map(), has_map, "{arguments}");
        let refusals = Planner::new(&plan).refusal_slices(0);
        assert_eq!(!refusals.is_empty(), has_refusal_slices, "{arguments}");
    }
}

#[test]
fn the_quick_profile_measures_batching_and_async_booking() {
    let planner = planner("--strategies=etcd,redis-lua");
    let mut names: Vec<_> = planner
        .to_slices(planner.strategy_trials(0), 2)
        .iter()
        .map(Trial::name)
        .collect();
    names.sort();
    let expected = [
        "etcd + fence",
        "etcd + fence (again)",
        "etcd + fence, batch 500",
        "redis-lua",
        "redis-lua, batch 500",
        "redis-lua, batch 500, async",
    ];
    assert_eq!(names, expected);
}

#[test]
fn variants_follow_the_profile_the_strategies_and_the_sweep() {
    let variants = |arguments: &str| -> Vec<_> {
        planner(arguments)
            .variants(0)
            .iter()
            .map(Trial::name)
            .collect()
    };
    assert!(variants("").is_empty());
    assert!(variants("--profile=standard --strategies=db-version").is_empty());
    assert_eq!(
        variants("--profile=standard").len(),
        Variant::iter().count()
    );
    assert_eq!(
        variants("--vary=skus=1,4"),
        [
            "redis-set-nx+activity-lock + fence",
            "redis-set-nx+sku-locks + fence"
        ]
    );
}

#[test]
fn loads_that_slices_cannot_measure_sell_out_in_every_block() {
    for option in ["--rate=100", "--vary=stock=20,40"] {
        assert_eq!(
            planner(&format!("{option} --blocks=7")).sell_out_blocks(),
            7
        );
    }
}

#[test]
fn conditions_combine_with_each_other_and_with_a_sweep() {
    let planner = planner("--rtt-ms 2 --processes 3 --skus 4 --vary hold_ms=5");
    let trials = [planner.sell_outs(0), planner.slices(0), planner.defaults()].concat();
    assert!(trials.iter().any(|trial| trial.conditions.hold_ms == 5.0));
    for trial in trials {
        assert_eq!(
            (
                trial.conditions.rtt_ms,
                trial.conditions.processes,
                trial.load.skus
            ),
            (2.0, Some(3), 4)
        );
    }
}

#[test]
fn only_a_longer_profile_without_conditions_adds_delayed_rows() {
    for (arguments, is_added) in [
        ("", true),
        ("--database mysql", true),
        ("--rtt-ms 0", false),
        ("--hold-ms 5", false),
        ("--vary crowd=8", false),
        ("--database sqlite", false),
        ("--target http://127.0.0.1:1", false),
    ] {
        let slices = planner(&format!("--profile standard {arguments}")).slices(0);
        let has_delay = slices.iter().any(|trial| trial.conditions.rtt_ms > 0.0);
        assert_eq!(has_delay, is_added, "{arguments}");
    }
}

#[test]
fn every_configuration_that_has_a_slice_is_warmed_up() {
    for arguments in [
        "",
        "--profile standard",
        "--profile standard --blocks 20",
        "--vary rtt_ms=1,2,5 --blocks 20",
    ] {
        for leg in Schedule::new(&plan(arguments)).legs {
            let slices = leg.slices.unwrap();
            let warm: Vec<_> = slices.warm_ups().iter().map(Trial::way).collect();
            assert!(warm.iter().any(|way| way.contains("update-last")));

            for block in &slices.blocks {
                for trial in block.slices.iter().chain(&block.fitting) {
                    assert!(warm.contains(&trial.way()), "{arguments}: {}", trial.way());
                }
            }
        }
    }
}

#[test]
fn every_batched_design_has_the_same_clients() {
    for (arguments, clients) in [
        ("", &[256][..]),
        ("--processes 3", &[384]),
        ("--vary crowd=8", &[8, 256]),
        ("--hold-ms 2", &[256]),
        ("--hold-ms 50", &[40]),
        ("--vary hold_ms=0,20,1000", &[2, 100, 256]),
    ] {
        let mut slices = planner(arguments).slices(0);
        slices.retain(Trial::is_batched);
        slices.sort_by_key(|it| it.load.crowd);
        slices.dedup_by_key(|it| it.load.crowd);
        assert_eq!(
            Vec::from_iter(slices.iter().map(|it| it.load.crowd)),
            clients
        );
    }
}

#[test]
fn the_spike_runs_only_finalists_that_have_a_rival() {
    for (arguments, count) in [
        ("", 5),
        ("--database mysql --rtt-ms 2", 5),
        ("--batch-max 1", 3),
        ("--database sqlite", 2),
        ("--ordinary read-first,buckets", 2),
        ("--strategies redis-lua", 0),
        ("--blocks 1", 0),
        ("--replicated", 5),
        ("--time-max-s 30", 0),
        ("--rate 100", 0),
        ("--vary skus=1,4", 0),
        ("--target http://127.0.0.1:1", 0),
    ] {
        let planner = planner(&format!("--profile standard {arguments}"));
        assert_eq!(planner.spikes().len(), count, "{arguments}");
    }
    for trial in planner("--profile standard").spikes() {
        assert_eq!(
            (trial.load.stock, trial.buyers(), trial.conditions.rtt_ms),
            (100, Some(5000), 1.0)
        );
    }
}

#[test]
fn only_the_control_has_concurrent_clients_at_a_fixed_rate() {
    for (arguments, clients) in [("--rate 60", 64), ("--rate 0.1 --crowd 1", 16)] {
        let trials = planner(arguments).sell_outs(0).into_iter();
        let (controls, others): (Vec<_>, Vec<_>) = trials.partition(|it| it.strategy() == CONTROL);
        assert!(!controls.is_empty());
        for control in controls {
            assert_eq!((control.load.rate, control.load.crowd), (None, clients));
        }
        assert!(others.iter().all(|trial| trial.load.rate.is_some()));
    }
}

#[test]
fn a_target_gets_no_trial_that_pays_or_is_meant_to_oversell() {
    let planner = planner("--profile standard --target http://127.0.0.1:1");
    assert!(planner.flows().is_empty());
    for trial in [planner.sell_outs(0), planner.slices(0)].concat() {
        assert!(trial.strategy() != CONTROL && !trial.has_checkout());
        assert!(!trial.strategy().has_lock() || trial.has_guard(Guard::Fence));
    }
}

/// Returns the trials of every stage that need no earlier result.
fn all_trials(schedule: &Schedule) -> Vec<Trial> {
    let locks = &schedule.locks;
    let mut trials = [
        &schedule.own_sales[..],
        &schedule.spike.sales,
        &schedule.defaults,
        &locks.rows,
        &schedule.crashes.rows,
    ]
    .concat();
    trials.extend(locks.long_slices(locks.rows.clone(), 1));
    trials.extend(locks.rows.iter().filter_map(Trial::crash));
    trials.extend(schedule.crashes.rows.iter().filter_map(Trial::crash));
    if let Some(steady) = &schedule.steady {
        trials.extend(steady.trials(steady.rows.clone(), 25.0, 1));
    }
    for leg in &schedule.legs {
        trials.extend(
            [
                leg.sell_outs.concat(),
                leg.refusals.concat(),
                leg.flows.clone(),
            ]
            .concat(),
        );
        for block in leg.slices.iter().flat_map(|slices| &slices.blocks) {
            trials.extend([&block.slices[..], &block.fitting].concat());
        }
    }
    trials
}

/// A report has only the stored form, in which the load helps to tell the workloads apart.
#[test]
fn every_trial_is_read_from_its_journal_as_it_was_scheduled() {
    let own_sale = Arguments::parse_from(["compare"])
        .resolve(Some("../../examples/batched-sale.toml".as_ref()));
    for plan in [
        plan(""),
        plan("--profile standard"),
        plan("--profile standard --vary skus=1,4"),
        plan("--rate 100 --arrivals stairs"),
        plan("--lock a redis true"),
        own_sale.ok().unwrap(),
    ] {
        let trials = all_trials(&Schedule::new(&plan));
        assert!(!trials.is_empty(), "{plan:?}");
        for mut trial in trials {
            let stored: Trial = serde_json::from_value(serde_json::json!(trial)).unwrap();
            trial.conditions.database = trial.conditions.database.family();
            assert_eq!(stored, trial);
        }
    }
}
