//! Runs one scenario with an adapter, and records whether the rival could buy during the fault.

use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::maybe_done;
use futures::{join, try_join};
use tokio::time::{Instant, timeout, timeout_at};

use super::catalogue::{Course, Scenario};
use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::fault::{WRITE, Way};
use crate::harness::bench::final_state;
use crate::harness::bench::journal::{Answer, Cell, EventKind, Journal, Phase, now};
use crate::harness::bench::plan::Trial;
use crate::harness::bench::services::{Sale, Services};
use crate::harness::bench::testbed::FaultTestbed;
use crate::harness::lab::proxy::{self, Proxy, Side};
use crate::harness::lab::{LabError, Node};
use crate::service::logging::print_notice;
use crate::service::store::STATEMENT_MAX;

/// One unit each for the early buyer, the victim and the rival, and one that is sold afterwards.
const STOCK: u32 = 4;
/// The longest time for which the victim is held. It is below the service's statement timeout.
const HOLD_MAX: Duration = Duration::from_millis(5300);
/// The time within which the rival would have bought if nothing excluded it.
const EXCLUSION_WINDOW: Duration = Duration::from_secs(1);
const SCENARIO_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Observed {
    Confirmed,
    /// The lock did not take its usual course. A busy machine can cause that, so it counts only if
    /// it happens twice in a row.
    Unusual,
    /// The scenario failed, or its fault was not confirmed.
    Nothing,
}

/// Runs `scenario` and writes its journal to `out`, replacing that of an earlier attempt.
pub(super) async fn run(
    testbed: &mut FaultTestbed,
    both: &Services,
    scenario: &Scenario,
    previous: Observed,
    out: &Path,
) -> io::Result<Observed> {
    let fault = scenario.fault.name;
    let trial = Trial {
        strategy: scenario.strategy.to_string(),
        guard: scenario.guard.to_string(),
        lease_ms: Some(testbed.current.lease.as_millis() as u64),
        stock: STOCK,
        crowd: 1,
        batch_max: 1,
        fault: Some(format!("{fault} at its {}", scenario.point())),
        ..Trial::default()
    };
    let journal = Journal::default();
    let cell = Cell {
        name: scenario.name().into(),
        breaks: Vec::new(),
        recovery_ms_max: SCENARIO_TIMEOUT.as_millis() as u64,
        why: "".into(),
    };
    journal.add("stage", EventKind::Cell(cell));

    let result = timeout(
        SCENARIO_TIMEOUT,
        sell(testbed, both, scenario, &trial, &journal),
    )
    .await;
    let result = result.unwrap_or_else(|_| Err(failure("the scenario timed out")));
    let observed = result
        .map(|has_rival_bought| confirm(scenario, has_rival_bought, previous, &journal))
        .unwrap_or_else(|error| {
            print_notice(format_args!("{fault}, guard {}: {error}", trial.guard));
            journal.add(
                "stage",
                EventKind::Fault(format!("could not run: {error}").into()),
            );
            Observed::Nothing
        });

    testbed.taps().for_each(Proxy::open);
    journal.write(
        &out.join(format!("fault-{fault}-{}.jsonl", trial.guard)),
        &trial,
    )?;
    Ok(observed)
}

/// Runs the sale until it is sold out. Returns whether the rival bought during the fault.
async fn sell(
    testbed: &mut FaultTestbed,
    both: &Services,
    scenario: &Scenario,
    trial: &Trial,
    journal: &Journal,
) -> Result<bool, LabError> {
    let victim = only(both, &testbed.victim);
    let rival = only(both, &testbed.rival);

    // A purchase in another activity lets the victim's library connect and load its scripts.
    let warm_up = Sale {
        activity: rival.open(trial).await?,
        journal: &Journal::default(),
    };
    victim.buy(&warm_up, 0, "early", 0, now()).await;

    let sale = Sale {
        activity: rival.open(trial).await?,
        journal,
    };
    testbed.current.activity = sale.activity.to_string();
    rival.buy(&sale, 0, "early", 0, now()).await;
    (scenario.fault.prepare)(testbed).await?;

    // The fault is polled first, so the proxies are armed before the victim sends anything.
    let purchase = async { Ok(both.buy(&sale, 0, "victim", 0, now()).await) };
    let (has_rival_bought, _) = try_join!(inject(testbed, scenario, &rival, &sale), purchase)?;

    journal.add("buyers", EventKind::Phase(Phase::Selling));
    Buyers::new(&rival, &sale, trial).buy_rest().await;
    if rival.buy(&sale, 0, "late", 0, now()).await.0 != Answer::SoldOut {
        return Err(failure("the sale did not resume after the fault"));
    }
    journal.add("buyers", EventKind::Phase(Phase::Over));
    testbed.collect_events(&sale, trial).await?;
    final_state::read(&testbed.database.url(), &[sale]).await?;
    Ok(has_rival_bought)
}

fn confirm(
    scenario: &Scenario,
    has_rival_bought: bool,
    previous: Observed,
    journal: &Journal,
) -> Observed {
    let is_usual = match scenario.course {
        Course::Expires | Course::IsErased => has_rival_bought,
        Course::IsRenewed => !has_rival_bought,
        Course::IsUncertain | Course::Survives => true,
    };
    if !is_usual && previous != Observed::Unusual {
        return Observed::Unusual;
    }

    let confirmation = EventKind::Landed {
        sold: has_rival_bought.into(),
        waiting: 0,
        oversold: 0,
        is_answer_right: true,
    };
    journal.add("stage", confirmation);
    Observed::Confirmed
}

/// Holds the victim, injects the fault and ends it. Returns whether the rival bought in between.
async fn inject(
    testbed: &mut FaultTestbed,
    scenario: &Scenario,
    rival: &Services,
    sale: &Sale<'_>,
) -> Result<bool, LabError> {
    if scenario.course == Course::IsUncertain {
        testbed.current.way = Way::Locks(testbed.lock_taps.len());
        proxy::hold_command(&testbed.lock_taps, 0, Side::Reply).await;
    } else {
        testbed.current.way = Way::Database;
        testbed.tap.keep(WRITE.point).await;
    }
    let held_since = Instant::now();
    testbed.current.held_since = held_since;

    let before = (scenario.fault.witness)(testbed).await?;
    sale.journal.add("stage", EventKind::Struck);
    (scenario.fault.strike)(testbed).await?;

    let deadline = match scenario.course {
        Course::Expires | Course::IsErased | Course::IsUncertain => held_since + HOLD_MAX,
        Course::IsRenewed => held_since + HOLD_MAX.min(testbed.current.lease.mul_f64(1.75)),
        Course::Survives => Instant::now() + EXCLUSION_WINDOW,
    };
    let mut purchase = pin!(maybe_done(rival.buy(sale, 0, "rival", 0, now())));
    let has_rival_bought = timeout_at(deadline, &mut purchase).await.is_ok();
    join!(
        end_fault(testbed, scenario, sale.journal, &before),
        purchase
    )
    .0?;
    Ok(has_rival_bought)
}

/// Ends the fault and releases the victim. Fails unless the witness differs from `before`.
async fn end_fault(
    testbed: &FaultTestbed,
    scenario: &Scenario,
    journal: &Journal,
    before: &str,
) -> Result<(), LabError> {
    let after = (scenario.fault.witness)(testbed).await?;
    (scenario.fault.heal)(testbed).await?;
    journal.add("stage", EventKind::Healed);

    if before == after {
        return Err(failure("the fault had no observable effect"));
    }
    if !testbed.is_cut() && testbed.current.held_since.elapsed() >= STATEMENT_MAX {
        return Err(failure("the held write timed out"));
    }
    journal.add(
        "stage",
        EventKind::Fault(testbed.tap.release().await.into()),
    );
    let change = format!("{} → {}", before.trim(), after.trim());
    journal.add("witness", EventKind::Fault(change.into()));
    Ok(())
}

/// Returns a client for one service. It shares the HTTP client of `shop`, which is slow to create.
fn only(shop: &Services, service: &Arc<Node>) -> Services {
    let mut shop = shop.for_trial(&Trial::default());
    shop.services = vec![Arc::clone(service)];
    shop
}

fn failure(reason: &str) -> LabError {
    io::Error::other(reason).into()
}
