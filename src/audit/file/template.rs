//! Fills in placeholders such as `{{user}}`.

use std::collections::BTreeMap;
use std::ops::Range;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

/// The prefix of the placeholders that name an environment variable.
pub(crate) const ENV_PREFIX: &str = "env.";

pub(crate) type Variables = BTreeMap<String, Value>;

/// The syntax that surrounds a placeholder.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Context {
    Plain,
    /// A placeholder at the very start is a whole URL or path, and is not escaped.
    Url,
    Json,
    JsonPointer,
}

/// Returns the placeholders of `text`. Other double braces are ordinary text, as in JSON.
pub(super) fn placeholders(text: &str) -> impl Iterator<Item = (Range<usize>, &str)> {
    text.match_indices('{').filter_map(|(start, _)| {
        let rest = text[start..].strip_prefix("{{")?;
        let length = rest.find(|c: char| !c.is_ascii_alphanumeric() && !"_.- ".contains(c))?;
        let name = rest[..length].trim();
        let is_placeholder = !name.is_empty() && rest[length..].starts_with("}}");
        is_placeholder.then_some((start..start + length + "{{}}".len(), name))
    })
}

pub(crate) fn names(text: &str) -> impl Iterator<Item = &str> {
    placeholders(text).map(|(_, name)| name)
}

pub(crate) fn is_used<'a>(name: &str, texts: impl Iterator<Item = &'a String>) -> bool {
    texts.flat_map(|text| names(text)).any(|it| it == name)
}

/// Returns a value without the quotes that JSON gives a string.
pub(crate) fn text_of(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_string)
}

/// Converts the numbers and Booleans of a table to text.
pub(super) fn texts(table: BTreeMap<String, Value>) -> BTreeMap<String, String> {
    let entries = table.into_iter();
    entries
        .map(|(name, value)| (name, text_of(&value)))
        .collect()
}

fn lookup(name: &str, variables: &Variables) -> Result<Value, String> {
    let value = match name.strip_prefix(ENV_PREFIX) {
        Some(name) => std::env::var(name).ok().map(Value::from),
        None => variables.get(name).cloned(),
    };
    value.ok_or_else(|| format!("{{{{{name}}}}} has no value at this point"))
}

pub(crate) fn render(
    template: &str,
    variables: &Variables,
    context: Context,
) -> Result<String, String> {
    render_with(template, variables, |before, _, value| {
        Ok(match context {
            Context::Url if !before.is_empty() => percent_encode(&value),
            Context::Json => {
                let quoted = Value::from(value).to_string();
                quoted[1..quoted.len() - 1].to_string()
            }
            Context::JsonPointer => value.replace('~', "~0").replace('/', "~1"),
            Context::Plain | Context::Url => value,
        })
    })
}

/// Calls `escape` with the template up to each placeholder, and with its name and value.
pub(super) fn render_with(
    template: &str,
    variables: &Variables,
    mut escape: impl FnMut(&str, &str, String) -> Result<String, String>,
) -> Result<String, String> {
    let mut output = String::new();
    let mut end = 0;
    for (range, name) in placeholders(template) {
        output += &template[end..range.start];
        output += &escape(
            &template[..range.start],
            name,
            text_of(&lookup(name, variables)?),
        )?;
        end = range.end;
    }
    Ok(output + &template[end..])
}

/// Renders the strings in `template`. One that is only a placeholder takes the type of its value.
pub(crate) fn render_json(template: &Value, variables: &Variables) -> Result<Value, String> {
    match template {
        Value::String(text) => match placeholders(text).next() {
            Some((range, name)) if range.len() == text.len() => lookup(name, variables),
            _ => render(text, variables, Context::Plain).map(Value::from),
        },
        Value::Array(items) => items.iter().map(|it| render_json(it, variables)).collect(),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, value)| {
                let name = render(name, variables, Context::Plain)?;
                Ok((name, render_json(value, variables)?))
            })
            .collect::<Result<_, String>>()
            .map(Value::Object),
        other => Ok(other.clone()),
    }
}

/// Encodes text for any part of a URL or form.
pub(crate) fn percent_encode(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_stay_text_in_each_syntax() {
        let variables = Variables::from([("a".into(), json!("x/\"y&")), ("n".into(), json!(7))]);
        let render = |template, context| render(template, &variables, context);
        assert_eq!(
            render("/{{a}}?n={{ n }}", Context::Url).unwrap(),
            "/x%2F%22y%26?n=7"
        );
        assert_eq!(
            render(r#"{"a":"{{a}}","b":{"n":{{n}}}}"#, Context::Json).unwrap(),
            r#"{"a":"x/\"y&","b":{"n":7}}"#
        );
        assert!(render("{{b}}", Context::Plain).is_err());
        assert_eq!(
            render_json(&json!(["{{n}}", "#{{n}}", "{a{b}}"]), &variables).unwrap(),
            json!([7, "#7", "{a{b}}"])
        );
    }
}
