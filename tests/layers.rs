//! Imports point down the layers, and sibling modules form no cycles.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::docs::{files, read};

/// Each layer, and the layers that it may import.
const LAYERS: [(&str, &[&str]); 7] = [
    (
        "cli",
        &["demo", "harness", "service", "domain", "platform", "lock"],
    ),
    (
        "demo",
        &["harness", "service", "domain", "platform", "lock"],
    ),
    ("harness", &["service", "domain", "platform", "lock"]),
    ("service", &["domain", "platform", "lock"]),
    ("platform", &[]),
    ("domain", &[]),
    ("lock", &[]),
];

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
        "crate" => path.clear(),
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
        let (layer, allowed) = LAYERS
            .iter()
            .find(|(layer, _)| *layer == module[0])
            .expect("every module is in a layer");
        for path in imports(module, source) {
            match module
                .iter()
                .zip(&path)
                .position(|(ours, theirs)| ours != theirs)
            {
                // The re-exports in lib.rs are not allowed either, because they hide the layer.
                Some(0) if !allowed.contains(&path[0].as_str()) => {
                    found.insert(format!(
                        "{layer} imports {} in {}",
                        path[0],
                        module.join("::")
                    ));
                }
                Some(depth) => {
                    siblings.insert((module[..=depth].join("::"), path[..=depth].join("::")));
                }
                None => {}
            }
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
    file.with_extension("")
        .iter()
        .skip(1)
        .map(|part| part.to_string_lossy().into())
        .collect()
}

#[test]
fn imports_point_down_and_form_no_cycles() {
    let mut sources: BTreeMap<_, _> = files("src".as_ref(), ".rs")
        .iter()
        .map(|file| (module_of(file), read(file)))
        .collect();
    sources.retain(|module, _| module != &["lib"] && module != &["main"]);
    let found = violations(&sources);
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn upward_imports_and_cycles_are_detected() {
    let sources = [
        (
            "src/service/a.rs",
            "use crate::{lock::{self, X}, harness::y}; use super::b;",
        ),
        (
            "src/service/b/c.rs",
            "fn f() { super::super::a::g(crate::bench::H) }",
        ),
    ];
    let sources = sources.map(|(file, source)| (module_of(file.as_ref()), source.to_string()));
    assert_eq!(
        Vec::from_iter(violations(&sources.into())),
        [
            "cycle: service::a -> service::b",
            "cycle: service::b -> service::a",
            "service imports bench in service::b::c",
            "service imports harness in service::a"
        ]
    );
}
