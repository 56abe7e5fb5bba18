//! Each stored history gives its expected findings and remedies.

use std::collections::BTreeMap;

use serde::Deserialize;
use strum::IntoEnumIterator;

use super::notation;
use crate::history::{
    Answer, Attempt, Event, EventKind, FORMAT, Header, History, Lane, Observation, Promises,
    Repetition, Site, StockTaken,
};
use crate::remedy::Remedy;
use crate::results::Audit;
use crate::trial::{Experiment, Flow, Trial, Walk};

const TIMELINES: &str = include_str!("timelines.toml");
const WALKS: &str = include_str!("walks.toml");

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Case {
    findings: Vec<String>,
    shows: String,
    promises: Promises,
    experiment: Option<Experiment>,
    flow: Option<Flow>,
    quantity: Option<i64>,
    timeline: String,
    unsent: Option<String>,
    books: String,
    final_books: Option<String>,
    unanswered: Option<String>,
    unrecovered: Option<String>,
    repetition: Option<Repetition>,
    stock: i64,
    stock_taken: Option<StockTaken>,
    walk: String,
    /// The books of an earlier run, in which a job changed other orders or a request timed out.
    spoiled: Option<String>,
    timed_out: Option<String>,
    background: Vec<String>,
    not_applicable: Vec<Experiment>,
    /// The outcome under `--strict`.
    strict: Option<String>,
}

impl Case {
    fn audit(&self) -> Audit {
        let mut header = Header {
            format: FORMAT,
            is_strict: self.strict.is_some(),
            promises: self.promises,
            stock_taken: self.stock_taken,
            ..Header::default()
        };
        let observation = match self.experiment {
            Some(experiment) => {
                let (observation, sites) = self.trial(experiment);
                header.behavior.sites.insert(observation.trial.flow, sites);
                observation
            }
            None => self.walk(),
        };
        header.experiments = vec![observation.trial.experiment];
        header.experiments.extend(&self.not_applicable);
        header.planned = vec![observation.trial.clone()];
        // The checks may rely only on what a history stores.
        let stored: Observation =
            serde_json::from_value(serde_json::to_value(observation).unwrap()).unwrap();
        let earlier = |books: &Option<String>, doubt: &str| {
            Vec::from_iter(books.as_deref().map(|books| Observation {
                final_books: Some(notation::books(books)),
                doubt: Some(doubt.to_string()),
                ..stored.clone()
            }))
        };
        Audit::new(&History {
            observations: [
                earlier(&self.timed_out, "a request timed out"),
                vec![stored.clone(); 2],
            ]
            .concat(),
            spoiled: earlier(&self.spoiled, "a job changed orders"),
            background: self.background.clone(),
            is_finished: true,
            ..History::new(header)
        })
    }

    fn walk(&self) -> Observation {
        let entries = Vec::from_iter(self.walk.lines().enumerate().map(notation::entry));
        let walk = Walk::new(
            self.stock,
            entries.iter().map(|it| it.taken.clone()).collect(),
        );
        Observation {
            final_books: entries.last().map(|it| it.books[0]),
            entries,
            ..Observation::new(Trial::of_walk(walk, None))
        }
    }

    fn trial(&self, experiment: Experiment) -> (Observation, Vec<Site>) {
        let events = Vec::from_iter(self.timeline.lines().map(notation::event));
        let of_a = || events.iter().filter(|it| it.lane == Lane::A);
        let unsent = self.unsent.as_deref().map(notation::command);
        let sites = notation::sites(of_a().filter_map(Event::command).chain(&unsent));
        let held = of_a()
            .skip_while(|it| !it.is_interference())
            .find_map(Event::command)
            .unwrap();
        let position = sites
            .iter()
            .find(|it| it.text == held.text)
            .map(|it| it.position.clone());
        let trial = Trial {
            quantity: self.quantity,
            ..Trial::new(experiment, self.flow.unwrap_or(Flow::Purchase), position)
        };
        let observation = Observation {
            is_reached: true,
            attempts: self.attempts(&trial, &events),
            books: Some(notation::books(&self.books)),
            final_books: Some(notation::books(
                self.final_books.as_ref().unwrap_or(&self.books),
            )),
            unanswered: self.unanswered.clone(),
            unrecovered: self.unrecovered.clone(),
            repetition: self.repetition.clone(),
            events,
            ..Observation::new(trial)
        };
        (observation, sites)
    }

    fn attempts(&self, trial: &Trial, events: &[Event]) -> Vec<Attempt> {
        let has_two_users = matches!(
            trial.experiment,
            Experiment::Interleaving
                | Experiment::CriticalSection
                | Experiment::CancelBuy
                | Experiment::Lease
        );
        let late = Attempt {
            buyer: 9,
            flow: Flow::Purchase,
            answer: Answer::Refused,
            is_late: true,
            longest_request_ms: 1,
            is_sold_out: true,
        };
        let early = events.iter().filter_map(|event| {
            let EventKind::Response { answer, .. } = event.kind else {
                return None;
            };
            let is_rival = event.lane == Lane::B;
            Some(Attempt {
                buyer: u64::from(is_rival && has_two_users),
                flow: if is_rival {
                    trial.rival_flow()
                } else {
                    trial.flow
                },
                answer,
                is_late: false,
                is_sold_out: answer == Answer::Refused,
                ..late
            })
        });
        early
            .chain(self.final_books.as_ref().map(|_| late))
            .collect()
    }
}

fn cases(file: &str) -> BTreeMap<String, Case> {
    toml::from_str(file).unwrap()
}

fn assert_expected_findings(file: &str) {
    let mut wrong = Vec::new();
    for (name, case) in cases(file) {
        let audit = case.audit();
        let findings = Vec::from_iter(audit.findings.iter().map(|it| {
            let finding = serde_json::to_value(it).unwrap();
            ["severity", "symptom", "remedy"]
                .map(|field| finding[field].as_str().unwrap())
                .join(" ")
        }));
        let summary = super::coverage::summary(&audit);
        let outcome = format!("{:?}", audit.outcome);
        if findings != case.findings
            || case.strict.is_some_and(|it| it != outcome)
            || !summary.contains(&case.shows)
        {
            wrong.push(format!("{name}: {outcome}, {findings:?}\n{summary}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn each_timeline_has_its_findings() {
    assert_expected_findings(TIMELINES);
}

#[test]
fn each_walk_has_its_findings() {
    assert_expected_findings(WALKS);
}

#[test]
fn nothing_that_was_seen_or_skipped_is_hidden() {
    assert_expected_findings(include_str!("gaps.toml"));
}

#[test]
fn each_remedy_has_a_history() {
    let all = cases(TIMELINES)
        .into_values()
        .chain(cases(WALKS).into_values());
    let given = Vec::from_iter(all.flat_map(|it| it.audit().findings).map(|it| it.remedy));
    assert_eq!(
        Vec::from_iter(Remedy::iter().filter(|it| !given.contains(it))),
        []
    );
}
