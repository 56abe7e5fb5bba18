//! Accepts the request spellings of cc06ec7 and documents its routes as deprecated.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::{HeaderValue, header};
use axum::middleware;
use axum::routing::MethodRouter;
use serde_json::{Map, Value, json};

use crate::domain::error::Refusal;
use crate::service::app::App;

/// Activity settings for which cc06ec7 treated null as absent.
const NULLABLE_SETTINGS: [&str; 6] = [
    "opens_at",
    "closes_at",
    "pay_window_s",
    "units_per_user_max",
    "batch_max",
    "booking",
];
const NULLABLE_LOCK_SETTINGS: [&str; 3] = ["ttl_ms", "wait_ms", "watchdog"];

/// Rewrites the old spellings in a request to create an activity. Other values are left to the usual validation.
pub(crate) fn translate_settings(settings: &mut Map<String, Value>) -> Result<(), Refusal> {
    remove_nulls(settings, &NULLABLE_SETTINGS);

    if let Some(Value::Object(lock)) = settings.get_mut("lock") {
        remove_nulls(lock, &NULLABLE_LOCK_SETTINGS);
        if let Some(watchdog) = lock.get_mut("watchdog")
            && matches!(watchdog.as_str(), Some("on" | "off"))
        {
            *watchdog = json!(*watchdog == "on");
        }
    }

    if let Some(limits) = settings.get_mut("limits") {
        if limits.is_null() || *limits == json!({"per_user": null, "activity": null}) {
            *limits = json!(false);
        } else if *limits == json!({}) {
            *limits = json!(true);
        } else if limits.is_object() {
            return Err(Refusal::invalid(
                "limits: token buckets cannot be configured; use true or false",
            ));
        }
    }
    Ok(())
}

fn remove_nulls(object: &mut Map<String, Value>, names: &[&str]) {
    object.retain(|name, value| !(value.is_null() && names.contains(&name.as_str())));
}

/// Replaces a missing request body with `{}`, for routes that needed no body in cc06ec7.
pub(crate) fn with_optional_body(route: MethodRouter<Arc<App>>) -> MethodRouter<Arc<App>> {
    route.route_layer(middleware::map_request(fill_empty_body))
}

async fn fill_empty_body(mut request: Request) -> Request {
    if request.body().is_end_stream() {
        request.headers_mut().insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/json"),
        );
        *request.body_mut() = Body::from("{}");
    }
    request
}

/// A POST route of cc06ec7.
struct DeprecatedRoute {
    path: &'static str,
    operation_id: &'static str,
    summary: &'static str,
    description: &'static str,
    /// The current POST route whose parameters, security and responses apply.
    template: &'static str,
    has_dry_run: bool,
}

const DEPRECATED_ROUTES: [DeprecatedRoute; 3] = [
    DeprecatedRoute {
        path: "/v1/activities/{id}/warm-up",
        operation_id: "warm-up-activity",
        summary: "Warm up activity",
        description: "Returns the activity and changes nothing, because warm-up is automatic.",
        template: "/v1/activities/{id}/resume",
        has_dry_run: false,
    },
    DeprecatedRoute {
        path: "/v1/activities/{id}/open",
        operation_id: "open-activity",
        summary: "Open activity",
        description: "Resumes the activity if it is paused, and returns it. Use `resume` instead.",
        template: "/v1/activities/{id}/resume",
        has_dry_run: false,
    },
    DeprecatedRoute {
        path: "/v1/activities/{id}/reconcile",
        operation_id: "reconcile-activity-deprecated",
        summary: "Reconcile activity",
        description: "Corrects the stock and the gate, unless `dry_run` is set. Use `reconciliation` instead.",
        template: "/v1/activities/{id}/reconciliation",
        has_dry_run: true,
    },
];

/// Adds the deprecated routes to the paths of the OpenAPI document.
pub(crate) fn describe_routes(paths: &mut BTreeMap<&str, Map<String, Value>>) {
    for route in DEPRECATED_ROUTES {
        let mut operation = paths[route.template]["post"].clone();
        operation["operationId"] = json!(route.operation_id);
        operation["summary"] = json!(route.summary);
        operation["description"] = json!(route.description);
        operation["deprecated"] = json!(true);

        if route.has_dry_run {
            let schema = json!({"type": "object", "properties": {"dry_run": {"type": "boolean", "default": false}}});
            operation["requestBody"] =
                json!({"required": false, "content": {"application/json": {"schema": schema}}});
        }
        paths
            .entry(route.path)
            .or_default()
            .insert("post".to_string(), operation);
    }
}
