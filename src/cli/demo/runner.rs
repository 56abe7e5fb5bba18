//! Runs one job at a time, and keeps the latest result of each kind.

use std::collections::HashMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use flashlock_analysis::report::excerpt::{self, Excerpt};
use flashlock_lab::server::DatabaseKind;
use flashlock_lab::{Lab, LabError};
use flashlock_service::domain::busy::BusyCause;
use flashlock_service::domain::error::Refusal;
use flashlock_trial::definition::RunConditions;
use flashlock_trial::fault::{self, FaultPlan};
use flashlock_trial::incident::{self, IncidentPlan};
use flashlock_trial::run_directory::{Environment, begin, describe};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::deployment::Deployment;
use super::menu::{Job, JobKind};
use super::race::{self, Standings};

#[derive(Clone)]
pub(super) struct Runner {
    jobs: mpsc::Sender<Job>,
    runs: Arc<Mutex<HashMap<JobKind, Run>>>,
}

#[derive(Serialize)]
struct Run {
    job: Job,
    #[serde(flatten)]
    state: State,
    /// The progress or the result of a race.
    standings: Option<Standings>,
}

#[derive(Serialize)]
#[serde(tag = "state", rename_all = "lowercase")]
enum State {
    Running,
    Finished { excerpts: Vec<Excerpt> },
    Failed { error: String },
}

impl Runner {
    /// Returns a runner, and the queue to pass to [`Self::work`].
    pub(super) fn new() -> (Self, mpsc::Receiver<Job>) {
        let (jobs, queue) = mpsc::channel(1);
        (
            Self {
                jobs,
                runs: Arc::default(),
            },
            queue,
        )
    }

    /// Starts `job`, or fails with [`Refusal::Busy`] while another is running.
    pub(super) fn start(&self, job: Job) -> Result<(), Refusal> {
        let mut runs = self.runs();
        if runs.values().any(|run| matches!(run.state, State::Running)) {
            return Err(Refusal::from(BusyCause::RequestLimit));
        }
        self.jobs
            .try_send(job.clone())
            .map_err(|_stopping| BusyCause::RequestLimit)?;
        runs.insert(
            JobKind::from(&job),
            Run {
                job,
                state: State::Running,
                standings: None,
            },
        );
        Ok(())
    }

    /// Returns the latest run of this kind, or null if there was none.
    pub(super) fn latest(&self, kind: JobKind) -> Value {
        json!(self.runs().get(&kind))
    }

    /// Runs the queued jobs. Dropping the future stops the current job and its servers.
    pub(super) async fn work(&self, mut queue: mpsc::Receiver<Job>, deployment: &Deployment) {
        let out = deployment.scratch.join("run");
        while let Some(job) = queue.recv().await {
            let kind = JobKind::from(&job);
            let state = match Box::pin(self.execute(job, deployment, &out)).await {
                Ok(excerpts) => State::Finished { excerpts },
                Err(error) => State::Failed {
                    error: error.to_string(),
                },
            };
            let _absent_after_a_race = std::fs::remove_dir_all(&out);
            self.runs().entry(kind).and_modify(|run| run.state = state);
        }
    }

    async fn execute(
        &self,
        job: Job,
        deployment: &Deployment,
        out: &Path,
    ) -> Result<Vec<Excerpt>, LabError> {
        match job {
            Job::Race { strategies, stock } => {
                race::run(deployment, &strategies, stock, |standings| {
                    self.publish(standings)
                })
                .await?;
                Ok(Vec::new())
            }
            Job::Fault { scenarios } => {
                let plan = FaultPlan::named(scenarios);
                begin(out, &plan)?;
                describe(out, &[], Environment::new()).await?;
                let lab = Lab::new()?;
                fault::run_cells(
                    &lab,
                    &plan.cells(),
                    DatabaseKind::Postgres,
                    RunConditions::default(),
                    out,
                )
                .await?;
                Ok(excerpt::of_faults(out)?)
            }
            Job::Incident { name } => {
                let plan = IncidentPlan {
                    incidents: vec![name],
                    ..IncidentPlan::default()
                };
                incident::run(&plan, out).await?;
                Ok(excerpt::of_incidents(out)?)
            }
        }
    }

    fn publish(&self, standings: Standings) {
        self.runs()
            .entry(JobKind::Race)
            .and_modify(|run| run.standings = Some(standings));
    }

    fn runs(&self) -> MutexGuard<'_, HashMap<JobKind, Run>> {
        self.runs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
