//! Runs one scenario with an adapter, and records whether the rival could buy during the fault.

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use std::{io, mem};

use flashlock_lab::LabError;
use flashlock_lab::proxy::{self, Proxy, Side};
use flashlock_platform::print_notice;
use flashlock_service::store::STATEMENT_MAX;
use flashlock_trial::buyers::Buyers;
use flashlock_trial::definition::{Configuration, Load, Subject, Trial, Workload};
use flashlock_trial::fault::{FaultTestbed, Injection, WRITE, Way};
use flashlock_trial::journal::{Answer, Cell, EventKind, Phase};
use flashlock_trial::lifecycle::{self, Effect, Ending, Experiment, Observation};
use flashlock_trial::record::Record;
use flashlock_trial::services::{Sale, Services};
use flashlock_trial::testbed::Testbed;
use futures::future::maybe_done;
use futures::{join, try_join};
use tokio::time::{Instant, timeout_at};

use super::catalogue::{Course, Scenario};

/// One unit each for the early buyer, the victim and the rival, and one that is sold afterwards.
const STOCK: u32 = 4;
/// The longest time for which the victim is held. It is below the service's statement timeout.
const HOLD_MAX: Duration = Duration::from_millis(5300);
/// The time within which the rival would have bought if nothing excluded it.
const EXCLUSION_WINDOW: Duration = Duration::from_secs(1);
const SCENARIO_TIMEOUT: Duration = Duration::from_secs(30);
const ATTEMPTS_MAX: u32 = 3;

/// Runs scenarios one after another on one testbed.
pub(super) struct Runner<'a> {
    testbed: &'a mut FaultTestbed,
    /// The processes of a testbed that needs no repair. Adapters can be slow to start, so the
    /// services are restarted only if these differ from the running ones.
    intact: Vec<u32>,
}

/// The attempts at one scenario.
struct Attempts<'a, 'testbed> {
    runner: &'a mut Runner<'testbed>,
    scenario: &'a Scenario,
    /// Whether the lock did not take its usual course in the previous attempt. A busy machine can
    /// cause that, so it is confirmed only if it happens twice in a row.
    was_unusual: bool,
}

impl<'a> Runner<'a> {
    pub(super) fn new(testbed: &'a mut FaultTestbed) -> Self {
        Self {
            intact: process_ids(testbed),
            testbed,
        }
    }

    /// Runs `scenario` until it is conclusive, and writes its journals to `out`.
    pub(super) async fn run(&mut self, scenario: &Scenario, out: &Path) -> io::Result<()> {
        let fault = scenario.fault.name;
        let guard = scenario.guard;
        let trial = Trial {
            subject: Subject::Strategy(Configuration {
                guard,
                lease_ms: Some(self.testbed.current.lease.as_millis() as u64),
                ..Configuration::plain(scenario.strategy)
            }),
            workload: Workload::Fault(format!("{fault} at its {}", scenario.point())),
            load: Load {
                stock: STOCK,
                crowd: 1,
                ..Load::default()
            },
            ..Trial::default()
        };
        let prediction = Cell {
            name: scenario.name().into(),
            breaks: Vec::new(),
            recovery_ms_max: SCENARIO_TIMEOUT.as_millis() as u64,
            why: "".into(),
        };
        let lifecycle = lifecycle::Scenario {
            trial,
            prediction: Some(prediction),
            attempts_max: ATTEMPTS_MAX,
            timeout: SCENARIO_TIMEOUT,
            file: out.join(format!("fault-{fault}-{guard}.jsonl")),
        };

        let mut attempts = Attempts {
            runner: self,
            scenario,
            was_unusual: false,
        };
        if let Ending::Failed(error) = lifecycle.run(&mut attempts).await? {
            print_notice(format_args!("{fault}, guard {guard}: {error}"));
        }
        Ok(())
    }
}

impl Experiment for Attempts<'_, '_> {
    async fn prepare(&mut self) -> Result<Testbed, LabError> {
        let Runner { testbed, intact } = &mut *self.runner;
        testbed.proxies().for_each(Proxy::open);
        // Unless this attempt ends well, the next one repairs the testbed.
        if mem::take(intact) != process_ids(testbed) {
            testbed.revive().await?;
        }
        Ok(testbed.all.clone())
    }

    async fn run(&mut self, record: &Record) -> Result<Option<Observation>, LabError> {
        let was_unusual = mem::take(&mut self.was_unusual);
        let processes = process_ids(self.runner.testbed);
        let mut observation = sell(self.runner.testbed, self.scenario, record).await?;

        let has_changed = observation.before != observation.after;
        if let Some(effect) = observation.effect.as_ref().filter(|_| has_changed) {
            self.runner.intact = processes;
            self.was_unusual = match self.scenario.course {
                Course::Expires | Course::IsErased => effect.sold == 0,
                Course::IsRenewed => effect.sold > 0,
                Course::IsUncertain | Course::Survives => false,
            };
        }
        if self.was_unusual && !was_unusual {
            observation.effect = None;
        }
        Ok(Some(observation))
    }
}

fn process_ids(testbed: &FaultTestbed) -> Vec<u32> {
    let nodes = testbed.clocked().iter().chain([&*testbed.victim]);
    let running = nodes.filter(|node| node.is_running());
    running.map(|node| node.process.id()).collect()
}

/// Runs the sale until it is sold out.
async fn sell(
    testbed: &mut FaultTestbed,
    scenario: &Scenario,
    record: &Record,
) -> Result<Observation, LabError> {
    let processes = [Arc::clone(&testbed.victim), Arc::clone(&testbed.rival)];
    let both = testbed.all.services.through(&processes);
    let victim = both.through(&processes[..1]);
    let rival = both.through(&processes[1..]);

    // A purchase in another activity lets the victim's library connect and load its scripts.
    let warm_up = Record::new(record.trial.clone());
    testbed.all.open(&warm_up).await?;
    victim.buy(&warm_up.sale(), 0, "early").await;

    let sale = record.sale();
    testbed.focus_on(sale.activity).await?;
    rival.buy(&sale, 0, "early").await;
    (scenario.fault.prepare)(testbed).await?;

    // The fault is polled first, so the proxies are armed before the victim sends anything.
    let purchase = async { Ok(both.buy(&sale, 0, "victim").await) };
    let (observation, _) = try_join!(interrupt(testbed, scenario, &rival, &sale), purchase)?;

    sale.journal.add("buyers", EventKind::Phase(Phase::Selling));
    Buyers::new(&rival, &sale, &record.trial).buy_rest().await;
    if rival.buy(&sale, 0, "late").await.0 != Answer::SoldOut {
        return Err(LabError::other("the sale did not resume after the fault"));
    }
    sale.journal.add("buyers", EventKind::Phase(Phase::Over));
    Ok(observation)
}

/// Holds the victim, injects the fault and ends it. The rival tries to buy in between.
async fn interrupt(
    testbed: &mut FaultTestbed,
    scenario: &Scenario,
    rival: &Services,
    sale: &Sale<'_>,
) -> Result<Observation, LabError> {
    if scenario.course == Course::IsUncertain {
        testbed.current.way = Way::Locks(testbed.lock_taps.len());
        proxy::hold_command(&testbed.lock_taps, 0, Side::Reply).await;
    } else {
        testbed.current.way = Way::Database;
        testbed.tap.keep(WRITE.point).await;
    }
    let held_since = Instant::now();
    testbed.current.held_since = held_since;
    let fault = scenario.fault;
    let before = testbed
        .inject(fault, Injection::Enabled, sale.journal)
        .await?;

    let deadline = match scenario.course {
        Course::Expires | Course::IsErased | Course::IsUncertain => held_since + HOLD_MAX,
        Course::IsRenewed => held_since + HOLD_MAX.min(testbed.current.lease.mul_f64(1.75)),
        Course::Survives => Instant::now() + EXCLUSION_WINDOW,
    };
    let mut purchase = pin!(maybe_done(rival.buy(sale, 0, "rival")));
    let has_rival_bought = timeout_at(deadline, &mut purchase).await.is_ok();

    let recovery = async {
        let mut observation = testbed.heal(fault, &before, sale.journal).await?;
        // After its statement timeout, the victim has abandoned the held write.
        let is_in_time = testbed.is_cut() || held_since.elapsed() < STATEMENT_MAX;
        observation.note = testbed.tap.release().await;
        observation.effect = is_in_time.then(|| Effect {
            sold: has_rival_bought.into(),
            ..Effect::default()
        });
        Ok(observation)
    };
    join!(recovery, purchase).0
}
