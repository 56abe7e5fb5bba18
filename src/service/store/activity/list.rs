//! Lists activities.

use jiff::Timestamp;
use strum::IntoEnumIterator;
use uuid::Uuid;

use super::{ACTIVITY, COLUMNS};
use crate::domain::activity::{Activity, ActivityFilter, ActivityState, Group, Phase, Position};
use crate::store::settings::READER_VERSION;
use crate::store::{Lane, Plan, Store, StoreError, text};

type Listed = (Activity, ActivityState);

impl Store {
    /// Lists activities in descending order of id. For generated ids, that is newest first.
    pub(crate) async fn activities(
        &self,
        filter: ActivityFilter,
        after: Option<Uuid>,
        limit: i64,
    ) -> Result<Vec<Listed>, StoreError> {
        let select = page_query(filter, "TRUE");
        self.read_page_by_id(
            Lane::List,
            Plan::Any,
            &ACTIVITY,
            &select,
            &id_bound(after),
            limit,
        )
        .await
    }

    /// Lists activities by [`Group`], and in descending order of id within each.
    pub(crate) async fn activities_running_first(
        &self,
        filter: ActivityFilter,
        now: Timestamp,
        after: Option<Position>,
        limit: usize,
    ) -> Result<Vec<(Position, Listed)>, StoreError> {
        let grouped_at = after.map_or(now, |after| after.grouped_at);
        let groups = Group::iter().filter(|group| after.is_none_or(|after| *group >= after.group));

        let mut page: Vec<(Position, Listed)> = Vec::new();
        for group in groups {
            let after_id = after
                .filter(|after| after.group == group)
                .map(|after| after.id);
            let members = self.read_group(filter, group, grouped_at, after_id, limit as i64);
            for (activity, state) in members.await? {
                let id = activity.id;
                // An activity that is closed between two of these queries is in both results.
                if page.iter().all(|(listed, _)| listed.id != id) {
                    page.push((
                        Position {
                            grouped_at,
                            group,
                            id,
                        },
                        (activity, state),
                    ));
                }
            }
            if page.len() >= limit {
                break;
            }
        }
        page.truncate(limit);
        Ok(page)
    }

    async fn read_group(
        &self,
        filter: ActivityFilter,
        group: Group,
        grouped_at: Timestamp,
        after: Option<Uuid>,
        limit: i64,
    ) -> Result<Vec<Listed>, StoreError> {
        let condition = group_condition(group);
        let select = page_query(filter, &condition);
        self.read_page(Lane::List, Plan::Any, &ACTIVITY, limit, |last_row| {
            let after = last_row.map_or(Ok(id_bound(after)), |row| text(row, "id"))?;
            let mut statement = self.dialect.sql(&select);
            for _parameter in condition.matches('?') {
                statement = statement.bind(grouped_at.as_millisecond());
            }
            Ok(statement.bind(after))
        })
        .await
    }
}

/// Returns a query whose parameters are those of `condition`, the [`id_bound`] and the row limit.
fn page_query(filter: ActivityFilter, condition: &str) -> String {
    let phase = filter.phase.map_or("TRUE", phase_condition);
    let strategy = filter
        .strategy
        .map_or("TRUE".to_string(), |kind| format!("strategy = '{kind}'"));
    let rehearsals = if filter.includes_rehearsals {
        "TRUE"
    } else {
        "is_rehearsal = 0"
    };
    format!(
        "SELECT {COLUMNS} FROM activity WHERE min_reader_version <= {READER_VERSION} \
         AND {phase} AND {strategy} AND {rehearsals} AND {condition} \
         AND id < ? ORDER BY id DESC LIMIT ?"
    )
}

/// Returns the text that all ids of a page are less than.
fn id_bound(after: Option<Uuid>) -> String {
    after.map_or("~".to_string(), |id| id.to_string())
}

fn phase_condition(phase: Phase) -> &'static str {
    match phase {
        Phase::Closed => "state = 'CLOSED'",
        Phase::Ended => "state <> 'CLOSED' AND closes_at <= {now}",
        Phase::Scheduled => "state <> 'CLOSED' AND opens_at > {now} AND closes_at > {now}",
        Phase::Open => "state = 'OPEN' AND opens_at <= {now} AND closes_at > {now}",
        Phase::Paused => "state = 'PAUSED' AND opens_at <= {now} AND closes_at > {now}",
    }
}

/// Returns a condition in which every parameter is the time that decides the groups.
fn group_condition(group: Group) -> String {
    // `settled_at` has an index, so the first two groups need not read all past sales.
    const NOT_OVER: &str = "settled_at IS NULL AND state <> 'CLOSED' AND closes_at > ?";
    match group {
        Group::Running => format!("{NOT_OVER} AND opens_at <= ?"),
        Group::Scheduled => format!("{NOT_OVER} AND opens_at > ?"),
        Group::Over => format!("NOT ({NOT_OVER})"),
    }
}
