//! Reads the books and the invariants of the shop file, relative to the start of a trial.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::steps::Output;
use super::{SHOWN_CHARS_MAX, Testbed};
use crate::file::catalog::PRODUCT;
use crate::file::step::{Query, Step};
use crate::history::{Books, BrokenInvariant};
use crate::secrets::{MASK, is_sensitive};
use crate::statement::shorten;
use crate::traffic::wait_until;

const BOOKS_POLL: Duration = Duration::from_millis(100);
/// A shop without `left` may have no counter to write to.
const UNSEEN_RESTOCK_MAX: Duration = Duration::from_secs(5);
const SHOWN_ROWS_MAX: usize = 10;

/// The state at the start of a trial.
#[derive(Default)]
pub(super) struct Baseline {
    books: Vec<Books>,
    /// The rows of each invariant that earlier trials have broken, and no reset has repaired.
    rows: BTreeMap<String, BTreeSet<String>>,
}

impl Testbed {
    /// Makes the current books the baseline, once each product has `stock` units.
    pub(super) async fn open_books(&self, stock: i64) -> Result<(), String> {
        self.baseline.take();
        let deadline = Instant::now() + self.patience();
        loop {
            let is_last = Instant::now() >= deadline;
            let books = self.books_of_all_products().await?;
            let wrong = books
                .iter()
                .filter_map(|it| it.left)
                .find(|left| *left != stock);
            match (wrong, &self.file.books.left) {
                (Some(_), _) if !is_last => sleep(BOOKS_POLL).await,
                (Some(left), Some(Query(step))) => {
                    return Err(format!(
                        "{}: `left` is {left} after the [[stock]] steps, which must leave {{{{stock}}}} = {stock} units",
                        self.file.locate(step)
                    ));
                }
                _ => {
                    let rows = self.rows_of_invariants().await?;
                    self.baseline.replace(Baseline { books, rows });
                    return Ok(());
                }
            }
        }
    }

    /// Returns the books of the first product.
    pub(crate) async fn books(&self) -> Result<Books, String> {
        self.books_of(0).await
    }

    pub(crate) async fn books_of_all_products(&self) -> Result<Vec<Books>, String> {
        let mut books = Vec::new();
        for product in 0..self.file.catalog.stocked() {
            books.push(self.books_of(product).await?);
        }
        Ok(books)
    }

    fn baseline_of(&self, product: usize) -> Books {
        self.baseline
            .borrow()
            .books
            .get(product)
            .copied()
            .unwrap_or_default()
    }

    async fn books_of(&self, product: usize) -> Result<Books, String> {
        let baseline = self.baseline_of(product);
        let queries = &self.file.books;
        let since = async |query: Option<&Query>, start: Option<i64>| match query {
            Some(query) => self
                .number(query, product)
                .await
                .map(|it| Some(it - start.unwrap_or(0))),
            None => Ok(None),
        };

        Ok(Books {
            sold: self.number(&queries.sold, product).await? - baseline.sold,
            left: since(queries.left.as_ref(), None).await?,
            held: since(queries.held.as_ref(), baseline.held).await?,
            payments: since(
                queries.payments.as_ref().filter(|_| product == 0),
                baseline.payments,
            )
            .await?,
        })
    }

    pub(crate) async fn broken_invariants(&self) -> Result<Vec<BrokenInvariant>, String> {
        let mut broken = Vec::new();
        for (name, mut rows) in self.rows_of_invariants().await? {
            if let Some(old) = self.baseline.borrow().rows.get(&name) {
                rows.retain(|row| !old.contains(row));
            }
            let shown = rows
                .iter()
                .take(SHOWN_ROWS_MAX)
                .map(|row| shorten(&self.secrets.mask(row), SHOWN_CHARS_MAX));
            broken.extend((!rows.is_empty()).then(|| BrokenInvariant {
                name,
                rows: shown.collect(),
                count: rows.len(),
            }));
        }
        Ok(broken)
    }

    /// Returns the names of the invariants that returned rows at the start of the trial.
    pub(crate) fn broken_before(&self) -> Vec<String> {
        self.baseline.borrow().rows.keys().cloned().collect()
    }

    async fn rows_of_invariants(&self) -> Result<BTreeMap<String, BTreeSet<String>>, String> {
        let mut all = BTreeMap::<_, BTreeSet<_>>::new();
        for (name, Query(step)) in &self.file.invariants {
            let products = if step.uses(PRODUCT) {
                self.file.catalog.stocked()
            } else {
                1
            };
            for product in 0..products {
                let result = self.query(step, product).await?.result;
                for row in &result.rows {
                    all.entry(name.clone())
                        .or_default()
                        .insert(describe_row(&result.columns, row));
                }
            }
        }
        Ok(all)
    }

    async fn query(&self, step: &Step, product: usize) -> Result<Output, String> {
        let was_verbose = self.is_verbose.replace(false);
        let output = self
            .run_for_product(std::slice::from_ref(step), product)
            .await;
        self.is_verbose.set(was_verbose);
        output
    }

    /// Reads the books until they meet `condition`, or the patience has run out.
    pub(crate) async fn wait_for_books(
        &self,
        condition: impl Fn(&Books) -> bool,
    ) -> Result<Books, String> {
        self.wait_for_books_until(Instant::now() + self.patience(), condition)
            .await
    }

    pub(crate) async fn wait_for_books_until(
        &self,
        deadline: Instant,
        condition: impl Fn(&Books) -> bool,
    ) -> Result<Books, String> {
        loop {
            let is_last = Instant::now() >= deadline;
            let books = self.books().await?;
            if is_last || condition(&books) {
                return Ok(books);
            }
            sleep(BOOKS_POLL).await;
        }
    }

    /// Returns whether a cancellation that began at `since` has raised the stock to `left`, which a job may do later.
    pub(crate) async fn wait_for_restock(&self, left: i64, since: Instant) -> Result<bool, String> {
        if self.file.books.left.is_some() {
            return Ok(self.wait_for_books(|it| it.left >= Some(left)).await?.left >= Some(left));
        }
        let has_written = || {
            self.traffic
                .sent_since(since)
                .iter()
                .any(|it| it.statement.access.touches_stock && it.has_changed_data())
        };
        Ok(wait_until(self.patience().min(UNSEEN_RESTOCK_MAX), has_written).await)
    }

    /// Waits for the trial's first order, without reading any number but `sold`.
    pub(crate) async fn wait_for_order(&self) {
        let deadline = Instant::now() + self.patience();
        while self.number(&self.file.books.sold, 0).await == Ok(self.baseline_of(0).sold)
            && Instant::now() < deadline
        {
            sleep(BOOKS_POLL).await;
        }
    }

    /// A sum of no rows, and a missing key, count as zero.
    pub(super) async fn number(&self, Query(step): &Query, product: usize) -> Result<i64, String> {
        let output = self.query(step, product).await?;
        if output.rows > 1 {
            let place = self.file.locate(step);
            return Err(format!(
                "{place}: expected one number, but got {} rows. Count them, or select one",
                output.rows
            ));
        }
        let value = output.value.unwrap_or_else(|| "0".to_string());
        match value.trim().parse::<f64>() {
            Ok(number) if number.fract() == 0.0 && number.abs() < 1e15 => Ok(number as i64),
            _ => Err(format!(
                "{}: expected a whole number, but got {:?}",
                self.file.locate(step),
                shorten(&self.secrets.mask(&value), SHOWN_CHARS_MAX)
            )),
        }
    }
}

fn describe_row(columns: &[String], row: &[Option<String>]) -> String {
    let values = columns.iter().zip(row).map(|(name, value)| {
        let value = if is_sensitive(name) {
            MASK
        } else {
            value.as_deref().unwrap_or("NULL")
        };
        format!("{name} = {}", value.replace(char::is_control, " "))
    });
    Vec::from_iter(values).join(", ")
}
