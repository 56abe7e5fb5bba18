//! `flashlock check --target`: checks a sale on a running deployment, with GET requests only.
//!
//! The buyers were somebody else's, so there is no record of their responses. That leaves the
//! invariants on the final state.

use std::time::Duration;

use flashlock_analysis::by_id;
use flashlock_document::Outcome;
use flashlock_document::text::{Text, text};
use flashlock_lab::LabError;
use flashlock_trial::check::{CHECKS, Check, Finding, Verdict};
use flashlock_trial::definition::{Target, Trial};
use flashlock_trial::history::History;
use flashlock_trial::journal::{EventKind, Journal};
use flashlock_trial::remote::{Remote, State};
use tokio::time::sleep;
use uuid::Uuid;

/// The invariants that each SKU must keep. A sum over SKUs could hide one that is oversold.
const PER_SKU: [&str; 2] = ["S1", "S2"];
const PER_ACTIVITY: &str = "S3";
/// This outlasts the reconciliation of a gate after the last purchase.
const READS_MAX: usize = 8;
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// Prints the verdict on each invariant, and returns the overall one.
pub(crate) async fn run(target: &Target, activity: Uuid) -> Result<Outcome, LabError> {
    let Some(state) = read_at_rest(&Remote::new(target)?, activity).await? else {
        println!("{}", text!("live-check-changing"));
        return Ok(Outcome::Unknown);
    };
    println!(
        "{}",
        text!(
            "live-check-setup",
            activity = activity.to_string(),
            orders = state.order_count()
        )
    );

    let mut outcome = Outcome::Held;
    let mut not_run = Vec::new();
    for check in CHECKS {
        let label = by_id::invariant_with_id(check.id);
        let Some(skus) = scopes(check, &state) else {
            not_run.push(label);
            continue;
        };

        let violations: Vec<_> = skus
            .into_iter()
            .filter_map(|sku| violation(check, &state, sku))
            .collect();
        let verdict = if violations.is_empty() {
            text!("verdict-ok")
        } else {
            outcome = Outcome::Violated;
            text!("live-check-violated", findings = Text::Clauses(violations))
        };
        println!("  {}", text!("labelled", label = label, content = verdict));
    }

    let not_run = text!("live-check-not-run", invariants = Text::List(not_run));
    println!("{}", textwrap::fill(&not_run.to_string(), 100));
    Ok(outcome)
}

/// Reads until two states in a row are equal, because the API has no snapshot across its pages.
/// Returns `None` if the sale keeps changing.
async fn read_at_rest(remote: &Remote, activity: Uuid) -> Result<Option<State>, LabError> {
    let mut previous = remote.read(activity).await?;
    for read in 2..=READS_MAX {
        let state = remote.read(activity).await?;
        if state == previous && (state.is_gate_settled() || read == READS_MAX) {
            return Ok(Some(state));
        }
        previous = state;
        sleep(READ_INTERVAL).await;
    }
    Ok(None)
}

/// Returns the invariants that a sale at rest violates.
pub(crate) fn violated_invariants(state: &State) -> Vec<&'static str> {
    let is_violated = |check: &&Check| {
        let scopes = scopes(check, state).unwrap_or_default();
        scopes
            .into_iter()
            .any(|sku| violation(check, state, sku).is_some())
    };
    CHECKS
        .iter()
        .filter(is_violated)
        .map(|check| check.id)
        .collect()
}

/// Returns the SKUs to run a check on, where `None` is all of them together, unless the API cannot show it.
fn scopes<'a>(check: &Check, state: &'a State) -> Option<Vec<Option<&'a str>>> {
    match check.id {
        PER_ACTIVITY => Some(vec![None]),
        id if PER_SKU.contains(&id) => Some(state.skus().map(Some).collect()),
        _ => None,
    }
}

fn violation(check: &Check, state: &State, sku: Option<&str>) -> Option<Text> {
    let journal = Journal::default();
    state.add_to(&journal, sku);
    journal.add("journal", EventKind::End);

    let Finding { verdict, says, .. } =
        check.judge(&History::new(&Trial::default(), &journal.events()));
    (verdict == Verdict::Violated).then(|| match sku {
        Some(sku) => text!("labelled", label = sku, content = says),
        None => says.into(),
    })
}
