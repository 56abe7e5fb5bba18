//! Buyers arrive at a constant rate, with the service's default settings, and a fault interrupts them.
//!
//! A proxy holds the victim only for the moment of the injection. The fault thereby always meets a
//! lock that is held, as it would in a busy sale.

use std::ops::ControlFlow;
use std::slice;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use flashlock_lab::LabError;
use futures::join;
use tokio::time::{Instant, sleep, timeout};

use super::held_request::record_counters;
use crate::buyers::Buyers;
use crate::definition::{Arrivals, Configuration, Failure, Load, Subject, Trial};
use crate::driver::{Backoff, Buyer, Driver, GiveUp, Retry, Schedule};
use crate::fault::place::ROW;
use crate::fault::{Cell, FaultTestbed, Injection};
use crate::journal::Change;
use crate::lifecycle::{Effect, Observation};
use crate::metrics::outage::LEAD_IN;
use crate::record::Record;
use crate::services::{Purchase, Services};

/// Every strategy sustains this rate, so a gap between orders is an outage and not a queue.
const BUYERS_PER_S: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// A buyer gives up after this time, which exceeds every acceptable outage.
pub(crate) const PATIENCE: Duration = Duration::from_secs(45);

/// The wall clock may gain or lose this much during a sale, as it does while NTP corrects it.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(1);

/// The victim's place among the processes that receive requests.
const VICTIM: usize = 1;

struct SteadySale<'a> {
    testbed: &'a FaultTestbed,
    cell: &'a Cell,
    record: &'a Record,
    both: Services,
    rival: Services,
}

/// Buyers keep arriving for a second after the window, because the victim may be late.
fn buyers(trial: &Trial) -> u32 {
    let duration = LEAD_IN + Failure::of(trial).window();
    BUYERS_PER_S * (duration.as_secs() as u32 + 1)
}

/// Adapts the trial of a scenario. Every buyer gets a unit, and the stock of `base` is left to sell out.
pub(crate) fn trial(base: Trial) -> Trial {
    Trial {
        subject: Subject::of_service(
            Configuration {
                lease_ms: None,
                ..base.configuration()
            },
            base.variant(),
        ),
        load: Load {
            stock: base.load.stock + buyers(&base),
            rate: Some(BUYERS_PER_S.into()),
            arrivals: Arrivals::Constant,
            ..base.load
        },
        ..base
    }
}

pub(super) async fn run(
    testbed: &FaultTestbed,
    cell: &Cell,
    injection: Injection,
    record: &Record,
) -> Result<Observation, LabError> {
    let processes = [Arc::clone(&testbed.rival), Arc::clone(&testbed.victim)];
    let steady = SteadySale {
        testbed,
        cell,
        record,
        both: testbed.all.services.through(&processes),
        rival: testbed
            .all
            .services
            .through(slice::from_ref(&testbed.rival)),
    };

    // These orders open the connections of both processes.
    let sale = record.sale();
    steady.rival.buy(&sale, 0, "early").await;
    let (_, order) = steady.both.buy(&sale, VICTIM, "victim").await;
    let order = order.ok_or(LabError::other("nothing was sold before the fault"))?;

    let buyers = buyers(&record.trial) as usize;
    let driver = Driver::new(Schedule::open(&record.trial, buyers, None));
    let load = driver.run(|| true, |buyer| steady.buy(buyer));
    let fault = async {
        sleep(LEAD_IN).await;
        // The fault is polled first, so the proxy is armed before the cancellation is sent.
        join!(steady.inject(injection), steady.lock_row(&order)).0
    };
    let started = Instant::now();
    let wall_start = SystemTime::now();
    let before = join!(fault, load).0?;
    check_wall_clock(wall_start + started.elapsed(), SystemTime::now())?;

    let mut observation = testbed.heal(cell.fault, &before, &record.journal).await?;
    observation.note = cell.of.why.to_string();
    observation.effect = Some(Effect::default());

    Buyers::new(&steady.rival, &sale, &record.trial)
        .sell_out(&[])
        .await;
    record_counters(&processes, &record.journal).await;
    Ok(observation)
}

/// Fails if the wall clock has jumped, as when a virtual machine resumes. Leases in Redis and in the
/// database follow that clock, so the outage would not be the one that their settings cause.
fn check_wall_clock(expected: SystemTime, actual: SystemTime) -> Result<(), LabError> {
    let error = actual
        .duration_since(expected)
        .unwrap_or_else(|backwards| backwards.duration());
    if error > CLOCK_ERROR_MAX {
        return Err(LabError::other(format!(
            "this machine's clock jumped by {error:.0?} during the sale"
        )));
    }
    Ok(())
}

impl SteadySale<'_> {
    /// Injects the fault when the victim is at the injection point, and returns what the witness saw
    /// before. Fails if the victim does not get there while buyers are still arriving.
    async fn inject(&self, injection: Injection) -> Result<String, LabError> {
        let Self {
            testbed,
            cell,
            record,
            ..
        } = self;
        let window = Failure::of(&record.trial).window();
        if timeout(window, testbed.tap.keep(cell.of.at.point))
            .await
            .is_err()
        {
            testbed.tap.open();
            return Err(LabError::other(
                "the victim did not reach the injection point",
            ));
        }
        let before = testbed.inject(cell.fault, injection, &record.journal).await;
        // The victim froze before it could send the held request, which may be its COMMIT.
        if !testbed.victim.process.is_paused() {
            testbed.tap.release().await;
        }
        before
    }

    /// Returns whether the fault interrupts a cancellation. The victim then receives no purchases,
    /// because the proxy could not tell them from it.
    fn cancels(&self) -> bool {
        self.cell.of.at.name == ROW.name
    }

    async fn lock_row(&self, order: &str) {
        if self.cancels() {
            let sale = self.record.sale();
            self.both
                .change(&sale, VICTIM, Change::CANCEL, "victim", order)
                .await;
        }
    }

    /// Sends a purchase until it is decided.
    async fn buy(&self, Buyer { number, due, .. }: Buyer) -> ControlFlow<()> {
        let purchase = Purchase {
            user: &format!("steady{number}"),
            key: 0,
            due,
            sku: number % usize::from(self.record.trial.load.skus.max(1)),
        };
        let retry = Retry {
            backoff: Backoff::Fixed(RETRY_DELAY),
            give_up: GiveUp::AfterResponse(Instant::now() + PATIENCE),
        };
        let sale = self.record.sale();
        let send = |retries| self.available().attempt(&sale, number + retries, &purchase);
        retry.run(send).await;
        ControlFlow::Continue(())
    }

    /// Returns the processes that receive purchases. Like a load balancer, it avoids one that has failed.
    fn available(&self) -> &Services {
        let victim = &self.testbed.victim;
        let is_healthy = victim.is_running() && !victim.process.is_paused();
        if is_healthy && !self.cancels() {
            &self.both
        } else {
            &self.rival
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_of_the_clock_in_either_direction_voids_the_sale_and_drift_does_not() {
        let expected = SystemTime::now();
        let jump = Duration::from_secs(26);
        assert!(check_wall_clock(expected, expected + jump).is_err());
        assert!(check_wall_clock(expected, expected - jump).is_err());
        assert!(check_wall_clock(expected, expected + Duration::from_millis(70)).is_ok());
    }
}
