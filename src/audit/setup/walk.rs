//! Finds the mistakes in a file that a walk would report as defects of the shop.

use crate::buyer::Buyer;
use crate::file::step::Action;
use crate::history::{Answer, StockTaken};
use crate::testbed::Testbed;
use crate::trial::{Flow, Line};

const AMPLE_STOCK: i64 = 20;

/// Expects no rows before the first purchase, unless the shop was already running.
pub(super) fn check_invariants(testbed: &Testbed) -> Result<(), String> {
    match testbed
        .broken_before()
        .first()
        .filter(|_| testbed.deployment.is_some())
    {
        None => Ok(()),
        Some(name) => Err(format!(
            "{}: this invariant returns a row before the first purchase. Select only the rows that are wrong",
            testbed.file.locate(&testbed.file.invariants[name].0)
        )),
    }
}

/// If the stock is taken at payment, takes `buyer` up to the payment and expects nothing to be sold.
pub(super) async fn check_unpaid_order(
    testbed: &Testbed,
    buyer: &mut Buyer<'_>,
) -> Result<(), String> {
    if testbed.file.stock_taken != Some(StockTaken::Payment) {
        return Ok(());
    }
    buyer.approach().await?;
    let books = testbed.books().await?;
    if books.sold > 0 && books.left != Some(0) {
        let place = testbed.file.locate(&testbed.file.books.sold.0);
        return Err(format!(
            "{place}: with stock_taken = \"payment\", `sold` must count only paid orders"
        ));
    }
    Ok(())
}

/// Buys each further product, and two units in one line.
pub(super) async fn check_lines(testbed: &Testbed) -> Result<(), String> {
    let file = &testbed.file;
    let has_quantities = file.takes_quantity(Flow::Purchase);
    if testbed.deployment.is_none() || !(has_quantities || file.catalog.for_sale() > 1) {
        return Ok(());
    }
    testbed.show("Purchase other products and quantities");
    testbed.wait_for_quiet().await;
    testbed.reset(AMPLE_STOCK).await?;

    let sold = &file.books.sold.0;
    if has_quantities
        && matches!(&sold.action, Action::Sql(sql) if sql.to_uppercase().contains("COUNT("))
    {
        let mut buyer = Buyer::new(testbed, 0).await?;
        buyer.choose(&[Line {
            product: 0,
            quantity: 2,
        }])?;
        if buyer.finish().await?.answer == Answer::Succeeded
            && testbed.wait_for_books(|it| it.sold > 1).await?.sold == 1
        {
            return Err(format!(
                "{}: `sold` counts 1 after a purchase of 2 units. Count units, as with SUM(quantity)",
                file.locate(sold)
            ));
        }
    }
    for product in 1..file.catalog.for_sale() {
        let mut buyer = Buyer::new(testbed, 0).await?;
        buyer.choose(&[Line {
            product,
            quantity: 1,
        }])?;
        buyer.complete().await?;
    }
    testbed.wait_for_quiet().await;
    Ok(())
}
