//! Estimates how long the whole plan of an audit would take.

use super::ExperimentResult;
use crate::history::History;
use crate::trial::Experiment;

/// Assumes that each trial that was left out takes as long as an average run of its experiment.
/// Returns `None` if trials were left out, and none was timed.
pub(super) fn whole_plan_s(history: &History, experiments: &[ExperimentResult]) -> Option<f64> {
    let mut total = history.observations.last()?.ended_s;
    for result in experiments.iter().filter(|it| it.left_out > 0) {
        let start_s = if result.name.restarts_process() {
            history.header.behavior.start_s
        } else {
            0.0
        };
        let each = mean_s(history, |it| it == result.name).or_else(|| {
            Some(
                start_s
                    + mean_s(history, |it| {
                        it != Experiment::Walk && !it.restarts_process()
                    })?,
            )
        })?;
        total += each * result.left_out as f64;
    }
    Some(total)
}

/// Earlier releases did not time their runs.
fn mean_s(history: &History, is_selected: impl Fn(Experiment) -> bool) -> Option<f64> {
    let runs = history
        .observations
        .iter()
        .filter(|it| is_selected(it.trial.experiment) && !it.is_cut_short);
    let seconds: f64 = runs.clone().map(|it| it.duration_s).sum();
    (seconds > 0.0).then(|| seconds / runs.count() as f64)
}
