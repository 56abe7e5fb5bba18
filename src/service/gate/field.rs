//! The field names in a gate's hash of counts.
//!
//! A count's version is stored under its field followed by `#`. A SKU that itself ends with `#`
//! therefore gets a trailing tab, which no SKU contains.

use std::borrow::Cow;

use crate::domain::activity::Sku;

const VERSION: char = '#';
const ESCAPE: char = '\t';

/// Returns the field of a SKU's count. The Lua scripts receive this in place of the SKU.
pub(crate) fn count(sku: &Sku) -> Cow<'_, str> {
    if sku.as_ref().ends_with(VERSION) {
        format!("{sku}{ESCAPE}").into()
    } else {
        sku.as_ref().into()
    }
}

pub(super) fn version(sku: &Sku) -> String {
    format!("{}{VERSION}", count(sku))
}

/// Returns the field of the added units that a count includes. Like a version, it ends with `#`, so
/// that no process takes it for a count.
pub(super) fn added(sku: &Sku) -> String {
    format!("{}{ESCAPE}added{VERSION}", count(sku))
}

/// Returns the field of the version for which [`added`] holds.
pub(super) fn added_at(sku: &Sku) -> String {
    format!("{}{ESCAPE}added-at{VERSION}", count(sku))
}

/// Returns the SKU whose count is in `field`, or `None` if the field is not a count.
pub(crate) fn sku(field: &str) -> Option<Sku> {
    if field.ends_with(VERSION) {
        return None;
    }
    field.trim_end_matches(ESCAPE).to_string().try_into().ok()
}
