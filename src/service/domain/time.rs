//! The JSON form of times in the API, for `#[serde(with = …)]`.
//!
//! A time is written in UTC with exactly three decimals, so that times sort correctly as text. Any
//! offset and precision can be read.

use std::fmt;

use jiff::Timestamp;
use jiff::fmt::temporal::Pieces;
use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const FORMAT: &str = "an RFC 3339 time with an offset, such as 2027-01-01T10:00:00Z";

/// A time in its JSON form.
pub(crate) struct JsonTime(pub Timestamp);

impl Serialize for JsonTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{:.3}", self.0))
    }
}

impl<'de> Deserialize<'de> for JsonTime {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TimeVisitor).map(Self)
    }
}

struct TimeVisitor;

impl Visitor<'_> for TimeVisitor {
    type Value = Timestamp;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(FORMAT)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Timestamp, E> {
        text.parse()
            .map_err(|_in_unix_seconds| E::custom(explain_invalid(text)))
    }
}

fn explain_invalid(text: &str) -> String {
    let well_formed = Pieces::parse(text)
        .ok()
        .filter(|pieces| pieces.time().is_some() && pieces.offset().is_some());
    match well_formed.map(|pieces| pieces.date().year()) {
        Some(9999) => format!("the latest supported time is {:.3}", Timestamp::MAX),
        _ => format!("expected {FORMAT}"),
    }
}

pub(crate) fn serialize<S: Serializer>(time: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
    JsonTime(*time).serialize(serializer)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Timestamp, D::Error> {
    JsonTime::deserialize(deserializer).map(|time| time.0)
}

/// The same form for an `Option`. A field that is read also needs `#[serde(default)]`.
pub(crate) mod optional {
    use jiff::Timestamp;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::domain::time::JsonTime;

    pub(crate) fn serialize<S: Serializer>(
        time: &Option<Timestamp>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        time.map(JsonTime).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Timestamp>, D::Error> {
        Ok(Option::<JsonTime>::deserialize(deserializer)?.map(|time| time.0))
    }
}
