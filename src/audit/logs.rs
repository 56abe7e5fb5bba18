//! The output of the shop's commands, which stays readable after their directory has been removed.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::rc::Rc;

use flashlock_platform::files::file_error;

use super::secrets::Secrets;

const BYTES_MAX: u64 = 256 << 10;
const LINES_SHOWN: usize = 20;
/// These mark the lines that name a cause in the output of Java, Python, Go and Node.js.
const CAUSES: [&str; 6] = [
    "Caused by:",
    "Error:",
    "Exception:",
    "panic:",
    "FATAL",
    "ERROR",
];

/// The open log files. Their text leaves this type only with its secrets masked.
pub(super) struct Logs {
    files: RefCell<BTreeMap<String, File>>,
    secrets: Rc<Secrets>,
}

impl Logs {
    pub(super) fn new(secrets: Rc<Secrets>) -> Self {
        Self {
            files: RefCell::default(),
            secrets,
        }
    }

    /// Opens the log `name` in `dir` for appending.
    pub(super) fn open(&self, dir: &Path, name: &str) -> io::Result<File> {
        let file = File::options()
            .create(true)
            .read(true)
            .append(true)
            .open(dir.join(format!("{name}.log")))?;
        self.files
            .borrow_mut()
            .insert(name.to_string(), file.try_clone()?);
        Ok(file)
    }

    /// Writes the end of each log that is not empty to `out`. Returns whether there was any.
    pub(super) fn save(&self, out: &Path) -> io::Result<bool> {
        let mut has_saved = false;
        for (name, file) in self.files.borrow().iter() {
            let text = self.read(file)?;
            if !text.is_empty() || out.is_dir() {
                create_private_directory(out)?;
                write_private(&out.join(format!("{name}.log")), &text)?;
                has_saved = true;
            }
        }
        Ok(has_saved)
    }

    /// Returns the last lines of a log and the root cause in it, for the end of an error message.
    pub(super) fn excerpt(&self, name: &str) -> String {
        let text = self
            .files
            .borrow()
            .get(name)
            .and_then(|file| self.read(file).ok())
            .unwrap_or_default();
        let lines = text
            .lines()
            .filter(|line| !line.trim().is_empty() && !is_stack_frame(line));
        let lines: Vec<_> = lines
            .map(|line| line.replace(char::is_control, " "))
            .collect();
        if lines.is_empty() {
            return String::new();
        }

        let last = lines[lines.len().saturating_sub(LINES_SHOWN)..].join("\n  ");
        let cause = CAUSES
            .iter()
            .find_map(|marker| lines.iter().rfind(|line| line.contains(marker)));
        let cause = cause.filter(|cause| Some(*cause) != lines.last());
        let cause = cause.map(|cause| format!("\nThe root cause may be:\n  {}", cause.trim()));
        format!(
            "\nThe last output in {name}.log was:\n  {last}{}",
            cause.unwrap_or_default()
        )
    }

    fn read(&self, file: &File) -> io::Result<String> {
        read_end(file).map(|text| self.secrets.mask_output(&text))
    }
}

/// Creates the run directory, or closes an existing one to other accounts. Masking cannot recognize every
/// secret, and the history has rows of the shop's database.
pub(super) fn create_private_directory(out: &Path) -> io::Result<()> {
    fs::create_dir_all(out)
        .and_then(|()| fs::set_permissions(out, Permissions::from_mode(0o700)))
        .map_err(|error| file_error(out, error))
}

/// Writes a file that stays private when it is copied out of the run directory.
pub(super) fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(path)?.write_all(text.as_bytes())
}

fn is_stack_frame(line: &str) -> bool {
    line.starts_with(char::is_whitespace)
        && ["at ", "... "]
            .iter()
            .any(|it| line.trim_start().starts_with(it))
}

/// Starts at a whole line, so that no secret is cut in two.
fn read_end(file: &File) -> io::Result<String> {
    let length = file.metadata()?.len();
    let start = length.saturating_sub(BYTES_MAX);
    let mut bytes = vec![0; (length - start) as usize];
    file.read_exact_at(&mut bytes, start)?;
    Ok(String::from_utf8_lossy(&bytes)
        .split_inclusive('\n')
        .skip(usize::from(start > 0))
        .collect())
}
