//! The checks beside what they promise, written down as loops over everything: for any journal, however odd.

use flashlock::bench::check::{CHECKS, Verdict};
use flashlock::bench::journal::Answer::{
    AlreadyBought, Booked, Busy, Open, Replayed, SoldOut, Unexpected,
};
use flashlock::bench::journal::{Call, Change, Event, LockStep, Step, StockWrite, What};
use flashlock::bench::plan::Trial;
use flashlock::bench::seen::Seen;
use proptest::prelude::*;
use proptest::sample::select;

const SECOND: u64 = 1_000_000_000;
const STATES: [&str; 4] = ["PENDING_PAYMENT", "PAID", "CLOSED", "REJECTED"];

fn call() -> impl Strategy<Value = Event> {
    let answers = vec![
        Booked,
        Replayed,
        SoldOut,
        AlreadyBought,
        Busy,
        Open,
        Unexpected,
    ];
    (
        1..30_u64,
        1..9_u64,
        0..4_u8,
        0..2_u8,
        select(answers),
        0..5_u8,
    )
        .prop_map(|(sent, took, user, key, answer, order)| {
            let order = Some(format!("activity.{order}"));
            Event(
                sent + took,
                "buyer".into(),
                What::Call(Call {
                    due: sent,
                    sent,
                    user: format!("u{user}"),
                    key,
                    answer,
                    order,
                }),
            )
        })
}

fn change() -> impl Strategy<Value = Event> {
    (
        1..40_u64,
        0..5_u8,
        select(vec!["cancel", "expiry", "payments"]),
    )
        .prop_map(|(sent, order, kind)| {
            let order = format!("activity.{order}");
            Event(
                sent + 1,
                "buyer".into(),
                What::Change(Change {
                    sent,
                    kind: kind.into(),
                    order,
                    is_done: true,
                }),
            )
        })
}

fn write() -> impl Strategy<Value = Event> {
    (0..4_i64, 0..4_i64, 0..3_i64).prop_map(|(was, became, token)| {
        let buyers = "u1".to_string();
        Event(
            50,
            "database".into(),
            What::Write(StockWrite {
                was,
                became,
                moved: -1,
                fence: [0, token],
                buyers,
            }),
        )
    })
}

/// A call for a lock, its end, or another sign of life of the process. Times are whole seconds.
fn acquire() -> impl Strategy<Value = Event> {
    let steps = vec![
        Step::Called {
            answer_by: 3 * SECOND,
        },
        Step::Returned,
        Step::Lost,
    ];
    (0..8_u64, 0..2_u8, 0..3_u8, select(steps)).prop_map(|(at, process, call, step)| {
        let lock = LockStep {
            name: "sale".to_string(),
            owner: format!("{process}-{call}"),
            step,
        };
        Event(at * SECOND, process.to_string().into(), What::Lock(lock))
    })
}

/// As read from rest: no two orders have one id.
fn orders() -> impl Strategy<Value = Vec<Event>> {
    prop::collection::vec((0..4_u8, select(STATES.to_vec()), 0..3_i64, 0..3_i64), 0..5).prop_map(
        |orders| {
            let order = |(id, (user, state, units, events)): (usize, (u8, &str, i64, i64))| {
                let is_live = ["PENDING_PAYMENT", "PAID"].contains(&state);
                let (id, user, state) = (id.to_string(), format!("u{user}"), state.to_string());
                Event(
                    99,
                    "database".into(),
                    What::Order {
                        id,
                        user,
                        state,
                        is_live,
                        units,
                        events,
                    },
                )
            };
            orders.into_iter().enumerate().map(order).collect()
        },
    )
}

fn journal() -> impl Strategy<Value = Vec<Event>> {
    let clicks = prop::collection::vec(
        prop_oneof![5 => call(), 1 => change(), 1 => write(), 2 => acquire()],
        0..14,
    );
    let gate = prop::option::of((0..2_i64, 0..2_i64));
    (clicks, orders(), 1..4_i64, -1..3_i64, gate).prop_map(
        |(mut events, orders, total, available, gate)| {
            // A journal has its events in the order in which they were seen.
            events.sort_by_key(|Event(at, ..)| *at);
            events.push(Event(
                99,
                "database".into(),
                What::Stock { total, available },
            ));
            events.extend(
                gate.map(|(left, holds)| Event(99, "redis".into(), What::Gate { left, holds })),
            );
            events.extend(orders);
            events.push(Event(99, "journal".into(), What::End));
            events
        },
    )
}

/// How many things break each promise; `None` where nothing can be said.
fn count(id: &str, events: &[Event]) -> Option<i64> {
    let calls: Vec<(u64, &Call)> = events
        .iter()
        .filter_map(|Event(at, _, what)| match what {
            What::Call(call) => Some((*at, call)),
            _ => None,
        })
        .collect();
    let returns: Vec<(u64, &Change)> = events
        .iter()
        .filter_map(|Event(at, _, what)| match what {
            What::Change(change) if change.kind != "payments" => Some((*at, change)),
            _ => None,
        })
        .collect();
    type Order<'a> = (&'a str, &'a str, &'a str, bool, i64, i64);
    let orders: Vec<Order<'_>> = events
        .iter()
        .filter_map(|Event(_, _, what)| match what {
            What::Order {
                id,
                user,
                state,
                is_live,
                units,
                events,
            } => Some((&**id, &**user, &**state, *is_live, *units, *events)),
            _ => None,
        })
        .collect();
    let (total, available) = events.iter().find_map(|Event(_, _, what)| match what {
        What::Stock { total, available } => Some((*total, *available)),
        _ => None,
    })?;
    let sold: i64 = orders
        .iter()
        .filter(|order| order.3)
        .map(|order| order.4)
        .sum();
    // The last answer to a purchase counts.
    let is_final = |n: usize| {
        !calls[n + 1..]
            .iter()
            .any(|(_, later)| (&later.user, later.key) == (&calls[n].1.user, calls[n].1.key))
    };
    let finals = || {
        (0..calls.len())
            .filter(|n| is_final(*n))
            .map(|n| calls[n].1)
    };
    Some(match id {
        "S1" => {
            let held = |at: u64| {
                let booked = calls
                    .iter()
                    .filter(|(then, call)| call.answer == Booked && *then <= at)
                    .count() as i64;
                booked
                    - returns
                        .iter()
                        .filter(|(_, change)| change.sent <= at)
                        .count() as i64
            };
            (0..60).map(held).max()?.max(sold) - total
        }
        "S2" => {
            let gate = events.iter().find_map(|Event(_, _, what)| match what {
                What::Gate { left, holds } => Some((available - left).abs() + holds),
                _ => None,
            });
            (total - available - sold).abs() + gate.unwrap_or_default()
        }
        "S3" => {
            let live = |user: &str| {
                orders
                    .iter()
                    .filter(|order| order.3 && order.1 == user)
                    .count()
            };
            let doubled = ["u0", "u1", "u2", "u3"]
                .into_iter()
                .filter(|user| live(user) > 1)
                .count() as i64;
            if doubled == 0 && !finals().any(|call| call.key > 0) {
                return None;
            }
            doubled
        }
        "S4" => {
            let is_there = |call: &Call| {
                let id = call.order.as_deref().unwrap_or_default();
                let is_back = returns.iter().any(|(_, change)| change.order == id);
                orders.iter().any(|(purchase, user, _, is_live, units, _)| {
                    let is_theirs = format!("activity.{purchase}") == id && *user == call.user;
                    is_theirs && if *is_live { *units == 1 } else { is_back }
                })
            };
            let confirmed = calls
                .iter()
                .filter(|(_, call)| matches!(call.answer, Booked | Replayed) && !is_there(call));
            let has_any = |user: &str| orders.iter().any(|order| order.1 == user);
            let bought =
                finals().filter(|call| call.answer == AlreadyBought && !has_any(&call.user));
            (confirmed.count() + bought.count()) as i64
        }
        "S5" => {
            let is_told = |user: &str, id: &str| {
                let is_it =
                    |call: &Call| call.user == user && call.order == Some(format!("activity.{id}"));
                calls
                    .iter()
                    .any(|(_, call)| matches!(call.answer, Booked | Replayed) && is_it(call))
            };
            let was_lost = |of: &Call| {
                calls.iter().any(|(_, call)| {
                    (&call.user, call.key, call.answer) == (&of.user, of.key, Open)
                })
            };
            let may_have = |user: &str| {
                finals().any(|call| {
                    call.user == user && matches!(call.answer, Open | Busy) && was_lost(call)
                })
            };
            let phantoms = orders
                .iter()
                .filter(|order| order.3 && !is_told(order.1, order.0) && !may_have(order.1));
            phantoms.count() as i64
        }
        "S6" => {
            let changes = |state: &str| {
                if ["PAID", "CLOSED"].contains(&state) {
                    2
                } else {
                    1
                }
            };
            orders
                .iter()
                .filter(|order| order.5 != changes(order.2))
                .count() as i64
        }
        "S7" => {
            if orders.is_empty() && !calls.is_empty() {
                return Some(available.max(1));
            }
            let refused = || calls.iter().filter(|(_, call)| call.answer == SoldOut);
            let refused_at = refused().map(|(at, _)| *at).min()?;
            let last = refused().map(|(_, call)| call.sent).max()?;
            let was_there = |of: &Call| {
                let is_it =
                    |call: &Call| (&call.user, call.key, call.answer) == (&of.user, of.key, Open);
                calls
                    .iter()
                    .any(|(_, call)| is_it(call) && call.sent <= refused_at)
            };
            let is_late = |(at, call): &&(u64, &Call)| {
                let is_in_time = returns.iter().all(|(_, change)| *at < change.sent);
                call.answer == Booked && call.sent > refused_at && is_in_time && !was_there(call)
            };
            let back = returns.iter().filter(|(at, _)| *at > last).count() as i64;
            calls.iter().filter(is_late).count() as i64 + (available - back).max(0)
        }
        // Beside its own loops in holds.rs.
        "L3" => return None,
        "L4" => {
            let tokens: Vec<i64> = events
                .iter()
                .filter_map(|Event(_, _, what)| match what {
                    What::Write(write) => Some(write.fence[1]),
                    _ => None,
                })
                .collect();
            if tokens.iter().all(|token| *token == 0) {
                return None;
            }
            (0..tokens.len())
                .filter(|n| tokens[..*n].iter().any(|earlier| earlier > &tokens[*n]))
                .count() as i64
        }
        "L7" => {
            let steps = || {
                events.iter().filter_map(|Event(at, by, what)| match what {
                    What::Lock(lock) => Some((*at, by, lock)),
                    _ => None,
                })
            };
            let called = || steps().filter(|(_, _, lock)| matches!(lock.step, Step::Called { .. }));
            called().next()?;
            let is_late = |(_, by, called): &(u64, &_, &LockStep)| {
                let is_answer = |(_, _, lock): &(u64, _, &LockStep)| {
                    lock.owner == called.owner && lock.step == Step::Returned
                };
                // Four seconds: the deadline, and what a busy machine may take.
                match steps().rfind(is_answer) {
                    Some((at, ..)) => at > 4 * SECOND,
                    None => steps().any(|(at, process, _)| process == *by && at > 4 * SECOND),
                }
            };
            called().filter(is_late).count() as i64
        }
        _ => calls
            .iter()
            .filter(|(_, call)| call.answer == Unexpected)
            .count() as i64,
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3_000))]

    #[test]
    fn checks_say_what_they_promise(events in journal()) {
        let trial = Trial::default();
        let seen = Seen::new(&trial, &events);
        for check in CHECKS {
            let finding = check.judge(&seen);
            let found = match finding.verdict {
                Verdict::Violated => Some(finding.count),
                Verdict::Ok => Some(0),
                Verdict::NotTried | Verdict::Unknown => None,
            };
            prop_assert_eq!(found, count(check.id, &events).map(|count| count.max(0)), "{}: {}", check.id, finding.says);
        }
    }
}
