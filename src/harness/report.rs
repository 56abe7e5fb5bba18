//! Reports on a run: the `report` and `check` commands, and the comparison with a baseline.
//!
//! [`load`] computes a [`Run`] from the journals. The run is laid out as a language-independent
//! document of typed tables, which one exporter per format then renders.

mod baseline;
mod check;
mod document;
mod export;
mod limit;
mod section;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::{fs, io};

pub use self::check::check;
use self::export::{html, json, markdown, terminal};
pub use self::limit::Limit;
pub use crate::harness::run::{Outcome, Row, Run, Value, load};
pub use crate::harness::text::Language;

/// The presentation options of a report.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Options {
    /// Language of the report: English or Chinese
    #[arg(long, value_enum, default_value_t)]
    pub lang: Language,
}

/// Prints the report on the run in `dir`, and writes `report.html`, `report.md`, `report.json` and
/// `faults.json` there, replacing earlier versions.
pub fn report(dir: &Path, options: &Options) -> io::Result<Outcome> {
    let run = load(dir)?;
    let document = section::document(&run, dir);

    // The files come first, so that they exist even if standard output is closed early.
    fs::write(
        dir.join("report.md"),
        markdown::render(&document, options.lang),
    )?;
    fs::write(
        dir.join("report.json"),
        serde_json::to_vec_pretty(&json::report(&run))?,
    )?;
    fs::write(
        dir.join("faults.json"),
        serde_json::to_vec_pretty(&json::faults(&run))?,
    )?;
    fs::write(
        dir.join("report.html"),
        html::render(&document, options.lang),
    )?;

    for section in &document.sections {
        println!("{}", terminal::render(section, options.lang));
    }
    println!("{}: report.html, report.md, report.json", dir.display());
    Ok(run.outcome)
}

/// Prints how the run in `dir` compares with the one in `baseline`, and which `limits` it breaches.
///
/// Returns the run's outcome, or [`Outcome::BeyondLimit`] if a breach is its only problem. Fails if
/// the runs are not comparable or a limit cannot be evaluated.
pub fn compare(
    dir: &Path,
    baseline: Option<&Path>,
    limits: &[Limit],
    options: &Options,
) -> io::Result<Outcome> {
    let run = load(dir)?;
    let baseline = baseline.map(load).transpose()?;

    if let Some(baseline) = &baseline {
        baseline::ensure_comparable(&run, baseline).map_err(io::Error::other)?;
        let section = baseline::section(&run, baseline);
        println!("{}", terminal::render(&section, options.lang));
    }

    let mut outcome = run.outcome;
    for limit in limits {
        let breaches = limit
            .breaches(&run, baseline.as_ref())
            .map_err(io::Error::other)?;
        for breach in breaches {
            println!("{breach}");
            // A performance regression must not mask a safety or validity problem.
            if outcome == Outcome::Held {
                outcome = Outcome::BeyondLimit;
            }
        }
    }
    Ok(outcome)
}

/// Returns the default output directory of `command`. The name includes the current time (UTC),
/// because runs cannot share a directory. The directory is not created.
pub fn new_folder(command: &str) -> PathBuf {
    let now = jiff::Timestamp::now();
    PathBuf::from(format!("run/{}-{command}", now.strftime("%Y%m%d-%H%M%S")))
}
