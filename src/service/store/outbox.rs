//! The transactional outbox. An event is inserted with its order's transition, and deleted once it
//! is delivered.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;
use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::claim::{ClaimOrder, DueRows};
use super::event::{EventIds, EventRow};
use super::rehearsal::NEVER_DUE;
use super::{
    Decoder, Lane, Plan, Store, Template, Tx, bind_all, parse, placeholders, text, to_json,
};
use crate::domain::order::Order;
use crate::store::{Rejection, StoreError};

const EVENT: Decoder<ClaimedEvent> = Decoder {
    table: "outbox",
    decode: decode_event,
};
const DEAD_LETTER: Decoder<DeadLetter> = Decoder {
    table: "outbox",
    decode: decode_letter,
};
/// An event becomes a dead letter after this many rejections.
pub(crate) const REJECTIONS_MAX: usize = 10;
/// A claimed event becomes due again after this time, unless its sink needs longer.
pub(crate) const EVENT_LEASE: Duration = Duration::from_secs(30);
/// An event waits this long past its predecessor's next attempt before it is checked again.
const PREDECESSOR_WAIT_MS: i64 = 500;
/// An event behind a dead letter is checked this often. Replaying or discarding the dead letter
/// also makes it due.
const DEAD_PREDECESSOR_WAIT_MS: i64 = 600_000;
/// The most dead letters that one transaction replays.
const REPLAY_BATCH_SIZE: i64 = 500;

/// What an operator does with a dead letter.
#[derive(Debug, Clone, Copy)]
enum Resolution {
    Replay,
    Discard,
}

/// The result of leasing due events.
#[derive(Debug)]
pub(crate) struct EventClaim {
    pub events: Vec<ClaimedEvent>,
    /// Whether any event was due, including those that could not be sent yet.
    pub any_due: bool,
}

#[derive(Debug)]
pub(crate) struct ClaimedEvent {
    pub event: Event,
    pub rejections: usize,
    /// The events of the same order that have to be delivered first, if they exist.
    predecessors: Vec<Uuid>,
}

/// An event to deliver. Its id derives from the transition, so receivers can deduplicate.
#[derive(Debug, Clone)]
pub(crate) struct Event {
    pub id: Uuid,
    /// A JSON object.
    pub payload: String,
    /// The number of attempts, including the current one.
    pub attempts: i64,
}

/// An event that the receiver has rejected too often.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
pub(crate) struct DeadLetter {
    pub id: Uuid,
    pub order_id: String,
    pub payload: serde_json::Value,
    pub last_error: Option<String>,
}

impl Store {
    /// Leases due events, and postpones each one whose order still has an earlier event in the
    /// outbox.
    pub(crate) async fn claim_events(
        &self,
        limit: i64,
        order: ClaimOrder,
        lease: Duration,
    ) -> Result<EventClaim, StoreError> {
        let queue = DueRows {
            table: "outbox",
            columns: "id, order_id, payload, attempts, refusals",
            due_column: "next_at",
            filter: "TRUE",
            lease_ms: lease.as_millis() as i64,
            // This shows whether `next_at` is the end of a lease or the time of a retry.
            cleared_column: Some("last_error"),
        };
        let rows = self.claim_due(queue, limit, order).await?;
        let claimed = self.decode_readable(&EVENT, &rows);
        let predecessors: Vec<Uuid> = claimed
            .iter()
            .flat_map(|claimed| claimed.predecessors.iter().copied())
            .collect();
        let undelivered = self.recheck_times(&predecessors).await?;

        let mut events = Vec::new();
        let mut postponed: BTreeMap<i64, Vec<Uuid>> = BTreeMap::new();
        for claimed in claimed {
            match claimed
                .predecessors
                .iter()
                .find_map(|id| undelivered.get(id))
            {
                Some(until) => postponed.entry(*until).or_default().push(claimed.event.id),
                None => events.push(claimed),
            }
        }
        for (until, ids) in postponed {
            let update = format!(
                "UPDATE outbox SET next_at = ? WHERE id IN ({})",
                placeholders(ids.len())
            );
            self.execute(bind_all(self.dialect.sql(&update).bind(until), &ids))
                .await?;
        }
        Ok(EventClaim {
            events,
            any_due: !rows.is_empty(),
        })
    }

    /// For each of these events that is still in the outbox, returns the time at which it may have
    /// been delivered.
    async fn recheck_times(&self, ids: &[Uuid]) -> Result<BTreeMap<Uuid, i64>, StoreError> {
        if ids.is_empty() {
            return Ok(BTreeMap::new());
        }
        let select = "SELECT id, next_at, last_error, (SELECT {now}) AS now_ms FROM outbox WHERE id {in_ids}";

        let mut times = BTreeMap::new();
        for row in self.rows(self.dialect.sql_with_ids(select, ids)).await? {
            let now: i64 = row.try_get("now_ms")?;
            let has_failed = row.try_get::<Option<String>, _>("last_error")?.is_some();
            let time = match row.try_get::<Option<i64>, _>("next_at")? {
                None => now + DEAD_PREDECESSOR_WAIT_MS,
                Some(retry_at) if has_failed => {
                    retry_at.max(now).saturating_add(PREDECESSOR_WAIT_MS)
                }
                // An attempt is queued or in flight, and will usually finish long before its
                // lease ends.
                Some(_) => now + PREDECESSOR_WAIT_MS,
            };
            times.insert(parse(&row, "id")?, time);
        }
        Ok(times)
    }

    /// Deletes delivered events.
    pub(crate) async fn events_delivered(&self, ids: &[Uuid]) -> Result<(), StoreError> {
        if !ids.is_empty() {
            let delete = "DELETE FROM outbox WHERE id {in_ids}";
            self.execute(self.dialect.sql_with_ids(delete, ids)).await?;
        }
        Ok(())
    }

    /// Schedules a retry after `pause`. A failure with `is_refused` counts towards making the event
    /// a dead letter.
    pub(crate) async fn event_failed(
        &self,
        id: Uuid,
        why: String,
        pause: Duration,
        is_refused: bool,
    ) -> Result<(), StoreError> {
        let update = self.dialect.sql(&format!(
            "UPDATE outbox SET next_at = CASE WHEN refusals + ? >= {REJECTIONS_MAX} THEN NULL \
             ELSE {{now}} + ? END, attempts = attempts + 1, refusals = refusals + ?, last_error \
             = ? WHERE id = ?"
        ));
        let error = i64::from(is_refused);
        let pause_ms = i64::try_from(pause.as_millis()).unwrap_or(i64::MAX);
        let update = update.bind(error).bind(pause_ms).bind(error).bind(why);
        self.execute(update.bind(id.to_string())).await.map(drop)
    }

    /// Returns the numbers of pending events and of dead letters, each capped at 100,000.
    pub(crate) async fn count_events(&self) -> Result<(i64, i64), StoreError> {
        let count = |which| {
            format!(
                "(SELECT COUNT(*) FROM (SELECT 1 FROM outbox WHERE next_at {which} LIMIT \
                 100000) AS counted)"
            )
        };
        let select = format!(
            "SELECT {} AS waiting, {} AS dead",
            count(format!("< {NEVER_DUE}")),
            count("IS NULL".to_string())
        );
        let rows = self.rows(self.dialect.sql(&select)).await?;
        let row = rows.first().ok_or(StoreError::Internal)?;
        Ok((row.try_get("waiting")?, row.try_get("dead")?))
    }

    /// Lists dead letters in ascending order of id, starting after `after`.
    pub(crate) async fn dead_letters(
        &self,
        after: Option<Uuid>,
        limit: i64,
    ) -> Result<Vec<DeadLetter>, StoreError> {
        let index = if self.dialect.is_mysql_family() {
            "outbox_next"
        } else {
            "outbox_dead"
        };
        let select = format!(
            "SELECT id, order_id, payload, last_error FROM {} \
             WHERE next_at IS NULL AND id > ? ORDER BY id LIMIT ?",
            self.dialect.through_index("outbox", index)
        );
        let after = after.map(|id| id.to_string()).unwrap_or_default();
        self.read_page_by_id(
            Lane::Report,
            Plan::IndexOrder,
            &DEAD_LETTER,
            &select,
            &after,
            limit,
        )
        .await
    }

    /// Queues a dead letter again, with the event that waits for it. Returns `NotFound` if `id` is
    /// not a dead letter.
    pub(crate) async fn replay_dead_letter(&self, id: Uuid) -> Result<(), StoreError> {
        self.resolve_dead_letter(id, Resolution::Replay).await
    }

    /// Deletes a dead letter, so that the later events of its order are sent without it. Returns
    /// `NotFound` if `id` is not a dead letter.
    pub(crate) async fn discard_dead_letter(&self, id: Uuid) -> Result<(), StoreError> {
        self.resolve_dead_letter(id, Resolution::Discard).await
    }

    /// Queues all dead letters again, in one transaction per batch, and returns their number.
    pub(crate) async fn replay_dead_letters(&self) -> Result<u64, StoreError> {
        let select = "SELECT id, order_id, payload FROM outbox WHERE next_at IS NULL LIMIT ?";
        let mut total = 0;
        loop {
            let letters = self
                .rows(self.dialect.sql(select).bind(REPLAY_BATCH_SIZE))
                .await?;
            match self.resolve(&letters, Resolution::Replay).await? {
                // None is left, or a concurrent call is ahead and will replay the rest.
                0 => return Ok(total),
                replayed => total += replayed,
            }
        }
    }

    async fn resolve_dead_letter(
        &self,
        id: Uuid,
        resolution: Resolution,
    ) -> Result<(), StoreError> {
        let select = "SELECT id, order_id, payload FROM outbox WHERE id = ? AND next_at IS NULL";
        let letters = self
            .rows(self.dialect.sql(select).bind(id.to_string()))
            .await?;
        match self.resolve(&letters, resolution).await? {
            0 => Err(Rejection::NotFound("dead letter").into()),
            _ => Ok(()),
        }
    }

    /// Resolves those of the rows that are still dead letters, makes the events that wait for them
    /// due, and returns how many it resolved.
    async fn resolve(&self, letters: &[AnyRow], resolution: Resolution) -> Result<u64, StoreError> {
        if letters.is_empty() {
            return Ok(0);
        }
        let ids = letters
            .iter()
            .map(|row| text(row, "id"))
            .collect::<Result<Vec<_>, _>>()?;
        let mut successors = Vec::new();
        for row in letters {
            if let (Ok(order), Ok(payload)) = (parse(row, "order_id"), text(row, "payload")) {
                successors.extend(EventIds::of_stored(order, &payload).successors());
            }
        }
        let change = match resolution {
            Resolution::Replay => "UPDATE outbox SET next_at = {now}, attempts = 0, refusals = 0",
            Resolution::Discard => "DELETE FROM outbox",
        };

        let mut tx = self.begin().await?;
        let change = format!("{change} WHERE id {{in_ids}} AND next_at IS NULL");
        let resolved = tx.execute(self.dialect.sql_with_ids(&change, &ids)).await?;
        if resolved > 0 && !successors.is_empty() {
            let wake =
                "UPDATE outbox SET next_at = {now} WHERE id {in_ids} AND next_at IS NOT NULL";
            tx.execute(self.dialect.sql_with_ids(wake, &successors))
                .await?;
        }
        tx.commit().await?;
        Ok(resolved)
    }
}

impl Tx {
    /// Inserts an event for the current state of each of one activity's orders. `at` defaults to its closing or creation
    /// time.
    pub(super) async fn insert_events(
        &mut self,
        orders: &[&Order],
        at: Option<Timestamp>,
    ) -> Result<(), StoreError> {
        let Some(first) = orders.first() else {
            return Ok(());
        };

        static INSERT: Template = Template::new(|dialect| {
            format!(
                "INSERT INTO outbox (id, order_id, payload, next_at) \
                 SELECT id, order_id, payload, COALESCE((SELECT {NEVER_DUE} FROM activity a \
                 WHERE a.id = ? AND is_rehearsal = 1), (SELECT {{now}})) FROM {}",
                dialect.json_table("id text, order_id text, payload text")
            )
        });
        let rows: Vec<_> = orders
            .iter()
            .map(|order| EventRow::new(order, at))
            .collect();
        let insert = INSERT.sql(self.dialect).bind(first.activity_id.to_string());
        self.execute(insert.bind(to_json(&rows))).await.map(drop)
    }
}

fn decode_letter(row: &AnyRow) -> Result<DeadLetter, sqlx::Error> {
    Ok(DeadLetter {
        id: parse(row, "id")?,
        order_id: row.try_get("order_id")?,
        payload: super::json(row, "payload")?,
        last_error: row.try_get("last_error")?,
    })
}

fn decode_event(row: &AnyRow) -> Result<ClaimedEvent, sqlx::Error> {
    let id = parse(row, "id")?;
    let attempts = row.try_get::<i64, _>("attempts")? + 1;
    let payload: String = row.try_get("payload")?;
    let predecessors = parse(row, "order_id").map_or(Vec::new(), |order| {
        EventIds::of_stored(order, &payload).predecessors(id)
    });
    Ok(ClaimedEvent {
        event: Event {
            id,
            payload,
            attempts,
        },
        rejections: row
            .try_get::<i64, _>("refusals")?
            .try_into()
            .unwrap_or_default(),
        predecessors,
    })
}
