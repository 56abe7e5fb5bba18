//! Presents a run as tests: one for each group of checks, and one for the sales with each guard.

use flashlock_document::text::{Text, text};
use flashlock_document::{Status, TestCase, TestSuite};
use flashlock_service::domain::activity::Guard;
use strum::IntoEnumIterator;

use super::{label, summary};
use crate::record::{CheckResult, Finding, Group, Record};
use crate::results::{FaultResult, SaleVerdict, Verification};

pub(crate) fn test_suite(results: &Verification) -> TestSuite {
    let record = &results.record;
    let mut cases: Vec<_> = Group::iter()
        .filter_map(|group| checks(record, group))
        .collect();
    cases.extend(sales(results, "sales-unfenced", Guard::None));
    cases.extend(sales(results, "sales-fenced", Guard::Fence));
    TestSuite {
        name: text!("verify-title", name = record.library.name.as_str()),
        seconds: record.seconds,
        cases,
    }
}

/// An accepted defect and a limit count as skipped: they are no pass, and do not fail the run.
fn checks(record: &Record, group: Group) -> Option<TestCase> {
    let results = record.checks.iter().filter(|it| it.check.group() == group);
    let is_new_defect = |it: &&CheckResult| it.finding.is_defect() && !record.accepts(it);
    let is_undecided = |it: &&CheckResult| matches!(it.finding, Finding::Inconclusive(_));

    let (status, message) = if let Some(defect) = results.clone().find(is_new_defect) {
        (Some(Status::Bad), summary::explain(defect))
    } else if let Some(undecided) = results.clone().find(is_undecided) {
        (Some(Status::Unknown), summary::explain(undecided))
    } else if record.not_run.contains(&group) {
        (Some(Status::Unknown), text!("verify-unfinished"))
    } else {
        let worst = results
            .clone()
            .max_by_key(|it| (!it.finding.is_untested(), &it.finding))?;
        match worst.finding {
            Finding::Defect(_) => (None, text!("verify-is-accepted")),
            Finding::Limit(_) => (
                None,
                text!("verify-is-limit", limit = label::explanation(worst)),
            ),
            Finding::Untested(_) => (None, label::explanation(worst)),
            _ => (Some(Status::Good), label::explanation(worst)),
        }
    };
    Some(TestCase {
        id: group.into(),
        status,
        message,
        details: results.map(summary::explain).collect(),
    })
}

/// Sales that have oversold because of a limit or a reported defect count as skipped.
fn sales(results: &Verification, id: &'static str, guard: Guard) -> Option<TestCase> {
    let faults = results.faults.iter().filter(|it| it.guard == guard);
    let is_open = |it: &FaultResult| it.is_undecided() || it.verdict == SaleVerdict::NotRun;
    let status = if faults.clone().any(is_open) {
        Some(Status::Unknown)
    } else {
        let has_oversold = faults.clone().any(|it| it.oversold > 0);
        let has_safe_sale = faults.clone().any(|it| it.verdict == SaleVerdict::Safe);
        (has_safe_sale && !has_oversold).then_some(Status::Good)
    };
    let describe = |it| Text::List(vec![label::scenario(results, it), label::sale(it).1]);
    Some(TestCase {
        id,
        status,
        message: summary::sales(results, guard)?,
        details: faults.map(describe).collect(),
    })
}
