//! Tests slow, oversized, cross-origin and malformed requests, and the service's startup and
//! shutdown.

mod environment;
mod monitoring;
mod token_file;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use flashlock_lab::Lab;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_service::http::{self, ConnectionLimit};
use futures::future::join_all;
use reqwest::{Method, StatusCode};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio_util::sync::CancellationToken;

use super::shop::{WAIT_MAX, eventually};

/// A script for [`command`] that restores the service's default of requiring a token.
pub const WITH_TOKENS: &str = "unset FLASHLOCK_WITHOUT_TOKENS";

/// A service process with its own port and database.
pub struct Service {
    process: Child,
    pub address: SocketAddr,
    pub dir: TempDir,
}

/// Builds a command that runs the bash script `before` and then `flashlock serve`, in `dir` and
/// with a clean environment. The service needs no token, unless `before` is [`WITH_TOKENS`] or sets one.
fn command(dir: &TempDir, before: &str, options: &[&str]) -> Command {
    let mut command = Command::new("bash");
    command.args(["-ec", &format!("{before}\nexec \"$0\" serve \"$@\"")]);
    command
        .arg(env!("CARGO_BIN_EXE_flashlock"))
        .args(options)
        .current_dir(dir);
    command
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.env("FLASHLOCK_LISTEN", "127.0.0.1:0");
    command.env("FLASHLOCK_WITHOUT_TOKENS", "true");
    command.kill_on_drop(true);
    command
}

/// Asserts that the service fails to start, and returns its stderr.
pub async fn refusal(before: &str, options: &[&str]) -> String {
    let dir = tempfile::tempdir().expect("a directory");
    let output = tokio::time::timeout(
        Duration::from_secs(60),
        command(&dir, before, options).output(),
    )
    .await;
    let output = output
        .unwrap_or_else(|_| panic!("the service started with {options:?}"))
        .expect("bash");
    assert!(!output.status.success(), "{options:?}");
    String::from_utf8_lossy(&output.stderr).into()
}

impl Service {
    pub async fn start(before: &str, options: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let log = std::fs::File::create(dir.path().join("log")).expect("a log");
        let process = command(&dir, before, options)
            .stderr(log)
            .stdin(Stdio::null())
            .spawn()
            .expect("bash");
        let mut service = Self {
            process,
            address: ([127, 0, 0, 1], 0).into(),
            dir,
        };
        eventually("it listens", async || {
            service.log().contains("listening") && service.log().ends_with('\n')
        })
        .await;
        let log = service.log();
        let port = log
            .split("listening")
            .nth(1)
            .and_then(|line| line.split("127.0.0.1:").nth(1))
            .expect("an address");
        let port = port
            .split(|c: char| !c.is_ascii_digit())
            .next()
            .expect("a port");
        service.address.set_port(port.parse().expect("a port"));
        service
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).expect("a log")
    }

    pub fn signal(&self, signal: Signal) {
        let id = self.process.id().and_then(|id| Pid::from_raw(id as i32));
        kill_process(id.expect("a process"), signal).expect("a signal");
    }

    pub async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address)
            .await
            .expect("a connection")
    }

    /// Sends `bytes` on a new connection and reads until the service closes it.
    pub async fn exchange(&self, bytes: &[u8]) -> String {
        let mut stream = self.connect().await;
        stream.write_all(bytes).await.expect("the write succeeds");
        read(stream).await
    }

    pub async fn send(
        &self,
        method: Method,
        path: &str,
        token: &str,
        body: Value,
    ) -> (StatusCode, Value) {
        let http = flashlock_platform::http::http_client()
            .build()
            .expect("a client");
        let request = http
            .request(method, format!("http://{}{path}", self.address))
            .bearer_auth(token);
        let request = if body.is_null() {
            request
        } else {
            request.json(&body)
        };
        let response = request
            .header("idempotency-key", "k")
            .send()
            .await
            .expect("a response");
        (response.status(), response.json().await.unwrap_or_default())
    }

    /// Creates an open activity with `stock` units and returns its id.
    pub async fn open_sale(&self, stock: i64) -> String {
        let skus = [json!({"sku": "tea", "stock": stock})];
        let settings = json!({"strategy": "db-conditional-update", "skus": skus, "limits": false});
        let (status, activity) = self
            .send(Method::POST, "/v1/activities", "", settings)
            .await;
        assert_eq!(status, 201, "{activity}");
        activity["id"].as_str().expect("an id").to_string()
    }

    /// Sends a purchase and returns the connection without reading the response.
    async fn send_purchase(&self, activity: &str, user: usize) -> TcpStream {
        let body = json!({"user_id": format!("u{user}"), "lines": [{"sku": "tea", "quantity": 1}]})
            .to_string();
        let mut stream = self.connect().await;
        let request = format!(
            "POST /v1/activities/{activity}/orders HTTP/1.1\r\nhost: localhost\r\n\
             idempotency-key: k\r\n\
             content-type: application/json\r\nconnection: close\r\ncontent-length: {}\r\n\r\n\
             {body}",
            body.len()
        );
        stream
            .write_all(request.as_bytes())
            .await
            .expect("the write succeeds");
        stream
    }

    pub fn database_url(&self) -> String {
        format!("sqlite:{}/flashlock.db", self.dir.path().display())
    }
}

/// Runs `sql`. An open transaction keeps its locks until the returned connection is dropped.
async fn execute(url: &str, sql: &'static str) -> sqlx::AnyConnection {
    sqlx::any::install_default_drivers();
    let mut connection = <sqlx::AnyConnection as sqlx::Connection>::connect(url)
        .await
        .expect("a database");
    sqlx::raw_sql(sql)
        .execute(&mut connection)
        .await
        .expect("is executed");
    connection
}

async fn read(mut stream: TcpStream) -> String {
    let mut response = Vec::new();
    // The bytes received before a connection reset are still the response.
    let _reset = stream.read_to_end(&mut response).await;
    String::from_utf8(response).expect("text")
}

/// Asserts that `response` is a well-formed RFC 9457 problem, and returns its status and type.
fn problem(response: &str) -> (u64, String) {
    let (head, body) = response
        .split_once("\r\n\r\n")
        .unwrap_or_else(|| panic!("no response: {response:?}"));
    assert!(
        head.to_lowercase()
            .contains("content-type: application/problem+json"),
        "{response}"
    );
    let body: Value =
        serde_json::from_str(body).unwrap_or_else(|error| panic!("{error}: {response}"));
    let status = body["status"].as_u64().expect("a status");
    assert!(
        head.starts_with(&format!("HTTP/1.1 {status} ")),
        "{response}"
    );
    assert!(
        body["title"].is_string() && body["detail"].is_string(),
        "{response}"
    );
    (
        status,
        body["type"]
            .as_str()
            .expect("a type")
            .trim_start_matches("/problems/")
            .to_string(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn every_rejected_request_receives_a_problem_response() {
    let service = Service::start("", &["--host", "shop.example", "--operator-token", "o"]).await;
    let json = "content-type: application/json\r\n";
    let post = |path: &str, headers: &str, body: &str| {
        let length = body.len();
        format!(
            "POST {path} HTTP/1.1\r\nconnection: close\r\ncontent-length: {length}\r\n\
             {headers}\r\n{body}"
        )
    };
    let get = |path: &str, headers: &str| {
        format!("GET {path} HTTP/1.1\r\nconnection: close\r\n{headers}\r\n")
    };
    let own = "host: localhost\r\nauthorization: Bearer o\r\n";
    let long = |length: usize| "a".repeat(length);
    let many: String = (0..101).map(|n| format!("x-{n}: 1\r\n")).collect();
    let activities = "/v1/activities";
    let cases = [
        (get("/nowhere", own), 404, "not-found"),
        (
            get("/v1/activities/00000000-0000-0000-0000-000000000000", own),
            404,
            "not-found",
        ),
        (get("/v1/activities/1", own), 400, "invalid-request"),
        (
            "DELETE /v1/activities HTTP/1.1\r\nconnection: close\r\n\r\n".to_string(),
            405,
            "method-not-allowed",
        ),
        (
            post(activities, &format!("{own}{json}"), &long(17_000)),
            413,
            "content-too-large",
        ),
        (
            post(activities, &format!("{own}{json}"), &long(900_000)),
            413,
            "content-too-large",
        ),
        (get(&format!("/{}", long(9_000)), own), 414, "uri-too-long"),
        (get(&format!("/{}", long(70_000)), own), 414, "uri-too-long"),
        (post(activities, own, "{}"), 415, "unsupported-media-type"),
        (
            post(
                activities,
                &format!("{own}content-type: text/plain\r\n"),
                "{}",
            ),
            415,
            "unsupported-media-type",
        ),
        (post(activities, own, ""), 415, "unsupported-media-type"),
        (
            get("/healthz", &format!("{own}x: {}\r\n", long(17_000))),
            431,
            "header-fields-too-large",
        ),
        (
            get("/healthz", &format!("{own}x: {}\r\n", long(130_000))),
            431,
            "header-fields-too-large",
        ),
        (get("/healthz", &many), 431, "header-fields-too-large"),
        ("what is this\r\n\r\n".to_string(), 400, "invalid-request"),
        (
            get(activities, "host: evil.example\r\n"),
            421,
            "misdirected-request",
        ),
        (
            get(activities, "host: 10.0.0.1:8080\r\n"),
            421,
            "misdirected-request",
        ),
        (get(activities, ""), 421, "misdirected-request"),
        (
            get(
                activities,
                &format!("{own}origin: https://evil.example\r\n"),
            ),
            403,
            "foreign-origin",
        ),
        (
            get(activities, &format!("{own}origin: null\r\n")),
            403,
            "foreign-origin",
        ),
        (
            get(activities, &format!("{own}sec-fetch-site: cross-site\r\n")),
            403,
            "foreign-origin",
        ),
    ];
    for (request, status, kind) in cases {
        let response = service.exchange(request.as_bytes()).await;
        let context = &request[..request.len().min(200)];
        assert_eq!(problem(&response), (status, kind.to_string()), "{context}");
        assert_eq!(
            response.contains("\r\nallow: "),
            status == 405,
            "{response}"
        );
    }
    let served = [
        "host: 127.0.0.1:1\r\norigin: http://127.0.0.1:1\r\nsec-fetch-site: same-origin\r\n",
        "host: [::1]:8080\r\n",
        "host: Shop.example\r\norigin: https://shop.example\r\n",
    ];
    for headers in served {
        let headers = format!("authorization: Bearer o\r\n{headers}");
        let response = service.exchange(get(activities, &headers).as_bytes()).await;
        assert!(response.starts_with("HTTP/1.1 200 "), "{headers}{response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_grants_only_its_scope() {
    let tokens = [
        "--operator-token",
        "o",
        "--caller-token",
        "c",
        "--payment-token",
        "p",
    ];
    let service = Service::start("", &tokens).await;
    let order =
        "/v1/orders/00000000-0000-0000-0000-000000000000.00000000-0000-0000-0000-000000000000";
    // Any status other than 403 shows that the request was authorized.
    let cases = [
        (Method::GET, "/v1/refunds".to_string(), [200, 403, 403]),
        (Method::GET, "/v1/activities".to_string(), [200, 200, 403]),
        (Method::POST, format!("{order}/payments"), [400, 403, 400]),
    ];
    let scopes = ["operator", "caller", "payment"];
    for ((method, path, expected), scope) in cases.into_iter().zip(scopes) {
        for (token, status) in ["o", "c", "p"].into_iter().zip(expected) {
            let response = service.send(method.clone(), &path, token, json!({})).await;
            assert_eq!(response.0, status, "{path} {token}: {}", response.1);
            assert!(
                status != 403 || response.1["scope"] == scope,
                "{}",
                response.1
            );
        }
        for headers in [
            "",
            "authorization: Bearer x\r\n",
            "authorization: Bearer\r\n",
            "authorization: Basic bw==\r\n",
        ] {
            let request = format!(
                "{method} {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{headers}\r\n"
            );
            let response = service.exchange(request.as_bytes()).await;
            assert_eq!(
                problem(&response),
                (401, "unauthorized".to_string()),
                "{headers}"
            );
            assert!(
                response.contains("\r\nwww-authenticate: Bearer\r\n"),
                "{response}"
            );
        }
    }
    assert_eq!(
        service
            .send(Method::GET, "/healthz", "", Value::Null)
            .await
            .0,
        200
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn incomplete_requests_time_out() {
    let service = Service::start("", &[]).await;
    let head =
        "POST /v1/activities HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n";
    let half_head = service.exchange(head.as_bytes());
    let half_body = format!("{head}content-length: 10\r\nconnection: close\r\n\r\n{{");
    let half_body = service.exchange(half_body.as_bytes());
    let (half_head, half_body) = tokio::join!(half_head, half_body);
    assert_eq!(half_head, "");
    assert_eq!(problem(&half_body), (408, "request-timeout".to_string()));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_oversized_body_is_refused_without_waiting_for_it() {
    let service = Service::start("", &[]).await;
    let head =
        "POST /v1/activities HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n";
    let whole = "x".repeat(8 << 20);
    for rest in [
        "content-length: 1000000000\r\nexpect: 100-continue\r\n\r\n".to_string(),
        "content-length: 16385\r\n\r\n".to_string(),
        format!(
            "transfer-encoding: chunked\r\n\r\n4001\r\n{}",
            &whole[..0x4001]
        ),
        // This client reads only after it has sent more than the sockets can buffer.
        format!("content-length: {}\r\n\r\n{whole}", whole.len()),
    ] {
        // A `100 Continue` would precede the problem, and a wait for the body would end with 408.
        let response = service.exchange(format!("{head}{rest}").as_bytes()).await;
        assert_eq!(problem(&response), (413, "content-too-large".to_string()));
        assert!(response.contains("connection: close\r\n"), "{response}");
    }

    let settings = r#"{"strategy": "db-version", "skus": [{"sku": "tea", "stock": 1}]}"#;
    let largest =
        format!("{head}connection: close\r\ncontent-length: 16384\r\n\r\n{settings:16384}");
    let response = service.exchange(largest.as_bytes()).await;
    assert!(response.starts_with("HTTP/1.1 201 "), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panicking_handler_produces_a_problem_response() {
    async fn panicking_handler() -> String {
        panic!("a deliberate panic")
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let limit = ConnectionLimit::of_process();
    let stop = CancellationToken::new();
    let router = axum::Router::new().route("/", axum::routing::get(panicking_handler));
    let keep_alive = Duration::from_secs(75);
    let serving = tokio::spawn(http::serve(
        listener,
        router.into(),
        limit,
        keep_alive,
        stop.clone(),
    ));
    for _ in 0..2 {
        let mut stream = TcpStream::connect(address).await.expect("a connection");
        stream
            .write_all(b"GET / HTTP/1.1\r\nconnection: close\r\n\r\n")
            .await
            .expect("the write succeeds");
        assert_eq!(problem(&read(stream).await), (500, "internal".to_string()));
    }
    stop.cancel();
    serving.await.expect("a clean exit");
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_do_not_lock_out_other_clients() {
    let _more_files = ConnectionLimit::of_process();
    // The soft limit is raised to the hard one, which leaves 768 connections.
    let service = Service::start("ulimit -Sn 128; ulimit -Hn 1024", &[]).await;
    let mut silent = join_all((0..1100).map(|_| service.connect())).await;
    for stream in silent.iter_mut().step_by(2) {
        stream
            .write_all(b"GET /healthz HTTP/1.1\r\n")
            .await
            .expect("the write succeeds");
    }
    assert_eq!(
        service
            .send(Method::GET, "/v1/activities", "", Value::Null)
            .await
            .0,
        200
    );
    // The service evicts idle connections. If it had waited for the first 768 to time out, only 332
    // would still be open.
    let is_open = |stream: &&TcpStream| {
        stream
            .try_read(&mut [0])
            .is_err_and(|e| e.kind() == ErrorKind::WouldBlock)
    };
    eventually("some are closed", async || {
        silent.iter().filter(is_open).count() < 1000
    })
    .await;
    assert!(silent.iter().filter(is_open).count() > 500);
    // Keep-alive still works for an active client.
    let mut kept = service.connect().await;
    for _ in 0..3 {
        kept.write_all(b"GET /healthz HTTP/1.1\r\nhost: x\r\n\r\n")
            .await
            .expect("the write succeeds");
        let mut response = [0; 500];
        let length = kept.read(&mut response).await.expect("a response");
        assert!(response[..length].starts_with(b"HTTP/1.1 200 "));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn health_does_not_wait_behind_a_thousand_buyers() {
    let _more_files = ConnectionLimit::of_process();
    let postgres = Lab::of_process()
        .shared(&POSTGRES)
        .await
        .expect("PostgreSQL");
    let url = &postgres[0]
        .create_database("health")
        .await
        .expect("a database");
    // The limits are 1,050 client connections, 919 concurrent requests and 2 database connections.
    let options = ["--database-url", url, "--database-connections-max", "2"];
    let service = &Service::start("ulimit -n 1400", &options).await;
    let activity = service.open_sale(10).await;
    let _locked = execute(url, "BEGIN; LOCK TABLE activity_sku").await;
    let request = &format!(
        "GET /v1/activities/{activity} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
         x-request-id: spike\r\n\r\n"
    );
    // Clients start at staggered times and retry, so the queue for the database never empties.
    let started = Instant::now();
    let longest = &AtomicU64::new(0);
    let buyers = join_all((0..1000).map(async |n| {
        tokio::time::sleep(Duration::from_millis(3 * n)).await;
        while started.elapsed() < WAIT_MAX {
            let sent_at = Instant::now();
            assert_eq!(problem(&service.exchange(request.as_bytes()).await).0, 503);
            longest.fetch_max(sent_at.elapsed().as_millis() as u64, Ordering::Relaxed);
        }
    }));
    let probes = async {
        let mut probes = Vec::new();
        // Probe for longer than the 5 s after which an unresponsive database fails readiness.
        while started.elapsed() < Duration::from_secs(8) {
            for path in ["/healthz", "/readyz"] {
                let sent_at = Instant::now();
                let head = format!("GET {path} HTTP/1.1\r\nconnection: close\r\n\r\n");
                let response = service.exchange(head.as_bytes()).await;
                assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
                probes.push(sent_at.elapsed().as_millis() as u64);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        probes.sort();
        probes
    };
    let probes = tokio::select! { _ = buyers => panic!("load ended"), probes = probes => probes };
    let longest = longest.load(Ordering::Relaxed);
    let median = probes[probes.len() / 2];
    println!(
        "a buyer waited {longest} ms, and {} probes {median} ms",
        probes.len()
    );
    assert!(median * 10 < longest);
    // Rejected requests are logged, but at a limited rate.
    let log = service.log();
    let lines = log.lines().filter(|line| {
        line.contains("request completed") && line.contains("busy") && line.contains("spike")
    });
    assert!((1..30).contains(&lines.count()), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_completes_requests_in_flight() {
    for signal in [Signal::TERM, Signal::INT] {
        let mut service = Service::start("", &[]).await;
        let activity = service.open_sale(10).await;
        let idle = service.connect().await;
        let mut half = service.connect().await;
        half.write_all(b"GET /healthz HTTP/1.1\r\nhost:")
            .await
            .expect("the write succeeds");
        let locked = execute(&service.database_url(), "BEGIN IMMEDIATE").await;
        let buyer = service.send_purchase(&activity, 1).await;
        // Once a later request has completed, the purchase is in flight.
        assert_eq!(
            service
                .send(
                    Method::GET,
                    &format!("/v1/activities/{activity}"),
                    "",
                    Value::Null
                )
                .await
                .0,
            200
        );
        service.signal(signal);
        eventually("no new connection", async || {
            TcpStream::connect(service.address).await.is_err()
        })
        .await;
        drop(locked);
        let response = read(buyer).await;
        assert!(response.starts_with("HTTP/1.1 201 "), "{response}");
        assert!(
            service
                .process
                .wait()
                .await
                .expect("a clean exit")
                .success(),
            "{}",
            service.log()
        );
        assert!(
            service.log().contains(" shutdown complete"),
            "{}",
            service.log()
        );
        assert_eq!(
            (read(idle).await, read(half).await),
            (String::new(), String::new())
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_or_insecure_configuration_fails_at_startup() {
    let cases: [(&[&str], &str); 25] = [
        (&["--listen", "0.0.0.0:0"], "set --operator-token"),
        (
            &[
                "--listen",
                "0.0.0.0:0",
                "--operator-token",
                "o",
                "--allow-control",
            ],
            "needs a loopback address",
        ),
        (&["--operator-token", ""], "a value is required"),
        (&["--operator-token", "o\n"], "visible ASCII characters"),
        (&["--host", "sales.example"], "set --operator-token"),
        (
            &["--host", "https://sales.example", "--operator-token", "o"],
            "a name without scheme",
        ),
        (&["--database-connections-max", "0"], "0 is not in 1.."),
        (&["--database-url", "sqlite::memory:"], "use a file"),
        (
            &["--database-url", "oracle://host.invalid/sale"],
            "must begin with sqlite:",
        ),
        (&["--database-url", "postgres:///sale"], "has no host"),
        (
            &["--database-url", "mysql://host.invalid/sale?useSSL=true"],
            "unknown option \"useSSL\"",
        ),
        (
            &[
                "--database-url",
                "postgres://host.invalid/sale?sslrootcert=ca.pem",
            ],
            "sslmode=verify-full",
        ),
        (
            &["--redis-url", "http://host.invalid"],
            "expected redis://HOST:PORT",
        ),
        (&["--redis-url", "redis://"], "expected redis://HOST:PORT"),
        (
            &["--redis-url", "rediss://host.invalid?tls=yes"],
            "unknown option \"tls\"",
        ),
        (
            &["--redis-url", "rediss://host.invalid/#insecure"],
            "set the CA",
        ),
        (
            &[
                "--redis-url",
                "redis-sentinel://host.invalid,host.invalid:26380",
            ],
            "redis-sentinel://HOST:PORT,HOST:PORT#MASTER",
        ),
        (
            &[
                "--redis-url",
                "redis-sentinel://a.invalid#m,redis-sentinel://b.invalid#m",
            ],
            "invalid master name",
        ),
        (
            &[
                "--redis-url",
                "redis://host.invalid",
                "--redis-url-file",
                "/etc/hostname",
            ],
            "cannot be used with",
        ),
        (
            &["--webhook-url", "http://host.invalid"],
            "--webhook-secret",
        ),
        (
            &["--webhook-url", "host", "--webhook-secret", "s"],
            "write https://",
        ),
        (
            &["--zookeeper-url", "https://host.invalid:2181"],
            "write HOST:PORT",
        ),
        (&["--zookeeper-url", ""], "write HOST:PORT"),
        (
            &["--etcd-urls", "http://host.invalid:2379,host.invalid:2379"],
            "write http://HOST:2379",
        ),
        (
            &["--operator-token", "same", "--caller-token", "same"],
            "a token of its own",
        ),
    ];
    for (options, text) in cases {
        let message = refusal("", options).await;
        assert!(message.contains(text), "{options:?}: {message}");
    }
    let both = refusal(
        "export FLASHLOCK_REDIS_URL=redis://host.invalid FLASHLOCK_REDIS_URL_FILE=/etc/hostname",
        &[],
    )
    .await;
    assert!(both.contains("cannot be used with"), "{both}");
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_come_from_files() {
    // The caller token comes from a pipe, which can be read only once.
    let before = "echo operator >o; exec 9< <(echo caller); \
                  export FLASHLOCK_CALLER_TOKEN_FILE=/dev/fd/9; \
                  echo sqlite:other.db >d";
    let service = Service::start(
        before,
        &["--operator-token-file", "o", "--database-url-file=d"],
    )
    .await;
    for (token, status) in [("operator", 200), ("caller", 403), ("o", 401)] {
        assert_eq!(
            service
                .send(Method::GET, "/v1/refunds", token, Value::Null)
                .await
                .0,
            status,
            "{token}"
        );
    }
    // Only the owner may read the database file.
    let file = service.dir.path().join("other.db");
    assert_eq!(
        file.metadata().expect("a database").permissions().mode() & 0o777,
        0o600
    );
    let url = format!("sqlite:{}", file.display());
    drop(execute(&url, "UPDATE _sqlx_migrations SET checksum = x'00'").await);
    let message = refusal("", &["--database-url", &url]).await;
    assert!(
        message.contains("migration history that this version does not recognize"),
        "{message}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn log_lines_include_the_request_id() {
    let debug = "export RUST_LOG=flashlock=debug";
    let (text, json) = tokio::join!(
        Service::start(debug, &[]),
        Service::start(debug, &["--log-format", "json"])
    );
    for service in [&text, &json] {
        let returned_id = async |id: &str| {
            let head =
                format!("GET /healthz HTTP/1.1\r\nconnection: close\r\nx-request-id: {id}\r\n\r\n");
            let response = service.exchange(head.as_bytes()).await;
            response
                .split("x-request-id: ")
                .nth(1)
                .and_then(|id| id.lines().next())
                .expect("an id")
                .to_string()
        };
        assert_eq!(returned_id("my-request").await, "my-request");
        let generated = returned_id("a b\"c").await;
        assert_eq!(generated.len(), 32);

        // A background thread writes the log, so a line can appear after its response.
        eventually("the last request is logged", async || {
            service.log().contains(&generated)
        })
        .await;
        let lines = service.log();
        let count = |id: &str| {
            lines
                .lines()
                .filter(|line| line.contains("request completed") && line.contains(id))
                .count()
        };
        assert_eq!((count("my-request"), count(&generated)), (1, 1), "{lines}");
        assert!(!lines.contains('\u{1b}'), "{lines}");
    }
    // The log is coloured on a terminal. This process exits because its port is in use.
    let dir = tempfile::tempdir().expect("a directory");
    let listen = format!(
        "export FLASHLOCK_LISTEN={}; exec script -qefc \"$0 serve $*\" /dev/null",
        text.address
    );
    let on_terminal = command(&dir, &listen, &["--redis-url", "redis://127.0.0.1:1"])
        .output()
        .await
        .expect("script");
    let message = String::from_utf8_lossy(&on_terminal.stdout);
    assert!(
        message.contains("\u{1b}[33m WARN") && message.contains("in use"),
        "{message}"
    );
    for line in json.log().lines() {
        let line: Value =
            serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
        assert!(line["timestamp"].is_string(), "{line}");
    }
}
