//! The generator and the shrinker, without a shop.

use std::collections::BTreeSet;

use super::generator::{Feature, Generator};
use super::shrink;
use crate::file::ShopFile;
use crate::history::{Answer, Entry, Observation, Progress};
use crate::trial::{Flow, Line, Move, MoveKind, Trial, Walk};

fn file() -> ShopFile {
    ShopFile::read("../../examples/shops/python/carts.toml".as_ref()).unwrap()
}

fn walks(seed: u64, banned: &[Feature]) -> Vec<Walk> {
    let file = file();
    let banned = banned.iter().copied().collect();
    let mut generator = Generator::new(&file, file.flows().collect(), seed);
    std::iter::from_fn(|| generator.next_walk(&banned))
        .take(40)
        .collect()
}

/// Returns a run in which each move has succeeded.
fn observe(walk: &Walk) -> Observation {
    let entries = walk.moves.iter().enumerate().map(|(index, taken)| Entry {
        index,
        taken: taken.clone(),
        flow: taken.flow(),
        request: String::new(),
        status: None,
        answer: Answer::Succeeded,
        excerpt: String::new(),
        is_sold_out: false,
        progress: Progress::None,
        steps_done: 0,
        change: None,
        books: Vec::new(),
        settled_ms: 0,
    });
    Observation {
        entries: entries.collect(),
        ..Observation::new(Trial::of_walk(walk.clone(), None))
    }
}

/// Returns `walk` up to the first cancellation by a buyer who has ordered several units in a line.
fn failing_part(walk: &Walk) -> Option<Walk> {
    let is_large =
        |it: &Move| it.kind == MoveKind::Purchase && it.lines.iter().any(|it| it.quantity > 1);
    let end = walk.moves.iter().enumerate().position(|(index, last)| {
        last.flow() == Flow::Cancel
            && walk.moves[..index]
                .iter()
                .any(|it| it.buyer == last.buyer && is_large(it))
    })?;
    Some(Walk::new(walk.stock, walk.moves[..=end].to_vec()))
}

#[test]
fn a_seed_determines_the_walks() {
    assert_eq!(walks(1, &[]), walks(1, &[]));
    assert_ne!(walks(1, &[]), walks(2, &[]));
}

#[test]
fn walks_use_every_flow_product_and_quantity_of_the_file_and_no_other() {
    let walks = walks(1, &[]);
    let moves = || walks.iter().flat_map(|it| &it.moves);
    assert_eq!(
        BTreeSet::from_iter(moves().map(Move::flow)),
        BTreeSet::from_iter(file().flows())
    );
    let lines = moves()
        .flat_map(|it| &it.lines)
        .map(|it| (it.product, it.quantity));
    assert_eq!(
        BTreeSet::from_iter(lines),
        BTreeSet::from([(0, 1), (0, 2), (0, 3), (1, 1), (1, 2), (1, 3)])
    );
    assert!(
        walks
            .iter()
            .all(|it| it.moves[0].first_line().quantity <= it.stock)
    );
}

#[test]
fn walks_avoid_the_banned_features() {
    let allowed = walks(1, &[Feature::Action(Flow::Cancel), Feature::Quantities]);
    assert_eq!(allowed.len(), 40);
    for taken in allowed.iter().flat_map(|it| &it.moves) {
        assert!(
            taken.flow() != Flow::Cancel && taken.lines.iter().all(|it| it.quantity == 1),
            "{taken:?}"
        );
    }
    assert_eq!(walks(1, &[Feature::Purchases]), []);
}

#[test]
fn every_failing_walk_shrinks_to_the_same_two_moves() {
    let purchase = Move {
        lines: vec![Line {
            product: 0,
            quantity: 2,
        }],
        ..Move::purchase(0)
    };
    let shortest = Walk::new(1, vec![purchase, Move::new(MoveKind::Act(Flow::Cancel), 0)]);
    let failing = Vec::from_iter(walks(1, &[]).iter().filter_map(failing_part));
    assert!(failing.len() > 5);

    for mut best in failing {
        let mut tried = BTreeSet::new();
        while let Some(candidate) = shrink::candidates(&observe(&best))
            .into_iter()
            .find(|it| tried.insert(it.clone()))
        {
            best = failing_part(&candidate).unwrap_or(best);
        }
        assert_eq!(best, shortest);
    }
    assert_eq!(
        Feature::to_avoid(&observe(&shortest).entries),
        Feature::Action(Flow::Cancel)
    );
}
