//! Three of RedLock's five nodes come back without their data, and trust their log that nothing is missing.

use super::*;

#[rustfmt::skip]
pub(super) const REDLOCK_AMNESIA: Fault = Fault {
    name: "redlock_amnesia",
    cells: &[
        cells(Quick, &["redlock"], &["none"],  WRITE, Oversells, "UPDATE 1", "another has a majority, too"),
        cells(Full,  &["redlock"], &["lease"], WRITE, Oversells, "UPDATE 1", "its own clock is right, and a majority forgot"),
        cells(Quick, &["redlock"], &["fence"], WRITE, Holds,     "UPDATE 0", "another has claimed the stock"),
    ],
    strike: |stage| Box::pin(async {
        for (n, node) in stage.lock_servers.iter().enumerate().take(3) {
            node.process.kill();
            stage.beside_lock(n, "rm -r appendonlydir").await?;
            node.restart().await?;
        }
        Ok(())
    }),
    ..FORGETTING
};
