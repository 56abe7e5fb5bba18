//! Runs the trials of a comparison.
//!
//! All strategies share the same service processes. These stop at the end of each block, so that
//! the final state can be read while nothing changes it.

mod deployment;

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use futures::future::{join_all, try_join, try_join_all};
use tokio::time::Instant;
use uuid::Uuid;

use self::deployment::Deployment;
use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::fault::{self, FaultPlan};
use crate::harness::bench::journal::{Event, Journal};
use crate::harness::bench::plan::{Arrivals, Database, Plan, Servers, Trial};
use crate::harness::bench::seen::Seen;
use crate::harness::bench::shop::{Sale, Shop};
use crate::harness::bench::{figure, rest, stats};
use crate::harness::lab::{Lab, LabError};

pub use crate::harness::bench::run_directory::{begin, describe};
pub use crate::harness::bench::testbed::replace_ip;

/// The stock of a timed trial, which is large enough never to sell out.
const UNLIMITED_STOCK: u32 = 1_000_000;
/// The stock of an expiry trial. It sells out before the first order expires, even on a busy
/// machine.
const EXPIRY_STOCK: u32 = 12;
const PAY_WINDOW_S: u32 = 5;
/// The longest duration of the ramp that finds a strategy's capacity.
const RAMP_MAX_MS: u64 = 20_000;
/// The ramp's first rate, as a fraction of closed-loop throughput. The ramp can reach several times
/// that throughput, because a closed loop does not fill the batches.
const RAMP_START: f64 = 0.25;

/// An open-loop load at a percentage of a strategy's capacity.
struct Load {
    percent: u8,
    duration_ms: u64,
}
/// The loads at which latency is measured. Recommendations use 70%, so that trial runs longest.
const LOADS: [Load; 4] = [
    Load {
        percent: 25,
        duration_ms: 1500,
    },
    Load {
        percent: 50,
        duration_ms: 1500,
    },
    Load {
        percent: 70,
        duration_ms: 5000,
    },
    Load {
        percent: 90,
        duration_ms: 1500,
    },
];

/// Runs the plan and writes one journal per trial to `out`, which must be empty or absent.
pub async fn compare(plan: &Plan, out: &Path) -> Result<(), LabError> {
    begin(out, plan)?;
    let lab = Lab::new()?;
    let mut comparison = Comparison::open(&lab, plan, out).await?;

    let time_max = Duration::from_secs(plan.time_max_s);
    let throughput_time_max = if plan.capacity_blocks > 0 {
        time_max / 2
    } else {
        time_max
    };
    for block in 0..plan.blocks {
        let trials = plan.trials(block);
        // This extra trial warms up the shared processes. Its journal is discarded.
        comparison.run_trial(trials[0].clone()).await?;
        for trial in trials {
            comparison.run_trial(trial).await?;
        }
        comparison.end_block(&format!("{block:03}"), 1).await?;
        comparison.deployment.shop.revive().await?;
        if !comparison.has_time(throughput_time_max) {
            break;
        }
    }

    for block in 0..plan.capacity_blocks {
        if !comparison.has_time(time_max) {
            break;
        }
        for trial in plan.defaults(block) {
            comparison.measure_capacity(trial).await?;
        }
        comparison.end_block(&format!("load-{block:03}"), 0).await?;
        comparison.deployment.shop.revive().await?;
    }

    let faults = async {
        if plan.database != Database::Postgres
            || plan.vary.is_some()
            || plan.servers == Servers::Config
        {
            return Ok(());
        }
        // Load alone never pauses a lock holder, so it cannot show whether a lock is safe.
        fault::play(&lab, &FaultPlan::holder_pause(plan.subjects()), out).await
    };
    // Expiry trials and faults mostly wait, so they can run concurrently.
    try_join(comparison.run_expiry_trials(), faults)
        .await
        .map(drop)
}

/// The state of a comparison in progress.
struct Comparison<'a> {
    plan: &'a Plan,
    out: &'a Path,
    deployment: Deployment,
    /// The trials of the current block, whose journals still lack the final state.
    finished: Vec<FinishedTrial>,
    /// The measurements so far in orders per second, by trial name.
    rates: HashMap<String, Vec<f64>>,
    started: Instant,
    block_started: Instant,
    longest_block: Duration,
}

struct FinishedTrial {
    trial: Trial,
    activity: Uuid,
    journal: Journal,
}

impl FinishedTrial {
    fn sale(&self) -> Sale<'_> {
        Sale {
            activity: self.activity,
            journal: &self.journal,
        }
    }
}

impl<'a> Comparison<'a> {
    async fn open(lab: &Lab, plan: &'a Plan, out: &'a Path) -> Result<Self, LabError> {
        let deployment = Deployment::start(lab, plan, out).await?;
        let started = Instant::now();
        Ok(Self {
            plan,
            out,
            deployment,
            finished: Vec::new(),
            rates: HashMap::new(),
            started,
            block_started: started,
            longest_block: Duration::ZERO,
        })
    }

    async fn run_trial(&mut self, trial: Trial) -> Result<(), LabError> {
        let deployment = &self.deployment;
        let shop = match trial.processes {
            Some(count) => &Shop::of(deployment.shop.services[..usize::from(count)].to_vec())?,
            None => &deployment.shop,
        };

        deployment.distance.set_round_trip(0.0);
        let activity = shop.open(&trial).await?;
        if trial.hold_ms > 0.0 {
            deployment.delay_writes(activity, trial.hold_ms).await?;
        }
        deployment.distance.set_round_trip(trial.rtt_ms);

        let journal = Journal::default();
        let sale = Sale {
            activity,
            journal: &journal,
        };
        Buyers::new(shop, &sale, &trial)
            .sell_out(&deployment.nodes_of(&trial))
            .await;
        deployment.shop.revive().await?;

        if let Some(rate) = measured_rate(&Seen::new(&trial, &journal.events())) {
            self.rates.entry(trial.name()).or_default().push(rate);
        }
        self.finished.push(FinishedTrial {
            trial,
            activity,
            journal,
        });
        Ok(())
    }

    /// Finds a configuration's capacity with a ramp, then measures latency at fractions of it.
    async fn measure_capacity(&mut self, trial: Trial) -> Result<(), LabError> {
        let mean = |rates: Option<&Vec<f64>>| rates.map(|rates| stats::mean(rates));
        let Some(rate) = mean(self.rates.get(&trial.way())) else {
            return Ok(());
        };

        let trial = Trial {
            stock: UNLIMITED_STOCK,
            lasts_ms: Some(RAMP_MAX_MS),
            rate: Some(rate * RAMP_START),
            ..trial
        };
        let ramp = Trial {
            arrivals: Arrivals::Stairs,
            ..trial.clone()
        };
        let name = ramp.name();
        self.run_trial(ramp).await?;

        let Some(capacity) = mean(self.rates.get(&name)).filter(|rate| *rate > 0.0) else {
            return Ok(());
        };
        for Load {
            percent,
            duration_ms,
        } in LOADS
        {
            let rate = Some(capacity * f64::from(percent) / 100.0);
            let load = Trial {
                load_percent: Some(percent),
                lasts_ms: Some(duration_ms),
                rate,
                ..trial.clone()
            };
            self.run_trial(load).await?;
        }
        Ok(())
    }

    /// Runs one expiry trial per strategy, all concurrently.
    async fn run_expiry_trials(&mut self) -> Result<(), LabError> {
        let shop = &self.deployment.shop;
        let trials = self.plan.defaults(0).into_iter();
        self.finished = try_join_all(trials.map(|trial| run_expiry_trial(shop, trial))).await?;
        self.end_block("unpaid", 0).await
    }

    /// Stops the services, reads the final state and writes the block's journals, except for those
    /// of the first `warm_ups` trials.
    async fn end_block(&mut self, name: &str, warm_ups: usize) -> Result<(), LabError> {
        let deployment = &self.deployment;
        deployment.distance.set_round_trip(0.0);

        // A gate can be briefly out of date, and only a running service reconciles it.
        let gated = self
            .finished
            .iter()
            .filter(|run| run.trial.kind().has_gate());
        join_all(gated.map(|run| deployment.shop.settle(run.activity, usize::MAX))).await;
        deployment.shop.rest().await;

        let sales: Vec<_> = self.finished.iter().map(FinishedTrial::sale).collect();
        rest::read(&deployment.database_url, &sales).await?;
        for (index, run) in self.finished.drain(..).enumerate().skip(warm_ups) {
            if run.trial.kind().has_gate() {
                rest::read_gate(&deployment.redis_url, &run.sale()).await?;
            }
            let file = self.out.join(format!("{name}-{index:02}.jsonl"));
            run.journal.write(&file, &run.trial)?;
        }

        self.longest_block = self.longest_block.max(self.block_started.elapsed());
        self.block_started = Instant::now();
        crate::service::logging::print_notice(format_args!(
            "{:.0} s: finished block {name}",
            self.started.elapsed().as_secs_f64()
        ));
        Ok(())
    }

    /// Returns whether another block as long as the longest so far would end within `time_max`.
    fn has_time(&self, time_max: Duration) -> bool {
        self.started.elapsed() + self.longest_block <= time_max
    }
}

/// Returns the capacity that a ramp found, or the throughput of any other trial.
fn measured_rate(history: &Seen) -> Option<f64> {
    if history.is_void() {
        None
    } else if history.trial.arrivals == Arrivals::Stairs {
        figure::capacity(history)
    } else {
        figure::throughput(history)
    }
}

/// Sells a small stock, waits for the unpaid orders to expire, and sells the returned units.
async fn run_expiry_trial(shop: &Shop, base: Trial) -> Result<FinishedTrial, LabError> {
    let trial = Trial {
        stock: EXPIRY_STOCK,
        crowd: 2,
        rate: None,
        pay_window_s: Some(PAY_WINDOW_S),
        ..base
    };
    let activity = shop.open(&trial).await?;
    let journal = Journal::default();
    let sale = Sale {
        activity,
        journal: &journal,
    };
    let buyers = Buyers::new(shop, &sale, &trial);
    buyers.sell_out(&[]).await;

    let paid = journal
        .events()
        .iter()
        .filter_map(|Event(_, _, what)| what.try_as_change_ref())
        .filter(|change| change.is_payment() && change.is_done)
        .count();
    shop.settle(activity, paid).await;
    buyers.buy_rest().await;

    Ok(FinishedTrial {
        trial,
        activity,
        journal,
    })
}
