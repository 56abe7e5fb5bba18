//! Builds the Bash commands that start and query servers, in a controlled environment.

use std::fs::File;
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use super::{Variable, directory};
use crate::program;
use crate::server::mysql::{self, MYSQL};
use crate::server::{ServerKind, named};

/// The only inherited environment variables. Others could point to servers outside the lab.
const INHERITED: [&str; 4] = ["PATH", "FLASHLOCK_BIN", "RUST_LOG", "RUST_BACKTRACE"];
/// Starts other programs. Its absolute path lets Rust use `posix_spawn` in a cleared environment,
/// whereas `fork` would copy the page tables of this process for every command.
pub(super) const ENV: &str = "/usr/bin/env";

/// Creates a node's directory and `conf` file, and returns the command that runs the server with
/// its output redirected to the file `log`.
pub(super) fn prepare_server(
    kind: &ServerKind,
    dir: &Path,
    env: &[Variable],
    admission_library: &Path,
) -> io::Result<Command> {
    std::fs::create_dir(dir)?;
    std::fs::write(dir.join("conf"), kind.conf)?;
    let log = File::create(dir.join("log"))?;

    let clock = env.iter().find(|(name, _)| *name == "LD_PRELOAD");
    if clock.is_some() {
        // The server must be able to read the offset of its clock, whoever writes that later.
        std::fs::write(dir.join("ahead_s"), "0")?;
        directory::share(&dir.join("ahead_s"))?;
    }

    let user = kind.user.filter(|_| rustix::process::geteuid().is_root());
    let id = user.unwrap_or_default().to_string();
    let mut launcher = vec![ENV];
    if user.is_some() {
        std::os::unix::fs::chown(dir, user, user)?;
        directory::share(&dir.join("conf"))?;
        launcher.extend(["setpriv", "--no-new-privs", "--clear-groups"]);
        launcher.extend(["--reuid", &id, "--regid", &id]);
    }

    let mut command = bash(&launcher, kind.run, dir, env);
    if kind.is_guarded() {
        let clock = clock.map_or("", |(_, library)| library);
        let libraries = format!("{} {clock}", admission_library.display());
        command.env("LD_PRELOAD", libraries);
    }
    if kind.packages == MYSQL.packages {
        command.envs(mysql::program().map(|program| ("MYSQLD", program)));
    }
    command.stdout(log.try_clone()?).stderr(log);
    Ok(command)
}

/// Returns a command that runs `script` in `dir` under a `launcher` such as `timeout 30`. `PATH` is
/// extended with the directories in which Debian installs servers, and `--server` overrides it.
pub(super) fn bash(launcher: &[&str], script: &str, dir: &Path, env: &[Variable]) -> Command {
    // Unlike the databases' clients, this one reads no variable. A later `-p` overrides the port.
    let mut prelude = r#"redis-cli() { command redis-cli -p $REDIS_PORT "$@"; }"#.to_string();
    // A server that runs as another user must be able to read what root writes for it.
    prelude += "; ((EUID)) || umask 022";
    let servers = named::chosen()
        .iter()
        .map(|it| (it.replaces, it.path.clone()));
    let clients = ["psql", "createdb"]
        .into_iter()
        .filter(|client| script.contains(client))
        .filter_map(|client| Some((client, named::unwrapped(client)?)));
    let mut programs = Vec::new();
    for (index, (name, path)) in servers.chain(clients).enumerate() {
        prelude += &format!("; hash -p \"$PROGRAM_{index}\" {name}");
        programs.push((format!("PROGRAM_{index}"), path));
    }

    let mut bash = Command::new(launcher[0]);
    bash.args(&launcher[1..])
        .args(["bash", "-c", &format!("{prelude}\n{script}")])
        .env_clear()
        .envs(program::path().map(|program| ("FLASHLOCK_BIN", program)))
        .envs(
            INHERITED
                .iter()
                .filter_map(|name| Some((name, std::env::var_os(name)?))),
        )
        .envs(std::env::join_paths(named::search_path()).map(|path| ("PATH", path)))
        .envs(programs)
        .envs(env.iter().cloned())
        .envs([("HOME", dir), ("TMPDIR", dir)])
        .env("LC_ALL", "C")
        .current_dir(dir)
        .stdin(Stdio::null());
    bash
}
