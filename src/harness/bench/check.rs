//! The invariants of a sale. Each check is a pure function of a trial's history.

mod lock;
mod orders;
mod stock;

use std::collections::BTreeMap;

use serde::Serialize;

use crate::harness::bench::journal::FIRST_EVENT_LINE;
use crate::harness::bench::seen::Seen;

/// An invariant and the function that checks it.
#[derive(Debug)]
pub struct Check {
    /// The stable identifier, such as `S1`.
    pub id: &'static str,
    /// The statement of the invariant, as shown in the report.
    pub promise: &'static str,
    evaluate: fn(&Seen) -> Result<Violations, Verdict>,
}

/// The result of a check, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The invariant held.
    Ok,
    /// The history contains nothing that could have violated the invariant.
    NotTried,
    /// The history lacks the data that the check needs.
    Unknown,
    /// The history contains a counterexample.
    Violated,
}

/// A verdict with its evidence.
#[derive(Debug, Clone, Serialize)]
pub struct Finding {
    /// Whether the invariant held.
    pub verdict: Verdict,
    /// The number of violations, such as oversold units.
    pub count: i64,
    /// A description of what the check found.
    pub says: String,
    /// The line numbers in the journal file of the first few events that prove a violation.
    pub lines: Vec<usize>,
}

/// The violations that a check found.
struct Violations {
    /// Zero or less means that the invariant held.
    count: i64,
    summary: String,
    /// The indices of the events that prove the violations.
    events: Vec<usize>,
}

/// All invariants: `S` for the sale, `L` for the lock and `A` for the API.
pub const CHECKS: &[Check] = &[
    Check {
        id: "S1",
        promise: "no more is sold than there was",
        evaluate: stock::oversold,
    },
    Check {
        id: "S2",
        promise: "stock and orders agree",
        evaluate: stock::stock_mismatch,
    },
    Check {
        id: "S3",
        promise: "one live order per user",
        evaluate: orders::duplicate_orders,
    },
    Check {
        id: "S4",
        promise: "an order that was confirmed is there",
        evaluate: orders::lost_orders,
    },
    Check {
        id: "S5",
        promise: "who was refused, or never asked, has none",
        evaluate: orders::phantoms,
    },
    Check {
        id: "S6",
        promise: "one event for each change of an order",
        evaluate: orders::event_mismatch,
    },
    Check {
        id: "S7",
        promise: "sold out means sold out",
        evaluate: stock::false_sold_out,
    },
    Check {
        id: "L3",
        promise: "a later holder has a higher token",
        evaluate: lock::non_monotonic_tokens,
    },
    Check {
        id: "L4",
        promise: "no write after one with a newer token",
        evaluate: lock::stale_writes,
    },
    Check {
        id: "L7",
        promise: "who asks for a lock is answered in time",
        evaluate: lock::missed_deadlines,
    },
    Check {
        id: "A1",
        promise: "every answer is in the contract",
        evaluate: orders::unexpected_responses,
    },
];

/// The most events or names that a finding lists.
const SHOWN_MAX: usize = 6;

impl Check {
    /// Checks the invariant. The verdict for an incomplete journal is [`Verdict::Unknown`].
    pub fn judge(&self, history: &Seen) -> Finding {
        let without_evidence = |verdict, summary: &str| Finding {
            verdict,
            count: 0,
            says: summary.to_string(),
            lines: Vec::new(),
        };

        if !history.is_whole() {
            return without_evidence(Verdict::Unknown, "the journal is not complete");
        }

        match (self.evaluate)(history) {
            Err(verdict) => without_evidence(verdict, ""),
            Ok(Violations {
                count: ..=0,
                summary,
                ..
            }) => without_evidence(Verdict::Ok, &summary),
            Ok(Violations {
                count,
                summary,
                mut events,
            }) => {
                events.truncate(SHOWN_MAX);
                let lines = events
                    .iter()
                    .map(|event| event + FIRST_EVENT_LINE)
                    .collect();
                Finding {
                    verdict: Verdict::Violated,
                    count,
                    says: summary,
                    lines,
                }
            }
        }
    }
}

/// Lists the first few names and the number of the remaining ones.
fn abbreviate(names: impl IntoIterator<Item = impl ToString>) -> String {
    let names: Vec<_> = names.into_iter().map(|name| name.to_string()).collect();
    let more = names.len().saturating_sub(SHOWN_MAX);
    let shown = names[..names.len() - more].join(", ");
    if more > 0 {
        format!("{shown} and {more} more")
    } else {
        shown
    }
}

/// Returns the worst finding among `trials` for each invariant, by its id.
pub fn worst<'a>(trials: impl Iterator<Item = &'a Seen<'a>>) -> BTreeMap<&'static str, Finding> {
    let mut worst: BTreeMap<&'static str, Finding> = BTreeMap::new();
    for history in trials {
        for check in CHECKS {
            let finding = check.judge(history);
            let is_worse =
                |known: &Finding| (finding.verdict, finding.count) > (known.verdict, known.count);
            if worst.get(check.id).is_none_or(is_worse) {
                worst.insert(check.id, finding);
            }
        }
    }
    worst
}
