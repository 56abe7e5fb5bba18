//! The report on a reader's own sale (`compare --requirements`).

use flashlock_document::text::{Text, text};
use flashlock_document::{
    Cell, Chart, Conclusion, LineChart, MISSING, Plot, Section, Series, Status, Summary, Table,
    format_number,
};
use flashlock_service::domain::activity::Booking;
use flashlock_trial::definition::{Front, Transactions};
use flashlock_trial::metric;
use flashlock_trial::metrics::{LATENCY, OWN_SALE};
use flashlock_trial::queueing::Demand;
use flashlock_trial::spike::{PATIENCE, SALE_LIMIT};

use super::decision::{servers_cell, stall_label};
use super::explanation::{code_reference, description};
use super::performance::metrics_table;
use super::{command, notes, setup};
use crate::advise::{Candidate, Fit, Ranking, assumption, best_first, flag_caveat, variations};
use crate::requirements::Requirements;
use crate::run::{Condition, Row, Run, Stall};

pub(super) fn summary(run: &Run, dir: &str) -> Summary {
    let requirements = Requirements::of(run);
    let ranking = Ranking::new(run, &requirements);
    let candidates = [
        ranking.ranked.clone(),
        best_first(ranking.ruled_out.clone()),
    ]
    .concat();

    let mut conclusion = conclusion(run, &ranking);
    let is_ranked = run.is_ranked();
    if is_ranked {
        conclusion.reasons.extend(fast_but_ruled_out(&ranking));
        conclusion.reasons.extend(alternatives(run, &requirements));
    }
    let featured = ranking.recommended().or_else(|| ranking.closest());

    let mut notes = Vec::from_iter(featured.filter(|_| is_ranked).map(|it| risks(run, it.row)));
    notes.extend(notes::derived(&notes));
    notes.extend(notes::not_run(run));
    notes.extend(assumption(run, &requirements));
    notes.push(provenance(run));
    Summary {
        alert: None,
        lines_max: usize::MAX,
        setup: header(run, &requirements),
        conclusions: vec![conclusion],
        warnings: overload(&ranking).into_iter().collect(),
        tables: vec![table(&candidates)],
        notes,
        next: Some(text!(
            "own-sale-repeat",
            command = command::command(run, dir)
        )),
    }
}

/// Tabulates every metric of the sale.
pub(super) fn details(run: &Run) -> Option<Section> {
    let rows: Vec<_> = run.choices().collect();
    let note = text!(
        "own-sale-note",
        patience = PATIENCE.as_secs(),
        limit = SALE_LIMIT.as_secs()
    );
    (!rows.is_empty()).then(|| Section::new(text!("own-sale-title"), note, sale_table(run, &rows)))
}

pub(super) fn sale_table(run: &Run, rows: &[&Row]) -> Table {
    let shown = [
        metric::OFFERED_PER_S,
        metric::ACCEPTED_P99_MS,
        metric::LATE_P99_MS,
    ];
    let mut metrics = OWN_SALE.to_vec();
    metrics.extend(LATENCY.iter().filter(|metric| shown.contains(&metric.name)));
    metrics_table(run, &metrics, rows)
}

pub(super) fn load_label(row: &Row) -> Option<Text> {
    row.trial.demand().map(demand_label)
}

pub(in crate::report) fn demand_label(demand: Demand) -> Text {
    text!(
        "own-sale-load",
        units = format_number(demand.units),
        buyers = format_number(demand.buyers),
        seconds = format_number(demand.buyers / demand.buyers_per_s)
    )
}

/// Only a design that is shown to answer winners and losers in time gets a tick.
pub(in crate::report) fn fit_cell(candidate: &Candidate) -> Cell {
    let assessment = candidate.assess();
    match assessment.fit {
        Fit::Fails => Cell::status(Status::Bad, text!("fit-fails")),
        _ if !candidate.objections().is_empty() => {
            Cell::status(Status::Bad, text!("fit-ruled-out"))
        }
        Fit::Holds if assessment.ignores_losers => {
            Cell::status(Status::Unknown, text!("fit-losers-unknown"))
        }
        Fit::Holds => Cell::status(Status::Good, text!("fit-holds")),
        Fit::Slow if assessment.sale.is_some() => {
            Cell::status(Status::Unknown, text!("fit-was-slow"))
        }
        Fit::Slow => Cell::status(Status::Unknown, text!("fit-slow")),
        Fit::Marginal => Cell::status(Status::Unknown, text!("map-marginal")),
        Fit::Unmeasured => Cell::status(Status::Unknown, text!("fit-unmeasured")),
    }
}

/// Shows the time to sell out, or else the units that were sold.
fn sell_out_cell(row: &Row) -> Cell {
    let units = row
        .figure(metric::UNITS_SOLD)
        .map_or(MISSING.to_string(), format_number);
    match row.figure(metric::TIME_TO_SELL_OUT_S) {
        Some(seconds) => Cell::text(format!("{} s", format_number(seconds))),
        None => Cell::Text(text!("own-sale-unsold", units = units)),
    }
}

fn header(run: &Run, requirements: &Requirements) -> Text {
    let mut deployment = setup::deployment(run, &[Condition::BASE]);
    deployment.push(match requirements.batching {
        _ if requirements.is_ordinary() => text!("own-sale-ordinary"),
        Some(false) => text!("own-sale-unbatched"),
        Some(true) | None => text!("own-sale-batched"),
    });
    let sale = run.choices().next().and_then(load_label);
    Text::Clauses(sale.into_iter().chain([Text::List(deployment)]).collect())
}

fn conclusion(run: &Run, ranking: &Ranking) -> Conclusion {
    let mut conclusion = if !run.is_ranked() {
        Conclusion::new(
            text!("summary-no-recommendation"),
            vec![run.outcome.summary()],
        )
    } else if let Some(best) = ranking.recommended() {
        let mut sentences = vec![description(best.row)];
        sentences.extend(best.speed_reasons());
        sentences.extend((best.row.trial.front() == Some(Front::Flag)).then(flag_caveat));
        sentences.extend(code_reference(best.row));
        Conclusion::new(
            text!("own-sale-choice", row = best.row.short_label()),
            vec![Text::Sentences(sentences)],
        )
    } else if ranking.ranked.is_empty() {
        no_choice(ranking)
    } else {
        Conclusion {
            headline: text!("own-sale-overloaded"),
            ..no_choice(ranking)
        }
    };
    conclusion.chart = chart(run);
    conclusion
}

/// Says that nothing can be recommended, which candidate comes closest, and what limits it.
pub(in crate::report) fn no_choice(ranking: &Ranking) -> Conclusion {
    // Without a rate or a sale, nothing is known to be close, or to fail.
    let is_measured = |it: &Candidate| it.speed().is_some() || it.assess().sale.is_some();
    if !ranking
        .ranked
        .iter()
        .chain(&ranking.ruled_out)
        .any(is_measured)
    {
        return Conclusion::new(
            text!("advice-none-shown"),
            vec![text!("objection-not-measured")],
        );
    }
    let Some(closest) = ranking.closest() else {
        return Conclusion::new(text!("own-sale-none"), Vec::new());
    };
    let headline = if ranking.ranked.is_empty() {
        text!("own-sale-none-holds")
    } else {
        text!("advice-none-shown")
    };
    let reason = text!(
        "own-sale-closest",
        row = closest.row.label(),
        objections =
            Text::Sentences([vec![description(closest.row)], closest.speed_reasons()].concat())
    );
    let mut sentences = vec![reason];
    sentences.extend(code_reference(closest.row));
    Conclusion::new(headline, vec![Text::Sentences(sentences)])
}

/// Explains each candidate that looks good in the table, but fails another requirement.
fn fast_but_ruled_out(ranking: &Ranking) -> Vec<Text> {
    let fast = ranking
        .ruled_out
        .iter()
        .filter(|it| it.assess().fit <= Fit::Slow);
    fast.map(|it| {
        text!(
            "own-sale-fast-but",
            row = it.row.short_label(),
            objections = Text::Sentences(it.objections())
        )
    })
    .collect()
}

fn alternatives(run: &Run, requirements: &Requirements) -> Option<Text> {
    let variations = variations(run, requirements);
    (!variations.is_empty()).then(|| {
        text!(
            "advice-alternatives",
            variations = Text::Clauses(variations)
        )
    })
}

/// Names the candidates that fell short while this machine could not generate their load.
fn overload(ranking: &Ranking) -> Option<Text> {
    let unjudged: Vec<_> = ranking
        .ranked
        .iter()
        .filter(|it| it.assess().fit == Fit::Unmeasured)
        .collect();
    let delay_ms = unjudged
        .iter()
        .filter_map(|it| it.row.figure(metric::LATE_P99_MS))
        .reduce(f64::max)?;
    let rows = Text::list(unjudged.iter().map(|it| it.row.short_label()));
    Some(text!(
        "own-sale-not-judged",
        rows = rows,
        delay = format_number(delay_ms)
    ))
}

fn table(candidates: &[Candidate]) -> Table {
    let headings = [
        text!("own-sale-time"),
        Text::list([text!("own-sale-winners"), text!("own-sale-percentiles")]),
        Text::list([text!("own-sale-losers"), text!("own-sale-percentiles")]),
        "503s".into(),
        text!("summary-servers"),
        text!("result"),
    ];
    let rows = candidates.iter().map(|candidate| {
        let row = candidate.row;
        let number = |name| row.figure(name).map_or(MISSING.to_string(), format_number);
        let latencies = |p50, p99| Cell::text(format!("{} / {}", number(p50), number(p99)));
        let retried = row.figure(metric::RETRIED_SHARE).unwrap_or_default();
        vec![
            Cell::Text(row.design_label()),
            sell_out_cell(row),
            latencies(metric::WINNER_P50_MS, metric::WINNER_P99_MS),
            latencies(metric::LOSER_P50_MS, metric::LOSER_P99_MS),
            Cell::text(format!("{:.0}%", retried * 100.0)),
            servers_cell(row),
            fit_cell(candidate),
        ]
    });
    Table::new(headings, rows)
}

fn chart(run: &Run) -> Option<Chart> {
    let series: Vec<_> = run
        .choices()
        .filter(|row| !row.sales_curve.is_empty())
        .map(|row| Series {
            name: row.short_label(),
            points: row.sales_curve.clone(),
            marks: Vec::new(),
        })
        .collect();
    let facts = vec![
        header(run, &Requirements::of(run)),
        Text::List(setup::machine(run, &[Condition::BASE])),
    ];
    let mut caption = vec![text!("decision-condition", facts = Text::Clauses(facts))];
    caption.extend(setup::async_exception(run.choices()));
    (!series.is_empty()).then(|| Chart {
        id: "sales".to_string(),
        title: text!("sales-title"),
        caption: Text::Sentences(caption),
        plot: Plot::Lines(LineChart {
            x_label: text!("throughput-x-axis"),
            y_label: text!("throughput-y-axis"),
            series,
            is_logarithmic: false,
        }),
    })
}

/// Lists the failures that the design of `row` does not prevent.
fn risks(run: &Run, row: &Row) -> Text {
    let mut risks = vec![text!("risk-standby")];
    if row.trial.booking() == Booking::Async {
        risks.push(text!("risk-queue"));
    }
    if row.trial.has_gate() {
        risks.push(text!("risk-gate"));
    }
    // The API does not show which database a target has.
    if row.trial.transactions() == Transactions::Ordinary {
        risks.push(text!("risk-ordinary"));
    } else if !run.is_remote() {
        risks.push(text!(
            "risk-transaction",
            stall = stall_label(row.worst_stall())
        ));
    }
    if row.strategy().has_lock() && row.stall_before_write() != Stall::None && !run.is_remote() {
        risks.push(text!(
            "risk-holder",
            stall = stall_label(row.stall_before_write())
        ));
    }
    text!(
        "own-sale-risks",
        row = row.short_label(),
        risks = Text::Clauses(risks)
    )
}

fn provenance(run: &Run) -> Text {
    let mut facts = setup::machine(run, &[Condition::BASE]);
    facts.extend(setup::unknown_encryption(run));
    let mut sentences = vec![text!("own-sale-measured", facts = Text::List(facts))];
    let repeated: Vec<_> = run.choices().filter(|row| row.trials > 1).collect();
    if let Some(first) = repeated.first() {
        sentences.push(text!(
            "own-sale-repeated",
            rows = Text::list(repeated.iter().map(|row| row.short_label())),
            count = first.trials
        ));
    }
    sentences.extend(notes::flattery(run));
    Text::Sentences(sentences)
}
