//! Accepts the request spellings of cc06ec7.

use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::{HeaderValue, header};
use axum::middleware;
use axum::routing::MethodRouter;
use serde_json::{Map, Value, json};

use crate::app::App;
use crate::domain::error::Refusal;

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

/// Rewrites the old spellings in a request to create an activity. Other values are left to the
/// usual validation.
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
            return Err(Refusal::invalid_field(
                "/limits",
                "limits: use true or false, and configure token buckets in rate_limits",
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
