//! The design that `advise` names, and what the reader should know with it.

use flashlock_document::text::{Text, text};
use flashlock_lab::server::DatabaseKind;
use flashlock_trial::definition::{CROSS_ZONE_RTT_MS, RunConditions};

use super::candidate::{Candidate, Fit};
use super::ranking::Ranking;
use crate::plan::Servers;
use crate::requirements::Requirements;
use crate::run::Run;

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
    requirements: &Requirements,
) -> Option<Requirements> {
    if requirements.extra_statements == 0 || run.plan.extra_statements > 0 {
        return None;
    }
    let rewritten = Requirements {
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
pub(crate) fn advised_sale(run: &Run, requirements: &Requirements) -> Requirements {
    with_batched_statements(run, requirements).unwrap_or_else(|| requirements.clone())
}

impl Requirements {
    /// Returns the requirements that a reader's own sale ran with, or else the defaults.
    pub fn of(run: &Run) -> Self {
        let sale = run.plan.own_sale.as_ref();
        sale.map(|sale| sale.requirements.clone())
            .unwrap_or_default()
    }

    /// Names the fields that describe another load than that of `run`, if that is a reader's own sale.
    pub(crate) fn differences_from_sale(&self, run: &Run) -> Vec<String> {
        if !run.is_own_sale() {
            return Vec::new();
        }
        let load = |sale: &Self| {
            let buyers = sale.buyers.map_or(0.0, f64::from);
            [
                ("stock", sale.stock),
                ("buyers", buyers),
                ("peak_rate_per_s", sale.peak_rate_per_s),
            ]
        };
        std::iter::zip(load(self), load(&Self::of(run)))
            .filter(|((_, wanted), (_, measured))| *wanted > 0.0 && wanted != measured)
            .map(|((name, wanted), _)| format!("{name}={wanted}"))
            .collect()
    }

    /// Assumes the usual delay between zones unless these requirements or the options of `run` name another.
    pub(crate) fn with_default_delay(mut self, run: &Run) -> Self {
        let has_own_delay = run.plan.conditions.rtt_ms.is_some() || run.is_own_sale();
        if self.rtt_ms.is_none() && !has_own_delay && self.has_simulated_network(run) {
            self.rtt_ms = Some(CROSS_ZONE_RTT_MS);
        }
        self
    }

    /// SQLite has no network, and servers that the run did not start have their real one.
    fn has_simulated_network(&self, run: &Run) -> bool {
        self.database.or(run.database()) != Some(DatabaseKind::Sqlite) && run.plan.is_in_lab()
    }
}

/// Names the delay that the advice assumes, if the reader's `requirements` have none.
pub(crate) fn assumed_delay(run: &Run, requirements: &Requirements) -> Option<Text> {
    if requirements.rtt_ms.is_some() || !requirements.has_simulated_network(run) {
        return None;
    }
    let default_ms = requirements.clone().with_default_delay(run).rtt_ms;
    let ms = default_ms.unwrap_or_else(|| run.added_rtt_ms(run.asked_condition()));
    Some(text!("advice-assumed-delay", ms = ms))
}

/// Returns the command that measures the rates of the reader's deployment.
pub(crate) fn compare_command(run: &Run, requirements: &Requirements) -> String {
    let database = requirements.database.or(run.database()).unwrap_or_default();
    let conditions = RunConditions {
        replicated: requirements.replicated.unwrap_or(run.is_replicated()),
        ..requirements.conditions()
    };
    command_for(database, conditions)
}

/// Returns the command that measures what the advice needs, in the deployment of a quick `run`.
pub(super) fn standard_command(run: &Run) -> String {
    let database = run.database().unwrap_or(run.plan.database);
    let mut command = command_for(database, run.plan.conditions);
    if run.plan.servers == Servers::Config {
        command += " --servers config";
    }
    command
}

fn command_for(database: DatabaseKind, conditions: RunConditions) -> String {
    let mut command = format!("flashlock compare --database {database}");
    // SQLite has no network and no replicas.
    let is_server = database != DatabaseKind::Sqlite;
    for (parameter, value) in conditions.fixed().filter(|_| is_server) {
        command += &format!(" --{} {value}", parameter.to_string().replace('_', "-"));
    }
    // A replicated run measures the refusals in every profile.
    if conditions.replicated && is_server {
        command + " --replicated"
    } else {
        command + " --profile standard"
    }
}
