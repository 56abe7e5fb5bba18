//! Recognizes HTTP responses, and extracts values from them.

use std::collections::BTreeMap;

use reqwest::header::HeaderMap;
use serde::Deserialize;
use serde_json::Value;

use super::template::{self, Context, Variables, text_of};

#[derive(Debug, Default)]
pub(crate) struct Response {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: String,
    /// Null unless the body is JSON.
    pub json: Value,
}

/// The value of `expect` or `refused`: alternatives, of which one must match.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct Pattern(Vec<Conditions>);

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Conditions {
    status: Option<u16>,
    contains: Option<String>,
    /// Values by JSON pointer.
    json: BTreeMap<String, Value>,
    not: Option<Pattern>,
}

/// The place of a value in a response.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) enum Capture {
    Pointer(String),
    Header(String),
    Cookie(String),
    Between { after: String, before: String },
}

impl Pattern {
    pub(crate) fn matches(&self, response: &Response) -> bool {
        self.0
            .iter()
            .any(|conditions| conditions.hold_for(response))
    }
}

impl TryFrom<Value> for Pattern {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        let alternatives = match value {
            Value::Array(alternatives) if !alternatives.is_empty() => alternatives,
            single => vec![single],
        };
        let alternatives = alternatives.into_iter().map(Conditions::parse);
        alternatives.collect::<Result<_, _>>().map(Self)
    }
}

impl Conditions {
    fn parse(value: Value) -> Result<Self, String> {
        const USAGE: &str = r#"write a status such as 409, or a table such as { status = 200, contains = "sold out", json = { "/code" = 1 } }"#;

        let conditions = match value {
            Value::Object(_) => {
                serde_json::from_value(value).map_err(|error| format!("{error}; {USAGE}"))?
            }
            status => Self {
                status: text_of(&status).parse().ok(),
                ..Self::default()
            },
        };
        let is_status_valid = conditions.status.is_none_or(|it| (100..600).contains(&it));
        if conditions == Self::default() || !is_status_valid {
            return Err(USAGE.to_string());
        }
        conditions
            .json
            .keys()
            .try_for_each(|pointer| check_pointer(pointer))?;
        Ok(conditions)
    }

    fn hold_for(&self, response: &Response) -> bool {
        let has_value = |(pointer, expected): (&String, &Value)| {
            response
                .json
                .pointer(pointer)
                .is_some_and(|actual| is_expected(actual, expected))
        };
        // JSON may escape characters that the file spells out.
        let contains = |text: &String| {
            response.body.contains(text)
                || response.json.to_string().contains(text) && !response.json.is_null()
        };
        self.status.is_none_or(|status| status == response.status)
            && self.contains.as_ref().is_none_or(contains)
            && self.json.iter().all(has_value)
            && self.not.as_ref().is_none_or(|it| !it.matches(response))
    }
}

/// `{ not = … }` excludes a value or a list of values. It also excludes null, which error responses
/// have in place of their data.
fn is_expected(actual: &Value, expected: &Value) -> bool {
    let is_single_key = expected.as_object().is_some_and(|it| it.len() == 1);
    match expected.get("not").filter(|_| is_single_key) {
        None => actual == expected,
        Some(Value::Array(excluded)) if !actual.is_array() => {
            !actual.is_null() && !excluded.contains(actual)
        }
        Some(excluded) => !actual.is_null() && actual != excluded,
    }
}

impl Capture {
    /// Fills in the placeholders of a pointer, if they all have a value.
    pub(crate) fn render(&self, variables: &Variables) -> Self {
        let Self::Pointer(pointer) = self else {
            return self.clone();
        };
        template::render(pointer, variables, Context::JsonPointer)
            .map_or_else(|_| self.clone(), Self::Pointer)
    }

    pub(crate) fn extract(
        &self,
        response: &Response,
        cookies: &BTreeMap<String, String>,
    ) -> Option<Value> {
        match self {
            Self::Pointer(pointer) => response
                .json
                .pointer(pointer)
                .filter(|it| !it.is_null())
                .cloned(),
            Self::Header(name) => Some(response.headers.get(name)?.to_str().ok()?.into()),
            Self::Cookie(name) => Some(cookies.get(name)?.as_str().into()),
            Self::Between { after, before } => {
                let (_, rest) = response.body.split_once(after)?;
                Some(rest.split_once(before)?.0.into())
            }
        }
    }
}

impl TryFrom<Value> for Capture {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        if let Value::String(pointer) = value {
            return check_pointer(&pointer).map(|()| Self::Pointer(pointer));
        }
        let field = |name| Some(value.get(name)?.as_str()?.to_string());
        let capture = match value.as_object().map(serde_json::Map::len) {
            Some(1) => field("header")
                .map(Self::Header)
                .or(field("cookie").map(Self::Cookie)),
            Some(2) => field("after")
                .zip(field("before"))
                .map(|(after, before)| Self::Between { after, before }),
            _ => None,
        };
        capture.ok_or_else(|| {
            r#"write a JSON pointer such as "/id", or { header = "…" }, { cookie = "…" } or { after = "…", before = "…" }"#
                .to_string()
        })
    }
}

fn check_pointer(pointer: &str) -> Result<(), String> {
    if pointer.is_empty() || pointer.starts_with('/') {
        return Ok(());
    }
    let path = pointer
        .trim_start_matches(['$', '.'])
        .replace(['.', '['], "/")
        .replace(']', "");
    Err(format!(
        "{pointer:?} is not a JSON pointer; write \"/{path}\""
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn not_matches_only_another_value_that_is_present() {
        let pattern =
            Pattern::try_from(json!({"json": {"/data": {"not": [0, -1]}}, "not": 500})).unwrap();
        let matches = |status, json| {
            pattern.matches(&Response {
                status,
                json,
                ..Response::default()
            })
        };
        assert!(matches(200, json!({"data": 7})));
        assert!(!matches(500, json!({"data": 7})));
        for json in [
            json!({"data": 0}),
            json!({"data": -1}),
            json!({"data": null}),
            json!({}),
        ] {
            assert!(!matches(200, json));
        }
    }
}
