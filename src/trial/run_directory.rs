//! The files that describe a run: its plan and its environment.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::{DatabaseKind, ServerKind};
use flashlock_lab::usage::Interference;
use flashlock_lab::{LabError, Node, machine};
use flashlock_platform::facts::Facts;
use serde::Serialize;

use crate::journal;

/// The field of `environment.json` that holds a server's durability class.
pub const DURABILITY_FIELD: &str = "an answer survives";
/// The section of `environment.json` that maps servers which are not installed to their packages.
pub const SKIPPED_SECTION: &str = "skipped";
/// The section of `environment.json` that maps servers which are too old to their versions.
pub const OUTDATED_SECTION: &str = "outdated";
/// The section of `environment.json` that maps servers which did not start to their errors.
pub const FAILED_SECTION: &str = "failed";
/// The section of `environment.json` that describes the fault matrix at the time of a fault run.
pub const MATRIX_SECTION: &str = "matrix";
/// The field of [`MATRIX_SECTION`] that holds the number of scenarios which the plan selected.
pub const SCENARIOS_FIELD: &str = "scenarios";
/// The section of `environment.json` that maps the other servers of a fault run to their versions.
pub(crate) const VERSIONS_SECTION: &str = "versions";
/// The field of the section `mariadb` that tells MariaDB from MySQL, which share that section.
const PRODUCT_FIELD: &str = "product";
/// In runs up to 0.5.0, the field of the section `mariadb` that names the product which was requested instead.
pub const STAND_IN_FIELD: &str = "stands_in_for";

/// The field of the section `machine` that holds the time for which the servers' disk syncs a write.
pub const FSYNC_FIELD: &str = "fsync_ms";
/// The field of the section `machine` that is set if the servers' files were in memory. It is
/// [`BY_TMPDIR`] if that variable was the cause.
pub const IN_MEMORY_FIELD: &str = "data_in_memory";
pub const BY_TMPDIR: &str = "TMPDIR";
/// The fields of the section `machine` that are set if the open file limit restricted the load.
pub const OPEN_FILES_FIELD: &str = "open_files";
pub const CONNECTIONS_FIELD: &str = "connections_max";
/// The fields of the section `machine` that hold the [`Interference`] with a comparison.
pub const OTHER_PROCESSES_FIELD: &str = "other_processes_percent";
pub const STEAL_FIELD: &str = "steal_percent";
/// The field of a server's section that says whether its connections were encrypted: `on` or `off`.
pub const TLS_FIELD: &str = "tls";
/// The copy of the file that `--requirements` named.
pub const REQUIREMENTS_FILE: &str = "requirements.toml";

const SQLITE_FILES: [&str; 3] = ["sale.db", "sale.db-shm", "sale.db-wal"];

/// The sections of `environment.json`, by name.
pub type Environment = BTreeMap<&'static str, Facts>;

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
    write_plan(out, plan)
}

pub fn write_plan(out: &Path, plan: &impl Serialize) -> io::Result<()> {
    std::fs::write(out.join("plan.json"), serde_json::to_vec_pretty(plan)?)
}

/// Awaits a command that records a run in `out`. If it fails before its first journal, removes the
/// files that describe the run, so that the corrected command can use the same directory.
pub async fn record_in<T, E>(
    out: &Path,
    command: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let was_empty = std::fs::read_dir(out).map_or(true, |mut files| files.next().is_none());
    let result = command.await;
    if result.is_err() && was_empty && !has_journals(out) {
        for name in ["plan.json", "environment.json", REQUIREMENTS_FILE]
            .iter()
            .chain(&SQLITE_FILES)
        {
            let _absent = std::fs::remove_file(out.join(name));
        }
    }
    result
}

pub fn has_journals(out: &Path) -> bool {
    journal::files(out).is_ok_and(|files| !files.is_empty())
}

/// Deletes the bulk of the run in `out`: its journals, and the database of a run on SQLite.
pub fn delete_journals(out: &Path) -> io::Result<()> {
    let database = SQLITE_FILES.iter().map(|name| out.join(name));
    let mut files = journal::files(out)?;
    files.extend(database.filter(|file| file.exists()));
    files.iter().try_for_each(std::fs::remove_file)
}

/// Writes the properties of the machine and of `servers` to `environment.json` in `out`, with the
/// sections of `environment` that are not empty.
pub async fn describe(
    out: &Path,
    servers: &[Vec<Node>],
    mut environment: Environment,
) -> Result<(), LabError> {
    environment.retain(|_, facts| !facts.is_empty());
    let machine = machine::describe(out).await?;
    environment.entry("machine").or_default().extend(machine);
    for nodes in servers {
        let facts = nodes[0].shown().await;
        let section = environment.entry(section_of(nodes[0].kind));
        section.or_default().extend(facts);
    }
    if let Some(facts) = environment.get_mut(MARIADB.name)
        && let Some(version) = facts.get("version")
    {
        let product = DatabaseKind::of_mysql_family(version);
        facts.insert(PRODUCT_FIELD.to_string(), product.to_string());
    }
    let environment = serde_json::to_vec_pretty(&environment).map_err(io::Error::other)?;
    Ok(std::fs::write(out.join("environment.json"), environment)?)
}

/// Adds `interference` to the `environment.json` in `out`.
pub fn record_interference(out: &Path, interference: &Interference) -> io::Result<()> {
    let percents = [
        (OTHER_PROCESSES_FIELD, interference.other_processes_percent),
        (STEAL_FIELD, interference.steal_percent),
    ];
    let facts = percents.map(|(name, percent)| (name.to_string(), percent.to_string()));
    add_to_environment(out, "machine", facts.into())
}

/// Adds `facts` to a section of the `environment.json` in `out`.
pub fn add_to_environment(out: &Path, section: &str, facts: Facts) -> io::Result<()> {
    let file = out.join("environment.json");
    let mut environment: BTreeMap<String, Facts> = serde_json::from_slice(&std::fs::read(&file)?)?;
    (environment.entry(section.to_string()).or_default()).extend(facts);
    std::fs::write(file, serde_json::to_vec_pretty(&environment)?)
}

/// What the adapter of a lock has said about its library. Its section of `environment.json` also has the
/// settings of the lock's server.
#[derive(Debug, Serialize)]
pub struct LibraryFacts {
    pub name: String,
    pub version: String,
    pub settings: String,
    pub lease_ms: u64,
    /// If this is false, the adapter has used the lease that the comparison requested.
    pub is_default_lease: bool,
    /// Whether the library renews the lease while it holds the lock. A stored run may not say.
    pub is_renewed: Option<bool>,
}

impl LibraryFacts {
    pub fn section_name(label: &str) -> String {
        format!("lock {label}")
    }

    pub fn to_section(&self) -> Facts {
        let fields = [
            ("library", self.name.clone()),
            ("library_version", self.version.clone()),
            ("library_settings", self.settings.clone()),
            ("lease_ms", self.lease_ms.to_string()),
            ("is_default_lease", self.is_default_lease.to_string()),
        ];
        let renewal = self.is_renewed.map(|it| ("is_renewed", it.to_string()));
        let fields = fields.into_iter().chain(renewal);
        fields
            .map(|(name, value)| (name.to_string(), value))
            .collect()
    }

    pub fn from_section(section: &Facts) -> Option<Self> {
        Some(Self {
            name: section.get("library")?.clone(),
            version: section.get("library_version")?.clone(),
            settings: section.get("library_settings")?.clone(),
            lease_ms: section.get("lease_ms")?.parse().ok()?,
            is_default_lease: section.get("is_default_lease")?.parse().ok()?,
            is_renewed: section.get("is_renewed").and_then(|it| it.parse().ok()),
        })
    }
}

/// Returns the section of `environment.json` that describes a server. That of a database is named
/// after its family, as the database is in journals and reports.
pub fn section_of(kind: &ServerKind) -> &'static str {
    if kind.name == MYSQL.name {
        MARIADB.name
    } else {
        kind.name
    }
}

/// Returns the section that records how many fault scenarios a run has planned.
pub fn planned_scenarios(count: usize) -> (&'static str, Facts) {
    let field = (SCENARIOS_FIELD.to_string(), count.to_string());
    (MATRIX_SECTION, [field].into())
}
