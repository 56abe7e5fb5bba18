//! Chooses the remedy for a failed walk, from what its decisive step has done to the books.

use super::Remedy;
use crate::history::Entry;
use crate::invariant::Symptom;
use crate::invariant::cause::Cause;
use crate::trial::{Flow, Line, MoveKind};

pub(super) fn of(symptom: Symptom, cause: &Cause, entries: &[Entry]) -> Option<Remedy> {
    let has_too_many = symptom.resembles(Symptom::Oversold);
    if !has_too_many && !symptom.resembles(Symptom::LostUnit) {
        return None;
    }
    let is_last = entries.last()?.index == cause.entry.index;
    if symptom == Symptom::Oversold
        && is_last
        && (cause.entry.flow == Flow::Purchase || !cause.is_unbalanced())
    {
        return Some(of_unchecked_stock(&cause.entry, entries));
    }
    if cause.total != 0 {
        return None;
    }
    match (has_too_many, cause.sold.signum()) {
        _ if !cause.entry.has_succeeded() => {
            cause.is_unbalanced().then_some(Remedy::UndoRefusedStep)
        }
        // Without a counter, nothing shows what a step has taken, or why buyers are refused.
        (false, _) | (true, 1) if cause.left.is_none() => None,
        (false, -1) if !cause.is_unbalanced() => Some(Remedy::ClearSoldOut),
        (false, -1) => Some(Remedy::ReturnStock),
        _ if cause.left.is_some() && !cause.is_unbalanced() => None,
        (true, 1) => Some(Remedy::TakeStock),
        (true, _) => Some(Remedy::ReturnOnlyTaken),
        (false, _) => Some(Remedy::TakeOnce),
    }
}

/// `entry` has sold more than there was.
fn of_unchecked_stock(entry: &Entry, entries: &[Entry]) -> Remedy {
    let start = entries
        .iter()
        .rfind(|it| it.taken.buyer == entry.taken.buyer && it.taken.kind == MoveKind::Purchase);
    match entry.taken.kind {
        MoveKind::Purchase | MoveKind::Continue
            if start.is_some_and(|it| shares_product(&it.taken.lines, entry.books.len())) =>
        {
            Remedy::SumLines
        }
        MoveKind::Continue => Remedy::CheckInLastRequest,
        _ => Remedy::CheckQuantity,
    }
}

/// Returns whether two lines may take the same product. The bundles follow the `stocked` products.
fn shares_product(lines: &[Line], stocked: usize) -> bool {
    lines.iter().enumerate().any(|(index, line)| {
        lines[..index]
            .iter()
            .any(|it| it.product == line.product || it.product.max(line.product) >= stocked)
    })
}
