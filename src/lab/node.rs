//! One running server: its address, its readiness check and the shell commands that query it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;
use std::time::Duration;

use flashlock_platform::facts::Facts;
use tokio::time::Instant;

use super::directory;
use super::process::Process;
use super::{DATABASE, LabError, Variable, admission, mysql, platform, shell, version};
use crate::server::postgres::POSTGRES;
use crate::server::{Durability, ServerKind, facts};

/// The startup limit. MySQL, RabbitMQ and Kafka can need more than a minute on a busy machine.
pub const READY_TIMEOUT: Duration = Duration::from_secs(180);
/// The lines of its log that explain why a server did not start.
const LOG_LINES_MAX: usize = 20;
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
/// Bounds a status query. During startup, ZooKeeper can accept a request and never respond.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// The shell's exit status for a missing program.
const COMMAND_NOT_FOUND: i32 = 127;
/// The exit status of `timeout` if it has ended its command.
const TIMED_OUT: i32 = 124;
/// The key of the durability class. Saved runs contain it, so it must not change.
const DURABILITY_KEY: &str = "an answer survives";

/// A standalone server or one member of a cluster. Dropping its last clone terminates the process.
#[derive(Debug, Clone)]
pub struct Node {
    /// The definition from which the node was started.
    pub kind: &'static ServerKind,
    /// The server's process.
    pub process: Process,
    /// The node's own loopback address.
    pub ip: Ipv4Addr,
    /// The working directory, which holds the configuration, data and log.
    pub dir: PathBuf,
    pub(super) port: u16,
    pub(super) env: Vec<Variable>,
}

impl Node {
    /// Returns the connection URL. For a database server, it selects the default database.
    pub fn url(&self) -> String {
        self.database_url(DATABASE)
    }

    /// Like [`Self::url`], but names this node alone, even if clients are given the whole cluster.
    pub fn own_url(&self) -> String {
        let own = [
            ("ALL", self.ip.to_string()),
            ("FIRST", self.ip.to_string()),
            ("DATABASE", DATABASE.to_string()),
        ];
        self.expand(self.kind.url, &own)
    }

    /// Returns the address on which the server accepts clients.
    pub fn address(&self) -> SocketAddrV4 {
        SocketAddrV4::new(self.ip, self.port)
    }

    /// Returns whether the process has not exited. It may be paused.
    pub fn is_running(&self) -> bool {
        self.process.ended().is_none()
    }

    /// Describes the state of the process, as the kernel reports it.
    pub fn describe_state(&self) -> String {
        match self.process.ended() {
            Some(status) => format!("exited with {status}"),
            None if self.process.is_paused() => "paused".to_string(),
            None => "running".to_string(),
        }
    }

    pub fn database_url(&self, name: &str) -> String {
        self.expand(self.kind.url, &[("DATABASE", name.to_string())])
    }

    /// Replaces the variables in `template`, preferring `overrides` to the node's own.
    pub(crate) fn expand(&self, template: &str, overrides: &[Variable]) -> String {
        expand(template, overrides.iter().chain(&self.env))
    }

    /// Creates an empty database on this server and returns its URL.
    pub async fn create_database(&self, name: &str) -> Result<String, LabError> {
        let env = [("DATABASE", name.to_string())];
        self.run(self.kind.create, COMMAND_TIMEOUT, &env).await?;
        Ok(self.database_url(name))
    }

    /// Queries the server's version, settings and counters. The result is empty if the query fails.
    pub async fn facts(&self) -> Facts {
        let output = self.run(self.kind.ask, PROBE_TIMEOUT, &[]).await;
        facts(&output.unwrap_or_default())
    }

    /// Returns the variables with which another process shares this node's adjustable clock, if any.
    pub fn clock_env(&self) -> BTreeMap<String, String> {
        let Some((name, library)) = self.env.iter().find(|(name, _)| *name == "LD_PRELOAD") else {
            return BTreeMap::new();
        };
        BTreeMap::from([
            (name.to_string(), library.clone()),
            ("CLOCK_HOME".to_string(), self.dir.display().to_string()),
        ])
    }

    /// Returns everything that the server has written to stdout and stderr.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }

    /// Returns the cumulative counters listed in [`ServerKind::work`], such as commands processed.
    pub async fn work(&self) -> BTreeMap<Cow<'static, str>, u64> {
        let facts = match self.kind.work {
            [] => Facts::new(),
            _ => self.facts().await,
        };
        let count =
            |name: &&'static str| Some((Cow::Borrowed(*name), facts.get(*name)?.parse().ok()?));
        self.kind.work.iter().filter_map(count).collect()
    }

    /// Returns the settings listed in [`ServerKind::shows`] and the durability class, for reports.
    pub async fn shown(&self) -> Facts {
        let mut facts = facts(&self.sh(self.kind.ask).await.unwrap_or_default());
        // On tmpfs, even synced writes are only in memory.
        let durability = if platform::is_tmpfs(&self.dir) {
            Durability::Memory
        } else {
            (self.kind.durability)(&facts)
        };
        let durability = format!("{durability:?}").to_lowercase();

        facts.retain(|name, _| self.kind.is_shown(name));
        facts.insert(DURABILITY_KEY.to_string(), durability);
        facts
    }

    /// Runs a Bash command in the node's directory and environment, and returns its stdout.
    ///
    /// Fails if the server is not listening, or if the command fails or exceeds 30 seconds. Pass
    /// untrusted values through [`sh_with`](Self::sh_with) instead of interpolating them.
    pub async fn sh(&self, line: &str) -> Result<String, LabError> {
        self.sh_with(line, &[]).await
    }

    /// Runs a command like [`sh`](Self::sh), with additional environment variables.
    pub async fn sh_with(&self, line: &str, env: &[Variable]) -> Result<String, LabError> {
        self.run(line, COMMAND_TIMEOUT, env).await
    }

    /// Runs statements in the default database of a database server, and returns their rows.
    pub async fn administer(&self, sql: &str) -> Result<String, LabError> {
        let client = if self.is_postgres() {
            r#"psql -h $IP -U flashlock -XAtq -v ON_ERROR_STOP=1 flashlock <<<"$SQL""#
        } else {
            "mysql> USE flashlock; $SQL"
        };
        let rows = self.sh_with(client, &[("SQL", sql.to_string())]).await?;
        Ok(rows.trim().to_string())
    }

    pub fn is_postgres(&self) -> bool {
        self.kind.packages == POSTGRES.packages
    }

    /// Runs a Bash command in the directory of a stopped server. Fails if the server is running.
    pub async fn sh_at_rest(&self, line: &str, env: &[Variable]) -> Result<String, LabError> {
        match self.process.ended() {
            Some(_) => self.bash(line, COMMAND_TIMEOUT, env).await,
            None => Err(self.failed(line, "the server is still running".to_string())),
        }
    }

    async fn run(
        &self,
        line: &str,
        timeout: Duration,
        env: &[Variable],
    ) -> Result<String, LabError> {
        // If this node is down, the command could reach an unrelated server bound to 0.0.0.0.
        if !self.process.listens(self.address()) {
            return Err(self.failed(
                line,
                format!("the server is not listening on {}", self.address()),
            ));
        }
        let Some(sql) = line.strip_prefix(mysql::PROMPT) else {
            return self.bash(line, timeout, env).await;
        };
        let query = Box::pin(mysql::query(self.address(), self.expand(sql, env)));
        match tokio::time::timeout(timeout, query).await {
            Ok(rows) => rows.map_err(|error| self.failed(line, error.to_string())),
            Err(_elapsed) => Err(self.failed(line, no_response(timeout))),
        }
    }

    async fn bash(
        &self,
        line: &str,
        timeout: Duration,
        env: &[Variable],
    ) -> Result<String, LabError> {
        let seconds = timeout.as_secs().to_string();
        let launcher = [shell::ENV, "timeout", &seconds];
        let mut bash = shell::bash(&launcher, line, &self.dir, &self.env);
        bash.envs(env.iter().cloned());

        let result = tokio::process::Command::from(bash).output().await?;
        if !result.status.success() {
            let output = match String::from_utf8_lossy(&result.stderr).trim() {
                "" if result.status.code() == Some(TIMED_OUT) => no_response(timeout),
                "" => result.status.to_string(),
                message => message.to_string(),
            };
            return Err(self.failed(line, output));
        }
        Ok(String::from_utf8_lossy(&result.stdout).into())
    }

    /// Kills the server if it is running, restarts it on the same data, and waits until it is
    /// ready.
    pub async fn restart(&self) -> Result<(), LabError> {
        self.process.restart()?;
        self.wait_until_ready().await
    }

    pub(super) async fn wait_until_ready(&self) -> Result<(), LabError> {
        let started_at = Instant::now();
        let mut last_error = None;
        while let Err(error) = self.probe().await {
            let cause = match self.process.ended() {
                Some(COMMAND_NOT_FOUND) => return Err(LabError::NotInstalled(self.kind)),
                Some(status) => format!("it exited with status {status}"),
                None if started_at.elapsed() > READY_TIMEOUT => {
                    format!("it was not ready after {} s", READY_TIMEOUT.as_secs())
                }
                None => {
                    last_error = Some(error);
                    // Each probe starts processes, which would slow down a server that is already slow.
                    tokio::time::sleep(PROBE_INTERVAL.max(started_at.elapsed() / 20)).await;
                    continue;
                }
            };
            return Err(self.failed_to_start(&cause, &last_error.unwrap_or(error)));
        }
        Ok(())
    }

    /// Kills a ready server if other local accounts could use it.
    pub(super) fn ensure_guarded(&self) -> Result<(), LabError> {
        if !self.kind.is_guarded() {
            return Ok(());
        }
        admission::ensure_guarded(&self.dir).map_err(|reason| {
            self.process.kill();
            self.failed("startup", reason)
        })
    }

    /// Fails with the reason if the server is not ready.
    async fn probe(&self) -> Result<(), String> {
        let field = self.kind.shows[0];
        match self.run(self.kind.ask, PROBE_TIMEOUT, &[]).await {
            Ok(status) if facts(&status).contains_key(field) => Ok(()),
            Ok(status) => Err(format!(
                "its status lacks {field}, and begins with {:?}",
                status.lines().next().unwrap_or_default()
            )),
            Err(LabError::Failed { said, .. }) => Err(said.replace('\n', " ")),
            Err(error) => Err(error.to_string()),
        }
    }

    /// The first line of the error makes sense alone, because summaries show only that.
    fn failed_to_start(&self, cause: &str, probe_error: &str) -> LabError {
        let mut message = format!("{cause}. The last probe failed: {probe_error}.");
        if let Some(outdated) = version::outdated(self.kind) {
            message += &format!(" {outdated}");
        }
        let log = self.log();
        // A server may have removed its files again, or have had no room for its log.
        let is_full = ["No space left on device", "out of disk space"]
            .iter()
            .any(|it| log.contains(it));
        if is_full || directory::ensure_space(&self.dir).is_err() {
            message = format!("{}.", directory::disk_full(&self.dir));
        }
        let lines: Vec<_> = log.lines().collect();
        let end = lines[lines.len().saturating_sub(LOG_LINES_MAX)..].join("\n");
        self.failed("startup", format!("{message}\nIts log ends:\n{end}"))
    }

    fn failed(&self, line: &str, output: String) -> LabError {
        LabError::Failed {
            kind: self.kind.name,
            line: line.to_string(),
            said: output,
        }
    }
}

fn no_response(timeout: Duration) -> String {
    format!("no response within {} s", timeout.as_secs())
}

/// Replaces each `$NAME` with the first of `variables` that has the name. `$ALL` becomes a list with
/// commas, and a port after it applies to every address.
fn expand<'a>(template: &str, variables: impl Iterator<Item = &'a Variable> + Clone) -> String {
    let mut parts = template.split('$');
    let start = parts.next().unwrap_or_default();
    let mut end = String::new();
    for part in parts.rev() {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_uppercase() || c == '_');
        let name = &part[..part.len() - rest.len()];
        end.insert_str(0, rest);
        let value = match variables.clone().find(|(known, _)| *known == name) {
            Some(("ALL", addresses)) => {
                let port = end.split(|c: char| c != ':' && !c.is_ascii_digit()).next();
                addresses.replace(' ', &format!("{},", port.unwrap_or_default()))
            }
            Some((_, value)) => value.clone(),
            None => format!("${name}"),
        };
        end.insert_str(0, &value);
    }
    format!("{start}{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_host_of_a_url_has_the_port() {
        let variables = [("ALL", "a b"), ("PGPORT", "7"), ("DATABASE", "$ALL")];
        let variables = variables.map(|(name, value)| (name, value.to_string()));
        let url = expand("x://$ALL:$PGPORT/$DATABASE?$OTHER", variables.iter());
        assert_eq!(url, "x://a:7,b:7/$ALL?$OTHER");
        assert_eq!(expand("x://$ALL#m", variables.iter()), "x://a,b#m");
    }
}
