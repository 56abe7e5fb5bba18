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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use strum::IntoEnumIterator;
    use utoipa::PartialSchema;

    use super::*;
    use crate::domain::activity::Activity;
    use crate::domain::strategy::StrategyKind;

    #[track_caller]
    fn assert_defines(file: &str, source: &str, key: &str) {
        assert!(
            source.contains(&format!("\n{key} = ")),
            "text/{file} lacks {key}"
        );
    }

    #[test]
    fn every_strategy_is_described_in_both_languages() {
        for strategy in StrategyKind::iter() {
            let use_case = format!("use-case-{strategy}");
            assert_defines("en/use-cases.ftl", USE_CASES.en, &use_case);
            assert_defines("zh/use-cases.ftl", USE_CASES.zh, &use_case);
            assert_defines("zh/api.ftl", API_ZH, &format!("api-method-{strategy}"));
            assert_defines("zh/api.ftl", API_ZH, &format!("api-failure-{strategy}"));
        }
    }

    /// Returns the JSON paths of the settings in `schema`, such as `lock.ttl_ms`.
    fn setting_paths(schema: &Value, components: &Value, path: &str) -> Vec<String> {
        if let Some(reference) = schema["$ref"].as_str() {
            let name = reference.trim_start_matches("#/components/schemas/");
            return setting_paths(&components[name], components, path);
        }
        if let Some(alternatives) = schema["oneOf"].as_array() {
            let value = alternatives.iter().find(|it| it["type"] != "null").unwrap();
            return setting_paths(value, components, path);
        }
        let Some(properties) = schema["properties"].as_object() else {
            return vec![path.trim_start_matches('.').to_string()];
        };
        properties
            .iter()
            .flat_map(|(name, schema)| setting_paths(schema, components, &format!("{path}.{name}")))
            .collect()
    }

    #[test]
    fn every_setting_has_a_control_with_a_label_in_both_languages() {
        /// These have no control, or one of their own kind.
        const SPECIAL: [&str; 3] = ["id", "strategy", "skus"];
        let form = concat!(
            include_str!("assets/create.js"),
            include_str!("assets/strategy-picker.js")
        );

        let mut components = Vec::new();
        <Activity as utoipa::ToSchema>::schemas(&mut components);
        let components = json!(BTreeMap::from_iter(components));
        let mut paths = setting_paths(&json!(Activity::schema()), &components, "");
        paths.retain(|path| !SPECIAL.contains(&path.as_str()));
        assert!(paths.contains(&"lock.ttl_ms".to_string()), "{paths:?}");

        for path in paths {
            // One control has both parts of a token bucket.
            let control = path
                .trim_end_matches(".rate_per_s")
                .trim_end_matches(".burst");
            assert!(
                form.contains(&format!("(\"{control}\"")),
                "neither assets/create.js nor assets/strategy-picker.js has {control}"
            );

            let label = path.replace(['.', '_'], "-");
            assert_defines("en/console.ftl", CONSOLE.en, &label);
            assert_defines("zh/console.ftl", CONSOLE.zh, &label);
        }
    }
}
