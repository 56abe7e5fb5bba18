//! The advice from the published runs.

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::*;
use crate::run::THROUGHPUT;

const COMPARISONS: [&str; 4] = ["compare", "mysql", "replicated", "replicated-mysql"];
const CASES: usize = 12;

fn published(name: &str) -> Run {
    load_run_or_report(format!("../../docs/results/{name}").as_ref()).unwrap()
}

pub(super) fn sale(toml: &str) -> Requirements {
    toml::from_str(&toml.replace(", ", "\n")).unwrap()
}

/// Returns the names of the designs that get a tick, from the simplest.
pub(super) fn ticks(run: &Run, sale: &Requirements) -> Vec<String> {
    let ranked = Ranking::new(run, sale).ranked.into_iter();
    ranked
        .filter(|it| it.assess().fit == Fit::Holds)
        .map(|it| it.row.name.clone())
        .collect()
}

pub(super) fn candidate<'a>(run: &'a Run, sale: &'a Requirements, name: &str) -> Candidate<'a> {
    let Ranking {
        ranked, ruled_out, ..
    } = Ranking::new(run, sale);
    ranked
        .into_iter()
        .chain(ruled_out)
        .find(|it| it.row.name == name)
        .unwrap()
}

/// The values include the sizes and the delay of the real sales, which overrule the model.
pub(super) fn random_sale(rng: &mut StdRng) -> Requirements {
    let mut any = |values: &[f64]| *values.choose(rng).unwrap();
    let rate = any(&[400.0, 1000.0, 3000.0, 5000.0, 10_000.0]);
    let is_ordinary = any(&[0.0, 1.0]) > 0.0;
    Requirements {
        stock: any(&[20.0, 100.0, 300.0, 1000.0, 3000.0]),
        buyers: Some((rate * any(&[1.0, 5.0, 5.0, 20.0])) as u32),
        peak_rate_per_s: rate,
        rtt_ms: Some(any(&[0.3, 0.6, 1.0, 1.0, 1.2, 2.5, 3.0, 4.0, 6.0, 30.0])),
        p99_ms: Some(any(&[300.0, 1000.0, 1000.0, 4000.0])),
        hold_ms: Some(any(&[0.0, 0.0, 0.0, 2.0])),
        transactions: is_ordinary.then_some(Transactions::Ordinary),
        extra_statements: if is_ordinary {
            any(&[0.0, 0.0, 3.0]) as u8
        } else {
            0
        },
        tolerated_loss: Loss::Second,
        ..Requirements::default()
    }
}

#[test]
fn an_easier_sale_or_a_faster_network_never_loses_a_tick() {
    let reliefs: [fn(&mut Requirements, f64); 7] = [
        |sale, share| sale.stock *= share,
        |sale, share| sale.buyers = sale.buyers.map(|it| (f64::from(it) * share) as u32),
        |sale, share| sale.peak_rate_per_s *= share,
        |sale, share| sale.rtt_ms = sale.rtt_ms.map(|it| it * share),
        |sale, share| sale.p99_ms = sale.p99_ms.map(|it| it / share),
        |sale, _| sale.rtt_ms = Some(0.0),
        |sale, _| (sale.hold_ms, sale.extra_statements) = (None, 0),
    ];
    let mut rng = StdRng::seed_from_u64(1);
    for name in COMPARISONS {
        let run = published(name);
        let mut checked = 0;
        for _ in 0..CASES {
            let hard = random_sale(&mut rng);
            let expected = ticks(&run, &hard);
            for relieve in reliefs.iter().filter(|_| !expected.is_empty()) {
                let mut easy = hard.clone();
                relieve(&mut easy, *[0.1, 0.5, 0.95].choose(&mut rng).unwrap());
                let kept = ticks(&run, &easy);
                let lost: Vec<_> = expected.iter().filter(|it| !kept.contains(it)).collect();
                assert!(
                    lost.is_empty(),
                    "{name} loses {lost:?} from {hard:?} to {easy:?}"
                );
                checked += 1;
            }
        }
        assert!(checked > 0, "{name} ticks nothing");
    }
}

#[test]
fn the_design_of_each_cell_gets_a_tick_at_the_rate_of_the_summary() {
    for name in COMPARISONS {
        let run = published(name);
        let mut cells = map_of(&run, Transactions::Ordinary);
        cells.extend(map_of(&run, Transactions::Flashlock));
        cells.retain(|cell| cell.assessment.fit == Fit::Holds);
        assert!(!cells.is_empty(), "{name}");
        for MapCell { demand, design, .. } in cells {
            let sale = Requirements {
                rtt_ms: Some(run.added_rtt_ms(run.headline_condition())),
                transactions: (design.trial.transactions() == Transactions::Ordinary)
                    .then_some(Transactions::Ordinary),
                tolerated_loss: Loss::Second,
                ..requirements(demand.units, demand.buyers_per_s)
            };
            assert!(
                ticks(&run, &sale).contains(&design.name),
                "{name}: {demand:?}"
            );

            let used = candidate(&run, &sale, &design.name)
                .speed()
                .unwrap()
                .rates
                .orders
                .per_s;
            let measured = run.at(design, run.headline_condition()).unwrap();
            assert_eq!(measured.figure(THROUGHPUT), Some(used));
        }
    }
}

#[test]
fn the_built_in_rates_give_the_advice_of_the_published_reports() {
    let mut rng = StdRng::seed_from_u64(2);
    for (name, deployment) in [
        ("compare", ""),
        ("mysql", "database = 'mysql'"),
        ("replicated", "replicated = true"),
        ("replicated-mysql", "database = 'mysql', replicated = true"),
    ] {
        let run = published(name);
        let built_in = built_in_run(&sale(deployment)).unwrap();
        assert_eq!(built_in.outcome, Outcome::Held);
        assert_eq!(
            built_in.plan.seed, run.plan.seed,
            "run docs/results/rates.sh"
        );
        for case in 0..CASES {
            let sale = Requirements {
                failover: case % 2 == 0,
                ..random_sale(&mut rng)
            };
            assert_eq!(
                ticks(&built_in, &sale),
                ticks(&run, &sale),
                "{name}: {sale:?}"
            );
        }
    }
}

#[test]
fn the_rates_between_two_delays_lie_between_theirs() {
    let run = published("mysql");
    let sales = [0.0, 0.5, 1.0, 2.0, 3.0].map(|ms| sale(&format!("rtt_ms = {ms}")));
    for name in [
        "db-conditional-update",
        "db-buckets, batch 64",
        "redis-lua, batch 64",
    ] {
        let speeds = sales
            .each_ref()
            .map(|sale| candidate(&run, sale, name).speed().unwrap());
        for rates in [
            speeds.map(|it| it.rates.orders.per_s),
            speeds.map(|it| it.refusals_per_s().unwrap()),
        ] {
            assert!(
                rates.is_sorted_by(|near, far| near.round() >= far.round()),
                "{name}: {rates:?}"
            );
        }
    }
    let between = sale("stock = 100, buyers = 25000, peak_rate_per_s = 5000, rtt_ms = 0.5");
    assert!(!ticks(&run, &between).is_empty());
}

#[test]
fn no_rate_or_wait_silently_ignores_a_requirement() {
    let run = published("mysql");
    for transactions in ["ordinary", "flashlock"] {
        let slow = sale(&format!(
            "stock = 100, rtt_ms = 1, hold_ms = 20, transactions = '{transactions}'"
        ));
        for candidate in Ranking::new(&run, &slow).eligible() {
            let rows = if candidate.row.name.contains("buckets") {
                16.0
            } else {
                1.0
            };
            assert!(candidate.speed().unwrap().rates.orders.per_s < 50.0 * rows);
            assert!(candidate.assess().waits.unwrap().longest_s() > 1.5 / rows);
        }
    }
    for other in ["database = 'postgres'", "replicated = true", "rtt_ms = 30"].map(sale) {
        let candidate = candidate(&run, &other, "db-conditional-update");
        assert!(candidate.assumed().is_some(), "{other:?}");
    }
}

#[test]
fn a_file_without_buyers_learns_how_its_design_fares_if_the_rate_lasts() {
    let run = published("mysql");
    let brief = sale("stock = 100, peak_rate_per_s = 10000, rtt_ms = 1, transactions = 'ordinary'");
    assert_eq!(brief.demand().buyers, 500.0);
    let advice = advise(&run, &brief);
    let reasons = advice.ranked[0].reasons.join(" ");
    assert!(
        reasons.contains("50,000 buyers come. This design is not shown to hold"),
        "{reasons}"
    );
    assert!(advice.would_change_it[0].contains("lasts for 5 s"));
    assert_eq!(
        Requirements {
            buyers: Some(500),
            ..brief
        }
        .sustained(),
        None
    );
}

#[test]
fn failover_is_judged_by_the_measured_outages() {
    let run = published("replicated");
    let objections = |toml, name| {
        Text::Sentences(candidate(&run, &sale(toml), name).objections_besides_speed()).to_string()
    };
    assert_eq!(objections("failover = true", "redlock + fence"), "");
    assert!(objections("failover = true", "redis-set-nx + fence").contains("sold nothing for"));
    assert_eq!(
        objections("failover = true, p99_ms = 20000", "redis-set-nx + fence"),
        ""
    );
}

#[test]
fn every_run_makes_the_same_choice_for_fairness() {
    let fair = sale("fairness = true, batching = false, stock = 20");
    for name in COMPARISONS {
        assert_eq!(
            choice(&published(name), &fair).unwrap(),
            "db-conditional-update",
            "{name}"
        );
    }
}

#[test]
fn a_lua_gate_is_simpler_than_a_redis_lock() {
    let ticked = ticks(
        &published("mysql"),
        &sale("stock = 5, transactions = 'ordinary'"),
    );
    let rank = |name| ticked.iter().position(|it| it == name).unwrap();
    assert!(rank("ordinary lua-gate") < rank("ordinary redis-lock"));
}

#[test]
fn a_map_is_about_one_kind_of_code() {
    for name in COMPARISONS {
        let run = published(name);
        let has_ordinary = run.ordinary().next().is_some();
        let cells = map(&run);
        assert!(!cells.is_empty(), "{name}");
        assert!(
            cells.iter().all(
                |it| (it.design.trial.transactions() == Transactions::Ordinary) == has_ordinary
            ),
            "{name}"
        );
    }
}
