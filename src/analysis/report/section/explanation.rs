//! What each design does, and where its code is.

use flashlock_document::text::{Text, text};
use flashlock_trial::definition::{Deduction, Front, Trial};

use crate::advise::Effort;
use crate::by_id;
use crate::run::Row;

pub(super) const JAVA_DIRECTORY: &str = "examples/shops/java/src";
pub(super) const GUIDE: &str = "examples/guides/deduct-stock.md";
pub(super) const CHOICE_GUIDE: &str = "examples/guides/choose-a-design.md";

/// Says what the design of `row` does, for a reader who does not know its name.
pub(in crate::report) fn description(row: &Row) -> Text {
    ordinary_description(&row.trial).unwrap_or_else(|| {
        let transactions = match Effort::of(row) {
            Effort::Transaction => text!("map-unbatched-note"),
            Effort::Batching => text!("map-batching-note"),
            Effort::Queue => text!("map-queue-note"),
        };
        Text::Sentences(vec![by_id::mechanism(row.strategy()), transactions])
    })
}

/// Says where the guide, or else the Java reference shop, has the design of `row`, if either does.
pub(in crate::report) fn code_reference(row: &Row) -> Option<Text> {
    let design = row.trial.design()?;
    if matches!(
        (design.front, design.deduction),
        (_, Deduction::Batch)
            | (
                Front::None | Front::Read,
                Deduction::UpdateFirst | Deduction::UpdateLast
            )
    ) {
        return Some(text!("ordinary-guide", file = GUIDE));
    }
    let method = java_methods(&row.trial)?;
    Some(text!(
        "ordinary-java",
        method = method,
        file = JAVA_DIRECTORY
    ))
}

/// The service's strategies have none, because the shop sends other statements than they do.
pub(super) fn java_methods(trial: &Trial) -> Option<String> {
    let design = trial.design()?;
    let front = design
        .front
        .facts()
        .java_method
        .map(|it| format!("Fronts.{it}() + "));
    Some(format!(
        "{}{}()",
        front.unwrap_or_default(),
        design.deduction.facts().java_method
    ))
}

/// Says what an ordinary transaction does, in one sentence.
fn ordinary_description(trial: &Trial) -> Option<Text> {
    let deduction = match trial.deduction()? {
        Deduction::UpdateFirst => text!("deduction-update-first"),
        Deduction::UpdateLast => text!("deduction-update-last"),
        Deduction::ForUpdate => text!("deduction-for-update"),
        Deduction::Version => text!("deduction-version"),
        Deduction::Batch => text!("deduction-batch"),
        Deduction::Buckets => text!("deduction-buckets"),
        Deduction::UnitRows => text!("deduction-unit-rows"),
        Deduction::RedisLock => text!("deduction-redis-lock"),
        Deduction::InsertOnly => text!("deduction-insert-only"),
    };
    Some(match trial.front()? {
        Front::None => text!("front-none", deduction = deduction),
        Front::Read => text!("front-read", deduction = deduction),
        Front::SharedRead => text!("front-shared-read", deduction = deduction),
        Front::Flag => text!("front-flag", deduction = deduction),
        Front::Lua => text!("front-lua", deduction = deduction),
    })
}
