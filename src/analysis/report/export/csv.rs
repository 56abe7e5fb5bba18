//! Renders `report.csv`, with one record per row and metric. It is not translated.

use std::io;

use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::Booking;
use flashlock_service::domain::strategy::StrategyKind;
use serde::{Serialize, Serializer};

use super::json::Array;
use crate::run::Run;

#[derive(Serialize)]
struct Record<'a> {
    /// The array of `report.json` that the row belongs to.
    group: &'static str,
    name: Inert<'a>,
    strategy: StrategyKind,
    guard: Inert<'a>,
    booking: Booking,
    batch_max: u16,
    database: DatabaseKind,
    fault: Option<Inert<'a>>,
    oversold: i64,
    metric: &'static str,
    value: f64,
    low: Option<f64>,
    high: Option<f64>,
}

/// Text from a journal, serialized so that a spreadsheet does not evaluate it as a formula.
struct Inert<'a>(&'a str);

impl Serialize for Inert<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Some locales split cells at semicolons or tabs, which would start a new cell mid-text.
        let mut text = self.0.replace(|c: char| c == ';' || c.is_control(), " ");
        if text.starts_with(|c: char| !c.is_alphanumeric()) {
            text.insert(0, '\'');
        }
        serializer.serialize_str(&text)
    }
}

pub(in crate::report) fn render(run: &Run) -> io::Result<Vec<u8>> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for row in run.rows() {
        let group = Array::of(run, row).into();
        let guard = row.trial.stored_guard();
        for (metric, value) in &row.figures {
            writer.serialize(Record {
                group,
                name: Inert(&row.name),
                strategy: row.trial.strategy(),
                guard: Inert(&guard),
                booking: row.trial.booking(),
                batch_max: row.trial.batch_max(),
                database: row.database().family(),
                fault: row.scenario.as_ref().map(|scenario| Inert(&scenario.name)),
                oversold: row.oversold_units(),
                metric,
                value: value.value,
                low: value.interval.map(|[low, _]| low),
                high: value.interval.map(|[_, high]| high),
            })?;
        }
    }
    writer.into_inner().map_err(csv::IntoInnerError::into_error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_start_a_formula() {
        for (text, expected) in [
            ("=1+1", "'=1+1"),
            ("+1", "'+1"),
            ("-1", "'-1"),
            ("@A1", "'@A1"),
            ("\t=1", "' =1"),
            ("a;=1", "a =1"),
            ("etcd + fence", "etcd + fence"),
        ] {
            assert_eq!(serde_json::json!(Inert(text)), expected);
        }
    }
}
