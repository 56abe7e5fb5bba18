//! Every write is whole or absent, whichever of its statements fails, and with whichever error.

mod injector;
mod proxy;

use std::sync::Arc;

use clap::Parser;
use flashlock_service::config::{Config, Servers};
use flashlock_service::domain::activity::{Activity, ActivityState, Guard};
use flashlock_service::domain::order::{
    Change, CloseReason, Correction, CorrectionKind, Line, NewOrder, Order, OrderId, Payment,
    RefundedUnits, Verdict,
};
use flashlock_service::store::{Connector, Session, Store, StoreError};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use sqlx::{AssertSqlSafe, Row};
use uuid::Uuid;

use self::injector::Injector;
use super::shop::Shop;

/// A strategy and its guard.
type Design = (&'static str, Option<Guard>);

/// Each strategy here sends different statements. `no-lock` stands for the distributed locks.
const DESIGNS: [Design; 7] = [
    ("db-conditional-update", None),
    ("db-buckets", None),
    ("db-for-update", None),
    ("db-version", None),
    ("db-advisory", None),
    ("no-lock", Some(Guard::Fence)),
    ("no-lock", Some(Guard::Lease)),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Write {
    Book,
    BookWithDuplicate,
    Cancel,
    Create,
    Pause,
    Pay,
    PayFromStock,
    Refund,
    AddStock,
    Reject,
}

#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    config: Config,
}

struct Sweep {
    shop: Shop,
    injector: Injector,
    /// Has one connection, so each write finds what the previous one has left in the session.
    store: Store,
    /// Bypasses the injector.
    observer: Store,
    servers: Arc<Servers>,
}

/// An activity that is ready for one write.
struct Sale {
    activity: Activity,
    servers: Arc<Servers>,
    /// Ann's order, unless the activity has yet to be created.
    order: Option<Order>,
}

impl Sale {
    fn purchase(&self, user: &str, skus: &[&str]) -> Arc<NewOrder> {
        let user = user.to_string().try_into().unwrap();
        let lines = skus.iter().map(|sku| Line {
            sku: sku.to_string().try_into().unwrap(),
            quantity: 1,
        });
        let id = OrderId::new(self.activity.id, &user, "1");
        Arc::new(NewOrder::new(id, user, lines.collect()).unwrap())
    }

    /// Opens the strategy anew. `db-buckets` would otherwise reuse a recent read, so that the
    /// statement at a position would depend on the machine's speed.
    async fn apply(&self, store: &Store, change: Change<'_>) -> Result<Vec<Verdict>, StoreError> {
        let strategy = self.activity.strategy.open(&self.servers).unwrap();
        strategy
            .apply(&Session::unlimited(store), &self.activity, &change)
            .await
    }

    async fn write(&self, store: &Store, write: Write) -> Result<(), StoreError> {
        let apply = async |change: Change<'_>| self.apply(store, change).await.map(drop);
        let id = self.activity.id;
        let order = || self.order.clone().unwrap();
        let payment = Payment {
            provider: "bank".to_string(),
            provider_txn: id.to_string(),
        };

        match write {
            Write::Book => {
                let purchases = ["bob", "cat"].map(|user| self.purchase(user, &["tea"]));
                apply(Change::Book(&purchases)).await
            }
            Write::BookWithDuplicate => {
                let purchases = ["ann", "bob"].map(|user| self.purchase(user, &["cup", "tea"]));
                apply(Change::Book(&purchases)).await
            }
            Write::Cancel => apply(Change::Close(&[order()], CloseReason::User)).await,
            Write::Create => store.create_activity(&self.activity).await,
            Write::Pause => store.set_state(id, ActivityState::Paused).await.map(drop),
            Write::Pay => store.pay(order().id, &payment).await.map(drop),
            Write::PayFromStock => apply(Change::Pay(&[(order(), payment)])).await,
            Write::Refund => apply(Change::Refund(&order(), RefundedUnits::WriteOff)).await,
            Write::AddStock => apply(Change::Correct(&correction(CorrectionKind::Added))).await,
            Write::Reject => {
                let purchase = self.purchase("bob", &["tea"]);
                store.reject(id, &[(&purchase, "activity-paused")]).await
            }
        }
    }
}

fn correction(kind: CorrectionKind) -> Correction {
    Correction {
        id: Uuid::new_v4(),
        kind,
        sku: "tea".to_string().try_into().unwrap(),
        was: Some(0),
        became: 5,
        live_orders: None,
        at: Timestamp::now(),
    }
}

impl Sweep {
    async fn open(database: &str) -> Self {
        let shop = Shop::open(database, 0, "").await;
        let url = shop.database_url();
        let observer = Store::open(Connector::new(&url).unwrap(), 1).await.unwrap();
        let injector = Injector::start(database, &shop).await;
        let arguments = ["serve", "--allow-control", "--database-url", &url];
        let servers =
            Servers::new(&Arguments::parse_from(arguments).config, Default::default()).await;
        Self {
            store: Store::open(Connector::new(injector.url()).unwrap(), 1)
                .await
                .unwrap(),
            servers: Arc::new(servers.unwrap()),
            shop,
            injector,
            observer,
        }
    }

    async fn prepare(&self, (strategy, guard): Design, write: Write) -> Sale {
        let mut settings = json!({
            "strategy": strategy,
            "opens_at": Timestamp::UNIX_EPOCH,
            "closes_at": Timestamp::now() + SignedDuration::from_hours(1),
            "skus": [{"sku": "cup", "stock": 99}, {"sku": "tea", "stock": 99}],
        });
        if write == Write::PayFromStock {
            settings["deduct"] = json!("on-payment");
        }
        let activity: Activity = serde_json::from_value(settings).unwrap();
        let mut activity = activity.complete().unwrap();
        activity.guard = guard;
        let mut sale = Sale {
            servers: Arc::clone(&self.servers),
            activity,
            order: None,
        };
        if write == Write::Create {
            return sale;
        }

        sale.write(&self.observer, Write::Create).await.unwrap();
        let first = [sale.purchase("ann", &["cup", "tea"])];
        let booking = sale.apply(&self.observer, Change::Book(&first));
        sale.order = booking.await.unwrap()[0].order().cloned();
        if write == Write::Refund {
            sale.write(&self.observer, Write::Pay).await.unwrap();
        }
        sale
    }

    /// Checks the books, and returns the activity's committed stock and row counts.
    async fn state(&self, sale: &Sale, context: &str) -> Vec<i64> {
        let id = sale.activity.id;
        let mut state = Vec::new();
        for book in self.observer.books(id).await.unwrap() {
            assert_eq!(book.total, book.available + book.held, "{context}");
            state.extend([book.total, book.available]);
        }

        let of_activity = [
            "activity_sku WHERE sells_until > 0",
            "stock_bucket WHERE sells_until > 0",
            "orders WHERE state = 'PENDING_PAYMENT'",
            "orders WHERE state = 'PAID'",
            "orders WHERE state = 'CLOSED'",
            "orders WHERE TRUE",
            "payment WHERE outcome = 'APPLIED'",
            "payment WHERE TRUE",
            "deduction WHERE TRUE",
            "correction WHERE TRUE",
        ];
        let mut rows = of_activity
            .map(|rows| format!("{rows} AND activity_id = '{id}'"))
            .to_vec();
        rows.push(format!("activity WHERE state = 'OPEN' AND id = '{id}'"));
        rows.push(format!("outbox WHERE order_id LIKE '{id}.%'"));
        let counts: Vec<_> = rows
            .iter()
            .map(|rows| format!("(SELECT COUNT(*) FROM {rows})"))
            .collect();
        let select = sqlx::query(AssertSqlSafe(format!("SELECT {}", counts.join(", "))));
        let row = select.fetch_one(&self.shop.pool).await.unwrap();
        state.extend((0..counts.len()).map(|index| row.get::<i64, _>(index)));
        state
    }

    /// Asserts that the session is fit for other requests. If a transaction were still open, the
    /// write would not be visible, or the next `BEGIN` would commit what is left.
    async fn assert_session_is_clean(&self, context: &str) {
        let marker = correction(CorrectionKind::Gate);
        let written = self.store.record_correction(Uuid::nil(), &marker).await;
        written.expect(context);
        let visible = self.observer.corrections_made(&[marker.id]).await.unwrap();
        assert_eq!(
            visible.len(),
            1,
            "{context}: a later write was not committed"
        );
        let next = self.store.begin().await.expect(context);
        next.commit().await.expect(context);
    }

    /// Makes each statement of the write fail in each way.
    async fn run(&self, design: Design, write: Write) {
        let name = format!("{design:?} {write:?}");
        let reference = self.prepare(design, write).await;
        let absent = self.state(&reference, &name).await;
        reference.write(&self.store, write).await.expect(&name);
        let whole = self.state(&reference, &name).await;
        assert_ne!(absent, whole, "{name}");

        let mut sale = self.prepare(design, write).await;
        let mut errors = 0;
        for position in 0..self
            .injector
            .positions(sale.write(&self.store, write))
            .await
        {
            for failure in self.injector.failures() {
                if self.state(&sale, &name).await != absent {
                    sale = self.prepare(design, write).await;
                }
                let attempt = sale.write(&self.store, write);
                let (statement, result) = self.injector.fail(position, failure, attempt).await;
                let context = format!("{name}: {failure:?} at {statement:?} gave {result:?}");
                self.assert_session_is_clean(&context).await;

                let state = self.state(&sale, &context).await;
                match &result {
                    Ok(()) => assert_eq!(state, whole, "{context}"),
                    Err(StoreError::MayHaveCommitted) if state == whole => {}
                    Err(refusal) => {
                        assert_eq!(state, absent, "{context}");
                        assert!(!matches!(refusal, StoreError::Rejected(_)), "{context}");
                        errors += 1;
                    }
                }
                if statement.as_deref() == Some("COMMIT") {
                    assert!(!matches!(result, Err(StoreError::Internal)), "{context}");
                }
                if statement.is_none() {
                    break;
                }
            }
        }
        assert!(errors >= self.injector.failures().len() / 2, "{name}");
    }
}

async fn sweep(database: &str) {
    let sweep = Sweep::open(database).await;
    let supported = |design: &&Design| {
        database != "sqlite" || !["db-advisory", "db-buckets"].contains(&design.0)
    };
    for design in DESIGNS.iter().filter(supported) {
        for write in [Write::Book, Write::BookWithDuplicate, Write::Cancel] {
            sweep.run(*design, write).await;
        }
    }
    for design in DESIGNS[..2].iter().filter(supported) {
        for write in [Write::Create, Write::Pause, Write::AddStock] {
            sweep.run(*design, write).await;
        }
    }
    for write in [
        Write::Pay,
        Write::PayFromStock,
        Write::Refund,
        Write::Reject,
    ] {
        sweep.run(DESIGNS[0], write).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_whole_or_absent_on_mariadb() {
    sweep("mariadb").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_whole_or_absent_on_postgres() {
    sweep("postgres").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_whole_or_absent_on_sqlite() {
    sweep("sqlite").await;
}
