//! A Redis Cluster: each lock lies on the node that has its slot, as on a Redis of its own.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use redis::cluster_routing::Slot;
use redis::{ConnectionInfo, ErrorKind, IntoConnectionInfo, RedisError};
use tokio::time::{Instant, sleep};

use super::{Redis, master::at, refusal};
use crate::lock::backend::{Answer, Backend, CallError, Claim, HandedOver};
use crate::lock::connection::neither;

/// A lock whose slot is on the move is asked for again after this.
const PAUSE: Duration = Duration::from_millis(20);

/// A lock in a Redis Cluster. Its fencing tokens rise also when a replica takes over, or a slot moves.
#[derive(Debug)]
pub struct RedisCluster {
    prefix: String,
    timeout: Duration,
    nodes: Mutex<Nodes>,
}

#[derive(Debug)]
struct Nodes {
    known: Vec<(ConnectionInfo, Arc<Redis>)>,
    /// Which of them has a slot, as far as the nodes have said.
    slots: HashMap<Slot, usize>,
}

/// Makes a call on the node that has the lock's slot: on another, if the first says so or is out of reach.
macro_rules! on_node {
    ($self:ident, $claim:expr, $node:ident => $call:expr) => {{
        let (slot, begun_at, mut tries) = (Slot::for_key($claim.name.escaped()), Instant::now(), 0);
        loop {
            let (n, $node) = $self.node(slot);
            match $call {
                Err(error)
                    if $self.is_elsewhere(slot, n, &error)
                        && begun_at.elapsed() < $self.timeout =>
                {
                    tries += 1;
                    // The others name a master that is away until a replica takes its place.
                    if tries > 2 {
                        sleep(PAUSE).await;
                    }
                }
                answer => break answer,
            }
        }
    }};
}

impl RedisCluster {
    /// Connects on first use. One node's URL would do; with more, that one may be down. `timeout` bounds each
    /// connection, and every answer.
    pub fn new(
        urls: &[impl IntoConnectionInfo + Clone],
        prefix: &str,
        timeout: Duration,
    ) -> Result<Self, RedisError> {
        let known = urls.iter().map(|url| {
            let info = url.clone().into_connection_info()?;
            Ok((info.clone(), Arc::new(Redis::new(info, prefix, timeout)?)))
        });
        let known = known.collect::<Result<Vec<_>, RedisError>>()?;
        if known.is_empty() {
            return Err((
                ErrorKind::InvalidClientConfig,
                "a cluster needs the URL of a node",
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
            nodes,
        })
    }

    fn node(&self, slot: Slot) -> (usize, Arc<Redis>) {
        let nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
        let n = nodes.slots.get(&slot).copied().unwrap_or_default();
        (n, nodes.known[n].1.clone())
    }

    /// Notes who has the slot, or who is asked next. `false`: the call may have been carried out, or the slot is on the
    /// move. Then its node is asked again, which tells whether it is still there.
    fn is_elsewhere(&self, slot: Slot, asked: usize, error: &CallError) -> bool {
        if error.is_unanswered() || is_moving(error) {
            return false;
        }
        let mut nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
        let named = nodes.named(error, &self.prefix, self.timeout);
        let next = named.unwrap_or((asked + 1) % nodes.known.len());
        nodes.slots.insert(slot, next);
        true
    }
}

impl Nodes {
    /// The node that another has named as the one to ask. It takes the login of the others.
    fn named(&mut self, error: &CallError, prefix: &str, timeout: Duration) -> Option<usize> {
        let (address, _slot) = refusal(error)?.redirect_node()?;
        let (host, port) = address.rsplit_once(':')?;
        let info = at(&self.known[0].0, host.to_string(), port.parse().ok()?);
        if let Some(n) = self
            .known
            .iter()
            .position(|(known, _)| known.addr() == info.addr())
        {
            return Some(n);
        }
        let node = Redis::new(info.clone(), prefix, timeout).ok()?;
        self.known.push((info, Arc::new(node)));
        Some(self.known.len() - 1)
    }
}

#[async_trait]
impl Backend for RedisCluster {
    async fn acquire(&self, claim: &mut Claim) -> Result<Answer, CallError> {
        match on_node!(self, claim, node => node.acquire(claim).await) {
            Err(error) if is_moving(&error) => Ok(Answer::Wait(Box::pin(sleep(PAUSE)))),
            answer => answer,
        }
    }

    async fn hand_over(&self, from: &Claim, to: &mut Claim) -> HandedOver {
        let both = on_node!(self, from, node => match node.hand_over(from, to).await {
            (Err(error), Err(_)) => Err(error),
            both => Ok(both),
        });
        match both {
            // The next one asks again, as in `acquire`.
            Err(error) if is_moving(&error) => {
                (Err(error), Ok(Answer::Wait(Box::pin(sleep(PAUSE)))))
            }
            both => both.unwrap_or_else(neither),
        }
    }

    /// While a slot moves, which may take long, its lock may have gone ahead.
    async fn renew(&self, claim: &Claim) -> Result<bool, CallError> {
        let renewed = on_node!(self, claim, node => node.renew(claim).await);
        let ahead = renewed.as_ref().err().and_then(|error| {
            let mut nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
            let n = nodes.named(error, &self.prefix, self.timeout)?;
            Some(nodes.known[n].1.clone())
        });
        match ahead {
            Some(node) => node.renew_ahead(claim).await,
            None => renewed,
        }
    }

    async fn release(&self, claim: &Claim) -> Result<bool, CallError> {
        on_node!(self, claim, node => node.release(claim).await)
    }
}

/// Some of the slot's keys are on one node, and some on another.
fn is_moving(error: &CallError) -> bool {
    matches!(
        refusal(error).and_then(RedisError::code),
        Some("ASK" | "TRYAGAIN")
    )
}
