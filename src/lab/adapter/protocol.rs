//! The messages of the adapter protocol, which `docs/tools/verify-reference.md` specifies.

use serde::{Deserialize, Deserializer, Serialize};

pub const VERSION: u64 = 1;

/// The kind of server on which a library keeps its locks.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Backend {
    Redis,
    RedisReplica,
    RedisSentinel,
    RedisCluster,
    Redlock,
    Zookeeper,
    Etcd,
    Postgres,
    Mysql,
}

impl Backend {
    /// Returns whether locks belong to a session, which heartbeats keep alive.
    pub fn has_sessions(self) -> bool {
        matches!(self, Self::Zookeeper | Self::Etcd)
    }

    pub fn has_replicas(self) -> bool {
        matches!(
            self,
            Self::RedisReplica | Self::RedisSentinel | Self::RedisCluster
        )
    }

    pub fn is_redis(self) -> bool {
        matches!(self, Self::Redis | Self::Redlock) || self.has_replicas()
    }

    pub fn is_sql(self) -> bool {
        matches!(self, Self::Postgres | Self::Mysql)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    pub id: u64,
    #[serde(flatten)]
    pub operation: Operation,
}

/// What a request asks for. `hold` is the id of the request that acquired the lock.
#[derive(Debug, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(tag = "op", rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Operation {
    Hello(Hello),
    Acquire {
        name: String,
        wait_ms: u64,
        /// A thread, session or handle that acquires again. Without it, the owner is new.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
    },
    IsHeld {
        hold: u64,
    },
    Extend {
        hold: u64,
    },
    Release {
        hold: u64,
    },
    Cancel {
        hold: u64,
    },
    Ping,
}

impl Operation {
    /// Acquires the lock `name` as a new owner.
    pub fn acquire(name: impl std::fmt::Display, wait_ms: u64) -> Self {
        Self::Acquire {
            name: name.to_string(),
            wait_ms,
            owner: None,
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Hello {
    pub protocol: u64,
    pub backend: Backend,
    pub servers: Vec<String>,
    pub lease_ms: u64,
    /// Asks for the library's own settings, whose lease then replaces `lease_ms`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub defaults: bool,
    /// Exempts the lease from [`Self::defaults`], so that `lease_ms` applies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fixed_lease: bool,
}

/// The reply to `hello`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Library {
    pub protocol: u64,
    pub name: String,
    pub version: String,
    #[serde(default)]
    pub settings: String,
    #[serde(default)]
    pub capabilities: Capabilities,
    /// The lease that is in effect, if the adapter has followed [`Hello::defaults`].
    #[serde(default, deserialize_with = "positive_number")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
}

/// Ignores any other value, because an older adapter may use the field for something of its own.
fn positive_number<'de, D: Deserializer<'de>>(field: D) -> Result<Option<u64>, D::Error> {
    let number = serde_json::Value::deserialize(field)?.as_f64();
    Ok(number.filter(|it| *it >= 1.0).map(|it| it as u64))
}

/// Unknown fields are rejected, because a misspelt capability would skip its checks.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Capabilities {
    pub renewal: bool,
    pub fencing_token: bool,
    pub loss_notification: bool,
    pub is_held: bool,
    pub owners: bool,
    pub reentrancy: bool,
    pub extend: bool,
    pub cancel: bool,
    pub try_once: bool,
    pub repeat_release: bool,
    pub needs_synchronized_clocks: bool,
    /// The adapter also runs on a Redis Cluster, to which a replicated comparison then moves it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub redis_cluster: bool,
}

impl Capabilities {
    /// Returns the name of each capability that enables checks, and whether it is declared.
    pub fn by_name(self) -> [(&'static str, bool); 10] {
        [
            ("renewal", self.renewal),
            ("fencing_token", self.fencing_token),
            ("loss_notification", self.loss_notification),
            ("is_held", self.is_held),
            ("owners", self.owners),
            ("reentrancy", self.reentrancy),
            ("extend", self.extend),
            ("cancel", self.cancel),
            ("try_once", self.try_once),
            ("repeat_release", self.repeat_release),
        ]
    }
}

/// The reply to `acquire`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Acquired {
    pub acquired: bool,
    pub token: Option<i64>,
}

/// The reply to `is_held`.
#[derive(Debug, Serialize, Deserialize)]
pub struct HoldState {
    pub held: bool,
}

/// The reply to `extend`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Extended {
    pub extended: bool,
}

/// The reply to `release`, `cancel` and `ping`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Done {}

/// A message that an adapter sends without a request.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Notification {
    Lost { hold: u64 },
}
