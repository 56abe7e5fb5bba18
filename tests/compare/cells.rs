//! How a cell of the matrix of faults is judged, and what it says of its strategy.

use std::path::Path;

use flashlock::bench::journal::{Answer, Call, Cell, Journal, Phase, What};
use flashlock::bench::plan::Trial;
use flashlock::report::{Options, Outcome, report};
use serde_json::Value;

/// What is seen of a sale of two units, in which each of these users has a confirmed order.
fn sale(sold: &[&str]) -> Vec<What> {
    let call = |user: &str, answer, order| {
        What::Call(Call {
            due: 1,
            sent: 1,
            user: user.to_string(),
            key: 0,
            answer,
            order,
        })
    };
    let mut seen = vec![What::Phase(Phase::Selling)];
    seen.extend(
        sold.iter()
            .map(|user| call(user, Answer::Booked, Some(format!("activity.{user}")))),
    );
    seen.extend([
        call("late", Answer::SoldOut, None),
        What::Phase(Phase::Over),
        What::Stock {
            total: 2,
            available: 0,
        },
    ]);
    seen.extend(sold.iter().map(|user| {
        let (id, user, state) = (
            user.to_string(),
            user.to_string(),
            "PENDING_PAYMENT".to_string(),
        );
        What::Order {
            id,
            user,
            state,
            is_live: true,
            units: 1,
            events: 1,
        }
    }));
    seen
}

fn write(dir: &Path, file: &str, fault: Option<&str>, seen: Vec<What>) {
    let (strategy, guard) = ("redis-set-nx".to_string(), "none".to_string());
    let trial = Trial {
        strategy,
        guard,
        fault: fault.map(String::from),
        ..Trial::default()
    };
    let journal = Journal::default();
    seen.into_iter().for_each(|what| journal.add("stage", what));
    journal.write(&dir.join(file), &trial).unwrap();
}

/// A cell in which so many have to be oversold, and three are sold of two.
fn cell(oversold: i64, is_answer_right: bool) -> Vec<What> {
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
    let mut seen = vec![What::Cell(cell), What::Struck];
    seen.extend(sale(&["u1", "u2", "u3"]));
    seen.push(What::Healed);
    seen.push(What::Landed {
        sold: 1,
        waiting: 0,
        oversold,
        is_answer_right,
    });
    seen
}

fn judged(write: impl Fn(&Path)) -> (Outcome, Value, Value) {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("plan.json"), "{}").unwrap();
    std::fs::write(dir.path().join("environment.json"), "{}").unwrap();
    write(dir.path());
    let outcome = report(dir.path(), &Options::default()).unwrap();
    let json = |name: &str| {
        serde_json::from_slice(&std::fs::read(dir.path().join(name)).unwrap()).unwrap()
    };
    (outcome, json("report.json"), json("faults.json"))
}

#[test]
fn only_what_was_predicted_is_as_expected() {
    let outcome = |seen: &dyn Fn() -> Vec<What>| {
        judged(|dir| write(dir, "cell.jsonl", Some("pause"), seen())).0
    };
    assert_eq!(outcome(&|| cell(1, true)), Outcome::Held);
    assert_eq!(
        outcome(&|| cell(2, true)),
        Outcome::Violated,
        "another number"
    );
    assert_eq!(
        outcome(&|| cell(0, true)),
        Outcome::Violated,
        "none was to be oversold"
    );
    assert_eq!(
        outcome(&|| cell(1, false)),
        Outcome::Violated,
        "the server said something else"
    );
    let without_proof = || {
        cell(1, true)
            .into_iter()
            .filter(|what| !matches!(what, What::Landed { .. }))
            .collect()
    };
    assert_eq!(outcome(&without_proof), Outcome::Unknown);
    let too_late = || {
        let mut seen = cell(1, true);
        let What::Cell(cell) = &mut seen[0] else {
            panic!("it begins with its cell")
        };
        cell.recovery_ms_max = 0;
        seen
    };
    assert_eq!(
        outcome(&too_late),
        Outcome::Violated,
        "nobody could buy for too long"
    );
    let with_a_lost_order = || {
        let is_lost = |what: &What| matches!(what, What::Order { user, .. } if user == "u1");
        cell(1, true)
            .into_iter()
            .filter(|what| !is_lost(what))
            .collect()
    };
    assert_eq!(
        outcome(&with_a_lost_order),
        Outcome::Violated,
        "an order is lost as well"
    );
}

#[test]
fn a_strategy_is_as_safe_as_its_worst_fault() {
    let verdict = |has_fault: bool| {
        let (_, report, faults) = judged(|dir| {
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
        "no fault has tried a lock that nothing backs up"
    );
}

/// What was measured while a server was gone says nothing.
#[test]
fn a_sale_that_lost_a_server_is_void() {
    let void = |more: Vec<What>| {
        let seen = || {
            sale(&["u1", "u2"])
                .into_iter()
                .chain(more.clone())
                .collect()
        };
        judged(|dir| write(dir, "sale.jsonl", None, seen())).1["results"][0]["void"].clone()
    };
    assert_eq!([void(vec![]), void(vec![What::Died])], [0, 1]);
}
