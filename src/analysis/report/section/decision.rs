//! The decision table: each strategy's speed, availability and consistency under one condition.

mod outage;
mod oversell;

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Conclusion, Section, Status, Table};
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::{Server, StrategyKind};
use flashlock_trial::check::Verdict;
use strum::IntoEnumIterator;

pub(super) use self::outage::crash_cell;
use super::condition::titled;
use super::{distinct, setup};
use crate::by_id;
use crate::run::{Row, Run, Stall};

/// The strategies of the classic comparison, which come first.
const CLASSIC: [StrategyKind; 7] = [
    StrategyKind::RedisSetNx,
    StrategyKind::Redlock,
    StrategyKind::Zookeeper,
    StrategyKind::Etcd,
    StrategyKind::DbUniqueInsert,
    StrategyKind::DbConditionalUpdate,
    StrategyKind::RedisLua,
];

pub(super) fn sections(run: &Run) -> Vec<Section> {
    let rows = strategies(run);
    if rows.is_empty() || run.is_own_sale() {
        return Vec::new();
    }
    let mut note = vec![setup::statement(run, &[run.headline_condition()])];
    note.extend(outage::note(run, &rows).filter(|_| !run.is_replicated()));
    note.push(text!("decision-note"));
    note.extend(other_condition(run));
    let mut sections = vec![Section::new(
        Text::EMPTY,
        Text::Sentences(note),
        table(run, &rows),
    )];
    sections.extend(outage::sections(run, &rows));
    sections.push(use_cases(&rows));
    sections
}

/// Returns what the summary's other tables lack, for the strategies whose outages the run has measured.
pub(super) fn conclusion(run: &Run) -> Option<Conclusion> {
    let mut rows = strategies(run);
    rows.retain(|row| outage::is_measured(run, row));
    let headings = [text!("decision-servers")]
        .into_iter()
        .chain(outage::headings());
    let cells = rows.iter().map(|row| {
        let names = [
            Cell::Text(row.strategy_label()),
            Cell::Text(servers(run, row)),
        ];
        names.into_iter().chain(outage::cells(run, row)).collect()
    });
    (run.is_replicated() && !rows.is_empty()).then(|| Conclusion {
        tables: vec![Table::new(headings, cells)],
        notes: [
            Vec::from_iter(outage::note(run, &rows)),
            Vec::from_iter(other_condition(run)),
            outage::settings(run, &rows),
        ]
        .concat(),
        ..Conclusion::new(text!("decision-question"), Vec::new())
    })
}

/// Returns the configurations worth choosing from. An unguarded lock is left out if the run has
/// the same lock with a guard.
pub(in crate::report) fn shortlist(run: &Run) -> impl Iterator<Item = &Row> {
    run.choices().filter(|row| {
        !row.is_unguarded_lock()
            || !run
                .choices()
                .any(|other| other.strategy() == row.strategy() && !other.is_unguarded_lock())
    })
}

/// Returns one row for each strategy of the run: unbatched if possible, and with its strongest guard.
fn strategies(run: &Run) -> Vec<&Row> {
    let representative = |kind| {
        let rows = run.choices().filter(|row| row.strategy() == kind);
        rows.max_by_key(|row| (!row.trial.is_batched(), row.trial.guard_strength()))
    };
    let kinds = distinct(CLASSIC.into_iter().chain(StrategyKind::iter()));
    kinds.into_iter().filter_map(representative).collect()
}

fn table(run: &Run, rows: &[&Row]) -> Table {
    let mut headings = vec![
        Text::list([text!("summary-unbatched"), text!("decision-throughput")]),
        Text::list([text!("decision-oversells"), text!("summary-unfenced")]),
        Text::list([text!("decision-oversells"), text!("summary-fenced")]),
        text!("decision-servers"),
    ];
    headings.extend(outage::headings());
    let mut table = Table::new(headings, rows.iter().map(|row| cells(run, row)));
    table.headings[0] = titled(run, text!("brief-design"));
    table
}

fn cells(run: &Run, row: &Row) -> Vec<Cell> {
    let measured = run.at(row, run.headline_condition());
    let unbatched = measured.filter(|row| !row.trial.is_batched());
    let mut cells = vec![
        Cell::Text(row.strategy_label()),
        unbatched
            .and_then(Row::throughput)
            .map_or(Cell::Missing, Cell::Rate),
        oversell::cell(run, row, Guard::None),
        oversell::cell(run, row, Guard::Fence),
        Cell::Text(servers(run, row)),
    ];
    cells.extend(outage::cells(run, row));
    cells
}

/// Names the servers that the strategy had in this run, apart from the database.
fn servers(run: &Run, row: &Row) -> Text {
    match row.trial.server() {
        None => text!("decision-database-only"),
        Some(Server::Redis) if run.is_replicated() => text!("decision-sentinels"),
        Some(server @ (Server::Zookeeper | Server::Etcd)) if run.is_replicated() => {
            text!("decision-cluster", server = by_id::server(server.into()))
        }
        Some(server) => by_id::server(server.into()),
    }
}

/// Notes if the faults ran under another condition than the summary's, as in a sweep, which does not repeat them.
pub(super) fn other_condition(run: &Run) -> Option<Text> {
    let condition = run.headline_condition();
    let differs = |fault: &Row| {
        condition.0.is_some() && condition.rtt_ms() != Some(fault.trial.conditions.rtt_ms)
    };
    run.faults()
        .iter()
        .any(differs)
        .then(|| text!("decision-other-condition", condition = condition.label(run)))
}

/// Lists what follows from each strategy's design, and is not measured.
fn use_cases(rows: &[&Row]) -> Section {
    let rows = rows.iter().map(|row| {
        vec![
            Cell::text(row.trial.strategy().to_string()),
            Cell::Text(by_id::mechanism(row.strategy())),
            Cell::Text(by_id::use_case(row.strategy())),
        ]
    });
    let table = Table::new(
        [text!("decision-mechanism"), text!("decision-use-case")],
        rows,
    );
    Section::new(
        text!("decision-guidance"),
        text!("decision-guidance-note"),
        table,
    )
}

/// States the stall that every strategy shares. The API does not show which database a target has.
pub(super) fn worst_stall(run: &Run) -> Option<Text> {
    let row = run.choices().next().filter(|_| !run.is_remote())?;
    Some(text!(
        "decision-worst-stall",
        stall = stall_with_setting(row.worst_stall())
    ))
}

/// Returns why `row` cannot be called safe under load and faults, or `None` if it can.
pub(super) fn safety_problem(run: &Run, row: &Row) -> Option<Cell> {
    let verdict = run.verdict(row);
    if row.can_oversell() {
        Some(Cell::status(Status::Bad, text!("verdict-can-oversell")))
    } else if verdict == Verdict::Violated {
        Some(Cell::status(Status::Bad, text!("verdict-violated")))
    } else if verdict == Verdict::Unknown {
        Some(Cell::status(Status::Unknown, text!("verdict-unknown")))
    } else if run.confirmed_faults(row).next().is_none() {
        Some(Cell::status(Status::Unknown, text!("verdict-not-tested")))
    } else {
        None
    }
}

/// Shows a throughput with its margin of error.
pub(super) fn rate_cell(row: Option<&Row>) -> Cell {
    row.and_then(Row::throughput)
        .map_or(Cell::Missing, Cell::Rate)
}

pub(in crate::report) fn servers_cell(row: &Row) -> Cell {
    Cell::list(row.servers().into_iter().map(by_id::server).collect())
}

pub(super) fn stall_label(stall: Stall) -> Text {
    match stall {
        Stall::None => text!("stall-none"),
        Stall::Bounded { seconds, .. } => text!("stall-bounded", seconds = seconds),
        Stall::Unbounded => text!("stall-unbounded"),
    }
}

fn stall_with_setting(stall: Stall) -> Text {
    match stall {
        Stall::Bounded { setting, .. } => {
            text!("qualified", name = stall_label(stall), qualifier = setting)
        }
        Stall::None | Stall::Unbounded => stall_label(stall),
    }
}
