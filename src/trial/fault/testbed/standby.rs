//! The operations on a database with a standby, which MariaDB and MySQL call a replica.

use std::time::Duration;

use flashlock_lab::server::postgres::STANDBY;
use flashlock_lab::{LabError, Node};
use tokio::time::sleep;

use super::FaultTestbed;
use crate::testbed::replication;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl FaultTestbed {
    /// Makes the primary wait for the standby before it confirms a commit.
    pub(crate) async fn make_standby_synchronous(&self) -> Result<(), LabError> {
        replication::make_synchronous(&self.all.servers.nodes[0]).await
    }

    /// Waits until the standby has the activity, and then keeps any later write from it.
    pub(crate) async fn interrupt_replication(&self) -> Result<(), LabError> {
        let standby = self.standby();
        self.wait_for_row(standby, "activity_sku").await;
        if self.is_postgres() {
            standby.process.kill();
            return Ok(());
        }
        standby.administer("STOP REPLICA").await.map(drop)
    }

    /// Returns once a commit on the primary waits for the standby.
    pub(crate) async fn wait_for_blocked_commit(&self) {
        let waiting = if self.is_postgres() {
            "pg_stat_activity WHERE wait_event = 'SyncRep'"
        } else {
            "information_schema.processlist WHERE state LIKE '%semi-sync ACK%'"
        };
        self.wait_for_row(&self.database, waiting).await;
    }

    /// Kills the primary and promotes the standby.
    ///
    /// If the service's URL has both hosts, it finds the new primary among them. Otherwise the proxy
    /// plays the virtual IP address that moves to the new primary.
    pub async fn fail_over(&self) -> Result<(), LabError> {
        let standby = self.standby();
        self.database.process.kill();
        if self.is_postgres() {
            standby.restart().await?;
            standby.administer("SELECT pg_promote()").await?;
        } else {
            standby.administer("RESET REPLICA ALL").await?;
        }
        if self.database.kind.name != STANDBY.name {
            self.tap.redirect(standby.ip);
        }
        Ok(())
    }

    /// Returns `primary` if the standby reports that it has been promoted.
    pub(crate) async fn standby_role(&self) -> Result<String, LabError> {
        let standby = self.standby();
        let if_following = if self.is_postgres() {
            "SELECT 1 WHERE pg_is_in_recovery()"
        } else {
            "SHOW REPLICA STATUS"
        };
        let is_promoted =
            standby.is_running() && standby.administer(if_following).await?.is_empty();
        Ok(if is_promoted { "primary" } else { "standby" }.to_string())
    }

    fn standby(&self) -> &Node {
        &self.all.servers.nodes[0][1]
    }

    /// The scenario's timeout bounds this wait.
    async fn wait_for_row(&self, node: &Node, source: &str) {
        let query = format!("SELECT 1 FROM {source} LIMIT 1");
        while node.administer(&query).await.unwrap_or_default() != "1" {
            sleep(POLL_INTERVAL).await;
        }
    }
}
