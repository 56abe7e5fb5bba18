//! The numbers of `report.json`, each with the row that it belongs to.

use serde_json::Value;

use super::page::{Printed, mentions, numbers};

pub struct Fact {
    value: f64,
    /// The fields that lead to the number, as in `figures.refusals_per_s.value`.
    path: String,
    pub is_derived: bool,
    /// `None` for a number about the whole run.
    pub row: Option<Row>,
}

#[derive(Clone)]
pub struct Row {
    /// The strategy, design or library, as tables name it.
    pub subject: String,
    /// A fault scenario has none, because a run injects its faults under one condition.
    pub condition: Option<Condition>,
}

/// The spellings with which a report can name a condition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Condition(Vec<String>);

pub fn of(report: &Value) -> Vec<Fact> {
    let mut facts = Vec::new();
    collect(report, "", None, false, &mut facts);
    facts
}

fn collect(json: &Value, path: &str, row: Option<&Row>, is_derived: bool, facts: &mut Vec<Fact>) {
    let fact = |value| Fact {
        value,
        path: path.to_string(),
        is_derived,
        row: row.cloned(),
    };
    match json {
        Value::Number(number) => facts.push(fact(number.as_f64().unwrap())),
        Value::String(text) => facts.extend(numbers(text).iter().map(|it| fact(it.value))),
        Value::Array(items) => {
            for item in items {
                collect(item, path, row, is_derived, facts);
            }
        }
        Value::Object(fields) => {
            let own = Row::of(json);
            let row = own.as_ref().or(row);
            let is_derived = is_derived || json["is_derived"] == true;
            // No report prints the samples of single blocks, or the lines of a journal.
            let fields = fields.iter();
            for (name, value) in fields.filter(|(it, _)| !["samples", "lines"].contains(&&***it)) {
                collect(value, &format!("{path}.{name}"), row, is_derived, facts);
            }
        }
        Value::Null | Value::Bool(_) => {}
    }
}

impl Row {
    fn of(json: &Value) -> Option<Self> {
        let trial = json.get("trial")?;
        let name = json["name"].as_str()?.trim_start_matches("ordinary ");
        Some(Self {
            subject: name.split([' ', ',', '+']).next()?.to_string(),
            condition: trial["fault"].is_null().then(|| Condition::of(trial)),
        })
    }
}

impl Condition {
    fn of(trial: &Value) -> Self {
        let parameter = trial["varied"][0].as_str().unwrap_or("rtt_ms");
        let value = trial["varied"][1].as_f64().or(trial["rtt_ms"].as_f64());
        let value = value.unwrap();

        let mut spellings = vec![
            format!("{parameter}={value}"),
            format!("{parameter} {value}"),
        ];
        match (parameter, value) {
            ("rtt_ms", 0.0) => spellings.push("loopback".to_string()),
            ("rtt_ms", ms) => spellings.push(format!("{ms} ms")),
            _ => {}
        }
        Self(spellings)
    }

    pub fn is_named_in(&self, text: &str) -> bool {
        self.0.iter().any(|spelling| mentions(text, spelling))
    }
}

impl Fact {
    pub fn is_of(&self, field: &str) -> bool {
        self.path.split('.').any(|name| name == field)
    }

    /// Returns whether `printed` is this number after rounding, in its own unit or in the printed one.
    pub fn is_printed_as(&self, printed: &Printed) -> bool {
        let has_unit = |unit| self.path.split('.').any(|name| name.ends_with(unit));
        let is_ms = has_unit("_ms");
        let is_seconds = has_unit("seconds") || (has_unit("_s") && !has_unit("_per_s"));
        let is_near = |value: f64, tolerance: f64| (value.abs() - printed.value).abs() <= tolerance;
        if printed.unit == "%" {
            // A share of failures is rounded up.
            return is_near(self.value, 1.0) || is_near(self.value * 100.0, 0.5);
        }

        let tolerance = 1e-6
            + match printed.text.split_once('.') {
                Some((_, decimals)) => 0.5 / 10_f64.powi(decimals.len() as i32),
                None if printed.value >= 100.0 => 0.5,
                // A smaller number has decimals unless it is whole.
                None => 0.0,
            };
        (is_ms && is_near(self.value / 1e3, tolerance))
            || ((is_seconds || printed.unit != "s") && is_near(self.value, tolerance))
    }
}
