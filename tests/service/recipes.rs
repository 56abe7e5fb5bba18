//! The SQL that the documentation prints does what its page says.

mod explorer;
pub mod script;

use flashlock::lab::Lab;
use flashlock::server::{ServerKind, mariadb::MARIADB, postgres::POSTGRES};

use self::explorer::{Explorer, Outcome, STORED_TOKEN};
use self::script::{Script, scripts};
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
    let [conditional, for_update, version, cancellation] = scripts(&read("README.md"));
    let [reject_old, store_first] = scripts(&page);
    let [_, store_first_or_equal] = scripts(&page.replace("fence < :token", "fence <= :token"));

    let options = [("OPTIONS", options.to_string())];
    let server = Lab::of_process().start(kind, &options).await.unwrap();
    let url = server[0].create_database("recipes").await.unwrap();
    let mut explorer = Explorer::connect(&url, cancellation).await;

    for (name, recipe, is_recommended) in [
        ("Conditional update", conditional, true),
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
        let mut outcomes = Vec::new();
        for tokens in TOKENS {
            outcomes.push(match outcomes.first() {
                Some(&same) if !recipe.uses_tokens() => same,
                _ => explorer.worst_outcome(&recipe, tokens).await,
            });
        }

        let cells: Vec<_> = outcomes.iter().map(Outcome::to_string).collect();
        let row = format!("| {name} | {} |", cells.join(" | "));
        assert!(page.contains(&row), "{FENCING_PAGE} lacks {row}");
        assert_eq!(outcomes == [Outcome::Safe; 3], is_recommended, "{row}");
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

#[test]
fn the_other_pages_print_the_statements_that_are_tested() {
    let tested: [Script; 4] = scripts(&read("README.md"));
    assert_eq!(scripts::<4>(&read("README.zh.md")), tested);

    let [_, _, version, _] = tested;
    assert_eq!(
        scripts::<1>(&read("src/lock.rs").replace("//!", "")),
        [version]
    );
}
