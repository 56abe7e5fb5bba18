//! The invariants of a sale. Each check is a pure function of a trial's history.
//!
//! Every check is shown to fail on a seeded defect:
//!
//! - On real servers, the control, the unguarded locks and the seeded bugs violate S1, S2 and L3.
//! - `tests/compare/planted.rs` edits journals so that they violate S2 to S7, L1, L4, L7 and A1.
//! - A fault that has no effect, and a journal without its evidence, must give *unknown*.
//! - A property test compares the checks with brute-force implementations on random journals (`tests/compare/oracle.rs`).

mod lock;
mod orders;
mod stock;

use std::collections::BTreeMap;

use flashlock_document::text::{Text, text};
use serde::{Deserialize, Serialize};

use crate::definition::Trial;
use crate::history::History;
use crate::journal::{Evidence, FIRST_EVENT_LINE};

/// An invariant and the function that checks it.
#[derive(Debug)]
pub struct Check {
    /// The stable identifier, such as `S1`.
    pub id: &'static str,
    /// The name of the invariant, as shown in the report.
    pub promise: &'static str,
    /// What the check reads besides the responses, the stock and the orders.
    evidence: Option<Evidence>,
    evaluate: fn(&History) -> Result<Violations, Verdict>,
}

/// The result of a check, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The invariant held.
    Ok,
    /// The history contains nothing that could have violated the invariant, or the release that
    /// wrote it did not record what the check needs.
    NotTried,
    /// The history lacks the data that the check needs.
    Unknown,
    /// The history contains a counterexample.
    Violated,
}

/// A verdict with its evidence.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Finding {
    /// Whether the invariant held.
    pub verdict: Verdict,
    /// The number of violations, such as oversold units.
    pub count: i64,
    /// A description of the problem, in English. It is empty if the invariant held, and
    /// includes a remedy if the verdict is unknown.
    #[serde(default)]
    pub says: String,
    /// The line numbers in the journal file of the first few events that prove a violation.
    pub lines: Vec<usize>,
}

/// A finding with its description in translatable form.
pub struct Evaluation {
    pub finding: Finding,
    pub description: Text,
}

/// The violations that a check found.
struct Violations {
    /// Zero or less means that the invariant held.
    count: i64,
    summary: Text,
    /// The indices of the events that prove the violations.
    events: Vec<usize>,
}

/// All invariants: `S` for the sale, `L` for the lock and `A` for the API.
pub const CHECKS: &[Check] = &[
    Check {
        id: "S1",
        promise: "No overselling",
        evidence: None,
        evaluate: stock::oversold,
    },
    Check {
        id: "S2",
        promise: "Stock matches orders",
        evidence: Some(Evidence::Gate),
        evaluate: stock::stock_mismatch,
    },
    Check {
        id: "S3",
        promise: "One live order per user",
        evidence: None,
        evaluate: orders::duplicate_orders,
    },
    Check {
        id: "S4",
        promise: "No lost orders",
        evidence: None,
        evaluate: orders::lost_orders,
    },
    Check {
        id: "S5",
        promise: "No phantom orders",
        evidence: None,
        evaluate: orders::phantoms,
    },
    Check {
        id: "S6",
        promise: "One event per order transition",
        evidence: None,
        evaluate: orders::event_mismatch,
    },
    Check {
        id: "S7",
        promise: "No false sold-out responses",
        evidence: None,
        evaluate: stock::false_sold_out,
    },
    Check {
        id: "L3",
        promise: "Fencing tokens increase",
        evidence: Some(Evidence::LockEvents),
        evaluate: lock::non_monotonic_tokens,
    },
    Check {
        id: "L4",
        promise: "No writes with stale tokens",
        evidence: Some(Evidence::StockWrites),
        evaluate: lock::stale_writes,
    },
    Check {
        id: "L7",
        promise: "Lock requests meet their deadline",
        evidence: Some(Evidence::LockEvents),
        evaluate: lock::missed_deadlines,
    },
    Check {
        id: API_CONTRACT,
        promise: "Responses follow the API contract",
        evidence: None,
        evaluate: orders::unexpected_responses,
    },
];

/// The further invariant of the libraries of `--lock`. Their stock update is conditional, so no other
/// check would notice a lock that is granted twice. Our own locks protect an absolute write, and some of
/// their fault scenarios are meant to have two holders.
pub const MUTUAL_EXCLUSION: Check = Check {
    id: "L1",
    promise: "One holder at a time",
    evidence: Some(Evidence::LockEvents),
    evaluate: lock::overlapping_holds,
};

const API_CONTRACT: &str = "A1";
/// The invariants that apply to a slice, which does not record the final orders.
const SLICE_INVARIANTS: [&str; 2] = [MUTUAL_EXCLUSION.id, API_CONTRACT];

/// The most events or names that a finding lists.
const SHOWN_MAX: usize = 6;

/// Returns the invariants that `trial` is held to.
pub fn checks_of(trial: &Trial) -> impl Iterator<Item = &'static Check> + use<> {
    let is_library = trial.subject.is_library();
    CHECKS.iter().chain(is_library.then_some(&MUTUAL_EXCLUSION))
}

impl Check {
    /// Checks the invariant. The verdict for an incomplete journal is [`Verdict::Unknown`].
    pub fn judge(&self, history: &History) -> Finding {
        self.evaluation(history).finding
    }

    fn evaluation(&self, history: &History) -> Evaluation {
        if !history.is_whole() {
            return Evaluation::new(Verdict::Unknown, text!("finding-incomplete"));
        }
        if history.trial.workload.is_slice() && !SLICE_INVARIANTS.contains(&self.id) {
            // Without the final orders, a slice cannot tell a lost order from a late one.
            return if history.is_slice_balanced() {
                Evaluation::new(Verdict::NotTried, Text::EMPTY)
            } else {
                Evaluation::new(Verdict::Unknown, text!("finding-unbalanced"))
            };
        }

        // A violation stands even if other evidence is missing.
        let without_violation = |verdict| {
            self.missing_evidence(history)
                .unwrap_or_else(|| Evaluation::new(verdict, Text::EMPTY))
        };
        match (self.evaluate)(history) {
            // A whole journal has the final stock, so a check can lack only a sold-out response.
            Err(Verdict::Unknown) => {
                Evaluation::new(Verdict::Unknown, text!("finding-not-sold-out"))
            }
            Err(verdict) => without_violation(verdict),
            Ok(Violations { count: ..=0, .. }) => without_violation(Verdict::Ok),
            Ok(violations) => {
                let events = violations.events.iter().take(SHOWN_MAX);
                let mut evaluation = Evaluation::new(Verdict::Violated, violations.summary);
                evaluation.finding.count = violations.count;
                evaluation.finding.lines = events.map(|event| event + FIRST_EVENT_LINE).collect();
                evaluation
            }
        }
    }

    /// Returns the verdict for a history that lacks the evidence of this check, if it does.
    fn missing_evidence(&self, history: &History) -> Option<Evaluation> {
        if self.id == MUTUAL_EXCLUSION.id
            && let Some(description) = lock::late_holds(history)
        {
            return Some(Evaluation::new(Verdict::Unknown, description));
        }

        let evidence = self.evidence.filter(|it| !history.contains(*it))?;
        if history.requires(evidence) {
            let description = match evidence {
                Evidence::Gate => text!("finding-missing-gate"),
                Evidence::StockWrites => text!("finding-missing-writes"),
                Evidence::LockEvents => text!("finding-missing-lock-events"),
            };
            return Some(Evaluation::new(Verdict::Unknown, description));
        }

        // A stored journal may neither contain nor require the gate. Its run keeps its outcome, but does
        // not claim that the invariant held.
        let is_gate = evidence == Evidence::Gate && history.trial.has_gate();
        is_gate.then(|| Evaluation::new(Verdict::NotTried, text!("finding-gate-not-recorded")))
    }
}

impl Finding {
    /// Returns whether the check did not apply because the journal does not record the gate.
    pub fn lacks_gate(&self) -> bool {
        self.verdict == Verdict::NotTried && !self.says.is_empty()
    }
}

impl Evaluation {
    fn new(verdict: Verdict, description: Text) -> Self {
        let finding = Finding {
            verdict,
            count: 0,
            says: description.to_string(),
            lines: Vec::new(),
        };
        Self {
            finding,
            description,
        }
    }

    pub fn is_worse_than(&self, other: &Self) -> bool {
        (self.finding.verdict, self.finding.count) > (other.finding.verdict, other.finding.count)
    }
}

/// Returns whether a slice is incomplete or unbalanced, or violates an invariant that applies to it.
pub fn is_faulty_slice(slice: &History) -> bool {
    let mut checks = checks_of(slice.trial).filter(|it| SLICE_INVARIANTS.contains(&it.id));
    !slice.is_slice_balanced() || checks.any(|it| it.judge(slice).verdict >= Verdict::Unknown)
}

/// Lists the first few names and the number of the remaining ones.
fn abbreviate(names: impl IntoIterator<Item = impl ToString>) -> Text {
    Text::abbreviated(names.into_iter().map(|name| name.to_string()), SHOWN_MAX)
}

/// Returns the worst finding among `trials` for each invariant, by its id.
pub fn worst<'a>(trials: impl Iterator<Item = &'a History<'a>>) -> BTreeMap<&'static str, Finding> {
    worst_evaluations(trials)
        .into_iter()
        .map(|(id, evaluation)| (id, evaluation.finding))
        .collect()
}

/// Returns the findings of [`worst`] with their translatable descriptions.
pub fn worst_evaluations<'a>(
    trials: impl Iterator<Item = &'a History<'a>>,
) -> BTreeMap<&'static str, Evaluation> {
    let mut worst = BTreeMap::new();
    for history in trials {
        for check in checks_of(history.trial) {
            let evaluation = check.evaluation(history);
            if worst
                .get(check.id)
                .is_none_or(|known| evaluation.is_worse_than(known))
            {
                worst.insert(check.id, evaluation);
            }
        }
    }
    worst
}
