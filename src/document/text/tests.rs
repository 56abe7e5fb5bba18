//! Keeps the catalogues consistent with each other and with the code.

use std::collections::BTreeSet;
use std::path::Path;

use super::Language;

/// A message's key and the names of its arguments.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Signature {
    key: String,
    arguments: BTreeSet<String>,
}

/// Returns the messages that one file of a catalogue defines.
fn defined(language: Language, source: &str) -> BTreeSet<Signature> {
    let mut signatures = BTreeSet::new();
    for line in source
        .lines()
        .filter(|line| line.starts_with(char::is_alphabetic))
    {
        let (key, _) = line.split_once(" =").unwrap();
        let template = language.format(key, &[]).unwrap();
        let arguments = template
            .split("{$")
            .skip(1)
            .map(|rest| rest.split_once('}').unwrap().0.to_string());
        signatures.insert(Signature {
            key: key.to_string(),
            arguments: arguments.collect(),
        });
    }
    signatures
}

/// Returns the messages that the Rust files under `path` name with the `text!` macro.
fn used(path: &Path) -> BTreeSet<Signature> {
    if path.is_dir() {
        return path
            .read_dir()
            .unwrap()
            .flat_map(|entry| used(&entry.unwrap().path()))
            .collect();
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return BTreeSet::new();
    }

    // The pattern is split so that it does not match itself.
    let pattern = concat!("text!", "(");
    let code = std::fs::read_to_string(path).unwrap();
    code.match_indices(pattern)
        .filter(|(start, _)| !code[..*start].ends_with(char::is_alphabetic))
        .map(|(start, _)| parse_call(&code[start + pattern.len()..]))
        .collect()
}

/// Parses the macro call whose arguments start at the beginning of `code`.
fn parse_call(code: &str) -> Signature {
    let mut top_level = String::new();
    let mut depth = 0;
    for character in code.chars() {
        match character {
            ')' if depth == 0 => break,
            '(' => depth += 1,
            ')' => depth -= 1,
            _ if depth == 0 => top_level.push(character),
            _ => {}
        }
    }

    let mut parts = top_level.split(',').map(str::trim);
    Signature {
        key: parts.next().unwrap().trim_matches('"').to_string(),
        arguments: parts
            .filter_map(|part| Some(part.split_once(" =")?.0.to_string()))
            .collect(),
    }
}

#[track_caller]
fn assert_same(left: &BTreeSet<Signature>, right: &BTreeSet<Signature>) {
    let unmatched: Vec<_> = left.symmetric_difference(right).collect();
    assert!(!left.is_empty() && unmatched.is_empty(), "{unmatched:#?}");
}

#[test]
fn both_languages_have_the_same_keys_and_arguments() {
    for (english, chinese) in std::iter::zip(Language::En.sources(), Language::Zh.sources()) {
        assert_same(
            &defined(Language::En, english),
            &defined(Language::Zh, chinese),
        );
    }
}

#[test]
fn the_catalogue_has_exactly_the_messages_that_the_code_uses() {
    let named: String = Language::En.sources().skip(2).collect();
    assert_same(&defined(Language::En, &named), &used(Path::new("..")));
}
