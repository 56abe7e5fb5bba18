//! A process group that does not outlive this process.

use std::io::{self, PipeWriter, Write};
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};

/// Reads the id of a group. Kills that group on SIGTERM or when stdin closes, which happens however
/// this process exits.
const REAPER: &str = r#"read -r group && trap 'kill -KILL -- "-$group"' EXIT && read -r"#;

/// Dropping the group kills all its members.
#[derive(Debug)]
pub(super) struct ProcessGroup {
    id: Pid,
    reaper: Child,
    _lifeline: PipeWriter,
}

impl ProcessGroup {
    /// Spawns `command` as the leader of a new group.
    pub(super) fn spawn(command: &mut Command) -> io::Result<(Self, Child)> {
        let (stdin, mut lifeline) = io::pipe()?;
        // Its own group protects the reaper from Ctrl-C and from the signals of this group.
        let reaper = Command::new("bash")
            .args(["-c", REAPER])
            .stdin(stdin)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;

        let leader = command.process_group(0).kill_on_drop(true).spawn()?;
        let id = leader.id().and_then(|id| Pid::from_raw(id as i32));
        let id = id.expect("a child has an id until it is awaited");
        writeln!(lifeline, "{}", id.as_raw_nonzero())?;
        Ok((
            Self {
                id,
                reaper,
                _lifeline: lifeline,
            },
            leader,
        ))
    }

    pub(super) fn signal(&self, signal: Signal) {
        let _already_exited = kill_process_group(self.id, signal);
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        let _already_exited = self.reaper.start_kill();
    }
}
