//! A process keeps a lock for its own callers only for as long as its turn lasts.

use std::time::Duration;

use flashlock::lock::backend::{Answer, Backend, Claim};
use flashlock::lock::database::Database;
use flashlock::lock::redis::Redis;
use flashlock::lock::redlock::RedLock;
use tokio::time::{Instant, sleep};

use super::backend::pool;
use super::bed::Testbed;

const SHORT_TURN: Duration = Duration::from_millis(10);
const LONG_TURN: Duration = Duration::from_secs(600);
/// Every backend leaves a released lock to other processes for longer than this.
const YIELD_MIN: Duration = Duration::from_millis(10);

fn process(bed: &Testbed) -> Box<dyn Backend> {
    let urls = &bed.servers.urls;
    match bed.backend.name {
        "redis" => Box::new(Redis::new(urls[0].as_str(), "t:", Duration::from_secs(1)).unwrap()),
        "redlock" => Box::new(RedLock::new(urls, "t:").unwrap()),
        _ => Box::new(Database::new(pool(&urls[0]))),
    }
}

fn claim(bed: &Testbed) -> Claim {
    Claim {
        name: bed.name.clone(),
        owner: format!("{:032x}", rand::random::<u128>()),
        ttl: Duration::from_secs(10),
        token: None,
        key: None,
        refusals: 0,
    }
}

/// Retries until the lock is granted or known to be held, and returns whether it was granted.
async fn is_granted(process: &dyn Backend, claim: &mut Claim) -> bool {
    loop {
        match process.acquire(claim).await.unwrap() {
            Answer::Granted => return true,
            Answer::Busy(_) if claim.refusals > 2 => return false,
            Answer::Busy(_) => {}
            Answer::Wait(retry) => retry.await,
        }
        claim.refusals += 1;
    }
}

pub(crate) async fn hand_over_ends_with_the_turn(bed: Testbed) {
    let local = process(&bed);
    let other = process(&bed);
    let mut first = claim(&bed);
    let mut waiter = claim(&bed);
    assert!(is_granted(&*local, &mut first).await);

    for _ in 0..20 {
        let [mut second, mut third] = [(); 2].map(|()| claim(&bed));
        assert!(!is_granted(&*other, &mut waiter).await);
        sleep(SHORT_TURN * 2).await;

        let handed = local.hand_over_within(&first, &mut second, LONG_TURN).await;
        assert!(
            matches!(handed, (Ok(true), Ok(Answer::Granted))),
            "{handed:?}"
        );
        assert!(second.token > first.token || !bed.backend.has_tokens);
        assert!(!local.renew(&first).await.unwrap());

        let started_at = Instant::now();
        let (released, answer) = local
            .hand_over_within(&second, &mut third, SHORT_TURN)
            .await;
        assert!(released.unwrap());
        if !matches!(answer.unwrap(), Answer::Granted) {
            return;
        }
        // This waiter does not poll, so a call that outlasts the yield rightly gets the lock again.
        let took = started_at.elapsed();
        assert!(took > YIELD_MIN, "granted again after {took:?}");
        first = third;
    }
    panic!("the process never gave up the lock");
}
