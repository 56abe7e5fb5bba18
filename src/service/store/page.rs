//! Reads one page of a list, at a cost that depends neither on its position nor on table statistics.
//!
//! Every query names its index, or on PostgreSQL leaves the planner no other choice. MariaDB and
//! MySQL would otherwise find a list by its key alone, and read it from one end up to the cursor.

use sqlx::Row;

use super::{Decoder, Dialect, Lane, Store, text};
use crate::store::StoreError;

/// What a query's plan has to be.
#[derive(Clone, Copy)]
pub(super) enum Plan {
    Any,
    /// The plan must not sort, which takes three more round trips on PostgreSQL. It expects a new list to
    /// have a single row, and could otherwise take any index and sort the whole list.
    IndexOrder,
}

/// A list that is ordered by time and id.
///
/// InnoDB appends the id to every index. On PostgreSQL and SQLite, a page also reads the other rows of
/// its first and last millisecond, because an index with the id would slow down every purchase.
pub(super) struct TimeList<'a> {
    pub columns: &'a str,
    /// A table that is [restricted](Dialect::through_index) to its index on `(key, time)`.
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

/// Selects one page of a [`TimeList`].
pub(super) struct TimePage {
    pub key: String,
    /// The time and the id of the row that precedes the page.
    pub after_ms: i64,
    pub after_id: String,
    /// The last time that the page may reach.
    pub end_ms: Option<i64>,
    pub limit: i64,
}

impl Store {
    /// Reads one page of `list`. The decoder finds each row's time in the column `entry_at`.
    pub(super) async fn read_time_page<T>(
        &self,
        lane: Lane<'_>,
        plan: Plan,
        decoder: &Decoder<T>,
        list: &TimeList<'_>,
        page: &TimePage,
    ) -> Result<Vec<T>, StoreError> {
        let select = list.page_query(self.dialect);
        let end_ms = page.end_ms.unwrap_or(match list.direction {
            Direction::OldestFirst => i64::MAX,
            Direction::NewestFirst => i64::MIN,
        });
        self.read_page(lane, plan, decoder, page.limit, |last_row| {
            let (after_ms, after_id) = match last_row {
                Some(row) => (row.try_get("entry_at")?, text(row, "id")?),
                None => (page.after_ms, page.after_id.clone()),
            };
            let select = self.dialect.sql(&select).bind(page.key.clone());
            let select = select.bind(end_ms).bind(after_ms);
            Ok(select.bind(after_ms).bind(after_id))
        })
        .await
    }
}

impl TimeList<'_> {
    /// Returns a query whose parameters are the key, the time to end at, the time to continue after
    /// (twice), the id to continue after, and the row limit.
    fn page_query(&self, dialect: Dialect) -> String {
        let Self {
            columns,
            table,
            key,
            filter,
            time,
            direction,
        } = self;
        let (after, before, order) = match direction {
            Direction::OldestFirst => ('>', '<', "ASC"),
            Direction::NewestFirst => ('<', '>', "DESC"),
        };
        let select = format!("SELECT {columns}, {time} AS entry_at FROM {table} WHERE {filter}");

        // Each planner turns another form of the same condition into a range of the index.
        let follows = match dialect {
            Dialect::Mariadb | Dialect::Mysql => {
                format!("({time} {after} ? OR ({time} = ? AND id {after} ?))")
            }
            Dialect::Sqlite | Dialect::Postgres => {
                format!("{time} {after}= ? AND ({time} <> ? OR id {after} ?)")
            }
        };
        let range = format!("{time} {before}= ? AND {follows}");
        if dialect != Dialect::Postgres {
            return format!(
                "{select} AND {key} = ? AND {range} ORDER BY {time} {order}, id {order} LIMIT ?"
            );
        }

        // The inner query asks only for the index's own order, so that it needs no sort. Its
        // subqueries hide the values from the planner, so that one plan serves every call.
        format!(
            "SELECT page.* FROM ({select} AND {key} = (SELECT ?) AND {range} \
               ORDER BY {time} {order} FETCH FIRST (SELECT ?) ROWS WITH TIES) page \
             ORDER BY entry_at {order}, id {order} LIMIT $6"
        )
    }
}
