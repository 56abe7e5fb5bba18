//! The options that name services which are already running.

use std::fmt;

use flashlock_platform::http::parse_url;
use serde::{Deserialize, Serialize};

/// The options that `compare` and `check` share.
#[derive(Clone, Default, clap::Args)]
pub struct TargetOptions {
    /// Base URLs of running flashlock services, which are then used through REST alone
    #[arg(long, value_name = "URL,…", value_delimiter = ',', value_parser = parse_url)]
    target: Vec<String>,
    /// The operator's token of the services in --target
    #[arg(
        long,
        value_name = "TOKEN",
        env = "FLASHLOCK_OPERATOR_TOKEN",
        hide_env_values = true
    )]
    operator_token: Option<String>,
}

/// The processes of one deployment that the lab did not start.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Target {
    /// At least one base URL, without a trailing slash.
    pub urls: Vec<String>,
    #[serde(skip)]
    pub token: Option<String>,
}

impl TargetOptions {
    pub fn into_target(self) -> Option<Target> {
        (!self.target.is_empty()).then_some(Target {
            urls: self.target,
            token: self.operator_token,
        })
    }
}

impl fmt::Debug for Target {
    /// Leaves out the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.urls.fmt(f)
    }
}
