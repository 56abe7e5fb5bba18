//! The name of a list of steps.

use std::collections::BTreeSet;
use std::sync::Mutex;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

const ACTION_PREFIX: &str = "actions.";
const NAME_CHARS_MAX: usize = 64;

/// A list of steps that takes part in walks and races.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Flow {
    Purchase,
    Cancel,
    Pay,
    /// One of the file's `[[actions.NAME]]`.
    Action(&'static str),
}

impl Flow {
    /// Interns `name`, so that a flow is as cheap to copy as any other key.
    pub(crate) fn action(name: &str) -> Result<Self, String> {
        static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

        if !(1..=NAME_CHARS_MAX).contains(&name.chars().count()) || name.contains(char::is_control)
        {
            return Err(format!(
                "the name of an action must have 1 to {NAME_CHARS_MAX} printable characters"
            ));
        }
        let mut names = NAMES.lock().expect("the mutex is not poisoned");
        let name = names
            .get(name)
            .copied()
            .unwrap_or_else(|| name.to_string().leak());
        names.insert(name);
        Ok(Self::Action(name))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Purchase => "purchase",
            Self::Cancel => "cancel",
            Self::Pay => "pay",
            Self::Action(name) => name,
        }
    }

    pub(crate) fn is_named(self) -> bool {
        matches!(self, Self::Action(_))
    }
}

impl Serialize for Flow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let prefix = if self.is_named() { ACTION_PREFIX } else { "" };
        serializer.collect_str(&format_args!("{prefix}{}", self.name()))
    }
}

impl<'de> Deserialize<'de> for Flow {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let flow = match text.strip_prefix(ACTION_PREFIX) {
            Some(name) => Self::action(name),
            None => [Self::Purchase, Self::Cancel, Self::Pay]
                .into_iter()
                .find(|flow| flow.name() == text)
                .ok_or_else(|| format!("unknown flow {text:?}")),
        };
        flow.map_err(serde::de::Error::custom)
    }
}
