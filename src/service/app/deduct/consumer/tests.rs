//! Seeded interleavings of the queue's steps, on a real Redis and SQLite.

use std::collections::BTreeMap;
use std::process::Stdio;

use flashlock_lock::redis::Master;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use redis::{Cmd, cmd};
use serde_json::json;
use uuid::Uuid;

use super::*;
use crate::domain::activity::{Activity, Sku};
use crate::domain::order::{Line, OrderId, OrderState};
use crate::gate::{self, Admission, OrderStream, Reading, Redis, Server};
use crate::store::{Connector, GateView, Store};
use crate::strategy::Servers;

const STOCK: i64 = 40;
const STEPS: usize = 200;

#[derive(Default)]
enum ConsumerState {
    #[default]
    Idle,
    Delivered(Vec<Delivery>),
    Committed(Vec<Delivery>),
}

#[derive(Default)]
enum ReconcilerState {
    #[default]
    Idle,
    ReadRedis(Reading),
    ReadDatabase(Reading, GateView),
}

struct Simulation {
    rng: StdRng,
    sale: OpenSale,
    queue: OrderStream,
    consumers: [ConsumerState; 2],
    reconciler: ReconcilerState,
    /// The serialized keys to which a data loss returns. At first, it loses everything.
    checkpoint: BTreeMap<String, Vec<u8>>,
    has_lost_data: bool,
    accepted: Vec<OrderId>,
}

#[tokio::test]
async fn the_invariant_holds_in_seeded_interleavings() {
    let directory = tempfile::tempdir().unwrap();
    let _redis = tokio::process::Command::new("redis-server")
        .args(["--port", "0", "--unixsocket", "redis", "--save", ""])
        .current_dir(&directory)
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let path = directory.path().display();
    let master = Master::new(format!("unix://{path}/redis")).unwrap();
    let mut redis = Redis::new(Server::One(Box::new(master)), Duration::from_secs(30));
    let started = async {
        while cmd("PING").exec_async(&mut redis).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), started)
        .await
        .unwrap();
    let store = Store::open(
        Connector::new(&format!("sqlite:{path}/sale.db")).unwrap(),
        2,
    )
    .await
    .unwrap();
    let servers = Servers::for_unit_tests(store.connector(), Some(redis));

    for seed in 0..12 {
        println!("seed {seed}");
        let mut simulation = Simulation::new(seed, &store, &servers).await;
        for _ in 0..STEPS {
            match simulation.rng.random_range(0..40) {
                0..12 => simulation.admit().await,
                n @ 12..28 => simulation.advance_consumer(n % 2).await,
                n @ 28..30 => simulation.consumers[n % 2] = ConsumerState::Idle,
                30..32 => simulation.save_checkpoint().await,
                32 if seed % 4 >= 2 => simulation.lose_data().await,
                _ => simulation.advance_reconciler().await,
            }
            simulation.check_invariant().await;
        }
        simulation.drain_and_check().await;
    }
}

impl Simulation {
    async fn new(seed: u64, store: &Store, servers: &Servers) -> Self {
        let strategy = ["redis-lua", "redis-watch"][seed as usize % 2];
        let activity: Activity = serde_json::from_value(json!({
            "strategy": strategy,
            "booking": "async",
            "skus": [{"sku": "C", "stock": STOCK}, {"sku": "C#", "stock": STOCK}],
            "opens_at": "2000-01-01T00:00:00Z",
            "closes_at": "3000-01-01T00:00:00Z",
        }))
        .unwrap();
        store.create_activity(&activity).await.unwrap();
        let app = App::new(store.clone(), servers.clone(), None);
        let sale = OpenSale::new(Arc::new(activity), &app).unwrap();
        let queue = sale.backlog().unwrap().queue.clone();
        gate::reconcile_shard(store, std::slice::from_ref(&queue.gate))
            .await
            .unwrap();
        Self {
            rng: StdRng::seed_from_u64(seed),
            sale,
            queue,
            consumers: Default::default(),
            reconciler: ReconcilerState::Idle,
            checkpoint: BTreeMap::new(),
            has_lost_data: false,
            accepted: Vec::new(),
        }
    }

    /// Users repeat, with the same key or another one.
    async fn admit(&mut self) {
        let number: usize = self.rng.random_range(0..80);
        let user = format!("u{}", number / 2).try_into().unwrap();
        let id = OrderId::new(self.sale.activity.id, &user, &number.to_string());
        let lines = self.sale.activity.skus[number % 2..]
            .iter()
            .map(|stock| Line {
                sku: stock.sku.clone(),
                quantity: 1 + number as i64 % 3 / 2,
            });
        let order = [Arc::new(NewOrder::new(id, user, lines.collect()).unwrap())];

        let method = self.sale.activity.strategy.gate_method().unwrap();
        if method
            .enqueue(&self.queue, 1000, &order)
            .await
            .unwrap()
            .unwrap()
            == [Admission::Admitted]
        {
            self.accepted.push(id);
        }
    }

    async fn advance_consumer(&mut self, n: usize) {
        self.consumers[n] = match std::mem::take(&mut self.consumers[n]) {
            ConsumerState::Idle => {
                // Reclaiming at once also takes the entries of a live consumer.
                let idle = Duration::from_hours(self.rng.random_range(0..3));
                ConsumerState::Delivered(self.queue.deliver(&n.to_string(), 3, idle).await.unwrap())
            }
            ConsumerState::Delivered(batch) => {
                let orders: Vec<_> = batch
                    .iter()
                    .map(|entry| entry.order.clone().unwrap())
                    .collect();
                self.sale
                    .book_accepted(&self.queue.gate, &orders)
                    .await
                    .unwrap();
                ConsumerState::Committed(batch)
            }
            ConsumerState::Committed(batch) => {
                self.queue.acknowledge(&batch).await.unwrap();
                ConsumerState::Idle
            }
        };
    }

    async fn advance_reconciler(&mut self) {
        let gate = &self.queue.gate;
        self.reconciler = match std::mem::take(&mut self.reconciler) {
            ReconcilerState::Idle => {
                let mut readings = Reading::of(std::slice::from_ref(gate)).await.unwrap();
                ReconcilerState::ReadRedis(readings.remove(0).unwrap())
            }
            ReconcilerState::ReadRedis(reading) => {
                let purchases: Vec<Uuid> = reading.purchases().collect();
                let views = self
                    .sale
                    .store
                    .gate_views(&[gate.activity], &purchases)
                    .await;
                ReconcilerState::ReadDatabase(reading, views.unwrap().pop_first().unwrap().1)
            }
            ReconcilerState::ReadDatabase(reading, view) => {
                let corrections = gate.reconcile(&reading, &view).await.unwrap().corrections;
                assert!(
                    self.has_lost_data || corrections.is_empty(),
                    "{corrections:?}"
                );
                ReconcilerState::Idle
            }
        };
    }

    fn keys(&self) -> [String; 5] {
        let OrderStream {
            gate,
            stream,
            index,
            state,
        } = self.queue.clone();
        [gate.left, gate.buyers, stream, index, state]
    }

    async fn save_checkpoint(&mut self) {
        self.checkpoint.clear();
        for key in self.keys() {
            if let Some(value) = self.queue.gate.query(cmd("DUMP").arg(&key)).await.unwrap() {
                self.checkpoint.insert(key, value);
            }
        }
    }

    async fn lose_data(&mut self) {
        let gate = &self.queue.gate;
        gate.query::<()>(&Cmd::del(&self.keys())).await.unwrap();
        for (key, value) in &self.checkpoint {
            gate.query::<()>(cmd("RESTORE").arg((key, 0, value)))
                .await
                .unwrap();
        }
        self.has_lost_data = true;
        // Whatever has survived must still be settled.
        let entries = self.queue.oldest(1000).await.unwrap();
        self.accepted = entries.iter().map(|entry| entry.order.id).collect();
    }

    /// Compares the totals and the counts with a full scan of the stream.
    async fn check_invariant(&self) {
        let entries = self.queue.oldest(1000).await.unwrap();
        let orders: Vec<_> = entries
            .into_iter()
            .map(|entry| Arc::new(entry.order))
            .collect();
        let indexed: usize = self
            .queue
            .gate
            .query(&Cmd::hlen(&self.queue.index))
            .await
            .unwrap();
        assert_eq!(indexed, orders.len());

        let totals = self.queue.totals().await.unwrap();
        let redis = self.queue.inspect().await.unwrap();
        let activity = self.sale.activity.id;
        let known = self
            .sale
            .store
            .orders_of(Lane::Shared, activity, &orders)
            .await
            .unwrap();
        let mut unbooked = orders.clone();
        unbooked.retain(|order| known.iter().all(|known| known.id != order.id));

        for book in self.sale.store.books(activity).await.unwrap() {
            let sku = &book.sku;
            assert!(
                book.held <= STOCK && book.held + book.available == STOCK,
                "{book:?}"
            );
            assert_eq!(
                totals.waiting(sku),
                units(&orders[redis.pending.len()..], sku)
            );
            if !self.has_lost_data {
                assert_eq!(
                    redis.counts[&*gate::field::count(sku)],
                    book.available - units(&unbooked, sku)
                );
            }
        }
    }

    async fn drain_and_check(&mut self) {
        for _ in 0..STEPS {
            if self.queue.depth().await.unwrap() > 0 {
                self.advance_consumer(0).await;
            }
        }
        assert_eq!(self.queue.depth().await.unwrap(), 0);

        assert!(self.has_lost_data || self.accepted.len() > 10);
        for id in &self.accepted {
            let order = self.sale.store.order(*id).await.unwrap().unwrap();
            assert!(self.has_lost_data || order.status == OrderState::PendingPayment);
        }

        // One reconciliation restores the whole invariant.
        gate::reconcile_one(&self.sale.store, &self.queue.gate)
            .await
            .unwrap();
        self.has_lost_data = false;
        self.check_invariant().await;
    }
}

fn units(orders: &[Arc<NewOrder>], sku: &Sku) -> i64 {
    let lines = orders.iter().flat_map(|order| &order.lines);
    lines
        .filter(|line| line.sku == *sku)
        .map(|line| line.quantity)
        .sum()
}
