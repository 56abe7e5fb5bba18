//! The ranking and the map, on stored rates from PostgreSQL at 1 ms.

mod answers;
mod published;

use flashlock_lab::server::DatabaseKind;
use flashlock_trial::check::CHECKS;
use flashlock_trial::definition::{Deduction, Design, Front};
use serde_json::{Value as Json, json};

use super::*;
use crate::plan::OwnSale;
use crate::run::{Group, load_run_or_report};

/// Each design with its orders and refusals per second.
const RATES: [(Design, f64, f64); 5] = [
    (Design::new(Front::None, Deduction::Buckets), 1189.0, 1458.0),
    (
        Design::new(Front::Read, Deduction::UpdateLast),
        424.0,
        3086.0,
    ),
    (
        Design::new(Front::Lua, Deduction::UpdateLast),
        443.0,
        10_698.0,
    ),
    (Design::REDIS_LOCK, 111.0, 190.0),
    (
        Design::new(Front::Lua, Deduction::InsertOnly),
        1766.0,
        10_698.0,
    ),
];

/// Returns a row of `report.json` that has passed its checks.
fn row(design: Design, figures: &[(&str, f64)]) -> Json {
    let passed = json!({"verdict": "ok", "count": 0, "lines": []});
    json!({
        "name": design,
        "trial": {"strategy": design.strategy(), "variant": design, "guard": "none", "crowd": 64},
        "figures": figures.iter().map(|(name, value)| (*name, json!({"value": value}))).collect::<Json>(),
        "checks": CHECKS.iter().map(|check| (check.id, passed.clone())).collect::<Json>(),
        "trials": 1, "oversold_in": 0, "sold_out_in": 1, "void": 0,
    })
}

/// Returns a real sale of 100 units, with 5 s of arrivals.
fn sale(design: Design, rate: f64, losers_s: f64) -> Json {
    let figures = [
        ("time_to_sell_out_s", 0.3),
        ("winner_p99_ms", 200.0),
        ("loser_p99_ms", losers_s * 1e3),
    ];
    let mut sale = row(design, &figures);
    sale["trial"]["stock"] = 100.into();
    sale["trial"]["rate"] = rate.into();
    sale["trial"]["lasts_ms"] = 5000.into();
    sale
}

fn run_of(rows: &[Json]) -> Run {
    let mut control = row(Design::new(Front::Lua, Deduction::InsertOnly), &[]);
    control["trial"] = json!({"strategy": "no-lock", "guard": "none"});
    control["oversold_in"] = 1.into();
    let report = json!({
        "plan": {}, "environment": {}, "validity": {},
        "results": [control], "loads": rows, "curves": [], "faults": [],
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, report.to_string()).unwrap();
    load_run_or_report(file.path()).unwrap()
}

fn rates() -> Vec<Json> {
    RATES
        .map(|(design, orders, refusals)| {
            row(
                design,
                &[("selling_rate_per_s", orders), ("refusals_per_s", refusals)],
            )
        })
        .to_vec()
}

fn requirements(stock: f64, rate: f64) -> Requirements {
    Requirements {
        stock,
        buyers: Some(5 * rate as u32),
        peak_rate_per_s: rate,
        transactions: Some(Transactions::Ordinary),
        servers: vec!["redis".into()],
        ..Requirements::default()
    }
}

fn choice(run: &Run, requirements: &Requirements) -> Option<String> {
    Some(
        Ranking::new(run, requirements)
            .recommended()?
            .row
            .name
            .clone(),
    )
}

#[test]
fn the_simplest_design_that_holds_with_the_margin_is_chosen() {
    let run = run_of(&rates());
    for (stock, rate, expected) in [
        (50.0, 500.0, "read-first"),
        (30.0, 1000.0, "lua-gate"),
        (20.0, 2000.0, "lua-gate"),
        (1000.0, 300.0, "buckets"),
    ] {
        assert_eq!(
            choice(&run, &requirements(stock, rate)).unwrap(),
            expected,
            "{stock} at {rate}"
        );
    }
}

#[test]
fn real_sales_are_ranked_by_their_losers_too() {
    for (rate, losers_s, expected) in [
        (1000.0, [0.09, 0.20, 0.004], "read-first"),
        (3000.0, [5.8, 0.35, 0.006], "read-first"),
        (6000.0, [19.0, 5.0, 0.09], "lua-gate"),
    ] {
        let sales: Vec<_> = std::iter::zip(RATES, losers_s)
            .map(|((design, ..), wait)| sale(design, rate, wait))
            .collect();
        assert_eq!(
            choice(&run_of(&sales), &requirements(100.0, rate)).unwrap(),
            expected,
            "{rate}"
        );
    }
}

#[test]
fn if_none_holds_the_closest_is_named_with_its_limit() {
    let run = run_of(&rates());
    for (stock, rate, name, limit) in [
        (100.0, 50_000.0, "lua-gate", "The losers are the limit"),
        (15_000.0, 3000.0, "buckets", "The winners are the limit"),
    ] {
        let requirements = requirements(stock, rate);
        let ranking = Ranking::new(&run, &requirements);
        assert!(
            ranking
                .eligible()
                .all(|it| it.assess().holds() != Some(true))
        );
        let closest = ranking.closest().unwrap();
        assert_eq!(closest.row.name, name);
        assert!(
            Text::Sentences(closest.speed_reasons())
                .to_string()
                .contains(limit)
        );
    }
}

#[test]
fn a_sale_that_just_holds_loses_its_tick_on_an_unmeasured_deployment() {
    let run = run_of(&rates());
    let easy = || Requirements {
        p99_ms: Some(1000.0),
        ..requirements(50.0, 1000.0)
    };
    assert_eq!(choice(&run, &easy()).unwrap(), "lua-gate");
    for harder in [
        Requirements {
            replicated: Some(true),
            ..easy()
        },
        Requirements {
            database: Some(DatabaseKind::Mysql),
            ..easy()
        },
        Requirements {
            hold_ms: Some(500.0),
            ..easy()
        },
        Requirements {
            rtt_ms: Some(20.0),
            ..easy()
        },
    ] {
        assert_eq!(choice(&run, &harder), None);
    }
}

#[test]
fn a_real_sale_overrides_its_cell_and_casts_doubt_on_larger_ones() {
    let cells = |losers_s| {
        let mut check = sale(
            Design::new(Front::Lua, Deduction::UpdateLast),
            1000.0,
            losers_s,
        );
        check["trial"]["load_percent"] = 254.into();
        let run = run_of(&[
            row(
                Design::new(Front::Lua, Deduction::UpdateLast),
                &[("selling_rate_per_s", 2000.0), ("refusals_per_s", 40_000.0)],
            ),
            check,
        ]);
        let map = map(&run);
        (map[0].checks[0].contradicts(), map[1].assessment.fit)
    };
    assert_eq!(cells(0.1), (false, Fit::Holds));
    assert_eq!(cells(3.0), (true, Fit::Marginal));
}

#[test]
fn a_run_without_refusals_says_that_it_could_not_judge_the_losers() {
    let run = run_of(&[row(
        Design::new(Front::None, Deduction::Buckets),
        &[("selling_rate_per_s", 1189.0)],
    )]);
    let requirements = requirements(100.0, 50_000.0);
    let best = Ranking::new(&run, &requirements).recommended().unwrap();
    assert_eq!(best.assess().holds(), None);
    assert!(
        Text::Sentences(best.reasons())
            .to_string()
            .contains("could not judge the losers")
    );
}

#[test]
fn noisy_refusals_cannot_put_a_slower_strategy_on_the_map() {
    let strategy = |name: &str, orders, refusals| {
        let mut row = row(
            Design::new(Front::Lua, Deduction::InsertOnly),
            &[("selling_rate_per_s", orders), ("refusals_per_s", refusals)],
        );
        row["name"] = name.into();
        row["trial"] = json!({"strategy": name, "guard": "none", "crowd": 64, "batch_max": 1});
        row
    };
    for (orders, is_named) in [(500.0, false), (2000.0, true)] {
        let mut run = run_of(&[
            strategy("db-conditional-update", 1000.0, 3000.0),
            strategy("db-for-update", orders, 20_000.0),
        ]);
        for row in run.rows_mut() {
            row.group = Group::Results;
        }
        assert_eq!(
            map(&run)
                .iter()
                .any(|cell| cell.design.name == "db-for-update"),
            is_named
        );
    }
}

#[test]
fn the_checks_start_with_the_largest_cells_that_the_map_names() {
    let rows = [
        (
            Design::new(Front::Read, Deduction::UpdateLast),
            1200.0,
            16_000.0,
        ),
        (Design::BATCH, 1700.0, 60_000.0),
    ]
    .map(|(design, orders, refusals)| {
        row(
            design,
            &[("selling_rate_per_s", orders), ("refusals_per_s", refusals)],
        )
    });
    let run = run_of(&rows);
    let checks: Vec<_> = follow_up::boundaries(&run)
        .iter()
        .map(|(design, sale)| format!("{}, {} at {}", design.name, sale.units, sale.buyers_per_s))
        .collect();
    assert_eq!(
        checks,
        [
            "batch, 100 at 10000",
            "batch, 1000 at 3000",
            "read-first, 100 at 3000",
            "batch, 3000 at 3000"
        ]
    );
}

#[test]
fn only_a_result_within_the_noise_is_repeated() {
    let designs = [
        Design::new(Front::Read, Deduction::UpdateLast),
        Design::new(Front::None, Deduction::Buckets),
        Design::new(Front::Lua, Deduction::UpdateLast),
    ];
    for (waits, repeated) in [
        ([0.3, 0.3, 0.1], &[][..]),
        ([1.2, 0.3, 0.1], &designs[..2]),
        ([20.0, 8.0, 9.7], &designs[1..]),
        ([20.0, 4.0, 9.7], &[]),
    ] {
        let sales: Vec<_> = std::iter::zip(designs, waits)
            .map(|(design, wait)| sale(design, 1000.0, wait))
            .collect();
        let mut run = run_of(&sales);
        run.plan.own_sale = Some(OwnSale {
            requirements: requirements(100.0, 1000.0),
            source: String::new(),
        });
        let chosen: Vec<_> = follow_up::undecided(&run)
            .iter()
            .filter_map(|it| it.design())
            .collect();
        assert_eq!(chosen, repeated, "{waits:?}");
    }
}

/// Returns a run with two service processes, in which `batch` is the fastest design.
fn run_with_batch() -> Run {
    let rows = [
        (
            Design::new(Front::Read, Deduction::UpdateLast),
            400.0,
            5000.0,
        ),
        (Design::BATCH, 5000.0, 20_000.0),
        (
            Design::new(Front::None, Deduction::Buckets),
            1500.0,
            20_000.0,
        ),
        (
            Design::new(Front::Flag, Deduction::UpdateLast),
            400.0,
            20_000.0,
        ),
        (
            Design::new(Front::Lua, Deduction::Buckets),
            1500.0,
            20_000.0,
        ),
    ]
    .map(|(design, orders, refusals)| {
        let mut row = row(
            design,
            &[("selling_rate_per_s", orders), ("refusals_per_s", refusals)],
        );
        row["trial"]["rtt_ms"] = 1.into();
        row["figures"]["round_trip_ms"] = json!({"value": 1.6});
        row
    });
    let mut run = run_of(&rows);
    run.plan.conditions.rtt_ms = Some(1.0);
    for row in run.rows_mut() {
        row.processes = 2;
    }
    run
}

#[test]
fn batching_ranks_after_a_read_and_before_buckets_flags_and_lua() {
    let run = run_with_batch();
    let small = requirements(10.0, 100.0);
    let ranked = Ranking::new(&run, &small).ranked;
    assert_eq!(
        Vec::from_iter(ranked.iter().map(|it| it.row.name.as_str())),
        [
            "read-first",
            "batch",
            "flag-update-last",
            "buckets",
            "lua-buckets"
        ]
    );

    for (batching, expected) in [
        (None, "batch"),
        (Some(true), "batch"),
        (Some(false), "buckets"),
    ] {
        let sale = Requirements {
            batching,
            ..requirements(1000.0, 1000.0)
        };
        assert_eq!(choice(&run, &sale).unwrap(), expected);
    }
}

#[test]
fn the_map_names_the_ordinary_batch() {
    let run = run_with_batch();
    let cells = map(&run);
    let cell = cells.iter().find(|it| it.demand.units == 1000.0).unwrap();
    assert_eq!(cell.design.name, "batch");
}

#[test]
fn a_batch_pays_for_the_extra_statements_of_each_order() {
    let run = run_with_batch();
    // Each process has one queue. With this round trip, two booked 187 orders/s on MySQL.
    for (processes, expected) in [(1, 85.0..105.0), (2, 170.0..210.0)] {
        let sale = Requirements {
            extra_statements: 5,
            processes: Some(processes),
            ..requirements(5000.0, 1000.0)
        };
        let ranking = Ranking::new(&run, &sale);
        let batch = ranking
            .eligible()
            .find(|it| it.row.name == "batch")
            .unwrap();
        let rate = batch.speed().unwrap().rates.orders.per_s;
        assert!(expected.contains(&rate), "{rate}");
        assert_eq!(batch.assess().fit, Fit::Fails);
    }
}

#[test]
fn a_batch_pays_for_the_work_of_each_order_under_the_lock() {
    let run = run_with_batch();
    for (hold_ms, expected) in [(50.0, 19.0..20.0), (2.0, 450.0..500.0)] {
        let sale = Requirements {
            hold_ms: Some(hold_ms),
            ..requirements(5000.0, 5000.0)
        };
        let ranking = Ranking::new(&run, &sale);
        let mut candidates = ranking.eligible();
        let batch = candidates.find(|it| it.row.name == "batch").unwrap();
        let rate = batch.speed().unwrap().rates.orders.per_s;
        assert!(expected.contains(&rate), "{rate}");
        assert_eq!(batch.assess().fit, Fit::Fails);
    }
}

#[test]
fn a_quick_run_has_no_map() {
    let mut run = run_with_batch();
    assert!(!map(&run).is_empty());
    run.plan.omits_map = true;
    assert!(map(&run).is_empty());
    assert_eq!(
        answer::standard_command(&run),
        "flashlock compare --database postgres --rtt-ms 1 --profile standard"
    );
}
