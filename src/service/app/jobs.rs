//! Background jobs. Any number of processes may run the same job concurrently.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::events::POLL_INTERVAL;
use super::{App, lock};
use crate::domain::error::Refusal;

struct Job {
    name: &'static str,
    interval: Duration,
    /// Does one batch of work. If it returns `true`, it runs again without waiting for the
    /// interval.
    step: fn(&App) -> BoxFuture<'_, Result<bool, Refusal>>,
}

/// The jobs that a process needs in order to serve requests.
const MONITORING: [Job; 3] = [
    Job {
        name: "database health check",
        interval: Duration::from_secs(1),
        step: |app| app.ping_database().boxed(),
    },
    Job {
        name: "queue survey",
        interval: Duration::from_secs(1),
        step: |app| app.survey_queues().boxed(),
    },
    Job {
        name: "queue poll",
        interval: Duration::from_millis(100),
        step: |app| app.poll_queues().boxed(),
    },
];

const DELIVERY: Job = Job {
    name: "event delivery",
    interval: POLL_INTERVAL,
    step: |app| app.send_events().boxed(),
};

const MAINTENANCE: [Job; 5] = [
    Job {
        name: "order expiry",
        interval: Duration::from_secs(1),
        step: |app| app.close_due().boxed(),
    },
    Job {
        name: "stock audit",
        interval: Duration::from_secs(1),
        step: |app| app.check_stocks().boxed(),
    },
    Job {
        name: "gate reconciliation",
        interval: Duration::from_secs(1),
        step: |app| app.heal_gates().boxed(),
    },
    Job {
        name: "outbox metrics",
        interval: Duration::from_secs(10),
        step: |app| app.count_events().boxed(),
    },
    Job {
        name: "retention",
        interval: Duration::from_hours(1),
        step: |app| app.purge().boxed(),
    },
];

/// Starts the background jobs. When `stop` is cancelled, each finishes its current step and ends.
pub fn start(app: &Arc<App>, stop: &CancellationToken, monitoring_only: bool) {
    let run = |job: Job| job.run(Arc::clone(app), stop.clone());
    for job in MONITORING {
        app.tasks.spawn(run(job));
    }
    if monitoring_only {
        return;
    }

    for job in MAINTENANCE {
        app.tasks.spawn(run(job));
    }
    let delivery = run(DELIVERY);
    let sender = Arc::clone(app);
    app.tasks.spawn(async move {
        delivery.await;
        sender.finish_events().await;
    });
}

impl Job {
    async fn run(self, app: Arc<App>, stop: CancellationToken) {
        while !stop.is_cancelled() {
            match (self.step)(&app).await {
                Ok(true) => continue,
                Ok(false) => {}
                Err(error) => {
                    tracing::warn!(job = self.name, %error, "a job failed and will be retried")
                }
            }
            let _stopped = timeout(self.interval, stop.cancelled()).await;
        }
    }
}

impl App {
    async fn ping_database(&self) -> Result<bool, Refusal> {
        self.store.check().await?;
        *lock(&self.database_seen_at) = Instant::now();
        Ok(false)
    }

    async fn purge(&self) -> Result<bool, Refusal> {
        // With a receiver, events are kept until they are delivered.
        let has_more = self.relay.is_none() && self.store.purge_events(self.retention).await?;
        Ok(has_more || self.store.purge(self.retention).await?)
    }
}
