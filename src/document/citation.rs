//! The line with which every report ends, for a reader to cite.

use flashlock_platform::facts::{COMMIT_FIELD, Facts, VERSION_FIELD};

use crate::text::{Text, text};

/// Names the version, the date, the `command` and the `machine` of a run. Earlier releases recorded less.
pub fn citation(command: String, machine: Option<&Facts>) -> Text {
    let fact = |name| machine?.get(name).filter(|it| !it.is_empty());
    let hardware = [
        fact("cpu").map(|cpu| cpu.as_str().into()),
        fact("cores").map(|count| text!("citation-cores", count = count.as_str())),
        fact("kernel").map(|release| format!("Linux {release}").into()),
    ];
    let mut hardware = Vec::from_iter(hardware.into_iter().flatten());
    if hardware.is_empty() {
        hardware.push(text!("citation-unknown"));
    }
    let version = machine
        .and_then(version)
        .unwrap_or_else(|| text!("citation-no-version"));
    let date = fact("date").map(|date| date.as_str().into());
    text!(
        "citation",
        version = Text::list([version].into_iter().chain(date)),
        machine = Text::List(hardware),
        command = command
    )
}

/// Names the build of flashlock that measured on `machine`, unless its release did not record that.
pub fn version(machine: &Facts) -> Option<Text> {
    let mut version = machine.get(VERSION_FIELD)?.clone();
    if let Some(commit) = machine.get(COMMIT_FIELD).filter(|it| !it.is_empty()) {
        version += &format!(" ({commit})");
    }
    Some(text!("setup-version", version = version))
}
