//! The operator's token that `serve` generates when no token is configured.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use flashlock_platform::files::trim_text;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::Config;
use super::validate::is_valid_token;

/// The file is in the working directory, like the default database.
const FILE_NAME: &str = "flashlock.token";
const OWNER_ONLY: u32 = 0o600;
const GROUP_AND_OTHERS: u32 = 0o077;
/// A process that has just created the file gets this long to write its token.
const WRITE_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
enum TokenFileError {
    #[error(
        "the operator's token cannot be created: {0}; start in a writable directory, or set \
         --operator-token"
    )]
    Create(io::Error),
    #[error("the operator's token cannot be read: {0}; delete the file, or set --operator-token")]
    Read(#[from] io::Error),
    #[error("it is not a regular file; delete it, or name it with --operator-token-file")]
    NotRegular,
    #[error("it belongs to another user; delete it, or name it with --operator-token-file")]
    ForeignOwner,
    #[error("other users have access to it; delete it to generate a new token, or run chmod 600")]
    NotPrivate,
    #[error("it does not contain a token; delete it to generate a new one")]
    NoToken,
}

impl Config {
    /// Takes the operator's token from the token file, which is created if it does not exist, and
    /// returns the file's path. Does nothing if the API has a token or runs `--without-tokens`.
    pub(crate) fn ensure_token(&mut self) -> Result<Option<PathBuf>, String> {
        if self.without_tokens || !self.tokens().is_empty() {
            return Ok(None);
        }

        let path =
            std::path::absolute(FILE_NAME).map_err(|error| format!("{FILE_NAME}: {error}"))?;
        let token =
            read_or_create(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        self.operator_token = Some(token);
        self.check_tokens()?;
        Ok(Some(path))
    }
}

fn read_or_create(path: &Path) -> Result<String, TokenFileError> {
    create(path).map_err(TokenFileError::Create)?;
    let started = Instant::now();
    loop {
        match read(path) {
            Err(TokenFileError::NoToken) if started.elapsed() < WRITE_TIME => {
                thread::sleep(Duration::from_millis(10));
            }
            result => return result,
        }
    }
}

/// Accepts only a file that no other user can have read or chosen.
fn read(path: &Path) -> Result<String, TokenFileError> {
    // Without `NONBLOCK`, opening a named pipe would wait for a writer.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = match rustix::fs::open(path, flags, Mode::empty()) {
        Err(Errno::LOOP) => return Err(TokenFileError::NotRegular),
        opened => File::from(opened.map_err(io::Error::from)?),
    };

    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(TokenFileError::NotRegular);
    }
    if metadata.uid() != geteuid().as_raw() {
        return Err(TokenFileError::ForeignOwner);
    }
    if metadata.mode() & GROUP_AND_OTHERS != 0 {
        return Err(TokenFileError::NotPrivate);
    }

    let contents = io::read_to_string(file)?;
    let token = trim_text(&contents);
    if !is_valid_token(token) {
        return Err(TokenFileError::NoToken);
    }
    Ok(token.to_string())
}

/// Creates the file with a new token, unless it exists.
fn create(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(OWNER_ONLY);
    let mut file = match options.open(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(()),
        file => file?,
    };

    // The prefix keeps a command line from taking a token that starts with `-` for an option. A single
    // write keeps other processes from reading a part of it.
    let token = BASE64_URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
    let written = file.write_all(format!("flashlock-{token}\n").as_bytes());
    written.and_then(|()| file.sync_all()).inspect_err(|_| {
        let _reported_when_read = fs::remove_file(path);
    })
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn concurrent_starts_agree_on_one_token_and_leave_one_file() {
        const STARTS: usize = 8;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE_NAME);
        let barrier = Barrier::new(STARTS);
        let start = || {
            barrier.wait();
            read_or_create(&path).unwrap()
        };

        let tokens: HashSet<String> = thread::scope(|scope| {
            let starts = [(); STARTS].map(|()| scope.spawn(start));
            starts.map(|start| start.join().unwrap()).into()
        });
        assert_eq!(tokens.len(), 1);

        // This process found no file, but another one created it first.
        create(&path).unwrap();
        assert!(tokens.contains(&read(&path).unwrap()));
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
    }
}
