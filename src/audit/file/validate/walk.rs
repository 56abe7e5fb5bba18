//! Finds the mistakes in the products, lines and actions of a shop file.

use serde_json::Value;

use crate::file::action::Total;
use crate::file::catalog::{self, LINES, PRODUCT};
use crate::file::step::{self, Lines, Query};
use crate::file::{Mistake, ShopFile, Source};
use crate::trial::Flow;

const PRODUCTS_MAX: usize = 8;
const QUANTITY_MAX: i64 = 100;

pub(super) fn check(file: &ShopFile, source: Source) -> Result<(), Mistake> {
    check_catalog(file, source)?;
    check_lines(file)?;
    if file.promises.one_order_per_cart && file.checkout_step() == 0 && file.login.is_empty() {
        return Err(source.at_key(
            "one_order_per_cart",
            "needs a step that fills a cart before the checkout",
        ));
    }
    for (flow, action) in &file.actions {
        if file.changes_total(*flow) && file.catalog.stocked() > 1 && !file.uses(*flow, PRODUCT) {
            return Err(Mistake::at(
                action.steps[0].line,
                "with several products, an action with `adds` or `sets` must use {{product}}",
            ));
        }
        if matches!(action.total, Some(Total::Sets(_))) && file.books.left.is_none() {
            return Err(Mistake::at(
                action.steps[0].line,
                "`sets` needs `left` in [books]",
            ));
        }
    }
    Ok(())
}

fn check_catalog(file: &ShopFile, source: Source) -> Result<(), Mistake> {
    let catalog = &file.catalog;
    if !(1..=QUANTITY_MAX).contains(&catalog.quantity_max) {
        return Err(source.at_key(
            "quantity_max",
            format!("must be between 1 and {QUANTITY_MAX}"),
        ));
    }
    if catalog.products.is_empty() && !catalog.bundles.is_empty() {
        return Err(source.at_key(
            "bundles",
            "needs `products`, in whose books a bundle counts",
        ));
    }
    if let Some(problem) = problem_of_products(file) {
        return Err(source.at_key("products", problem));
    }
    let mut counts = [
        Some(&file.books.sold),
        file.books.left.as_ref(),
        file.books.held.as_ref(),
    ]
    .into_iter()
    .flatten();
    match counts.find(|Query(step)| catalog.stocked() > 1 && !step.uses(PRODUCT)) {
        Some(Query(step)) => Err(Mistake::at(
            step.line,
            "with several products, this must count the units of {{product}}",
        )),
        None => Ok(()),
    }
}

fn problem_of_products(file: &ShopFile) -> Option<String> {
    let items = Vec::from_iter(file.catalog.items());
    let keys =
        |item: &Value| Vec::from_iter(catalog::values(item).into_iter().map(|(name, _)| name));
    let first_keys = keys(items.first()?);
    let problem = if items.len() > PRODUCTS_MAX {
        &format!("and `bundles` can list at most {PRODUCTS_MAX} in all")
    } else if items.iter().any(|item| keys(item) != first_keys) {
        "and `bundles` must list plain values, or tables with the same keys"
    } else if (1..items.len()).any(|index| items[..index].contains(&items[index])) {
        "and `bundles` must list each value once"
    } else if items.len() > 1 && !file.uses(Flow::Purchase, PRODUCT) {
        "needs a [[purchase]] step that uses {{product}}"
    } else if file
        .all_steps()
        .any(|step| step.capture.contains_key(PRODUCT))
    {
        "defines {{product}}, so give the captured `product` another name"
    } else {
        return None;
    };
    Some(problem.to_string())
}

fn check_lines(file: &ShopFile) -> Result<(), Mistake> {
    let first = file.purchase.iter().find(|step| step.lines.is_some());
    for step in file.all_steps() {
        let problem = match &step.lines {
            Some(_) if first.is_none_or(|first| !std::ptr::eq(first, step)) => {
                "only one step, of [[purchase]], can have `repeat` or `line`"
            }
            Some(Lines::Listed(_)) if !step.uses(LINES) => {
                r#"`line` needs "{{lines}}" in this step's `json`"#
            }
            Some(Lines::Repeated(_))
                if file.checkout_step() > step::last_request(&file.purchase) =>
            {
                "`repeat` needs a later step that checks the cart out. To send several lines in one request, use `line`"
            }
            _ => continue,
        };
        return Err(Mistake::at(step.line, problem));
    }
    Ok(())
}
