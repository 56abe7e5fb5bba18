//! Decides who may read the metrics and the details of `/readyz`.
//!
//! These routes are exempt from the `Host` check and the request limits of `/v1`, because monitors
//! address each process by its IP address and must get through during overload.

use std::sync::Arc;

use axum::http::{HeaderMap, header};

use crate::auth::{Scope, Tokens};
use crate::config::Config;

/// The clients that may monitor this process.
#[derive(Debug, Clone)]
pub(crate) enum MonitoringAccess {
    /// The process runs `--without-tokens`.
    Everyone,
    /// Those who present one of these tokens, of which there is at least one.
    Holders(Arc<Tokens>),
    /// The process has neither an operator's nor a monitoring token.
    Nobody,
}

impl MonitoringAccess {
    pub(crate) fn new(config: &Config) -> Self {
        // These routes only read, so on them the monitoring token equals the operator's.
        let tokens = Tokens::new([
            (Scope::Operator, config.operator_token.as_ref()),
            (Scope::Operator, config.monitoring_token.as_ref()),
            (Scope::Caller, None),
        ]);
        if !tokens.is_empty() {
            Self::Holders(Arc::new(tokens))
        } else if config.without_tokens && config.tokens().is_empty() {
            Self::Everyone
        } else {
            Self::Nobody
        }
    }

    /// Returns whether a request with these headers comes from such a client.
    pub(super) fn allows(&self, headers: &HeaderMap) -> bool {
        let authorization = headers.get(header::AUTHORIZATION);
        let authorization = authorization.and_then(|value| value.to_str().ok());
        match self {
            Self::Everyone => true,
            Self::Holders(tokens) => tokens.scope(authorization).is_ok(),
            Self::Nobody => false,
        }
    }
}
