//! Translatable text for reports and advice.
//!
//! A [`Text`] names a message and its arguments, and is rendered in a [`Language`] only when it is
//! exported. Each crate keeps its messages in a [`Catalogue`] named `MESSAGES`.

mod catalogue;

use std::fmt;

pub use self::catalogue::Catalogue;
pub use self::catalogue::Message;

/// Builds a [`Text`] from a key in the calling crate's `MESSAGES`, followed by its arguments as
/// `name = value`.
#[macro_export]
#[expect(clippy::crate_in_macro_def, reason = "the catalogue is the caller's")]
macro_rules! text {
    ($key:literal $(, $name:ident = $value:expr)* $(,)?) => {
        crate::MESSAGES.message($key, vec![$((stringify!($name), $value.into())),*])
    };
}
pub use crate::text;

/// The language of a report: English or Simplified Chinese.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Language {
    #[default]
    En,
    Zh,
}

/// Text that can be rendered in any [`Language`]. `Display` renders it in English.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Text {
    /// A name, number or command, which is the same in every language.
    Literal(String),
    Message(Message),
    /// Items separated by commas.
    List(Vec<Text>),
    /// Clauses separated by semicolons.
    Clauses(Vec<Text>),
    /// Complete sentences that form a paragraph.
    Sentences(Vec<Text>),
}

impl Language {
    /// Returns the BCP 47 language tag.
    pub fn tag(self) -> &'static str {
        match self {
            Self::En => "en",
            Self::Zh => "zh",
        }
    }
}

impl Text {
    pub const EMPTY: Self = Self::Literal(String::new());

    /// Builds a comma-separated list.
    pub fn list(items: impl IntoIterator<Item = impl Into<Self>>) -> Self {
        Self::List(items.into_iter().map(Into::into).collect())
    }

    /// Lists the first `shown_max` items, followed by the number of the remaining ones.
    pub fn abbreviated(items: impl IntoIterator<Item = impl Into<Self>>, shown_max: usize) -> Self {
        let mut items = items.into_iter().fuse();
        let shown = Self::list(items.by_ref().take(shown_max));
        match items.count() {
            0 => shown,
            count => text!("abbreviated", shown = shown, count = count),
        }
    }

    /// Renders the text. A message that is missing from the catalogue appears as its key.
    pub fn render(&self, language: Language) -> String {
        let join = |parts: &[Self], separator: Self| {
            let parts: Vec<_> = parts.iter().map(|part| part.render(language)).collect();
            parts.join(&separator.render(language))
        };
        match self {
            // Literals may come from files. Their control characters would corrupt a table.
            Self::Literal(literal) => literal.replace(char::is_control, " "),
            Self::Message(message) => message.render(language),
            // A list of untranslated names keeps Latin punctuation in every language.
            Self::List(items) if items.iter().all(Self::is_literal) => join(items, ", ".into()),
            Self::List(items) => join(items, text!("separator-list")),
            Self::Clauses(clauses) => join(clauses, text!("separator-clauses")),
            Self::Sentences(sentences) => join(sentences, text!("separator-sentences")),
        }
    }

    fn is_literal(&self) -> bool {
        match self {
            Self::Literal(_) => true,
            Self::List(items) => items.iter().all(Self::is_literal),
            Self::Message(_) | Self::Clauses(_) | Self::Sentences(_) => false,
        }
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(Language::En))
    }
}

macro_rules! impl_from_literal {
    ($($source:ty),*) => {$(
        impl From<$source> for Text {
            fn from(value: $source) -> Self {
                Self::Literal(value.to_string())
            }
        }
    )*};
}
impl_from_literal!(&str, String, u16, u64, usize, i64, f64);
