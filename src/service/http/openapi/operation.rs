//! An operation of the OpenAPI document, put together in the order in which people read it.

use serde_json::{Value, json};
use utoipa::ToSchema;

use super::problem;
use crate::service::http::Scope;

/// What all routes may refuse, those below `/v1`, those of them that write, and those that take a body.
const ALWAYS: &[&str] = &["uri-too-long", "header-fields-too-large", "internal"];
const BELOW_V1: &[&str] = &[
    "invalid-request",
    "unauthorized",
    "forbidden",
    "foreign-origin",
    "misdirected-request",
    "busy",
    "unavailable",
];
const WRITING: &[&str] = &["conflict", "outcome-unknown"];
const WITH_BODY: &[&str] = &[
    "unsupported-media-type",
    "content-too-large",
    "request-timeout",
];

const HEADERS: [(&str, &str); 6] = [
    ("Location", "The path of what was created."),
    (
        "Idempotent-Replay",
        "`true`: this request came before, and the body is what became of it.",
    ),
    (
        "Retry-After",
        "Seconds after which the same request, with the same key, may do better.",
    ),
    (
        "RateLimit",
        "The limit that was met, what remains of it, and the seconds until there is more.",
    ),
    (
        "RateLimit-Policy",
        "The limit that was met, and how many requests it allows at once.",
    ),
    ("WWW-Authenticate", "How to send a token."),
];

pub(super) struct Operation {
    /// Method and path.
    pub route: &'static str,
    /// As OpenAPI has it.
    pub object: Value,
    /// Those that the object refers to.
    pub schemas: Vec<(String, Value)>,
    problems: Vec<&'static str>,
}

// === impl Operation ===

impl Operation {
    /// `id`: what it does, in words with hyphens.
    pub fn new(route: &'static str, id: &str, scope: Scope) -> Self {
        let mut operation = Self::public(route, id).refuses(BELOW_V1);
        let operator = json!({"operator": []});
        let (tag, tokens) = match scope {
            Scope::Operator => ("operator", json!([operator])),
            Scope::Caller => ("caller", json!([{"caller": []}, operator])),
            Scope::Payment => ("payment", json!([{"payment": []}, operator])),
        };
        operation.object["tags"] = json!([tag]);
        operation.object["security"] = tokens;
        if !route.starts_with("GET") {
            operation = operation.refuses(WRITING);
        }
        match route {
            _ if route.contains("/orders/{id}") => {
                operation.parameter("path", "id", true, json!({"type": "string"}))
            }
            _ if route.contains("{id}") => operation.parameter(
                "path",
                "id",
                true,
                json!({"type": "string", "format": "uuid"}),
            ),
            _ => operation,
        }
    }

    /// Without a token.
    pub fn public(route: &'static str, id: &str) -> Self {
        let mut summary = id.replace('-', " ");
        summary[..1].make_ascii_uppercase();
        let object = json!({
            "operationId": id, "summary": summary, "tags": ["public"], "security": [], "parameters": [], "responses": {},
        });
        Self {
            route,
            object,
            schemas: Vec::new(),
            problems: Vec::new(),
        }
        .refuses(ALWAYS)
    }

    pub fn says(mut self, description: &str) -> Self {
        self.object["description"] = description.into();
        self
    }

    pub fn has_key(self) -> Self {
        let key =
            json!({"type": "string", "minLength": 1, "maxLength": 128, "pattern": r"^[\t -~]+$"});
        self.parameter("header", "Idempotency-Key", true, key)
    }

    pub fn parameter(mut self, place: &str, name: &str, required: bool, schema: Value) -> Self {
        let parameter = json!({"in": place, "name": name, "required": required, "schema": schema});
        self.object["parameters"]
            .as_array_mut()
            .expect("an array")
            .push(parameter);
        self
    }

    pub fn takes<T: ToSchema>(mut self) -> Self {
        let schema = self.refer::<T>();
        self.object["requestBody"] = json!({
            "description": "At most 16 KiB. Unknown fields are rejected.",
            "required": true,
            "content": {"application/json": {"schema": schema}},
        });
        self.refuses(WITH_BODY)
    }

    /// `header`: what this answer has besides, or nothing.
    pub fn answers<T: ToSchema>(mut self, status: u16, description: &str, header: &str) -> Self {
        let schema = self.refer::<T>();
        self.answers_json(status, description, header, schema)
    }

    pub fn answers_all<T: ToSchema>(mut self, description: &str) -> Self {
        let all = json!({"type": "array", "items": self.refer::<T>()});
        self.answers_json(200, description, "", all)
    }

    /// A page of these.
    pub fn lists<T: ToSchema>(mut self) -> Self {
        let item = self.refer::<T>();
        let next = json!({"type": "string", "description": "The cursor of the next page; missing on the last one."});
        let properties = json!({"items": {"type": "array", "items": item}, "next": next});
        let page = json!({"type": "object", "required": ["items"], "properties": properties});
        let limit = json!({"type": "integer", "minimum": 1, "maximum": 1000, "default": 100});
        self.parameter("query", "cursor", false, json!({"type": "string"}))
            .parameter("query", "limit", false, limit)
            .answers_json(200, "A page.", "", page)
    }

    pub fn answers_json(self, status: u16, description: &str, header: &str, schema: Value) -> Self {
        let content = json!({"application/json": {"schema": schema}});
        self.answer(
            status,
            json!({"description": description, "headers": headers(&[header]), "content": content}),
        )
    }

    pub fn answers_text(self, description: &str) -> Self {
        let content = json!({"text/plain": {"schema": {"type": "string"}}});
        self.answer(200, json!({"description": description, "content": content}))
    }

    pub fn answers_nothing(self, description: &str) -> Self {
        self.answer(204, json!({"description": description}))
    }

    pub fn refuses(mut self, problems: &[&'static str]) -> Self {
        self.problems.extend(problems);
        let responses = problem::responses(&self.problems);
        responses
            .into_iter()
            .fold(self, |operation, (status, response)| {
                operation.answer(status, response)
            })
    }

    fn answer(mut self, status: u16, response: Value) -> Self {
        self.object["responses"][status.to_string()] = response;
        self
    }

    fn refer<T: ToSchema>(&mut self) -> Value {
        let mut schemas = Vec::new();
        T::schemas(&mut schemas);
        schemas.push((T::name().into_owned(), T::schema()));
        self.schemas.extend(
            schemas
                .into_iter()
                .map(|(name, schema)| (name, open(json!(schema)))),
        );
        json!({"$ref": format!("#/components/schemas/{}", T::name())})
    }
}

/// Those of these names, described.
pub(super) fn headers(names: &[impl AsRef<str>]) -> Value {
    let described = HEADERS
        .iter()
        .filter(|(name, _)| names.iter().any(|n| n.as_ref().eq_ignore_ascii_case(name)));
    let describe = |(name, what): &(&str, &str)| {
        (
            name.to_string(),
            json!({"description": what, "schema": {"type": "string"}}),
        )
    };
    described.map(describe).collect()
}

/// Without `additionalProperties: false`: answers may have more one day, and it would forbid `allOf`.
fn open(mut schema: Value) -> Value {
    if let Some(schema) = schema.as_object_mut() {
        schema.remove("additionalProperties");
    }
    schema
}
