//! Delays a grant until the master's replicas have the lock.
//!
//! `WAIT` blocks its connection, and covers only what precedes that connection's last write. It
//! therefore follows a renewal of the lock, on a second connection. Concurrent grants share a `WAIT`.

use std::time::Duration;

use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{AsyncConnectionConfig, InfoDict, Value, cmd, from_redis_value, pipe};
use tokio::time::{Instant, timeout};

use super::replica_state::{Acknowledgement, Count};
use super::replication::lacks_wait;
use super::script::RENEW;
use super::session::{CONNECT_TIMEOUT, RedisSession};
use super::{Redis, ms};
use crate::backend::{CallError, Claim};

/// The replicas are counted again once their count is older than this.
const COUNT_AGE_MAX: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_millis(500);

impl Redis {
    /// Waits until every online replica has the lock that `session` has just acquired for `claim`.
    /// Any error is `Unanswered`, so that the client releases the lock.
    pub(super) async fn replicate(
        &self,
        session: &RedisSession,
        claim: &Claim,
    ) -> Result<(), CallError> {
        let granted_at = Instant::now();
        let count = *session.replicas.count();
        let mut online = count.online;
        if count.read_at.elapsed() > COUNT_AGE_MAX {
            online = count_replicas(session).await?;
        }
        if online == 0 {
            return Ok(());
        }

        // The limit covers another grant's `WAIT` and this one's, even if a blocked runtime has the first.
        let limit = 2 * self.wait_limit() + CONNECT_TIMEOUT;
        let wait = self.wait_for_copies(session, claim, online, granted_at);
        let copies = timeout(limit, Box::pin(wait))
            .await
            .map_err(CallError::unanswered)??;
        // A replica may have left since it was counted.
        if copies >= online || copies >= count_replicas(session).await? {
            return Ok(());
        }
        Err(CallError::unanswered(format!(
            "only {copies} of {online} replicas of Redis have acknowledged the lock"
        )))
    }

    /// Returns how many replicas have the lock, or `online` if the server cannot tell.
    async fn wait_for_copies(
        &self,
        session: &RedisSession,
        claim: &Claim,
        online: usize,
        granted_at: Instant,
    ) -> Result<usize, CallError> {
        let mut waiter = session.replicas.waiter.lock().await;
        if let Some(last) = waiter.last.filter(|last| last.began_at > granted_at) {
            return Ok(last.replicas);
        }

        let mut commands = pipe();
        let prefix = self.key_prefix(&claim.name);
        RENEW.append_load(&mut commands);
        RENEW.append_call(
            &mut commands,
            &prefix,
            &["lock"],
            &[&claim.owner, &ms(claim.ttl)],
        );
        commands.cmd("WAIT").arg((online, ms(self.wait_limit())));

        // After an error or a cancellation, the connection is dropped.
        let mut connection = match waiter.connection.take() {
            Some(connection) => connection,
            None => self.connect_again(session).await?,
        };
        let began_at = Instant::now();
        let replies = connection.req_packed_commands(&commands, 0, commands.len());
        let replicas = match &replies.await.map_err(CallError::unanswered)?[..] {
            [_hash, Value::Int(1), Value::Int(copies)] => *copies as usize,
            [_hash, Value::Int(1), reply] if lacks_wait(reply) => online,
            replies => {
                let cause = format!("the lock was lost before it was replicated: {replies:?}");
                return Err(CallError::unanswered(cause));
            }
        };
        waiter.connection = Some(connection);
        waiter.last = Some(Acknowledgement { began_at, replicas });
        Ok(replicas)
    }

    /// Opens a second connection to the server of `session`.
    async fn connect_again(
        &self,
        session: &RedisSession,
    ) -> Result<MultiplexedConnection, CallError> {
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(CONNECT_TIMEOUT))
            .set_response_timeout(None);
        let connected = self.target.master.connect(&config).await;
        let mut connection = connected.map_err(CallError::unanswered)?;

        let info = cmd("INFO").arg("server").query_async(&mut connection).await;
        let info: InfoDict = info.map_err(CallError::unanswered)?;
        if info.get::<String>("run_id").unwrap_or_default() != session.run_id {
            return Err(CallError::unanswered("the master has changed"));
        }
        Ok(connection)
    }

    fn wait_limit(&self) -> Duration {
        WAIT_MAX.min(self.target.timeout)
    }
}

/// Returns the number of online replicas, which is 0 if an ACL denies `INFO`.
async fn count_replicas(session: &RedisSession) -> Result<usize, CallError> {
    let mut connection = session.connection.clone();
    let mut command = cmd("INFO");
    let reply = connection.req_packed_command(command.arg("replication"));
    let reply = reply.await.map_err(CallError::unanswered)?;
    let count = Count::of(&from_redis_value::<String>(reply).unwrap_or_default());
    *session.replicas.count() = count;
    Ok(count.online)
}
