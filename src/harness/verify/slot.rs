//! Runs experiments one after another on a testbed, which is replaced when it may be damaged.

use super::adapter::{AdapterError, Problem};
use super::record::{Check, CheckResult, Finding, Limit};
use super::testbed::{AdapterTestbed, Setup, Site, Stop};

/// The number of experiments that run concurrently. They spend most of their time waiting for leases.
pub(super) const TESTBEDS_MAX: usize = 5;

/// A testbed that is fit for the next experiment, if there is one.
pub(super) type Slot<'a> = Option<AdapterTestbed<'a>>;

/// Returns a testbed with `setup` and a new lock. Starts one unless `slot` has it.
async fn prepare<'a, 'b>(
    site: Site<'a>,
    slot: &'b mut Slot<'a>,
    setup: Setup,
) -> Result<&'b AdapterTestbed<'a>, Stop> {
    slot.take_if(|testbed| testbed.setup != setup);
    let testbed = match slot {
        Some(testbed) => testbed,
        None => slot.insert(AdapterTestbed::start(site, setup).await?),
    };
    testbed.reset().await?;
    Ok(testbed)
}

/// Runs the `experiment` of `check` once. Its testbed stays in `slot` only if it is fit for the next check.
pub(super) async fn attempt<'a>(
    site: Site<'a>,
    slot: &mut Slot<'a>,
    check: Check,
    setup: Setup,
    experiment: impl AsyncFnOnce(&AdapterTestbed<'a>) -> Result<(), Stop>,
) -> Result<CheckResult, AdapterError> {
    let result = async { experiment(prepare(site, slot, setup).await?).await }.await;
    let finding = match result {
        Ok(()) => Finding::Pass,
        Err(Stop::Found(finding)) => finding,
        Err(Stop::Adapter(error)) => match error.problem {
            Problem::Broken(_) | Problem::Exited(_) => return Err(error),
            // Under a fault, it may be the library that hangs.
            Problem::Silent { .. } | Problem::Library { .. } => {
                Finding::Inconclusive(error.to_string())
            }
        },
    };

    let mut timeline = Vec::new();
    if let Some(testbed) = slot {
        if finding != Finding::Limit(Limit::ExitsOnFailure) {
            testbed.check_adapters()?;
        }
        timeline = testbed.take_timeline();
    }
    slot.take_if(|testbed| finding != Finding::Pass || testbed.has_killed.get());
    Ok(CheckResult {
        check,
        finding,
        lease_ms: setup.lease_ms,
        timeline,
    })
}
