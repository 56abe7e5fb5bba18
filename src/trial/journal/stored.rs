//! The events whose stored form differs from their [`EventKind`].
//!
//! A journal stores required evidence and suspensions as `work` with a single counter. The observer
//! tells them from the counters of a process.

use std::collections::BTreeMap;

use serde::{Deserialize, Serializer};

use super::{Event, EventKind, Evidence, Suspension, Text};

/// The observer of [`EventKind::Required`].
pub(super) const REQUIRED: &str = "required";
/// The observer of [`EventKind::Suspended`].
pub(super) const WATCH: &str = "watch";

/// An event as it is stored.
#[derive(Deserialize)]
pub(super) struct Line(u64, Text, EventKind);

impl From<Line> for Event {
    fn from(Line(at, by, mut kind): Line) -> Self {
        if let EventKind::Work(counters) = &kind
            && let Some(decoded) = decode(&by, counters)
        {
            kind = decoded;
        }
        Self(at, by, kind)
    }
}

fn decode(observer: &str, counters: &BTreeMap<Text, u64>) -> Option<EventKind> {
    let (name, &value) = counters.first_key_value()?;
    match observer {
        REQUIRED => Some(EventKind::Required(name.parse().ok()?)),
        WATCH => Some(EventKind::Suspended {
            effect: name.parse().ok()?,
            duration_ms: value,
        }),
        _ => None,
    }
}

pub(super) fn required<S: Serializer>(evidence: &Evidence, out: S) -> Result<S::Ok, S::Error> {
    out.collect_map([(<&str>::from(evidence), 1)])
}

pub(super) fn suspended<S: Serializer>(
    effect: &Suspension,
    duration_ms: &u64,
    out: S,
) -> Result<S::Ok, S::Error> {
    out.collect_map([(<&str>::from(effect), duration_ms)])
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::journal::Journal;

    /// Reads a stored line, and checks that it is written back unchanged.
    fn read(line: &str) -> EventKind {
        let event: Event = serde_json::from_str(line).unwrap();
        assert_eq!(serde_json::to_string(&event).unwrap(), line);
        event.2
    }

    #[test]
    fn evidence_and_suspensions_are_stored_as_counters() {
        let journal = Journal::default();
        journal.require(Evidence::Gate);
        journal.require(Evidence::StockWrites);
        journal.require(Evidence::LockEvents);
        journal.add_suspension(Suspension::Repeated, Duration::from_millis(300));
        journal.add_suspension(Suspension::Void, Duration::from_secs(10));
        let lines = [
            r#"[7,"required",{"work":{"gate":1}}]"#,
            r#"[7,"required",{"work":{"stock_writes":1}}]"#,
            r#"[7,"required",{"work":{"lock_events":1}}]"#,
            r#"[7,"watch",{"work":{"repeated_after_ms":300}}]"#,
            r#"[7,"watch",{"work":{"suspended_ms":10000}}]"#,
        ];

        for (Event(_, by, kind), line) in journal.events().into_iter().zip(lines) {
            assert_eq!(format!("{:?}", read(line)), format!("{kind:?}"));
            assert_eq!(serde_json::to_string(&Event(7, by, kind)).unwrap(), line);
        }
    }

    #[test]
    fn other_counters_stay_counters() {
        for line in [
            r#"[7,"redis",{"work":{"commands":3,"cpu_us":20}}]"#,
            r#"[7,"redis",{"work":{"gate":1}}]"#,
            r#"[7,"redis",{"work":{}}]"#,
            r#"[7,"required",{"work":{"unknown_evidence":1}}]"#,
        ] {
            assert!(matches!(read(line), EventKind::Work(_)), "{line}");
        }
    }
}
