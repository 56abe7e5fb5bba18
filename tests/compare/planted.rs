//! Seeds anomalies into a valid history and tests that the right checks detect them.

mod designs;
mod holds;

use flashlock_trial::check::{CHECKS, Verdict};
use flashlock_trial::definition::Trial;
use flashlock_trial::explain::explain;
use flashlock_trial::history::History;
use flashlock_trial::journal::Answer::{
    self, AlreadyBought, Booked, Busy, Open, Replayed, SoldOut, Unexpected,
};
use flashlock_trial::journal::{Call, Change, Event, EventKind, LockStep, Step, StockWrite};

fn call(at: u64, user: &str, key: u8, answer: Answer, order: Option<&str>) -> Event {
    let order = order.map(|id| format!("activity.{id}"));
    let call = Call {
        due: at - 9,
        sent: at - 9,
        user: user.to_string(),
        key,
        answer,
        order,
    };
    Event(at, "buyer".into(), EventKind::Call(call))
}

fn order(id: &str, user: &str, state: &str, units: i64, events: i64) -> Event {
    let id = id.to_string();
    let user = user.to_string();
    let is_live = state != "CLOSED";
    Event(
        99,
        "postgres".into(),
        EventKind::Order {
            id,
            user,
            state: state.to_string(),
            is_live,
            units,
            events,
        },
    )
}

fn stock(available: i64) -> Event {
    Event(
        99,
        "postgres".into(),
        EventKind::Stock {
            total: 2,
            available,
        },
    )
}

fn returned(kind: &'static str, sent: u64, id: &str) -> Event {
    let change = Change {
        sent,
        kind: kind.into(),
        order: format!("activity.{id}"),
        is_done: true,
    };
    Event(sent + 5, "buyer".into(), EventKind::Change(change))
}

/// Returns the stock write of a purchase of one unit.
fn write(was: i64, became: i64, token: i64, buyer: &str) -> Event {
    let buyers = buyer.to_string();
    Event(
        60,
        "database".into(),
        EventKind::Write(StockWrite {
            was,
            became,
            moved: -1,
            fence: [0, token],
            buyers,
        }),
    )
}

fn gate(left: i64, holds: i64) -> Event {
    Event(99, "redis".into(), EventKind::Gate { left, holds })
}

/// Returns a lock grant with the given fencing token.
fn granted(at: u64, token: i64) -> Event {
    let step = Step::Granted {
        token: Some(token),
        valid_until: 99,
    };
    Event(
        at,
        "service".into(),
        EventKind::Lock(LockStep {
            name: "sale".into(),
            owner: at.to_string(),
            step,
        }),
    )
}

/// Returns the start or the end of the history's one `acquire` call.
fn called(step: Step, at: u64) -> Event {
    Event(
        at,
        "service".into(),
        EventKind::Lock(LockStep {
            name: "sale".into(),
            owner: "call".into(),
            step,
        }),
    )
}

/// Returns a valid sale of two units. `u1` sends two purchases and gets one unit. `u2` buys the
/// other and cancels, and `u4` buys it again.
fn valid_history() -> Vec<Event> {
    vec![
        call(20, "u1", 0, Booked, Some("1")),
        call(21, "u1", 1, AlreadyBought, None),
        call(22, "u2", 0, Booked, Some("2")),
        call(40, "u3", 0, SoldOut, None),
        returned("cancel", 50, "2"),
        call(70, "u4", 0, Booked, Some("4")),
        call(90, "u5", 0, SoldOut, None),
        stock(0),
        order("1", "u1", "PENDING_PAYMENT", 1, 1),
        order("2", "u2", "CLOSED", 0, 2),
        order("4", "u4", "PAID", 1, 2),
        write(2, 1, 1, "u1"),
        write(1, 0, 2, "u2"),
        granted(10, 1),
        granted(11, 2),
        called(Step::Called { answer_by: 50 }, 9),
        called(Step::Returned, 12),
        Event(99, "journal".into(), EventKind::End),
    ]
}

/// Lists the checks that did not pass: `S1` if violated, `S1?` if unknown, `S1-` if not tried.
fn failed_checks(events: &[Event]) -> String {
    failed_checks_of(&Trial::default(), events)
}

fn failed_checks_of(trial: &Trial, events: &[Event]) -> String {
    let history = History::new(trial, events);
    let failed_checks = CHECKS
        .iter()
        .filter_map(|check| match check.judge(&history).verdict {
            Verdict::Ok => None,
            Verdict::Violated => Some(check.id.to_string()),
            Verdict::Unknown => Some(format!("{}?", check.id)),
            Verdict::NotTried => Some(format!("{}-", check.id)),
        });
    failed_checks.collect::<Vec<_>>().join(" ")
}

/// Checks the valid history after replacing the events at the given indices.
fn check_with(anomaly: &[(usize, Event)]) -> String {
    let mut events = valid_history();
    for (at, event) in anomaly {
        match *at {
            at if at < events.len() - 1 => events[at] = event.clone(),
            _ => events.insert(events.len() - 1, event.clone()),
        }
    }
    failed_checks(&events)
}

/// An index that inserts the event before the end of the journal.
const APPEND: usize = usize::MAX;
/// A time that exceeds the deadline by more than the allowance for scheduling delays.
const LATE: u64 = 2_000_000_000;

#[test]
fn every_seeded_anomaly_is_detected() {
    let pending = "PENDING_PAYMENT";
    type Anomaly<'a> = (&'a str, &'a [(usize, Event)], &'a str);
    let table: &[Anomaly<'_>] = &[
        ("nothing", &[], ""),
        (
            "a third unit of two",
            &[
                (APPEND, call(41, "u6", 0, Booked, Some("6"))),
                (APPEND, order("6", "u6", pending, 1, 1)),
            ],
            "S1 S2",
        ),
        (
            "temporary overselling",
            &[(4, returned("cancel", 80, "2"))],
            "S1 S7",
        ),
        ("a unit that nobody can buy", &[(7, stock(1))], "S2 S7"),
        ("a duplicate restock", &[(7, stock(2))], "S2 S7"),
        (
            "two live orders of one user",
            &[(10, order("4", "u1", pending, 1, 1))],
            "S3 S4 S5",
        ),
        (
            "an order that was confirmed, and lost",
            &[(10, order("4", "u4", "CLOSED", 0, 2))],
            "S2 S4",
        ),
        (
            "a response with another user's order",
            &[(5, call(70, "u4", 0, Replayed, Some("1")))],
            "S4 S5",
        ),
        (
            "a wrong quantity",
            &[(7, stock(-1)), (10, order("4", "u4", pending, 2, 1))],
            "S1 S4",
        ),
        (
            "an order without a request",
            &[(10, order("4", "u9", pending, 1, 1))],
            "S4 S5",
        ),
        (
            "an order despite a sold-out response",
            &[(5, call(70, "u4", 0, SoldOut, None))],
            "S5",
        ),
        (
            "an order despite \"busy\"",
            &[(5, call(70, "u4", 0, Busy, None))],
            "S5",
        ),
        (
            "\"already purchased\" without an order",
            &[(APPEND, call(95, "u7", 0, AlreadyBought, None))],
            "S4",
        ),
        (
            "an order despite an unexpected response",
            &[(5, call(70, "u4", 0, Unexpected, None))],
            "S5 A1",
        ),
        (
            "a lost event",
            &[(10, order("4", "u4", "PAID", 1, 1))],
            "S6",
        ),
        (
            "an event that was written twice",
            &[(8, order("1", "u1", pending, 1, 2))],
            "S6",
        ),
        ("a reused token", &[(APPEND, granted(12, 2))], "L3"),
        (
            "an acquire call that returns late",
            &[(16, called(Step::Returned, LATE))],
            "L7",
        ),
        (
            "an acquire call that never returns",
            &[(16, granted(LATE, 3))],
            "L7",
        ),
        (
            "a write with an older token",
            &[(APPEND, write(1, 0, 1, "u4"))],
            "L4",
        ),
        ("a leaked reservation", &[(APPEND, gate(0, 1))], "S2"),
        (
            "a unit that only the gate has",
            &[(APPEND, gate(1, 0))],
            "S2",
        ),
        (
            "a premature sold-out response",
            &[(3, call(10, "u3", 0, SoldOut, None))],
            "S7",
        ),
    ];
    for (anomaly, events, found) in table {
        assert_eq!(check_with(events), *found, "{anomaly}");
    }
}

/// Missing data never passes a check, and a slow sale never fails one.
#[test]
fn missing_evidence_gives_no_verdict() {
    let unknown = "S1? S2? S3? S4? S5? S6? S7? L3? L4? L7? A1?";
    let whole = valid_history();
    for length in 0..whole.len() {
        assert_eq!(
            failed_checks(&whole[..length]),
            unknown,
            "a journal truncated after {length} events"
        );
    }

    let mut unread = valid_history();
    unread.remove(7);
    assert_eq!(failed_checks(&unread), unknown, "the stock was not read");

    let slow = [
        (3, call(40, "u3", 0, Busy, None)),
        (6, call(90, "u5", 0, Busy, None)),
        (7, stock(0)),
    ];
    assert_eq!(check_with(&slow), "S7?", "no sold-out response");

    let nothing = [
        call(20, "u1", 0, Busy, None),
        stock(2),
        Event(99, "journal".into(), EventKind::End),
    ];
    assert_eq!(
        failed_checks(&nothing),
        "S3- S7 L3- L4- L7-",
        "nothing was sold"
    );

    let expired = [
        (7, stock(1)),
        (8, order("1", "u1", "CLOSED", 0, 2)),
        (APPEND, returned("expiry", 91, "1")),
    ];
    assert_eq!(
        check_with(&expired),
        "",
        "an order expired, and no buyer came after that"
    );
    assert_eq!(
        check_with(&[(1, call(21, "u7", 0, SoldOut, None))]),
        "S3-",
        "no duplicate purchase"
    );
}

/// A purchase with an indeterminate outcome is valid both with and without an order.
#[test]
fn an_indeterminate_purchase_may_have_an_order() {
    assert_eq!(check_with(&[(5, call(70, "u4", 0, Open, None))]), "");
    assert_eq!(check_with(&[(APPEND, call(95, "u8", 0, Open, None))]), "");
    let again = (APPEND, call(45, "u2", 0, Booked, Some("2")));
    let lost = [
        (2, call(22, "u2", 0, Open, None)),
        (3, call(30, "u3", 0, SoldOut, None)),
        again,
    ];
    assert_eq!(
        check_with(&lost),
        "",
        "a retry counts from its first attempt"
    );
}

/// The explanation names the stale writer and the writes that it overwrote.
#[test]
fn a_lost_update_is_explained() {
    let mut events = valid_history();
    let more = [
        call(41, "u6", 0, Booked, Some("6")),
        order("6", "u6", "PENDING_PAYMENT", 1, 1),
        write(0, 1, 2, "u6"),
        Event(99, "journal".into(), EventKind::End),
    ];
    events.pop();
    events.extend(more);

    let trial = Trial::default();
    let history = History::new(&trial, &events);
    let finding = CHECKS[0].judge(&history);
    assert!(
        finding
            .says
            .ends_with("u6 changed the stock from 0 to 1, overwriting the purchases of u1, u2"),
        "{}",
        finding.says
    );

    let text = explain(
        &history,
        &CHECKS[0],
        &finding,
        "run/fault-000.jsonl".as_ref(),
    );
    let proof: Vec<_> = text.lines().filter(|line| line.starts_with('>')).collect();
    assert_eq!(proof.len(), 3, "{text}");
    assert!(proof[2].contains("u6 wrote the stock: 0 → 1"), "{text}");
    assert!(
        text.contains("flashlock check run/fault-000.jsonl"),
        "{text}"
    );
}
