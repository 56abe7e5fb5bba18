//! A buyer of a walk, who can stop in the middle of a purchase and go on later.

use crate::buyer::Buyer;
use crate::file::template::Variables;
use crate::file::{ShopFile, step};
use crate::history::{Answer, Progress};
use crate::trial::{Line, Move, MoveKind};

#[derive(Clone)]
pub(super) struct Walker<'a> {
    file: &'a ShopFile,
    /// Its flow is always the latest purchase.
    pub buyer: Buyer<'a>,
    pub progress: Progress,
    /// The last action since that purchase.
    pub last_action: Option<Buyer<'a>>,
    after_login: Variables,
    /// The lines that have yet to be added to the cart, with the next one last.
    pending: Vec<Line>,
}

impl<'a> Walker<'a> {
    pub(super) fn new(file: &'a ShopFile, mut buyer: Buyer<'a>) -> Self {
        buyer.counts_orders = false;
        Self {
            file,
            after_login: buyer.variables().clone(),
            buyer,
            progress: Progress::None,
            last_action: None,
            pending: Vec::new(),
        }
    }

    /// Returns the same user, about to send the steps of a purchase. Returns `None` if `taken` is impossible.
    pub(super) fn turn_to(&self, taken: &Move) -> Result<Option<Self>, String> {
        let mut next = Self {
            last_action: None,
            progress: Progress::None,
            ..self.clone()
        };
        let position = self.buyer.position;
        match (taken.kind, self.progress) {
            (MoveKind::Purchase, _) => {
                next.buyer.begin_purchase(&self.after_login);
                next.buyer.choose(&taken.lines)?;
                next.pending = taken.lines.iter().rev().copied().collect();
            }
            (MoveKind::Continue, Progress::HalfDone)
                if !self.buyer.is_polling() && taken.until.is_none_or(|until| until > position) =>
            {
                next.buyer.resume_at(position);
                next.progress = Progress::HalfDone;
            }
            (MoveKind::Resend, Progress::Complete) => next
                .buyer
                .resume_at(step::last_write(&self.file.purchase).max(self.file.checkout_step())),
            (MoveKind::SecondTab, Progress::Complete) => {
                next.buyer.resume_at(self.file.checkout_step());
                next.buyer.renew_key();
            }
            _ => return Ok(None),
        }
        Ok(Some(next))
    }

    /// Sends one step, and the steps that poll for its result. Returns the buyer as it was after that.
    pub(super) async fn send(&mut self) -> Result<Buyer<'a>, String> {
        let position = self.buyer.position;
        let adds_line = Some(position) == self.file.line_step();
        if let Some(line) = self.pending.pop_if(|_| adds_line) {
            self.buyer.choose(&[line])?;
            self.buyer.renew_key();
        }
        self.buyer.step().await?;
        while self.buyer.is_polling() && !self.buyer.is_finished() {
            self.buyer.step().await?;
        }
        let sender = self.buyer.clone();
        if sender.last_answer() == Answer::Succeeded {
            self.progress = progress(self.file, &sender);
        }

        // After a refused line, the buyer checks out the others.
        if adds_line && !self.pending.is_empty() {
            self.buyer.resume_at(position);
        } else if adds_line && self.progress == Progress::HalfDone && sender.is_finished() {
            self.buyer.resume_at(position + 1);
        }
        Ok(sender)
    }

    pub(super) fn has_stopped(&self, until: Option<usize>) -> bool {
        let has_arrived = until.is_some_and(|until| self.buyer.position >= until)
            && Some(self.buyer.position) != self.file.line_step();
        self.buyer.is_finished() || (has_arrived && self.progress == Progress::HalfDone)
    }
}

/// A cart without a line is no purchase yet.
pub(super) fn progress(file: &ShopFile, buyer: &Buyer) -> Progress {
    match buyer.position {
        position if position == file.purchase.len() => Progress::Complete,
        position if position > file.line_step().unwrap_or(0) => Progress::HalfDone,
        _ => Progress::None,
    }
}
