//! The first screen of the report of `flashlock verify`.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Outcome, Status, Summary, Table, format_number};
use flashlock_service::domain::activity::Guard;
use strum::IntoEnumIterator;

use super::label;
use crate::record::{Area, CheckResult, Defect, Finding, Group, Record, Reproduction, Search};
use crate::results::{FaultResult, SaleVerdict, Verification};

/// The most undecided checks, and the most undecided faults, that the summary explains.
const REASONS_MAX: usize = 3;

pub fn summary(results: &Verification) -> Summary {
    let record = &results.record;
    let setup = text!(
        "verify-setup",
        name = record.library.name.as_str(),
        version = record.library.version.as_str(),
        backend = record.backend.to_string(),
        lease = record.lease_ms,
        capabilities = label::capabilities(record.library.capabilities)
    );
    let may_be_adapter = |result: &&CheckResult| {
        matches!(
            result.finding,
            Finding::Defect(Defect::WrongLease | Defect::FailsOnHealthyServer)
        )
    };
    let headline = match results.outcome {
        Outcome::Held if results.defects.is_empty() => text!("verify-no-defect"),
        Outcome::Held => text!("verify-only-accepted"),
        Outcome::Violated if distinct_defects(record).iter().all(may_be_adapter) => {
            text!("verify-defect-or-adapter")
        }
        Outcome::Violated => text!("verify-defect"),
        _ => text!("verify-inconclusive"),
    };
    Summary {
        tables: vec![overview(record)],
        notes: notes(results),
        ..Summary::new(setup, headline, reasons(results))
    }
}

/// Returns the first check that found each kind of defect, unless that is accepted.
pub(super) fn distinct_defects(record: &Record) -> Vec<&CheckResult> {
    let mut defects: Vec<_> = record
        .checks
        .iter()
        .filter(|result| result.finding.is_defect() && !record.accepts(result))
        .collect();
    defects.sort_by_key(|result| &result.finding);
    defects.dedup_by_key(|result| &result.finding);
    defects
}

fn reason(subject: Text, finding: Text) -> Text {
    text!("verify-reason", check = subject, finding = finding)
}

pub(super) fn explain(result: &CheckResult) -> Text {
    reason(label::subject(result), label::explanation(result))
}

fn reasons(results: &Verification) -> Vec<Text> {
    let record = &results.record;
    let mut explained = distinct_defects(record);
    if explained.is_empty() {
        let checks = record.checks.iter();
        let undecided = checks.filter(|result| matches!(result.finding, Finding::Inconclusive(_)));
        explained.extend(undecided.take(REASONS_MAX));
    }
    let mut reasons: Vec<_> = explained.into_iter().map(explain).collect();

    // A run that stopped early leaves every later fault undecided, which is said once.
    let has_run = |fault: &&FaultResult| record.is_finished || fault.timeline.is_some();
    let undecided = results.faults.iter().filter(|fault| fault.is_undecided());
    reasons.extend(undecided.filter(has_run).take(REASONS_MAX).map(|fault| {
        let finding = match fault.verdict {
            SaleVerdict::Unexplained => text!("verify-why-unexplained", units = fault.oversold),
            _ => text!("verify-why-unconfirmed"),
        };
        reason(label::scenario(results, fault), finding)
    }));

    reasons.extend(defect_names(results));
    reasons.extend(error_warning(results));
    reasons.extend(
        (results.damaged_lines > 0).then(|| text!("damaged-lines", count = results.damaged_lines)),
    );
    reasons.extend(record.search.iter().flat_map(search));
    let files: Vec<_> = record
        .checks
        .iter()
        .filter_map(|it| it.replay.as_deref())
        .collect();
    if !files.is_empty() {
        reasons.push(text!("verify-replay", file = Text::list(files)));
    }
    if !record.is_finished && record.has_defect() && results.faults.is_empty() {
        reasons.push(text!("verify-stopped"));
    } else if !record.is_finished {
        reasons.push(text!("verify-unfinished"));
    }
    if !record.only.is_empty() {
        reasons.push(text!(
            "verify-partial",
            only = Text::list(record.only.clone())
        ));
    }
    reasons
}

fn error_warning(results: &Verification) -> Vec<Text> {
    let errors = &results.unexplained_errors;
    let texts = errors.by_frequency().into_iter().take(REASONS_MAX);
    let texts = texts
        .map(|(error, count)| text!("verify-error-count", count = *count, error = error.as_str()));
    let warning = (errors.count > 0).then(|| text!("verify-errors", count = errors.count));
    warning.into_iter().chain(texts).collect()
}

/// Lists the defects by the names that `--accept` takes.
fn defect_names(results: &Verification) -> Vec<Text> {
    let record = &results.record;
    let (accepted, others): (Vec<_>, Vec<_>) = results.defects.iter().partition(|name| {
        let mut checks = record.checks.iter();
        checks.any(|result| result.is_named(name) && record.accepts(result))
    });
    let absent = record.accepted.iter();
    let absent = absent.filter(|name| !record.checks.iter().any(|it| it.is_named(name)));
    let list = |names: Vec<&String>| {
        (!names.is_empty()).then(|| Text::list(names.into_iter().map(String::as_str)))
    };
    [
        list(others).map(|names| text!("verify-defect-names", names = names)),
        list(accepted).map(|names| text!("verify-accepted", names = names)),
        list(absent.collect()).map(|names| text!("accepted-absent", names = names)),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn coverage(search: &Search) -> Option<Text> {
    let of = |area| search.coverage.iter().find(|it| it.area == area);
    let share =
        |area| of(area).map(|it| text!("verify-share", count = it.decided, total = it.planned));
    Some(text!(
        "verify-coverage",
        faults = share(Area::Faults)?,
        states = share(Area::States)?,
        volume = share(Area::Volume)?,
        acquisitions = format_number(search.acquisitions as f64),
        pairs = share(Area::Pairs)?,
        random = of(Area::Random)?.decided
    ))
}

fn search(search: &Search) -> Vec<Text> {
    let mut sentences = Vec::new();
    if let Some(seed) = search.seed {
        sentences.push(text!(
            "verify-searched",
            count = search.sequences,
            seed = seed.to_string(),
            undecided = search.undecided
        ));
    }
    sentences.extend(coverage(search));
    if search.unrepeated > 0 {
        sentences.push(text!("verify-unrepeated", count = search.unrepeated));
    }
    if let Some(Reproduction {
        steps,
        runs,
        failures,
    }) = search.reproduction
    {
        sentences.push(text!(
            "verify-reproduced",
            steps = steps,
            failures = failures,
            runs = runs
        ));
    }
    sentences
}

/// Lists the worst finding of each group of checks.
fn overview(record: &Record) -> Table {
    let rows = Group::iter().filter_map(|group| {
        let checks = record
            .checks
            .iter()
            .filter(|result| result.check.group() == group);
        let has_pass = checks.clone().any(|result| result.finding == Finding::Pass);
        let worst = checks.max_by_key(|result| (&result.finding, !record.accepts(result)));
        let cell = match worst {
            Some(result) if record.accepts(result) => {
                Cell::status(Status::Unknown, text!("verify-is-accepted"))
            }
            Some(result) if result.finding.is_defect() => label::finding(&result.finding),
            _ if record.not_run.contains(&group) => {
                Cell::status(Status::Unknown, text!("verify-not-run"))
            }
            Some(result) if has_pass && result.finding.is_untested() => {
                Cell::status(Status::Unknown, text!("verify-partly-tested"))
            }
            _ => label::finding(&worst?.finding),
        };
        Some(vec![Cell::Text(label::group(group)), cell])
    });
    Table::new([text!("column-result")], rows)
}

/// Counts the sales with `guard` by their verdicts.
pub(super) fn sales(results: &Verification, guard: Guard) -> Option<Text> {
    let faults = || results.faults.iter().filter(|fault| fault.guard == guard);
    let count = |verdict| faults().filter(|fault| fault.verdict == verdict).count();
    let finished = faults().count() - count(SaleVerdict::NotRun);
    let mut counts = Vec::new();
    if finished > 0 {
        let count = count(SaleVerdict::Safe);
        counts.push(text!("verify-sales-safe", count = count, total = finished));
    }
    for verdict in [
        SaleVerdict::LeaseLimit,
        SaleVerdict::ServerLimit,
        SaleVerdict::Defect,
        SaleVerdict::Untested,
        SaleVerdict::NotRun,
    ] {
        let count = count(verdict);
        counts.extend((count > 0).then(|| match verdict {
            SaleVerdict::LeaseLimit => text!("verify-sales-lease", count = count),
            SaleVerdict::ServerLimit => text!("verify-sales-server", count = count),
            SaleVerdict::Defect => text!("verify-sales-defect", count = count),
            SaleVerdict::NotRun => text!("verify-sales-not-run", count = count),
            _ => text!("verify-sales-untested", count = count),
        }));
    }
    faults().next()?;
    Some(text!(
        "verify-sales-with",
        guard = label::guard(results, guard),
        counts = Text::Clauses(counts)
    ))
}

fn notes(results: &Verification) -> Vec<Text> {
    let checks = results.record.checks.iter();
    let mut notes: Vec<_> = checks
        .filter(|result| result.finding.is_untested())
        .map(explain)
        .collect();
    if !results.untested.is_empty() {
        let groups = results.untested.iter().map(<&str>::from);
        notes.push(text!("verify-not-declared", checks = Text::list(groups)));
    }
    notes.extend(
        [Guard::None, Guard::Fence]
            .into_iter()
            .filter_map(|guard| sales(results, guard)),
    );
    let is_limit = |fault: &FaultResult| {
        matches!(
            fault.verdict,
            SaleVerdict::LeaseLimit | SaleVerdict::ServerLimit
        )
    };
    if results.faults.iter().any(is_limit) {
        notes.push(text!("verify-limits"));
    }
    notes.extend(
        results
            .stall_after_crash_ms
            .map(|ms| text!("verify-stall-crash", ms = ms)),
    );
    notes.extend(
        results
            .stall_after_lost_reply_ms
            .map(|ms| text!("verify-stall-reply", ms = ms)),
    );

    if let Some(performance) = &results.record.performance {
        notes.push(text!(
            "verify-throughput",
            alone = format_number(performance.uncontended_per_s),
            contended = format_number(performance.contended_per_s),
            wait = format_number(performance.longest_wait_ms)
        ));
        notes.push(text!(
            "verify-pipe",
            us = format_number(performance.pipe_round_trip_us)
        ));
    }
    notes
}
