//! The commands.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use clap::builder::PossibleValuesParser;

use crate::harness::advise::{Requirements, advise_and_vary};
use crate::harness::bench;
use crate::harness::lab;
use crate::harness::report;
use crate::harness::server;
use crate::service::config::{self, Config, LogFormat};
use crate::service::legacy;
use crate::service::logging;
use crate::service::serve;
use crate::service::store::Migrator;
use crate::service::tls;

#[derive(Parser)]
#[command(version)]
enum Command {
    /// Runs the service.
    Serve(Box<Config>),
    /// Creates or upgrades the database schema, then exits.
    Migrate {
        /// sqlite:FILE, postgres://… or mysql://…
        #[arg(long, env = "FLASHLOCK_DATABASE_URL", hide_env_values = true)]
        #[arg(value_name = "URL", default_value = config::DEFAULT_DATABASE_URL)]
        database_url: String,
    },
    /// Sells the same stock in several ways, and reports which are safe and how fast they are.
    Compare {
        #[command(flatten)]
        plan: bench::plan::Plan,
        /// A new folder for the journals and the report
        #[arg(long, default_value_os_t = report::new_folder("compare"))]
        out: PathBuf,
        #[command(flatten)]
        options: report::Options,
    },
    /// Breaks something while a buyer is on its way into the database, and reports what comes of it.
    Faults {
        #[command(flatten)]
        plan: bench::fault::FaultPlan,
        /// A new folder for the journals and the report
        #[arg(long, default_value_os_t = report::new_folder("faults"))]
        out: PathBuf,
        #[command(flatten)]
        options: report::Options,
    },
    /// Starts servers and runs a command with their variables, or shows these and waits for Ctrl-C.
    Lab {
        /// Which servers
        #[arg(long, value_delimiter = ',', default_value = "redis,postgres")]
        #[arg(value_parser = PossibleValuesParser::new(server::ALL.iter().map(|kind| kind.name)))]
        only: Vec<String>,
        /// What to run, after `--`
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Judges and measures a stored run again, alone or beside an earlier one.
    Report {
        dir: PathBuf,
        /// An earlier run: says what is better, worse or not told apart
        #[arg(long, value_name = "DIR")]
        against: Option<PathBuf>,
        /// Ends with 4 if this is so, such as 'redis-lua.selling_rate_per_s < 0.9 * baseline'
        #[arg(long, value_name = "LIMIT")]
        fail_if: Vec<report::Limit>,
        #[command(flatten)]
        options: report::Options,
    },
    /// Ranks the strategies of a stored run for what a sale needs, with reasons.
    Advise {
        #[arg(long, value_name = "DIR")]
        run: PathBuf,
        /// What it needs, in TOML; asked at the terminal unless given
        #[arg(long, value_name = "FILE")]
        requirements: Option<PathBuf>,
        #[arg(long)]
        json: bool,
    },
    /// Judges a stored run again, and shows the events that break a promise.
    Check { dir: PathBuf },
    /// Reconciles an activity. Deprecated: use POST /v1/activities/{id}/reconciliation.
    #[command(hide = true)]
    Reconcile(Box<legacy::ReconcileCommand>),
}

/// Carries out the command that the process was started with.
#[tokio::main]
pub async fn main() -> ExitCode {
    match run(config::parse_from(&legacy::arguments())).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            logging::print_notice(format_args!("flashlock: {error}"));
            // 1 is a verdict.
            ExitCode::from(2)
        }
    }
}

async fn run(command: Command) -> Result<(), Box<dyn std::error::Error>> {
    let _flushes_log = match &command {
        Command::Serve(config) => Some(logging::start_buffered(config.log_format)),
        _ => {
            logging::start(LogFormat::Text, std::io::stderr);
            None
        }
    };
    legacy::warn_about_ignored_variables();
    match command {
        Command::Serve(config) => serve::run(*config, axum::Router::new()).await?,
        Command::Migrate { database_url } => migrate(&database_url).await?,
        Command::Compare { plan, out, options } => {
            bench::compare::compare(&plan, &out).await?;
            report::report(&out, &options)?.exit();
        }
        Command::Faults { plan, out, options } => {
            bench::fault::run(&plan, &out).await?;
            report::report(&out, &options)?.exit();
        }
        Command::Lab { only, command } => lab::serve(&only, &command).await?,
        Command::Report {
            dir,
            against,
            fail_if,
            options,
        } if against.is_none() && fail_if.is_empty() => report::report(&dir, &options)?.exit(),
        Command::Report {
            dir,
            against,
            fail_if,
            options,
        } => report::compare(&dir, against.as_deref(), &fail_if, &options)?.exit(),
        Command::Advise {
            run,
            requirements,
            json,
        } => {
            let requirements = Requirements::read(requirements.as_deref())?;
            let advice = advise_and_vary(&report::load(&run)?, &requirements);
            if json {
                println!("{}", serde_json::to_string_pretty(&advice)?)
            } else {
                advice.print()
            }
        }
        Command::Check { dir } => report::check(&dir)?.exit(),
        Command::Reconcile(command) => command.run().await?,
    }
    Ok(())
}

async fn migrate(database_url: &str) -> Result<(), Box<dyn std::error::Error>> {
    tls::check_database_url(database_url).map_err(|error| format!("--database-url: {error}"))?;
    let mut migrator = Migrator::connect(database_url).await?;
    legacy::convert(&mut migrator).await?;
    let version = migrator.upgrade().await?;
    migrator.close().await?;
    println!("The schema is up to date (version {version}).");
    Ok(())
}
