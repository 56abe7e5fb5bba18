//! Keeps the catalogues consistent with what they describe, and the formats of a report with each other.

use std::collections::BTreeSet;
use std::path::Path;

use flashlock_document::text::{Language, Text};
use flashlock_document::{Document, Panel, Plot, format_number};
use flashlock_service::domain::activity::Booking;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::check::CHECKS;
use flashlock_trial::fault;
use flashlock_trial::metrics;
use strum::IntoEnumIterator;

use crate::by_id;
use crate::run::{Run, load_extract, load_run_or_report};

#[test]
fn every_id_has_a_message_that_matches_its_definition() {
    for strategy in StrategyKind::iter() {
        assert_eq!(
            by_id::use_case(strategy).to_string(),
            strategy.profile().choose_it_for
        );
        assert!(by_id::mechanism(strategy).to_string().ends_with('.'));
    }
    for check in CHECKS {
        assert_eq!(by_id::invariant(check.id).to_string(), check.promise);
    }
    for metric in [
        metrics::SPEED,
        metrics::LATENCY,
        metrics::COST,
        metrics::FLOW,
        metrics::CHECKOUT,
        metrics::ANSWERS,
        metrics::OWN_SALE,
        metrics::outage::METRICS,
        metrics::refusal::METRICS,
        metrics::slice::METRICS,
        metrics::steady::METRICS,
    ]
    .concat()
    {
        assert_eq!(by_id::metric(metric.name).to_string(), metric.head);
    }

    for scenario in fault::matrix() {
        assert_ne!(
            by_id::fault(scenario.fault.name),
            scenario.fault.name.into()
        );
        assert_ne!(
            by_id::point(scenario.of.at.name),
            scenario.of.at.name.into()
        );

        let name = scenario.name();
        let reason = by_id::scenario_reason(&name).map(|reason| reason.to_string());
        assert_eq!(reason.as_deref(), Some(scenario.of.why), "{name}");
    }
}

fn published(name: &str) -> Run {
    load_run_or_report(&Path::new("../../docs/results").join(name)).unwrap()
}

fn document(run: &Run) -> Document {
    super::section::document(run, "run".as_ref(), std::convert::identity)
}

/// Returns the labels in each panel of the first chart.
fn panels(run: &Run) -> Vec<Vec<String>> {
    let chart = document(run).summary.conclusions.remove(0).chart;
    let Plot::Bars(panels) = chart.unwrap().plot else {
        panic!("the first chart has bars")
    };
    let labels = |panel: &Panel| panel.bars.iter().map(|it| it.label.to_string()).collect();
    panels.iter().map(labels).collect()
}

fn opening(run: &Run) -> String {
    Text::Sentences(document(run).summary.conclusions.remove(0).reasons).to_string()
}

#[test]
fn the_json_and_the_first_chart_have_the_design_that_the_summary_recommends() {
    let run = published("replicated");
    assert_eq!(
        super::export::json::report(&run)["conclusion"]["name"],
        "ordinary batch"
    );
    assert!(opening(&run).contains(r#"the design "batch""#));
    assert_eq!(
        panels(&run)[0],
        ["batch", "unit-rows", "update-last", "redis-lock"]
    );
}

#[test]
fn the_first_chart_has_every_lock_of_the_service_with_and_without_batching() {
    let panels = panels(&published("compare"));
    let [own_code, batched, unbatched] = &panels[..] else {
        panic!("{panels:?}")
    };
    assert_eq!(own_code, &["batch", "update-last", "redis-lock"]);
    let locks = StrategyKind::iter().filter(|it| it.has_lock() && *it != StrategyKind::NoLock);
    let mut expected = BTreeSet::from_iter(locks.map(|it| format!("{it} + fence")));
    expected.extend(["db-conditional-update", "redis-lua"].map(String::from));
    for panel in [batched, unbatched] {
        assert_eq!(BTreeSet::from_iter(panel.clone()), expected);
    }
}

/// Returns the published replicated run without the rates of its ordinary transactions.
fn only_strategies() -> Run {
    let json = std::fs::read_to_string("../../docs/results/replicated/report.json").unwrap();
    let mut report: serde_json::Value = serde_json::from_str(&json).unwrap();
    report["ordinary"] = serde_json::json!([]);
    load_extract(&format!("[{report}]")).unwrap().remove(0)
}

#[test]
fn the_conclusion_counts_round_trips_and_has_a_ratio_only_of_ordinary_transactions() {
    for (run, has_ratio) in [
        (published("replicated"), true),
        (published("locks"), true),
        (only_strategies(), false),
    ] {
        let opening = opening(&run);
        assert!(opening.contains("them wait for 7, on any"), "{opening}");
        assert_eq!(opening.contains("times the rate"), has_ratio, "{opening}");
    }
    let mut run = published("compare");
    run.plan.extra_statements = 3;
    assert!(opening(&run).contains("them wait for 10, on any"));
}

#[test]
fn the_terminal_shows_one_table_on_one_screen() {
    for name in ["compare", "mysql", "replicated"] {
        let brief = document(&published(name)).brief.unwrap();
        for language in [Language::En, Language::Zh] {
            let screen = flashlock_document::export::terminal::summary(&brief, language);
            let rules = screen.lines().filter(|line| line.starts_with('─'));
            assert_eq!(rules.count(), 1, "{screen}");
            assert!(
                screen.lines().count() <= flashlock_document::Summary::LINES_MAX,
                "{screen}"
            );
            for row in ["\n  update-last ", "\n  no-lock"] {
                assert!(screen.contains(row), "{screen}");
            }
        }
    }
}

#[test]
fn the_terminal_shows_every_library_even_beyond_one_screen() {
    let run = published("locks");
    let brief = document(&run).brief.unwrap();
    let screen = flashlock_document::export::terminal::summary(&brief, Language::En);
    for row in run.libraries() {
        assert!(screen.contains(&format!("\n  {} ", row.name)), "{screen}");
    }
}

#[test]
fn the_terminal_groups_the_readers_code_apart_from_the_service() {
    let table = document(&published("compare"))
        .brief
        .unwrap()
        .tables
        .remove(0);
    let labels = Vec::from_iter(table.rows.iter().map(|row| row[0].render(Language::En)));
    let expected = [
        "In your own code:",
        "batch",
        "update-last",
        "redis-lock",
        "In flashlock's service:",
        "redis-set-nx + fence",
    ];
    assert_eq!(labels[..expected.len()], expected);

    let safety = |name: &str| {
        let row = labels.iter().position(|label| label == name).unwrap();
        table.rows[row].last().unwrap().render(Language::En)
    };
    assert_eq!(safety("redis-set-nx + fence"), "! safe only if fenced");
    assert_eq!(safety("db-conditional-update"), "✓ safe");
}

#[test]
fn a_table_under_another_condition_than_the_summarys_names_it() {
    let document = document(&published("compare"));
    let corner = |title: &str| {
        let mut sections = document.chapters.iter().flat_map(|it| &it.sections);
        let section = sections.find(|it| it.title.to_string() == title).unwrap();
        section.table.headings[0].to_string()
    };
    for title in [
        "Throughput",
        "CPU and I/O per order",
        "Whole flow",
        "What each variant gains or costs",
    ] {
        assert_eq!(corner(title), "Condition: loopback", "{title}");
    }
    assert_eq!(corner("What a winner and a loser cost"), "Condition: 1 ms");
}

#[test]
fn no_column_is_without_a_measurement_and_every_derived_figure_is_explained() {
    let own_sale = "../../tests/fixtures/2a7f1a9/own-sale.json";
    for name in ["compare", "mysql", "replicated", "locks", own_sale] {
        let document = document(&published(name));
        let conclusions = document.summary.conclusions.iter();
        let mut parts = Vec::from_iter(
            conclusions.map(|it| (&it.tables[..], Text::Sentences(it.notes.clone()))),
        );
        let sections = document.chapters.iter().flat_map(|it| &it.sections);
        parts.extend(sections.map(|it| (std::slice::from_ref(&it.table), it.note.clone())));

        for (tables, note) in parts {
            for table in tables.iter().filter(|it| !it.rows.is_empty()) {
                for (column, heading) in table.headings.iter().enumerate() {
                    let cells =
                        Vec::from_iter(table.rows.iter().map(|it| it[column].render(Language::En)));
                    let is_empty = |cell: &String| ["–", "n/a", "not run"].contains(&cell.as_str());
                    assert!(!cells.iter().all(is_empty), "{name}: {heading}");
                    if format!("{heading}{cells:?}").contains('†') {
                        assert!(note.to_string().contains("† "), "{name}: {heading}");
                    }
                }
            }
        }
    }
}

#[test]
fn a_run_without_a_map_concludes_from_its_rates_and_names_the_command_that_adds_it() {
    let mut run = published("compare");
    run.plan.profile = crate::plan::Profile::Quick;
    run.plan.omits_map = true;
    let summary = document(&run).summary;
    assert_eq!(summary.conclusions.len(), 2);
    assert_eq!(
        summary.conclusions[0].headline.to_string(),
        "You do not need a lock"
    );
    let opening = Text::Sentences(summary.conclusions[0].reasons.clone()).to_string();
    for part in [
        "times the rate",
        "(batch) sold",
        "examples/guides/choose-a-design.md",
    ] {
        assert!(opening.contains(part), "{part}: {opening}");
    }
    let notes = Text::Sentences(summary.notes).to_string();
    assert_eq!(notes.matches("--profile standard").count(), 1, "{notes}");
}

#[test]
fn a_row_that_missed_the_steady_rate_says_that_its_latency_was_skipped() {
    let mut run = published("compare");
    // This design sold 64 orders/s, and has no steady load.
    let skipped = |run: &Run| Vec::from_iter(run.skipped_steady_loads().map(|it| it.name.clone()));
    assert!(skipped(&run).is_empty());
    run.plan.steady_rate = Some(100.0);
    assert!(
        skipped(&run)
            .iter()
            .any(|name| name.starts_with("ordinary version"))
    );

    let notes = document(&run).summary.conclusions.remove(1).notes;
    let notes = Text::Sentences(notes).to_string();
    assert!(
        notes.contains("version") && notes.contains("was skipped"),
        "{notes}"
    );
    let limit: super::Limit = "ordinary version.steady_p99_ms > 1".parse().unwrap();
    let gaps = limit.check(&run, None).unwrap().gaps;
    assert!(gaps[0].contains("lower --latency-rate"), "{gaps:?}");
}

#[test]
fn the_terminals_table_has_the_rate_of_each_library() {
    let run = published("locks");
    let table = document(&run).brief.unwrap().tables.remove(0);
    for library in run.libraries() {
        let mut rows = table.rows.iter();
        let row = rows.find(|row| row[0].render(Language::En) == library.name);
        let rate = format_number(library.throughput().unwrap().value);
        assert_eq!(row.unwrap()[1].render(Language::En), rate);
    }
}

#[test]
fn a_pause_without_async_booking_is_no_evidence_for_it() {
    let run = published("compare");
    let faults = |booking| {
        let mut rows = run.results().iter();
        let row = rows
            .find(|it| it.strategy() == StrategyKind::RedisLua && it.trial.booking() == booking);
        run.confirmed_faults(row.unwrap()).count()
    };
    assert!(faults(Booking::Sync) > 0);
    assert_eq!(faults(Booking::Async), 0);
}

#[test]
fn the_rates_under_a_fixed_delay_are_not_labelled_as_loopback() {
    let mut run = load_run_or_report("../../docs/results/replicated".as_ref()).unwrap();
    for (rtt_ms, label) in [(1.0, "1 ms"), (0.25, "0.25 ms"), (0.0, "loopback")] {
        run.plan.conditions.rtt_ms = Some(rtt_ms);
        assert_eq!(run.headline_condition().label(&run).to_string(), label);
    }
}
