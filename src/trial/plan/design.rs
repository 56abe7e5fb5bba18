//! The design of an ordinary transaction, and the facts about its two parts.

use flashlock_service::domain::strategy::StrategyKind::{
    self, DbBuckets, DbConditionalUpdate, DbForUpdate, DbVersion, RedisSetNx,
};

/// Among designs that rank as the same strategy, less is simpler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Design {
    pub front: Front,
    pub deduction: Deduction,
}

/// The part of a design that turns losers away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Front {
    None,
    Read,
    /// One read for all buyers of a [`Deduction::Batch`].
    SharedRead,
    Flag,
    Lua,
}

/// The part of a design that books winners.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Deduction {
    UpdateFirst,
    UpdateLast,
    ForUpdate,
    Version,
    /// The waiting buyers of a product share one transaction.
    Batch,
    Buckets,
    RedisLock,
    /// The front has deducted the unit in Redis, so the database only inserts the order.
    InsertOnly,
}

/// The part of an order's transaction during which all other orders wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contention {
    Whole,
    Commit,
    /// Orders run concurrently, on several rows or on none.
    Spread,
    /// The orders of a process and product take turns on one connection, and share their commit.
    Batch,
}

pub struct FrontFacts {
    /// Its method in the Java shop's `Fronts`.
    pub java_method: Option<&'static str>,
    pub losers_need_connection: bool,
    needs_redis: bool,
}

pub struct DeductionFacts {
    /// Its class and method in the Java shop.
    pub java_method: &'static str,
    /// The strategy in its journals, which only lays out the stock and handles cancellations.
    pub stored_as: StrategyKind,
    /// The strategy that is as simple to build, and needs the same server.
    pub ranks_as: StrategyKind,
    pub contention: Contention,
    /// Whether buyers get their units in the order in which they queued.
    is_fifo: bool,
    /// Whether it is safe, and no simpler one is always faster.
    pub could_win: bool,
}

impl Design {
    /// Returns whether a default run measures it.
    pub(super) fn is_default(self) -> bool {
        match self.deduction {
            Deduction::Batch | Deduction::Buckets | Deduction::InsertOnly => true,
            Deduction::UpdateLast => self.front != Front::Flag,
            Deduction::UpdateFirst
            | Deduction::ForUpdate
            | Deduction::Version
            | Deduction::RedisLock => self.front == Front::None,
        }
    }

    /// Returns whether the units go to buyers in order of arrival. A Lua front decides that alone.
    pub fn is_fifo(self) -> bool {
        self.front == Front::Lua || self.deduction.facts().is_fifo
    }

    pub fn needs_redis(self) -> bool {
        self.front.facts().needs_redis || self.deduction.facts().ranks_as == RedisSetNx
    }
}

impl Front {
    #[rustfmt::skip]
    pub fn facts(self) -> FrontFacts {
        let (java_method, losers_need_connection, needs_redis) = match self {
            Self::None       => (None,         true,  false),
            Self::Read       => (Some("read"), true,  false),
            Self::SharedRead => (None,         false, false),
            Self::Flag       => (Some("flag"), false, false),
            Self::Lua        => (Some("lua"),  false, true),
        };
        FrontFacts { java_method, losers_need_connection, needs_redis }
    }
}

impl Deduction {
    #[rustfmt::skip]
    pub fn facts(self) -> DeductionFacts {
        use Contention::{Batch, Commit, Spread, Whole};
        let (java_method, stored_as, ranks_as, contention, is_fifo, could_win) = match self {
            Self::UpdateFirst => ("Designs.updateFirst", DbConditionalUpdate, DbConditionalUpdate, Whole,  true,  true),
            Self::UpdateLast  => ("Designs.updateLast",  DbConditionalUpdate, DbConditionalUpdate, Commit, true,  true),
            Self::ForUpdate   => ("Designs.forUpdate",   DbForUpdate,         DbForUpdate,         Whole,  true,  false),
            Self::Version     => ("Designs.version",     DbVersion,           DbVersion,           Whole,  false, false),
            Self::Batch       => ("Batches.buy",         DbConditionalUpdate, DbConditionalUpdate, Batch,  true,  true),
            Self::Buckets     => ("Designs.buckets",     DbBuckets,           DbBuckets,           Spread, false, true),
            Self::RedisLock   => ("Designs.redisLock",   DbConditionalUpdate, RedisSetNx,          Whole,  false, false),
            Self::InsertOnly  => ("Designs.lua",         DbConditionalUpdate, DbConditionalUpdate, Spread, true,  false),
        };
        DeductionFacts { java_method, stored_as, ranks_as, contention, is_fifo, could_win }
    }
}
