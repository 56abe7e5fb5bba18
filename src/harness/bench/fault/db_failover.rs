//! PostgreSQL's standby falls behind, the primary crashes, and the standby is promoted.

use futures::future::join_all;
use futures::join;

use super::scenario::Injection;
use super::*;
use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::final_state;
use crate::harness::bench::journal::{EventKind, Journal, now};
use crate::harness::bench::plan::{Trial, servers_of};
use crate::harness::bench::services::{Sale, Services};
use crate::harness::lab::{self, Lab, Node};
use crate::harness::server::postgres::STANDBY;

/// The number of buyers while the standby is down.
const BUYERS: i64 = 5;
const LAG: Place = in_database("lag", COMMITTED.point);

pub(super) const DB_FAILOVER: Fault = Fault {
    name: "db_failover",
    cells: &cells_with_reason(
        "Confirmed orders are lost and their units are sold again, with any strategy.",
    ),
    // The new primary's stock matches its own orders, so S2 holds.
    breaks: &["S1", "S4"],
    recovery: Duration::from_secs(15),
    ..DEFAULTS
};

pub(super) const DB_FAILOVER_SYNC: Fault = Fault {
    name: "db_failover_sync",
    cells: &cells_with_reason("No order is confirmed before the standby has it."),
    breaks: &[],
    ..DB_FAILOVER
};

const fn cells_with_reason(why: &'static str) -> [Cells; 2] {
    [
        cells(
            Full,
            Only(&[DbConditionalUpdate]),
            &[Unguarded],
            LAG,
            Survives,
            ANY_RESPONSE,
            why,
        ),
        cells(
            Full,
            Only(&[RedisSetNx]),
            &[Fence],
            LAG,
            Survives,
            ANY_RESPONSE,
            why,
        ),
    ]
}

pub(super) fn includes(cell: &Cell) -> bool {
    cell.of.at.name == LAG.name
}

pub(super) async fn sell(
    lab: &Lab,
    cell: &Cell,
    injection: Injection,
    trial: &Trial,
    journal: &Journal,
) -> Result<(), LabError> {
    let mut servers = vec![lab.start(&STANDBY, &[]).await?];
    for kind in servers_of(trial.kind()) {
        servers.push(lab.start(kind, &[]).await?);
    }
    let primary = &servers[0][0];
    let standby = &servers[0][1];
    let is_synchronous = cell.fault.name == DB_FAILOVER_SYNC.name;
    if is_synchronous {
        query(primary, "ALTER SYSTEM SET synchronous_standby_names = '*'").await?;
        query(primary, "SELECT pg_reload_conf()").await?;
    }

    let env: Vec<_> = servers.iter().map(|nodes| lab::option(nodes)).collect();
    let shop = Services::start(lab, 1, &env).await?;
    let sale = Sale {
        activity: shop.open(trial).await?,
        journal,
    };
    wait_for_row(standby, "activity_sku").await;

    let mut writer = primary;
    if injection == Injection::Enabled {
        standby.process.kill();
        let buy = async |n| shop.buy(&sale, 0, &format!("early{n}"), 0, now()).await;
        let purchases = join_all((0..BUYERS).map(buy));
        if is_synchronous {
            let failover = async {
                wait_for_row(primary, "pg_stat_activity WHERE wait_event = 'SyncRep'").await;
                promote(primary, standby, journal).await
            };
            join!(failover, purchases).0?;
        } else {
            purchases.await;
            promote(primary, standby, journal).await?;
        }
        writer = standby;
    }

    if query(standby, "SELECT pg_is_in_recovery()").await?.trim() == "f" {
        let landed = EventKind::Landed {
            sold: 0,
            waiting: 0,
            oversold: if is_synchronous { 0 } else { BUYERS },
            is_answer_right: true,
        };
        journal.add("stage", landed);
        journal.add("stage", EventKind::Fault(cell.of.why.into()));
        journal.add("witness", EventKind::Fault("standby → primary".into()));
    }

    Buyers::new(&shop, &sale, trial).sell_out(&[]).await;
    shop.stop().await;
    final_state::read(
        &format!("postgres://flashlock@{}/flashlock", writer.ip),
        &[sale],
    )
    .await
}

async fn promote(primary: &Node, standby: &Node, journal: &Journal) -> Result<(), LabError> {
    journal.add("stage", EventKind::Struck);
    primary.process.kill();
    standby.restart().await?;
    query(standby, "SELECT pg_promote()").await?;
    journal.add("stage", EventKind::Healed);
    Ok(())
}

/// The cell's timeout bounds this wait.
async fn wait_for_row(node: &Node, source: &str) {
    let exists = format!("SELECT EXISTS (SELECT FROM {source})");
    while !query(node, &exists)
        .await
        .is_ok_and(|reply| reply.trim() == "t")
    {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn query(node: &Node, sql: &str) -> Result<String, LabError> {
    let psql = r#"psql -h $IP -U flashlock -XAtc "$SQL""#;
    node.sh_with(psql, &[("SQL", sql.to_string())]).await
}
