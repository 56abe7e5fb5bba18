//! The messages of the adapter protocol, which `docs/verify.md` specifies.

use serde::{Deserialize, Serialize};

pub(crate) const VERSION: u64 = 1;

/// The kind of server on which a library keeps its locks.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Backend {
    Redis,
    Redlock,
    Zookeeper,
    Etcd,
    Postgres,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub id: u64,
    #[serde(flatten)]
    pub operation: Operation,
}

/// What a request asks for. `hold` is the id of the request that acquired the lock.
#[derive(Debug, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(tag = "op", rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Operation {
    Hello(Hello),
    Acquire { name: String, wait_ms: u64 },
    IsHeld { hold: u64 },
    Release { hold: u64 },
    Ping,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub protocol: u64,
    pub backend: Backend,
    pub servers: Vec<String>,
    pub lease_ms: u64,
}

/// The reply to `hello`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Library {
    pub protocol: u64,
    pub name: String,
    pub version: String,
    #[serde(default)]
    pub settings: String,
    #[serde(default)]
    pub capabilities: Capabilities,
}

/// Unknown fields are rejected, because a misspelt capability would skip its checks.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Capabilities {
    pub renewal: bool,
    pub fencing_token: bool,
    pub loss_notification: bool,
}

/// The reply to `acquire`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Acquired {
    pub acquired: bool,
    pub token: Option<i64>,
}

/// The reply to `is_held`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HoldState {
    pub held: bool,
}

/// The reply to `release` and `ping`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Done {}

/// A message that an adapter sends without a request.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum Notification {
    Lost { hold: u64 },
}
