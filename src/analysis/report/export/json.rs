//! Builds `report.json` (see `docs/report.schema.json`) and `faults.json`. Neither is translated.

use flashlock_document::{Outcome, Value};
use flashlock_trial::check::{CHECKS, Verdict};
use flashlock_trial::definition::{Front, Listing, Purpose, Transactions, Workload};
use flashlock_trial::metric;
use flashlock_trial::metrics::{outage, steady};
use flashlock_trial::ordinary::FLAG_LIFETIME;
use flashlock_trial::queueing::Waits;
use serde_json::{Value as Json, json};
use strum::IntoEnumIterator;

use super::conclusion::{conclusion, map_cell};
use crate::advise::{Check, map, map_of};
use crate::run::{Condition, Group, NO_OVERSELLING, Row, Run};

const SCHEMA_VERSION: u8 = 3;

/// An array of rows in `report.json`. Every row of a run is in one, apart from `validity.a_a_run`.
#[derive(Clone, Copy, PartialEq, strum::EnumIter, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(super) enum Array {
    Results,
    Curves,
    Ordinary,
    Locks,
    Latency,
    Crashes,
    Pauses,
    Failovers,
    Spike,
    MapChecks,
    /// This has every row that belongs to no other array.
    Loads,
    Faults,
}

/// Returns the content of `report.json`.
pub(in crate::report) fn report(run: &Run) -> Json {
    let cells = map(run);
    let mut report = json!({
        "schema": SCHEMA_VERSION,
        "outcome": run.outcome,
        "conclusion": conclusion(run, &cells),
        "map": cells.iter().map(map_cell).collect::<Json>(),
        "validity": validity(run),
        "plan": run.plan_file,
        "environment": run.environment,
    });

    let maps = [Transactions::Ordinary, Transactions::Flashlock].map(|it| map_of(run, it));
    let checks = Vec::from_iter(maps.iter().flatten().flat_map(|cell| &cell.checks));
    for array in Array::iter() {
        let rows = array.rows(run).into_iter().map(|row| match array {
            Array::Results | Array::Curves | Array::Ordinary => result(run, row),
            Array::Locks => lock(run, row),
            Array::Latency => extended(run, row, json!({"is_sustained": run.sustains(row)})),
            Array::Spike | Array::MapChecks => {
                let check = checks.iter().find(|it| it.sale.name == row.name);
                extended(
                    run,
                    row,
                    json!({"prediction": check.copied().map(prediction)}),
                )
            }
            Array::Crashes | Array::Pauses | Array::Failovers | Array::Loads | Array::Faults => {
                with_ratios(run, row)
            }
        });
        report[<&str>::from(array)] = rows.collect();
    }
    report
}

impl Array {
    pub(super) fn of(run: &Run, row: &Row) -> Self {
        match row.group {
            Group::Results if row.trial.is_twin && !is_a_a_run(run, row) => Self::Loads,
            Group::Results => Self::Results,
            Group::Loads => Self::of_load(run, row),
            Group::Curves => Self::Curves,
            Group::Faults => Self::Faults,
        }
    }

    fn of_load(run: &Run, row: &Row) -> Self {
        let is_ordinary = row.trial.subject.listing() == Listing::Ordinary;
        match &row.trial.workload {
            Workload::Sale(Purpose::MapCheck) => Self::MapChecks,
            Workload::Sale(Purpose::Spike) => Self::Spike,
            Workload::Steady => Self::Latency,
            Workload::Crash => Self::Crashes,
            Workload::HolderPause => Self::Pauses,
            Workload::Failover(_) => Self::Failovers,
            workload if is_ordinary && !workload.is_load_test() => Self::Ordinary,
            _ if run.libraries().iter().any(|it| it.name == row.name) => Self::Locks,
            _ => Self::Loads,
        }
    }

    fn rows(self, run: &Run) -> Vec<&Row> {
        let mut rows = match self {
            // These have an order of their own.
            Self::Locks => run.libraries(),
            Self::Spike => run.spikes(),
            _ => Vec::from_iter(run.rows()),
        };
        rows.retain(|row| Self::of(run, row) == self);
        rows.retain(|row| self != Self::Results || !row.trial.is_twin);
        rows
    }
}

/// Returns whether `row` is `validity.a_a_run`.
fn is_a_a_run(run: &Run, row: &Row) -> bool {
    let a_a_run = run.a_a_run(Condition::BASE);
    a_a_run.is_some_and(|(_, repeat)| repeat.name == row.name)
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
    extended(run, row, summary)
}

fn prediction(check: &Check) -> Json {
    json!({
        "is_derived": true,
        "wait_s": check.predicted.waits.map(Waits::longest_s),
        "wait_with_margin_s": check.predicted.distance_s,
        "is_contradicted": check.contradicts(),
    })
}

/// Returns the content of `faults.json`. A journal that does not name its scenario yields `null`.
pub(in crate::report) fn faults(run: &Run) -> Json {
    run.faults().iter().map(scenario).collect()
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
        "is_derived": true,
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
        "a_a_run": run.a_a_run(Condition::BASE).map(|(_, repeat)| with_ratios(run, repeat)),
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
        "stale_flag": (row.trial.front() == Some(Front::Flag))
            .then(|| json!({"is_derived": true, "seconds": FLAG_LIFETIME.as_secs_f64()})),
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
    extended(run, row, summary)
}

fn extended(run: &Run, row: &Row, summary: Json) -> Json {
    let mut result = with_ratios(run, row);
    if let Json::Object(fields) = &mut result
        && let Json::Object(summary) = summary
    {
        fields.extend(summary);
    }
    result
}

/// Returns the fields of `row`, with the ratios of its throughput to those of the rows that the report
/// compares it with: the original of the A/A run, and a variant's baseline.
fn with_ratios(run: &Run, row: &Row) -> Json {
    let condition = Condition::of(row);
    let a_a_run = run.a_a_run(condition);
    let mut references = Vec::from_iter(a_a_run.map(|(original, _)| original));
    let designs = run.designs().filter(|it| it.row.name == row.name);
    references.extend(designs.map(|it| it.baseline));
    references.dedup_by_key(|it| it.name.clone());
    references.retain(|it| it.name != row.name);

    let is_repeat = a_a_run.is_some_and(|(_, repeat)| repeat.name == row.name);
    let ratios = references.into_iter().filter_map(|reference| {
        let tested = if is_repeat {
            run.a_a_ratio(condition)
        } else {
            run.tested_ratio(row, reference).ok()
        };
        let untested = || {
            Some(Value::without_interval(
                row.throughput_ratio(reference)?.value,
            ))
        };
        Some((reference.name.clone(), json!(tested.or_else(untested)?)))
    });

    let mut json = json!(row);
    if row.throughput().is_some() && row.group != Group::Faults {
        json["throughput_ratios"] = ratios.collect();
    }
    json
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
