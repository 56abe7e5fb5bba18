//! Describes error responses in the OpenAPI document.
//!
//! Status codes, headers and bodies are taken from a rendered example of each [`Refusal`], so they
//! match what the service sends.

use std::collections::BTreeMap;

use axum::response::IntoResponse;
use jiff::Timestamp;
use serde_json::{Value, json};
use strum::{IntoEnumIterator, VariantArray};
use uuid::Uuid;

use crate::domain::activity::Sku;
use crate::domain::busy::BusyCause;
use crate::domain::error::{PROBLEM_JSON, ProblemType, Refusal};
use crate::domain::order::{OrderId, OrderState};

/// The name and description of each header that an error response can have.
const HEADERS: [(&str, &str); 4] = [
    (
        "Retry-After",
        "Seconds to wait before retrying with the same idempotency key.",
    ),
    (
        "RateLimit",
        "The exceeded limit, its remaining quota and the seconds until more is available.",
    ),
    ("RateLimit-Policy", "The exceeded limit and its quota."),
    ("WWW-Authenticate", "The bearer token challenge."),
];

fn example(problem: ProblemType) -> Refusal {
    match problem {
        ProblemType::InvalidRequest => Refusal::invalid_field("/lines", "lines must not be empty"),
        ProblemType::Unauthorized => Refusal::Unauthorized,
        ProblemType::Forbidden => Refusal::Forbidden,
        ProblemType::ForeignOrigin => Refusal::ForeignOrigin,
        ProblemType::NotFound => Refusal::NotFound { what: "activity" },
        ProblemType::MethodNotAllowed => Refusal::MethodNotAllowed,
        ProblemType::RequestTimeout => Refusal::RequestTimeout,
        ProblemType::ContentTooLarge => Refusal::ContentTooLarge,
        ProblemType::UriTooLong => Refusal::UriTooLong,
        ProblemType::UnsupportedMediaType => Refusal::UnsupportedMediaType,
        ProblemType::MisdirectedRequest => Refusal::MisdirectedRequest,
        ProblemType::HeaderFieldsTooLarge => Refusal::HeaderFieldsTooLarge,
        ProblemType::OrderNotFound => Refusal::OrderNotFound,
        ProblemType::ActivityExists => Refusal::ActivityExists,
        ProblemType::IdempotencyKeyReused => Refusal::IdempotencyKeyReused,
        ProblemType::SoldOut => Refusal::SoldOut {
            sku: Sku::try_from("tea".to_string()).expect("a valid SKU"),
            left: 0,
        },
        ProblemType::AlreadyPurchased => Refusal::AlreadyPurchased {
            order_id: OrderId {
                activity: Uuid::nil(),
                purchase: Uuid::nil(),
            },
            status: OrderState::PendingPayment,
        },
        ProblemType::ActivityNotOpen => Refusal::ActivityNotOpen {
            opens_at: Timestamp::UNIX_EPOCH,
        },
        ProblemType::ActivityEnded => Refusal::ActivityEnded {
            closes_at: Timestamp::UNIX_EPOCH,
        },
        ProblemType::NotAllowedInState => Refusal::NotAllowedInState {
            status: OrderState::Paid,
        },
        ProblemType::Limited => Refusal::Limited {
            limit: "user",
            quota: 10,
            wait_s: 1,
        },
        ProblemType::ActivityPaused => Refusal::ActivityPaused,
        ProblemType::Busy => BusyCause::LockWait.into(),
        ProblemType::OutcomeUnknown => Refusal::OutcomeUnknown,
        ProblemType::Unavailable => Refusal::Unavailable {
            server: "the database",
        },
        ProblemType::Internal => Refusal::Internal,
        ProblemType::Conflict => Refusal::Conflict,
    }
}

fn body(refusal: &Refusal) -> Value {
    serde_json::from_str(&refusal.problem()).unwrap_or_default()
}

/// Returns one OpenAPI response for each status code that `problems` use.
pub(super) fn responses(problems: &[ProblemType]) -> BTreeMap<u16, Value> {
    let mut by_status: BTreeMap<u16, Vec<Refusal>> = BTreeMap::new();
    for refusal in problems.iter().copied().map(example) {
        by_status.entry(refusal.status()).or_default().push(refusal);
    }
    by_status
        .into_iter()
        .map(|(status, refusals)| (status, response(&refusals)))
        .collect()
}

/// Describes a response that is any one of `refusals`.
fn response(refusals: &[Refusal]) -> Value {
    let mut examples = json!({});
    let mut headers = json!({});
    for refusal in refusals {
        let name = refusal.name();
        examples[name] = json!({"$ref": format!("#/components/examples/{name}")});

        let rendered = refusal.clone().into_response();
        for (header, description) in HEADERS {
            if rendered.headers().contains_key(header) {
                headers[header] = json!({"description": description, "schema": {"type": "string"}});
            }
        }
    }

    let titles: Vec<&str> = refusals.iter().map(Refusal::title).collect();
    // Client generators reject a reference that narrows `type`, so only the examples list the types.
    let schema = json!({"$ref": "#/components/schemas/Problem"});
    json!({
        "description": titles.join(". ") + ".",
        "headers": headers,
        "content": {PROBLEM_JSON: {"schema": schema, "examples": examples}},
    })
}

/// Returns the example bodies by name, except `method-not-allowed`, which belongs to no operation.
pub(super) fn examples() -> Value {
    ProblemType::iter()
        .filter(|problem| *problem != ProblemType::MethodNotAllowed)
        .map(example)
        .map(|refusal| (refusal.name(), json!({"value": body(&refusal)})))
        .collect()
}

/// Returns the schema that all error bodies share.
pub(super) fn schema() -> Value {
    let types: Vec<String> = ProblemType::iter()
        .map(|problem| example(problem).type_uri())
        .collect();
    let time = json!({"type": "string", "format": "date-time"});
    json!({
        "type": "object",
        "description": "An RFC 9457 problem. If the response has a `Retry-After` header, retry \
                        with the same idempotency key.",
        "required": ["type", "title", "status", "detail"],
        "properties": {
            "type": {"enum": types, "type": "string"},
            "title": {"type": "string"},
            "status": {"type": "integer"},
            "detail": {"type": "string", "description": "A human-readable explanation."},
            "pointer": {
                "type": "string",
                "description": "The JSON Pointer to the field of the body that is invalid or missing.",
            },
            "scope": {"type": "string", "description": "The scope that the route requires."},
            "cause": {
                "enum": BusyCause::VARIANTS,
                "type": "string",
                "description": "Why the service was `busy`.",
            },
            "server": {"type": "string"},
            "sku": {"type": "string"},
            "left": {"type": "integer", "format": "int64"},
            "order_id": {"$ref": "#/components/schemas/OrderId"},
            "order_status": {"$ref": "#/components/schemas/OrderState"},
            "opens_at": time,
            "closes_at": time,
        },
    })
}
