//! Keeps the catalogues consistent with each other and with the code.

use std::collections::BTreeSet;
use std::path::Path;

use strum::IntoEnumIterator;

use super::{Language, by_id};
use crate::domain::strategy::StrategyKind;
use crate::harness::bench::check::CHECKS;
use crate::harness::bench::fault::{FaultPlan, Profile};
use crate::harness::bench::seen::Seen;
use crate::harness::bench::{figure, journal};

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
    let [report, _] = Language::En.sources();
    assert_same(
        &defined(Language::En, report),
        &used(Path::new("src/harness")),
    );
}

#[test]
fn every_id_has_a_message_that_matches_its_definition() {
    for strategy in StrategyKind::iter() {
        assert_eq!(
            by_id::use_case(strategy).to_string(),
            strategy.profile().choose_it_for
        );
    }
    for check in CHECKS {
        assert_eq!(by_id::invariant(check).to_string(), check.promise);
        let finding = format!("finding-{}", check.id);
        assert!(Language::En.catalogue().has_message(&finding), "{finding}");
    }
    for metric in [
        figure::SPEED,
        figure::LATENCY,
        figure::COST,
        figure::ANSWERS,
    ]
    .concat()
    {
        assert_eq!(by_id::metric(&metric).to_string(), metric.head);
    }

    let all_faults = FaultPlan {
        only: Vec::new(),
        strategies: Vec::new(),
        profile: Profile::Full,
        spare: false,
    };
    for scenario in all_faults.cells() {
        let name = scenario.name();
        let reason = by_id::scenario_reason(&name).map(|reason| reason.to_string());
        assert_eq!(reason.as_deref(), Some(scenario.of.why), "{name}");
    }
}

#[test]
fn the_findings_of_every_invariant_are_translated() {
    let mut covered = BTreeSet::new();
    for (trial, events) in journal::read(Path::new("tests/fixtures/222d87d/run")).unwrap() {
        let history = Seen::new(&trial, &events);
        for check in CHECKS {
            let finding = check.judge(&history);
            if finding.says.is_empty() {
                continue;
            }

            let text = by_id::finding(check.id, &finding);
            assert_eq!(text.to_string(), finding.says);
            assert_ne!(text.render(Language::Zh), finding.says);
            covered.insert(check.id);
        }
    }
    assert_eq!(covered, CHECKS.iter().map(|check| check.id).collect());
}
