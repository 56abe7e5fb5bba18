//! Runs one cell: holds the victim, injects the fault, lets rivals buy, ends the fault, releases
//! the victim, and sells the remaining stock.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::join;
use tokio::time::{Instant, sleep, timeout};

use super::{CLOSE, Cell, Expect, OTHER_SKU, PAY};
use crate::domain::activity::Guard;
use crate::domain::strategy::{Family, Server};
use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::final_state;
use crate::harness::bench::journal::{self, Change, Event, EventKind, Journal, now};
use crate::harness::bench::plan::{Trial, Variant, guard_name};
use crate::harness::bench::services::{Sale, Services};
use crate::harness::bench::testbed::{FaultTestbed, ScenarioState};
use crate::harness::lab::LabError;
use crate::harness::lab::proxy::{NOTHING, Proxy};
use crate::service::store::STATEMENT_MAX;

/// The shortest session timeout that ZooKeeper grants.
const ZOOKEEPER_LEASE_MIN_MS: u64 = 4000;
/// The shortest lease that etcd grants.
const ETCD_LEASE_MIN_MS: u64 = 2000;
/// The time after the end of a lease by which every server has expired it.
const EXPIRY_MARGIN_MS: u64 = 500;
/// The longest time that a victim is held to outlast leases. It exceeds a ZooKeeper session but
/// stays below the service's statement timeout of 6 s.
const HOLD_MAX: Duration = Duration::from_secs(5);
/// The number of rival purchases during a fault.
const RIVALS: i64 = 3;
/// How long to wait for rivals to make progress. It exceeds a dead holder's session, so rivals that
/// are still blocked afterwards are blocked by something else.
const RIVALS_TIMEOUT: Duration = Duration::from_secs(8);
/// The time within which rivals would have bought if nothing excluded them.
const EXCLUSION_WINDOW: Duration = Duration::from_millis(700);
/// The timeout of a whole cell.
pub(super) const CELL_TIMEOUT: Duration = Duration::from_secs(60);

/// Selects `units sold to rivals|transactions blocked on the stock row or an advisory lock`.
const RIVAL_PROGRESS: &str = "SELECT CONCAT(COUNT(*), '|', (SELECT COUNT(*) FROM pg_stat_activity
    WHERE pg_blocking_pids(pid) <> '{}' AND query SIMILAR TO '%(activity_sku|_bucket|advisory)%'))
    FROM orders o JOIN activity a ON a.id = o.activity_id
    WHERE a.id = $1 AND user_id LIKE 'rival%' AND (a.deduct = 'on-order' OR o.state = 'PAID')";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Injection {
    Enabled,
    /// Skips the fault, to show that a fault without effect is never reported as confirmed.
    DryRun,
}

/// The progress of the rivals during a fault.
#[derive(Clone, Copy)]
struct RivalProgress {
    sold: i64,
    /// The number of transactions that are blocked in the database.
    waiting: i64,
}

/// The evidence that is collected during a fault.
struct Observation {
    witness_before: String,
    witness_after: String,
    rivals: RivalProgress,
    /// The server's response to the victim's held request.
    response: String,
    /// Whether the victim was released before its statement timeout. After that, the service
    /// abandons the transaction and its writes are rolled back.
    is_in_time: bool,
}

/// Writes a journal to `file` which records that `cell` could not be run.
pub fn give_up(cell: &Cell, why: &LabError, file: &Path) -> std::io::Result<()> {
    let (trial, journal) = begin(cell);
    record_failure(cell, &journal, &why.to_string());
    journal.write(file, &trial)
}

/// Returns the effective lease. A server's minimum applies only with renewal: otherwise the client
/// releases the lock when the requested lease ends.
fn lease_ms(cell: &Cell) -> u64 {
    match cell.spec().and_then(|spec| spec.server) {
        Some(Server::Zookeeper) if cell.fault.is_renewed => ZOOKEEPER_LEASE_MIN_MS,
        Some(Server::Etcd) if cell.fault.is_renewed => ETCD_LEASE_MIN_MS,
        _ => cell.fault.lease_ms,
    }
}

/// Returns the cell's trial and a journal that starts with the cell's expectations.
pub(super) fn begin(cell: &Cell) -> (Trial, Journal) {
    let is_lock = cell.spec().is_some_and(|spec| spec.family == Family::Lock);
    let trial = Trial {
        strategy: cell.strategy.to_string(),
        guard: cell.guard.to_string(),
        lease_ms: Some(cell.fault.lease_ms),
        is_unrenewed: !cell.fault.is_renewed,
        variant: cell.variant(),
        skus: if cell.variant() == Some(Variant::SkuLocks) {
            2
        } else {
            1
        },
        // One unit is sold before the fault.
        stock: if cell.of.at.name == PAY.name {
            1 + RIVALS as u32
        } else {
            20
        },
        // A lock without a guard relies on its lease alone. On a busy machine, concurrent clients
        // could make it oversell without any injected fault.
        crowd: if is_lock && cell.guard == guard_name(Guard::None) {
            1
        } else {
            16
        },
        batch_max: 1,
        fault: Some(format!("{} at its {}", cell.fault.name, cell.of.at.name)),
        ..Trial::default()
    };

    let journal = Journal::default();
    // Overselling (S1) also makes the orders disagree with the stock (S2).
    let oversold: &[_] = if cell.of.expect == Expect::Oversells {
        &["S1", "S2"]
    } else {
        &[]
    };
    let duration = Duration::from_millis(lease_ms(cell)) * cell.fault.leases.max(1);
    journal.add(
        "stage",
        EventKind::Cell(journal::Cell {
            name: cell.name().into(),
            breaks: oversold
                .iter()
                .chain(cell.fault.breaks)
                .map(|id| (*id).into())
                .collect(),
            recovery_ms_max: (duration.min(HOLD_MAX) + cell.fault.recovery).as_millis() as u64,
            why: cell.of.why.into(),
        }),
    );
    (trial, journal)
}

pub(super) fn record_failure(cell: &Cell, journal: &Journal, why: &str) {
    crate::service::logging::print_notice(format_args!("{}: {why}", cell.name()));
    journal.add(
        "stage",
        EventKind::Fault(format!("could not run: {why}").into()),
    );
}

/// Orders a unit, and pays for it if only that deducts it. Returns the order's id.
async fn take_unit(
    cell: &Cell,
    shop: &Services,
    sale: &Sale<'_>,
    user: &str,
    sku: usize,
) -> Option<String> {
    let order = shop.buy_sku(sale, 0, user, 0, now(), sku).await.1?;
    if cell.variant() == Some(Variant::DeductOnPayment) {
        shop.change(sale, 0, Change::PAYMENT, user, &order).await;
    }
    Some(order)
}

impl FaultTestbed {
    /// Runs `cell`, writes its journal to `file`, and returns whether the fault was confirmed. If
    /// `is_spared` is set, the fault is not injected.
    ///
    /// A cell that fails or times out is recorded with an unknown outcome instead of returning an
    /// error.
    pub async fn play_to_file(
        &mut self,
        cell: &Cell,
        is_spared: bool,
        file: &Path,
    ) -> Result<bool, LabError> {
        let (trial, journal) = begin(cell);
        let injection = if is_spared {
            Injection::DryRun
        } else {
            Injection::Enabled
        };
        match timeout(
            CELL_TIMEOUT,
            self.run_cell(cell, &trial, &journal, injection),
        )
        .await
        {
            Ok(Ok(())) => {}
            Ok(Err(error)) => record_failure(cell, &journal, &error.to_string()),
            Err(elapsed) => record_failure(cell, &journal, &elapsed.to_string()),
        }

        self.taps().for_each(Proxy::open);
        journal.write(file, &trial)?;
        if let Err(why) = self.revive().await {
            crate::service::logging::print_notice(format_args!("{}: {why}", cell.name()));
        }

        Ok(journal
            .events()
            .iter()
            .any(|Event(_, _, kind)| matches!(kind, EventKind::Landed { .. })))
    }

    async fn run_cell(
        &mut self,
        cell: &Cell,
        trial: &Trial,
        journal: &Journal,
        injection: Injection,
    ) -> Result<(), LabError> {
        let both = Services::of(vec![Arc::clone(&self.victim), Arc::clone(&self.rival)])?;
        let rivals = Services::of(vec![Arc::clone(&self.rival)])?;
        let sale = Sale {
            activity: rivals.open(trial).await?,
            journal,
        };
        self.current = ScenarioState {
            activity: sale.activity.to_string(),
            way: cell.of.at.on,
            lease: Duration::from_millis(lease_ms(cell)),
            held_since: Instant::now(),
        };

        // This order tests durability: it is confirmed before the fault and must survive it.
        let early_order = take_unit(cell, &rivals, &sale, "early", 0).await;
        let mut unpaid_order = None;
        if trial.deducts_on_payment() {
            (_, unpaid_order) = rivals.buy(&sale, 0, "victim", 0, now()).await;
        }
        (cell.fault.prepare)(self).await?;

        let victim = async {
            match (early_order, unpaid_order) {
                (_, Some(order)) => {
                    both.change(&sale, 0, Change::PAYMENT, "victim", &order)
                        .await
                }
                (Some(order), None) if cell.of.at.name == CLOSE.name => {
                    both.change(&sale, 0, Change::CANCEL, "early", &order).await
                }
                _ => drop(both.buy(&sale, 0, "victim", 0, now()).await),
            }
        };
        // The fault is polled first, so the proxies are armed before the victim sends anything.
        join!(self.run_fault(cell, &rivals, &sale, injection), victim).0?;

        let buyers = Buyers::new(&rivals, &sale, trial);
        buyers.sell_out(&[]).await;
        if !cell.fault.keeps_units.is_zero() && injection == Injection::Enabled {
            sleep(cell.fault.keeps_units).await;
            buyers.buy_rest().await;
        }

        for service in [&self.victim, &self.rival] {
            if service.process.ended().is_none() {
                journal.add("stage", EventKind::Work(service.work().await));
            }
        }
        both.stop().await;
        self.collect_events(&sale, trial).await?;
        final_state::read(&self.database.url(), &[sale]).await
    }

    /// Waits for the victim to reach the injection point, then injects the fault and ends it.
    async fn run_fault(
        &mut self,
        cell: &Cell,
        rivals: &Services,
        sale: &Sale<'_>,
        injection: Injection,
    ) -> Result<(), LabError> {
        join_all(self.tapped().map(|tap| tap.keep(cell.of.at.point))).await;
        self.current.held_since = Instant::now();

        let witness_before = (cell.fault.witness)(self).await?;
        sale.journal.add("stage", EventKind::Struck);
        if injection == Injection::Enabled {
            (cell.fault.strike)(self).await?;
        }

        let purchases = async {
            let sku = usize::from(cell.of.at.name == OTHER_SKU.name);
            for n in 0..RIVALS {
                take_unit(cell, rivals, sale, &format!("rival{n}"), sku).await;
            }
        };
        let recovery = self.end_fault(cell, sale.journal, witness_before, injection);
        join!(recovery, purchases).0
    }

    /// Ends the fault once it has had its effect, releases the victim and records the evidence.
    async fn end_fault(
        &self,
        cell: &Cell,
        journal: &Journal,
        witness_before: String,
        injection: Injection,
    ) -> Result<(), LabError> {
        let rivals = match injection {
            Injection::Enabled => self.wait_for_effect(cell).await?,
            Injection::DryRun => self.rival_progress().await?,
        };
        let witness_after = (cell.fault.witness)(self).await?;
        (cell.fault.heal)(self).await?;
        journal.add("stage", EventKind::Healed);

        let is_in_time = self.current.held_since.elapsed() < STATEMENT_MAX;
        let responses = join_all(self.tapped().map(Proxy::release)).await;
        let response = responses.first().map_or(NOTHING, String::as_str);

        let observation = Observation {
            witness_before,
            witness_after,
            rivals,
            response: response.to_string(),
            is_in_time,
        };
        observation.record(cell, journal);
        Ok(())
    }

    /// Waits out the fault's leases, then waits until the rivals have had their chance to buy.
    async fn wait_for_effect(&self, cell: &Cell) -> Result<RivalProgress, LabError> {
        let injected_at = Instant::now();
        if cell.fault.leases > 0 {
            let duration =
                self.current.lease * cell.fault.leases + Duration::from_millis(EXPIRY_MARGIN_MS);
            let remaining = HOLD_MAX.saturating_sub(self.current.held_since.elapsed());
            sleep(duration.min(remaining)).await;
        }

        let polling_since = Instant::now();
        loop {
            let rivals = self.rival_progress().await?;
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
            sleep(Duration::from_millis(20)).await;
        }
    }

    async fn rival_progress(&self) -> Result<RivalProgress, LabError> {
        let row = self.ask(RIVAL_PROGRESS).await?;
        let mut counts = row.split('|').flat_map(str::parse);
        Ok(RivalProgress {
            sold: counts.next().unwrap_or_default(),
            waiting: counts.next().unwrap_or_default(),
        })
    }
}

impl Observation {
    fn has_expected_response(&self, cell: &Cell) -> bool {
        let expected = cell.of.answer;
        expected.is_empty() || expected.split(" or ").any(|tag| tag == self.response)
    }

    /// Returns whether the fault took effect and produced the race that `cell` tests.
    fn confirms(&self, cell: &Cell) -> bool {
        let has_contention = self.rivals.sold + self.rivals.waiting > 0;
        let is_exercised = match cell.of.expect {
            Expect::Oversells => has_contention && self.is_in_time,
            Expect::Holds => has_contention,
            Expect::Survives | Expect::KeepsOut => true,
        };
        // An unexpected disconnect means that something other than the fault hit the victim.
        let has_left_early = self.response == NOTHING && !self.has_expected_response(cell);

        self.witness_before != self.witness_after && is_exercised && !has_left_early
    }

    fn record(&self, cell: &Cell, journal: &Journal) {
        let has_expected_response = self.has_expected_response(cell);
        if self.confirms(cell) {
            let RivalProgress { sold, waiting } = self.rivals;
            // Blocked rivals count too, because their updates also race with the victim's.
            let oversold = if cell.of.expect == Expect::Oversells {
                sold + waiting
            } else {
                0
            };
            let is_answer_right =
                has_expected_response && (cell.of.expect != Expect::KeepsOut || sold == 0);
            journal.add(
                "stage",
                EventKind::Landed {
                    sold,
                    waiting,
                    oversold,
                    is_answer_right,
                },
            );
        }

        let mismatch = if has_expected_response {
            String::new()
        } else {
            format!(", not {}", cell.of.answer)
        };
        let outcome = format!("{}{mismatch}: {}", self.response, cell.of.why);
        journal.add("stage", EventKind::Fault(outcome.into()));

        let change = format!(
            "{} → {}",
            self.witness_before.trim(),
            self.witness_after.trim()
        );
        journal.add("witness", EventKind::Fault(change.into()));
    }
}
