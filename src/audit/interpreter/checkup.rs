//! Ends a trial with a working shop, so that the next one is not blamed for its fault.

use std::time::Duration;

use tokio::time::timeout_at;

use super::Run;
use crate::health;
use crate::history::{Answer, Role};
use crate::invariant::{self, Symptom};
use crate::trial::Flow;

impl Run<'_> {
    /// Notes a crash, or a fault from which the shop does not recover, and restarts the shop.
    pub(super) async fn check_shop(&self) -> Result<(), String> {
        self.restart_exited().await?;
        let problem = self.lasting_problem().await;
        if self.restart_exited().await? {
            return Ok(());
        }
        if let Some(problem) = problem {
            self.observation.borrow_mut().unrecovered = Some(self.testbed.secrets.mask(&problem));
            health::repair(self.testbed, self.behavior).await?;
        }
        Ok(())
    }

    /// Returns whether the orders that this trial misses can be earlier ones, which a job has ended. If
    /// the books do not show that, the shop is watched without buyers for the trial's `duration`.
    pub(super) async fn lacks_earlier_orders(&self, duration: Duration) -> bool {
        let observation = self.observation.borrow().clone();
        let mut readings = observation.books.iter().chain(&observation.final_books);
        if readings.any(|books| books.sold < 0) {
            return true;
        }

        let may_be_explained = !self.has_started.get()
            || invariant::of_books(self.header, &observation) == Some(Symptom::MissingOrder);
        let has_jobs = self
            .testbed
            .traffic
            .background()
            .iter()
            .any(|it| it.touches_books || it.role == Role::Redis);
        let watch = self.testbed.do_earlier_orders_end(duration);
        may_be_explained && has_jobs && timeout_at(self.pace.deadline, watch).await == Ok(true)
    }

    async fn lasting_problem(&self) -> Option<String> {
        let testbed = self.testbed;
        let trial = self.observation.borrow().trial.clone();
        // A doubt and a stuck consumer are already reported, and both lead to a restart if necessary.
        if !trial.experiment.is_failure()
            || !self.observation.borrow().is_decided()
            || self.is_stuck()
        {
            return None;
        }
        if self.behavior.fails_consumer(&trial)
            && !testbed
                .have_consumers_returned(testbed.time_to_reconnect())
                .await
        {
            return Some("a consumer no longer reads its queue".to_string());
        }
        if self.pace.watch.is_zero() && self.has_served_late_buyers() {
            return None;
        }
        health::wait(testbed, self.behavior, trial.flow, self.pace.watch)
            .await
            .err()
    }

    /// Returns whether the late buyers have already shown that each process works. Other flows share their database
    /// connections with the purchase, but may have a publisher or a consumer of their own.
    fn has_served_late_buyers(&self) -> bool {
        let observation = self.observation.borrow();
        let late = observation.attempts.iter().filter(|it| it.is_late);
        let wins = late.clone().take_while(|it| it.answer == Answer::Succeeded);
        let site = self.behavior.site_of(&observation.trial);
        wins.count() >= self.testbed.client.urls.len()
            && late.clone().all(|it| it.answer != Answer::Failed)
            && (observation.trial.flow == Flow::Purchase
                || site.is_some_and(|it| it.role.is_sql() && !it.is_consumer))
            && invariant::violations(self.header, &observation).is_empty()
    }
}
