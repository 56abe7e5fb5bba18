//! Detects the MariaDB and MySQL clusters in which several nodes accept writes.

use std::collections::HashMap;

use sqlx::{AnyConnection, Error, Executor};

use super::text;
use crate::store::StoreError;

const VARIABLES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('wsrep_on', \
    'group_replication_single_primary_mode', 'group_replication_group_name')";

/// A cluster whose nodes do not share their locks. Of two transactions that write the same row on
/// different nodes, one fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
pub enum MultiWriter {
    Galera,
    #[strum(to_string = "multi-primary Group Replication")]
    GroupReplication,
}

impl MultiWriter {
    /// Returns the cluster that a MariaDB or MySQL server is configured for. The number of its
    /// members does not matter, because another can join at any time.
    pub async fn detect(connection: &mut AnyConnection) -> Result<Option<Self>, Error> {
        let mut variables = HashMap::new();
        for row in connection.fetch_all(sqlx::raw_sql(VARIABLES)).await? {
            variables.insert(text(&row, "Variable_name")?, text(&row, "Value")?);
        }
        let value = |name: &str| variables.get(name).map_or("", String::as_str);

        let is_in_group = !value("group_replication_group_name").is_empty();
        Ok(if value("wsrep_on") == "ON" {
            Some(Self::Galera)
        } else if is_in_group && value("group_replication_single_primary_mode") == "OFF" {
            Some(Self::GroupReplication)
        } else {
            None
        })
    }

    /// Returns the reason why `db-advisory` cannot run on this cluster.
    pub(crate) fn refuse_advisory_locks(self) -> StoreError {
        StoreError::invalid(
            Some("strategy"),
            format!(
                "db-advisory would oversell on {self}, because GET_LOCK locks only one node; use \
                 db-conditional-update"
            ),
        )
    }

    /// Returns the SQL that makes a session's reads wait for the commits of other nodes. Without
    /// it, a lock holder could overwrite its predecessor's stock count.
    pub(super) fn causal_reads(self) -> &'static str {
        match self {
            Self::Galera => "SET SESSION wsrep_sync_wait = 7",
            Self::GroupReplication => "SET SESSION group_replication_consistency = 'BEFORE'",
        }
    }
}
