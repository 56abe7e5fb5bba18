//! Runs whole-flow trials: rate limits are on, every buyer pays, and a webhook receives the events.

use std::collections::HashMap;
use std::path::Path;

use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue};
use axum::routing::post;
use axum::{Json, Router};
use flashlock_document::progress::Progress;
use flashlock_document::text::text;
use flashlock_lab::LabError;
use flashlock_trial::buyers::Buyers;
use flashlock_trial::definition::Trial;
use flashlock_trial::journal::{Change, Event, EventKind, now, then};
use flashlock_trial::record::Record;
use flashlock_trial::services::{Limits, SALE_MAX};
use flashlock_trial::suspension::repeat_if_suspended;
use flashlock_trial::testbed::Testbed;
use jiff::Timestamp;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::deployment::{Deployment, Local, write_block};

/// A paid order has the events `order.created` and `order.paid`.
const EVENTS_PER_ORDER: usize = 2;

/// The first delivery of each event, by activity and `webhook-id`.
type Deliveries = HashMap<String, HashMap<Option<HeaderValue>, Event>>;

/// The relevant fields of an event.
#[derive(Deserialize)]
struct Payload {
    timestamp: Timestamp,
    data: Order,
}

#[derive(Deserialize)]
struct Order {
    id: String,
}

/// Runs `trials` on service processes of their own. The deployment's must have stopped.
pub(super) async fn run(
    deployment: &Deployment,
    local: &Local,
    trials: Vec<Trial>,
    out: &Path,
) -> Result<(), LabError> {
    let progress = Progress::start(text!("progress-flow"), trials.len());
    // Earlier stages had no receiver, and their events must not be delivered now.
    let Local { lab, tables, .. } = local;
    tables.clear().await?;

    let listener = TcpListener::bind((lab.address()?, 0)).await?;
    let url = format!("http://{}/", listener.local_addr()?);
    let secret = format!("whsec_{}", Uuid::new_v4().simple());
    let env = vec![
        ("FLASHLOCK_WEBHOOK_URL", url),
        ("FLASHLOCK_WEBHOOK_SECRET", secret),
    ];

    let (sender, deliveries) = watch::channel(Deliveries::new());
    let routes = Router::new().route("/", post(receive)).with_state(sender);
    let _receiver =
        AbortOnDropHandle::new(tokio::spawn(axum::serve(listener, routes).into_future()));

    let mut topology = deployment.testbed.topology.clone();
    topology.limits = Limits::On;
    for service in &mut topology.services {
        service.env.clone_from(&env);
    }
    let testbed = Testbed::start_on(lab, deployment.testbed.servers.clone(), topology).await?;

    let _warm_up = sell(&testbed, trials[0].clone(), deliveries.clone()).await?;
    let mut records = Vec::new();
    for trial in trials {
        let attempt = || sell(&testbed, trial.clone(), deliveries.clone());
        records.push(repeat_if_suspended(attempt).await?);
        progress.advance();
    }

    // Events can arrive until the services have stopped.
    testbed.finish(&records).await?;
    for record in &records {
        if let Some(events) = deliveries.borrow().get(&record.activity.to_string()) {
            events
                .values()
                .for_each(|event| record.journal.add_event(event.clone()));
        }
    }
    write_block(&records, out, "flow")?;
    progress.finish();
    Ok(())
}

/// Sells out, and waits for the events so that their delivery does not slow the next trial.
async fn sell(
    testbed: &Testbed,
    trial: Trial,
    mut deliveries: watch::Receiver<Deliveries>,
) -> Result<Record, LabError> {
    let services = &testbed.services;
    let record = Record::new(trial);
    testbed.open(&record).await?;
    Buyers::new(services, &record.sale(), &record.trial)
        .sell_out(&[])
        .await;
    services.revive().await?;

    let activity = record.activity.to_string();
    let expected = EVENTS_PER_ORDER * record.payments();
    let delivered =
        deliveries.wait_for(|all| all.get(&activity).map_or(0, HashMap::len) >= expected);
    // After a timeout, the journal shows the events that are left in the outbox.
    drop(timeout(SALE_MAX, delivered).await);
    Ok(record)
}

async fn receive(
    State(deliveries): State<watch::Sender<Deliveries>>,
    headers: HeaderMap,
    Json(payload): Json<Payload>,
) {
    let activity = payload
        .data
        .id
        .split('.')
        .next()
        .unwrap_or_default()
        .to_string();
    let delivery = Change {
        sent: then(payload.timestamp.as_millisecond()),
        kind: Change::DELIVERY.into(),
        order: payload.data.id,
        is_done: true,
    };
    deliveries.send_modify(|all| {
        all.entry(activity)
            .or_default()
            .entry(headers.get("webhook-id").cloned())
            .or_insert(Event(now(), "receiver".into(), EventKind::Change(delivery)));
    });
}
