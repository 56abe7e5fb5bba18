//! Oversubscribed sales: what the service keeps of its closed-loop rate in an open-loop spike, and
//! what the spike costs losers, payments and other sales.

#[path = "overload/bystanders.rs"]
mod bystanders;
#[path = "overload/deployment.rs"]
pub mod deployment;

use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::POSTGRES;
use serde_json::json;
use tokio::sync::watch;

use self::deployment::{CpuSeconds, Deployment, purchase};
use super::http::CONNECTIONS_MAX;
use super::open_loop::{Exchange, Observations, Spike, on_own_thread};
use super::sale::CURRENT;
use super::{Outcome, Row};

pub const AMPLE_STOCK: u32 = 100_000_000;
/// How long the last buyers, and each bystander, wait for a final response.
const PATIENCE: Duration = Duration::from_secs(60);
const WITHOUT_GATE: &str = "db-conditional-update";
/// The peak memory of a process that has all of the load generator's connections open.
const MEMORY_MAX_MB: f64 = 600.0;

#[derive(clap::Args)]
pub struct OverloadOptions {
    /// Sales of `overload`, separated by commas
    #[arg(long, value_enum, value_delimiter = ',')]
    #[arg(default_values_t = Case::value_variants().to_vec())]
    sales: Vec<Case>,
    /// The absolute path of the binary that `overload`, `opening` and `baseline` measure [default: this checkout's]
    #[arg(long, default_value = CURRENT, hide_default_value = true)]
    pub binary: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Case {
    Gate,
    GateMysql,
    GateBatched,
    Lock,
    LockBatched,
    UpdateMysql,
    RowLock,
    Tenfold,
}

#[derive(Clone, Copy)]
struct Sale {
    database: &'static ServerKind,
    strategy: &'static str,
    /// `None` leaves the binary its default.
    batch_max: Option<u32>,
    units: u32,
    buyers: u32,
    duration: Duration,
}

/// One spike, and the closed-loop rate of the same processes just before it.
struct Measurement {
    sale: Sale,
    closed_loop_per_s: f64,
    observed: Observations,
    bystanders: bystanders::Waits,
    bypasses: u64,
    peak_memory_mb: f64,
    cpu: CpuSeconds,
}

pub async fn overload(options: &OverloadOptions, rounds: usize) -> Outcome<Vec<Row>> {
    // This raises the limit on open files, which the spike's connections would exceed.
    flashlock_service::http::ConnectionLimit::of_process();

    let mut rows = Vec::new();
    for &case in &options.sales {
        let sale = case.sale();
        let mut measurements = Vec::new();
        let mut gate_ratios = Vec::new();
        for _ in 0..rounds {
            let measurement = sale.measure(&options.binary).await?;
            if matches!(case, Case::Gate | Case::GateMysql | Case::GateBatched) {
                let rival = Sale {
                    strategy: WITHOUT_GATE,
                    ..sale
                };
                let rival = rival.measure(&options.binary).await?;
                gate_ratios.push(rival.bookings_per_s() / measurement.bookings_per_s());
            }
            measurements.push(measurement);
        }

        rows.extend(case.rows(&measurements));
        if !gate_ratios.is_empty() {
            let name = format!("{case:?}: time to sell out / without the gate");
            rows.push(Row::at_most(name, gate_ratios, 1.2));
        }
    }
    Ok(rows)
}

impl Case {
    fn sale(self) -> Sale {
        let gate = Sale {
            database: &POSTGRES,
            strategy: "redis-lua",
            batch_max: Some(1),
            units: 10_000,
            buyers: 50_000,
            duration: Duration::from_secs(10),
        };
        match self {
            Self::Gate => gate,
            Self::GateMysql => Sale {
                database: &MYSQL,
                ..gate
            },
            Self::GateBatched => Sale {
                batch_max: None,
                units: 20_000,
                buyers: 100_000,
                ..gate
            },
            Self::Lock => Sale {
                strategy: "redis-set-nx",
                units: 1_000,
                ..gate
            },
            Self::LockBatched => Sale {
                strategy: "redis-set-nx",
                ..Self::GateBatched.sale()
            },
            Self::UpdateMysql => Sale {
                database: &MYSQL,
                strategy: WITHOUT_GATE,
                units: 1_000,
                ..gate
            },
            Self::RowLock => Sale {
                strategy: "db-for-update",
                units: 200,
                buyers: 780,
                duration: Duration::from_millis(156),
                ..gate
            },
            Self::Tenfold => Sale {
                buyers: 500_000,
                ..gate
            },
        }
    }

    fn rows(self, measurements: &[Measurement]) -> Vec<Row> {
        type Metric = fn(&Measurement) -> f64;
        let values = |metric: Metric| measurements.iter().map(metric).collect();
        let at_most = |name: &str, metric: Metric, target| {
            Row::at_most(format!("{self:?}: {name}"), values(metric), target)
        };

        let mut rows = vec![
            at_most(
                "peak memory of a process, MB",
                |run| run.peak_memory_mb,
                MEMORY_MAX_MB,
            ),
            at_most(
                "purchases that bypassed Redis",
                |run| run.bypasses as f64,
                0.0,
            ),
        ];
        // The load generator cannot keep that schedule, so the times would measure its own queue.
        if self == Self::Tenfold {
            return rows;
        }
        rows.extend([
            Row::at_least(
                format!("{self:?}: bookings / the closed-loop or arrival rate"),
                values(Measurement::share_of_rate),
                0.8,
            ),
            at_most(
                "last queued loser after the last order, s",
                Measurement::drain_s,
                0.5,
            ),
            at_most(
                "p99 of payments, s",
                |run| p99(&run.bystanders.payments_s),
                1.0,
            ),
            at_most(
                "p99 of a quiet sale, s",
                |run| p99(&run.bystanders.quiet_purchases_s),
                1.0,
            ),
        ]);
        rows
    }
}

impl Sale {
    async fn measure(self, binary: &str) -> Outcome<Measurement> {
        let deployment = Deployment::start(binary, self.database).await?;
        let terms = |stock| {
            json!({
                "strategy": self.strategy,
                "batch_max": self.batch_max,
                "skus": [{"sku": "tea", "stock": stock}],
                "limits": true,
            })
        };
        let reference = deployment.open(terms(AMPLE_STOCK)).await?;
        let activity = deployment.open(terms(self.units)).await?;
        let quiet_activity = deployment.open(terms(AMPLE_STOCK)).await?;
        let (latest_order, orders) = watch::channel(None);
        let target = activity.clone();
        let spike = Spike {
            servers: deployment.addresses(),
            connections_max: CONNECTIONS_MAX,
            purchases: Arc::new(move |_| purchase(&target)),
            buyers: self.buyers,
            duration: self.duration,
            limit: self.duration + PATIENCE,
            latest_order,
            first_is_removed: None,
        };
        let clients = if self.batch_max == Some(1) { 64 } else { 512 };
        let closed_loop_per_s = deployment.closed_loop_per_s(&reference, clients).await?;

        let bypasses_before = deployment.bypasses().await?;
        let cpu_before = deployment.cpu();
        let server = spike.servers[0];
        // On the buyers' thread, the bystanders would measure the load generator's own queue.
        let (observed, bystanders) = tokio::try_join!(
            spike.send(),
            on_own_thread(move || bystanders::send(server, quiet_activity, orders)),
        )?;
        let measurement = Measurement {
            sale: self,
            closed_loop_per_s,
            observed,
            bystanders,
            cpu: deployment.cpu().since(&cpu_before),
            bypasses: deployment.bypasses().await? - bypasses_before,
            peak_memory_mb: deployment.peak_memory_mb()?,
        };
        measurement.print();
        measurement.check(deployment.units_sold(&activity).await?)?;
        Ok(measurement)
    }
}

impl Measurement {
    fn orders(&self) -> impl Iterator<Item = &Exchange> {
        self.observed
            .purchases
            .iter()
            .filter(|purchase| purchase.status < 300)
    }

    /// Replays do not count, because their orders were committed earlier.
    fn last_order_s(&self) -> f64 {
        let last = self.orders().filter(|order| order.status == 201).last();
        last.map_or(f64::INFINITY, |order| order.answered_s)
    }

    fn bookings_per_s(&self) -> f64 {
        self.orders().count() as f64 / self.last_order_s()
    }

    fn share_of_rate(&self) -> f64 {
        let arrivals_per_s = f64::from(self.sale.buyers) / self.sale.duration.as_secs_f64();
        self.bookings_per_s() / self.closed_loop_per_s.min(arrivals_per_s)
    }

    /// Returns how long the requests that were in flight at the last order remained so.
    fn drain_s(&self) -> f64 {
        let last_order_s = self.last_order_s();
        self.observed
            .purchases
            .iter()
            .filter(|purchase| purchase.sent_s < last_order_s)
            .map(|purchase| purchase.answered_s - last_order_s)
            .fold(0.0, f64::max)
    }

    /// Fails if a unit was oversold, a confirmed order is missing, or a loser has an order.
    fn check(&self, sold: u64) -> Outcome<()> {
        let confirmed = self.orders().count() as u64 + self.observed.won_by_second_click();
        let possible = confirmed + u64::from(self.observed.buyers_who_gave_up);
        if !(confirmed..=possible.min(self.sale.units.into())).contains(&sold) {
            return Err(format!("{sold} units are sold, and {confirmed} were confirmed").into());
        }
        Ok(())
    }

    fn print(&self) {
        let Observations {
            purchases,
            losers_s,
            buyers_who_gave_up,
            ..
        } = &self.observed;
        let refusals_s: Vec<f64> = purchases
            .iter()
            .filter(|purchase| matches!(purchase.status, 429 | 503))
            .map(|purchase| purchase.answered_s - purchase.sent_s)
            .collect();
        println!(
            "  {} on {}: {} orders in {:.1} s, {:.0}/s against {:.0}/s closed-loop; \
             {:.2} requests per buyer, {buyers_who_gave_up} gave up\n    \
             p99 of losers {:.2} s, of 429 and 503 {:.2} s; {:.1?}",
            self.sale.strategy,
            self.sale.database.name,
            self.orders().count(),
            self.last_order_s(),
            self.bookings_per_s(),
            self.closed_loop_per_s,
            purchases.len() as f64 / f64::from(self.sale.buyers),
            p99(losers_s),
            p99(&refusals_s),
            self.cpu,
        );
    }
}

/// Returns the 99th percentile, or NaN if there are no samples.
fn p99(samples: &[f64]) -> f64 {
    let mut sorted = samples.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted
        .get(sorted.len() * 99 / 100)
        .copied()
        .unwrap_or(f64::NAN)
}
