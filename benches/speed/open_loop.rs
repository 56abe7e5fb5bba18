//! An open-loop spike. Buyers arrive on schedule, whatever the service does, and retry after
//! `Retry-After`. It shares no code with the load generator of `flashlock compare`.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::Outcome;
use super::http::{Connection, Response};
use super::load::post;

/// A buyer who has no final response this long after arriving gives up.
const PATIENCE: Duration = Duration::from_secs(60);
/// The connections to each process. Two such pools fit into 20,000 file descriptors.
const CONNECTIONS_MAX: usize = 9_000;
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

struct Pool {
    server: SocketAddr,
    idle: RefCell<Vec<Connection>>,
    permits: Semaphore,
}

struct Run {
    spike: Spike,
    started: Instant,
    pools: Vec<Pool>,
    /// Payments and the quiet sale do not wait for the spike's connections.
    bystander_pool: Pool,
    /// The paths of unpaid orders.
    unpaid: RefCell<Vec<String>>,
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
    /// Runs on one thread until every buyer has a final response or has given up.
    pub async fn send(self) -> Outcome<Observations> {
        let thread = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            LocalSet::new().block_on(&runtime, self.run())
        });
        Ok(thread.await??)
    }

    async fn run(self) -> io::Result<Observations> {
        let run = Rc::new(Run {
            pools: self.servers.iter().copied().map(Pool::new).collect(),
            bystander_pool: Pool::new(self.servers[0]),
            spike: self,
            started: Instant::now(),
            unpaid: RefCell::default(),
            observations: RefCell::default(),
        });

        let buyers = tokio::task::spawn_local(Rc::clone(&run).send_buyers());
        let mut bystanders = JoinSet::new();
        while !buyers.is_finished() {
            bystanders.spawn_local(Rc::clone(&run).pay());
            bystanders.spawn_local(Rc::clone(&run).buy_quietly());
            sleep(BYSTANDER_INTERVAL).await;
        }
        buyers.await??;
        join(bystanders).await?;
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
        join(buyers).await
    }

    async fn buy(self: Rc<Self>, number: usize, arrival: Instant) -> io::Result<()> {
        let request = purchase(&self.spike.activity);
        let pool = &self.pools[number % self.pools.len()];
        loop {
            let sent_s = self.started.elapsed().as_secs_f64();
            let response = pool.exchange(&request).await?;
            self.observations.borrow_mut().purchases.push(Exchange {
                sent_s,
                answered_s: self.started.elapsed().as_secs_f64(),
                status: response.status,
            });

            match response.status {
                200 | 201 => self.unpaid.borrow_mut().extend(response.location),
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

    async fn pay(self: Rc<Self>) -> io::Result<()> {
        let Some(order) = self.unpaid.borrow_mut().pop() else {
            return Ok(());
        };
        let transaction: u64 = rand::random();
        let body = format!(r#"{{"provider":"bank","provider_txn":"{transaction}"}}"#);
        let took_s = self
            .time(&post(&format!("{order}/payments"), &body))
            .await?;
        self.observations.borrow_mut().payments_s.push(took_s);
        Ok(())
    }

    async fn buy_quietly(self: Rc<Self>) -> io::Result<()> {
        let took_s = self.time(&purchase(&self.spike.quiet_activity)).await?;
        self.observations
            .borrow_mut()
            .quiet_purchases_s
            .push(took_s);
        Ok(())
    }

    /// Returns the seconds until a bystander's request succeeds, or until the bystander gives up.
    async fn time(&self, request: &str) -> io::Result<f64> {
        let sent = Instant::now();
        loop {
            let response = self.bystander_pool.exchange(request).await?;
            if response.status < 300 || sent.elapsed() > PATIENCE {
                return Ok(sent.elapsed().as_secs_f64());
            }
            sleep(retry_delay(&response)?).await;
        }
    }
}

impl Pool {
    fn new(server: SocketAddr) -> Self {
        Self {
            server,
            idle: RefCell::default(),
            permits: Semaphore::new(CONNECTIONS_MAX),
        }
    }

    async fn exchange(&self, request: &str) -> io::Result<Response> {
        let _permit = self.permits.acquire().await.map_err(io::Error::other)?;
        let idle = self.idle.borrow_mut().pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => timeout(PATIENCE, Connection::open(self.server)).await??,
        };
        let response = timeout(PATIENCE, connection.exchange(request)).await??;
        self.idle.borrow_mut().push(connection);
        Ok(response)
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

async fn join(mut tasks: JoinSet<io::Result<()>>) -> io::Result<()> {
    while let Some(result) = tasks.join_next().await {
        result??;
    }
    Ok(())
}
