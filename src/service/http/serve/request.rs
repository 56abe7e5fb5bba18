//! Handles one request: assigns its id, enforces the size limits, calls the router and logs the
//! result.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Request, header};
use axum::response::{IntoResponse, Response};
use futures::FutureExt;
use hyper::body::Incoming;
use tokio::time::{Instant, timeout_at};
use tower::ServiceExt;
use uuid::Uuid;

use super::progress::{Phase, Progress};
use crate::app::App;
use crate::domain::error::{ProblemType, Refusal};
use crate::http::shortcut::Shortcut;
use crate::request_log::RequestContext;

/// The time allowed for reading a request's headers, and again for reading its body.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(10);

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const URI_BYTES_MAX: usize = 8 << 10;
const HEADERS_BYTES_MAX: usize = 16 << 10;
const BODY_BYTES_MAX: usize = 16 << 10;

/// What responds to the requests of a server.
pub struct Handlers {
    pub(crate) router: Router,
    pub(crate) shortcut: Option<Shortcut>,
    /// While this is draining, each response closes its connection.
    pub(crate) app: Option<Arc<App>>,
}

impl From<Router> for Handlers {
    fn from(router: Router) -> Self {
        Self {
            router,
            shortcut: None,
            app: None,
        }
    }
}

impl Handlers {
    async fn respond(&self, request: Request<Bytes>) -> Response {
        if let Some(shortcut) = &self.shortcut
            && let Some(response) = shortcut.respond(&request).await
        {
            return response;
        }
        let Ok(response) = self.router.clone().oneshot(request.map(Body::from)).await;
        response
    }
}

/// Responds to a request. Its id appears in the response and in the request's log lines.
pub(super) async fn handle(
    request: Request<Incoming>,
    handlers: &Handlers,
    progress: &Progress,
) -> Result<Response, Infallible> {
    progress.enter(Phase::Body);
    let id = request_id(request.headers());
    let version = request.version();
    let context = RequestContext::new(id.clone(), &request);

    let mut response = context
        .scope(pin!(dispatch(request, handlers, progress)))
        .await;
    progress.enter(Phase::Waiting);
    response.headers_mut().extend(id.map(|id| (REQUEST_ID, id)));

    // A load balancer can only redirect new connections, so pooled clients have to reconnect.
    if handlers.app.as_ref().is_some_and(|app| app.is_draining()) {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
        // hyper would replace the header when it adapts the response to an HTTP/1.0 client.
        *response.version_mut() = version;
    }
    Ok(response)
}

async fn dispatch(
    request: Request<Incoming>,
    handlers: &Handlers,
    progress: &Progress,
) -> Response {
    let request = match buffer_request(request).await {
        Ok(request) => request,
        Err(refusal @ Refusal::ContentTooLarge) => {
            // The rest of the body stands between this request and the next one.
            progress.body_abandoned();
            return ([(header::CONNECTION, "close")], refusal).into_response();
        }
        Err(refusal) => return refusal.into_response(),
    };

    progress.handler_started();
    let result = AssertUnwindSafe(pin!(handlers.respond(request)))
        .catch_unwind()
        .await;
    progress.handler_finished();

    // The panic hook has already reported the cause of a panic.
    let response = result.unwrap_or_else(|_panic| Refusal::Internal.into_response());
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
async fn buffer_request(request: Request<Incoming>) -> Result<Request<Bytes>, Refusal> {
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

    // hyper sends `100 Continue` when the body is first read, so this check must precede that.
    if request.body().size_hint().lower() > BODY_BYTES_MAX as u64 {
        return Err(Refusal::ContentTooLarge);
    }

    let (head, body) = request.into_parts();
    let mut read = pin!(read_body(body));
    if let Poll::Ready(body) = futures::poll!(&mut read) {
        return Ok(Request::from_parts(head, body?));
    }

    // hyper delivers even a body that has already arrived only after the first poll. Waiting for the
    // next one spares most requests a timer. The connection's idle timer causes it within a second.
    let deadline = Instant::now() + READ_TIMEOUT;
    futures::pending!();
    let body = timeout_at(deadline, read)
        .await
        .map_err(|_elapsed| Refusal::RequestTimeout)??;
    Ok(Request::from_parts(head, body))
}

async fn read_body(mut body: Incoming) -> Result<Bytes, Refusal> {
    let mut buffer = Vec::new();
    while !body.is_end_stream()
        && let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await
    {
        let frame =
            frame.map_err(|error| Refusal::invalid(format!("cannot read the body: {error}")))?;
        let chunk = frame.into_data().unwrap_or_default();
        if buffer.len() + chunk.len() > BODY_BYTES_MAX {
            return Err(Refusal::ContentTooLarge);
        }
        buffer.extend_from_slice(&chunk);
    }
    Ok(buffer.into())
}
