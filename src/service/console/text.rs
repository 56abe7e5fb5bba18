//! Converts the console's Fluent catalogues to the JSON files that its scripts load.
//!
//! The scripts only substitute arguments, so the messages cannot use selectors or functions.

use std::collections::BTreeMap;

use fluent_bundle::{FluentBundle, FluentResource};

/// The same Fluent messages in each language.
#[derive(Default)]
pub struct Messages {
    pub en: &'static str,
    pub zh: &'static str,
}

const CONSOLE: Messages = Messages {
    en: include_str!("text/en/console.ftl"),
    zh: include_str!("text/zh/console.ftl"),
};

/// The situations that each strategy suits. Reports embed these files too.
const USE_CASES: Messages = Messages {
    en: include_str!("text/en/use-cases.ftl"),
    zh: include_str!("text/zh/use-cases.ftl"),
};

/// Translations of what the API sends in English.
const API_ZH: &str = include_str!("text/zh/api.ftl");

/// Returns the content of each language's file, by its name.
pub(super) fn files(extra: &Messages) -> BTreeMap<&'static str, String> {
    BTreeMap::from([
        ("en.json", to_json(&[CONSOLE.en, USE_CASES.en, extra.en])),
        (
            "zh.json",
            to_json(&[CONSOLE.zh, USE_CASES.zh, API_ZH, extra.zh]),
        ),
    ])
}

/// Returns an object that maps each key to its text, in which an argument appears as `{$name}`.
fn to_json(sources: &[&str]) -> String {
    let source = sources.join("\n");
    let resource = FluentResource::try_new(source.clone()).expect("the catalogue is valid Fluent");
    let mut catalogue = FluentBundle::default();
    catalogue.set_use_isolating(false);
    catalogue
        .add_resource(resource)
        .expect("the catalogue's keys are unique");

    let messages: BTreeMap<_, _> = source
        .lines()
        .filter_map(|line| {
            let (key, _) = line.split_once(" =")?;
            let pattern = catalogue.get_message(key)?.value()?;
            Some((
                key,
                catalogue.format_pattern(pattern, None, &mut Vec::new()),
            ))
        })
        .collect();
    serde_json::json!(messages).to_string()
}
