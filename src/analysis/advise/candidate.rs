//! Evaluates one configuration against the requirements.

mod fit;
mod rate;
mod round_trips;
mod speed;

use flashlock_document::text::{Text, text};
use flashlock_document::{Outcome, format_number};
use flashlock_lab::server::Durability;
use flashlock_service::domain::activity::Booking;
use flashlock_service::domain::strategy::Ordering;
use flashlock_trial::check::Verdict;
use flashlock_trial::definition::{Complexity, Front, Transactions};
use flashlock_trial::fault::catalogue::outage::{NODE_FREEZE, NODE_LOSS};
use flashlock_trial::metric;
use flashlock_trial::metrics::outage::LONGEST_GAP;
use flashlock_trial::ordinary::FLAG_LIFETIME;
use flashlock_trial::queueing::PROMPT_S;

pub(crate) use self::fit::{Assessment, Fit};
pub(crate) use self::rate::{Basis, Speed};
use crate::by_id;
use crate::requirements::{Loss, Requirements};
use crate::run::{Condition, Expectation, Row, Run};

/// The faults that measure how long sales stop when a server fails.
const NODE_FAULTS: [&str; 2] = [NODE_LOSS.name, NODE_FREEZE.name];
/// The faults that keep one server down while sales continue without it.
const FAILOVER_FAULTS: [&str; 3] = ["redis_down", "redlock_minority", "zk_leader_kill"];

/// A configuration, together with the evidence and the requirements that it is evaluated on.
#[derive(Clone, Copy)]
pub(crate) struct Candidate<'a> {
    pub run: &'a Run,
    /// The configuration's row among the results, which has its safety checks.
    pub row: &'a Row,
    pub requirements: &'a Requirements,
    /// The condition whose measurements count.
    pub condition: Condition,
}

impl<'a> Candidate<'a> {
    /// Returns the configuration's row under the condition, if it ran there.
    pub(crate) fn measured(&self) -> &'a Row {
        self.run.at(self.row, self.condition).unwrap_or(self.row)
    }

    /// Returns the reasons to rule the configuration out. It qualifies if there are none.
    pub(crate) fn objections(&self) -> Vec<Text> {
        let mut objections = self.objections_besides_speed();
        objections.extend(self.speed_objection());
        objections
    }

    pub(crate) fn objections_besides_speed(&self) -> Vec<Text> {
        let objections = [
            self.validity_objection(),
            self.safety_objection(),
            self.batching_objection(),
            self.durability_objection(),
            self.fairness_objection(),
            self.failover_objection(),
        ];
        objections.into_iter().flatten().collect()
    }

    /// Returns the evidence for the configuration, its costs and any caveats.
    pub(crate) fn reasons(&self) -> Vec<Text> {
        let mut reasons = self.speed_reasons();
        if self.measured().is_client_bound() {
            reasons.push(text!("reason-client-bound"));
        }
        if self.run.is_processor_bound(self.measured()) {
            reasons.push(text!("reason-processor-bound"));
        }

        let survived: Vec<_> = self
            .run
            .survived_faults(self.row)
            .filter_map(Row::fault_label)
            .collect();
        if self.row.trial.transactions() == Transactions::Ordinary {
            reasons.push(text!("reason-audit"));
        } else if self.run.relies_on_fault_matrix(self.row) {
            reasons.push(text!("reason-fault-matrix"));
        } else if survived.is_empty() {
            reasons.push(text!("reason-no-fault"));
        } else {
            reasons.push(text!("reason-survived", faults = Text::List(survived)));
        }
        if self.row.trial.front() == Some(Front::Flag) {
            reasons.push(flag_caveat());
        }
        if let Some(cpu_us) = self.row.figure(metric::CPU_US) {
            reasons.push(text!("reason-cpu", cpu = format!("{cpu_us:.0}")));
        }
        if self.run.purchase_durability(self.row).is_none() {
            reasons.push(text!("reason-unknown-durability"));
        }

        if self.requirements.fairness
            && let Some(count) = self.row.figure(metric::OVERTAKEN_BUYERS)
        {
            reasons.push(text!("reason-overtaken", count = format_number(count)));
        }

        let servers = self.extra_servers();
        if servers.is_empty() {
            reasons.push(text!("reason-no-extra-server"));
        } else {
            reasons.push(text!("reason-extra-servers", servers = Text::list(servers)));
        }

        let options = self.run.designs().filter(|design| {
            let is_option =
                design.row.trial.variant().is_some() && self.row.trial.subject.is_strategy();
            is_option && design.row.strategy() == self.row.strategy()
        });
        reasons.extend(options.filter_map(|design| design.advice()));
        reasons
    }

    /// Returns a key that orders candidates by their extra servers, and then from the simplest.
    pub(crate) fn complexity(&self) -> (usize, Complexity) {
        (self.extra_servers().len(), self.row.trial.complexity())
    }

    fn validity_objection(&self) -> Option<Text> {
        if self.run.is_partial() {
            return Some(text!("objection-partial"));
        }
        (self.run.outcome == Outcome::NotValid).then(|| text!("objection-not-valid"))
    }

    fn safety_objection(&self) -> Option<Text> {
        let verdict = self
            .run
            .verdict(self.row)
            .max(self.run.verdict(self.measured()));
        if verdict == Verdict::Violated {
            return self
                .run
                .faults_of(self.row)
                .chain([self.row, self.measured()])
                .find_map(first_violation);
        }
        if self.row.trial.trusts_redis() {
            return Some(text!("objection-trusts-redis"));
        }
        if let Some(scenario) = self.row.known_oversell() {
            return Some(text!("objection-known-oversell", scenario = scenario));
        }
        if self.row.can_oversell() {
            return Some(text!("objection-unfenced"));
        }

        // Load alone never makes a holder outlive its lease, so it does not test a lock's guard.
        let is_tested = self.run.is_in_progress() || self.run.is_tested_by_fault(self.row);
        if self.row.strategy().has_lock() && !is_tested {
            return Some(text!("objection-untested"));
        }
        let mut trials = self
            .run
            .rows_without_faults()
            .filter(|row| row.has_configuration_of(self.row));
        (verdict == Verdict::Unknown || trials.any(|row| row.worst() == Verdict::Unknown))
            .then(|| text!("objection-unproven"))
    }

    fn batching_objection(&self) -> Option<Text> {
        let is_forbidden = self.requirements.batching == Some(false) && self.row.is_batched();
        is_forbidden.then(|| text!("objection-batched"))
    }

    fn durability_objection(&self) -> Option<Text> {
        let possible_loss = match self.run.purchase_durability(self.row) {
            Some(Durability::Memory) => Loss::All,
            Some(Durability::Second) => Loss::Second,
            Some(Durability::Fsync) => Loss::Nothing,
            // Redis is not durable unless it is configured to be.
            None if self.row.trial.booking() == Booking::Async => Loss::All,
            // Every configuration shares the database, so this is a caveat and not an objection.
            None => return None,
        };
        let class = by_id::durability(self.run.class(self.row));
        (possible_loss > self.requirements.tolerated_loss)
            .then(|| text!("objection-durability", class = class))
    }

    fn fairness_objection(&self) -> Option<Text> {
        if !self.requirements.fairness {
            return None;
        }
        // The count of overtaken buyers varies too much between sales to decide this.
        let is_queued = match self.row.trial.design() {
            Some(design) => design.is_fifo(),
            None => self.row.strategy().spec().ordering == Ordering::Fifo,
        };
        (!is_queued).then(|| text!("objection-unfair"))
    }

    fn failover_objection(&self) -> Option<Text> {
        if !self.requirements.failover || self.row.trial.server().is_none() {
            return None;
        }

        // The outages ran with sync booking, and a queue in Redis stops with its server.
        let outages: Vec<_> = self
            .run
            .confirmed_faults(self.row)
            .filter(|it| it.trial.booking() == self.row.trial.booking())
            .filter(|it| {
                it.scenario_id()
                    .is_some_and(|id| NODE_FAULTS.contains(&id.fault))
            })
            .collect();
        if let Some(gap_ms) = outages
            .iter()
            .filter_map(|it| it.figure(LONGEST_GAP))
            .reduce(f64::max)
        {
            let limit_s = self.requirements.target_s().max(PROMPT_S);
            return (gap_ms / 1e3 > limit_s).then(|| {
                text!(
                    "objection-outage",
                    seconds = format!("{:.1}", gap_ms / 1e3),
                    limit = limit_s
                )
            });
        }

        let is_shown = self
            .run
            .survived_faults(self.row)
            .filter(|fault| fault.expectation() == Expectation::Met)
            .filter_map(Row::scenario_id)
            .any(|id| FAILOVER_FAULTS.contains(&id.fault));
        (!is_shown).then(|| text!("objection-no-failover"))
    }

    /// Returns the servers that the strategy needs and the user does not operate yet.
    pub(crate) fn extra_servers(&self) -> Vec<&'static str> {
        let operated = &self.requirements.servers;
        let mut servers = self.row.servers();
        servers.retain(|server| {
            !operated
                .iter()
                .any(|name| name.eq_ignore_ascii_case(server))
        });
        servers
    }
}

/// States what a sold-out flag can get wrong.
pub(crate) fn flag_caveat() -> Text {
    text!("reason-flag", seconds = FLAG_LIFETIME.as_secs_f64())
}

fn first_violation(row: &Row) -> Option<Text> {
    let (id, _) = row
        .checks
        .iter()
        .find(|(_, finding)| finding.verdict == Verdict::Violated)?;
    Some(text!(
        "objection-violated",
        finding = row.descriptions[id].clone(),
        row = row.label()
    ))
}
