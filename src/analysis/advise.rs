//! Recommends a configuration for a sale's requirements, from the measurements of a run.
//!
//! | Modules | Job |
//! |---|---|
//! | `candidate` | Evaluates one configuration: its rates, whether it holds the sale, and the objections to it |
//! | `ranking` | Orders the candidates, under the run's condition that matches the requirements |
//! | `answer` | Names one design, and the delay that it assumes |
//! | `map` | Applies that order to sales of many sizes |
//! | `follow_up` | Chooses the later trials of a running comparison, by the same order |

mod answer;
mod candidate;
pub mod follow_up;
mod map;
mod ranking;
#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;

use flashlock_document::text::{Language, Text, text};
use flashlock_document::{Outcome, format_number};
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::strategy::Server;
use flashlock_trial::definition::Transactions;
use flashlock_trial::queueing::ARRIVALS_S;
use serde::Serialize;
use strum::IntoEnumIterator;

pub(crate) use self::answer::{
    advised_sale, assumed_delay, compare_command, with_batched_statements,
};
pub(crate) use self::candidate::{Assessment, Basis, Candidate, Fit, Speed, flag_caveat};
pub(crate) use self::map::{Check, Effort, MapCell, map, map_of, most_named, service_reach};
pub(crate) use self::ranking::{Field, Ranking, best_first, unmeasured};
use crate::requirements::{Loss, Requirements};
use crate::run::{Row, Run, load_built_in, load_run_or_report};

/// A run's configurations, ranked for a set of requirements.
#[derive(Debug, Serialize)]
pub struct Advice {
    /// The outcome of the run. An invalid run does not support any recommendation.
    pub outcome: Outcome,
    /// The requirements that the advice is for.
    pub requirements: Requirements,
    /// The configurations that meet the requirements, best first. If none holds the sale, the first is
    /// the closest that sells its units in time, and its reasons say what it lacks.
    pub ranked: Vec<Choice>,
    /// The configurations that fail a requirement or are not shown to be safe.
    pub ruled_out: Vec<Choice>,
    /// The changes to the requirements that would put another configuration first.
    pub would_change_it: Vec<String>,
}

/// A configuration with the reasons for or against it.
#[derive(Debug, Serialize)]
pub struct Choice {
    /// The name of the configuration's row in the report.
    pub name: String,
    /// The reasons, in English. Their wording may change.
    pub reasons: Vec<String>,
}

/// A change to one requirement.
#[derive(Clone, Copy, strum::EnumIter)]
enum Variation {
    Sustained,
    LessStock,
    MoreStock,
    TolerateLoss,
    AllServers,
    NoFairness,
    NoFailover,
    NoDelay,
    AllowBatching,
    ForbidBatching,
}

/// Ranks the safe configurations that hold the sale and meet the other `requirements`, by fewest
/// extra servers and then from the simplest.
pub fn advise(run: &Run, requirements: &Requirements) -> Advice {
    let ranking = Ranking::new(run, requirements).with_closest_first();
    let choice = |row: &Row, reasons: Vec<Text>| Choice {
        name: row.name.clone(),
        reasons: reasons.iter().map(Text::to_string).collect(),
    };
    let ranked = ranking.ranked.iter().map(|candidate| {
        let mut reasons = candidate.reasons();
        reasons.extend(candidate.assumed());
        reasons.extend(if_sustained(candidate));
        reasons.extend(unmeasured(run, requirements, ranking.condition));
        reasons.extend(missing_replication(run, requirements));
        choice(candidate.row, reasons)
    });
    Advice {
        outcome: run.outcome,
        requirements: requirements.clone(),
        ranked: ranked.collect(),
        ruled_out: ranking
            .ruled_out
            .iter()
            .map(|it| choice(it.row, it.objections()))
            .collect(),
        would_change_it: variations(run, requirements)
            .iter()
            .map(Text::to_string)
            .collect(),
    }
}

/// Reads what `flashlock advise` works on. Without `run`, it takes the closest published one. Without a
/// file of `requirements`, it prompts for them at a terminal, and otherwise takes those of the run.
///
/// Fails if the run is a quick one, which lacks the rates that a prediction needs.
pub fn read_inputs(
    run: Option<&Path>,
    faults: Option<&Path>,
    requirements: Option<&Path>,
    language: Language,
) -> io::Result<(Run, Requirements)> {
    // Both runs are read first, so that a wrong path does not waste the answers to the prompt.
    let run = run.map(load_run_or_report).transpose()?;
    if let Some(run) = run.as_ref().filter(|run| !run.plan.has_map()) {
        let message = text!("advice-needs-map", command = answer::standard_command(run));
        return Err(io::Error::other(message.render(language)));
    }
    let faults = faults.map(load_faults).transpose()?;
    let requirements = Requirements::read(requirements, language)?
        .or_else(|| run.as_ref().map(Requirements::of))
        .unwrap_or_default();

    let mut run = run.map_or_else(|| built_in_run(&requirements), Ok)?;
    if let Some(other) = faults {
        run.add_faults_of(other);
    }
    Ok((run, requirements))
}

fn load_faults(path: &Path) -> io::Result<Run> {
    let run = load_run_or_report(path)?;
    if run.faults().is_empty() {
        let message = format!("--faults: {} has no fault scenario", path.display());
        return Err(io::Error::other(message));
    }
    Ok(run)
}

/// Returns the published run that is most like the reader's deployment.
pub(crate) fn built_in_run(requirements: &Requirements) -> io::Result<Run> {
    // Only the replicated run has the outages, which ordinary transactions do not meet.
    let needs_outages = requirements.failover && !requirements.is_ordinary();
    let wants_replicas = requirements.replicated.unwrap_or(needs_outages);
    let family = requirements.database.unwrap_or_default().family();
    let differences = |run: &Run| {
        (
            run.database().map(DatabaseKind::family) != Some(family),
            run.is_replicated() != wants_replicas,
        )
    };
    let closest = load_built_in()?.into_iter().min_by_key(differences);
    closest.ok_or_else(|| io::Error::other("no rates are built in; name a run with --run"))
}

/// Warns if the reader's servers span several zones, and those of the run had no replicas.
pub(crate) fn missing_replication(run: &Run, requirements: &Requirements) -> Option<Text> {
    (requirements.zones > 1 && run.has_single_nodes()).then(|| text!("reason-not-replicated"))
}

/// Says how `candidate` fares in [`Requirements::sustained`], if there is such a sale.
pub(crate) fn if_sustained(candidate: &Candidate) -> Option<Text> {
    let requirements = &candidate.requirements.sustained()?;
    let assessment = Candidate {
        requirements,
        ..*candidate
    }
    .assess();
    let wait = assessment.waits.map(|it| format_number(it.longest_s()));
    let result = match wait {
        Some(wait) if assessment.fit == Fit::Holds => text!("sustained-holds", wait = wait),
        Some(wait) => text!("sustained-misses", wait = wait),
        None => text!("reason-not-shown"),
    };
    Some(text!(
        "sustained-sale",
        seconds = ARRIVALS_S,
        buyers = format_number(requirements.demand().buyers),
        result = result
    ))
}

/// Says what the advice takes for granted about the reader's transactions.
pub(crate) fn assumption(run: &Run, requirements: &Requirements) -> Option<Text> {
    match requirements.transactions {
        _ if run.is_remote() => None,
        None => Some(text!("assumption-default")),
        Some(Transactions::Flashlock) => None,
        Some(Transactions::Ordinary) if requirements.are_statements_batched => Some(text!(
            "assumption-batched-statements",
            count = u64::from(requirements.extra_statements)
        )),
        Some(Transactions::Ordinary) => {
            let mut sentences = vec![text!(
                "assumption-ordinary",
                count = u64::from(requirements.extra_statements)
            )];
            if requirements.batching != Some(false) && !has_ordinary_batch(run) {
                sentences.push(text!("assumption-no-batch"));
            }
            Some(Text::Sentences(sentences))
        }
    }
}

fn has_ordinary_batch(run: &Run) -> bool {
    run.choices()
        .chain(run.ordinary())
        .any(|row| row.trial.is_ordinary_batch())
}

/// Returns each change to one requirement that gives another first choice, with that choice.
pub(crate) fn variations(run: &Run, requirements: &Requirements) -> Vec<Text> {
    let first = |requirements: &Requirements| {
        let ranking = Ranking::new(run, requirements);
        if let Some(best) = ranking.recommended() {
            return Some(best.row.label());
        }
        let closest = ranking.answer().filter(|_| !run.is_own_sale())?;
        Some(text!("advice-only-closest", row = closest.row.label()))
    };
    let recommended = first(requirements);
    Variation::iter()
        .filter(|variation| variation.is_measured(run))
        .filter_map(|variation| {
            let best = first(&variation.apply(run, requirements.clone()));
            let is_changed = best != recommended;
            let best = best.unwrap_or(text!("advice-nothing"));
            is_changed.then(|| text!("labelled", label = variation.label(), content = best))
        })
        .collect()
}

impl Advice {
    /// Prints the advice to standard output, in English.
    pub fn print(&self) {
        println!("{}", self.outcome.summary());
        print_choices(text!("advice-ranked"), &self.ranked);
        print_choices(text!("advice-ruled-out"), &self.ruled_out);

        if !self.would_change_it.is_empty() {
            println!("\n{}", text!("advice-variations"));
        }
        for variation in &self.would_change_it {
            println!("  {variation}");
        }
    }
}

fn print_choices(title: Text, choices: &[Choice]) {
    println!("\n{title}");
    if choices.is_empty() {
        println!("  {}", text!("advice-nothing"));
    }
    for (choice, rank) in choices.iter().zip(1..) {
        println!("{rank:>3}. {}", choice.name);
        for reason in &choice.reasons {
            println!("       {reason}");
        }
    }
}

impl Variation {
    /// Returns whether `run` has the results that the changed requirements would be judged by.
    fn is_measured(self, run: &Run) -> bool {
        match self {
            Self::Sustained | Self::LessStock | Self::MoreStock => !run.is_own_sale(),
            Self::AllowBatching => run.choices().chain(run.ordinary()).any(Row::is_batched),
            Self::ForbidBatching => run.choices().any(|row| !row.is_batched()),
            Self::NoDelay => !run.is_own_sale(),
            _ => true,
        }
    }

    fn apply(self, run: &Run, mut requirements: Requirements) -> Requirements {
        match self {
            Self::Sustained => return requirements.sustained().unwrap_or(requirements),
            Self::LessStock => requirements.stock /= 10.0,
            Self::MoreStock => requirements.stock *= 10.0,
            Self::TolerateLoss => requirements.tolerated_loss = Loss::Second,
            Self::AllServers => {
                requirements.servers = Server::iter().map(<&str>::from).map(String::from).collect();
            }
            Self::NoFairness => requirements.fairness = false,
            Self::NoFailover => requirements.failover = false,
            Self::NoDelay => requirements.rtt_ms = Some(0.0),
            Self::AllowBatching => {
                requirements.batching = Some(true);
                requirements
                    .transactions
                    .take_if(|_| !has_ordinary_batch(run));
            }
            Self::ForbidBatching => requirements.batching = Some(false),
        }
        requirements
    }

    fn label(self) -> Text {
        match self {
            Self::Sustained => text!("variation-sustained", seconds = ARRIVALS_S),
            Self::LessStock => text!("variation-less-stock"),
            Self::MoreStock => text!("variation-more-stock"),
            Self::TolerateLoss => text!("variation-tolerate-loss"),
            Self::AllServers => text!("variation-all-servers"),
            Self::NoFairness => text!("variation-no-fairness"),
            Self::NoFailover => text!("variation-no-failover"),
            Self::NoDelay => text!("variation-no-delay"),
            Self::AllowBatching => text!("variation-batching"),
            Self::ForbidBatching => text!("variation-no-batching"),
        }
    }
}
