//! The problems of the OpenAPI document: one refusal of each type, answered as it would be.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use axum::response::IntoResponse;
use jiff::Timestamp;
use serde_json::{Value, json};
use utoipa::PartialSchema;
use uuid::Uuid;

use super::operation::headers;
use crate::domain::activity::Sku;
use crate::domain::error::Refusal;
use crate::domain::order::{OrderId, OrderState};

/// A refusal as its client sees it.
struct Problem {
    name: &'static str,
    status: u16,
    headers: Vec<String>,
    body: Value,
}

fn refusals() -> Vec<Refusal> {
    let sku = Sku::try_from("tea".to_string()).expect("a valid SKU");
    let order_id = OrderId {
        activity: Uuid::nil(),
        purchase: Uuid::nil(),
    };
    let at = Timestamp::UNIX_EPOCH;
    vec![
        Refusal::invalid("lines must have entries"),
        Refusal::Unauthorized,
        Refusal::Forbidden,
        Refusal::ForeignOrigin,
        Refusal::NotFound { what: "activity" },
        Refusal::MethodNotAllowed,
        Refusal::RequestTimeout,
        Refusal::ContentTooLarge,
        Refusal::UriTooLong,
        Refusal::UnsupportedMediaType,
        Refusal::MisdirectedRequest,
        Refusal::HeaderFieldsTooLarge,
        Refusal::OrderNotFound,
        Refusal::ActivityExists,
        Refusal::IdempotencyKeyReused,
        Refusal::SoldOut { sku, left: 0 },
        Refusal::AlreadyPurchased {
            order_id,
            status: OrderState::PendingPayment,
        },
        Refusal::ActivityNotOpen { opens_at: at },
        Refusal::ActivityEnded { closes_at: at },
        Refusal::NotAllowedInState {
            status: OrderState::Paid,
        },
        Refusal::Limited {
            limit: "user",
            quota: 10,
            wait_s: 1,
        },
        Refusal::ActivityPaused,
        Refusal::Busy,
        Refusal::OutcomeUnknown,
        Refusal::Unavailable {
            server: "the database",
        },
        Refusal::Internal,
        Refusal::Conflict,
    ]
}

static PROBLEMS: LazyLock<Vec<Problem>> = LazyLock::new(|| {
    let problem = |refusal: Refusal| {
        let (name, body) = (refusal.name(), refusal.problem());
        let answer = refusal.into_response();
        Problem {
            name,
            status: answer.status().as_u16(),
            headers: answer.headers().keys().map(ToString::to_string).collect(),
            body: serde_json::from_str(&body).unwrap_or_default(),
        }
    };
    refusals().into_iter().map(problem).collect()
});

/// What these problems look like as answers, by status.
pub(super) fn responses(names: &[&str]) -> Vec<(u16, Value)> {
    let mut by_status: BTreeMap<u16, Vec<&Problem>> = BTreeMap::new();
    for name in names {
        let problem = PROBLEMS.iter().find(|problem| problem.name == *name);
        let problem = problem.unwrap_or_else(|| panic!("there is no refusal {name}"));
        by_status.entry(problem.status).or_default().push(problem);
    }
    let response = |(status, problems): (u16, Vec<&Problem>)| {
        let titles: Vec<&str> = problems
            .iter()
            .filter_map(|problem| problem.body["title"].as_str())
            .collect();
        let types: Vec<&Value> = problems
            .iter()
            .map(|problem| &problem.body["type"])
            .collect();
        let example = |problem: &&Problem| {
            (
                problem.name,
                json!({"$ref": format!("#/components/examples/{}", problem.name)}),
            )
        };
        let examples: BTreeMap<&str, Value> = problems.iter().map(example).collect();
        let schema = json!({"$ref": "#/components/schemas/Problem", "properties": {"type": {"enum": types}}});
        let response = json!({
            "description": titles.join(". ") + ".",
            "headers": headers(&problems.iter().flat_map(|problem| &problem.headers).collect::<Vec<_>>()),
            "content": {"application/problem+json": {"schema": schema, "examples": examples}},
        });
        (status, response)
    };
    by_status.into_iter().map(response).collect()
}

/// The body of each, by name. That of a wrong method has no route that it belongs to.
pub(super) fn examples() -> BTreeMap<&'static str, Value> {
    let belong = PROBLEMS
        .iter()
        .filter(|problem| problem.name != "method-not-allowed");
    belong
        .map(|problem| (problem.name, json!({"value": problem.body})))
        .collect()
}

pub(super) fn schema() -> Value {
    let types: Vec<&Value> = PROBLEMS
        .iter()
        .map(|problem| &problem.body["type"])
        .collect();
    let time = json!({"type": "string", "format": "date-time"});
    json!({
        "type": "object",
        "description": "RFC 9457. Those with `Retry-After` may be sent again with the same key.",
        "required": ["type", "title", "status", "detail"],
        "properties": {
            "type": {"enum": types, "type": "string"},
            "title": {"type": "string"},
            "status": {"type": "integer"},
            "detail": {"type": "string", "description": "What to do, for people."},
            "server": {"type": "string"}, "sku": {"type": "string"}, "left": {"type": "integer"},
            "order_id": {"type": "string"}, "order_status": OrderState::schema(),
            "opens_at": time, "closes_at": time,
        },
    })
}
