//! The query for one page of a list that is ordered by time and id.

use super::{Dialect, Store};

/// A list whose table has an index on `(key, time)`.
pub(super) struct TimeList<'a> {
    pub columns: &'a str,
    pub table: &'a str,
    pub key: &'a str,
    pub filter: &'a str,
    pub time: &'a str,
    pub direction: Direction,
}

#[derive(Clone, Copy)]
pub(super) enum Direction {
    OldestFirst,
    NewestFirst,
}

impl Store {
    /// Returns a handle for the pages of a sale, whose reads take three more round trips on PostgreSQL.
    /// It expects a new sale to have a single row, and could otherwise take any index and sort the whole sale.
    pub(super) fn without_sorts(&self) -> Self {
        Self {
            read_settings: (self.dialect == Dialect::Postgres)
                .then_some("SET LOCAL enable_sort = off"),
            ..self.clone()
        }
    }
}

impl TimeList<'_> {
    /// Returns a query for the columns, and for the time as `entry_at`. Its parameters are the key,
    /// the time to continue after (twice), the id to continue after, and the row limit.
    pub(crate) fn page_query(&self, dialect: Dialect) -> String {
        let Self {
            columns,
            table,
            key,
            filter,
            time,
            direction,
        } = self;
        let (after, order) = match direction {
            Direction::OldestFirst => ('>', "ASC"),
            Direction::NewestFirst => ('<', "DESC"),
        };
        let select = format!("SELECT {columns}, {time} AS entry_at FROM {table} WHERE {filter}");
        if dialect != Dialect::Postgres {
            return format!(
                "{select} AND {key} = ? AND {time} {after}= ? AND ({time} {after} ? OR id {after} ?) \
                 ORDER BY {time} {order}, id {order} LIMIT ?"
            );
        }

        // The inner query asks only for the index's own order, so that it needs no sort. Its
        // subqueries hide the values from the planner, so that one plan serves every call.
        format!(
            "SELECT page.* FROM ({select} AND {key} = (SELECT $1) AND {time} {after}= $2 \
               AND ({time} <> $3 OR id {after} $4) \
               ORDER BY {time} {order} FETCH FIRST (SELECT $5) ROWS WITH TIES) page \
             ORDER BY entry_at {order}, id {order} LIMIT $5"
        )
    }
}
