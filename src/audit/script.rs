//! The language in which a trial is written. The interpreter runs it.

use super::trial::{Flow, Move, Position};

/// A buyer, together with the consumer of its order. Even ones send their requests to lane A.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Actor(pub usize);

pub(super) const A: Actor = Actor(0);
pub(super) const B: Actor = Actor(1);

#[derive(Debug, Clone)]
pub(super) enum Operation {
    /// The actor becomes a new user, who is about to purchase.
    LogIn(Actor),
    /// The actor becomes a new user, who is about to make the file's `rival_purchase`.
    LogInRival(Actor),
    /// The actor becomes the same user as `of`, who is about to repeat that one's current request.
    Copy { actor: Actor, of: Actor },
    /// The actor's purchase must succeed and reach the books.
    Order(Actor),
    /// The actor turns to a flow.
    Begin(Actor, Flow),
    /// The actor sends the steps before the one that changes something.
    Approach(Actor),
    /// The timeline starts, once the shop is quiet.
    Record,
    /// The actor completes its flow, or waits for its end if it is running.
    Finish(Actor),
    /// All actors send each of their steps at the same time.
    Lockstep,
    /// The actor runs until it is held. If it never is, the script ends.
    RunTo(Actor, Position),
    /// The actor runs against the held one, until it has finished or has to wait.
    Race(Actor, Wait),
    /// The held actor continues.
    Release,
    /// The held command meets a fault.
    Inject(Fault),
    /// The actor repeats a failed request through the other lane.
    Retry(Actor),
    /// The held actor's leases expire.
    ExpireLeases,
    /// The leases that a failed actor has left expire, because waiting for them would only cost time.
    ExpireAbandonedLeases,
    /// One copy of each program restarts, apart from the held process.
    RestartOthers,
    /// The held actor continues until it writes to the books, and waits there for [`Self::Release`].
    LockTables,
    /// Once the shop has settled, late buyers take the remaining units.
    SellTheRest,
    /// The actor sends the steps before the checkout.
    FillCart(Actor),
    /// The actor continues with another idempotency key.
    RenewKey(Actor),
    /// The move with this index runs alone, and the books are read after each of its requests. If they stay
    /// wrong, the script ends.
    Take(usize, Move),
    /// The actor is about to make a move. If that is impossible, the script ends.
    Assign(Actor, Move),
    /// The actors' moves are recorded, and the books are read.
    Tally,
}

/// How long an actor waits for a lock of the held one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    /// Until a server shows that it waits.
    Briefly,
    /// Until it gives up, for a few seconds at most and within the holder's lease.
    UntilTimeout,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    LostReply,
    Error,
    Kill,
    /// The message that the command acknowledges is delivered again.
    Redelivery,
}
