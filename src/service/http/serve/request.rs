//! Handles one request: assigns its id, enforces the size limits, calls the router and logs the
//! result.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Request};
use axum::response::{IntoResponse, Response};
use futures::{FutureExt, StreamExt};
use hyper::body::Incoming;
use tokio::time::{Instant, timeout};
use tower::ServiceExt;
use tracing::Instrument;
use uuid::Uuid;

use super::progress::{Phase, Progress};
use crate::domain::error::{ProblemType, Refusal};

/// The time allowed for reading a request's headers, and again for reading its body.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(10);

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const URI_BYTES_MAX: usize = 8 << 10;
const HEADERS_BYTES_MAX: usize = 16 << 10;
const BODY_BYTES_MAX: usize = 16 << 10;
/// How much of an oversized body is read and discarded. A client that is still sending when the
/// connection closes would not receive the error response.
const DRAIN_BYTES_MAX: usize = 1 << 20;

/// Responds to a request. Its id appears in the response and in the request's log lines.
pub(super) async fn handle(
    request: Request<Incoming>,
    router: Router,
    progress: Progress,
) -> Result<Response, Infallible> {
    progress.enter(Phase::Body);
    let id = request_id(request.headers());
    let span = tracing::info_span!(
        "request",
        id = id.as_ref().and_then(|id| id.to_str().ok()),
        method = %request.method(),
        path = request.uri().path(),
    );

    let mut response = dispatch(request, router, &progress).instrument(span).await;
    progress.enter(Phase::Waiting);
    response.headers_mut().extend(id.map(|id| (REQUEST_ID, id)));
    Ok(response)
}

async fn dispatch(request: Request<Incoming>, router: Router, progress: &Progress) -> Response {
    let request = match buffer_request(request.map(Body::new)).await {
        Ok(request) => request,
        Err(refusal) => return refusal.into_response(),
    };

    progress.handler_started();
    let result = AssertUnwindSafe(router.oneshot(request))
        .catch_unwind()
        .await;
    progress.handler_finished();

    let response = match result {
        Ok(Ok(response)) => response,
        // The panic hook has already reported the cause.
        Err(_panic) => Refusal::Internal.into_response(),
    };
    log_response(&response);
    response
}

fn log_response(response: &Response) {
    let status = response.status().as_u16();
    match response.extensions().get::<Refusal>() {
        Some(failure) if should_warn(failure.into()) => {
            tracing::warn!(status, problem = failure.name(), "request completed");
        }
        _ => tracing::debug!(status, "request completed"),
    }
}

/// Allows one warning per problem type and second, so that an outage cannot flood the log.
fn should_warn(problem: ProblemType) -> bool {
    static LOGGED_AT: Mutex<BTreeMap<ProblemType, Instant>> = Mutex::new(BTreeMap::new());
    let mut logged_at = LOGGED_AT.lock().unwrap_or_else(PoisonError::into_inner);
    let is_due = logged_at
        .get(&problem)
        .is_none_or(|at| at.elapsed() > Duration::from_secs(1));
    if is_due {
        logged_at.insert(problem, Instant::now());
    }
    is_due
}

/// Returns the client's request id if it is safe to log, and otherwise a random one.
fn request_id(headers: &HeaderMap) -> Option<HeaderValue> {
    headers
        .get(REQUEST_ID)
        .filter(|id| is_safe_to_log(id))
        .cloned()
        .or_else(random_id)
}

/// Uses the thread's generator, because `Uuid::new_v4` makes a system call.
fn random_id() -> Option<HeaderValue> {
    let id = uuid::Builder::from_random_bytes(rand::random()).into_uuid();
    HeaderValue::from_str(id.simple().encode_lower(&mut Uuid::encode_buffer())).ok()
}

fn is_safe_to_log(id: &HeaderValue) -> bool {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.:/+=".contains(byte);
    (1..=128).contains(&id.len()) && id.as_bytes().iter().all(is_plain)
}

/// Checks the size limits and reads the request's whole body into memory.
async fn buffer_request(request: Request<Body>) -> Result<Request<Body>, Refusal> {
    if request
        .uri()
        .path_and_query()
        .is_some_and(|path| path.as_str().len() > URI_BYTES_MAX)
    {
        return Err(Refusal::UriTooLong);
    }

    let sizes = request
        .headers()
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len());
    if sizes.sum::<usize>() > HEADERS_BYTES_MAX {
        return Err(Refusal::HeaderFieldsTooLarge);
    }

    if request.body().is_end_stream() {
        return Ok(request);
    }
    let (head, body) = request.into_parts();
    let body = timeout(READ_TIMEOUT, read_body(body))
        .await
        .map_err(|_elapsed| Refusal::RequestTimeout)??;
    Ok(Request::from_parts(head, body.into()))
}

async fn read_body(body: Body) -> Result<Bytes, Refusal> {
    let mut chunks = body.into_data_stream();
    let mut buffer = Vec::new();
    let mut bytes = 0;
    while let Some(chunk) = chunks.next().await {
        let chunk =
            chunk.map_err(|error| Refusal::invalid(format!("cannot read the body: {error}")))?;
        bytes += chunk.len();
        if bytes <= BODY_BYTES_MAX {
            buffer.extend_from_slice(&chunk);
        } else if bytes > DRAIN_BYTES_MAX {
            break;
        }
    }

    if bytes > BODY_BYTES_MAX {
        Err(Refusal::ContentTooLarge)
    } else {
        Ok(buffer.into())
    }
}
