//! `flashlock doctor`: checks the configured servers once and prints the results.

use std::collections::BTreeMap;
use std::error::Error;

use flashlock_service::config::{Config, Servers};
use flashlock_service::diagnosis::{
    Check, Report, Status, check_product, check_schema, check_writes,
};
use flashlock_service::strategy::Instruments;

const EXIT_CHECK_FAILED: i32 = 1;

#[derive(Debug, clap::Args)]
pub(super) struct Doctor {
    /// Exit with status 1 on warnings too.
    #[arg(long, env = "FLASHLOCK_STRICT")]
    strict: bool,
    #[command(flatten)]
    config: Config,
}

impl Doctor {
    /// Exits the process with status 1 if a check fails.
    pub(super) async fn run(&self) -> Result<(), Box<dyn Error>> {
        let reports = self.examine().await?;
        for (server, report) in &reports {
            print(server, report);
        }

        let count = |status| {
            let findings = reports.values().flat_map(|report| &report.findings);
            findings.filter(|finding| finding.status == status).count()
        };
        let failures = count(Status::Failed);
        let warnings = count(Status::Warning);
        println!("Failures: {failures}. Warnings: {warnings}.");
        if failures > 0 || (self.strict && warnings > 0) {
            std::process::exit(EXIT_CHECK_FAILED);
        }
        Ok(())
    }

    async fn examine(&self) -> Result<BTreeMap<String, Report>, Box<dyn Error>> {
        self.config.check()?;
        // The lock journal may belong to a running service, so it is not opened.
        let servers = Servers::new(&self.config, Instruments::default()).await?;

        let (mut reports, redis) = tokio::join!(
            servers.monitor.examine(),
            servers.all_redis.monitor.examine()
        );
        for (server, report) in &mut reports {
            if server.starts_with("--database-url") {
                complete_database_report(&self.config, report).await;
            }
        }
        reports.extend(redis);
        Ok(reports)
    }
}

/// Adds the checks that a running service does not repeat.
async fn complete_database_report(config: &Config, report: &mut Report) {
    let url = &config.database_url;
    if has_passed(report, Check::Connectivity) {
        check_schema(url, report).await;
        if has_passed(report, Check::Schema) && has_passed(report, Check::Permissions) {
            check_writes(url, report).await;
        }
    } else if !has_version(report) {
        check_product(url, config.accept_data_loss, report).await;
    }
}

fn has_version(report: &Report) -> bool {
    let mut findings = report.findings.iter();
    findings.any(|finding| finding.check == Check::Version)
}

fn has_passed(report: &Report, check: Check) -> bool {
    let mut findings = report.findings.iter();
    findings.any(|finding| finding.check == check && finding.status == Status::Ok)
}

fn print(server: &str, report: &Report) {
    println!("{server}");
    for finding in &report.findings {
        println!(
            "  {:8} {:13} {}",
            finding.status, finding.check, finding.message
        );
        if let Some(remedy) = &finding.remedy {
            println!("{:25}Remedy: {remedy}", "");
        }
    }
    println!();
}
