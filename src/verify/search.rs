//! Shrinks a sequence that has failed, and measures how often it fails.

use std::cell::{Cell, RefCell};
use std::error::Error;
use std::iter;
use std::path::Path;
use std::time::Duration;

use flashlock_platform::print_notice;
use futures::future::try_join_all;
use tokio::time::Instant;

use super::history::{Contract, Fact, History};
use super::lane::Lane;
use super::record::{Check, CheckResult, Finding, Record, Reproduction, Search};
use super::sequence::Sequence;

const SHRINK_TIME_MAX: Duration = Duration::from_secs(90);
/// The time, beyond that of `--search` itself, for shrinking and repeating a failure.
pub(super) const EXTRA_TIME: Duration = Duration::from_secs(180);
/// The number of runs from which a reproduction rate is computed.
const REPETITIONS: usize = 5;

struct Trial {
    sequence: Sequence,
    result: CheckResult,
}

/// Runs `sequence` several times, and adds its worst run to `record`.
pub(super) async fn replay(
    lanes: &mut [Lane<'_>],
    sequence: &Sequence,
    record: &mut Record,
) -> Result<(), Box<dyn Error>> {
    let (mut result, reproduction) = repeat(lanes, Contract::of(record), sequence).await?;
    result.trigger = Some(sequence.trigger());
    record.checks.push(result);
    record.search = Some(Search {
        reproduction: Some(reproduction),
        ..Search::default()
    });
    Ok(())
}

/// Shrinks the first explored `sequence` that has failed, and updates its result and its file.
pub(super) async fn shrink(
    lanes: &mut [Lane<'_>],
    mut sequence: Sequence,
    record: &mut Record,
    dir: &Path,
) -> Result<(), Box<dyn Error>> {
    let contract = Contract::of(record);
    let mut results = record.checks.iter_mut();
    let failure = results.find(|result| result.replay.is_some());
    let failure = failure.expect("a failure has a result");
    print_notice(format_args!(
        "Shrinking a sequence of {} steps.",
        sequence.0.len()
    ));

    let deadline = Instant::now() + SHRINK_TIME_MAX;
    loop {
        let candidates = sequence.simplifications().into_iter();
        let candidates = candidates.take_while(|_| Instant::now() < deadline);
        let is_same = |finding: &Finding| *finding == failure.finding;
        let mut trials = run_until(lanes, contract, candidates, is_same).await?;
        trials.retain(|trial| is_same(&trial.result.finding));
        let Some(shortest) = trials.into_iter().min_by_key(|it| it.sequence.0.len()) else {
            break;
        };
        sequence = shortest.sequence;
        failure.timeline = shortest.result.timeline;
        failure.history = shortest.result.history;
    }
    if let Some(file) = &failure.replay {
        sequence.write(&dir.join(file), contract.backend)?;
    }

    let (_, reproduction) = repeat(lanes, contract, &sequence).await?;
    record.search.get_or_insert_default().reproduction = Some(reproduction);
    Ok(())
}

/// Returns the worst of several runs.
async fn repeat(
    lanes: &mut [Lane<'_>],
    contract: Contract,
    sequence: &Sequence,
) -> Result<(CheckResult, Reproduction), Box<dyn Error>> {
    let copies = iter::repeat_n(sequence.clone(), REPETITIONS);
    let trials = run_until(lanes, contract, copies, |_| false).await?;
    let mut results: Vec<_> = trials.into_iter().map(|trial| trial.result).collect();
    let reproduction = Reproduction {
        steps: sequence.0.len(),
        runs: results.len(),
        failures: results.iter().filter(|it| it.finding.is_defect()).count(),
    };

    let is_undecided = |result: &CheckResult| matches!(result.finding, Finding::Inconclusive(_));
    if results.iter().filter(|it| is_undecided(it)).count() * 2 < results.len() {
        results.retain(|result| !is_undecided(result));
    }
    let worst = results.into_iter().max_by(|a, b| a.finding.cmp(&b.finding));
    Ok((worst.expect("the sequence has run"), reproduction))
}

/// Runs each of `sequences` alone, but starts none after one whose finding `is_last`.
async fn run_until(
    lanes: &mut [Lane<'_>],
    contract: Contract,
    sequences: impl Iterator<Item = Sequence>,
    is_last: impl Fn(&Finding) -> bool,
) -> Result<Vec<Trial>, Box<dyn Error>> {
    let sequences = RefCell::new(sequences);
    let must_stop = Cell::new(false);
    let next = || sequences.borrow_mut().next().filter(|_| !must_stop.get());
    let work = async |lane: &mut Lane| {
        let mut trials = Vec::new();
        while let Some(sequence) = next() {
            let stored = lane.run(contract, &[vec![&sequence]]).await?;
            let mut result = stored.result(Check::Search, 0);
            require_every_fault(&mut result, &stored.history);
            must_stop.set(must_stop.get() || is_last(&result.finding));
            trials.push(Trial { sequence, result });
        }
        Ok::<_, Box<dyn Error>>(trials)
    };
    let trials = try_join_all(lanes.iter_mut().map(work)).await?;
    Ok(trials.into_iter().flatten().collect())
}

/// Makes `result` inconclusive if it would clear the library without the whole sequence having run.
///
/// Exploration may try a fault that does not apply, but a replay exists to repeat its faults.
fn require_every_fault(result: &mut CheckResult, history: &History) {
    if matches!(
        result.finding,
        Finding::Defect(_) | Finding::Inconclusive(_)
    ) {
        return;
    }
    let omission = history.entries.iter().find_map(|entry| match &entry.fact {
        Fact::MissedFault(reason) | Fact::Gap(Finding::Untested(reason)) => Some(reason),
        _ => None,
    });
    if let Some(reason) = omission {
        result.finding = Finding::Inconclusive(reason.clone());
        // `flashlock report` would otherwise replace this finding with that of the model.
        result.history = None;
    }
}
