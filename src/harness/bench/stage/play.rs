//! Plays a cell of the matrix of faults: a victim stops at a point of its purchase, the fault strikes, rivals buy, it is
//! put right, and the victim goes on.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::join;
use tokio::time::{Instant, sleep, timeout};

use super::{Now, Stage};
use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::fault::{CLOSE, Cell, Expect, LOCKS};
use crate::harness::bench::journal::{self, Event, Journal, What, now};
use crate::harness::bench::plan::Trial;
use crate::harness::bench::rest;
use crate::harness::bench::shop::{Sale, Shop};
use crate::harness::lab::LabError;
use crate::harness::lab::tap::{NOTHING, Tap};
use crate::service::store::STATEMENT_MAX;

/// The shortest leases that these servers grant.
const ZOOKEEPER_MS: u64 = 4000;
const ETCD_MS: u64 = 2000;
/// Later than its end by so much, a lease is over for everybody.
const TICK_MS: u64 = 500;
/// The service gives up a statement after 6 s. Longer than a session of ZooKeeper, too.
const WORK_MAX: Duration = Duration::from_secs(5);
const RIVALS: i64 = 3;
/// Longer than a dead holder's session. Rivals who got nothing by then are kept out by something else.
const RIVALS_MAX: Duration = Duration::from_secs(8);
/// Rivals who could buy would have bought by then.
const KEPT_OUT: Duration = Duration::from_millis(700);
/// Past this a cell hangs.
const CELL_MAX: Duration = Duration::from_secs(60);

/// Each with its age in nanoseconds.
const WRITES: &str =
    "SELECT CONCAT((EXTRACT(EPOCH FROM clock_timestamp() - at) * 1e9)::bigint, '|', seen) FROM stock_write
    WHERE activity_id = $1 ORDER BY n";
/// How many rivals have an order in this sale, and how many transactions wait for one that has its rows.
const RIVALS_NOW: &str = "SELECT CONCAT(COUNT(*), '|', (SELECT COUNT(*) FROM pg_stat_activity
    WHERE pg_blocking_pids(pid) <> '{}' AND query SIMILAR TO '%(activity_sku|advisory)%'))
    FROM orders WHERE activity_id = $1 AND user_id LIKE 'rival%'";

/// Writes down that a cell could not be played.
pub fn give_up(cell: &Cell, why: &LabError, file: &Path) -> std::io::Result<()> {
    let (trial, journal) = begin(cell);
    not_played(cell, &journal, &why.to_string());
    journal.write(file, &trial)
}

/// Without renewals, a client gives its lock back when its time is up, whatever the server would grant.
fn lease_ms(cell: &Cell) -> u64 {
    match cell.strategy {
        "zookeeper" if cell.fault.is_renewed => ZOOKEEPER_MS,
        "etcd" if cell.fault.is_renewed => ETCD_MS,
        _ => cell.fault.lease_ms,
    }
}

fn begin(cell: &Cell) -> (Trial, Journal) {
    let trial = Trial {
        strategy: cell.strategy.to_string(),
        guard: cell.guard.to_string(),
        lease_ms: Some(cell.fault.lease_ms),
        is_unrenewed: !cell.fault.is_renewed,
        stock: 20,
        // Only its lease protects a lock without a guard: on a busy machine, a crowd would oversell by itself.
        crowd: if cell.guard == "none" && LOCKS.contains(&cell.strategy) {
            1
        } else {
            16
        },
        batch_max: 1,
        fault: Some(format!("{} at its {}", cell.fault.name, cell.of.at.name)),
        ..Trial::default()
    };
    let journal = Journal::default();
    // Who oversells has more in its orders than in its stock.
    let oversold: &[_] = if cell.of.expect == Expect::Oversells {
        &["S1", "S2"]
    } else {
        &[]
    };
    let lasts = Duration::from_millis(lease_ms(cell)) * cell.fault.leases.max(1);
    journal.add(
        "stage",
        What::Cell(journal::Cell {
            name: cell.name().into(),
            breaks: oversold
                .iter()
                .chain(cell.fault.breaks)
                .map(|id| (*id).into())
                .collect(),
            recovery_ms_max: (lasts.min(WORK_MAX) + cell.fault.recovery).as_millis() as u64,
            why: cell.of.why.into(),
        }),
    );
    (trial, journal)
}

fn not_played(cell: &Cell, journal: &Journal, why: &str) {
    crate::service::logging::print_notice(format_args!("{}: {why}", cell.name()));
    journal.add("stage", What::Fault(format!("not played: {why}").into()));
}

impl Stage {
    /// A cell that hangs or fails is unknown, and the others go on. Answers whether its fault has landed.
    pub async fn play_to_file(
        &mut self,
        cell: &Cell,
        is_spared: bool,
        file: &Path,
    ) -> Result<bool, LabError> {
        let (trial, journal) = begin(cell);
        let played = timeout(CELL_MAX, self.play(cell, &trial, &journal, is_spared)).await;
        let why = match played {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(late) => Some(late.to_string()),
        };
        if let Some(why) = why {
            not_played(cell, &journal, &why);
        }
        self.taps().for_each(Tap::open);
        journal.write(file, &trial)?;
        if let Err(why) = self.revive().await {
            crate::service::logging::print_notice(format_args!("{}: {why}", cell.name()));
        }
        Ok(journal
            .events()
            .iter()
            .any(|Event(_, _, what)| matches!(what, What::Landed { .. })))
    }

    async fn play(
        &mut self,
        cell: &Cell,
        trial: &Trial,
        journal: &Journal,
        is_spared: bool,
    ) -> Result<(), LabError> {
        let all = Shop::of(vec![Arc::clone(&self.victim), Arc::clone(&self.rival)])?;
        let rivals = Shop::of(vec![Arc::clone(&self.rival)])?;
        let sale = Sale {
            activity: rivals.open(trial).await?,
            journal,
        };
        let way = cell.of.at.on;
        let (activity, lease) = (
            sale.activity.to_string(),
            Duration::from_millis(lease_ms(cell)),
        );
        self.now = Now {
            activity,
            way,
            lease,
            kept_since: Instant::now(),
        };
        // An order that is there before it strikes has to be there after it.
        let (_, early) = rivals.buy(&sale, 0, "early", 0, now()).await;
        (cell.fault.prepare)(self).await?;
        let victim = async {
            match early {
                Some(order) if cell.of.at.name == CLOSE.name => {
                    all.change(&sale, 0, "cancel", "early", &order).await
                }
                _ => drop(all.buy(&sale, 0, "victim", 0, now()).await),
            }
        };
        let struck = self.strike(cell, &rivals, &sale, is_spared);
        join!(struck, victim).0?;
        let buyers = Buyers::new(&rivals, &sale, trial);
        buyers.sell_out(&[]).await;
        if !cell.fault.keeps_units.is_zero() && !is_spared {
            sleep(cell.fault.keeps_units).await;
            buyers.buy_rest().await;
        }
        for service in [&self.victim, &self.rival]
            .into_iter()
            .filter(|node| node.process.ended().is_none())
        {
            journal.add("stage", What::Work(service.work().await));
        }
        all.rest().await;
        let locks = std::fs::read_to_string(&self.lock_journal).unwrap_or_default();
        for line in locks
            .lines()
            .filter(|line| line.contains(&self.now.activity))
        {
            journal.add_event(serde_json::from_str(line).map_err(std::io::Error::other)?);
        }
        for line in self.ask(WRITES).await?.lines() {
            let (age, seen) = line.split_once('|').unwrap_or_default();
            let write = serde_json::from_str(seen).map_err(std::io::Error::other)?;
            let at = now().saturating_sub(age.parse().unwrap_or_default());
            journal.add_event(Event(at, "database".into(), What::Write(write)));
        }
        rest::read(&self.database.url(), &[sale]).await
    }

    /// The fault, from when the victim stands at its point until it goes on.
    async fn strike(
        &mut self,
        cell: &Cell,
        rivals: &Shop,
        sale: &Sale<'_>,
        is_spared: bool,
    ) -> Result<(), LabError> {
        let (fault, of) = (cell.fault, cell.of);
        join_all(self.tapped().map(|tap| tap.keep(of.at.point))).await;
        self.now.kept_since = Instant::now();
        let stage = &*self;
        let before = (fault.witness)(stage).await?;
        sale.journal.add("stage", What::Struck);
        if !is_spared {
            (fault.strike)(stage).await?;
        }
        let rivals_buy = async {
            for n in 0..RIVALS {
                rivals.buy(sale, 0, &format!("rival{n}"), 0, now()).await;
            }
        };
        let heal = async {
            let struck = Instant::now();
            if fault.leases > 0 && !is_spared {
                let lasts = stage.now.lease * fault.leases + Duration::from_millis(TICK_MS);
                sleep(lasts.min(WORK_MAX.saturating_sub(stage.now.kept_since.elapsed()))).await;
            }
            let begun = Instant::now();
            let (sold, waiting) = loop {
                let (sold, waiting) = stage.rivals().await?;
                let has_shown = match of.expect {
                    Expect::Oversells | Expect::Holds => {
                        sold == RIVALS || waiting > 0 || begun.elapsed() > RIVALS_MAX
                    }
                    Expect::Survives | Expect::KeepsOut => struck.elapsed() > KEPT_OUT,
                };
                if has_shown || is_spared {
                    break (sold, waiting);
                }
                sleep(Duration::from_millis(20)).await;
            };
            let after = (fault.witness)(stage).await?;
            (fault.heal)(stage).await?;
            sale.journal.add("stage", What::Healed);
            // Later, its service has given up, and what the server still carries out is rolled back.
            let is_in_time = stage.now.kept_since.elapsed() < STATEMENT_MAX;
            let answers = join_all(stage.tapped().map(Tap::release)).await;
            let answer = answers.first().map_or(NOTHING, String::as_str);
            let is_answer_right = of.answer.is_empty() || answer == of.answer;
            let is_proven = match of.expect {
                Expect::Oversells => sold + waiting > 0 && is_in_time,
                Expect::Holds => sold + waiting > 0,
                Expect::Survives | Expect::KeepsOut => true,
            };
            // A victim that left before its request went on was hit by something else.
            if before != after && is_proven && (answer != NOTHING || is_answer_right) {
                // Those who wait have read the stock already, or will read it when they go on.
                let oversold = if of.expect == Expect::Oversells {
                    sold + waiting
                } else {
                    0
                };
                let is_answer_right =
                    is_answer_right && (of.expect != Expect::KeepsOut || sold == 0);
                sale.journal.add(
                    "stage",
                    What::Landed {
                        sold,
                        waiting,
                        oversold,
                        is_answer_right,
                    },
                );
            }
            let not = if is_answer_right {
                String::new()
            } else {
                format!(", not {}", of.answer)
            };
            sale.journal.add(
                "stage",
                What::Fault(format!("{answer}{not}: {}", of.why).into()),
            );
            sale.journal.add(
                "witness",
                What::Fault(format!("{} → {}", before.trim(), after.trim()).into()),
            );
            Ok::<_, LabError>(())
        };
        join!(heal, rivals_buy).0
    }

    async fn rivals(&self) -> Result<(i64, i64), LabError> {
        let said = self.ask(RIVALS_NOW).await?;
        let mut counts = said.split('|').flat_map(str::parse);
        Ok((
            counts.next().unwrap_or_default(),
            counts.next().unwrap_or_default(),
        ))
    }
}
