//! The `reconcile` route and subcommand of cc06ec7. Both return today's reconciliation report.

use serde::Deserialize;
use uuid::Uuid;

use super::order_id::OrderIds;
use crate::app::{App, Reconciliation};
use crate::config::{Options, Servers};
use crate::domain::error::Refusal;
use crate::store::Store;

#[derive(Debug, Deserialize, clap::Args, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReconcileOptions {
    /// Report without correcting anything
    #[arg(long)]
    #[serde(default)]
    #[schema(default = false)]
    dry_run: bool,
}

impl ReconcileOptions {
    /// Reconciles the activity unless this is a dry run, and returns the report.
    pub(crate) async fn apply(&self, app: &App, activity: Uuid) -> Result<Reconciliation, Refusal> {
        if self.dry_run {
            app.reconciliation(activity).await
        } else {
            app.reconcile(activity).await
        }
    }
}

#[derive(Debug, clap::Args)]
pub struct ReconcileCommand {
    /// The activity's id
    #[arg(long, value_name = "ID")]
    activity: Uuid,
    #[command(flatten)]
    options: ReconcileOptions,
    #[command(flatten)]
    service: Options,
}

impl ReconcileCommand {
    /// Prints the report as JSON. Exits with status 1 if the stock and the orders differ or the
    /// gate is unreachable.
    pub async fn run(&self) -> Result<(), Box<dyn std::error::Error>> {
        self.service.check()?;
        let config = &self.service.config;
        OrderIds::load(&config.database_url).await?;
        let store = Store::open(&config.database_url, config.database_connections_max).await?;
        let app = App::new(store, Servers::with_options(&self.service).await?, None);

        let report = self.options.apply(&app, self.activity).await?;
        println!("{}", serde_json::to_string_pretty(&report)?);

        let is_balanced = report
            .stock
            .iter()
            .all(|stock| stock.available + stock.held == stock.total);
        if !is_balanced || report.gate_error.is_some() {
            std::process::exit(1);
        }
        Ok(())
    }
}
