//! Makes a database wait for its standby, and checks from its status that it does.

use std::time::Duration;

use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::{facts, says};
use flashlock_lab::{LabError, Node};
use tokio::time::{Instant, sleep};

const ATTACH_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const POSTGRES_SYNCHRONOUS: &str =
    "ALTER SYSTEM SET synchronous_standby_names = '*'; SELECT pg_reload_conf()";
// By default, semi-synchronous replication stops waiting after ten seconds, and MariaDB makes a
// commit visible before it waits.
const MARIADB_SYNCHRONOUS: &str = "SET GLOBAL rpl_semi_sync_master_timeout = 3600000,
    rpl_semi_sync_master_wait_point = AFTER_SYNC, rpl_semi_sync_master_enabled = ON";
const MYSQL_SYNCHRONOUS: &str = "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so';
    SET GLOBAL rpl_semi_sync_source_timeout = 3600000, rpl_semi_sync_source_enabled = ON";
/// A replica acknowledges commits only if its primary supported that when it connected.
const RECONNECT: &str = "mysql> STOP REPLICA IO_THREAD; START REPLICA IO_THREAD";

const POSTGRES_STATUS: &str = "SELECT 'sync_state', sync_state FROM pg_stat_replication;
    SELECT 'synchronous_commit', current_setting('synchronous_commit')";
/// PostgreSQL never stops waiting, so its present state is enough.
const POSTGRES_WAITS: &[(&str, &str)] = &[("sync_state", "sync"), ("synchronous_commit", "on")];

const SEMI_SYNC_STATUS: &str = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync%'";
/// `no_tx` counts the commits that were confirmed without the replica's acknowledgement.
const MARIADB_WAITS: &[(&str, &str)] = &[
    ("Rpl_semi_sync_master_status", "ON"),
    ("Rpl_semi_sync_master_clients", "1"),
    ("Rpl_semi_sync_master_no_tx", "0"),
];
const MYSQL_WAITS: &[(&str, &str)] = &[
    ("Rpl_semi_sync_source_status", "ON"),
    ("Rpl_semi_sync_source_clients", "1"),
    ("Rpl_semi_sync_source_no_tx", "0"),
];

/// How one database product replicates synchronously.
struct Dialect {
    enable: &'static str,
    status: &'static str,
    /// The fields of the status with the values that they have while commits wait.
    expected: &'static [(&'static str, &'static str)],
}

impl Dialect {
    fn of(primary: &Node) -> Self {
        if primary.is_postgres() {
            Self {
                enable: POSTGRES_SYNCHRONOUS,
                status: POSTGRES_STATUS,
                expected: POSTGRES_WAITS,
            }
        } else if primary.kind.name == MYSQL.name {
            Self {
                enable: MYSQL_SYNCHRONOUS,
                status: SEMI_SYNC_STATUS,
                expected: MYSQL_WAITS,
            }
        } else {
            Self {
                enable: MARIADB_SYNCHRONOUS,
                status: SEMI_SYNC_STATUS,
                expected: MARIADB_WAITS,
            }
        }
    }
}

/// Makes the first of `nodes` wait for the second before it confirms a commit.
pub(crate) async fn make_synchronous(nodes: &[Node]) -> Result<(), LabError> {
    let [primary, standby] = nodes else {
        return Err(LabError::other("the database has no standby"));
    };
    primary.administer(Dialect::of(primary).enable).await?;
    if !primary.is_postgres() {
        standby.sh(RECONNECT).await?;
    }

    let deadline = Instant::now() + ATTACH_TIMEOUT;
    loop {
        match ensure_synchronous(primary).await {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}

/// Fails unless `primary` reports that its commits wait for the standby, and have done so until now.
pub(super) async fn ensure_synchronous(primary: &Node) -> Result<(), LabError> {
    let dialect = Dialect::of(primary);
    let status = facts(&primary.administer(dialect.status).await?);
    for &(field, expected) in dialect.expected {
        let value = says(&status, field);
        if value != expected {
            return Err(LabError::other(format!(
                "the database does not wait for its standby: {field} is {value}, not {expected}"
            )));
        }
    }
    Ok(())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use flashlock_lab::Lab;
    use flashlock_lab::server::mariadb::REPLICATED;

    use super::*;

    #[tokio::test]
    async fn a_silent_fallback_is_detected_even_after_the_replica_has_returned() {
        let lab = Lab::preferring_memory().unwrap();
        let options = [("OPTIONS", "--log-bin=binlog".to_string())];
        let nodes = lab.start(&REPLICATED, &options).await.unwrap();
        let primary = &nodes[0];
        ensure_synchronous(primary).await.unwrap_err();

        make_synchronous(&nodes).await.unwrap();
        primary.administer("CREATE TABLE t (n INT)").await.unwrap();
        ensure_synchronous(primary).await.unwrap();

        nodes[1].process.pause().await;
        let impatient = "SET GLOBAL rpl_semi_sync_master_timeout = 1; INSERT INTO t VALUES (1)";
        primary.administer(impatient).await.unwrap();
        nodes[1].process.resume();

        let deadline = Instant::now() + ATTACH_TIMEOUT;
        loop {
            let error = ensure_synchronous(primary).await.unwrap_err().to_string();
            if error.contains("no_tx is 1") {
                break;
            }
            assert!(Instant::now() < deadline, "{error}");
            sleep(POLL_INTERVAL).await;
        }
    }
}
