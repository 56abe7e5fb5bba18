//! Parses the service's responses into the types that drive retries and checks.
//!
//! These types are separate from the service's own, so that an accidental API change shows up as a
//! contract violation.

use std::time::Duration;

use jiff::Timestamp;
use reqwest::{RequestBuilder, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::driver::Retryable;
use crate::journal::Answer;

/// Why a request other than a purchase failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Failure {
    /// The resource already exists, or its state does not allow the request.
    Conflict,
    /// Any other client error. A retry would fail in the same way.
    Rejected,
    /// A server or transport error. A retry may succeed.
    Transient,
}

impl Failure {
    pub(super) fn of(error: &reqwest::Error) -> Self {
        match error.status() {
            Some(StatusCode::CONFLICT) => Self::Conflict,
            Some(status) if status.is_client_error() => Self::Rejected,
            _ => Self::Transient,
        }
    }
}

impl<T> Retryable for reqwest::Result<T> {
    fn is_retryable(&self) -> bool {
        self.as_ref().err().map(Failure::of) == Some(Failure::Transient)
    }
}

/// Whether activities have rate limits. Without them, a 429 response violates the API contract.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Limits {
    /// The service's default limits.
    On,
    /// The defaults, and a rate for each SKU in each process.
    PerSku { rate_per_s: u32 },
    #[default]
    Off,
}

/// The problem types that a valid purchase may receive.
#[derive(strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
enum Problem {
    SoldOut,
    AlreadyPurchased,
    Busy,
    Conflict,
    Unavailable,
    OutcomeUnknown,
    Limited,
}

/// The progress of an asynchronous booking, according to the order's status.
#[derive(Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum BookingStatus {
    Accepted,
    Rejected,
    #[serde(other)]
    Booked,
}

/// The relevant fields of an order, a payment or a problem document.
#[derive(Default, Deserialize)]
pub(super) struct Body {
    id: Option<String>,
    r#type: Option<String>,
    /// A string in an order, and the HTTP status code in a problem document.
    #[serde(default)]
    status: Value,
    /// The problem for which an accepted order was rejected.
    reason: Option<String>,
    outcome: Option<String>,
    pub(super) created_at: Option<Timestamp>,
}

impl Body {
    pub(super) fn is_refund_due(&self) -> bool {
        self.outcome.as_deref() == Some("REFUND_DUE")
    }

    fn problem(&self) -> Option<Problem> {
        self.r#type
            .as_ref()?
            .strip_prefix("/problems/")?
            .parse()
            .ok()
    }

    fn purchase_outcome(&self, status: StatusCode, limits: Limits) -> Answer {
        match status {
            StatusCode::CREATED => Answer::Booked,
            StatusCode::ACCEPTED => Answer::Accepted,
            StatusCode::OK => Answer::Replayed,
            _ => match self.problem() {
                Some(Problem::SoldOut) => Answer::SoldOut,
                Some(Problem::AlreadyPurchased) => Answer::AlreadyBought,
                Some(Problem::Busy | Problem::Conflict | Problem::Unavailable) => Answer::Busy,
                Some(Problem::OutcomeUnknown) => Answer::Open,
                Some(Problem::Limited) if limits != Limits::Off => Answer::Busy,
                Some(Problem::Limited) | None => Answer::Unexpected,
            },
        }
    }

    /// Interprets the response to polling an order. [`Answer::Open`] means that it is undecided.
    pub(super) fn booking_outcome(&self) -> Answer {
        match BookingStatus::deserialize(&self.status) {
            Err(_) | Ok(BookingStatus::Accepted) => Answer::Open,
            Ok(BookingStatus::Booked) => Answer::Booked,
            Ok(BookingStatus::Rejected) => match self.reason.as_deref().map(str::parse) {
                Some(Ok(Problem::SoldOut)) => Answer::SoldOut,
                Some(Ok(Problem::AlreadyPurchased)) => Answer::AlreadyBought,
                _ => Answer::Unexpected,
            },
        }
    }
}

/// Sends a request and treats an error status as a failure.
pub(super) async fn send(request: RequestBuilder) -> reqwest::Result<()> {
    request.send().await?.error_for_status().map(drop)
}

/// Sends a payment or a cancellation, and treats an error status as a failure.
pub(super) async fn send_change(request: RequestBuilder) -> reqwest::Result<Body> {
    request.send().await?.error_for_status()?.json().await
}

/// The parts of a response that a buyer reads.
pub(super) struct Response {
    pub status: StatusCode,
    pub retry_after: Option<Duration>,
    pub body: Vec<u8>,
}

/// The result of one attempt at a purchase.
pub struct Attempt {
    pub answer: Answer,
    /// The id of the order.
    pub order: Option<String>,
    pub retry_after: Option<Duration>,
}

impl Attempt {
    /// The result of an attempt without a response.
    pub(crate) const OPEN: Self = Self {
        answer: Answer::Open,
        order: None,
        retry_after: None,
    };
}

impl Retryable for Attempt {
    fn is_retryable(&self) -> bool {
        self.answer.is_retryable()
    }

    fn retry_after(&self) -> Option<Duration> {
        self.retry_after
    }
}

/// Parses a `Retry-After` header in seconds, which is the form that the service sends.
pub(super) fn parse_retry_after(header: &str) -> Option<Duration> {
    let seconds: u32 = header.parse().ok()?;
    Some(Duration::from_secs(seconds.into()))
}

/// Sends a purchase with a general HTTP client, and returns the response if one arrives.
pub(super) async fn send_purchase(
    request: RequestBuilder,
    key: u8,
    body: String,
) -> Option<Response> {
    let request = request
        .header("idempotency-key", u16::from(key))
        .header("content-type", "application/json");
    let response = request.body(body).send().await.ok()?;
    let header = response.headers().get("retry-after");
    Some(Response {
        retry_after: header.and_then(|value| parse_retry_after(value.to_str().ok()?)),
        status: response.status(),
        body: response.bytes().await.ok()?.into(),
    })
}

/// Returns the outcome of a purchase. Without a readable response, it is open.
pub(super) fn purchase_outcome(response: Option<Response>, limits: Limits) -> Attempt {
    let retry_after = response.as_ref().and_then(|it| it.retry_after);
    let outcome = response.and_then(|Response { status, body, .. }| {
        let body: Body = serde_json::from_slice(&body).ok()?;
        Some((body.purchase_outcome(status, limits), body.id))
    });
    let (answer, order) = outcome.unwrap_or((Answer::Open, None));
    Attempt {
        answer,
        order,
        retry_after,
    }
}

/// Returns whether a reconciliation report shows no reservations, a gate that agrees with the
/// stock, and at most `live_orders_max` live orders per SKU.
pub(super) fn is_settled(report: &Value, live_orders_max: usize) -> bool {
    let Some(skus) = report["stock"].as_array() else {
        return false;
    };
    let gate = &report["gate"];

    report["holds"] == json!([])
        && skus.iter().all(|sku| {
            let name = sku["sku"].as_str().unwrap_or_default();
            let is_reconciled = gate.is_null() || gate[name] == sku["available"];
            is_reconciled && sku["live_orders"].as_u64() <= Some(live_orders_max as u64)
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_problem_type_decides_whether_a_purchase_is_retried() {
        for (problem, is_retryable) in [
            ("sold-out", false),
            ("already-purchased", false),
            ("internal", false),
            ("busy", true),
            ("limited", true),
            ("conflict", true),
            ("unavailable", true),
            ("outcome-unknown", true),
        ] {
            let body = Body::deserialize(json!({"type": format!("/problems/{problem}")})).unwrap();
            let outcome = body.purchase_outcome(StatusCode::CONFLICT, Limits::On);
            assert_eq!(outcome.is_retryable(), is_retryable, "{problem}");
        }
    }

    #[test]
    fn an_order_is_undecided_until_it_is_booked_or_rejected() {
        for (body, outcome) in [
            (json!({"status": 404}), Answer::Open),
            (json!({"status": "ACCEPTED"}), Answer::Open),
            (json!({"status": "PENDING_PAYMENT"}), Answer::Booked),
            (
                json!({"status": "REJECTED", "reason": "sold-out"}),
                Answer::SoldOut,
            ),
            (
                json!({"status": "REJECTED", "reason": "busy"}),
                Answer::Unexpected,
            ),
        ] {
            assert_eq!(Body::deserialize(body).unwrap().booking_outcome(), outcome);
        }
    }
}
