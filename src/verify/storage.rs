//! Reads and deletes what Redis and etcd store, whatever the names and types of a library's keys.

use std::io;

use flashlock_lab::Node;
use futures::future::try_join_all;
use redis::aio::MultiplexedConnection;

use super::history::{Key, MS, Micros};

/// Returns the name, a digest of the value and the remaining milliseconds of every key.
const LIST_KEYS: &str = "
    local keys = {}
    for database = 0, 15 do
        -- A cluster has only one database.
        if redis.pcall('SELECT', database).err then break end
        for _, key in ipairs(redis.call('KEYS', '*')) do
            local digest = redis.sha1hex(redis.call('DUMP', key) or '')
            table.insert(keys, {key, digest, redis.call('PTTL', key)})
        end
    end
    return keys";
/// Deletes every key that expires. A lock has an expiry, and a counter of fencing tokens has none.
const DELETE_KEYS: &str = "
    for database = 0, 15 do
        if redis.pcall('SELECT', database).err then break end
        for _, key in ipairs(redis.call('KEYS', '*')) do
            if redis.call('PTTL', key) >= 0 then redis.call('DEL', key) end
        end
    end
    return {}";

/// Lists the keys of those `servers` that are masters.
pub(super) async fn keys(servers: &[Node]) -> io::Result<Vec<Key>> {
    let mut keys = Vec::new();
    for (server, rows) in on_masters(servers, LIST_KEYS)
        .await?
        .into_iter()
        .enumerate()
    {
        keys.extend(rows.into_iter().map(|(name, digest, ttl_ms)| Key {
            server,
            name: String::from_utf8_lossy(&name).into_owned(),
            digest,
            time_to_live: u64::try_from(ttl_ms).ok().map(|ms| ms.saturating_mul(MS)),
        }));
    }
    Ok(keys)
}

/// Deletes the keys that have an expiry, as a `volatile` eviction policy does.
pub(super) async fn delete_keys(servers: &[Node]) -> io::Result<()> {
    on_masters(servers, DELETE_KEYS).await.map(drop)
}

type Rows = Vec<(Vec<u8>, String, i64)>;

/// Runs `script` on each master. A replica returns no rows.
async fn on_masters(servers: &[Node], script: &str) -> io::Result<Vec<Rows>> {
    let run = async |node| match master(node).await? {
        Some(mut connection) => {
            let mut command = redis::cmd("EVAL");
            command
                .arg(script)
                .arg(0)
                .query_async(&mut connection)
                .await
        }
        None => Ok(Rows::new()),
    };
    let results = try_join_all(servers.iter().map(run)).await;
    results.map_err(io::Error::other)
}

async fn master(node: &Node) -> redis::RedisResult<Option<MultiplexedConnection>> {
    let client = redis::Client::open(format!("redis://{}", node.address()))?;
    let mut connection = client.get_multiplexed_async_connection().await?;
    let replication: String = redis::cmd("INFO")
        .arg("replication")
        .query_async(&mut connection)
        .await?;
    Ok(replication.contains("role:master").then_some(connection))
}

/// Returns the longest time to live that any lease of the etcd server was granted with.
pub(super) async fn longest_etcd_lease(url: &str) -> Result<Micros, etcd_client::Error> {
    let mut client = etcd_client::Client::connect([url], None).await?;
    let mut longest_s = 0;
    for lease in client.leases().await?.leases() {
        let status = client.lease_time_to_live(lease.id(), None).await?;
        longest_s = longest_s.max(status.granted_ttl());
    }
    Ok(longest_s.unsigned_abs().saturating_mul(1000 * MS))
}

/// Deletes the keys of etcd that have a lease and contain one of `names`.
pub(super) async fn delete_etcd_keys(
    url: &str,
    names: &[String],
) -> Result<(), etcd_client::Error> {
    let mut client = etcd_client::Client::connect([url], None).await?;
    let options = etcd_client::GetOptions::new().with_all_keys();
    for entry in client.get("", Some(options)).await?.kvs() {
        let key = String::from_utf8_lossy(entry.key());
        if entry.lease() != 0 && names.iter().any(|name| key.contains(name)) {
            client.delete(entry.key(), None).await?;
        }
    }
    Ok(())
}
