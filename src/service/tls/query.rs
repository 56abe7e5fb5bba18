//! Reads the options in the query string of a connection URL.

use reqwest::Url;

/// Rejects unknown options. Drivers ignore them, so a misspelling could silently disable TLS.
pub(super) fn check_options(url: &Url, supported: &[&str]) -> Result<(), String> {
    let mut names = url.query_pairs().map(|(name, _)| name);
    match names.find(|name| !supported.contains(&name.as_ref())) {
        Some(name) => Err(format!(
            "unknown option {name:?}; the supported options are {}",
            supported.join(", ")
        )),
        None => Ok(()),
    }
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
