//! The options of the service, each listed once, and the servers that they name.

mod all_redis;
mod secret;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use reqwest::Url;

use crate::domain::error::Refusal;
use crate::lock::{self, LockClient, redis::Master};
use crate::service::auth::{Scope, Tokens};
use crate::service::gate::{Redis, Server};
use crate::service::sink::{Receiver, signing_keys};
use crate::service::store;
use crate::service::strategy::locked::journal::{JOURNAL, LockJournal};
use crate::service::strategy::locked::plant::Plant;
use crate::service::strategy::{StrategyKind, rslock::Rslock};
use crate::service::tls;
pub use all_redis::AllRedis;
pub use secret::parse;
pub(crate) use secret::parse_from;

/// Redis answers within a millisecond; a server that needs longer than this is gone, or reading a large gate.
const REDIS_ANSWER_MAX: Duration = Duration::from_secs(1);
pub(crate) const DEFAULT_DATABASE_URL: &str = "sqlite:flashlock.db";
/// Keys and nodes of locks begin with it.
const LOCK_PREFIX: &str = "flashlock:lock:";

/// Every option is a variable too. A secret is one whose variable is not shown (`hide_env_values`).
#[derive(Debug, Clone, Args)]
pub struct Config {
    /// Where to listen; port 0 takes a free one.
    #[arg(
        long,
        env = "FLASHLOCK_LISTEN",
        value_name = "ADDRESS",
        default_value = "127.0.0.1:8080"
    )]
    pub listen: SocketAddr,
    /// A name by which clients reach the service, beside localhost; several with commas.
    #[arg(
        long,
        env = "FLASHLOCK_HOST",
        value_name = "NAME",
        value_delimiter = ','
    )]
    pub host: Vec<String>,
    /// Bearer token of those who run sales; it allows everything.
    #[arg(long, env = "FLASHLOCK_OPERATOR_TOKEN", hide_env_values = true)]
    #[arg(value_name = "TOKEN", value_parser = not_empty())]
    pub operator_token: Option<String>,
    /// Bearer token of the shop: it buys, reads and cancels for its users.
    #[arg(long, env = "FLASHLOCK_CALLER_TOKEN", hide_env_values = true)]
    #[arg(value_name = "TOKEN", value_parser = not_empty())]
    pub caller_token: Option<String>,
    /// Bearer token of the payment provider's side.
    #[arg(long, env = "FLASHLOCK_PAYMENT_TOKEN", hide_env_values = true)]
    #[arg(value_name = "TOKEN", value_parser = not_empty())]
    pub payment_token: Option<String>,
    /// How the log is written.
    #[arg(
        long,
        env = "FLASHLOCK_LOG_FORMAT",
        value_name = "FORMAT",
        default_value = "text"
    )]
    pub log_format: LogFormat,
    /// sqlite:FILE, postgres://… or mysql://…
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_DATABASE_URL",
        hide_env_values = true
    )]
    #[arg(value_name = "URL", default_value = DEFAULT_DATABASE_URL)]
    pub database_url: String,
    /// Connections to the database, beside eight for locks and one for /readyz.
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_DATABASE_CONNECTIONS_MAX"
    )]
    #[arg(value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..))]
    pub database_connections_max: u32,
    /// The Redis of redis-set-nx, redis-lua, redis-watch and the event stream; several nodes of a Redis Cluster; or
    /// redis-sentinel://HOST,HOST,HOST#MASTER.
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_REDIS_URL",
        hide_env_values = true
    )]
    #[arg(value_name = "URL", value_delimiter = ',')]
    pub redis_url: Vec<String>,
    /// Three or more independent Redis servers, for redlock and rslock.
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_REDLOCK_URLS",
        hide_env_values = true
    )]
    #[arg(value_name = "URL,URL,URL", value_delimiter = ',')]
    pub redlock_urls: Vec<String>,
    /// The servers of ZooKeeper, as HOST:PORT,HOST:PORT.
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_ZOOKEEPER_URL",
        value_name = "SERVERS"
    )]
    pub zookeeper_url: Option<String>,
    /// The members of an etcd cluster.
    #[arg(
        help_heading = "Servers",
        long,
        env = "FLASHLOCK_ETCD_URLS",
        value_name = "URL,URL,URL"
    )]
    #[arg(value_delimiter = ',')]
    pub etcd_urls: Vec<String>,
    /// Where events are posted.
    #[arg(
        help_heading = "Events",
        long,
        env = "FLASHLOCK_WEBHOOK_URL",
        value_name = "URL"
    )]
    pub webhook_url: Option<String>,
    /// The signing secret: whsec_ and a base64 key. To rotate it, give several keys separated by commas.
    #[arg(
        help_heading = "Events",
        long,
        env = "FLASHLOCK_WEBHOOK_SECRET",
        hide_env_values = true
    )]
    #[arg(value_name = "SECRET", value_parser = not_empty())]
    pub webhook_secret: Option<String>,
    /// Sends events to the Redis stream flashlock:events in place of a web-hook.
    #[arg(
        help_heading = "Events",
        long,
        env = "FLASHLOCK_EVENT_STREAM",
        conflicts_with = "webhook_url"
    )]
    pub event_stream: bool,
    /// Days after which ended activities, and events without a receiver, are deleted.
    #[arg(help_heading = "Work", long, env = "FLASHLOCK_RETENTION_DAYS")]
    #[arg(value_name = "DAYS", default_value_t = 90)]
    pub retention_days: u32,
    /// Allows no-lock and the guard none, which oversell; on a loopback address only.
    #[arg(help_heading = "Work", long, env = "FLASHLOCK_ALLOW_CONTROL")]
    pub allow_control: bool,
    /// A mistake that a comparison plants under its locks; only with --allow-control.
    #[arg(
        long,
        env = "FLASHLOCK_PLANT",
        hide = true,
        value_enum,
        requires = "allow_control"
    )]
    pub plant: Option<Plant>,
    /// Appends what happens to each lock to this file, for a comparison.
    #[arg(
        help_heading = "Work",
        long,
        env = "FLASHLOCK_LOCK_JOURNAL",
        value_name = "FILE"
    )]
    pub lock_journal: Option<PathBuf>,
    /// Only answers requests; other processes close orders, send events and heal.
    #[arg(help_heading = "Work", long, env = "FLASHLOCK_WITHOUT_JOBS")]
    pub without_jobs: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}

/// The servers that strategies need, as far as they are configured.
#[derive(Clone)]
pub struct Servers {
    redis: Option<Redis>,
    locks: HashMap<StrategyKind, LockClient>,
    rslock: Option<Rslock>,
    is_sqlite: bool,
    pub allow_control: bool,
    pub all_redis: AllRedis,
}

fn not_empty() -> NonEmptyStringValueParser {
    NonEmptyStringValueParser::new()
}

fn is_host_name(host: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    host.parse::<IpAddr>().is_ok() || (!host.is_empty() && host.bytes().all(is_plain))
}

// === impl Config ===

impl Config {
    /// What cannot work, or would let anybody in, is refused before anything is started.
    pub fn check(&self) -> Result<(), String> {
        let is_loopback = self.listen.ip().to_canonical().is_loopback();
        // A name means that others come here, through a proxy.
        if (!is_loopback || !self.host.is_empty()) && self.tokens().is_empty() {
            return Err("without tokens, anybody who reaches the service could run sales: \
                        set --operator-token and --caller-token, or listen on 127.0.0.1 without --host"
                .to_string());
        }
        if !self.host.iter().all(|host| is_host_name(host)) {
            return Err(
                "--host: write a name without scheme, port or spaces, such as sales.example"
                    .to_string(),
            );
        }
        if !is_loopback && self.allow_control {
            return Err(
                "--allow-control oversells, so it needs a loopback address: --listen 127.0.0.1:8080".to_string()
            );
        }
        let mut tokens: Vec<_> = [
            &self.operator_token,
            &self.caller_token,
            &self.payment_token,
        ]
        .into_iter()
        .flatten()
        .collect();
        tokens.sort();
        if tokens.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err("each scope needs a token of its own".to_string());
        }
        if !tokens
            .iter()
            .all(|token| token.bytes().all(|byte| byte.is_ascii_graphic()))
        {
            return Err(
                "a token has visible ASCII characters only: no space, and no line end".to_string(),
            );
        }
        if self
            .zookeeper_url
            .as_ref()
            .is_some_and(|urls| urls.contains("://") || urls.split(',').any(str::is_empty))
        {
            return Err(
                "--zookeeper-url: write HOST:PORT,HOST:PORT; there is no TLS to ZooKeeper"
                    .to_string(),
            );
        }
        if !self
            .etcd_urls
            .iter()
            .all(|url| url.starts_with("http://") && Url::parse(url).is_ok())
        {
            return Err(
                "--etcd-urls: write http://HOST:2379,http://HOST:2379; there is no TLS to etcd"
                    .to_string(),
            );
        }
        let is_http = |url: &String| {
            Url::parse(url).is_ok_and(|url| ["http", "https"].contains(&url.scheme()))
        };
        if !self.webhook_url.iter().all(is_http) {
            return Err("--webhook-url: write https://HOST/PATH".to_string());
        }
        if self.webhook_url.is_some() != self.webhook_secret.is_some() {
            return Err("--webhook-url and --webhook-secret go together".to_string());
        }
        if self.event_stream && self.redis_url.is_empty() {
            return Err("--event-stream needs --redis-url".to_string());
        }
        tls::check_database_url(&self.database_url)
            .map_err(|error| format!("--database-url: {error}"))
    }

    /// The hosts that requests may name, beside those of loopback.
    pub fn hosts(&self) -> Vec<String> {
        self.host
            .iter()
            .cloned()
            .chain([self.listen.ip().to_string()])
            .collect()
    }

    pub fn tokens(&self) -> Tokens {
        Tokens::new([
            (Scope::Operator, self.operator_token.as_ref()),
            (Scope::Caller, self.caller_token.as_ref()),
            (Scope::Payment, self.payment_token.as_ref()),
        ])
    }

    /// Returns the webhook's signing keys after the first, which [`Self::receiver`] holds.
    pub(crate) fn extra_webhook_keys(&self) -> Result<Vec<Vec<u8>>, String> {
        self.webhook_secret
            .as_ref()
            .map_or(Ok(Vec::new()), |secret| {
                Ok(signing_keys(secret.trim())?.split_off(1))
            })
    }

    pub fn receiver(&self, servers: &Servers) -> Result<Option<Receiver>, String> {
        match (&self.webhook_url, &self.webhook_secret, &servers.redis) {
            (Some(url), Some(secret), _) => Receiver::webhook(url.clone(), secret.trim()).map(Some),
            (_, _, Some(redis)) if self.event_stream => {
                Ok(Some(Receiver::Stream(Box::new(redis.clone()))))
            }
            _ => Ok(None),
        }
    }
}

// === impl Servers ===

impl Servers {
    /// Connects when a server is needed, and not before: one that is away stops only what needs it.
    pub async fn new(config: &Config) -> Result<Self, Box<dyn std::error::Error>> {
        let mut all_redis = AllRedis::default();
        let mut open = |option: &str, urls: &[String]| {
            let servers = tls::redis_servers(urls).map_err(|error| format!("{option}: {error}"))?;
            servers
                .iter()
                .for_each(|server| all_redis.add(option, server.clone()));
            Ok::<_, String>(servers)
        };
        let addresses = |nodes: &[Master]| {
            nodes
                .iter()
                .map(|node| node.info.clone())
                .collect::<Vec<_>>()
        };
        let mut locks = HashMap::new();
        let redis = match open("--redis-url", &config.redis_url)?.as_slice() {
            [] => None,
            [one] => {
                let lock = lock::redis::Redis::of(one.clone(), LOCK_PREFIX, REDIS_ANSWER_MAX);
                locks.insert(StrategyKind::RedisSetNx, LockClient::new(lock));
                Some(Redis::new(
                    Server::One(Box::new(one.clone())),
                    REDIS_ANSWER_MAX,
                ))
            }
            nodes => {
                let lock = lock::redis::RedisCluster::new(
                    &addresses(nodes),
                    LOCK_PREFIX,
                    REDIS_ANSWER_MAX,
                )?;
                locks.insert(StrategyKind::RedisSetNx, LockClient::new(lock));
                let cluster = Box::new(tls::redis_cluster(&config.redis_url)?);
                Some(Redis::new(Server::Cluster(cluster), REDIS_ANSWER_MAX))
            }
        };
        let nodes = addresses(&open("--redlock-urls", &config.redlock_urls)?);
        if !nodes.is_empty() {
            let lock = lock::redlock::RedLock::new(&nodes, LOCK_PREFIX)?;
            locks.insert(StrategyKind::Redlock, LockClient::new(lock));
        }
        if let Some(servers) = &config.zookeeper_url {
            let lock = lock::zookeeper::ZooKeeper::new(servers, "/flashlock");
            locks.insert(StrategyKind::Zookeeper, LockClient::new(lock));
        }
        if !config.etcd_urls.is_empty() {
            let lock = lock::etcd::Etcd::new(&config.etcd_urls, LOCK_PREFIX, Default::default());
            locks.insert(StrategyKind::Etcd, LockClient::new(lock));
        }
        // Connections of its own: a renewal must not wait behind purchases.
        let pool = store::pool_options(&config.database_url)
            .max_connections(8)
            .acquire_timeout(Duration::from_secs(1));
        let lock = lock::database::Database::new(pool.connect_lazy(&config.database_url)?);
        locks.insert(StrategyKind::DbUniqueInsert, LockClient::new(lock));
        if let Some(path) = &config.lock_journal {
            let journal =
                LockJournal::open(path).map_err(|error| format!("{}: {error}", path.display()))?;
            let journal = JOURNAL.get_or_init(|| journal);
            for lock in locks.values() {
                lock.observe(|event| journal.add(event));
            }
        }
        Ok(Self {
            redis,
            locks,
            rslock: (!nodes.is_empty()).then(|| Rslock::new(nodes)),
            is_sqlite: config.database_url.starts_with("sqlite:"),
            allow_control: config.allow_control,
            all_redis,
        })
    }

    pub fn redis(&self, strategy: StrategyKind) -> Result<Redis, Refusal> {
        self.redis.clone().ok_or_else(|| missing(strategy))
    }

    pub fn lock(&self, strategy: StrategyKind) -> Result<LockClient, Refusal> {
        self.locks
            .get(&strategy)
            .cloned()
            .ok_or_else(|| missing(strategy))
    }

    pub fn rslock(&self, strategy: StrategyKind) -> Result<Rslock, Refusal> {
        self.rslock.clone().ok_or_else(|| missing(strategy))
    }

    pub fn check_advisory(&self, strategy: StrategyKind) -> Result<(), Refusal> {
        match self.is_sqlite {
            true => Err(Refusal::invalid(format!(
                "{strategy} needs PostgreSQL, MariaDB or MySQL"
            ))),
            false => Ok(()),
        }
    }
}

fn missing(strategy: StrategyKind) -> Refusal {
    let option = strategy
        .spec()
        .server
        .map_or("--database-url", |server| server.flag());
    Refusal::invalid(format!(
        "{strategy} needs the option {option} of flashlock serve"
    ))
}

impl std::fmt::Debug for Servers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Servers")
    }
}
