//! Builds `report.json` (see `docs/report.schema.json`) and `faults.json`. Neither is translated.

use flashlock_document::Outcome;
use flashlock_trial::check::{CHECKS, Verdict};
use flashlock_trial::definition::{Listing, Purpose, Transactions, Workload};
use flashlock_trial::metric;
use flashlock_trial::metrics::{outage, steady};
use serde_json::{Value as Json, json};

use crate::advise::{Assessment, Effort, MapCell, json_fields, map, map_of, mixed_map, most_named};
use crate::run::{Condition, Group, NO_OVERSELLING, Row, Run};

const SCHEMA_VERSION: u8 = 2;

/// Returns the content of `report.json`.
pub(in crate::report) fn report(run: &Run) -> Json {
    let results: Json = run
        .results()
        .iter()
        .filter(|row| !row.trial.is_twin)
        .map(|row| result(run, row))
        .collect();
    let curves: Json = run.curves().iter().map(|row| result(run, row)).collect();
    let rows_in = |array| run.rows().iter().filter(move |row| array_of(row) == array);
    let ordinary: Json = rows_in("ordinary").map(|row| result(run, row)).collect();
    let locks: Json = run.libraries().iter().map(|row| lock(run, row)).collect();
    let latency: Json = rows_in("latency")
        .map(|row| steady_load(run, row))
        .collect();

    let mut report = json!({
        "schema": SCHEMA_VERSION,
        "outcome": run.outcome,
        "conclusion": most_named(&map(run)).last().copied().map(map_cell),
        "validity": validity(run),
        "plan": run.plan_file,
        "environment": run.environment,
        "results": results,
        "ordinary": ordinary,
        "spike": run.spikes(),
        "map": mixed_map(run).iter().map(map_cell).collect::<Json>(),
        "ordinary_map": map_of(run, Transactions::Ordinary).iter().map(map_cell).collect::<Json>(),
        "map_checks": run.map_checks(),
        "locks": locks,
        "latency": latency,
        "crashes": Vec::from_iter(rows_in("crashes")),
        "loads": Vec::from_iter(rows_in("loads")),
        "curves": curves,
        "faults": run.faults(),
    });
    json_fields::add_to_report(&mut report, run);
    report
}

/// Returns the array of `report.json` that has `row`.
pub(super) fn array_of(row: &Row) -> &'static str {
    match row.group {
        Group::Results => "results",
        Group::Loads => array_of_load(row),
        Group::Curves => "curves",
        Group::Faults => "faults",
    }
}

fn array_of_load(row: &Row) -> &'static str {
    match (&row.trial.workload, row.trial.subject.listing()) {
        (Workload::Sale(Purpose::MapCheck), _) => "map_checks",
        (Workload::Sale(Purpose::Spike), _) => "spike",
        (Workload::Steady, _) => "latency",
        (Workload::Crash, _) => "crashes",
        (_, Listing::Ordinary) => "ordinary",
        (_, Listing::Locks) if !row.trial.is_twin => "locks",
        (_, Listing::Results | Listing::Loads | Listing::Locks) => "loads",
    }
}

/// Returns the fields of a library's main row, extended by the results of its other trials.
fn lock(run: &Run, row: &Row) -> Json {
    let figure = |workload, name| run.with_workload(row, workload)?.metric(name);
    let plan = run.plan.locks.iter().find(|it| it.label == row.name);
    let load = run.with_workload(row, Workload::Steady);
    let slower = Vec::from_iter(run.slower_locks(row).into_iter().map(|it| &it.name));
    let summary = json!({
        "backend": plan.map(|it| it.backend),
        "library": run.library_facts(row),
        "verdict": run.lock_verdict(row),
        "failure": run.all_workloads(row).find_map(Row::failure),
        "selling_rate_per_s": row.throughput(),
        "is_processor_bound": run.is_processor_bound(row),
        "faster_than": slower,
        (steady::P50): figure(Workload::Steady, steady::P50),
        (steady::P99): figure(Workload::Steady, steady::P99),
        "is_sustained": load.map(|load| run.sustains(load)),
        (outage::OUTAGE): figure(Workload::Crash, outage::OUTAGE),
    });
    extended(row, summary)
}

fn steady_load(run: &Run, row: &Row) -> Json {
    extended(row, json!({"is_sustained": run.sustains(row)}))
}

/// Returns the content of `faults.json`. A journal that does not name its scenario yields `null`.
pub(in crate::report) fn faults(run: &Run) -> Json {
    run.faults().iter().map(scenario).collect()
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

fn map_cell(cell: &MapCell) -> Json {
    let contradictions = cell.checks.iter().filter(|check| check.contradicts());
    json!({
        "units": cell.demand.units,
        "buyers_per_s": cell.demand.buyers_per_s,
        "name": cell.design.name,
        "needs": Effort::of(cell.design),
        "holds": cell.assessment.holds(),
        "assessment": assessment(cell.assessment),
        "contradicted_by": contradictions.map(|check| &check.sale.name).collect::<Vec<_>>(),
    })
}

fn model(run: &Run, row: &Row) -> Option<Json> {
    let model = run
        .model(row)
        .filter(|_| row.trial.conditions.varied.is_none() && row.is_candidate())?;
    let errors: Json = run
        .conditions()
        .into_iter()
        .filter_map(|condition| {
            let error = model.error(run.at(row, condition)?)?;
            Some(json!({"rtt_ms": run.added_rtt_ms(condition), "error": error}))
        })
        .collect();
    Some(json!({
        "fixed_ms": 1e3 / model.rate_at(0.0),
        "round_trips_per_order": model.round_trips,
        "is_slope_reliable": model.reliable_round_trips().is_some(),
        "gives_estimates": model.gives_estimates,
        "errors": errors,
    }))
}

fn validity(run: &Run) -> Json {
    let control = run.results().iter().find(|row| row.is_control());
    json!({
        "is_valid": run.outcome != Outcome::NotValid,
        "is_partial": run.is_partial(),
        "damaged_journals": run.damaged_journals(),
        "control_oversold": control.map(|row| [row.oversold_in, row.trials]),
        "a_a_band": run.band().and_then(|(_, ratio)| ratio.interval),
        "a_a_ratio": run.band().map(|(_, ratio)| ratio.value),
        "passes_a_a_check": run.passes_a_a_check(Condition::BASE),
        "a_a_run": run.a_a_run(Condition::BASE).map(|(_, repeat)| repeat),
        "detectable_difference": run.detectable_difference(Condition::BASE),
        "client_bound": names_where(run, Row::is_client_bound),
        "disturbed": names_where(run, |row| row.is_disturbed),
        "suspensions": run.suspensions(),
    })
}

fn names_where(run: &Run, predicate: fn(&Row) -> bool) -> Json {
    run.results()
        .iter()
        .filter(|row| predicate(row))
        .map(|row| row.name.as_str())
        .collect()
}

/// Returns the fields of `row`, extended by a summary that includes its capacity and its faults.
fn result(run: &Run, row: &Row) -> Json {
    let worst_count = |id| {
        run.faults_of(row)
            .chain([row])
            .map(|row| row.checks[id].count)
            .max()
    };
    let (lock, database) = run.durability(row);
    let saturation = run
        .saturation(row)
        .filter(|_| !row.trial.is_twin)
        .map(|saturation| {
            json!({
                "rate_per_s": saturation.rate.value,
                "clients": saturation.row.trial.load.crowd,
                "is_lower_bound": saturation.is_lower_bound,
            })
        });
    let summary = json!({
        "strategy": row.trial.strategy(),
        "database": row.database().family(),
        "guard": row.trial.stored_guard(),
        "booking": row.trial.booking(),
        "batch_max": row.trial.batch_max(),
        "selling_rate_per_s": row.throughput(),
        "time_to_sell_out_s": row.figure(metric::TIME_TO_SELL_OUT_S),
        "answers_per_s_after": row.figure(metric::ANSWERS_PER_S_AFTER),
        "capacity_per_s": run.capacity(row).map(|capacity| capacity.value),
        "is_capacity_refuted": run.is_capacity_refuted(row),
        "is_processor_bound": run.is_processor_bound(row),
        "saturation": saturation,
        "model": model(run, row),
        "durability": {"lock": lock, "database": database},
        "stall": {
            "is_derived": true,
            "before_write": row.stall_before_write(),
            "worst": row.worst_stall(),
        },
        "safety": {
            "verdict": run.verdict(row),
            "invariants": applied_invariants(run, row),
            "confirmed_faults": run.confirmed_faults(row).count(),
            "can_oversell": row.can_oversell(),
            "known_to_oversell_in": row.known_oversell(),
            "oversold": worst_count(NO_OVERSELLING),
            "duplicate_orders": worst_count("S3"),
            "lost_orders": worst_count("S4"),
            "phantom_orders": worst_count("S5"),
        },
    });
    extended(row, summary)
}

fn extended(row: &Row, summary: Json) -> Json {
    let mut result = json!(row);
    if let Json::Object(fields) = &mut result
        && let Json::Object(summary) = summary
    {
        fields.extend(summary);
    }
    result
}

/// Returns the ids of the invariants that the load or a confirmed fault put to the test.
fn applied_invariants(run: &Run, row: &Row) -> Vec<&'static str> {
    let applies = |id: &&str| {
        run.confirmed_faults(row)
            .chain([row])
            .any(|row| row.checks[id].verdict != Verdict::NotTried)
    };
    CHECKS
        .iter()
        .map(|check| check.id)
        .filter(applies)
        .collect()
}

fn scenario(row: &Row) -> Option<Json> {
    let scenario = row.scenario.as_ref()?;
    let id = row.scenario_id()?;
    Some(json!({
        "cell": scenario.name,
        "strategy": row.trial.strategy(),
        "variant": row.trial.variant().map(|it| it.to_string()),
        "fault": id.fault,
        "point": id.point,
        "guard": if row.strategy().has_lock() { id.guard } else { "–" },
        "verdict": row.observed_verdict().to_string(),
        "expected": row.expected_verdict().to_string(),
        "is_expected": row.expectation().is_met(),
        "why": scenario.why,
        "oversold": row.oversold_units(),
        "refused_by_fence": row.figure(metric::REFUSED_BY_FENCE),
        "selling_rate_during": row.figure(metric::SELLING_RATE_DURING),
        "recovery_ms": row.figure(metric::RECOVERY_MS),
        (outage::LONGEST_GAP): row.figure(outage::LONGEST_GAP),
        (outage::FAILED_BUYERS): row.figure(outage::FAILED_BUYERS),
        "unknown": row.figure(metric::UNANSWERED),
        "unsold": row.figure(metric::UNSOLD),
        "overlap_belief_ms": row.figure(metric::OVERLAP_BELIEF_MS),
        "landed": row.is_fault_confirmed(),
        "retries": row.retries,
    }))
}
