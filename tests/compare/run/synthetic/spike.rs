//! The spike, and the advice that follows from its sales.

use flashlock_trial::definition::{Configuration, Load, Purpose, Subject, Workload};

use super::*;

const SAME_SALE: &str = "stock = 2\nbuyers = 3\npeak_rate_per_s = 3\nrtt_ms = 0";

/// Creates a run with a spike, whose only loser waits for the given times without and with Redis.
fn run_with_spike(without_ms: f64, with_ms: f64) -> TempDir {
    let dir = ten_blocks(5.0, 1);
    for (strategy, ms) in [
        ("db-conditional-update", without_ms),
        ("redis-lua", with_ms),
    ] {
        let sale = Sale {
            batch_max: 64,
            ..Sale::sold_out(strategy)
        };
        sale.write_ten_blocks(dir.path());

        let trial = Trial {
            subject: Subject::Strategy(Configuration {
                batch_max: 64,
                ..Configuration::plain(strategy.parse().unwrap())
            }),
            workload: Workload::Sale(Purpose::Spike),
            load: Load {
                stock: 2,
                rate: Some(3.0),
                lasts_ms: Some(1000),
                ..Load::default()
            },
            ..Trial::default()
        };
        sale.with_ms_per_order(ms / 3.0)
            .write_as(&trial, dir.path());
    }
    dir
}

#[test]
fn a_run_that_failed_gives_no_answer() {
    let dir = run_with_spike(3000.0, 300.0);
    Sale::oversold("db-version").write(dir.path());
    let report = Report::new(dir.path(), Language::En);
    assert!(report.json["conclusion"].is_null());
    assert!(!report.markdown.contains("What should I build?"));
}

#[test]
fn advice_for_the_sale_of_the_spike_follows_its_result() {
    for (without_ms, sale, first) in [
        (3000.0, SAME_SALE, "redis-lua"),
        (3000.0, "stock = 2\nbuyers = 3\npeak_rate_per_s = 1", "db-"),
        (3000.0, "stock = 2\nbuyers = 3\nbatching = false", "db-"),
        (3000.0, "stock = 20", "db-"),
        (900.0, SAME_SALE, "db-"),
    ] {
        let dir = run_with_spike(without_ms, 300.0);
        let advice = advise(dir.path(), sale);
        let name = advice["ranked"][0]["name"].as_str().unwrap();
        assert!(name.starts_with(first), "{sale}: {advice}");
    }
}

#[test]
fn a_published_report_keeps_the_spike() {
    let dir = run_with_spike(3000.0, 300.0);
    Report::new(dir.path(), Language::En);
    for journal in flashlock_trial::journal::files(dir.path()).unwrap() {
        std::fs::remove_file(journal).unwrap();
    }
    assert_eq!(
        advise(dir.path(), SAME_SALE)["answer"]["assessment"]["measured_in"],
        "redis-lua, batch 64, spike"
    );
}

#[test]
fn the_spike_stays_out_of_released_arrays_and_of_a_strategys_limits() {
    let dir = run_with_spike(3000.0, 3000.0);
    let report = Report::new(dir.path(), Language::En);
    for released in ["results", "ordinary", "curves", "loads"] {
        assert!(!report.json[released].to_string().contains("spike"));
    }
    let csv = std::fs::read_to_string(dir.path().join("report.csv")).unwrap();
    assert!(csv.contains("\nspike,\"redis-lua, batch 64, spike\""));

    for (subject, expected) in [("redis-lua", 0), ("redis-lua, batch 64, spike", 4)] {
        let limit = format!("{subject}.time_to_sell_out_s > 1");
        let Finished { code, output } =
            flashlock(&["report", dir.path().to_str().unwrap(), "--fail-if", &limit]);
        assert_eq!(code, Some(expected), "{output}");
    }
}
