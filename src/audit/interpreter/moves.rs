//! Makes the moves of a walk.

use std::ops::RangeFrom;

use tokio::time::{Instant, sleep};

use super::entries::entry;
use super::walker::{self, Walker};
use super::{RETRY_DELAY, Run};
use crate::buyer::Buyer;
use crate::file::Reset;
use crate::file::action::Subject;
use crate::history::{Answer, Entry, Lane, Progress, Trace};
use crate::invariant::Symptom;
use crate::invariant::ledger::Ledger;
use crate::learn::wait_for_consumer;
use crate::script::{A, Actor};
use crate::trial::{Flow, Move, MoveKind};

/// A larger stock is not worth selling unit by unit.
const SELL_OUT_MAX: i64 = 12;

impl<'a> Run<'a> {
    pub(super) async fn take(&self, index: usize, taken: &Move) -> Result<(), String> {
        // A cart that stayed half done could hold a unit of a shop that is never reset.
        if Instant::now() >= self.pace.last_move && taken.kind != MoveKind::Continue {
            self.observation.borrow_mut().is_cut_short = true;
            return Ok(());
        }
        if taken.kind == MoveKind::SellOut {
            return self.sell_out(index, taken).await;
        }
        let walker = self.walker(taken.buyer).await?;
        let actor = match (taken.kind, &walker.last_action) {
            (MoveKind::Act(_), _) => self.for_action(&walker, taken)?,
            (MoveKind::Resend, Some(last)) => Some(last.clone()).filter(Buyer::can_resend),
            _ => return self.purchase(index, taken, &walker).await,
        };
        match actor {
            Some(actor) => self.take_action(index, taken, walker, actor).await,
            None => Ok(()),
        }
    }

    /// Logs a buyer in at its first move.
    async fn walker(&self, number: Option<usize>) -> Result<Walker<'a>, String> {
        if let Some(walker) = self.walkers.borrow().get(&number) {
            return Ok(walker.clone());
        }
        let buyer = match number {
            Some(number) => Buyer::new(self.testbed, number).await?,
            None => Buyer::stock_keeper(self.testbed),
        };
        let walker = Walker::new(&self.testbed.file, buyer);
        self.walkers.borrow_mut().insert(number, walker.clone());
        Ok(walker)
    }

    fn for_action(&self, walker: &Walker<'a>, taken: &Move) -> Result<Option<Buyer<'a>>, String> {
        if !self
            .testbed
            .file
            .allows(taken.flow(), walker.buyer.position)
        {
            return Ok(None);
        }
        walker.buyer.for_action(taken.flow(), &taken.lines)
    }

    async fn purchase(
        &self,
        index: usize,
        taken: &Move,
        walker: &Walker<'a>,
    ) -> Result<(), String> {
        // Without a reset, the hold of an abandoned cart could return its units during a later trial.
        let abandons = taken.kind == MoveKind::Purchase && walker.progress == Progress::HalfDone;
        if abandons && (self.testbed.deployment.is_none() || self.testbed.file.reset == Reset::None)
        {
            return Ok(());
        }
        let Some(mut walker) = walker.turn_to(taken)? else {
            return Ok(());
        };
        if taken.kind != MoveKind::Continue {
            self.testbed.reserve_order()?;
        }
        while !walker.has_stopped(taken.until) && !self.has_ended.get() {
            self.begin_entry();
            let sender = walker.send().await?;
            self.enter(entry(index, taken, &sender, walker.progress)?)
                .await?;
        }
        if walker.progress != Progress::None {
            self.walkers.borrow_mut().insert(taken.buyer, walker);
        } else if walker.buyer.last_answer() == Answer::Refused {
            self.testbed.release_order();
        }
        Ok(())
    }

    async fn take_action(
        &self,
        index: usize,
        taken: &Move,
        mut walker: Walker<'a>,
        mut actor: Buyer<'a>,
    ) -> Result<(), String> {
        let file = &self.testbed.file;
        // A named action may place an order, as "order again" does.
        self.testbed.reserve_order()?;
        let sold = || {
            self.observation
                .borrow()
                .entries
                .last()
                .map_or(0, Entry::sold)
        };
        let sold_before = sold();

        self.begin_entry();
        actor.resume_at(0);
        if self.pace.traced_move == Some(index) {
            self.trace(&mut actor).await?;
        }
        actor.finish().await?;
        walker.buyer.learn_from(&actor);
        let progress = if walker.buyer.position > file.checkout_step() {
            self.progress_of_late_action(&actor)
        } else {
            Progress::None
        };
        self.enter(entry(index, taken, &actor, progress)?).await?;

        if sold() <= sold_before {
            self.testbed.release_order();
        }
        walker.last_action = Some(actor);
        self.walkers.borrow_mut().insert(taken.buyer, walker);
        Ok(())
    }

    fn progress_of_late_action(&self, actor: &Buyer) -> Progress {
        match (self.testbed.file.subject(actor.flow()), actor.last_answer()) {
            (Subject::Cart, Answer::Succeeded) => Progress::NewCart,
            _ => Progress::None,
        }
    }

    /// Runs an action in lane A, and records its positions and what it has written.
    async fn trace(&self, actor: &mut Buyer<'a>) -> Result<(), String> {
        let testbed = self.testbed;
        testbed.wait_for_quiet().await;
        let started = Instant::now();
        let mut holds = testbed.traffic.set_breakpoint(None);
        let observe = async move {
            let mut sites = Vec::new();
            while let Some(mut hold) = holds.recv().await {
                hold.site.text = testbed.secrets.mask(&hold.site.text);
                sites.push(hold.site);
            }
            sites
        };
        let flow = actor.flow();
        actor.process = Lane::A as usize;
        let run = actor.finish_as_victim(
            |_| (),
            async |step| wait_for_consumer(testbed, flow, step).await,
        );
        let (attempt, sites) = tokio::join!(run, observe);

        let sent = testbed.traffic.sent_since(started);
        let written = sent
            .iter()
            .filter(|it| it.has_changed_data())
            .flat_map(|it| it.statement.access.names.clone());
        self.observation.borrow_mut().trace = Trace {
            sites,
            written: written.collect(),
        };
        attempt.map(drop)
    }

    /// Sends new buyers until the product is sold out, or the time for recovery has passed.
    async fn sell_out(&self, index: usize, taken: &Move) -> Result<(), String> {
        let started = Instant::now();
        let mut processes = 0..;
        loop {
            let waited = started.elapsed();
            let remaining = self.remaining(taken.first_line().product);
            if remaining > SELL_OUT_MAX {
                return Ok(());
            }
            self.begin_entry();
            let buyer = self.buy_up(taken, remaining, &mut processes).await?;
            self.observation
                .borrow_mut()
                .entries
                .pop_if(|it| it.index == index);
            let symptom = self
                .enter(entry(index, taken, &buyer, Progress::None)?)
                .await?;
            if waited >= self.pace.patience || symptom != Some(Symptom::Stranded) {
                if let Some(entry) = self.observation.borrow_mut().entries.last_mut() {
                    entry.settled_ms += waited.as_millis() as u64;
                }
                return Ok(());
            }
            sleep(RETRY_DELAY).await;
        }
    }

    fn remaining(&self, product: usize) -> i64 {
        let observation = self.observation.borrow();
        let ledger = Ledger::of(self.header, &observation);
        ledger
            .accounts
            .get(product)
            .map_or(observation.stock, |it| it.total_max - it.books.sold)
    }

    /// Returns the first buyer who has not won, or the one who has won a unit beyond `remaining`.
    async fn buy_up(
        &self,
        taken: &Move,
        mut remaining: i64,
        processes: &mut RangeFrom<usize>,
    ) -> Result<Buyer<'a>, String> {
        loop {
            let mut buyer = Buyer::new(self.testbed, processes.next().unwrap_or(0)).await?;
            buyer.choose(&taken.lines)?;
            if buyer.finish().await?.answer != Answer::Succeeded || remaining <= 0 {
                return Ok(buyer);
            }
            remaining -= 1;
        }
    }

    pub(super) async fn assign(&self, actor: Actor, taken: &Move) -> Result<(), String> {
        let walker = self.walker(taken.buyer).await?;
        let buyer = match taken.kind {
            MoveKind::Act(_) => self.for_action(&walker, taken)?,
            _ => walker.turn_to(taken)?.map(|it| it.buyer),
        };
        match buyer {
            Some(buyer) => self.set(actor, buyer.again(usize::from(actor != A))),
            None => {
                self.observation.borrow_mut().is_reached = false;
                self.has_ended.set(true);
            }
        }
        self.testbed.reserve_order()
    }

    pub(super) async fn tally(&self) -> Result<(), String> {
        let Some(walk) = self.observation.borrow().trial.walk.clone() else {
            return Ok(());
        };
        self.recover().await?;
        let mut entries = Vec::new();
        for (number, taken) in walk.raced.iter().enumerate() {
            let buyer = self.buyer(Actor(number));
            let progress = match buyer.flow() {
                Flow::Purchase => walker::progress(&self.testbed.file, &buyer),
                _ => self.progress_of_late_action(&buyer),
            };
            entries.push(entry(walk.moves.len() + number, taken, &buyer, progress)?);
        }
        let last = entries.pop().ok_or("the script needs a race")?;
        self.observation.borrow_mut().entries.extend(entries);
        self.enter(last).await.map(drop)
    }
}
