//! Holds one request of the victim, injects the fault, lets rivals buy, ends the fault, and releases
//! the victim.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::proxy::{NOTHING, Proxy};
use flashlock_lab::{LabError, Node};
use flashlock_service::domain::strategy::Server;
use flashlock_service::store::STATEMENT_MAX;
use futures::future::join_all;
use futures::join;
use tokio::time::{Instant, sleep};

use crate::buyers::Buyers;
use crate::fault::place::{CLOSE, OTHER_SKU};
use crate::fault::{Cell, Expect, FaultTestbed, Injection};
use crate::journal::{Change, EventKind, Journal, now};
use crate::lifecycle::{Effect, HARNESS, Observation};
use crate::record::Record;
use crate::services::Services;

/// The shortest session timeout that ZooKeeper grants.
pub(crate) const ZOOKEEPER_LEASE_MIN_MS: u64 = 4000;
/// The shortest lease that etcd grants.
const ETCD_LEASE_MIN_MS: u64 = 2000;
/// The time after the end of a lease by which every server has expired it.
const EXPIRY_MARGIN_MS: u64 = 500;
/// The longest time that a victim is held to outlast leases. It exceeds a ZooKeeper session but
/// stays below the service's statement timeout of 6 s.
pub(crate) const HOLD_MAX: Duration = Duration::from_secs(5);
/// The number of rival purchases during a fault.
pub(crate) const RIVALS: i64 = 3;
/// How long to wait for rivals to make progress. It exceeds a dead holder's session, so rivals that
/// are still blocked afterwards are blocked by something else.
const RIVALS_TIMEOUT: Duration = Duration::from_secs(8);
/// The time within which rivals would have bought if nothing excluded them.
const EXCLUSION_WINDOW: Duration = Duration::from_millis(700);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const SOLD_TO_RIVALS: &str = "SELECT CONCAT(COUNT(*), '')
    FROM orders o JOIN activity a ON a.id = o.activity_id
    WHERE a.id = $1 AND user_id LIKE 'rival%' AND (a.deduct = 'on-order' OR o.state = 'PAID')";

/// The progress of the rivals during a fault.
#[derive(Clone, Copy)]
struct RivalProgress {
    sold: i64,
    /// The number of transactions that are blocked in the database.
    waiting: i64,
}

/// What happened to the victim's held request.
struct Release {
    /// The server's response.
    response: String,
    is_expected: bool,
    /// Whether the victim was released before its statement timeout. After that, the service
    /// abandons the transaction and its writes are rolled back.
    is_in_time: bool,
}

/// Returns the effective lease. A server's minimum applies only with renewal: otherwise the client
/// releases the lock when the requested lease ends.
pub(crate) fn lease(cell: &Cell) -> Duration {
    Duration::from_millis(match cell.strategy.spec().server {
        Some(Server::Zookeeper) if cell.fault.is_renewed => ZOOKEEPER_LEASE_MIN_MS,
        Some(Server::Etcd) if cell.fault.is_renewed => ETCD_LEASE_MIN_MS,
        _ => cell.fault.lease_ms,
    })
}

pub(super) async fn run(
    testbed: &mut FaultTestbed,
    cell: &Cell,
    injection: Injection,
    record: &Record,
) -> Result<Observation, LabError> {
    let processes = [Arc::clone(&testbed.victim), Arc::clone(&testbed.rival)];
    let both = testbed.all.services.through(&processes);
    let rivals = both.through(slice::from_ref(&testbed.rival));
    let sale = record.sale();
    testbed.current.way = cell.of.at.on;
    testbed.current.lease = lease(cell);

    // This order tests durability: it is confirmed before the fault and must survive it.
    let early_order = take_unit(&rivals, record, "early", 0).await;
    let mut unpaid_order = None;
    if record.trial.deducts_on_payment() {
        (_, unpaid_order) = rivals.buy(&sale, 0, "victim").await;
    }
    (cell.fault.prepare)(testbed).await?;

    let victim = async {
        match (early_order, unpaid_order) {
            (_, Some(order)) => {
                both.change(&sale, 0, Change::PAYMENT, "victim", &order)
                    .await
            }
            (Some(order), None) if cell.of.at.name == CLOSE.name => {
                both.change(&sale, 0, Change::CANCEL, "early", &order).await
            }
            _ => drop(both.buy(&sale, 0, "victim").await),
        }
    };
    // The fault is polled first, so the proxies are armed before the victim sends anything.
    let observation = join!(interrupt(testbed, cell, injection, &rivals, record), victim).0?;

    let buyers = Buyers::new(&rivals, &sale, &record.trial);
    buyers.sell_out(&[]).await;
    if !cell.fault.keeps_units.is_zero() && injection == Injection::Enabled {
        sleep(cell.fault.keeps_units).await;
        buyers.buy_rest().await;
    }

    record_counters(&processes, sale.journal).await;
    Ok(observation)
}

/// Records the counters of the service processes that have survived.
pub(super) async fn record_counters(processes: &[Arc<Node>], journal: &Journal) {
    for process in processes {
        if process.is_running() {
            journal.add(HARNESS, EventKind::Work(process.work().await));
        }
    }
}

/// Orders a unit, and pays for it if only that deducts it. Returns the order's id.
async fn take_unit(services: &Services, record: &Record, user: &str, sku: usize) -> Option<String> {
    let sale = record.sale();
    let order = services.buy_sku(&sale, 0, user, 0, now(), sku).await.1?;
    if record.trial.deducts_on_payment() {
        services
            .change(&sale, 0, Change::PAYMENT, user, &order)
            .await;
    }
    Some(order)
}

/// Waits for the victim to reach the injection point, then injects the fault and ends it.
async fn interrupt(
    testbed: &mut FaultTestbed,
    cell: &Cell,
    injection: Injection,
    rivals: &Services,
    record: &Record,
) -> Result<Observation, LabError> {
    let point = cell.of.at.point;
    let holds: Vec<_> = testbed.holding_proxies().map(|it| it.keep(point)).collect();
    join_all(holds).await;
    testbed.current.held_since = Instant::now();
    let before = testbed
        .inject(cell.fault, injection, &record.journal)
        .await?;

    let purchases = async {
        let sku = usize::from(cell.of.at.name == OTHER_SKU.name);
        for n in 0..RIVALS {
            take_unit(rivals, record, &format!("rival{n}"), sku).await;
        }
    };
    let recovery = end_fault(testbed, cell, injection, &before, record);
    join!(recovery, purchases).0
}

/// Ends the fault once it has had its effect, and releases the victim.
async fn end_fault(
    testbed: &FaultTestbed,
    cell: &Cell,
    injection: Injection,
    before: &str,
    record: &Record,
) -> Result<Observation, LabError> {
    let rivals = match injection {
        Injection::Enabled => wait_for_effect(testbed, cell).await?,
        Injection::DryRun => rival_progress(testbed).await?,
    };
    let mut observation = testbed.heal(cell.fault, before, &record.journal).await?;

    let is_in_time = testbed.current.held_since.elapsed() < STATEMENT_MAX;
    let releases: Vec<_> = testbed.holding_proxies().map(Proxy::release).collect();
    let response = join_all(releases).await.into_iter().next();
    let response = response.unwrap_or_else(|| NOTHING.to_string());
    let expected = cell.of.answer_on(record.trial.conditions.database);
    let release = Release {
        is_expected: expected.is_empty() || expected.split(" or ").any(|tag| tag == response),
        response,
        is_in_time,
    };

    let mismatch = if release.is_expected {
        String::new()
    } else {
        format!(", not {expected}")
    };
    observation.note = format!("{}{mismatch}: {}", release.response, cell.of.why);
    observation.effect = effect(cell.of.expect, rivals, &release);
    Ok(observation)
}

/// Waits out the fault's leases, then waits until the rivals have had their chance to buy.
async fn wait_for_effect(testbed: &FaultTestbed, cell: &Cell) -> Result<RivalProgress, LabError> {
    let injected_at = Instant::now();
    if cell.fault.leases > 0 {
        let duration =
            testbed.current.lease * cell.fault.leases + Duration::from_millis(EXPIRY_MARGIN_MS);
        let remaining = HOLD_MAX.saturating_sub(testbed.current.held_since.elapsed());
        sleep(duration.min(remaining)).await;
    }

    let polling_since = Instant::now();
    loop {
        let rivals = rival_progress(testbed).await?;
        let is_done = match cell.of.expect {
            Expect::Oversells | Expect::Holds => {
                rivals.sold == RIVALS
                    || rivals.waiting > 0
                    || polling_since.elapsed() > RIVALS_TIMEOUT
            }
            Expect::Survives | Expect::KeepsOut => injected_at.elapsed() > EXCLUSION_WINDOW,
        };
        if is_done {
            return Ok(rivals);
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn rival_progress(testbed: &FaultTestbed) -> Result<RivalProgress, LabError> {
    // Rivals buy one after another, so nothing is sold while one of them is blocked.
    let waiting = testbed.blocked_transactions().await?;
    let sold = testbed.ask(SOLD_TO_RIVALS).await?;
    Ok(RivalProgress {
        sold: sold.parse().map_err(LabError::other)?,
        waiting,
    })
}

/// Returns `None` unless the fault produced the race that the scenario tests.
fn effect(expect: Expect, rivals: RivalProgress, release: &Release) -> Option<Effect> {
    let RivalProgress { sold, waiting } = rivals;
    let has_contention = sold + waiting > 0;
    let is_exercised = match expect {
        Expect::Oversells => has_contention && release.is_in_time,
        Expect::Holds => has_contention,
        Expect::Survives | Expect::KeepsOut => true,
    };
    // An unexpected disconnect means that something other than the fault hit the victim.
    let has_left_early = release.response == NOTHING && !release.is_expected;

    (is_exercised && !has_left_early).then_some(Effect {
        sold,
        waiting,
        // Blocked rivals count too, because their updates also race with the victim's.
        oversold: if expect == Expect::Oversells {
            sold + waiting
        } else {
            0
        },
        is_unexpected: !release.is_expected || (expect == Expect::KeepsOut && sold > 0),
    })
}
