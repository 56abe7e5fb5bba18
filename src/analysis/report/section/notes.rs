//! The notes under the summary's table: what the run showed, and how far to trust it.

use flashlock_document::text::{Text, text};
use flashlock_lab::usage::INTERFERENCE_PERCENT_MAX;
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::Server;
use flashlock_trial::check::{CHECKS, Verdict};
use flashlock_trial::run_directory::{
    BY_TMPDIR, CONNECTIONS_FIELD, FAILED_SECTION, IN_MEMORY_FIELD, OPEN_FILES_FIELD,
    OTHER_PROCESSES_FIELD, OUTDATED_SECTION, STEAL_FIELD,
};

use super::distinct;
use crate::by_id;
use crate::run::{Row, Run};

/// Follows a figure that was not measured, in the messages of every language.
const DERIVED_MARK: char = '†';

/// Warns if the run had so little of the processor that its answer could be wrong.
pub(in crate::report) fn busy_machine(run: &Run) -> Option<Text> {
    let percent = |name| run.machine_fact(name)?.parse::<u64>().ok();
    let others = percent(OTHER_PROCESSES_FIELD)?;
    let steal = percent(STEAL_FIELD)?;
    (others + steal > INTERFERENCE_PERCENT_MAX)
        .then(|| text!("summary-busy-machine", others = others, steal = steal))
}

/// Says what became of the trials during which the run was suspended, if there were any.
pub(super) fn suspensions(run: &Run) -> Option<Text> {
    let suspensions = run.suspensions()?;
    Some(text!(
        "summary-suspended",
        seconds = format!("{:.1}", suspensions.longest_s),
        repeated = suspensions.repeated_trials,
        dropped = suspensions.dropped_trials
    ))
}

/// Says how far to trust the run. The section on the method has the rest.
pub(super) fn notes(run: &Run) -> Vec<Text> {
    let notes = [vec![not_run(run)], vec![precision(run), weak_control(run)]];
    notes
        .into_iter()
        .map(|sentences| sentences.into_iter().flatten().collect::<Vec<_>>())
        .filter(|sentences| !sentences.is_empty())
        .map(Text::Sentences)
        .collect()
}

/// Names the servers that were skipped, the limits of the machine, and the evidence that the
/// journals lack.
pub(super) fn omissions(run: &Run) -> impl Iterator<Item = Text> {
    let gates = unrecorded_gates(run.rows().iter());
    skipped(run)
        .into_iter()
        .chain(unusable(run))
        .chain(machine_limits(run))
        .chain(gates)
}

/// Counts the rows whose journals lack the final state of the gate, if there are any.
pub(in crate::report) fn unrecorded_gates<'a>(rows: impl Iterator<Item = &'a Row>) -> Option<Text> {
    let count = rows.filter(|row| row.lacks_gate()).count();
    (count > 0).then(|| text!("summary-gate-not-recorded", count = count))
}

/// Says how many locks oversold when their holder paused, without and with fencing, and what to
/// write instead.
pub(super) fn fencing(run: &Run) -> Option<Text> {
    let unfenced = PausedLocks::count(run, Guard::None)?;
    let mut sentences = vec![text!(
        "summary-fencing",
        count = unfenced.oversold,
        total = unfenced.total
    )];
    if let Some(fenced) = PausedLocks::count(run, Guard::Fence) {
        sentences.push(text!(
            "summary-fencing-safe",
            count = fenced.oversold,
            total = fenced.total
        ));
    }
    sentences.push(text!("summary-keep-condition"));
    Some(Text::Sentences(sentences))
}

struct PausedLocks {
    total: usize,
    oversold: usize,
}

impl PausedLocks {
    /// Returns `None` if no lock's holder was paused under `guard`.
    fn count(run: &Run, guard: Guard) -> Option<Self> {
        let paused = || {
            run.faults()
                .iter()
                .filter(|row| {
                    row.strategy().has_lock() && !row.is_control() && row.has_guard(guard)
                })
                .filter(|row| row.is_fault_confirmed())
                .filter(|row| {
                    row.scenario_id()
                        .is_some_and(|id| id.fault == "holder_pause")
                })
        };
        let total = distinct(paused().map(Row::strategy)).len();
        let oversold = distinct(
            paused()
                .filter(|row| row.oversold_units() > 0)
                .map(Row::strategy),
        )
        .len();
        (total > 0).then_some(Self { total, oversold })
    }
}

/// Lists what a run on somebody's deployment could not test.
pub(super) fn not_run(run: &Run) -> Option<Text> {
    let was_checked = |id| {
        let mut rows = run.rows_without_faults();
        rows.any(|row| row.checks[id].verdict != Verdict::NotTried)
    };
    let unchecked = CHECKS.iter().filter(|check| !was_checked(check.id));
    let invariants = Text::list(unchecked.map(|check| by_id::invariant_with_id(check.id)));
    let mut sentences = vec![text!("summary-not-run", invariants = invariants)];
    if run.choices().any(|row| run.relies_on_fault_matrix(row)) {
        sentences.push(text!("reason-fault-matrix"));
    }
    run.is_remote().then_some(Text::Sentences(sentences))
}

fn weak_control(run: &Run) -> Option<Text> {
    let control = run
        .results()
        .iter()
        .find(|row| row.is_control() && row.has_guard(Guard::None))?;
    (!control.validates_load()).then(|| {
        text!(
            "summary-weak-control",
            count = control.oversold_in,
            total = control.trials
        )
    })
}

fn precision(run: &Run) -> Option<Text> {
    let headline = run.headline_condition();
    let (original, _) = run.a_a_run(headline)?;
    original.throughput().filter(|_| !run.is_partial())?;

    let is_biased = |condition: &_| run.passes_a_a_check(*condition) == Some(false);
    if let Some(condition) = run.conditions().into_iter().find(is_biased) {
        let note = text!(
            "summary-biased",
            ratio = run.a_a_ratio(condition)?.to_string()
        );
        return Some(match run.varied_parameter() {
            Some(_) => text!(
                "summary-at",
                condition = condition.label(run),
                statement = note
            ),
            None => note,
        });
    }
    let is_testable = run.passes_a_a_check(headline).is_some();
    (!is_testable).then(|| text!("summary-no-precision"))
}

pub(super) fn lower_bounds(run: &Run) -> Option<Text> {
    let has_any = run
        .choices()
        .any(|row| row.throughput().is_some() && row.is_batched());
    has_any.then(|| text!("summary-lower-bounds"))
}

/// States what makes results better here than in production.
pub(super) fn flattery(run: &Run) -> Option<Text> {
    let uses = |server| {
        run.choices()
            .any(|row| row.strategy().spec().server == Some(server))
    };
    let single = [Server::Zookeeper, Server::Etcd]
        .into_iter()
        .filter(|server| uses(*server));
    let single: Vec<_> = single.map(|server| by_id::server(server.into())).collect();
    let is_relevant = !single.is_empty() && run.has_single_nodes();
    is_relevant.then(|| text!("summary-flattery", servers = Text::List(single)))
}

/// Explains the mark of a figure that follows from a setting, if any of `texts` has it.
pub(super) fn derived<'a>(texts: impl IntoIterator<Item = &'a Text>) -> Option<Text> {
    let mut texts = texts.into_iter();
    let is_marked = texts.any(|text| text.to_string().contains(DERIVED_MARK));
    is_marked.then(|| text!("summary-derived"))
}

/// Names the results that the load generator limited.
pub(super) fn client_bound(run: &Run) -> Option<Text> {
    let conditions = run.conditions();
    let rows = conditions
        .iter()
        .flat_map(|condition| run.rows_at(*condition));
    let limited: Vec<_> = rows
        .filter(|row| row.is_candidate() && row.is_client_bound())
        .map(Row::label)
        .collect();
    (!limited.is_empty())
        .then(|| text!("summary-client-bound", rows = Text::abbreviated(limited, 1)))
}

fn skipped(run: &Run) -> Option<Text> {
    let skipped = run.skipped_servers()?;
    let servers = skipped.keys().map(|server| by_id::server(server));
    let packages = distinct(skipped.values().map(String::as_str)).join(" ");
    Some(text!(
        "summary-skipped",
        servers = Text::list(servers),
        packages = packages
    ))
}

/// Names the installed servers that were too old, or did not start.
fn unusable(run: &Run) -> Vec<Text> {
    let section = |name| run.environment.get(name).into_iter().flatten();
    let outdated: Vec<_> = section(OUTDATED_SECTION)
        .map(|(server, version)| {
            text!(
                "qualified",
                name = by_id::server(server),
                qualifier = version.as_str()
            )
        })
        .collect();
    let outdated =
        (!outdated.is_empty()).then(|| text!("summary-outdated", servers = Text::List(outdated)));
    let failed = section(FAILED_SECTION).map(|(server, error)| {
        text!(
            "summary-failed-server",
            server = by_id::server(server),
            error = error.as_str()
        )
    });
    outdated.into_iter().chain(failed).collect()
}

/// Names the settings of the machine that changed the results.
pub(in crate::report) fn machine_limits(run: &Run) -> Vec<Text> {
    let in_memory = run.machine_fact(IN_MEMORY_FIELD).map(|cause| match cause {
        BY_TMPDIR => text!("summary-tmpdir-in-memory"),
        _ => text!("summary-no-disk"),
    });
    let open_files = run
        .machine_fact(OPEN_FILES_FIELD)
        .zip(run.machine_fact(CONNECTIONS_FIELD))
        .map(|(files, connections)| {
            text!(
                "summary-open-files",
                files = files,
                connections = connections
            )
        });
    in_memory.into_iter().chain(open_files).collect()
}
