//! What the walks of an audit have covered, and the steps of one that has failed.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::history::{Entry, Header, History, Observation, Progress};
use crate::invariant::cause::Cause;
use crate::invariant::ledger::{Ledger, readings};
use crate::trial::{Experiment, Flow, MoveKind};

#[derive(Debug, Serialize)]
pub(crate) struct Coverage {
    /// `None` if only the short walks that prepare the races have run.
    pub seed: Option<u64>,
    pub walks: usize,
    pub steps: usize,
    pub actions: Vec<ActionCount>,
    /// The invariants that returned rows at the start of a walk, which were ignored.
    pub broken_before: BTreeSet<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ActionCount {
    pub name: &'static str,
    pub tried: usize,
    pub succeeded: usize,
    pub changed_books: usize,
    /// The trials of the experiment `actions` in which it has taken part. `None` if those do not apply.
    pub raced: Option<usize>,
    /// Its last request and response, if it has never succeeded.
    pub last_failure: Option<String>,
    /// The other process's response, if it works only in the one in which the operator has logged in.
    pub rejection: Option<String>,
}

/// The steps of a finding.
#[derive(Debug, Serialize)]
pub(crate) struct Sequence {
    pub initial_stock: i64,
    pub steps: usize,
    /// The index of the product whose books are wrong.
    pub product: usize,
    pub products: Vec<String>,
    pub requests: Vec<Request>,
    pub cause: Option<Cause>,
    pub may_shrink_further: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct Request {
    /// Counted from 1. The requests of one move have the same, and so do moves that have raced.
    pub step: usize,
    /// The total of the product after it.
    pub total: i64,
    #[serde(flatten)]
    pub entry: Entry,
}

pub(super) fn walks(history: &History) -> impl Iterator<Item = &Observation> + Clone {
    history
        .observations
        .iter()
        .filter(|it| it.trial.experiment == Experiment::Walk)
}

impl Coverage {
    /// Returns `None` if no walk has run, or only a replayed one.
    pub(super) fn new(history: &History) -> Option<Self> {
        let header = &history.header;
        let is_replay = header
            .planned
            .iter()
            .any(|it| it.experiment == Experiment::Walk);
        let has_walks = header.seed.is_some() || walks(history).next().is_some();
        (has_walks && !is_replay).then(|| Self {
            seed: header.seed,
            walks: walks(history).count(),
            steps: walks(history)
                .map(|it| it.entries.chunk_by(|a, b| a.index == b.index).count())
                .sum(),
            actions: header
                .flows
                .iter()
                .map(|flow| ActionCount::new(history, *flow))
                .collect(),
            broken_before: walks(history)
                .flat_map(|it| it.broken_before.clone())
                .collect(),
        })
    }

    /// Returns the actions that change the books, and have taken part in no race.
    pub(crate) fn unraced(&self) -> impl Iterator<Item = &ActionCount> {
        self.actions
            .iter()
            .filter(|it| it.changed_books > 0 && it.raced == Some(0))
    }

    pub(crate) fn untested(&self) -> impl Iterator<Item = &ActionCount> {
        self.actions.iter().filter(|it| it.succeeded == 0)
    }
}

impl ActionCount {
    fn new(history: &History, flow: Flow) -> Self {
        let races = history.observations.iter().filter(|it| {
            it.is_decided()
                && it
                    .trial
                    .walk
                    .iter()
                    .flat_map(|walk| &walk.raced)
                    .any(|it| it.flow() == flow)
        });
        let is_raced = flow.is_named()
            && history.header.seed.is_some()
            && history.header.experiments.contains(&Experiment::Actions);
        let mut count = Self {
            name: flow.name(),
            tried: 0,
            succeeded: 0,
            changed_books: 0,
            raced: is_raced.then(|| BTreeSet::from_iter(races.map(|it| &it.trial)).len()),
            last_failure: None,
            rejection: history
                .header
                .behavior
                .one_process_actions
                .get(&flow)
                .cloned(),
        };
        for walk in walks(history) {
            let mut books = Vec::from_iter(
                Ledger::open(&history.header, walk)
                    .accounts
                    .iter()
                    .map(|it| it.books),
            );
            for entry in walk
                .entries
                .chunk_by(|a, b| a.index == b.index)
                .filter_map(<[_]>::last)
            {
                let is_pause = entry.progress == Progress::HalfDone && entry.has_succeeded();
                if entry.flow == flow && entry.taken.kind != MoveKind::SellOut && !is_pause {
                    count.add(entry);
                    count.changed_books += usize::from(entry.books != books);
                }
                books.clone_from(&entry.books);
            }
        }
        count
    }

    fn add(&mut self, entry: &Entry) {
        self.tried += 1;
        self.succeeded += usize::from(entry.has_succeeded());
        self.last_failure = (self.succeeded == 0).then(|| entry.describe());
    }
}

impl Sequence {
    pub(super) fn new(header: &Header, observation: &Observation) -> Option<Self> {
        let product = Ledger::of(header, observation)
            .mismatch
            .map_or(0, |it| it.product);
        let mut ledger = Ledger::open(header, observation);
        let mut requests = Vec::<Request>::new();
        for entries in readings(observation) {
            ledger.post(entries);
            let total = ledger.accounts.get(product)?.total_max;
            let step = requests.last().map_or(1, |last| {
                last.step + usize::from(last.entry.index != entries[0].index)
            });
            requests.extend(entries.iter().map(|entry| Request {
                step,
                total,
                entry: entry.clone(),
            }));
        }
        // A sell-out that shows nothing would only distract from the race before it.
        requests.pop_if(|it| {
            it.entry.taken.kind == MoveKind::SellOut
                && ledger.mismatch.is_none()
                && observation.serial_sold.is_some()
        });
        Some(Self {
            initial_stock: observation.stock,
            steps: requests.last()?.step,
            product,
            products: header.products.clone(),
            requests,
            cause: Cause::of(header, observation)
                .filter(|_| observation.trial.experiment == Experiment::Walk),
            may_shrink_further: observation.may_shrink_further,
        })
    }
}
