//! Implements `flashlock demo`: the console, with pages that race strategies and inject faults.
//!
//! This process serves the pages and runs the harness. It forwards the REST API to two service
//! processes, which have none of the demo's routes.

mod deployment;
mod menu;
mod race;
mod routes;
mod runner;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use flashlock_lab::{Lab, LabError};
use flashlock_platform::print_notice;
use flashlock_service::config::DEFAULT_KEEP_ALIVE_S;
use flashlock_service::http::{self, ConnectionLimit};
use flashlock_service::serve::stop_at_signal;
use flashlock_trial::installed::Selection;
use rustix::process::{WaitOptions, wait};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use self::deployment::Deployment;
use self::menu::Menu;
use self::runner::Runner;

/// This exceeds the time after which a lab kills the servers that ignore SIGTERM.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);
const CLEANUP_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The options of `flashlock demo`.
#[derive(Debug, clap::Args)]
pub(crate) struct Demo {
    /// The loopback address to listen on. Port 0 selects a free port
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8090")]
    #[arg(value_parser = parse_loopback)]
    listen: SocketAddr,
}

impl Demo {
    /// Serves the demo until SIGTERM or Ctrl-C, and returns when all its servers have exited.
    pub(crate) async fn run(self) -> Result<(), Box<dyn std::error::Error>> {
        let stop = stop_at_signal()?;
        let listener = TcpListener::bind(self.listen).await.map_err(|error| {
            format!(
                "{}: {error}; choose another address with --listen",
                self.listen
            )
        })?;

        // Dropping this future drops its labs, which then stop their servers.
        let result = stop
            .run_until_cancelled(Box::pin(serve(listener, &stop)))
            .await;
        print_notice(format_args!("Stopping the servers."));
        tokio::time::timeout(CLEANUP_TIMEOUT, wait_for_children())
            .await
            .map_err(|_elapsed| io::Error::other("some servers are still shutting down"))?;

        match result {
            // Ctrl-C also interrupts the commands that prepare a server, which is not an error.
            Some(Err(error)) if !stop.is_cancelled() => Err(error.into()),
            _ => Ok(()),
        }
    }
}

async fn serve(listener: TcpListener, stop: &CancellationToken) -> Result<(), LabError> {
    let connections = ConnectionLimit::of_process();
    let mut installed = Selection::new()?;
    let lab = Lab::new()?;
    let deployment = loop {
        match Deployment::start(&lab, &mut installed).await {
            Ok(deployment) => break deployment,
            Err(error) => installed.note_failure(error)?,
        }
    };

    let (runner, jobs) = Runner::new();
    let menu = Menu::new(&deployment, &installed);
    let router = routes::router(
        &deployment,
        menu,
        runner.clone(),
        connections.requests_max(),
    )?;
    println!("The demo is running at http://{}/", listener.local_addr()?);
    print_notice(format_args!("Press Ctrl-C to stop it and delete its data."));

    let keep_alive = Duration::from_secs(DEFAULT_KEEP_ALIVE_S);
    tokio::join!(
        http::serve(
            listener,
            router.into(),
            connections,
            keep_alive,
            stop.clone()
        ),
        runner.work(jobs, &deployment),
    );
    Ok(())
}

/// Waits for every child process, including each lab's cleanup script.
async fn wait_for_children() {
    // The call fails when no child is left.
    while let Ok(exited) = wait(WaitOptions::NOHANG) {
        if exited.is_none() {
            tokio::time::sleep(CLEANUP_POLL_INTERVAL).await;
        }
    }
}

fn parse_loopback(address: &str) -> Result<SocketAddr, String> {
    match address.parse::<SocketAddr>() {
        Ok(address) if address.ip().to_canonical().is_loopback() => Ok(address),
        Ok(_) => Err(
            "the demo starts processes without asking for a token, so it needs a \
            loopback address; from another machine, forward the port with ssh -L"
                .to_string(),
        ),
        Err(error) => Err(format!("{error}; write IP:PORT, such as 127.0.0.1:8090")),
    }
}
