//! Adapts a dump of another server to a new, empty one. Its lines keep their numbers.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;

/// The statements that start with these concern only the server that wrote the dump, or create what
/// the lab already has.
const SKIPPED: [&str; 4] = [
    "SET transaction_timeout",
    "SET @@GLOBAL.GTID_PURGED",
    "CREATE ROLE flashlock;",
    "CREATE DATABASE flashlock WITH",
];
/// These are not followed by a semicolon, and older clients do not know them.
const CLIENT_COMMANDS: [&str; 2] = ["\\restrict ", "\\unrestrict "];
/// In a `CREATE DATABASE` of `pg_dump`, this precedes a locale that the machine may lack.
const LOCALE_CLAUSE: &str = " WITH TEMPLATE = template0 ";
const POSTGRES_HEADER: &str = "-- PostgreSQL database dump";
const BUILT_IN_ROLES: [&str; 5] = [
    "public",
    "current_user",
    "current_role",
    "session_user",
    "default",
];

/// The names that a dump creates and uses.
#[derive(Default)]
pub(super) struct Dump {
    pub created_databases: BTreeSet<String>,
    created_roles: BTreeSet<String>,
    used_roles: BTreeSet<String>,
    definers: BTreeSet<(String, String)>,
    /// Whether it has the header in which `mysqldump` saves the settings that its footer restores.
    saves_settings: bool,
    /// Whether the header of `pg_dump` has passed, and no object has been created since.
    is_in_preamble: bool,
}

#[derive(PartialEq, Eq)]
enum Section {
    Statements,
    Skipped,
    /// The rows of a `COPY`.
    Data,
}

impl Dump {
    /// Writes the adapted copy of `source` to `target`.
    pub(super) fn adapt(source: &Path, target: &Path) -> io::Result<Self> {
        let mut dump = Self::default();
        let mut output = BufWriter::new(File::create(target)?);
        let mut section = Section::Statements;
        for line in BufReader::new(File::open(source)?).split(b'\n') {
            let line = line?;
            match dump.follow(&mut section, String::from_utf8_lossy(&line).trim_end()) {
                Some(replacement) => output.write_all(replacement.as_bytes())?,
                None => output.write_all(&line)?,
            }
            output.write_all(b"\n")?;
        }
        output.flush()?;
        Ok(dump)
    }

    /// Returns the PostgreSQL roles that must exist before the dump is loaded.
    pub(super) fn missing_roles(&self) -> impl Iterator<Item = &String> {
        let roles = self.used_roles.difference(&self.created_roles);
        roles.filter(|role| !role.starts_with("pg_") && !BUILT_IN_ROLES.contains(&role.as_str()))
    }

    /// Returns the users and hosts of the MySQL accounts without which its views and routines cannot run.
    pub(super) fn missing_definers(&self) -> impl Iterator<Item = &(String, String)> {
        let is_created = |user: &str| {
            self.created_roles
                .iter()
                .any(|it| it.split(['\'', '`', '@']).next() == Some(user))
        };
        self.definers
            .iter()
            .filter(move |(user, _)| !is_created(user))
    }

    /// Returns the text that replaces `line`, if any.
    fn follow(&mut self, section: &mut Section, line: &str) -> Option<String> {
        let starts_with_any = |starts: &[&str]| starts.iter().any(|it| line.starts_with(it));
        if *section == Section::Data {
            if line == "\\." {
                *section = Section::Statements;
            }
            return None;
        }
        if *section == Section::Skipped || starts_with_any(&SKIPPED) {
            let rest = line.split_once(';').map(|(_, rest)| rest.to_string());
            *section = if rest.is_some() {
                Section::Statements
            } else {
                Section::Skipped
            };
            return Some(rest.unwrap_or_default());
        }
        self.saves_settings |= line.starts_with("/*!") && line.contains("SET @OLD_");
        let restores_nothing =
            !self.saves_settings && line.starts_with("/*!") && line.contains("=@OLD_");
        self.is_in_preamble =
            line == POSTGRES_HEADER || (self.is_in_preamble && !line.starts_with("CREATE "));
        // `pg_dump --clean` first drops what it is about to create.
        let drops_nothing = self.is_in_preamble
            && starts_with_any(&["DROP ", "ALTER TABLE "])
            && line.contains("DROP ")
            && line.ends_with(';');
        if drops_nothing || restores_nothing || starts_with_any(&CLIENT_COMMANDS) {
            return Some(String::new());
        }

        if line.starts_with("COPY ") && line.ends_with("FROM stdin;") {
            *section = Section::Data;
        } else if !line.starts_with("--") && !line.starts_with("INSERT INTO ") {
            self.definers.extend(definer(line));
            line.split(';')
                .for_each(|statement| self.note_names(statement));
        }
        let (start, _) = line
            .strip_prefix("CREATE DATABASE ")?
            .split_once(LOCALE_CLAUSE)?;
        line.ends_with(';')
            .then(|| format!("CREATE DATABASE {start};"))
    }

    fn note_names(&mut self, statement: &str) {
        let verb = statement
            .split_whitespace()
            .next()
            .unwrap_or_default()
            .to_uppercase();
        if !["CREATE", "ALTER", "GRANT", "REVOKE", "SET", "DO"].contains(&verb.as_str()) {
            return;
        }
        let words: Vec<_> = statement.split_whitespace().collect();
        let upper = statement.to_uppercase();
        let is_about_access = ["GRANT ", "REVOKE ", " POLICY "]
            .iter()
            .any(|it| upper.contains(it));
        for index in 2..words.len() {
            let before = [words[index - 2], words[index - 1]].map(str::to_uppercase);
            let names = match before.each_ref().map(String::as_str) {
                ["CREATE", "DATABASE"] => &mut self.created_databases,
                ["CREATE", "ROLE" | "USER"] => &mut self.created_roles,
                ["OWNER", "TO"] | ["FOR", "ROLE"] | [_, "AUTHORIZATION"] => &mut self.used_roles,
                [_, "TO" | "FROM"] if is_about_access => &mut self.used_roles,
                _ => continue,
            };
            let count = words[index..]
                .iter()
                .take_while(|word| word.ends_with(','))
                .count()
                + 1;
            names.extend(words[index..].iter().take(count).map(|word| unquote(word)));
        }
    }
}

fn definer(line: &str) -> Option<(String, String)> {
    let account = line
        .split_once("DEFINER")?
        .1
        .trim_start()
        .strip_prefix('=')?;
    let (user, host) = account
        .trim_start()
        .split([' ', '*'])
        .next()?
        .split_once('@')?;
    Some((unquote(user), unquote(host)))
}

fn unquote(word: &str) -> String {
    let word = word.trim_end_matches(',');
    let name = word.trim_matches(['"', '`', '\'']);
    if name == word {
        name.to_lowercase()
    } else {
        name.to_string()
    }
}
