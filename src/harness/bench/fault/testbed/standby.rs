//! The operations on a database with a standby, which MariaDB and MySQL call a replica.

use std::time::Duration;

use tokio::time::sleep;

use super::FaultTestbed;
use crate::harness::bench::plan::Product;
use crate::harness::lab::{LabError, Node};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

const POSTGRES_SYNCHRONOUS: &str =
    "ALTER SYSTEM SET synchronous_standby_names = '*'; SELECT pg_reload_conf()";
// By default, semi-synchronous replication stops waiting after ten seconds, and MariaDB makes a
// commit visible before it waits.
const MARIADB_SYNCHRONOUS: &str = "SET GLOBAL rpl_semi_sync_master_timeout = 3600000,
    rpl_semi_sync_master_wait_point = AFTER_SYNC, rpl_semi_sync_master_enabled = ON";
const MYSQL_SYNCHRONOUS: &str = "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so';
    SET GLOBAL rpl_semi_sync_source_timeout = 3600000, rpl_semi_sync_source_enabled = ON";

impl FaultTestbed {
    /// Makes the primary wait for the standby before it confirms a commit.
    pub(crate) async fn make_standby_synchronous(&self) -> Result<(), LabError> {
        let statements = match self.product {
            Product::Postgres | Product::Sqlite => POSTGRES_SYNCHRONOUS,
            Product::Mariadb => MARIADB_SYNCHRONOUS,
            Product::Mysql => MYSQL_SYNCHRONOUS,
        };
        self.administer(&self.database, statements).await?;
        if self.is_postgres() {
            let synchronous = "pg_stat_replication WHERE sync_state = 'sync'";
            self.wait_for_row(&self.database, synchronous).await;
        }
        Ok(())
    }

    /// Waits until the standby has the activity, and then keeps any later write from it.
    pub(crate) async fn interrupt_replication(&self) -> Result<(), LabError> {
        let standby = self.standby();
        self.wait_for_row(standby, "activity_sku").await;
        if self.is_postgres() {
            standby.process.kill();
            return Ok(());
        }
        self.administer(standby, "STOP REPLICA").await.map(drop)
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
    /// With PostgreSQL, the service finds the new primary among the hosts of its URL. A MySQL URL
    /// has one host, so the proxy plays the virtual IP address that moves to the new primary.
    pub(crate) async fn fail_over(&self) -> Result<(), LabError> {
        let standby = self.standby();
        self.database.process.kill();
        if self.is_postgres() {
            standby.restart().await?;
            self.administer(standby, "SELECT pg_promote()").await?;
        } else {
            self.administer(standby, "RESET REPLICA ALL").await?;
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
            standby.is_running() && self.administer(standby, if_following).await?.is_empty();
        Ok(if is_promoted { "primary" } else { "standby" }.to_string())
    }

    fn standby(&self) -> &Node {
        &self.all.servers.nodes[0][1]
    }

    /// The scenario's timeout bounds this wait.
    async fn wait_for_row(&self, node: &Node, source: &str) {
        let query = format!("SELECT 1 FROM {source} LIMIT 1");
        while self.administer(node, &query).await.unwrap_or_default() != "1" {
            sleep(POLL_INTERVAL).await;
        }
    }
}
