//! The SQL that the documentation prints does what its page says.

mod behaviour;
mod drivers;
mod explorer;
mod guide;
mod migration;
mod plans;
mod script;
mod timeouts;

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;

use self::explorer::{EXTRA_COLUMNS, Explorer, Outcome, STORED_TOKEN};
use self::guide::{Guide, send};
use self::script::{Script, scripts};
use super::java_shop::Database;
use crate::docs::read;

const FENCING_PAGE: &str = "docs/fencing.md";

/// The tokens of the two holders in each column of the page's table: rising, repeated and restarted.
const TOKENS: [[i64; 2]; 3] = [
    [STORED_TOKEN + 1, STORED_TOKEN + 2],
    [STORED_TOKEN + 1, STORED_TOKEN + 1],
    [STORED_TOKEN + 1, 1],
];

async fn assert_the_table_is_true(kind: &'static ServerKind, options: &str) {
    let page = read(FENCING_PAGE);
    let guide = Guide::read(kind);
    let [
        for_update,
        version,
        versioned_cancellation,
        reject_old,
        store_first,
    ] = scripts(&page);
    let [.., store_first_or_equal] =
        scripts::<5>(&page.replace("fence < :token", "fence <= :token"));

    let database = Database::start_with(kind, options).await;
    database.session(&guide.schema.text()).await;
    let mut explorer = Explorer::connect(&database.url).await;

    for (name, recipe, is_safe) in [
        ("Conditional update", guide.conditional_update, true),
        ("`FOR UPDATE`", for_update, true),
        ("Version check", version, true),
        ("Reject an old token", reject_old, false),
        (
            "Store the token first, with `<=`",
            store_first_or_equal,
            false,
        ),
        ("Store the token first, with `<`", store_first, false),
    ] {
        let cancellation = if recipe.text().contains(":version") {
            &versioned_cancellation
        } else {
            &guide.cancellation
        };
        let mut outcomes = Vec::new();
        for tokens in TOKENS {
            outcomes.push(match outcomes.first() {
                Some(&same) if !recipe.uses_tokens() => same,
                _ => explorer.worst_outcome(&recipe, cancellation, tokens).await,
            });
        }

        let cells: Vec<_> = outcomes.iter().map(Outcome::to_string).collect();
        let row = format!("| {name} | {} |", cells.join(" | "));
        assert!(page.contains(&row), "{FENCING_PAGE} lacks {row}");
        assert_eq!(outcomes == [Outcome::Safe; 3], is_safe, "{row}");
    }
}

#[tokio::test]
async fn every_recipe_has_its_printed_outcome_on_postgres() {
    assert_the_table_is_true(&POSTGRES, "-c fsync=off").await;
}

#[tokio::test]
async fn every_recipe_has_its_printed_outcome_on_mariadb() {
    let without_fsync = "--innodb-flush-log-at-trx-commit=0 --sync-binlog=0";
    assert_the_table_is_true(&MARIADB, without_fsync).await;
}

#[tokio::test]
async fn after_an_earlier_read_only_an_advisory_lock_at_repeatable_read_oversells() {
    let guide = Guide::read(&MARIADB);
    let database = guide.create_database().await;
    let mut rival = database.session(EXTRA_COLUMNS).await;
    let [for_update, version, ..] = scripts::<5>(&read(FENCING_PAGE));
    let mut advisory = for_update.clone();
    advisory.0[1].sql = advisory.0[1].sql.replace(" FOR UPDATE", "");
    advisory
        .0
        .insert(1, Script::parse("DO GET_LOCK(':product', 3);").0[0].clone());
    advisory
        .0
        .extend(Script::parse("DO RELEASE_LOCK(':product');").0);

    for (product, recipe, isolation, sold) in [
        (10, &guide.conditional_update, "REPEATABLE READ", 1),
        (20, &for_update, "REPEATABLE READ", 1),
        (30, &version, "REPEATABLE READ", 1),
        (40, &advisory, "READ COMMITTED", 1),
        (50, &advisory, "REPEATABLE READ", 2),
    ] {
        let mut buyer = database
            .session(&format!(
                "INSERT INTO products (id, stock) VALUES ({product}, 1)"
            ))
            .await;
        // This gives a recent MariaDB the behaviour of MySQL, which lacks the variable.
        let _unknown = send(&mut buyer, "SET innodb_snapshot_isolation = OFF").await;
        let lookup =
            format!("SET TRANSACTION ISOLATION LEVEL {isolation}; BEGIN; SELECT id FROM orders");
        send(&mut buyer, &lookup).await.unwrap();

        recipe
            .start(product, product, 0)
            .finish(&mut rival)
            .await
            .unwrap();
        let mut after_begin = recipe.clone();
        after_begin.0.pop_front();
        after_begin
            .start(product, product + 1, 0)
            .finish(&mut buyer)
            .await
            .unwrap();

        let orders = format!("SELECT COUNT(*) FROM orders WHERE product_id = {product}");
        assert_eq!(
            database.numbers(&orders).await,
            [sold],
            "{isolation}: {recipe:?}"
        );
    }
}

#[test]
fn the_other_pages_print_the_statements_that_are_tested() {
    let tested = Guide::read(&MARIADB).conditional_update.text();
    for page in ["README.md", "README.zh.md"] {
        let [update] = scripts(&read(page));
        assert!(tested.contains(&update.text()), "{page}");
    }

    let [_, version, ..] = scripts::<5>(&read(FENCING_PAGE));
    assert_eq!(
        scripts::<1>(&read("src/lock/lib.rs").replace("//!", "")),
        [version]
    );
}
