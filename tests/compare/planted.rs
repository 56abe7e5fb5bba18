//! Breaches that are planted in the journal of a good sale, and the checks that find them.

use flashlock::bench::check::{CHECKS, Verdict};
use flashlock::bench::explain::explain;
use flashlock::bench::journal::Answer::{
    AlreadyBought, Booked, Busy, Open, Replayed, SoldOut, Unexpected,
};
use flashlock::bench::journal::{Answer, Call, Change, Event, LockStep, Step, StockWrite, What};
use flashlock::bench::plan::Trial;
use flashlock::bench::seen::Seen;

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
    Event(at, "buyer".into(), What::Call(call))
}

fn order(id: &str, user: &str, state: &str, units: i64, events: i64) -> Event {
    let (id, user, is_live) = (id.to_string(), user.to_string(), state != "CLOSED");
    Event(
        99,
        "postgres".into(),
        What::Order {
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
        What::Stock {
            total: 2,
            available,
        },
    )
}

fn back(kind: &'static str, sent: u64, id: &str) -> Event {
    let change = Change {
        sent,
        kind: kind.into(),
        order: format!("activity.{id}"),
        is_done: true,
    };
    Event(sent + 5, "buyer".into(), What::Change(change))
}

/// A write of the stock by a buyer who took a unit.
fn write(was: i64, became: i64, token: i64, buyer: &str) -> Event {
    let buyers = buyer.to_string();
    Event(
        60,
        "database".into(),
        What::Write(StockWrite {
            was,
            became,
            moved: -1,
            fence: [0, token],
            buyers,
        }),
    )
}

fn gate(left: i64, holds: i64) -> Event {
    Event(99, "redis".into(), What::Gate { left, holds })
}

/// A lock that was granted with this token.
fn granted(at: u64, token: i64) -> Event {
    let step = Step::Granted {
        token: Some(token),
        valid_until: 99,
    };
    Event(
        at,
        "service".into(),
        What::Lock(LockStep {
            name: "sale".into(),
            owner: at.to_string(),
            step,
        }),
    )
}

/// A call for a lock that has to be answered by 50.
fn called(step: Step, at: u64) -> Event {
    Event(
        at,
        "service".into(),
        What::Lock(LockStep {
            name: "sale".into(),
            owner: "call".into(),
            step,
        }),
    )
}

/// Two units: to `u1`, who clicks twice, and to `u2`, who cancels it again; then to `u4`.
fn good() -> Vec<Event> {
    vec![
        call(20, "u1", 0, Booked, Some("1")),
        call(21, "u1", 1, AlreadyBought, None),
        call(22, "u2", 0, Booked, Some("2")),
        call(40, "u3", 0, SoldOut, None),
        back("cancel", 50, "2"),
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
        Event(99, "journal".into(), What::End),
    ]
}

/// The checks that do not hold, such as `S1 S2? S3-`: violated, unknown, not tried.
fn broken(events: &[Event]) -> String {
    let trial = Trial::default();
    let seen = Seen::new(&trial, events);
    let broken = CHECKS
        .iter()
        .filter_map(|check| match check.judge(&seen).verdict {
            Verdict::Ok => None,
            Verdict::Violated => Some(check.id.to_string()),
            Verdict::Unknown => Some(format!("{}?", check.id)),
            Verdict::NotTried => Some(format!("{}-", check.id)),
        });
    broken.collect::<Vec<_>>().join(" ")
}

/// What is found after these events were put in the place of those of a good sale, or before its end.
fn planted(breach: &[(usize, Event)]) -> String {
    let mut events = good();
    for (at, event) in breach {
        match *at {
            at if at < events.len() - 1 => events[at] = event.clone(),
            _ => events.insert(events.len() - 1, event.clone()),
        }
    }
    broken(&events)
}

const MORE: usize = usize::MAX;
/// Longer after a deadline than a busy machine may take.
const LATE: u64 = 2_000_000_000;

#[test]
fn every_planted_breach_is_found() {
    let pending = "PENDING_PAYMENT";
    type Breach<'a> = (&'a str, &'a [(usize, Event)], &'a str);
    let table: &[Breach<'_>] = &[
        ("nothing", &[], ""),
        (
            "a third unit of two",
            &[
                (MORE, call(41, "u6", 0, Booked, Some("6"))),
                (MORE, order("6", "u6", pending, 1, 1)),
            ],
            "S1 S2",
        ),
        (
            "three at once for a while, and two in the end",
            &[(4, back("cancel", 80, "2"))],
            "S1 S7",
        ),
        ("a unit that nobody can buy", &[(7, stock(1))], "S2 S7"),
        ("a restock that came twice", &[(7, stock(2))], "S2 S7"),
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
            "another's order as one's own",
            &[(5, call(70, "u4", 0, Replayed, Some("1")))],
            "S4 S5",
        ),
        (
            "another quantity than asked for",
            &[(7, stock(-1)), (10, order("4", "u4", pending, 2, 1))],
            "S1 S4",
        ),
        (
            "an order of a user who never asked",
            &[(10, order("4", "u9", pending, 1, 1))],
            "S4 S5",
        ),
        (
            "an order behind a refusal",
            &[(5, call(70, "u4", 0, SoldOut, None))],
            "S5",
        ),
        (
            "an order behind \"busy\"",
            &[(5, call(70, "u4", 0, Busy, None))],
            "S5",
        ),
        (
            "\"already purchased\" to who has nothing",
            &[(MORE, call(95, "u7", 0, AlreadyBought, None))],
            "S4",
        ),
        (
            "an order behind a defect",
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
        ("a token that another had", &[(MORE, granted(12, 2))], "L3"),
        (
            "an answer of the lock that is late",
            &[(16, called(Step::Returned, LATE))],
            "L7",
        ),
        (
            "an answer of the lock that never comes",
            &[(16, granted(LATE, 3))],
            "L7",
        ),
        (
            "a write with an older token",
            &[(MORE, write(1, 0, 1, "u4"))],
            "L4",
        ),
        ("a unit that the gate keeps", &[(MORE, gate(0, 1))], "S2"),
        ("a unit that only the gate has", &[(MORE, gate(1, 0))], "S2"),
        (
            "refused before the others came",
            &[(3, call(10, "u3", 0, SoldOut, None))],
            "S7",
        ),
    ];
    for (breach, events, found) in table {
        assert_eq!(planted(events), *found, "{breach}");
    }
}

/// What could not be seen is never called good, and a slow sale is not called wrong.
#[test]
fn what_is_not_known_is_not_judged() {
    let unknown = "S1? S2? S3? S4? S5? S6? S7? L3? L4? L7? A1?";
    let whole = good();
    for length in 0..whole.len() {
        assert_eq!(
            broken(&whole[..length]),
            unknown,
            "a journal that is torn after {length} events"
        );
    }
    let mut unread = good();
    unread.remove(7);
    assert_eq!(broken(&unread), unknown, "the stock was not read");
    let slow = [
        (3, call(40, "u3", 0, Busy, None)),
        (6, call(90, "u5", 0, Busy, None)),
        (7, stock(0)),
    ];
    assert_eq!(planted(&slow), "S7?", "nobody was refused");
    let nothing = [
        call(20, "u1", 0, Busy, None),
        stock(2),
        Event(99, "journal".into(), What::End),
    ];
    assert_eq!(broken(&nothing), "S3- S7 L3- L4- L7-", "nothing was sold");
    let expired = [
        (7, stock(1)),
        (8, order("1", "u1", "CLOSED", 0, 2)),
        (MORE, back("expiry", 91, "1")),
    ];
    assert_eq!(
        planted(&expired),
        "",
        "an order expired, and no buyer came after that"
    );
    assert_eq!(
        planted(&[(1, call(21, "u7", 0, SoldOut, None))]),
        "S3-",
        "nobody clicked twice"
    );
}

/// A click that was never answered is looked up in the rows: it has its order or it has none.
#[test]
fn an_open_end_is_looked_up() {
    assert_eq!(planted(&[(5, call(70, "u4", 0, Open, None))]), "");
    assert_eq!(planted(&[(MORE, call(95, "u8", 0, Open, None))]), "");
    let again = (MORE, call(45, "u2", 0, Booked, Some("2")));
    let lost = [
        (2, call(22, "u2", 0, Open, None)),
        (3, call(30, "u3", 0, SoldOut, None)),
        again,
    ];
    assert_eq!(
        planted(&lost),
        "",
        "who asks again did not come after who was refused"
    );
}

/// Who wrote over what others had sold is named, with the writes that it had not seen.
#[test]
fn a_lost_update_explains_itself() {
    let mut events = good();
    let more = [
        call(41, "u6", 0, Booked, Some("6")),
        order("6", "u6", "PENDING_PAYMENT", 1, 1),
        write(0, 1, 2, "u6"),
        Event(99, "journal".into(), What::End),
    ];
    events.pop();
    events.extend(more);
    let trial = Trial::default();
    let seen = Seen::new(&trial, &events);
    let finding = CHECKS[0].judge(&seen);
    assert!(
        finding
            .says
            .ends_with("u6 left 1 where 0 were left, as if u1, u2 had not bought"),
        "{}",
        finding.says
    );
    let text = explain(&seen, &CHECKS[0], &finding, "run/fault-000.jsonl".as_ref());
    let proof: Vec<_> = text.lines().filter(|line| line.starts_with('>')).collect();
    assert_eq!(proof.len(), 3, "{text}");
    assert!(proof[2].contains("u6 wrote the stock: 0 → 1"), "{text}");
    assert!(
        text.contains("flashlock check run/fault-000.jsonl"),
        "{text}"
    );
}
