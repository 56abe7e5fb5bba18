//! An open-loop spike. Buyers arrive on schedule, whatever the service does, and retry after
//! `Retry-After`. It shares no code with the load generator of `flashlock compare`.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, sleep, sleep_until};

use super::Outcome;
use super::http::{Pool, Response};
use super::load::post;

/// A buyer who has no final response this long after arriving gives up.
const PATIENCE: Duration = Duration::from_secs(60);
/// How often an order is paid, and how often the quiet sale has a buyer.
const BYSTANDER_INTERVAL: Duration = Duration::from_millis(100);

pub struct Spike {
    pub servers: Vec<SocketAddr>,
    pub activity: String,
    pub quiet_activity: String,
    pub buyers: u32,
    /// The time over which the buyers arrive, evenly.
    pub duration: Duration,
}

/// One request. Its times are in seconds since the start of the spike.
pub struct Exchange {
    pub sent_s: f64,
    pub answered_s: f64,
    pub status: u16,
}

#[derive(Default)]
pub struct Observations {
    /// The requests for the oversubscribed sale, in order of their responses.
    pub purchases: Vec<Exchange>,
    pub buyers_who_gave_up: u32,
    /// The times from arrival to the final response, including retries.
    pub losers_s: Vec<f64>,
    pub payments_s: Vec<f64>,
    pub quiet_purchases_s: Vec<f64>,
}

struct Run {
    spike: Spike,
    started: Instant,
    pools: Vec<Pool>,
    /// The path of the latest order.
    latest_order: watch::Sender<Option<String>>,
    observations: RefCell<Observations>,
}

/// Returns the request of a new user for one unit.
pub fn purchase(activity: &str) -> String {
    let user: u64 = rand::random();
    post(
        &format!("/v1/activities/{activity}/orders"),
        &format!(r#"{{"user_id":"{user:016x}","lines":[{{"sku":"tea","quantity":1}}]}}"#),
    )
}

impl Spike {
    /// Runs until every buyer has a final response or has given up.
    pub async fn send(self) -> Outcome<Observations> {
        let (latest_order, orders) = watch::channel(None);
        let server = self.servers[0];
        let quiet_activity = self.quiet_activity.clone();
        // On the buyers' thread, the bystanders would measure the load generator's own queue.
        let (buyers, bystanders) = tokio::try_join!(
            on_own_thread(move || self.run(latest_order)),
            on_own_thread(move || send_bystanders(server, quiet_activity, orders)),
        )?;
        Ok(Observations {
            payments_s: bystanders.payments_s,
            quiet_purchases_s: bystanders.quiet_purchases_s,
            ..buyers
        })
    }

    async fn run(self, latest_order: watch::Sender<Option<String>>) -> io::Result<Observations> {
        let run = Rc::new(Run {
            pools: self.servers.iter().copied().map(Pool::new).collect(),
            spike: self,
            started: Instant::now(),
            latest_order,
            observations: RefCell::default(),
        });
        Rc::clone(&run).send_buyers().await?;
        Ok(run.observations.take())
    }
}

impl Run {
    async fn send_buyers(self: Rc<Self>) -> io::Result<()> {
        let mut buyers = JoinSet::new();
        for number in 0..self.spike.buyers {
            let arrival = self.started + self.spike.duration * number / self.spike.buyers;
            if arrival > Instant::now() {
                sleep_until(arrival).await;
            }
            buyers.spawn_local(Rc::clone(&self).buy(number as usize, arrival));
        }
        join(buyers).await.map(drop)
    }

    async fn buy(self: Rc<Self>, number: usize, arrival: Instant) -> io::Result<()> {
        let request = purchase(&self.spike.activity);
        let pool = &self.pools[number % self.pools.len()];
        loop {
            let response = pool.exchange(&request).await?;
            self.observations.borrow_mut().purchases.push(Exchange {
                sent_s: (response.requested_at - self.started).as_secs_f64(),
                answered_s: self.started.elapsed().as_secs_f64(),
                status: response.status,
            });

            match response.status {
                200 | 201 => drop(self.latest_order.send_replace(response.location)),
                409 => {
                    let waited_s = arrival.elapsed().as_secs_f64();
                    self.observations.borrow_mut().losers_s.push(waited_s);
                }
                _ => {
                    let delay = retry_delay(&response)?;
                    if arrival.elapsed() + delay < PATIENCE {
                        sleep(delay).await;
                        continue;
                    }
                    self.observations.borrow_mut().buyers_who_gave_up += 1;
                }
            }
            return Ok(());
        }
    }
}

/// Pays for new orders and buys in the quiet sale, until the spike has ended.
async fn send_bystanders(
    server: SocketAddr,
    quiet_activity: String,
    mut orders: watch::Receiver<Option<String>>,
) -> io::Result<Observations> {
    let pool = Rc::new(Pool::new(server));
    let mut payments = JoinSet::new();
    let mut purchases = JoinSet::new();
    while let Ok(has_new_order) = orders.has_changed() {
        if has_new_order && let Some(order) = &*orders.borrow_and_update() {
            let transaction: u64 = rand::random();
            let body = format!(r#"{{"provider":"bank","provider_txn":"{transaction}"}}"#);
            let payment = post(&format!("{order}/payments"), &body);
            payments.spawn_local(time(Rc::clone(&pool), payment));
        }
        purchases.spawn_local(time(Rc::clone(&pool), purchase(&quiet_activity)));
        sleep(BYSTANDER_INTERVAL).await;
    }
    Ok(Observations {
        payments_s: join(payments).await?,
        quiet_purchases_s: join(purchases).await?,
        ..Observations::default()
    })
}

/// Returns the seconds until a bystander's request succeeds, or until the bystander gives up.
async fn time(pool: Rc<Pool>, request: String) -> io::Result<f64> {
    let sent = Instant::now();
    loop {
        let response = pool.exchange(&request).await?;
        if response.status < 300 || sent.elapsed() > PATIENCE {
            return Ok(sent.elapsed().as_secs_f64());
        }
        sleep(retry_delay(&response)?).await;
    }
}

/// Returns `Retry-After` with up to a tenth of jitter, and fails if the response has none.
fn retry_delay(response: &Response) -> io::Result<Duration> {
    let unexpected = || io::Error::other(format!("unexpected {response:?}"));
    let seconds = f64::from(response.retry_after_s.ok_or_else(unexpected)?);
    Ok(Duration::from_secs_f64(
        seconds * rand::random_range(1.0..1.1),
    ))
}

async fn on_own_thread<F: Future<Output = io::Result<Observations>>>(
    start: impl FnOnce() -> F + Send + 'static,
) -> io::Result<Observations> {
    let thread = tokio::task::spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        LocalSet::new().block_on(&runtime, start())
    });
    thread.await?
}

async fn join<T: 'static>(tasks: JoinSet<io::Result<T>>) -> io::Result<Vec<T>> {
    tasks.join_all().await.into_iter().collect()
}
