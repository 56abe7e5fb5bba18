//! The output formats of a report, one per module. Each escapes the text that it renders.

pub(super) mod csv;
pub(super) mod html;
pub(super) mod json;
pub(super) mod junit;
pub(super) mod markdown;
pub(super) mod svg;
pub(super) mod terminal;
