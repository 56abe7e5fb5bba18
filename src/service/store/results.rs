//! Stores the record of each sale's purchases, in one row that all processes merge their shares into.

use std::collections::{BTreeMap, HashMap};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::{Decoder, Dialect, Lane, Plan, Store, Tx, json, parse, to_json};
use crate::store::{Rejection, StoreError};
use crate::tally::{Tallies, Tally};

/// A record remembers this many of the processes that wrote last.
/// A repeated write is recognized only if fewer processes have written since its first attempt.
const WRITERS_MAX: usize = 256;
/// A record has the measurements of this many periods, and those of the earlier ones only in its total.
pub(crate) const PERIODS_MAX: usize = 10;
const INSERT: &str = "INSERT INTO activity_result (activity_id, version, record) VALUES (?, 0, ?)";

const RECORD: Decoder<(Uuid, Option<StoredRecord>)> = Decoder {
    table: "activity_result",
    decode: decode_record,
};

/// The JSON in `activity_result.record`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Record {
    /// Whether a release that keeps no records has created the activity, or a process that never stored
    /// its last counts is no longer among the writers.
    #[serde(rename = "began_late")]
    pub has_gap: bool,
    pub processes: u64,
    /// The last share of each process that wrote recently, oldest first.
    writers: Vec<LastShare>,
    pub tally: Tally,
    /// The parts of `tally` by the number of their period, without timelines. Empty while only the first period
    /// has measurements.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    periods: BTreeMap<i64, Tally>,
}

/// Identifies one write of one process.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ShareId {
    pub process: u64,
    pub sequence: u64,
}

#[derive(Debug, Serialize, Deserialize)]
struct LastShare {
    process: u64,
    sequence: u64,
    /// The time of the write, unless the process had become idle or was shutting down. A process that
    /// is killed leaves this behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    active_at_ms: Option<i64>,
}

pub(crate) struct StoredRecord {
    pub version: i64,
    pub record: Record,
    /// The database's time at the read, in Unix milliseconds.
    pub read_at_ms: i64,
}

/// A new record for the row that has `version`.
#[derive(Serialize)]
pub(crate) struct RecordUpdate {
    id: Uuid,
    version: i64,
    record: String,
}

impl Record {
    pub(crate) fn includes(&self, share: ShareId) -> bool {
        let mut writers = self.writers.iter();
        writers.any(|last| last.process == share.process && last.sequence == share.sequence)
    }

    pub(crate) fn has_writer(&self, process: u64) -> bool {
        self.writers.iter().any(|last| last.process == process)
    }

    /// Returns whether a process that was serving the sale has stored nothing since `time_ms`.
    pub(crate) fn has_silent_process(&self, time_ms: i64) -> bool {
        let mut times = self.writers.iter().filter_map(|last| last.active_at_ms);
        times.any(|active_at_ms| active_at_ms < time_ms)
    }

    /// Merges a share whose clock is `offset_ms` behind the database's. `active_at_ms` is the database's
    /// time if the process will write again.
    pub(crate) fn add(
        &mut self,
        share: ShareId,
        tallies: &Tallies,
        offset_ms: i64,
        active_at_ms: Option<i64>,
    ) {
        let ShareId { process, sequence } = share;
        match self.writers.iter().position(|last| last.process == process) {
            Some(index) => _ = self.writers.remove(index),
            None => self.processes += 1,
        }
        self.writers.push(LastShare {
            process,
            sequence,
            active_at_ms,
        });
        if self.writers.len() > WRITERS_MAX {
            self.has_gap |= self.writers.remove(0).active_at_ms.is_some();
        }
        for (period, tally) in tallies {
            self.add_to_period(*period, tally);
            self.tally.merge(tally, offset_ms);
        }
    }

    /// Measurements of an unknown period count for the latest one.
    fn add_to_period(&mut self, period: Option<i64>, tally: &Tally) {
        let latest = self.periods.last_key_value().map(|(number, _)| *number);
        let period = period.or(latest).unwrap_or(0);
        if latest.is_none() {
            if period == 0 {
                return;
            }
            self.periods.insert(0, self.tally.without_timeline());
        }
        let part = self.periods.entry(period).or_default();
        part.merge(&tally.without_timeline(), 0);
        if self.periods.len() > PERIODS_MAX {
            self.periods.pop_first();
        }
    }

    /// Returns the measurements of one of the last [`PERIODS_MAX`] periods.
    pub(crate) fn of_period(&self, number: i64) -> Tally {
        if self.periods.is_empty() && number == 0 {
            return self.tally.without_timeline();
        }
        self.periods.get(&number).cloned().unwrap_or_default()
    }
}

impl RecordUpdate {
    pub(crate) fn new(activity: Uuid, version: i64, record: &Record) -> Self {
        Self {
            id: activity,
            version,
            record: to_json(record),
        }
    }
}

impl Store {
    /// Returns the activity's record, or `None` if only earlier releases have served it.
    pub(crate) async fn record(&self, activity: Uuid) -> Result<Option<Record>, StoreError> {
        let rows = self.select_records(Lane::Report, &[activity]).await?;
        let row = rows.first().ok_or(Rejection::NotFound("activity"))?;
        let (_, stored) = self.decode(&RECORD, row)?;
        Ok(stored.map(|stored| stored.record))
    }

    /// Returns what [`Self::keep_order_summary`] has stored.
    pub(crate) async fn order_summary<T: DeserializeOwned>(
        &self,
        activity: Uuid,
    ) -> Result<Option<T>, StoreError> {
        let select = self.dialect.sql(
            "SELECT order_summary FROM activity_result WHERE activity_id = ? AND order_summary IS NOT NULL",
        );
        let select = select.bind(activity.to_string());
        let row = self.rows_in(Lane::Report, Plan::Any, select).await?.pop();
        Ok(row.map(|row| json(&row, "order_summary")).transpose()?)
    }

    /// Stores the summary of orders that are about to be deleted. The first one stays, because a later one may
    /// have missed orders.
    pub(crate) async fn keep_order_summary(
        &self,
        activity: Uuid,
        summary: &(impl Serialize + Sync),
    ) -> Result<(), StoreError> {
        let update = self.dialect.sql(
            "UPDATE activity_result SET order_summary = ? WHERE activity_id = ? AND order_summary IS NULL",
        );
        let update = update.bind(to_json(summary)).bind(activity.to_string());
        self.execute(update).await.map(drop)
    }

    /// Returns the readable records of those `activities` that exist, and begins any that are missing.
    pub(crate) async fn records_to_update(
        &self,
        activities: &[Uuid],
    ) -> Result<HashMap<Uuid, StoredRecord>, StoreError> {
        let rows = self.select_records(Lane::Shared, activities).await?;
        let mut records = HashMap::new();
        for (activity, stored) in self.decode_readable(&RECORD, &rows) {
            let stored = match stored {
                Some(stored) => stored,
                None => self.begin_late_record(activity).await?,
            };
            records.insert(activity, stored);
        }
        Ok(records)
    }

    /// Returns `Conflict` if any row has changed since it was read. The others may be written.
    pub(crate) async fn update_records(&self, updates: &[RecordUpdate]) -> Result<(), StoreError> {
        if updates.is_empty() {
            return Ok(());
        }
        let new = self
            .dialect
            .json_table("id text, version bigint, record text");
        let is_unchanged = "a.activity_id = r.id AND a.version = r.version";
        let update = match self.dialect {
            Dialect::Sqlite | Dialect::Postgres => format!(
                "UPDATE activity_result AS a SET version = r.version + 1, record = r.record \
                 FROM {new} WHERE {is_unchanged}"
            ),
            Dialect::Mariadb | Dialect::Mysql => format!(
                "UPDATE {new} STRAIGHT_JOIN activity_result a FORCE INDEX (PRIMARY) \
                 ON {is_unchanged} SET a.version = r.version + 1, a.record = r.record"
            ),
        };
        let update = self.dialect.sql(&update).bind(to_json(&updates));
        if self.execute(update).await? < updates.len() as u64 {
            return Err(StoreError::Conflict);
        }
        Ok(())
    }

    async fn select_records(
        &self,
        lane: Lane<'_>,
        activities: &[Uuid],
    ) -> Result<Vec<AnyRow>, StoreError> {
        let select = "SELECT id, id AS activity_id, version, record, {now} AS now_ms FROM activity \
            LEFT JOIN activity_result ON activity_id = id WHERE id {in_ids}";
        self.rows_in(
            lane,
            Plan::Any,
            self.dialect.sql_with_ids(select, activities),
        )
        .await
    }

    async fn begin_late_record(&self, activity: Uuid) -> Result<StoredRecord, StoreError> {
        let record = Record {
            has_gap: true,
            ..Record::default()
        };
        let insert = self.dialect.sql(INSERT).bind(activity.to_string());
        self.execute(insert.bind(to_json(&record))).await?;
        Ok(StoredRecord {
            version: 0,
            record,
            read_at_ms: self.now().await?.as_millisecond(),
        })
    }
}

impl Tx {
    /// Gives a new activity its empty record.
    pub(super) async fn begin_record(&mut self, activity: Uuid) -> Result<(), StoreError> {
        // The retention of an earlier release leaves this row behind, and the id may be used again.
        let delete = "DELETE FROM activity_result WHERE activity_id = ?";
        self.execute(self.dialect.sql(delete).bind(activity.to_string()))
            .await?;

        let insert = self.dialect.sql(INSERT).bind(activity.to_string());
        self.execute(insert.bind("{}")).await.map(drop)
    }
}

fn decode_record(row: &AnyRow) -> Result<(Uuid, Option<StoredRecord>), sqlx::Error> {
    let activity = parse(row, "id")?;
    let Some(version) = row.try_get("version")? else {
        return Ok((activity, None));
    };
    let stored = StoredRecord {
        version,
        record: json(row, "record")?,
        read_at_ms: row.try_get("now_ms")?,
    };
    Ok((activity, Some(stored)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every field has a default, so a renamed one would be lost without an error.
    const RECORD_OF_0_5: &str = r#"{
        "began_late": true,
        "processes": 2,
        "writers": [{"process": 18446744073709551615, "sequence": 4}],
        "tally": {
            "responses": {"booked": {"status": 201, "count": 6}, "sold-out": {"status": 409, "count": 9}},
            "winner_latency_us": {"histogram": "HISTEwAAAAIAAAAAAAAAAgAAAAAAAAABAAAAAAAAAAI/8AAAAAAAAHcM", "max": 60},
            "loser_latency_us": {"histogram": "HISTEwAAAAIAAAAAAAAAAgAAAAAAAAABAAAAAAAAAAI/8AAAAAAAABMS", "max": 10},
            "refusals": {"step_ms": 1000, "counts": {"1800000000000": 9}},
            "lock_wait_us": {"histogram": "HISTEwAAAAIAAAAAAAAAAgAAAAAAAAABAAAAAAAAAAI/8AAAAAAAACcG", "max": 20},
            "lock_hold_us": {"histogram": "HISTEwAAAAIAAAAAAAAAAgAAAAAAAAABAAAAAAAAAAI/8AAAAAAAADsG", "max": 30},
            "batch_size": {"histogram": "HISTEwAAAAIAAAAAAAAAAgAAAAAAAAABAAAAAAAAAAI/8AAAAAAAAAMG", "max": 2},
            "conflicts": 5,
            "rejected_writes": 1
        }
    }"#;

    #[test]
    fn a_stored_record_opens_whole() {
        let record: Record = serde_json::from_str(RECORD_OF_0_5).unwrap();
        let winners = &record.tally.winner_latency_us;
        assert_eq!([winners.count(), winners.percentile(50.0)], [6, 60]);

        let stored: serde_json::Value = serde_json::from_str(RECORD_OF_0_5).unwrap();
        assert_eq!(serde_json::to_value(&record).unwrap(), stored);
    }

    #[test]
    fn periods_add_up_to_the_total_until_the_oldest_are_dropped() {
        let mut record = Record::default();
        let mut add = |period, conflicts| {
            let tally = Tally {
                conflicts,
                ..Tally::default()
            };
            let share = ShareId {
                process: 1,
                sequence: conflicts,
            };
            record.add(share, &Tallies::from([(period, tally)]), 0, None);
            let parts = [0, 1].map(|number| record.of_period(number).conflicts);
            (record.tally.conflicts, parts, record.periods.len())
        };
        assert_eq!(add(Some(0), 1), (1, [1, 0], 0));
        assert_eq!(add(Some(1), 2), (3, [1, 2], 2));
        assert_eq!(add(Some(0), 4), (7, [5, 2], 2));
        assert_eq!(add(None, 8), (15, [5, 10], 2));
        let last = (2..100).map(|period| add(Some(period), 1)).last();
        assert_eq!(last, Some((113, [0, 0], PERIODS_MAX)));
    }

    #[test]
    fn restarts_are_counted_without_growing_the_record() {
        let mut record = Record::default();
        let survivor = |sequence| ShareId {
            process: u64::MAX,
            sequence,
        };
        let mut sizes = Vec::new();
        for process in 1_000..3_000 {
            let share = ShareId {
                process,
                sequence: 1,
            };
            record.add(share, &Tallies::new(), 0, None);
            record.add(survivor(process), &Tallies::new(), 0, None);
            sizes.push(to_json(&record).len());
        }
        assert_eq!(record.processes, 2_001);
        assert_eq!(sizes[1_000], sizes[1_999]);
        assert!(record.includes(survivor(2_999)) && !record.includes(survivor(3_000)));
    }
}
