//! The messages of one crate, in [Fluent](https://projectfluent.org) files that the binary embeds.

use std::borrow::Cow;
use std::fmt;
use std::sync::OnceLock;

use fluent_bundle::concurrent::FluentBundle;
use fluent_bundle::{FluentArgs, FluentResource};

use super::{Language, Text};

/// Builds a [`Catalogue`] from the named files in `text/en` and `text/zh`, beside the calling source file.
#[macro_export]
macro_rules! catalogue {
    ([$($file:literal),+], $parent:expr) => {
        $crate::text::Catalogue::new(
            concat!($(include_str!(concat!("text/en/", $file))),+),
            concat!($(include_str!(concat!("text/zh/", $file))),+),
            $parent,
        )
    };
}

/// The same messages in each language. A message that several crates use is in their common parent.
pub struct Catalogue {
    en: Translation,
    zh: Translation,
    parent: Option<&'static Self>,
}

struct Translation {
    source: &'static str,
    bundle: OnceLock<FluentBundle<FluentResource>>,
}

/// A message of a catalogue, with its arguments.
#[derive(Clone)]
pub struct Message {
    catalogue: &'static Catalogue,
    key: Cow<'static, str>,
    arguments: Vec<(&'static str, Text)>,
}

impl Catalogue {
    pub const fn new(en: &'static str, zh: &'static str, parent: Option<&'static Self>) -> Self {
        Self {
            en: Translation::new(en),
            zh: Translation::new(zh),
            parent,
        }
    }

    pub fn message(
        &'static self,
        key: impl Into<Cow<'static, str>>,
        arguments: Vec<(&'static str, Text)>,
    ) -> Text {
        Text::Message(Message {
            catalogue: self,
            key: key.into(),
            arguments,
        })
    }

    pub fn contains(&self, key: &str) -> bool {
        self.bundle_with(key, Language::En).is_some()
    }

    fn bundle_with(&self, key: &str, language: Language) -> Option<&FluentBundle<FluentResource>> {
        let translation = match language {
            Language::En => &self.en,
            Language::Zh => &self.zh,
        };
        let bundle = translation
            .bundle
            .get_or_init(|| translation.parse(language));
        if bundle.has_message(key) {
            Some(bundle)
        } else {
            self.parent?.bundle_with(key, language)
        }
    }
}

impl Translation {
    const fn new(source: &'static str) -> Self {
        Self {
            source,
            bundle: OnceLock::new(),
        }
    }

    fn parse(&self, language: Language) -> FluentBundle<FluentResource> {
        let locale = language.tag().parse().expect("the language tag is valid");
        let mut bundle = FluentBundle::new_concurrent(vec![locale]);
        // Bidirectional isolation marks would end up in commands that readers copy from a report.
        bundle.set_use_isolating(false);

        let resource = FluentResource::try_new(self.source.to_string())
            .expect("the catalogue is valid Fluent");
        bundle
            .add_resource(resource)
            .expect("the catalogue's keys are unique");
        bundle
    }
}

impl Message {
    /// An unknown message appears as its key, and a missing argument as `{$name}`.
    pub(super) fn render(&self, language: Language) -> String {
        self.format(language)
            .unwrap_or_else(|| self.key.to_string())
    }

    fn format(&self, language: Language) -> Option<String> {
        let bundle = self.catalogue.bundle_with(&self.key, language)?;
        let pattern = bundle.get_message(&self.key)?.value()?;
        let arguments: FluentArgs = self
            .arguments
            .iter()
            .map(|(name, value)| (*name, value.render(language)))
            .collect();
        let formatted = bundle.format_pattern(pattern, Some(&arguments), &mut Vec::new());
        Some(formatted.into_owned())
    }
}

/// A key is unique among all catalogues.
impl PartialEq for Message {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key && self.arguments == other.arguments
    }
}

impl Eq for Message {}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple(&self.key).field(&self.arguments).finish()
    }
}
