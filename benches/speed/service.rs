//! A service process on servers that the caller provides, as one side of a paired measurement.

use std::time::Duration;

use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::{Lab, Node, Variable};
use serde_json::{Value, json};

use super::Outcome;
use super::load::Load;
use super::sale::{CURRENT, purchases};
use super::testbed::create_activity;

pub const ROUND: Duration = Duration::from_millis(1500);

/// A process with one activity that does not sell out.
pub struct Service {
    node: Node,
    pub activity: String,
    /// The status of every response.
    status: u16,
}

impl Service {
    /// Starts and warms up a process. `terms` overrides the activity's default settings.
    pub async fn start(mut env: Vec<Variable>, mut terms: Value) -> Outcome<Self> {
        env.push(("FLASHLOCK_BIN", CURRENT.to_string()));
        let node = Lab::of_process().start(&FLASHLOCK, &env).await?.remove(0);
        let status = if terms["booking"] == "async" {
            202
        } else {
            201
        };

        terms["skus"] = json!([{"sku": "tea0", "stock": 100_000_000}]);
        let http = flashlock_platform::http::http_client().no_proxy().build()?;
        let activity = create_activity(&http, &node, terms).await?;
        // Resuming loads the stock into Redis now, instead of within a second.
        let resume = format!("{}/v1/activities/{activity}/resume", node.url());
        http.post(resume).send().await?.error_for_status()?;

        let service = Self {
            node,
            activity,
            status,
        };
        service.rate_under(Load::of(500)).await?;
        Ok(service)
    }

    /// Returns the orders per second of one [`ROUND`].
    pub async fn rate(&self) -> Outcome<f64> {
        self.rate_under(Load::lasting(ROUND)).await
    }

    async fn rate_under(&self, load: Load) -> Outcome<f64> {
        let address = (self.node.ip, FLASHLOCK.port).into();
        let tally = load.send(address, purchases(&self.activity, 1)).await?;
        Ok(tally.expect_only(&[self.status])?.per_s(self.status))
    }
}
