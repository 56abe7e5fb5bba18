//! The summary of a report on a comparison or a fault run.

use flashlock_document::text::{Text, text};
use flashlock_document::{Conclusion, Summary};
use flashlock_trial::check::Verdict;

use super::contender::{Contenders, contenders};
use super::decision::{self, shortlist};
use super::{
    LISTED_MAX, answer, brief, faults, first_chart, inconclusive, legend, locks, map, missing,
    notes, overview, own_sale, setup,
};
use crate::advise::{Field, MapCell, Ranking, missing_replication, most_named};
use crate::requirements::Requirements;
use crate::run::{Row, Run};

/// A table of this many rows fits the screen, so the terminal does not shorten it to make room for warnings.
const WHOLE_ROWS_MAX: usize = 16;

/// `dir` is the run's directory, quoted for a shell.
pub(super) fn summary(run: &Run, cells: &[MapCell], dir: &str) -> Summary {
    let mut summary = if has_only_faults(run) {
        of_faults(run)
    } else if run.is_own_sale() {
        own_sale::summary(run, dir)
    } else if run.has_only_locks() {
        of_locks(run)
    } else {
        of_comparison(run, cells)
    };
    if !has_only_faults(run) && !run.is_own_sale() && !run.is_partial() {
        summary.notes.extend(missing::sentence(run));
    }
    summary.alert = notes::busy_machine(run);
    if run.is_partial() {
        summary.conclusions[0] = Conclusion::new(
            text!("summary-partial"),
            vec![text!("summary-partial-advice")],
        );
    }
    summary
        .warnings
        .extend(missing_replication(run, &Requirements::of(run)));
    summary.warnings.extend(problems(run));
    let causes = inconclusive::causes(run);
    let is_ranked_in_part = !causes.is_empty() && run.is_ranked() && !has_only_faults(run);
    summary.warnings.extend(causes);
    summary
        .warnings
        .extend(is_ranked_in_part.then(|| text!("summary-inconclusive")));
    summary.warnings.extend(not_started(run, dir));
    summary.warnings.extend(notes::suspensions(run));
    summary.warnings.extend(notes::omissions(run));
    summary
}

/// Shortens the summary of a comparison to its answer, its warnings and one table.
pub(super) fn one_screen(run: &Run, cells: &[MapCell], dir: &str) -> Option<Summary> {
    if has_only_faults(run) || run.is_own_sale() {
        return None;
    }
    let mut summary = summary(run, cells, dir);
    summary.conclusions.truncate(1);
    summary.conclusions[0].tables.clear();
    if !run.libraries().is_empty() && !run.has_only_locks() && !run.is_partial() {
        summary.conclusions.push(locks::answer(run));
    }

    let table = brief::table(run, contenders_of(run, cells).featured);
    // Every library is a row that the reader has asked for.
    let lines_max = if table.rows.len() <= WHOLE_ROWS_MAX || !run.plan.locks.is_empty() {
        usize::MAX
    } else {
        Summary::LINES_MAX
    };
    Some(Summary {
        notes: [brief::notes(run, &table), summary.notes].concat(),
        tables: vec![table],
        lines_max,
        next: None,
        ..summary
    })
}

fn has_only_faults(run: &Run) -> bool {
    run.results().is_empty() && !run.faults().is_empty()
}

fn contenders_of<'a>(run: &'a Run, cells: &[MapCell]) -> Contenders<'a> {
    contenders(run, most_named(cells).last().map(|cell| cell.design))
}

fn of_faults(run: &Run) -> Summary {
    let mut reasons = vec![run.outcome.summary(), text!("summary-faults")];
    reasons.extend(notes::fencing(run));
    Summary {
        tables: vec![faults::totals(run)],
        ..Summary::new(setup::header(run), faults::predictions(run), reasons)
    }
}

fn of_locks(run: &Run) -> Summary {
    let mut conclusions = locks::conclusions(run);
    if let Some(answer) = conclusions.first_mut() {
        let featured = contenders_of(run, &[]).featured;
        answer.chart = first_chart::chart(run, &featured);
        answer.tables.push(legend::table(run, &featured));
    }
    Summary {
        alert: None,
        setup: setup::header(run),
        conclusions,
        warnings: Vec::new(),
        tables: Vec::new(),
        lines_max: usize::MAX,
        notes: notes::notes(run),
        next: None,
    }
}

/// Opens with the answer and its chart, or with the reason why the run has none. The tables behind it
/// follow, and a replicated run ends with its outages.
fn of_comparison(run: &Run, cells: &[MapCell]) -> Summary {
    let opening = if !cells.is_empty() || answer::has_safe_rate(run) {
        answer::conclusion(run, cells)
    } else if run.is_ranked() {
        Conclusion::new(text!("summary-no-recommendation"), objections(run))
    } else {
        let reasons = vec![run.outcome.summary()];
        Conclusion::new(text!("summary-no-recommendation"), reasons)
    };
    let mut conclusions = vec![opening, overview::conclusion(run)];
    conclusions.extend((!cells.is_empty()).then(|| map::conclusion(run, cells)));
    let Contenders { featured, others } = contenders_of(run, cells);
    conclusions[0].chart = first_chart::chart(run, &featured);
    conclusions[0].tables.push(legend::table(run, &featured));
    conclusions[1].tables.push(legend::table(run, &others));
    conclusions.extend(decision::conclusion(run));
    conclusions.extend(locks::conclusions(run));
    Summary {
        alert: None,
        setup: setup::header(run),
        conclusions,
        warnings: notes::client_bound(run).into_iter().collect(),
        tables: Vec::new(),
        lines_max: usize::MAX,
        notes: notes::notes(run),
        next: Some(text!("summary-own-sale")),
    }
}

/// Explains why there is no answer although the run is ranked.
fn objections(run: &Run) -> Vec<Text> {
    let requirements = Requirements::default();
    let ranking = Ranking::of(run, &requirements, Field::All, run.headline_condition());
    if let Some(simplest) = ranking.ranked.first() {
        return vec![text!("summary-no-rates", row = simplest.row.label())];
    }
    ranking
        .ruled_out
        .into_iter()
        .filter(|candidate| shortlist(run).any(|row| row.name == candidate.row.name))
        .take(LISTED_MAX)
        .map(|candidate| {
            let objections = Text::Sentences(candidate.objections());
            text!(
                "labelled",
                label = candidate.row.label(),
                content = objections
            )
        })
        .collect()
}

/// Names the first cause of the fault scenarios that could not be run, and how to repeat them.
fn not_started(run: &Run, dir: &str) -> Option<Text> {
    let causes: Vec<_> = run.faults().iter().filter_map(Row::failure).collect();
    Some(text!(
        "summary-not-started",
        count = causes.len(),
        cause = causes.first()?.lines().next()?.trim_end_matches('.'),
        dir = dir
    ))
}

/// Names the rows and scenarios that failed, and the journals that are damaged.
fn problems(run: &Run) -> Vec<Text> {
    let trials = run
        .rows_without_faults()
        .filter(|row| !row.is_control() && row.worst() == Verdict::Violated)
        .map(Row::label);
    let scenarios = run
        .faults()
        .iter()
        .filter(|row| row.expectation().is_met() == Some(false))
        .map(|row| row.scenario_name().into());
    let rows: Vec<Text> = trials.chain(scenarios).collect();
    let files = run.damaged_journals();

    let mut problems = Vec::new();
    if !rows.is_empty() {
        problems.push(text!(
            "summary-problems",
            rows = Text::abbreviated(rows, LISTED_MAX)
        ));
    }
    if !files.is_empty() {
        problems.push(text!(
            "damaged-journals",
            files = Text::abbreviated(files, LISTED_MAX)
        ));
    }
    problems
}
