//! The files through which a comparison and the processes of one library communicate.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;

use flashlock_lab::adapter::protocol::Library;
use serde::{Deserialize, Serialize};

use crate::journal::{Event, EventKind, LockStep, Step};

const LIBRARY: &str = "library";
const FAILURE: &str = "failure";
const UNDER_FAULT: &str = "under-fault";
const BEFORE_WRITE: &str = "before-write";

/// The directory of those files.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LibraryReports(pub PathBuf);

/// A lock that has been granted, and not yet released.
#[derive(Debug)]
pub struct OpenHold {
    pub name: String,
    pub owner: String,
    pub granted: u64,
}

impl LibraryReports {
    /// Returns the journal to which every process appends its holds.
    pub fn holds(&self) -> PathBuf {
        self.0.join("holds")
    }

    /// Returns the oldest hold in that journal that has not ended.
    pub fn open_hold(&self) -> io::Result<Option<OpenHold>> {
        let mut open = BTreeMap::new();
        let journal = fs::read_to_string(self.holds())?;
        // A process may be writing the last line.
        for line in journal
            .split_inclusive('\n')
            .filter(|it| it.ends_with('\n'))
        {
            let Event(at, _, EventKind::Lock(LockStep { name, owner, step })) =
                serde_json::from_str(line)?
            else {
                continue;
            };
            match step {
                Step::Granted { .. } => drop(open.insert(owner, (at, name))),
                Step::Released | Step::Lost => drop(open.remove(&owner)),
                Step::Asked | Step::Renewed { .. } | Step::Called { .. } | Step::Returned => {}
            }
        }
        let holds = open.into_iter().map(|(owner, (granted, name))| OpenHold {
            name,
            owner,
            granted,
        });
        Ok(holds.min_by_key(|hold| hold.granted))
    }

    /// Forgets the holds of earlier trials, and lets calls block from now on. During a fault, that is the
    /// library's behaviour, and no sign of a faulty adapter.
    pub fn begin_fault(&self) -> io::Result<()> {
        File::create(self.holds())?;
        File::create(self.0.join(UNDER_FAULT)).map(drop)
    }

    pub(super) fn is_under_fault(&self) -> bool {
        self.0.join(UNDER_FAULT).exists()
    }

    /// Returns whether the buyer who is to be paused has read the stock.
    pub fn is_before_write(&self) -> bool {
        self.0.join(BEFORE_WRITE).exists()
    }

    pub(super) fn record_before_write(&self) -> io::Result<()> {
        File::create(self.0.join(BEFORE_WRITE)).map(drop)
    }

    /// Returns what the adapter has said about its library.
    pub fn library(&self) -> io::Result<Library> {
        Ok(serde_json::from_slice(&fs::read(self.0.join(LIBRARY))?)?)
    }

    pub(super) fn record_library(&self, library: &Library) -> io::Result<()> {
        fs::write(self.0.join(LIBRARY), serde_json::to_vec(library)?)
    }

    /// Returns why an adapter has become unusable, if one has.
    pub fn failure(&self) -> Option<String> {
        let reason = fs::read_to_string(self.0.join(FAILURE)).ok()?;
        Some(reason).filter(|reason| !reason.is_empty())
    }

    /// Keeps only the first failure, which causes the others.
    pub(super) fn record_failure(&self, reason: &str) {
        let file = File::create_new(self.0.join(FAILURE));
        match file.and_then(|mut file| file.write_all(reason.as_bytes())) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                tracing::error!(%error, reason, "cannot record the failure of the lock adapter");
            }
            _ => {}
        }
    }
}
