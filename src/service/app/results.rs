//! The results of a sale: how its strategy has served its buyers, over all processes.
//!
//! Purchases are counted in memory, and a job merges those counts into one row per sale (`writer`).
//! The orders themselves show how fast it sold (`speed`). A request combines both (`reader`, `report`).

mod periods;
mod reader;
pub(super) mod report;
mod speed;
mod summary;
mod writer;

pub(super) use self::reader::Readers;
pub(super) use self::writer::{Recorders, Writer};
