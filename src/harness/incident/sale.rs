//! Runs one trial of an incident, on new service processes and an empty database.

use futures::future::join;
use uuid::Uuid;

use super::catalogue::{Load, Setup, SideEffect};
use super::clients::{Clients, view_pages};
use super::power_loss;
use crate::harness::bench::final_state;
use crate::harness::bench::journal::{EventKind, Journal, Phase};
use crate::harness::bench::plan::Trial;
use crate::harness::bench::services::{Limits, Sale, Services};
use crate::harness::lab::{Lab, LabError, Node};
use crate::service::control::stock_key;

const SERVICES: usize = 2;

/// Makes every insert of orders in the database `$URL` take `$WORK_MS` longer. That is within a
/// lock or `FOR UPDATE`, and before the stock is written.
const INSTALL_WORK: &str = r#"psql "$URL" -Xq -v ON_ERROR_STOP=1 <<END
    CREATE FUNCTION work() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN PERFORM pg_sleep($WORK_MS / 1000.0); RETURN NEW; END';
    CREATE TRIGGER work BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION work();
END"#;

pub(super) struct Testbed<'a> {
    pub lab: &'a Lab,
    pub database: &'a Node,
    pub redis: Option<&'a Node>,
}

impl Testbed<'_> {
    /// Returns the trial's journal, including the final state.
    pub(super) async fn sell(
        &self,
        load: &Load,
        setup: &Setup,
        trial: &Trial,
    ) -> Result<Journal, LabError> {
        let name = format!("sale_{}", Uuid::new_v4().simple());
        let url = self.database.create_database(&name).await?;
        let shop = self.start_services(&url, setup, trial).await?;
        if trial.hold_ms > 0.0 {
            let env = [("URL", url.clone()), ("WORK_MS", trial.hold_ms.to_string())];
            self.database.sh_with(INSTALL_WORK, &env).await?;
        }

        let journal = Journal::default();
        let sale = Sale {
            activity: shop.open_now(trial).await?,
            journal: &journal,
        };
        let gate = self.redis.filter(|_| trial.kind().has_gate());
        if let Some(redis) = gate.filter(|_| setup.flaw.is_some()) {
            let key = stock_key(sale.activity);
            redis
                .sh(&format!("redis-cli -h $IP set {key} {}", trial.stock))
                .await?;
        }

        self.apply(load, &shop, &sale, trial).await?;

        let gate = gate.filter(|_| setup.flaw.is_none());
        if gate.is_some() {
            shop.settle(sale.activity, usize::MAX).await;
        }
        shop.stop().await;
        final_state::read(&url, std::slice::from_ref(&sale)).await?;
        if let Some(redis) = gate {
            final_state::read_gate(&redis.url(), &sale).await?;
        }
        Ok(journal)
    }

    async fn start_services(
        &self,
        url: &str,
        setup: &Setup,
        trial: &Trial,
    ) -> Result<Services, LabError> {
        let mut env = vec![(self.database.kind.option, url.to_string())];
        env.extend(self.redis.map(|redis| (redis.kind.option, redis.url())));
        env.extend(setup.flaw.map(|flaw| ("FLASHLOCK_FLAW", flaw.to_string())));
        // The jobs would repair the damage, so they run only for a gate, which depends on them.
        if setup.flaw.is_some() || !trial.kind().has_gate() {
            env.push(("FLASHLOCK_WITHOUT_JOBS", "true".to_string()));
        }

        let limits = setup
            .admitted_per_s
            .map_or(Limits::Off, |rate_per_s| Limits::PerSku { rate_per_s });
        Ok(Services::start(self.lab, SERVICES, &env)
            .await?
            .with_limits(limits))
    }

    async fn apply(
        &self,
        load: &Load,
        shop: &Services,
        sale: &Sale<'_>,
        trial: &Trial,
    ) -> Result<(), LabError> {
        let journal = sale.journal;
        let unrelated = Sale {
            activity: shop.open_now(trial).await?,
            journal,
        };
        let side_effect = async {
            match (load.side_effect, self.redis, trial.lasts_ms) {
                (Some(SideEffect::RedisPowerLoss), Some(redis), _) => {
                    power_loss::inject(redis, journal).await?;
                }
                (Some(SideEffect::UnrelatedPageViews), _, Some(duration_ms)) => {
                    view_pages(shop, &unrelated, duration_ms).await;
                }
                _ => {}
            }
            Ok(())
        };

        shop.count_work(journal, &[self.database]).await;
        let impatient = shop.with_timeout(load.timeout)?;
        let clients = Clients::connect(&impatient, sale, trial, load.retry_delay).await;
        journal.add("buyers", EventKind::Phase(Phase::Selling));
        let ((), result) = join(clients.buy(), side_effect).await;
        shop.count_work(journal, &[self.database]).await;
        journal.add("buyers", EventKind::Phase(Phase::Over));
        result
    }
}
