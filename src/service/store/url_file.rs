//! Rereads the file of `--database-url-file`, so that credentials can be rotated without a restart.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::timeout;

use crate::service::tls::DatabaseUrl;

/// The file may be on a network file system.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct UrlFile {
    path: PathBuf,
    state: Mutex<State>,
}

struct State {
    /// The last URL that was accepted.
    url: Arc<DatabaseUrl>,
    alarm: Option<String>,
}

impl UrlFile {
    /// `url` is what the file contained at startup.
    pub(super) fn new(path: PathBuf, url: Arc<DatabaseUrl>) -> Self {
        let state = Mutex::new(State { url, alarm: None });
        Self { path, state }
    }

    /// Returns the file's URL if only its credentials have changed. Otherwise it raises the alarm
    /// and returns the last such URL, because two databases would each sell the same stock.
    pub(super) async fn reread(&self) -> Arc<DatabaseUrl> {
        let read = timeout(READ_TIMEOUT, tokio::fs::read_to_string(&self.path)).await;
        let contents = read.map_err(std::io::Error::from).flatten();

        let mut state = self.lock();
        let url = match contents {
            Ok(contents) => accept(&state.url, contents.trim()),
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

    /// Returns why the file was ignored when it was last read.
    pub(super) fn alarm(&self) -> Option<String> {
        self.lock().alarm.clone()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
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
