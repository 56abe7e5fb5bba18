//! The errors that a request can receive.

use serde::Serialize;
use strum::{EnumMessage, EnumProperty};

use super::id::{OrderId, Sku};
use super::order_state::OrderState;

/// Why a request failed.
///
/// Each variant defines an RFC 9457 problem. Its name in kebab case is the problem's type, its doc
/// comment the title, and its error message the detail.
#[derive(
    Debug,
    Clone,
    thiserror::Error,
    Serialize,
    strum::IntoStaticStr,
    strum::VariantNames,
    EnumProperty,
    EnumMessage,
)]
#[strum(serialize_all = "kebab-case")]
#[serde(untagged)]
pub enum Refusal {
    /// The request is not valid
    #[error("{why}")]
    #[strum(props(status = 400))]
    InvalidRequest {
        #[serde(skip)]
        why: String,
    },
    /// A token is needed
    #[error("send the header Authorization: Bearer TOKEN, with a token of this service")]
    #[strum(props(status = 401, www_authenticate = "Bearer"))]
    Unauthorized,
    /// The token does not allow that
    #[error("this needs a token of another scope")]
    #[strum(props(status = 403, www_authenticate = "Bearer error=\"insufficient_scope\""))]
    Forbidden,
    /// A web page of another site asked
    #[error("no web page may use this service, except those of its own hosts (--host)")]
    #[strum(props(status = 403))]
    ForeignOrigin,
    /// It does not exist
    #[error("there is no such {what}")]
    #[strum(props(status = 404))]
    NotFound {
        #[serde(skip)]
        what: &'static str,
    },
    /// The method is not allowed here
    #[error("the header Allow names the methods of this path")]
    #[strum(props(status = 405))]
    MethodNotAllowed,
    /// The body came too slowly
    #[error("a body has to arrive within 10 s; nothing was done, send it again")]
    #[strum(props(status = 408))]
    RequestTimeout,
    /// The body is too large
    #[error("a body may have 16 KiB")]
    #[strum(props(status = 413))]
    ContentTooLarge,
    /// The path is too long
    #[error("a path may have 8 KiB with its query")]
    #[strum(props(status = 414))]
    UriTooLong,
    /// The body is not JSON
    #[error("send JSON, with the header Content-Type: application/json")]
    #[strum(props(status = 415))]
    UnsupportedMediaType,
    /// The service has another name
    #[error("this host is not one of the service's; an operator can add it with --host")]
    #[strum(props(status = 421))]
    MisdirectedRequest,
    /// The headers are too large
    #[error("a request may have 100 headers, with 16 KiB together")]
    #[strum(props(status = 431))]
    HeaderFieldsTooLarge,
    /// The order is not known
    #[error(
        "no order of this user has this id; if a purchase was answered with 202, send it again with the same key"
    )]
    #[strum(props(status = 404))]
    OrderNotFound,
    /// It exists already
    #[error("an activity with this id exists; leave the id out, or read that activity")]
    #[strum(props(status = 409))]
    ActivityExists,
    /// The Idempotency-Key was used for another request
    #[error("this key came before with another body; use a new key for a new request")]
    #[strum(props(status = 422))]
    IdempotencyKeyReused,
    /// Too little is left
    #[error("{left} of {sku} are left; nothing was sold")]
    #[strum(props(status = 409))]
    SoldOut { sku: Sku, left: i64 },
    /// The user has an order in this activity
    #[error("this user has order {order_id} in this activity: {}", what_to_do(*.status))]
    #[strum(props(status = 409))]
    AlreadyPurchased {
        order_id: OrderId,
        #[serde(rename = "order_status")]
        status: OrderState,
    },
    /// The sale is not open yet
    #[error("it opens at {opens_at}")]
    #[strum(props(status = 409))]
    ActivityNotOpen { opens_at: jiff::Timestamp },
    /// The sale has ended
    #[error("it was closed, or its time was over at {closes_at}")]
    #[strum(props(status = 410))]
    ActivityEnded { closes_at: jiff::Timestamp },
    /// The present state does not allow that
    #[error("the order is {status}, which does not allow that")]
    #[strum(props(status = 409))]
    NotAllowedInState {
        #[serde(rename = "order_status")]
        status: OrderState,
    },
    /// Too many requests
    #[error("send the same key again after Retry-After")]
    #[strum(props(status = 429))]
    Limited {
        #[serde(skip)]
        limit: &'static str,
        /// Requests at once.
        #[serde(skip)]
        quota: u64,
        #[serde(skip)]
        wait_s: u64,
    },
    /// The sale is paused
    #[error("no new purchases for now; send the same key again")]
    #[strum(props(status = 503, retry_s = 5))]
    ActivityPaused,
    /// Busy
    #[error("too many requests at once; nothing was done, send it again")]
    #[strum(props(status = 503, retry_s = 1))]
    Busy,
    /// It is not known whether it happened
    #[error("it may have happened; send the same request again to find out")]
    #[strum(props(status = 503, retry_s = 2))]
    OutcomeUnknown,
    /// A server that this needs is out of reach
    #[error("{server} is out of reach; nothing was done, send it again")]
    #[strum(props(status = 503, retry_s = 2))]
    Unavailable { server: &'static str },
    /// A defect of the service
    #[error("the service's log says more")]
    #[strum(props(status = 500))]
    Internal,
    /// Another was faster: nothing was written
    #[error("others were faster, again and again; send it again")]
    #[strum(props(status = 503, retry_s = 1))]
    Conflict,
}

/// The media type of every refusal.
pub const PROBLEM_JSON: &str = "application/problem+json";

#[derive(Serialize)]
struct Problem<'a> {
    r#type: String,
    title: Option<&'static str>,
    status: u16,
    detail: String,
    #[serde(flatten)]
    members: &'a Refusal,
}

fn what_to_do(status: OrderState) -> &'static str {
    match status {
        OrderState::Accepted => "it is being booked",
        OrderState::PendingPayment => "pay it, or cancel it",
        OrderState::Paid => "it is paid",
        OrderState::Closed | OrderState::Rejected => "it has ended; use a new key",
    }
}

impl Refusal {
    pub fn invalid(why: impl ToString) -> Self {
        Self::InvalidRequest {
            why: why.to_string(),
        }
    }

    /// Returns whether the request was decided. Otherwise a retry may have a different outcome.
    pub fn is_final(&self) -> bool {
        match self {
            Self::Limited { .. }
            | Self::ActivityPaused
            | Self::Busy
            | Self::OutcomeUnknown
            | Self::Unavailable { .. }
            | Self::Internal
            | Self::Conflict => false,
            Self::InvalidRequest { .. }
            | Self::Unauthorized
            | Self::Forbidden
            | Self::ForeignOrigin
            | Self::NotFound { .. }
            | Self::MethodNotAllowed
            | Self::RequestTimeout
            | Self::ContentTooLarge
            | Self::UriTooLong
            | Self::UnsupportedMediaType
            | Self::MisdirectedRequest
            | Self::HeaderFieldsTooLarge
            | Self::OrderNotFound
            | Self::ActivityExists
            | Self::IdempotencyKeyReused
            | Self::SoldOut { .. }
            | Self::AlreadyPurchased { .. }
            | Self::ActivityNotOpen { .. }
            | Self::ActivityEnded { .. }
            | Self::NotAllowedInState { .. } => true,
        }
    }

    /// `sold-out`: the last part of the problem's type.
    pub fn name(&self) -> &'static str {
        self.into()
    }

    pub(crate) fn status(&self) -> u16 {
        self.get_int("status")
            .and_then(|status| u16::try_from(status).ok())
            .unwrap_or(500)
    }

    /// Returns the RFC 9457 response body.
    pub fn problem(&self) -> String {
        let problem = Problem {
            r#type: format!("/problems/{}", self.name()),
            title: self.get_documentation(),
            status: self.status(),
            detail: self.to_string(),
            members: self,
        };
        serde_json::to_string(&problem).unwrap_or_default()
    }

    /// When the same request may do better.
    pub(crate) fn retry_s(&self) -> Option<i64> {
        match self {
            Self::Limited { wait_s, .. } => i64::try_from(*wait_s).ok(),
            _ => self.get_int("retry_s"),
        }
    }
}
