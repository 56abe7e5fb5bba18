//! Starts and ends the faults of processes and messages.

use std::time::Duration;

use flashlock_lab::proxy::{self, Proxy, Side};
use futures::future::select_all;
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use super::{Execution, RETRY_DELAY, SETTLE};
use crate::history::{MS, Micros, duration};
use crate::record::Action;
use crate::record::Process::{self, A, B};
use crate::sequence::{Fault, FaultKind, Step};
use crate::testbed::{AdapterTestbed, Damage, Stop, inconclusive, untested};

/// The time in which a proxy acts on the message that it holds.
const PROXY_WAIT: Duration = Duration::from_millis(20);
/// The time after a call has returned in which its library may still send a command for it.
const AFTERMATH: Duration = Duration::from_millis(300);
const COMMAND_CHARS_MAX: usize = 80;
/// The time that a client gets to reconnect before it loses its connections again.
const RECONNECT_WAIT: Duration = Duration::from_millis(200);

/// Arms the proxies immediately. The future waits until they hold the command of `fault`.
fn arm<'a>(testbed: &'a AdapterTestbed, fault: Fault) -> impl Future<Output = Vec<String>> + 'a {
    let count = if fault.on_one_server {
        1
    } else {
        testbed.proxies.len()
    };
    proxy::hold_command(&testbed.proxies[..count], fault.command - 1, side(fault))
}

fn side(fault: Fault) -> Side {
    match fault.kind {
        FaultKind::LostReply | FaultKind::LateReply => Side::Reply,
        FaultKind::DroppedRequest | FaultKind::ErrorReply | FaultKind::LateRequest => Side::Request,
    }
}

impl Execution<'_> {
    /// Starts the operation of `step`, and injects each of its faults whose command arrives.
    pub(super) async fn perform_with_faults(&mut self, step: &Step) -> Result<(), Stop> {
        let testbed = self.testbed;
        self.deliver().await;
        sleep(SETTLE).await;
        self.note_commands();
        let mut held = Box::pin(arm(testbed, step.faults[0]));
        if !self.perform(step.op).await? {
            testbed.proxies.iter().for_each(Proxy::open);
            self.note_missed_fault("a step with a fault did not apply");
            return Ok(());
        }

        for (index, fault) in step.faults.iter().enumerate() {
            let commands = tokio::select! {
                commands = &mut held => commands,
                () = self.await_last_command(step.op.owner()) => {
                    testbed.proxies.iter().for_each(Proxy::open);
                    if index > 0 {
                        self.note_missed_fault("the call sent no command for its second fault");
                        break;
                    }
                    if fault.command > 1 && step.op.owner().is_some_and(|owner| !self.is_busy(owner)) {
                        return Err(untested("the call sent fewer commands this time"));
                    }
                    return Err(inconclusive("the command did not reach the servers given in hello"));
                }
            };
            self.note_held(&commands, side(*fault));
            self.delayed = Some((side(*fault), step.op.owner()));
            if fault.kind.is_delay() {
                break;
            }

            // A retry must not overtake the arming of the next fault.
            let next = step.faults.get(index + 1);
            if next.is_some() {
                testbed.adapter(A).signal(Signal::STOP);
            }
            match fault.kind {
                FaultKind::ErrorReply => self.reject_request().await,
                _ => self.drop_message().await,
            }
            if let Some(next) = next {
                held = Box::pin(arm(testbed, *next));
                testbed.adapter(A).signal(Signal::CONT);
            }
        }
        Ok(())
    }

    /// Waits until no more commands can be expected of the owner's call, or of a renewal.
    async fn await_last_command(&self, owner: Option<Process>) {
        let returned = async {
            while owner.is_none_or(|owner| self.is_busy(owner)) {
                sleep(RETRY_DELAY).await;
            }
            sleep(AFTERMATH).await;
        };
        let _still_busy = timeout(duration(self.contract.leases(2.0)), returned).await;
    }

    /// Delays the reply to the next command of A. Returns whether one came within a lease.
    pub(super) async fn delay_next_reply(&mut self) -> bool {
        let proxies = &self.testbed.proxies;
        let held = proxy::hold_command(proxies, 0, Side::Reply);
        let Ok(commands) = timeout(duration(self.contract.leases(1.0)), held).await else {
            proxies.iter().for_each(Proxy::open);
            self.note_missed_fault("A sent no renewal to delay");
            return false;
        };
        self.note_held(&commands, Side::Reply);
        self.delayed = Some((Side::Reply, None));
        true
    }

    /// Unlike a failed command, this also hits subscriptions, watches and pooled connections.
    pub(super) async fn disconnect(&mut self, ms: u64) {
        self.deliver().await;
        self.damage = self.damage.max(Damage::Victim);
        if !self.close_connections(self.contract.leases(1.0)).await {
            return self.note_missed_fault("A had no connection to close");
        }

        let end = self.recorder.now() + ms * MS;
        loop {
            sleep(RECONNECT_WAIT).await;
            let time_left = end.saturating_sub(self.recorder.now());
            if time_left == 0 {
                return;
            }
            if self.testbed.proxies.iter().any(Proxy::has_reconnected) {
                self.close_connections(time_left).await;
            }
        }
    }

    /// Closes the connections of A, and returns whether it had any.
    ///
    /// A client that connects for each command has none between its attempts, and its period can match
    /// ours. So if none is open, this closes the next one that arrives within `patience`.
    async fn close_connections(&mut self, patience: Micros) -> bool {
        let proxies = &self.testbed.proxies;
        let close_open = || proxies.iter().filter(|proxy| proxy.disconnect()).count() > 0;
        self.note_action(A, Action::ConnectionsClosed);

        let mut has_closed = close_open();
        if !has_closed {
            let next = select_all(proxies.iter().map(Proxy::close_next_connection));
            has_closed = timeout(duration(patience), next).await.is_ok();
            has_closed |= close_open();
        }
        self.last_fault = Some(self.recorder.now());
        has_closed
    }

    /// Notes the `commands` of A, the last of which a proxy holds.
    fn note_held(&mut self, commands: &[String], side: Side) {
        self.last_fault = Some(self.recorder.now());
        for (command, number) in commands.iter().zip(1..) {
            let command = command.chars().take(COMMAND_CHARS_MAX).collect();
            let action = match side {
                _ if number < commands.len() => Action::Sent { command },
                Side::Request => Action::RequestHeld { command },
                Side::Reply => Action::ReplyHeld { command },
            };
            self.note_action(A, action);
        }
    }

    pub(super) async fn deliver(&mut self) {
        let action = |side| match side {
            Side::Request => Action::Delivered,
            Side::Reply => Action::ReplyDelivered,
        };
        self.end_delay(Proxy::open, action, SETTLE).await;
    }

    pub(super) async fn drop_message(&mut self) {
        let action = |side| match side {
            Side::Request => Action::RequestDropped,
            Side::Reply => Action::Disconnected,
        };
        self.end_delay(Proxy::cut, action, PROXY_WAIT).await;
    }

    pub(super) async fn reject_request(&mut self) {
        if matches!(self.delayed, Some((Side::Reply, _))) {
            return self.drop_message().await;
        }
        self.end_delay(Proxy::reject, |_| Action::RequestRejected, PROXY_WAIT)
            .await;
    }

    async fn end_delay(&mut self, end: fn(&Proxy), action: fn(Side) -> Action, wait: Duration) {
        if let Some((side, _)) = self.delayed.take() {
            self.note_action(A, action(side));
            self.last_fault = Some(self.recorder.now());
            self.testbed.proxies.iter().for_each(end);
            sleep(wait).await;
        }
    }

    pub(super) async fn pause(&mut self, process: Process) -> Result<(), Stop> {
        if self.paused.contains(&process) || (process == A && self.is_victim_gone) {
            return Ok(());
        }
        self.note_action(process, Action::Paused);
        self.testbed.adapter(process).signal(Signal::STOP);
        self.paused.push(process);
        if process == B {
            // A renewal may be on its way.
            sleep(SETTLE).await;
            self.observe_keys().await?;
        }
        Ok(())
    }

    /// Resumes the process of `owner`, if it is paused.
    pub(super) async fn resume(&mut self, owner: Process) -> Result<(), Stop> {
        let process = if owner.is_victim() { A } else { owner };
        if !self.paused.contains(&process) {
            return Ok(());
        }
        if process == B {
            self.observe_extensions().await?;
        } else {
            self.last_fault = Some(self.recorder.now());
        }
        self.paused.retain(|paused| *paused != process);
        self.note_action(process, Action::Resumed);
        self.testbed.adapter(process).signal(Signal::CONT);
        Ok(())
    }

    /// Kills A, and discards any message of it that a proxy holds.
    pub(super) async fn kill_victim(&mut self) -> Result<(), Stop> {
        if !self.is_victim_gone {
            self.note_action(A, Action::Killed);
            self.testbed.adapter(A).kill();
            self.forget_victim();
            self.observe_keys().await?;
        }
        Ok(())
    }

    pub(super) fn forget_victim(&mut self) {
        self.testbed.proxies.iter().for_each(Proxy::cut);
        self.is_victim_gone = true;
        self.damage = self.damage.max(Damage::Victim);
        self.delayed = None;
        self.paused.retain(|paused| *paused != A);
        self.unfinished.retain(|(owner, _)| !owner.is_victim());
        let recorder = &self.recorder;
        self.acquisitions
            .retain(|hold| !recorder.call(*hold).process.is_victim());
    }

    pub(super) fn set_clock(&self, offset_s: i64) -> Result<(), Stop> {
        let clock = self.testbed.clock.as_ref().expect("the setup has a clock");
        self.note_action(A, Action::ClockSet { offset_s });
        Ok(clock.set_offset(offset_s)?)
    }
}
