//! Compares each check with a brute-force implementation of its invariant, on random histories.

use flashlock_trial::check::{CHECKS, Verdict};
use flashlock_trial::definition::Trial;
use flashlock_trial::history::History;
use flashlock_trial::journal::Answer::{
    AlreadyBought, Booked, Busy, Open, Replayed, SoldOut, Unexpected,
};
use flashlock_trial::journal::{Call, Change, Event, EventKind, LockStep, Step, StockWrite};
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
                EventKind::Call(Call {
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
                EventKind::Change(Change {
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
            EventKind::Write(StockWrite {
                was,
                became,
                moved: -1,
                fence: [0, token],
                buyers,
            }),
        )
    })
}

/// Generates the start or end of an `acquire` call, or another event that shows that the process is
/// alive. Times are whole seconds.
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
        Event(
            at * SECOND,
            process.to_string().into(),
            EventKind::Lock(lock),
        )
    })
}

/// Generates final order states with unique ids.
fn orders() -> impl Strategy<Value = Vec<Event>> {
    prop::collection::vec((0..4_u8, select(STATES.to_vec()), 0..3_i64, 0..3_i64), 0..5).prop_map(
        |orders| {
            let order = |(id, (user, state, units, events)): (usize, (u8, &str, i64, i64))| {
                let is_live = ["PENDING_PAYMENT", "PAID"].contains(&state);
                let id = id.to_string();
                let user = format!("u{user}");
                let state = state.to_string();
                Event(
                    99,
                    "database".into(),
                    EventKind::Order {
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
    let operations = prop::collection::vec(
        prop_oneof![5 => call(), 1 => change(), 1 => write(), 2 => acquire()],
        0..14,
    );
    let gate = prop::option::of((0..2_i64, 0..2_i64));
    (operations, orders(), 1..4_i64, -1..3_i64, gate).prop_map(
        |(mut events, orders, total, available, gate)| {
            // Events are recorded in chronological order.
            events.sort_by_key(|Event(at, ..)| *at);
            events.push(Event(
                99,
                "database".into(),
                EventKind::Stock { total, available },
            ));
            events.extend(
                gate.map(|(left, holds)| {
                    Event(99, "redis".into(), EventKind::Gate { left, holds })
                }),
            );
            events.extend(orders);
            events.push(Event(99, "journal".into(), EventKind::End));
            events
        },
    )
}

struct Order<'a> {
    id: &'a str,
    user: &'a str,
    state: &'a str,
    is_live: bool,
    units: i64,
    events: i64,
}

/// Counts the violations of invariant `id`, or returns `None` if the history cannot decide it.
fn count(id: &str, events: &[Event]) -> Option<i64> {
    let calls: Vec<(u64, &Call)> = events
        .iter()
        .filter_map(|Event(at, _, what)| match what {
            EventKind::Call(call) => Some((*at, call)),
            _ => None,
        })
        .collect();
    let returns: Vec<(u64, &Change)> = events
        .iter()
        .filter_map(|Event(at, _, what)| match what {
            EventKind::Change(change) if change.kind != "payments" => Some((*at, change)),
            _ => None,
        })
        .collect();
    let orders: Vec<Order<'_>> = events
        .iter()
        .filter_map(|Event(_, _, what)| match what {
            EventKind::Order {
                id,
                user,
                state,
                is_live,
                units,
                events,
            } => Some(Order {
                id,
                user,
                state,
                is_live: *is_live,
                units: *units,
                events: *events,
            }),
            _ => None,
        })
        .collect();
    let (total, available) = events.iter().find_map(|Event(_, _, what)| match what {
        EventKind::Stock { total, available } => Some((*total, *available)),
        _ => None,
    })?;
    let sold: i64 = orders
        .iter()
        .filter(|order| order.is_live)
        .map(|order| order.units)
        .sum();

    // The last attempt determines the outcome of a purchase.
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
                EventKind::Gate { left, holds } => Some((available - left).abs() + holds),
                _ => None,
            });
            (total - available - sold).abs() + gate.unwrap_or_default()
        }
        "S3" => {
            let live = |user: &str| {
                orders
                    .iter()
                    .filter(|order| order.is_live && order.user == user)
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
            let has_order = |call: &Call| {
                let id = call.order.as_deref().unwrap_or_default();
                let is_returned = returns.iter().any(|(_, change)| change.order == id);
                orders.iter().any(
                    |Order {
                         id: purchase,
                         user,
                         is_live,
                         units,
                         ..
                     }| {
                        let is_theirs = format!("activity.{purchase}") == id && *user == call.user;
                        is_theirs && if *is_live { *units == 1 } else { is_returned }
                    },
                )
            };
            let confirmed = calls
                .iter()
                .filter(|(_, call)| matches!(call.answer, Booked | Replayed) && !has_order(call));
            let has_any = |user: &str| orders.iter().any(|order| order.user == user);
            let bought =
                finals().filter(|call| call.answer == AlreadyBought && !has_any(&call.user));
            (confirmed.count() + bought.count()) as i64
        }
        "S5" => {
            let is_confirmed = |user: &str, id: &str| {
                let is_match =
                    |call: &Call| call.user == user && call.order == Some(format!("activity.{id}"));
                calls
                    .iter()
                    .any(|(_, call)| matches!(call.answer, Booked | Replayed) && is_match(call))
            };
            let was_indeterminate = |purchase: &Call| {
                calls.iter().any(|(_, call)| {
                    (&call.user, call.key, call.answer) == (&purchase.user, purchase.key, Open)
                })
            };
            let may_have = |user: &str| {
                finals().any(|call| {
                    call.user == user
                        && matches!(call.answer, Open | Busy)
                        && was_indeterminate(call)
                })
            };
            let phantoms = orders.iter().filter(|order| {
                order.is_live && !is_confirmed(order.user, order.id) && !may_have(order.user)
            });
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
                .filter(|order| order.events != changes(order.state))
                .count() as i64
        }
        "S7" => {
            if orders.is_empty() && !calls.is_empty() {
                return Some(available.max(1));
            }
            let refused = || calls.iter().filter(|(_, call)| call.answer == SoldOut);
            let refused_at = refused().map(|(at, _)| *at).min()?;
            let last = refused().map(|(_, call)| call.sent).max()?;
            let started_earlier = |purchase: &Call| {
                let is_match = |call: &Call| {
                    (&call.user, call.key, call.answer) == (&purchase.user, purchase.key, Open)
                };
                calls
                    .iter()
                    .any(|(_, call)| is_match(call) && call.sent <= refused_at)
            };
            let is_late = |(at, call): &&(u64, &Call)| {
                let is_in_time = returns.iter().all(|(_, change)| *at < change.sent);
                call.answer == Booked
                    && call.sent > refused_at
                    && is_in_time
                    && !started_earlier(call)
            };
            let returned = returns.iter().filter(|(at, _)| *at > last).count() as i64;
            calls.iter().filter(is_late).count() as i64 + (available - returned).max(0)
        }
        // L3 has its own property test in `holds.rs`.
        "L3" => return None,
        "L4" => {
            let tokens: Vec<i64> = events
                .iter()
                .filter_map(|Event(_, _, what)| match what {
                    EventKind::Write(write) => Some(write.fence[1]),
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
                    EventKind::Lock(lock) => Some((*at, by, lock)),
                    _ => None,
                })
            };
            let called = || steps().filter(|(_, _, lock)| matches!(lock.step, Step::Called { .. }));
            called().next()?;
            let is_late = |(_, by, called): &(u64, &_, &LockStep)| {
                let is_return = |(_, _, lock): &(u64, _, &LockStep)| {
                    lock.owner == called.owner && lock.step == Step::Returned
                };
                // The limit is the deadline of 3 s plus 1 s for scheduling delays.
                match steps().rfind(is_return) {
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
    fn checks_agree_with_the_oracle(events in journal()) {
        let trial = Trial::default();
        let history = History::new(&trial, &events);
        for check in CHECKS {
            let finding = check.judge(&history);
            let found = match finding.verdict {
                Verdict::Violated => Some(finding.count),
                Verdict::Ok => Some(0),
                Verdict::NotTried | Verdict::Unknown => None,
            };
            let expected = count(check.id, &events).map(|count| count.max(0));
            prop_assert_eq!(found, expected, "{}: {}", check.id, finding.says);
        }
    }
}
