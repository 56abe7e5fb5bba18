//! An adjustable wall clock for an adapter.

use std::path::{Path, PathBuf};
use std::{fs, io};

use flashlock_lab::Lab;
use flashlock_lab::adapter::{Adapter, Launch};

pub(super) struct Clock {
    dir: PathBuf,
}

impl Clock {
    /// Makes the adapters that are started with `launch` use a new clock.
    pub(super) fn install(lab: &Lab, launch: &mut Launch) -> io::Result<Self> {
        let (variable, library) = lab.own_clock()?;
        let dir = fs::canonicalize(Path::new(&library).with_file_name(""))?;
        launch.environment.extend([
            (variable.to_string(), library),
            ("CLOCK_HOME".to_string(), dir.display().to_string()),
        ]);
        Ok(Self { dir })
    }

    /// Sets the clock to this many seconds after the true time.
    pub(super) fn set_offset(&self, seconds: i64) -> io::Result<()> {
        fs::write(self.dir.join("ahead_s"), seconds.to_string())
    }

    /// Returns whether `adapter` has read this clock. A Go program bypasses it, for one.
    pub(super) fn is_read_by(&self, adapter: &Adapter) -> bool {
        adapter.has_open(&self.dir)
    }
}
