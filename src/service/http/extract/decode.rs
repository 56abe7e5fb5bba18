//! Decodes an [`Input`] into a request's type. Two rules differ from those of `serde_json`: a field
//! that is null is absent, and a struct must be an object, never an array.

use std::collections::HashSet;
use std::num::IntErrorKind;

use serde::de::{DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, SeqAccess, Visitor};

use super::error::InputError;
use super::input::{Input, Member};

type Result<T> = std::result::Result<T, InputError>;

impl Input<'_> {
    fn must_be(&self, expected: &str) -> InputError {
        InputError::wrong_type(expected, self.kind())
    }

    fn text(&self) -> Result<&str> {
        match self {
            Self::String(text) => Ok(text),
            Self::Parameter(text) => Ok(text),
            _ => Err(self.must_be("a string")),
        }
    }

    fn integer(&self) -> Result<i64> {
        let complaint = match *self {
            Self::Integer(number) => return Ok(number),
            Self::Float(number) if number >= i64::MAX as f64 => "is too large",
            Self::Float(number) if number <= i64::MIN as f64 => "is too small",
            Self::Float(_) => "must be an integer, without a decimal point or an exponent",
            Self::Parameter(text) => match text.parse::<i64>() {
                Ok(number) => return Ok(number),
                Err(error) if *error.kind() == IntErrorKind::PosOverflow => "is too large",
                Err(error) if *error.kind() == IntErrorKind::NegOverflow => "is too small",
                Err(_) => "must be an integer",
            },
            _ => return Err(self.must_be("an integer")),
        };
        Err(InputError::new(complaint))
    }
}

/// Implements each of the listed methods of `Deserializer` by calling `$target`.
macro_rules! forward {
    ($($method:ident)+ => $target:ident) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            self.$target(visitor)
        }
    )+};
}

impl<'de> Deserializer<'de> for &'de Input<'de> {
    type Error = InputError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Input::Null => visitor.visit_unit(),
            Input::Bool(value) => visitor.visit_bool(*value),
            Input::Integer(number) => visitor.visit_i64(*number),
            Input::Float(number) => visitor.visit_f64(*number),
            Input::String(_) | Input::Parameter(_) => self.deserialize_str(visitor),
            Input::Array(_) => self.deserialize_seq(visitor),
            Input::Object(_) => self.deserialize_map(visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Input::Bool(value) => visitor.visit_bool(*value),
            _ => Err(self.must_be("true or false")),
        }
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_i64(self.integer()?)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Input::Integer(_) | Input::Float(_) => self.deserialize_any(visitor),
            _ => Err(self.must_be("a number")),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_borrowed_str(self.text()?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Input::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Input::Array(items) => visitor.visit_seq(Items(items.iter().enumerate())),
            _ => Err(self.must_be("an array")),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        // A struct refuses a repeated field itself, but a map would keep its last value.
        if let Input::Object(members) = self {
            let mut names = HashSet::new();
            if let Some(member) = members.iter().find(|member| !names.insert(&member.name)) {
                return Err(InputError::repeated(&member.name));
            }
        }
        self.deserialize_struct("", &[], visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        let Input::Object(members) = self else {
            return Err(self.must_be("an object"));
        };
        visitor.visit_map(Members {
            remaining: members
                .iter()
                .filter(|member| !is_absent(member, members, fields)),
            current: None,
        })
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_enum(self.text()?.into_deserializer())
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    forward!(deserialize_i8 deserialize_i16 deserialize_i32 => deserialize_i64);
    forward!(deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 => deserialize_i64);
    forward!(deserialize_f32 => deserialize_f64);
    forward!(deserialize_char deserialize_string deserialize_identifier => deserialize_str);

    serde::forward_to_deserialize_any! {
        bytes byte_buf unit unit_struct tuple tuple_struct ignored_any
    }
}

/// Returns whether `member` is a null that stands for an absent field. An unknown or repeated field is
/// kept even if it is null, so that it is refused.
fn is_absent(member: &Member<'_>, members: &[Member<'_>], fields: &[&str]) -> bool {
    let mut namesakes = members.iter().filter(|other| other.name == member.name);
    matches!(member.value, Input::Null)
        && fields.contains(&&*member.name)
        && namesakes.nth(1).is_none()
}

/// The items of an array, with their indexes.
struct Items<I>(I);

impl<'de, I: Iterator<Item = (usize, &'de Input<'de>)>> SeqAccess<'de> for Items<I> {
    type Error = InputError;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.0
            .next()
            .map(|(index, item)| seed.deserialize(item).map_err(|error| error.within(index)))
            .transpose()
    }
}

struct Members<'de, I> {
    remaining: I,
    /// The member whose name has been read.
    current: Option<&'de Member<'de>>,
}

impl<'de, I: Iterator<Item = &'de Member<'de>>> MapAccess<'de> for Members<'de, I> {
    type Error = InputError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.current = self.remaining.next();
        let Some(member) = self.current else {
            return Ok(None);
        };
        let name: &str = &member.name;
        seed.deserialize(name.into_deserializer())
            .map(Some)
            .map_err(|error: InputError| error.within(name))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        let member = self.current.expect("serde reads a key before its value");
        seed.deserialize(&member.value)
            .map_err(|error| error.within(&member.name))
    }
}
