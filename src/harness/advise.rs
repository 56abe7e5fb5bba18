//! Recommends a configuration for a sale's requirements, from the measurements of a run.

mod candidate;
mod requirements;

use serde::Serialize;
use strum::IntoEnumIterator;

use self::candidate::Candidate;
pub use self::requirements::{Loss, Requirements};
use crate::domain::strategy::Server;
use crate::harness::run::{Outcome, Row, Run};
use crate::harness::text::{Text, text};

/// A run's configurations, ranked for a set of requirements.
#[derive(Debug, Serialize)]
pub struct Advice {
    /// The outcome of the run. An invalid run does not support any recommendation.
    pub outcome: Outcome,
    /// The requirements that the advice is for.
    pub requirements: Requirements,
    /// The configurations that meet the requirements, best first.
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

/// The translatable form of [`Advice`], which reports use.
pub(crate) struct Ranking<'a> {
    pub ranked: Vec<Assessment<'a>>,
    pub ruled_out: Vec<Assessment<'a>>,
}

/// The translatable form of [`Choice`].
pub(crate) struct Assessment<'a> {
    pub row: &'a Row,
    pub reasons: Vec<Text>,
}

/// A change to one requirement.
#[derive(Clone, Copy, strum::EnumIter)]
enum Variation {
    LessStock,
    MoreStock,
    TolerateLoss,
    AllServers,
    NoFairness,
    NoFailover,
    SingleZone,
}

/// Ranks the configurations that meet `requirements` by fewest extra servers, then by significant
/// differences in throughput. Ties go to the fewest servers in total, then to the simplest
/// strategy.
///
/// Leaves [`Advice::would_change_it`] empty; [`advise_and_vary`] fills it.
pub fn advise(run: &Run, requirements: &Requirements) -> Advice {
    let ranking = rank(run, requirements);
    Advice {
        outcome: run.outcome,
        requirements: requirements.clone(),
        ranked: ranking.ranked.iter().map(Assessment::to_choice).collect(),
        ruled_out: ranking
            .ruled_out
            .iter()
            .map(Assessment::to_choice)
            .collect(),
        would_change_it: Vec::new(),
    }
}

/// Ranks like [`advise`], then varies one requirement at a time and records each variation that
/// changes the recommendation.
pub fn advise_and_vary(run: &Run, requirements: &Requirements) -> Advice {
    let mut advice = advise(run, requirements);
    let recommended = advice.ranked.first().map(|choice| &choice.name);

    for variation in Variation::iter() {
        let varied = variation.apply(requirements.clone());
        let best = rank(run, &varied).ranked.first().map(|best| best.row);
        if best.map(|row| &row.name) != recommended {
            let best = best.map_or(text!("advice-nothing"), Row::label);
            advice
                .would_change_it
                .push(format!("{}: {best}", variation.label()));
        }
    }
    advice
}

/// Ranks like [`advise`], but keeps the rows and leaves the reasons translatable.
pub(crate) fn rank<'a>(run: &'a Run, requirements: &Requirements) -> Ranking<'a> {
    let mut qualified = Vec::new();
    let mut ruled_out = Vec::new();
    for row in run.choices() {
        let candidate = Candidate {
            run,
            row,
            requirements,
        };
        let reasons = candidate.objections();
        if reasons.is_empty() {
            qualified.push(candidate);
        } else {
            ruled_out.push(Assessment { row, reasons });
        }
    }

    let qualified = best_first(qualified);
    let mut ranked: Vec<_> = qualified
        .iter()
        .map(|candidate| Assessment {
            row: candidate.row,
            reasons: candidate.reasons(),
        })
        .collect();

    if let [best, others @ ..] = qualified.as_slice() {
        let tied: Vec<_> = others
            .iter()
            .filter(|other| best.is_tied_with(other))
            .map(|other| other.row.label())
            .collect();
        if !tied.is_empty() {
            ranked[0]
                .reasons
                .push(text!("reason-tied", rows = Text::List(tied)));
        }
    }
    Ranking { ranked, ruled_out }
}

/// Returns the best configuration for the default requirements, if the run supports one.
pub(crate) fn recommend(run: &Run) -> Option<&Row> {
    let best = rank(run, &Requirements::default()).ranked.first()?.row;
    (run.outcome == Outcome::Held).then_some(best)
}

/// Orders the candidates by repeatedly taking the simplest one that no remaining one outperforms.
///
/// A comparison sort would not work, because "no significant difference" is not transitive.
fn best_first<'a, 'r>(mut remaining: Vec<Candidate<'a, 'r>>) -> Vec<Candidate<'a, 'r>> {
    remaining.sort_by_key(Candidate::complexity);

    let mut ranked = Vec::new();
    while !remaining.is_empty() {
        let best = remaining
            .iter()
            .position(|candidate| !remaining.iter().any(|other| other.outperforms(candidate)));
        ranked.push(remaining.remove(best.unwrap_or(0)));
    }
    ranked
}

impl Advice {
    /// Prints the advice to standard output, in English.
    pub fn print(&self) {
        println!("{}", self.outcome.says());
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

impl Assessment<'_> {
    fn to_choice(&self) -> Choice {
        Choice {
            name: self.row.name.clone(),
            reasons: self.reasons.iter().map(Text::to_string).collect(),
        }
    }
}

impl Variation {
    fn apply(self, mut requirements: Requirements) -> Requirements {
        match self {
            Self::LessStock => requirements.stock /= 10.0,
            Self::MoreStock => requirements.stock *= 10.0,
            Self::TolerateLoss => requirements.tolerated_loss = Loss::Second,
            Self::AllServers => {
                requirements.servers = Server::iter().map(<&str>::from).map(String::from).collect();
            }
            Self::NoFairness => requirements.fairness = false,
            Self::NoFailover => requirements.failover = false,
            Self::SingleZone => requirements.zones = 1,
        }
        requirements
    }

    fn label(self) -> Text {
        match self {
            Self::LessStock => text!("variation-less-stock"),
            Self::MoreStock => text!("variation-more-stock"),
            Self::TolerateLoss => text!("variation-tolerate-loss"),
            Self::AllServers => text!("variation-all-servers"),
            Self::NoFairness => text!("variation-no-fairness"),
            Self::NoFailover => text!("variation-no-failover"),
            Self::SingleZone => text!("variation-single-zone"),
        }
    }
}
