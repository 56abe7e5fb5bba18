//! The HTTP/1.1 server, which limits the number of connections and each request's size and read
//! time.

mod connection;
mod limit;
mod progress;
mod request;
mod socket;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::net::TcpListener;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::limit::ConnectionLimit;
pub(crate) use self::request::Handlers;

const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Serves requests until `stop` is cancelled, then closes the listener and waits for those in flight.
///
/// While `limit` is reached, new connections wait in the listener's backlog. A connection is closed
/// once it has been idle for `keep_alive`.
pub async fn serve(
    listener: TcpListener,
    handlers: Handlers,
    limit: ConnectionLimit,
    keep_alive: Duration,
    stop: CancellationToken,
) {
    let handlers = Arc::new(handlers);
    let connections = TaskTracker::new();
    loop {
        let next = async { (limit.acquire().await, listener.accept().await) };
        let (permit, accepted) = tokio::select! {
            next = next => next,
            () = stop.cancelled() => break,
        };

        match accepted {
            Ok((stream, _)) => {
                // A clone would share one mutex, which every poll of every connection locks.
                let stop = stop.child_token();
                let serving = connection::serve(
                    stream,
                    Arc::clone(&handlers),
                    limit.clone(),
                    keep_alive,
                    stop,
                );
                connections.spawn(serving.map(|()| drop(permit)));
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection");
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }

    drop(listener);
    connections.close();
    connections.wait().await;
}
