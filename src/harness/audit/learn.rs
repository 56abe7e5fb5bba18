//! Learns the positions of each flow, and the leases that it holds, from undisturbed runs.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::buyer::Buyer;
use super::cache::Key;
use super::history::{Behavior, Lane, Role, Site};
use super::testbed::Testbed;
use super::trial::Flow;

/// A shop with a queue is quiet only after this long, because its worker may poll.
const QUEUED_SILENCE: Duration = Duration::from_millis(300);
const WARM_UP_STOCK: i64 = 10;

/// Warms the shop up, takes the snapshots, and learns `flows`.
pub(super) async fn behavior(
    testbed: &Testbed,
    flows: &[Flow],
    is_queued: bool,
) -> Result<Behavior, String> {
    let mut behavior = Behavior {
        is_queued,
        ..Behavior::default()
    };
    if is_queued {
        testbed.silence.set(QUEUED_SILENCE);
    }
    if testbed.deployment.is_none() {
        return Ok(behavior);
    }

    warm_up(testbed, flows).await?;
    testbed.take_snapshots().await?;
    for &flow in flows {
        // A position that only one run has belongs to a cache miss, or to a background job.
        let first = trace(testbed, flow, &mut behavior.leases).await?;
        let mut sites = trace(testbed, flow, &mut behavior.leases).await?;
        sites.retain_mut(|site| {
            let earlier = first.iter().find(|it| it.position == site.position);
            earlier
                .inspect(|it| site.round_trips = site.round_trips.min(it.round_trips))
                .is_some()
        });
        behavior.sites.insert(flow, sites);
    }
    behavior.ignores_redis = testbed.cache().is_some() && !testbed.traffic.has_seen_redis();
    Ok(behavior)
}

/// A first purchase inserts rows that later ones only update. A collision on them can hide an oversell.
async fn warm_up(testbed: &Testbed, flows: &[Flow]) -> Result<(), String> {
    testbed.reset(WARM_UP_STOCK).await?;
    for &flow in flows {
        let started = Instant::now();
        let mut buyer = Buyer::rival(testbed, Lane::B as usize).await?;
        buyer.complete().await?;
        testbed.wait_for_quiet().await;
        if testbed
            .traffic
            .sent_since(started)
            .iter()
            .all(|it| it.lane == Lane::A)
        {
            return Err(
                "the second process sent nothing through its proxy. Does `start` use {{port}}?"
                    .to_string(),
            );
        }
        if flow != Flow::Purchase {
            buyer.begin(flow);
            buyer.complete().await?;
        }
    }
    testbed.wait_for_quiet().await;
    Ok(())
}

/// Stops at each position of one run of `flow`, and adds its leases to `leases`.
async fn trace(
    testbed: &Testbed,
    flow: Flow,
    leases: &mut BTreeMap<String, u64>,
) -> Result<Vec<Site>, String> {
    testbed.reset(1).await?;
    let mut buyer = Buyer::new(testbed, Lane::A as usize).await?;
    if flow != Flow::Purchase {
        buyer.complete().await?;
        buyer.begin(flow);
    }
    testbed.wait_for_quiet().await;
    testbed.traffic.take_events();

    let mut holds = testbed.traffic.set_breakpoint(None);
    let observe = async {
        let mut sites = Vec::new();
        while let Some(hold) = holds.recv().await {
            sites.push((hold.site.clone(), expiring_keys(testbed).await));
        }
        sites
    };
    let (attempt, observed) = tokio::join!(buyer.finish_as_victim(|_| ()), observe);
    attempt?;
    buyer.complete().await?;

    let remaining = expiring_keys(testbed).await?;
    let mut sites = Vec::new();
    for (mut site, keys) in observed {
        for (key, ttl_ms) in keys?
            .into_iter()
            .filter(|(key, _)| !remaining.contains_key(key))
        {
            site.holds_lease = true;
            let longest = leases.entry(key.shape()).or_default();
            *longest = ttl_ms.max(*longest);
        }
        site.text = testbed.secrets.mask(&site.text);
        site.touches_books |= site.role == Role::Redis;
        sites.push(site);
    }
    Ok(sites)
}

async fn expiring_keys(testbed: &Testbed) -> Result<BTreeMap<Key, u64>, String> {
    match testbed.cache() {
        Some(cache) => cache.expiring().await,
        None => Ok(BTreeMap::new()),
    }
}
