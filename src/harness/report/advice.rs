//! Presents the advice of `flashlock advise`.

use serde_json::{Value as Json, json};

use super::Presentation;
use super::export::{self, terminal};
use super::section::{closest, java_reference, machine_limits, servers_cell, setup, shortlist};
use crate::harness::advise::{
    Basis, Candidate, Ranking, Rate, SaleRequirements, advise_on_sale, assumption, redis_advice,
    redis_in_front, tie, unmeasured, variations,
};
use crate::harness::document::{Cell, Status, Summary, Table};
use crate::harness::run::{Outcome, Run, format_number};
use crate::harness::text::{Text, text};

/// The most configurations that the table lists, and the most objections below it.
const RANKED_MAX: usize = 10;
const RULED_OUT_MAX: usize = 4;

/// Prints the advice on one screen, after all of its reasons if the presentation is verbose.
pub(crate) fn print(run: &Run, requirements: &SaleRequirements, presentation: &Presentation) {
    if presentation.verbose {
        advise_on_sale(run, requirements).print();
        println!();
    }
    print!(
        "{}",
        terminal::summary(&summary(run, requirements), presentation.options.lang)
    );
}

/// Returns the advice, with the measurements that it rests on.
pub(crate) fn json(run: &Run, requirements: &SaleRequirements) -> Json {
    let mut json = json!(advise_on_sale(run, requirements));
    let ranking = Ranking::new(run, requirements);
    json["requirements"] = json!(requirements);
    json["assumption"] = json!(assumption(run, requirements).map(|it| it.to_string()));
    json["redis_in_front"] =
        json!(redis_in_front(run, requirements).map(export::json::redis_in_front));
    json["measured_on"] = provenance(run, &ranking).to_string().into();

    for (group, candidates) in [
        ("ranked", &ranking.ranked),
        ("ruled_out", &ranking.ruled_out),
    ] {
        for (index, candidate) in candidates.iter().enumerate() {
            json[group][index]["rate"] = json!(candidate.rate().map(|rate| {
                let basis = match rate.basis {
                    Basis::Limit => "limit",
                    Basis::LowerBound => "lower_bound",
                    Basis::Estimate { .. } => "estimate",
                    Basis::OtherDelay { .. } => "other_delay",
                };
                json!({"per_s": rate.per_s, "basis": basis})
            }));
        }
    }
    json
}

fn summary(run: &Run, requirements: &SaleRequirements) -> Summary {
    let ranking = Ranking::new(run, requirements);
    let (headline, mut reasons) = match ranking.ranked.first() {
        Some(best) if best.is_shown_fast_enough() => (
            text!("advice-choice", row = best.row.label()),
            reasons(&ranking, best),
        ),
        Some(best) => (
            text!("advice-unproven-choice", row = best.row.label()),
            reasons(&ranking, best),
        ),
        None => (text!("own-sale-none"), Vec::from_iter(closest(&ranking))),
    };
    reasons.extend(redis_advice(run, requirements));

    let mut warnings = Vec::from_iter(assumption(run, requirements));
    warnings.extend(unmeasured(run, requirements, ranking.condition));
    warnings.extend(machine_limits(run));
    if run.outcome != Outcome::Held {
        warnings.push(run.outcome.summary());
    }

    let mut notes = objections(run, &ranking);
    let variations = variations(run, requirements);
    if !variations.is_empty() {
        notes.push(text!(
            "advice-alternatives",
            variations = Text::Clauses(variations)
        ));
    }
    Summary {
        warnings,
        tables: vec![table(&ranking)],
        notes,
        next: Some(text!("advice-more")),
        ..Summary::new(provenance(run, &ranking), headline, reasons)
    }
}

/// Names the database, the conditions and the machine behind the numbers.
fn provenance(run: &Run, ranking: &Ranking) -> Text {
    let conditions = [ranking.condition];
    let mut facts = [
        setup::deployment(run, &conditions),
        setup::load(run, &conditions),
    ]
    .concat();
    facts.extend(setup::machine_fact(run, "cpu").map(Text::from));
    facts.extend(setup::machine(run, &conditions));
    text!("advice-setup", facts = Text::List(facts))
}

fn reasons(ranking: &Ranking, best: &Candidate) -> Vec<Text> {
    let mut reasons = best.reasons();
    reasons.extend(tie(ranking));
    reasons.extend(java_reference(best.run, best.row));
    vec![Text::Sentences(reasons)]
}

fn table(ranking: &Ranking) -> Table {
    let headings = [
        text!("advice-rate"),
        text!("summary-servers"),
        text!("result"),
    ];
    let rows = ranking.ranked.iter().take(RANKED_MAX).map(|candidate| {
        let verdict = if candidate.is_shown_fast_enough() {
            Cell::status(Status::Good, text!("advice-meets"))
        } else if candidate.shortfall().is_none() && !candidate.is_latency_shown() {
            Cell::status(Status::Unknown, text!("advice-p99-unknown"))
        } else {
            Cell::status(Status::Unknown, text!("advice-not-shown"))
        };
        let rate = candidate.rate().map(Rate::label);
        let time = candidate
            .row
            .figure("time_to_sell_out_s")
            .filter(|_| candidate.row.trial.is_own_sale());
        let speed = rate
            .or(time.map(|seconds| text!("own-sale-sold-out", seconds = format_number(seconds))));
        vec![
            Cell::Text(candidate.row.label()),
            speed.map_or(Cell::Missing, Cell::Text),
            servers_cell(candidate.row),
            verdict,
        ]
    });
    Table::new(headings, rows)
}

/// Says why the simplest few of the configurations that are ruled out fail.
fn objections(run: &Run, ranking: &Ranking) -> Vec<Text> {
    let is_shortlisted = |it: &&Candidate| {
        it.row.trial.is_ordinary() || shortlist(run).any(|row| row.name == it.row.name)
    };
    let mut ruled_out: Vec<_> = ranking.ruled_out.iter().filter(is_shortlisted).collect();
    ruled_out.sort_by_key(|candidate| candidate.complexity());

    // Configurations that fail for the same reason share a line.
    let mut groups: Vec<(Vec<Text>, Vec<Text>)> = Vec::new();
    for candidate in ruled_out {
        let objections = candidate.objections();
        match groups.iter_mut().find(|(known, _)| *known == objections) {
            Some((_, rows)) => rows.push(candidate.row.label()),
            None => groups.push((objections, vec![candidate.row.label()])),
        }
    }
    groups
        .into_iter()
        .take(RULED_OUT_MAX)
        .map(|(objections, rows)| {
            text!(
                "advice-objection",
                rows = Text::abbreviated(rows, 1),
                objections = Text::Sentences(objections)
            )
        })
        .collect()
}
