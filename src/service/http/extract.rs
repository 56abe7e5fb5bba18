//! Request extractors that reject invalid input with a [`Refusal`] instead of axum's plain text.

mod decode;
mod error;
mod input;

use std::sync::Arc;

use axum::body::{Bytes, HttpBody};
use axum::extract::{FromRequest, FromRequestParts, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use utoipa::IntoParams;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::{ObjectBuilder, Required, Type};

use self::error::InputError;
use self::input::{Input, Member};
use crate::app::App;
use crate::domain::error::Refusal;

pub(super) type AppState = State<Arc<App>>;

/// A JSON body. A field that is null is absent, at any depth.
pub struct Body<T>(pub T);

impl<T: DeserializeOwned> Body<T> {
    /// Checks the media type and decodes the body, for the router and for the shortcut.
    pub(super) fn parse(headers: &HeaderMap, body: &[u8]) -> Result<T, Refusal> {
        require_json(headers)?;
        // RFC 8259 lets a parser ignore a byte order mark, which files from Windows often have.
        let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        let input: Input<'_> = serde_json::from_slice(body)
            .map_err(|error| Refusal::invalid(format!("the body is not valid JSON: {error}")))?;
        T::deserialize(&input).map_err(InputError::in_body)
    }
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = Refusal;

    async fn from_request(mut request: Request, state: &S) -> Result<Self, Refusal> {
        let headers = std::mem::take(request.headers_mut());
        let body = Bytes::from_request(request, state)
            .await
            .map_err(|rejection| Refusal::invalid(rejection.body_text()))?;
        Self::parse(&headers, &body).map(Self)
    }
}

/// Decodes a body that a handler has received as a map, by the rules of [`Body`].
pub(super) fn decode_fields<T: DeserializeOwned>(
    fields: &Map<String, Value>,
) -> Result<T, Refusal> {
    let input = Input::deserialize(fields).map_err(Refusal::invalid)?;
    T::deserialize(&input).map_err(InputError::in_body)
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

/// The only parameter in a route's path.
pub struct Path<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Path<T> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let segment = axum::extract::Path::<String>::from_request_parts(parts, state)
            .await
            .map_err(|rejection| Refusal::invalid(rejection.body_text()))?;
        T::deserialize(&Input::Parameter(&segment))
            .map(Self)
            .map_err(|error| error.in_path(&segment))
    }
}

/// The query parameters.
pub(super) struct Query<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Query<T> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Refusal> {
        let pairs = axum::extract::Query::<Vec<(String, String)>>::try_from_uri(&parts.uri)
            .map_err(|rejection| Refusal::invalid(rejection.body_text()))?;
        let parameters = pairs.iter().map(|(name, value)| Member {
            name: name.into(),
            value: Input::Parameter(value),
        });
        T::deserialize(&Input::Object(parameters.collect()))
            .map(Self)
            .map_err(InputError::in_query)
    }
}

/// A JSON body that may be empty or null. Unlike `Option<Json<T>>`, it never ignores a body that lacks a
/// content type.
pub(super) struct OptionalBody<T>(pub Option<T>);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for OptionalBody<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, state: &S) -> Result<Self, Refusal> {
        if request.body().size_hint().exact() == Some(0) {
            return Ok(Self(None));
        }
        let Body(body) = Body::from_request(request, state).await?;
        Ok(Self(body))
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
                Refusal::invalid(
                    "this request needs an Idempotency-Key header of 1 to 128 ASCII characters",
                )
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
