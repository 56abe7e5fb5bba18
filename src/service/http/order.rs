//! Routes that create, read, list and cancel orders.

use std::fmt;
use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use jiff::Timestamp;
use serde::Deserialize;
use tokio::time::Instant;
use uuid::Uuid;

use super::extract::{AppState, Body, IdempotencyKey, OptionalBody, Path, Query};
use super::order_ids::OrderIds;
use super::page::{Listed, Page, PageQuery};
use super::{peer, problem};
use crate::app::App;
use crate::auth::Scope;
use crate::domain::activity::UserId;
use crate::domain::error::{ProblemType, Refusal};
use crate::domain::order::{Line, NewOrder, Order, OrderId, OrderState};
use crate::domain::outcome::Outcome;
use crate::store::OrdersOf;

/// A buyer and the items to buy.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PurchaseRequest {
    user_id: UserId,
    /// The quantities must add up to at most the activity's `units_per_user_max`.
    #[schema(min_items = 1)]
    lines: Vec<Line>,
}

impl PurchaseRequest {
    pub(super) fn into_order(
        self,
        activity: Uuid,
        order_ids: &OrderIds,
        headers: &HeaderMap,
    ) -> Result<NewOrder, Refusal> {
        let key = IdempotencyKey::require(headers)?;
        let id = order_ids.derive(activity, &self.user_id, key);
        NewOrder::new(id, self.user_id, self.lines)
    }
}

/// Purchase
///
/// Creates an order for a user. Requests with the same user, idempotency key and body create at
/// most one order, so they are safe to retry.
#[utoipa::path(
    post,
    path = "/v1/activities/{id}/orders",
    operation_id = "purchase",
    params(("id" = Uuid, Path), IdempotencyKey),
    request_body = PurchaseRequest,
    responses(
        (
            status = 201,
            description = "The order is committed to the database and awaits payment.",
            body = Order,
            headers(("Location" = String, description = "The path of the order.")),
        ),
        (
            status = 202,
            description = "The order is queued (`booking` is `async`) and may still be rejected.",
            body = Order,
            headers(("Location" = String, description = "The path of the order.")),
        ),
        (
            status = 200,
            description = "The request is a replay. The body is the order in its current state.",
            body = Order,
            headers(("Idempotent-Replay" = String, description = "Always `true`.")),
        ),
    ),
    extensions(("x-problems" = json!([
        ProblemType::NotFound,
        ProblemType::SoldOut,
        ProblemType::AlreadyPurchased,
        ProblemType::ActivityNotOpen,
        ProblemType::ActivityEnded,
        ProblemType::IdempotencyKeyReused,
        ProblemType::Limited,
        ProblemType::ActivityPaused,
    ]))),
)]
pub(super) async fn purchase(
    State(app): AppState,
    Path(activity): Path<Uuid>,
    order_ids: OrderIds,
    headers: HeaderMap,
    Body(request): Body<PurchaseRequest>,
) -> Result<Response, Refusal> {
    let order = request.into_order(activity, &order_ids, &headers)?;
    Ok(buy(&app, order).await)
}

pub(super) async fn buy(app: &App, order: NewOrder) -> Response {
    let id = order.id;
    let location = || [(header::LOCATION, format!("/v1/orders/{id}"))];
    let order = Arc::new(order);
    let arrived = Instant::now();
    let result = tokio::select! {
        biased;
        // A closed connection means that the caller has gone. This drops the purchase, which withdraws it.
        () = peer::disconnect() => return Refusal::OutcomeUnknown.into_response(),
        result = app.purchase(&order, arrived) => result,
    };
    match result {
        Ok(Outcome::Booked(order)) => {
            (StatusCode::CREATED, location(), Json(order)).into_response()
        }
        Ok(Outcome::Accepted(order) | Outcome::AcceptedAgain(order)) => {
            (StatusCode::ACCEPTED, location(), Json(order)).into_response()
        }
        Ok(Outcome::Replayed(order)) => {
            ([("idempotent-replay", "true")], Json(order)).into_response()
        }
        Err(refusal) => {
            let retry_s = app.retry_after_s(&order, arrived, &refusal);
            problem::respond(refusal, retry_s)
        }
    }
}

/// The owner of an order. Knowing an order id does not grant access to the order, so only an
/// operator may omit `user_id`.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OfUser {
    pub user_id: Option<UserId>,
}

impl OfUser {
    /// Returns the user who must own the order, or `None` if an operator omitted the user.
    pub(super) fn required_for(&self, scope: Scope) -> Result<Option<&UserId>, Refusal> {
        match &self.user_id {
            None if scope != Scope::Operator => Err(Refusal::invalid_field(
                "/user_id",
                "user_id is required, except for operators",
            )),
            user => Ok(user.as_ref()),
        }
    }
}

/// Read an order
///
/// Returns the order if it belongs to `user_id`. Only an operator may omit `user_id`.
#[utoipa::path(
    get,
    path = "/v1/orders/{id}",
    operation_id = "read-order",
    params(("id" = OrderId, Path), ("user_id" = inline(Option<UserId>), Query)),
    responses((status = 200, description = "The order in its current state.", body = Order)),
    extensions(("x-problems" = json!([ProblemType::OrderNotFound]))),
)]
pub(super) async fn read(
    State(app): AppState,
    Extension(scope): Extension<Scope>,
    Path(id): Path<OrderId>,
    Query(owner): Query<OfUser>,
) -> Result<Json<Order>, Refusal> {
    // The user is in the query here, so the error must not point into a body.
    let user = owner.required_for(scope).map_err(Refusal::invalid)?;
    app.order(id, user).await.map(Json)
}

/// Cancel an order
///
/// Closes an unpaid order and returns any units that it holds. The request is idempotent. An accepted
/// order that the database keeps refusing becomes `REJECTED` instead.
#[utoipa::path(
    post,
    path = "/v1/orders/{id}/cancel",
    operation_id = "cancel-order",
    params(("id" = OrderId, Path)),
    request_body = OfUser,
    responses((status = 200, description = "The closed order.", body = Order)),
    extensions(("x-problems" = json!([
        ProblemType::OrderNotFound,
        ProblemType::NotAllowedInState,
    ]))),
)]
pub(super) async fn cancel(
    State(app): AppState,
    Extension(scope): Extension<Scope>,
    Path(id): Path<OrderId>,
    OptionalBody(owner): OptionalBody<OfUser>,
) -> Result<Json<Order>, Refusal> {
    let owner = owner.unwrap_or(OfUser { user_id: None });
    app.cancel(id, owner.required_for(scope)?).await.map(Json)
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct StatusPageQuery {
    status: Option<OrderState>,
    cursor: Option<String>,
    limit: Option<i64>,
}

/// List an activity's orders
///
/// Returns the orders of all users, newest first.
#[utoipa::path(
    get,
    path = "/v1/activities/{id}/orders",
    operation_id = "list-orders-of-activity",
    params(
        ("id" = Uuid, Path),
        (
            "status" = Option<OrderState>,
            Query,
            description = "Selects only the orders in this state, which must not be `ACCEPTED`.",
        ),
        PageQuery<String>,
    ),
    responses(Page<Order>),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
pub(super) async fn list_by_activity(
    State(app): AppState,
    Path(activity): Path<Uuid>,
    Query(StatusPageQuery {
        status,
        cursor,
        limit,
    }): Query<StatusPageQuery>,
) -> Result<Json<Page<Order>>, Refusal> {
    if status == Some(OrderState::Accepted) {
        return Err(Refusal::invalid(
            "status: accepted orders are only in Redis; GET /v1/activities/{id}/reconciliation has \
             the oldest as holds",
        ));
    }
    let query = PageQuery { cursor, limit };
    let page = list(&app, OrdersOf::Activity(activity, status), &query).await?;
    if page.items.is_empty() {
        // A mistyped id must not look like a sale without orders.
        app.store.activity(activity).await?;
    }
    Ok(page)
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct UserPageQuery {
    user_id: UserId,
    cursor: Option<String>,
    limit: Option<i64>,
}

/// List a user's orders
///
/// Returns the user's orders in all activities but rehearsals, newest first.
#[utoipa::path(
    get,
    path = "/v1/orders",
    operation_id = "list-orders-of-user",
    params(("user_id" = inline(UserId), Query), PageQuery<String>),
    responses(Page<Order>),
)]
pub(super) async fn list_by_user(
    State(app): AppState,
    Query(UserPageQuery {
        user_id,
        cursor,
        limit,
    }): Query<UserPageQuery>,
) -> Result<Json<Page<Order>>, Refusal> {
    list(&app, OrdersOf::User(&user_id), &PageQuery { cursor, limit }).await
}

async fn list(
    app: &App,
    of: OrdersOf<'_>,
    query: &PageQuery<String>,
) -> Result<Json<Page<Order>>, Refusal> {
    let read = |after: Option<SortKey>, size| {
        app.store
            .orders(of, after.map(|key| (key.created_at, key.purchase)), size)
    };
    query
        .read(query.position(SortKey::parse)?, read)
        .await
        .map(Json)
}

#[derive(Debug, Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct SearchQuery {
    /// The start of the part after the dot in an order's id, as the console shows it.
    #[param(pattern = "^[0-9a-fA-F-]{8,36}$")]
    short_id: String,
}

/// Find orders by short id
///
/// Returns up to 100 orders that are in the database or that it keeps refusing, in all activities but rehearsals.
#[utoipa::path(
    get,
    path = "/v1/orders/search",
    operation_id = "search-orders",
    params(SearchQuery),
    responses((status = 200, description = "The matching orders.", body = Vec<Order>)),
)]
pub(super) async fn search(
    State(app): AppState,
    Query(SearchQuery { short_id }): Query<SearchQuery>,
) -> Result<Json<Vec<Order>>, Refusal> {
    const MATCHES_MAX: i64 = 100;

    let is_allowed = |byte: u8| byte.is_ascii_hexdigit() || byte == b'-';
    if !(8..=36).contains(&short_id.len()) || !short_id.bytes().all(is_allowed) {
        return Err(Refusal::invalid(
            "short_id must be the first 8 to 36 characters after the dot of an order's id",
        ));
    }
    let prefix = short_id.to_lowercase();
    let mut orders = app.store.orders_by_prefix(&prefix, MATCHES_MAX).await?;
    let missing = MATCHES_MAX as usize - orders.len();
    let mut stuck = app.stuck_orders(&prefix, missing).await?;
    stuck.retain(|order| orders.iter().all(|stored| stored.id != order.id));
    orders.extend(stuck);
    Ok(Json(orders))
}

/// An order's position in a list. Its text is `<creation time in milliseconds>.<purchase id>`.
pub(super) struct SortKey {
    created_at: Timestamp,
    purchase: Uuid,
}

impl SortKey {
    fn parse(cursor: &str) -> Option<Self> {
        let (created_ms, purchase) = cursor.split_once('.')?;
        Some(Self {
            created_at: Timestamp::from_millisecond(created_ms.parse().ok()?).ok()?,
            purchase: purchase.parse().ok()?,
        })
    }
}

impl fmt::Display for SortKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.created_at.as_millisecond(), self.purchase)
    }
}

impl Listed for Order {
    type Position = SortKey;

    fn position(&self) -> SortKey {
        SortKey {
            created_at: self.created_at,
            purchase: self.id.purchase,
        }
    }

    fn skus(&self) -> usize {
        self.lines.len()
    }
}
