//! Turns a refusal into an HTTP response.

use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use strum::EnumProperty;

use crate::domain::error::{PROBLEM_JSON, Refusal};

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let media_type = [(header::CONTENT_TYPE, PROBLEM_JSON)];
        let mut response = (
            StatusCode::from_u16(self.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
            media_type,
            self.problem(),
        )
            .into_response();
        let headers = response.headers_mut();
        if let Some(challenge) = self.get_str("www_authenticate") {
            headers.insert(
                header::WWW_AUTHENTICATE,
                HeaderValue::from_static(challenge),
            );
        }
        if let Some(wait_s) = self.retry_s() {
            headers.insert(header::RETRY_AFTER, wait_s.into());
        }
        if let Self::Limited {
            limit,
            quota,
            wait_s,
        } = self
        {
            let fields = [
                ("ratelimit-policy", format!("\"{limit}\";q={quota}")),
                ("ratelimit", format!("\"{limit}\";r=0;t={wait_s}")),
            ];
            headers.extend(fields.into_iter().filter_map(|(name, value)| {
                Some((
                    HeaderName::from_static(name),
                    HeaderValue::try_from(value).ok()?,
                ))
            }));
        }
        if response.status().is_server_error() {
            // For the log.
            response.extensions_mut().insert(self);
        }
        response
    }
}
