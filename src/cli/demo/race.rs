//! Sells the same stock with several strategies concurrently, each in a *lane* of its own.
//!
//! The counts come from the database, and the verdicts from the harness's invariant check.

use std::cell::RefCell;
use std::pin::pin;
use std::time::{Duration, Instant};

use flashlock_analysis::report::excerpt::{Localized, sales_chart};
use flashlock_analysis::run::NO_OVERSELLING;
use flashlock_document::Point;
use flashlock_lab::LabError;
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::{Family, StrategyKind};
use flashlock_trial::buyers::Buyers;
use flashlock_trial::check::{self, Verdict};
use flashlock_trial::definition::{Conditions, Configuration, Load, Subject, Trial};
use flashlock_trial::history::History;
use flashlock_trial::journal::EventKind;
use flashlock_trial::record::Record;
use flashlock_trial::services::Services;
use futures::future::{join_all, try_join_all};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::deployment::Deployment;

const CLIENTS_PER_LANE: u16 = 16;
const DURATION_MAX_MS: u64 = 60_000;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

/// The state of a race.
#[derive(Serialize)]
pub(super) struct Standings {
    lanes: Vec<Standing>,
    chart: Localized,
}

#[derive(Clone, Default, Serialize)]
struct Standing {
    name: String,
    activity: Uuid,
    stock: u32,
    #[serde(flatten)]
    balance: Balance,
    /// The average from the start to the latest order.
    orders_per_s: f64,
    /// Whether "no overselling" held, once the lane has finished.
    verdict: Option<Verdict>,
    #[serde(skip)]
    sales: Vec<Point>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Balance {
    available: u32,
    live_orders: u32,
}

#[derive(Deserialize)]
struct Reconciliation {
    stock: [Balance; 1],
}

struct Lane {
    record: Record,
    standing: RefCell<Standing>,
}

/// Races `strategies` and the control, and calls `publish` regularly and at the end.
pub(super) async fn run(
    deployment: &Deployment,
    strategies: &[StrategyKind],
    stock: u32,
    publish: impl Fn(Standings),
) -> Result<(), LabError> {
    deployment.testbed.services.revive().await?;
    let strategies = strategies.iter().chain([&StrategyKind::NoLock]);
    let lanes = strategies.map(|&strategy| Lane::open(deployment, strategy, stock));
    let lanes = try_join_all(lanes).await?;

    let mut sales = pin!(join_all(lanes.iter().map(|lane| lane.sell(deployment))));
    loop {
        let results = timeout(SAMPLE_INTERVAL, &mut sales).await;
        publish(Standings::of(&lanes));
        if let Ok(results) = results {
            return results.into_iter().collect();
        }
    }
}

async fn sell_stock(buyers: &Buyers<'_>) {
    let started = Instant::now();
    buyers.sell_initial_stock().await;

    // A gate can report sold out while it still holds units for purchases that then fail.
    if buyers.trial.strategy().has_gate()
        && started.elapsed() < Duration::from_millis(DURATION_MAX_MS)
    {
        buyers
            .services
            .settle(buyers.sale.activity, usize::MAX)
            .await;
        buyers.buy_rest().await;
    }
}

impl Standings {
    fn of(lanes: &[Lane]) -> Self {
        let lanes: Vec<_> = lanes
            .iter()
            .map(|lane| lane.standing.borrow().clone())
            .collect();
        let sales = lanes
            .iter()
            .map(|lane| (lane.name.as_str().into(), lane.sales.clone()));
        Self {
            chart: sales_chart(sales),
            lanes,
        }
    }
}

impl Lane {
    async fn open(
        deployment: &Deployment,
        strategy: StrategyKind,
        stock: u32,
    ) -> Result<Self, LabError> {
        let guard = match strategy.spec().family {
            Family::Lock => Guard::Fence,
            Family::Database | Family::Gate | Family::Control => Guard::None,
        };
        let trial = Trial {
            subject: Subject::Strategy(Configuration {
                guard,
                ..Configuration::plain(strategy)
            }),
            load: Load {
                stock,
                crowd: CLIENTS_PER_LANE,
                ..Load::default()
            },
            conditions: Conditions {
                database: deployment.database,
                ..Conditions::default()
            },
            ..Trial::default()
        };
        let record = Record::new(trial);
        deployment.testbed.open(&record).await?;
        let standing = Standing {
            name: record.trial.way(),
            activity: record.activity,
            stock,
            balance: Balance {
                available: stock,
                live_orders: 0,
            },
            sales: vec![Point { x: 0.0, y: 0.0 }],
            ..Standing::default()
        };
        Ok(Self {
            record,
            standing: RefCell::new(standing),
        })
    }

    async fn sell(&self, deployment: &Deployment) -> Result<(), LabError> {
        let services = &deployment.testbed.services;
        let sale = self.record.sale();
        // The usual time limits assume that a trial has the machine to itself.
        let load = Trial {
            load: Load {
                lasts_ms: Some(DURATION_MAX_MS),
                ..self.record.trial.load
            },
            ..self.record.trial.clone()
        };
        let buyers = Buyers::new(services, &sale, &load);

        let started = Instant::now();
        tokio::select! {
            () = sell_stock(&buyers) => {}
            () = self.keep_sampling(services, started) => {}
        }
        self.sample(services, started).await?;

        // Closing the activity comes last, because it removes the gate.
        let records = std::slice::from_ref(&self.record);
        deployment.testbed.finish(records).await?;
        services.close(sale.activity).await;

        sale.journal.add("journal", EventKind::End);
        let events = sale.journal.events();
        let findings = check::worst(std::iter::once(&History::new(&self.record.trial, &events)));
        self.standing.borrow_mut().verdict = Some(findings[NO_OVERSELLING].verdict);
        Ok(())
    }

    async fn keep_sampling(&self, services: &Services, started: Instant) {
        loop {
            sleep(SAMPLE_INTERVAL).await;
            let _repeated_soon = self.sample(services, started).await;
        }
    }

    async fn sample(&self, services: &Services, started: Instant) -> reqwest::Result<()> {
        let service = services.processes()[0].url();
        let url = format!(
            "{service}/v1/activities/{}/reconciliation",
            self.record.activity
        );
        let Reconciliation { stock: [balance] } = services.get(&url).await?;
        let point = Point {
            x: started.elapsed().as_secs_f64(),
            y: balance.live_orders.into(),
        };

        let mut standing = self.standing.borrow_mut();
        if balance.live_orders != standing.balance.live_orders {
            standing.orders_per_s = point.y / point.x;
        }
        standing.balance = balance;
        standing.sales.push(point);
        Ok(())
    }
}
