//! A run beside an earlier one: what is better or worse, and limits that a figure must not pass.

use std::str::FromStr;

use super::section::{Section, USUAL_LOAD, cell};
use super::{Outcome, Row, Run, Value};
use crate::harness::bench::figure;
use crate::harness::bench::plan::CONTROL;
use crate::harness::server::says;

/// What both runs must have been asked for.
const SAME_PLAN: &[&str] = &["stock", "crowd", "rate", "arrivals", "database", "vary"];
const SAME_MACHINE: &[&str] = &["cpu", "cores"];
const COMPARED: &[&str] = &[
    "selling_rate_per_s",
    "capacity_per_s",
    "answers_per_s_after",
    "booked_p50_ms",
    "cpu_us",
];

/// Runs under other loads, on other machines or in other durability classes say nothing of each other.
pub(super) fn check_comparable(run: &Run, baseline: &Run) -> Result<(), String> {
    for (which, run) in [("this run", run), ("the baseline", baseline)] {
        if matches!(run.outcome, Outcome::NotValid | Outcome::Unknown) {
            return Err(format!("not comparable: {which} is not valid"));
        }
    }
    let machine = |run: &Run, fact| {
        run.environment
            .get("machine")
            .map(|machine| says(machine, fact).to_string())
    };
    let is_same = |(row, old): (&Row, &Row)| run.durability(row) == baseline.durability(old);
    let plans = SAME_PLAN
        .iter()
        .map(|name| (*name, run.plan[name] == baseline.plan[name]));
    let machines = SAME_MACHINE
        .iter()
        .map(|fact| (*fact, machine(run, fact) == machine(baseline, fact)));
    let classes = [("durability", pairs(run, baseline).all(is_same))];
    let other: Vec<_> = plans
        .chain(machines)
        .chain(classes)
        .filter(|(_, is_same)| !is_same)
        .map(|(name, _)| name)
        .collect();
    if other.is_empty() {
        Ok(())
    } else {
        Err(format!("not comparable: another {}", other.join(", ")))
    }
}

pub(super) fn section(run: &Run, baseline: &Run) -> Section {
    let band = [run, baseline].map(|run| run.band().and_then(|(_, itself)| itself.interval));
    let band = band
        .into_iter()
        .map(|band| band.map(|[low, high]| high.max(1.0 / low)));
    let band = band
        .into_iter()
        .try_fold(1.0_f64, |widest, band| Some(widest.max(band?)));
    let pairs = pairs(run, baseline).filter(|(row, _)| !row.trial.is_twin);
    let rows = pairs.flat_map(|(row, old)| {
        COMPARED.iter().filter_map(move |name| {
            let old = old.figures.get(name)?;
            // What has a figure no more has not sold out, or was not answered.
            let (times, says) = match row.figures.get(name) {
                Some(new) => (cell(&times(new, old)), says_of(name, times(new, old), band)),
                None => ("–".to_string(), "worse"),
            };
            Some(vec![
                row.name.clone(),
                name.to_string(),
                times,
                says.to_string(),
            ])
        })
    });
    let note = "Each figure as a multiple of the baseline's. A difference has to be larger than what a strategy differs from itself in either run.";
    Section::new(
        "How does it compare with the baseline?",
        note,
        ["figure", "times", ""],
        rows,
    )
}

fn says_of(name: &str, times: Value, band: Option<f64>) -> &'static str {
    // Of waits and of work, less is better.
    let is_cost = name.ends_with("_ms") || name.ends_with("_us");
    let (if_more, if_less) = if is_cost {
        ("worse", "improved")
    } else {
        ("improved", "worse")
    };
    match (band, times.interval) {
        (Some(band), Some([low, _])) if low > band => if_more,
        (Some(band), Some([_, high])) if high < 1.0 / band => if_less,
        _ => "not told apart",
    }
}

/// Rows of the same name in both. The control says nothing of speed, nor do the few units that are not paid for.
fn pairs<'a>(run: &'a Run, baseline: &'a Run) -> impl Iterator<Item = (&'a Row, &'a Row)> {
    let rows = |run: &'a Run| {
        let rows = run.results.iter().chain(&run.loads).chain(&run.curves);
        rows.filter(|row| row.trial.strategy != CONTROL && row.trial.pay_window_s.is_none())
    };
    rows(run).filter_map(move |row| Some((row, rows(baseline).find(|old| old.name == row.name)?)))
}

/// The ratio of two means from different blocks: their intervals add up as independent errors do.
fn times(new: &Value, old: &Value) -> Value {
    let value = new.value / old.value;
    let half = |of: &Value| of.interval.map(|[low, high]| (high / low).ln() / 2.0);
    let half = half(new).zip(half(old)).map(|(new, old)| new.hypot(old));
    let interval = half.map(|half| [value / half.exp(), value * half.exp()]);
    Value {
        value,
        interval: interval.filter(|ends| ends.iter().all(|end| end.is_finite())),
    }
}

/// What a figure must not be, as `redis-lua.selling_rate_per_s < 0.9 * baseline`.
#[derive(Debug, Clone)]
pub struct Limit {
    text: String,
    strategy: String,
    figure: String,
    is_below: bool,
    bound: f64,
    is_relative: bool,
}

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (of, bound) = text.split_once(['<', '>'])?;
            let (strategy, figure) = of.trim().split_once('.')?;
            let factors = bound.split('*').map(str::trim);
            let (relative, numbers): (Vec<_>, Vec<_>) =
                factors.partition(|factor| *factor == "baseline");
            let bound = match numbers.as_slice() {
                [] => 1.0,
                [number] => number.parse().ok()?,
                _ => return None,
            };
            figure::all().find(|known| known.name == figure)?;
            Some(Self {
                text: text.to_string(),
                strategy: strategy.to_string(),
                figure: figure.to_string(),
                is_below: text.contains('<'),
                bound,
                is_relative: !relative.is_empty(),
            })
        };
        parse().ok_or_else(|| {
            "write it as 'redis-lua.selling_rate_per_s < 0.9 * baseline'".to_string()
        })
    }
}

impl Limit {
    /// The rows of this strategy that are beyond it. What was not measured cannot be within.
    pub(super) fn broken(&self, run: &Run, baseline: Option<&Run>) -> Result<Vec<String>, String> {
        let is_usual = |row: &Row| match row.trial.lasts_ms {
            None => row.trial.pay_window_s.is_none(),
            // Stairs end where it is too much: only their capacity says something.
            Some(_) => {
                row.trial.load_percent == Some(USUAL_LOAD) || self.figure == "capacity_per_s"
            }
        };
        let is_it = |row: &&Row| {
            row.name == self.strategy || (row.trial.strategy == self.strategy && is_usual(row))
        };
        let rows = run
            .results
            .iter()
            .chain(&run.loads)
            .filter(is_it)
            .filter(|row| !row.trial.is_twin);
        let old = |row: &Row| {
            let (_, old) = pairs(run, baseline?).find(|(new, _)| new.name == row.name)?;
            old.figure(&self.figure)
        };
        let rows: Vec<_> = rows
            .map(|row| (row, row.figure(&self.figure), old(row)))
            .collect();
        if rows.iter().all(|(_, value, old)| value.or(*old).is_none()) {
            return Err(format!("{}: this run has no such figure", self.text));
        }
        let mut broken = Vec::new();
        for (row, value, old) in rows {
            let value = match (value, old) {
                (Some(value), _) => value,
                (None, None) => continue,
                (None, Some(old)) => {
                    broken.push(format!(
                        "{}: {} has none, and the baseline has {old:.1}",
                        self.text, row.name
                    ));
                    continue;
                }
            };
            let of = match old {
                _ if !self.is_relative => 1.0,
                _ if baseline.is_none() => {
                    return Err(format!("{}: it needs --against", self.text));
                }
                old => {
                    old.ok_or_else(|| format!("{}: the baseline has no such figure", self.text))?
                }
            };
            let bound = self.bound * of;
            if (self.is_below && value < bound) || (!self.is_below && value > bound) {
                broken.push(format!(
                    "{}: {} has {value:.1}, and the limit is {bound:.1}",
                    self.text, row.name
                ));
            }
        }
        Ok(broken)
    }
}
