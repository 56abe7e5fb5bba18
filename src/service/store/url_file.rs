//! Rereads the file of `--database-url-file`, so that credentials can be rotated without a restart.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use flashlock_platform::files::trim_text;
use tokio::time::timeout;

use crate::tls::DatabaseUrl;

/// The file may be on a network file system.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct UrlFile {
    path: PathBuf,
    state: Mutex<State>,
}

struct State {
    /// The last URL that was accepted.
    url: Arc<DatabaseUrl>,
    /// The URL with which the latest connection was opened.
    in_use: Arc<DatabaseUrl>,
    /// When `in_use` last changed.
    rotated_at: Option<Instant>,
    alarm: Option<String>,
}

impl UrlFile {
    /// `url` is what the file contained at startup.
    pub(super) fn new(path: PathBuf, url: Arc<DatabaseUrl>) -> Self {
        let state = Mutex::new(State {
            in_use: Arc::clone(&url),
            url,
            rotated_at: None,
            alarm: None,
        });
        Self { path, state }
    }

    /// Returns the file's URL if only its credentials have changed. Otherwise it raises the alarm
    /// and returns the last such URL, because two databases would each sell the same stock.
    pub(super) async fn reread(&self) -> Arc<DatabaseUrl> {
        let read = timeout(READ_TIMEOUT, tokio::fs::read_to_string(&self.path)).await;
        let contents = read.map_err(std::io::Error::from).flatten();

        let mut state = self.lock();
        let url = match contents {
            Ok(contents) => accept(&state.url, trim_text(&contents)),
            Err(error) => Err(format!("cannot be read ({error})")),
        };
        let alarm = url.as_ref().err().map(|problem| {
            format!("the file of --database-url-file {problem}, so the previous URL stays in use")
        });
        if let Some(alarm) = alarm.as_ref().filter(|_| alarm != state.alarm) {
            tracing::error!(path = %self.path.display(), "{alarm}");
        }
        state.alarm = alarm;
        if let Ok(url) = url {
            state.url = Arc::new(url);
        }
        Arc::clone(&state.url)
    }

    /// Returns whether the file has other credentials than the latest connection.
    pub(super) async fn has_changed(&self) -> bool {
        let url = self.reread().await;
        !is_same_login(&url, &self.lock().in_use)
    }

    /// Records that the server has accepted `url`, and returns whether its credentials are new.
    pub(super) fn note_login(&self, url: &Arc<DatabaseUrl>) -> bool {
        let mut state = self.lock();
        let is_new = !is_same_login(url, &state.in_use);
        if is_new {
            state.in_use = Arc::clone(url);
            state.rotated_at = Some(Instant::now());
        }
        is_new
    }

    /// Returns whether the credentials in use have changed within this time.
    pub(super) fn has_rotated_within(&self, time: Duration) -> bool {
        self.lock().rotated_at.is_some_and(|at| at.elapsed() < time)
    }

    /// Returns why the file was ignored when it was last read.
    pub(super) fn alarm(&self) -> Option<String> {
        self.lock().alarm.clone()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_same_login(one: &DatabaseUrl, other: &DatabaseUrl) -> bool {
    one.hosts[0].url == other.hosts[0].url
}

/// The error never quotes the file, which contains a password.
fn accept(current: &DatabaseUrl, contents: &str) -> Result<DatabaseUrl, String> {
    match DatabaseUrl::parse(contents) {
        Ok(url) if url.differs_only_in_credentials(current) => Ok(url),
        Ok(_) => {
            Err("has changed in more than its user and password, which needs a restart".into())
        }
        Err(_) => Err("contains no valid URL".into()),
    }
}
