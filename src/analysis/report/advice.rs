//! Presents the advice of `flashlock advise`.

use flashlock_document::export::terminal;
use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Conclusion, Outcome, Presentation, Summary, Table};
use flashlock_trial::definition::Transactions;
use flashlock_trial::metrics::refusal;
use flashlock_trial::queueing::Waits;
use serde_json::{Value as Json, json};

use super::export;
use super::section::{
    busy_machine, code_reference, demand_label, description, fit_cell, inconclusive,
    machine_limits, no_choice, servers_cell, setup, shortlist,
};
use crate::advise::{
    Basis, Candidate, Fit, Ranking, Speed, advise, advised_sale, assumed_delay, assumption,
    best_first, compare_command, if_sustained, missing_replication, unmeasured, variations,
    with_batched_statements,
};
use crate::by_id;
use crate::requirements::Requirements;
use crate::run::Run;

/// The most configurations that the table lists, and the most objections below it.
const RANKED_MAX: usize = 12;
const RULED_OUT_MAX: usize = 4;

/// Prints the advice on one screen, and then every configuration if the presentation is verbose.
pub fn print(run: &Run, given: &Requirements, presentation: &Presentation) {
    let screen = terminal::summary(&summary(run, given), presentation.lang);
    print!("{}", screen.trim_start());
    if presentation.verbose {
        println!();
        advise(run, &given.clone().with_default_delay(run)).print();
    }
}

/// Returns the advice, with the measurements that it rests on.
pub fn json(run: &Run, given: &Requirements) -> Json {
    let requirements = &given.clone().with_default_delay(run);
    let mut json = json!(advise(run, requirements));
    let ranking = Ranking::new(run, requirements).with_closest_first();
    json["assumption"] = json!(assumption(run, requirements).map(|it| it.to_string()));
    json["measured_on"] = provenance(run, &ranking).to_string().into();
    let answer = |sale: &Requirements| Ranking::new(run, sale).answer().map(answer_json);
    json["answer"] = json!(answer(requirements));
    json["answer_with_batched_statements"] =
        json!(with_batched_statements(run, requirements).and_then(|it| answer(&it)));
    json["delay_warning"] = json!(assumed_delay(run, given).map(|it| it.to_string()));
    json["warm_up"] = text!("advice-warm-up").to_string().into();
    json["compare_command"] = compare_command(run, requirements).into();

    for (group, candidates) in [
        ("ranked", &ranking.ranked),
        ("ruled_out", &ranking.ruled_out),
    ] {
        for (index, candidate) in candidates.iter().enumerate() {
            let assessment = candidate.assess();
            json[group][index]["holds"] = json!(assessment.holds());
            json[group][index]["assessment"] = export::conclusion::assessment(assessment);
            json[group][index]["refusals_per_s"] =
                json!(candidate.speed().and_then(Speed::refusals_per_s));
            json[group][index]["rate"] = json!(candidate.speed().map(|speed| {
                let basis = match speed.basis {
                    Basis::Limit => "limit",
                    Basis::LowerBound => "lower_bound",
                    Basis::Estimate { .. } => "estimate",
                    Basis::OtherDelay { .. } => "other_delay",
                };
                json!({"per_s": speed.rates.orders.per_s, "basis": basis})
            }));
        }
    }
    json
}

fn answer_json(answer: Candidate) -> Json {
    let assessment = answer.assess();
    json!({
        "name": answer.row.name,
        "holds": assessment.holds(),
        "assessment": export::conclusion::assessment(assessment),
        "assumed": answer.assumed().map(|it| it.to_string()),
    })
}

fn headline(answer: Candidate) -> Text {
    if answer.assess().fit <= Fit::Slow {
        text!("advice-choice", row = answer.row.label())
    } else {
        text!("advice-closest", row = answer.row.label())
    }
}

fn explain(answer: Candidate) -> Conclusion {
    let mut sentences = vec![description(answer.row)];
    sentences.extend(answer.reasons());
    sentences.extend(code_reference(answer.row));
    let mut reasons = vec![Text::Sentences(sentences)];
    reasons.extend(answer.assumed());
    Conclusion::new(headline(answer), reasons)
}

/// Names the design. If the reader's extra statements decide against `batch`, it also judges them as the guide
/// writes them, and puts that first.
fn conclusions(run: &Run, requirements: &Requirements) -> Vec<Conclusion> {
    let ranking = &Ranking::new(run, requirements);
    let answer = if run.is_own_sale() {
        ranking.recommended()
    } else {
        ranking.answer()
    };
    let Some(answer) = answer else {
        return vec![if run.is_ranked() {
            no_choice(ranking)
        } else {
            Conclusion::new(text!("summary-no-recommendation"), Vec::new())
        }];
    };
    let rewritten = with_batched_statements(run, requirements);
    let Some(batch) = rewritten
        .as_ref()
        .and_then(|it| Ranking::new(run, it).answer())
    else {
        return vec![explain(answer)];
    };

    let mut per_batch = explain(batch);
    per_batch.headline = text!("advice-statements-per-batch", answer = per_batch.headline);
    per_batch.reasons.insert(0, text!("advice-spring-shop"));
    let details = [Some(description(answer.row)), code_reference(answer.row)];
    let per_order = vec![
        headline(answer),
        Text::Sentences(details.into_iter().flatten().collect()),
    ];
    vec![
        per_batch,
        Conclusion::new(text!("advice-statements-per-order"), per_order),
    ]
}

fn summary(run: &Run, given: &Requirements) -> Summary {
    let requirements = &given.clone().with_default_delay(run);
    // The table and its notes must agree with the first conclusion.
    let advised = advised_sale(run, requirements);
    let ranking = Ranking::new(run, &advised);
    let sale = demand_label(requirements.demand());
    let mut warnings = Vec::from_iter(assumed_delay(run, given));
    if *given == Requirements::default() {
        warnings.push(text!("advice-no-requirements"));
    }
    if !run.is_own_sale() {
        warnings.push(if requirements.describes_sale() {
            text!("advice-sale", sale = sale)
        } else {
            text!("advice-default-sale", sale = sale)
        });
    }
    warnings.extend(
        ranking
            .recommended()
            .or_else(|| ranking.closest())
            .as_ref()
            .and_then(if_sustained),
    );
    warnings.extend(assumption(run, &advised));
    warnings.push(text!("advice-warm-up"));
    warnings.extend(unmeasured(run, requirements, ranking.condition));
    warnings.extend(missing_replication(run, requirements));
    warnings.extend(machine_limits(run));
    if run.outcome != Outcome::Held {
        warnings.push(run.outcome.summary());
        warnings.extend(inconclusive::causes(run));
    }

    let mut notes = objections(run, &ranking);
    let variations = variations(run, &advised);
    if !variations.is_empty() {
        notes.push(text!(
            "advice-alternatives",
            variations = Text::Clauses(variations)
        ));
    }
    notes.extend([provenance(run, &ranking), text!("advice-more")]);
    let next = if run.is_own_sale() {
        text!("advice-run-own-sale")
    } else {
        notes.push(text!("advice-measure"));
        compare_command(run, requirements).into()
    };
    Summary {
        alert: None,
        setup: Text::EMPTY,
        conclusions: conclusions(run, requirements),
        warnings,
        tables: vec![table(&ranking)],
        lines_max: Summary::LINES_MAX,
        notes,
        next: Some(next),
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
    facts.extend(setup::machine(run, &conditions));
    let mut sentences = Vec::from_iter(run.is_built_in().then(|| text!("advice-built-in")));
    sentences.extend(busy_machine(run));
    sentences.push(text!("advice-setup", facts = Text::List(facts)));
    Text::Sentences(sentences)
}

/// Lists the candidates that meet every requirement, except perhaps for their speed. Of those that the run
/// cannot judge, it shows at most the answer.
fn table(ranking: &Ranking) -> Table {
    let headings = [
        text!("advice-rate"),
        by_id::metric(refusal::RATE),
        text!("advice-wait"),
        text!("summary-servers"),
        text!("result"),
    ];
    let rows = best_first(ranking.eligible().collect())
        .into_iter()
        .enumerate()
        .filter(|(rank, it)| *rank == 0 || it.assess().fit != Fit::Unmeasured)
        .take(RANKED_MAX)
        .map(|(_, candidate)| {
            vec![
                Cell::Text(match candidate.row.trial.transactions() {
                    Transactions::Ordinary => candidate.row.design_label(),
                    Transactions::Flashlock => candidate.row.label(),
                }),
                candidate
                    .speed()
                    .map(Speed::label)
                    .map_or(Cell::Missing, Cell::Text),
                Cell::number(candidate.speed().and_then(Speed::refusals_per_s)),
                Cell::number(candidate.assess().waits.map(Waits::longest_s)),
                servers_cell(candidate.row),
                fit_cell(&candidate),
            ]
        });
    Table::new(headings, rows)
}

/// Says why the simplest few of the configurations that are ruled out fail.
fn objections(run: &Run, ranking: &Ranking) -> Vec<Text> {
    let is_shortlisted = |it: &&Candidate| {
        it.row.trial.transactions() == Transactions::Ordinary
            || shortlist(run).any(|row| row.name == it.row.name)
    };
    let mut ruled_out: Vec<_> = ranking.ruled_out.iter().filter(is_shortlisted).collect();
    // The table shows those that are only too slow.
    ruled_out.retain(|it| !it.objections_besides_speed().is_empty());
    ruled_out.sort_by_key(|candidate| candidate.complexity());

    // Configurations that fail for the same reason share a line.
    let mut groups: Vec<(Vec<Text>, Vec<Text>)> = Vec::new();
    for candidate in ruled_out {
        let objections = candidate.objections_besides_speed();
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::advise::built_in_run;

    fn postgres() -> Run {
        built_in_run(&Requirements::default()).unwrap()
    }

    fn advice(run: &Run, requirements: &str) -> Json {
        json(run, &toml::from_str(requirements).unwrap())
    }

    #[test]
    fn a_file_without_a_delay_is_judged_at_1_ms() {
        let run = postgres();
        for sale in ["stock = 100", "stock = 100\nzones = 1"] {
            let mut assumed = advice(&run, sale);
            let note = assumed["delay_warning"].take().to_string();
            assert!(note.contains("round trip of 1 ms"), "{note}");
            assert_eq!(assumed, advice(&run, &format!("{sale}\nrtt_ms = 1")));

            let local = advice(&run, &format!("{sale}\nrtt_ms = 0"));
            assert_ne!(assumed["ranked"], local["ranked"]);
        }
    }

    #[test]
    fn a_design_that_is_too_slow_is_never_a_first_choice() {
        let sale = "stock = 10000\nbuyers = 50000\npeak_rate_per_s = 5000\ndatabase = 'mysql'\n\
                    transactions = 'ordinary'\nbatching = false";
        let run = built_in_run(&toml::from_str(sale).unwrap()).unwrap();
        let variations = advice(&run, sale)["would_change_it"].to_string();
        assert!(
            variations.contains("ten times the stock: none (the closest is"),
            "{variations}"
        );
    }

    #[test]
    fn no_delay_is_added_to_sqlite_or_to_a_run_with_its_own() {
        let mut run = postgres();
        let sqlite = advice(&run, "database = 'sqlite'");
        assert!(sqlite["requirements"]["rtt_ms"].is_null() && sqlite["delay_warning"].is_null());

        run.plan.conditions.rtt_ms = Some(5.0);
        let note = advice(&run, "stock = 5")["delay_warning"].to_string();
        assert!(note.contains("round trip of 5 ms"), "{note}");
    }
}
