//! Recognizes a secret by its place: the password of a URL, or the value of a setting such as `API_KEY`.

use std::ops::Range;

use super::SWITCHES;

/// A name is a secret's if any of its words ends with one of these, as `PGPASSWORD` does.
const SECRET_WORDS: [&str; 7] = [
    "apikey",
    "credential",
    "credentials",
    "passphrase",
    "passwd",
    "password",
    "secret",
];
/// These count only as the last word, because `TOKEN_TTL` and `KEY_PREFIX` are no secrets.
const LAST_WORDS: [&str; 11] = [
    "auth",
    "authorization",
    "authtoken",
    "cookie",
    "dsn",
    "key",
    "keys",
    "pass",
    "pwd",
    "salt",
    "token",
];
/// Alone, these are part of ordinary messages, or the working directory.
const ORDINARY_NAMES: [&str; 5] = ["key", "Key", "keys", "PASS", "PWD"];
const QUOTES: [char; 2] = ['"', '\''];

/// Splits a name such as `STRIPE_KEY`, `stripe.key` or `stripeKey` into lower-case words.
pub(crate) fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && spaced.ends_with(|c: char| c.is_ascii_lowercase()) {
            spaced.push(' ');
        }
        spaced.push(letter);
    }
    let words = spaced.split(|c: char| !c.is_ascii_alphabetic());
    words
        .filter(|word| !word.is_empty())
        .map(str::to_lowercase)
        .collect()
}

pub(super) fn is_secret_name(name: &str) -> bool {
    let words = words(name);
    match words.last().map(String::as_str) {
        None | Some("error" | "exception") => false,
        Some(last) if LAST_WORDS.contains(&last) => !ORDINARY_NAMES.contains(&name),
        Some(_) => words
            .iter()
            .any(|word| SECRET_WORDS.iter().any(|it| word.ends_with(it))),
    }
}

/// Returns the position of each password in `scheme://user:password@host`.
pub(super) fn url_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("://").filter_map(|(at, separator)| {
        let start = at + separator.len();
        let mut parts = text[start..].split(|c: char| c.is_whitespace() || "/\"".contains(c));
        let (account, _host) = parts.next()?.rsplit_once('@')?;
        let (user, password) = account.split_once(':')?;
        (!password.is_empty()).then(|| start + user.len() + 1..start + account.len())
    })
}

/// Returns the position of each password in `user:password@tcp(host)`, the form of Go's MySQL driver.
pub(super) fn dsn_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("@tcp(").filter_map(|(end, _)| {
        let mut parts = text[..end].rsplit(|c: char| c.is_whitespace() || "(\"".contains(c));
        let (_user, password) = parts.next()?.split_once(':')?;
        (!password.is_empty()).then(|| end - password.len()..end)
    })
}

/// Returns the position of each secret value in `NAME=value`, `"name": "value"` or `[name] => value`.
pub(super) fn secret_settings(text: &str) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    text.match_indices(['=', ':']).filter_map(move |(at, _)| {
        if at < end {
            return None;
        }
        let value = secret_after(text, at)?;
        end = value.end;
        Some(value)
    })
}

/// Returns the value after the separator at `at`, if the name before it is a secret's.
fn secret_after(text: &str, at: usize) -> Option<Range<usize>> {
    let up_to_name = text[..at].trim_end_matches([' ', '"', '\'', ']', '\\']);
    let before_name =
        up_to_name.trim_end_matches(|c: char| c.is_ascii_alphanumeric() || "_.-".contains(c));
    if !is_secret_name(&up_to_name[before_name.len()..]) || text[at..].starts_with("::") {
        return None;
    }

    let rest = text[at + 1..].trim_start_matches(['>', ' ', '\t']);
    let line = rest.lines().next()?;
    let starts_line = before_name.is_empty() || before_name.ends_with('\n');
    let (skipped, length) = match line.chars().next()? {
        quote if QUOTES.contains(&quote) => (1, quoted_length(&line[1..], quote)),
        // The output of `env` has no quotes, even if a value has spaces.
        _ if starts_line => (0, line.len()),
        _ => (0, bare_length(line)),
    };
    let start = text.len() - rest.len() + skipped;
    let value = &text[start..start + length];
    let is_secret = !value.is_empty() && !SWITCHES.contains(&value.to_lowercase().as_str());
    is_secret.then_some(start..start + length)
}

fn quoted_length(text: &str, quote: char) -> usize {
    let mut quotes = text.match_indices(quote).map(|(at, _)| at);
    quotes
        .find(|&at| !text[..at].ends_with('\\'))
        .unwrap_or(text.len())
}

fn bare_length(text: &str) -> usize {
    let token = ["Bearer ", "Basic "]
        .iter()
        .find_map(|scheme| text.strip_prefix(scheme))
        .unwrap_or(text);
    let length = token.find(|c: char| c.is_whitespace() || ",;&)}".contains(c));
    text.len() - token.len() + length.unwrap_or(token.len())
}
