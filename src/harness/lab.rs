//! Real servers on loopback: started, asked, broken, and ended with this process.
//!
//! A lab has a network of its own in 127.0.0.0/8 and a node an address of its own in it, so every
//! server listens on its usual port and no two ever meet.

pub mod distance;
pub mod process;
pub mod tap;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use futures::future::try_join_all;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use self::process::Process;
use crate::harness::server::{self, Durability, Facts, ServerKind, facts};

/// A cold JVM on a busy machine takes seconds; this is a hang.
const READY_WAIT: Duration = Duration::from_secs(60);
const ASK_EVERY: Duration = Duration::from_millis(20);
/// A server that starts may take a question and never answer it: ZooKeeper does.
const ASK_WAIT_S: &str = "2";
const SH_WAIT_S: &str = "30";
/// The shell's status for a program that is not there.
const NOT_FOUND: i32 = 127;
/// As the kernel calls the file system of a disk in memory.
const TMPFS: i64 = 0x0102_1994;
const NOBODY: u32 = 65534;
/// 8,191 networks of 2,046 addresses.
const HOST_BITS: u32 = 11;
const NETWORK_TRIES: u32 = 100;
/// The database of a new database server.
const DATABASE: &str = "flashlock";
/// What servers take over from the environment. Anything else could lead them to servers that are not the lab's.
const INHERITED: [&str; 4] = ["PATH", "FLASHLOCK_BIN", "RUST_LOG", "RUST_BACKTRACE"];

/// Waits for the end of its input, which comes however the lab's process ends. Then it ends all who work in the
/// lab's folder, first in peace (a killed PostgreSQL leaves shared memory), and removes the folder.
const REAPER: &str = r#"read -r
    servers() { find /proc/[0-9]*/cwd -maxdepth 0 -lname "$0/*" 2>/dev/null | cut -d/ -f3; }
    kill -TERM $(servers); kill -CONT $(servers)
    for _ in {1..60}; do [ -z "$(servers)" ] && break; sleep 0.05; done
    kill -KILL $(servers)
    rm -rf "$0""#;

/// Its servers end with it at the latest.
#[derive(Debug)]
pub struct Lab {
    /// Created by this lab, as no lab touches what it has not created.
    dir: PathBuf,
    network: Ipv4Addr,
    used: AtomicU32,
    shared: Mutex<HashMap<&'static str, Arc<Started>>>,
    /// Dropped, it goes to work.
    _reaper: Child,
}

/// The nodes of a kind, once somebody has asked for them.
type Started = OnceCell<Arc<[Node]>>;

/// A server, or one of the nodes that make it. Dropped, it ends.
#[derive(Debug)]
pub struct Node {
    pub kind: &'static ServerKind,
    pub process: Process,
    pub ip: Ipv4Addr,
    pub dir: PathBuf,
    env: Vec<Variable>,
}

/// A variable of the environment, and its value.
pub type Variable = (&'static str, String);

#[derive(Debug, thiserror::Error)]
pub enum LabError {
    #[error("{} is not installed: apt install {}", .0.name, .0.packages)]
    NotInstalled(&'static ServerKind),
    #[error("{line} failed on {kind}: {said}")]
    Failed {
        kind: &'static str,
        line: String,
        said: String,
    },
    #[error("the lab: {0}")]
    Io(#[from] io::Error),
    #[error("the service: {0}")]
    Http(#[from] reqwest::Error),
}

impl Lab {
    /// Takes a network that no other lab has: its folder is named after it.
    pub fn new() -> io::Result<Self> {
        let mut tries = 0;
        let (network, dir) = loop {
            let network = rand::random_range(1..1 << (24 - HOST_BITS)) << HOST_BITS;
            let network = Ipv4Addr::from_bits(Ipv4Addr::new(127, 0, 0, 0).to_bits() | network);
            let dir = std::env::temp_dir().join(format!("flashlock-lab-{network}"));
            tries += 1;
            match std::fs::create_dir(&dir) {
                Ok(()) => break (network, dir),
                Err(error)
                    if error.kind() == io::ErrorKind::AlreadyExists && tries < NETWORK_TRIES => {}
                Err(error) => return Err(error),
            }
        };
        let mut reaper = Command::new("bash");
        reaper.args(["-c", REAPER]).arg(&dir).current_dir("/");
        reaper.stdin(Stdio::piped()).stderr(Stdio::null());
        // In a group of its own, Ctrl-C does not reach it.
        let reaper = reaper.process_group(0).spawn()?;
        Ok(Self {
            dir,
            network,
            used: AtomicU32::new(0),
            shared: Mutex::default(),
            _reaper: reaper,
        })
    }

    /// The one that all tests of a process share.
    pub fn of_process() -> &'static Self {
        static LAB: LazyLock<Lab> =
            LazyLock::new(|| Lab::new().expect("a lab needs bash and a folder"));
        &LAB
    }

    /// An address that nobody has.
    pub fn address(&self) -> io::Result<Ipv4Addr> {
        let n = self.used.fetch_add(1, Ordering::Relaxed) + 1;
        if n >= (1 << HOST_BITS) - 1 {
            return Err(io::Error::other("all addresses of this lab are used up"));
        }
        Ok(Ipv4Addr::from_bits(self.network.to_bits() + n))
    }

    /// The variable by which a server gets a wall clock of its own, ahead by the seconds in its file `ahead_s`.
    /// (libfaketime does not get along with the allocator of Redis.)
    pub fn own_clock(&self) -> io::Result<Variable> {
        // Others may be about to start with theirs.
        let dir = self.dir.join(format!("clock-{}", self.address()?));
        std::fs::create_dir(&dir)?;
        let (source, library) = (dir.join("clock.c"), dir.join("clock.so"));
        std::fs::write(&source, include_str!("lab/clock.c"))?;
        let compiled = Command::new("cc")
            .args(["-O2", "-shared", "-fPIC", "-o"])
            .args([&library, &source])
            .status()?;
        match compiled.success() {
            true => Ok(("LD_PRELOAD", library.display().to_string())),
            false => Err(io::Error::other("cc did not compile a clock")),
        }
    }

    /// The nodes of a kind that this lab has for everybody. Who asks first starts them.
    pub async fn shared(&self, kind: &'static ServerKind) -> Result<Arc<[Node]>, LabError> {
        let nodes = {
            let mut shared = self.shared.lock().expect("nothing panics while it is held");
            Arc::clone(shared.entry(kind.name).or_default())
        };
        let start = async || Ok(self.start(kind, &[]).await?.into());
        nodes.get_or_try_init(start).await.cloned()
    }

    /// Starts the nodes of a kind with these variables, and waits until they serve as one.
    pub async fn start(
        &self,
        kind: &'static ServerKind,
        env: &[Variable],
    ) -> Result<Vec<Node>, LabError> {
        let ips = (0..kind.nodes).map(|_| self.address());
        let ips: Vec<Ipv4Addr> = ips.collect::<io::Result<_>>()?;
        let all: Vec<String> = ips.iter().map(Ipv4Addr::to_string).collect();
        let mut nodes = Vec::new();
        for (ip, n) in ips.into_iter().zip(1..) {
            let own = [
                ("IP", ip.to_string()),
                ("N", n.to_string()),
                ("ALL", all.join(" ")),
            ];
            let env: Vec<_> = env.iter().cloned().chain(own).collect();
            let dir = self.dir.join(format!("{}-{ip}", kind.name));
            nodes.push(Node {
                process: Process::start(prepare(kind, &dir, &env)?)?,
                kind,
                ip,
                dir,
                env,
            });
        }
        try_join_all(nodes.iter().map(Node::ready)).await?;
        nodes[0].sh(kind.join).await?;
        if !kind.create.is_empty() {
            nodes[0].create_database(DATABASE).await?;
        }
        Ok(nodes)
    }
}

impl Node {
    pub fn url(&self) -> String {
        self.database_url(DATABASE)
    }

    fn database_url(&self, name: &str) -> String {
        let all = self
            .env
            .iter()
            .find(|(name, _)| *name == "ALL")
            .map_or("", |(_, all)| all);
        let url = self.kind.url.replace("$IP", &self.ip.to_string());
        url.replace("$ALL", &all.replace(' ', ","))
            .replace("$DATABASE", name)
    }

    /// An empty database of this server, and its URL.
    pub async fn create_database(&self, name: &str) -> Result<String, LabError> {
        let name_is = [("DATABASE", name.to_string())];
        self.run(self.kind.create, SH_WAIT_S, &name_is).await?;
        Ok(self.database_url(name))
    }

    /// Version, settings and counters, as the server says them now; empty while it does not serve.
    pub async fn facts(&self) -> Facts {
        let said = self.run(self.kind.ask, ASK_WAIT_S, &[]).await;
        facts(&said.unwrap_or_default())
    }

    /// What it has printed.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }

    /// Its counters of work done so far: commands, bytes of log.
    pub async fn work(&self) -> BTreeMap<Cow<'static, str>, u64> {
        let facts = match self.kind.work {
            [] => Facts::new(),
            _ => self.facts().await,
        };
        let count =
            |name: &&'static str| Some((Cow::Borrowed(*name), facts.get(*name)?.parse().ok()?));
        self.kind.work.iter().filter_map(count).collect()
    }

    /// What a report says of it: what an answer survives, and the settings that matter.
    pub async fn shown(&self) -> Facts {
        let mut facts = facts(&self.sh(self.kind.ask).await.unwrap_or_default());
        // What a disk in memory keeps is in memory.
        let file_system = rustix::fs::statfs(&self.dir).map_or(0, |of| of.f_type);
        let durability = match (self.kind.durability)(&facts) {
            _ if file_system == TMPFS => Durability::Memory,
            durability => durability,
        };
        let durability = format!("{durability:?}").to_lowercase();
        facts.retain(|name, _| self.kind.shows.contains(&name.as_str()));
        facts.insert("an answer survives".to_string(), durability);
        facts
    }

    /// Runs a line for bash beside the server while it serves, and answers what it printed: a question, or a fault.
    /// What did not come from this program goes into the line by a variable.
    pub async fn sh(&self, line: &str) -> Result<String, LabError> {
        self.sh_with(line, &[]).await
    }

    pub async fn sh_with(&self, line: &str, env: &[Variable]) -> Result<String, LabError> {
        self.run(line, SH_WAIT_S, env).await
    }

    /// Runs a line in the folder of a server that has ended.
    pub async fn sh_at_rest(&self, line: &str, env: &[Variable]) -> Result<String, LabError> {
        match self.process.ended() {
            Some(_) => self.bash(line, SH_WAIT_S, env).await,
            None => Err(self.failed(line, "it has not ended".to_string())),
        }
    }

    async fn run(&self, line: &str, wait_s: &str, env: &[Variable]) -> Result<String, LabError> {
        // If this one is down, a stranger's server on 0.0.0.0 would answer in its place.
        if !self
            .process
            .listens(SocketAddrV4::new(self.ip, self.kind.port))
        {
            return Err(self.failed(line, "it does not serve".to_string()));
        }
        self.bash(line, wait_s, env).await
    }

    async fn bash(&self, line: &str, wait_s: &str, env: &[Variable]) -> Result<String, LabError> {
        let mut bash = bash(&["timeout", wait_s], line, &self.dir, &self.env);
        bash.envs(env.iter().cloned());
        let ran = tokio::process::Command::from(bash).output().await?;
        if !ran.status.success() {
            let said = String::from_utf8_lossy(&ran.stderr).into();
            return Err(self.failed(line, said));
        }
        Ok(String::from_utf8_lossy(&ran.stdout).into())
    }

    /// Starts it again on its data, and waits until it serves.
    pub async fn restart(&self) -> Result<(), LabError> {
        self.process.restart()?;
        self.ready().await
    }

    async fn ready(&self) -> Result<(), LabError> {
        let begun = Instant::now();
        while !self.facts().await.contains_key(self.kind.shows[0]) {
            let ended = self.process.ended();
            if ended == Some(NOT_FOUND) {
                return Err(LabError::NotInstalled(self.kind));
            }
            if ended.is_some() || begun.elapsed() > READY_WAIT {
                let said = self.log();
                return Err(self.failed(self.kind.run, said));
            }
            tokio::time::sleep(ASK_EVERY).await;
        }
        Ok(())
    }

    fn failed(&self, line: &str, said: String) -> LabError {
        let (kind, line) = (self.kind.name, line.to_string());
        LabError::Failed { kind, line, said }
    }
}

/// The variable that makes a service use these nodes.
pub fn option(nodes: &[Node]) -> Variable {
    let mut urls: Vec<String> = nodes.iter().map(Node::url).collect();
    urls.dedup();
    (nodes[0].kind.option, urls.join(","))
}

/// Starts these kinds, and ends them with a command that gets their variables, or with Ctrl-C.
pub async fn serve(only: &[String], command: &[String]) -> Result<(), LabError> {
    let lab = Lab::new()?;
    let kinds = server::ALL
        .iter()
        .filter(|kind| only.iter().any(|name| name == kind.name));
    let nodes = try_join_all(kinds.map(|kind| lab.start(kind, &[]))).await?;
    let options = nodes.iter().map(|nodes| option(nodes));
    let Some((program, arguments)) = command.split_first() else {
        options.for_each(|(name, url)| println!("export {name}={url}"));
        return Ok(tokio::signal::ctrl_c().await?);
    };
    let mut command = tokio::process::Command::new(program);
    let status = command.args(arguments).envs(options).status().await?;
    if status.success() {
        Ok(())
    } else {
        Err(io::Error::other(format!("{program}: {status}")).into())
    }
}

/// The command that becomes a node; what it prints goes to `log`.
fn prepare(kind: &ServerKind, dir: &Path, env: &[Variable]) -> io::Result<Command> {
    std::fs::create_dir(dir)?;
    std::fs::write(dir.join("conf"), kind.conf)?;
    let log = File::create(dir.join("log"))?;
    let mut through = vec!["env"];
    if let Some(user) = kind.user.filter(|_| rustix::process::geteuid().is_root()) {
        std::os::unix::fs::chown(dir, Some(NOBODY), Some(NOBODY))?;
        through = vec![
            "setpriv",
            "--regid=nogroup",
            "--clear-groups",
            "--reuid",
            user,
        ];
    }
    let mut command = bash(&through, kind.run, dir, env);
    command.stdout(log.try_clone()?).stderr(log);
    Ok(command)
}

/// Bash, started through another command. It finds servers where distributions hide them.
fn bash(through: &[&str], line: &str, dir: &Path, env: &[Variable]) -> Command {
    let path = "PATH=$PATH:/usr/sbin:$(echo /usr/lib/postgresql/*/bin | tr ' ' :)";
    let is_flashlock =
        |program: &PathBuf| program.file_name().is_some_and(|name| name == "flashlock");
    let running = std::env::current_exe().ok().filter(is_flashlock);
    let mut bash = Command::new(through[0]);
    bash.args(&through[1..])
        .args(["bash", "-c", &format!("{path}\n{line}")])
        .env_clear()
        .envs(running.map(|program| ("FLASHLOCK_BIN", program)))
        .envs(
            INHERITED
                .iter()
                .filter_map(|name| Some((name, std::env::var_os(name)?))),
        )
        .envs(env.iter().cloned())
        .envs([("HOME", dir), ("TMPDIR", dir)])
        .env("LC_ALL", "C")
        .current_dir(dir)
        .stdin(Stdio::null());
    bash
}
