//! The translations of the command line and the demo.

use flashlock_document::catalogue;
use flashlock_document::text::Catalogue;

pub(crate) static MESSAGES: Catalogue =
    catalogue!(["cli.ftl"], Some(&flashlock_analysis::MESSAGES));
