//! The servers and the two processes of a shop that the audit starts itself.

use std::fs::{self, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use futures::future::OptionFuture;
use tokio::time::{Instant, sleep};

use super::cache::Cache;
use super::client::Client;
use super::database::Database;
use super::file::Launch;
use super::file::template::{self, Context, Variables};
use super::history::Lane;
use super::port::Port;
use super::secrets::Secrets;
use super::traffic::Traffic;
use crate::harness::bench::plan::Product;
use crate::harness::lab::process::Process;
use crate::harness::lab::proxy::recorder;
use crate::harness::lab::{Lab, LabError, Node};
use crate::harness::server::redis::REDIS;
use crate::harness::server::{self, mysql};
use crate::service::logging::print_notice;

const SETUP_MAX: Duration = Duration::from_secs(3600);
const START_MAX: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const DATABASE_NAME: &str = "flashlock";
const LOG_BYTES_MAX: u64 = 256 << 10;
const LOG_LINES_SHOWN: usize = 20;

/// Runs `$1` in the directory `$0`. The wrapper itself stays below the lab's directory, where the
/// lab's cleanup finds it however the audit ends, and then takes its process group with it.
const WRAPPER: &str = r#"trap 'kill -KILL 0' TERM; (cd "$0" && exec bash -c "$1") & wait $!"#;

pub(super) struct Deployment {
    /// One for each lane.
    processes: Vec<ShopProcess>,
    pub cache: Option<Cache>,
    /// The product and version of the database.
    pub description: String,
    ready_path: String,
    _servers: Servers,
}

struct ShopProcess {
    process: Process,
    log: PathBuf,
}

/// The servers, before the shop has started.
pub(super) struct Servers {
    product: Product,
    database: Node,
    redis: Option<Node>,
    ports: [Port; 2],
    lab: Lab,
}

impl Servers {
    pub(super) async fn start(launch: &Launch, product: Product) -> Result<Self, LabError> {
        if product == Product::Mysql && mysql::program().is_none() {
            return Err(LabError::other(format!(
                "MySQL is not installed. {} `--database mariadb` uses MariaDB instead.",
                mysql::HOW_TO_INSTALL
            )));
        }
        let kind = product
            .server()
            .ok_or_else(|| LabError::other("an audit needs a database server"))?;
        let lab = Lab::preferring_memory()?;
        let redis = OptionFuture::from(launch.redis.then(|| lab.start(&REDIS, &[])));
        let (database, redis) = tokio::join!(lab.start(kind, &[]), redis);

        Ok(Self {
            product,
            database: database?.remove(0),
            redis: redis.transpose()?.map(|mut nodes| nodes.remove(0)),
            ports: [Port::reserve_any()?, Port::reserve_any()?],
            lab,
        })
    }

    pub(super) fn shop_urls(&self) -> Vec<String> {
        self.ports
            .iter()
            .map(|port| format!("http://127.0.0.1:{}", port.number))
            .collect()
    }

    /// Creates the shop's tables, and returns a connection to them.
    pub(super) async fn set_up(
        &self,
        launch: &Launch,
        secrets: &Secrets,
    ) -> Result<Database, String> {
        let database = Database::connect(self.product, &self.database.url()).await?;
        let host = self.database.ip;
        let (load, dump) = if self.product == Product::Postgres {
            let options = format!("-h {host} -p 5432 -U flashlock -d {DATABASE_NAME}");
            (
                format!("psql -Xq -v ON_ERROR_STOP=1 {options}"),
                format!("pg_dump --no-owner {options}"),
            )
        } else {
            // MariaDB defaults to Latin-1.
            database
                .run(&format!(
                    "ALTER DATABASE {DATABASE_NAME} CHARACTER SET utf8mb4"
                ))
                .await?;
            let options =
                format!("--no-defaults -h {host} -P 3306 -u root --default-character-set=utf8mb4");
            (
                format!("mariadb {options} {DATABASE_NAME}"),
                format!("mariadb-dump {options} --routines {DATABASE_NAME}"),
            )
        };

        let run = async |key: &str, script: &str, file: Option<&PathBuf>| {
            print_notice(format_args!("Preparing the database: {key}"));
            let variables = self.variables(0, host, self.redis.as_ref().map(|it| it.ip));
            let log = self.lab.dir.join(format!("{key}.log"));
            let mut command = self.command(launch, script, &variables, &log, secrets)?;
            command.envs(file.map(|file| ("FLASHLOCK_FILE", file)));
            run_to_end(command)
                .await
                .map_err(|error| format!("`{key}` {error}.{}", log_excerpt(&log)))
        };
        let load = format!(r#"{load} < "$FLASHLOCK_FILE""#);
        if let Some(cache) = launch.cache.as_ref().filter(|cache| cache.exists()) {
            run("cache", &load, Some(cache)).await?;
            return Ok(database);
        }
        if let Some(schema) = &launch.schema {
            run("schema", &load, Some(schema)).await?;
        }
        if let Some(setup) = &launch.setup {
            run("setup", setup, None).await?;
        }
        if let Some(cache) = &launch.cache {
            let save = format!(
                r#"f=$FLASHLOCK_FILE; umask 077; mkdir -p "${{f%/*}}" && {dump} > "$f.$$" && mv "$f.$$" "$f""#
            );
            run("cache", &save, Some(cache)).await?;
        }
        Ok(database)
    }

    /// Starts the proxies and the process of a lane.
    async fn start_process(
        &self,
        lane: Lane,
        launch: &Launch,
        traffic: &Traffic,
        secrets: &Secrets,
    ) -> Result<ShopProcess, String> {
        let proxies = async {
            let at = self.lab.address()?;
            for node in [&self.database].into_iter().chain(&self.redis) {
                recorder::start(at, node.ip, node.kind.port, traffic.observer(lane)).await?;
            }
            io::Result::Ok(at)
        };
        let at = proxies.await.map_err(|error| {
            format!("a proxy cannot start: {error}. Stop any server that listens on all addresses")
        })?;

        let variables = self.variables(lane as usize, at, Some(at));
        let log = self.lab.dir.join(format!("shop-{lane:?}.log"));
        let start = launch.start.as_deref().unwrap_or_default();
        let command = self.command(launch, start, &variables, &log, secrets)?;
        let process = Process::start(command).map_err(|error| error.to_string())?;
        Ok(ShopProcess { process, log })
    }

    fn variables(&self, process: usize, database: Ipv4Addr, redis: Option<Ipv4Addr>) -> Variables {
        let (scheme, jdbc_scheme, user) = match self.product {
            Product::Postgres => ("postgres", "postgresql", "flashlock"),
            _ => ("mysql", "mysql", "root"),
        };
        let address = format!("{database}:{}/{DATABASE_NAME}", self.database.kind.port);
        let mut values = vec![
            ("port", self.ports[process].number.to_string()),
            ("process", (process + 1).to_string()),
            ("tmp", self.lab.dir.join("shared").display().to_string()),
            ("database_url", format!("{scheme}://{user}@{address}")),
            (
                "jdbc_url",
                format!("jdbc:{jdbc_scheme}://{address}?user={user}"),
            ),
            ("db_host", database.to_string()),
            ("db_port", self.database.kind.port.to_string()),
            ("db_name", DATABASE_NAME.to_string()),
            ("db_user", user.to_string()),
        ];
        if let Some(host) = redis {
            values.extend([
                ("redis_url", format!("redis://{host}:{}", REDIS.port)),
                ("redis_host", host.to_string()),
                ("redis_port", REDIS.port.to_string()),
            ]);
        }
        values
            .into_iter()
            .map(|(name, value)| (name.to_string(), value.into()))
            .collect()
    }

    fn command(
        &self,
        launch: &Launch,
        script: &str,
        variables: &Variables,
        log: &Path,
        secrets: &Secrets,
    ) -> Result<Command, String> {
        let render = |text| template::render(text, variables, Context::Plain);
        let mut command = Command::new("bash");
        command
            .args(["-c", WRAPPER])
            .arg(&launch.directory)
            .arg(render(script)?);
        for (name, value) in &launch.env {
            let value = render(value)?;
            secrets.add_field(name, &value);
            command.env(name, value);
        }

        let shared = self.lab.dir.join("shared");
        let mut redirect = || {
            fs::create_dir_all(&shared)?;
            let log = OpenOptions::new().create(true).append(true).open(log)?;
            command
                .stdin(Stdio::null())
                .stdout(log.try_clone()?)
                .stderr(log);
            io::Result::Ok(())
        };
        redirect().map_err(|error| error.to_string())?;
        command.current_dir(shared);
        Ok(command)
    }
}

impl Deployment {
    /// Starts one process after the other, because a shop may create its tables when it starts.
    pub(super) async fn start(
        servers: Servers,
        launch: &Launch,
        client: &Client,
        traffic: &Traffic,
        secrets: &Secrets,
    ) -> Result<Self, String> {
        print_notice(format_args!("Starting two processes of the shop"));
        let mut processes = Vec::new();
        for lane in Lane::BOTH {
            let process = servers
                .start_process(lane, launch, traffic, secrets)
                .await?;
            process
                .wait_until_ready(client, lane, &launch.ready)
                .await?;
            processes.push(process);
        }

        let facts = servers.database.facts().await;
        let version = server::says(&facts, servers.database.kind.shows[0])
            .split([' ', '-'])
            .next();
        let product = match servers.product {
            Product::Postgres => "PostgreSQL",
            Product::Mysql => "MySQL",
            Product::Mariadb | Product::Sqlite => "MariaDB",
        };
        let redis_url = servers.redis.as_ref().map(Node::url);
        Ok(Self {
            processes,
            cache: OptionFuture::from(redis_url.as_deref().map(Cache::connect))
                .await
                .transpose()?,
            description: format!("{product} {}", version.unwrap_or_default()),
            ready_path: launch.ready.clone(),
            _servers: servers,
        })
    }

    pub(super) fn has_exited(&self, lane: Lane) -> bool {
        self.processes[lane as usize].process.ended().is_some()
    }

    pub(super) fn kill(&self, lane: Lane) {
        self.processes[lane as usize].process.kill();
    }

    /// Kills the processes of `lanes` if they are running, and waits until they are ready again.
    pub(super) async fn restart(&self, lanes: &[Lane], client: &Client) -> Result<(), String> {
        for lane in lanes {
            let process = &self.processes[*lane as usize].process;
            process.restart().map_err(|error| error.to_string())?;
        }
        for lane in lanes {
            self.processes[*lane as usize]
                .wait_until_ready(client, *lane, &self.ready_path)
                .await?;
        }
        Ok(())
    }

    /// Returns the last lines that a process has printed, for the end of an error message.
    pub(super) fn log_excerpt(&self, lane: Lane) -> String {
        log_excerpt(&self.processes[lane as usize].log)
    }

    /// Writes the end of each process's output to `out`.
    pub(super) fn save_logs(&self, out: &Path, secrets: &Secrets) -> io::Result<()> {
        self.processes
            .iter()
            .try_for_each(|ShopProcess { log, .. }| {
                let name = log.file_name().unwrap_or_default();
                fs::write(out.join(name), secrets.mask(&read_end(log)?))
            })
    }
}

impl ShopProcess {
    async fn wait_until_ready(
        &self,
        client: &Client,
        lane: Lane,
        path: &str,
    ) -> Result<(), String> {
        let deadline = Instant::now() + START_MAX;
        while !client.is_ready(lane as usize, path).await {
            let problem = match self.process.ended() {
                Some(status) => {
                    format!("ended with status {status}. It must stay in the foreground")
                }
                None if Instant::now() > deadline => {
                    format!("did not respond at {path} within {START_MAX:?}")
                }
                None => {
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
            };
            let url = &client.urls[lane as usize];
            return Err(format!(
                "`start` {problem}, and listen on {{{{port}}}} ({url}).{}",
                log_excerpt(&self.log)
            ));
        }
        Ok(())
    }
}

async fn run_to_end(command: Command) -> Result<(), String> {
    let process = Process::start(command).map_err(|error| format!("cannot start: {error}"))?;
    let deadline = Instant::now() + SETUP_MAX;
    loop {
        match process.ended() {
            Some(0) => return Ok(()),
            Some(status) => return Err(format!("failed with status {status}")),
            None if Instant::now() > deadline => {
                return Err(format!("did not end within {SETUP_MAX:?}"));
            }
            None => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Starts at a whole line, so that no secret is cut in two.
fn read_end(log: &Path) -> io::Result<String> {
    let mut file = fs::File::open(log)?;
    let start = file.metadata()?.len().saturating_sub(LOG_BYTES_MAX);
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(LOG_BYTES_MAX).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    Ok(text
        .split_inclusive('\n')
        .skip(usize::from(start > 0))
        .collect())
}

fn log_excerpt(log: &Path) -> String {
    let text = read_end(log).unwrap_or_default();
    let lines: Vec<_> = text
        .lines()
        .map(|line| line.replace(char::is_control, " "))
        .collect();
    match &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..] {
        [] => String::new(),
        last => format!(" Its last output was:\n  {}", last.join("\n  ")),
    }
}
