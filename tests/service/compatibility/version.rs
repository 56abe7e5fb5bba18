//! `flashlock --version` tells releases apart by their commit.
//!
//! Building the whole crate for each kind of source would take minutes, so these tests give
//! `build.rs` to an empty library and a program that prints the commit.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

const MANIFEST: &str = r#"
[package]
name = "probe"
version = "0.1.0"
edition = "2024"
"#;
const MAIN: &str =
    r#"fn main() { print!("{}", include!(concat!(env!("OUT_DIR"), "/commit.rs"))) }"#;

/// Runs a command that must succeed, without the user's Git settings or those of a calling hook.
#[track_caller]
fn run(command: &mut Command) -> String {
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("GIT_") {
            command.env_remove(name);
        }
    }
    let output = command
        .env("GIT_CONFIG_GLOBAL", "/dev/null")
        .output()
        .expect("the command runs");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_string()
}

#[track_caller]
fn git(directory: &Path, arguments: &str) -> String {
    run(Command::new("git")
        .current_dir(directory)
        .args(["-c", "user.name=test", "-c", "user.email=test@example.com"])
        .args(arguments.split(' ')))
}

/// Commits all files, and returns the hash.
fn commit(directory: &Path) -> String {
    git(directory, "add --all");
    git(directory, "commit --allow-empty --message=change");
    git(directory, "rev-parse HEAD")
}

/// A package that is built with this crate's `build.rs`.
struct Probe(PathBuf);

impl Probe {
    fn create(directory: &Path) -> Self {
        let build_script = crate::docs::read("build.rs");
        for (name, content) in [
            ("Cargo.toml", MANIFEST),
            ("build.rs", &build_script),
            ("src/lib.rs", ""),
            ("src/main.rs", MAIN),
            (".gitignore", "/target"),
        ] {
            let path = directory.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        Self(directory.to_path_buf())
    }

    fn cargo(&self, arguments: &str) -> String {
        run(Command::new(env!("CARGO"))
            .current_dir(&self.0)
            .env_remove("RUSTC_WORKSPACE_WRAPPER")
            .args(arguments.split(' '))
            .args(["--offline", "--target-dir", "target"]))
    }

    fn printed_commit(&self) -> String {
        self.cargo("run")
    }

    fn library_built_at(&self) -> SystemTime {
        self.cargo("build --lib");
        let library = fs::metadata(self.0.join("target/debug/libprobe.rlib"));
        library.unwrap().modified().unwrap()
    }
}

#[test]
fn the_version_names_the_package_and_a_commit_of_this_repository() {
    let version = |flag| run(Command::new(env!("CARGO_BIN_EXE_flashlock")).arg(flag));
    let printed = version("--version");
    assert_eq!(version("-V"), printed);

    let name = concat!("flashlock ", env!("CARGO_PKG_VERSION"));
    let rest = printed.strip_prefix(name).expect(&printed);
    // HEAD may have moved since the build.
    if Path::new(".git").exists() {
        let commit = rest
            .strip_prefix(" (")
            .and_then(|rest| rest.strip_suffix(')'));
        let object_type = git(
            ".".as_ref(),
            &format!("--git-dir=.git cat-file -t {}", commit.expect(&printed)),
        );
        assert_eq!(object_type, "commit");
    }
}

#[test]
fn a_checkout_prints_its_current_commit_without_rebuilding_the_library() {
    let temporary = tempfile::tempdir().unwrap();
    let repository = &temporary.path().join("repository");
    Probe::create(repository);
    git(repository, "init");
    commit(repository);

    // A worktree shares the branches of its repository, but has a HEAD of its own.
    git(repository, "worktree add -b other ../worktree");
    let probe = Probe(temporary.path().join("worktree"));
    let first = commit(&probe.0);
    assert_eq!(probe.printed_commit(), first);

    git(repository, "pack-refs --all");
    assert_eq!(probe.printed_commit(), first, "the branch is packed");
    let second = commit(&probe.0);
    assert_eq!(probe.printed_commit(), second);

    let built_at = probe.library_built_at();
    let third = commit(&probe.0);
    assert_eq!(probe.printed_commit(), third);
    assert_eq!(probe.library_built_at(), built_at);

    git(repository, "pack-refs --all");
    assert_eq!(probe.printed_commit(), third, "the included file is gone");
    git(&probe.0, &format!("checkout --detach {second}"));
    assert_eq!(probe.printed_commit(), second);
}

#[test]
fn a_package_prints_its_own_commit_and_never_that_of_an_enclosing_repository() {
    let temporary = tempfile::tempdir().unwrap();
    let enclosing = temporary.path();
    let probe = Probe::create(&enclosing.join("vendored"));
    git(enclosing, "init");
    commit(enclosing);
    assert_eq!(probe.printed_commit(), "");

    let printed_by_package = || {
        probe.cargo("package --no-verify --allow-dirty");
        run(Command::new("tar").current_dir(&probe.0).args([
            "-xf",
            "target/package/probe-0.1.0.crate",
            "-C",
            "target",
            "--touch",
        ]));
        Probe(probe.0.join("target/probe-0.1.0")).printed_commit()
    };
    assert_eq!(printed_by_package(), "");

    git(&probe.0, "init");
    let own = commit(&probe.0);
    assert_eq!(printed_by_package(), own);
}
