//! Starts an adapter, matches its replies with requests, and detects protocol violations.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use std::{env, io};

use flashlock_platform::clock::now;
use futures::future::BoxFuture;
use rustix::process::Signal;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::sync::{SetOnce, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::group::ProcessGroup;
use super::protocol::{Hello, Library, Notification, Operation, Request, VERSION};

const LINE_BYTES_MAX: usize = 64 * 1024;
/// The length of the end of stderr that errors quote.
const STDERR_BYTES_MAX: usize = 2048;
/// The length to which other text from an adapter is shortened.
const TEXT_CHARS_MAX: usize = 200;
const UNSENT_REQUESTS_MAX: usize = 4096;
const LOSSES_MAX: usize = 1024;
const STARTS_MAX: usize = 3;
/// How long a failed adapter gets to exit and to finish writing to stderr.
const EXIT_WAIT: Duration = Duration::from_millis(500);

/// Everything that is needed to start an adapter.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Launch {
    pub program: String,
    pub arguments: Vec<String>,
    pub directory: PathBuf,
    pub environment: BTreeMap<String, String>,
    pub hello: Hello,
    /// The time allowed for a reply, in addition to the wait of an `acquire`.
    pub timeout: Duration,
}

impl Launch {
    /// Runs `program` in the working directory and the environment of this process.
    pub fn new(
        program: &str,
        arguments: &[String],
        hello: Hello,
        timeout: Duration,
    ) -> io::Result<Self> {
        let environment = env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Ok(Self {
            program: program.to_string(),
            arguments: arguments.to_vec(),
            directory: env::current_dir()?,
            environment: environment.collect(),
            hello,
            timeout,
        })
    }
}

#[derive(Debug, Clone, thiserror::Error)]
#[error("the adapter {problem}{}", quote(.stderr))]
pub struct AdapterError {
    pub problem: Problem,
    stderr: String,
}

#[derive(Debug, Clone, thiserror::Error)]
pub enum Problem {
    /// The library reported an error. The adapter remains usable.
    #[error("replied to {operation} with an error: {message}")]
    Library {
        operation: &'static str,
        message: String,
    },
    #[error(
        "did not reply to {operation} within {limit:?} (does it flush stdout? --reply-timeout-s allows more time)"
    )]
    Silent {
        operation: &'static str,
        limit: Duration,
    },
    #[error("exited unexpectedly ({0})")]
    Exited(ExitStatus),
    /// The adapter could not start, or has violated the protocol.
    #[error("{0}")]
    Broken(String),
}

/// A running adapter. Dropping it kills its process group.
#[derive(Debug)]
pub struct Adapter {
    pub library: Library,
    pub lease: Duration,
    timeout: Duration,
    group: ProcessGroup,
    requests: mpsc::Sender<String>,
    shared: Arc<Shared>,
}

/// A request that has been sent.
pub struct Pending {
    pub id: u64,
    operation: &'static str,
    limit: Duration,
    reply: oneshot::Receiver<Value>,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    failure: SetOnce<Problem>,
}

#[derive(Debug, Default)]
struct State {
    last_id: u64,
    waiting: HashMap<u64, oneshot::Sender<Value>>,
    /// The newest holds whose loss the adapter has reported, and when it did.
    lost: VecDeque<(u64, u64)>,
    stderr: Vec<u8>,
}

impl Adapter {
    /// Starts the process and completes the handshake.
    pub fn start(launch: &Launch) -> BoxFuture<'_, Result<Self, AdapterError>> {
        Box::pin(async move {
            let shared = Arc::new(Shared::default());
            let mut command = Command::new(&launch.program);
            command
                .args(&launch.arguments)
                .current_dir(&launch.directory)
                .env_clear()
                .envs(&launch.environment)
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped());
            let (group, child) = ProcessGroup::spawn(&mut command).map_err(|error| {
                shared.fail(format!("{:?} cannot start: {error}", launch.program))
            })?;

            let (requests, unsent) = mpsc::channel(UNSENT_REQUESTS_MAX);
            tokio::spawn(Arc::clone(&shared).supervise(child, unsent));
            let mut adapter = Self {
                library: Library::default(),
                lease: Duration::from_millis(launch.hello.lease_ms),
                timeout: launch.timeout,
                group,
                requests,
                shared,
            };

            let hello = adapter.send(Operation::Hello(launch.hello.clone()));
            let library: Library = hello.reply().await?;
            if library.protocol != VERSION {
                let reason = format!("speaks protocol {}, not {VERSION}", library.protocol);
                return Err(adapter.shared.fail(reason));
            }
            if library.capabilities.reentrancy && !library.capabilities.owners {
                return Err(adapter.reject("declares reentrancy, which needs owners"));
            }
            let lease_ms = library.lease_ms.filter(|_| launch.hello.defaults);
            adapter.lease = lease_ms.map_or(adapter.lease, Duration::from_millis);
            adapter.library = Library {
                lease_ms,
                name: shorten(&library.name),
                version: shorten(&library.version),
                settings: shorten(&library.settings),
                ..library
            };
            Ok(adapter)
        })
    }

    /// Starts an adapter that is known to work. On a busy machine, one of many may miss its deadline.
    pub async fn start_patiently(launch: &Launch) -> Result<Self, AdapterError> {
        for _ in 1..STARTS_MAX {
            match Self::start(launch).await {
                Err(error) if matches!(error.problem, Problem::Silent { .. }) => {}
                result => return result,
            }
        }
        Self::start(launch).await
    }

    /// Sends a request without waiting.
    pub fn send(&self, operation: Operation) -> Pending {
        let wait = match operation {
            Operation::Acquire { wait_ms, .. } => Duration::from_millis(wait_ms),
            _ => Duration::ZERO,
        };
        let (sender, reply) = oneshot::channel();
        let mut state = self.shared.state();
        state.last_id += 1;
        let id = state.last_id;
        state.waiting.insert(id, sender);

        let pending = Pending {
            id,
            operation: (&operation).into(),
            limit: wait + self.timeout,
            reply,
            shared: Arc::clone(&self.shared),
        };
        let line = serde_json::json!(Request { id, operation }).to_string() + "\n";
        // If the adapter has stopped reading, waiting for the reply reports that.
        let _not_reading = self.requests.try_send(line);
        pending
    }

    /// Signals the adapter's whole process group.
    pub fn signal(&self, signal: Signal) {
        self.group.signal(signal);
    }

    pub fn kill(&self) {
        self.signal(Signal::KILL);
    }

    /// Returns the holds whose loss the adapter has reported since the last call, each with the time.
    pub fn take_losses(&self) -> VecDeque<(u64, u64)> {
        std::mem::take(&mut self.shared.state().lost)
    }

    /// Waits for as long as a reply to `operation` may take, and returns the error for its absence.
    pub async fn silence(&self, operation: &'static str, wait: Duration) -> AdapterError {
        let limit = wait + self.timeout;
        sleep(limit).await;
        self.shared.error(Problem::Silent { operation, limit })
    }

    /// Returns whether the adapter's program, rather than a wrapper script, has `path` open.
    pub fn has_open(&self, path: &Path) -> bool {
        self.group.leaves_have_open(path)
    }

    /// Returns an error for a reply that is well-formed but breaks the protocol's rules.
    pub fn reject(&self, reason: &str) -> AdapterError {
        self.shared.fail(reason.to_string())
    }

    /// Waits until the adapter exits or violates the protocol.
    pub async fn failed(&self) -> AdapterError {
        self.shared.failed().await
    }
}

impl Pending {
    /// Makes [`Self::reply`] wait for as long as the adapter runs.
    pub fn without_deadline(self) -> Self {
        Self {
            limit: Duration::MAX,
            ..self
        }
    }

    /// Waits for the reply. The timeout starts now, so it excludes a pause that came before.
    pub async fn reply<T: DeserializeOwned>(self) -> Result<T, AdapterError> {
        self.reply_or_wait(|| false).await
    }

    /// Like [`Self::reply`], but starts the timeout again if `may_block` returns true at its end.
    pub async fn reply_or_wait<T: DeserializeOwned>(
        self,
        may_block: impl Fn() -> bool,
    ) -> Result<T, AdapterError> {
        let Self {
            operation,
            limit,
            shared,
            ..
        } = self;
        let silence = async {
            sleep(limit).await;
            while may_block() {
                sleep(limit).await;
            }
        };
        let reply = tokio::select! {
            biased;
            error = shared.failed() => return Err(error),
            Ok(reply) = self.reply => reply,
            () = silence => return Err(shared.error(Problem::Silent { operation, limit })),
        };

        let message = match &reply["error"] {
            Value::Null => {
                return serde_path_to_error::deserialize(&reply).map_err(|error| {
                    let error = shorten(&error.to_string());
                    shared.fail(format!("sent an invalid reply to {operation}: {error}"))
                });
            }
            Value::String(message) => shorten(message),
            other => shorten(&other.to_string()),
        };
        Err(shared.error(Problem::Library { operation, message }))
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the mutex is not poisoned")
    }

    fn error(&self, problem: Problem) -> AdapterError {
        let stderr = String::from_utf8_lossy(&self.state().stderr).into_owned();
        AdapterError { problem, stderr }
    }

    /// Makes all current and future requests fail.
    fn fail(&self, reason: String) -> AdapterError {
        let problem = Problem::Broken(reason);
        let _first_problem_stays = self.failure.set(problem.clone());
        self.error(problem)
    }

    async fn failed(&self) -> AdapterError {
        self.error(self.failure.wait().await.clone())
    }

    /// Serves the pipes of `child` until it exits or violates the protocol.
    async fn supervise(self: Arc<Self>, mut child: Child, requests: mpsc::Receiver<String>) {
        let stdin = child.stdin.take().expect("stdin is piped");
        let stdout = child.stdout.take().expect("stdout is piped");
        let stderr = child.stderr.take().expect("stderr is piped");
        tokio::spawn(write_requests(stdin, requests));
        let stderr = tokio::spawn(Arc::clone(&self).read_stderr(stderr));

        // A descendant can keep stdout open after the adapter has exited.
        let mut stdout = BufReader::new(stdout);
        let violation = tokio::select! {
            biased;
            result = self.read_messages(&mut stdout) => result.err(),
            _ = child.wait() => None,
        };
        let (status, _) =
            tokio::join!(timeout(EXIT_WAIT, child.wait()), timeout(EXIT_WAIT, stderr));
        let _first_problem_stays = self.failure.set(match (violation, status) {
            (Some(violation), _) => Problem::Broken(violation),
            (None, Ok(Ok(status))) => Problem::Exited(status),
            (None, _) => Problem::Broken("closed its stdout".to_string()),
        });
    }

    async fn read_messages(&self, stdout: &mut BufReader<ChildStdout>) -> Result<(), String> {
        loop {
            let mut line = Vec::new();
            let mut limited = stdout.take(LINE_BYTES_MAX as u64 + 1);
            match limited.read_until(b'\n', &mut line).await {
                Ok(0) | Err(_) => return Ok(()),
                Ok(..=LINE_BYTES_MAX) => {}
                Ok(_) => return Err(format!("wrote a line of more than {LINE_BYTES_MAX} bytes")),
            }
            self.deliver(&line).ok_or_else(|| {
                let line = shorten(String::from_utf8_lossy(&line).trim_end());
                format!("wrote a line to stdout that replies to no pending request: `{line}`")
            })?;
        }
    }

    /// Returns `None` if `line` is neither a reply nor a notification.
    fn deliver(&self, line: &[u8]) -> Option<()> {
        let message: Value = serde_json::from_slice(line).ok()?;
        let mut state = self.state();
        if let Some(id) = message["id"].as_u64() {
            let _caller_left = state.waiting.remove(&id)?.send(message);
        } else {
            let Notification::Lost { hold } = serde_json::from_value(message).ok()?;
            state.lost.push_back((hold, now()));
            if state.lost.len() > LOSSES_MAX {
                state.lost.pop_front();
            }
        }
        Some(())
    }

    async fn read_stderr(self: Arc<Self>, mut stderr: ChildStderr) {
        let mut chunk = [0; STDERR_BYTES_MAX];
        while let Ok(length @ 1..) = stderr.read(&mut chunk).await {
            let tail = &mut self.state().stderr;
            tail.extend(&chunk[..length]);
            tail.drain(..tail.len().saturating_sub(STDERR_BYTES_MAX));
        }
    }
}

async fn write_requests(mut stdin: ChildStdin, mut requests: mpsc::Receiver<String>) {
    while let Some(line) = requests.recv().await
        && stdin.write_all(line.as_bytes()).await.is_ok()
    {}
}

/// Limits the length of an adapter's text, and removes what a terminal would interpret.
fn shorten(text: &str) -> String {
    let start: String = text.chars().take(TEXT_CHARS_MAX).collect();
    start.replace(char::is_control, " ")
}

fn quote(stderr: &str) -> String {
    if stderr.trim().is_empty() {
        return String::new();
    }
    let lines = stderr
        .lines()
        .map(|line| line.replace(char::is_control, " "));
    lines.fold("\nIts stderr ends with:".to_string(), |quote, line| {
        quote + "\n  | " + &line
    })
}
