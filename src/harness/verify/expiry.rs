//! Reads from the servers when locks will expire, whatever the names and types of their keys.

use std::io;
use std::time::Duration;

use futures::future::try_join_all;

use crate::harness::bench::journal::now;
use crate::harness::lab::Node;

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
/// The result of `PTTL` for a key that does not expire.
const PERSISTENT: i64 = -1;

#[derive(Debug)]
pub(super) struct Key {
    /// The index of the key's server.
    pub server: usize,
    pub name: String,
    digest: String,
    /// An upper bound on the expiry time, on the clock of [`now`].
    pub expires_by: Option<u64>,
}

impl Key {
    /// Returns whether `keys` contains this key with the same value.
    pub(super) fn is_in(&self, keys: &[Self]) -> bool {
        keys.iter().any(|key| {
            key.server == self.server && key.name == self.name && key.digest == self.digest
        })
    }
}

/// Lists the keys of those `servers` that are masters.
pub(super) async fn keys(servers: &[Node]) -> io::Result<Vec<Key>> {
    let lists = try_join_all(servers.iter().enumerate().map(|(n, node)| keys_of(n, node))).await;
    Ok(lists
        .map_err(io::Error::other)?
        .into_iter()
        .flatten()
        .collect())
}

async fn keys_of(server: usize, node: &Node) -> redis::RedisResult<Vec<Key>> {
    let client = redis::Client::open(format!("redis://{}:{}", node.ip, node.kind.port))?;
    let mut connection = client.get_multiplexed_async_connection().await?;
    let replication: String = redis::cmd("INFO")
        .arg("replication")
        .query_async(&mut connection)
        .await?;
    if !replication.contains("role:master") {
        return Ok(Vec::new());
    }

    let rows: Vec<(Vec<u8>, String, i64)> = redis::cmd("EVAL")
        .arg(LIST_KEYS)
        .arg(0)
        .query_async(&mut connection)
        .await?;

    let keys = rows.into_iter().map(|(name, digest, ttl_ms)| Key {
        server,
        name: String::from_utf8_lossy(&name).into_owned(),
        digest,
        expires_by: (ttl_ms != PERSISTENT)
            .then(|| now().saturating_add_signed(ttl_ms.saturating_mul(1_000_000))),
    });
    Ok(keys.collect())
}

/// Returns the longest time to live that any lease of the etcd server was granted with.
pub(super) async fn longest_etcd_lease(url: &str) -> Result<Duration, etcd_client::Error> {
    let mut client = etcd_client::Client::connect([url], None).await?;
    let mut longest_s = 0;
    for lease in client.leases().await?.leases() {
        let status = client.lease_time_to_live(lease.id(), None).await?;
        longest_s = longest_s.max(status.granted_ttl());
    }
    Ok(Duration::from_secs(longest_s.unsigned_abs()))
}
