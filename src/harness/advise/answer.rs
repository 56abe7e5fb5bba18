//! The design that `advise` names, and what the reader should know with it.

use super::candidate::{Candidate, Fit};
use super::ranking::Ranking;
use super::requirements::SaleRequirements;
use crate::harness::bench::plan::{CROSS_ZONE_RTT_MS, Product};
use crate::harness::run::Run;
use crate::harness::text::{Text, text};

impl<'a> Ranking<'a> {
    /// Returns the simplest design that holds the sale, or else the closest. There is one whenever a ranked
    /// run has measured a safe design that meets the other requirements.
    pub(crate) fn answer(&self) -> Option<Candidate<'a>> {
        let has_result = |it: &Candidate| it.run.is_ranked() && it.assess().waits.is_some();
        self.recommended()
            .or_else(|| self.closest().filter(has_result))
    }
}

/// Returns the sale with each extra statement written once per batch, if one per order costs `batch` its place or
/// its tick. The run must have measured `batch` without such statements.
pub(crate) fn with_batched_statements(
    run: &Run,
    requirements: &SaleRequirements,
) -> Option<SaleRequirements> {
    if requirements.extra_statements == 0 || run.extra_statements() > 0 {
        return None;
    }
    let rewritten = SaleRequirements {
        are_statements_batched: true,
        ..requirements.clone()
    };
    let batch_fit = |sale| {
        let answer = Ranking::new(run, sale).answer()?;
        answer
            .row
            .trial
            .is_ordinary_batch()
            .then(|| answer.assess().fit)
    };
    let is_worth_it =
        batch_fit(requirements) != Some(Fit::Holds) && batch_fit(&rewritten).is_some();
    is_worth_it.then_some(rewritten)
}

/// Returns the sale that the advice leads with: the reader's own, or its form [with batched
/// statements](with_batched_statements).
pub(crate) fn advised_sale(run: &Run, requirements: &SaleRequirements) -> SaleRequirements {
    with_batched_statements(run, requirements).unwrap_or_else(|| requirements.clone())
}

/// Warns a reader who gave no delay, and is judged on loopback, if the usual delay changes the answer.
pub(crate) fn if_across_zones(run: &Run, requirements: &SaleRequirements) -> Option<Text> {
    let near_sale = advised_sale(run, requirements);
    let near = Ranking::new(run, &near_sale).answer()?;
    if requirements.rtt_ms.is_some() || near.rtt_ms() > 0.0 || !run.has_single_nodes() {
        return None;
    }
    let delayed = SaleRequirements {
        rtt_ms: Some(CROSS_ZONE_RTT_MS),
        ..requirements.clone()
    };
    let far_sale = advised_sale(run, &delayed);
    let far = Ranking::new(run, &far_sale).answer()?;

    let needs_rewrite = far_sale.are_statements_batched && !near_sale.are_statements_batched;
    if far.row.name != near.row.name || needs_rewrite {
        let mut row = far.row.label();
        if needs_rewrite {
            row = text!("advice-statements-per-batch", answer = row);
        }
        return Some(text!(
            "advice-other-design-with-delay",
            ms = CROSS_ZONE_RTT_MS,
            row = row
        ));
    }
    let loses_its_tick = near.assess().fit == Fit::Holds && far.assess().fit != Fit::Holds;
    loses_its_tick.then(|| text!("advice-no-tick-with-delay", ms = CROSS_ZONE_RTT_MS))
}

/// Returns the command that measures the rates of the reader's deployment.
pub(crate) fn compare_command(run: &Run, requirements: &SaleRequirements) -> String {
    let database = requirements.database.or(run.product()).unwrap_or_default();
    let mut command = format!("flashlock compare --database {database}");
    // SQLite has no network and no replicas.
    if database == Product::Sqlite {
        return command;
    }
    for (parameter, value) in requirements.conditions().fixed() {
        command += &format!(" --{} {value}", parameter.to_string().replace('_', "-"));
    }
    if requirements.replicated.unwrap_or(run.is_replicated()) {
        command += " --replicated";
    }
    command
}
