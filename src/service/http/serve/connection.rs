//! Drives one client connection and decides when to close it.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{self, AsyncReadExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, interval_at, timeout};
use tokio_util::sync::CancellationToken;

use super::limit::ConnectionLimit;
use super::progress::{Phase, Progress};
use super::request::{self, Handlers, READ_TIMEOUT};
use super::socket::Socket;
use crate::http::peer::Peer;

/// The size of hyper's buffer. It exceeds the limits in [`request`], whose errors are more precise
/// than hyper's.
const BUFFER_BYTES_MAX: usize = 128 << 10;
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A connection that neither reads its request nor writes its response is closed after this time. It
/// exceeds the read timeouts of a request's headers and body combined.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The most time and bytes that are spent on discarding a refused body.
const LINGER_TIMEOUT: Duration = Duration::from_secs(5);
const LINGER_BYTES_MAX: u64 = 16 << 20;

/// Serves requests until the connection closes or stalls. An idle connection is closed early during
/// shutdown or when `limit` is nearly reached.
pub(super) async fn serve(
    stream: TcpStream,
    handlers: Arc<Handlers>,
    limit: ConnectionLimit,
    keep_alive: Duration,
    stop: CancellationToken,
) {
    let _best_effort = stream.set_nodelay(true);
    let progress = Progress::default();
    let peer = Peer::new(stream);
    let socket = TokioIo::new(Socket::new(peer.clone(), progress.clone()));
    let service = service_fn(|request| request::handle(request, &handlers, &progress));

    let mut http = http1::Builder::new();
    // hyper's timeout for headers would also apply between requests.
    http.header_read_timeout(None)
        .max_buf_size(BUFFER_BYTES_MAX);
    // Without this, hyper would cancel the request of a client that closes its side.
    http.half_close(true);
    let mut connection = pin!(http.serve_connection(socket, service));

    let mut idle_timer = interval_at(Instant::now() + IDLE_CHECK_INTERVAL, IDLE_CHECK_INTERVAL);
    let mut idle = Duration::ZERO;
    let mut phase = progress.phase();
    let mut is_stopping = false;
    loop {
        tokio::select! {
            _closed = peer.clone().scope(connection.as_mut()) => break,
            () = stop.cancelled(), if !is_stopping => {
                is_stopping = true;
                connection.as_mut().graceful_shutdown();
            }
            _ = idle_timer.tick() => {
                if !progress.check_idle() {
                    idle = Duration::ZERO;
                    continue;
                }
                // The time for a request does not include the wait for its first byte.
                let current = progress.phase();
                if std::mem::replace(&mut phase, current) == Phase::Waiting && current != Phase::Waiting {
                    idle = Duration::ZERO;
                }
                idle += IDLE_CHECK_INTERVAL;
                let idle_max = match current {
                    Phase::Headers => READ_TIMEOUT,
                    Phase::Body | Phase::Blocked => STALL_TIMEOUT,
                    Phase::Waiting => keep_alive,
                };
                if is_stopping || limit.is_nearly_reached() || idle >= idle_max {
                    return;
                }
            }
        }
    }

    if progress.has_abandoned_body() && !limit.is_nearly_reached() {
        let socket = Socket::new(peer, progress.clone());
        stop.run_until_cancelled(linger(socket)).await;
    }
}

/// Discards what the client still sends. Closing a socket with unread data resets the connection, and
/// a client that sends its whole body before it reads would then lose the response.
async fn linger(socket: Socket) {
    let mut rest = socket.take(LINGER_BYTES_MAX);
    let _best_effort = timeout(LINGER_TIMEOUT, io::copy(&mut rest, &mut io::sink())).await;
}
