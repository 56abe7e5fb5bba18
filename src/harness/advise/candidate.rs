//! Evaluates one configuration against the requirements.

use std::cmp::Reverse;

use super::requirements::{Loss, Requirements};
use crate::domain::activity::Booking;
use crate::domain::strategy::{Ordering, Server};
use crate::harness::bench::check::Verdict;
use crate::harness::run::{Expectation, Outcome, Row, Run, Value, format_number};
use crate::harness::server::Durability;
use crate::harness::text::{Text, by_id, text};

/// The longest acceptable wait for a unit. The service stops waiting for a lock after this time.
const WAIT_MAX_S: f64 = 5.0;
/// The assumed round-trip time between two availability zones of one region.
const CROSS_ZONE_RTT_MS: f64 = 1.0;
/// The largest share of the concurrent clients that a fair configuration lets later buyers
/// overtake. It is not zero, because each service process has a queue of its own.
const OVERTAKEN_SHARE_MAX: f64 = 0.1;
/// The faults that keep one server down while sales continue without it.
const FAILOVER_FAULTS: [&str; 3] = ["redis_down", "redlock_minority", "zk_leader_kill"];

/// A configuration, together with the evidence and the requirements that it is evaluated on.
pub(super) struct Candidate<'a, 'r> {
    pub run: &'a Run,
    pub row: &'a Row,
    pub requirements: &'r Requirements,
}

/// The fixed order that breaks ties. Fields are compared from top to bottom, and less is simpler.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Complexity {
    extra_servers: usize,
    /// The number of nodes in a typical production deployment, apart from the database.
    nodes: usize,
    /// The position in the list of strategies, which starts with the simplest.
    strategy: usize,
    is_async: bool,
    /// Batching is the service's default, so it needs no configuration.
    batch_max: Reverse<u16>,
}

impl Candidate<'_, '_> {
    /// Returns the reasons to rule the configuration out. It qualifies if there are none.
    pub(super) fn objections(&self) -> Vec<Text> {
        let objections = [
            self.validity_objection(),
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
        if survived.is_empty() {
            reasons.push(text!("reason-no-fault"));
        } else {
            reasons.push(text!("reason-survived", faults = Text::List(survived)));
        }
        if let Some(rate) = self.rate() {
            reasons.push(text!("reason-throughput", rate = rate.to_string()));
        }
        if self.rate_source().is_client_bound() {
            reasons.push(text!("reason-client-bound"));
        }
        if let Some(cpu_us) = self.row.figure("cpu_us") {
            reasons.push(text!("reason-cpu", cpu = format!("{cpu_us:.0}")));
        }
        if self.run.purchase_durability(self.row).is_none() {
            reasons.push(text!("reason-unknown-durability"));
        }

        if self.requirements.fairness
            && let Some(count) = self.row.figure("overtaken_buyers")
        {
            reasons.push(text!("reason-overtaken", count = format_number(count)));
        }

        reasons.extend(self.bottlenecks());

        let servers = self.extra_servers();
        if servers.is_empty() {
            reasons.push(text!("reason-no-extra-server"));
        } else {
            reasons.push(text!("reason-extra-servers", servers = Text::list(servers)));
        }

        if self.requirements.zones > 1 && !self.run.curves.iter().any(is_cross_zone) {
            reasons.push(text!("reason-zones-not-measured"));
        }

        let options = self.run.designs().filter(|design| {
            design.row.trial.variant.is_some() && design.row.kind() == self.row.kind()
        });
        reasons.extend(options.filter_map(|design| design.advice()));
        reasons
    }

    pub(super) fn complexity(&self) -> Complexity {
        let nodes = match self.row.kind().spec().server {
            None => 0,
            Some(Server::Redis) => 1,
            Some(Server::Zookeeper | Server::Etcd) => 3,
            Some(Server::Redlock) => 5,
        };
        Complexity {
            extra_servers: self.extra_servers().len(),
            nodes,
            strategy: self.row.kind() as usize,
            is_async: self.row.trial.booking == Booking::Async,
            batch_max: Reverse(self.row.trial.batch_max),
        }
    }

    /// Returns whether this is significantly faster than `other` without needing more servers.
    ///
    /// Among configurations that are fast enough, operating fewer servers outweighs any speed-up.
    pub(super) fn outperforms(&self, other: &Self) -> bool {
        self.extra_servers().len() <= other.extra_servers().len()
            && self
                .run
                .is_faster(self.throughput_source(), other.throughput_source())
    }

    /// Returns whether both need equally many extra servers and neither is significantly faster.
    pub(super) fn is_tied_with(&self, other: &Self) -> bool {
        let difference = self
            .run
            .throughput_difference(self.throughput_source(), other.throughput_source());
        self.extra_servers().len() == other.extra_servers().len() && difference == Ok(None)
    }

    /// Names what limits the sale at the required peak, if the requirements state one.
    fn bottlenecks(&self) -> Vec<Text> {
        let Requirements {
            stock,
            peak_rate_per_s,
            ..
        } = *self.requirements;
        let Some(rate) = self.rate().filter(|_| peak_rate_per_s > 0.0) else {
            return Vec::new();
        };

        let mut bottlenecks = Vec::new();
        if peak_rate_per_s > rate.value {
            let mut sentences = vec![text!("reason-booking-bound")];
            if stock > 0.0 {
                sentences.push(text!(
                    "reason-sell-out",
                    seconds = format_number(stock / rate.value)
                ));
            }
            bottlenecks.push(Text::Sentences(sentences));
        }
        bottlenecks.extend(self.scaling_estimate());
        if bottlenecks.is_empty() {
            bottlenecks.push(text!(
                "reason-no-bottleneck",
                processes = self.row.processes
            ));
        }
        bottlenecks
    }

    /// Estimates the processes needed if buyers arrive faster than the run could reject them.
    ///
    /// Most buyers of a flash sale receive a sold-out response. Unlike orders, those do not contend
    /// for the stock, so the estimate assumes that they scale linearly with processes.
    fn scaling_estimate(&self) -> Option<Text> {
        let rejections_per_s = self
            .row
            .figure("answers_per_s_after")
            .filter(|rate| *rate > 0.0)?;
        let overload = self.requirements.peak_rate_per_s / rejections_per_s;
        let needed = (overload * self.row.processes as f64).ceil();
        (overload > 1.0).then(|| {
            text!(
                "reason-scale-out",
                rate = format_number(rejections_per_s),
                processes = self.row.processes,
                needed = format_number(needed)
            )
        })
    }

    fn validity_objection(&self) -> Option<Text> {
        if self.run.is_partial() {
            return Some(text!("objection-partial"));
        }
        (self.run.outcome == Outcome::NotValid).then(|| text!("objection-not-valid"))
    }

    fn safety_objection(&self) -> Option<Text> {
        let verdict = self.run.verdict(self.row);
        if verdict == Verdict::Violated {
            return self
                .run
                .faults_of(self.row)
                .chain([self.row])
                .find_map(first_violation);
        }
        if let Some(scenario) = self.row.known_oversell() {
            return Some(text!("objection-known-oversell", scenario = scenario));
        }
        if self.row.can_oversell() {
            return Some(text!("objection-unfenced"));
        }

        // Load alone never makes a holder outlive its lease, so it does not test a lock's guard.
        if self.row.kind().has_lock() && self.run.confirmed_faults(self.row).next().is_none() {
            return Some(text!("objection-untested"));
        }
        (verdict == Verdict::Unknown).then(|| text!("objection-unproven"))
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
        if wait_s <= WAIT_MAX_S {
            return None;
        }

        let mut sentences = vec![text!(
            "objection-too-slow",
            wait = format_number(wait_s),
            rate = format_number(rate.value)
        )];
        if self.run.choices().all(|row| row.trial.batch_max <= 1) {
            sentences.push(text!("objection-unbatched"));
        }
        Some(Text::Sentences(sentences))
    }

    fn durability_objection(&self) -> Option<Text> {
        let possible_loss = match self.run.purchase_durability(self.row) {
            Some(Durability::Memory) => Loss::All,
            Some(Durability::Second) => Loss::Second,
            Some(Durability::Fsync) => Loss::Nothing,
            // Redis is not durable unless it is configured to be.
            None if self.row.trial.booking == Booking::Async => Loss::All,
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
        let tolerated = OVERTAKEN_SHARE_MAX * f64::from(self.row.trial.crowd);
        if let Some(count) = self
            .row
            .figure("overtaken_buyers")
            .filter(|count| *count > tolerated)
        {
            return Some(text!(
                "objection-unfair-measured",
                count = format_number(count)
            ));
        }
        // A strategy that does not queue its buyers can keep their order in a few sales by chance.
        (self.row.kind().spec().ordering != Ordering::Fifo).then(|| text!("objection-unfair"))
    }

    fn failover_objection(&self) -> Option<Text> {
        let spec = self.row.kind().spec();
        if !self.requirements.failover || spec.server.is_none() {
            return None;
        }

        let is_shown = self
            .run
            .survived_faults(self.row)
            .filter(|fault| fault.expectation() == Expectation::Met)
            .filter_map(Row::scenario_id)
            .any(|id| FAILOVER_FAULTS.contains(&id.fault));
        (!is_shown).then(|| text!("objection-no-failover"))
    }

    /// Returns orders per second: the capacity or the throughput of [`Self::rate_source`].
    fn rate(&self) -> Option<Value> {
        let source = self.rate_source();
        source.capacity().or(source.throughput())
    }

    /// Returns the measurement that best matches the deployment: one with cross-zone latency if
    /// that is required, then the slices, the capacity ramp and the sell-out trial.
    fn rate_source(&self) -> &Row {
        self.cross_zone_row()
            .or(self.run.stairs(self.row).filter(|_| self.row.slices == 0))
            .unwrap_or(self.row)
    }

    /// Returns the closed-loop measurement that best matches the deployment.
    fn throughput_source(&self) -> &Row {
        self.cross_zone_row().unwrap_or(self.row)
    }

    fn cross_zone_row(&self) -> Option<&Row> {
        self.run
            .curves
            .iter()
            .find(|row| is_cross_zone(row) && row.has_configuration_of(self.row))
            .filter(|_| self.requirements.zones > 1)
    }

    /// Returns the servers that the strategy needs and the user does not operate yet.
    fn extra_servers(&self) -> Vec<&'static str> {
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

fn is_cross_zone(row: &Row) -> bool {
    row.trial
        .varied
        .as_ref()
        .is_some_and(|(parameter, value)| parameter == "rtt_ms" && *value >= CROSS_ZONE_RTT_MS)
}
