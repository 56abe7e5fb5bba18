//! Orders: bought, read, cancelled and paid, each under the name of its user.

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Body, List, Page, Path, Query, Scope, Shared, idempotency_key};
use crate::domain::activity::UserId;
use crate::domain::error::Refusal;
use crate::domain::order::{Line, NewOrder, Order, OrderId};
use crate::service::app::Outcome;
use crate::service::legacy::OrderIds;
use crate::service::store::{OrdersOf, Payment, PaymentOutcome};

#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PurchaseRequest {
    user_id: UserId,
    /// The quantities may add up to the activity's `units_per_user_max`.
    #[schema(min_items = 1)]
    lines: Vec<Line>,
}

pub(super) async fn purchase(
    State(app): Shared,
    Path(activity): Path<Uuid>,
    order_ids: OrderIds,
    headers: HeaderMap,
    Body(request): Body<PurchaseRequest>,
) -> Result<Response, Refusal> {
    let id = order_ids.derive(activity, &request.user_id, idempotency_key(&headers)?);
    let location = [(header::LOCATION, format!("/v1/orders/{id}"))];
    Ok(
        match app
            .purchase(NewOrder::new(id, request.user_id, request.lines)?)
            .await?
        {
            Outcome::Booked(order) => (StatusCode::CREATED, location, Json(order)).into_response(),
            Outcome::Accepted(order) => {
                (StatusCode::ACCEPTED, location, Json(order)).into_response()
            }
            Outcome::Replayed(order) => {
                ([("idempotent-replay", "true")], Json(order)).into_response()
            }
        },
    )
}

/// Whose order it is. An id is no permission: only an operator may leave the user out.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OfUser {
    user_id: Option<UserId>,
}

impl OfUser {
    fn check(&self, scope: Scope) -> Result<Option<&UserId>, Refusal> {
        match &self.user_id {
            None if scope != Scope::Operator => {
                Err(Refusal::invalid("user_id is missing: whose order is it"))
            }
            user => Ok(user.as_ref()),
        }
    }
}

pub(super) async fn read(
    State(app): Shared,
    Extension(scope): Extension<Scope>,
    Path(id): Path<OrderId>,
    Query(of): Query<OfUser>,
) -> Result<Json<Order>, Refusal> {
    app.order(id, of.check(scope)?).await.map(Json)
}

pub(super) async fn cancel(
    State(app): Shared,
    Extension(scope): Extension<Scope>,
    Path(id): Path<OrderId>,
    Body(of): Body<OfUser>,
) -> Result<Json<Order>, Refusal> {
    app.cancel(id, of.check(scope)?).await.map(Json)
}

#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PaymentRequest {
    user_id: Option<UserId>,
    /// At most 64 bytes of UTF-8.
    #[schema(min_length = 1, max_length = 64, pattern = r"^[^\x00-\x1F\x7F-\x9F]+$")]
    provider: String,
    /// The provider's transaction id, at most 255 bytes of UTF-8.
    #[schema(
        min_length = 1,
        max_length = 255,
        pattern = r"^[^\x00-\x1F\x7F-\x9F]+$"
    )]
    provider_txn: String,
}

#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct PaymentResult {
    /// `REFUND_DUE`: the order could not take it, and the money has to go back.
    outcome: PaymentOutcome,
    order: Order,
}

pub(super) async fn pay(
    State(app): Shared,
    Extension(scope): Extension<Scope>,
    Path(id): Path<OrderId>,
    Body(request): Body<PaymentRequest>,
) -> Result<Json<PaymentResult>, Refusal> {
    let PaymentRequest {
        user_id,
        provider,
        provider_txn,
    } = request;
    for (field, text, max) in [
        ("provider", &provider, 64),
        ("provider_txn", &provider_txn, 255),
    ] {
        if !(1..=max).contains(&text.len()) || text.chars().any(char::is_control) {
            return Err(Refusal::invalid(format!(
                "{field} must have 1 to {max} bytes and no control characters"
            )));
        }
    }
    let of = OfUser { user_id };
    let (outcome, order) = app
        .pay(
            id,
            of.check(scope)?,
            &Payment {
                provider,
                provider_txn,
            },
        )
        .await?;
    Ok(Json(PaymentResult { outcome, order }))
}

/// The orders of an activity, the newest first.
pub(super) async fn list(
    State(app): Shared,
    Path(activity): Path<Uuid>,
    Query(page): Query<Page<String>>,
) -> Result<Json<List<Order>>, Refusal> {
    let orders = app
        .store
        .orders(OrdersOf::Activity(activity), before(&page)?, page.limit()?)
        .await?;
    Ok(Json(page.list(orders, cursor)))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct UserPage {
    user_id: UserId,
    cursor: Option<String>,
    limit: Option<i64>,
}

/// The orders of a user over all activities, the newest first.
pub(super) async fn list_of_user(
    State(app): Shared,
    Query(UserPage {
        user_id,
        cursor: at,
        limit,
    }): Query<UserPage>,
) -> Result<Json<List<Order>>, Refusal> {
    let page = Page { cursor: at, limit };
    let orders = app
        .store
        .orders(OrdersOf::User(&user_id), before(&page)?, page.limit()?)
        .await?;
    Ok(Json(page.list(orders, cursor)))
}

/// `<milliseconds>.<purchase>` of the last order of a page.
fn cursor(order: &Order) -> String {
    format!(
        "{}.{}",
        order.created_at.as_millisecond(),
        order.id.purchase
    )
}

fn before(page: &Page<String>) -> Result<Option<(Timestamp, Uuid)>, Refusal> {
    let Some(cursor) = &page.cursor else {
        return Ok(None);
    };
    let parse = || {
        let (at, id) = cursor.split_once('.')?;
        Some((
            Timestamp::from_millisecond(at.parse().ok()?).ok()?,
            id.parse().ok()?,
        ))
    };
    parse()
        .map(Some)
        .ok_or_else(|| Refusal::invalid("cursor must be `next` of an earlier page"))
}
