//! The design of an ordinary transaction, and the facts about its two parts.

use std::fmt;
use std::str::FromStr;

use flashlock_service::domain::strategy::StrategyKind::{
    self, DbBuckets, DbConditionalUpdate, DbForUpdate, DbVersion, RedisSetNx,
};
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

/// A transaction that sends one statement per round trip, as most applications do.
///
/// Among designs that rank as the same strategy, less is simpler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Design {
    pub front: Front,
    pub deduction: Deduction,
}

/// The part of a design that turns losers away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum Front {
    None,
    /// A read of the stock, without a lock.
    Read,
    /// One read for all buyers of a [`Deduction::Batch`].
    SharedRead,
    /// A sold-out flag in each process.
    Flag,
    /// A Lua script that admits one buyer per unit.
    Lua,
}

/// The part of a design that books winners.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum Deduction {
    /// A conditional update before the inserts.
    UpdateFirst,
    /// A conditional update after the inserts.
    UpdateLast,
    /// `SELECT … FOR UPDATE`, the update and the inserts.
    ForUpdate,
    /// A read, an update that checks the version column, and the inserts.
    Version,
    /// The waiting buyers of a product share one [`Self::UpdateLast`].
    Batch,
    /// [`Self::UpdateFirst`] on one of several rows.
    Buckets,
    /// Deletes the row of any unit that no other buyer has locked, before the inserts.
    UnitRows,
    /// A read and [`Self::UpdateFirst`], under a Redis lock.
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
    stored_as: StrategyKind,
    /// The strategy that is as simple to build, and needs the same server.
    pub ranks_as: StrategyKind,
    pub contention: Contention,
    /// Whether buyers get their units in the order in which they queued.
    is_fifo: bool,
    /// Whether it is safe, and no simpler one is always faster.
    pub could_win: bool,
}

impl Design {
    pub const UPDATE_LAST: Self = Self::new(Front::None, Deduction::UpdateLast);
    pub const REDIS_LOCK: Self = Self::new(Front::None, Deduction::RedisLock);
    pub const UNIT_ROWS: Self = Self::new(Front::None, Deduction::UnitRows);
    pub const BATCH: Self = Self::new(Front::SharedRead, Deduction::Batch);

    /// The designs that are not named `FRONT-DEDUCTION`, apart from [`Self::BATCH`].
    const NICKNAMES: [(Self, &str); 3] = [
        (Self::new(Front::Lua, Deduction::InsertOnly), "lua"),
        (Self::new(Front::Read, Deduction::UpdateLast), "read-first"),
        (Self::new(Front::Lua, Deduction::UpdateLast), "lua-gate"),
    ];

    pub const fn new(front: Front, deduction: Deduction) -> Self {
        Self { front, deduction }
    }

    /// Returns every front with each deduction that it can precede, in the order of reports.
    pub fn all() -> impl Iterator<Item = Self> {
        let behind = |front| Deduction::iter().map(move |deduction| Self::new(front, deduction));
        let mut all = Vec::from_iter(Front::iter().flat_map(behind).filter(|it| it.is_possible()));
        all.sort_by_key(|&design| {
            let nickname = Self::NICKNAMES.iter().position(|(it, _)| *it == design);
            (
                design == Self::BATCH,
                design.front != Front::None,
                nickname.unwrap_or(usize::MAX),
            )
        });
        all.into_iter()
    }

    /// Returns the designs of a default run: each deduction alone, `update-last` behind a read and
    /// behind Lua, and buckets behind each front.
    pub fn defaults() -> impl Iterator<Item = Self> {
        Self::all().filter(|design| design.is_default())
    }

    /// Returns the safe designs that could win a reader's sale. The others hold the same row for longer.
    pub fn candidates() -> impl Iterator<Item = Self> {
        Self::defaults().filter(|design| design.deduction.facts().could_win)
    }

    /// Returns whether this is a candidate with one conditional update on one row, like the guide's recipes.
    pub fn is_recipe(self) -> bool {
        self.deduction.facts().ranks_as == DbConditionalUpdate
            && Self::candidates().any(|it| it == self)
    }

    /// Returns the strategy of its activity, which only lays out the stock and handles cancellations.
    pub fn strategy(self) -> StrategyKind {
        self.deduction.facts().stored_as
    }

    /// Returns the byte with which an activity's id names this design. It is never zero.
    pub fn id_byte(self) -> u8 {
        ((self.front as u8 + 1) << 4) | self.deduction as u8
    }

    pub(crate) fn from_id_byte(byte: u8) -> Option<Self> {
        let front = Front::iter().nth(usize::from(byte >> 4).checked_sub(1)?)?;
        let deduction = Deduction::iter().nth(usize::from(byte & 0xf))?;
        Some(Self::new(front, deduction)).filter(|design| design.is_possible())
    }

    fn is_possible(self) -> bool {
        match self.deduction {
            Deduction::Batch => self.front == Front::SharedRead,
            Deduction::InsertOnly => self.front == Front::Lua,
            _ => self.front != Front::SharedRead,
        }
    }

    /// Returns whether a default run measures it.
    fn is_default(self) -> bool {
        match self.deduction {
            Deduction::Batch | Deduction::Buckets | Deduction::InsertOnly => true,
            Deduction::UpdateLast => self.front != Front::Flag,
            Deduction::UpdateFirst
            | Deduction::ForUpdate
            | Deduction::Version
            | Deduction::UnitRows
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

impl fmt::Display for Design {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { front, deduction } = self;
        match Self::NICKNAMES.iter().find(|(design, _)| design == self) {
            Some((_, nickname)) => f.write_str(nickname),
            None if matches!(front, Front::None | Front::SharedRead) => write!(f, "{deduction}"),
            None => write!(f, "{front}-{deduction}"),
        }
    }
}

impl FromStr for Design {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let design = Self::all().find(|design| design.to_string() == name);
        design.ok_or_else(|| format!("unknown design {name:?}"))
    }
}

impl From<Design> for String {
    fn from(design: Design) -> Self {
        design.to_string()
    }
}

impl TryFrom<String> for Design {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        name.parse()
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
            Self::UnitRows    => ("UnitRows.buy",        DbConditionalUpdate, DbBuckets,           Spread, false, true),
            Self::RedisLock   => ("Designs.redisLock",   DbConditionalUpdate, RedisSetNx,          Whole,  false, false),
            Self::InsertOnly  => ("Designs.lua",         DbConditionalUpdate, DbConditionalUpdate, Spread, true,  false),
        };
        DeductionFacts { java_method, stored_as, ranks_as, contention, is_fifo, could_win }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_design_is_found_by_its_name_and_by_its_byte() {
        for design in Design::all() {
            assert_eq!(design.to_string().parse(), Ok(design));
            assert_eq!(Design::from_id_byte(design.id_byte()), Some(design));
        }
        assert_eq!(Design::from_id_byte(0), None);
    }
}
