//! A process group that does not outlive this process.

use std::fs;
use std::io::{self, PipeWriter, Write};
use std::path::Path;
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

    /// Returns whether every member that has no child in the group has `path` open.
    pub(super) fn leaves_have_open(&self, path: &Path) -> bool {
        let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
        let members: Vec<Process> = processes
            .filter_map(|entry| Process::read(&entry.path()))
            .filter(|process| process.group == self.id.as_raw_pid())
            .collect();
        let is_leaf = |member: &&Process| members.iter().all(|other| other.parent != member.id);
        !members.is_empty() && members.iter().filter(is_leaf).all(|it| it.has_open(path))
    }
}

struct Process {
    id: i32,
    parent: i32,
    group: i32,
}

impl Process {
    /// Reads a directory of `/proc`. Its `stat` begins with `ID (NAME) STATE PARENT GROUP`.
    fn read(dir: &Path) -> Option<Self> {
        let stat = fs::read_to_string(dir.join("stat")).ok()?;
        let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(1);
        Some(Self {
            id: dir.file_name()?.to_str()?.parse().ok()?,
            parent: fields.next()?.parse().ok()?,
            group: fields.next()?.parse().ok()?,
        })
    }

    fn has_open(&self, path: &Path) -> bool {
        let descriptors = fs::read_dir(format!("/proc/{}/fd", self.id));
        let mut descriptors = descriptors.into_iter().flatten().flatten();
        descriptors.any(|entry| fs::read_link(entry.path()).is_ok_and(|target| target == path))
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        let _already_exited = self.reaper.start_kill();
    }
}
