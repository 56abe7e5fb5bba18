//! The scripts of the experiments.

use crate::script::Operation::{
    self, Approach, Assign, Begin, ExpireAbandonedLeases, ExpireLeases, FillCart, Finish, Inject,
    LockTables, Lockstep, LogIn, LogInRival, Order, Race, Record, Release, RenewKey, RestartOthers,
    Retry, RunTo, SellTheRest, Take, Tally,
};
use crate::script::{A, Actor, B, Fault, Wait};
use crate::trial::{Flow, Move, Trial, Variant};

pub(crate) const RUSH_BUYERS: usize = 20;
const B_COPIES_A: Operation = Operation::Copy { actor: B, of: A };

pub(super) fn rush(_: &Trial) -> Vec<Operation> {
    let pairs = (0..RUSH_BUYERS).step_by(2);
    let logins = pairs.flat_map(|index| [LogIn(Actor(index)), LogInRival(Actor(index + 1))]);
    logins.chain([Record, Lockstep, SellTheRest]).collect()
}

pub(super) fn sequence(trial: &Trial) -> Vec<Operation> {
    let mut script = cast(A, trial.flow);
    script.push(Record);
    if trial.variant == Some(Variant::SoldOut) && trial.flow != Flow::Purchase {
        script.extend([LogIn(B), Finish(B)]);
    }
    script.extend([Finish(A), SellTheRest]);
    script
}

/// Like [`two_users`], but leaves the ample stock unsold.
pub(super) fn probe(trial: &Trial) -> Vec<Operation> {
    [
        cast(A, trial.flow),
        cast(B, trial.rival_flow()),
        race(trial, &[]),
    ]
    .concat()
}

pub(super) fn two_users(trial: &Trial) -> Vec<Operation> {
    [probe(trial), vec![SellTheRest]].concat()
}

pub(super) fn one_user(trial: &Trial) -> Vec<Operation> {
    let same_user = vec![B_COPIES_A, Begin(B, trial.rival_flow())];
    [
        cast(A, trial.flow),
        same_user,
        race(trial, &[]),
        vec![SellTheRest],
    ]
    .concat()
}

pub(super) fn repeat(trial: &Trial) -> Vec<Operation> {
    let mut script = cast(A, trial.flow);
    script.extend(trial.position.is_none().then_some(Approach(A)));
    [script, race(trial, &[B_COPIES_A]), vec![SellTheRest]].concat()
}

pub(super) fn second_tab(trial: &Trial) -> Vec<Operation> {
    [
        vec![LogIn(A), FillCart(A), B_COPIES_A, RenewKey(B)],
        race(trial, &[]),
        vec![SellTheRest],
    ]
    .concat()
}

pub(super) fn walk(trial: &Trial) -> Vec<Operation> {
    let Some(walk) = &trial.walk else {
        return Vec::new();
    };
    let moves = walk.moves.iter().cloned().enumerate();
    let mut script = Vec::from_iter(moves.map(|(index, it)| Take(index, it)));
    if walk.raced.is_empty() {
        return script;
    }

    let actors = (0..walk.raced.len()).map(Actor);
    script.extend(
        actors
            .clone()
            .zip(walk.raced.clone())
            .map(|(actor, it)| Assign(actor, it)),
    );
    script.extend(hold(trial));
    if trial.position.is_some() {
        script.extend(
            actors
                .clone()
                .skip(1)
                .map(|rival| Race(rival, Wait::Briefly)),
        );
        script.push(Release);
        script.extend(actors.map(Finish));
    } else {
        script.push(Lockstep);
    }
    script.extend([Tally, Take(walk.all_moves().count(), Move::sell_out(0))]);
    script
}

pub(super) fn expired_lease(trial: &Trial) -> Vec<Operation> {
    [
        vec![LogIn(A), LogInRival(B)],
        race(trial, &[ExpireLeases]),
        vec![SellTheRest],
    ]
    .concat()
}

pub(super) fn fault(trial: &Trial, fault: Fault) -> Vec<Operation> {
    let recovery = vec![
        Inject(fault),
        Finish(A),
        ExpireAbandonedLeases,
        Retry(A),
        SellTheRest,
    ];
    [cast(A, trial.flow), hold(trial), recovery].concat()
}

pub(super) fn restart(trial: &Trial) -> Vec<Operation> {
    [
        cast(A, trial.flow),
        hold(trial),
        vec![RestartOthers, Release, Finish(A), SellTheRest],
    ]
    .concat()
}

/// Makes `actor` a user who is about to begin `flow`.
fn cast(actor: Actor, flow: Flow) -> Vec<Operation> {
    match flow {
        Flow::Purchase if actor == B => vec![LogInRival(actor)],
        Flow::Purchase => vec![LogIn(actor)],
        Flow::Cancel | Flow::Pay | Flow::Action(_) => {
            vec![LogIn(actor), Order(actor), Begin(actor, flow)]
        }
    }
}

fn hold(trial: &Trial) -> Vec<Operation> {
    [Record]
        .into_iter()
        .chain(trial.position.clone().map(|position| RunTo(A, position)))
        .collect()
}

/// Runs B against A, after `preparation`.
fn race(trial: &Trial, preparation: &[Operation]) -> Vec<Operation> {
    let contest = match (&trial.position, trial.variant) {
        (None, _) => return [preparation, &[Record, Lockstep]].concat(),
        (_, Some(Variant::LongHold)) => vec![Race(B, Wait::UntilTimeout)],
        (_, Some(Variant::TableLocks)) => vec![LockTables, Race(B, Wait::Briefly)],
        _ => vec![Race(B, Wait::Briefly)],
    };
    [
        &hold(trial),
        preparation,
        &contest,
        &[Release, Finish(B), Finish(A)],
    ]
    .concat()
}
