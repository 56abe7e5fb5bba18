//! Drives one client connection and decides when to close it.

use std::pin::pin;
use std::time::Duration;

use axum::Router;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio::time::{Instant, interval_at};
use tokio_util::sync::CancellationToken;

use super::limit::ConnectionLimit;
use super::progress::Progress;
use super::request::{self, READ_TIMEOUT};
use super::socket::Socket;

/// The size of hyper's buffer. It exceeds the limits in [`request`], whose errors are more precise
/// than hyper's.
const BUFFER_BYTES_MAX: usize = 128 << 10;
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The number of consecutive idle checks after which a connection is considered stalled. They take
/// longer than the read timeouts of a request's headers and body combined.
const IDLE_CHECKS_MAX: u32 = 30;

/// Serves requests until the connection closes or stalls. An idle connection is closed early during
/// shutdown or when `limit` is nearly reached.
pub(super) async fn serve(
    stream: TcpStream,
    router: Router,
    limit: ConnectionLimit,
    stop: CancellationToken,
) {
    let _best_effort = stream.set_nodelay(true);
    let progress = Progress::default();
    let socket = TokioIo::new(Socket::new(stream, progress.clone()));
    let service = service_fn(|request| request::handle(request, router.clone(), progress.clone()));

    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(READ_TIMEOUT)
        .max_buf_size(BUFFER_BYTES_MAX);
    // Without this, hyper makes an extra read for each pending request to detect a disconnect.
    http.half_close(true);
    let mut connection = pin!(http.serve_connection(socket, service));

    let mut idle_timer = interval_at(Instant::now() + IDLE_CHECK_INTERVAL, IDLE_CHECK_INTERVAL);
    let mut idle_checks = 0;
    let mut is_stopping = false;
    loop {
        tokio::select! {
            _closed = connection.as_mut() => return,
            () = stop.cancelled(), if !is_stopping => {
                is_stopping = true;
                connection.as_mut().graceful_shutdown();
            }
            _ = idle_timer.tick() => {
                if !progress.check_idle() {
                    idle_checks = 0;
                    continue;
                }
                idle_checks += 1;
                if is_stopping || limit.is_nearly_reached() || idle_checks > IDLE_CHECKS_MAX {
                    return;
                }
            }
        }
    }
}
