//! The HTTP client, and the URLs that users give it.

use std::error::Error;

use reqwest::Url;

use super::tls::install_crypto_provider;

/// Returns a builder for an HTTP client that supports HTTPS.
///
/// Installs ring as the process's default crypto provider, unless it already has one.
pub fn http_client() -> reqwest::ClientBuilder {
    install_crypto_provider();
    reqwest::Client::builder()
}

/// Parses the base URL of a deployment. Reports name it, so it must not contain credentials.
pub fn parse_url(text: &str) -> Result<String, &'static str> {
    let is_base = |url: &Url| {
        ["http", "https"].contains(&url.scheme())
            && url.username().is_empty()
            && url.password().is_none()
            && url.query().is_none()
            && url.fragment().is_none()
    };
    let url = Url::parse(text).ok().filter(is_base);
    let url =
        url.ok_or("expected a URL such as http://HOST:8080, without credentials or a query")?;
    Ok(url.as_str().trim_end_matches('/').to_string())
}

/// Returns the innermost cause of `error`, which tells why a request failed.
pub fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
