//! Decides what runs next, and when the result of a sequence is final.

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::time::Duration;

use flashlock_document::progress::{Progress, announce};
use flashlock_document::text::text;
use tokio::time::Instant;

use super::batch::{self, Batch, Purpose, Trial};
use crate::checks::{self, LONG_LEASE_MS};
use crate::coverage;
use crate::generator::Generator;
use crate::history::Contract;
use crate::lane::Stored;
use crate::record::{
    Area, Check, CheckResult, Coverage, Defect, Finding, Group, Limit, Position, Record, Search,
};
use crate::sequence::Sequence;

/// A failure is run alone up to this many times before it is dismissed.
const REPETITIONS: usize = 2;
/// The open-ended sequences that are grouped at a time.
const CHUNK: usize = 12;
/// The scripted checks of this many commands run before faults and states are explored.
const EARLY_POSITIONS: usize = 12;

/// How long a run explores.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Exploration {
    pub seed: u64,
    /// No sequence of the planned coverage starts after this time.
    pub coverage_until: Instant,
    /// The later time that applies once a defect has cancelled the sales.
    pub coverage_after_defect: Option<Instant>,
    /// No pair or random sequence starts after this time.
    pub until: Instant,
    /// The time that `--search` asks for, however long it takes to learn the library's commands.
    pub requested: Option<Duration>,
}

pub(super) struct Agenda<'a> {
    pub contract: Contract,
    pub exploration: Option<Exploration>,
    groups: &'a [Group],
    record: &'a mut Record,
    dir: &'a Path,
    queue: VecDeque<Batch>,
    /// Pairs, and then random sequences without end.
    open_ended: Box<dyn Iterator<Item = (Area, Sequence)>>,
    /// The scripted checks that have no result, once all are known.
    pending: Vec<Check>,
    is_traced: bool,
    /// The triggers of each sequence that has shown a defect.
    known_triggers: Vec<Vec<&'static str>>,
    /// The explored sequences that have shown a defect, in the order of their results.
    pub failures: Vec<Sequence>,
    progress: Option<Progress>,
}

impl<'a> Agenda<'a> {
    pub(super) fn new(
        groups: &'a [Group],
        exploration: Option<Exploration>,
        record: &'a mut Record,
        dir: &'a Path,
    ) -> Self {
        record.search = exploration.map(|exploration| Search {
            seed: Some(exploration.seed),
            ..Search::default()
        });
        let mut agenda = Self {
            contract: Contract::of(record),
            exploration,
            groups,
            record,
            dir,
            queue: VecDeque::new(),
            open_ended: Box::new(std::iter::empty()),
            pending: Vec::new(),
            is_traced: false,
            known_triggers: Vec::new(),
            failures: Vec::new(),
            progress: None,
        };
        let trials = agenda.scripted(checks::fixed(agenda.contract));
        agenda.queue.extend(batch::group(trials));
        agenda
    }

    /// Returns a selected check that needs to know the library's commands.
    pub(super) fn check_with_position(&self) -> Option<Check> {
        let first_commands = Position::first_commands();
        let checks = first_commands.flat_map(|at| checks::at(at, self.contract));
        let explored = self.exploration.map(|_| Check::Search);
        let mut selected = checks.filter(|check| self.groups.contains(&check.group()));
        selected.next().or(explored)
    }

    fn scripted(&mut self, mut checks: Vec<Check>) -> Vec<Trial> {
        checks.retain(|check| self.groups.contains(&check.group()));
        self.pending.extend(&checks);
        let trial = |check| self.scripted_trial(check, checks::lease_ms(check, self.contract));
        checks.into_iter().map(trial).collect()
    }

    fn scripted_trial(&self, check: Check, lease_ms: u64) -> Trial {
        let contract = Contract {
            lease_ms,
            ..self.contract
        };
        Trial {
            check,
            area: None,
            sequence: checks::sequence(check, contract),
            lease_ms,
            purpose: Purpose::First,
        }
    }

    fn explored(&self, area: Area, sequence: Sequence) -> Trial {
        Trial {
            check: Check::Search,
            area: Some(area),
            sequence,
            lease_ms: self.contract.lease_ms,
            purpose: Purpose::First,
        }
    }

    /// Plans everything that depends on the commands of the library.
    pub(super) fn plan(&mut self, positions: &[Position]) {
        let contract = self.contract;
        if let Some(exploration) = &mut self.exploration {
            let earliest = Instant::now() + exploration.requested.unwrap_or_default();
            exploration.until = exploration.until.max(earliest);
            exploration.coverage_until = exploration.coverage_until.max(earliest);
        }
        // If a library sends too many commands for the time limit, each operation still gets some checks.
        let mut positions = positions.to_vec();
        positions.sort_by_key(|at| at.command);
        let positions = &positions[..];
        let (early, late) = positions.split_at(positions.len().min(EARLY_POSITIONS));
        let [mut early, mut late] = [early, late].map(|positions| {
            let checks = positions.iter().flat_map(|at| checks::at(*at, contract));
            self.scripted(checks.collect())
        });
        // These take longest.
        early.sort_by_key(|trial| trial.lease_ms == contract.lease_ms);
        let mut areas = Vec::new();
        if let Some(Exploration { seed, .. }) = self.exploration {
            areas = vec![
                (Area::Volume, coverage::volume(contract)),
                (Area::States, coverage::in_states(contract)),
                (Area::Faults, coverage::under_faults(contract, positions)),
            ];
            let pairs = coverage::pairs(contract, positions, seed);
            let planned = areas.iter().map(|(area, all)| (*area, all.len()));
            let planned = planned.chain([(Area::Pairs, pairs.len()), (Area::Random, 0)]);
            self.search().coverage = planned
                .map(|(area, count)| Coverage::new(area, count))
                .collect();

            let random = Generator::new(seed, contract, positions.to_vec());
            let pairs = pairs.into_iter().map(|it| (Area::Pairs, it));
            self.open_ended = Box::new(pairs.chain(random.map(|it| (Area::Random, it))));
        }

        let mut turns = Vec::new();
        for (area, sequences) in areas {
            let mut trials = Vec::new();
            for sequence in sequences {
                let mut scripted = early.iter_mut().chain(&mut late);
                match scripted.find(|it| it.sequence == sequence) {
                    Some(same) => same.area = Some(area),
                    None => trials.push(self.explored(area, sequence)),
                }
            }
            match area {
                // These few runs find what no other can, so they do not wait for the checks.
                Area::Volume => self.queue.extend(batch::group(trials)),
                _ => turns.push(batch::group(trials).into_iter()),
            }
        }
        self.queue.extend(batch::group(early));
        // The rest take turns, so that neither a slow machine nor many commands leave an area out.
        turns.push(batch::group(late).into_iter());
        while turns.iter().any(|batches| batches.len() > 0) {
            self.queue
                .extend(turns.iter_mut().filter_map(Iterator::next));
        }

        self.is_traced = true;
        let trials = self.queue.iter().flat_map(Batch::trials);
        let count = self.pending.len() + trials.filter(|it| !it.is_scripted()).count();
        self.progress = Some(Progress::start(text!("progress-lock-checks"), count));
        self.update_not_run();
    }

    fn search(&mut self) -> &mut Search {
        self.record.search.get_or_insert_default()
    }

    pub(super) fn next_batch(&mut self) -> io::Result<Option<Batch>> {
        let now = Instant::now();
        loop {
            // Optional batches stay in the queue, because a defect may yet extend their time.
            let is_late = self.exploration.is_some_and(|it| now > it.coverage_until);
            let next = self
                .queue
                .iter()
                .position(|it| !(is_late && it.is_optional()));
            let Some(mut batch) = next.and_then(|index| self.queue.remove(index)) else {
                if is_late || !self.is_traced || self.exploration.is_none_or(|it| now > it.until) {
                    return Ok(None);
                }
                self.plan_open_ended();
                return Ok(self.queue.pop_front());
            };
            // Another trial may have confirmed the same defect in the meantime.
            if let Purpose::Repeat { failure, .. } = &batch.first().purpose
                && self.is_known(failure)
            {
                let mut trial = batch.0.remove(0).remove(0);
                if let Purpose::Repeat { failure, .. } =
                    std::mem::replace(&mut trial.purpose, Purpose::First)
                {
                    self.conclude(&trial, *failure)?;
                }
                continue;
            }
            return Ok(Some(batch));
        }
    }

    /// A sequence that contains the trigger of a known defect would only find it again.
    fn plan_open_ended(&mut self) {
        let known = &self.known_triggers;
        let is_new = |(_, sequence): &(Area, Sequence)| {
            let triggers = sequence.triggers();
            !known
                .iter()
                .any(|known| known.iter().all(|it| triggers.contains(it)))
        };
        let candidates = self.open_ended.by_ref().take(CHUNK * CHUNK);
        let chunk: Vec<_> = candidates.filter(is_new).take(CHUNK).collect();
        let trials = chunk.into_iter().map(|(area, it)| self.explored(area, it));
        let batches = batch::group(trials);
        self.queue.extend(batches);
    }

    fn is_known(&self, result: &CheckResult) -> bool {
        let name = result.defect_name();
        let mut results = self.record.checks.iter();
        name.is_some() && results.any(|known| known.defect_name() == name)
    }

    /// Takes the results of `batch` from its history.
    pub(super) fn complete(&mut self, batch: Batch, stored: &Stored) -> io::Result<()> {
        let is_alone = batch.trials().count() == 1;
        let mut trials = batch.0.into_iter().flatten();
        for (part, trial) in trials.by_ref().take(stored.begun).enumerate() {
            if trial.area == Some(Area::Volume) {
                let calls = stored.history.calls.iter();
                let grants = calls.filter(|call| call.is_grant() && call.process.is_victim());
                self.search().acquisitions += grants.count();
            }
            let mut result = stored.result(trial.check, part);
            if !trial.is_scripted() {
                result.trigger = Some(trial.sequence.trigger());
            }
            self.decide(trial, result, is_alone)?;
        }
        for batch in batch::group(trials) {
            self.queue.push_front(batch);
        }
        Ok(())
    }

    fn decide(&mut self, mut trial: Trial, result: CheckResult, is_alone: bool) -> io::Result<()> {
        let purpose = std::mem::replace(&mut trial.purpose, Purpose::First);
        let is_undecided = matches!(result.finding, Finding::Inconclusive(_));
        let again = |purpose| Batch::alone(trial.again(purpose));
        match purpose {
            Purpose::Repeat { .. } if result.finding.is_defect() => {
                self.conclude(&trial, result)?
            }
            Purpose::Repeat {
                failure,
                was_alone,
                repetitions_left: left @ 2..,
            } => self.queue.push_front(again(Purpose::Repeat {
                failure,
                was_alone,
                repetitions_left: left - 1,
            })),
            // The other sequences of a batch may have caused a failure, but nothing excuses one alone.
            Purpose::Repeat {
                mut failure,
                was_alone: true,
                ..
            } if trial.is_scripted() => {
                let reason = "it failed once, but not when it was repeated";
                failure.finding = Finding::Inconclusive(reason.to_string());
                failure.history = None;
                self.conclude(&trial, *failure)?;
            }
            Purpose::Repeat { .. } => {
                if self.exploration.is_some() {
                    self.search().unrepeated += 1;
                }
                self.conclude(&trial, result)?;
            }
            _ if result.finding.is_defect() && !self.is_known(&result) => {
                self.queue.push_front(again(Purpose::Repeat {
                    failure: Box::new(result),
                    was_alone: is_alone,
                    repetitions_left: REPETITIONS,
                }));
            }
            Purpose::First if is_undecided && !is_alone && trial.is_scripted() => {
                self.queue.push_front(again(Purpose::Alone));
            }
            Purpose::First
                if is_undecided && !trial.is_scripted() && trial.area < Some(Area::Pairs) =>
            {
                self.queue.push_back(again(Purpose::Alone));
            }
            // A longer lease leaves a busy machine more time.
            Purpose::First | Purpose::Alone if is_undecided && trial.is_scripted() => {
                let longer = Trial {
                    area: trial.area,
                    purpose: Purpose::Longer,
                    ..self.scripted_trial(trial.check, LONG_LEASE_MS.min(trial.lease_ms * 2))
                };
                self.queue.push_front(Batch::alone(longer));
            }
            _ => self.conclude(&trial, result)?,
        }
        Ok(())
    }

    fn conclude(&mut self, trial: &Trial, mut result: CheckResult) -> io::Result<()> {
        if let Some(area) = trial.area {
            self.search().count(area, &result.finding);
        }
        if let Some(progress) = self
            .progress
            .as_ref()
            .filter(|_| trial.area < Some(Area::Pairs))
        {
            progress.advance_concurrently();
        }

        let new_defect = result.defect_name().filter(|_| !self.is_known(&result));
        if let Some(name) = &new_defect {
            announce(&text!("progress-defect", name = name.as_str()));
            let triggers = trial.sequence.triggers();
            // The wrong lease would show in every sequence.
            if !triggers.is_empty() || result.finding == Finding::Defect(Defect::WrongLease) {
                self.known_triggers.push(triggers);
            }
        }
        if trial.is_scripted() {
            self.pending.retain(|check| *check != trial.check);
            self.update_not_run();
        } else if new_defect.is_some() {
            self.failures.push(trial.sequence.clone());
            let file = match self.failures.len() {
                1 => "replay.json".to_string(),
                number => format!("replay-{number}.json"),
            };
            trial
                .sequence
                .write(&self.dir.join(&file), self.contract.backend)?;
            result.replay = Some(file);
        } else if !self.is_new_limit(&result.finding) {
            return Ok(());
        }
        self.record.checks.push(result);
        if new_defect.is_some() {
            // An interrupted run keeps its defects.
            self.record.write(self.dir)?;
        }
        if let Some(exploration) = &mut self.exploration
            && let Some(later) = exploration.coverage_after_defect
            && self.record.has_defect()
        {
            exploration.coverage_until = exploration.coverage_until.max(later);
        }
        Ok(())
    }

    /// The scripted checks report the other limits.
    fn is_new_limit(&self, finding: &Finding) -> bool {
        *finding == Finding::Limit(Limit::TooManyLocks)
            && self.record.checks.iter().all(|it| it.finding != *finding)
    }

    fn update_not_run(&mut self) {
        if self.is_traced {
            let is_pending = |group: &Group| self.pending.iter().any(|it| it.group() == *group);
            self.record.not_run.retain(is_pending);
        }
    }

    /// Adds the result of a trace that has failed.
    pub(super) fn add(&mut self, result: CheckResult) {
        self.record.checks.push(result);
    }

    /// Adds the result of an exploration that has found nothing.
    pub(super) fn finish(&mut self) {
        if let Some(progress) = self.progress.take() {
            progress.finish();
        }
        let Some(search) = self
            .record
            .search
            .as_ref()
            .filter(|_| self.failures.is_empty())
        else {
            return;
        };
        // A few sequences may meet a library that hangs, or a busy machine.
        let finding = if search.sequences == 0 {
            Finding::Inconclusive("no sequence had time to run".to_string())
        } else if search.undecided * 2 > search.sequences {
            Finding::Inconclusive("more than half of its sequences were".to_string())
        } else {
            Finding::Pass
        };
        let result = CheckResult::new(Check::Search, finding, self.contract.lease_ms);
        self.record.checks.push(result);
    }
}
