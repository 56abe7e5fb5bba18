//! Runs the commands of a shop file in Bash, so that no process of theirs outlives the audit.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::time::Duration;

use flashlock_lab::Lab;
use flashlock_lab::process::Process;
use flashlock_platform::print_notice;
use tokio::time::{Instant, sleep};

use super::inherited;
use crate::file::launch::Launch;
use crate::file::quoting;
use crate::file::template::{self, Context, Variables};
use crate::logs::Logs;
use crate::secrets::Secrets;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const OUTPUT_BYTES_MAX: u64 = 1 << 20;

/// Runs `$1` in the directory `$0`. The wrapper itself stays below the lab's directory, where the
/// lab's cleanup finds it however the audit ends, and then takes its process group with it.
const WRAPPER: &str = r#"trap 'kill -KILL 0' TERM; (cd "$0" && exec bash -c "$1") & wait $!"#;
/// Ends the background jobs of a process that has exited, because its restart would duplicate them.
const END_JOBS: &str = "status=$?; trap '' TERM; kill -TERM 0; exit $status";

pub(super) struct Shell {
    pub lab: Lab,
    /// The directory of the shop file.
    directory: PathBuf,
    pub logs: Rc<Logs>,
    secrets: Rc<Secrets>,
    /// The variables of this process that the commands do not inherit.
    withheld: Vec<OsString>,
}

/// A command whose placeholders have yet to be filled in.
pub(super) struct Job<'a> {
    /// The name of its log.
    pub name: &'a str,
    pub script: &'a str,
    pub env: &'a BTreeMap<String, String>,
    pub variables: &'a Variables,
}

impl Shell {
    pub(super) fn new(lab: Lab, launch: &Launch, logs: Rc<Logs>, secrets: Rc<Secrets>) -> Self {
        let mut withheld = Vec::new();
        for (key, value) in std::env::vars_os() {
            let name = key.to_string_lossy();
            let value = value.to_string_lossy();
            if inherited::describes_server(&name, &value) {
                withheld.push(key);
            } else {
                secrets.add_variable(&name, &value);
            }
        }

        let mut missing: Vec<_> = withheld.iter().map(|it| it.to_string_lossy()).collect();
        missing.retain(|name| !launch.env.contains_key(name.as_ref()));
        missing.sort();
        if !missing.is_empty() {
            print_notice(format_args!(
                "The shop does not inherit the settings of your own servers: {}",
                missing.join(", ")
            ));
        }
        Self {
            lab,
            directory: launch.directory.clone(),
            logs,
            secrets,
            withheld,
        }
    }

    /// Returns the directory that all commands share.
    pub(super) fn tmp(&self) -> PathBuf {
        self.lab.dir.join("shared")
    }

    /// Starts a command that keeps running.
    pub(super) fn start(&self, job: &Job) -> Result<Process, String> {
        let command = self.command(job, &format!("{WRAPPER}; {END_JOBS}"))?;
        Process::start(command).map_err(|error| error.to_string())
    }

    pub(super) async fn run(&self, job: &Job<'_>, limit: Duration) -> Result<(), String> {
        self.wait(job.name, self.command(job, WRAPPER)?, limit)
            .await
    }

    /// Like [`Self::run`], but returns the standard output instead of logging it.
    pub(super) async fn output(&self, job: &Job<'_>, limit: Duration) -> Result<String, String> {
        let path = self.lab.dir.join("output");
        let mut command = self.command(job, WRAPPER)?;
        command.stdout(File::create(&path).map_err(|error| error.to_string())?);
        self.wait(job.name, command, limit).await?;

        let mut bytes = Vec::new();
        let read =
            File::open(path).and_then(|file| file.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes));
        read.map_err(|error| error.to_string())?;
        Ok(String::from_utf8_lossy(&bytes)
            .trim_end_matches(['\r', '\n'])
            .to_string())
    }

    async fn wait(&self, name: &str, command: Command, limit: Duration) -> Result<(), String> {
        let process =
            Process::start(command).map_err(|error| format!("`{name}` cannot start: {error}"))?;
        let deadline = Instant::now() + limit;
        let problem = loop {
            match process.ended() {
                Some(0) => return Ok(()),
                Some(status) => break format!("failed with status {status}"),
                None if Instant::now() > deadline => break format!("did not end within {limit:?}"),
                None => sleep(POLL_INTERVAL).await,
            }
        };
        Err(format!("`{name}` {problem}.{}", self.logs.excerpt(name)))
    }

    fn command(&self, job: &Job, wrapper: &str) -> Result<Command, String> {
        let script = quoting::shell(job.script, job.variables)?;
        let mut command = Command::new("bash");
        command
            .args(["-c", wrapper])
            .arg(&self.directory)
            .arg(script.text);
        for name in &self.withheld {
            command.env_remove(name);
        }
        for (name, text) in job.env {
            let value = template::render(text, job.variables, Context::Plain)?;
            self.secrets.add_field(name, &value);
            self.secrets.add_variable(name, &value);
            command.env(name, value);
        }
        command.envs(script.env).envs([self.lab.mark()]);
        self.redirect(&mut command, job.name)
            .map_err(|error| error.to_string())?;
        Ok(command)
    }

    fn redirect(&self, command: &mut Command, name: &str) -> io::Result<()> {
        fs::create_dir_all(self.tmp())?;
        let log = self.logs.open(&self.lab.dir, name)?;
        command
            .current_dir(self.tmp())
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        Ok(())
    }
}
