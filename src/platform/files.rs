//! Reads and writes the files of a run directory. Every error names its file.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The largest report has a few megabytes, so a larger JSON file is damaged.
const JSON_BYTES_MAX: u64 = 256 << 20;

pub fn write(dir: &Path, name: &str, content: impl AsRef<[u8]>) -> io::Result<()> {
    let path = dir.join(name);
    std::fs::write(&path, content).map_err(|error| file_error(&path, error))
}

pub fn write_json(dir: &Path, name: &str, value: &impl Serialize) -> io::Result<()> {
    write(dir, name, serde_json::to_vec_pretty(value)?)
}

pub fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    parse_json(path).map_err(|error| file_error(path, error))
}

fn parse_json<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    let file = open_regular(path)?;
    if file.metadata()?.len() > JSON_BYTES_MAX {
        let message = format!("the file is larger than {} MiB", JSON_BYTES_MAX >> 20);
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    let mut bytes = Vec::new();
    file.take(JSON_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(serde_json::from_slice(&bytes)?)
}

/// Opens a file for reading, unless it is a device or a pipe, which need never end.
pub(crate) fn open_regular(path: &Path) -> io::Result<File> {
    if !std::fs::metadata(path)?.is_file() {
        let message = "this is not a regular file";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
    }
    File::open(path)
}

/// Prefixes the message of `error` with the path that it concerns.
pub fn file_error(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Returns the text of a file without the white space around it, and without the byte order mark that
/// Windows editors add.
pub fn trim_text(contents: &str) -> &str {
    contents.trim_start_matches('\u{feff}').trim()
}
