//! Who may do what: three scopes, a bearer token for each; and no web page of another site.

use std::net::IpAddr;
use std::sync::Arc;

use axum::body::HttpBody;
use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderName, header};
use axum::middleware::Next;
use axum::response::Response;
use tokio::sync::Semaphore;
use uuid::Uuid;

use crate::domain::error::Refusal;
use crate::service::auth::{Scope, Tokens};
use crate::service::bulkhead::Bulkhead;

/// What is asked of a request before a handler sees it.
#[derive(Debug)]
pub struct Access {
    tokens: Tokens,
    /// Names of the service, beside loopback.
    hosts: Vec<String>,
    /// Requests that may be under way at once.
    turns: Semaphore,
    /// Keeps the requests of one activity from taking all of those.
    per_activity: Bulkhead<Option<Uuid>>,
}

// === impl Access ===

impl Access {
    pub fn new(tokens: Tokens, hosts: Vec<String>, requests_max: usize) -> Self {
        let per_activity = Bulkhead::new(requests_max / 4 * 3, requests_max.div_ceil(16));
        Self {
            tokens,
            hosts,
            turns: Semaphore::new(requests_max),
            per_activity,
        }
    }

    /// A browser names the host that it was led to, and the site whose page asks: no page can read or change what
    /// the service has, also if the page's own name leads here.
    fn check_origin(&self, request: &Request) -> Result<(), Refusal> {
        let header = |name: HeaderName| {
            request
                .headers()
                .get(name)
                .map(|value| value.to_str().unwrap_or_default())
        };
        let host = header(header::HOST)
            .or(request.uri().authority().map(Authority::as_str))
            .unwrap_or_default();
        if !is_loopback(name_of(host)) && !self.is_own(host) {
            return Err(Refusal::MisdirectedRequest);
        }
        let origin =
            header(header::ORIGIN).map(|origin| origin.split_once("://").unwrap_or_default().1);
        let is_foreign = origin.is_some_and(|origin| origin != host && !self.is_own(origin));
        if is_foreign || header(HeaderName::from_static("sec-fetch-site")) == Some("cross-site") {
            return Err(Refusal::ForeignOrigin);
        }
        Ok(())
    }

    fn is_own(&self, host: &str) -> bool {
        self.hosts
            .iter()
            .any(|own| own.eq_ignore_ascii_case(name_of(host)))
    }
}

/// A host without its port.
fn name_of(host: &str) -> &str {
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

/// Returns the activity in `/v1/activities/{id}/…` or in `/v1/orders/{activity}.{purchase}/…`.
fn activity_of(path: &str) -> Option<Uuid> {
    path.split(['/', '.']).nth(3)?.parse().ok()
}

fn is_json(request: &Request) -> bool {
    let media_type = request
        .headers()
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let media_type = media_type
        .and_then(|value| value.split(';').next())
        .unwrap_or_default();
    media_type.trim().eq_ignore_ascii_case("application/json")
}

/// Lets a request through if its token has this scope, and tells the handler which one it has.
pub async fn check(
    State((access, needed)): State<(Arc<Access>, Scope)>,
    mut request: Request,
    next: Next,
) -> Result<Response, Refusal> {
    access.check_origin(&request)?;
    let authorization = request.headers().get(header::AUTHORIZATION);
    let scope = access
        .tokens
        .scope(authorization.and_then(|value| value.to_str().ok()))?;
    if scope != needed && scope != Scope::Operator {
        return Err(Refusal::Forbidden);
    }
    if !request.body().is_end_stream() && !is_json(&request) {
        return Err(Refusal::UnsupportedMediaType);
    }
    let _activity_turn = access
        .per_activity
        .try_acquire(|| activity_of(request.uri().path()))
        .ok_or(Refusal::Busy)?;
    let _turn = access
        .turns
        .try_acquire()
        .map_err(|_none_is_free| Refusal::Busy)?;
    request.extensions_mut().insert(scope);
    Ok(next.run(request).await)
}
