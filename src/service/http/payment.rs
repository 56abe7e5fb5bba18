//! Routes that record payments and track the refunds that are due.

use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::extract::{AppState, Body, OptionalBody, Path, Query};
use super::order::OfUser;
use super::page::{Listed, Page, PageQuery};
use crate::auth::Scope;
use crate::domain::activity::UserId;
use crate::domain::error::{ProblemType, Refusal};
use crate::domain::order::{Order, OrderId, RefundedUnits};
use crate::store::{Payment, PaymentOutcome, Refund};

/// A transaction that a payment provider has completed.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PaymentRequest {
    user_id: Option<UserId>,
    /// The payment provider's name, at most 64 bytes of UTF-8.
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

/// The outcome of a payment and the resulting order.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct PaymentResult {
    /// `REFUND_DUE` means that the order was not payable and the payment must be refunded.
    outcome: PaymentOutcome,
    order: Order,
}

/// Pay for an order
///
/// Records a provider's transaction once. If the order is not payable, a refund becomes due. With
/// `deduct: on-payment`, this includes an order whose units have been sold to others.
#[utoipa::path(
    post,
    path = "/v1/orders/{id}/payments",
    operation_id = "pay-order",
    params(("id" = OrderId, Path)),
    request_body = PaymentRequest,
    responses((status = 200, description = "The outcome of the payment.", body = PaymentResult)),
    extensions(("x-problems" = json!([ProblemType::OrderNotFound]))),
)]
pub(super) async fn pay(
    State(app): AppState,
    Extension(scope): Extension<Scope>,
    Path(id): Path<OrderId>,
    Body(request): Body<PaymentRequest>,
) -> Result<Json<PaymentResult>, Refusal> {
    check_text("provider", &request.provider, 64)?;
    check_text("provider_txn", &request.provider_txn, 255)?;

    let owner = OfUser {
        user_id: request.user_id,
    };
    let payment = Payment {
        provider: request.provider,
        provider_txn: request.provider_txn,
    };
    let (outcome, order) = app.pay(id, owner.required_for(scope)?, &payment).await?;
    Ok(Json(PaymentResult { outcome, order }))
}

fn check_text(field: &str, text: &str, bytes_max: usize) -> Result<(), Refusal> {
    if !(1..=bytes_max).contains(&text.len()) || text.chars().any(char::is_control) {
        return Err(Refusal::invalid_field(
            &format!("/{field}"),
            format!("{field} must have 1 to {bytes_max} bytes and no control characters"),
        ));
    }
    Ok(())
}

/// The options of a refund.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RefundRequest {
    /// Whether the units are for sale again. If not, they are removed from the total stock.
    #[schema(default = true)]
    restock: Option<bool>,
}

/// Refund an order
///
/// Closes a paid order with the reason `refund`, and makes its payment a due refund. Only the first
/// request has an effect.
#[utoipa::path(
    post,
    path = "/v1/orders/{id}/refund",
    operation_id = "refund-order",
    params(("id" = OrderId, Path)),
    request_body = Option<RefundRequest>,
    responses((status = 200, description = "The closed order.", body = Order)),
    extensions(("x-problems" = json!([
        ProblemType::OrderNotFound,
        ProblemType::NotAllowedInState,
    ]))),
)]
pub(super) async fn refund(
    State(app): AppState,
    Path(id): Path<OrderId>,
    OptionalBody(request): OptionalBody<RefundRequest>,
) -> Result<Json<Order>, Refusal> {
    let units = match request.and_then(|request| request.restock) {
        Some(false) => RefundedUnits::WriteOff,
        Some(true) | None => RefundedUnits::Restock,
    };
    app.refund(id, units).await.map(Json)
}

/// List due refunds
///
/// Returns the payments of refunded orders, and those that could not be applied to their orders.
#[utoipa::path(
    get,
    path = "/v1/refunds",
    operation_id = "list-refunds",
    params(PageQuery<Uuid>),
    responses(Page<Refund>),
)]
pub(super) async fn list_refunds(
    State(app): AppState,
    Query(query): Query<PageQuery<Uuid>>,
) -> Result<Json<Page<Refund>>, Refusal> {
    let read = |after, size| app.store.refunds(after, size);
    query.read(query.cursor, read).await.map(Json)
}

impl Listed for Refund {
    type Position = Uuid;

    fn position(&self) -> Uuid {
        self.id
    }
}

/// Mark a refund as done
///
/// Records that the payment was refunded. The request is idempotent.
#[utoipa::path(
    post,
    path = "/v1/refunds/{id}/done",
    operation_id = "finish-refund",
    params(("id" = Uuid, Path)),
    responses((status = 204, description = "The refund is recorded.")),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
pub(super) async fn finish_refund(
    State(app): AppState,
    Path(id): Path<Uuid>,
) -> Result<StatusCode, Refusal> {
    app.store.refund_done(id).await?;
    Ok(StatusCode::NO_CONTENT)
}
