//! What the examples have in common: where the server is, and work under its lock.

use std::error::Error;
use std::time::Duration;

use flashlock::lock::{AcquireError, LockClient, LockOptions, ReleaseError};
use tokio::time::sleep;

/// The URLs on the command line, or those that a server on this machine has as a rule.
pub(crate) fn urls(usual: &[&str]) -> Vec<String> {
    let given: Vec<String> = std::env::args().skip(1).collect();
    if given.is_empty() {
        usual.iter().map(ToString::to_string).collect()
    } else {
        given
    }
}

/// Two clients, as two processes would have them, write a report in turn.
pub(crate) async fn write_reports(client: impl Fn() -> LockClient) -> Result<(), Box<dyn Error>> {
    let (ann, ben) = (client(), client());
    tokio::try_join!(write_report("ann", ann), write_report("ben", ben))?;
    Ok(())
}

async fn write_report(who: &str, locks: LockClient) -> Result<(), Box<dyn Error>> {
    let locks = locks.with(LockOptions {
        wait: Duration::from_secs(10),
        ..LockOptions::default()
    });
    for _ in 0..3 {
        let guard = match locks.acquire(&"report".parse()?).await {
            Ok(guard) => guard,
            Err(AcquireError::Busy) => {
                println!("{who}: another writes it");
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        println!(
            "{who}: acquired, with the token {:?}",
            guard.fencing_token()
        );
        tokio::select! {
            () = sleep(Duration::from_millis(200)) => println!("{who}: written"),
            () = guard.lost() => println!("{who}: the lock is lost, and the rest is left undone"),
        }
        match guard.release().await {
            Ok(()) => println!("{who}: released"),
            Err(ReleaseError::NotOwner) => {
                println!("{who}: the lease ended before; look at what was written")
            }
            Err(error @ ReleaseError::Pending(_)) => println!("{who}: {error}"),
        }
    }
    Ok(())
}
