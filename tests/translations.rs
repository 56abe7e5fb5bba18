//! Keeps the crates' message catalogues consistent with each other and with the code.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flashlock_document::text::Catalogue;

use crate::docs::{files, read};

/// Each crate with messages, and the crate whose catalogue it extends.
const PARENTS: [(&str, Option<&str>); 7] = [
    ("src/document", None),
    ("src/audit", Some("src/document")),
    ("src/trial", Some("src/document")),
    ("src/analysis", Some("src/trial")),
    ("src/compare", Some("src/analysis")),
    ("src/verify", Some("src/analysis")),
    ("src/cli", Some("src/analysis")),
];
/// The code builds the keys of these files from ids.
const LOOKED_UP: [&str; 2] = ["ids.ftl", "use-cases.ftl"];

/// A message's key and the names of its arguments.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Signature {
    key: String,
    arguments: BTreeSet<String>,
}

/// Returns the messages that one file of a catalogue defines.
fn defined(file: &Path) -> BTreeSet<Signature> {
    let source: &str = read(file).leak();
    let catalogue = &*Box::leak(Box::new(Catalogue::new(source, source, None)));
    let mut signatures = BTreeSet::new();
    for line in source
        .lines()
        .filter(|line| line.starts_with(char::is_alphabetic))
    {
        let (key, _) = line.split_once(" =").unwrap();
        let template = catalogue.message(key, Vec::new()).to_string();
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

/// Returns the messages that the Rust files of a crate name with the `text!` macro.
fn used(directory: &str) -> BTreeSet<Signature> {
    let pattern = "text!(";
    let code: String = files(directory.as_ref(), ".rs").iter().map(read).collect();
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

fn english_files(directory: &str) -> Vec<PathBuf> {
    files(&Path::new(directory).join("text/en"), ".ftl")
}

/// Returns the messages that a crate defines for the `text!` macro.
fn named(directory: &str) -> BTreeSet<Signature> {
    let mut files = english_files(directory);
    files.retain(|file| !LOOKED_UP.iter().any(|name| file.ends_with(name)));
    files.iter().flat_map(|file| defined(file)).collect()
}

fn available(directory: &str) -> BTreeSet<Signature> {
    let (_, parent) = PARENTS.iter().find(|(it, _)| *it == directory).unwrap();
    &named(directory) | &parent.map(available).unwrap_or_default()
}

#[test]
fn both_languages_have_the_same_keys_and_arguments() {
    for english in PARENTS
        .iter()
        .flat_map(|(directory, _)| english_files(directory))
    {
        let chinese = english.to_str().unwrap().replace("/en/", "/zh/");
        assert_same(&defined(&english), &defined(chinese.as_ref()));
    }
}

#[test]
fn the_catalogues_have_exactly_the_messages_that_the_code_uses() {
    let mut all_used = BTreeSet::new();
    for (directory, _) in PARENTS {
        let used = used(directory);
        assert_same(&used, &(&used & &available(directory)));
        all_used.extend(used);
    }
    let all_named = PARENTS.iter().flat_map(|(directory, _)| named(directory));
    assert_same(&all_named.collect(), &all_used);
}

#[test]
fn no_two_catalogues_define_the_same_key() {
    let mut keys = BTreeSet::new();
    for file in PARENTS
        .iter()
        .flat_map(|(directory, _)| english_files(directory))
    {
        for Signature { key, .. } in defined(&file) {
            assert!(keys.insert(key.clone()), "{}: {key}", file.display());
        }
    }
}
