//! The shop file, which `docs/tools/shop-file.md` describes.

pub(super) mod action;
pub(super) mod catalog;
pub(super) mod launch;
mod parse;
pub(super) mod quoting;
pub(super) mod response;
pub(super) mod step;
pub(super) mod template;
mod validate;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use self::action::{NamedAction, Subject, Total};
use self::catalog::Catalog;
use self::launch::Launch;
use self::step::{Lines, Query, Step};
use super::history::{Promises, StockTaken};
use super::trial::Flow;

/// The file that `--init` writes.
pub(super) const EXAMPLE: &str = include_str!("file/example.toml");
const BYTES_MAX: u64 = 1 << 20;
const BUYER_PLACEHOLDERS: [&str; 4] = ["user", "user_id", "phone", "email"];

#[derive(Debug)]
pub(super) struct ShopFile {
    pub path: PathBuf,
    pub name: String,
    pub launch: Launch,
    pub headers: BTreeMap<String, String>,
    pub timeout_s: u64,
    pub reset: Reset,
    pub prepare: Vec<Step>,
    pub stock: Vec<Step>,
    pub login: Vec<Step>,
    pub purchase: Vec<Step>,
    pub rival_purchase: Vec<Step>,
    pub cancel: Vec<Step>,
    pub pay: Vec<Step>,
    pub books: Books<Query>,
    pub promises: Promises,
    pub catalog: Catalog,
    pub stock_taken: Option<StockTaken>,
    pub actions: BTreeMap<Flow, NamedAction>,
    /// SQL queries that must return no row, by name.
    pub invariants: BTreeMap<String, Query>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Reset {
    #[default]
    Tables,
    Restart,
    None,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Books<T> {
    pub sold: T,
    pub left: Option<T>,
    pub held: Option<T>,
    pub payments: Option<T>,
}

/// A mistake in the file.
struct Mistake {
    line: Option<usize>,
    message: String,
}

/// The text of the file.
#[derive(Clone, Copy)]
struct Source<'a>(&'a str);

impl ShopFile {
    /// Reads and validates a file. An error names the line, and how to correct it.
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let mut text = String::new();
        File::open(path)
            .and_then(|file| file.take(BYTES_MAX + 1).read_to_string(&mut text))
            .map_err(|error| {
                let path = path.display();
                format!("{path}: {error}. `flashlock audit --init` writes a shop file, in UTF-8")
            })?;
        if text.len() as u64 > BYTES_MAX {
            return Err(format!("{} is larger than 1 MiB", path.display()));
        }
        let source = Source(text.trim_start_matches('\u{feff}'));
        let file = Self::parse(path, source)
            .and_then(|file| validate::check(&file, source).map(|()| file));
        file.map_err(|Mistake { line, message }| match line {
            Some(line) => format!("{}:{line}: {message}", path.display()),
            None => format!("{}: {message}", path.display()),
        })
    }

    pub(super) fn steps(&self, flow: Flow) -> &[Step] {
        match flow {
            Flow::Purchase => &self.purchase,
            Flow::Cancel => &self.cancel,
            Flow::Pay => &self.pay,
            Flow::Action(_) => self.actions.get(&flow).map_or(&[], |it| &it.steps),
        }
    }

    /// Returns the flows that have steps.
    pub(super) fn flows(&self) -> impl Iterator<Item = Flow> {
        let flows = [Flow::Purchase, Flow::Cancel, Flow::Pay]
            .into_iter()
            .chain(self.actions.keys().copied());
        flows.filter(|flow| !self.steps(*flow).is_empty())
    }

    pub(super) fn uses(&self, flow: Flow, placeholder: &str) -> bool {
        self.steps(flow).iter().any(|step| step.uses(placeholder))
    }

    pub(super) fn subject(&self, flow: Flow) -> Subject {
        self.actions.get(&flow).map_or(Subject::Order, |it| it.on)
    }

    /// Returns whether an action can follow the first `steps_done` steps of a purchase. An order exists
    /// once the purchase is complete, or has captured the values by which the action names it.
    pub(super) fn allows(&self, flow: Flow, steps_done: usize) -> bool {
        let needed = &step::inputs(self.steps(flow)) & &step::captures(&self.purchase);
        let has_values = needed.is_subset(&step::captures(&self.purchase[..steps_done]));
        let is_complete = steps_done == self.purchase.len();
        match self.subject(flow) {
            Subject::Stock => true,
            Subject::Cart => has_values && steps_done > 0 && !is_complete,
            Subject::Order => is_complete || (has_values && !needed.is_empty()),
        }
    }

    /// Returns whether an action has `adds` or `sets`.
    pub(super) fn changes_total(&self, flow: Flow) -> bool {
        self.actions
            .get(&flow)
            .is_some_and(|it| matches!(it.total, Some(Total::Adds(_) | Total::Sets(_))))
    }

    pub(super) fn takes_quantity(&self, flow: Flow) -> bool {
        self.catalog.defines_quantity
            && self.catalog.quantity_max > 1
            && self.uses(flow, catalog::QUANTITY)
    }

    /// Returns whether both buyers of a race can order several units.
    pub(super) fn races_quantities(&self) -> bool {
        self.takes_quantity(Flow::Purchase)
            && self
                .rival_steps()
                .iter()
                .any(|it| it.uses(catalog::QUANTITY))
    }

    pub(super) fn has_cart(&self) -> bool {
        self.line_step().is_some() || self.promises.one_order_per_cart
    }

    pub(super) fn lines_max(&self) -> usize {
        self.purchase
            .iter()
            .find_map(|step| step.lines.as_ref())
            .map_or(1, Lines::count_max)
    }

    /// Returns the index of the purchase's step that adds a line to a cart.
    pub(super) fn line_step(&self) -> Option<usize> {
        self.purchase
            .iter()
            .position(|step| matches!(step.lines, Some(Lines::Repeated(_))))
    }

    /// Returns the index of the purchase's first step after the cart has been filled.
    pub(super) fn checkout_step(&self) -> usize {
        self.line_step()
            .map_or_else(|| step::last_write(&self.purchase), |line| line + 1)
    }

    pub(super) fn queries(&self) -> impl Iterator<Item = &Query> {
        self.books.all().chain(self.invariants.values())
    }

    fn all_steps(&self) -> impl Iterator<Item = &Step> {
        let others = [
            &self.prepare,
            &self.stock,
            &self.login,
            &self.rival_purchase,
        ]
        .into_iter()
        .flatten();
        others
            .chain(self.flows().flat_map(|flow| self.steps(flow)))
            .chain(self.queries().map(|query| &query.0))
    }

    /// Returns the steps of buyer B's purchase.
    pub(super) fn rival_steps(&self) -> &[Step] {
        if self.rival_purchase.is_empty() {
            &self.purchase
        } else {
            &self.rival_purchase
        }
    }

    pub(super) fn sends_key(&self, flow: Flow) -> bool {
        self.uses(flow, "key") || template::is_used("key", self.headers.values())
    }

    /// Returns the names of all placeholders in the file.
    pub(super) fn placeholders(&self) -> Vec<String> {
        let launch = &self.launch;
        let texts = launch
            .templates()
            .chain(launch.credentials())
            .chain(self.headers.values());
        let names = texts
            .flat_map(|text| template::names(text))
            .map(str::to_string);
        names
            .chain(self.all_steps().flat_map(Step::placeholders))
            .collect()
    }

    /// Returns the place of `step`, for the start of an error message.
    pub(super) fn locate(&self, step: &Step) -> String {
        format!("{}:{}", self.path.display(), step.line)
    }
}

impl<T> Books<T> {
    pub(super) fn all(&self) -> impl Iterator<Item = &T> {
        [
            Some(&self.sold),
            self.left.as_ref(),
            self.held.as_ref(),
            self.payments.as_ref(),
        ]
        .into_iter()
        .flatten()
    }
}

impl Mistake {
    fn at(line: usize, message: impl Into<String>) -> Self {
        Self {
            line: Some(line),
            message: message.into(),
        }
    }
}

impl Source<'_> {
    fn line_at(self, offset: usize) -> usize {
        let before = self.0.bytes().take(offset);
        before.filter(|byte| *byte == b'\n').count() + 1
    }

    /// Returns the first line from `first` on that is no comment and meets `condition`.
    fn find(self, first: usize, condition: impl Fn(&str) -> bool) -> Option<usize> {
        let mut lines = self.0.lines().map(str::trim).zip(1..).skip(first - 1);
        let found = lines.find(|(line, _)| !line.starts_with('#') && condition(line));
        found.map(|(_, number)| number)
    }

    /// Returns a mistake in the first line that starts with `key`.
    fn at_key(self, key: &str, message: impl std::fmt::Display) -> Mistake {
        Mistake {
            line: self.find(1, |line| line.starts_with(key)),
            message: format!("`{key}` {message}"),
        }
    }

    /// Omits the parser's excerpt of the line, which may contain a password.
    fn explain(self, error: &toml::de::Error) -> Mistake {
        let message = error.message().trim();
        let line = error.span().map(|span| self.line_at(span.start));
        let text = line.and_then(|line| self.0.lines().nth(line - 1));
        let has_other_space =
            text.is_some_and(|text| text.contains(|it: char| it.is_whitespace() && !it.is_ascii()));
        let hint = if has_other_space {
            ". The line has a no-break or full-width space, which TOML allows only within quotes"
        } else if message.ends_with("expected a sequence") {
            ". Start each step with a line in double brackets, such as [[purchase]] or [[actions.refund]]"
        } else if message.starts_with("unknown field") {
            ". Keys such as `start` belong above the first line in brackets"
        } else {
            ""
        };
        Mistake {
            line,
            message: format!("{message}{hint}"),
        }
    }
}
