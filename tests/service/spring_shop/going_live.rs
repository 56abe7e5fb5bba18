//! The guide's steps for going live, and its way back, run while buyers arrive. The controls leave
//! out a step, and show the harm that it prevents.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use sqlx::{AnyConnection, Connection};

use super::{SpringShop, create_database};
use crate::audit::java::{RECIPES_SHOP, build_recipes_shop};
use crate::docs::{CONVERSION_GUIDE, code_block_with, read};
use crate::service::java_shop::Database;
use crate::service::shop::{eventually, final_answer};

/// This lasts through all steps, however slow they are, because each admits only so many buyers.
const STOCK: usize = 2000;
const BUYERS_PER_STEP: i64 = 200;
const CLIENTS: usize = 8;
const PAUSE_BETWEEN_BUYERS: Duration = Duration::from_millis(100);
const WINNERS_PER_STEP: usize = 50;

/// A sale of product 1, behind a load balancer.
struct Sale {
    database: Database,
    jdbc_url: String,
    redis: Node,
    stock: usize,
    /// The balancer's processes. Without any, it responds with 503.
    route: RefCell<Vec<Rc<SpringShop>>>,
    requests: Cell<usize>,
    last_user: Cell<i64>,
    /// Until the steps are done, buyers after this one wait for the next step.
    last_admitted: Cell<i64>,
    told_they_won: RefCell<BTreeSet<i64>>,
}

impl Sale {
    async fn open(stock: usize) -> Self {
        build_recipes_shop();
        let (database, jdbc_url) = create_database(&MYSQL).await;
        let product =
            format!("INSERT INTO products (id, stock, user_limit) VALUES (1, {stock}, 1)");
        database.session(&product).await;
        let mut redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
        Self {
            database,
            jdbc_url,
            redis: redis.remove(0),
            stock,
            route: RefCell::default(),
            requests: Cell::default(),
            last_user: Cell::default(),
            last_admitted: Cell::default(),
            told_they_won: RefCell::default(),
        }
    }

    async fn start(&self, design: &str) -> Rc<SpringShop> {
        let arguments = [
            format!("--spring.datasource.url={}", self.jdbc_url),
            format!("--shop.design={design}"),
            format!("--shop.redis-url={}", self.redis.url()),
        ];
        Rc::new(SpringShop::start(RECIPES_SHOP, &arguments).await)
    }

    fn route_to(&self, shops: &[&Rc<SpringShop>]) {
        *self.route.borrow_mut() = shops.iter().copied().cloned().collect();
    }

    /// Returns the final status of a user's purchase. A failed request is repeated.
    async fn buy(&self, user: i64) -> u16 {
        let path = format!("/orders?product=1&user={user}");
        let attempt = async |_| {
            let turn = self.requests.replace(self.requests.get() + 1);
            let route = self.route.borrow().clone();
            match turn.checked_rem(route.len()) {
                Some(index) => route[index].post_once(&path, user).await,
                None => super::failed(503),
            }
        };
        let status = final_answer(attempt).await.status;
        if status < 300 {
            self.told_they_won.borrow_mut().insert(user);
        }
        status
    }

    async fn next_buyer(&self) -> u16 {
        self.last_user.set(self.last_user.get() + 1);
        self.buy(self.last_user.get()).await
    }

    /// Runs `steps` while buyers arrive, and then sells the rest.
    async fn sell_during(&self, steps: impl Future<Output = ()>) {
        let is_done = Cell::new(false);
        let client = async |_| {
            while !is_done.get() {
                if self.last_user.get() < self.last_admitted.get() {
                    self.next_buyer().await;
                }
                tokio::time::sleep(PAUSE_BETWEEN_BUYERS).await;
            }
            while self.next_buyer().await != 409 {}
        };
        let operator = async {
            steps.await;
            is_done.set(true);
        };
        tokio::join!(join_all((0..CLIENTS).map(client)), operator);
    }

    /// Waits for new winners, and checks that the earlier ones still have their orders. Most of
    /// the buyers that this admits arrive during the steps that follow.
    async fn keep_selling(&self) {
        self.last_admitted
            .set(self.last_user.get() + BUYERS_PER_STEP);
        let earlier = self.told_they_won.borrow().clone();
        eventually("more buyers win", async || {
            self.told_they_won.borrow().len() >= earlier.len() + WINNERS_PER_STEP
        })
        .await;
        for user in earlier.into_iter().step_by(10) {
            assert!(matches!(self.buy(user).await, 200 | 202), "user {user}");
        }
    }

    /// Runs the page's command that contains `words`.
    async fn run_printed(&self, words: &str) -> String {
        let page = read(CONVERSION_GUIDE);
        let command = code_block_with(&page, "sh", words).replace("redis-cli", "redis-cli -h $IP");
        self.redis.sh(&command).await.unwrap()
    }

    async fn is_drained(&self) -> bool {
        let groups = self.run_printed("XINFO GROUPS").await;
        groups.contains("pending\n0\n") && groups.contains("lag\n0\n")
    }

    /// Keeps the consumers from booking, until the connection is closed.
    async fn lock_stock_row(&self) -> AnyConnection {
        let lock = "BEGIN; SELECT stock FROM products FOR UPDATE";
        self.database.session(lock).await
    }

    async fn users_with_orders(&self) -> Vec<i64> {
        let users = "SELECT user_id FROM orders ORDER BY 1";
        self.database.numbers(users).await
    }

    async fn assert_exact(&self) {
        let users = self.users_with_orders().await;
        assert_eq!(users.len(), self.stock);
        assert!(self.told_they_won.borrow().iter().eq(&users));
    }
}

mod alone {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs Maven and MySQL"]
    async fn a_shop_with_a_queue_goes_live_and_back_during_a_sale() {
        let sale = Sale::open(STOCK).await;
        let (old, other_old, new, other_new) = tokio::join!(
            sale.start("queue"),
            sale.start("queue"),
            sale.start("batch"),
            sale.start("batch"),
        );
        sale.route_to(&[&old, &other_old]);

        sale.sell_during(async {
            sale.keep_selling().await;
            let backlog = sale.lock_stock_row().await;
            sale.keep_selling().await;

            sale.route_to(&[]);
            sale.run_printed("HSET").await;
            // This request was already on its way to an old process.
            let late = old.post("/orders?product=1&user=-1", 0).await;
            assert_eq!(late.status, 409);
            assert!(!sale.is_drained().await);
            backlog.close().await.unwrap();
            eventually("the queue is drained", async || sale.is_drained().await).await;
            sale.route_to(&[&new, &other_new]);
            tokio::join!(old.process.stop(), other_old.process.stop());
            sale.keep_selling().await;

            old.restart().await;
            sale.route_to(&[]);
            tokio::join!(new.process.stop(), other_new.process.stop());
            sale.run_printed("DEL").await;
            sale.route_to(&[&old]);
            sale.keep_selling().await;
        })
        .await;

        eventually("the queue is drained", async || sale.is_drained().await).await;
        sale.assert_exact().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs Maven and MySQL"]
    async fn a_rolling_deployment_from_a_queue_promises_units_twice_and_abandons_orders() {
        let sale = Sale::open(20).await;
        let (old, new) = tokio::join!(sale.start("queue"), sale.start("batch"));
        let backlog = sale.lock_stock_row().await;
        sale.route_to(&[&old]);
        while sale.next_buyer().await != 409 {}
        old.process.stop().await;
        backlog.close().await.unwrap();

        sale.route_to(&[&new]);
        while sale.next_buyer().await != 409 {}
        assert_eq!(sale.told_they_won.borrow().len(), 40);
        assert_eq!(sale.users_with_orders().await.len(), 20);
        assert!(!sale.is_drained().await);
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs Maven and MySQL"]
    async fn a_shop_with_a_lock_and_a_conditional_update_rolls_forward_and_back_during_a_sale() {
        let sale = Sale::open(STOCK).await;
        let (old, new) = tokio::join!(sale.start("lock"), sale.start("batch"));
        sale.route_to(&[&old]);

        sale.sell_during(async {
            sale.keep_selling().await;
            sale.route_to(&[&old, &new]);
            sale.keep_selling().await;
            sale.route_to(&[&new]);
            old.process.stop().await;
            sale.keep_selling().await;

            old.restart().await;
            sale.route_to(&[&old, &new]);
            sale.keep_selling().await;
            sale.route_to(&[&old]);
            new.process.stop().await;
            sale.keep_selling().await;

            // Both designs then compete for the last units.
            new.restart().await;
            sale.route_to(&[&old, &new]);
        })
        .await;
        sale.assert_exact().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs Maven and MySQL"]
    async fn a_lock_holder_that_stores_a_count_oversells_next_to_a_new_process() {
        let sale = Sale::open(2).await;
        sale.route_to(&[&sale.start("batch").await]);

        let stock = sale.database.numbers("SELECT stock FROM products").await[0];
        sale.next_buyer().await;
        let holders_write = format!(
            "INSERT INTO orders (user_id, idempotency_key, product_id, quantity) VALUES (-1, 'k', 1, 1);
             UPDATE products SET stock = {}",
            stock - 1
        );
        sale.database.session(&holders_write).await;

        while sale.next_buyer().await != 409 {}
        assert_eq!(sale.users_with_orders().await.len(), 3);
    }
}
