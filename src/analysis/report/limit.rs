//! Performance thresholds (`--fail-if`).

use std::str::FromStr;

use flashlock_platform::print_notice;
use flashlock_trial::definition::{Purpose, Trial, Workload};
use flashlock_trial::metrics::{self, lock_faults, outage, steady};

use super::baseline::{counterpart, has_other_clients, has_other_rate};
use crate::run::{Row, Run, TYPICAL_LOAD_PERCENT};

/// A condition that fails a run, such as `redis-lua.selling_rate_per_s < 0.9 * baseline`.
///
/// The left side is a strategy or a row name, a dot and a metric. The operator is `<` or `>`. The
/// right side is a number, `baseline`, or their product.
#[derive(Debug, Clone)]
pub struct Limit {
    /// The condition as the user wrote it.
    source: String,
    /// The name of a strategy or of one row.
    subject: String,
    metric: &'static str,
    operator: Operator,
    threshold: Threshold,
}

#[derive(Debug, Clone, Copy)]
enum Operator {
    Below,
    Above,
}

#[derive(Debug, Clone, Copy)]
enum Threshold {
    Absolute(f64),
    TimesBaseline(f64),
}

/// The result of a [`Limit`] on a run, with one message for each finding.
#[derive(Default)]
pub(super) struct Findings {
    /// The rows that meet the condition, or that lack a metric which their baseline has.
    pub breaches: Vec<String>,
    /// The measurements that the run has planned for the condition, and lacks.
    pub gaps: Vec<String>,
}

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text).ok_or_else(|| {
            "expected a condition on a metric of report.json, such as \
             'redis-lua.selling_rate_per_s < 0.9 * baseline'"
                .to_string()
        })
    }
}

impl Limit {
    fn parse(source: &str) -> Option<Self> {
        let (left, right) = source.split_once(['<', '>'])?;
        let (subject, metric) = left.trim().rsplit_once('.')?;
        let operator = if source.contains('<') {
            Operator::Below
        } else {
            Operator::Above
        };

        Some(Self {
            source: source.to_string(),
            subject: subject.to_string(),
            metric: metrics::all().find(|known| known.name == metric)?.name,
            operator,
            threshold: Threshold::parse(right)?,
        })
    }

    /// Tests the condition on each row that it names. Fails if it cannot be evaluated at all.
    pub(super) fn check(&self, run: &Run, baseline: Option<&Run>) -> Result<Findings, String> {
        let source = &self.source;
        let rows = run.results().iter().chain(run.loads());
        let mut findings = Findings::default();
        let mut is_measured = false;

        for row in rows.filter(|row| self.applies_to(row)) {
            let name = &row.name;
            let new = row.figure(self.metric);
            let old = baseline.and_then(|run| counterpart(row, run)?.figure(self.metric));
            // A configuration that only this run has cannot have regressed.
            if matches!(self.threshold, Threshold::TimesBaseline(_))
                && baseline.is_some_and(|run| counterpart(row, run).is_none())
            {
                if new.is_some() && baseline.is_some_and(|run| has_other_clients(row, run)) {
                    print_notice(format_args!(
                        "{source}: skipped for {name}, whose baseline had another number of clients"
                    ));
                    is_measured = true;
                }
                if baseline.is_some_and(|run| has_other_rate(row, run)) {
                    findings.gaps.push(format!(
                        "{source}: not checked for {name}, whose baseline had another --latency-rate"
                    ));
                    is_measured = true;
                }
                continue;
            }
            is_measured |= new.or(old).is_some();

            // The percentiles of an overloaded row only reflect the length of its trials.
            if row.trial.workload == Workload::Steady && !run.sustains(row) {
                findings.gaps.push(format!(
                    "{source}: not checked in full for {name}, which could not sustain its load"
                ));
            }
            if let Some(new) = new {
                let bound = self.bound(baseline, old)?;
                if self.operator.holds(new, bound) {
                    findings.breaches.push(format!(
                        "{source}: {name} has {new:.1}, and the limit is {bound:.1}"
                    ));
                }
            } else if let Some(old) = old {
                findings.breaches.push(format!(
                    "{source}: {name} has none, and the baseline has {old:.1}"
                ));
            } else if row.is_disturbed {
                findings.gaps.push(format!(
                    "{source}: not checked for {name}, which lost its trials to a server crash or a suspension"
                ));
            }
        }
        for row in self.skipped_rows(run) {
            findings.gaps.push(format!(
                "{source}: not checked for {}, which sold too slowly for the steady load; lower --latency-rate",
                row.name
            ));
            is_measured = true;
        }
        // Even a row that is present may lack blocks, or take its rate from a sell-out trial.
        if run.is_partial() {
            findings.gaps.push(format!(
                "{source}: not checked in full, because this run is partial"
            ));
        }

        if !is_measured && baseline.is_some_and(|baseline| self.is_unplanned(run, baseline)) {
            print_notice(format_args!(
                "{source}: skipped, because this run does not plan that metric"
            ));
        } else if !is_measured {
            let runs = if baseline.is_some() {
                "this run or the baseline"
            } else {
                "this run"
            };
            return Err(format!("{source}: {runs} did not measure that metric"));
        }
        Ok(findings)
    }

    /// Returns the rows whose steady latency the condition names, and the run has skipped.
    fn skipped_rows<'a>(&'a self, run: &'a Run) -> impl Iterator<Item = &'a Row> {
        let is_latency = steady::METRICS.iter().any(|it| it.name == self.metric);
        run.skipped_steady_loads().filter(move |row| {
            let load = Trial {
                workload: Workload::Steady,
                ..row.trial.clone()
            };
            is_latency && [load.qualified_strategy(), load.name()].contains(&self.subject)
        })
    }

    /// Returns whether only the baseline has the kind of trial that measures the metric, as when
    /// its profile measured the latency of more configurations.
    fn is_unplanned(&self, run: &Run, baseline: &Run) -> bool {
        baseline.loads().iter().any(|old| {
            self.applies_to(old)
                && old.figure(self.metric).is_some()
                && counterpart(old, run).is_none()
        })
    }

    fn applies_to(&self, row: &Row) -> bool {
        let trial = &row.trial;
        let is_representative = match trial.workload {
            Workload::SellOut | Workload::Fault(_) | Workload::Sale(Purpose::Own) => true,
            Workload::WholeFlow => metrics::FLOW.iter().any(|flow| flow.name == self.metric),
            Workload::Latency { percent } => {
                percent == TYPICAL_LOAD_PERCENT && trial.conditions.varied.is_none()
            }
            // A ramp ends in overload, so its other metrics are not representative.
            Workload::Ramp => {
                self.metric == metrics::CAPACITY.name && trial.conditions.varied.is_none()
            }
            Workload::Steady => steady::METRICS.iter().any(|it| it.name == self.metric),
            Workload::Crash => self.metric == outage::OUTAGE,
            Workload::HolderPause => false,
            Workload::Failover(_) => lock_faults::measures(&trial.workload, self.metric),
            Workload::Slice
            | Workload::LongSlice
            | Workload::SaturationStep
            | Workload::Sale(_)
            | Workload::Expiry { .. } => false,
        };
        let matches_strategy = trial.qualified_strategy() == self.subject && is_representative;
        !trial.is_twin && (matches_strategy || row.name == self.subject)
    }

    /// Resolves the threshold for a row whose value in `baseline` is `old`.
    fn bound(&self, baseline: Option<&Run>, old: Option<f64>) -> Result<f64, String> {
        let source = &self.source;
        match self.threshold {
            Threshold::Absolute(bound) => Ok(bound),
            Threshold::TimesBaseline(_) if baseline.is_none() => {
                Err(format!("{source}: `baseline` requires --against"))
            }
            Threshold::TimesBaseline(factor) => old
                .map(|old| factor * old)
                .ok_or_else(|| format!("{source}: the baseline did not measure that metric")),
        }
    }
}

impl Operator {
    fn holds(self, value: f64, bound: f64) -> bool {
        match self {
            Self::Below => value < bound,
            Self::Above => value > bound,
        }
    }
}

impl Threshold {
    fn parse(source: &str) -> Option<Self> {
        let (baselines, numbers): (Vec<_>, Vec<_>) = source
            .split('*')
            .map(str::trim)
            .partition(|factor| *factor == "baseline");
        let number = match numbers.as_slice() {
            [] => 1.0,
            // No value is above or below NaN, so such a condition would always pass.
            [number] => number.parse().ok().filter(|it: &f64| !it.is_nan())?,
            _ => return None,
        };

        if baselines.is_empty() {
            Some(Self::Absolute(number))
        } else {
            Some(Self::TimesBaseline(number))
        }
    }
}
