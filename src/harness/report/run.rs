//! A run: its rows, and what follows from several of them.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::{Outcome, Row, Value};
use crate::domain::activity::Booking;
use crate::harness::bench::check::Verdict;
use crate::harness::bench::plan::{CONTROL, Database};
use crate::harness::server::Facts;

/// What an answer of a server survives, as its facts have it.
const SURVIVES: &str = "an answer survives";

/// Everything that a report is made of.
#[derive(Debug)]
pub struct Run {
    pub outcome: Outcome,
    /// As it was asked for.
    pub plan: Json,
    pub environment: BTreeMap<String, Facts>,
    /// Every way to sell until it is sold out, the control too.
    pub results: Vec<Row>,
    /// Those at a share of what a strategy can do, and how that was found.
    pub loads: Vec<Row>,
    /// Those that differ in what the plan varies.
    pub curves: Vec<Row>,
    pub faults: Vec<Row>,
}

impl Run {
    /// What can be chosen: no control, and nothing twice.
    pub fn choices(&self) -> impl Iterator<Item = &Row> {
        self.results
            .iter()
            .filter(|row| row.trial.strategy != CONTROL && !row.trial.is_twin)
    }

    /// How far the first strategy differs from itself, as a factor in both directions, with the row that this is.
    pub fn band(&self) -> Option<(&Row, Value)> {
        let twin = self.results.iter().find(|row| row.trial.is_twin)?;
        let first = self
            .results
            .iter()
            .find(|row| !row.trial.is_twin && row.trial.way() == twin.trial.way())?;
        Some((first, twin.times(first)?))
    }

    /// What was measured of a way to sell at so many percent of its capacity.
    pub fn under_load(&self, row: &Row, load_percent: u8) -> Option<&Row> {
        let is_it = |load: &&Row| {
            load.trial.load_percent == Some(load_percent) && load.trial.way() == row.trial.way()
        };
        self.loads.iter().find(is_it)
    }

    /// Where its capacity was measured.
    pub fn stairs(&self, row: &Row) -> Option<&Row> {
        let has_it = |load: &&Row| {
            load.figures.contains_key("capacity_per_s") && load.trial.way() == row.trial.way()
        };
        self.loads.iter().find(has_it)
    }

    pub fn capacity(&self, row: &Row) -> Option<Value> {
        self.stairs(row)?.figures.get("capacity_per_s").copied()
    }

    /// What faults did to this strategy with this guard, whatever else it was asked for.
    pub fn faults_of<'a>(&'a self, row: &'a Row) -> impl Iterator<Item = &'a Row> {
        let is_of = |fault: &&Row| {
            (&fault.trial.strategy, &fault.trial.guard) == (&row.trial.strategy, &row.trial.guard)
        };
        self.faults.iter().filter(is_of)
    }

    /// The faults that landed, and in which it sold no more than there was.
    pub fn survived<'a>(&'a self, row: &'a Row) -> Vec<&'a str> {
        let is_survived = |fault: &&Row| fault.landed.is_some() && fault.checks["S1"].count == 0;
        self.faults_of(row)
            .filter(is_survived)
            .filter_map(|fault| fault.trial.fault.as_deref())
            .collect()
    }

    /// What an answer survives: of the lock's server, if it has one, and of the database.
    pub fn durability(&self, row: &Row) -> (Option<&str>, &str) {
        let says = |name: &str| Some(self.environment.get(name)?.get(SURVIVES)?.as_str());
        let lock = row.servers().first().and_then(|server| says(server));
        let database = match row.trial.database {
            // The service opens it with `synchronous = FULL`.
            Database::Sqlite => "fsync",
            database => says(&database.to_string()).unwrap_or("unknown"),
        };
        (lock, database)
    }

    /// What the answer "booked" or "accepted" survives. Rows compare only within a class.
    pub fn class(&self, row: &Row) -> &str {
        match (row.trial.booking, self.durability(row)) {
            (Booking::Async, (Some(lock), _)) => lock,
            (_, (_, database)) => database,
        }
    }

    /// One verdict, the worst of crowd and faults. Of a lock that nothing backs up a crowd proves nothing: its holders
    /// never stand still.
    pub fn verdict(&self, row: &Row) -> Verdict {
        let is_lock_alone = row.kind().has_lock() && row.trial.guard == "none";
        let proof = if is_lock_alone && !self.faults_of(row).any(|fault| fault.landed.is_some()) {
            Verdict::Unknown
        } else {
            Verdict::Ok
        };
        let of = |fault: &Row| match fault.landed {
            Some(_) => fault.worst(),
            None => Verdict::Unknown,
        };
        self.faults_of(row)
            .map(of)
            .chain([row.worst()])
            .fold(proof, Verdict::max)
    }

    pub(super) fn json(&self) -> Json {
        let result = |row: &Row| {
            let figure = |name| row.figures.get(name).map(|figure: &Value| figure.value);
            let worst = |id| {
                self.faults_of(row)
                    .chain([row])
                    .map(|row| row.checks[id].count)
                    .max()
            };
            let (lock, database) = self.durability(row);
            let mut result = json!(row);
            let fields = json!({
                "strategy": row.trial.strategy,
                "database": row.trial.database,
                "guard": row.trial.guard,
                "booking": row.trial.booking,
                "batch_max": row.trial.batch_max,
                "selling_rate_per_s": row.figures.get("selling_rate_per_s"),
                "time_to_sell_out_s": figure("time_to_sell_out_s"),
                "answers_per_s_after": figure("answers_per_s_after"),
                "capacity_per_s": self.capacity(row).map(|capacity| capacity.value),
                "durability": {"lock": lock, "database": database},
                "safety": {
                    "verdict": self.verdict(row),
                    "oversold": worst("S1"),
                    "duplicate_orders": worst("S3"),
                    "lost_orders": worst("S4"),
                    "phantom_orders": worst("S5"),
                },
            });
            if let (Json::Object(result), Json::Object(fields)) = (&mut result, fields) {
                result.extend(fields);
            }
            result
        };
        let band = self.band().and_then(|(_, times)| times.interval);
        let control = self
            .results
            .iter()
            .find(|row| row.trial.strategy == CONTROL);
        json!({
            "schema": 2,
            "outcome": self.outcome,
            "validity": {
                "is_valid": self.outcome != Outcome::NotValid,
                "control_oversold": control.map(|row| [row.oversold_in, row.trials]),
                "a_a_band": band,
                "client_bound": self.results.iter().filter(|row| row.is_client_bound()).map(|row| &row.name).collect::<Vec<_>>(),
                "disturbed": self.results.iter().filter(|row| row.void > 0).map(|row| &row.name).collect::<Vec<_>>(),
            },
            "plan": self.plan,
            "environment": self.environment,
            "results": self.results.iter().filter(|row| !row.trial.is_twin).map(result).collect::<Vec<_>>(),
            "loads": self.loads,
            "curves": self.curves.iter().map(result).collect::<Vec<_>>(),
            "faults": self.faults,
        })
    }
}
