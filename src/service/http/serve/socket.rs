//! A TCP stream wrapper that records write progress and adds a body to hyper's own errors.
//!
//! When hyper cannot parse a request, it writes an empty error response without calling the
//! service. It has no hook for that response, so the bytes are rewritten on their way out.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{self, AsyncRead, AsyncWrite, ReadBuf};

use super::progress::{Phase, Progress};
use crate::domain::error::{PROBLEM_JSON, Refusal};
use crate::http::peer::Peer;

pub(super) struct Socket {
    peer: Peer,
    progress: Progress,
}

impl Socket {
    pub(super) fn new(peer: Peer, progress: Progress) -> Self {
        Self { peer, progress }
    }
}

/// Returns `response` with a problem body if it is one of hyper's empty error responses.
fn add_problem_body(response: &[u8]) -> Option<String> {
    let refusal = match response.get(..13)? {
        b"HTTP/1.1 400 " => Refusal::invalid("the request is not valid HTTP/1.1"),
        b"HTTP/1.1 414 " => Refusal::UriTooLong,
        b"HTTP/1.1 431 " => Refusal::HeaderFieldsTooLarge,
        _ => return None,
    };
    let (before, after) = str::from_utf8(response)
        .ok()?
        .split_once("content-length: 0\r\n")?;

    let problem = refusal.problem();
    let length = problem.len();
    Some(format!(
        "{before}content-type: {PROBLEM_JSON}\r\ncontent-length: {length}\r\n{after}{problem}"
    ))
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut stream = self.peer.stream();
        let stream = Pin::new(&mut *stream);
        let written = match add_problem_body(bytes) {
            // A partial write is not resumed: the response is short and the connection closes next.
            Some(response) => stream
                .poll_write(cx, response.as_bytes())
                .map_ok(|_written| bytes.len()),
            None => stream.poll_write(cx, bytes),
        };
        if written.is_ready() {
            self.progress.bytes_written();
        } else {
            self.progress.enter(Phase::Blocked);
        }
        written
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.peer.stream()).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.peer.stream()).poll_shutdown(cx)
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut *self.peer.stream()).poll_read(cx, buf);
        if read.is_ready() {
            self.progress.bytes_read();
        }
        read
    }
}
