//! The errors that a request can receive.

use serde::{Deserialize, Serialize};
use strum::{EnumMessage, EnumProperty};

use super::busy::BusyCause;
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
    strum::EnumDiscriminants,
)]
#[strum_discriminants(
    name(ProblemType),
    vis(pub(crate)),
    doc = "A variant of [`Refusal`] without its data.",
    derive(PartialOrd, Ord, Serialize, Deserialize, strum::EnumIter)
)]
#[strum(serialize_all = "kebab-case")]
#[serde(untagged)]
pub enum Refusal {
    /// Invalid request
    #[error("{why}")]
    #[strum(props(status = 400))]
    InvalidRequest {
        #[serde(skip)]
        why: String,
        /// The JSON Pointer to the invalid field of the request's body.
        #[serde(skip_serializing_if = "Option::is_none")]
        pointer: Option<String>,
    },
    /// Authentication required
    #[error("send a valid token in the header Authorization: Bearer TOKEN")]
    #[strum(props(status = 401, www_authenticate = "Bearer"))]
    Unauthorized,
    /// Insufficient scope
    #[error("this route requires a token with a different scope")]
    #[strum(props(status = 403, www_authenticate = "Bearer error=\"insufficient_scope\""))]
    Forbidden,
    /// Cross-origin request rejected
    #[error("browser requests are allowed only from the service's own hosts (--host)")]
    #[strum(props(status = 403))]
    ForeignOrigin,
    /// Not found
    #[error("the {what} does not exist")]
    #[strum(props(status = 404))]
    NotFound {
        #[serde(skip)]
        what: &'static str,
    },
    /// Method not allowed
    #[error("the Allow header lists the methods that this path supports")]
    #[strum(props(status = 405))]
    MethodNotAllowed,
    /// Request timeout
    #[error("the body did not arrive within 10 s and the request had no effect; retry it")]
    #[strum(props(status = 408))]
    RequestTimeout,
    /// Request body too large
    #[error("the body must not exceed 16 KiB")]
    #[strum(props(status = 413))]
    ContentTooLarge,
    /// URI too long
    #[error("the path and query together must not exceed 8 KiB")]
    #[strum(props(status = 414))]
    UriTooLong,
    /// Unsupported media type
    #[error("send a JSON body with the header Content-Type: application/json")]
    #[strum(props(status = 415))]
    UnsupportedMediaType,
    /// Host not allowed
    #[error("the service does not accept this Host header; an operator can allow it with --host")]
    #[strum(props(status = 421))]
    MisdirectedRequest,
    /// Request headers too large
    #[error("a request must not exceed 100 headers or 16 KiB of headers")]
    #[strum(props(status = 431))]
    HeaderFieldsTooLarge,
    /// Order not found
    #[error(
        "the user has no order with this id; if the purchase received 202, retry it with the \
         same idempotency key"
    )]
    #[strum(props(status = 404))]
    OrderNotFound,
    /// Activity already exists
    #[error("an activity with this id already exists; read it, or omit the id to create another")]
    #[strum(props(status = 409))]
    ActivityExists,
    /// Idempotency key reused
    #[error("this key was already used with a different body; use a new key for a new request")]
    #[strum(props(status = 422))]
    IdempotencyKeyReused,
    /// Insufficient stock
    #[error(
        "not enough stock of {sku} ({left} left); this request bought nothing, but a duplicate \
         that is still in flight may succeed"
    )]
    #[strum(props(status = 409))]
    SoldOut { sku: Sku, left: i64 },
    /// Already purchased
    #[error("the user already has order {order_id} in this activity; {}", order_hint(*.status))]
    #[strum(props(status = 409))]
    AlreadyPurchased {
        order_id: OrderId,
        #[serde(rename = "order_status")]
        status: OrderState,
    },
    /// Activity not open yet
    #[error("the activity opens at {opens_at:.3}")]
    #[strum(props(status = 409))]
    ActivityNotOpen {
        #[serde(with = "crate::domain::time")]
        opens_at: jiff::Timestamp,
    },
    /// Activity ended
    #[error("the activity was closed by an operator or reached its closing time, {closes_at:.3}")]
    #[strum(props(status = 410))]
    ActivityEnded {
        #[serde(with = "crate::domain::time")]
        closes_at: jiff::Timestamp,
    },
    /// Not allowed in the order's state
    #[error("this operation is not allowed for an order that is {status}")]
    #[strum(props(status = 409))]
    NotAllowedInState {
        #[serde(rename = "order_status")]
        status: OrderState,
    },
    /// Too many requests
    #[error("a request limit was exceeded; wait for Retry-After, then retry with the same key")]
    #[strum(props(status = 429))]
    Limited {
        /// The name of the exceeded limit.
        #[serde(skip)]
        limit: &'static str,
        /// The burst size or the number of concurrent requests that the limit allows.
        #[serde(skip)]
        quota: u64,
        /// Seconds until a retry may be admitted.
        #[serde(skip)]
        wait_s: u64,
    },
    /// Activity paused
    #[error("purchases are suspended; retry later with the same idempotency key")]
    #[strum(props(status = 503, retry_s = 5))]
    ActivityPaused,
    /// Service busy
    #[error("{cause}")]
    #[strum(props(status = 503, retry_s = 1))]
    Busy { cause: BusyCause },
    /// Outcome unknown
    #[error("the request may have taken effect; retry the same request to learn its outcome")]
    #[strum(props(status = 503, retry_s = 2))]
    OutcomeUnknown,
    /// Dependency unavailable
    #[error("{server} is unavailable; retry the same request")]
    #[strum(props(status = 503, retry_s = 2))]
    Unavailable { server: &'static str },
    /// Internal error
    #[error("an unexpected error occurred; the service's log has the details")]
    #[strum(props(status = 500))]
    Internal,
    /// Write conflict
    #[error("the request repeatedly conflicted with concurrent writes; retry the same request")]
    #[strum(props(status = 503, retry_s = 1))]
    Conflict,
}

/// The media type of error responses.
pub(crate) const PROBLEM_JSON: &str = "application/problem+json";

#[derive(Serialize)]
struct Problem<'a> {
    r#type: String,
    title: &'static str,
    status: u16,
    detail: String,
    #[serde(flatten)]
    members: &'a Refusal,
}

fn order_hint(status: OrderState) -> &'static str {
    match status {
        OrderState::Accepted => "it is being processed",
        OrderState::PendingPayment => "pay or cancel it",
        OrderState::Paid => "it is paid",
        OrderState::Closed | OrderState::Rejected => "it has ended, so use a new idempotency key",
    }
}

impl From<BusyCause> for Refusal {
    fn from(cause: BusyCause) -> Self {
        Self::Busy { cause }
    }
}

impl Refusal {
    /// Creates an [`InvalidRequest`](Self::InvalidRequest) with `why` as its detail.
    pub fn invalid(why: impl ToString) -> Self {
        Self::InvalidRequest {
            why: why.to_string(),
            pointer: None,
        }
    }

    /// Creates an [`InvalidRequest`](Self::InvalidRequest) for the field of the body at `pointer`.
    pub(crate) fn invalid_field(pointer: &str, why: impl ToString) -> Self {
        Self::InvalidRequest {
            why: why.to_string(),
            pointer: Some(pointer.to_string()),
        }
    }

    /// Returns whether the request was decided. Otherwise a retry may have a different outcome.
    pub fn is_final(&self) -> bool {
        match self {
            Self::Limited { .. }
            | Self::ActivityPaused
            | Self::Busy { .. }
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

    /// Returns the last segment of the problem's type, such as `sold-out`.
    pub fn name(&self) -> &'static str {
        self.into()
    }

    /// Returns the problem's `type`, such as `/problems/sold-out`.
    pub(crate) fn type_uri(&self) -> String {
        format!("/problems/{}", self.name())
    }

    /// Returns the problem's `title`.
    pub fn title(&self) -> &'static str {
        self.get_documentation().unwrap_or_default()
    }

    /// Returns the HTTP status code.
    pub fn status(&self) -> u16 {
        self.get_int("status")
            .and_then(|status| u16::try_from(status).ok())
            .unwrap_or(500)
    }

    /// Returns the RFC 9457 response body.
    pub fn problem(&self) -> String {
        let problem = Problem {
            r#type: self.type_uri(),
            title: self.title(),
            status: self.status(),
            detail: self.to_string(),
            members: self,
        };
        // Most responses in a spike are problems, and this size spares them a reallocation.
        let mut body = Vec::with_capacity(256);
        let _infallible = serde_json::to_writer(&mut body, &problem);
        String::from_utf8(body).unwrap_or_default()
    }

    /// Returns the usual number of seconds until a retry, if the response asks for one.
    pub(crate) fn retry_s(&self) -> Option<u64> {
        match self {
            Self::Limited { wait_s, .. } => Some(*wait_s),
            _ => self.get_int("retry_s").map(i64::unsigned_abs),
        }
    }
}
