//! Server programs that the user names in place of the installed ones.

use std::cmp::Reverse;
use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use rustix::fs::{Access, access};

use super::SERVER_USER_ID;

/// The file names that `--server` accepts, each with the program that it replaces.
const REPLACEMENTS: [(&str, &str); 6] = [
    ("redis-server", "redis-server"),
    ("valkey-server", "redis-server"),
    ("postgres", "postgres"),
    ("mysqld", "mysqld"),
    ("mariadbd", "mariadbd"),
    ("etcd", "etcd"),
];

const SEARCHABLE_BY_OTHERS: u32 = 0o001;

static CHOSEN: OnceLock<Vec<Named>> = OnceLock::new();

#[derive(Debug, Clone, clap::Args)]
pub struct ServerOptions {
    /// Run this server program instead of the installed one: the path of a redis-server,
    /// valkey-server, postgres, mysqld, mariadbd or etcd. May be repeated
    #[arg(long = "server", value_name = "PATH", value_parser = Named::parse)]
    programs: Vec<Named>,
}

#[derive(Debug, Clone)]
pub struct Named {
    pub replaces: &'static str,
    pub path: PathBuf,
}

impl Named {
    fn parse(text: &str) -> Result<Self, String> {
        let path = std::path::absolute(text).map_err(|error| error.to_string())?;
        let mut known = REPLACEMENTS.iter();
        let Some((_, replaces)) =
            known.find(|(name, _)| path.file_name() == Some(OsStr::new(name)))
        else {
            let names = REPLACEMENTS.map(|(name, _)| name).join(", ");
            return Err(format!("the file's name must be one of {names}"));
        };
        if !path.is_file() || access(&path, Access::EXEC_OK).is_err() {
            return Err("it is not an executable file".to_string());
        }
        if is_closed_to_servers(&path) {
            return Err(format!(
                "the servers run as the user {SERVER_USER_ID} instead of root, who cannot enter its directory; \
                 install it elsewhere, such as under /opt"
            ));
        }
        Ok(Self { replaces, path })
    }

    /// Returns the client that came with a Redis or Valkey. The installed one may be old or absent.
    fn redis_client(&self) -> Option<Self> {
        let product = self.path.file_name()?.to_str()?.strip_suffix("-server")?;
        let path = self.path.with_file_name(format!("{product}-cli"));
        path.is_file().then_some(Self {
            replaces: "redis-cli",
            path,
        })
    }

    /// Returns the directory of the tools that must have the server's version, such as `initdb`.
    pub(crate) fn tools(&self) -> Option<&Path> {
        let has_tools = matches!(self.replaces, "postgres" | "mariadbd" | "mysqld");
        self.path.parent().filter(|_| has_tools)
    }
}

impl ServerOptions {
    /// Makes every lab of this process use the named programs. Only the first call counts.
    pub fn apply(&self) -> Result<(), String> {
        for (index, server) in self.programs.iter().enumerate() {
            if self.programs[..index]
                .iter()
                .any(|it| it.replaces == server.replaces)
            {
                return Err(format!(
                    "--server names two programs for {}",
                    server.replaces
                ));
            }
        }
        let clients = self.programs.iter().filter_map(Named::redis_client);
        CHOSEN.get_or_init(|| self.programs.iter().cloned().chain(clients).collect());
        Ok(())
    }
}

/// Returns whether this process is root's, and its servers could not reach `path`.
pub(crate) fn is_closed_to_servers(path: &Path) -> bool {
    let is_private = |path: &Path| {
        path.metadata()
            .is_ok_and(|it| it.permissions().mode() & SEARCHABLE_BY_OTHERS == 0)
    };
    rustix::process::geteuid().is_root() && path.ancestors().any(is_private)
}

pub fn chosen() -> &'static [Named] {
    CHOSEN.get().map_or(&[], Vec::as_slice)
}

/// Returns the directories in which programs are searched: those of the named servers, `PATH`, and
/// those in which Debian installs servers.
pub(crate) fn search_path() -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let tools = chosen().iter().filter_map(Named::tools);
    tools
        .map(Path::to_path_buf)
        .chain(std::env::split_paths(&path))
        .chain([PathBuf::from("/usr/sbin")])
        .chain(postgres_directories())
        .collect()
}

/// Finds a program as the lab does. An absolute path is returned if it exists.
pub fn find(program: &str) -> Option<PathBuf> {
    let named = chosen().iter().filter(|it| it.replaces == program);
    let installed = search_path().into_iter().map(|dir| dir.join(program));
    named
        .map(|it| it.path.clone())
        .chain(installed)
        .find(|path| path.is_file())
}

/// Returns the newest version of a PostgreSQL client, if the lab would otherwise start it through Debian's
/// Perl wrapper. That takes several times as long as the client itself.
pub(crate) fn unwrapped(client: &str) -> Option<PathBuf> {
    let is_wrapped = find(client)?.canonicalize().ok()?.ends_with("pg_wrapper");
    let mut versions = postgres_directories().map(|dir| dir.join(client));
    versions.find(|path| is_wrapped && path.is_file())
}

/// Returns the directories of Debian's PostgreSQL servers, newest first.
fn postgres_directories() -> impl Iterator<Item = PathBuf> {
    let entries = Path::new("/usr/lib/postgresql").read_dir();
    let mut versions: Vec<_> = entries.into_iter().flatten().flatten().collect();
    versions.sort_by_key(|it| Reverse(it.file_name().to_string_lossy().parse::<u32>().ok()));
    let directories = versions.into_iter().map(|it| it.path().join("bin"));
    directories.filter(|dir| dir.join("postgres").is_file())
}
