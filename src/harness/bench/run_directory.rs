//! The files that describe a run: its plan and its environment.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::Serialize;

use crate::harness::lab::{LabError, Node};
use crate::harness::server::{self, Facts};

/// The field of `environment.json` that holds a server's durability class.
pub(crate) const DURABILITY_FIELD: &str = "an answer survives";
/// The section of `environment.json` that maps servers which are not installed to their packages.
pub(crate) const SKIPPED_SECTION: &str = "skipped";
/// The section of `environment.json` that describes the fault matrix at the time of a fault run.
pub(crate) const MATRIX_SECTION: &str = "matrix";
/// The field of [`MATRIX_SECTION`] that holds the number of scenarios which the plan selected.
pub(crate) const SCENARIOS_FIELD: &str = "scenarios";

/// The sections of `environment.json`, by name.
pub(super) type Environment = BTreeMap<&'static str, Facts>;

/// Creates the run directory `out` and writes `plan.json` to it.
///
/// Fails if the directory is not empty, because older journals would be checked as part of this
/// run.
pub fn begin(out: &Path, plan: &impl Serialize) -> io::Result<()> {
    std::fs::create_dir_all(out)?;
    if std::fs::read_dir(out)?.next().is_some() {
        let message = format!(
            "{} is not empty: choose a new directory for this run",
            out.display()
        );
        return Err(io::Error::other(message));
    }
    std::fs::write(out.join("plan.json"), serde_json::to_vec_pretty(plan)?)
}

/// Writes the properties of the machine and of `servers` to `environment.json` in `out`.
pub async fn describe(out: &Path, servers: &[Vec<Node>]) -> Result<(), LabError> {
    describe_with(out, servers, Environment::new()).await
}

/// Like [`describe`], and also writes the sections of `environment` that are not empty.
pub(super) async fn describe_with(
    out: &Path,
    servers: &[Vec<Node>],
    mut environment: Environment,
) -> Result<(), LabError> {
    environment.retain(|_, facts| !facts.is_empty());
    let machine = tokio::process::Command::new("bash")
        .args(["-c", server::MACHINE])
        .current_dir(out)
        .output()
        .await?;
    let machine = server::facts(&String::from_utf8_lossy(&machine.stdout));
    environment.insert("machine", machine);
    for nodes in servers {
        environment.insert(nodes[0].kind.name, nodes[0].shown().await);
    }
    let environment = serde_json::to_vec_pretty(&environment).map_err(io::Error::other)?;
    Ok(std::fs::write(out.join("environment.json"), environment)?)
}
