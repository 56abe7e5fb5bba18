//! Tests the shop file with undisturbed purchases, before any experiment relies on it.

mod walk;

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::buyer::Buyer;
use super::file::Reset;
use super::file::step::{Action, Query, Step};
use super::history::{Answer, Behavior, Books, Lane, Role};
use super::testbed::{Checkpoint, Testbed};
use super::traffic::Phase;
use super::trial::Flow;

/// The most orders that [`check`] places.
pub(super) const ORDERS_MAX: usize = 3;
/// This covers background jobs that run every second.
const IDLE_OBSERVATION: Duration = Duration::from_millis(1100);
/// Celery's workers exchange a heartbeat every 2 s, through temporary queues.
const HEARTBEAT_OBSERVATION: Duration = Duration::from_secs(3);
/// One of this many buyers almost certainly tries the right one of 32 buckets.
const FURTHER_BUYERS_MAX: usize = 256;
const FURTHER_BUYERS_TIME_MAX: Duration = Duration::from_secs(30);
/// A consumer that has just started is slow with its first message.
const FIRST_ORDER_WAIT: Duration = Duration::from_secs(8);
const AMPLE_STOCK: i64 = 3;
const NOT_CROSSED: &str = "it sent no SQL through flashlock's proxy, so the shop may be using its own database. \
    Give it {{database_url}} in `env` or `start`";
const A: usize = Lane::A as usize;
const B: usize = Lane::B as usize;

/// What the first purchases have shown.
#[derive(Default)]
pub(super) struct Checked {
    pub behavior: Behavior,
    pub flaw: Option<Flaw>,
}

/// Something that the shop does wrong without any race, and that no mistake in the file explains.
pub(super) struct Flaw {
    pub description: String,
    pub is_defect: bool,
}

/// Sells one unit, is refused a second, and tries the other flows.
pub(super) async fn check(testbed: &Testbed) -> Result<Checked, String> {
    let file = &testbed.file;
    let traffic = &testbed.traffic;
    let mut checked = Checked::default();
    if !file.prepare.is_empty() {
        testbed.show("Prepare");
        testbed.run_as_operator(&file.prepare).await?;
    }
    traffic.vocabulary(|it| it.secrets = testbed.secrets.long_values());
    learn_background(testbed).await?;
    testbed.take_snapshots(Checkpoint::Unused).await?;
    let mut steps = file.stock.iter().chain(file.queries().map(|it| &it.0));
    let is_bypassed = file.reset != Reset::Restart
        && steps.all(|it| matches!(it.action, Action::Sql(_) | Action::Redis(_)));
    traffic.vocabulary(|it| it.is_bypassed = is_bypassed);

    testbed.show("Set the stock to 1");
    traffic.enter(Phase::Books);
    testbed.reset(1).await?;
    walk::check_invariants(testbed)?;
    show_books(testbed, testbed.books().await?);
    testbed.wait_for_quiet().await;

    testbed.show("Purchase");
    traffic.enter(Phase::Login);
    let mut buyer = Buyer::new(testbed, A).await?;
    traffic.enter(Phase::Win);
    walk::check_unpaid_order(testbed, &mut buyer).await?;
    checked.behavior.is_queued = first_purchase(testbed, &mut buyer).await?;

    testbed.show("Purchase through the other process, with no stock left");
    traffic.enter(Phase::Refusal);
    let oversells = second_purchase(testbed).await?;
    traffic.enter(Phase::Trials);

    let mut refuses_late_payment = false;
    if oversells {
        let description =
            "The shop sold a unit that it did not have, without any race.".to_string();
        checked.flaw = Some(Flaw {
            description,
            is_defect: true,
        });
    } else if !file.cancel.is_empty() {
        checked.flaw = check_cancellation(testbed, &mut buyer).await?;
        refuses_late_payment = refuses(
            testbed,
            &mut buyer,
            Flow::Pay,
            "Try to pay for the cancelled order",
        )
        .await?;
    }

    let mut buyer = order_from_ample_stock(testbed).await?;
    if !file.pay.is_empty() {
        testbed.show("Pay for the order");
        buyer.begin(Flow::Pay);
        buyer.complete().await?;
        if let Some(query) = &file.books.payments {
            expect_number(testbed, query, "payments", 1, "a payment", |books| {
                books.payments
            })
            .await?;
        }
        let paid = Instant::now();
        checked.behavior.is_payment_final = refuses_late_payment
            && refuses(
                testbed,
                &mut buyer,
                Flow::Cancel,
                "Try to cancel the paid order",
            )
            .await?;
        if testbed.books().await?.sold == 0 {
            testbed.wait_for_restock(AMPLE_STOCK, paid).await?;
        }
    }
    walk::check_lines(testbed).await?;
    Ok(checked)
}

/// Explains why an undisturbed purchase was refused, if a further buyer gets the unit. The file has then
/// set the stock correctly.
pub(super) async fn explain_refusal(testbed: &Testbed) -> Option<String> {
    let process = testbed.refusing_process.get()?;
    let deadline = Instant::now() + FURTHER_BUYERS_TIME_MAX;
    testbed.is_verbose.set(false);
    for number in (2..=FURTHER_BUYERS_MAX).take_while(|_| Instant::now() < deadline) {
        let mut buyer = Buyer::new(testbed, process).await.ok()?;
        match buyer.finish().await.ok()?.answer {
            Answer::Refused => {}
            Answer::Failed | Answer::TimedOut => break,
            Answer::Succeeded => {
                return Some(format!(
                    "! False refusal: stock was left, but the shop refused each buyer before number {number}, without any race.\n\
                     A buyer may try only one bucket of the stock, or the shop may admit buyers by chance or after a delay.\n\
                     No experiment ran, because each needs a buyer who can get the last unit. Let a buyer try the other\n\
                     buckets, or audit the shop with a single bucket that admits everybody."
                ));
            }
        }
    }
    None
}

async fn learn_background(testbed: &Testbed) -> Result<(), String> {
    if let (Some(_), Some(database)) = (&testbed.deployment, &testbed.database) {
        testbed.traffic.enter(Phase::Idle);
        let lock_waits = database.lock_waits().await?;
        sleep(IDLE_OBSERVATION).await;
        if testbed.traffic.consumers(|it| it.have_temporary_queues()) {
            sleep(HEARTBEAT_OBSERVATION).await;
        }
        testbed
            .idle_lock_waits
            .set(lock_waits.min(database.lock_waits().await?));
    }
    Ok(())
}

async fn order_from_ample_stock(testbed: &Testbed) -> Result<Buyer<'_>, String> {
    testbed.show(&format!("Purchase from a stock of {AMPLE_STOCK}"));
    testbed.wait_for_quiet().await;
    testbed.reset(AMPLE_STOCK).await?;
    let mut buyer = Buyer::new(testbed, A).await?;
    buyer.place_order().await?;
    Ok(buyer)
}

/// Cancels the order of the last unit. If that fails, `buyer` becomes one who has cancelled another.
async fn check_cancellation<'a>(
    testbed: &'a Testbed,
    buyer: &mut Buyer<'a>,
) -> Result<Option<Flaw>, String> {
    if cancel(testbed, buyer).await.is_err() {
        *buyer = order_from_ample_stock(testbed).await?;
        cancel(testbed, buyer).await.map_err(|problem| match testbed.file.purchase.len() {
1 => problem,
_ => format!("{problem}\nIf only a half-done purchase can be cancelled, write [[actions.cancel]] instead."),
})?;
        let description = "The shop can cancel an order, but not at a stock of zero.".to_string();
        return Ok(Some(Flaw {
            description,
            is_defect: true,
        }));
    }
    let books = testbed
        .wait_for_books(|books| books.left.is_none_or(|left| left == 1))
        .await?;
    Ok(books.left.filter(|left| *left != 1).map(|left| Flaw {
        description: format!(
            "After a cancellation without any race, {left} units are left instead of 1."
        ),
        is_defect: left > 1 || testbed.file.promises.recover_s.is_some(),
    }))
}

async fn cancel(testbed: &Testbed, buyer: &mut Buyer<'_>) -> Result<(), String> {
    testbed.show("Cancel the order");
    let started = Instant::now();
    buyer.begin(Flow::Cancel);
    buyer.complete().await?;
    if testbed.file.books.left.is_none() {
        testbed.wait_for_restock(1, started).await?;
    }
    expect_number(
        testbed,
        &testbed.file.books.sold,
        "sold",
        0,
        "a cancellation",
        |books| Some(books.sold),
    )
    .await
}

/// Returns whether the file has `flow`, and the shop does not let `buyer` complete it.
async fn refuses(
    testbed: &Testbed,
    buyer: &mut Buyer<'_>,
    flow: Flow,
    title: &str,
) -> Result<bool, String> {
    if testbed.file.steps(flow).is_empty() {
        return Ok(false);
    }
    testbed.show(title);
    buyer.begin(flow);
    Ok(matches!(
        buyer.finish().await?.answer,
        Answer::Refused | Answer::Failed
    ))
}

/// Returns whether the order was queued.
async fn first_purchase(testbed: &Testbed, buyer: &mut Buyer<'_>) -> Result<bool, String> {
    let file = &testbed.file;
    let started = Instant::now();
    let purchased = buyer.complete().await;
    let is_queued =
        purchased.is_ok() && testbed.database.is_some() && testbed.books().await?.sold == 0;
    if is_queued {
        let deadline = Instant::now() + testbed.patience().max(FIRST_ORDER_WAIT);
        testbed
            .wait_for_books_until(deadline, |books| books.sold != 0)
            .await?;
    }

    if let Some(deployment) = &testbed.deployment {
        testbed.wait_for_quiet().await;
        let roles: Vec<_> = testbed
            .traffic
            .sent_since(started)
            .iter()
            .map(|it| it.statement.role)
            .collect();
        let has_other_programs =
            !file.launch.processes.is_empty() || !file.launch.servers.is_empty();
        if is_queued
            || has_other_programs
            || roles.contains(&Role::Deliver)
            || file.purchase.iter().any(Step::polls)
        {
            testbed.traffic.expect_consumer();
        }

        let has_orders_in_redis = matches!(file.books.sold.0.action, Action::Redis(_));
        let has_crossed = roles
            .iter()
            .any(|role| role.is_sql() || has_orders_in_redis);
        let log = deployment.log_excerpts();
        match &purchased {
            Ok(_) if has_crossed => {}
            Ok(_) if roles.contains(&Role::Publish) && !roles.contains(&Role::Deliver) => {
                return Err(format!(
                    "the first purchase published a message, which no process of the shop received.{log}"
                ));
            }
            Ok(_)
                if matches!(file.books.sold.0.action, Action::Sql(_))
                    && testbed.books().await?.sold > 0 =>
            {
                return Err(format!(
                    "the first order is in the database, but flashlock recognized none of its statements. \
                     The proxy cannot follow this driver, an idle shop sends the same statements, \
                     or the shop has kept the direct address that `setup` received.{log}"
                ));
            }
            Ok(_) => {
                return Err(format!(
                    "the first purchase succeeded, but {NOT_CROSSED}.{log}"
                ));
            }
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
        .await
        .map_err(|problem| match file.pay.len() {
            0 => problem,
            _ => format!(
                "{problem}. If the shop takes its stock at payment, add stock_taken = \"payment\""
            ),
        })?;
        testbed.is_verbose.set(was_verbose);
    }
    expect_number(testbed, &queries.sold, "sold", 1, "one purchase", |books| {
        Some(books.sold)
    })
    .await?;
    testbed.learn_kept_messages(started).await;
    Ok(is_queued)
}

/// Returns whether the shop has oversold. That counts only if `left` has shown that it had no stock.
async fn second_purchase(testbed: &Testbed) -> Result<bool, String> {
    let mut buyer = Buyer::rival(testbed, B).await?;
    match buyer.finish().await?.answer {
        Answer::Refused => {
            buyer.learn_sold_out();
            Ok(false)
        }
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
        ("held", books.held),
        ("payments", books.payments),
    ];
    let numbers = numbers
        .iter()
        .filter_map(|(name, number)| Some(format!("{name} {}", (*number)?)));
    testbed.show(&format!("  Books: {}", Vec::from_iter(numbers).join(", ")));
}
