//! The audit's own connection to the shop's Redis, which bypasses the proxies.

use std::collections::BTreeMap;
use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, FromRedisValue, cmd};

const RESPONSE_MAX: Duration = Duration::from_secs(30);

pub(super) struct Cache(MultiplexedConnection);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    database: u32,
    name: Vec<u8>,
}

/// The serialized value of each key, and its time to live in milliseconds, or 0 for none.
pub(super) struct Snapshot(BTreeMap<Key, (Vec<u8>, u64)>);

impl Key {
    pub(super) fn name(&self) -> String {
        String::from_utf8_lossy(&self.name).into_owned()
    }
}

impl Cache {
    pub(super) async fn connect(url: &str) -> Result<Self, String> {
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(RESPONSE_MAX))
            .set_response_timeout(Some(RESPONSE_MAX));
        let client = redis::Client::open(url).map_err(|error| error.to_string())?;
        let connection = client
            .get_multiplexed_async_connection_with_config(&config)
            .await;
        connection.map(Self).map_err(|error| error.to_string())
    }

    /// Runs commands from the shop file, and returns the values of the last reply.
    pub(super) async fn run(&self, commands: &[Vec<Vec<u8>>]) -> Result<Vec<String>, String> {
        let mut database = 0;
        let mut reply = redis::Value::Nil;
        for command in commands {
            match command.as_slice() {
                [name, number] if name.eq_ignore_ascii_case(b"SELECT") => {
                    database = String::from_utf8_lossy(number)
                        .parse()
                        .map_err(|_invalid| "SELECT needs a number")?;
                }
                words => reply = self.query(database, Cmd::new().arg(words)).await?,
            }
        }
        let values = reply.into_sequence().unwrap_or_else(|single| vec![single]);
        Ok(values
            .into_iter()
            .filter_map(|it| String::from_redis_value(it).ok())
            .collect())
    }

    /// Makes the message that a consumer is about to acknowledge available in `queue` again.
    pub(super) async fn requeue(
        &self,
        acknowledgement: &[String],
        queue: &str,
    ) -> Result<(), String> {
        let [name, key, group, id, ..] = acknowledgement else {
            return Ok(());
        };
        let keys = self.read_all::<()>("EXISTS").await?.into_keys();
        for Key { database, .. } in keys.filter(|it| it.name == key.as_bytes()) {
            let command = if name.eq_ignore_ascii_case("XACK") {
                // The entry keeps its id, by which a consumer may recognize it.
                cmd("XGROUP")
                    .arg("SETID")
                    .arg(key)
                    .arg(group)
                    .arg(preceding_id(id))
                    .clone()
            } else {
                let message: Vec<u8> = self.query(database, cmd("LINDEX").arg(key).arg(0)).await?;
                cmd("RPUSH").arg(queue).arg(message).clone()
            };
            self.query::<()>(database, &command).await?;
        }
        Ok(())
    }

    /// Returns the keys that have an expiry, with their time to live in milliseconds.
    pub(super) async fn expiring(&self) -> Result<BTreeMap<Key, u64>, String> {
        let keys = self.read_all::<i64>("PTTL").await?.into_iter();
        Ok(keys
            .filter_map(|(key, ms)| Some((key, ms.try_into().ok()?)))
            .collect())
    }

    /// Lets a key expire now, as if its time had passed.
    pub(super) async fn expire(&self, key: &Key) -> Result<(), String> {
        self.query::<()>(key.database, cmd("PEXPIRE").arg(&key.name).arg(1))
            .await?;
        tokio::time::sleep(Duration::from_millis(3)).await;
        Ok(())
    }

    pub(super) async fn snapshot(&self) -> Result<Snapshot, String> {
        let expiring = self.expiring().await?;
        let values = self.read_all::<Option<Vec<u8>>>("DUMP").await?.into_iter();
        let entries = values.filter_map(|(key, value)| {
            let ttl_ms = expiring.get(&key).copied().unwrap_or(0);
            Some((key, (value?, ttl_ms)))
        });
        Ok(Snapshot(entries.collect()))
    }

    /// Leaves the unchanged keys alone, because a worker may be waiting on one.
    pub(super) async fn restore(&self, Snapshot(saved): &Snapshot) -> Result<(), String> {
        let current = self.read_all::<Option<Vec<u8>>>("DUMP").await?;
        for key in current.keys().filter(|key| !saved.contains_key(key)) {
            self.query::<()>(key.database, cmd("DEL").arg(&key.name))
                .await?;
        }
        for (key, (value, ttl_ms)) in saved {
            if current.get(key).and_then(Option::as_ref) != Some(value) {
                let mut restore = cmd("RESTORE");
                restore.arg(&key.name).arg(ttl_ms).arg(value).arg("REPLACE");
                self.query::<()>(key.database, &restore).await?;
            }
        }
        Ok(())
    }

    /// Runs the command `name` on every key.
    async fn read_all<T: FromRedisValue>(&self, name: &str) -> Result<BTreeMap<Key, T>, String> {
        let keyspace: String = self.query(0, cmd("INFO").arg("keyspace")).await?;
        let databases = keyspace
            .lines()
            .filter_map(|line| line.strip_prefix("db")?.split_once(':')?.0.parse().ok());

        let mut all = BTreeMap::new();
        for database in databases {
            let names: Vec<Vec<u8>> = self.query(database, cmd("KEYS").arg("*")).await?;
            let commands = names.iter().map(|key| cmd(name).arg(key).clone());
            let keys = names.iter().cloned().map(|name| Key { database, name });
            all.extend(keys.zip(self.pipeline(database, commands).await?));
        }
        Ok(all)
    }

    async fn query<T: FromRedisValue>(&self, database: u32, command: &Cmd) -> Result<T, String> {
        let replies = self
            .pipeline(database, [command.clone()].into_iter())
            .await?;
        replies
            .into_iter()
            .next()
            .ok_or_else(|| "Redis sent no reply".to_string())
    }

    async fn pipeline<T: FromRedisValue>(
        &self,
        database: u32,
        commands: impl Iterator<Item = Cmd>,
    ) -> Result<Vec<T>, String> {
        let mut pipeline = redis::pipe();
        pipeline.cmd("SELECT").arg(database).ignore();
        for command in commands {
            pipeline.add_command(command);
        }
        let replies = pipeline.query_async(&mut self.0.clone()).await;
        replies.map_err(|error| error.to_string())
    }
}

/// Returns the greatest stream id below `id`.
fn preceding_id(id: &str) -> String {
    let mut parts = id.split('-').map(|part| part.parse::<u64>().unwrap_or(0));
    match (parts.next().unwrap_or(0), parts.next().unwrap_or(0)) {
        (time, 0) => format!("{}-{}", time.saturating_sub(1), u64::MAX),
        (time, sequence) => format!("{time}-{}", sequence - 1),
    }
}
