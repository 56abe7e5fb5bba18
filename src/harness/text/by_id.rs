//! Messages about things that other modules define, looked up by their ids in `ids.ftl`.

use super::{Language, Text};
use crate::domain::strategy::StrategyKind;
use crate::harness::bench::check::{Check, Finding};
use crate::harness::bench::figure::Figure;

/// Returns the situations that a strategy suits.
pub(crate) fn use_case(strategy: StrategyKind) -> Text {
    message(format!("use-case-{strategy}"))
}

/// Returns the statement of the invariant that `check` verifies.
pub(crate) fn invariant(check: &Check) -> Text {
    message(format!("invariant-{}", check.id))
}

/// Returns the column heading of a metric.
pub(crate) fn metric(metric: &Figure) -> Text {
    message(format!("metric-{}", metric.name))
}

/// Returns the label of a field of `plan.json` or `environment.json`, which defaults to its name.
pub(crate) fn field(name: &str) -> Text {
    find(format!("field-{name}")).unwrap_or_else(|| name.into())
}

/// Returns the label of a durability class, which defaults to its name.
pub(crate) fn durability(class: &str) -> Text {
    find(format!("durability-{class}")).unwrap_or_else(|| class.into())
}

/// Returns the reason for the expected result of the fault scenario `FAULT.STRATEGY.GUARD.POINT`.
///
/// Many scenarios share a reason, so the key is the longest prefix of
/// `scenario-FAULT-GUARD-POINT-STRATEGY` that the catalogue has.
pub(crate) fn scenario_reason(name: &str) -> Option<Text> {
    let parts: Vec<_> = name.split('.').collect();
    let [fault, strategy, guard, point] = parts[..] else {
        return None;
    };

    let path = [fault, guard, point, strategy];
    (1..=path.len())
        .rev()
        .find_map(|length| find(format!("scenario-{}", path[..length].join("-"))))
}

/// Returns the description of a violation of the invariant `id`.
///
/// A [`Finding`] carries its numbers and names only inside an English sentence. They are recovered
/// by aligning that sentence with the English messages of the invariant. If neither message fits,
/// the sentence is shown untranslated.
pub(crate) fn finding(id: &str, finding: &Finding) -> Text {
    for key in [format!("finding-{id}-special"), format!("finding-{id}")] {
        if let Some(template) = Language::En.format(&key, &[])
            && let Some(arguments) = extract_arguments(&template, &finding.says)
        {
            return Text::Message { key, arguments };
        }
    }
    finding.says.as_str().into()
}

/// Returns the values that `sentence` has where `template` has `{$name}` placeholders.
fn extract_arguments(template: &str, sentence: &str) -> Option<Vec<(String, Text)>> {
    let mut segments = template.split("{$");
    let mut remaining = sentence.strip_prefix(segments.next()?)?;
    let mut arguments = Vec::new();

    for segment in segments {
        let (name, delimiter) = segment.split_once('}')?;
        let (value, rest) = match delimiter {
            "" => (remaining, ""),
            _ => remaining.split_once(delimiter)?,
        };
        arguments.push((name.to_string(), value.into()));
        remaining = rest;
    }
    remaining.is_empty().then_some(arguments)
}

fn find(key: String) -> Option<Text> {
    Language::En
        .catalogue()
        .has_message(&key)
        .then(|| message(key))
}

fn message(key: String) -> Text {
    Text::Message {
        key,
        arguments: Vec::new(),
    }
}
