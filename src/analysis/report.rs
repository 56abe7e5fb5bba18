//! Reports on a run: the `report` and `check` commands, and the comparison with a baseline.
//!
//! [`load`] computes a [`Run`] from the journals. The run is laid out as a language-independent
//! document of typed tables, which one exporter per format then renders.
//!
//! | Modules | Job |
//! |---|---|
//! | `section`, `incident`, `advice` | Lay out a run, a run of incidents, and advice. `audit` and `verify` each have their own `report` module |
//! | `export` | Write the data files, as JSON and CSV |
//! | `comparable`, `baseline`, `limit`, `check` | `--against`, `--fail-if`, and the `check` command |

pub mod advice;
mod baseline;
pub mod check;
mod comparable;
pub mod excerpt;
mod export;
pub mod incident;
mod limit;
mod section;
#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;

use flashlock_document::export::terminal;
use flashlock_document::progress::announce;
use flashlock_document::text::{Language, Text, text};
use flashlock_document::{Outcome, Presentation};
use flashlock_platform::files::{write, write_json};
use flashlock_trial::run_directory::{delete_journals, has_journals};

use self::export::{csv, json};
use self::limit::Findings;
pub use self::limit::Limit;
use crate::run::{Run, load, load_run_or_report, load_without_slices};

/// Shortens the options of `flashlock compare` for a citation. Only that command knows its defaults.
pub(crate) type WithoutDefaults = fn(Vec<String>) -> Vec<String>;

/// Writes the reports of the comparison or fault run in `dir`, replacing earlier ones, and prints its summary.
pub fn present(
    dir: &Path,
    presentation: &Presentation,
    without_defaults: WithoutDefaults,
) -> io::Result<Outcome> {
    refuse_to_erase_results(dir)?;
    let run = load(dir)?;
    write_json(dir, "report.json", &json::report(&run))?;
    write_json(dir, "faults.json", &json::faults(&run))?;
    write(dir, "report.csv", csv::render(&run)?)?;
    presentation.present(dir, &section::document(&run, dir, without_defaults), &[])?;
    Ok(run.outcome)
}

/// Deletes the journals of the run in `dir`, unless they are needed to explain its `outcome`.
pub fn keep_only_reports(dir: &Path, outcome: Outcome) -> io::Result<()> {
    if outcome == Outcome::Held {
        delete_journals(dir)?;
        announce(&text!("progress-journals-deleted"));
    } else {
        announce(&text!("progress-journals-kept"));
    }
    Ok(())
}

/// Reports are built from journals, so rebuilding them without any would leave them empty.
fn refuse_to_erase_results(dir: &Path) -> io::Result<()> {
    let has_results = |run: Run| !run.results().is_empty() || !run.faults().is_empty();
    if !has_journals(dir) && load_run_or_report(dir).is_ok_and(has_results) {
        return Err(io::Error::other(format!(
            "{} has reports but no journals, so they cannot be built again",
            dir.display()
        )));
    }
    Ok(())
}

/// Prints how the run in `dir` compares with the one in `baseline`, and which `limits` it breaches.
///
/// Returns the run's outcome, or [`Outcome::BeyondLimit`] if a breach is its only problem, or else
/// [`Outcome::Unknown`] if a limit could be checked only in part. Fails if the runs are not comparable
/// or a limit cannot be evaluated at all.
pub fn compare(
    dir: &Path,
    baseline: Option<&Path>,
    limits: &[Limit],
    language: Language,
) -> io::Result<Outcome> {
    let refusal = |reason: Text| io::Error::other(reason.render(language));
    let baseline_dir = baseline;
    for dir in std::iter::once(dir).chain(baseline_dir) {
        comparable::ensure_journals(dir).map_err(refusal)?;
    }
    let mut run = load(dir)?;
    let mut baseline = baseline_dir.map(load).transpose()?;
    let outcome = run.outcome;

    if let Some((baseline, baseline_dir)) = baseline.as_mut().zip(baseline_dir) {
        comparable::ensure_comparable(&run, baseline).map_err(refusal)?;
        // Slices give higher rates than sell-out trials, so both sides must use the same kind.
        if run.has_slices() != baseline.has_slices() {
            run = load_without_slices(dir)?;
            *baseline = load_without_slices(baseline_dir)?;
            println!("{}\n", text!("baseline-no-slices").render(language));
        }
        let section = baseline::section(&run, baseline);
        println!("{}", terminal::section(&section, language));
    }

    let mut is_breached = false;
    let mut has_gaps = false;
    for limit in limits {
        let Findings { breaches, gaps } = limit
            .check(&run, baseline.as_ref())
            .map_err(io::Error::other)?;
        is_breached |= !breaches.is_empty();
        has_gaps |= !gaps.is_empty();
        for message in breaches.iter().chain(&gaps) {
            println!("{message}");
        }
    }
    // A performance regression must not mask a safety or validity problem.
    Ok(match outcome {
        Outcome::Held if is_breached => Outcome::BeyondLimit,
        Outcome::Held if has_gaps => Outcome::Unknown,
        other => other,
    })
}
