//! `flashlock report` and `flashlock check`, which accept the run of any command.

use std::io;
use std::path::{Path, PathBuf};

use flashlock_analysis::report::{self, check, incident};
use flashlock_audit::Audit;
use flashlock_document::export::terminal;
use flashlock_document::text::Language;
use flashlock_document::{Outcome, Presentation};
use flashlock_trial::incident::Results;
use flashlock_verify::results::Verification;

enum StoredRun {
    Verify(Box<Verification>),
    Audit(Box<Audit>),
    Incident(Results),
    /// A run of `compare` or `faults`, or a single journal. Its journals have not been read yet.
    Journals,
}

impl StoredRun {
    /// Runs of `verify` and `incident` have journals too, so each kind is recognized by a file of its own:
    /// `verify.json`, `history.ndjson`, or a `plan.json` that lists incidents.
    fn load(dir: &Path) -> io::Result<Self> {
        if let Some(results) = Verification::load(dir)? {
            return Ok(Self::Verify(Box::new(results)));
        }
        if let Some(results) = Audit::load(dir)? {
            return Ok(Self::Audit(Box::new(results)));
        }
        Ok(Results::load(dir)?.map_or(Self::Journals, Self::Incident))
    }
}

/// Writes the reports of the run in `dir`, replacing earlier ones, and prints its summary.
pub(super) fn present(dir: &Path, presentation: &Presentation) -> io::Result<Outcome> {
    match StoredRun::load(dir)? {
        StoredRun::Verify(results) => {
            flashlock_verify::report::present(&results, dir, presentation)
        }
        StoredRun::Audit(results) => flashlock_audit::report::present(&results, dir, presentation),
        StoredRun::Incident(results) => incident::present(&results, dir, presentation),
        StoredRun::Journals => {
            report::present(dir, presentation, flashlock_compare::without_defaults)
        }
    }
}

/// Checks the invariants of the run or the journal at `dir`, and prints each violation.
pub(super) fn check(dir: &Path) -> io::Result<Outcome> {
    let (summary, outcome) = match StoredRun::load(dir)? {
        StoredRun::Audit(results) => (
            flashlock_audit::report::summary(&results, dir),
            results.outcome,
        ),
        StoredRun::Verify(results) => {
            check::check_journals(dir)?;
            (flashlock_verify::report::summary(&results), results.outcome)
        }
        StoredRun::Incident(results) => {
            check::check_journals(dir)?;
            (incident::summary(&results), results.outcome)
        }
        StoredRun::Journals => return check::check(dir),
    };
    print!("{}", terminal::summary(&summary, Language::En));
    Ok(outcome)
}

/// Returns the default output directory of `command`. The name includes the current time (UTC),
/// because runs cannot share a directory. The directory is not created.
pub(super) fn new_folder(command: &str) -> PathBuf {
    let now = jiff::Timestamp::now();
    PathBuf::from(format!("run/{}-{command}", now.strftime("%Y%m%d-%H%M%S")))
}
