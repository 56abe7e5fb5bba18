//! Starts and ends the faults of a sequence, and records their periods in its history.

use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use super::Execution;
use crate::harness::bench::journal::now;
use crate::harness::lab::proxy::{self, Proxy, Side};
use crate::harness::verify::record::Action;
use crate::harness::verify::record::Process::A;
use crate::harness::verify::search::sequence::{Fault, FaultKind, Op, Step};
use crate::harness::verify::testbed::{SETTLE, Stop};

/// The time in which a command must reach the proxy, or its fault is skipped.
const COMMAND_WAIT: Duration = Duration::from_millis(500);
/// The time in which a proxy acts on the message that it holds.
const PROXY_WAIT: Duration = Duration::from_millis(20);

impl<'a> Execution<'a> {
    pub(super) fn arm(&self, fault: Fault) -> LocalBoxFuture<'a, Vec<String>> {
        proxy::hold_command(&self.testbed.proxies, fault.command - 1, side(fault)).boxed_local()
    }

    /// Injects each fault of `step` whose command arrives. The proxies are armed for the first.
    pub(super) async fn inject(
        &mut self,
        step: &Step,
        mut hit: LocalBoxFuture<'a, Vec<String>>,
    ) -> Result<(), Stop> {
        let testbed = self.testbed;
        let wait = if step.op == Op::Renew {
            testbed.lease
        } else {
            COMMAND_WAIT
        };
        self.start_fault();
        for (number, fault) in step.faults.iter().enumerate() {
            let Ok(commands) = self.during(timeout(wait, &mut hit)).await? else {
                testbed.proxies.iter().for_each(Proxy::open);
                break;
            };
            testbed.note_held(&commands, side(*fault));
            if fault.kind.is_delay() {
                self.delayed = Some(step.op);
                return Ok(());
            }

            // A retry must not overtake the arming of the next fault.
            testbed.adapter(A).signal(Signal::STOP);
            match fault.kind {
                FaultKind::DroppedRequest => testbed.drop_request(),
                FaultKind::ErrorReply => testbed.reject_request(),
                _ => testbed.disconnect_victim(),
            }
            sleep(PROXY_WAIT).await;
            if let Some(next) = step.faults.get(number + 1) {
                hit = self.arm(*next);
            }
            testbed.adapter(A).signal(Signal::CONT);
        }
        self.end_fault();
        Ok(())
    }

    pub(super) async fn deliver(&mut self) -> Result<(), Stop> {
        if self.delayed.take().is_some() {
            self.testbed.proxies.iter().for_each(Proxy::open);
            self.testbed.note(A, Action::Delivered);
            self.during(sleep(SETTLE)).await?;
            self.end_fault();
        }
        Ok(())
    }

    /// Pauses A, unless it is paused already.
    pub(super) async fn pause(&mut self) -> Result<(), Stop> {
        if self.pause.is_none() {
            let running = self.running;
            self.pause = Some(self.during(running.lock()).await?);
            self.start_fault();
            self.testbed.pause(A);
        }
        Ok(())
    }

    pub(super) fn resume(&mut self) {
        if self.pause.take().is_some() {
            self.testbed.resume(A);
            self.end_fault();
        }
    }

    fn start_fault(&mut self) {
        self.history.faults.push(now()..u64::MAX);
    }

    fn end_fault(&mut self) {
        if self.pause.is_none() && self.delayed.is_none() {
            for fault in &mut self.history.faults {
                fault.end = fault.end.min(now());
            }
        }
    }
}

fn side(fault: Fault) -> Side {
    match fault.kind {
        FaultKind::LostReply | FaultKind::LateReply => Side::Reply,
        FaultKind::DroppedRequest | FaultKind::ErrorReply | FaultKind::LateRequest => Side::Request,
    }
}
