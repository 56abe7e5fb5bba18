//! Requests that are slow, large, foreign or wrong, and the service at its start and its end.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use flashlock::http::{self, ConnectionLimit};
use flashlock::lab::Lab;
use flashlock::server::postgres::POSTGRES;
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

/// A service on a port and a database of its own.
pub struct Service {
    process: Child,
    pub address: SocketAddr,
    dir: TempDir,
}

/// `flashlock serve` in a new folder, through a line for bash, with nothing of this process's environment.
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
    command.kill_on_drop(true);
    command
}

/// What it says when it does not start.
pub async fn refusal(before: &str, options: &[&str]) -> String {
    let dir = tempfile::tempdir().expect("a folder");
    let ended = tokio::time::timeout(
        Duration::from_secs(60),
        command(&dir, before, options).output(),
    )
    .await;
    let ended = ended
        .unwrap_or_else(|_| panic!("it has started with {options:?}"))
        .expect("bash");
    assert!(!ended.status.success(), "{options:?}");
    String::from_utf8_lossy(&ended.stderr).into()
}

impl Service {
    pub async fn start(before: &str, options: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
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

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address)
            .await
            .expect("a connection")
    }

    /// Sends these bytes on a new connection, and reads all that comes back.
    async fn exchange(&self, bytes: &[u8]) -> String {
        let mut stream = self.connect().await;
        stream.write_all(bytes).await.expect("is sent");
        read(stream).await
    }

    pub async fn send(
        &self,
        method: Method,
        path: &str,
        token: &str,
        body: Value,
    ) -> (StatusCode, Value) {
        let http = flashlock::tls::http_client().build().expect("a client");
        let request = http
            .request(method, format!("http://{}{path}", self.address))
            .bearer_auth(token);
        let request = if body.is_null() {
            request
        } else {
            request.json(&body)
        };
        let answer = request
            .header("idempotency-key", "k")
            .send()
            .await
            .expect("an answer");
        (answer.status(), answer.json().await.unwrap_or_default())
    }

    /// An open sale of this many units.
    async fn open_sale(&self, stock: i64) -> String {
        let skus = [json!({"sku": "tea", "stock": stock})];
        let terms = json!({"strategy": "db-conditional-update", "skus": skus, "limits": false});
        let (status, activity) = self.send(Method::POST, "/v1/activities", "", terms).await;
        assert_eq!(status, 201, "{activity}");
        activity["id"].as_str().expect("an id").to_string()
    }

    /// Clicks, and leaves the answer to be read.
    async fn click(&self, activity: &str, user: usize) -> TcpStream {
        let body = json!({"user_id": format!("u{user}"), "lines": [{"sku": "tea", "quantity": 1}]})
            .to_string();
        let mut stream = self.connect().await;
        let request = format!(
            "POST /v1/activities/{activity}/orders HTTP/1.1\r\nhost: localhost\r\nidempotency-key: k\r\n\
             content-type: application/json\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes()).await.expect("is sent");
        stream
    }

    fn database_url(&self) -> String {
        format!("sqlite:{}/flashlock.db", self.dir.path().display())
    }
}

/// Runs a statement, and keeps what it has locked until the connection is dropped.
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
    let mut answer = Vec::new();
    // What came before a reset counts.
    let _reset = stream.read_to_end(&mut answer).await;
    String::from_utf8(answer).expect("text")
}

/// The status and the type of a problem, if the answer is one in every respect.
fn problem(answer: &str) -> (u64, String) {
    let (head, body) = answer
        .split_once("\r\n\r\n")
        .unwrap_or_else(|| panic!("no answer: {answer:?}"));
    assert!(
        head.to_lowercase()
            .contains("content-type: application/problem+json"),
        "{answer}"
    );
    let body: Value =
        serde_json::from_str(body).unwrap_or_else(|error| panic!("{error}: {answer}"));
    let status = body["status"].as_u64().expect("a status");
    assert!(head.starts_with(&format!("HTTP/1.1 {status} ")), "{answer}");
    assert!(
        body["title"].is_string() && body["detail"].is_string(),
        "{answer}"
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
async fn every_refusal_is_a_problem() {
    let service = Service::start("", &["--host", "shop.example", "--operator-token", "o"]).await;
    let json = "content-type: application/json\r\n";
    let post = |path: &str, headers: &str, body: &str| {
        let length = body.len();
        format!(
            "POST {path} HTTP/1.1\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n{body}"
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
        let answer = service.exchange(request.as_bytes()).await;
        let context = &request[..request.len().min(200)];
        assert_eq!(problem(&answer), (status, kind.to_string()), "{context}");
        assert_eq!(answer.contains("\r\nallow: "), status == 405, "{answer}");
    }
    let served = [
        "host: 127.0.0.1:1\r\norigin: http://127.0.0.1:1\r\nsec-fetch-site: same-origin\r\n",
        "host: [::1]:8080\r\n",
        "host: Shop.example\r\norigin: https://shop.example\r\n",
    ];
    for headers in served {
        let headers = format!("authorization: Bearer o\r\n{headers}");
        let answer = service.exchange(get(activities, &headers).as_bytes()).await;
        assert!(answer.starts_with("HTTP/1.1 200 "), "{headers}{answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_allows_what_its_scope_says() {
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
    // Each answer beyond 403 comes from the handler.
    let cases = [
        (Method::GET, "/v1/refunds".to_string(), [200, 403, 403]),
        (Method::GET, "/v1/activities".to_string(), [200, 200, 403]),
        (Method::POST, format!("{order}/payments"), [400, 403, 400]),
    ];
    for (method, path, expected) in cases {
        for (token, status) in ["o", "c", "p"].into_iter().zip(expected) {
            let answer = service.send(method.clone(), &path, token, json!({})).await;
            assert_eq!(answer.0, status, "{path} {token}: {}", answer.1);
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
            let answer = service.exchange(request.as_bytes()).await;
            assert_eq!(
                problem(&answer),
                (401, "unauthorized".to_string()),
                "{headers}"
            );
            assert!(
                answer.contains("\r\nwww-authenticate: Bearer\r\n"),
                "{answer}"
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
async fn what_does_not_arrive_is_given_up() {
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
async fn a_defect_is_a_problem_too() {
    async fn defect() -> String {
        panic!("a defect")
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let (limit, stop) = (ConnectionLimit::of_process(), CancellationToken::new());
    let router = axum::Router::new().route("/", axum::routing::get(defect));
    let serving = tokio::spawn(http::serve(listener, router, limit, stop.clone()));
    for _ in 0..2 {
        let mut stream = TcpStream::connect(address).await.expect("a connection");
        stream
            .write_all(b"GET / HTTP/1.1\r\nconnection: close\r\n\r\n")
            .await
            .expect("is sent");
        assert_eq!(problem(&read(stream).await), (500, "internal".to_string()));
    }
    stop.cancel();
    serving.await.expect("an end");
}

#[tokio::test(flavor = "multi_thread")]
async fn half_open_sockets_do_not_silence_it() {
    let _more_files = ConnectionLimit::of_process();
    // The soft limit is raised to the hard one, which leaves 768 connections.
    let service = Service::start("ulimit -Sn 128; ulimit -Hn 1024", &[]).await;
    let mut silent = join_all((0..1100).map(|_| service.connect())).await;
    for stream in silent.iter_mut().step_by(2) {
        stream
            .write_all(b"GET /healthz HTTP/1.1\r\n")
            .await
            .expect("is sent");
    }
    assert_eq!(
        service
            .send(Method::GET, "/v1/activities", "", Value::Null)
            .await
            .0,
        200
    );
    // It took the places of some; had it waited until the first were given up, 332 would be left.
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
    // A client that keeps its connection is served on it again.
    let mut kept = service.connect().await;
    for _ in 0..3 {
        kept.write_all(b"GET /healthz HTTP/1.1\r\nhost: x\r\n\r\n")
            .await
            .expect("is sent");
        let mut answer = [0; 500];
        let length = kept.read(&mut answer).await.expect("an answer");
        assert!(answer[..length].starts_with(b"HTTP/1.1 200 "));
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
    // 1,050 connections, of which 919 may ask at once; and two to the database.
    let options = ["--database-url", url, "--database-connections-max", "2"];
    let service = &Service::start("ulimit -n 1400", &options).await;
    let activity = service.open_sale(10).await;
    let _locked = execute(url, "BEGIN; LOCK TABLE activity_sku").await;
    let look = &format!(
        "GET /v1/activities/{activity} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nx-request-id: crowd\r\n\r\n"
    );
    // They come one by one, so that there is always somebody who has waited longer, and try again.
    let (begun, longest) = (Instant::now(), &AtomicU64::new(0));
    let buyers = join_all((0..1000).map(async |n| {
        tokio::time::sleep(Duration::from_millis(3 * n)).await;
        while begun.elapsed() < WAIT_MAX {
            let asked = Instant::now();
            assert_eq!(problem(&service.exchange(look.as_bytes()).await).0, 503);
            longest.fetch_max(asked.elapsed().as_millis() as u64, Ordering::Relaxed);
        }
    }));
    let probes = async {
        let mut probes = Vec::new();
        // After 5 s without an answer of the database, it would not be ready.
        while begun.elapsed() < Duration::from_secs(8) {
            for path in ["/healthz", "/readyz"] {
                let asked = Instant::now();
                let head = format!("GET {path} HTTP/1.1\r\nconnection: close\r\n\r\n");
                let answer = service.exchange(head.as_bytes()).await;
                assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
                probes.push(asked.elapsed().as_millis() as u64);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        probes.sort();
        probes
    };
    let probes = tokio::select! { _ = buyers => panic!("buyers go on"), probes = probes => probes };
    let (longest, median) = (longest.load(Ordering::Relaxed), probes[probes.len() / 2]);
    println!(
        "a buyer waited {longest} ms, and {} probes {median} ms",
        probes.len()
    );
    assert!(median * 10 < longest);
    // Who was turned away is in the log, but an outage must not fill the disk.
    let log = service.log();
    let lines = log.lines().filter(|line| {
        line.contains("answered") && line.contains("busy") && line.contains("crowd")
    });
    assert!((1..30).contains(&lines.count()), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_has_begun_is_finished_at_the_end() {
    for signal in [Signal::TERM, Signal::INT] {
        let mut service = Service::start("", &[]).await;
        let activity = service.open_sale(10).await;
        let (idle, mut half) = (service.connect().await, service.connect().await);
        half.write_all(b"GET /healthz HTTP/1.1\r\nhost:")
            .await
            .expect("is sent");
        let locked = execute(&service.database_url(), "BEGIN IMMEDIATE").await;
        let buyer = service.click(&activity, 1).await;
        // It is under way when the service hears a later request.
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
        let id = service
            .process
            .id()
            .and_then(|id| Pid::from_raw(id as i32))
            .expect("a process");
        kill_process(id, signal).expect("a signal");
        eventually("no new connection", async || {
            TcpStream::connect(service.address).await.is_err()
        })
        .await;
        drop(locked);
        let answer = read(buyer).await;
        assert!(answer.starts_with("HTTP/1.1 201 "), "{answer}");
        assert!(
            service.process.wait().await.expect("an end").success(),
            "{}",
            service.log()
        );
        assert!(service.log().contains(" ended"), "{}", service.log());
        assert_eq!(
            (read(idle).await, read(half).await),
            (String::new(), String::new())
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_work_or_lets_anybody_in_is_refused_at_the_start() {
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
        (&["--database-url", "sqlite::memory:"], "name a file"),
        (
            &["--database-url", "oracle://host/sale"],
            "must begin with sqlite:",
        ),
        (&["--database-url", "postgres:///sale"], "names no host"),
        (
            &["--database-url", "mysql://host/sale?useSSL=true"],
            "has no option \"useSSL\"",
        ),
        (
            &["--database-url", "postgres://host/sale?sslrootcert=ca.pem"],
            "sslmode=verify-full",
        ),
        (&["--redis-url", "http://host"], "write redis://HOST:PORT"),
        (&["--redis-url", "redis://"], "write redis://HOST:PORT"),
        (
            &["--redis-url", "rediss://host?tls=yes"],
            "has no option \"tls\"",
        ),
        (&["--redis-url", "rediss://host/#insecure"], "name its CA"),
        (
            &["--redis-url", "redis-sentinel://host,host:26380"],
            "redis-sentinel://HOST:PORT,HOST:PORT#MASTER",
        ),
        (
            &["--redis-url", "redis-sentinel://a#m,redis-sentinel://b#m"],
            "name the sentinels and their master",
        ),
        (
            &[
                "--redis-url",
                "redis://host",
                "--redis-url-file",
                "/etc/hostname",
            ],
            "cannot be used with",
        ),
        (&["--webhook-url", "http://host"], "--webhook-secret"),
        (
            &["--webhook-url", "host", "--webhook-secret", "s"],
            "write https://",
        ),
        (&["--zookeeper-url", "https://host:2181"], "write HOST:PORT"),
        (&["--zookeeper-url", ""], "write HOST:PORT"),
        (
            &["--etcd-urls", "http://host:2379,host:2379"],
            "write http://HOST:2379",
        ),
        (
            &["--operator-token", "same", "--caller-token", "same"],
            "a token of its own",
        ),
    ];
    for (options, text) in cases {
        let said = refusal("", options).await;
        assert!(said.contains(text), "{options:?}: {said}");
    }
    let both = refusal(
        "export FLASHLOCK_REDIS_URL=redis://host FLASHLOCK_REDIS_URL_FILE=/etc/hostname",
        &[],
    )
    .await;
    assert!(both.contains("cannot be used with"), "{both}");
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_come_from_files() {
    // One comes through a pipe, which can be read once.
    let before = "echo operator >o; exec 9< <(echo caller); export FLASHLOCK_CALLER_TOKEN_FILE=/dev/fd/9; \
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
    // Nobody else may read the orders.
    let file = service.dir.path().join("other.db");
    assert_eq!(
        file.metadata().expect("a database").permissions().mode() & 0o777,
        0o600
    );
    let url = format!("sqlite:{}", file.display());
    drop(execute(&url, "UPDATE _sqlx_migrations SET checksum = x'00'").await);
    let said = refusal("", &["--database-url", &url]).await;
    assert!(
        said.contains("migration history that this version does not recognize"),
        "{said}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_of_a_request_have_its_id() {
    let debug = "export RUST_LOG=flashlock=debug";
    let (text, json) = tokio::join!(
        Service::start(debug, &[]),
        Service::start(debug, &["--log-format", "json"])
    );
    for service in [&text, &json] {
        let ask = async |id: &str| {
            let head =
                format!("GET /healthz HTTP/1.1\r\nconnection: close\r\nx-request-id: {id}\r\n\r\n");
            let answer = service.exchange(head.as_bytes()).await;
            answer
                .split("x-request-id: ")
                .nth(1)
                .and_then(|id| id.lines().next())
                .expect("an id")
                .to_string()
        };
        assert_eq!(ask("my-request").await, "my-request");
        let made = ask("a b\"c").await;
        assert_eq!(made.len(), 32);
        let lines = service.log();
        let of = |id: &str| {
            lines
                .lines()
                .filter(|line| line.contains("answered") && line.contains(id))
                .count()
        };
        assert_eq!((of("my-request"), of(&made)), (1, 1), "{lines}");
        assert!(!lines.contains('\u{1b}'), "{lines}");
    }
    // On a terminal there are colours. It ends since its port is taken.
    let dir = tempfile::tempdir().expect("a folder");
    let listen = format!(
        "export FLASHLOCK_LISTEN={}; exec script -qefc \"$0 serve $*\" /dev/null",
        text.address
    );
    let on_terminal = command(&dir, &listen, &["--redis-url", "redis://127.0.0.1:1"])
        .output()
        .await
        .expect("script");
    let said = String::from_utf8_lossy(&on_terminal.stdout);
    assert!(
        said.contains("\u{1b}[33m WARN") && said.contains("in use"),
        "{said}"
    );
    for line in json.log().lines() {
        let line: Value =
            serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
        assert!(line["timestamp"].is_string(), "{line}");
    }
}
