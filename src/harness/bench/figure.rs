//! Every figure of a report, one row each: its name, what it says, and how it follows from a trial.

use std::collections::BTreeMap;

use crate::harness::bench::buyers::{STAIR, rate_at};
use crate::harness::bench::holds::HOLDS;
use crate::harness::bench::impact::IMPACT;
use crate::harness::bench::journal::Answer::{Accepted, Booked, Busy, Open, SoldOut, Unexpected};
use crate::harness::bench::journal::{Answer, Call, Event, Phase, What};
use crate::harness::bench::plan::{Arrivals, Database, servers_of};
use crate::harness::bench::seen::Seen;
use crate::harness::bench::stats;

#[derive(Debug, Clone, Copy)]
pub struct Figure {
    /// In report.json. Ends with the unit.
    pub name: &'static str,
    /// The column's head.
    pub head: &'static str,
    pub of: fn(&Seen) -> Part,
}

/// What one trial says, and by that how the trials of a row are put together.
#[derive(Debug)]
pub enum Part {
    /// The mean over blocks, with its interval. A row in which one trial has none has no figure: what did not sell out
    /// would only make the rest look better.
    Mean(Option<f64>),
    /// The mean of the blocks' quantiles, if there are enough samples in all.
    Quantile(f64, Vec<f64>),
    /// The sum.
    Count(usize),
}

use Part::{Count, Mean, Quantile};

pub const fn row(name: &'static str, head: &'static str, of: fn(&Seen) -> Part) -> Figure {
    Figure { name, head, of }
}

/// The servers that keep buyers apart beside the database.
const LOCK_SERVERS: &[&str] = &["redis", "redlock", "zookeeper", "etcd"];

/// A strategy keeps up with a rate if this many of 100 buyers wait no longer.
const WAIT_MAX_MS: f64 = 250.0;
const KEPT_UP: f64 = 0.99;
/// With fewer answers than this share of a second's arrivals, the queue grows.
const ANSWERED_MIN: f64 = 0.95;

/// Of a crowd that waits for answers.
#[rustfmt::skip]
pub const SPEED: &[Figure] = &[
    row("selling_rate_per_s",  "orders/s until sold out", |s| Mean(s.selling_s().map(|time_s| s.booked() / time_s))),
    row("time_to_sell_out_s",  "s to sell out",           |s| Mean(s.selling_s())),
    row("accepted_per_s",      "accepted/s",              |s| Mean(accepted_per_s(s))),
    row("answers_per_s_after", "refusals/s after that",   |s| Mean(s.refused_per_s())),
    row("fairness",            "fairness of waits",       |s| Mean(fairness(&s.waits()))),
    row("look_p50_ms",         "product page: p50 ms",    |s| Quantile(0.50, looks(s))),
];

/// Of buyers who come at a rate. A crowd that waits for answers hides how long they take.
#[rustfmt::skip]
pub const LATENCY: &[Figure] = &[
    row("offered_per_s",       "buyers/s",                |s| Mean(offered(s))),
    row("booked_p50_ms",       "booked: p50 ms",          |s| Quantile(0.50, s.waits())),
    row("booked_p90_ms",       "p90 ms",                  |s| Quantile(0.90, s.waits())),
    row("booked_p99_ms",       "p99 ms",                  |s| Quantile(0.99, s.waits())),
    row("service_p50_ms",      "without its queue: p50 ms", |s| Quantile(0.50, answers(s, Booked, |call| call.sent))),
    row("service_p99_ms",      "without its queue: p99 ms", |s| Quantile(0.99, answers(s, Booked, |call| call.sent))),
    row("accepted_p50_ms",     "accepted: p50 ms",        |s| Quantile(0.50, answers(s, Accepted, |call| call.due))),
    row("refused_p50_ms",      "refused: p50 ms",         |s| Quantile(0.50, answers(s, SoldOut, |call| call.due))),
    row("late_p99_ms",         "sent late: p99 ms",       |s| Mean(Some(stats::quantile(s.late(), 0.99)))),
];

/// Of buyers who become more each second.
pub const CAPACITY: Figure = row("capacity_per_s", "orders/s at most", |s| Mean(capacity(s)));

/// Everything but the buyers.
const ALL_SERVERS: &[&str] = &[
    "flashlock",
    "postgres",
    "mariadb",
    "redis",
    "redlock",
    "zookeeper",
    "etcd",
];
const DATABASES: &[&str] = &["postgres", "mariadb"];

#[rustfmt::skip]
pub const COST: &[Figure] = &[
    row("cpu_us",              "CPU µs: all",             |s| match all_say(s) {
        true => per_order(s, ALL_SERVERS, "cpu_us"),
        false => Mean(None),
    }),
    row("service_cpu_us",      "service",                 |s| per_order(s, &["flashlock"], "cpu_us")),
    row("database_cpu_us",     "database",                |s| per_order(s, DATABASES, "cpu_us")),
    row("lock_server_cpu_us",  "lock server",             |s| per_order(s, LOCK_SERVERS, "cpu_us")),
    row("lock_server_commands","its commands",            |s| match s.trial.strategy.as_str() {
        "zookeeper" => per_order(s, LOCK_SERVERS, "zk_packets_received"),
        "etcd" => per_order(s, LOCK_SERVERS, "grpc_received"),
        _ => per_order(s, LOCK_SERVERS, "total_commands_processed"),
    }),
    row("log_bytes",           "bytes of log",            |s| per_order(s, DATABASES, "log_bytes")),
    row("log_syncs",           "fsyncs",                  |s| match s.lasts_s(Phase::Selling) {
        // A process of PostgreSQL reports its own once a second at most: a short sale has those of others.
        Some(..5.0) if s.trial.database == Database::Postgres => Mean(None),
        _ => per_order(s, DATABASES, "log_syncs"),
    }),
    row("refusal_cpu_us",      "CPU µs of a refusal",     |s| {
        let refused = s.calls_in(Phase::Refusing).filter(|(_, call)| call.answer == SoldOut).count() as f64;
        let work = s.work(Phase::Refusing, ALL_SERVERS, "cpu_us").filter(|_| all_say(s));
        Mean(work.map(|work| work / refused).filter(|cpu| cpu.is_normal()))
    }),
];

#[rustfmt::skip]
pub const ANSWERS: &[Figure] = &[
    row("busy",                "busy",                    |s| Count(s.answers(Busy))),
    row("unknown",             "unknown",                 |s| Count(s.answers(Open))),
    row("unexpected",          "outside the contract",    |s| Count(s.answers(Unexpected))),
    row("buyers_cores",        "cores of the buyers",     |s| Mean(buyers_cores(s))),
];

pub fn all() -> impl Iterator<Item = &'static Figure> {
    [SPEED, LATENCY, &[CAPACITY], COST, ANSWERS, IMPACT, HOLDS]
        .into_iter()
        .flatten()
}

/// Servers that are not the lab's do not say how much they work.
fn all_say(seen: &Seen) -> bool {
    let say = |names| seen.work(Phase::Selling, names, "cpu_us").is_some();
    let has_lock_server = !servers_of(seen.trial.kind()).is_empty();
    (seen.trial.database == Database::Sqlite || say(DATABASES))
        && (!has_lock_server || say(LOCK_SERVERS))
}

fn per_order(seen: &Seen, names: &[&str], unit: &str) -> Part {
    let work = seen
        .work(Phase::Selling, names, unit)
        .filter(|_| seen.is_sold_out());
    Mean(work.map(|work| work / seen.booked()))
}

/// How many processor cores the buyers kept busy. They have one at most.
fn buyers_cores(seen: &Seen) -> Option<f64> {
    let cores =
        seen.work(Phase::Selling, &["buyers"], "cpu_us")? / 1e6 / seen.lasts_s(Phase::Selling)?;
    Some(cores).filter(|cores| cores.is_finite())
}

/// How long each of these answers took, in milliseconds, from when the purchase was due, or was sent.
fn answers(seen: &Seen, answer: Answer, from: fn(&Call) -> u64) -> Vec<f64> {
    let calls = [Phase::Selling, Phase::Refusing]
        .into_iter()
        .flat_map(|phase| seen.calls_in(phase));
    let of = calls.filter(|(_, call)| call.answer == answer);
    of.map(|(at, call)| (at - from(call)) as f64 / 1e6)
        .collect()
}

fn looks(seen: &Seen) -> Vec<f64> {
    let look = |Event(at, _, what): &Event| match what {
        What::Look { sent } => Some((at - sent) as f64 / 1e6),
        _ => None,
    };
    seen.events.iter().filter_map(look).collect()
}

/// How fast a gate lets buyers in, whose orders are booked later.
fn accepted_per_s(seen: &Seen) -> Option<f64> {
    let accepted = || {
        seen.calls_in(Phase::Selling)
            .filter(|(_, call)| call.answer == Accepted)
    };
    let time_ns =
        accepted().map(|(at, _)| at).max()? - accepted().map(|(_, call)| call.due).min()?;
    Some(accepted().count() as f64 / time_ns as f64 * 1e9)
}

/// Jain's index: 1 if all waited as long as each other, 1/n if one of n waited for all.
fn fairness(waits: &[f64]) -> Option<f64> {
    let (sum, squares) = waits.iter().fold((0.0, 0.0), |(sum, squares), wait| {
        (sum + wait, squares + wait * wait)
    });
    Some(sum * sum / squares / waits.len() as f64).filter(|index| index.is_finite())
}

/// Buyers a second, as they came.
fn offered(seen: &Seen) -> Option<f64> {
    let due = || seen.calls_in(Phase::Selling).map(|(_, call)| call.due);
    let purchases: std::collections::HashSet<_> = seen
        .calls_in(Phase::Selling)
        .map(|(_, call)| (&call.user, call.key))
        .collect();
    let time_s = (due().max()? - due().min()?) as f64 / 1e9;
    seen.trial
        .rate
        .map(|_| purchases.len() as f64 / time_s)
        .filter(|rate| rate.is_finite())
}

/// The highest rate with which it kept up: waits are short, and the queue does not grow.
fn capacity(seen: &Seen) -> Option<f64> {
    let rate = seen
        .trial
        .rate
        .filter(|_| seen.trial.arrivals == Arrivals::Stairs)?;
    let begun = seen
        .calls_in(Phase::Selling)
        .map(|(_, call)| call.due)
        .min()?;
    let stair = |at: u64| ((at - begun) / STAIR.as_nanos() as u64) as u32;
    let mut waits: BTreeMap<u32, Vec<f64>> = BTreeMap::new();
    let mut answered: BTreeMap<u32, f64> = BTreeMap::new();
    for (at, call) in seen
        .calls_in(Phase::Selling)
        .filter(|(_, call)| call.answer == Booked)
    {
        waits
            .entry(stair(call.due))
            .or_default()
            .push((at - call.due) as f64 / 1e6);
        *answered.entry(stair(at)).or_default() += 1.0;
    }
    // The last one was not whole.
    waits.pop_last();
    let keeps_up = |(stair, waits): &(&u32, &Vec<f64>)| {
        let answered = answered.get(stair).copied().unwrap_or_default();
        stats::quantile((*waits).clone(), KEPT_UP) <= WAIT_MAX_MS
            && answered >= ANSWERED_MIN * waits.len() as f64
    };
    // With none, it is zero: left out, the other blocks would only look better.
    let highest = waits.iter().rfind(keeps_up);
    Some(highest.map_or(0.0, |(stair, _)| {
        rate_at(Arrivals::Stairs, rate, STAIR * *stair)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::bench::plan::Trial;

    /// A sale that is over with its last answer, of purchases that were due and answered at these milliseconds.
    fn sale(answers: &[(u64, u64, u64, Answer)]) -> Vec<Event> {
        let call = |&(user, due, at, answer): &(u64, u64, u64, Answer)| {
            let (due, user) = (due * 1_000_000, format!("u{user}"));
            let order = Some(format!("activity.{user}"));
            Event(
                at * 1_000_000,
                "buyer".into(),
                What::Call(Call {
                    due,
                    sent: due,
                    user,
                    key: 0,
                    answer,
                    order,
                }),
            )
        };
        let phase = |phase| Event(0, "buyers".into(), What::Phase(phase));
        let begun = [phase(Phase::Selling)].into_iter();
        begun
            .chain(answers.iter().map(call))
            .chain([phase(Phase::Over)])
            .collect()
    }

    /// Who has to ask again is among the slowest, and who never gets an answer is the slowest of all.
    #[test]
    fn the_slowest_buyers_count() {
        let answers = [
            (0, 0, 10, Booked),
            (1, 0, 5000, Open),
            (2, 0, 5000, Open),
            (1, 0, 5010, Answer::Replayed),
            (3, 0, 5011, SoldOut),
        ];
        let (trial, events) = (Trial::default(), sale(&answers));
        let seen = Seen::new(&trial, &events);
        let mut waits = seen.waits();
        waits.sort_by(f64::total_cmp);
        assert_eq!(waits, [10.0, 5010.0, f64::INFINITY]);
        assert_eq!(seen.selling_s(), Some(5.01));
    }

    /// 100 buyers in the first second, 120 in the next, 144, 172, 207: from the fourth on they wait too long.
    #[test]
    fn capacity_is_the_last_rate_that_it_keeps_up_with() {
        let buyers = [100, 120, 144, 172, 207]
            .into_iter()
            .zip(0..)
            .flat_map(|(count, stair)| {
                let wait = if stair < 3 { 5 } else { 400 };
                (0..count).map(move |n| {
                    let due = stair * 1000 + n * 1000 / count;
                    (stair * 1000 + n, due, due + wait, Booked)
                })
            });
        let trial = Trial {
            rate: Some(100.0),
            arrivals: Arrivals::Stairs,
            ..Trial::default()
        };
        let events = sale(&buyers.collect::<Vec<_>>());
        let capacity = capacity(&Seen::new(&trial, &events)).unwrap();
        assert!((capacity - 144.0).abs() < 1e-9, "{capacity}");
    }

    #[test]
    fn fairness_is_one_if_all_wait_alike() {
        assert_eq!(fairness(&[7.0; 5]), Some(1.0));
        assert_eq!(fairness(&[0.0, 0.0, 0.0, 9.0]), Some(0.25));
    }
}
