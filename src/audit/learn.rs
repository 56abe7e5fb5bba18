//! Learns the positions of each flow, and the leases that it holds, from undisturbed runs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::buyer::Buyer;
use super::cache::Key;
use super::experiment::Kind;
use super::file::step::{self, Step};
use super::history::{Answer, Behavior, Books, Effect, Lane, Role, Site};
use super::testbed::{Checkpoint, Testbed};
use super::trial::{Experiment, Flow, Line};

/// A shop with a consumer is quiet only after this long, because the consumer may poll.
const QUEUED_SILENCE: Duration = Duration::from_millis(300);
/// A shorter time suffices if the proxies see its messages.
const OBSERVED_QUEUE_SILENCE: Duration = Duration::from_millis(60);
/// The wait for a consumer if reading the books would add commands to the trace.
const CONSUMER_WAIT: Duration = Duration::from_secs(1);
const WARM_UP_STOCK: i64 = 10;
/// A key that lives longer is a cache, or a lock whose expiry no sale can wait for.
const LEASE_MS_MAX: u64 = 10 * 60 * 1000;

/// A site, and the keys that have an expiry there.
type Stop = (Site, BTreeMap<Key, u64>);

/// Warms the shop up, takes the snapshots, and adds `flows` to what the first purchases have shown.
pub(super) async fn behavior(
    testbed: &Testbed,
    flows: &[Flow],
    experiments: &[Experiment],
    mut behavior: Behavior,
) -> Result<Behavior, String> {
    let traffic = &testbed.traffic;
    if behavior.is_queued || traffic.has_consumer() {
        testbed.silence.set(QUEUED_SILENCE);
    }
    let Some(deployment) = &testbed.deployment else {
        return Ok(behavior);
    };
    behavior.start_s = deployment.start_time.as_secs_f64();

    warm_up(testbed, flows, &mut behavior).await?;
    testbed.take_snapshots(Checkpoint::Warm).await?;
    for &flow in flows {
        let mut sites = common_sites(testbed, flow, &mut behavior.leases).await?;
        // A fast consumer may have stored the first order before the books were read.
        if !traffic.has_consumer()
            && sites
                .iter()
                .any(|it| it.is_deferred_write() || it.role == Role::Deliver)
        {
            traffic.expect_consumer();
            testbed.silence.set(QUEUED_SILENCE);
            sites = common_sites(testbed, flow, &mut behavior.leases).await?;
        }
        behavior.sites.insert(flow, sites);
    }

    let purchase = behavior.sites_of(Flow::Purchase);
    if traffic.has_consumer() && purchase.iter().any(|site| site.role == Role::Deliver) {
        testbed.silence.set(OBSERVED_QUEUE_SILENCE);
    }
    behavior.is_queued |= purchase.iter().any(Site::is_deferred_write)
        && !testbed.file.purchase.iter().any(Step::polls);
    behavior.has_consumer = traffic.has_consumer();
    behavior.ignores_redis =
        testbed.cache().is_some() && !traffic.vocabulary(|it| it.has_seen_redis);
    behavior.kept_messages = testbed.kept_messages.borrow().clone();
    behavior.slow_table = testbed.slow_table().await;

    let is_race = |it: &Experiment| {
        matches!(it.kind(), Kind::Race | Kind::Pair) && *it != Experiment::Actions
    };
    if testbed.file.races_quantities() && experiments.iter().any(is_race) {
        behavior.quantities = quantities(testbed).await?;
    }
    if experiments.contains(&Experiment::CriticalSection) {
        refusal_at_checkout(testbed).await?;
    }
    Ok(behavior)
}

/// Tries two units and the file's largest quantity. Returns the shapes of the commands for each that sells.
async fn quantities(testbed: &Testbed) -> Result<BTreeMap<i64, BTreeSet<String>>, String> {
    let mut quantities = BTreeMap::new();
    for quantity in BTreeSet::from([2, testbed.file.catalog.quantity_max]) {
        testbed.reset(quantity + 1).await?;
        let mut buyer = Buyer::new(testbed, Lane::A as usize).await?;
        buyer.choose(&[Line {
            quantity,
            ..Line::UNIT
        }])?;
        let started = Instant::now();
        let is_sold = buyer.finish().await?.answer == Answer::Succeeded
            && testbed.wait_for_books(|it| it.sold >= quantity).await?.sold == quantity;
        testbed.wait_for_quiet().await;
        if is_sold {
            let sent = testbed.traffic.sent_since(started);
            quantities.insert(
                quantity,
                sent.iter().map(|it| it.statement.shape.clone()).collect(),
            );
        }
    }
    Ok(quantities)
}

/// Learns how the checkout says "sold out", if an earlier step usually does.
async fn refusal_at_checkout(testbed: &Testbed) -> Result<(), String> {
    let checkout = step::last_write(&testbed.file.purchase);
    if testbed
        .sold_out
        .borrow()
        .keys()
        .all(|step| *step >= checkout)
    {
        return Ok(());
    }
    testbed.reset(1).await?;
    let mut loser = Buyer::new(testbed, Lane::A as usize).await?;
    loser.approach().await?;
    Buyer::new(testbed, Lane::B as usize)
        .await?
        .finish()
        .await?;
    testbed.wait_for_quiet().await;
    if loser.finish().await?.answer == Answer::Refused {
        loser.learn_sold_out();
    }
    testbed.wait_for_quiet().await;
    Ok(())
}

/// A first purchase inserts rows that later ones only update. A collision on them can hide an oversell.
async fn warm_up(testbed: &Testbed, flows: &[Flow], behavior: &mut Behavior) -> Result<(), String> {
    testbed.reset(WARM_UP_STOCK).await?;
    for &flow in flows {
        let before = testbed.books().await?;
        let started = Instant::now();
        let mut buyer = Buyer::rival(testbed, Lane::B as usize).await?;
        buyer.complete().await?;
        testbed.wait_for_quiet().await;
        // A gateway may leave all commands to another process.
        let is_alone =
            testbed.file.launch.processes.is_empty() && testbed.file.launch.servers.is_empty();
        if is_alone
            && testbed
                .traffic
                .sent_since(started)
                .iter()
                .all(|it| it.origin.lane == Lane::A)
        {
            return Err(
                "the second process sent nothing through its proxy. Does `start` use {{port}}?"
                    .to_string(),
            );
        }
        // Work that is pending in the snapshot would be done again in each trial.
        let is_booked = |books: &Books| {
            books.sold > before.sold && (books.left.is_none() || books.left < before.left)
        };
        testbed.wait_for_books(is_booked).await?;
        let ordered = Instant::now();
        if flow != Flow::Purchase {
            buyer.begin(flow);
            buyer.complete().await?;
        }
        if flow == Flow::Pay && before.payments.is_some() {
            testbed
                .wait_for_books(|books| books.payments > before.payments)
                .await?;
        }
        if flow == Flow::Cancel {
            behavior.restocks = testbed
                .wait_for_restock(WARM_UP_STOCK - before.sold, ordered)
                .await?;
        }
        testbed.wait_for_quiet().await;
        testbed.learn_kept_messages(started).await;
    }
    Ok(())
}

/// A position that only one of two runs has belongs to a cache miss, or to a background job.
async fn common_sites(
    testbed: &Testbed,
    flow: Flow,
    leases: &mut BTreeMap<String, u64>,
) -> Result<Vec<Site>, String> {
    let first = trace(testbed, flow, leases).await?;
    let second = trace(testbed, flow, leases).await?;
    let steps = testbed.file.steps(flow);
    let merge = |mut site: Site| {
        let earlier = first.iter().find(|it| it.position == site.position)?;
        site.round_trips = site.round_trips.min(earlier.round_trips);
        site.is_consumer |= earlier.is_consumer;
        site.text = testbed.secrets.mask(&site.text);
        // The number of polls varies, and they change nothing.
        let is_poll = steps[site.position.step].polls()
            && site.role != Role::Boundary
            && !site.changes_books();
        (!is_poll && site.effect != Effect::SessionRead).then_some(site)
    };
    Ok(second.into_iter().filter_map(merge).collect())
}

/// Stops at each position of one run of `flow`, and adds its leases to `leases`.
async fn trace(
    testbed: &Testbed,
    flow: Flow,
    leases: &mut BTreeMap<String, u64>,
) -> Result<Vec<Site>, String> {
    testbed
        .reset(if flow == Flow::Purchase { 1 } else { 2 })
        .await?;
    let mut buyer = Buyer::new(testbed, Lane::A as usize).await?;
    if flow != Flow::Purchase {
        buyer.place_order().await?;
        buyer.begin(flow);
    }
    testbed.wait_for_quiet().await;
    testbed.traffic.take_events();

    let mut holds = testbed.traffic.set_breakpoint(None);
    let observe = async move {
        let mut stops = Vec::new();
        while let Some(hold) = holds.recv().await {
            stops.push((hold.site.clone(), testbed.expiring_keys().await?));
        }
        Ok::<_, String>(stops)
    };
    let run = buyer.finish_as_victim(
        |_| (),
        async |step| wait_for_consumer(testbed, flow, step).await,
    );
    let (attempt, stops) = tokio::join!(run, observe);
    attempt?;
    buyer.complete().await?;

    let stops = stops?;
    let held = lease_keys(&stops, &testbed.expiring_keys().await?);
    for (key, ttl_ms) in &held {
        let shape = testbed.key_shape(key);
        testbed.traffic.vocabulary(|it| it.add_lease(&shape));
        let longest = leases.entry(shape).or_default();
        *longest = *ttl_ms.max(longest);
    }
    let sites = stops.into_iter().map(|(site, keys)| Site {
        holds_lease: keys.keys().any(|key| held.contains_key(key)),
        ..site
    });
    Ok(sites.collect())
}

/// Lets the consumer finish within the step that has queued its message.
pub(super) async fn wait_for_consumer(testbed: &Testbed, flow: Flow, step: usize) {
    if !testbed.traffic.has_consumer() {
        return;
    }
    let file = &testbed.file;
    if flow == Flow::Purchase && step == step::last_request(&file.purchase) {
        if file.books.sold.0.request().is_some() {
            sleep(CONSUMER_WAIT).await;
        } else {
            testbed.wait_for_order().await;
        }
    }
    testbed.wait_for_quiet().await;
}

/// Returns the keys that a flow takes with a conditional write or a script, and then deletes. A cache
/// entry is written unconditionally, or was there before.
fn lease_keys(stops: &[Stop], remaining: &BTreeMap<Key, u64>) -> BTreeMap<Key, u64> {
    let mut leases = BTreeMap::new();
    let mut last_effect = Effect::None;
    for ((site, before), (_, after)) in stops.iter().zip(stops.iter().skip(1)) {
        // `SETNX` needs a separate `EXPIRE`.
        if site.role == Role::Redis && site.effect != Effect::None {
            last_effect = site.effect;
        }
        for (key, ttl_ms) in after {
            let is_temporary = !before.contains_key(key) && !remaining.contains_key(key);
            if is_temporary
                && *ttl_ms <= LEASE_MS_MAX
                && matches!(last_effect, Effect::Lock | Effect::Routine)
            {
                leases.insert(key.clone(), *ttl_ms);
            }
        }
    }
    leases
}
