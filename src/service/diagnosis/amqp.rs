//! Checks the message broker, through the connection of its sink.

use async_trait::async_trait;

use super::monitor::{Probe, ProbeResult};
use super::report::{Check, Report};
use crate::sink::{Amqp, AmqpError};

#[async_trait]
impl Probe for Amqp {
    async fn run(&self, report: &mut Report) -> ProbeResult {
        match self.check_publishing().await {
            Ok(()) => {
                report.pass(Check::Connectivity, "connected");
                report.pass(Check::Permissions, "the exchange accepts messages");
            }
            Err(error @ AmqpError::Blocked) => report.fail(
                Check::Permissions,
                error,
                "free memory or disk space on the broker",
            ),
            Err(error @ AmqpError::Refused(_)) => report.fail(
                Check::Permissions,
                error,
                "grant write on the exchange and its topics, and either create it or grant configure on it",
            ),
            Err(error @ AmqpError::Unavailable(_)) => return Err(error.into()),
        }

        for routing_key in self.unroutable_keys() {
            report.fail(
                Check::Routing,
                format!("the last {routing_key} event was unroutable"),
                "bind a durable queue to the exchange",
            );
        }
        Ok(())
    }
}
