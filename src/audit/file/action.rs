//! The named actions of a shop file, such as a refund or the expiry job.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;

use super::step::{RawStep, Step};
use super::template::{self, Context, Variables, text_of};
use crate::history::Change;

#[derive(Debug)]
pub(crate) struct NamedAction {
    pub steps: Vec<Step>,
    pub by: Party,
    pub on: Subject,
    pub total: Option<Total>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Party {
    Buyer,
    Operator,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Subject {
    /// A purchase that is half done.
    Cart,
    Order,
    Stock,
}

/// How an action changes the total of a product. Each text is the template of a number.
#[derive(Debug)]
pub(crate) enum Total {
    Adds(String),
    Sets(String),
    WritesOff,
}

/// The keys that describe a whole action, and stand in its first step.
#[derive(Default)]
pub(super) struct Attributes {
    by: Option<Party>,
    on: Option<Subject>,
    total: Option<Total>,
}

impl Attributes {
    pub(super) fn take(step: &mut RawStep) -> Result<Self, String> {
        let total = match (step.adds.take(), step.sets.take(), step.restocks.take()) {
            (None, None, None | Some(true)) => None,
            (Some(units), None, None) => Some(Total::Adds(text_of(&units))),
            (None, Some(units), None) => Some(Total::Sets(text_of(&units))),
            (None, None, Some(false)) => Some(Total::WritesOff),
            _ => return Err("give an action only one of `adds`, `sets` and `restocks`".to_string()),
        };
        if let Some(total) = &total {
            let ones = total
                .placeholders()
                .map(|name| (name.to_string(), Value::from(1)));
            total.change(&ones.collect())?;
        }
        let by = step.by.take().map(Party::deserialize).transpose();
        let on = step.on.take().map(Subject::deserialize).transpose();
        Ok(Self {
            by: by.map_err(|error| format!("`by`: {error}"))?,
            on: on.map_err(|error| format!("`on`: {error}"))?,
            total,
        })
    }
}

impl NamedAction {
    /// `buyer_values` are the placeholders that only a buyer has. By default, an action that uses one is
    /// the buyer's, on the order, and any other is the operator's, on the stock.
    pub(super) fn new(
        steps: Vec<Step>,
        attributes: Attributes,
        buyer_values: &BTreeSet<String>,
    ) -> Self {
        let concerns_buyer = attributes.by == Some(Party::Buyer)
            || !super::step::inputs(&steps).is_disjoint(buyer_values);
        let on = attributes.on.unwrap_or(if concerns_buyer {
            Subject::Order
        } else {
            Subject::Stock
        });
        let by = attributes.by.unwrap_or(if on == Subject::Stock {
            Party::Operator
        } else {
            Party::Buyer
        });
        Self {
            steps,
            by,
            on,
            total: attributes.total,
        }
    }

    pub(crate) fn is_http(&self) -> bool {
        self.steps.iter().all(|step| step.request().is_some())
    }

    pub(crate) fn needs_buyer(&self) -> bool {
        self.by == Party::Buyer || self.on != Subject::Stock
    }
}

impl Total {
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &str> {
        template::names(match self {
            Self::Adds(units) | Self::Sets(units) => units,
            Self::WritesOff => "",
        })
    }

    pub(crate) fn change(&self, variables: &Variables) -> Result<Change, String> {
        let number = |units: &str| {
            let text = template::render(units, variables, Context::Plain)?;
            text.trim().parse::<i32>().map(i64::from).map_err(|_not_a_number| {
                format!(r#"`adds` and `sets` take a whole number, such as 2 or "-{{{{quantity}}}}", and not {text:?}"#)
            })
        };
        match self {
            Self::Adds(units) => number(units).map(Change::Adds),
            Self::Sets(units) => number(units).map(Change::Sets),
            Self::WritesOff => Ok(Change::WritesOff),
        }
    }
}
