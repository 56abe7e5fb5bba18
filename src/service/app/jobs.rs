//! Background jobs. Any number of processes may run the same job concurrently.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::deduct::backlogs;
use super::outbox::POLL_INTERVAL;
use super::restock::close;
use super::stalls::Work;
use super::{App, lock, outbox, reconcile};
use crate::domain::error::Refusal;

/// A failed step is repeated after this time, even if its job has a longer interval.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);
const RETENTION: &str = "retention";

struct Job {
    name: &'static str,
    interval: Duration,
    /// Does one batch of work. If it returns `true`, it runs again without waiting for the
    /// interval.
    step: fn(&App) -> BoxFuture<'_, Result<bool, Refusal>>,
}

/// The jobs that a process needs in order to serve requests.
const MONITORING: [Job; 8] = [
    Job {
        name: "settings check",
        interval: Duration::from_secs(1),
        step: |app| app.evict_outdated_sales().boxed(),
    },
    Job {
        name: "database health check",
        interval: Duration::from_secs(1),
        step: |app| app.ping_database().boxed(),
    },
    Job {
        name: backlogs::JOB,
        interval: Duration::from_secs(1),
        step: |app| app.survey_queues().boxed(),
    },
    Job {
        name: "queue poll",
        interval: Duration::from_millis(100),
        step: |app| app.poll_queues().boxed(),
    },
    Job {
        name: "replica check",
        interval: Duration::from_secs(1),
        step: |app| app.watch_replicas().boxed(),
    },
    Job {
        name: "order check",
        interval: Duration::from_secs(1),
        step: |app| app.watch_orders().boxed(),
    },
    Job {
        name: "durability check",
        interval: Duration::from_secs(10),
        step: |app| app.watch_risks().boxed(),
    },
    Job {
        name: "results",
        interval: Duration::from_secs(1),
        step: |app| app.save_results().map_ok(|()| false).boxed(),
    },
];

const DELIVERY: Job = Job {
    name: outbox::JOB,
    interval: POLL_INTERVAL,
    step: |app| app.send_events().boxed(),
};

const MAINTENANCE: [Job; 8] = [
    Job {
        name: close::JOB,
        interval: Duration::from_secs(1),
        step: |app| app.close_due().boxed(),
    },
    Job {
        name: reconcile::AUDIT_JOB,
        interval: Duration::from_secs(1),
        step: |app| app.check_stocks().boxed(),
    },
    Job {
        name: reconcile::GATE_JOB,
        interval: Duration::from_secs(1),
        step: |app| app.reconcile_gates().boxed(),
    },
    Job {
        name: "outbox metrics",
        interval: Duration::from_secs(10),
        step: |app| app.count_events().boxed(),
    },
    Job {
        name: "gate cleanup",
        interval: Duration::from_secs(10),
        step: |app| app.delete_expired_gates().boxed(),
    },
    Job {
        name: "rehearsed events",
        interval: Duration::from_secs(10),
        step: |app| app.store.delete_rehearsed_events().err_into().boxed(),
    },
    Job {
        name: "rehearsed orders",
        interval: Duration::from_mins(10),
        step: |app| app.purge_rehearsals().boxed(),
    },
    Job {
        name: RETENTION,
        interval: Duration::from_hours(1),
        step: |app| app.purge().boxed(),
    },
];

/// Starts the background jobs. When `stop` is cancelled, each finishes its current step and ends.
pub(crate) fn start_jobs(app: &Arc<App>, stop: &CancellationToken, monitoring_only: bool) {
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
            app.stalls.begin(Work::Step(self.name));
            let result = (self.step)(&app).await;
            app.stalls.record(Work::Step(self.name), &result);
            let delay = match result {
                Ok(true) => continue,
                Ok(false) => self.interval,
                Err(error) => {
                    tracing::warn!(job = self.name, %error, "a job failed and will be retried");
                    self.interval.min(RETRY_DELAY_MAX)
                }
            };
            let _stopped = timeout(delay, stop.cancelled()).await;
        }
    }
}

impl App {
    /// Returns the name of each job, and whether it has work but makes no progress in this process.
    pub(crate) fn job_states(&self) -> Vec<(&'static str, bool)> {
        let mut stalls = self.stalls.current();
        stalls.retain(|stall| !self.is_rehearsal(stall.activity));
        let jobs = MONITORING.iter().chain([&DELIVERY]).chain(&MAINTENANCE);
        let is_stalled = |job: &Job| stalls.iter().any(|stall| stall.job == job.name);
        jobs.map(|job| (job.name, is_stalled(job))).collect()
    }

    async fn ping_database(&self) -> Result<bool, Refusal> {
        self.store.check().await?;
        *lock(&self.database_seen_at) = Instant::now();
        Ok(false)
    }

    async fn purge(&self) -> Result<bool, Refusal> {
        let Some(retention) = self.retention else {
            return Ok(false);
        };
        // With a receiver, events are kept until they are delivered.
        if self.relay.is_none() && self.store.purge_events(retention).await? {
            return Ok(true);
        }

        // Each activity gets one batch in turn, so that none can block the others.
        let due = self.store.purgeable(retention).await?;
        self.stalls.retain(RETENTION, |id| due.contains(&id));
        let mut outcome = Ok(false);
        for id in due {
            let result = self.store.purge_batch(id).await;
            self.stalls.record(Work::For(RETENTION, id), &result);
            if result.is_ok() || matches!(outcome, Ok(false)) {
                outcome = result.map(|()| true);
            }
        }
        Ok(outcome?)
    }
}
