//! The `check` command.

use std::io;
use std::path::Path;

use flashlock_document::Outcome;
use flashlock_document::text::{Text, text};
use flashlock_trial::check::{Verdict, checks_of};
use flashlock_trial::explain::explain;
use flashlock_trial::stored::StoredJournal;

use super::section;
use crate::by_id;
use crate::run::{Row, outcome_of};

/// Checks the invariants and prints each violation with the events that show it.
///
/// If `dir` is a run directory, returns the outcome of the run, in which the control and some fault
/// scenarios are expected to oversell. If it is a single journal, any violation in it gives
/// [`Outcome::Violated`].
pub fn check(dir: &Path) -> io::Result<Outcome> {
    Ok(print_verdict(dir, &check_journals(dir)?))
}

/// Prints each violation in the journals of `dir`, and returns their rows.
pub fn check_journals(dir: &Path) -> io::Result<Vec<Row>> {
    let mut journals = 0_usize;
    let mut events = 0_usize;
    let rows = Row::read_all(dir, |journal| {
        print_problems(journal);
        journals += 1;
        events += journal.events.len();
        true
    })?;
    println!(
        "{}",
        text!("check-count", journals = journals, events = events)
    );

    if let Some(note) = section::unrecorded_gates(rows.iter()) {
        println!("{note}");
    }

    Ok(rows)
}

fn print_verdict(dir: &Path, rows: &[Row]) -> Outcome {
    if let [row] = rows
        && dir.is_file()
    {
        return print_journal_verdict(row);
    }
    let outcome = outcome_of(rows);
    println!("{}", outcome.summary());
    outcome
}

fn print_problems(journal: &StoredJournal) {
    let history = journal.history();
    if !history.is_whole() {
        println!(
            "{}",
            text!(
                "damaged-journals",
                files = journal.path.display().to_string()
            )
        );
    }
    for check in checks_of(history.trial) {
        let finding = check.judge(&history);
        if finding.verdict == Verdict::Violated {
            println!("{}", explain(&history, check, &finding, &journal.path));
        } else if finding.verdict == Verdict::Unknown && history.is_whole() {
            println!("{}: {}", journal.path.display(), finding.says);
        }
    }
}

fn print_journal_verdict(row: &Row) -> Outcome {
    match row.worst() {
        Verdict::Ok | Verdict::NotTried => {
            println!("{}", text!("check-ok"));
            Outcome::Held
        }
        Verdict::Unknown => {
            println!("{}", text!("check-unknown"));
            Outcome::Unknown
        }
        Verdict::Violated => {
            let violated = row
                .checks
                .iter()
                .filter(|(_, finding)| finding.verdict == Verdict::Violated)
                .map(|(id, _)| by_id::invariant_with_id(id));
            println!(
                "{}",
                text!("check-violated", invariants = Text::list(violated))
            );
            Outcome::Violated
        }
    }
}
