//! The fields `conclusion` and `map` of `report.json`, which have what the summary says.

use flashlock_trial::definition::Transactions;
use flashlock_trial::queueing::Demand;
use serde_json::{Value as Json, json};

use crate::advise::{Assessment, Effort, MapCell, Ranking, most_named, service_reach};
use crate::report::section::headline::{rivals, round_trips_under_lock};
use crate::requirements::Requirements;
use crate::run::{Row, Run, Standing};

/// Returns the summary's conclusion, or `null` if the run is not ranked. `cells` are its map.
pub(super) fn conclusion(run: &Run, cells: &[MapCell]) -> Json {
    if !run.is_ranked() {
        return Json::Null;
    }
    if run.is_own_sale() {
        return of_own_sale(run);
    }

    let rivals = rivals(run);
    let mut conclusion = match most_named(cells).last() {
        Some(cell) => map_cell(cell),
        None if cells.is_empty() => json!({"name": rivals.map(|(update, _)| &update.name)}),
        None => json!({"name": null}),
    };
    conclusion["update_and_lock"] = json!(rivals.map(|it| update_and_lock(run, it)));

    // The map of the service's strategies shows their reach by itself.
    let is_ordinary = |cell: &MapCell| cell.design.trial.transactions() == Transactions::Ordinary;
    if cells.iter().any(is_ordinary) {
        conclusion["service_holds"] = service_reach(run).into_iter().map(size).collect();
    }
    conclusion
}

fn of_own_sale(run: &Run) -> Json {
    let requirements = Requirements::of(run);
    let ranking = Ranking::new(run, &requirements);
    let Some(best) = ranking.recommended() else {
        return json!({"name": null, "closest": ranking.closest().map(|it| &it.row.name)});
    };
    design_for(requirements.demand(), best.row, best.assess())
}

fn update_and_lock(run: &Run, (update, lock): (&Row, &Row)) -> Json {
    let rates = update.throughput().zip(lock.throughput());
    let standing = run.standing(update, lock);
    json!({
        "update": update.name,
        "lock": lock.name,
        "round_trips": {"is_derived": true, "update": 1, "lock": round_trips_under_lock(run)},
        "throughput_ratio": rates.map(|(update, lock)| update.value / lock.value),
        "is_significant": matches!(standing, Standing::Faster | Standing::Slower),
    })
}

pub(super) fn map_cell(cell: &MapCell) -> Json {
    let contradictions = cell.checks.iter().filter(|check| check.contradicts());
    let mut json = design_for(cell.demand, cell.design, cell.assessment);
    json["contradicted_by"] = contradictions.map(|it| it.sale.name.as_str()).collect();
    json
}

fn design_for(sale: Demand, design: &Row, result: Assessment) -> Json {
    let mut json = size(sale);
    json["name"] = json!(design.name);
    json["needs"] = json!(Effort::of(design));
    json["holds"] = json!(result.holds());
    json["assessment"] = assessment(result);
    json
}

fn size(sale: Demand) -> Json {
    json!({"units": sale.units, "buyers_per_s": sale.buyers_per_s})
}

pub(in crate::report) fn assessment(assessment: Assessment) -> Json {
    let Assessment {
        fit, waits, sale, ..
    } = assessment;
    json!({
        "fit": fit,
        "winners_wait_s": waits.map(|it| it.winners_s),
        "losers_wait_s": waits.filter(|_| !assessment.ignores_losers).map(|it| it.losers_s),
        "measured_in": sale.or(assessment.harder_sale).map(|sale| &sale.name),
    })
}
