//! The work that goes on beside the requests. Each job may run in any number of processes at once.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use super::events::POLL_INTERVAL;
use super::{App, lock};
use crate::domain::error::Refusal;

/// Starts the jobs; each ends with the turn it is at once `stop` says so. `only_watch`: other processes do the work.
pub fn start(app: &Arc<App>, stop: &CancellationToken, only_watch: bool) {
    macro_rules! job {
        ($turn:ident, every $pause:expr $(, then $finish:ident)?) => {
            let (app, stop) = (Arc::clone(app), stop.clone());
            app.tasks.clone().spawn(async move {
                while !stop.is_cancelled() {
                    let has_more = app.$turn().await.unwrap_or_else(|error| {
                        tracing::warn!(%error, concat!(stringify!($turn), " failed; trying again"));
                        false
                    });
                    if !has_more {
                        let _stopped = tokio::time::timeout($pause, stop.cancelled()).await;
                    }
                }
                $(app.$finish().await;)?
            });
        };
    }
    job!(see_database, every Duration::from_secs(1));
    if only_watch {
        return;
    }
    job!(close_due, every Duration::from_secs(1));
    job!(check_stocks, every Duration::from_secs(1));
    job!(heal_gates, every Duration::from_secs(1));
    job!(send_events, every POLL_INTERVAL, then finish_events);
    job!(count_events, every Duration::from_secs(10));
    job!(purge, every Duration::from_secs(3600));
}

impl App {
    async fn see_database(&self) -> Result<bool, Refusal> {
        self.store.check().await?;
        *lock(&self.database_seen_at) = Instant::now();
        Ok(false)
    }

    async fn purge(&self) -> Result<bool, Refusal> {
        // With a receiver, each event waits until it is taken.
        let has_more = self.receiver.is_none() && self.store.purge_events(self.retention).await?;
        Ok(has_more || self.store.purge(self.retention).await?)
    }
}
