//! `flashlock compare --rehearse`: rehearses a sale under each strategy, and prints one table.

use flashlock_analysis::plan::Plan;
use flashlock_document::export::terminal;
use flashlock_document::progress::Progress;
use flashlock_document::text::{Language, Text, text};
use flashlock_document::{Cell, MISSING, Outcome, Status, Summary, Table, format_number};
use flashlock_lab::LabError;
use flashlock_service::domain::activity::{Activity, Booking, Guard};
use flashlock_service::domain::strategy::{Feature, StrategyKind};
use flashlock_trial::open_files;
use flashlock_trial::rehearsal::{self, Audience, Rehearsal};
use flashlock_trial::remote::Remote;
use flashlock_trial::services::{Limits, Services};
use flashlock_trial::stats::quantile;
use serde_json::json;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::live_check::violated_invariants;

/// The console shows at most this many sales side by side.
const COMPARED_MAX: usize = 6;
/// A single sale per strategy cannot show that a p99 within this factor, or this many milliseconds, is worse.
const NOISE_FACTOR: f64 = 1.5;
const NOISE_MS: f64 = 50.0;

/// A rehearsal, and what has been checked of it.
struct Row {
    rehearsal: Rehearsal,
    violated: Vec<&'static str>,
    /// The p99 of the waits of all buyers who received a decision.
    p99_ms: f64,
}

/// Returns `None` if it is interrupted.
pub(super) async fn run(
    plan: &Plan,
    activity: Uuid,
    buyers: Option<u32>,
    language: Language,
    interrupt: &CancellationToken,
) -> Result<Option<Outcome>, LabError> {
    open_files::raise_limit();
    let no_target = || LabError::other("--rehearse needs --target");
    let target = plan.target.as_ref().ok_or_else(no_target)?;
    let services = Services::at(Remote::new(target)?).with_limits(Limits::On);
    let remote = services.remote().ok_or_else(no_target)?;

    let offered = remote.strategies().await?;
    let sale = remote.settings(activity).await?;
    let strategies = select_strategies(plan, &sale, offered).map_err(LabError::other)?;
    let audience = Audience::new(&sale, buyers, plan.rate, plan.seed).map_err(LabError::other)?;

    let rehearsing = rehearse_each(&services, &sale, &strategies, audience);
    let rows = interrupt.run_until_cancelled(rehearsing).await;
    let closed = remote.close_all().await;
    let Some(mut rows) = rows.transpose()? else {
        return closed.map(|()| None);
    };

    rows.sort_by(|a, b| {
        let by_objection = a.objection().is_some().cmp(&b.objection().is_some());
        by_objection.then(a.p99_ms.total_cmp(&b.p99_ms))
    });
    let choice = choose(&rows);
    rows.sort_by_key(|row| Some(row.strategy()) != choice);
    print!(
        "{}",
        terminal::summary(&summary(&sale, audience, &rows, choice), language)
    );
    print_next_steps(&target.urls[0], sale.id, &rows, choice, language);
    closed?;

    Ok(Some(if rows.iter().any(|row| !row.violated.is_empty()) {
        Outcome::Violated
    } else if choice.is_none() {
        Outcome::Unknown
    } else {
        Outcome::Held
    }))
}

fn select_strategies(
    plan: &Plan,
    sale: &Activity,
    mut offered: Vec<StrategyKind>,
) -> Result<Vec<StrategyKind>, String> {
    if sale.deducts_on_payment() {
        let supports = |it: &StrategyKind| it.spec().supports(Feature::DeductOnPayment);
        let names = Vec::from_iter(offered.into_iter().filter(supports).map(<&str>::from));
        return Err(format!(
            "the activity deducts on payment, so there is no choice to rehearse: only {} can run it",
            names.join(", ")
        ));
    }
    if rehearsal::units(sale) == 0 {
        return Err("the activity has no stock to rehearse".to_string());
    }

    offered.retain(|strategy| *strategy != StrategyKind::NoLock);
    if !plan.named.strategies {
        return Ok(offered);
    }
    if !plan.strategies.iter().all(|it| offered.contains(it)) {
        let names: Vec<&str> = offered.iter().map(Into::into).collect();
        return Err(format!(
            "the target can rehearse only the strategies whose servers it has and can reach, and no control: {}",
            names.join(", ")
        ));
    }
    offered.retain(|strategy| plan.strategies.contains(strategy));
    Ok(offered)
}

async fn rehearse_each(
    services: &Services,
    sale: &Activity,
    strategies: &[StrategyKind],
    audience: Audience,
) -> Result<Vec<Row>, LabError> {
    let progress = Progress::start(text!("rehearsal-progress"), strategies.len());
    let mut rows = Vec::new();
    for strategy in strategies {
        let rehearsal = rehearsal::run(services, sale, *strategy, audience).await?;
        let responses = &rehearsal.responses;
        let waits = [&responses.winner_waits_ms[..], &responses.loser_waits_ms].concat();
        rows.push(Row {
            violated: violated_invariants(&rehearsal.state),
            p99_ms: quantile(waits, 0.99),
            rehearsal,
        });
        progress.advance();
    }
    progress.finish();
    Ok(rows)
}

/// Returns the first of the eligible strategies, in their usual order, that was about as fast as the fastest.
fn choose(rows: &[Row]) -> Option<StrategyKind> {
    let eligible = || rows.iter().filter(|row| row.objection().is_none());
    let best_ms = eligible().map(|row| row.p99_ms).reduce(f64::min)?;
    let limit_ms = (best_ms * NOISE_FACTOR).max(best_ms + NOISE_MS);
    let fast = eligible().filter(|row| row.p99_ms <= limit_ms);
    fast.map(Row::strategy).min_by_key(|it| it.spec().rank)
}

impl Row {
    fn strategy(&self) -> StrategyKind {
        self.rehearsal.activity.strategy
    }

    /// Returns why the strategy cannot be the choice, if it cannot.
    fn objection(&self) -> Option<Text> {
        let Rehearsal {
            activity,
            responses,
            speed,
            ..
        } = &self.rehearsal;
        let lost = (responses.winner_waits_ms.len() as u64).saturating_sub(speed.orders);
        if !self.violated.is_empty() {
            let invariants = Text::list(self.violated.iter().copied());
            Some(text!("rehearsal-violated", invariants = invariants))
        } else if responses.undecided > 0 {
            Some(text!("rehearsal-undecided", count = responses.undecided))
        } else if lost > 0 {
            Some(text!("rehearsal-unbooked", count = lost))
        } else if activity.guard.is_some_and(|guard| guard != Guard::Fence) {
            Some(text!("rehearsal-unfenced"))
        } else {
            None
        }
    }

    fn cells(&self) -> Vec<Cell> {
        let Rehearsal {
            activity,
            responses,
            speed,
            ..
        } = &self.rehearsal;
        let waits = |waits_ms: &[f64]| match waits_ms {
            [] => Cell::text(MISSING),
            _ => {
                let [p50, p99] = [0.5, 0.99].map(|q| format_number(quantile(waits_ms.to_vec(), q)));
                Cell::text(format!("{p50} / {p99}"))
            }
        };
        let label = match activity.booking {
            Booking::Sync => activity.strategy.to_string(),
            Booking::Async => format!("{}, async", activity.strategy),
        };
        vec![
            Cell::text(label),
            match speed.time_to_sell_out_s {
                Some(seconds) => Cell::text(format!("{} s", format_number(seconds))),
                None => Cell::Text(text!("rehearsal-unsold", units = speed.orders)),
            },
            waits(&responses.winner_waits_ms),
            waits(&responses.loser_waits_ms),
            Cell::text(format_number(responses.retried as f64)),
            match self.objection() {
                Some(objection) => Cell::status(Status::Bad, objection),
                None => Cell::status(Status::Good, text!("rehearsal-exact")),
            },
        ]
    }
}

fn summary(
    sale: &Activity,
    audience: Audience,
    rows: &[Row],
    choice: Option<StrategyKind>,
) -> Summary {
    let name = sale.name.clone().unwrap_or_else(|| sale.id.to_string());
    let setup = text!(
        "rehearsal-setup",
        name = name,
        units = format_number(rehearsal::units(sale) as f64),
        skus = sale.skus.len(),
        buyers = format_number(audience.buyers.into()),
        rate = format_number(audience.per_s),
        seed = audience.seed.to_string()
    );
    let headline = match choice {
        Some(strategy) => text!("rehearsal-best", strategy = strategy.to_string()),
        None => text!("rehearsal-none"),
    };
    let current = text!("rehearsal-current", strategy = sale.strategy.to_string());

    let headings = [
        text!("rehearsal-sold-out"),
        text!("rehearsal-winners"),
        text!("rehearsal-losers"),
        text!("rehearsal-retried"),
        text!("rehearsal-result"),
    ];
    let mut notes = vec![text!("rehearsal-method")];
    if rows.iter().any(|row| row.strategy().has_lock()) {
        notes.push(text!("rehearsal-faults"));
    }
    Summary {
        tables: vec![Table::new(headings, rows.iter().map(Row::cells))],
        lines_max: usize::MAX,
        notes,
        ..Summary::new(setup, headline, vec![current])
    }
}

fn print_next_steps(
    url: &str,
    sale: Uuid,
    rows: &[Row],
    choice: Option<StrategyKind>,
    language: Language,
) {
    let compared = rows.iter().take(COMPARED_MAX);
    let ids = Vec::from_iter(compared.map(|row| row.rehearsal.activity.id.to_string()));
    let console = text!("rehearsal-console", count = ids.len()).render(language);
    println!("\n{console}\n  {url}/#/compare?sales={}", ids.join(","));
    if let Some(strategy) = choice {
        let apply = text!("rehearsal-apply").render(language);
        println!("\n{apply}\n  {}", patch_command(url, sale, strategy));
    }
}

fn patch_command(url: &str, activity: Uuid, strategy: StrategyKind) -> String {
    let url = format!("{url}/v1/activities/{activity}");
    format!(
        "curl -X PATCH {} --oauth2-bearer \"$FLASHLOCK_OPERATOR_TOKEN\" -H 'Idempotency-Key: {}' --json '{}'",
        shlex::try_quote(&url).unwrap_or_default(),
        Uuid::new_v4(),
        json!({"strategy": strategy})
    )
}
