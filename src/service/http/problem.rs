//! Converts a [`Refusal`] to an RFC 9457 problem response.

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use strum::EnumProperty;

use crate::auth::Scope;
use crate::domain::error::{PROBLEM_JSON, Refusal};

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let retry_s = self.retry_s();
        respond(self, retry_s)
    }
}

/// Builds a problem response, which tells the client to retry after `retry_s` seconds.
pub(super) fn respond(refusal: Refusal, retry_s: Option<u64>) -> Response {
    let mut response = Response::new(refusal.problem().into());
    let status =
        StatusCode::from_u16(refusal.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    *response.status_mut() = status;

    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(PROBLEM_JSON));
    if let Some(challenge) = refusal.get_str("www_authenticate") {
        headers.insert(
            header::WWW_AUTHENTICATE,
            HeaderValue::from_static(challenge),
        );
    }
    if let Some(retry_s) = retry_s {
        headers.insert(header::RETRY_AFTER, retry_s.into());
        if let Refusal::Limited { limit, quota, .. } = refusal {
            insert_rate_limit(headers, limit, quota, retry_s);
        }
    }

    if status.is_server_error() {
        // The server reads this extension to log the problem type with the request id.
        response.extensions_mut().insert(refusal);
    }
    response
}

/// Returns [`Refusal::Forbidden`] with the scope that the route requires, as in RFC 6750.
pub(super) fn forbidden(required: Scope) -> Response {
    let mut problem: Value =
        serde_json::from_str(&Refusal::Forbidden.problem()).unwrap_or_default();
    problem["detail"] = json!(format!("this route requires the {required} token"));
    problem["scope"] = json!(required.to_string());

    let challenge = format!("Bearer error=\"insufficient_scope\", scope=\"{required}\"");
    let mut response =
        ([(header::WWW_AUTHENTICATE, challenge)], Refusal::Forbidden).into_response();
    *response.body_mut() = problem.to_string().into();
    response
}

/// Adds the headers of the IETF draft "RateLimit header fields for HTTP".
fn insert_rate_limit(headers: &mut HeaderMap, limit: &str, quota: u64, wait_s: u64) {
    for (name, value) in [
        ("ratelimit-policy", format!("\"{limit}\";q={quota}")),
        ("ratelimit", format!("\"{limit}\";r=0;t={wait_s}")),
    ] {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(name, value);
        }
    }
}
