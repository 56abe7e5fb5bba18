//! The data files of a comparison, one module per format.

pub(super) mod conclusion;
pub(super) mod csv;
pub(super) mod json;
