//! The listener: takes requests that arrive whole and in time, and fewer connections than the process has files.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderName, HeaderValue, Request};
use axum::response::{IntoResponse, Response};
use futures::{FutureExt, StreamExt};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{self, AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, interval_at, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::ServiceExt;
use tracing::Instrument;
use uuid::Uuid;

use crate::domain::error::{PROBLEM_JSON, Refusal};

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Longest time for a head to arrive, and then for its body.
const ARRIVAL_MAX: Duration = Duration::from_secs(10);
/// More than the limits of `arrive`, which answers better than hyper does.
const HEAD_BYTES_MAX: usize = 128 << 10;
const URI_BYTES_MAX: usize = 8 << 10;
const HEADERS_BYTES_MAX: usize = 16 << 10;
const BODY_BYTES_MAX: usize = 16 << 10;
/// Read and dropped of a body that is too large: who is still sending does not hear the answer.
const DROPPED_BYTES_MAX: usize = 1 << 20;
/// Each needs some ten KiB while it does nothing.
const CONNECTIONS_MAX: usize = 20_000;
/// This part of the connections is kept free: when there are fewer, those that are not used are closed.
const SPARE_SHARE: usize = 8;
/// A connection without a request for so long is not used.
const UNUSED_AFTER: Duration = Duration::from_secs(1);

/// Looks at a connection without any progress: longer than a head and its body may take.
const STUCK_LOOKS: u32 = 30;

/// How many connections there may be.
#[derive(Debug, Clone)]
pub struct ConnectionLimit {
    free: Arc<Semaphore>,
    max: usize,
}

impl ConnectionLimit {
    /// Raises the limit of open files as far as it goes, and leaves a quarter of it for servers and files.
    pub fn of_process() -> Self {
        let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
        if let Err(error) = setrlimit(
            Resource::Nofile,
            Rlimit {
                current: maximum,
                maximum,
            },
        ) {
            tracing::warn!(%error, "the limit of open files stays as it is");
        }
        let files = getrlimit(Resource::Nofile)
            .current
            .and_then(|files| usize::try_from(files).ok());
        let max = (files.unwrap_or(usize::MAX) / 4 * 3).clamp(1, CONNECTIONS_MAX);
        Self {
            free: Arc::new(Semaphore::new(max)),
            max,
        }
    }

    /// Requests that may be under way at once. The connections beyond are for /healthz, /readyz and the like.
    pub fn requests_max(&self) -> usize {
        self.max - self.max / SPARE_SHARE
    }

    fn is_near(&self) -> bool {
        self.free.available_permits() < self.max / SPARE_SHARE
    }
}

/// Answers requests until `stop`, and then those that have arrived.
pub async fn serve(
    listener: TcpListener,
    router: Router,
    limit: ConnectionLimit,
    stop: CancellationToken,
) {
    let connections = TaskTracker::new();
    loop {
        let next = async {
            (
                limit.free.clone().acquire_owned().await,
                listener.accept().await,
            )
        };
        let (permit, accepted) = tokio::select! {
            next = next => next,
            () = stop.cancelled() => break,
        };
        match accepted {
            Ok((stream, _)) => {
                let serving = serve_connection(stream, router.clone(), limit.clone(), stop.clone());
                connections.spawn(serving.map(|()| drop(permit)));
            }
            Err(error) => {
                tracing::warn!(%error, "a connection was not accepted");
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
    drop(listener);
    connections.close();
    connections.wait().await;
}

/// Ends with the connection, or once that is not used, if others need it or the service ends.
async fn serve_connection(
    stream: TcpStream,
    router: Router,
    limit: ConnectionLimit,
    stop: CancellationToken,
) {
    // Counts up when a request has arrived and when it is answered, so it is odd in between; by two while the answer is
    // taken.
    let turns = Arc::new(AtomicU64::new(0));
    let answer = service_fn(|request| answer(request, router.clone(), Arc::clone(&turns)));
    let _delayed = stream.set_nodelay(true);
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(ARRIVAL_MAX)
        .max_buf_size(HEAD_BYTES_MAX);
    // Otherwise each request that waits for its answer costs one more read, to see whether the client has left.
    http.half_close(true);
    let mut connection =
        pin!(http.serve_connection(TokioIo::new(Stream(stream, Arc::clone(&turns))), answer));
    let mut looks = interval_at(Instant::now() + UNUSED_AFTER, UNUSED_AFTER);
    let (mut seen, mut unused, mut is_stopping) = (0, 0, false);
    loop {
        tokio::select! {
            _closed = connection.as_mut() => return,
            () = stop.cancelled(), if !is_stopping => {
                is_stopping = true;
                connection.as_mut().graceful_shutdown();
            }
            _ = looks.tick() => {
                let turn = turns.load(Ordering::Relaxed);
                let is_unused = turn == seen && turn.is_multiple_of(2);
                unused = if is_unused { unused + 1 } else { 0 };
                if is_unused && (is_stopping || limit.is_near() || unused > STUCK_LOOKS) {
                    return;
                }
                seen = turn;
            }
        }
    }
}

/// One request, and an id by which its lines in the log are found.
async fn answer(
    request: Request<Incoming>,
    router: Router,
    turns: Arc<AtomicU64>,
) -> Result<Response, Infallible> {
    let given = request
        .headers()
        .get(REQUEST_ID)
        .filter(|id| is_id(id))
        .cloned();
    let id = given.or_else(|| HeaderValue::try_from(Uuid::new_v4().simple().to_string()).ok());
    let span = tracing::info_span!(
        "request",
        id = id.as_ref().and_then(|id| id.to_str().ok()),
        method = %request.method(),
        path = request.uri().path(),
    );
    let answering = async {
        let request = match arrive(request.map(Body::new)).await {
            Ok(request) => request,
            Err(refusal) => return refusal.into_response(),
        };
        turns.fetch_add(1, Ordering::Relaxed);
        // What has panicked is in the log.
        let answer = AssertUnwindSafe(router.oneshot(request))
            .catch_unwind()
            .await;
        turns.fetch_add(1, Ordering::Relaxed);
        let answer = answer.map_or_else(
            |_panic| Refusal::Internal.into_response(),
            |Ok(answer)| answer,
        );
        let status = answer.status().as_u16();
        match answer
            .extensions()
            .get::<Refusal>()
            .filter(|failure| is_due(failure.name()))
        {
            Some(failure) => tracing::warn!(status, problem = failure.name(), "answered"),
            None => tracing::debug!(status, "answered"),
        }
        answer
    };
    let mut answer = answering.instrument(span).await;
    answer.headers_mut().extend(id.map(|id| (REQUEST_ID, id)));
    Ok(answer)
}

/// Whether the log gets a line for this type of failure: one a second, as an outage fails a whole crowd.
fn is_due(failure: &'static str) -> bool {
    static LOGGED_AT: Mutex<BTreeMap<&str, Instant>> = Mutex::new(BTreeMap::new());
    let mut logged_at = LOGGED_AT.lock().unwrap_or_else(PoisonError::into_inner);
    let is_due = logged_at
        .get(failure)
        .is_none_or(|at| at.elapsed() > Duration::from_secs(1));
    if is_due {
        logged_at.insert(failure, Instant::now());
    }
    is_due
}

/// Whether a client's id may stand in a log.
fn is_id(id: &HeaderValue) -> bool {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.:/+=".contains(byte);
    (1..=128).contains(&id.len()) && id.as_bytes().iter().all(is_plain)
}

/// A request with all of its body.
async fn arrive(request: Request<Body>) -> Result<Request<Body>, Refusal> {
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
    let (head, body) = request.into_parts();
    let body = timeout(ARRIVAL_MAX, read(body))
        .await
        .map_err(|_elapsed| Refusal::RequestTimeout)??;
    Ok(Request::from_parts(head, body.into()))
}

async fn read(body: Body) -> Result<Bytes, Refusal> {
    let (mut chunks, mut read, mut bytes) = (body.into_data_stream(), Vec::new(), 0);
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| Refusal::invalid(format!("the body: {error}")))?;
        bytes += chunk.len();
        if bytes <= BODY_BYTES_MAX {
            read.extend_from_slice(&chunk);
        } else if bytes > DROPPED_BYTES_MAX {
            break;
        }
    }
    if bytes > BODY_BYTES_MAX {
        Err(Refusal::ContentTooLarge)
    } else {
        Ok(read.into())
    }
}

/// A connection on which what hyper refuses by itself, without a body, is a problem like every refusal.
struct Stream(TcpStream, Arc<AtomicU64>);

/// hyper's answer to a head that it cannot take, with what is wrong.
fn explain(answer: &[u8]) -> Option<String> {
    let refusal = match answer.get(..13)? {
        b"HTTP/1.1 400 " => Refusal::invalid("this is not HTTP/1.1"),
        b"HTTP/1.1 414 " => Refusal::UriTooLong,
        b"HTTP/1.1 431 " => Refusal::HeaderFieldsTooLarge,
        _ => return None,
    };
    let (before, after) = str::from_utf8(answer)
        .ok()?
        .split_once("content-length: 0\r\n")?;
    let problem = refusal.problem();
    let length = problem.len();
    Some(format!(
        "{before}content-type: {PROBLEM_JSON}\r\ncontent-length: {length}\r\n{after}{problem}"
    ))
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let stream = Pin::new(&mut self.0);
        let written = match explain(bytes) {
            // It is short, and the last that is written.
            Some(answer) => stream
                .poll_write(cx, answer.as_bytes())
                .map_ok(|_written| bytes.len()),
            None => stream.poll_write(cx, bytes),
        };
        if written.is_ready() {
            self.1.fetch_add(2, Ordering::Relaxed);
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}
