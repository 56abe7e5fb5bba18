//! `flashlock adapter`: the adapter for flashlock's own lock library, on every backend.

use std::collections::HashMap;
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use flashlock_lab::adapter::protocol::{
    Acquired, Backend, Capabilities, Done, Hello, HoldState, Library, Notification, Operation,
    Request, VERSION,
};
use flashlock_lock::database::Database;
use flashlock_lock::etcd::{ConnectOptions, Etcd};
use flashlock_lock::redis::{Master, Redis, RedisCluster};
use flashlock_lock::redlock::RedLock;
use flashlock_lock::zookeeper::{SESSION_TIMEOUT, ZooKeeper};
use flashlock_lock::{AcquireError, LockClient, LockGuard, LockOptions};
use futures::future::LocalBoxFuture;
use serde_json::{Value, json};
use sqlx::any::AnyPoolOptions;
use tokio::sync::mpsc;

const PREFIX: &str = "verify:";
const TIMEOUT: Duration = Duration::from_secs(1);
const QUEUE_MAX: usize = 64;
/// etcd grants whole seconds, and with its default election timeout at least two.
const ETCD_LEASE_MIN: Duration = Duration::from_secs(2);

struct Session {
    client: LockClient,
    lease: Duration,
    /// The inbox of the task that serves each `acquire`, until it is refused or released.
    holds: Mutex<HashMap<u64, mpsc::Sender<Request>>>,
}

/// Serves the protocol until stdin closes. It blocks the calling thread, which must not be a worker
/// of the runtime.
pub fn serve() -> LocalBoxFuture<'static, Result<(), Box<dyn Error>>> {
    Box::pin(async move {
        let mut requests =
            serde_json::Deserializer::from_reader(std::io::stdin().lock()).into_iter();
        let Some(Request {
            id,
            operation: Operation::Hello(hello),
        }) = requests.next().transpose()?
        else {
            return Err("the first request must be hello; see `flashlock verify --help`".into());
        };
        let lease = if hello.defaults && !hello.fixed_lease {
            LockOptions::default().ttl
        } else {
            Duration::from_millis(hello.lease_ms)
        };
        let session = Arc::new(Session {
            client: connect(&hello).await?,
            lease,
            holds: Mutex::default(),
        });
        reply(id, json!(describe(&hello, lease)));

        for request in requests {
            session.dispatch(request?);
        }
        Ok(())
    })
}

async fn connect(hello: &Hello) -> Result<LockClient, Box<dyn Error>> {
    let servers = &hello.servers;
    let first = servers.first().ok_or("hello names no server")?.as_str();
    Ok(match hello.backend {
        Backend::Redis | Backend::RedisReplica => {
            LockClient::new(Redis::new(first, PREFIX, TIMEOUT)?)
        }
        Backend::RedisSentinel => {
            let master = Master::new("redis://flashlock")?.known_to(servers)?;
            LockClient::new(Redis::of(master, PREFIX, TIMEOUT))
        }
        Backend::RedisCluster => LockClient::new(RedisCluster::new(servers, PREFIX, TIMEOUT)?),
        Backend::Redlock => LockClient::new(RedLock::new(servers, PREFIX)?),
        Backend::Zookeeper => LockClient::new(ZooKeeper::new(&servers.join(","), "/verify")),
        Backend::Etcd => LockClient::new(Etcd::new(servers, PREFIX, ConnectOptions::new())),
        Backend::Postgres | Backend::Mysql => {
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

fn describe(hello: &Hello, ttl: Duration) -> Library {
    let backend = hello.backend;
    let lease = match backend {
        Backend::Zookeeper => SESSION_TIMEOUT,
        Backend::Etcd => Duration::from_secs(ttl.as_secs()).max(ETCD_LEASE_MIN),
        _ => ttl,
    };
    Library {
        protocol: VERSION,
        name: "flashlock".to_string(),
        version: env!("CARGO_PKG_VERSION").to_string(),
        lease_ms: hello.defaults.then_some(lease.as_millis() as u64),
        settings: match backend {
            _ if hello.defaults => "Defaults: waiters queue in their process, and only the first waits at the server; the lease is renewed",
            Backend::Zookeeper => "LockClient with ttl = lease; the session timeout is always 4 s",
            _ => "LockClient with ttl = lease",
        }
        .to_string(),
        capabilities: Capabilities {
            renewal: true,
            fencing_token: backend != Backend::Redlock,
            loss_notification: true,
            is_held: true,
            cancel: true,
            try_once: true,
            redis_cluster: backend.has_replicas(),
            ..Capabilities::default()
        },
    }
}

impl Session {
    fn dispatch(self: &Arc<Self>, request: Request) {
        let id = request.id;
        match request.operation {
            Operation::Ping => reply(id, json!(Done {})),
            Operation::Hello(_) => fail(id, "hello was already received"),
            Operation::Extend { .. } => fail(id, "the library renews by itself"),
            Operation::Acquire { name, wait_ms, .. } => {
                let (inbox, requests) = mpsc::channel(QUEUE_MAX);
                self.holds().insert(id, inbox);
                let session = Arc::clone(self);
                tokio::spawn(async move {
                    session.acquire(id, &name, wait_ms, requests).await;
                    session.holds().remove(&id);
                });
            }
            Operation::Cancel { hold } => {
                let _already_answered = self.forward(hold, request);
                reply(id, json!(Done {}));
            }
            Operation::IsHeld { hold } | Operation::Release { hold } => {
                if !self.forward(hold, request) {
                    fail(id, "the hold is unknown");
                }
            }
        }
    }

    /// Returns whether the task of `hold` has received `request`.
    fn forward(&self, hold: u64, request: Request) -> bool {
        let inbox = self.holds().get(&hold).cloned();
        inbox.is_some_and(|inbox| inbox.try_send(request).is_ok())
    }

    async fn acquire(
        &self,
        id: u64,
        name: &str,
        wait_ms: u64,
        mut requests: mpsc::Receiver<Request>,
    ) {
        let client = self.client.with(LockOptions {
            wait: Duration::from_millis(wait_ms),
            ttl: self.lease,
            ..LockOptions::default()
        });
        let name = match name.parse() {
            Ok(name) => name,
            Err(error) => return fail(id, error),
        };
        let result = tokio::select! {
            result = client.try_acquire(&name), if wait_ms == 0 => result,
            result = client.acquire(&name), if wait_ms > 0 => result,
            _cancel = requests.recv() => Err(AcquireError::Busy),
        };
        match result {
            Ok(guard) => serve_hold(id, guard, requests).await,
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

    fn holds(&self) -> MutexGuard<'_, HashMap<u64, mpsc::Sender<Request>>> {
        self.holds.lock().expect("the mutex is not poisoned")
    }
}

/// Reports the grant, and serves the requests for it until its release.
async fn serve_hold(hold: u64, guard: LockGuard, mut requests: mpsc::Receiver<Request>) {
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
                Operation::IsHeld { .. } => {
                    reply(request.id, json!(HoldState { held: guard.is_held() }));
                }
                _late_cancel => {}
            }
        }
    };
    match guard.release().await {
        Ok(()) => reply(release, json!(Done {})),
        Err(error) => fail(release, error),
    }
}

fn reply(id: u64, mut message: Value) {
    message["id"] = id.into();
    println!("{message}");
}

fn fail(id: u64, error: impl ToString) {
    reply(id, json!({"error": error.to_string()}));
}
