//! Decides when a Redis connection must be replaced. The lock and the service's other Redis clients
//! share this rule.

use redis::{RedisError, Value};

/// Errors that only a new connection can resolve: the server has become a replica, or the login is
/// no longer valid.
const STALE_CODES: [&str; 3] = ["READONLY", "MASTERDOWN", "NOAUTH"];

/// Returns whether the outcome of a command or pipeline shows that its connection is unusable.
pub fn is_stale(outcome: Result<&[Value], &RedisError>) -> bool {
    match outcome {
        Ok(replies) => replies.iter().any(|reply| match reply {
            Value::ServerError(error) => STALE_CODES.contains(&error.code()),
            _ => false,
        }),
        Err(error) => match error.clone().into_server_errors() {
            Some(errors) => errors
                .iter()
                .any(|(_, error)| STALE_CODES.contains(&error.code())),
            None => error.is_timeout() || error.is_unrecoverable_error(),
        },
    }
}
