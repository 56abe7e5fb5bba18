//! Finds the commit that `flashlock --version` prints.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("commit.rs"), commit())?;
    Ok(())
}

/// Returns a Rust expression for the hash of the sources' commit, which is empty if it is unknown.
fn commit() -> String {
    let hash = if let Ok(vcs_info) = fs::read_to_string(".cargo_vcs_info.json") {
        watch(".cargo_vcs_info.json");
        packaged_commit(&vcs_info)
    } else if let Some(branch_file) = watch_checkout() {
        return format!("include_str!({})", path_expression(&branch_file));
    } else {
        git(&["rev-parse", "--verify", "HEAD"])
    };
    format!("{:?}", hash.unwrap_or_default())
}

/// Reads the commit that `cargo package` recorded, unless it belongs to an enclosing repository.
fn packaged_commit(vcs_info: &str) -> Option<String> {
    let field = |name: &str| {
        let (_, rest) = vcs_info.split_once(&format!("\"{name}\""))?;
        rest.split('"').nth(1)
    };
    if !field("path_in_vcs")?.is_empty() {
        return None;
    }
    field("sha1").map(String::from)
}

/// Keeps the commit current in a Git checkout.
///
/// Cargo recompiles the library whenever this script runs. To avoid that after each commit, this
/// returns the file that holds the branch's commit, for `main.rs` alone to include. If there is no
/// such file to rely on, it returns `None` and makes a new commit run this script again.
fn watch_checkout() -> Option<String> {
    let git_path = |name: &str| git(&["rev-parse", "--git-path", name]);
    let common = PathBuf::from(git(&["rev-parse", "--git-common-dir"])?);

    watch(git_path("HEAD")?);
    // These exist only in a repository that stores its references in the reftable format.
    watch(git_path("reftable")?);
    watch(common.join("reftable"));

    // A detached HEAD holds the commit itself.
    let branch_file = git_path(&git(&["symbolic-ref", "HEAD"])?)?;
    if !Path::new(&branch_file).is_file() {
        watch(common.join("refs/heads"));
        return None;
    }

    // `git gc` moves the branch into this file, and the script must then stop including the old one.
    // Every clone has it, but a repository from `git init` may not.
    let packed_refs = common.join("packed-refs");
    if !packed_refs.exists() {
        watch(branch_file);
        return None;
    }
    watch(packed_refs);
    Some(branch_file)
}

/// A relative path stays relative to the package, so that a copied checkout reads its own file.
fn path_expression(path: &str) -> String {
    if Path::new(path).is_absolute() {
        format!("{path:?}")
    } else {
        format!("concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/\", {path:?})")
    }
}

/// Returns the output of a Git command. `--git-dir` keeps Git from finding an enclosing repository.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .arg("--git-dir=.git")
        .args(arguments)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_string())
}

/// Runs this script again when `path` changes. A missing path would make it run in every build.
fn watch(path: impl AsRef<Path>) {
    let path = path.as_ref();
    if path.exists() {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}
