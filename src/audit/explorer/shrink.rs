//! Lists the walks that are simpler than a failing one, with the largest reductions first.

use std::collections::BTreeSet;

use crate::history::{Entry, Observation, Progress};
use crate::trial::{Line, Move, MoveKind, Walk};

/// The first candidate that still fails replaces `failed`, until none does.
pub(super) fn candidates(failed: &Observation) -> Vec<Walk> {
    let moves_where = |condition: fn(&Entry) -> bool| {
        let mut entries = Vec::from_iter(
            failed
                .entries
                .iter()
                .filter(|it| condition(it))
                .chain(failed.entries.last()),
        );
        entries.dedup_by_key(|it| it.index);
        Walk::new(
            failed.stock,
            entries.into_iter().map(|it| it.taken.clone()).collect(),
        )
    };
    let walk = moves_where(|_| true);
    let effective = moves_where(|it| it.has_succeeded() || it.is_server_error());
    let last_buyer = walk.moves.iter().rev().find_map(|it| it.buyer);

    let mut candidates = vec![
        keep(&effective, |_, it| {
            it.buyer == last_buyer || it.buyer.is_none()
        }),
        effective,
    ];
    candidates.push(with_pauses_for_refusals(failed));
    candidates.extend(with_fewer_moves(&walk));
    candidates.extend(with_simpler_moves(&walk));
    candidates.extend([1, walk.stock / 2, walk.stock - 1].map(|stock| Walk {
        stock,
        ..walk.clone()
    }));
    candidates.extend([renumbered(&walk), walk]);
    candidates.retain(|it| it.stock > 0 && !it.moves.is_empty());
    candidates
}

/// A purchase that stops by itself needs no shortage of stock to stay half done.
fn with_pauses_for_refusals(failed: &Observation) -> Walk {
    let ends = failed
        .entries
        .chunk_by(|a, b| a.index == b.index)
        .filter_map(<[_]>::last);
    let moves = ends.map(|it| Move {
        until: (it.progress == Progress::HalfDone).then_some(it.steps_done),
        ..it.taken.clone()
    });
    Walk::new(failed.stock, moves.collect())
}

pub(super) fn refusals(observation: &Observation) -> usize {
    observation
        .entries
        .iter()
        .filter(|it| !it.has_succeeded())
        .count()
}

fn keep(walk: &Walk, condition: impl Fn(usize, &Move) -> bool) -> Walk {
    let moves = walk
        .moves
        .iter()
        .enumerate()
        .filter(|(index, it)| condition(*index, it));
    Walk::new(walk.stock, moves.map(|(_, it)| it.clone()).collect())
}

fn with_fewer_moves(walk: &Walk) -> Vec<Walk> {
    let buyers = BTreeSet::from_iter(walk.moves.iter().map(|it| it.buyer));
    let mut walks = Vec::from_iter(
        buyers
            .iter()
            .map(|buyer| keep(walk, |_, it| it.buyer != *buyer)),
    );
    let count = walk.moves.len();
    // Two moves may undo each other, as a cancellation and a reopening do.
    for size in [count / 2, 1, 2].into_iter().filter(|size| *size > 0) {
        for start in (0..count.saturating_sub(size)).step_by(if size > 2 { size } else { 1 }) {
            walks.push(keep(walk, |index, _| {
                !(start..start + size).contains(&index)
            }));
        }
    }

    // A purchase may start where it was continued.
    for (end, later) in walk
        .moves
        .iter()
        .enumerate()
        .filter(|(_, it)| it.kind == MoveKind::Continue)
    {
        if let Some(start) = walk.moves[..end]
            .iter()
            .rposition(|it| it.buyer == later.buyer && it.until.is_some())
        {
            let mut merged = walk.clone();
            merged.moves[end] = Move {
                until: later.until,
                ..walk.moves[start].clone()
            };
            merged.moves.remove(start);
            walks.push(merged);
        }
    }

    // A move may only serve to use up stock, or to add some.
    for (index, removed) in walk.moves.iter().enumerate().take(count.saturating_sub(1)) {
        for line in &removed.lines {
            let of_product = removed.lines.iter().filter(|it| it.product == line.product);
            let units: i64 = of_product.map(|it| it.quantity).sum();
            let stock = walk.stock
                + if removed.kind == MoveKind::Purchase {
                    -units
                } else {
                    units
                };
            walks.push(Walk {
                stock,
                ..keep(walk, |other, _| other != index)
            });
        }
    }
    walks
}

fn with_simpler_moves(walk: &Walk) -> Vec<Walk> {
    let map_lines = |stock: i64, change: &dyn Fn(&mut Line)| {
        let mut changed = Walk {
            stock,
            ..walk.clone()
        };
        changed
            .moves
            .iter_mut()
            .flat_map(|it| &mut it.lines)
            .for_each(change);
        changed
    };
    let mut walks = vec![map_lines(walk.stock, &|line| line.product = 0)];
    for (stock, quantity) in [(1, 1), (2, 1), (walk.stock, 1), (2, 2)] {
        walks.push(map_lines(stock.min(walk.stock), &|line| {
            line.quantity = line.quantity.min(quantity)
        }));
    }

    for (index, original) in walk.moves.iter().enumerate() {
        let mut add = |freed: i64, change: &dyn Fn(&mut Move)| {
            let mut changed = walk.clone();
            change(&mut changed.moves[index]);
            walks.extend([
                changed.clone(),
                Walk {
                    stock: walk.stock - freed,
                    ..changed
                },
            ]);
        };
        add(0, &|it| it.until = None);
        for (at, line) in original.lines.iter().enumerate() {
            if original.lines.len() > 1 {
                add(line.quantity, &|it| {
                    it.lines.remove(at);
                });
            }
            for quantity in [1, line.quantity / 2, line.quantity - 1]
                .into_iter()
                .filter(|it| *it > 0)
            {
                add(line.quantity - quantity, &|it| {
                    it.lines[at].quantity = quantity
                });
            }
        }
    }
    walks
}

/// Numbers the buyers in the order of their first moves.
fn renumbered(walk: &Walk) -> Walk {
    let mut walk = walk.clone();
    let mut seen = Vec::new();
    for buyer in walk.moves.iter_mut().filter_map(|it| it.buyer.as_mut()) {
        if !seen.contains(buyer) {
            seen.push(*buyer);
        }
        *buyer = seen.iter().take_while(|it| *it != buyer).count();
    }
    walk
}
