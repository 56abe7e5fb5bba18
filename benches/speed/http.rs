//! The HTTP/1.1 client of the load generators. It parses little, because it shares the processor
//! with the service.

use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

/// Two full pools fit into 20,000 file descriptors.
pub const CONNECTIONS_MAX: usize = 9_000;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Connections to one server. A request that finds none idle opens another.
pub struct Pool {
    server: SocketAddr,
    idle: Mutex<Vec<Connection>>,
    permits: Semaphore,
}

/// A persistent connection.
pub struct Connection {
    stream: BufReader<TcpStream>,
    line: String,
    body: Vec<u8>,
    /// Tomcat closes a connection after a 503.
    is_closed: bool,
}

#[derive(Debug)]
pub struct Response {
    /// When the request was written, after any wait for a connection.
    pub requested_at: Instant,
    pub status: u16,
    pub retry_after_s: Option<u32>,
    pub location: Option<String>,
}

impl Pool {
    pub fn new(server: SocketAddr) -> Self {
        Self::with_size(server, CONNECTIONS_MAX)
    }

    pub fn with_size(server: SocketAddr, connections_max: usize) -> Self {
        Self {
            server,
            idle: Mutex::default(),
            permits: Semaphore::new(connections_max),
        }
    }

    pub async fn exchange(&self, request: &str) -> io::Result<Response> {
        let _permit = self.permits.acquire().await.map_err(io::Error::other)?;
        let idle = self.idle.lock().unwrap().pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => timeout(TIMEOUT, Connection::open(self.server)).await??,
        };
        let response = timeout(TIMEOUT, connection.exchange(request)).await??;
        if !connection.is_closed {
            self.idle.lock().unwrap().push(connection);
        }
        Ok(response)
    }
}

impl Connection {
    pub async fn open(server: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(server).await?;
        stream.set_nodelay(true)?;
        Ok(Self {
            stream: BufReader::with_capacity(2048, stream),
            line: String::new(),
            body: Vec::new(),
            is_closed: false,
        })
    }

    /// Sends a request and reads its response.
    pub async fn exchange(&mut self, request: &str) -> io::Result<Response> {
        let requested_at = Instant::now();
        self.stream.write_all(request.as_bytes()).await?;
        let status = self
            .read_line()
            .await?
            .split(' ')
            .nth(1)
            .unwrap_or_default();
        let mut response = Response {
            requested_at,
            status: status.parse().map_err(io::Error::other)?,
            retry_after_s: None,
            location: None,
        };

        let mut length = 0;
        let mut is_chunked = false;
        while let Some((name, value)) = self.read_line().await?.split_once(':') {
            let value = value.trim();
            if name.eq_ignore_ascii_case("content-length") {
                length = value.parse().map_err(io::Error::other)?;
            } else if name.eq_ignore_ascii_case("transfer-encoding") {
                is_chunked = value == "chunked";
            } else if name.eq_ignore_ascii_case("connection") {
                self.is_closed = value == "close";
            } else if name.eq_ignore_ascii_case("retry-after") {
                response.retry_after_s = value.parse().ok();
            } else if name.eq_ignore_ascii_case("location") {
                response.location = Some(value.to_string());
            }
        }
        if is_chunked {
            self.skip_chunks().await?;
        } else {
            self.skip(length).await?;
        }
        Ok(response)
    }

    async fn skip_chunks(&mut self) -> io::Result<()> {
        loop {
            let size = self.read_line().await?.trim();
            let size = usize::from_str_radix(size, 16).map_err(io::Error::other)?;
            self.skip(size + "\r\n".len()).await?;
            if size == 0 {
                return Ok(());
            }
        }
    }

    async fn skip(&mut self, bytes: usize) -> io::Result<()> {
        self.body.resize(bytes, 0);
        self.stream.read_exact(&mut self.body).await.map(drop)
    }

    async fn read_line(&mut self) -> io::Result<&str> {
        self.line.clear();
        if self.stream.read_line(&mut self.line).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(&self.line)
    }
}
