//! Middleware for the `/v1` routes: origin checks, authorization and load shedding.

use std::net::IpAddr;
use std::sync::Arc;

use axum::body::Body;
use axum::body::HttpBody;
use axum::extract::State;
use axum::http::uri::Authority;
use axum::http::{HeaderName, Request, header};
use axum::middleware::Next;
use axum::response::Response;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use uuid::Uuid;

use super::extract::require_json;
use super::problem::forbidden;
use crate::auth::{Scope, Tokens};
use crate::bulkhead::Bulkhead;
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;

/// The access rules and concurrency limits that a `/v1` request must pass to reach its handler.
#[derive(Debug)]
pub struct Access {
    tokens: Tokens,
    /// The allowed host names, in addition to loopback.
    hosts: Vec<String>,
    /// Limits the number of concurrent requests.
    in_flight: Semaphore,
    /// Prevents one activity from taking all permits of `in_flight`.
    per_activity: Bulkhead<Target>,
}

/// What a request addresses. Orders have their own reserve, so that queued purchases cannot keep
/// the winners from paying.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Target {
    Activity(Uuid),
    OrderOf(Uuid),
    Other,
}

/// A request that has passed the checks. It counts as in flight until this is dropped.
pub(super) struct Admitted<'a> {
    scope: Scope,
    _activity_permit: OwnedSemaphorePermit,
    _permit: SemaphorePermit<'a>,
}

impl Access {
    /// Allows requests that present one of `tokens` and are addressed to loopback or one of
    /// `hosts`. Concurrent requests beyond `requests_max` fail with [`Refusal::Busy`].
    pub fn new(tokens: Tokens, hosts: Vec<String>, requests_max: usize) -> Self {
        let per_activity = Bulkhead::new(requests_max / 4 * 3, requests_max.div_ceil(16));
        Self {
            tokens,
            hosts,
            in_flight: Semaphore::new(requests_max),
            per_activity,
        }
    }

    /// Checks a request's origin, its token's scope, its media type and the concurrency limits.
    pub(super) fn admit<B>(
        &self,
        request: &Request<B>,
        has_body: bool,
        required: Scope,
    ) -> Result<Admitted<'_>, Refusal> {
        self.check_origin(request)?;

        let authorization = request.headers().get(header::AUTHORIZATION);
        let scope = self
            .tokens
            .scope(authorization.and_then(|value| value.to_str().ok()))?;
        if scope != required && scope != Scope::Operator {
            return Err(Refusal::Forbidden);
        }
        if has_body {
            require_json(request.headers())?;
        }

        Ok(Admitted {
            scope,
            _activity_permit: self
                .per_activity
                .try_acquire(|| target_of(request.uri().path()))
                .ok_or(BusyCause::RequestLimit)?,
            _permit: self
                .in_flight
                .try_acquire()
                .map_err(|_exhausted| BusyCause::RequestLimit)?,
        })
    }

    /// Rejects requests made by another site's web pages. Checking `Host` prevents DNS rebinding,
    /// and checking `Origin` and `Sec-Fetch-Site` prevents cross-site request forgery.
    fn check_origin<B>(&self, request: &Request<B>) -> Result<(), Refusal> {
        let host = header_text(request, header::HOST)
            .or(request.uri().authority().map(Authority::as_str))
            .unwrap_or_default();
        if !is_loopback(host_name(host)) && !self.is_allowed_host(host) {
            return Err(Refusal::MisdirectedRequest);
        }

        let origin = header_text(request, header::ORIGIN)
            .map(|origin| origin.split_once("://").unwrap_or_default().1);
        let is_foreign =
            origin.is_some_and(|origin| origin != host && !self.is_allowed_host(origin));
        if is_foreign
            || header_text(request, HeaderName::from_static("sec-fetch-site")) == Some("cross-site")
        {
            return Err(Refusal::ForeignOrigin);
        }
        Ok(())
    }

    fn is_allowed_host(&self, host: &str) -> bool {
        self.hosts
            .iter()
            .any(|allowed| allowed.eq_ignore_ascii_case(host_name(host)))
    }
}

/// Returns a header's value if it is present. A value that is not ASCII reads as empty.
fn header_text<B>(request: &Request<B>, name: HeaderName) -> Option<&str> {
    let value = request.headers().get(name)?;
    Some(value.to_str().unwrap_or_default())
}

/// Strips the port, and the brackets of an IPv6 address, from `host`.
fn host_name(host: &str) -> &str {
    let port = host
        .rsplit_once(':')
        .filter(|(_, port)| port.bytes().all(|byte| byte.is_ascii_digit()));
    port.map_or(host, |(name, _)| name).trim_matches(['[', ']'])
}

fn is_loopback(name: &str) -> bool {
    let ip: Result<IpAddr, _> = name.parse();
    ip.map_or_else(
        |_| name.eq_ignore_ascii_case("localhost"),
        |ip| ip.to_canonical().is_loopback(),
    )
}

/// Recognizes `/v1/activities/{id}/…` and `/v1/orders/{activity}.{purchase}/…`.
fn target_of(path: &str) -> Target {
    let mut segments = path.split(['/', '.']).skip(2);
    match (segments.next(), segments.next().map(str::parse)) {
        (Some("orders"), Some(Ok(activity))) => Target::OrderOf(activity),
        (_, Some(Ok(activity))) => Target::Activity(activity),
        _ => Target::Other,
    }
}

/// Runs the handler if the request passes all checks and its token grants the required scope. The
/// handler receives the token's [`Scope`] as a request extension.
pub(super) async fn check(
    State((access, required)): State<(Arc<Access>, Scope)>,
    mut request: Request<Body>,
    next: Next,
) -> Result<Response, Refusal> {
    let admitted = match access.admit(&request, !request.body().is_end_stream(), required) {
        Err(Refusal::Forbidden) => return Ok(forbidden(required)),
        admitted => admitted?,
    };
    request.extensions_mut().insert(admitted.scope);
    Ok(next.run(request).await)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn purchases_cannot_take_the_reserve_of_payments() {
        let id = Uuid::nil();
        let bulkhead = Bulkhead::new(3, 1);
        let enter = |path: String| bulkhead.try_acquire(|| target_of(&path));
        let purchases: Vec<_> =
            std::iter::from_fn(|| enter(format!("/v1/activities/{id}/orders"))).collect();
        assert_eq!(purchases.len(), 4);
        assert!(enter(format!("/v1/orders/{id}.{id}/payments")).is_some());
    }
}
