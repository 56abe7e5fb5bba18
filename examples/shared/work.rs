//! The argument handling and the workload that the examples share.

use std::error::Error;
use std::time::Duration;

use flashlock::lock::{AcquireError, LockClient, LockOptions, ReleaseError};
use tokio::time::sleep;

/// Returns the URLs on the command line, or `defaults` if there are none.
pub(crate) fn urls(defaults: &[&str]) -> Vec<String> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.is_empty() {
        defaults.iter().map(ToString::to_string).collect()
    } else {
        arguments
    }
}

/// Runs two independent clients, standing in for two processes, that take turns writing a report.
pub(crate) async fn write_reports(client: impl Fn() -> LockClient) -> Result<(), Box<dyn Error>> {
    let ann = client();
    let ben = client();
    tokio::try_join!(write_report("ann", ann), write_report("ben", ben))?;
    Ok(())
}

async fn write_report(worker: &str, locks: LockClient) -> Result<(), Box<dyn Error>> {
    let locks = locks.with(LockOptions {
        wait: Duration::from_secs(10),
        ..LockOptions::default()
    });

    for _ in 0..3 {
        let guard = match locks.acquire(&"report".parse()?).await {
            Ok(guard) => guard,
            Err(AcquireError::Busy) => {
                println!("{worker}: another client holds the lock");
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        println!(
            "{worker}: acquired with fencing token {:?}",
            guard.fencing_token()
        );

        tokio::select! {
            () = sleep(Duration::from_millis(200)) => println!("{worker}: written"),
            () = guard.lost() => println!("{worker}: lost the lock and stopped writing"),
        }

        match guard.release().await {
            Ok(()) => println!("{worker}: released"),
            Err(ReleaseError::NotOwner) => {
                println!("{worker}: the lease expired before the release; verify the report")
            }
            Err(error @ ReleaseError::Pending(_)) => println!("{worker}: {error}"),
        }
    }
    Ok(())
}
