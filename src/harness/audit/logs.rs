//! The output of the shop's commands, which stays readable after their directory has been removed.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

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

/// The open log files, by name.
#[derive(Default)]
pub(super) struct Logs(RefCell<BTreeMap<String, File>>);

impl Logs {
    /// Opens the log `name` in `dir` for appending.
    pub(super) fn open(&self, dir: &Path, name: &str) -> io::Result<File> {
        let file = File::options()
            .create(true)
            .read(true)
            .append(true)
            .open(dir.join(format!("{name}.log")))?;
        self.0
            .borrow_mut()
            .insert(name.to_string(), file.try_clone()?);
        Ok(file)
    }

    /// Writes the end of each log that is not empty to `out`. Returns whether there was any.
    pub(super) fn save(&self, out: &Path, secrets: &Secrets) -> io::Result<bool> {
        let mut has_saved = false;
        for (name, file) in self.0.borrow().iter() {
            let text = read_end(file)?;
            if !text.is_empty() || out.is_dir() {
                fs::create_dir_all(out)?;
                fs::write(out.join(format!("{name}.log")), secrets.mask(&text))?;
                has_saved = true;
            }
        }
        Ok(has_saved)
    }

    /// Returns the last lines of a log and the root cause in it, for the end of an error message.
    pub(super) fn excerpt(&self, name: &str) -> String {
        let text = self
            .0
            .borrow()
            .get(name)
            .and_then(|file| read_end(file).ok())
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
