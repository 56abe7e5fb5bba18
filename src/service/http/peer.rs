//! Lets a handler notice that its client has closed the connection.
//!
//! hyper could do that for every request, but it would also cancel changes and statements that are
//! under way, and close their connections to the database.

use std::future::{pending, poll_fn};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::ReadBuf;
use tokio::net::TcpStream;

tokio::task_local! {
    static CURRENT: Peer;
}

/// A client's connection, which hyper and the handlers use from one task.
#[derive(Clone)]
pub(super) struct Peer(Arc<Mutex<TcpStream>>);

impl Peer {
    pub(super) fn new(stream: TcpStream) -> Self {
        Self(Arc::new(Mutex::new(stream)))
    }

    pub(super) fn stream(&self) -> MutexGuard<'_, TcpStream> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes this the client of the handlers that `serving` runs.
    pub(super) fn scope<F: Future>(self, serving: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, serving)
    }
}

/// Completes when the current client has closed its connection, or its sending side. It never completes
/// behind a pipelined request, or under another server than ours.
pub(super) async fn disconnect() {
    let Ok(peer) = CURRENT.try_get() else {
        return pending().await;
    };
    let peek = poll_fn(|context| {
        peer.stream()
            .poll_peek(context, &mut ReadBuf::new(&mut [0]))
    });
    if let Ok(1..) = peek.await {
        pending::<()>().await;
    }
}
