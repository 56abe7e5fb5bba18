//! Bearer tokens and the scopes that they grant.

use sha2::{Digest, Sha256};

use crate::domain::error::Refusal;

/// The set of routes that a token may call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Scope {
    /// Manages sales, and includes both other scopes.
    Operator,
    /// Buys, reads and cancels on behalf of users.
    Caller,
    /// Reports payments.
    Payment,
}

/// The configured tokens. They are hashed, so the duration of a comparison reveals nothing.
#[derive(Debug, Clone, Default)]
pub struct Tokens(Vec<(Scope, [u8; 32])>);

impl Tokens {
    /// Stores the token of each scope that has one.
    pub fn new(tokens: [(Scope, Option<&String>); 3]) -> Self {
        let given = tokens
            .into_iter()
            .filter_map(|(scope, token)| Some((scope, hash(token?))));
        Self(given.collect())
    }

    /// Returns whether no token is configured, in which case every client is an operator.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the scope that the value of an `Authorization` header grants.
    pub fn scope(&self, authorization: Option<&str>) -> Result<Scope, Refusal> {
        if self.is_empty() {
            return Ok(Scope::Operator);
        }
        let presented = authorization
            .and_then(|value| value.split_once(' '))
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
            .map(|(_, token)| hash(token.trim()));
        let known = self.0.iter().find(|(_, known)| presented == Some(*known));
        known.map(|(scope, _)| *scope).ok_or(Refusal::Unauthorized)
    }
}

fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token.as_bytes()).into()
}
