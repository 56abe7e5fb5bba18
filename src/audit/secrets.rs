//! Masks tokens, cookies and passwords in everything that an audit prints or stores.

mod pattern;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use percent_encoding::percent_decode_str;
use serde_json::Value;

pub(super) use self::pattern::words;
use super::file::template::{percent_encode, text_of};

pub(super) const MASK: &str = "***";
/// The value of a field, header or variable is secret if its name contains one of these.
const SENSITIVE: [&str; 11] = [
    "pass",
    "pwd",
    "secret",
    "token",
    "auth",
    "cookie",
    "session",
    "csrf",
    "credential",
    "api_key",
    "apikey",
];
/// Under other names, a shorter value is taken for an id. Masking it would hide ordinary numbers.
const OPAQUE_CHARS_MIN: usize = 8;
/// A value of fewer lower-case letters may be an ordinary word.
const WORD_CHARS_MAX: usize = 12;
/// A smaller number is taken for a count, whatever its name.
const PIN_MIN: u64 = 1000;
/// These are the values of switches such as `SKIP_AUTH`.
const SWITCHES: [&str; 8] = ["true", "false", "on", "off", "yes", "no", "none", "null"];

/// The values that have been seen so far, each with the text that replaces it.
#[derive(Debug, Default)]
pub(super) struct Secrets(RefCell<BTreeMap<String, String>>);

pub(super) fn is_sensitive(name: &str) -> bool {
    let name = name.to_lowercase().replace('-', "_");
    SENSITIVE.iter().any(|word| name.contains(word))
}

impl Secrets {
    /// Remembers a value that was captured, or that came from a cookie or the environment.
    pub(super) fn add_opaque(&self, name: &str, value: &str) {
        let mask = format!("<{name}>");
        let path = value.split_once("://").map_or(value, |(_, rest)| {
            rest.find('/').map_or("", |at| &rest[at..])
        });
        if is_sensitive(name) {
            self.add(value, &mask);
        } else if path.starts_with('/') && path[1..].contains(['/', '?']) && !value.contains('@') {
            // A URL stays readable, apart from what may be a token.
            let parts = path.split(['/', '?', '&', '=']);
            parts
                .filter(|part| part.len() >= 2 * OPAQUE_CHARS_MIN)
                .for_each(|part| self.add(part, MASK));
        } else if value.len() >= OPAQUE_CHARS_MIN {
            self.add(value, &mask);
        }
    }

    /// Remembers the value of a field or header if its name is sensitive.
    pub(super) fn add_field(&self, name: &str, value: &str) {
        if is_sensitive(name) {
            self.add(value, MASK);
            // The token of `Bearer …`, or the cookies of `a=…; b=…`, also appear alone.
            let parts = value.split([' ', ';', '=']);
            parts
                .filter(|part| part.len() >= OPAQUE_CHARS_MIN)
                .for_each(|part| self.add(part, MASK));
        }
    }

    /// Remembers the secrets in a variable of the shop's environment, which it may print without their names.
    pub(super) fn add_variable(&self, name: &str, value: &str) {
        // A short one may be an ordinary word, such as `postgres`. It is masked only where its place shows what it is.
        let add = |secret: &str| {
            let is_word =
                secret.len() < WORD_CHARS_MAX && secret.chars().all(|c| c.is_ascii_lowercase());
            if secret.len() >= OPAQUE_CHARS_MIN && !is_word {
                self.add(secret, MASK);
            }
        };
        let is_file = value.starts_with('/') && Path::new(value).exists();
        if pattern::is_secret_name(name) && !is_file {
            add(value);
            value.lines().for_each(add);
        }
        for range in pattern::url_passwords(value).chain(pattern::secret_settings(value)) {
            add(&value[range.clone()]);
            add(&percent_decode_str(&value[range]).decode_utf8_lossy());
        }
    }

    pub(super) fn add_fields(&self, json: &Value) {
        match json {
            Value::Array(items) => items.iter().for_each(|item| self.add_fields(item)),
            Value::Object(fields) => {
                for (name, value) in fields {
                    match value {
                        Value::Number(number) if number.as_u64() < Some(PIN_MIN) => {}
                        Value::String(_) | Value::Number(_) => {
                            self.add_field(name, &text_of(value))
                        }
                        _ => self.add_fields(value),
                    }
                }
            }
            _ => {}
        }
    }

    fn add(&self, value: &str, mask: &str) {
        let is_count = value.len() <= PIN_MIN.ilog10() as usize && value.parse::<u64>().is_ok();
        if is_count || SWITCHES.contains(&value.to_lowercase().as_str()) {
            return;
        }
        let quoted = Value::from(value).to_string();
        let in_json = quoted[1..quoted.len() - 1].to_string();
        for encoded in [value.to_string(), percent_encode(value), in_json] {
            if !encoded.is_empty() {
                self.0
                    .borrow_mut()
                    .entry(encoded)
                    .or_insert_with(|| mask.to_string());
            }
        }
    }

    /// Returns the secrets that are too long to be ordinary words.
    pub(super) fn long_values(&self) -> Vec<String> {
        let secrets = self.0.borrow();
        secrets
            .keys()
            .filter(|it| it.len() >= OPAQUE_CHARS_MIN)
            .cloned()
            .collect()
    }

    /// Like [`Self::mask`], but also recognizes secrets that only the shop knows, by their place in a URL or
    /// by the name of their setting.
    pub(super) fn mask_output(&self, text: &str) -> String {
        let text = self.mask(text);
        let text = mask_ranges(&text, pattern::url_passwords(&text));
        let text = mask_ranges(&text, pattern::dsn_passwords(&text));
        mask_ranges(&text, pattern::secret_settings(&text))
    }

    pub(super) fn mask(&self, text: &str) -> String {
        let secrets = self.0.borrow();
        let mut found: Vec<_> = secrets
            .iter()
            .filter(|(secret, _)| text.contains(*secret))
            .collect();
        // One secret can be part of another.
        found.sort_by_key(|(secret, _)| std::cmp::Reverse(secret.len()));
        found
            .into_iter()
            .fold(text.to_string(), |text, (secret, mask)| {
                replace(&text, secret, mask)
            })
    }
}

/// The ranges must be in order, and must not overlap.
fn mask_ranges(text: &str, ranges: impl Iterator<Item = Range<usize>>) -> String {
    let mut output = String::new();
    let mut end = 0;
    for range in ranges {
        output += &text[end..range.start];
        output += MASK;
        end = range.end;
    }
    output + &text[end..]
}

/// A short secret is replaced only as a whole word.
fn replace(text: &str, secret: &str, mask: &str) -> String {
    let mut output = String::new();
    let mut end = 0;
    for (start, _) in text.match_indices(secret) {
        let is_inside_word = text[..start].ends_with(|c: char| c.is_ascii_alphanumeric())
            || text[start + secret.len()..].starts_with(|c: char| c.is_ascii_alphanumeric());
        if secret.len() >= OPAQUE_CHARS_MIN || !is_inside_word {
            output += &text[end..start];
            output += mask;
            end = start + secret.len();
        }
    }
    output + &text[end..]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_are_masked_in_each_encoding_and_ids_are_not() {
        let secrets = Secrets::default();
        secrets.add_fields(&json!({"user": {"name": "ann", "Password": "a b"}}));
        secrets.add_field("Authorization", "Bearer 0123456789");
        secrets.add_field("SKIP_AUTH", "17");
        secrets.add_opaque("order", "17");
        secrets.add_opaque("sid", "abcdefghij");
        assert_eq!(
            secrets.mask("ann 17 'a b' a%20b, a bc t:0123456789 xabcdefghij"),
            "ann 17 '***' ***, a bc t:*** x<sid>"
        );
    }

    #[test]
    fn the_secrets_of_the_environment_are_masked_without_their_names() {
        let secrets = Secrets::default();
        for (name, value) in [
            ("STRIPE_KEY", "sk_test_123"),
            ("SMTP", "smtp://ann:p%40ssw0rd!@mail"),
            ("SIGNING_KEY", "first-line\nsecond-line"),
            ("DB_PASSWORD", "postgres"),
            ("GIT_AUTHOR_NAME", "Ann Smith"),
            ("TLS_KEY", "/dev/null"),
        ] {
            secrets.add_variable(name, value);
        }
        assert_eq!(
            secrets.mask("sk_test_123 p@ssw0rd! second-line postgres Ann Smith /dev/null"),
            "*** *** *** postgres Ann Smith /dev/null"
        );
    }

    #[test]
    fn unknown_secrets_are_masked_by_their_place() {
        let mask = |text| Secrets::default().mask_output(text);
        for (text, masked) in [
            (
                "at redis://:a@b@cache/0, then",
                "at redis://:***@cache/0, then",
            ),
            ("amqp://a:b@h,amqp://c:d@i", "amqp://a:***@h,amqp://c:***@i"),
            (
                "jdbc:mysql://h/d?password=é&x=1",
                "jdbc:mysql://h/d?password=***&x=1",
            ),
            ("open a:b@tcp(h)/d", "open a:***@tcp(h)/d"),
            ("STRIPE_KEY=a b\nPORT=1", "STRIPE_KEY=***\nPORT=1"),
            (
                "declare -x PGPASSWORD=\"a b\"",
                "declare -x PGPASSWORD=\"***\"",
            ),
            (r#"{"apiKey":"a\"b","id":7}"#, r#"{"apiKey":"***","id":7}"#),
            (
                "{'SECRET_KEY_BASE': 'a', 'n': 1}",
                "{'SECRET_KEY_BASE': '***', 'n': 1}",
            ),
            ("[db_pass] => a", "[db_pass] => ***"),
            (
                "sent Authorization: Bearer a to",
                "sent Authorization: *** to",
            ),
            (
                "INFO mail.password = a, next",
                "INFO mail.password = ***, next",
            ),
        ] {
            assert_eq!(mask(text), masked);
        }
        for text in [
            "http://localhost:8080/users/ann@example.com",
            "KeyError: 'stock'",
            "InvalidPasswordError: too short",
            "Duplicate key: 5",
            "Access denied (using password: YES)",
            "PWD=/srv/shop",
            "shop::token::verify failed",
            "password=",
        ] {
            assert_eq!(mask(text), text);
        }
    }
}
