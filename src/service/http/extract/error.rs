//! Describes invalid input in the terms of JSON, instead of the Rust types that serde would name.

use std::fmt::Display;

use serde::de::{self, Expected, Unexpected};

use crate::domain::error::Refusal;

/// A value that breaks a rule.
#[derive(Debug, thiserror::Error)]
#[error("{complaint}")]
pub(super) struct InputError {
    /// The field names and array indexes that lead to the value, outermost first.
    path: Vec<String>,
    /// The rest of a sentence whose subject is the value, such as "is required".
    complaint: String,
}

impl InputError {
    pub(super) fn new(complaint: impl Into<String>) -> Self {
        Self {
            path: Vec::new(),
            complaint: complaint.into(),
        }
    }

    pub(super) fn wrong_type(expected: impl Display, found: &str) -> Self {
        Self::new(format!("must be {expected}, but is {found}"))
    }

    pub(super) fn repeated(name: &str) -> Self {
        Self::new("must not be repeated").within(name)
    }

    /// Moves the error into the field or array item `segment`.
    pub(super) fn within(mut self, segment: impl ToString) -> Self {
        self.path.insert(0, segment.to_string());
        self
    }

    pub(super) fn in_body(self) -> Refusal {
        if self.path.is_empty() {
            return Refusal::invalid_field("", format!("the body {self}"));
        }
        let pointer: String = self
            .path
            .iter()
            .flat_map(|segment| {
                [
                    "/".to_string(),
                    segment.replace('~', "~0").replace('/', "~1"),
                ]
            })
            .collect();
        Refusal::invalid_field(&pointer, format!("{} {self}", self.path.join(".")))
    }

    pub(super) fn in_query(self) -> Refusal {
        Refusal::invalid(format!(
            "the query parameter {} {self}",
            self.path.join(".")
        ))
    }

    pub(super) fn in_path(self, segment: &str) -> Refusal {
        Refusal::invalid(format!("the path segment {segment:?} {self}"))
    }
}

impl de::Error for InputError {
    fn custom<T: Display>(cause: T) -> Self {
        Self::new(format!("is invalid: {cause}"))
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        let found = match found {
            Unexpected::Unit => "null",
            Unexpected::Bool(_) => "a boolean",
            Unexpected::Signed(_) | Unexpected::Unsigned(_) | Unexpected::Float(_) => "a number",
            Unexpected::Str(_) => "a string",
            Unexpected::Seq => "an array",
            Unexpected::Map => "an object",
            _ => "of another type",
        };
        Self::wrong_type(expected, found)
    }

    fn invalid_value(_found: Unexpected<'_>, _rust_type: &dyn Expected) -> Self {
        Self::new("is out of range")
    }

    fn unknown_variant(_found: &str, allowed: &'static [&'static str]) -> Self {
        Self::new(format!("must be one of: {}", allowed.join(", ")))
    }

    fn unknown_field(_name: &str, known: &'static [&'static str]) -> Self {
        Self::new(format!(
            "is unknown; the known names are: {}",
            known.join(", ")
        ))
    }

    fn missing_field(name: &'static str) -> Self {
        Self::new("is required").within(name)
    }

    fn duplicate_field(name: &'static str) -> Self {
        Self::repeated(name)
    }
}
