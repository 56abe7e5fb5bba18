//! Evaluates one configuration against the requirements.

use super::requirements::{Loss, Requirements};
use crate::domain::strategy::{Ordering, StrategyKind};
use crate::harness::bench::check::Verdict;
use crate::harness::bench::fault::{FaultPlan, Profile};
use crate::harness::run::{Row, Run, Value};
use crate::harness::server::Durability;
use crate::harness::text::{Text, by_id, text};

/// The longest acceptable wait for a unit. The service stops waiting for a lock after this time.
const WAIT_MAX_S: f64 = 5.0;
/// The assumed round-trip time between two availability zones of one region.
const CROSS_ZONE_RTT_MS: f64 = 1.0;
/// The faults that keep one lock server down while sales continue on the others.
const FAILOVER_FAULTS: [&str; 2] = ["redlock_minority", "zk_leader_kill"];

/// A configuration, together with the evidence and the requirements that it is evaluated on.
pub(super) struct Candidate<'a> {
    pub run: &'a Run,
    pub row: &'a Row,
    pub requirements: &'a Requirements,
}

impl Candidate<'_> {
    /// Returns the reasons to rule the configuration out. It qualifies if there are none.
    pub(super) fn objections(&self) -> Vec<Text> {
        let objections = [
            self.safety_objection(),
            self.throughput_objection(),
            self.durability_objection(),
            self.fairness_objection(),
            self.failover_objection(),
        ];
        objections.into_iter().flatten().collect()
    }

    /// Returns the evidence for the configuration, its costs and any caveats.
    pub(super) fn reasons(&self) -> Vec<Text> {
        let mut reasons = Vec::new();

        let survived: Vec<_> = self
            .run
            .survived_faults(self.row)
            .filter_map(Row::fault_label)
            .collect();
        if !survived.is_empty() {
            reasons.push(text!("reason-survived", faults = Text::List(survived)));
        }
        if let Some(rate) = self.rate() {
            reasons.push(text!("reason-throughput", rate = rate.to_string()));
        }
        if self.rate_source().is_client_bound() {
            reasons.push(text!("client-bound"));
        }
        if let Some(cpu_us) = self.row.figure("cpu_us") {
            reasons.push(text!("reason-cpu", cpu = format!("{cpu_us:.0}")));
        }
        if self.run.purchase_durability(self.row).is_none() {
            reasons.push(text!("reason-unknown-durability"));
        }

        let servers = self.extra_servers();
        if servers.is_empty() {
            reasons.push(text!("reason-no-extra-server"));
        } else {
            reasons.push(text!("reason-extra-servers", servers = Text::list(servers)));
        }

        if self.requirements.zones > 1 && !self.run.curves.iter().any(is_cross_zone) {
            reasons.push(text!("reason-zones-not-measured"));
        }
        reasons
    }

    /// Orders the better configuration first.
    ///
    /// Among configurations that are fast enough, operating fewer servers outweighs any speed-up.
    pub(super) fn compare(&self, other: &Self) -> std::cmp::Ordering {
        let rate = |candidate: &Self| candidate.rate().map_or(0.0, |rate| rate.value);
        let by_servers = self.extra_servers().len().cmp(&other.extra_servers().len());
        by_servers.then(rate(other).total_cmp(&rate(self)))
    }

    /// Returns whether both need equally many extra servers and neither is significantly faster.
    pub(super) fn is_tied_with(&self, other: &Self) -> bool {
        let differ = |a: Option<Value>, b| a.zip(b).is_some_and(|(a, b)| a.is_apart(b));

        // A capacity that was measured once has no interval, so throughput is compared as well.
        self.extra_servers().len() == other.extra_servers().len()
            && !differ(self.rate(), other.rate())
            && !differ(self.row.throughput(), other.row.throughput())
    }

    fn safety_objection(&self) -> Option<Text> {
        match self.run.verdict(self.row) {
            Verdict::Ok | Verdict::NotTried => None,
            Verdict::Unknown => Some(text!("objection-unproven")),
            Verdict::Violated => self
                .run
                .faults_of(self.row)
                .chain([self.row])
                .find_map(first_violation),
        }
    }

    fn throughput_objection(&self) -> Option<Text> {
        let Requirements {
            stock,
            peak_rate_per_s,
            ..
        } = *self.requirements;
        let Some(rate) = self.rate() else {
            if !self.row.always_sold_out() {
                return Some(text!("objection-not-sold-out"));
            }
            return (stock > 0.0).then(|| text!("objection-not-measured"));
        };

        // The buyer of the last unit waits from their arrival until all units are sold.
        let arrival_s = if peak_rate_per_s > 0.0 {
            stock / peak_rate_per_s
        } else {
            0.0
        };
        let wait_s = stock / rate.value - arrival_s;
        (wait_s > WAIT_MAX_S).then(|| {
            text!(
                "objection-too-slow",
                wait = format!("{wait_s:.0}"),
                rate = format!("{:.0}", rate.value)
            )
        })
    }

    fn durability_objection(&self) -> Option<Text> {
        let possible_loss = match self.run.purchase_durability(self.row)? {
            Durability::Memory => Loss::All,
            Durability::Second => Loss::Second,
            Durability::Fsync => Loss::Nothing,
        };
        let class = by_id::durability(self.run.class(self.row));
        (possible_loss > self.requirements.tolerated_loss)
            .then(|| text!("objection-durability", class = class))
    }

    fn fairness_objection(&self) -> Option<Text> {
        if !self.requirements.fairness || self.row.kind().spec().ordering == Ordering::Fifo {
            return None;
        }
        Some(match self.row.figure("fairness") {
            Some(index) => text!("objection-unfair-measured", index = format!("{index:.2}")),
            None => text!("objection-unfair"),
        })
    }

    fn failover_objection(&self) -> Option<Text> {
        (self.requirements.failover && !tolerates_server_loss(self.row.kind()))
            .then(|| text!("objection-no-failover"))
    }

    /// Returns orders per second: the capacity if it was measured, and otherwise the throughput.
    fn rate(&self) -> Option<Value> {
        let source = self.rate_source();
        source.capacity().or(source.throughput())
    }

    /// Returns the measurement that best matches the deployment: one with cross-zone latency if
    /// that is required, then the capacity ramp, then the sell-out trial.
    fn rate_source(&self) -> &Row {
        self.run
            .curves
            .iter()
            .find(|row| is_cross_zone(row) && row.has_configuration_of(self.row))
            .filter(|_| self.requirements.zones > 1)
            .or(self.run.stairs(self.row))
            .unwrap_or(self.row)
    }

    /// Returns the servers that the strategy needs and the user does not operate yet.
    fn extra_servers(&self) -> Vec<&'static str> {
        let operated = &self.requirements.servers;
        let mut servers = self.row.servers();
        servers.retain(|server| !operated.iter().any(|name| name == server));
        servers
    }
}

fn first_violation(row: &Row) -> Option<Text> {
    let (id, finding) = row
        .checks
        .iter()
        .find(|(_, finding)| finding.verdict == Verdict::Violated)?;
    Some(text!(
        "objection-violated",
        finding = by_id::finding(id, finding),
        row = row.label()
    ))
}

/// Returns whether `strategy` can sell with the database alone, or has a fault scenario in which
/// it sells while one of its lock servers is down. The scenario need not be part of the run.
fn tolerates_server_loss(strategy: StrategyKind) -> bool {
    if !strategy.has_lock() || strategy.spec().server.is_none() {
        return true;
    }

    let scenarios = FaultPlan {
        only: FAILOVER_FAULTS.map(String::from).to_vec(),
        strategies: vec![strategy],
        profile: Profile::Full,
        spare: false,
    };
    !scenarios.cells().is_empty()
}

fn is_cross_zone(row: &Row) -> bool {
    row.trial
        .varied
        .as_ref()
        .is_some_and(|(parameter, value)| parameter == "rtt_ms" && *value >= CROSS_ZONE_RTT_MS)
}
