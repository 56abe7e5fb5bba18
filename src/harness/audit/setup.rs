//! Tests the shop file with undisturbed purchases, before any experiment relies on it.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::buyer::Buyer;
use super::file::step::{Action, Query};
use super::history::{Answer, Books, Lane, Role};
use super::statement::Statement;
use super::testbed::Testbed;
use super::traffic::Learning;
use super::trial::Flow;
use crate::harness::lab::proxy::recorder::Command;

/// The most orders that [`check`] places.
pub(super) const ORDERS_MAX: usize = 3;
/// This covers background jobs that run every second.
const IDLE_OBSERVATION: Duration = Duration::from_millis(1100);
const NOT_CROSSED: &str = "it sent no SQL through flashlock's proxy, so the shop may be using its own database. \
    Give it {{database_url}} in `env` or `start`";
const A: usize = Lane::A as usize;
const B: usize = Lane::B as usize;

/// What the first purchases have shown.
pub(super) struct Checked {
    /// Whether the order reached the books after its response.
    pub is_queued: bool,
    /// Whether a second buyer got a unit although the shop had none left.
    pub oversells: bool,
}

/// Sells one unit, is refused a second, and tries the other flows.
pub(super) async fn check(testbed: &Testbed) -> Result<Checked, String> {
    let file = &testbed.file;
    if !file.prepare.is_empty() {
        testbed.show("Prepare");
        testbed.run_as_operator(&file.prepare).await?;
    }
    learn_background(testbed).await;

    testbed.show("Set the stock to 1");
    testbed.traffic.learn(Learning::BookTables);
    testbed.reset(1).await?;
    testbed.traffic.learn(Learning::Nothing);
    show_books(testbed, testbed.books().await?);

    testbed.show("Purchase");
    let mut buyer = Buyer::new(testbed, A).await?;
    let is_queued = first_purchase(testbed, &mut buyer).await?;

    testbed.show("Purchase through the other process, with no stock left");
    let oversells = second_purchase(testbed).await?;

    if !file.cancel.is_empty() && !oversells {
        testbed.show("Cancel the order");
        buyer.begin(Flow::Cancel);
        buyer.complete().await?;
        expect_number(
            testbed,
            &file.books.sold,
            "sold",
            0,
            "a cancellation",
            |books| Some(books.sold),
        )
        .await?;
    }
    if !file.pay.is_empty() {
        testbed.show("Purchase another unit, and pay");
        testbed.reset(1).await?;
        let mut buyer = Buyer::new(testbed, A).await?;
        buyer.complete().await?;
        testbed.wait_for_books(|books| books.sold == 1).await?;
        buyer.begin(Flow::Pay);
        buyer.complete().await?;
        if let Some(query) = &file.books.payments {
            expect_number(testbed, query, "payments", 1, "a payment", |books| {
                books.payments
            })
            .await?;
        }
    }
    Ok(Checked {
        is_queued,
        oversells,
    })
}

async fn learn_background(testbed: &Testbed) {
    if testbed.deployment.is_none() {
        return;
    }
    let file = &testbed.file;
    for step in file
        .stock
        .iter()
        .chain(file.books.all().map(|Query(step)| step))
    {
        if let Action::Sql(sql) = &step.action {
            testbed
                .traffic
                .add_book_tables(Statement::new(&Command::Postgres(sql.clone())).tables);
        }
    }
    testbed.traffic.learn(Learning::Background);
    sleep(IDLE_OBSERVATION).await;
    testbed.traffic.learn(Learning::Nothing);
}

/// Returns whether the order was queued.
async fn first_purchase(testbed: &Testbed, buyer: &mut Buyer<'_>) -> Result<bool, String> {
    let started = Instant::now();
    let purchased = buyer.complete().await;
    let is_queued =
        purchased.is_ok() && testbed.database.is_some() && testbed.books().await?.sold == 0;
    if is_queued {
        testbed.wait_for_books(|books| books.sold != 0).await?;
    }

    if let Some(deployment) = &testbed.deployment {
        let sent = testbed.traffic.sent_since(started);
        let has_crossed = sent.iter().any(|command| command.role != Role::Redis);
        let log = deployment
            .log_excerpt(Lane::A)
            .replacen(" Its", "\nThe shop's", 1);
        match &purchased {
            Ok(_) if has_crossed => {}
            Ok(_) => return Err(format!("the first purchase succeeded, but {NOT_CROSSED}")),
            Err(problem) if has_crossed => return Err(format!("{problem}{log}")),
            Err(problem) => return Err(format!("{problem} Also, {NOT_CROSSED}.{log}")),
        }
    }
    purchased?;

    let queries = &testbed.file.books;
    if let Some(query) = &queries.left {
        let was_verbose = testbed.is_verbose.replace(false);
        expect_number(
            testbed,
            query,
            "left",
            0,
            "the last unit was sold",
            |books| books.left,
        )
        .await?;
        testbed.is_verbose.set(was_verbose);
    }
    expect_number(testbed, &queries.sold, "sold", 1, "one purchase", |books| {
        Some(books.sold)
    })
    .await?;
    Ok(is_queued)
}

/// Returns whether the shop has oversold. That counts only if `left` has shown that it had no stock.
async fn second_purchase(testbed: &Testbed) -> Result<bool, String> {
    let mut buyer = Buyer::rival(testbed, B).await?;
    match buyer.finish().await?.answer {
        Answer::Refused => Ok(false),
        Answer::Succeeded if testbed.wait_for_books(|books| books.sold > 1).await?.sold <= 1 => {
            Err(format!(
                "{}: a purchase without stock counted as a success, but created no order. Add `refused` to the step \
             that says \"sold out\", or a step that polls for a queued order",
                testbed.file.locate(&testbed.file.purchase[0])
            ))
        }
        Answer::Succeeded if testbed.file.books.left.is_some() => Ok(true),
        Answer::Succeeded => Err(format!(
            "{}: the shop sold two units after these steps were to leave one. Correct them, or add `left` to \
             [books] to confirm the oversell",
            testbed.file.locate(&testbed.file.stock[0])
        )),
        Answer::Failed | Answer::TimedOut => Err(format!(
            "{}\nThis purchase had no stock left. If that is the shop's refusal, describe it in `refused`.",
            buyer.problem()
        )),
    }
}

async fn expect_number(
    testbed: &Testbed,
    Query(step): &Query,
    name: &str,
    expected: i64,
    occasion: &str,
    read: fn(&Books) -> Option<i64>,
) -> Result<(), String> {
    let books = testbed
        .wait_for_books(|books| read(books) == Some(expected))
        .await?;
    show_books(testbed, books);
    match read(&books).filter(|actual| *actual != expected) {
        None => Ok(()),
        Some(actual) => Err(format!(
            "{}: `{name}` counts {actual} instead of {expected} after {occasion}. Correct this query, or `expect` \
             if the request has failed. If the shop needs more than {:?} for that, promise `recover_s`",
            testbed.file.locate(step),
            testbed.patience()
        )),
    }
}

fn show_books(testbed: &Testbed, books: Books) {
    let numbers = [
        ("sold", Some(books.sold)),
        ("left", books.left),
        ("payments", books.payments),
    ];
    let numbers = numbers
        .iter()
        .filter_map(|(name, number)| Some(format!("{name} {}", (*number)?)));
    testbed.show(&format!("  Books: {}", Vec::from_iter(numbers).join(", ")));
}
