//! Provides the released binary that the `flow` benchmark compares with.

use std::path::Path;
use std::process::Command;

use super::Outcome;

pub const COMMIT: &str = "a54a5ab";
const VARIABLE: &str = "FLASHLOCK_BASELINE_BIN";

/// Returns the binary that the environment names, or else builds it from git, once.
pub fn binary() -> Outcome<String> {
    if let Ok(path) = std::env::var(VARIABLE) {
        let binary =
            std::fs::canonicalize(&path).map_err(|error| format!("{VARIABLE}={path}: {error}"))?;
        return Ok(binary.display().to_string());
    }

    let source = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("baseline-{COMMIT}"));
    let binary = source.join("target/release/flashlock");
    if !binary.exists() {
        eprintln!("Building {COMMIT} in {}", source.display());
        std::fs::create_dir_all(&source)?;
        let archive = source.join("source.tar");
        run(Command::new("git")
            .args(["archive", COMMIT, "--output"])
            .arg(&archive))?;
        run(Command::new("tar")
            .arg("-xf")
            .arg(&archive)
            .current_dir(&source))?;
        run(Command::new(env!("CARGO"))
            .args(["build", "--release", "--locked", "--target-dir", "target"])
            .current_dir(&source))?;
    }
    Ok(binary.display().to_string())
}

fn run(command: &mut Command) -> Outcome<()> {
    let cause = match command.status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    let program = command.get_program().display();
    Err(format!(
        "cannot build {COMMIT} ({program}: {cause}); use a clone with its full history, \
         or set {VARIABLE} to a release build of that commit"
    )
    .into())
}
