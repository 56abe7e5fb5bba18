//! How fast it is, how long buyers wait, and what changes that.

use std::collections::{BTreeMap, BTreeSet};

use super::{Section, USUAL_LOAD, cell, figures, waits};
use crate::harness::bench::figure::{LATENCY, SPEED};
use crate::harness::bench::plan::CONTROL;
use crate::harness::report::chart::chart;
use crate::harness::report::{Row, Run};

/// With fewer blocks, one disturbance decides the ranking.
const RANKED_BLOCKS_MIN: usize = 5;
/// More cannot be told apart in a chart.
const LINES_MAX: usize = 16;

pub(super) fn speed(rows: &[&Row]) -> Section {
    let note = "Geometric means over blocks, with 95 % intervals. A row that did not always sell out has no figure.";
    let is_unsafe = |row: &Row| row.kind().has_lock() && row.trial.guard == "none";
    let drawn = rows
        .iter()
        .filter(|row| !row.trial.is_twin && !is_unsafe(row))
        .take(LINES_MAX);
    let curves: Vec<_> = drawn
        .map(|row| (row.name.as_str(), row.curve.as_slice()))
        .collect();
    let chart = chart(
        &curves,
        "seconds since the first click",
        "units sold, in one block",
    );
    Section {
        chart,
        ..figures("How fast is it?", note, SPEED, rows)
    }
}

pub(super) fn latency(rows: &[&Row]) -> Section {
    let rate = rows[0].trial.rate.unwrap_or_default();
    let is_bound = rows.iter().any(|row| row.is_client_bound());
    let bound = if is_bound {
        " CLIENT-BOUND: buyers were sent late."
    } else {
        ""
    };
    let note = format!(
        "{rate} buyers came each second, whatever the answers. From when a buyer was due until the answer that tells of the order. With 100 samples beyond a quantile, or not at all.{bound}"
    );
    figures("How long do buyers wait?", &note, LATENCY, rows)
}

/// Nothing without a twin: it would not be known how far a strategy differs from itself.
pub(super) fn ranking(run: &Run, rows: &[&Row]) -> Option<Section> {
    let (first, itself) = run.band()?;
    let band = itself.interval.map(|[low, high]| high.max(1.0 / low));
    let note = format!(
        "Selling rate as a multiple of {}'s in the same block. A difference has to be larger than what that may differ from itself.",
        first.name
    );
    let others = rows.iter().filter(|row| row.name != first.name);
    let ratios = others.filter_map(|row| {
        let times = row.times(first)?;
        let says = match (band, times.interval) {
            _ if row.trial.is_twin => "itself",
            _ if !row.always_sold_out() || !first.always_sold_out() => "did not always sell out",
            _ if run.class(row) != run.class(first) => "another durability",
            _ if row.is_client_bound() || first.is_client_bound() => "client-bound",
            _ if row.trials < RANKED_BLOCKS_MIN => "too few blocks",
            (Some(band), Some([from, _])) if from > band => "faster",
            (Some(band), Some([_, to])) if to < 1.0 / band => "slower",
            _ => "not told apart",
        };
        Some(vec![row.name.clone(), cell(&times), says.to_string()])
    });
    Some(Section::new(
        "Which sells faster?",
        note,
        ["times as fast", ""],
        ratios,
    ))
}

/// What each can do, and how long buyers wait below that.
pub(super) fn load(run: &Run) -> Option<Section> {
    let rows: Vec<&Row> = run
        .choices()
        .filter(|row| run.capacity(row).is_some())
        .collect();
    let usual: Vec<&Row> = rows
        .iter()
        .filter_map(|row| run.under_load(row, USUAL_LOAD))
        .collect();
    let lines: Vec<_> = usual
        .iter()
        .map(|row| (row.trial.strategy.as_str(), row.percentiles.as_slice()))
        .collect();
    let percents: BTreeSet<u8> = run
        .loads
        .iter()
        .filter_map(|row| row.trial.load_percent)
        .collect();
    let cells = rows.iter().map(|row| {
        let waits = percents.iter().map(|percent| {
            run.under_load(row, *percent)
                .map_or("–".to_string(), |row| waits(row, &[50, 90, 99]))
        });
        let capacity = run.capacity(row).as_ref().map_or("–".to_string(), cell);
        [row.name.clone(), capacity]
            .into_iter()
            .chain(waits)
            .collect()
    });
    let note = "Capacity is the highest rate at which 99 of 100 buyers wait 250 ms at most and the queue does not grow. Beside it p50 / p90 / p99 in ms at a share of that, from when a buyer was due. With too few samples for p99, the highest quantile that has enough. The chart is at 70 %.";
    let head = ["orders/s at most".to_string()]
        .into_iter()
        .chain(percents.iter().map(|percent| format!("{percent} %")));
    let chart = chart(&lines, "percent of buyers", "ms waited at most");
    (!rows.is_empty()).then(|| Section {
        chart,
        ..Section::new("How long do buyers wait?", note, head, cells)
    })
}

/// The selling rate over what the plan varies.
pub(super) fn curve(run: &Run) -> Option<Section> {
    let (name, _) = run.curves.first()?.trial.varied.as_ref()?;
    let mut lines: BTreeMap<String, Vec<(f64, f64)>> = BTreeMap::new();
    let mut rows: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut values: Vec<f64> = run
        .curves
        .iter()
        .filter_map(|row| Some(row.trial.varied.as_ref()?.1))
        .collect();
    values.sort_unstable_by(f64::total_cmp);
    values.dedup();
    let drawn = || {
        run.curves
            .iter()
            .filter(|row| !row.trial.is_twin && row.trial.strategy != CONTROL)
    };
    for value in &values {
        for row in
            drawn().filter(|row| row.trial.varied.as_ref().is_some_and(|(_, at)| at == value))
        {
            let rate = row.figures.get("selling_rate_per_s");
            rows.entry(row.trial.way())
                .or_default()
                .push(rate.map_or("–".to_string(), cell));
            lines
                .entry(row.trial.way())
                .or_default()
                .extend(rate.map(|rate| (*value, rate.value)));
        }
    }
    let lines: Vec<_> = lines
        .iter()
        .map(|(name, points)| (name.as_str(), points.as_slice()))
        .collect();
    let chart = chart(&lines, name, "orders/s until sold out");
    let note = format!("Orders a second until it is sold out, over {name}. All else is the same.");
    let cells = rows
        .into_iter()
        .map(|(way, cells)| [way].into_iter().chain(cells).collect());
    Some(Section {
        chart,
        ..Section::new("What changes it?", note, values, cells)
    })
}
