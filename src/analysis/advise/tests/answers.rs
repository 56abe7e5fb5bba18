//! The answers from the built-in rates, for any deployment and against the sales of the Java shops.

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::published::{candidate, random_sale, sale, ticks};
use super::*;
use crate::run::load_extract;

/// A row of `docs/results/java-sales.csv`.
#[derive(Debug, serde::Deserialize)]
struct JavaSale {
    cpu: String,
    design: String,
    extra_statements: u8,
    units: f64,
    buyers_per_s: f64,
    /// `None` if buyers gave up, which they did 5 s after the last arrival.
    #[serde(deserialize_with = "csv::invalid_option")]
    p99_s: Option<f64>,
}

impl JavaSale {
    fn all() -> Vec<Self> {
        let mut reader = csv::Reader::from_path("../../docs/results/java-sales.csv").unwrap();
        reader.deserialize().map(Result::unwrap).collect()
    }

    fn is_ticked(&self, run: &Run, limit_s: f64) -> bool {
        let sale = Requirements {
            rtt_ms: Some(1.0),
            p99_ms: Some(limit_s * 1e3),
            extra_statements: self.extra_statements,
            are_statements_batched: true,
            ..requirements(self.units, self.buyers_per_s)
        };
        candidate(run, &sale, &format!("ordinary {}", self.design))
            .assess()
            .fit
            == Fit::Holds
    }
}

fn mysql() -> Run {
    built_in_run(&sale("database = 'mysql'")).unwrap()
}

fn ordinary(toml: &str) -> Requirements {
    sale(&format!("{toml}, transactions = 'ordinary', p99_ms = 1000"))
}

/// Pairs the MySQL comparison of each machine with the Java sales that ran on it.
fn java_sales_by_machine() -> Vec<(Run, Vec<JavaSale>)> {
    let xeon = std::fs::read_to_string("../../tests/fixtures/a672d4f/mysql-rates.json").unwrap();
    let mut unpaired = JavaSale::all();
    let mut machines = Vec::new();
    for run in [mysql(), load_extract(&xeon).unwrap().remove(0)] {
        let cpu = run.machine_fact("cpu").unwrap();
        let sales = Vec::from_iter(unpaired.extract_if(.., |sale| sale.cpu == cpu));
        assert!(!sales.is_empty(), "no Java sale ran on {cpu}");
        machines.push((run, sales));
    }
    assert!(unpaired.is_empty(), "these have no rates: {unpaired:?}");
    machines
}

#[test]
fn no_limit_that_a_java_shop_has_missed_on_the_same_machine_is_ticked() {
    for (run, sales) in java_sales_by_machine() {
        for sale in sales {
            assert!(
                !sale.is_ticked(&run, 0.99 * sale.p99_s.unwrap_or(5.0)),
                "{sale:?}"
            );
        }
    }
}

#[test]
fn the_built_in_rates_tick_no_sale_that_missed_one_second_on_any_machine() {
    let run = mysql();
    let mut missed = JavaSale::all();
    missed.retain(|sale| sale.p99_s.is_none_or(|seconds| seconds > 1.0));
    assert!(!missed.is_empty());
    for sale in missed {
        assert!(!sale.is_ticked(&run, 1.0), "{sale:?}");
    }
}

#[test]
fn the_sales_that_took_a_quarter_of_their_limit_mostly_keep_their_tick() {
    for (run, mut easy) in java_sales_by_machine() {
        easy.retain(|sale| sale.p99_s.is_some_and(|seconds| seconds < 0.25));
        let kept = easy.iter().filter(|sale| sale.is_ticked(&run, 1.0)).count();
        assert!(4 * kept > 3 * easy.len(), "{kept} of {}", easy.len());
    }
}

#[test]
fn every_deployment_has_an_answer_and_a_longer_delay_gains_no_tick() {
    let mut rng = StdRng::seed_from_u64(3);
    for database in ["postgres", "mysql", "mariadb", "sqlite"] {
        for replicated in [false, true] {
            let deployment = sale(&format!(
                "database = '{database}', replicated = {replicated}"
            ));
            let run = built_in_run(&deployment).unwrap();
            for _ in 0..2 {
                let mut sale = Requirements {
                    database: deployment.database,
                    replicated: deployment.replicated,
                    skus: [1, 1, 4, 20].choose(&mut rng).copied(),
                    processes: [1, 2, 8].choose(&mut rng).copied(),
                    ..random_sale(&mut rng)
                };
                sale.peak_rate_per_s *= [0.001, 0.1, 1.0, 100.0].choose(&mut rng).unwrap();

                let mut further = Vec::new();
                for rtt_ms in [100.0, 30.0, 6.0, 3.1, 3.0, 1.1, 1.0, 0.5, 0.0] {
                    sale.rtt_ms = Some(rtt_ms);
                    assert!(Ranking::new(&run, &sale).answer().is_some(), "{sale:?}");
                    let nearer = ticks(&run, &sale);
                    assert!(
                        further.iter().all(|it| nearer.contains(it)),
                        "{further:?}: {sale:?}"
                    );
                    further = nearer;
                }
            }
        }
    }
}

#[test]
fn an_easy_sale_is_ticked_on_any_deployment_and_says_what_was_assumed() {
    for (deployment, is_assumed) in [
        ("database = 'mariadb', rtt_ms = 1", true),
        ("database = 'mysql', rtt_ms = 6", true),
        ("database = 'mariadb', replicated = true, rtt_ms = 30", true),
        ("database = 'mysql', replicated = true", false),
        ("database = 'postgres', replicated = true", false),
    ] {
        let sale = ordinary(&format!("stock = 5, peak_rate_per_s = 1, {deployment}"));
        let run = built_in_run(&sale).unwrap();
        let answer = Ranking::new(&run, &sale).answer().unwrap();
        assert_eq!(answer.assess().fit, Fit::Holds, "{deployment}");
        assert_eq!(answer.assumed().is_some(), is_assumed, "{deployment}");
    }
}

#[test]
fn the_advice_for_ordinary_transactions_on_any_published_deployment_has_a_lock() {
    for database in ["postgres", "mysql"] {
        for replicated in [false, true] {
            let deployment = format!("database = '{database}', replicated = {replicated}");
            let sale = ordinary(&format!("stock = 5, peak_rate_per_s = 1, {deployment}"));
            let ticked = ticks(&built_in_run(&sale).unwrap(), &sale);
            assert!(
                ticked.iter().any(|it| it == "ordinary redis-lock"),
                "{deployment}: {ticked:?}"
            );
        }
    }
}

#[test]
fn a_distant_database_calls_for_batches_and_for_its_own_comparison() {
    let run = mysql();
    let sale = ordinary("stock = 1000, peak_rate_per_s = 1000, rtt_ms = 30");
    assert_eq!(
        Ranking::new(&run, &sale).answer().unwrap().row.name,
        "ordinary batch"
    );
    assert_eq!(
        compare_command(&run, &sale),
        "flashlock compare --database mysql --rtt-ms 30 --profile standard"
    );
}

#[test]
fn a_sale_beyond_the_machine_learns_which_rate_it_exceeds() {
    let run = run_of(&rates());
    for (stock, rate, expected) in [
        (100.0, 200_000.0, "losers need 9.3 times"),
        (50_000.0, 10_000.0, "winners need 4.2 times"),
    ] {
        let sale = requirements(stock, rate);
        let reasons = Text::Sentences(Ranking::new(&run, &sale).answer().unwrap().speed_reasons())
            .to_string();
        assert!(reasons.contains(expected), "{reasons}");
    }
}

#[test]
fn more_products_or_processes_make_batches_smaller() {
    let run = mysql();
    let refusals = |option: &str| {
        let sale = ordinary(&format!("rtt_ms = 1, {option}"));
        candidate(&run, &sale, "ordinary batch")
            .speed()
            .unwrap()
            .refusals_per_s()
            .unwrap()
    };
    // These shares are those of `docs/results/benchmarks.md`.
    for (option, measured) in [("skus = 20", 0.50), ("processes = 8", 0.64)] {
        let share = refusals(option) / refusals("skus = 1");
        assert!((share - measured).abs() < 0.1, "{option}: {share}");
    }
}

#[test]
fn the_sale_of_the_spring_shop_leads_to_its_recipe() {
    let run = mysql();
    let sale = ordinary(
        "stock = 1000, buyers = 10000, peak_rate_per_s = 2000, rtt_ms = 1, extra_statements = 4",
    );
    assert!(ticks(&run, &sale).is_empty());
    assert_eq!(
        ticks(&run, &with_batched_statements(&run, &sale).unwrap()),
        ["ordinary batch"]
    );
}
