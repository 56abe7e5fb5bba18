//! Assembles the OpenAPI document from the handlers' `#[utoipa::path]` attributes.
//!
//! An attribute declares only what is specific to its route. It lists the route's own errors in an
//! `x-problems` extension, because several problem types can share one status code. This module
//! replaces that extension with error responses, and adds the tag, the security requirements and
//! the errors that routes have in common.

mod problem;

use std::borrow::Cow;
use std::sync::LazyLock;

use axum::{Extension, Json};
use serde_json::{Value, json};
use utoipa::OpenApi;

use super::Routes;
use crate::auth::Scope;
use crate::config::BasePath;
use crate::domain::error::ProblemType;
use crate::store::{DeadLetter, EVENT_TYPES, LedgerEntry, Refund};

const JSON: &str = "application/json";

/// The errors of every route.
const COMMON_PROBLEMS: &[ProblemType] = &[
    ProblemType::UriTooLong,
    ProblemType::HeaderFieldsTooLarge,
    ProblemType::Internal,
];
/// The errors of every `/v1` route.
const PROTECTED_PROBLEMS: &[ProblemType] = &[
    ProblemType::InvalidRequest,
    ProblemType::Unauthorized,
    ProblemType::Forbidden,
    ProblemType::ForeignOrigin,
    ProblemType::MisdirectedRequest,
    ProblemType::Busy,
    ProblemType::Unavailable,
];
/// The errors of every route that changes data.
const WRITE_PROBLEMS: &[ProblemType] = &[ProblemType::Conflict, ProblemType::OutcomeUnknown];
/// The errors of every route with a request body.
const BODY_PROBLEMS: &[ProblemType] = &[
    ProblemType::UnsupportedMediaType,
    ProblemType::ContentTooLarge,
    ProblemType::RequestTimeout,
];

#[derive(OpenApi)]
#[openapi(
    info(
        title = "flashlock",
        description = "A flash-sale service with a choice of concurrency control for each sale.",
        contact(name = "The operators of this service"),
        license(name = "MIT OR Apache-2.0", identifier = "MIT OR Apache-2.0"),
    ),
    servers((url = "/")),
    components(schemas(DeadLetter, LedgerEntry, Refund)),
)]
struct BaseDocument;

/// The token that a route requires. The operator's is valid for every route.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Requirement {
    Scope(Scope),
    Monitoring,
    Nothing,
}

/// The routes that require the same token.
struct Group {
    /// The name of the group's tag and of its security scheme.
    name: &'static str,
    description: &'static str,
    requires: Requirement,
    routes: fn() -> Routes,
}

const GROUPS: [Group; 5] = [
    Group {
        name: "operator",
        description: "Manages sales. The operator token also grants the other scopes.",
        requires: Requirement::Scope(Scope::Operator),
        routes: super::operator_routes,
    },
    Group {
        name: "caller",
        description: "Creates, reads and cancels orders on behalf of users.",
        requires: Requirement::Scope(Scope::Caller),
        routes: super::caller_routes,
    },
    Group {
        name: "payment",
        description: "Reports payments.",
        requires: Requirement::Scope(Scope::Payment),
        routes: super::payment_routes,
    },
    Group {
        name: "monitoring",
        description: "Reads metrics, and the details of the readiness check.",
        requires: Requirement::Monitoring,
        routes: super::monitoring_routes,
    },
    Group {
        name: "public",
        description: "Requires no token.",
        requires: Requirement::Nothing,
        routes: super::public_routes,
    },
];

/// Read the API description
///
/// Returns this document.
#[utoipa::path(
    get,
    path = "/openapi.json",
    operation_id = "read-description",
    responses((status = 200, description = "An OpenAPI 3.1 document.", body = Object)),
)]
pub(super) async fn read(base_path: Option<Extension<BasePath>>) -> Json<Cow<'static, Value>> {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(document);
    let mut document = Cow::Borrowed(&*DOCUMENT);
    if let Some(Extension(BasePath(path))) = base_path {
        document.to_mut()["servers"][0]["url"] = json!(&*path);
    }
    Json(document)
}

fn document() -> Value {
    let mut document = json!(BaseDocument::openapi());
    document["tags"] = GROUPS
        .iter()
        .map(|group| json!({"name": group.name, "description": group.description}))
        .collect();
    for group in GROUPS {
        group.add_to(&mut document);
    }

    let components = &mut document["components"];
    components["examples"] = problem::examples();
    components["schemas"]["Problem"] = problem::schema();

    separate_new_activity(&mut document);
    name_pages(&mut document);
    add_webhook(&mut document);
    document
}

/// The settings of a request may be omitted, but not unknown. Those of a response are filled in, and
/// `ActivityStatus` adds more fields to them.
fn separate_new_activity(document: &mut Value) {
    let schemas = &mut document["components"]["schemas"];
    schemas["NewActivity"] = schemas["Activity"].clone();
    remove_member(&mut schemas["Activity"], "additionalProperties");
    schemas["Activity"]["required"] = json!(["id", "strategy", "skus", "opens_at", "closes_at"]);

    let create = &mut document["paths"]["/v1/activities"]["post"];
    create["requestBody"]["content"][JSON]["schema"] = reference("NewActivity");
}

/// Moves the schema of each page to the components, so that generated clients use its title.
fn name_pages(document: &mut Value) {
    let mut pages = Vec::new();
    for (_, path) in members(&mut document["paths"]) {
        if let Some(schema) =
            path.pointer_mut("/get/responses/200/content/application~1json/schema")
            && let Some(Value::String(name)) = remove_member(schema, "title")
        {
            pages.push((std::mem::replace(schema, reference(&name)), name));
        }
    }
    for (schema, name) in pages {
        document["components"]["schemas"][name] = schema;
    }
}

fn add_webhook(document: &mut Value) {
    document["components"]["schemas"]["OrderEvent"] = json!({
        "type": "object",
        "description": "A transition of an order, with the order's state after it.",
        "required": ["type", "timestamp", "data"],
        "properties": {
            "type": {"type": "string", "enum": EVENT_TYPES},
            "timestamp": {"type": "string", "format": "date-time"},
            "data": reference("Order"),
        },
    });
    document["webhooks"]["order-event"]["post"] = json!({
        "operationId": "receive-order-event",
        "summary": "Receive an order event",
        "description": "Is sent at least once, and signed according to Standard Webhooks.",
        "tags": ["public"],
        "security": [],
        "requestBody": {"required": true, "content": {JSON: {"schema": reference("OrderEvent")}}},
        "responses": {
            "200": {"description": "Any 2xx status acknowledges the event."},
            "429": {"description": "The event is sent again later, without limit. Most other statuses count towards its ten attempts."},
        },
    });
}

fn reference(schema: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{schema}")})
}

impl Group {
    /// Adds the group's operations, their schemas and its security scheme to `document`.
    fn add_to(&self, document: &mut Value) {
        let mut declared = json!((self.routes)().into_openapi());
        for (path, operations) in members(&mut declared["paths"]) {
            for (method, operation) in members(operations) {
                self.complete_operation(method, operation);
                document["paths"][path][method] = operation.take();
            }
        }

        let components = &mut document["components"];
        for (name, schema) in members(&mut declared["components"]["schemas"]) {
            components["schemas"][name] = schema.take();
        }
        if self.requires != Requirement::Nothing {
            components["securitySchemes"][self.name] =
                json!({"type": "http", "scheme": "bearer", "description": self.description});
        }
    }

    /// Adds the tag, the security requirements and the error responses to a declared operation.
    fn complete_operation(&self, method: &str, operation: &mut Value) {
        operation["tags"] = json!([self.name]);
        operation["security"] = match self.requires {
            // A public route may declare optional tokens.
            Requirement::Nothing => remove_member(operation, "security").unwrap_or(json!([])),
            Requirement::Scope(Scope::Operator) => json!([{"operator": []}]),
            Requirement::Scope(_) | Requirement::Monitoring => {
                json!([{self.name: []}, {"operator": []}])
            }
        };

        let mut problems = COMMON_PROBLEMS.to_vec();
        match self.requires {
            Requirement::Scope(_) => problems.extend(PROTECTED_PROBLEMS),
            Requirement::Monitoring => problems.push(ProblemType::Unauthorized),
            Requirement::Nothing => {}
        }
        if method != "get" {
            problems.extend(WRITE_PROBLEMS);
        }
        if let Some(body) = operation.get_mut("requestBody") {
            body["description"] =
                json!("At most 16 KiB. Unknown fields are rejected, and null means absent.");
            problems.extend(BODY_PROBLEMS);
        }
        if let Some(declared) = remove_member(operation, "x-problems") {
            let declared: Vec<ProblemType> =
                serde_json::from_value(declared).expect("x-problems lists problem types");
            problems.extend(declared);
        }

        for (status, response) in problem::responses(&problems) {
            operation["responses"][status.to_string()] = response;
        }
    }
}

fn members(object: &mut Value) -> impl Iterator<Item = (&String, &mut Value)> {
    object.as_object_mut().into_iter().flatten()
}

fn remove_member(object: &mut Value, name: &str) -> Option<Value> {
    object.as_object_mut()?.remove(name)
}
