//! Routes each lock to the Redis Cluster node that owns its hash slot.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use redis::cluster_routing::Slot;
use redis::{ErrorKind, IntoConnectionInfo, RedisError};
use tokio::time::{Instant, sleep};

use super::{Master, Redis, master::with_address, server_error};
use crate::LockName;
use crate::backend::{Answer, Backend, CallError, Claim, HandedOver, TURN_MIN};
use crate::connection::failed_hand_over;

/// The retry delay during a slot migration or failover.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// The host in a redirect to a node that should announce a hostname, but has none.
const UNKNOWN_HOSTNAME: &str = "?";

/// A lock backend on Redis Cluster. Fencing tokens keep increasing across failovers and slot
/// migrations, provided that the nodes' clocks are roughly synchronized.
#[derive(Debug)]
pub struct RedisCluster {
    prefix: String,
    timeout: Duration,
    waits_for_replicas: bool,
    nodes: Mutex<Nodes>,
}

#[derive(Debug)]
struct Nodes {
    known: Vec<Node>,
    /// The index in `known` of each slot's presumed owner, learned from redirects.
    slots: HashMap<Slot, usize>,
}

#[derive(Debug)]
struct Node {
    master: Master,
    /// `None` until the node is used.
    redis: Option<Arc<Redis>>,
}

/// Evaluates `$call` on the node that owns the lock's slot. Follows redirects and skips unreachable
/// nodes until the timeout expires.
macro_rules! on_node {
    ($self:ident, $claim:expr, $node:ident => $call:expr) => {{
        let slot = Slot::for_key($claim.name.escaped());
        let started_at = Instant::now();
        let mut tries = 0;
        loop {
            let (index, $node) = $self.node(slot);
            match $call {
                Err(error)
                    if $self.reroute(slot, index, &error)
                        && started_at.elapsed() < $self.timeout =>
                {
                    tries += 1;
                    // Nodes keep redirecting to a failed master until its replica is promoted.
                    if tries > 2 {
                        sleep(RETRY_DELAY).await;
                    }
                }
                result => break result,
            }
        }
    }};
}

impl RedisCluster {
    /// Creates a backend whose keys start with `prefix`. It connects on first use.
    ///
    /// One seed URL is enough to discover the cluster; more allow a seed to be down. `timeout`
    /// applies as in [`Redis::new`]. Fails if `urls` is empty or contains an invalid URL.
    pub fn new(
        urls: &[impl IntoConnectionInfo + Clone],
        prefix: &str,
        timeout: Duration,
    ) -> Result<Self, RedisError> {
        let known = urls.iter().map(|url| {
            let master = Master::new(url.clone())?;
            Ok(Node {
                master,
                redis: None,
            })
        });
        let known = known.collect::<Result<Vec<_>, RedisError>>()?;
        if known.is_empty() {
            return Err((
                ErrorKind::InvalidClientConfig,
                "Redis Cluster requires at least one node URL",
            )
                .into());
        }

        let nodes = Mutex::new(Nodes {
            known,
            slots: HashMap::new(),
        });
        Ok(Self {
            prefix: prefix.to_string(),
            timeout,
            waits_for_replicas: true,
            nodes,
        })
    }

    /// Grants locks without waiting for replicas, like [`Redis::without_replica_wait`].
    #[must_use]
    pub fn without_replica_wait(mut self) -> Self {
        self.waits_for_replicas = false;
        self
    }

    fn node(&self, slot: Slot) -> (usize, Arc<Redis>) {
        let mut nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
        let index = nodes.slots.get(&slot).copied().unwrap_or_default();
        (index, self.backend_of(&mut nodes.known[index]))
    }

    fn backend_of(&self, node: &mut Node) -> Arc<Redis> {
        let redis = node.redis.get_or_insert_with(|| {
            let mut redis = Redis::of(node.master.clone(), &self.prefix, self.timeout);
            redis.waits_for_replicas = self.waits_for_replicas;
            Arc::new(redis)
        });
        Arc::clone(redis)
    }

    /// Points `slot` at the redirect target, or else at the next node, and returns `true` to retry.
    ///
    /// Returns `false` if the request may have taken effect or the slot is migrating. The route is
    /// then kept, and the next request shows whether it is still valid.
    fn reroute(&self, slot: Slot, failed_index: usize, error: &CallError) -> bool {
        if error.is_unanswered() || is_migrating(error) {
            return false;
        }
        let mut nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
        let redirect_target = nodes.redirect_target(failed_index, error);
        let next = redirect_target.unwrap_or((failed_index + 1) % nodes.known.len());
        nodes.slots.insert(slot, next);
        true
    }
}

impl Nodes {
    /// Returns the index of the node to which the node `origin` has redirected a request, unless
    /// `error` names no other node. A new node is added with the credentials of `origin`.
    fn redirect_target(&mut self, origin: usize, error: &CallError) -> Option<usize> {
        let (address, _slot) = server_error(error)?.redirect_node()?;
        let (host, port) = address.rsplit_once(':')?;
        let origin = &self.known[origin].master.info;
        let info = with_address(origin, host.to_string(), port.parse().ok()?);
        if host == UNKNOWN_HOSTNAME || info.addr() == origin.addr() {
            return None;
        }

        if let Some(index) = self
            .known
            .iter()
            .position(|known| known.master.info.addr() == info.addr())
        {
            return Some(index);
        }

        let master = Master::new(info).ok()?;
        self.known.push(Node {
            master,
            redis: None,
        });
        Some(self.known.len() - 1)
    }
}

#[async_trait]
impl Backend for RedisCluster {
    async fn acquire(&self, claim: &mut Claim) -> Result<Answer, CallError> {
        match on_node!(self, claim, node => node.acquire(claim).await) {
            Err(error) if is_migrating(&error) => Ok(Answer::Wait(Box::pin(sleep(RETRY_DELAY)))),
            result => result,
        }
    }

    async fn hand_over(&self, from: &Claim, to: &mut Claim) -> HandedOver {
        self.hand_over_within(from, to, TURN_MIN).await
    }

    async fn hand_over_within(&self, from: &Claim, to: &mut Claim, turn: Duration) -> HandedOver {
        let both = on_node!(self, from, node => match node.hand_over_within(from, to, turn).await {
            (Err(error), Err(_)) => Err(error),
            both => Ok(both),
        });
        match both {
            // The next contender retries, as it would after `acquire`.
            Err(error) if is_migrating(&error) => {
                (Err(error), Ok(Answer::Wait(Box::pin(sleep(RETRY_DELAY)))))
            }
            both => both.unwrap_or_else(failed_hand_over),
        }
    }

    /// Follows `ASK` redirects, because a slot migration can last longer than the lease.
    async fn renew(&self, claim: &Claim) -> Result<bool, CallError> {
        let renewed = on_node!(self, claim, node => node.renew(claim).await);
        let importing = renewed.as_ref().err().and_then(|error| {
            let (origin, _) = self.node(Slot::for_key(claim.name.escaped()));
            let mut nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
            let index = nodes.redirect_target(origin, error)?;
            Some(self.backend_of(&mut nodes.known[index]))
        });
        match importing {
            Some(node) => node.renew_imported(claim).await,
            None => renewed,
        }
    }

    fn wait_reason(&self, name: &LockName, ttl: Duration) -> Option<String> {
        let (_, node) = self.node(Slot::for_key(name.escaped()));
        node.wait_reason(name, ttl)
    }

    async fn release(&self, claim: &Claim) -> Result<bool, CallError> {
        on_node!(self, claim, node => node.release(claim).await)
    }
}

/// Returns whether `error` shows that the slot's keys are currently split between two nodes.
fn is_migrating(error: &CallError) -> bool {
    matches!(
        server_error(error).and_then(RedisError::code),
        Some("ASK" | "TRYAGAIN")
    )
}
