//! Translatable text for reports and advice.
//!
//! A [`Text`] names a message and its arguments, and is rendered in a [`Language`] only when it is
//! exported. The messages are in [Fluent](https://projectfluent.org) catalogues, which are embedded
//! in the binary. Each language has the same files:
//!
//! - `ids.ftl` holds the messages that are looked up by the id of a strategy, invariant, metric or
//!   fault scenario.
//! - The others hold the messages that the code names with [`text!`].

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::LazyLock;

use fluent_bundle::concurrent::FluentBundle;
use fluent_bundle::{FluentArgs, FluentResource};

/// The same Fluent messages in each language.
struct Messages {
    en: &'static str,
    zh: &'static str,
}

type Catalogue = FluentBundle<FluentResource>;

macro_rules! translations {
    ($name:literal) => {
        Messages {
            en: include_str!(concat!("text/en/", $name)),
            zh: include_str!(concat!("text/zh/", $name)),
        }
    };
}

const FILES: &[Messages] = &[
    translations!("use-cases.ftl"),
    translations!("ids.ftl"),
    // The code names every message of the remaining files.
    translations!("audit.ftl"),
    translations!("designs.ftl"),
    translations!("incident.ftl"),
    translations!("locks.ftl"),
    translations!("progress.ftl"),
    translations!("report.ftl"),
    translations!("verify.ftl"),
];

/// Builds a [`Text`] from a message's key, followed by its arguments as `name = value`.
#[macro_export]
macro_rules! text {
    ($key:literal $(, $name:ident = $value:expr)* $(,)?) => {
        $crate::text::Text::Message {
            key: $key.to_string(),
            arguments: vec![$((stringify!($name).to_string(), $value.into())),*],
        }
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
    Message {
        key: String,
        arguments: Vec<(String, Text)>,
    },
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

    fn sources(self) -> impl Iterator<Item = &'static str> {
        FILES.iter().map(move |file| match self {
            Self::En => file.en,
            Self::Zh => file.zh,
        })
    }

    /// Returns whether the catalogue has a message with this `key`.
    pub fn has_message(self, key: &str) -> bool {
        self.catalogue().has_message(key)
    }

    fn catalogue(self) -> &'static Catalogue {
        static EN: LazyLock<Catalogue> = LazyLock::new(|| Language::En.parse_catalogue());
        static ZH: LazyLock<Catalogue> = LazyLock::new(|| Language::Zh.parse_catalogue());
        match self {
            Self::En => &EN,
            Self::Zh => &ZH,
        }
    }

    fn parse_catalogue(self) -> Catalogue {
        let locale = self.tag().parse().expect("the language tag is valid");
        let mut catalogue = Catalogue::new_concurrent(vec![locale]);
        // Bidirectional isolation marks would end up in commands that readers copy from a report.
        catalogue.set_use_isolating(false);

        for source in self.sources() {
            let resource =
                FluentResource::try_new(source.to_string()).expect("the catalogue is valid Fluent");
            catalogue
                .add_resource(resource)
                .expect("the catalogue's keys are unique");
        }
        catalogue
    }

    /// Formats a message, or returns `None` if `key` is unknown. A missing argument appears as
    /// `{$name}`.
    fn format(self, key: &str, arguments: &[(String, Text)]) -> Option<String> {
        let catalogue = self.catalogue();
        let pattern = catalogue.get_message(key)?.value()?;
        let arguments: FluentArgs = arguments
            .iter()
            .map(|(name, value)| (name.as_str(), value.render(self)))
            .collect();
        let formatted = catalogue.format_pattern(pattern, Some(&arguments), &mut Vec::new());
        Some(formatted.into_owned())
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
            Self::Message { key, arguments } => language
                .format(key, arguments)
                .unwrap_or_else(|| key.clone()),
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
            Self::Message { .. } | Self::Clauses(_) | Self::Sentences(_) => false,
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
