//! Tests the verdict of a fault scenario, and its effect on the strategy's safety verdict.

use std::path::Path;
use std::process::Command;

use flashlock_analysis::run;
use flashlock_document::Outcome;
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Conditions, Trial, Workload};
use flashlock_trial::journal::{Answer, Call, Cell, EventKind, Journal, Phase};
use serde_json::Value;

/// Returns the history of a sale of two units in which each user in `sold` has a confirmed order.
fn sale(sold: &[&str]) -> Vec<EventKind> {
    let call = |user: &str, answer, order| {
        EventKind::Call(Call {
            due: 1,
            sent: 1,
            user: user.to_string(),
            key: 0,
            answer,
            order,
        })
    };
    let mut events = vec![EventKind::Phase(Phase::Selling)];
    events.extend(
        sold.iter()
            .map(|user| call(user, Answer::Booked, Some(format!("activity.{user}")))),
    );
    events.extend([
        call("late", Answer::SoldOut, None),
        EventKind::Phase(Phase::Over),
        EventKind::Stock {
            total: 2,
            available: 0,
        },
    ]);
    events.extend(sold.iter().map(|user| {
        let id = user.to_string();
        let user = user.to_string();
        let state = "PENDING_PAYMENT".to_string();
        EventKind::Order {
            id,
            user,
            state,
            is_live: true,
            units: 1,
            events: 1,
        }
    }));
    events
}

fn write(dir: &Path, file: &str, fault: Option<&str>, events: Vec<EventKind>) {
    let trial = Trial {
        subject: StrategyKind::RedisSetNx.into(),
        workload: fault.map_or(Workload::SellOut, |it| Workload::Fault(it.into())),
        ..Trial::default()
    };
    let journal = Journal::default();
    events
        .into_iter()
        .for_each(|kind| journal.add("stage", kind));
    journal.write(&dir.join(file), &trial).unwrap();
}

/// Returns a scenario that oversells one unit and is expected to oversell `oversold` units.
fn cell(oversold: i64, is_answer_right: bool) -> Vec<EventKind> {
    let name = "holder_pause.redis-set-nx.none.write".into();
    let breaks = if oversold > 0 {
        vec!["S1".into(), "S2".into()]
    } else {
        Vec::new()
    };
    let cell = Cell {
        name,
        breaks,
        recovery_ms_max: 5000,
        why: "it has to".into(),
    };
    let mut events = vec![EventKind::Cell(cell), EventKind::Struck];
    events.extend(sale(&["u1", "u2", "u3"]));
    events.push(EventKind::Healed);
    events.push(EventKind::Landed {
        sold: 1,
        waiting: 0,
        oversold,
        is_answer_right,
    });
    events
}

struct Reported {
    outcome: Outcome,
    report: Value,
    faults: Value,
}

/// Builds a report from the journals that `write` puts in a directory.
fn report_on(write: impl Fn(&Path)) -> Reported {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("plan.json"), "{}").unwrap();
    std::fs::write(dir.path().join("environment.json"), "{}").unwrap();
    write(dir.path());
    let mut program = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    program.arg("report").arg(dir.path()).output().unwrap();
    let outcome = run::load(dir.path()).unwrap().outcome;
    let json = |name: &str| {
        serde_json::from_slice(&std::fs::read(dir.path().join(name)).unwrap()).unwrap()
    };
    Reported {
        outcome,
        report: json("report.json"),
        faults: json("faults.json"),
    }
}

#[test]
fn a_scenario_passes_only_with_the_predicted_outcome() {
    let outcome = |events: &dyn Fn() -> Vec<EventKind>| {
        report_on(|dir| write(dir, "cell.jsonl", Some("pause"), events())).outcome
    };
    assert_eq!(outcome(&|| cell(1, true)), Outcome::Held);
    assert_eq!(
        outcome(&|| cell(2, true)),
        Outcome::Violated,
        "the oversold count differs"
    );
    assert_eq!(
        outcome(&|| cell(0, true)),
        Outcome::Violated,
        "no overselling was expected"
    );
    assert_eq!(
        outcome(&|| cell(1, false)),
        Outcome::Violated,
        "the victim received an unexpected response"
    );

    let without_proof = || {
        cell(1, true)
            .into_iter()
            .filter(|kind| !matches!(kind, EventKind::Landed { .. }))
            .collect()
    };
    assert_eq!(outcome(&without_proof), Outcome::Unknown);

    let too_late = || {
        let mut events = cell(1, true);
        let EventKind::Cell(cell) = &mut events[0] else {
            panic!("the first event must be the cell")
        };
        cell.recovery_ms_max = 0;
        events
    };
    assert_eq!(
        outcome(&too_late),
        Outcome::Violated,
        "recovery took too long"
    );

    let with_a_lost_order = || {
        let is_lost =
            |kind: &EventKind| matches!(kind, EventKind::Order { user, .. } if user == "u1");
        cell(1, true)
            .into_iter()
            .filter(|kind| !is_lost(kind))
            .collect()
    };
    assert_eq!(
        outcome(&with_a_lost_order),
        Outcome::Violated,
        "an order is lost as well"
    );
}

fn unconfirmed(mut events: Vec<EventKind>) -> Vec<EventKind> {
    events.retain(|kind| !matches!(kind, EventKind::Landed { .. }));
    events
}

/// Returns a confirmed scenario that is predicted to oversell nothing, and does not.
fn safe_cell() -> Vec<EventKind> {
    let mut events = cell(0, true);
    events.retain(|kind| match kind {
        EventKind::Call(Call { user, .. }) | EventKind::Order { user, .. } => user != "u3",
        _ => true,
    });
    events
}

#[test]
fn a_violation_counts_even_if_its_fault_was_not_confirmed() {
    let attempts = |first: &dyn Fn() -> Vec<EventKind>, last: &dyn Fn() -> Vec<EventKind>| {
        let Reported {
            outcome, faults, ..
        } = report_on(|dir| {
            write(dir, "cell.attempt-1.jsonl", Some("pause"), first());
            write(dir, "cell.jsonl", Some("pause"), last());
        });
        assert_eq!(faults[0]["retries"], 1);
        (outcome, faults[0]["verdict"].as_str().unwrap().to_string())
    };
    let missed = || unconfirmed(safe_cell());
    let surprise = || unconfirmed(cell(0, true));
    let predicted = || unconfirmed(cell(1, true));
    let oversold = |outcome| (outcome, "violated(1)".to_string());

    assert_eq!(attempts(&missed, &safe_cell), (Outcome::Held, "ok".into()));
    assert_eq!(attempts(&missed, &missed).0, Outcome::Unknown);
    assert_eq!(attempts(&surprise, &safe_cell), oversold(Outcome::Violated));
    assert_eq!(attempts(&surprise, &missed), oversold(Outcome::Violated));
    assert_eq!(attempts(&missed, &surprise), oversold(Outcome::Violated));
    assert_eq!(attempts(&predicted, &predicted), oversold(Outcome::Unknown));
    assert_eq!(
        attempts(&predicted, &|| cell(1, true)),
        oversold(Outcome::Held)
    );
}

#[test]
fn only_mariadb_bounds_the_stall_of_an_open_transaction() {
    let worst_stall = |version: &str| {
        let Reported { report, .. } = report_on(|dir| {
            let environment = serde_json::json!({"mariadb": {"version": version}});
            std::fs::write(dir.join("environment.json"), environment.to_string()).unwrap();
            let trial = Trial {
                subject: StrategyKind::DbForUpdate.into(),
                conditions: Conditions {
                    database: DatabaseKind::Mariadb,
                    ..Conditions::default()
                },
                ..Trial::default()
            };
            let journal = Journal::default();
            for kind in sale(&["u1", "u2"]) {
                journal.add("buyer", kind);
            }
            journal.write(&dir.join("sale.jsonl"), &trial).unwrap();
        });
        report["results"][0]["stall"]["worst"].clone()
    };
    assert_eq!(worst_stall("10.11.14-MariaDB")["seconds"], 12.0);
    assert_eq!(worst_stall("8.4.2")["setting"], "wait_timeout");
}

#[test]
fn a_strategy_is_as_safe_as_its_worst_fault() {
    let verdict = |has_fault: bool| {
        let Reported { report, faults, .. } = report_on(|dir| {
            write(dir, "sale.jsonl", None, sale(&["u1", "u2"]));
            if has_fault {
                write(dir, "cell.jsonl", Some("pause"), cell(1, true));
            }
        });
        (
            report["results"][0]["safety"]["verdict"]
                .as_str()
                .unwrap()
                .to_string(),
            faults[0]["verdict"].clone(),
        )
    };
    assert_eq!(
        verdict(true),
        ("violated".to_string(), "violated(1)".into())
    );
    assert_eq!(
        verdict(false).0,
        "unknown",
        "an unguarded lock is unproven until a fault tests it"
    );
}

/// Measurements are discarded if a server exited during the trial.
#[test]
fn a_sale_that_lost_a_server_is_void() {
    let void = |more: Vec<EventKind>| {
        let events = || {
            sale(&["u1", "u2"])
                .into_iter()
                .chain(more.clone())
                .collect()
        };
        report_on(|dir| write(dir, "sale.jsonl", None, events())).report["results"][0]["void"]
            .clone()
    };
    assert_eq!([void(vec![]), void(vec![EventKind::Died])], [0, 1]);
}
