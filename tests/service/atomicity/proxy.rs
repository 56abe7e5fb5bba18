//! A database proxy that replaces one statement with another, also inside a request with several.

use std::io;
use std::sync::{Arc, Mutex};

use reqwest::Url;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

const MYSQL_QUERY: u8 = 0x03;
const MYSQL_EXECUTE: u8 = 0x17;
const PREPARED: &str = "a prepared statement";

#[derive(Clone, Copy)]
pub enum Protocol {
    Mysql,
    Postgres,
}

/// What to replace, and what has happened so far.
#[derive(Clone, Default)]
pub struct Plan {
    /// The number of statements to let through first.
    pub position: Option<usize>,
    pub replacement: &'static str,
    /// Whether the next `ROLLBACK` after the replacement is replaced too.
    pub replaces_rollback: bool,
    /// Whether only a statement in a request with several is replaced.
    pub only_in_scripts: bool,
    pub statements: usize,
    pub replaced: Option<String>,
}

pub struct Proxy {
    pub url: String,
    plan: Arc<Mutex<Plan>>,
}

impl Plan {
    /// Returns the request to send in place of `request`, if it changes.
    fn rewrite(&mut self, request: &str) -> Option<String> {
        // A new connection prepares its session with these.
        if request.starts_with("SET ") || request.starts_with("SHOW ") {
            return None;
        }
        let mut statements: Vec<&str> = request.split("; ").collect();
        if statements[0] == "ROLLBACK" {
            let is_due = self.replaced.is_some() && std::mem::take(&mut self.replaces_rollback);
            statements[0] = self.replacement;
            return is_due.then(|| statements.join("; "));
        }

        let first = self.statements;
        self.statements += statements.len();
        let index = self.position?.checked_sub(first)?;
        let statement = *statements.get(index)?;
        // A rollback undoes a write, so it can take the write's place. It does not undo these.
        let must_run = statement.starts_with("SET autocommit") || statement.contains(" FROM ");
        if self.only_in_scripts && (statements.len() == 1 || must_run) {
            return None;
        }
        self.replaced = Some(statement.to_string());
        statements[index] = self.replacement;
        Some(statements.join("; "))
    }
}

impl Proxy {
    pub async fn start(protocol: Protocol, url: &str) -> Self {
        let (default_port, without_tls) = match protocol {
            Protocol::Mysql => (3306, "ssl-mode=DISABLED"),
            Protocol::Postgres => (5432, "sslmode=disable"),
        };
        let mut url = Url::parse(url).unwrap();
        let server = format!(
            "{}:{}",
            url.host_str().unwrap(),
            url.port().unwrap_or(default_port)
        );
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        url.set_host(Some("127.0.0.1")).unwrap();
        url.set_port(Some(listener.local_addr().unwrap().port()))
            .unwrap();
        url.set_query(Some(without_tls));

        let plan = Arc::<Mutex<Plan>>::default();
        let shared = Arc::clone(&plan);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let server = TcpStream::connect(&server).await.unwrap();
                tokio::spawn(relay(protocol, client, server, Arc::clone(&shared)));
            }
        });
        Self {
            url: url.into(),
            plan,
        }
    }

    pub fn arm(&self, plan: Plan) {
        *self.plan.lock().unwrap() = plan;
    }

    pub fn plan(&self) -> Plan {
        self.plan.lock().unwrap().clone()
    }

    /// Returns the statement that was replaced. A `ROLLBACK` is sent in the background, so one that
    /// is still due is replaced later.
    pub fn disarm(&self) -> Option<String> {
        let mut plan = self.plan.lock().unwrap();
        plan.position = None;
        plan.replaced.clone()
    }
}

async fn relay(
    protocol: Protocol,
    client: TcpStream,
    server: TcpStream,
    plan: Arc<Mutex<Plan>>,
) -> io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, mut to_client) = client.into_split();
    let (mut from_server, to_server) = server.into_split();
    let requests = async {
        match protocol {
            Protocol::Mysql => forward_mysql(from_client, to_server, &plan).await,
            Protocol::Postgres => forward_postgres(from_client, to_server, &plan).await,
        }
    };
    tokio::select! {
        ended = requests => ended,
        ended = tokio::io::copy(&mut from_server, &mut to_client) => ended.map(drop),
    }
}

async fn forward_mysql(
    mut client: OwnedReadHalf,
    mut server: OwnedWriteHalf,
    plan: &Mutex<Plan>,
) -> io::Result<()> {
    loop {
        let header = client.read_u32_le().await?;
        let sequence = header >> 24;
        let mut payload = vec![0; (header & 0xff_ffff) as usize];
        client.read_exact(&mut payload).await?;

        let request = match (sequence, payload.split_first()) {
            (0, Some((&MYSQL_QUERY, sql))) => str::from_utf8(sql).ok(),
            (0, Some((&MYSQL_EXECUTE, _))) => Some(PREPARED),
            _ => None,
        };
        if let Some(sql) = request.and_then(|request| plan.lock().unwrap().rewrite(request)) {
            payload = [&[MYSQL_QUERY], sql.as_bytes()].concat();
        }
        let header = (sequence << 24 | payload.len() as u32).to_le_bytes();
        server.write_all(&[&header[..], &payload].concat()).await?;
    }
}

async fn forward_postgres(
    mut client: OwnedReadHalf,
    mut server: OwnedWriteHalf,
    plan: &Mutex<Plan>,
) -> io::Result<()> {
    // Only the startup message has no type.
    let startup = read_postgres_body(&mut client).await?;
    server.write_all(&postgres_message(&[], &startup)).await?;
    loop {
        let mut kind = client.read_u8().await?;
        let mut body = read_postgres_body(&mut client).await?;
        let request = match kind {
            b'Q' => str::from_utf8(&body[..body.len() - 1]).ok(),
            b'B' => Some(PREPARED),
            _ => None,
        };
        if let Some(sql) = request.and_then(|request| plan.lock().unwrap().rewrite(request)) {
            // An execution lasts from its Bind message to its Sync message.
            while !matches!(kind, b'Q' | b'S') {
                kind = client.read_u8().await?;
                read_postgres_body(&mut client).await?;
            }
            kind = b'Q';
            body = [sql.as_bytes(), &[0]].concat();
        }
        server.write_all(&postgres_message(&[kind], &body)).await?;
    }
}

async fn read_postgres_body(client: &mut OwnedReadHalf) -> io::Result<Vec<u8>> {
    let mut body = vec![0; client.read_u32().await? as usize - 4];
    client.read_exact(&mut body).await?;
    Ok(body)
}

fn postgres_message(kind: &[u8], body: &[u8]) -> Vec<u8> {
    [kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}
