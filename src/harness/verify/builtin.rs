//! `flashlock adapter`: the adapter for flashlock's own lock library, on every backend.

use std::collections::HashMap;
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde_json::{Value, json};
use sqlx::any::AnyPoolOptions;
use tokio::sync::mpsc;

use crate::harness::verify::adapter::protocol::{
    Acquired, Backend, Capabilities, Done, Hello, HoldState, Library, Notification, Operation,
    Request, VERSION,
};
use crate::lock::database::Database;
use crate::lock::etcd::{ConnectOptions, Etcd};
use crate::lock::redis::Redis;
use crate::lock::redlock::RedLock;
use crate::lock::zookeeper::ZooKeeper;
use crate::lock::{AcquireError, LockClient, LockGuard, LockOptions};

const PREFIX: &str = "verify:";
const TIMEOUT: Duration = Duration::from_secs(1);
const QUEUE_MAX: usize = 64;

struct Session {
    client: LockClient,
    lease: Duration,
    /// The inbox of the task that owns each guard.
    holds: Mutex<HashMap<u64, mpsc::Sender<Request>>>,
}

/// Serves the protocol until stdin closes. It blocks the calling thread, which must not be a worker
/// of the runtime.
pub(crate) async fn serve() -> Result<(), Box<dyn Error>> {
    let mut requests = serde_json::Deserializer::from_reader(std::io::stdin().lock()).into_iter();
    let Some(Request {
        id,
        operation: Operation::Hello(hello),
    }) = requests.next().transpose()?
    else {
        return Err("the first request must be hello; see `flashlock verify --help`".into());
    };
    let session = Arc::new(Session {
        client: connect(&hello).await?,
        lease: Duration::from_millis(hello.lease_ms),
        holds: Mutex::default(),
    });
    reply(id, json!(describe(hello.backend)));

    for request in requests {
        tokio::spawn(Arc::clone(&session).handle(request?));
    }
    Ok(())
}

async fn connect(hello: &Hello) -> Result<LockClient, Box<dyn Error>> {
    let servers = &hello.servers;
    let first = servers.first().ok_or("hello names no server")?.as_str();
    Ok(match hello.backend {
        Backend::Redis => LockClient::new(Redis::new(first, PREFIX, TIMEOUT)?),
        Backend::Redlock => LockClient::new(RedLock::new(servers, PREFIX)?),
        Backend::Zookeeper => LockClient::new(ZooKeeper::new(&servers.join(","), "/verify")),
        Backend::Etcd => LockClient::new(Etcd::new(servers, PREFIX, ConnectOptions::new())),
        Backend::Postgres => {
            sqlx::any::install_default_drivers();
            let pool = AnyPoolOptions::new()
                .max_connections(4)
                .acquire_timeout(TIMEOUT);
            let database = Database::new(pool.connect(first).await?);
            database.create_table().await?;
            LockClient::new(database)
        }
    })
}

fn describe(backend: Backend) -> Library {
    Library {
        protocol: VERSION,
        name: "flashlock".to_string(),
        version: env!("CARGO_PKG_VERSION").to_string(),
        settings: match backend {
            Backend::Zookeeper => "LockClient with ttl = lease; the session timeout is always 4 s",
            _ => "LockClient with ttl = lease",
        }
        .to_string(),
        capabilities: Capabilities {
            renewal: true,
            fencing_token: backend != Backend::Redlock,
            loss_notification: true,
        },
    }
}

impl Session {
    async fn handle(self: Arc<Self>, request: Request) {
        let id = request.id;
        match request.operation {
            Operation::Ping => reply(id, json!(Done {})),
            Operation::Hello(_) => fail(id, "hello was already received"),
            Operation::Acquire { name, wait_ms } => self.acquire(id, &name, wait_ms).await,
            Operation::IsHeld { hold } | Operation::Release { hold } => {
                let inbox = self.holds().get(&hold).cloned();
                if inbox.is_none_or(|inbox| inbox.try_send(request).is_err()) {
                    fail(id, "the hold is unknown");
                }
            }
        }
    }

    async fn acquire(&self, id: u64, name: &str, wait_ms: u64) {
        let client = self.client.with(LockOptions {
            wait: Duration::from_millis(wait_ms),
            ttl: self.lease,
            ..LockOptions::default()
        });
        let name = match name.parse() {
            Ok(name) => name,
            Err(error) => return fail(id, error),
        };
        match client.acquire(&name).await {
            Ok(guard) => self.hold(id, guard).await,
            Err(AcquireError::Busy) => reply(
                id,
                json!(Acquired {
                    acquired: false,
                    token: None
                }),
            ),
            Err(error) => fail(id, error),
        }
    }

    /// Reports the grant, and serves the requests for it until its release.
    async fn hold(&self, hold: u64, guard: LockGuard) {
        let (inbox, mut requests) = mpsc::channel(QUEUE_MAX);
        self.holds().insert(hold, inbox);
        let token = guard.fencing_token();
        reply(
            hold,
            json!(Acquired {
                acquired: true,
                token
            }),
        );

        let mut is_lost = false;
        let release = loop {
            tokio::select! {
                () = guard.lost(), if !is_lost => {
                    is_lost = true;
                    println!("{}", json!(Notification::Lost { hold }));
                }
                Some(request) = requests.recv() => match request.operation {
                    Operation::Release { .. } => break request.id,
                    _ => reply(request.id, json!(HoldState { held: guard.is_held() })),
                }
            }
        };
        self.holds().remove(&hold);
        match guard.release().await {
            Ok(()) => reply(release, json!(Done {})),
            Err(error) => fail(release, error),
        }
    }

    fn holds(&self) -> MutexGuard<'_, HashMap<u64, mpsc::Sender<Request>>> {
        self.holds.lock().expect("the mutex is not poisoned")
    }
}

fn reply(id: u64, mut message: Value) {
    message["id"] = id.into();
    println!("{message}");
}

fn fail(id: u64, error: impl ToString) {
    reply(id, json!({"error": error.to_string()}));
}
