//! Counts the library's errors that nothing in their history explains.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;

use super::history::{Answer, Call, CallId, History, NEVER, Request};

/// An error can contain a lock's name, so the distinct texts may be as many as the errors.
const TEXTS_MAX: usize = 20;

#[derive(Debug, Default, Serialize)]
pub struct UnexplainedErrors {
    pub count: usize,
    /// How often each of the first distinct texts occurred.
    pub texts: BTreeMap<String, usize>,
}

impl UnexplainedErrors {
    /// A fault can cause errors in any process and at any later time, so only those before the first
    /// one count.
    pub(super) fn add(&mut self, history: &History) {
        let first_fault = history
            .actions()
            .next()
            .map_or(NEVER, |(entry, _)| entry.at);
        for (id, call) in history.calls.iter().enumerate() {
            if let Some(Answer::Error(text)) = call.answer()
                && call.returned() < first_fault
                && !may_fail(history, id, call)
            {
                self.count += 1;
                if self.texts.len() < TEXTS_MAX || self.texts.contains_key(text) {
                    *self.texts.entry(text.clone()).or_default() += 1;
                }
            }
        }
    }

    /// Returns the texts with their counts, the most frequent first.
    pub(super) fn by_frequency(&self) -> Vec<(&String, &usize)> {
        let mut texts = Vec::from_iter(&self.texts);
        texts.sort_by_key(|(_, count)| Reverse(**count));
        texts
    }
}

/// A call may fail if it is cancelled, or if its hold may have expired.
fn may_fail(history: &History, id: CallId, call: &Call) -> bool {
    let contract = history.contract;
    match call.request {
        Request::Acquire { .. } => {
            let mut concurrent = history.calls[id..]
                .iter()
                .take_while(|it| it.sent <= call.returned());
            concurrent.any(|it| it.request == Request::Cancel(id))
        }
        Request::Release(hold) | Request::Extend(hold) | Request::IsHeld(hold) => {
            let has_expired = |grant: &Call| call.returned() > grant.sent + contract.validity();
            !contract.capabilities.renewal && history.calls.get(hold).is_some_and(has_expired)
        }
        Request::Cancel(_) => false,
    }
}
