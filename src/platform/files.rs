//! Reads and writes the files of a run directory. Every error names its file.

use std::io;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub fn write(dir: &Path, name: &str, content: impl AsRef<[u8]>) -> io::Result<()> {
    let path = dir.join(name);
    std::fs::write(&path, content).map_err(|error| file_error(&path, error))
}

pub fn write_json(dir: &Path, name: &str, value: &impl Serialize) -> io::Result<()> {
    write(dir, name, serde_json::to_vec_pretty(value)?)
}

pub fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    let bytes = std::fs::read(path).map_err(|error| file_error(path, error))?;
    serde_json::from_slice(&bytes).map_err(|error| file_error(path, error.into()))
}

/// Prefixes the message of `error` with the path that it concerns.
pub fn file_error(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
