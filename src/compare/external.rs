//! Reads the versions and durability of the servers that `--servers config` names.

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::{REDIS, REDLOCK};
use flashlock_platform::facts::Facts;
use flashlock_service::diagnosis::durability::{self, Durability, Settings};
use flashlock_service::tls;
use flashlock_trial::run_directory::DURABILITY_FIELD;
use futures::future::join_all;

/// Returns what the server at the comma-separated `urls` reports, for `environment.json`. The
/// durability is `unknown` if it cannot be read, as for ZooKeeper and etcd.
pub(super) async fn describe(kind: &ServerKind, urls: &str) -> Facts {
    let settings = if kind.option == POSTGRES.option {
        durability::of_database(urls).await
    } else if [REDIS.option, REDLOCK.option].contains(&kind.option) {
        least_durable_redis(urls).await.unwrap_or_default()
    } else {
        Settings::default()
    };

    let mut facts = settings.values;
    facts.retain(|name, _| kind.is_shown(name));
    facts.insert(
        DURABILITY_FIELD.to_string(),
        settings.durability.to_string(),
    );
    facts
}

async fn least_durable_redis(urls: &str) -> Option<Settings> {
    let urls: Vec<_> = urls.split(',').map(String::from).collect();
    let servers = tls::redis_servers(&urls).ok()?;
    let all = join_all(servers.iter().map(durability::of_redis)).await;
    all.into_iter()
        .min_by_key(|settings| match settings.durability {
            Durability::Memory => 0,
            Durability::Unknown => 1,
            Durability::Second => 2,
            Durability::Fsync => 3,
        })
}
