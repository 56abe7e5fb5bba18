//! What the guide's recipes answer to retries, races and errors.

use std::collections::HashSet;

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use futures::future::join_all;
use sqlx::AnyConnection;

use super::guide::Answer::{self, Order, SoldOut, TryAgain};
use super::guide::{Buyer, Guide, Handled, buyers, send, transact};
use crate::service::java_shop::Database;
use crate::service::shop::{eventually, lock_waits};

struct Shop {
    guide: Guide,
    database: Database,
    product: i64,
}

impl Shop {
    async fn connect(&self) -> AnyConnection {
        self.database.session(&self.guide.settings).await
    }

    async fn open_sale(&mut self, stock: i64) {
        self.product += 1;
        self.database
            .session(&format!(
                "INSERT INTO products VALUES ({}, {stock})",
                self.product
            ))
            .await;
    }

    async fn buy(&self, users: &[i64]) -> Handled {
        self.guide
            .buy(&mut self.connect().await, self.product, users)
            .await
    }

    async fn cancel(&self, answer: Answer) -> bool {
        let Order(order) = answer else {
            panic!("{answer:?}")
        };
        let buyer = [Buyer { user: 0, order }];
        transact(
            &mut self.connect().await,
            &self.guide.cancellation,
            self.product,
            &buyer,
        )
        .await
        .unwrap()
    }

    /// Returns the connection of a purchase that lacks only its commit.
    async fn uncommitted_purchase(&self, user: i64) -> AnyConnection {
        let mut script = self.guide.conditional_update.clone();
        script.0.pop_back();
        let mut connection = self.database.session("SELECT 1").await;
        assert!(
            transact(&mut connection, &script, self.product, &buyers([user]))
                .await
                .unwrap()
        );
        connection
    }

    /// Runs concurrent batches that read before the purchase of `user` commits, and write after it.
    /// Their sessions have no timeouts, which a busy machine could exceed.
    async fn race(&self, user: i64, batches: &[&[i64]]) -> Vec<Handled> {
        let mut rival = self.uncommitted_purchase(user).await;
        let connect = async || self.database.session("SELECT 1").await;
        let commit = async {
            let are_waiting = async || lock_waits(&mut connect().await).await >= batches.len();
            eventually("the batches wait for the rival", are_waiting).await;
            send(&mut rival, "COMMIT").await.unwrap();
        };
        let buy = async |users: &&[i64]| {
            self.guide
                .buy(&mut connect().await, self.product, users)
                .await
        };
        tokio::join!(join_all(batches.iter().map(buy)), commit).0
    }

    async fn assert_books(&self, left: i64, sold: i64) {
        let books = format!(
            "SELECT stock FROM products WHERE id = {0} UNION ALL
             SELECT COUNT(*) FROM orders WHERE product_id = {0} AND state <> 'cancelled'",
            self.product
        );
        assert_eq!(self.database.numbers(&books).await, [left, sold]);
    }

    async fn a_double_click_and_a_retry_after_the_sell_out_receive_their_order(&mut self) {
        self.open_sale(2).await;
        let Handled { answers, errors } = self.buy(&[3, 3, 2, 1]).await;
        assert!(matches!(answers[..], [Order(a), Order(b), Order(_), SoldOut] if a == b));
        assert!(errors.is_empty(), "{errors:?}");
        assert_eq!(self.buy(&[3]).await.answers, answers[..1]);
        assert_eq!(self.buy(&[3, 3, 2, 1]).await.answers, answers);
        self.assert_books(0, 2).await;
    }

    async fn a_cancellation_returns_one_unit_which_the_user_can_buy_again(&mut self) {
        self.open_sale(1).await;
        for _ in 0..3 {
            let answer = self.buy(&[1]).await.answers[0];
            self.assert_books(0, 1).await;
            let (first, second) = tokio::join!(self.cancel(answer), self.cancel(answer));
            assert_ne!(first, second);
            self.assert_books(1, 0).await;
        }
    }

    async fn a_click_that_loses_to_the_same_user_receives_that_order(&mut self) {
        for (stock, users) in [(1, &[1][..]), (9, &[1]), (2, &[2, 1]), (9, &[2, 1])] {
            self.open_sale(stock).await;
            let handled = self.race(1, &[users]).await.remove(0);
            assert!(
                handled.answers.iter().all(|it| matches!(it, Order(_))),
                "{handled:?}"
            );
            let sold = users.len() as i64;
            self.assert_books(stock - sold, sold).await;
        }
    }

    async fn a_batch_takes_what_another_process_has_left(&mut self) {
        self.open_sale(3).await;
        let handled = self.race(9, &[&[3, 2, 1]]).await.remove(0);
        assert!(
            matches!(handled.answers[..], [Order(_), Order(_), SoldOut]),
            "{handled:?}"
        );
        self.assert_books(0, 3).await;
    }

    async fn eight_processes_sell_twenty_units_to_buyers_who_click_twice(&mut self) {
        self.open_sale(20).await;
        let process = async |number: i64| {
            let users = Vec::from_iter((0..50).map(|n| 4 * n + number / 2));
            let mut connection = self.connect().await;
            let mut answers = Vec::new();
            for batch in users.chunks(number as usize + 1) {
                for retry in 0.. {
                    let handled = self.guide.buy(&mut connection, self.product, batch).await;
                    if !handled.answers.contains(&TryAgain) {
                        answers.extend(handled.answers);
                        break;
                    }
                    assert!(retry < 10, "{handled:?}");
                }
            }
            answers
        };
        let answers = join_all((0..8).map(process)).await;
        for clicks in answers.chunks(2) {
            assert_eq!(clicks[0], clicks[1]);
        }
        let orders: HashSet<_> = answers
            .iter()
            .flatten()
            .filter(|it| **it != SoldOut)
            .collect();
        assert_eq!(orders.len(), 20);
        self.assert_books(0, 20).await;
    }

    async fn a_lock_wait_timeout_leaves_no_order(&mut self) {
        self.open_sale(5).await;
        let mut rival = self.uncommitted_purchase(9).await;
        let mut connection = self.connect().await;
        let blocked = self.guide.buy(&mut connection, self.product, &[1, 2]).await;
        assert_eq!(blocked.answers, [TryAgain; 2]);
        assert_eq!(blocked.errors.len(), 1);

        send(&mut rival, "ROLLBACK").await.unwrap();
        self.guide.buy(&mut connection, self.product, &[3]).await;
        self.assert_books(4, 1).await;
    }

    async fn errors_of_two_concurrent_batches(&mut self) -> Vec<String> {
        self.open_sale(9).await;
        let handled = self.race(9, &[&[1, 2], &[3, 4]]).await;
        self.assert_books(4, 5).await;
        handled.into_iter().flat_map(|it| it.errors).collect()
    }

    async fn assert_every_answer(&mut self) {
        self.a_double_click_and_a_retry_after_the_sell_out_receive_their_order()
            .await;
        self.a_cancellation_returns_one_unit_which_the_user_can_buy_again()
            .await;
        self.a_click_that_loses_to_the_same_user_receives_that_order()
            .await;
        self.a_batch_takes_what_another_process_has_left().await;
        self.eight_processes_sell_twenty_units_to_buyers_who_click_twice()
            .await;
        assert_eq!(self.errors_of_two_concurrent_batches().await, [""; 0]);
    }
}

async fn assert_the_recipes_hold(kind: &'static ServerKind) {
    let guide = Guide::read(kind);
    let mut shop = Shop {
        database: guide.create_database().await,
        guide,
        product: 0,
    };
    shop.assert_every_answer().await;
    shop.a_lock_wait_timeout_leaves_no_order().await;

    shop.database
        .session("ALTER TABLE orders ADD FOREIGN KEY (product_id) REFERENCES products (id)")
        .await;
    if !shop.guide.is_for_postgres() {
        assert_eq!(shop.errors_of_two_concurrent_batches().await, ["1213"]);
        shop.guide.conditional_update.update_first();
        shop.guide.batch.update_first();
        shop.guide.cancellation.update_first();
    }
    shop.assert_every_answer().await;
}

#[tokio::test]
async fn the_recipes_hold_with_and_without_a_foreign_key_on_postgres() {
    assert_the_recipes_hold(&POSTGRES).await;
}

#[tokio::test]
async fn the_recipes_hold_with_and_without_a_foreign_key_on_mariadb() {
    assert_the_recipes_hold(&MARIADB).await;
}
