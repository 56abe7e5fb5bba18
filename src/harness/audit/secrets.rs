//! Masks tokens, cookies and passwords in everything that an audit prints or stores.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde_json::Value;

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
}
