//! The servers and the processes of a shop that the audit starts itself.

mod dump;
mod inherited;
mod instance;
mod schema;
mod servers;
mod shell;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use flashlock_lab::Lab;
use flashlock_lab::port::Port;
use flashlock_lab::proxy::recorder;
use flashlock_lab::server::DatabaseKind;
use flashlock_platform::print_notice;
use futures::future::try_join_all;
use tokio::time::{Instant, timeout};

use self::instance::{Instance, Readiness};
use self::servers::Servers;
use self::shell::{Job, Shell};
use super::broker::Broker;
use super::cache::Cache;
use super::database::Database;
use super::file::launch::{Launch, MAIN_PROGRAM, Program};
use super::file::template::{self, Variables};
use super::history::Lane;
use super::logs::Logs;
use super::secrets::Secrets;
use super::traffic::{Origin, Traffic};

/// A restart counts as hung after this many times the duration of the first start, and at least [`HUNG_AFTER_MIN`].
const HUNG_AFTER_STARTS: u32 = 3;
const HUNG_AFTER_MIN: Duration = Duration::from_secs(15);

pub(super) struct Deployment {
    /// The processes of the shop, which are known by their index.
    pub processes: Vec<Instance>,
    /// The processes that have met a fault since their start.
    pub faulted: RefCell<BTreeSet<usize>>,
    /// The time that the processes of the last lane have taken to start.
    pub start_time: Duration,
    pub cache: Option<Cache>,
    pub broker: Option<Broker>,
    /// The product and version of the database.
    pub description: String,
    /// The servers that the file starts itself.
    own_servers: Vec<Instance>,
    /// The two ports of each copy of each program.
    ports: BTreeMap<String, Vec<[Port; 2]>>,
    traffic: Traffic,
    servers: Servers,
    shell: Shell,
}

impl Deployment {
    /// Starts everything, and returns it with a connection to the shop's database.
    pub(super) async fn start(
        launch: &Launch,
        product: DatabaseKind,
        traffic: Traffic,
        secrets: Rc<Secrets>,
        logs: Rc<Logs>,
    ) -> Result<(Self, Database), String> {
        let lab = Lab::preferring_memory().map_err(|error| error.to_string())?;
        let servers = Servers::start(&lab, launch, product, &secrets)
            .await
            .map_err(|error| error.to_string())?;
        let mut deployment = Self {
            processes: Vec::new(),
            faulted: RefCell::default(),
            start_time: Duration::ZERO,
            cache: match &servers.redis {
                Some(redis) => Some(Cache::connect(&redis.url("redis", None)).await?),
                None => None,
            },
            broker: match &servers.rabbitmq {
                Some(broker) => {
                    Some(Broker::connect(&broker.url("amqp", None), &launch.queues).await?)
                }
                None => None,
            },
            description: servers.describe().await,
            own_servers: Vec::new(),
            ports: reserve_ports(launch).map_err(|error| error.to_string())?,
            traffic,
            servers,
            shell: Shell::new(lab, launch, logs, secrets),
        };
        let database = deployment.set_up(launch).await?;
        deployment.start_processes(launch).await?;
        Ok((deployment, database))
    }

    /// Creates the shop's tables, and starts the file's own servers before `setup` may need them.
    async fn set_up(&mut self, launch: &Launch) -> Result<Database, String> {
        let cached = launch.cache.as_deref().filter(|cache| cache.exists());
        let key = if cached.is_some() { "cache" } else { "schema" };
        schema::load(
            &mut self.servers,
            &self.shell,
            launch,
            key,
            cached.or(launch.schema.as_deref()),
        )
        .await?;

        for (name, program) in &launch.servers {
            print_notice(format_args!("Starting {name}"));
            self.own_servers
                .push(self.spawn(launch, name, program, Lane::A, None)?);
        }
        try_join_all(
            self.own_servers
                .iter()
                .map(|it| it.wait_until_ready(&self.shell.logs, || false)),
        )
        .await?;

        if let (Some(script), None) = (&launch.setup, cached) {
            print_notice(format_args!("Preparing the database: setup"));
            let variables = &self.variables(MAIN_PROGRAM, Lane::A, None);
            self.shell
                .run(
                    &Job {
                        name: "setup",
                        script,
                        env: &launch.env,
                        variables,
                    },
                    schema::SETUP_MAX,
                )
                .await?;
        }
        // An earlier connection would lack the settings that the schema has given the database.
        let database = schema::connect(&self.servers, &self.servers.database.login).await?;
        if let (Some(cache), None) = (&launch.cache, cached) {
            schema::save(&self.servers, &self.shell, &database, cache).await?;
        }
        Ok(database)
    }

    /// Starts one lane after the other, because a shop may create its tables when it starts.
    async fn start_processes(&mut self, launch: &Launch) -> Result<(), String> {
        print_notice(format_args!("Starting the processes of the shop"));
        for lane in Lane::BOTH {
            let started = Instant::now();
            let first = self.processes.len();
            for (name, program) in programs(launch).filter(|(_, it)| copies(it) > lane as usize) {
                let proxy = self
                    .start_proxies(origin(self.processes.len(), name, lane))
                    .await;
                let proxy = proxy.map_err(|error| format!("a proxy cannot start: {error}"))?;
                self.processes
                    .push(self.spawn(launch, name, program, lane, Some(proxy))?);
            }
            self.wait_until_ready(&Vec::from_iter(first..self.processes.len()))
                .await?;
            self.start_time = started.elapsed();
        }
        Ok(())
    }

    async fn start_proxies(&self, origin: Origin) -> io::Result<Ipv4Addr> {
        let at = self.shell.lab.address()?;
        for server in self.servers.all() {
            recorder::start(at, &server.node, self.traffic.observer(origin.clone())).await?;
        }
        Ok(at)
    }

    /// Only the file's own servers have no `proxy`.
    fn spawn(
        &self,
        launch: &Launch,
        name: &str,
        program: &Program,
        lane: Lane,
        proxy: Option<Ipv4Addr>,
    ) -> Result<Instance, String> {
        let mut env = launch.env.clone();
        env.extend(program.env.clone());
        let log = proxy.map_or_else(|| name.to_string(), |_| format!("{name}-{lane:?}"));
        let variables = &self.variables(name, lane, proxy);
        let process = self.shell.start(&Job {
            name: &log,
            script: &program.start,
            env: &env,
            variables,
        })?;

        let is_addressed = launch.uses(&format!("{name}.port"));
        Ok(Instance {
            program: name.to_string(),
            lane,
            log,
            port: self.ports[name][lane as usize][0].number,
            knows_port: is_addressed
                || template::is_used("port", env.values().chain([&program.start])),
            readiness: match &program.ready {
                Some(path) => Readiness::Responds(path.clone()),
                None if is_addressed => Readiness::Listens,
                None => Readiness::Waits,
            },
            process,
        })
    }

    /// Returns the placeholders of one copy of `program`, which reaches other programs in its own lane.
    fn variables(&self, program: &str, lane: Lane, proxy: Option<Ipv4Addr>) -> Variables {
        let mut variables = self.servers.variables(proxy);
        variables.insert("process".into(), (lane as usize + 1).into());
        variables.insert("tmp".into(), self.shell.tmp().display().to_string().into());
        for (name, copies) in &self.ports {
            for (key, port) in ["port", "second_port"]
                .iter()
                .zip(&copies[lane as usize % copies.len()])
            {
                variables.insert(format!("{name}.{key}"), port.number.into());
                if name == program {
                    variables.insert(key.to_string(), port.number.into());
                }
            }
        }
        variables
    }

    /// Returns the base URLs of the processes that receive the buyers' requests.
    pub(super) fn urls(&self) -> Vec<String> {
        self.processes
            .iter()
            .filter(|it| it.program == MAIN_PROGRAM)
            .map(|it| it.url(""))
            .collect()
    }

    pub(super) fn origin(&self, process: usize) -> Origin {
        origin(
            process,
            &self.processes[process].program,
            self.processes[process].lane,
        )
    }

    /// Runs the command of a step, which reaches the servers directly, and returns its output.
    pub(super) async fn run(
        &self,
        launch: &Launch,
        script: &str,
        values: &Variables,
        limit: Duration,
    ) -> Result<String, String> {
        let mut variables = self.variables(MAIN_PROGRAM, Lane::B, None);
        variables.extend(values.clone());
        self.shell
            .output(
                &Job {
                    name: "run",
                    script,
                    env: &launch.env,
                    variables: &variables,
                },
                limit,
            )
            .await
    }

    /// Kills `processes` if they are running, and waits until they are ready again. A start that hangs
    /// is repeated once, because it would use up the time of all remaining trials.
    pub(super) async fn restart(&self, processes: &[usize]) -> Result<(), String> {
        let _cause = self.traffic.cause();
        let limit = (self.start_time * HUNG_AFTER_STARTS).max(HUNG_AFTER_MIN);
        if let Ok(result) = timeout(limit, self.restart_once(processes)).await {
            return result;
        }
        print_notice(format_args!(
            "The shop was not ready {limit:.0?} after a restart, so it is restarted again"
        ));
        self.restart_once(processes).await
    }

    async fn restart_once(&self, processes: &[usize]) -> Result<(), String> {
        for &index in processes {
            self.processes[index]
                .process
                .restart()
                .map_err(|error| error.to_string())?;
            self.traffic.consumers(|it| it.restart(index));
            self.faulted.borrow_mut().remove(&index);
        }
        self.wait_until_ready(processes).await
    }

    async fn wait_until_ready(&self, processes: &[usize]) -> Result<(), String> {
        let started = Instant::now();
        let waits = processes.iter().map(|&index| {
            self.processes[index].wait_until_ready(&self.shell.logs, move || {
                self.traffic.consumers(|it| it.is_active(index, started))
            })
        });
        try_join_all(waits).await.map(drop)
    }

    /// Returns the last lines of each process in lane A, for the end of an error message.
    pub(super) fn log_excerpts(&self) -> String {
        self.processes
            .iter()
            .filter(|it| it.lane == Lane::A)
            .map(|it| self.shell.logs.excerpt(&it.log))
            .collect()
    }
}

fn origin(process: usize, program: &str, lane: Lane) -> Origin {
    Origin {
        process,
        lane,
        program: (program != MAIN_PROGRAM).then(|| program.to_string()),
    }
}

fn programs(launch: &Launch) -> impl Iterator<Item = (&str, &Program)> {
    let main = launch.main.iter().map(|main| (MAIN_PROGRAM, main));
    main.chain(
        launch
            .processes
            .iter()
            .map(|(name, it)| (name.as_str(), it)),
    )
}

fn copies(program: &Program) -> usize {
    program.count.unwrap_or(Lane::BOTH.len())
}

fn reserve_ports(launch: &Launch) -> io::Result<BTreeMap<String, Vec<[Port; 2]>>> {
    let servers = launch.servers.keys().map(|name| (name.as_str(), 1));
    let mut ports = BTreeMap::new();
    for (name, count) in programs(launch)
        .map(|(name, it)| (name, copies(it)))
        .chain(servers)
    {
        let pairs = (0..count).map(|_| Ok([Port::reserve_any()?, Port::reserve_any()?]));
        ports.insert(name.to_string(), pairs.collect::<io::Result<_>>()?);
    }
    Ok(ports)
}
