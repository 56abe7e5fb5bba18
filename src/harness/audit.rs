//! `flashlock audit`: tests somebody's shop for oversells, through HTTP and proxies alone.
//!
//! | Stage | Modules | Job |
//! |---|---|---|
//! | Start | [`mod@file`], [`testbed`] | Read the shop file, and start the servers, proxies and processes |
//! | Learn | [`setup`], [`learn`] | Test the file, and find the positions at which a buyer can be held |
//! | Run | [`schedule`], [`runner`], [`experiment`] | Run the trials, and write the [`history`] |
//! | Check | [`invariant`], [`finding`], [`results`] | Compute the verdicts from that history alone |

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
mod invariant;
mod learn;
mod plan;
mod port;
mod remedy;
pub(crate) mod report;
mod results;
mod runner;
mod schedule;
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
use std::io::Write;
use std::path::Path;
use std::rc::Rc;

use tokio::time::Instant;

use self::file::ShopFile;
use self::history::{Header, Writer};
pub(crate) use self::plan::AuditPlan;
pub(crate) use self::results::Audit;
use self::secrets::Secrets;
use self::testbed::Testbed;
use self::trial::{Experiment, Flow, Trial};
use crate::harness::run::Outcome;
use crate::service::logging::print_notice;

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
    let ended = audit(plan, out, Rc::clone(&secrets)).await;
    ended.map_err(|error| secrets.mask(&error.to_string()).into())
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

async fn audit(plan: &AuditPlan, out: &Path, secrets: Rc<Secrets>) -> Result<End, Box<dyn Error>> {
    let file = ShopFile::read(&plan.file)?;
    let replayed = plan.replayed_trial()?;
    let experiments = replayed
        .as_ref()
        .map_or_else(|| plan.experiments(), |trial| vec![trial.experiment]);
    let simultaneous = match &replayed {
        Some(trial) => vec![
            trial.clone();
            if trial.position.is_some() {
                1
            } else {
                schedule::SIMULTANEOUS_TRIES
            }
        ],
        None => schedule::simultaneous(&experiments, &file),
    };
    if !plan.is_setup_only() {
        check_selection(plan, &file, &experiments, &simultaneous)?;
        if fs::read_dir(out).is_ok_and(|mut files| files.next().is_some()) {
            return Err(format!(
                "{} is not empty: choose a new directory for this run",
                out.display()
            )
            .into());
        }
    }

    let testbed = open(plan, file, &simultaneous, secrets).await?;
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
        checked.is_queued,
    )
    .await?;
    let header = Header {
        name: file.name.clone(),
        database: testbed.deployment.as_ref().map(|it| it.description.clone()),
        processes: testbed.client.urls.len(),
        arguments: plan.arguments(),
        promises: file.promises,
        keyed_flows: [Flow::Purchase, Flow::Pay]
            .into_iter()
            .filter(|it| file.sends_key(*it))
            .collect(),
        planned: match (&testbed.deployment, replayed) {
            (Some(_), None) => schedule::with_holds(&experiments, file, &behavior),
            _ => simultaneous,
        },
        behavior,
        experiments,
        time_max_s: plan.time_max_s,
    };
    fs::create_dir_all(out)?;
    runner::run(&testbed, Writer::create(out, header)?, started).await?;
    if let Some(deployment) = &testbed.deployment {
        deployment.save_logs(out, &testbed.secrets)?;
    }
    Ok(End::Recorded)
}

fn check_selection(
    plan: &AuditPlan,
    file: &ShopFile,
    experiments: &[Experiment],
    simultaneous: &[Trial],
) -> Result<(), String> {
    let lacks_flow = |trial: &Trial| file.steps(trial.flow).is_empty();
    if !experiments.iter().any(|it| schedule::applies(*it, file))
        || simultaneous.iter().any(lacks_flow)
    {
        return Err(format!(
            "{} lacks the steps or promises that these experiments need",
            file.path.display()
        ));
    }
    if !plan.target.is_empty() && simultaneous.is_empty() {
        return Err("with --target, only the rush and the pairs can run".to_string());
    }
    Ok(())
}

/// Starts the shop, or attaches to the deployment on which `trials` will run.
async fn open(
    plan: &AuditPlan,
    file: ShopFile,
    trials: &[Trial],
    secrets: Rc<Secrets>,
) -> Result<Testbed, String> {
    if plan.target.is_empty() {
        let product = plan.database.unwrap_or(file.launch.database);
        return Testbed::start(file, product, secrets).await;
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
    if checked.oversells {
        println!(
            "\nThe shop sold a unit that it did not have, without any race. For a report, run: {command}"
        );
        return Outcome::Violated;
    }
    println!("\nThe file works. To audit the shop, run: {command}");
    Outcome::Held
}
