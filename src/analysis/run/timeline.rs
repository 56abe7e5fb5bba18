//! Reconstructs what each service process did during a fault scenario.

use std::ops::Range;

use flashlock_document::timeline::{Action, Process, Step, Timeline};
use flashlock_lab::proxy::ABORTED;
use flashlock_service::domain::activity::Guard;
use flashlock_trial::history::History;
use flashlock_trial::impact::{fence_rejections_by_process, struck};
use flashlock_trial::journal::{self, Answer, Event, EventKind, StockWrite};

use super::fault::ScenarioId;

/// The user whose purchase the fault interrupts.
const VICTIM_USER: &str = "victim";
/// The injection points between a lock holder's read of the stock and its write.
const POINTS_AFTER_READ: [&str; 3] = ["read", "write", "close"];
/// PostgreSQL's command tag for an update whose condition matched no row.
const NO_ROW_UPDATED: &str = "UPDATE 0";

/// Collects the steps of one history.
struct Builder<'a> {
    history: &'a History<'a>,
    scenario: ScenarioId<'a>,
    fault_ns: Range<u64>,
    window_ns: Range<u64>,
    steps: Vec<Step>,
}

/// Returns `None` unless `history` contains both the injection and the end of a fault.
pub(super) fn reconstruct(history: &History) -> Option<Timeline> {
    let (start_ns, end_ns) = struck(history)?;
    // One order is confirmed before the fault, and the first phase begins after it.
    let first_order_ns = history
        .calls()
        .map(|(_, at, _)| at)
        .find(|at| *at < start_ns);
    let load_ns = history
        .events
        .iter()
        .find_map(|Event(at, _, kind)| matches!(kind, EventKind::Phase(_)).then_some(*at));

    let mut builder = Builder {
        history,
        scenario: ScenarioId::parse(&history.cell()?.name)?,
        fault_ns: start_ns..end_ns,
        window_ns: first_order_ns.unwrap_or(0)..load_ns.unwrap_or(end_ns),
        steps: Vec::new(),
    };
    builder.add_leases();
    builder.add_writes();
    builder.add_fault();

    let mut steps = builder.steps;
    steps.sort_by(|a, b| a.at_ms.total_cmp(&b.at_ms));
    Some(Timeline { steps })
}

impl Builder<'_> {
    fn add(&mut self, at_ns: u64, process: Process, action: Action) {
        if self.window_ns.contains(&at_ns) {
            let at_ms = (at_ns as f64 - self.fault_ns.start as f64) / 1e6;
            self.steps.push(Step {
                at_ms,
                process,
                action,
            });
        }
    }

    fn add_leases(&mut self) {
        let is_fenced = self.history.trial.guard() == Guard::Fence;
        let mut rival = None;
        for Event(at, by, kind) in self.history.events {
            let EventKind::Lock(lock) = kind else {
                continue;
            };
            // The rival takes the lock first, for the order that precedes the fault.
            let process = if *rival.get_or_insert(by) == by {
                Process::Rival
            } else {
                Process::Victim
            };

            if let journal::Step::Granted { token, valid_until } = lock.step
                && self.window_ns.contains(at)
            {
                let token = token.filter(|_| is_fenced);
                self.add(*at, process, Action::Acquire { token });
                if let Some(expiry_ns) = self.expiry_ns(&lock.owner, valid_until) {
                    self.add(expiry_ns, process, Action::LeaseExpiry);
                }
            }
            // Without this step, the victim would appear to hold its lock until the end of the fault.
            if matches!(lock.step, journal::Step::Released)
                && process == Process::Victim
                && self.fault_ns.contains(at)
            {
                self.add(*at, process, Action::Release);
            }
        }
    }

    /// Returns when the lease of `owner` expired, or `None` if its hold ended before that.
    fn expiry_ns(&self, owner: &str, mut deadline_ns: u64) -> Option<u64> {
        for Event(at, _, kind) in self.history.events {
            let lock = kind.try_as_lock_ref().filter(|lock| lock.owner == owner);
            match lock.map(|lock| &lock.step) {
                Some(journal::Step::Renewed { valid_until }) => deadline_ns = *valid_until,
                Some(journal::Step::Released | journal::Step::Lost) if *at <= deadline_ns => {
                    return None;
                }
                _ => {}
            }
        }
        Some(deadline_ns)
    }

    /// Estimates by how much the times of the writes are too late.
    ///
    /// They are converted from the database's clock, which adds the latency of one query to all of
    /// them. No write can have happened after its deduction was confirmed.
    fn write_skew_ns(&self) -> u64 {
        let skews = self
            .history
            .writes()
            .filter(|(_, write)| write.moved < 0)
            .filter_map(|(index, write)| {
                let (_, _, purchase) = self
                    .history
                    .calls()
                    .filter(|(_, _, call)| {
                        call.answer == Answer::Booked && call.user == write.buyers
                    })
                    .last()?;
                let order = purchase.order.as_deref();
                let confirmed = self
                    .history
                    .deductions()
                    .filter(|deduction| deduction.order == order)
                    .last()?;
                self.history.events[index].0.checked_sub(confirmed.at)
            });
        skews.max().unwrap_or(0)
    }

    fn add_writes(&mut self) {
        let skew_ns = self.write_skew_ns();
        // The first write belongs to the order that precedes the fault.
        for (index, write) in self.history.writes().skip(1) {
            let at_ns = self.history.events[index].0.saturating_sub(skew_ns);
            let StockWrite {
                was: before,
                became: after,
                moved,
                ..
            } = *write;
            let action = if after == before + moved {
                Action::Write { before, after }
            } else {
                Action::StaleWrite { before, after }
            };
            self.add(at_ns, self.writer(write, at_ns), action);
        }
    }

    /// The interrupted purchase goes to the victim first, and each retry to the other process.
    fn writer(&self, write: &StockWrite, at_ns: u64) -> Process {
        let is_cancellation = write.moved > 0;
        let calls = self.history.calls();
        let attempts = calls.filter(|(_, _, call)| call.user == VICTIM_USER && call.sent < at_ns);
        let retries = attempts.count().saturating_sub(1);
        if is_cancellation || (write.buyers == VICTIM_USER && retries.is_multiple_of(2)) {
            Process::Victim
        } else {
            Process::Rival
        }
    }

    fn add_fault(&mut self) {
        let Range { start, end } = self.fault_ns;
        if self.history.trial.strategy().has_lock()
            && POINTS_AFTER_READ.contains(&self.scenario.point)
            && let Some((_, write)) = self.history.writes().next()
        {
            self.add(
                start,
                Process::Victim,
                Action::Read {
                    stock: write.became,
                },
            );
        }

        self.add(start, Process::Victim, Action::FaultStart);
        self.add(end, Process::Victim, Action::FaultEnd);

        if self.is_victims_write_rejected() {
            self.add(end, Process::Victim, Action::RejectedWrite);
        }
    }

    fn is_victims_write_rejected(&self) -> bool {
        match self.scenario.point {
            // The write follows the held statement, so only the victim's counter records its result.
            "read" => self.victims_fence_rejections() > 0,
            // No row is updated here because the order is a duplicate.
            "book" => false,
            // The scenario's note starts with the result of the held statement.
            _ => self
                .history
                .fault()
                .is_some_and(|note| note.starts_with(NO_ROW_UPDATED) || note.starts_with(ABORTED)),
        }
    }

    /// The journal has the counters of the victim and then of the rival, unless one of them has exited.
    fn victims_fence_rejections(&self) -> u64 {
        match fence_rejections_by_process(self.history)[..] {
            [victim, _rival] => victim,
            _ => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use flashlock_trial::definition::Trial;
    use serde_json::{Value, json};

    use super::*;

    fn call(at: u64, sent: u64, user: &str, answer: &str) -> Value {
        json!([at, "buyer", {"call": {"due": 0, "sent": sent, "user": user, "key": 0, "answer": answer, "order": null}}])
    }

    fn write(at: u64, was: i64, buyers: &str) -> Value {
        json!([at, "database", {"write": {"was": was, "became": was - 1, "moved": -1, "fence": [0, 0], "buyers": buyers}}])
    }

    #[test]
    fn a_release_during_the_fault_precedes_the_next_grant() {
        let lock = |at: u64, by: &str, step: Value| json!([at, by, {"lock": {"name": "n", "owner": by, "step": step}}]);
        let granted = || json!({"granted": {"token": null, "valid_until": 1000}});
        let cell = json!({"name": "db_restart.etcd.none.write", "breaks": [], "recovery_ms_max": 1, "why": ""});
        let events = json!([
            [0, "stage", {"cell": cell}],
            lock(1, "rival", json!("asked")),
            lock(5, "victim", granted()),
            [10, "stage", "struck"],
            lock(20, "victim", json!("released")),
            lock(30, "rival", granted()),
            lock(40, "rival", json!("released")),
            [70, "stage", "healed"],
            [80, "buyers", {"phase": "selling"}],
        ]);
        let events: Vec<Event> = serde_json::from_value(events).unwrap();

        let steps = reconstruct(&History::new(&Trial::default(), &events))
            .unwrap()
            .steps;
        let acquire = Action::Acquire { token: None };
        assert_eq!(
            Vec::from_iter(steps.iter().map(|step| step.action)),
            [
                acquire,
                Action::FaultStart,
                Action::Release,
                acquire,
                Action::FaultEnd
            ]
        );
    }

    #[test]
    fn a_write_belongs_to_the_process_that_received_the_last_attempt() {
        for (failures, writer) in [
            (0, Process::Victim),
            (1, Process::Rival),
            (2, Process::Victim),
        ] {
            let cell = json!({"name": "db_restart.db-version.none.write", "breaks": [], "recovery_ms_max": 1, "why": ""});
            let mut events = vec![
                json!([0, "stage", {"cell": cell}]),
                write(1, 20, "early"),
                call(2, 0, "early", "booked"),
                json!([10, "stage", "struck"]),
            ];
            events
                .extend((0..failures).map(|n| call(21 + 10 * n, 5 + 20 * n, VICTIM_USER, "open")));
            events.extend([
                write(60, 19, VICTIM_USER),
                call(61, 50, VICTIM_USER, "booked"),
                json!([70, "stage", "healed"]),
            ]);
            let events: Vec<Event> = serde_json::from_value(json!(events)).unwrap();

            let steps = reconstruct(&History::new(&Trial::default(), &events))
                .unwrap()
                .steps;
            let writes = steps
                .iter()
                .filter(|step| matches!(step.action, Action::Write { .. }));
            assert_eq!(
                Vec::from_iter(writes.map(|step| step.process)),
                [writer],
                "{failures}"
            );
        }
    }
}
