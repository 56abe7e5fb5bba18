//! Tests whether a shop works again after a fault, and restarts one that does not.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::buyer::Buyer;
use super::history::{Answer, Behavior};
use super::testbed::Testbed;
use super::trial::Flow;

const STOCK: i64 = 10;
const PROBE_INTERVAL: Duration = Duration::from_millis(300);

/// Waits until `flow` has worked in each process for the time `watch`. Fails with the last problem if a process
/// exits, or the time to reconnect passes.
pub(super) async fn wait(
    testbed: &Testbed,
    behavior: &Behavior,
    flow: Flow,
    watch: Duration,
) -> Result<(), String> {
    let mut working_since = Instant::now();
    let deadline = working_since + testbed.time_to_reconnect();
    loop {
        match probe(testbed, behavior, flow).await {
            Ok(()) if working_since.elapsed() >= watch => return Ok(()),
            Ok(()) => {}
            Err(problem) if Instant::now() >= deadline || testbed.has_crashed() => {
                return Err(problem);
            }
            Err(_) => working_since = Instant::now(),
        }
        sleep(PROBE_INTERVAL).await;
    }
}

/// Restarts the processes that have met a fault, and then all of them if the shop still fails.
pub(super) async fn repair(testbed: &Testbed, behavior: &Behavior) -> Result<(), String> {
    if let Some(deployment) = &testbed.deployment {
        deployment
            .restart(&Vec::from_iter(deployment.faulted.take()))
            .await?;
    }
    if wait(testbed, behavior, Flow::Purchase, Duration::ZERO)
        .await
        .is_err()
    {
        testbed.restart().await?;
    }
    Ok(())
}

async fn probe(testbed: &Testbed, behavior: &Behavior, flow: Flow) -> Result<(), String> {
    testbed.reset(STOCK).await?;
    for process in 0..testbed.client.urls.len() {
        let sold = testbed.books().await?.sold;
        let mut buyer = Buyer::new(testbed, process).await?;
        succeed(&mut buyer).await?;
        if testbed.wait_for_books(|it| it.sold > sold).await?.sold <= sold {
            return Err("a new order did not reach the books".to_string());
        }
        testbed.wait_for_quiet().await;
        if flow == Flow::Purchase {
            continue;
        }

        let started = Instant::now();
        buyer.begin(flow);
        succeed(&mut buyer).await?;
        if flow == Flow::Cancel
            && behavior.restocks
            && !testbed.wait_for_restock(STOCK - sold, started).await?
        {
            return Err("a new cancellation did not return its unit".to_string());
        }
        testbed.wait_for_quiet().await;
    }
    Ok(())
}

async fn succeed(buyer: &mut Buyer<'_>) -> Result<(), String> {
    match buyer.finish().await?.answer {
        Answer::Succeeded => Ok(()),
        _ => Err(buyer.last_response()),
    }
}
