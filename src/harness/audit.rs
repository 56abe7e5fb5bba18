//! `flashlock audit`: tests somebody's shop for oversells, through HTTP and proxies alone.
//!
//! | Stage | Modules | Job |
//! |---|---|---|
//! | Start | [`mod@file`], [`testbed`] | Read the shop file, and start the servers, proxies and processes |
//! | Learn | [`setup`], [`learn`] | Test the file, and find the positions at which a buyer can be held |
//! | Run | [`experiment`], [`schedule`], [`runner`], [`interpreter`] | Run the [`script`] of each trial, and write the [`history`] |
//! | Check | [`invariant`], [`finding`], [`results`] | Compute the verdicts from that history alone |

mod broker;
mod buyer;
mod cache;
mod client;
mod critical_section;
mod database;
mod deployment;
mod experiment;
mod file;
mod finding;
mod history;
mod interpreter;
mod invariant;
mod learn;
mod logs;
mod plan;
mod port;
mod remedy;
pub(crate) mod report;
mod results;
mod runner;
mod schedule;
mod script;
mod secrets;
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

use tokio::time::Instant;

use self::file::ShopFile;
use self::history::{Behavior, FORMAT, Header, Writer};
use self::logs::Logs;
pub(crate) use self::plan::AuditPlan;
pub(crate) use self::results::Audit;
use self::secrets::Secrets;
use self::testbed::Testbed;
use self::trial::{Experiment, Flow, Trial};
use crate::harness::run::Outcome;
use crate::service::logging::print_notice;

/// The error of a failed start, beside its logs. Another run may replace those.
const ERROR_FILE: &str = "audit-error.log";

/// How the command has ended.
pub(crate) enum End {
    /// The run directory has a history to report on.
    Recorded,
    /// Everything has been printed.
    Printed(Outcome),
}

/// Runs `plan` and stores the history in `out`, which must be empty or absent.
pub(crate) async fn run(plan: &AuditPlan, out: &Path) -> Result<End, Box<dyn Error>> {
    if plan.init {
        write_example(&plan.file)?;
        return Ok(End::Printed(Outcome::Held));
    }
    let secrets = Rc::new(Secrets::default());
    let logs = Rc::new(Logs::default());
    let ended = audit(plan, out, Rc::clone(&secrets), Rc::clone(&logs)).await;
    if let Ok(End::Recorded) = ended {
        logs.save(out, &secrets)?;
    }
    ended.map_err(|error| {
        let mut message = secrets.mask(&error.to_string());
        match save_failure(out, &message, &logs, &secrets) {
            Ok(true) => message += &format!("\nThe logs are in {}.", out.display()),
            Ok(false) => {}
            Err(error) => message += &format!("\nThe logs could not be saved: {error}."),
        }
        message.into()
    })
}

/// Writes the logs and the error to `out`. Returns false if there are no logs, or `out` has other files.
fn save_failure(out: &Path, error: &str, logs: &Logs, secrets: &Secrets) -> io::Result<bool> {
    let has_saved = is_unused(out) && logs.save(out, secrets)?;
    if has_saved {
        fs::write(out.join(ERROR_FILE), error)?;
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
    let replayed = plan.replayed_trial()?;
    let mut experiments = replayed
        .as_ref()
        .map_or_else(|| plan.experiments(), |trial| vec![trial.experiment]);
    let simultaneous = match &replayed {
        Some(trial) => schedule::repeats(trial.clone()),
        None => schedule::simultaneous(&experiments, &file),
    };
    if !plan.is_setup_only() {
        check_selection(plan, &file, &experiments, &simultaneous)?;
        if !is_unused(out) {
            return Err(format!(
                "{} is not empty: choose a new directory for this run",
                out.display()
            )
            .into());
        }
    }

    let testbed = open(plan, file, &simultaneous, secrets, logs).await?;
    let started = Instant::now();
    testbed.is_verbose.set(plan.is_setup_only());
    let checked = setup::check(&testbed).await?;
    if plan.is_setup_only() {
        return Ok(End::Printed(conclude_setup(plan, &checked)));
    }

    let file = &testbed.file;
    let behavior = learn::behavior(
        &testbed,
        &schedule::flows(&experiments, file),
        checked.behavior,
    )
    .await?;
    // What the first purchases have shown belongs in the report, whichever experiments were chosen.
    let has_deployment = testbed.deployment.is_some();
    if let Some(flaw) = checked
        .flaw
        .filter(|_| !experiments.contains(&Experiment::Sequence))
    {
        print_notice(format_args!("{}", flaw.description));
        experiments.extend((has_deployment && replayed.is_none()).then_some(Experiment::Sequence));
    }
    let planned = if has_deployment && replayed.is_none_or(|trial| has_moved(&trial, &behavior)) {
        schedule::with_holds(&experiments, file, &behavior)
    } else {
        simultaneous
    };
    let header = Header {
        format: FORMAT,
        name: file.name.clone(),
        database: testbed.deployment.as_ref().map(|it| it.description.clone()),
        processes: testbed
            .deployment
            .as_ref()
            .map_or(plan.target.len(), |it| it.processes.len()),
        arguments: plan.arguments(),
        promises: file.promises,
        keyed_flows: [Flow::Purchase, Flow::Pay]
            .into_iter()
            .filter(|it| file.sends_key(*it))
            .collect(),
        planned,
        behavior,
        experiments,
        time_max_s: plan.time_max_s,
        is_strict: plan.strict,
        accepted: plan.accept.clone(),
    };
    fs::create_dir_all(out)?;
    let _usually_absent = fs::remove_file(out.join(ERROR_FILE));
    runner::run(&testbed, Writer::create(out, header)?, started).await?;
    Ok(End::Recorded)
}

/// Returns whether the shop has lost the position of a replayed trial, and says so.
fn has_moved(trial: &Trial, behavior: &Behavior) -> bool {
    let has_moved = trial.position.is_some() && behavior.site_of(trial).is_none();
    if has_moved {
        print_notice(format_args!(
            "The shop no longer has the replayed position, so `{}` runs at all of its positions.",
            trial.experiment.name()
        ));
    }
    has_moved
}

fn check_selection(
    plan: &AuditPlan,
    file: &ShopFile,
    experiments: &[Experiment],
    simultaneous: &[Trial],
) -> Result<(), String> {
    let lacks_flow = |trial: &Trial| file.steps(trial.flow).is_empty();
    if !experiments.iter().any(|it| it.applies_to(file)) || simultaneous.iter().any(lacks_flow) {
        return Err(format!(
            "{} lacks the steps or promises that these experiments need",
            file.path.display()
        ));
    }
    if !plan.target.is_empty() && simultaneous.is_empty() {
        return Err("with --target, only the rush, the sequence and the pairs can run".to_string());
    }
    Ok(())
}

/// Starts the shop, or attaches to the deployment on which `trials` will run.
async fn open(
    plan: &AuditPlan,
    file: ShopFile,
    trials: &[Trial],
    secrets: Rc<Secrets>,
    logs: Rc<Logs>,
) -> Result<Testbed, String> {
    if plan.target.is_empty() {
        let product = plan.database.unwrap_or(file.launch.database);
        return Testbed::start(file, product, secrets, logs).await;
    }

    let orders_max = schedule::orders_max(trials);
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

fn conclude_setup(plan: &AuditPlan, checked: &setup::Checked) -> Outcome {
    let command = report::command(&plan.arguments());
    if let Some(flaw) = &checked.flaw {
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
