//! Keep-alive connections for purchases from the lab's service processes.
//!
//! The load generator shares its cores with what it measures, and a general HTTP client needs about
//! as much CPU time for a purchase as the service does. This one relies on what those processes do:
//! they speak plain HTTP/1.1, and state the length of every response.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddrV4;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use reqwest::StatusCode;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::response::{Response, parse_retry_after};
use crate::open_files;
use crate::remote::IDLE_MAX;

const HEADERS_MAX: usize = 24;
/// This is enough for an order or a problem, with its headers.
const BUFFER_BYTES: usize = 1024;

#[derive(Debug)]
pub(super) struct Connections {
    idle: Mutex<HashMap<SocketAddrV4, Vec<Idle>>>,
    idle_max: usize,
    timeout: Duration,
}

#[derive(Debug)]
struct Idle {
    stream: TcpStream,
    since: Instant,
}

/// What the start of a response says about the rest.
struct Head {
    status: StatusCode,
    /// The offsets of the body within the response.
    body: std::ops::Range<usize>,
    retry_after: Option<Duration>,
    closes: bool,
}

impl Connections {
    pub(super) fn new(timeout: Duration) -> Arc<Self> {
        Arc::new(Self {
            idle: Mutex::default(),
            idle_max: open_files::requests_max(),
            timeout,
        })
    }

    /// Posts JSON with an idempotency key. A request that fails or is cancelled closes its
    /// connection.
    pub(super) async fn post(
        &self,
        service: SocketAddrV4,
        path: &str,
        key: u8,
        json: &str,
    ) -> io::Result<Response> {
        let request = format!(
            "POST {path} HTTP/1.1\r\nhost: {service}\r\ncontent-type: application/json\r\n\
             idempotency-key: {key}\r\ncontent-length: {}\r\n\r\n{json}",
            json.len()
        );
        timeout(self.timeout, self.exchange(service, &request)).await?
    }

    async fn exchange(&self, service: SocketAddrV4, request: &str) -> io::Result<Response> {
        let mut stream = match self.take_idle(service) {
            Some(stream) => stream,
            None => TcpStream::connect(service).await?,
        };
        stream.write_all(request.as_bytes()).await?;

        let mut bytes = Vec::with_capacity(BUFFER_BYTES);
        let head = loop {
            if stream.read_buf(&mut bytes).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if let Some(head) = Head::parse(&bytes)?.filter(|head| head.body.end <= bytes.len()) {
                break head;
            }
        };

        if !head.closes {
            self.keep(service, stream);
        }
        bytes.drain(..head.body.start);
        Ok(Response {
            status: head.status,
            retry_after: head.retry_after,
            body: bytes,
        })
    }

    /// Keeps a connection for reuse. At the limit, that closes one of the service that has the most.
    fn keep(&self, service: SocketAddrV4, stream: TcpStream) {
        let since = Instant::now();
        let mut idle = self.idle();
        idle.entry(service)
            .or_default()
            .push(Idle { stream, since });
        if idle.values().map(Vec::len).sum::<usize>() > self.idle_max
            && let Some(most) = idle.values_mut().max_by_key(|it| it.len())
        {
            most.remove(0);
        }
    }

    /// Returns the connection that was used last, skipping those that the service has closed.
    fn take_idle(&self, service: SocketAddrV4) -> Option<TcpStream> {
        let mut idle = self.idle();
        let connections = idle.get_mut(&service)?;
        let usable = std::iter::from_fn(|| connections.pop()).find(|connection| {
            let read = connection.stream.try_read(&mut [0]);
            let is_quiet = read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
            is_quiet && connection.since.elapsed() < IDLE_MAX
        });
        usable.map(|connection| connection.stream)
    }

    fn idle(&self) -> MutexGuard<'_, HashMap<SocketAddrV4, Vec<Idle>>> {
        self.idle.lock().expect("the mutex is not poisoned")
    }
}

impl Head {
    /// Returns `None` until `bytes` contains all headers.
    fn parse(bytes: &[u8]) -> io::Result<Option<Self>> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        let httparse::Status::Complete(start) = response.parse(bytes).map_err(io::Error::other)?
        else {
            return Ok(None);
        };

        let header = |name: &str| {
            let mut headers = response.headers.iter();
            let header = headers.find(|header| header.name.eq_ignore_ascii_case(name))?;
            str::from_utf8(header.value).ok()
        };
        let length = header("content-length").and_then(|length| length.parse::<u32>().ok());
        let length = length.ok_or(io::ErrorKind::InvalidData)?;
        Ok(Some(Self {
            status: StatusCode::from_u16(response.code.unwrap_or_default())
                .map_err(io::Error::other)?,
            body: start..start + length as usize,
            retry_after: header("retry-after").and_then(parse_retry_after),
            closes: header("connection") == Some("close"),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_read_in_seconds() {
        for (value, seconds) in [("7", Some(7)), ("-1", None), ("soon", None)] {
            let head =
                format!("HTTP/1.1 503 \r\nRetry-After: {value}\r\ncontent-length: 0\r\n\r\n");
            let head = Head::parse(head.as_bytes()).unwrap().unwrap();
            assert_eq!(head.retry_after, seconds.map(Duration::from_secs));
        }
    }
}
