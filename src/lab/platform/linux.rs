//! Process, socket and file system inspection through `/proc` and `statfs`.

mod peer;
mod timer;

use std::fs::{self, DirEntry, File};
use std::io::{self, BufRead, BufReader};
use std::net::SocketAddrV4;
use std::path::Path;
use std::process::Command;

pub(crate) use self::peer::find_peer;
pub(crate) use self::timer::Timer;
use super::{Peer, Ticks};

const TMPFS_MAGIC: i128 = 0x0102_1994;

// Process states in `/proc/<pid>/stat`.
const STOPPED: char = 'T';
const ZOMBIE: char = 'Z';

/// The state of a listening socket in `/proc/net/tcp`.
const TCP_LISTEN: &str = "0A";
/// A small buffer, so that the kernel formats only a few rows of the socket table per read.
const SOCKET_TABLE_BUFFER_BYTES: usize = 1024;

/// Checks that the lab can run on this operating system.
pub(crate) fn ensure_supported() -> io::Result<()> {
    Ok(())
}

/// Returns whether `path` is on an in-memory file system.
pub(crate) fn is_tmpfs(path: &Path) -> bool {
    // The width and sign of `f_type` depend on the architecture and the C library.
    rustix::fs::statfs(path).is_ok_and(|stat| i128::from(stat.f_type) == TMPFS_MAGIC)
}

pub(crate) fn free_bytes(path: &Path) -> u64 {
    rustix::fs::statvfs(path).map_or(0, |stat| stat.f_bavail * stat.f_frsize)
}

/// Returns whether the servers could not load the lab's libraries from `path`.
pub(crate) fn is_noexec(path: &Path) -> bool {
    let noexec = rustix::fs::StatVfsMountFlags::NOEXEC;
    rustix::fs::statvfs(path).is_ok_and(|stat| stat.f_flag.contains(noexec))
}

/// Returns whether a signal has stopped the process.
pub(crate) fn is_stopped(pid: u32) -> bool {
    Stat::read(pid).is_some_and(|stat| stat.state == STOPPED)
}

/// Returns whether the process exists and has not exited.
pub(crate) fn is_alive(pid: u32) -> bool {
    Stat::read(pid).is_some_and(|stat| stat.state != ZOMBIE)
}

/// Returns `root` and all its descendants, including orphans in the process groups that they lead.
/// One process group would miss PostgreSQL's backends, which start their own sessions.
pub(crate) fn process_tree(root: u32) -> Vec<u32> {
    let processes: Vec<Stat> = entries("/proc")
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter_map(Stat::read)
        .collect();

    let mut tree = vec![root];
    let mut visited = 0;
    while let Some(&parent) = tree.get(visited) {
        for stat in &processes {
            if (stat.parent == parent || stat.group == parent) && !tree.contains(&stat.pid) {
                tree.push(stat.pid);
            }
        }
        visited += 1;
    }
    tree
}

/// Returns the total CPU time of the live threads of a process.
pub(crate) fn cpu_time_ns(pid: u32) -> u64 {
    entries(format!("/proc/{pid}/task"))
        .filter_map(|thread| fs::read_to_string(thread.path().join("schedstat")).ok())
        .filter_map(|schedstat| schedstat.split(' ').next()?.parse::<u64>().ok())
        .sum()
}

pub(crate) fn ticks() -> Option<Ticks> {
    let own = process_tree(std::process::id())
        .into_iter()
        .filter_map(Stat::read);
    let mut ticks = Ticks {
        own: own.map(|it| it.ticks).sum(),
        ..Ticks::default()
    };

    let allowed = rustix::thread::sched_getaffinity(None).ok()?;
    for line in fs::read_to_string("/proc/stat").ok()?.lines() {
        // The line of the sum has no number after `cpu`, and so yields no fields.
        let fields = line.strip_prefix("cpu").unwrap_or_default().split(' ');
        let fields: Vec<u64> = fields.map_while(|it| it.parse().ok()).collect();
        if let [
            core,
            user,
            nice,
            system,
            idle,
            iowait,
            irq,
            softirq,
            steal,
            ..,
        ] = fields[..]
            && allowed.is_set(core as usize)
        {
            let busy = user + nice + system + irq + softirq;
            ticks.busy += busy;
            ticks.steal += steal;
            ticks.total += busy + idle + iowait + steal;
        }
    }
    Some(ticks)
}

/// Returns whether the process owns a socket that listens on exactly `address`.
pub(crate) fn is_listening(pid: u32, address: SocketAddrV4) -> bool {
    // Listening sockets come first. Reading the thousands of connections after them would take
    // milliseconds.
    let listeners = socket_tables(pid).flat_map(|table| table.take_while(|row| row.is_listening));
    // The socket is on an address of the lab, so its user is evidence enough if nothing more is visible.
    listeners
        .filter(|row| row.is_at(address))
        .any(|row| may_hold(pid, row.user_id, row.inode))
}

/// Returns whether the process owns an open connection whose local end is `address`.
pub(crate) fn is_connected_from(pid: u32, address: SocketAddrV4) -> bool {
    let mut sockets = socket_tables(pid).flatten();
    sockets.any(|row| row.is_at(address) && holds(pid, row.inode))
}

/// Returns whether a descendant of this process has the socket open.
pub(crate) fn is_held_by_descendant(peer: &Peer) -> bool {
    let mut descendants = process_tree(std::process::id()).into_iter();
    descendants.any(|pid| may_hold(pid, peer.user_id, peer.inode))
}

fn socket_tables(pid: u32) -> impl Iterator<Item = impl Iterator<Item = Socket>> {
    ["tcp", "tcp6"].into_iter().filter_map(move |table| {
        let table = File::open(format!("/proc/{pid}/net/{table}")).ok()?;
        let rows = BufReader::with_capacity(SOCKET_TABLE_BUFFER_BYTES, table).lines();
        Some(rows.skip(1).map_while(|row| Socket::parse(&row.ok()?)))
    })
}

/// Without CAP_SYS_PTRACE, even root cannot see the descriptors of another user's process.
fn is_hidden(pid: u32) -> bool {
    let directory = fs::read_link(format!("/proc/{pid}/cwd"));
    directory.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
}

/// Like [`holds`], but only compares the users if the descriptors are hidden.
fn may_hold(pid: u32, socket_user_id: u32, inode: u32) -> bool {
    if is_hidden(pid) {
        user_id(pid) == Some(socket_user_id)
    } else {
        holds(pid, inode)
    }
}

/// Returns whether the process has the socket `inode` open. Hidden descriptors are read as their user.
fn holds(pid: u32, inode: u32) -> bool {
    let descriptors = format!("/proc/{pid}/fd");
    if is_hidden(pid)
        && let Some(user) = user_id(pid)
    {
        let found = Command::new("setpriv")
            .args([format!("--reuid={user}"), format!("--regid={user}")])
            .args(["--clear-groups", "find", &descriptors, "-lname"])
            .arg(format!("socket:?{inode}]"))
            .current_dir("/")
            .output();
        return found.is_ok_and(|found| !found.stdout.is_empty());
    }

    let link = format!("socket:[{inode}]");
    entries(descriptors)
        .filter_map(|descriptor| fs::read_link(descriptor.path()).ok())
        .any(|target| target == Path::new(&link))
}

fn user_id(pid: u32) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let ids = status.lines().find_map(|line| line.strip_prefix("Uid:"))?;
    ids.split_whitespace().next()?.parse().ok()
}

/// Lists a directory. Errors are ignored, because a process can exit at any time.
fn entries(dir: impl AsRef<Path>) -> impl Iterator<Item = DirEntry> {
    fs::read_dir(dir).into_iter().flatten().flatten()
}

/// A row of `/proc/net/tcp`.
struct Socket {
    local_address: String,
    is_listening: bool,
    user_id: u32,
    inode: u32,
}

impl Socket {
    fn parse(row: &str) -> Option<Self> {
        let columns: Vec<&str> = row.split_whitespace().collect();
        let [_, local_address, _, state, _, _, _, user_id, _, inode, ..] = columns[..] else {
            return None;
        };
        Some(Self {
            local_address: local_address.to_string(),
            is_listening: state == TCP_LISTEN,
            user_id: user_id.parse().ok()?,
            inode: inode.parse().ok()?,
        })
    }

    /// Matching the suffix also finds IPv4-mapped IPv6 addresses, which Java uses.
    fn is_at(&self, address: SocketAddrV4) -> bool {
        let ip = u32::from_ne_bytes(address.ip().octets());
        self.local_address
            .ends_with(&format!("{ip:08X}:{:04X}", address.port()))
    }
}

/// The leading fields of `/proc/<pid>/stat`.
struct Stat {
    pid: u32,
    state: char,
    parent: u32,
    group: u32,
    /// The processor time of the process, and of the children that it has waited for.
    ticks: u64,
}

impl Stat {
    fn read(pid: u32) -> Option<Self> {
        let text = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let (_command, rest) = text.rsplit_once(") ")?;
        let mut fields = rest.split(' ');
        Some(Self {
            pid,
            state: fields.next()?.parse().ok()?,
            parent: fields.next()?.parse().ok()?,
            group: fields.next()?.parse().ok()?,
            // These are utime, stime, cutime and cstime.
            ticks: fields.skip(8).take(4).flat_map(str::parse::<u64>).sum(),
        })
    }
}
