//! The unique key can be added to a table that old code is writing, as its page says.

use std::cell::Cell;

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use sqlx::{AnyConnection, AssertSqlSafe, Row};

use super::guide::Answer::Order;
use super::guide::{Guide, send};
use super::script::{Script, error_code, scripts};
use crate::docs::read;
use crate::service::java_shop::Database;
use crate::service::shop::eventually;

const PAGE: &str = "examples/guides/add-the-unique-key.md";
const PRODUCT: i64 = 1;
/// The users below this number have one order each, whose id is the user's.
const ORDERS: i64 = 100_000;

/// What the page prints for one database.
struct Page {
    find_duplicates: Script,
    add_key: Script,
    add_key_without_cancellations: Script,
    find_duplicate_products: Script,
    add_stock_key: Script,
    undo: Script,
    /// Only for PostgreSQL.
    is_valid: Script,
    /// Only for MySQL and MariaDB.
    add_index_of_foreign_key: Script,
}

/// A shop whose table has the columns of the guide, without the key.
struct OldShop {
    guide: Guide,
    page: Page,
    database: Database,
    last_id: Cell<i64>,
}

impl Page {
    fn read(guide: &Guide) -> Self {
        let [
            find_duplicates,
            mysql_key,
            postgres_key,
            is_valid,
            mysql_plain_key,
            postgres_plain_key,
            find_duplicate_products,
            mysql_stock_key,
            postgres_stock_key,
            mysql_undo,
            add_index_of_foreign_key,
            postgres_undo,
        ] = scripts(&read(PAGE));
        let [add_key, add_key_without_cancellations, add_stock_key, undo] =
            if guide.is_for_postgres() {
                [
                    postgres_key,
                    postgres_plain_key,
                    postgres_stock_key,
                    postgres_undo,
                ]
            } else {
                [mysql_key, mysql_plain_key, mysql_stock_key, mysql_undo]
            };
        Self {
            find_duplicates,
            add_key,
            add_key_without_cancellations,
            find_duplicate_products,
            add_stock_key,
            undo,
            is_valid,
            add_index_of_foreign_key,
        }
    }
}

fn edited(script: &Script, from: &str, to: &str) -> Script {
    assert!(script.text().contains(from), "{script:?} lacks {from}");
    let mut script = script.clone();
    for statement in &mut script.0 {
        statement.sql = statement.sql.replace(from, to);
    }
    script
}

/// Returns the script without the statement that adds or drops the column.
fn without_column(script: &Script) -> Script {
    let mut script = script.clone();
    let is_for_column = |sql: &str| sql.contains("ADD live") || sql.contains("COLUMN live");
    script.0.retain(|it| !is_for_column(&it.sql));
    script
}

/// Returns the code of the error, if there is one.
async fn execute(connection: &mut AnyConnection, sql: &str) -> Result<(), String> {
    let result = send(connection, sql).await;
    result.map(drop).map_err(|error| error_code(&error))
}

impl OldShop {
    async fn start(kind: &'static ServerKind) -> Self {
        let mut tables = Guide::read(&POSTGRES).schema;
        tables.0.pop_back();
        let fill = format!(
            "INSERT INTO products VALUES ({PRODUCT}, 100);
             INSERT INTO orders
             WITH RECURSIVE d (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM d WHERE i < 399)
             SELECT n, {PRODUCT}, n, CASE n % 10 WHEN 9 THEN 'cancelled' ELSE 'pending' END
             FROM (SELECT 400 * a.i + b.i AS n FROM d a, d b) numbers WHERE n < {ORDERS} ORDER BY n"
        );
        Self::with_tables(kind, &(tables.text() + &fill)).await
    }

    async fn with_tables(kind: &'static ServerKind, tables: &str) -> Self {
        let guide = Guide::read(kind);
        let database = Database::start(kind).await;
        database.session(tables).await;
        Self {
            page: Page::read(&guide),
            guide,
            database,
            last_id: Cell::new(ORDERS),
        }
    }

    async fn connect(&self) -> AnyConnection {
        self.database.session("SELECT 1").await
    }

    /// Sends the statements one by one in a new session, until one fails.
    async fn run(&self, script: &Script) -> Result<(), String> {
        let mut connection = self.connect().await;
        for statement in &script.0 {
            execute(&mut connection, &statement.sql).await?;
        }
        Ok(())
    }

    fn duplicate_key(&self) -> Result<(), String> {
        let code = if self.guide.is_for_postgres() {
            "23505"
        } else {
            "1062"
        };
        Err(code.to_string())
    }

    fn new_id(&self) -> i64 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    /// Inserts as the old code does, without a list of columns.
    async fn insert(&self, connection: &mut AnyConnection, user: i64) -> Result<(), String> {
        let order = self.new_id();
        let insert = format!("INSERT INTO orders VALUES ({order}, {PRODUCT}, {user}, 'pending')");
        execute(connection, &insert).await
    }

    async fn cancel(&self, connection: &mut AnyConnection, order: i64) {
        let cancel = format!("UPDATE orders SET state = 'cancelled' WHERE id = {order}");
        execute(connection, &cancel).await.unwrap();
    }

    async fn users_with_duplicates(&self) -> Vec<i64> {
        let query = sqlx::raw_sql(AssertSqlSafe(self.page.find_duplicates.text()));
        let rows = query.fetch_all(&mut self.connect().await).await.unwrap();
        rows.iter().map(|row| row.get("user_id")).collect()
    }

    async fn is_index_valid(&self) -> bool {
        let query = sqlx::query_scalar(AssertSqlSafe(self.page.is_valid.text()));
        query.fetch_one(&mut self.connect().await).await.unwrap()
    }

    async fn await_blocked_sessions(&self, count: i64) {
        let query = if self.guide.is_for_postgres() {
            "SELECT COUNT(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"
        } else {
            "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE '%metadata lock'"
        };
        eventually(query, async || {
            self.database.numbers(query).await == [count]
        })
        .await;
    }

    /// Runs a script while users order, cancel and order again.
    async fn run_beside_a_writer(&self, script: &Script) {
        let is_done = Cell::new(false);
        let mut writer = self.connect().await;
        let write = async {
            let mut users = 0;
            while !is_done.get() {
                let user = self.new_id();
                self.insert(&mut writer, user).await.unwrap();
                self.cancel(&mut writer, self.last_id.get()).await;
                self.insert(&mut writer, user).await.unwrap();
                users += 1;
            }
            users
        };
        let migrate = async {
            self.run(script).await.unwrap();
            is_done.set(true);
        };
        let (users, ()) = tokio::join!(write, migrate);
        assert!(users > 0);
    }

    async fn assert_the_key_holds(&self, guide: &Guide) {
        let connection = &mut self.connect().await;
        assert_eq!(self.insert(connection, 1).await, self.duplicate_key());
        let answers = guide
            .buy(connection, PRODUCT, &[1, self.new_id()])
            .await
            .answers;
        assert!(matches!(answers[..], [Order(1), Order(_)]), "{answers:?}");

        let everything = sqlx::raw_sql("SELECT * FROM orders WHERE id = 1");
        assert_eq!(everything.fetch_one(connection).await.unwrap().len(), 4);
    }

    async fn a_shop_without_cancellations_needs_only_the_key(&self, kind: &'static ServerKind) {
        self.run(&self.page.add_key_without_cancellations)
            .await
            .unwrap();
        let mut guide = Guide::read(kind);
        let condition = if guide.is_for_postgres() {
            "state <> 'cancelled' AND"
        } else {
            "AND o.live = 1"
        };
        guide.read = edited(&guide.read, condition, "");
        self.assert_the_key_holds(&guide).await;
        self.run(&without_column(&self.page.undo)).await.unwrap();
    }

    async fn the_key_is_added_and_removed_while_the_old_code_writes(&self) {
        assert_eq!(self.users_with_duplicates().await, [0; 0]);
        self.run_beside_a_writer(&self.page.add_key).await;
        self.assert_the_key_holds(&self.guide).await;
        if self.guide.is_for_postgres() {
            assert!(self.is_index_valid().await);
        } else {
            let check = sqlx::raw_sql("CHECK TABLE orders");
            let report = check.fetch_one(&mut self.connect().await).await.unwrap();
            let verdict: String = report.get_unchecked("Msg_text");
            assert_eq!(verdict, "OK");
        }

        let connection = &mut self.connect().await;
        self.insert(connection, 9).await.unwrap();
        let reopen = "UPDATE orders SET state = 'pending' WHERE id = 9";
        assert_eq!(execute(connection, reopen).await, self.duplicate_key());
        self.run_beside_a_writer(&self.page.undo).await;
    }

    async fn a_duplicate_fails_the_build_until_it_is_cancelled(&self) {
        let connection = &mut self.connect().await;
        self.insert(connection, 2).await.unwrap();
        assert_eq!(self.run(&self.page.add_key).await, self.duplicate_key());
        if self.guide.is_for_postgres() {
            let if_missing = edited(
                &self.page.add_key,
                "CONCURRENTLY",
                "CONCURRENTLY IF NOT EXISTS",
            );
            self.run(&if_missing).await.unwrap();
            assert!(!self.is_index_valid().await);
            self.run(&self.page.undo).await.unwrap();
        }

        assert_eq!(self.users_with_duplicates().await, [2]);
        self.cancel(connection, 2).await;
        self.run(&without_column(&self.page.add_key)).await.unwrap();
        self.assert_the_key_holds(&self.guide).await;
        self.run(&self.page.undo).await.unwrap();
    }

    async fn a_duplicate_during_the_build_fails_the_build_or_itself(&self) {
        let is_done = Cell::new(false);
        let connection = &mut self.connect().await;
        let is_building = if self.guide.is_for_postgres() {
            "SELECT 1 FROM pg_stat_progress_create_index WHERE phase LIKE 'building%'"
        } else {
            "SELECT 1 FROM information_schema.processlist WHERE state = 'altering table' AND info LIKE '%ADD UNIQUE%'"
        };
        let build = async {
            let result = self.run(&self.page.add_key).await;
            is_done.set(true);
            result
        };
        let insert = async {
            while !is_done.get() {
                let sessions = sqlx::raw_sql(is_building).fetch_all(&mut *connection).await;
                if !sessions.unwrap().is_empty() {
                    break;
                }
            }
            self.insert(connection, 3).await
        };
        let (built, inserted) = tokio::join!(build, insert);
        assert_ne!(built.is_ok(), inserted.is_ok());
        assert_eq!(built.clone().and(inserted), self.duplicate_key());

        self.cancel(connection, 3).await;
        if built.is_err() && !self.guide.is_for_postgres() {
            self.run(&without_column(&self.page.add_key)).await.unwrap();
        }
        self.run(&self.page.undo).await.unwrap();
    }

    async fn open_long_transaction(&self) -> AnyConnection {
        let mut connection = self.database.session("BEGIN").await;
        self.insert(&mut connection, self.new_id()).await.unwrap();
        connection
    }

    /// Asserts that a write waits behind `script` until a long transaction ends.
    async fn assert_a_long_transaction_stalls_writes(&self, script: &Script) {
        let mut transaction = self.open_long_transaction().await;
        let write = async {
            self.await_blocked_sessions(1).await;
            self.insert(&mut self.connect().await, self.new_id()).await
        };
        let commit = async {
            self.await_blocked_sessions(2).await;
            execute(&mut transaction, "COMMIT").await
        };
        let results = tokio::join!(self.run(script), write, commit);
        assert_eq!(results, (Ok(()), Ok(()), Ok(())));
        self.run(&self.page.undo).await.unwrap();
    }

    async fn assert_the_common_steps(&self, kind: &'static ServerKind) {
        self.a_shop_without_cancellations_needs_only_the_key(kind)
            .await;
        self.the_key_is_added_and_removed_while_the_old_code_writes()
            .await;
        self.a_duplicate_fails_the_build_until_it_is_cancelled()
            .await;
        self.a_duplicate_during_the_build_fails_the_build_or_itself()
            .await;
    }
}

async fn assert_the_search_and_the_key_agree_about_nulls(kind: &'static ServerKind) {
    let tables = "CREATE TABLE products (id BIGINT PRIMARY KEY, stock BIGINT);
        CREATE TABLE orders (id BIGINT PRIMARY KEY, product_id BIGINT, user_id BIGINT, state VARCHAR(16));
        INSERT INTO products VALUES (1, 100);
        INSERT INTO orders VALUES (1, 1, 1, NULL), (2, 1, 1, 'pending'), (3, 1, 2, NULL), (4, 1, 2, NULL),
            (5, 1, 3, NULL), (6, 1, 3, 'cancelled'), (7, 1, NULL, 'pending'), (8, 1, NULL, 'pending'),
            (9, NULL, 4, 'pending'), (10, NULL, 4, 'pending')";
    let mut shop = OldShop::with_tables(kind, tables).await;
    if shop.guide.is_for_postgres() {
        let usual = "state <> 'cancelled'";
        let nullable = "state IS DISTINCT FROM 'cancelled'";
        assert!(read(PAGE).contains(&format!("`{nullable}` instead of `{usual}`")));
        shop.page.add_key = edited(&shop.page.add_key, usual, nullable);
        shop.guide.read = edited(&shop.guide.read, usual, nullable);
    }

    let mut users = shop.users_with_duplicates().await;
    users.sort_unstable();
    assert_eq!(users, [1, 2]);

    let connection = &mut shop.connect().await;
    shop.cancel(connection, 2).await;
    shop.cancel(connection, 4).await;
    shop.run(&shop.page.add_key).await.unwrap();
    shop.assert_the_key_holds(&shop.guide).await;
}

#[tokio::test]
async fn the_search_and_the_key_agree_about_nulls() {
    assert_the_search_and_the_key_agree_about_nulls(&POSTGRES).await;
    assert_the_search_and_the_key_agree_about_nulls(&MARIADB).await;
}

/// Returns the result of updating one product's stock while a transaction has updated another's.
async fn update_two_products(shop: &OldShop) -> Result<(), String> {
    let update = |product| format!("UPDATE products SET stock = stock - 1 WHERE id = {product}");
    let mut first = shop
        .database
        .session(&format!("BEGIN; {}", update(1)))
        .await;
    let mut second = shop.database.session(&shop.guide.settings).await;
    let result = execute(&mut second, &update(2)).await;
    execute(&mut first, "ROLLBACK").await.unwrap();
    result
}

#[tokio::test]
async fn the_stock_tables_key_refuses_a_second_row_and_separates_the_products_locks() {
    let table = "CREATE TABLE products (row_id BIGINT PRIMARY KEY, id BIGINT, stock BIGINT);
        INSERT INTO products VALUES (1, 1, 5), (2, 2, 5), (3, 2, 5), (4, NULL, 5), (5, NULL, 5)";
    for kind in [&POSTGRES, &MARIADB] {
        let shop = OldShop::with_tables(kind, table).await;
        let search = shop.page.find_duplicate_products.text();
        assert_eq!(shop.database.numbers(&search).await, [2]);
        let mut connection = shop
            .database
            .session("DELETE FROM products WHERE row_id = 3")
            .await;
        if !shop.guide.is_for_postgres() {
            assert_eq!(update_two_products(&shop).await, Err("1205".to_string()));
        }

        shop.run(&shop.page.add_stock_key).await.unwrap();
        assert_eq!(update_two_products(&shop).await, Ok(()));
        let second_row = execute(&mut connection, "INSERT INTO products VALUES (3, 2, 5)").await;
        assert_eq!(second_row, shop.duplicate_key());
    }
}

#[test]
fn the_migration_adds_the_column_and_the_key_of_the_guide() {
    let postgres = Guide::read(&POSTGRES);
    let key = edited(&Page::read(&postgres).add_key, " CONCURRENTLY", "");
    assert_eq!(key.0.back(), postgres.schema.0.back());

    let mysql = Guide::read(&MARIADB);
    let migration = Page::read(&mysql).add_key.text();
    for part in [
        "live TINYINT AS (IF(state = 'cancelled', NULL, 1)) VIRTUAL",
        "(product_id, user_id, live)",
    ] {
        assert!(
            migration.contains(part) && mysql.schema.text().contains(part),
            "{part}"
        );
    }
}

#[tokio::test]
async fn the_key_is_added_online_on_postgres() {
    let shop = OldShop::start(&POSTGRES).await;
    shop.assert_the_common_steps(&POSTGRES).await;
    shop.assert_a_long_transaction_stalls_writes(&edited(&shop.page.add_key, " CONCURRENTLY", ""))
        .await;

    let mut transaction = shop.open_long_transaction().await;
    let mut writer = shop.database.session(&shop.guide.settings).await;
    shop.database
        .session("ALTER ROLE flashlock SET lock_timeout = '1ms'")
        .await;
    let write = async {
        shop.await_blocked_sessions(1).await;
        shop.insert(&mut writer, shop.new_id()).await?;
        execute(&mut transaction, "COMMIT").await
    };
    assert_eq!(
        tokio::join!(shop.run(&shop.page.add_key), write),
        (Ok(()), Ok(()))
    );
    assert!(shop.is_index_valid().await);
}

/// `tests/on_mysql.rs` repeats this on MySQL.
#[tokio::test]
async fn the_key_is_added_online_on_mariadb() {
    let shop = OldShop::start(&MARIADB).await;
    let page = &shop.page;
    let error = |code: &str| Err(code.to_string());
    shop.assert_the_common_steps(&MARIADB).await;
    shop.assert_a_long_transaction_stalls_writes(&edited(
        &page.add_key,
        "timeout = 1",
        "timeout = DEFAULT",
    ))
    .await;

    let mut transaction = shop.open_long_transaction().await;
    assert_eq!(shop.run(&page.add_key).await, error("1205"));
    let writer = &mut shop.connect().await;
    shop.insert(writer, shop.new_id()).await.unwrap();
    execute(&mut transaction, "COMMIT").await.unwrap();

    let stored = edited(&page.add_key, "VIRTUAL", "STORED");
    assert_eq!(shop.run(&stored).await, error("1845"));
    let stored = edited(&stored, "ALGORITHM=INSTANT", "ALGORITHM=INPLACE, LOCK=NONE");
    assert_eq!(shop.run(&stored).await, error("1845"));

    shop.run(&edited(&page.add_key, " INVISIBLE", ""))
        .await
        .unwrap();
    assert_eq!(shop.insert(writer, shop.new_id()).await, error("1136"));
    shop.run(&page.undo).await.unwrap();

    let foreign_key = "SET foreign_key_checks = 0;
        ALTER TABLE orders ADD FOREIGN KEY (product_id) REFERENCES products (id)";
    shop.database.session(foreign_key).await;
    shop.run_beside_a_writer(&page.add_key).await;
    assert_eq!(shop.run(&page.undo).await, error("1553"));
    shop.run(&page.add_index_of_foreign_key).await.unwrap();
    shop.run(&page.undo).await.unwrap();

    shop.run(&page.add_key).await.unwrap();
    let is_mariadb = "SELECT COUNT(*) FROM (SELECT 1) one WHERE VERSION() LIKE '%MariaDB%'";
    let is_mariadb = shop.database.numbers(is_mariadb).await == [1];
    let later_column = execute(writer, "ALTER TABLE orders ADD note INT, LOCK=NONE").await;
    assert_eq!(
        later_column,
        if is_mariadb { error("1846") } else { Ok(()) }
    );
}
