//! Identifiers of products, users and orders.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};
use utoipa::openapi::{ObjectBuilder, Type};
use uuid::Uuid;

/// Defines a string type that is validated when it is parsed.
macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $noun:literal, $rule:literal, $is_allowed:expr) => {
        #[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Deserialize, utoipa::ToSchema)]
        #[serde(try_from = "String")]
        $(#[$doc])*
        pub struct $name(Arc<str>);

        impl TryFrom<String> for $name {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                let is_allowed: fn(&str) -> bool = $is_allowed;
                match is_allowed(&text) {
                    true => Ok(Self(text.into())),
                    false => Err(format!(concat!("the ", $noun, " {:?} must have ", $rule), text)),
                }
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> String {
                name.0.to_string()
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

name!(
    /// A stock keeping unit: 1 to 64 bytes of UTF-8, without control characters or surrounding
    /// whitespace. SKUs are compared byte by byte.
    #[schema(value_type = String, min_length = 1, max_length = 64,
        pattern = r"^[^\s\x00-\x1F\x7F-\x9F]([^\x00-\x1F\x7F-\x9F]*[^\s\x00-\x1F\x7F-\x9F])?$")]
    Sku,
    "SKU",
    "1 to 64 bytes, no control characters and no surrounding whitespace",
    |text| (1..=64).contains(&text.len())
        && !text.chars().any(char::is_control)
        && text.trim() == text
);
name!(
    /// The caller's id for a buyer: 1 to 128 bytes of UTF-8, without control characters.
    #[schema(value_type = String, min_length = 1, max_length = 128, pattern = r"^[^\x00-\x1F\x7F-\x9F]+$")]
    UserId,
    "user id",
    "1 to 128 bytes and no control characters",
    |text| (1..=128).contains(&text.len()) && !text.chars().any(char::is_control)
);

/// The id of an order: `<activity>.<purchase>`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct OrderId {
    pub activity: Uuid,
    /// A hash of the activity, the user and the idempotency key. A replay has the same id.
    pub purchase: Uuid,
}

impl OrderId {
    /// Derives the id of a purchase. Neither `user` nor `key` can contain the NUL separator.
    pub fn new(activity: Uuid, user: &UserId, key: &str) -> Self {
        let purchase = Uuid::new_v5(&activity, format!("{user}\0{key}").as_bytes());
        Self { activity, purchase }
    }
}

impl fmt::Display for OrderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.activity, self.purchase)
    }
}

impl Serialize for OrderId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl From<OrderId> for String {
    fn from(id: OrderId) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for OrderId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let parse = |(activity, purchase): (&str, &str)| {
            Some(Self {
                activity: activity.parse().ok()?,
                purchase: purchase.parse().ok()?,
            })
        };
        text.split_once('.')
            .and_then(parse)
            .ok_or("an order id consists of two UUIDs, joined by a dot")
    }
}

impl utoipa::ToSchema for OrderId {}
impl utoipa::PartialSchema for OrderId {
    fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
        const UUID: &str = "[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}";
        ObjectBuilder::new()
            .schema_type(Type::String)
            .description(Some("The activity's UUID, a dot, and the purchase's UUID."))
            .pattern(Some(format!(r"^{UUID}\.{UUID}$")))
            .into()
    }
}
