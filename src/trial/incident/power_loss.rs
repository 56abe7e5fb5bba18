//! Simulates a power loss of Redis with `appendfsync everysec`.
//!
//! Killing the process loses nothing, because the kernel still writes its cache to the disk. The
//! append-only file is therefore cut back to its length of a second before.

use std::time::Duration;

use flashlock_lab::{LabError, Node};
use tokio::time::{Instant, sleep};

use crate::journal::{Answer, Event, EventKind, Journal};
use crate::lifecycle::{Effect, HARNESS, Observation};
use crate::services::SALE_MAX;

const FSYNC_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Sets `$log` to the file that Redis appends to. It has been in a directory since version 7.
const FIND_LOG: &str =
    "log=$(ls -v appendonly.aof appendonlydir/*.incr.aof 2>/dev/null | tail -n 1)";

/// Cuts the power a second after the first order. The fault is confirmed if the file got shorter, and
/// orders were booked in the second that it lost.
pub(super) async fn inject(redis: &Node, journal: &Journal) -> Result<Observation, LabError> {
    let started = Instant::now();
    while orders(journal) == 0 && started.elapsed() < SALE_MAX {
        sleep(POLL_INTERVAL).await;
    }
    let print_length = format!("{FIND_LOG}; stat --printf %s $log");
    let synced = redis.sh(&print_length).await?;
    let orders_before = orders(journal);
    sleep(FSYNC_INTERVAL).await;

    redis.process.kill();
    journal.add(HARNESS, EventKind::Struck);
    let sold = orders(journal) - orders_before;
    let truncate = format!("{print_length} && truncate -s $SYNCED $log");
    let written = redis
        .sh_at_rest(&truncate, &[("SYNCED", synced.clone())])
        .await?;
    redis.restart().await?;
    journal.add(HARNESS, EventKind::Healed);

    let length = |bytes| format!("append-only file of {bytes} bytes");
    let mut observation = Observation::new(&length(written), &length(synced));
    observation.effect = (sold > 0).then(|| Effect {
        sold,
        ..Effect::default()
    });
    Ok(observation)
}

fn orders(journal: &Journal) -> i64 {
    let is_order = |Event(_, _, kind): &Event| matches!(kind, EventKind::Call(call) if call.answer == Answer::Booked);
    journal.events().into_iter().filter(is_order).count() as i64
}
