//! Tells which command has written a run directory.

use std::io;
use std::path::Path;

use crate::harness::audit::Audit;
use crate::harness::incident::Results;
use crate::harness::verify::results::Verification;

pub(super) enum StoredRun {
    Verify(Box<Verification>),
    Audit(Box<Audit>),
    Incident(Results),
    /// A run of `compare` or `faults`, or a single journal. Its journals have not been read yet.
    Journals,
}

impl StoredRun {
    /// Runs of `verify` and `incident` have journals too, so each kind is recognized by a file of its own:
    /// `verify.json`, `history.ndjson`, or a `plan.json` that lists incidents.
    pub(super) fn load(dir: &Path) -> io::Result<Self> {
        if let Some(results) = Verification::load(dir)? {
            return Ok(Self::Verify(Box::new(results)));
        }
        if let Some(results) = Audit::load(dir)? {
            return Ok(Self::Audit(Box::new(results)));
        }
        Ok(Results::load(dir)?.map_or(Self::Journals, Self::Incident))
    }
}
