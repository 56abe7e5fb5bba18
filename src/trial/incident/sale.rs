//! Runs one trial of an incident, on new service processes and an empty database.

use std::path::PathBuf;
use std::time::Duration;

use flashlock_lab::{Lab, LabError, Node};
use flashlock_service::control::stock_key;
use futures::future::join;

use super::catalogue::{Load, Setup, SideEffect, Spec, Version};
use super::clients::{self, view_pages};
use super::power_loss;
use crate::definition::Trial;
use crate::journal::{EventKind, Phase};
use crate::lifecycle::{Experiment, Observation, Scenario};
use crate::record::Record;
use crate::services::{Counters, Limits, Sale};
use crate::testbed::{Servers, Testbed};
use crate::topology::{Service, Topology};

/// This exceeds the sum of the time limits of the load, of settling and of stopping.
const TIMEOUT: Duration = Duration::from_secs(180);
const SERVICES: usize = 2;

/// Makes every insert of orders take `$WORK_MS` longer. That is within a
/// lock or `FOR UPDATE`, and before the stock is written.
const INSTALL_WORK: &str = r#"psql -h $IP -U flashlock flashlock -Xq -v ON_ERROR_STOP=1 <<END
    CREATE FUNCTION work() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN PERFORM pg_sleep($WORK_MS / 1000.0); RETURN NEW; END';
    CREATE TRIGGER work BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION work();
END"#;

/// Replaces the database with an empty one. No service may be running.
const EMPTY_DATABASE: &str =
    "dropdb -h $IP -U flashlock --force flashlock && createdb -h $IP -U flashlock flashlock";

pub(super) struct IncidentSale<'a> {
    lab: &'a Lab,
    servers: &'a Servers,
    load: &'a Load,
    setup: &'a Setup,
    testbed: Option<Testbed>,
}

impl<'a> IncidentSale<'a> {
    pub(super) fn new(
        lab: &'a Lab,
        servers: &'a Servers,
        spec: &'a Spec,
        version: Version,
    ) -> Self {
        Self {
            lab,
            servers,
            load: &spec.load,
            setup: spec.setup(version),
            testbed: None,
        }
    }

    /// Runs `trial`, and writes its journal to `file`.
    pub(super) async fn sell(mut self, trial: Trial, file: PathBuf) -> Result<(), LabError> {
        let scenario = Scenario {
            trial,
            prediction: None,
            attempts_max: 1,
            timeout: TIMEOUT,
            file,
        };
        scenario.run(&mut self).await?.into_result()
    }

    fn database(&self) -> &Node {
        &self.servers.nodes[0][0]
    }

    /// Panics unless the incident lists Redis among its servers.
    fn redis(&self) -> &Node {
        &self.servers.nodes[1][0]
    }

    /// Runs what happens besides the purchases. `unrelated` is another activity.
    async fn side_effect(
        &self,
        testbed: &Testbed,
        unrelated: &Sale<'_>,
        trial: &Trial,
    ) -> Result<Option<Observation>, LabError> {
        match self.load.side_effect {
            Some(SideEffect::RedisPowerLoss) => {
                return Ok(Some(
                    power_loss::inject(self.redis(), unrelated.journal).await?,
                ));
            }
            Some(SideEffect::UnrelatedPageViews) => {
                let duration_ms = trial.load.lasts_ms.unwrap_or_default();
                view_pages(&testbed.services, unrelated, duration_ms).await;
            }
            None => {}
        }
        Ok(None)
    }
}

impl Experiment for IncidentSale<'_> {
    async fn prepare(&mut self) -> Result<Testbed, LabError> {
        let Setup { strategy, flaw, .. } = *self.setup;
        let service = Service {
            // The jobs would repair the damage, so they run only for a gate, which depends on them.
            has_jobs: flaw.is_none() && strategy.has_gate(),
            ..Service::default()
        };
        let admitted = self.setup.admitted_per_s;
        let topology = Topology {
            services: vec![service; SERVICES],
            limits: admitted.map_or(Limits::Off, |rate_per_s| Limits::PerSku { rate_per_s }),
            flaw,
            ..Topology::default()
        };

        self.database().sh(EMPTY_DATABASE).await?;
        let testbed = Testbed::start_on(self.lab, self.servers.clone(), topology).await?;
        Ok(self.testbed.insert(testbed).clone())
    }

    async fn run(&mut self, record: &Record) -> Result<Option<Observation>, LabError> {
        let testbed = self.testbed.as_ref().expect("the testbed is prepared");
        let Record { trial, journal, .. } = record;
        if trial.conditions.hold_ms > 0.0 {
            let env = [("WORK_MS", trial.conditions.hold_ms.to_string())];
            self.database().sh_with(INSTALL_WORK, &env).await?;
        }
        if self.setup.flaw.is_some() && trial.has_gate() {
            let key = stock_key(record.activity);
            let set = format!("redis-cli -h $IP set {key} {}", trial.load.stock);
            self.redis().sh(&set).await?;
        }

        let other = Record::new(trial.clone());
        testbed.open(&other).await?;
        let unrelated = Sale {
            activity: other.activity,
            journal,
        };

        let services = &testbed.services;
        services
            .count(journal, &[self.database()], Counters::All)
            .await;
        let impatient = services.with_timeout(self.load.timeout)?;
        let sale = record.sale();
        clients::connect(&impatient, &sale, trial).await;

        journal.add("buyers", EventKind::Phase(Phase::Selling));
        let side_effect = self.side_effect(testbed, &unrelated, trial);
        let purchases = clients::buy(&impatient, &sale, trial, self.load.retry_delay);
        let ((), observation) = join(purchases, side_effect).await;
        services
            .count(journal, &[self.database()], Counters::All)
            .await;
        journal.add("buyers", EventKind::Phase(Phase::Over));
        observation
    }
}
