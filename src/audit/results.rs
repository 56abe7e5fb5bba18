//! The verdicts of a stored audit, which are also the contents of its `report.json`.

mod estimate;
pub(super) mod unjudged;
pub(super) mod walk;

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use flashlock_document::Outcome;
use flashlock_platform::facts::Facts;
use serde::Serialize;

use self::unjudged::Unjudged;
use self::walk::{Coverage, Sequence};
use super::critical_section::{self, CriticalSection};
use super::finding::{self, Finding};
use super::history::{
    Books, BrokenInvariant, Event, History, KeptMessages, Observation, Repetition, Role, Site,
    StockTaken,
};
use super::invariant::{Severity, Symptom};
use super::remedy::{self, Remedy};
use super::statement;
use super::trial::{Experiment, Flow, Trial};

#[derive(Debug, Serialize)]
pub struct Audit {
    pub outcome: Outcome,
    pub(super) shop: String,
    pub(super) database: Option<String>,
    pub(super) processes: usize,
    pub(super) seconds: f64,
    pub(super) time_max_s: u64,
    /// An estimate of the seconds that all planned trials would take.
    pub(super) whole_plan_s: Option<f64>,
    pub(super) is_finished: bool,
    pub(super) findings: Vec<FindingResult>,
    pub(super) experiments: Vec<ExperimentResult>,
    pub(super) unjudged: Vec<Unjudged>,
    pub(super) negative_counter: Option<i64>,
    /// The commands that the shop sends without a request, and that no trial has held or failed.
    pub(super) background: Vec<String>,
    /// Whether the consumer of a purchase was seen to receive its message, but not to acknowledge it.
    #[serde(skip)]
    pub(super) lacks_acknowledgement: bool,
    pub(super) critical_section: Option<CriticalSection>,
    pub(super) walk: Option<Coverage>,
    #[serde(skip)]
    pub(super) takes_stock_at_payment: bool,
    pub(super) ignores_redis: bool,
    /// Whether the shop has a consumer whose messages no proxy has seen.
    pub(super) has_untested_messages: bool,
    /// The queues whose consumers have never received a message.
    pub(super) silent_queues: BTreeSet<String>,
    pub(super) kept_messages: Option<KeptMessages>,
    pub(super) is_strict: bool,
    pub(super) accepted: Vec<String>,
    pub(super) damaged_lines: usize,
    /// The time that requests have waited after a response with status 429.
    pub(super) throttled_s: u64,
    #[serde(skip)]
    pub(super) slow_table: Option<(String, u64)>,
    #[serde(skip)]
    pub(super) arguments: Vec<String>,
    #[serde(skip)]
    pub(super) machine: Facts,
}

#[derive(Debug, Serialize)]
pub(super) struct FindingResult {
    /// The name that `--accept` takes.
    pub name: String,
    pub is_accepted: bool,
    pub symptom: Symptom,
    pub invariant: Option<&'static str>,
    pub severity: Severity,
    /// False if it was seen only once. Such a defect makes the run inconclusive.
    pub is_confirmed: bool,
    pub experiments: BTreeSet<Experiment>,
    pub trial: Trial,
    pub runs: usize,
    pub occurrences: usize,
    pub stock: i64,
    pub books: Books,
    /// The units that buyers took after the race.
    pub sold_late: i64,
    pub window: Option<Window>,
    pub repetition: Option<Repetition>,
    /// The command that the fault has struck.
    pub fault_at: Option<String>,
    /// The response or the failure that shows `no-answer` or `no-recovery`.
    pub problem: Option<String>,
    /// Whether the fault of an earlier trial may be its cause.
    pub follows_faults: bool,
    pub remedy: Remedy,
    pub replay_file: String,
    pub timeline: Vec<Event>,
    pub sequence: Option<Sequence>,
    pub broken_invariants: Vec<BrokenInvariant>,
    /// The names that the races would give it without the walk.
    #[serde(skip)]
    aliases: BTreeSet<(Symptom, Experiment)>,
}

/// The stretch of A's flow in which the violation occurs.
#[derive(Debug, Serialize)]
pub(super) struct Window {
    /// The last command before it, unless it begins with the flow.
    pub after: Option<String>,
    /// The last position in it.
    pub until: String,
    pub positions: usize,
}

#[derive(Debug, Serialize)]
pub(super) struct ExperimentResult {
    pub name: Experiment,
    pub verdict: Verdict,
    /// What the verdict means for the exit status, given `--accept` and `--strict`.
    pub outcome: Outcome,
    pub planned: usize,
    /// The trials that ran to a result.
    pub tested: usize,
    /// The trials whose position buyer A never reached, or in which B took no part.
    pub untested: usize,
    pub inconclusive: usize,
    pub left_out: usize,
    /// The trials at a write to the books that have no result, for whatever reason.
    pub untested_writes: usize,
    /// Those of them that did not run, which makes the experiment inconclusive.
    pub left_out_writes: usize,
    /// Why the first inconclusive trial was that.
    pub doubt: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Verdict {
    Pass,
    Defect,
    Limit,
    Warning,
    Inconclusive,
    /// The file, or the shop, lacks what the experiment needs.
    NotApplicable,
}

impl Audit {
    /// Checks the run in `dir`. Returns `None` if it is not a run of `flashlock audit`.
    pub fn load(dir: &Path) -> io::Result<Option<Self>> {
        Ok(History::read(dir)?.map(|mut history| {
            statement::upgrade(&mut history);
            Self::new(&history)
        }))
    }

    pub(super) fn new(history: &History) -> Self {
        let header = &history.header;
        let findings: Vec<_> = finding::all(history)
            .iter()
            .zip(1..)
            .map(|(it, number)| FindingResult::new(history, it, number))
            .collect();
        let experiments: Vec<_> = header
            .experiments
            .iter()
            .map(|it| ExperimentResult::new(history, *it, &findings))
            .collect();

        let has = |outcome| experiments.iter().any(|it| it.outcome == outcome);
        let is_whole = history.is_finished && history.damaged_lines == 0;
        let has_tested = experiments.iter().any(|it| it.tested > 0);
        let silent_queues = history
            .observations
            .last()
            .map(|it| it.silent_queues.clone())
            .unwrap_or_default();
        let kept_messages = header.behavior.kept_messages.clone();
        // A consumer of dead letters is silent too, but no flow leaves a message waiting for it.
        let has_waiting_messages = kept_messages.as_ref().is_some_and(|it| it.are_scheduled)
            || (!silent_queues.is_empty()
                && header
                    .behavior
                    .sites
                    .values()
                    .any(|it| has_undelivered_message(it)));
        let unjudged = Unjudged::all(history);
        let outcome = if has(Outcome::Violated) {
            Outcome::Violated
        } else if has(Outcome::Unknown)
            || !is_whole
            || !has_tested
            || (header.is_strict
                && (has_waiting_messages || unjudged.iter().any(|it| it.is_unbalanced)))
        {
            Outcome::Unknown
        } else {
            Outcome::Held
        };
        let purchase = header.behavior.sites_of(Flow::Purchase);
        let has_deferred_write = purchase.iter().any(Site::is_deferred_write);
        Self {
            outcome,
            shop: header.name.clone(),
            database: header.database.clone(),
            processes: header.processes,
            seconds: history.observations.last().map_or(0.0, |it| it.ended_s),
            time_max_s: header.time_max_s,
            whole_plan_s: estimate::whole_plan_s(history, &experiments),
            silent_queues,
            kept_messages,
            is_finished: history.is_finished,
            findings,
            experiments,
            unjudged,
            negative_counter: unjudged::negative_counter(history),
            background: history.background.clone(),
            lacks_acknowledgement: purchase.iter().any(|it| it.role == Role::Deliver)
                && !header.behavior.acknowledges(),
            critical_section: critical_section::of(history),
            walk: Coverage::new(history),
            takes_stock_at_payment: header.stock_taken == Some(StockTaken::Payment),
            ignores_redis: header.behavior.ignores_redis,
            has_untested_messages: has_deferred_write
                && purchase.iter().all(|it| it.role != Role::Deliver),
            is_strict: header.is_strict,
            accepted: header.accepted.clone(),
            damaged_lines: history.damaged_lines,
            throttled_s: history
                .observations
                .iter()
                .map(|it| it.throttled_ms)
                .sum::<u64>()
                .div_ceil(1000),
            slow_table: header.behavior.slow_table.clone(),
            arguments: header.arguments.clone(),
            machine: header.machine.clone(),
        }
    }

    /// Returns the name and the contents of each finding's file for `--replay`.
    pub(crate) fn replay_files(&self) -> impl Iterator<Item = (&str, &Trial)> {
        self.findings
            .iter()
            .map(|it| (it.replay_file.as_str(), &it.trial))
    }
}

impl FindingResult {
    fn new(history: &History, finding: &Finding, number: usize) -> Self {
        let example = finding.example;
        let symptom = finding.violation.symptom;
        let early = example.books.unwrap_or_default();
        let books = example
            .final_books
            .filter(|_| symptom.concerns_stock() && symptom != Symptom::LostUnit)
            .unwrap_or(early);
        let mut result = Self {
            name: format!("{}:{}", symptom.name(), example.trial.experiment.name()),
            is_accepted: false,
            repetition: example.repetition.clone(),
            symptom,
            invariant: symptom.invariant(),
            severity: finding.violation.severity,
            is_confirmed: finding.is_confirmed(),
            experiments: finding.experiments.clone(),
            trial: example.trial.clone(),
            runs: finding.runs,
            occurrences: finding.occurrences,
            stock: example.stock,
            books,
            sold_late: books.sold - early.sold,
            window: Window::new(history, finding, example.trial.flow),
            fault_at: history
                .header
                .behavior
                .site_of(&example.trial)
                .filter(|_| example.trial.experiment.is_failure())
                .map(|it| it.text.clone()),
            problem: match symptom {
                Symptom::NoAnswer => example.unanswered.clone(),
                Symptom::NoRecovery => example.unrecovered.clone(),
                _ => None,
            },
            follows_faults: example.follows_faults && !finding.is_confirmed(),
            remedy: remedy::of(finding, &history.header),
            replay_file: format!("replay-{number}.json"),
            timeline: example.events.clone(),
            sequence: Sequence::new(&history.header, example),
            broken_invariants: example.broken.clone(),
            aliases: finding
                .explained
                .iter()
                .copied()
                .filter(|_| example.trial.experiment == Experiment::Walk)
                .collect(),
        };
        if let Some(sequence) = &result.sequence
            && let Some(last) = sequence.requests.last()
        {
            result.stock = last.total;
            result.books = last
                .entry
                .books
                .get(sequence.product)
                .copied()
                .unwrap_or(books);
        }
        result.is_accepted = history
            .header
            .accepted
            .iter()
            .any(|name| result.is_named(name));
        result
    }

    /// Returns whether `name` is its symptom, alone or with an experiment in which it was seen.
    pub(super) fn is_named(&self, name: &str) -> bool {
        let is_alias = |(symptom, experiment): &(Symptom, Experiment)| {
            name == symptom.name()
                || name.split_once(':') == Some((symptom.name(), experiment.name()))
        };
        self.aliases.iter().any(is_alias)
            || match name.split_once(':') {
                Some((symptom, experiment)) => {
                    symptom == self.symptom.name()
                        && self.experiments.iter().any(|it| it.name() == experiment)
                }
                None => name == self.symptom.name(),
            }
    }

    fn fails(&self, is_strict: bool) -> bool {
        !self.is_accepted
            && (self.severity == Severity::Defect
                || (is_strict && self.severity == Severity::Warning))
    }
}

impl Window {
    fn new(history: &History, finding: &Finding, flow: Flow) -> Option<Self> {
        let sites = history.header.behavior.sites_of(flow);
        let first = sites
            .iter()
            .position(|site| finding.window.contains(&site.position))?;
        let last = sites
            .iter()
            .rfind(|site| finding.window.contains(&site.position))?;
        let before = sites[..first]
            .iter()
            .rfind(|site| site.role != Role::Boundary && site.touches_books);
        Some(Self {
            after: before
                .or(sites[..first].last())
                .map(|site| site.text.clone()),
            until: last.text.clone(),
            positions: finding.window.len(),
        })
    }
}

impl ExperimentResult {
    fn new(history: &History, name: Experiment, findings: &[FindingResult]) -> Self {
        let planned: Vec<_> = history
            .header
            .planned
            .iter()
            .filter(|it| it.experiment == name)
            .collect();
        let mut result = Self {
            name,
            verdict: Verdict::Pass,
            outcome: Outcome::Held,
            untested_writes: 0,
            left_out_writes: 0,
            planned: planned.len(),
            tested: 0,
            untested: 0,
            inconclusive: 0,
            left_out: 0,
            doubt: None,
        };
        for (index, trial) in planned.iter().enumerate() {
            // A trial without a position is planned several times.
            let round = planned[..index].iter().filter(|it| *it == trial).count();
            let tested = result.tested;
            let left_out = result.left_out;
            let runs = history
                .runs_of(trial)
                .filter(|it| !it.is_cut_short || it.doubt.is_some());
            result.count(&Vec::from_iter(runs), round);
            // The races of actions have no sites, because they are planned only at writes.
            if name == Experiment::Actions
                || history.header.behavior.site_of(trial).is_some_and(is_write)
            {
                result.untested_writes += usize::from(result.tested == tested);
                result.left_out_writes += result.left_out - left_out;
            }
        }

        if name == Experiment::Walk && planned.is_empty() {
            result.count_walks(history);
        }

        if name == Experiment::Actions {
            // The races that would hold such an action count as one trial.
            let unheld = history.header.behavior.one_process_actions.len();
            result.planned += unheld;
            result.untested += unheld;
            result.untested_writes += unheld;
        }

        let seen = || findings.iter().filter(|it| it.experiments.contains(&name));
        let is_strict = history.header.is_strict;
        let is_undecided = result.tested == 0
            || result.inconclusive > 0
            || result.left_out_writes > 0
            || seen().any(|it| !it.is_confirmed && it.fails(is_strict));
        if seen().any(|it| it.is_confirmed && it.fails(is_strict)) {
            result.outcome = Outcome::Violated;
        } else if result.planned > 0 && (is_undecided || (is_strict && result.untested_writes > 0))
        {
            result.outcome = Outcome::Unknown;
        }

        let severity = seen()
            .filter(|it| it.is_confirmed || !it.fails(is_strict))
            .map(|it| it.severity)
            .min();
        result.verdict = match severity {
            Some(Severity::Defect) => Verdict::Defect,
            _ if result.planned == 0 => Verdict::NotApplicable,
            _ if is_undecided => Verdict::Inconclusive,
            Some(Severity::Limit) => Verdict::Limit,
            Some(Severity::Warning) => Verdict::Warning,
            None => Verdict::Pass,
        };
        result
    }

    /// Returns whether it has found nothing, but has not tried everything.
    pub(super) fn is_partial_pass(&self) -> bool {
        self.verdict == Verdict::Pass && (self.tested < self.planned || self.untested_writes > 0)
    }

    /// Returns whether it has results, and is inconclusive because trials at writes did not run.
    pub(super) fn is_cut_short(&self) -> bool {
        self.verdict == Verdict::Inconclusive
            && self.doubt.is_none()
            && self.tested > 0
            && self.left_out_writes > 0
    }

    /// All walks together count as one trial, and each action that has never succeeded as an untested write.
    fn count_walks(&mut self, history: &History) {
        self.planned = 1;
        let runs = Vec::from_iter(
            walk::walks(history).filter(|it| !it.entries.is_empty() || it.doubt.is_some()),
        );
        let doubtful = Vec::from_iter(runs.iter().copied().filter(|it| {
            it.doubt.is_some() && !history.runs_of(&it.trial).any(Observation::is_decided)
        }));
        self.count(
            if doubtful.is_empty() {
                &runs
            } else {
                &doubtful
            },
            0,
        );
        self.untested_writes = Coverage::new(history).map_or(0, |it| it.untested().count());
    }

    fn count(&mut self, runs: &[&Observation], round: usize) {
        let doubt = runs.iter().find_map(|it| it.doubt.clone());
        if runs.iter().filter(|it| it.is_decided()).count() > round {
            self.tested += 1;
        } else if runs.len() <= round {
            self.left_out += 1;
        } else if doubt.is_some() {
            self.inconclusive += 1;
            self.doubt = self.doubt.take().or(doubt);
        } else {
            self.untested += 1;
        }
    }
}

fn has_undelivered_message(sites: &[Site]) -> bool {
    let count = |role| sites.iter().filter(|it| it.role == role).count();
    count(Role::Publish) > count(Role::Deliver)
}

fn is_write(site: &Site) -> bool {
    site.changes_books() || (site.role == Role::Commit && site.touches_books)
}
