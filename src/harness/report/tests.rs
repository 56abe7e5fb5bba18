//! Keeps the catalogues consistent with what they describe, and the formats of a report with each other.

use strum::IntoEnumIterator;

use crate::domain::strategy::StrategyKind;
use crate::harness::bench::check::CHECKS;
use crate::harness::bench::fault::{FaultPlan, Profile};
use crate::harness::bench::metrics;
use crate::harness::document::Plot;
use crate::harness::run::load_run_or_report;
use crate::harness::text::{Text, by_id};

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

    let all_faults = FaultPlan {
        only: Vec::new(),
        strategies: Vec::new(),
        profile: Profile::Full,
        spare: false,
    };
    for scenario in all_faults.cells() {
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

#[test]
fn the_json_and_the_first_chart_have_the_design_that_the_summary_recommends() {
    let run = load_run_or_report("docs/results/replicated".as_ref()).unwrap();
    assert_eq!(
        super::export::json::report(&run)["conclusion"]["name"],
        "ordinary batch"
    );

    let opening = super::section::document(&run, "run".as_ref())
        .summary
        .conclusions
        .remove(0);
    assert!(
        Text::Sentences(opening.reasons)
            .to_string()
            .contains(r#"the design "batch""#)
    );
    let Plot::Bars(bars) = opening.chart.unwrap().plot else {
        panic!("the first chart has bars")
    };
    let kinds = |label: &str| {
        let group = bars.iter().filter(|bar| bar.label.to_string() == label);
        Vec::from_iter(group.map(|bar| (bar.kind.is_lock, bar.kind.is_batched)))
    };
    assert_eq!(kinds("ordinary batch"), [(false, true)]);
    assert_eq!(
        kinds("db-conditional-update"),
        [(false, false), (false, true)]
    );
    assert_eq!(kinds("etcd + fence"), [(true, false), (true, true)]);
}

#[test]
fn the_rates_under_a_fixed_delay_are_not_labelled_as_loopback() {
    let mut run = load_run_or_report("docs/results/replicated".as_ref()).unwrap();
    for (rtt_ms, label) in [(1.0, "1 ms"), (0.25, "0.25 ms"), (0.0, "loopback")] {
        run.plan["rtt_ms"] = rtt_ms.into();
        assert_eq!(run.headline_condition().label(&run).to_string(), label);
    }
}
