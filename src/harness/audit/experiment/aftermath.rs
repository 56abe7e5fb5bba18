//! Reads the books after a race, and has late buyers take what remains.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Run;
use crate::harness::audit::buyer::Buyer;
use crate::harness::audit::history::{Answer, Attempt, Books, EventKind, Lane};
use crate::harness::audit::invariant::{self, Symptom};
use crate::harness::audit::trial::Experiment;

/// The pause before late buyers try again for a unit that nobody could buy.
const RETRY_DELAY: Duration = Duration::from_millis(300);

pub(super) async fn observe(run: &Run<'_>) -> Result<(), String> {
    let testbed = run.testbed;
    let race_ended = Instant::now();
    let mut is_quiet = testbed.wait_for_quiet().await;
    let exited = exited_lanes(run);
    run.observation.borrow_mut().events = testbed.traffic.take_events();
    testbed.restart(&exited).await?;

    let books = testbed.books().await?;
    run.observation.borrow_mut().books = Some(books);
    let is_reached = run.observation.borrow().is_reached;
    if is_reached && run.trial.experiment != Experiment::CriticalSection {
        sell_the_rest(run, books, race_ended + recovery_time(run)).await?;
        is_quiet = testbed.wait_for_quiet().await;
    }

    // A queue, or a job that repairs the books, may still be at work.
    let is_settled = |books: &Books| {
        let symptom = invariant::of_stock(&run.observation.borrow(), books);
        let is_final = |symptom| {
            symptom == Symptom::Stranded
                || (symptom == Symptom::Oversold && !run.behavior.is_queued)
        };
        symptom.is_none_or(is_final)
    };
    let final_books = testbed.wait_for_books(is_settled).await?;
    run.observation.borrow_mut().final_books = Some(final_books);
    if !is_quiet {
        return Err("the shop did not become quiet".to_string());
    }
    Ok(())
}

/// Returns the lanes whose process has ended, and notes those that the trial has not killed.
fn exited_lanes(run: &Run) -> Vec<Lane> {
    let has_exited = |lane: &Lane| {
        run.testbed
            .deployment
            .as_ref()
            .is_some_and(|it| it.has_exited(*lane))
    };
    let exited: Vec<_> = Lane::BOTH.into_iter().filter(has_exited).collect();
    for &lane in &exited {
        if lane == Lane::B || run.trial.experiment != Experiment::Kill {
            run.note(lane, EventKind::Exited);
        }
    }
    exited
}

/// Without a promise, a stranded unit is only a warning, which is not worth a long wait.
fn recovery_time(run: &Run) -> Duration {
    let Some(recover_s) = run.testbed.file.promises.recover_s else {
        return RETRY_DELAY;
    };
    let lease_ms = run.behavior.leases.values().max().copied().unwrap_or(0);
    Duration::from_secs(recover_s.into()).max(Duration::from_millis(lease_ms))
}

/// Sends late buyers until the stock is sold out, or until they have been refused after `deadline`.
async fn sell_the_rest(run: &Run<'_>, mut books: Books, deadline: Instant) -> Result<(), String> {
    let stock = run.trial.experiment.stock();
    while books.sold <= stock {
        let is_last = Instant::now() >= deadline;
        let has_won = send_late_buyers(run, stock - books.sold + 1).await?;
        if has_won {
            run.testbed.wait_for_quiet().await;
        }
        books = run.testbed.books().await?;
        if is_last || books.sold >= stock {
            break;
        }
        sleep(RETRY_DELAY).await;
    }
    Ok(())
}

/// Sends one buyer after another until `wins_max` have won, or each process has turned one away.
/// Returns whether any has won.
async fn send_late_buyers(run: &Run<'_>, wins_max: i64) -> Result<bool, String> {
    let processes = run.testbed.client.urls.len();
    let mut wins = 0;
    let mut losses_in_a_row = 0;
    for process in (0..processes).cycle() {
        if wins == wins_max || losses_in_a_row == processes {
            break;
        }
        let attempt = Buyer::new(run.testbed, process).await?.finish().await?;
        run.observation.borrow_mut().attempts.push(Attempt {
            is_late: true,
            ..attempt
        });
        match attempt.answer {
            Answer::Succeeded => {
                wins += 1;
                losses_in_a_row = 0;
            }
            Answer::Refused | Answer::Failed => losses_in_a_row += 1,
            Answer::TimedOut => return Err("a late buyer's request timed out".to_string()),
        }
    }
    Ok(wins > 0)
}
