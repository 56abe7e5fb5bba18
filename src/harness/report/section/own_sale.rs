//! The report on a reader's own sale (`compare --requirements`).

use super::decision::{servers_cell, stall_label};
use super::ordinary::java_reference;
use super::performance::metrics_table;
use super::{method, notes, setup};
use crate::domain::activity::Booking;
use crate::harness::advise::{Candidate, Ranking, SaleRequirements, assumption, tie, variations};
use crate::harness::bench::metrics::{LATENCY, OWN_SALE};
use crate::harness::bench::spike::{PATIENCE, SALE_LIMIT};
use crate::harness::document::{
    Cell, Chart, Conclusion, LineChart, MISSING, Plot, Section, Series, Summary, Table,
};
use crate::harness::run::{Condition, Row, Run, Stall, format_number};
use crate::harness::text::{Text, text};

/// A longer p99 deserves a warning even if the requirements set no limit.
const SLOW_P99_MS: f64 = 5000.0;

pub(super) fn summary(run: &Run, dir: &str) -> Summary {
    let requirements = SaleRequirements::of(run);
    let ranking = Ranking::new(run, &requirements);
    let mut ruled_out = ranking.ruled_out.clone();
    ruled_out.sort_by(Candidate::by_speed);
    let candidates = [ranking.ranked.clone(), ruled_out].concat();

    let mut conclusion = conclusion(run, &ranking);
    let is_ranked = run.is_ranked();
    if is_ranked {
        conclusion.reasons.extend(fast_but_ruled_out(&ranking));
        conclusion.reasons.extend(alternatives(run, &requirements));
    }
    let featured = ranking.recommended().or_else(|| ranking.closest());

    let mut notes = Vec::from_iter(featured.filter(|_| is_ranked).map(|it| risks(run, it.row)));
    notes.extend(notes::not_run(run));
    notes.extend(assumption(run, &requirements));
    notes.push(provenance(run));
    Summary {
        lines_max: Summary::LINES_MAX,
        setup: header(run, &requirements),
        conclusions: vec![conclusion],
        warnings: overload(&ranking).into_iter().collect(),
        tables: vec![table(&candidates)],
        notes,
        next: Some(text!(
            "own-sale-repeat",
            command = method::command(run, dir)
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
    (!rows.is_empty()).then(|| Section::new(text!("own-sale-title"), note, sale_table(&rows)))
}

pub(super) fn sale_table(rows: &[&Row]) -> Table {
    let shown = ["offered_per_s", "accepted_p99_ms", "late_p99_ms"];
    let mut metrics = OWN_SALE.to_vec();
    metrics.extend(LATENCY.iter().filter(|metric| shown.contains(&metric.name)));
    metrics_table(&metrics, rows)
}

pub(super) fn load_label(row: &Row) -> Option<Text> {
    Some(text!(
        "own-sale-load",
        units = format_number(row.trial.stock.into()),
        buyers = format_number(row.trial.buyers()? as f64),
        seconds = format_number(row.trial.lasts_ms? as f64 / 1e3)
    ))
}

/// Shows the time to sell out, or else the units that were sold.
pub(super) fn sell_out_cell(row: &Row) -> Cell {
    let units = row
        .figure("units_sold")
        .map_or(MISSING.to_string(), format_number);
    match row.figure("time_to_sell_out_s") {
        Some(seconds) => Cell::text(format!("{} s", format_number(seconds))),
        None => Cell::Text(text!("own-sale-unsold", units = units)),
    }
}

fn header(run: &Run, requirements: &SaleRequirements) -> Text {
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
    let (headline, reasons) = if !run.is_ranked() {
        (
            text!("summary-no-recommendation"),
            vec![run.outcome.summary()],
        )
    } else if let Some(best) = ranking.recommended() {
        let headline = text!("own-sale-choice", row = best.row.short_label());
        (headline, vec![Text::Sentences(achievements(ranking, best))])
    } else if !ranking.ranked.is_empty() {
        (text!("own-sale-overloaded"), Vec::new())
    } else {
        (text!("own-sale-none"), Vec::from_iter(closest(ranking)))
    };
    Conclusion {
        headline,
        reasons,
        chart: chart(run),
    }
}

/// Names the fastest of the candidates that are too slow, and by how much it is.
pub(in crate::harness::report) fn closest(ranking: &Ranking) -> Option<Text> {
    let closest = ranking.closest()?;
    Some(text!(
        "own-sale-closest",
        row = closest.row.short_label(),
        objections = Text::Sentences(closest.objections())
    ))
}

/// States how the recommended candidate did, including what no requirement ruled out.
fn achievements(ranking: &Ranking, best: Candidate) -> Vec<Text> {
    let mut sentences = best.speed_reasons();
    let p99_ms = best.row.worst_p99_ms().unwrap_or_default();
    match best.requirements.p99_ms {
        Some(limit) => sentences.push(text!("own-sale-met-p99", limit = format_number(limit))),
        None if p99_ms > SLOW_P99_MS => {
            let seconds = format_number(p99_ms / 1e3);
            sentences.push(text!("own-sale-slow", seconds = seconds));

            let undecided = best.row.figure("undecided_buyers").unwrap_or_default();
            if undecided > 0.0 {
                sentences.push(text!("own-sale-gave-up", count = format_number(undecided)));
            }
        }
        None => {}
    }
    sentences.extend(tie(ranking));
    sentences.extend(java_reference(best.run, best.row));
    sentences
}

/// Explains each candidate that looks good in the table, but fails another requirement.
fn fast_but_ruled_out(ranking: &Ranking) -> Vec<Text> {
    let fast = ranking
        .ruled_out
        .iter()
        .filter(|it| it.is_shown_fast_enough());
    fast.map(|it| {
        text!(
            "own-sale-fast-but",
            row = it.row.short_label(),
            objections = Text::Sentences(it.objections())
        )
    })
    .collect()
}

fn alternatives(run: &Run, requirements: &SaleRequirements) -> Option<Text> {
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
        .filter(|it| !it.is_shown_fast_enough())
        .collect();
    let delay_ms = unjudged
        .iter()
        .filter_map(|it| it.row.figure("late_p99_ms"))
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
    ];
    let rows = candidates.iter().map(|Candidate { row, .. }| {
        let number = |name| row.figure(name).map_or(MISSING.to_string(), format_number);
        let latencies = |p50, p99| Cell::text(format!("{} / {}", number(p50), number(p99)));
        let retried = row.figure("retried_share").unwrap_or_default();
        vec![
            Cell::Text(row.short_label()),
            sell_out_cell(row),
            latencies("winner_p50_ms", "winner_p99_ms"),
            latencies("loser_p50_ms", "loser_p99_ms"),
            Cell::text(format!("{:.0}%", retried * 100.0)),
            servers_cell(row),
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
    (!series.is_empty()).then(|| Chart {
        id: "sales".to_string(),
        title: text!("sales-title"),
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
    if row.trial.booking == Booking::Async {
        risks.push(text!("risk-queue"));
    }
    if row.trial.has_gate() {
        risks.push(text!("risk-gate"));
    }
    // The API does not show which database a target has.
    if row.trial.is_ordinary() {
        risks.push(text!("risk-ordinary"));
    } else if !run.is_remote() {
        risks.push(text!(
            "risk-transaction",
            stall = stall_label(row.worst_stall())
        ));
    }
    if row.kind().has_lock() && row.stall_before_write() != Stall::None {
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
    let mut facts = Vec::from_iter(setup::machine_fact(run, "cpu").map(Text::from));
    facts.extend(setup::machine(run, &[Condition::BASE]));
    facts.extend(setup::unknown_encryption(run));
    let mut sentences = vec![text!("own-sale-measured", facts = Text::List(facts))];
    sentences.extend(notes::flattery(run));
    Text::Sentences(sentences)
}
