//! Finds the orders that make a purchase a replay, or its user's second purchase.

use std::sync::Arc;

use uuid::Uuid;

use super::{COLUMNS, ORDER};
use crate::domain::activity::UserId;
use crate::domain::order::{NewOrder, Order};
use crate::store::dialect::list;
use crate::store::tag::FIND_ORDERS;
use crate::store::{Dialect, Lane, Plan, Store, StoreError, Template, bind_all, placeholders};

impl Store {
    /// Returns the orders that have the same id as one of the purchases, and their users' live
    /// orders.
    pub async fn orders_of(
        &self,
        lane: Lane<'_>,
        activity: Uuid,
        new: &[Arc<NewOrder>],
    ) -> Result<Vec<Order>, StoreError> {
        static POSTGRES: Template = Template::new(|_| postgres_sql());

        if new.is_empty() {
            return Ok(Vec::new());
        }
        let activity = activity.to_string();
        let purchases: Vec<&Uuid> = new.iter().map(|order| &order.id.purchase).collect();
        let users: Vec<&UserId> = new.iter().map(|order| &order.user).collect();

        let select = if self.dialect == Dialect::Postgres {
            let select = POSTGRES.sql(self.dialect).bind(activity);
            select.bind(list(purchases)).bind(list(users))
        } else {
            let select = self.dialect.sql(&standard_sql(new.len()));
            let select = bind_all(select, &purchases).bind(activity);
            bind_all(bind_all(select, &users), &purchases)
        };
        let rows = self.rows_in(lane, Plan::Any, select).await?;
        let orders = rows.iter().map(|row| self.decode(&ORDER, row));
        let mut orders = orders.collect::<Result<Vec<_>, _>>()?;

        // Only a replay receives its whole order.
        let is_replayed = |order: &&mut Order| {
            order.was_paid() && new.iter().any(|purchase| purchase.id == order.id)
        };
        let replayed = orders.iter_mut().filter(is_replayed).collect();
        self.add_payments(lane, replayed).await?;
        Ok(orders)
    }
}

fn standard_sql(purchases: usize) -> String {
    let marks = placeholders(purchases);
    format!(
        "{FIND_ORDERS} SELECT {COLUMNS} FROM orders WHERE id IN ({marks}) \
         UNION ALL SELECT {COLUMNS} FROM orders WHERE activity_id = ? AND live_key IN ({marks}) \
         UNION ALL SELECT {COLUMNS} FROM order_tombstone WHERE id IN ({marks})"
    )
}

/// Returns a query whose parameters are the activity, a [`list`] of purchase ids and one of users.
///
/// PostgreSQL expects a new sale to have a single order. It would therefore prefer the smaller index
/// `orders_created` to the unique key on `(activity_id, live_key)`, and read the whole sale each
/// time. Only the unique key has the order that this query asks for, so it reads one entry per user.
/// It searches backwards, because the closed orders of a sale follow its live ones in that key.
/// The subqueries hide the parameters from the planner, so that one plan serves every call.
fn postgres_sql() -> String {
    let array = |list| format!("CAST((SELECT string_to_array({list}, chr(10))) AS text[])");
    format!(
        "{FIND_ORDERS} SELECT {COLUMNS} FROM orders WHERE id = ANY ({purchases})
         UNION ALL SELECT {COLUMNS} FROM unnest({users}) AS buyer, LATERAL (
           SELECT {COLUMNS}, live_key FROM orders WHERE (activity_id, live_key) <= ((SELECT $1), buyer)
           ORDER BY activity_id DESC, live_key DESC LIMIT 1) AS nearest
           WHERE activity_id = (SELECT $1) AND live_key = buyer
         UNION ALL SELECT {COLUMNS} FROM order_tombstone WHERE id = ANY ({purchases})",
        purchases = array("$2"),
        users = array("$3"),
    )
}
