//! Reads the credentials of a connection URL, and the options in its query string.

use reqwest::Url;

#[derive(PartialEq, Eq)]
pub(super) struct Credentials {
    pub user: String,
    pub password: String,
}

/// Returns the decoded user and password, if the URL has a user.
pub(super) fn credentials(url: &Url) -> Option<Credentials> {
    // `Url` percent-decodes only query strings, in which `+` and `&` have a meaning.
    let decode = |text: &str| {
        let mut url = url.clone();
        url.set_query(Some(&text.replace('+', "%2B").replace('&', "%26")));
        url.query_pairs()
            .map(|(decoded, _)| decoded)
            .collect::<String>()
    };
    (!url.username().is_empty()).then(|| Credentials {
        user: decode(url.username()),
        password: decode(url.password().unwrap_or_default()),
    })
}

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

/// Undoes the splitting of a list of URLs at the commas within a password.
pub(super) fn rejoin_passwords(parts: &[String]) -> Vec<String> {
    let mut urls = Vec::new();
    for url in parts.chunk_by(|_, next| !next.contains("://")) {
        let end = url.iter().rposition(|part| part.contains('@'));
        let (with_password, rest) = url.split_at(end.unwrap_or(0) + 1);
        urls.push(with_password.join(","));
        urls.extend_from_slice(rest);
    }
    urls
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_separates_urls_unless_it_is_in_a_password() {
        for urls in [
            &["redis://:a,b,@h:1"][..],
            &["redis://u:a,b@h", "redis://u:c,d@i", "redis://j"],
            &["redis://u:p@h", "i:1"],
            &["redis://h", "i"],
        ] {
            let parts: Vec<_> = urls.join(",").split(',').map(str::to_string).collect();
            assert_eq!(rejoin_passwords(&parts), urls);
        }
    }
}
