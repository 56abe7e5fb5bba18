//! `flashlock compare`: combines its options, and reports what it has even if it is interrupted.

use std::error::Error;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use flashlock_analysis::report;
use flashlock_compare::{Arguments, InvalidArguments, compare, without_defaults};
use flashlock_document::Presentation;
use flashlock_lab::server::named::ServerOptions;
use flashlock_platform::print_notice;
use flashlock_trial::rehearsal::BUYERS_MAX;
use flashlock_trial::run_directory::{has_journals, record_in};
use futures::future::OptionFuture;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::rehearse;

/// The status with which a shell reports a command that Ctrl-C ended.
const EXIT_INTERRUPTED: i32 = 130;

#[derive(clap::Args)]
pub(super) struct Compare {
    #[command(flatten)]
    arguments: Arguments,
    /// Run your own sale, described in this TOML file, with the plausible strategies
    ///
    /// Unless --strategies names others, those are db-conditional-update, db-buckets (db-for-update for
    /// fairness), redis-lua, and a lock on a server that you operate or else on Redis. With ordinary
    /// transactions, they are the designs that could win, unless --ordinary names others. An option that
    /// contradicts the file is an error.
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = [
        "profile", "stock", "rate", "arrivals", "vary", "blocks", "capacity_blocks", "batch_max", "guards", "time_max_s", "booking", "crowd",
        "lock", "latency_rate",
    ])]
    requirements: Option<PathBuf>,
    /// Confirm that the deployment in --target may receive real orders and send their events
    #[arg(long, requires = "target")]
    create_real_orders: bool,
    /// Rehearse this activity of --target under each strategy, with its products, stock and settings
    ///
    /// Each strategy sells a copy of the activity, which delivers no events, to the same seeded buyers. That
    /// loads the deployment as the real sale would. --strategies, --buyers, --rate and --seed apply. By
    /// default, the buyers arrive within a second, at no more than 2,000 per second.
    #[arg(long, value_name = "ACTIVITY_ID", requires = "target")]
    #[arg(conflicts_with_all = [
        "profile", "guards", "booking", "batch_max", "servers", "database_durability", "lock_durability", "database", "vary",
        "blocks", "capacity_blocks", "time_max_s", "stock", "crowd", "arrivals", "rtt_ms", "hold_ms", "processes", "skus",
        "replicated", "ordinary", "extra_statements", "lock", "latency_rate", "requirements", "create_real_orders", "out",
        "reports_only",
    ])]
    rehearse: Option<Uuid>,
    /// The number of buyers in each rehearsal (default: five per unit, or as many as arrive in 45 s)
    #[arg(long, value_name = "N", requires = "rehearse")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(BUYERS_MAX)))]
    buyers: Option<u32>,
    /// A new directory for the journals and the report
    #[arg(long, default_value_os_t = super::report::new_folder("compare"))]
    out: PathBuf,
    /// Delete the journals once the reports are written, unless a check failed. `advise` still
    /// works on such a run, but `report` and `check` do not
    #[arg(long)]
    reports_only: bool,
    #[command(flatten)]
    pub(super) programs: ServerOptions,
    #[command(flatten)]
    pub(super) presentation: Presentation,
}

impl Compare {
    pub(super) async fn run(self) -> Result<(), Box<dyn Error>> {
        let Self {
            arguments,
            out,
            presentation,
            ..
        } = self;
        if arguments.has_target() && !self.create_real_orders && self.rehearse.is_none() {
            return Err(
                "--target drives that deployment to its limit with real orders, whose events reach \
                its consumers; add --create-real-orders to confirm, or use --rehearse ACTIVITY_ID, which \
                delivers no events"
                    .into(),
            );
        }
        let plan = match arguments.resolve(self.requirements.as_deref()) {
            Ok(plan) => plan,
            Err(InvalidArguments::Usage(error)) => error.exit(),
            Err(InvalidArguments::Rejected(message)) => return Err(message.into()),
        };

        let interrupt = watch_for_interrupts()?;
        if let Some(activity) = self.rehearse {
            match rehearse::run(&plan, activity, self.buyers, presentation.lang, &interrupt).await?
            {
                Some(outcome) => outcome.exit(),
                None => std::process::exit(EXIT_INTERRUPTED),
            }
        }
        match record_in(&out, compare(plan, &out, presentation.lang, &interrupt)).await {
            Ok(()) => {
                let outcome = report::present(&out, &presentation, without_defaults)?;
                if self.reports_only {
                    report::keep_only_reports(&out, outcome)?;
                }
                outcome.exit()
            }
            Err(error) if interrupt.is_cancelled() => {
                if !error.is_interrupt() {
                    print_notice(format_args!("flashlock: {error}"));
                }
                if has_journals(&out) {
                    report::present(&out, &presentation, without_defaults)?;
                } else {
                    print_notice(format_args!(
                        "No trial had finished, so there is no report."
                    ));
                }
                std::process::exit(EXIT_INTERRUPTED)
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns a token that the first Ctrl-C, SIGTERM or hang-up cancels. The second ends the process.
fn watch_for_interrupts() -> io::Result<CancellationToken> {
    let mut interrupts = signal(SignalKind::interrupt())?;
    let mut terminations = signal(SignalKind::terminate())?;
    // A handler would undo `nohup`, which takes standard error off the terminal.
    let is_attended = io::stderr().is_terminal();
    let mut hang_ups = is_attended
        .then(|| signal(SignalKind::hangup()))
        .transpose()?;
    let token = CancellationToken::new();
    let interrupt = token.clone();
    tokio::spawn(async move {
        loop {
            tokio::select! {
                _ = interrupts.recv() => {}
                _ = terminations.recv() => {}
                Some(_) = OptionFuture::from(hang_ups.as_mut().map(Signal::recv)) => {}
            }
            if interrupt.is_cancelled() {
                std::process::exit(EXIT_INTERRUPTED);
            }
            interrupt.cancel();
            print_notice(format_args!(
                "\nInterrupted. Saving the finished trials; press Ctrl-C again to quit immediately."
            ));
        }
    });
    Ok(token)
}
