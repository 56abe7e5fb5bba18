//! The OpenAPI document: an entry for each route. Schemas come from the types of requests and answers, and problems from
//! what refusals answer.

mod operation;
mod problem;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use axum::Json;
use serde_json::{Map, Value, json};
use utoipa::PartialSchema;

use self::operation::Operation;
use super::Scope;
use super::activity::{ActivityChange, ActivityStatus};
use super::operation::StrategyStatus;
use super::order::{OfUser, PaymentRequest, PaymentResult, PurchaseRequest};
use crate::domain::activity::{Activity, UserId};
use crate::domain::order::Order;
use crate::service::app::Reconciliation;
use crate::service::store::{DeadLetter, Refund};

/// Each has a token, and a chapter of the document.
const SCOPES: [(&str, &str); 3] = [
    (
        "operator",
        "Runs sales, and may do all that the others may.",
    ),
    ("caller", "Buys, reads and cancels for its users."),
    ("payment", "Reports payments."),
];
const NOW: &str = "The activity as it stands now.";

pub(super) async fn read() -> Json<&'static Value> {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(document);
    Json(&DOCUMENT)
}

fn document() -> Value {
    let (mut paths, mut schemas) = (BTreeMap::<_, Map<_, _>>::new(), BTreeMap::new());
    schemas.insert("Problem".to_string(), problem::schema());
    for operation in operations() {
        let (method, path) = operation.route.split_once(' ').unwrap_or_default();
        schemas.extend(operation.schemas);
        paths
            .entry(path)
            .or_default()
            .insert(method.to_lowercase(), operation.object);
    }
    crate::service::legacy::describe_routes(&mut paths);
    let token = |(name, what): (&str, &str)| {
        (
            name.to_string(),
            json!({"type": "http", "scheme": "bearer", "description": what}),
        )
    };
    let tag = |(name, what): (&str, &str)| json!({"name": name, "description": what});
    let tags = SCOPES
        .into_iter()
        .chain([("public", "Needs no token.")])
        .map(tag);
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "flashlock",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Sells a limited stock to a crowd, behind a strategy chosen per activity.",
            "contact": {"name": "The operators of this service"},
            "license": {"name": "MIT OR Apache-2.0", "identifier": "MIT OR Apache-2.0"},
        },
        "servers": [{"url": "/"}],
        "tags": tags.collect::<Vec<_>>(),
        "paths": paths,
        "components": {
            "securitySchemes": SCOPES.into_iter().map(token).collect::<Map<_, _>>(),
            "schemas": schemas,
            "examples": problem::examples(),
        },
    })
}

/// As the router has them.
fn operations() -> Vec<Operation> {
    use Scope::{Caller, Operator, Payment};
    vec![
        Operation::new("POST /v1/activities", "create-activity", Operator)
            .says("Terms that are left out have their defaults.")
            .takes::<Activity>()
            .answers::<Activity>(201, "The terms of the new activity.", "Location")
            .refuses(&["activity-exists"]),
        Operation::new("PATCH /v1/activities/{id}", "change-activity", Operator)
            .says("Moves the end of a running sale, and adds units to it. Each key takes effect once.")
            .has_key()
            .takes::<ActivityChange>()
            .answers::<ActivityStatus>(200, NOW, "")
            .refuses(&["not-found", "activity-ended", "idempotency-key-reused"]),
        Operation::new("POST /v1/activities/{id}/pause", "pause-activity", Operator)
            .says("Stops new purchases. Orders are paid, cancelled and closed as before.")
            .answers::<ActivityStatus>(200, NOW, "")
            .refuses(&["not-found", "activity-ended"]),
        Operation::new("POST /v1/activities/{id}/resume", "resume-activity", Operator)
            .says("Lets a paused sale go on.")
            .answers::<ActivityStatus>(200, NOW, "")
            .refuses(&["not-found", "activity-ended"]),
        Operation::new("POST /v1/activities/{id}/close", "close-activity", Operator)
            .says("Ends a sale for good.")
            .answers::<ActivityStatus>(200, NOW, "")
            .refuses(&["not-found", "activity-ended"]),
        Operation::new("GET /v1/activities/{id}/reconciliation", "read-reconciliation", Operator)
            .says("Compares the stock with the orders, and shows what the gate holds and what was corrected.")
            .answers::<Reconciliation>(200, "The books.", "")
            .refuses(&["not-found"]),
        Operation::new("POST /v1/activities/{id}/reconciliation", "reconcile-activity", Operator)
            .says("Corrects stock and gate now. A job does so by itself, except for controls.")
            .answers::<Reconciliation>(200, "The books after that.", "")
            .refuses(&["not-found"]),
        Operation::new("GET /v1/activities/{id}/orders", "list-orders-of-activity", Operator)
            .says("The newest first.")
            .lists::<Order>(),
        Operation::new("GET /v1/outbox/dead", "list-dead-letters", Operator)
            .says("Events that their receiver has refused too often.")
            .lists::<DeadLetter>(),
        Operation::new("POST /v1/outbox/dead/{id}/replay", "replay-dead-letter", Operator)
            .says("Sends a dead letter again.")
            .answers_nothing("It will be sent.")
            .refuses(&["not-found"]),
        Operation::new("GET /v1/refunds", "list-refunds", Operator)
            .says("Payments that their order could not take: the money has to go back.")
            .lists::<Refund>(),
        Operation::new("POST /v1/refunds/{id}/done", "finish-refund", Operator)
            .says("Records that the money went back. May be repeated.")
            .answers_nothing("It is recorded.")
            .refuses(&["not-found"]),
        Operation::new("GET /v1/strategies", "list-strategies", Caller)
            .says("What each strategy does and guarantees, and what to configure where it is not available.")
            .answers_all::<StrategyStatus>("All strategies."),
        Operation::new("GET /v1/activities", "list-activities", Caller)
            .says("The newest first.")
            .lists::<ActivityStatus>(),
        Operation::new("GET /v1/activities/{id}", "read-activity", Caller)
            .says("Its terms, its state, and what is available.")
            .answers::<ActivityStatus>(200, NOW, "")
            .refuses(&["not-found"]),
        Operation::new("POST /v1/activities/{id}/orders", "purchase", Caller)
            .says("Buys for a user. The same user, key and body may be sent again at any time, and buy once.")
            .has_key()
            .takes::<PurchaseRequest>()
            .answers::<Order>(201, "The order is booked, and waits for payment.", "Location")
            .answers::<Order>(202, "The order is accepted, and booked soon (`booking` is `async`).", "Location")
            .answers::<Order>(200, "The same purchase came before: its order as it stands now.", "Idempotent-Replay")
            .refuses(&["not-found", "sold-out", "already-purchased", "activity-not-open", "activity-ended"])
            .refuses(&["idempotency-key-reused", "limited", "activity-paused"]),
        Operation::new("GET /v1/orders", "list-orders-of-user", Caller)
            .says("Over all activities, the newest first.")
            .parameter("query", "user_id", true, json!(UserId::schema()))
            .lists::<Order>(),
        Operation::new("GET /v1/orders/{id}", "read-order", Caller)
            .says("The order of this user. Only an operator may leave the user out.")
            .parameter("query", "user_id", false, json!(UserId::schema()))
            .answers::<Order>(200, "The order as it stands now.", "")
            .refuses(&["order-not-found"]),
        Operation::new("POST /v1/orders/{id}/cancel", "cancel-order", Caller)
            .says("Closes an order that waits for payment, and gives its units back. May be repeated.")
            .takes::<OfUser>()
            .answers::<Order>(200, "The closed order.", "")
            .refuses(&["order-not-found", "not-allowed-in-state"]),
        Operation::new("POST /v1/orders/{id}/payments", "pay-order", Payment)
            .says("Records a provider's transaction, once. What the order cannot take is a refund that is due.")
            .takes::<PaymentRequest>()
            .answers::<PaymentResult>(200, "What came of the transaction.", "")
            .refuses(&["order-not-found"]),
        Operation::public("GET /healthz", "read-health")
            .says("Answers while the process runs.")
            .answers_text("It runs."),
        Operation::public("GET /readyz", "read-readiness")
            .says("Whether the database answers, and what an operator should see to.")
            .answers_json(200, "The database answers.", "", readiness())
            .answers_json(503, "The database has not answered for 5 seconds.", "", readiness()),
        Operation::public("GET /metrics", "read-metrics")
            .says("Counters, gauges and histograms.")
            .answers_text("The text format of Prometheus."),
        Operation::public("GET /openapi.json", "read-description").says("This document.").answers_json(
            200,
            "OpenAPI 3.1.",
            "",
            json!({"type": "object"}),
        ),
    ]
}

fn readiness() -> Value {
    let texts = |what| json!({"type": "object", "additionalProperties": {"type": "string"}, "description": what});
    let properties = json!({
        "ready": {"type": "boolean"},
        "alarms": texts("What an operator should see to, by activity."),
        "servers": texts("What is amiss with a server, by its option and address."),
    });
    json!({"type": "object", "required": ["ready", "alarms", "servers"], "properties": properties})
}
