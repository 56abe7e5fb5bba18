//! Each crate uses only the crates below it, and sibling modules form no cycles.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::docs::{files, read};

/// Each member of the workspace, and the members that it may use.
#[rustfmt::skip]
const CRATES: [(&str, &[&str]); 11] = [
    ("lock",     &[]),
    ("platform", &[]),
    ("service",  &["lock", "platform"]),
    ("lab",      &["platform"]),
    ("document", &["platform"]),
    ("audit",    &["platform", "lab", "document"]),
    ("trial",    &["lock", "platform", "service", "lab", "document"]),
    ("analysis", &["lock", "platform", "service", "lab", "document", "trial"]),
    ("compare",  &["lock", "platform", "service", "lab", "document", "trial", "analysis"]),
    ("verify",   &["lock", "platform", "service", "lab", "document", "trial", "analysis"]),
    ("cli",      &["platform", "service", "lab", "document", "trial", "analysis", "compare", "verify", "audit"]),
];

/// The name of a crate, followed by a path in it.
type Module = Vec<String>;

/// Returns every `crate::` and `super::` path of a source file, made absolute.
fn imports(module: &Module, source: &str) -> Vec<Module> {
    let (code, tests) = source.split_once("mod tests {").unwrap_or((source, ""));
    let test_module = [module.clone(), vec!["tests".to_string()]].concat();
    let mut paths = Vec::new();
    for (module, code) in [(module, code), (&test_module, tests)] {
        let code = code
            .lines()
            .filter(|line| !line.trim().starts_with("//"))
            .collect::<Vec<_>>()
            .join(" ");
        for (at, _) in code
            .match_indices("crate::")
            .chain(code.match_indices("super::"))
        {
            if !code[..at].ends_with("::") {
                parse_tree(&code[at..], module.clone(), &mut paths);
            }
        }
    }
    paths
}

/// Parses a path that may contain `{…}` groups, and returns the text after it.
fn parse_tree<'a>(text: &'a str, mut path: Module, paths: &mut Vec<Module>) -> &'a str {
    let mut text = text.trim_start();
    if text.starts_with('{') {
        while !text.starts_with('}') {
            text = parse_tree(&text[1..], path.clone(), paths);
            text = &text[text.find([',', '}']).unwrap()..];
        }
        return &text[1..];
    }

    let (name, rest) = text.split_at(
        text.find(|c: char| !c.is_alphanumeric() && c != '_')
            .unwrap(),
    );
    match name {
        "crate" => path.truncate(1),
        "super" => drop(path.pop()),
        "self" | "" => {}
        _ => path.push(name.to_string()),
    }
    if let Some(rest) = rest.strip_prefix("::") {
        return parse_tree(rest, path, paths);
    }
    paths.push(path);
    rest
}

fn violations(sources: &BTreeMap<Module, String>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut siblings = BTreeSet::new();
    for (module, source) in sources {
        for path in imports(module, source) {
            let fork = std::iter::zip(module, &path).position(|(ours, theirs)| ours != theirs);
            let Some(depth) = fork else { continue };
            let (from, to) = (module[..=depth].join("::"), path[..=depth].join("::"));
            if from == "service::domain" {
                found.insert(format!("the domain imports {to}"));
            }
            siblings.insert((from, to));
        }
    }

    // Removing the edges that begin or end a chain leaves only cycles.
    loop {
        let edges = siblings.clone();
        siblings.retain(|(from, to)| {
            edges.iter().any(|edge| edge.0 == *to) && edges.iter().any(|edge| edge.1 == *from)
        });
        if siblings == edges {
            found.extend(
                edges
                    .iter()
                    .map(|(from, to)| format!("cycle: {from} -> {to}")),
            );
            return found;
        }
    }
}

fn module_of(file: &Path) -> Module {
    let parts = file.with_extension("");
    let mut module: Module = parts
        .iter()
        .skip(1)
        .map(|part| part.to_string_lossy().into())
        .collect();
    module.pop_if(|last| last == "lib");
    if !module
        .first()
        .is_some_and(|first| CRATES.iter().any(|(name, _)| name == first))
    {
        module.insert(0, "flashlock".to_string());
    }
    module
}

#[test]
fn a_crate_uses_only_the_crates_below_it() {
    let manifests = files("src".as_ref(), "Cargo.toml");
    assert_eq!(manifests.len(), CRATES.len());
    for (name, allowed) in CRATES {
        let manifest = read(format!("src/{name}/Cargo.toml"));
        for dependency in manifest
            .lines()
            .filter_map(|line| line.strip_prefix("flashlock-"))
        {
            let used = dependency.split(['.', ' ']).next().unwrap();
            assert!(allowed.contains(&used), "{name} uses {used}");
        }
    }
}

#[test]
fn imports_point_down_and_form_no_cycles() {
    let sources = files("src".as_ref(), ".rs")
        .iter()
        .map(|file| (module_of(file), read(file)))
        .collect();
    let found = violations(&sources);
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn upward_imports_and_cycles_are_detected() {
    let sources = [
        (
            "src/service/a.rs",
            "use crate::{domain::{self, X}, y}; use super::b;",
        ),
        (
            "src/service/b/c.rs",
            "fn f() { super::super::a::g(crate::H) }",
        ),
        ("src/service/domain/d.rs", "use crate::store::Store;"),
    ];
    let sources = sources.map(|(file, source)| (module_of(file.as_ref()), source.to_string()));
    assert_eq!(
        Vec::from_iter(violations(&sources.into())),
        [
            "cycle: service::a -> service::b",
            "cycle: service::b -> service::a",
            "the domain imports service::store"
        ]
    );
}
