//! The sentence on what a comparison has not measured, with the commands that add it.

use flashlock_document::text::{Text, text};
use flashlock_lab::server::DatabaseKind;
use flashlock_trial::definition::Workload;

use crate::plan::Profile;
use crate::run::Run;

pub(super) fn sentence(run: &Run) -> Option<Text> {
    let clauses = [standard_profile(run), latency(run), replication(run)];
    let clauses = Vec::from_iter(clauses.into_iter().flatten());
    (!clauses.is_empty()).then(|| text!("missing", clauses = Text::Clauses(clauses)))
}

fn standard_profile(run: &Run) -> Option<Text> {
    let plan = &run.plan;
    if plan.profile != Profile::Quick || !plan.has_slices() || run.has_only_locks() {
        return None;
    }
    Some(if !plan.has_map() {
        text!("missing-map")
    } else if run.rows_with(Workload::SaturationStep).next().is_none() {
        text!("missing-saturation")
    } else {
        text!("missing-capacity")
    })
}

fn latency(run: &Run) -> Option<Text> {
    // `--latency-rate` is an error in an open loop and in a sweep.
    let is_possible = run.plan.rate.is_none() && run.plan.vary.is_none();
    (run.steady_rate().is_none() && is_possible).then(|| text!("missing-latency"))
}

fn replication(run: &Run) -> Option<Text> {
    let mut rows = run.choices().chain(run.libraries());
    let has_server = rows.any(|row| row.trial.server().is_some() || row.trial.subject.is_library());
    let is_possible = run.has_single_nodes() && run.database() != Some(DatabaseKind::Sqlite);
    (has_server && is_possible).then(|| text!("missing-replication"))
}
