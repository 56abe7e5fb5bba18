//! The runs whose books looked wrong, and for which the audit has no verdict.

use serde::Serialize;

use crate::history::{Books, Header, History, Observation};
use crate::invariant::{self, Symptom};
use crate::trial::Experiment;

#[derive(Debug, Serialize)]
pub(crate) struct Unjudged {
    pub experiment: Experiment,
    pub reason: String,
    /// What its books would otherwise show.
    pub symptom: Option<Symptom>,
    pub stock: i64,
    /// The last books that it has read.
    pub books: Option<Books>,
    /// Whether the run was spoiled, and its units do not add up, which no correct job explains.
    pub is_unbalanced: bool,
}

impl Unjudged {
    /// Returns the spoiled runs, and those whose doubt hides wrong books. Another run of the same
    /// trial may have passed.
    pub(super) fn all(history: &History) -> Vec<Self> {
        let header = &history.header;
        let is_hidden = |run: &&Observation| {
            let violations = invariant::violations(header, run);
            invariant::of_books(header, run)
                .is_some_and(|symptom| violations.iter().all(|it| it.symptom != symptom))
        };
        let doubtful = history
            .observations
            .iter()
            .filter(|run| run.doubt.is_some());
        let spoiled = history.spoiled.iter().map(|run| Self {
            is_unbalanced: is_unbalanced(run),
            ..Self::new(header, run)
        });
        spoiled
            .chain(doubtful.filter(is_hidden).map(|run| Self::new(header, run)))
            .collect()
    }

    fn new(header: &Header, run: &Observation) -> Self {
        Self {
            experiment: run.trial.experiment,
            reason: run.doubt.clone().unwrap_or_default(),
            symptom: invariant::of_books(header, run),
            stock: run.stock,
            books: run.final_books.or(run.books),
            is_unbalanced: false,
        }
    }
}

/// A job that ends an order moves its units from `sold` to `left`, and so keeps their sum.
fn is_unbalanced(run: &Observation) -> bool {
    run.final_books.is_some_and(|books| {
        books.sold > run.stock
            || books
                .left
                .is_some_and(|left| books.taken() + left.max(0) != run.stock)
    })
}

/// Returns the lowest final counter below zero in a run without a violation. Refused purchases may
/// have lowered it.
pub(super) fn negative_counter(history: &History) -> Option<i64> {
    let passed = history
        .observations
        .iter()
        .filter(|run| invariant::violations(&history.header, run).is_empty());
    passed
        .filter_map(|run| run.final_books?.left)
        .min()
        .filter(|left| *left < 0)
}
