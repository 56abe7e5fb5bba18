//! `flashlock audit`: tests somebody's shop for oversells, through HTTP and proxies alone.
//!
//! [`run`] records an audit, [`Audit::load`] checks it, and [`report::present`] reports on it. This crate
//! knows nothing of flashlock's own service, its locks or its trials.
//!
//! | Stage | Modules | Job |
//! |---|---|---|
//! | Start | `file`, `testbed` | Read the shop file, and start the servers, proxies and processes |
//! | Learn | `setup`, `learn` | Test the file, and find the positions at which a buyer can be held |
//! | Walk | `selection`, `explorer` | Take random steps, shrink a failure, and find the states in which actions can race |
//! | Run | `experiment`, `schedule`, `runner`, `interpreter` | Run the `script` of each trial, and write the `history` |
//! | Check | `invariant`, `finding`, `remedy`, `results` | Compute the verdicts from that history alone |
//!
//! The audit knows a shop only by its file, so it has its own testbed and history. To add an experiment,
//! add an entry to the table in `experiment`.

mod broker;
mod buyer;
mod cache;
mod client;
mod critical_section;
mod database;
mod deployment;
mod evidence;
mod experiment;
mod explorer;
mod file;
mod finding;
mod health;
mod history;
mod interpreter;
mod invariant;
mod learn;
mod logs;
mod plan;
mod remedy;
pub mod report;
mod results;
mod runner;
mod schedule;
mod script;
mod secrets;
mod selection;
mod setup;
mod statement;
mod testbed;
#[cfg(test)]
mod tests;
mod traffic;
mod trial;

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::rc::Rc;

use flashlock_document::Outcome;
use flashlock_document::catalogue;
use flashlock_document::text::Catalogue;
use flashlock_lab::machine;
use flashlock_platform::print_notice;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use self::file::ShopFile;
use self::history::{Behavior, FORMAT, Header, History, Writer};
use self::logs::Logs;
pub use self::plan::AuditPlan;
pub use self::results::Audit;
use self::secrets::Secrets;
use self::selection::Selection;
use self::testbed::Testbed;
use self::trial::{Experiment, Flow};

/// The translations of this crate.
static MESSAGES: Catalogue = catalogue!(["audit.ftl"], Some(&flashlock_document::MESSAGES));

/// The error of a failed start, beside its logs. Another run may replace those.
const ERROR_FILE: &str = "audit-error.log";

/// How the command has ended.
pub enum End {
    /// The run directory has a history to report on.
    Recorded,
    /// Everything has been printed.
    Printed(Outcome),
}

/// Runs `plan` and stores the history in `out`, which must be empty or absent.
pub fn run<'a>(
    plan: &'a AuditPlan,
    out: &'a Path,
) -> LocalBoxFuture<'a, Result<End, Box<dyn Error>>> {
    Box::pin(async move {
        if plan.init {
            write_example(&plan.file)?;
            return Ok(End::Printed(Outcome::Held));
        }
        let secrets = Rc::new(Secrets::default());
        let logs = Rc::new(Logs::new(Rc::clone(&secrets)));
        let ended = audit(plan, out, Rc::clone(&secrets), Rc::clone(&logs)).await;
        if let Ok(End::Recorded) = ended {
            logs.save(out)?;
        }
        ended.map_err(|error| {
            let mut message = secrets.mask(&error.to_string());
            match save_failure(out, &message, &logs) {
                Ok(true) => message += &format!("\nThe logs are in {}.", out.display()),
                Ok(false) => {}
                Err(error) => message += &format!("\nThe logs could not be saved: {error}."),
            }
            message.into()
        })
    })
}

/// Writes the logs and the error to `out`. Returns false if there are no logs, or `out` has other files.
fn save_failure(out: &Path, error: &str, logs: &Logs) -> io::Result<bool> {
    let has_saved = is_unused(out) && logs.save(out)?;
    if has_saved {
        logs::write_private(&out.join(ERROR_FILE), error)?;
    }
    Ok(has_saved)
}

/// Returns whether `out` holds at most the logs of a failed start.
fn is_unused(out: &Path) -> bool {
    let mut files = fs::read_dir(out).into_iter().flatten().flatten();
    let has_failed = out.join(ERROR_FILE).is_file();
    files.all(|file| has_failed && file.path().extension().is_some_and(|it| it == "log"))
}

fn write_example(path: &Path) -> Result<(), String> {
    let name = path.display();
    File::create_new(path)
        .and_then(|mut file| file.write_all(file::EXAMPLE.as_bytes()))
        .map_err(|error| format!("{name} was not written: {error}"))?;
    println!(
        "Wrote {name}. Describe your shop in it, and then run: flashlock audit {name} --only setup"
    );
    Ok(())
}

async fn audit(
    plan: &AuditPlan,
    out: &Path,
    secrets: Rc<Secrets>,
    logs: Rc<Logs>,
) -> Result<End, Box<dyn Error>> {
    let file = ShopFile::read(&plan.file)?;
    let selection = Selection::new(plan, &file)?;
    if !plan.is_setup_only() && !is_unused(out) {
        return Err(format!(
            "{} is not empty: choose a new directory for this run",
            out.display()
        )
        .into());
    }

    let testbed = open(plan, file, selection.orders_max(), secrets, logs).await?;
    let ended = examine(plan, out, &testbed, selection).await;
    if ended.is_err()
        && let Some(reason) = setup::explain_refusal(&testbed).await
    {
        println!("{reason}");
        return Ok(End::Printed(if plan.strict {
            Outcome::Violated
        } else {
            Outcome::Unknown
        }));
    }
    ended
}

/// Tests the file, learns the shop's behavior, and runs the trials.
async fn examine(
    plan: &AuditPlan,
    out: &Path,
    testbed: &Testbed,
    mut selection: Selection,
) -> Result<End, Box<dyn Error>> {
    let started = Instant::now();
    testbed.is_verbose.set(plan.is_setup_only());
    let checked = setup::check(testbed).await?;
    testbed.is_verbose.set(false);
    if plan.is_setup_only() && testbed.file.actions.is_empty() {
        return Ok(End::Printed(conclude_setup(plan, checked.flaw)));
    }

    let flows = schedule::flows(&selection.experiments, &testbed.file);
    let behavior =
        learn::behavior(testbed, &flows, &selection.experiments, checked.behavior).await?;
    // What the first purchases have shown belongs in the report, whichever experiments were chosen.
    if let Some(flaw) = checked
        .flaw
        .as_ref()
        .filter(|_| !plan.is_setup_only() && !selection.experiments.contains(&Experiment::Sequence))
    {
        print_notice(format_args!("{}", flaw.description));
        let can_add = testbed.deployment.is_some() && selection.replayed.is_none();
        selection
            .experiments
            .extend(can_add.then_some(Experiment::Sequence));
    }
    let mut header = header(plan, testbed, &selection, behavior);
    let (walks, queue) = selection.walk_and_plan(testbed, &mut header, started).await;
    if plan.is_setup_only() {
        let flaw = show_actions(&History {
            observations: walks,
            ..History::new(header)
        })?;
        return Ok(End::Printed(conclude_setup(plan, checked.flaw.or(flaw))));
    }

    logs::create_private_directory(out)?;
    let _usually_absent = fs::remove_file(out.join(ERROR_FILE));
    header.machine = machine::describe(out).await?;
    runner::run(testbed, Writer::create(out, header)?, walks, queue, started).await?;
    Ok(End::Recorded)
}

fn header(
    plan: &AuditPlan,
    testbed: &Testbed,
    selection: &Selection,
    behavior: Behavior,
) -> Header {
    let file = &testbed.file;
    let deployment = testbed.deployment.as_ref();
    Header {
        format: FORMAT,
        name: file.name.clone(),
        database: deployment.map(|it| it.description.clone()),
        processes: deployment.map_or(plan.target.len(), |it| it.processes.len()),
        arguments: plan.arguments(),
        promises: file.promises,
        keyed_flows: [Flow::Purchase, Flow::Pay]
            .into_iter()
            .filter(|it| file.sends_key(*it))
            .collect(),
        planned: Vec::new(),
        behavior,
        experiments: selection.experiments.clone(),
        time_max_s: plan.time_max_s,
        is_strict: plan.strict,
        accepted: plan.accept.clone(),
        seed: selection.seed,
        flows: file.flows().collect(),
        products: file.catalog.names(),
        stock_taken: file.stock_taken,
        line_step: file.line_step(),
        checkout_step: Some(file.checkout_step()),
        machine: Default::default(),
    }
}

/// Prints whether each named action has succeeded in the walks of `history`, and returns their first flaw.
fn show_actions(history: &History) -> Result<Option<setup::Flaw>, String> {
    if let Some(doubt) = history.observations.iter().find_map(|it| it.doubt.clone()) {
        return Err(doubt);
    }
    let audit = Audit::new(history);
    println!("Try the actions");
    report::action_lines(&audit).for_each(|line| println!("  {line}"));
    Ok(audit.findings.first().map(|finding| setup::Flaw {
        description: format!(
            "A short sequence of actions shows {}.",
            finding.symptom.name()
        ),
        is_defect: finding.severity == invariant::Severity::Defect,
    }))
}

/// Starts the shop, or attaches to the deployment.
async fn open(
    plan: &AuditPlan,
    file: ShopFile,
    orders_max: usize,
    secrets: Rc<Secrets>,
    logs: Rc<Logs>,
) -> Result<Testbed, String> {
    if plan.target.is_empty() {
        let product = plan.database.unwrap_or(file.launch.database);
        return Testbed::start(file, product, secrets, logs).await;
    }

    let effect = format!(
        "changes the stock of {}, and places up to {orders_max} real orders there",
        plan.target.join(", ")
    );
    if !plan.create_real_orders {
        return Err(format!(
            "this audit {effect}; add --create-real-orders to confirm"
        ));
    }
    let testbed = Testbed::attach(
        file,
        plan.target.clone(),
        plan.books_url.as_deref(),
        secrets,
    )
    .await?;
    print_notice(format_args!("This audit {effect}."));
    testbed.orders_left.set(Some(orders_max));
    Ok(testbed)
}

fn conclude_setup(plan: &AuditPlan, flaw: Option<setup::Flaw>) -> Outcome {
    let command = report::command(&plan.arguments());
    if let Some(flaw) = flaw {
        println!("\n{} For a report, run: {command}", flaw.description);
        return if flaw.is_defect || plan.strict {
            Outcome::Violated
        } else {
            Outcome::Held
        };
    }
    println!("\nThe file works. To audit the shop, run: {command}");
    Outcome::Held
}
