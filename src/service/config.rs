//! The options of `flashlock serve`.

mod connect;
mod empty;
mod proxy;
mod removed;
mod secret;
mod token_file;
mod validate;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};

use crate::app::QueueOptions;
use crate::auth::{Scope, Tokens};
use crate::sink::DEFAULT_STREAM_MAX;
use crate::strategy::Flaw;
pub use crate::strategy::Servers;
pub(crate) use empty::is_set;
pub use proxy::DEFAULT_KEEP_ALIVE_S;
pub(crate) use proxy::{BasePath, ProxyOptions};
pub use removed::refuse_removed_variables;
pub(crate) use secret::DatabaseUrlFile;
pub use secret::parse;

pub const DEFAULT_DATABASE_URL: &str = "sqlite:flashlock.db";

/// The service's configuration. Options marked with `hide_env_values` are secrets.
#[derive(Debug, Clone, Args)]
pub struct Config {
    /// The address to listen on. Port 0 selects a free port.
    #[arg(
        long,
        env = "FLASHLOCK_LISTEN",
        value_name = "ADDRESS",
        default_value = "127.0.0.1:8080",
        value_parser = listen_address
    )]
    pub listen: SocketAddr,
    /// Host names that clients may use in addition to localhost, separated by commas.
    #[arg(
        long,
        env = "FLASHLOCK_HOST",
        value_name = "NAME",
        value_delimiter = ','
    )]
    pub host: Vec<String>,
    /// The bearer token for managing sales. It grants access to every route. If no token is set,
    /// `serve` generates this one in the file flashlock.token.
    #[arg(long, env = "FLASHLOCK_OPERATOR_TOKEN", hide_env_values = true)]
    #[arg(value_name = "TOKEN", value_parser = not_empty())]
    pub operator_token: Option<String>,
    /// The bearer token for buying, reading and cancelling on behalf of users.
    #[arg(long, env = "FLASHLOCK_CALLER_TOKEN", hide_env_values = true)]
    #[arg(value_name = "TOKEN", value_parser = not_empty())]
    pub caller_token: Option<String>,
    /// The bearer token for reporting payments.
    #[arg(long, env = "FLASHLOCK_PAYMENT_TOKEN", hide_env_values = true)]
    #[arg(value_name = "TOKEN", value_parser = not_empty())]
    pub payment_token: Option<String>,
    /// The bearer token for reading /metrics and the details of /readyz, and nothing else.
    #[arg(long, env = "FLASHLOCK_MONITORING_TOKEN", hide_env_values = true)]
    #[arg(value_name = "TOKEN", value_parser = not_empty())]
    pub monitoring_token: Option<String>,
    /// If no token is set, treat every client as the operator. Requires a loopback address. Never
    /// use it behind a proxy.
    ///
    /// It excludes --host, and has no effect if the operator's, caller's or payment token is set.
    #[arg(long, env = "FLASHLOCK_WITHOUT_TOKENS")]
    pub without_tokens: bool,
    /// The format of the log on stderr.
    #[arg(
        long,
        env = "FLASHLOCK_LOG_FORMAT",
        value_name = "FORMAT",
        default_value = "text"
    )]
    pub log_format: LogFormat,
    /// The database: sqlite:FILE, postgres://… or mysql://…
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_DATABASE_URL",
        hide_env_values = true
    )]
    #[arg(value_name = "URL", default_value = DEFAULT_DATABASE_URL)]
    pub database_url: String,
    /// The size of the database pool. Locks and health checks use up to 11 more connections.
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_DATABASE_CONNECTIONS_MAX"
    )]
    #[arg(value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..))]
    pub database_connections_max: u32,
    /// Redis for redis-set-nx, redis-lua, redis-watch, gates, shared rate limits and the event stream.
    /// Give one URL, one or more nodes of a Redis Cluster, or redis-sentinel://HOST,HOST,HOST#MASTER.
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_REDIS_URL",
        hide_env_values = true
    )]
    #[arg(value_name = "URL", value_delimiter = ',')]
    pub redis_url: Vec<String>,
    /// An odd number of independent Redis servers, at least three, for redlock and rslock.
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_REDLOCK_URLS",
        hide_env_values = true
    )]
    #[arg(value_name = "URL,URL,URL", value_delimiter = ',')]
    pub redlock_urls: Vec<String>,
    /// The ZooKeeper ensemble, as HOST:PORT,HOST:PORT or HOST:PORT,HOST:PORT/CHROOT.
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_ZOOKEEPER_URL",
        value_name = "SERVERS"
    )]
    pub zookeeper_url: Option<String>,
    /// The members of an etcd cluster, as http://HOST:2379 or https://USER:PASSWORD@HOST:2379.
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_ETCD_URLS",
        value_name = "URL,URL,URL"
    )]
    #[arg(value_delimiter = ',', hide_env_values = true)]
    pub etcd_urls: Vec<String>,
    /// The URL to which order events are posted.
    ///
    /// It needs --webhook-secret. Events go to one receiver, so it excludes --event-stream, --amqp-url and
    /// --kafka-brokers.
    #[arg(
        help_heading = "Events",
        long,
        env = "FLASHLOCK_WEBHOOK_URL",
        value_name = "URL"
    )]
    pub webhook_url: Option<String>,
    /// The signing secret: whsec_ and a base64 key. To rotate it, give several keys separated by
    /// commas.
    #[arg(
        help_heading = "Events",
        long,
        env = "FLASHLOCK_WEBHOOK_SECRET",
        hide_env_values = true
    )]
    #[arg(value_name = "SECRET", value_parser = not_empty())]
    pub webhook_secret: Option<String>,
    /// Append order events to the Redis stream flashlock:events instead of posting them.
    #[arg(
        help_heading = "Events",
        long,
        env = "FLASHLOCK_EVENT_STREAM",
        conflicts_with = "webhook_url"
    )]
    pub event_stream: bool,
    /// Delete ended activities with their orders and payments after this many days, and events if no
    /// receiver is configured. By default, nothing is deleted.
    #[arg(help_heading = "Operation", long, env = "FLASHLOCK_RETENTION_DAYS")]
    #[arg(value_name = "DAYS")]
    pub retention_days: Option<u32>,
    /// Sell on servers whose settings can lose confirmed orders or events, leave those settings as
    /// they are, and keep selling after orders are lost.
    #[arg(help_heading = "Operation", long, env = "FLASHLOCK_ACCEPT_DATA_LOSS")]
    pub accept_data_loss: bool,
    /// Allow the strategy no-lock and the guard none, which can oversell. Requires a loopback
    /// address.
    #[arg(help_heading = "Operation", long, env = "FLASHLOCK_ALLOW_CONTROL")]
    pub allow_control: bool,
    /// Append every lock event to this file, for checking mutual exclusion.
    ///
    /// The strategy rslock reports no grants and no releases.
    #[arg(
        help_heading = "Operation",
        long,
        env = "FLASHLOCK_LOCK_JOURNAL",
        value_name = "FILE"
    )]
    pub lock_journal: Option<PathBuf>,
    /// Serve requests only. Another process, such as `flashlock worker`, must book queued orders,
    /// expire orders, deliver events and reconcile stock.
    #[arg(help_heading = "Operation", long, env = "FLASHLOCK_WITHOUT_JOBS")]
    pub without_jobs: bool,
    /// Digest credentials for ZooKeeper. Only this user can then access the lock nodes.
    #[arg(help_heading = "Servers", long, env = "FLASHLOCK_ZOOKEEPER_AUTH")]
    #[arg(value_name = "USER:PASSWORD", hide_env_values = true)]
    pub zookeeper_auth: Option<String>,
    /// Publish order events to RabbitMQ: amqp://USER:PASSWORD@HOST:5672/VHOST, or amqps:// for TLS.
    #[arg(help_heading = "Events", long, env = "FLASHLOCK_AMQP_URL")]
    #[arg(value_name = "URL", hide_env_values = true)]
    pub amqp_url: Option<String>,
    /// The topic exchange for order events. It is created if it does not exist.
    #[arg(help_heading = "Events", long, env = "FLASHLOCK_AMQP_EXCHANGE")]
    #[arg(value_name = "NAME", default_value = "flashlock.events")]
    pub amqp_exchange: String,
    /// Append order events to Kafka: HOST:9092,HOST:9092, or for TLS and SASL
    /// kafkas://USER:PASSWORD@HOST:9093,HOST:9093?sasl=scram-sha-512.
    #[arg(help_heading = "Events", long, env = "FLASHLOCK_KAFKA_BROKERS")]
    #[arg(value_name = "BROKERS", hide_env_values = true)]
    pub kafka_brokers: Option<String>,
    /// The Kafka topic for order events. It must exist.
    #[arg(help_heading = "Events", long, env = "FLASHLOCK_KAFKA_TOPIC")]
    #[arg(value_name = "NAME", default_value = "flashlock.events")]
    pub kafka_topic: String,
    /// About how many entries the event stream keeps. Each needs about 520 bytes. If a consumer group has
    /// not acknowledged the oldest, further events wait in the outbox.
    #[arg(help_heading = "Events", long, env = "FLASHLOCK_EVENT_STREAM_MAX")]
    #[arg(value_name = "N", default_value_t = DEFAULT_STREAM_MAX)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    pub event_stream_max: u64,
    /// Replace every lock with the adapter process that this JSON describes, for `flashlock verify`.
    #[arg(long, env = "FLASHLOCK_LOCK_ADAPTER", hide = true)]
    pub lock_adapter: Option<String>,

    /// Run with a seeded bug, such as the design flaw behind an incident. Requires --allow-control.
    #[arg(long, env = "FLASHLOCK_FLAW", hide = true, value_enum)]
    pub flaw: Option<Flaw>,

    /// Sell the activities of `flashlock compare` that ask for it with ordinary transactions, which
    /// run this many extra statements. Requires --allow-control.
    #[arg(long, env = "FLASHLOCK_ORDINARY_STATEMENTS", hide = true)]
    pub ordinary_statements: Option<u8>,
    /// Take the lock of those transactions from the library that this JSON describes.
    #[arg(
        long,
        env = "FLASHLOCK_ORDINARY_LOCK",
        hide = true,
        requires = "ordinary_statements"
    )]
    pub ordinary_lock: Option<String>,
    /// Run no background job at all, because the process sells only with those transactions.
    #[arg(long, env = "FLASHLOCK_ORDINARY_ONLY", hide = true)]
    #[arg(requires = "ordinary_statements")]
    pub ordinary_only: bool,
    #[command(flatten)]
    pub(crate) queue: QueueOptions,
    #[command(flatten)]
    pub(crate) proxy: ProxyOptions,
    #[command(flatten)]
    pub(crate) database_url_file: DatabaseUrlFile,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}

/// Parses `IP:PORT` or `localhost:PORT`.
pub(crate) fn listen_address(text: &str) -> Result<SocketAddr, &'static str> {
    let address = match text.split_once(':') {
        Some(("localhost", port)) => format!("127.0.0.1:{port}").parse(),
        _ => text.parse(),
    };
    address.map_err(|_invalid| "write IP:PORT, such as 127.0.0.1:8080, 0.0.0.0:8080 or [::1]:8080")
}

fn not_empty() -> NonEmptyStringValueParser {
    NonEmptyStringValueParser::new()
}

impl Config {
    /// Returns the allowed values of the `Host` header, in addition to loopback names.
    pub fn hosts(&self) -> Vec<String> {
        self.host
            .iter()
            .cloned()
            .chain([self.listen.ip().to_string()])
            .collect()
    }

    /// Returns the bearer tokens of the `/v1` routes.
    pub fn tokens(&self) -> Tokens {
        Tokens::new([
            (Scope::Operator, self.operator_token.as_ref()),
            (Scope::Caller, self.caller_token.as_ref()),
            (Scope::Payment, self.payment_token.as_ref()),
        ])
    }
}
