//! Lets a handler notice that its client has closed the connection.
//!
//! hyper could do that for every request, but it would also cancel changes and statements that are
//! under way, and close their connections to the database.

use std::future::{pending, poll_fn};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::net::{RecvFlags, recv};
use tokio::io::ReadBuf;
use tokio::net::TcpStream;

tokio::task_local! {
    static CURRENT: Peer;
}

/// A client's connection, which hyper and the handlers use from one task.
#[derive(Clone)]
pub(super) struct Peer(Arc<Connection>);

struct Connection {
    stream: Mutex<TcpStream>,
    /// Whether no handler has looked for a disconnect yet.
    is_new: AtomicBool,
}

impl Peer {
    pub(super) fn new(stream: TcpStream) -> Self {
        Self(Arc::new(Connection {
            stream: Mutex::new(stream),
            is_new: AtomicBool::new(true),
        }))
    }

    pub(super) fn stream(&self) -> MutexGuard<'_, TcpStream> {
        self.0.stream.lock().unwrap_or_else(PoisonError::into_inner)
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
    // Tokio reads from a new connection before its first event, and so would not know of a close yet.
    if peer.0.is_new.swap(false, Ordering::Relaxed)
        && let Ok((0, _)) = recv(
            &*peer.stream(),
            &mut [0_u8],
            RecvFlags::PEEK | RecvFlags::DONTWAIT,
        )
    {
        return;
    }
    let peek = poll_fn(|context| {
        peer.stream()
            .poll_peek(context, &mut ReadBuf::new(&mut [0]))
    });
    if let Ok(1..) = peek.await {
        pending::<()>().await;
    }
}
