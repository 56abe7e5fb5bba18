//! Request extractors that reject invalid input with a [`Refusal`] instead of axum's plain text.

use std::error::Error;
use std::iter::successors;
use std::sync::Arc;

use axum::Json;
use axum::body::{Bytes, HttpBody};
use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::extract::{FromRequest, FromRequestParts, Request, State};
use axum::http::{HeaderMap, header};
use serde::de::DeserializeOwned;
use serde_path_to_error::Segment;
use utoipa::IntoParams;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::{ObjectBuilder, Required, Type};

use crate::app::App;
use crate::domain::error::Refusal;

pub(super) type AppState = State<Arc<App>>;

/// A JSON body.
pub struct Body<T>(pub T);

impl<T: DeserializeOwned> Body<T> {
    /// Checks the media type and decodes the body, for the router and for the shortcut.
    pub(super) fn parse(headers: &HeaderMap, body: &[u8]) -> Result<T, Refusal> {
        require_json(headers)?;
        // The second parser is slower, because it tracks the field that an error refers to.
        serde_json::from_slice(body).or_else(|_invalid| Ok(Json::from_bytes(body)?.0))
    }
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = Refusal;

    async fn from_request(mut request: Request, state: &S) -> Result<Self, Refusal> {
        let headers = std::mem::take(request.headers_mut());
        let body = Bytes::from_request(request, state)
            .await
            .map_err(JsonRejection::from)?;
        Self::parse(&headers, &body).map(Self)
    }
}

/// Fails unless the media type is `application/json`. Its parameters are ignored, because JSON has
/// none and is always UTF-8.
pub(super) fn require_json(headers: &HeaderMap) -> Result<(), Refusal> {
    let media_type = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok()?.split(';').next())
        .unwrap_or_default();
    if !media_type.trim().eq_ignore_ascii_case("application/json") {
        return Err(Refusal::UnsupportedMediaType);
    }
    Ok(())
}

#[derive(FromRequestParts)]
#[from_request(via(axum::extract::Path), rejection(Refusal))]
pub struct Path<T>(pub T);

#[derive(FromRequestParts)]
#[from_request(via(axum::extract::Query), rejection(Refusal))]
pub(super) struct Query<T>(pub T);

/// A JSON body that may be empty. Unlike `Option<Json<T>>`, it never ignores a body that lacks a
/// content type.
pub(super) struct OptionalBody<T>(pub Option<T>);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for OptionalBody<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, state: &S) -> Result<Self, Refusal> {
        if request.body().size_hint().exact() == Some(0) {
            return Ok(Self(None));
        }
        let Body(body) = Body::from_request(request, state).await?;
        Ok(Self(Some(body)))
    }
}

impl From<JsonRejection> for Refusal {
    fn from(rejection: JsonRejection) -> Self {
        match rejection {
            JsonRejection::MissingJsonContentType(_) => Self::UnsupportedMediaType,
            JsonRejection::JsonDataError(rejection) => {
                let mut causes = successors(rejection.source(), |cause| (*cause).source());
                match causes.find_map(|cause| cause.downcast_ref()) {
                    Some(error) => Self::invalid_field(&pointer_of(error), rejection.body_text()),
                    None => Self::invalid(rejection.body_text()),
                }
            }
            rejection => Self::invalid(rejection.body_text()),
        }
    }
}

/// Returns the JSON Pointer to the field that is invalid, unknown or missing.
pub(super) fn pointer_of(error: &serde_path_to_error::Error<serde_json::Error>) -> String {
    let path = error.path().iter().filter_map(|segment| match segment {
        Segment::Seq { index } => Some(index.to_string()),
        Segment::Map { key } => Some(key.replace('~', "~0").replace('/', "~1")),
        Segment::Enum { .. } | Segment::Unknown => None,
    });
    // The path ends at the parent of a missing field, which only the message names.
    let message = error.inner().to_string();
    let missing = message
        .strip_prefix("missing field `")
        .and_then(|rest| Some(rest.split_once('`')?.0.to_string()));
    path.chain(missing)
        .flat_map(|token| ["/".to_string(), token])
        .collect()
}

impl From<PathRejection> for Refusal {
    fn from(rejection: PathRejection) -> Self {
        Self::invalid(rejection.body_text())
    }
}

impl From<QueryRejection> for Refusal {
    fn from(rejection: QueryRejection) -> Self {
        Self::invalid(rejection.body_text())
    }
}

/// The `Idempotency-Key` header, which makes a request safe to retry.
pub(super) struct IdempotencyKey;

impl IdempotencyKey {
    const LENGTH_MAX: usize = 128;

    /// Returns the request's key, or an error if it is missing or malformed.
    pub(super) fn require(headers: &HeaderMap) -> Result<&str, Refusal> {
        headers
            .get("idempotency-key")
            .and_then(|key| key.to_str().ok())
            .filter(|key| (1..=Self::LENGTH_MAX).contains(&key.len()))
            .ok_or_else(|| {
                Refusal::invalid("the Idempotency-Key header must have 1 to 128 ASCII characters")
            })
    }
}

impl IntoParams for IdempotencyKey {
    fn into_params(_location: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let schema = ObjectBuilder::new()
            .schema_type(Type::String)
            .min_length(Some(1))
            .max_length(Some(Self::LENGTH_MAX))
            .pattern(Some(r"^[\t -~]+$"));
        let header = ParameterBuilder::new()
            .name("Idempotency-Key")
            .parameter_in(ParameterIn::Header)
            .required(Required::True)
            .description(Some(
                "Identifies the request. Send the same key with every retry.",
            ))
            .schema(Some(schema));
        vec![header.build()]
    }
}
