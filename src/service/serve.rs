//! Starts the service, and shuts it down gracefully.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures::future::LocalBoxFuture;
use strum::IntoEnumIterator;
use tokio::net::{TcpListener, TcpSocket};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::app::{self, App};
use crate::config::{Config, Servers};
use crate::diagnosis::{UntestedDatabase, in_product};
use crate::http::{self, Access, ConnectionLimit, Handlers, MonitoringAccess, OrderIds, Shortcut};
use crate::import::converted_activities;
use crate::metric;
use crate::store::Store;
use crate::strategy::{Instruments, StrategyKind};

/// The time that work in progress gets at shutdown: twice the response deadline of a purchase.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
/// With the default of 128, the kernel drops connections when a sale opens. It caps this value at
/// `net.core.somaxconn`.
const LISTEN_BACKLOG: u32 = 4096;

/// The routes that a process serves.
pub enum Role {
    /// The whole API, and these extra routes, which require the caller scope.
    Api(Router<Arc<App>>),
    /// Only health checks and metrics.
    Worker,
}

/// Runs the service until SIGTERM or Ctrl-C.
pub fn run(
    mut config: Config,
    role: Role,
    instruments: Instruments,
) -> LocalBoxFuture<'static, Result<(), Box<dyn std::error::Error>>> {
    Box::pin(async move {
        match role {
            Role::Api(_) => config.check()?,
            Role::Worker => config.check_worker()?,
        }
        if let Some(flaw) = config.flaw {
            tracing::warn!(%flaw, "running with a deliberate flaw");
        }

        // The refusal of such a database comes after the migrations, which may fail on it.
        if let Some(database) = UntestedDatabase::detect(&config.database_url).await {
            tracing::warn!("{}", in_product(database));
        }

        // The monitors and the jobs start before the router, and retention next reports in an hour.
        http::record_metrics();

        let connections = ConnectionLimit::of_process();
        let order_ids = OrderIds::new(converted_activities(&config.database_url).await?);
        let servers = Servers::new(&config, instruments).await?;
        if matches!(role, Role::Api(_)) {
            let available = StrategyKind::iter().filter(|kind| kind.open(&servers).is_ok());
            available.for_each(metric::register_strategy);
        }
        let connector = servers.database.clone();
        let pool_size = config.database_connections_max;
        let store = Store::open(connector, pool_size).await?;
        servers.all_redis.check().await?;
        let retention = config
            .retention_days
            .map(|days| Duration::from_hours(u64::from(days) * 24));
        let app =
            App::new(store, servers, retention).with_queues(config.queue, config.without_jobs);
        app.check_start().await?;
        let app = Arc::new(app);

        // This comes last, so that a start that fails on its servers leaves no file behind.
        if matches!(role, Role::Api(_))
            && let Some(file) = config.ensure_token()?
        {
            tracing::info!("the operator's token is in {}", file.display());
        }
        let monitoring = MonitoringAccess::new(&config);
        if matches!(monitoring, MonitoringAccess::Nobody) {
            tracing::info!("set --monitoring-token to read /metrics and the details of /readyz");
        }

        let signals = Signals::listen()?;
        let stop = CancellationToken::new();
        let listener =
            listen(config.listen).map_err(|error| format!("{}: {error}", config.listen))?;
        tracing::info!(address = %listener.local_addr()?, "listening");
        if matches!(role, Role::Api(_)) {
            let base_path = config.proxy.base_path.as_ref().map_or("", |path| &path.0);
            let address = reachable(listener.local_addr()?);
            tracing::info!("the console is at http://{address}{base_path}/");
        }
        tokio::spawn(app.servers.all_redis.clone().watch());
        app.servers.monitor.start();
        let delay = Duration::from_secs(config.proxy.shutdown_delay_s);
        tokio::spawn(drain_and_stop(
            signals,
            Arc::clone(&app),
            delay,
            stop.clone(),
        ));
        if !config.ordinary_only {
            app::start_jobs(&app, &stop, config.without_jobs);
        }

        let access = Access::new(config.tokens(), config.hosts(), connections.requests_max());
        let serving = async {
            let mut handlers = match role {
                Role::Api(extra) => api(&app, access, monitoring, extra, order_ids),
                Role::Worker => Handlers {
                    router: http::monitoring_router(Arc::clone(&app), monitoring),
                    shortcut: None,
                    app: Some(Arc::clone(&app)),
                },
            };
            if let Some(base_path) = config.proxy.base_path.clone() {
                handlers = base_path.apply(handlers);
            }
            let keep_alive = Duration::from_secs(config.proxy.keep_alive_s);
            http::serve(listener, handlers, connections, keep_alive, stop.clone()).await;
            app.tasks.close();
            app.tasks.wait().await;
            if let Err(error) = app.finish_results().await {
                tracing::warn!(%error, "the last purchases are missing from their sales' results");
            }
        };
        tokio::select! {
            () = serving => tracing::info!("shutdown complete"),
            () = async { stop.cancelled().await; tokio::time::sleep(SHUTDOWN_TIMEOUT).await } => {
                tracing::warn!(tasks = app.tasks.len(), "shutdown timed out with work in progress");
            }
        }
        Ok(())
    })
}

fn api(
    app: &Arc<App>,
    access: Access,
    monitoring: MonitoringAccess,
    extra: Router<Arc<App>>,
    order_ids: OrderIds,
) -> Handlers {
    let access = Arc::new(access);
    let router = http::router(Arc::clone(app), Arc::clone(&access), monitoring, extra);
    Handlers {
        router: order_ids.clone().attach(router),
        shortcut: Some(Shortcut::new(Arc::clone(app), access, order_ids)),
        app: Some(Arc::clone(app)),
    }
}

/// Returns an address at which a browser on this machine reaches a listener.
fn reachable(mut address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    address
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(LISTEN_BACKLOG)
}

/// The signals that end the process.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    fn listen() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    async fn next(&mut self) -> SignalKind {
        tokio::select! {
            _ = self.terminate.recv() => SignalKind::terminate(),
            _ = self.interrupt.recv() => SignalKind::interrupt(),
        }
    }
}

/// After SIGTERM, gives load balancers and connection pools `delay` to move to other processes. Ctrl-C
/// or a second signal skips the delay.
async fn drain_and_stop(
    mut signals: Signals,
    app: Arc<App>,
    delay: Duration,
    stop: CancellationToken,
) {
    if signals.next().await == SignalKind::terminate() && !delay.is_zero() {
        tracing::info!(
            ?delay,
            "reporting that the process is not ready before it shuts down"
        );
        app.start_draining();
        let _no_second_signal = tokio::time::timeout(delay, signals.next()).await;
    }
    tracing::info!("shutting down after the requests in progress");
    stop.cancel();
}

/// Returns a token that SIGTERM or Ctrl-C cancels.
pub fn stop_at_signal() -> std::io::Result<CancellationToken> {
    let mut signals = Signals::listen()?;
    let stop = CancellationToken::new();
    let stopping = stop.clone();
    tokio::spawn(async move {
        signals.next().await;
        tracing::info!("shutting down after the requests in progress");
        stopping.cancel();
    });
    Ok(stop)
}
