//! The route that lists an activity's stock movements.

use axum::Json;
use axum::extract::State;
use uuid::Uuid;

use super::extract::{AppState, Path, Query};
use super::page::{Listed, Page, PageQuery};
use crate::domain::error::{ProblemType, Refusal};
use crate::store::{LedgerEntry, LedgerPosition};

/// Read the stock ledger
///
/// Returns the initial stock and every change to it, oldest first. If the stock does not change
/// while the pages are read, each SKU's `units` add up to its available stock.
#[utoipa::path(
    get,
    path = "/v1/activities/{id}/ledger",
    operation_id = "read-ledger",
    params(("id" = Uuid, Path), PageQuery<String>),
    responses(Page<LedgerEntry>),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
pub(super) async fn read(
    State(app): AppState,
    Path(id): Path<Uuid>,
    Query(query): Query<PageQuery<String>>,
) -> Result<Json<Page<LedgerEntry>>, Refusal> {
    let after = query.position(LedgerPosition::parse)?;
    let read = |after, size| app.store.ledger(id, after, size);
    query.read(after, read).await.map(Json)
}

impl Listed for LedgerEntry {
    type Position = LedgerPosition;

    fn position(&self) -> LedgerPosition {
        self.position
    }
}
