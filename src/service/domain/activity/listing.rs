//! Selects and orders the activities of a list.

use std::fmt;

use jiff::Timestamp;
use uuid::Uuid;

use super::Phase;
use crate::domain::strategy::StrategyKind;

/// The conditions that every listed activity meets.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ActivityFilter {
    pub phase: Option<Phase>,
    pub strategy: Option<StrategyKind>,
    pub includes_rehearsals: bool,
}

/// The parts of a list that has running activities first, in their order.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    strum::Display,
    strum::EnumString,
    strum::EnumIter,
)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Group {
    /// Open or paused.
    Running,
    Scheduled,
    /// Ended or closed.
    Over,
}

/// An activity's place in a list that has running activities first. Its text form is the cursor.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Position {
    /// The time of the first page, which decides the groups of all pages. Otherwise, an activity that
    /// opens between two pages would move to a group that has already been listed.
    pub grouped_at: Timestamp,
    pub group: Group,
    pub id: Uuid,
}

impl Position {
    pub(crate) fn parse(cursor: &str) -> Option<Self> {
        let (millis, rest) = cursor.split_once('.')?;
        let (group, id) = rest.split_once('.')?;
        Some(Self {
            grouped_at: Timestamp::from_millisecond(millis.parse().ok()?).ok()?,
            group: group.parse().ok()?,
            id: id.parse().ok()?,
        })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = self.grouped_at.as_millisecond();
        write!(f, "{millis}.{}.{}", self.group, self.id)
    }
}
