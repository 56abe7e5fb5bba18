//! The files that describe a run: its plan and its environment.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::Serialize;

use crate::harness::lab::{LabError, Node};
use crate::harness::server;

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
    let machine = tokio::process::Command::new("bash")
        .args(["-c", server::MACHINE])
        .current_dir(out)
        .output()
        .await?;
    let machine = server::facts(&String::from_utf8_lossy(&machine.stdout));
    let mut environment = BTreeMap::from([("machine", machine)]);
    for nodes in servers {
        environment.insert(nodes[0].kind.name, nodes[0].shown().await);
    }
    let environment = serde_json::to_vec_pretty(&environment).map_err(io::Error::other)?;
    Ok(std::fs::write(out.join("environment.json"), environment)?)
}
