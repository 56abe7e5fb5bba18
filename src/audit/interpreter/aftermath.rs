//! Reads the books after a race, and has late buyers take what remains.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{RETRY_DELAY, Run};
use crate::buyer::Buyer;
use crate::history::{Answer, Attempt, Books};
use crate::invariant::{self, Symptom};
use crate::trial::{Experiment, Flow};

/// At the time limit, books that have been wrong for this long are a reason for doubt.
const SUSPICIOUS_AFTER: Duration = Duration::from_secs(2);
const LAST_READ_MAX: Duration = Duration::from_secs(2);

impl Run<'_> {
    /// Sends late buyers until the stock is sold out, or the time for recovery has passed.
    pub(super) async fn sell_the_rest(&self) -> Result<(), String> {
        let testbed = self.testbed;
        let since = self.recover().await?;
        let is_complete =
            |books: &Books| !invariant::is_incomplete(&self.observation.borrow(), books);
        let mut books = testbed
            .wait_for_books_until(since + testbed.patience(), is_complete)
            .await?;
        self.observation.borrow_mut().books = Some(books);
        if self.is_stuck() {
            return Ok(());
        }

        // Without a promise, a stranded unit is only a warning, which is not worth a long wait.
        let deadline = match testbed.file.promises.recover_s {
            Some(seconds) => self
                .end_of_leases()
                .await?
                .max(since + Duration::from_secs(seconds.into())),
            None => since + RETRY_DELAY,
        };
        let stock = self.observation.borrow().stock;
        while books.sold <= stock {
            let is_last = Instant::now() >= deadline;
            if send_late_buyers(self, stock - books.sold + 1).await? {
                testbed.wait_for_quiet().await;
            }
            self.restart_exited().await?;
            books = testbed.books().await?;
            if is_last || books.taken() >= stock {
                break;
            }
            sleep(RETRY_DELAY).await;
        }
        Ok(())
    }

    pub(super) async fn close_books(&self) -> Result<(), String> {
        let testbed = self.testbed;
        let since = self.recover().await?;
        let is_quiet = self.is_stuck() || testbed.wait_for_quiet().await;
        if self.observation.borrow().books.is_none() {
            let books = testbed.books().await?;
            self.observation.borrow_mut().books = Some(books);
        }
        let books = testbed
            .wait_for_books(|books| self.are_final(books, since))
            .await?;
        let mut broken = testbed.broken_invariants().await?;
        let deadline = Instant::now() + testbed.patience();
        let is_balanced = invariant::of_stock(&self.observation.borrow(), &books).is_none();
        while !broken.is_empty() && is_balanced && Instant::now() < deadline {
            sleep(RETRY_DELAY).await;
            broken = testbed.broken_invariants().await?;
        }
        if is_balanced && !self.is_stuck() {
            let unanswered = self.unanswered_purchase(since + testbed.patience()).await?;
            self.observation.borrow_mut().unanswered = unanswered;
        }
        self.observation.borrow_mut().broken = broken;
        self.observation.borrow_mut().final_books = Some(books);
        if is_quiet {
            Ok(())
        } else {
            Err("the shop did not become quiet".to_string())
        }
    }

    /// Returns the last response to a purchase that has neither succeeded nor been refused. A hold or a fault
    /// may have used up the time of a poll, so that continues until `deadline`.
    async fn unanswered_purchase(&self, deadline: Instant) -> Result<Option<String>, String> {
        let has_ample_stock =
            self.observation.borrow().trial.experiment == Experiment::CriticalSection;
        let is_open = |it: &Buyer| {
            it.flow() == Flow::Purchase && it.last_answer() == Answer::Failed && !it.is_shut_out()
        };
        let buyers = self.actors.borrow().clone();
        for mut buyer in buyers.into_values().filter(is_open) {
            if buyer.is_polling() {
                buyer.poll_until(deadline).await?;
            } else if !has_ample_stock || buyer.status() >= Some(500) {
                continue;
            }
            if is_open(&buyer) {
                return Ok(Some(buyer.last_response()));
            }
        }
        Ok(None)
    }

    pub(super) fn is_stuck(&self) -> bool {
        self.observation.borrow().repetition.is_some()
    }

    /// Returns false if a queue, or a job that repairs the books, may still correct them.
    fn are_final(&self, books: &Books, recovering_since: Instant) -> bool {
        let observation = self.observation.borrow();
        match invariant::of_stock(&observation, books) {
            _ if self.is_stuck() => true,
            None | Some(Symptom::Stranded) => {
                let is_complete = invariant::of_payments(&observation, books).is_none()
                    && !invariant::lacks_unsold_unit(&observation, books);
                is_complete || recovering_since.elapsed() > self.testbed.patience() + RETRY_DELAY
            }
            Some(Symptom::Oversold) => !self.behavior.is_queued,
            Some(Symptom::MissingOrder) => {
                // The recovery time of an actor's order starts at the fault. A late buyer's starts later.
                let late_wins = observation
                    .attempts
                    .iter()
                    .filter(|it| it.is_late && it.answer == Answer::Succeeded);
                let sold_late = books.sold - observation.books.unwrap_or_default().sold;
                sold_late >= late_wins.count() as i64
                    && recovering_since.elapsed() > self.testbed.patience() + RETRY_DELAY
            }
            Some(_) => false,
        }
    }

    /// Returns a doubt if the time limit has ended the wait for wrong books to become right.
    pub(super) async fn doubt_at_time_limit(&self) -> Option<String> {
        if self.observation.borrow().trial.walk.is_some() {
            return Some(format!(
                "the time limit ended a walk whose books showed {}",
                self.symptom_of_walk()?.name()
            ));
        }
        let since = self.recovering_since.get()?;
        let books = timeout(LAST_READ_MAX, self.testbed.books())
            .await
            .ok()?
            .ok()?;
        let observation = self.observation.borrow();
        let symptom = invariant::of_stock(&observation, &books)
            .or(invariant::of_payments(&observation, &books))?;
        let doubt = format!(
            "the time limit ended a trial whose books showed {}",
            symptom.name()
        );
        (symptom == Symptom::Oversold || since.elapsed() > SUSPICIOUS_AFTER).then_some(doubt)
    }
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
