//! The service as a process: its parts put together, and its end.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::service::app::{self, App};
use crate::service::config::{Config, Servers};
use crate::service::http::{self, Access, ConnectionLimit};
use crate::service::legacy::OrderIds;
use crate::service::store::Store;
use crate::service::strategy::locked::plant::PLANTED;

/// What has begun when the service is asked to end may take so long: a purchase is answered within half of it.
const END_MAX: Duration = Duration::from_secs(20);

/// Runs the service until it is asked to end. `more`: routes for callers beside its own.
pub async fn run(config: Config, more: Router<Arc<App>>) -> Result<(), Box<dyn std::error::Error>> {
    config.check()?;
    if let Some(plant) = config.plant {
        tracing::warn!(?plant, "a mistake is planted under the locks");
        let _first = PLANTED.set(plant);
    }
    let connections = ConnectionLimit::of_process();
    let order_ids = OrderIds::load(&config.database_url).await?;
    let store = Store::open(&config.database_url, config.database_connections_max).await?;
    let servers = Servers::new(&config).await?;
    servers.all_redis.check().await?;
    let receiver = config.receiver(&servers)?;
    let retention = Duration::from_secs(u64::from(config.retention_days) * 24 * 3600);
    let stop = stop_at_signal()?;
    let listener = TcpListener::bind(config.listen)
        .await
        .map_err(|error| format!("{}: {error}", config.listen))?;
    tracing::info!(address = %listener.local_addr()?, "listening");
    tokio::spawn(servers.all_redis.clone().watch());
    let app = Arc::new(
        App::new(store, servers, receiver, retention).with_relay(&config.extra_webhook_keys()?),
    );
    app::start_jobs(&app, &stop, config.without_jobs);
    let access = Access::new(config.tokens(), config.hosts(), connections.requests_max());
    let serving = async {
        let router = order_ids.attach(http::router(Arc::clone(&app), access, more));
        http::serve(listener, router, connections, stop.clone()).await;
        app.tasks.close();
        app.tasks.wait().await;
    };
    tokio::select! {
        () = serving => tracing::info!("ended"),
        () = async { stop.cancelled().await; tokio::time::sleep(END_MAX).await } => {
            tracing::warn!(tasks = app.tasks.len(), "ended before all was done; other processes find the rest");
        }
    }
    Ok(())
}

/// Cancelled by SIGTERM or Ctrl-C.
fn stop_at_signal() -> std::io::Result<CancellationToken> {
    let (mut term, mut int) = (
        signal(SignalKind::terminate())?,
        signal(SignalKind::interrupt())?,
    );
    let stop = CancellationToken::new();
    let stopping = stop.clone();
    tokio::spawn(async move {
        tokio::select! {
            _ = term.recv() => {}
            _ = int.recv() => {}
        }
        tracing::info!("ending: what has begun is finished");
        stopping.cancel();
    });
    Ok(stop)
}
