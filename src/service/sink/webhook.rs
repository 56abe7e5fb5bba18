//! Posts events according to [Standard Webhooks](https://www.standardwebhooks.com).

use std::error::Error;
use std::iter::successors;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};
use hmac::{Hmac, KeyInit, Mac};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use reqwest::{Client, Response, StatusCode, Url, header, redirect};
use sha2::Sha256;

use super::{Failure, SendError, Sink};
use crate::store::Event;

const KEY_PREFIX: &str = "whsec_";
/// The shortest key that Standard Webhooks recommends.
const KEY_BYTES_MIN: usize = 24;
const USER_AGENT: &str = concat!("flashlock/", env!("CARGO_PKG_VERSION"));
const TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_AFTER_MAX: Duration = Duration::from_hours(24);

pub(crate) struct Webhook {
    client: Client,
    url: String,
    /// Each key adds one signature.
    keys: Vec<Vec<u8>>,
}

impl Webhook {
    /// `secret` is a list of base64 keys that start with `whsec_`, or plain text whose bytes are the key.
    pub(crate) fn new(url: &str, secret: &str) -> Result<Self, String> {
        let keys = signing_keys(secret)?;
        if keys.iter().any(|key| key.len() < KEY_BYTES_MIN) {
            tracing::warn!(
                "a webhook key has fewer than {KEY_BYTES_MIN} bytes, which is easy to guess"
            );
        }
        if !secret.starts_with(KEY_PREFIX) {
            tracing::warn!(
                "the webhook secret is used as plain text; Standard Webhooks libraries expect it \
                 as whsec_ followed by its base64 encoding"
            );
        }
        Ok(Self {
            client: client(url)?,
            url: url.to_string(),
            keys,
        })
    }
}

/// Builds a client that does not follow redirects, because reaching a login page is not a delivery.
fn client(url: &str) -> Result<Client, String> {
    let builder = || {
        flashlock_platform::http::http_client()
            .redirect(redirect::Policy::none())
            .user_agent(USER_AGENT)
            .timeout(TIMEOUT)
    };
    let is_plain = Url::parse(url).is_ok_and(|url| url.scheme() == "http");
    let client = match builder().build() {
        // A minimal image has no CA bundle, which only a proxy could need for this receiver.
        Err(_) if is_plain => builder().tls_certs_only([]).build(),
        client => client,
    };
    client.map_err(|error| {
        format!("--webhook-url: cannot load the system's CA certificates ({error})")
    })
}

/// Parses a plain secret, or one or more `whsec_` keys separated by commas or whitespace. The
/// result is never empty.
fn signing_keys(secret: &str) -> Result<Vec<Vec<u8>>, String> {
    let keys = if secret.starts_with(KEY_PREFIX) {
        secret
            .split(',')
            .flat_map(str::split_whitespace)
            .map(decode_key)
            .collect::<Result<_, _>>()?
    } else {
        vec![secret.as_bytes().to_vec()]
    };
    if keys.iter().any(Vec::is_empty) {
        return Err("--webhook-secret: the secret is empty".to_string());
    }
    Ok(keys)
}

fn decode_key(key: &str) -> Result<Vec<u8>, String> {
    key.strip_prefix(KEY_PREFIX)
        .and_then(|encoded| {
            BASE64_STANDARD_NO_PAD
                .decode(encoded.trim_end_matches('='))
                .ok()
        })
        .ok_or_else(|| "--webhook-secret: each key must be whsec_ followed by base64".to_string())
}

#[async_trait]
impl Sink for Webhook {
    async fn send(&self, event: &Event) -> Result<(), SendError> {
        let timestamp = Timestamp::now().as_second();
        let content = format!("{}.{timestamp}.{}", event.id, event.payload);
        let signatures: Vec<String> = self.keys.iter().map(|key| sign(key, &content)).collect();

        let response = self
            .client
            .post(&self.url)
            .header(header::CONTENT_TYPE, "application/json")
            .header("webhook-id", event.id.to_string())
            .header("webhook-timestamp", timestamp)
            .header("webhook-signature", signatures.join(" "))
            .body(event.payload.clone())
            .send()
            .await
            .map_err(transport_error)?;
        check_response(&response)
    }

    fn concurrency_max(&self) -> usize {
        64
    }
}

fn sign(key: &[u8], content: &str) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.update(content.as_bytes());
    format!("v1,{}", BASE64_STANDARD.encode(mac.finalize().into_bytes()))
}

/// Lists the error's causes, without the URL, which may contain a secret.
fn transport_error(error: reqwest::Error) -> SendError {
    let error = error.without_url();
    let causes = successors(Some(&error as &dyn Error), |&error| error.source());
    SendError::unreachable(
        causes
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(": "),
    )
}

fn check_response(response: &Response) -> Result<(), SendError> {
    let status = response.status();
    let kind = match status {
        _ if status.is_success() => return Ok(()),
        StatusCode::TOO_MANY_REQUESTS => Failure::RateLimited,
        StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => {
            Failure::Overloaded
        }
        _ => Failure::Rejected,
    };
    let retry_after = response
        .headers()
        .get(header::RETRY_AFTER)
        .and_then(|value| value.to_str().ok());
    let retry_after = retry_after.and_then(|value| parse_retry_after(value, Timestamp::now()));
    Err(SendError {
        retry_after,
        ..SendError::new(kind, format!("the receiver responded with {status}"))
    })
}

/// Parses a number of seconds or an HTTP date.
fn parse_retry_after(value: &str, now: Timestamp) -> Option<Duration> {
    let delay = match value.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => DateTimeParser::new()
            .parse_timestamp(value)
            .ok()?
            .duration_since(now)
            .try_into()
            .ok()?,
    };
    Some(delay.min(RETRY_AFTER_MAX))
}

impl std::fmt::Debug for Webhook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Webhook").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_plain_text_or_lists_of_keys_with_optional_padding() {
        assert_eq!(
            signing_keys("whsec_YQ==, whsec_Yg\nwhsec_Yw").unwrap(),
            [b"a", b"b", b"c"]
        );
        assert_eq!(signing_keys("YQ==, and more").unwrap(), [b"YQ==, and more"]);
        for invalid in ["", "whsec_", "whsec_!", "whsec_YQ,plain"] {
            assert!(signing_keys(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn retry_after_is_seconds_or_a_date_and_at_most_a_day() {
        let now = "2027-01-01T10:00:00Z".parse().unwrap();
        for (value, seconds) in [
            ("20", Some(20)),
            ("Fri, 01 Jan 2027 10:02:00 GMT", Some(120)),
            ("Fri, 01 Jan 2027 09:00:00 GMT", None),
            ("18446744073709551615", Some(86_400)),
            ("-1", None),
        ] {
            assert_eq!(
                parse_retry_after(value, now),
                seconds.map(Duration::from_secs),
                "{value}"
            );
        }
    }
}
