//! Describes the machine of a run, and the build of flashlock that measures it.

use std::io;
use std::path::Path;
use std::thread::available_parallelism;

use flashlock_platform::facts::{COMMIT_FIELD, Facts, VERSION_FIELD};
use tokio::process::Command;

use crate::{program, server};

/// Prints the uncommitted changes if the directory is in a checkout of `$COMMIT`, and so of flashlock.
/// Publishing a run changes the files that are left out.
const CHANGES: &str = r#"[[ $(git rev-parse HEAD) = "$COMMIT"* ]] &&
    git status --porcelain -uno -- :/ ':/!docs/results*' ':/!README*' ':/!src/analysis/run/published.json' \
        ':/!src/service/domain/strategy/published.json'"#;

/// Returns the section `machine` of the run in `out`.
pub async fn describe(out: &Path) -> io::Result<Facts> {
    let mut facts = server::facts(&printed_by(&mut bash(server::MACHINE, out)).await?);
    // Unlike `nproc`, this respects a cgroup's quota, and ignores the variables of OpenMP.
    if let Ok(cores) = available_parallelism() {
        facts.insert("cores".to_string(), cores.to_string());
    }

    let commit = match built_commit().await {
        Some(commit) => with_changes(commit, out).await?,
        None => String::new(),
    };
    facts.insert(COMMIT_FIELD.to_string(), commit);
    facts.insert(
        VERSION_FIELD.to_string(),
        env!("CARGO_PKG_VERSION").to_string(),
    );
    Ok(facts)
}

/// Only the binary knows its commit, because the library would otherwise be recompiled after each one.
async fn built_commit() -> Option<String> {
    let version = printed_by(Command::new(program::path()?).arg("--version")).await;
    commit_in(&version.ok()?).map(String::from)
}

fn commit_in(version: &str) -> Option<&str> {
    version.split_once('(')?.1.trim_end().strip_suffix(')')
}

async fn with_changes(commit: String, out: &Path) -> io::Result<String> {
    let changes = printed_by(bash(CHANGES, out).env("COMMIT", &commit)).await?;
    Ok(if changes.is_empty() {
        commit
    } else {
        format!("{commit}-dirty")
    })
}

fn bash(script: &str, directory: &Path) -> Command {
    let mut bash = Command::new("bash");
    bash.args(["-c", script]).current_dir(directory);
    bash
}

async fn printed_by(command: &mut Command) -> io::Result<String> {
    let output = command.output().await?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_without_git_has_no_commit() {
        assert_eq!(commit_in("flashlock 0.1.6 (2a7f1a9)\n"), Some("2a7f1a9"));
        assert_eq!(commit_in("flashlock 0.1.6\n"), None);
    }

    #[tokio::test]
    async fn only_changes_to_a_checkout_of_the_built_commit_are_dirty() {
        let directory = tempfile::tempdir().unwrap();
        let out = directory.path();
        let label = async |commit: &str| with_changes(commit.to_string(), out).await.unwrap();
        assert_eq!(label("2a7f1a9").await, "2a7f1a9");

        let script = "unset ${!GIT_@}; export GIT_CONFIG_GLOBAL=/dev/null
            git init -q && touch file && git add file &&
            git -c user.name=test -c user.email=test@example.com commit -qm first &&
            git rev-parse --short HEAD";
        let head = printed_by(&mut bash(script, out)).await.unwrap();
        let head = head.trim();
        assert_eq!(label(head).await, head);

        std::fs::write(out.join("file"), "changed").unwrap();
        assert_eq!(label(head).await, format!("{head}-dirty"));
        assert_eq!(label("2a7f1a9").await, "2a7f1a9");
    }
}
