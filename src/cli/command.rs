//! Parses the command line and runs the selected subcommand.

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::builder::PossibleValuesParser;
use clap::{CommandFactory, Parser};
use clap_complete::Shell;
use flashlock_analysis::advise;
use flashlock_analysis::report::{Limit, advice, compare};
use flashlock_document::{Presentation, progress};
use flashlock_lab::server;
use flashlock_lab::server::named::ServerOptions;
use flashlock_platform::print_notice;
use flashlock_service::config::{self, Config, LogFormat};
use flashlock_service::serve::{self, Role};
use flashlock_service::store::Migrator;
use flashlock_service::{import, logging, tls};
use flashlock_trial::incident;
use flashlock_trial::ordinary::{LibraryLock, Ordinary};
use flashlock_trial::run_directory::record_in;
use flashlock_verify::service_lock::AdapterLock;

use super::compare::Compare;
use super::doctor::Doctor;
use super::help;
use super::report::{self, new_folder};
use crate::demo::Demo;
use crate::live_check;

/// The exit status of a command that could not run. Status 1 is reserved for a failed check.
const EXIT_ERROR: u8 = 2;

#[derive(Parser)]
#[command(
    name = "flashlock",
    version,
    about = "A flash-sale service, and a comparison of its strategies on real servers", after_help = help::MAIN
)]
enum Command {
    /// Compare the strategies' correctness, throughput and latency under the same load
    #[command(after_help = help::COMPARE, mut_args(help::group_compare_option))]
    #[command(disable_help_flag = true, arg(help::short_help()))]
    Compare(Box<Compare>),
    /// Run the flash-sale service
    #[command(after_help = help::SERVE)]
    Serve(Box<Config>),
    /// Test your own shop for oversells, in any language and without changing its code
    ///
    /// FILE describes how to start the shop, buy from it and read its books; see docs/tools/audit.md.
    /// Exits with status 0 without defects, 1 with a defect, 2 if the file or the shop does not
    /// work, and 3 if the result is inconclusive.
    #[command(after_help = help::AUDIT)]
    Audit {
        #[command(flatten)]
        plan: flashlock_audit::AuditPlan,
        #[command(flatten)]
        servers: ServerOptions,
        /// A new directory for the history and the report
        #[arg(long, default_value_os_t = new_folder("audit"))]
        out: PathBuf,
        #[command(flatten)]
        presentation: Presentation,
    },
    /// Check a lock for known mistakes with leases and ownership, and sell under it with faults
    ///
    /// COMMAND is an adapter: a small program that wraps the library and speaks JSON lines, as
    /// described in docs/tools/verify-reference.md. Exits with status 0 without defects, 1 with a defect, 2 if the
    /// adapter is faulty, and 3 if the result is inconclusive.
    #[command(after_help = help::VERIFY)]
    Verify {
        #[command(flatten)]
        plan: flashlock_verify::VerifyPlan,
        #[command(flatten)]
        servers: ServerOptions,
        /// A new directory for the journals and the report
        #[arg(long, default_value_os_t = new_folder("verify"))]
        out: PathBuf,
        #[command(flatten)]
        presentation: Presentation,
    },
    /// Inject faults during a purchase and check for overselling
    #[command(after_help = help::FAULTS)]
    Faults {
        #[command(flatten)]
        plan: flashlock_trial::fault::FaultPlan,
        #[command(flatten)]
        servers: ServerOptions,
        /// A new directory for the journals and the report
        #[arg(long, default_value_os_t = new_folder("faults"))]
        out: PathBuf,
        /// Run only the scenarios that could not be run in this earlier run of compare or faults,
        /// and complete its report
        #[arg(long, value_name = "DIR")]
        #[arg(conflicts_with_all = ["out", "only", "strategies", "profile", "database"])]
        repeat: Option<PathBuf>,
        #[command(flatten)]
        presentation: Presentation,
    },
    /// Race strategies and break locks in a browser
    ///
    /// Starts the installed servers and two service processes, prints a URL and waits for Ctrl-C.
    Demo(Demo),
    /// Check the servers that `serve` would use with the same options
    ///
    /// Checks connectivity, version, permissions, durability, replication and topology. Exits with
    /// status 1 if a check fails.
    Doctor(Box<Doctor>),
    /// Book queued orders and run the background jobs, without the sales API
    ///
    /// Takes the options of `serve`, and serves only /healthz, /readyz and /metrics. It generates
    /// no token, so give it --monitoring-token to read its metrics.
    #[command(mut_arg("listen", |listen| listen.default_value("127.0.0.1:8081")))]
    Worker(Box<Config>),
    /// Create or upgrade the database schema, then exit
    Migrate {
        /// The database: sqlite:FILE, postgres://… or mysql://…
        #[arg(long, env = "FLASHLOCK_DATABASE_URL", hide_env_values = true)]
        #[arg(value_name = "URL", default_value = config::DEFAULT_DATABASE_URL)]
        database_url: String,
    },
    /// Reproduce a well-known failure on real servers, then run the same load with its fix
    ///
    /// Each incident takes less than a minute. Exits with status 5 if a failure did not reproduce,
    /// 3 if a result is inconclusive, and 1 if a fix failed.
    #[command(mut_arg("verbose", |always_on| always_on.hide(true)))]
    Incident {
        #[command(flatten)]
        plan: incident::IncidentPlan,
        /// A new directory for the journals and the report
        #[arg(long, default_value_os_t = new_folder("incident"))]
        out: PathBuf,
        #[command(flatten)]
        presentation: Presentation,
    },
    /// Act as the adapter of flashlock's own locks for `flashlock verify`
    Adapter,
    /// Start local database and lock servers
    ///
    /// With a command, runs it with the servers' addresses in its environment. Otherwise, prints
    /// the environment variables and waits for Ctrl-C.
    Lab {
        /// The servers to start, separated by commas
        #[arg(long, value_delimiter = ',', default_value = "redis,postgres")]
        #[arg(value_parser = PossibleValuesParser::new(server::offered().map(|kind| kind.name)))]
        only: Vec<String>,
        #[command(flatten)]
        servers: ServerOptions,
        /// The command to run, after `--`
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Rebuild the report of a stored run, or compare the run with a baseline
    Report {
        /// The directory of the run
        dir: PathBuf,
        /// A baseline run to test for significant improvements and regressions
        ///
        /// Both runs need the same database, processor, cores and durability. A metric that a row has lost
        /// counts as worse. Latencies are compared only at the same --latency-rate, and drift is allowed
        /// for only if the runs share three strategies.
        #[arg(long, value_name = "DIR")]
        against: Option<PathBuf>,
        /// Exit with status 4 if this condition holds, such as
        /// 'redis-lua.selling_rate_per_s < 0.9 * baseline'
        ///
        /// It compares point estimates, and needs --against only for `baseline`. The status is 2 if no row
        /// has the metric, and 3 if the run is partial or a row could not be measured.
        #[arg(long, value_name = "LIMIT")]
        fail_if: Vec<Limit>,
        #[command(flatten)]
        presentation: Presentation,
    },
    /// Recommend a strategy for your requirements, from a stored run or the published rates
    Advise {
        /// The directory of the run, or its report.json (default: the published rates, which are built in)
        ///
        /// The run must have a map, as with --profile standard or --replicated, or be a run of your own
        /// sale. Of the published runs, the requirements choose one by `database`, `replicated` and
        /// `failover`.
        #[arg(long, value_name = "PATH")]
        run: Option<PathBuf>,
        /// Also count the scenarios of this run of `flashlock faults`, for `failover = true`
        #[arg(long, value_name = "PATH")]
        faults: Option<PathBuf>,
        /// A TOML file with the requirements; without it, they are prompted for
        #[arg(long, value_name = "FILE")]
        requirements: Option<PathBuf>,
        /// Print the recommendation as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        presentation: Presentation,
    },
    /// Check a stored run's invariants and show the events that violate them
    ///
    /// With --target and --activity, checks a sale on a running deployment instead, with GET
    /// requests only. Exits with status 1 on a violation, and 3 if the sale is still changing.
    Check {
        /// The directory of the run, or a single journal
        #[arg(required_unless_present = "target", conflicts_with = "target")]
        dir: Option<PathBuf>,
        #[command(flatten)]
        target: flashlock_trial::definition::TargetOptions,
        /// The id of the activity to check
        #[arg(long, value_name = "ID", requires = "target")]
        activity: Option<uuid::Uuid>,
    },
    /// Print the completion script for a shell
    Completions { shell: Shell },
}

/// Runs the subcommand in the process's arguments on a new Tokio runtime.
///
/// Prints any error to stderr and returns status 2. Usage errors and failed checks exit the process
/// directly.
#[tokio::main]
pub async fn main() -> ExitCode {
    flashlock_lab::program::register();
    match run(config::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_notice(format_args!("flashlock: {error}"));
            ExitCode::from(EXIT_ERROR)
        }
    }
}

impl Command {
    /// Returns whether the command connects only to databases that are set aside for it.
    fn has_own_database(&self) -> bool {
        match self {
            Self::Compare(_)
            | Self::Faults { .. }
            | Self::Incident { .. }
            | Self::Verify { .. }
            | Self::Demo(_) => true,
            Self::Audit { plan, .. } => plan.target.is_empty(),
            _ => false,
        }
    }

    /// Applies the options that hold for the whole process.
    fn apply_settings(&self) -> Result<(), String> {
        let (servers, presentation) = match self {
            Self::Compare(compare) => (Some(&compare.programs), Some(&compare.presentation)),
            Self::Faults {
                servers,
                presentation,
                ..
            }
            | Self::Verify {
                servers,
                presentation,
                ..
            }
            | Self::Audit {
                servers,
                presentation,
                ..
            } => (Some(servers), Some(presentation)),
            Self::Incident { presentation, .. } => (None, Some(presentation)),
            Self::Lab { servers, .. } => (Some(servers), None),
            _ => (None, None),
        };
        if let Some(presentation) = presentation {
            progress::set_language(presentation.lang);
        }
        servers.map_or(Ok(()), ServerOptions::apply)
    }
}

async fn run(command: Command) -> Result<(), Box<dyn std::error::Error>> {
    config::refuse_removed_variables()?;
    if command.has_own_database() {
        flashlock_lab::program::restart_without_pgoptions()?;
    }
    let _log_guard = match &command {
        Command::Serve(config) | Command::Worker(config) => {
            Some(logging::start_buffered(config.log_format))
        }
        _ => {
            logging::start(LogFormat::Text, std::io::stderr);
            None
        }
    };
    command.apply_settings()?;

    match command {
        Command::Demo(demo) => demo.run().await?,
        Command::Doctor(doctor) => doctor.run().await?,
        Command::Serve(config) => run_service(*config, Role::Api(axum::Router::new())).await?,
        Command::Worker(config) => run_service(*config, Role::Worker).await?,
        Command::Migrate { database_url } => migrate(&database_url).await?,
        Command::Completions { shell } => print_completions(shell)?,
        Command::Compare(compare) => compare.run().await?,
        Command::Faults {
            repeat: Some(dir),
            presentation,
            ..
        } => {
            flashlock_trial::fault::repeat(&dir).await?;
            report::present(&dir, &presentation)?.exit();
        }
        Command::Faults {
            plan,
            out,
            presentation,
            repeat: None,
            ..
        } => {
            record_in(&out, flashlock_trial::fault::run(&plan, &out)).await?;
            report::present(&out, &presentation)?.exit();
        }
        Command::Incident {
            plan,
            out,
            presentation,
        } => {
            record_in(&out, incident::run(&plan, &out)).await?;
            report::present(&out, &presentation)?.exit();
        }
        Command::Verify {
            plan,
            out,
            presentation,
            ..
        } => {
            record_in(&out, flashlock_verify::run(&plan, &out)).await?;
            report::present(&out, &presentation)?.exit();
        }
        Command::Audit {
            plan,
            out,
            presentation,
            ..
        } => match flashlock_audit::run(&plan, &out).await? {
            flashlock_audit::End::Recorded => report::present(&out, &presentation)?.exit(),
            flashlock_audit::End::Printed(outcome) => outcome.exit(),
        },
        Command::Adapter => flashlock_verify::builtin::serve().await?,
        Command::Lab { only, command, .. } => flashlock_lab::serve(&only, &command).await?,
        Command::Report {
            dir,
            against,
            fail_if,
            presentation,
        } if against.is_none() && fail_if.is_empty() => {
            report::present(&dir, &presentation)?.exit()
        }
        Command::Report {
            dir,
            against,
            fail_if,
            presentation,
        } => compare(&dir, against.as_deref(), &fail_if, presentation.lang)?.exit(),
        Command::Advise {
            run,
            faults,
            requirements,
            json,
            presentation,
        } => {
            let (run, requirements) = advise::read_inputs(
                run.as_deref(),
                faults.as_deref(),
                requirements.as_deref(),
                presentation.lang,
            )?;
            if json {
                println!("{:#}", advice::json(&run, &requirements));
            } else {
                advice::print(&run, &requirements, &presentation);
            }
        }
        Command::Check {
            dir,
            target,
            activity,
        } => match (dir, target.into_target().zip(activity)) {
            (Some(dir), _) => report::check(&dir)?.exit(),
            (None, Some((target, activity))) => live_check::run(&target, activity).await?.exit(),
            (None, None) => return Err("name a run, or --target and --activity".into()),
        },
    }
    Ok(())
}

async fn run_service(config: Config, role: Role) -> Result<(), Box<dyn std::error::Error>> {
    let mut instruments = config.instruments()?;
    if let Some(launch) = &config.lock_adapter {
        if !config.allow_control {
            return Err("--lock-adapter needs --allow-control".into());
        }
        let lock = AdapterLock::start(launch, instruments.journal.clone()).await?;
        instruments.lock = Some(Arc::new(lock));
    }
    if let Some(extra_statements) = config.ordinary_statements {
        if !config.allow_control {
            return Err("--ordinary-statements needs --allow-control".into());
        }
        let mut ordinary = Ordinary::new(&config.database_url, extra_statements)?;
        if let Some(setup) = &config.ordinary_lock {
            ordinary.library = Some(LibraryLock::start(setup).await?);
        }
        instruments.substitute = Some(Arc::new(ordinary));
    }
    serve::run(config, role, instruments).await
}

fn print_completions(shell: Shell) -> io::Result<()> {
    // The generator panics if it cannot write, as to a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Command::command(), "flashlock", &mut script);
    io::stdout().write_all(&script)
}

async fn migrate(database_url: &str) -> Result<(), Box<dyn std::error::Error>> {
    tls::check_database_url(database_url).map_err(|error| format!("--database-url: {error}"))?;

    let mut migrator = Migrator::connect(database_url).await?;
    import::convert(&mut migrator).await?;
    let version = migrator.upgrade().await?;
    migrator.close().await?;

    println!("The schema is up to date (version {version}).");
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use clap::CommandFactory;

    use super::Command;

    /// Clap checks this only with debug assertions, which our profiles turn off.
    #[test]
    fn the_arguments_of_a_command_have_distinct_names() {
        for command in Command::command().get_subcommands() {
            let mut ids = HashSet::new();
            let mut flags = HashSet::new();
            for argument in command.get_arguments() {
                let place = format!("{} {}", command.get_name(), argument.get_id());
                assert!(ids.insert(argument.get_id()), "{place}");
                assert!(
                    argument.get_long().is_none_or(|flag| flags.insert(flag)),
                    "{place}"
                );
            }
        }
    }
}
