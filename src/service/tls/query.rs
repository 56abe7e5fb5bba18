//! Reads the options in the query string of a connection URL.

use reqwest::Url;

/// Rejects unknown options. Drivers ignore them, so a misspelling could silently disable TLS.
pub(super) fn check_options(url: &Url, supported: &[&str]) -> Result<(), String> {
    if has_spilled_password(url) {
        return Err("percent-encode any @, /, ? or # in the password or the path".to_string());
    }

    let mut names = url.query_pairs().map(|(name, _)| name);
    match names.find(|name| !supported.contains(&name.as_ref())) {
        Some(name) => Err(format!(
            "unknown option {name:?}; the supported options are {}",
            supported.join(", ")
        )),
        None => Ok(()),
    }
}

/// Returns whether an unescaped delimiter seems to have ended the credentials early. Parts of the
/// password would then be printed as the host or as an option.
fn has_spilled_password(url: &Url) -> bool {
    // A database's name and a socket's path may contain `@`.
    let allows_at_sign = !matches!(url.scheme(), "amqp" | "amqps" | "http" | "https");
    let after_at_sign = url.path().split_once('@').filter(|_| url.has_host());
    after_at_sign.is_some_and(|(_, rest)| !allows_at_sign || rest.contains('/'))
        || url.fragment().is_some_and(|text| text.contains('@'))
        || url.query_pairs().any(|(name, _)| name.contains('@'))
}

/// Returns the first value of the option `name`.
pub(super) fn option(url: &Url, name: &str) -> Option<String> {
    url.query_pairs()
        .find(|(key, _)| key == name)
        .map(|(_, value)| value.into_owned())
}

/// Removes the option `name` from the URL, and returns its first value.
pub(super) fn take_option(url: &mut Url, name: &str) -> Option<String> {
    let value = option(url, name)?;
    let others: Vec<_> = url
        .query_pairs()
        .into_owned()
        .filter(|(key, _)| key != name)
        .collect();
    url.query_pairs_mut().clear().extend_pairs(others);
    Some(value)
}
