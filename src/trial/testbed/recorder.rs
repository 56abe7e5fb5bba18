//! Records the lock events of the services and, with triggers, the stock writes of the database.

mod mysql;

use std::path::{Path, PathBuf};

use flashlock_lab::{LabError, Node, Variable};
use flashlock_service::domain::activity::sku_lock_id;
use sqlx::{AnyPool, Row};

use crate::journal::{Event, EventKind, Evidence, StockWrite, now};
use crate::record::Record;
use crate::services::sku_name;

const POSTGRES_WRITES: &str = "SELECT sku, seen::text,
    (EXTRACT(EPOCH FROM clock_timestamp() - at) * 1e9)::bigint AS age_ns
    FROM stock_write WHERE activity_id = $1 ORDER BY n";

#[derive(Debug, Clone)]
pub(super) struct Recorder {
    sql: AnyPool,
    is_postgres: bool,
    /// The file to which all services append their lock events.
    lock_journal: PathBuf,
}

/// A committed stock write, as a trigger has recorded it.
struct RecordedWrite {
    sku: String,
    /// The time since the write, by the database's clock.
    age_ns: i64,
    write: StockWrite,
}

impl Recorder {
    pub(super) fn new(database: &Node) -> Result<Self, LabError> {
        sqlx::any::install_default_drivers();
        let url = database.own_url();
        Ok(Self {
            sql: AnyPool::connect_lazy(&url).map_err(LabError::other)?,
            is_postgres: url.starts_with("postgres"),
            lock_journal: database.dir.with_added_extension("locks"),
        })
    }

    /// Returns the variable that makes a service record its lock events.
    pub(super) fn variable(&self) -> Variable {
        let file = self.lock_journal.display().to_string();
        ("FLASHLOCK_LOCK_JOURNAL", file)
    }

    /// Creates the triggers. The service's tables must exist.
    pub(super) async fn install(&self) -> Result<(), LabError> {
        let triggers = if self.is_postgres {
            include_str!("recorder/postgres.sql")
        } else {
            include_str!("recorder/mysql.sql")
        };
        let result = sqlx::raw_sql(triggers).execute(&self.sql).await;
        result.map(drop).map_err(LabError::other)
    }

    /// Copies the lock events and stock writes of a trial into its journal.
    pub(super) async fn collect(&self, record: &Record) -> Result<(), LabError> {
        let Record { trial, journal, .. } = record;
        if trial.strategy().has_lock() {
            collect_lock_events(&self.lock_journal, record)?;
        }

        journal.require(Evidence::StockWrites);
        let writes = if self.is_postgres {
            self.postgres_writes(record).await
        } else {
            mysql::writes(&self.sql, record).await
        };
        let read_at = now();
        for RecordedWrite { sku, age_ns, write } in writes.map_err(LabError::other)? {
            // An order that deducts nothing still updates the row's version.
            if trial.deducts_on_payment() && write.moved == 0 && write.was == write.became {
                continue;
            }
            let observer = match trial.load.skus {
                ..=1 => "database".to_string(),
                _ => sku,
            };
            let at = read_at.saturating_sub(u64::try_from(age_ns).unwrap_or_default());
            journal.add_event(Event(at, observer.into(), EventKind::Write(write)));
        }
        Ok(())
    }

    async fn postgres_writes(&self, record: &Record) -> sqlx::Result<Vec<RecordedWrite>> {
        let query = sqlx::query(POSTGRES_WRITES).bind(record.activity.to_string());
        let mut writes = Vec::new();
        for row in query.fetch_all(&self.sql).await? {
            let write = serde_json::from_str(row.try_get("seen")?);
            writes.push(RecordedWrite {
                sku: row.try_get("sku")?,
                age_ns: row.try_get("age_ns")?,
                write: write.map_err(|error| sqlx::Error::Decode(error.into()))?,
            });
        }
        Ok(writes)
    }
}

/// Copies the events of a trial's locks from the lock journal `file` into its own journal.
pub fn collect_lock_events(file: &Path, record: &Record) -> Result<(), LabError> {
    record.journal.require(Evidence::LockEvents);
    for event in lock_events(file, record)? {
        record.journal.add_event(event);
    }
    Ok(())
}

/// Reads the events of a trial's locks from the lock journal `file`.
pub fn lock_events(file: &Path, record: &Record) -> Result<Vec<Event>, LabError> {
    let locks: Vec<_> = (0..record.trial.load.skus.into())
        .filter_map(|sku| sku_name(sku).try_into().ok())
        .map(|sku| sku_lock_id(record.activity, &sku))
        .chain([record.activity])
        .map(|id| id.to_string())
        .collect();
    std::fs::read_to_string(file)?
        .lines()
        .filter(|line| locks.iter().any(|lock| line.contains(lock)))
        .map(|line| serde_json::from_str(line).map_err(LabError::other))
        .collect()
}
