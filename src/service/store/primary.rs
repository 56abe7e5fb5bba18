//! Chooses the primary among the hosts of a PostgreSQL URL.
//!
//! Two servers that accept writes would each sell the whole stock. A server that commits with its
//! synchronous standby is the primary, because a restored backup or a promoted drill has none. Without
//! such a server, it is the one on the newest known timeline, because a promotion starts a new one.

use std::collections::HashMap;
use std::time::Instant;

use sqlx::{AnyConnection, Error, Executor, Row};

use super::dialect::Dialect;
use super::standby::{CONNECTED_STANDBYS, Requirement};
use super::text;

const STATE: &str = "
    SELECT extract(epoch FROM pg_postmaster_start_time())::text AS started_at,
        current_setting('transaction_read_only') AS read_only,
        current_setting('synchronous_standby_names') AS standby_names";
/// A primary's control file lags until its first checkpoint, but the name of its WAL file does not.
const TIMELINE: &str = "
    SELECT (pg_control_system()).system_identifier::text AS cluster,
        CASE WHEN pg_is_in_recovery() THEN GREATEST(
            (pg_control_checkpoint()).timeline_id,
            (pg_control_recovery()).min_recovery_end_timeline,
            (SELECT received_tli FROM pg_stat_wal_receiver))
        ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int
        END::bigint AS number";

/// What a server reports about itself.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    /// The start time in microseconds. It identifies a server that several addresses lead to.
    pub started_at: String,
    pub is_writable: bool,
    /// Its `synchronous_standby_names`, which is empty unless its commits wait for a standby.
    standby_names: String,
    /// Whether it accepts writes, has the standbys that they wait for, and no commit is stuck on them.
    commits_with_standby: bool,
    /// `None` if it was not read, or if the server hides it.
    timeline: Option<Timeline>,
}

/// Timelines are comparable only between servers that descend from the same `initdb`.
#[derive(Debug, Clone)]
struct Timeline {
    cluster: String,
    number: i64,
}

/// One address of the URL, and its server or the reason why that is unreachable.
#[derive(Debug)]
pub(crate) struct Host {
    pub address: String,
    pub server: Result<Server, String>,
}

/// The server that receives this process's writes.
#[derive(Debug, Clone)]
pub(super) struct Primary {
    /// Its position among the URL's hosts.
    pub index: usize,
    pub server: Server,
    pub chosen_at: Instant,
}

/// The choice of a primary, from the latest state of all hosts.
#[derive(Debug, Default)]
pub(super) struct Election {
    hosts: Vec<Host>,
    /// The newest timeline that each cluster was seen on since a server last committed with its standby.
    /// It keeps this process from returning to the old primary while the new one is down.
    newest: HashMap<String, i64>,
    primary: Option<Primary>,
}

/// The servers of a URL with several hosts.
#[derive(Debug)]
pub struct Layout {
    /// The address of the primary.
    pub primary: String,
    /// Whether the primary is known to have been a standby.
    pub is_promoted: bool,
    /// The addresses that are not known to lead to the primary.
    pub others: Vec<(String, Role)>,
}

/// The state of a server other than the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Standby {
        /// Whether its own commits would wait for a standby after a promotion.
        names_standbys: bool,
    },
    Writable,
    Unreachable,
}

impl Layout {
    /// Returns the addresses of the other servers that have `role`.
    pub fn addresses(&self, role: Role) -> Vec<&str> {
        let others = self.others.iter().filter(|(_, other)| *other == role);
        others.map(|(address, _)| address.as_str()).collect()
    }
}

impl Server {
    /// Reads everything but the timeline and the connected standbys.
    pub(super) async fn identify(connection: &mut AnyConnection) -> Result<Self, Error> {
        let row = connection.fetch_all(sqlx::raw_sql(STATE)).await?.pop();
        let row = row.ok_or(Error::RowNotFound)?;
        Ok(Self {
            started_at: text(&row, "started_at")?,
            is_writable: text(&row, "read_only")? == "off",
            standby_names: text(&row, "standby_names")?,
            commits_with_standby: false,
            timeline: None,
        })
    }

    /// Reads the timeline last, so that a server which is promoted in between never appears writable
    /// on its old one.
    pub(super) async fn read(connection: &mut AnyConnection) -> Result<Self, Error> {
        let mut server = Self::identify(connection).await?;
        server.commits_with_standby = match server.read_standbys(connection).await {
            Err(Error::Database(_hidden)) => false,
            commits => commits?,
        };
        let row = match connection.fetch_all(sqlx::raw_sql(TIMELINE)).await {
            Err(Error::Database(_hidden)) => return Ok(server),
            rows => rows?.pop().ok_or(Error::RowNotFound)?,
        };
        server.timeline = Some(Timeline {
            cluster: text(&row, "cluster")?,
            number: row.try_get("number")?,
        });
        Ok(server)
    }

    /// A standby that is frozen or cut off stays connected for a minute, but blocks the commits.
    async fn read_standbys(&self, connection: &mut AnyConnection) -> Result<bool, Error> {
        let (true, Some(requirement)) = (self.is_writable, Requirement::parse(&self.standby_names))
        else {
            return Ok(false);
        };
        let rows = connection
            .fetch_all(sqlx::raw_sql(CONNECTED_STANDBYS))
            .await?;
        let names = rows.iter().map(|row| text(row, "application_name"));
        let connected = names.collect::<Result<Vec<_>, _>>()?;
        if requirement.matching(&connected) < requirement.count {
            return Ok(false);
        }
        let blocked = sqlx::raw_sql(Dialect::Postgres.blocked_commits());
        Ok(connection.fetch_all(blocked).await?.is_empty())
    }
}

impl Election {
    /// Chooses again from the new state of `hosts`. Returns whether a previous primary was replaced or
    /// withdrawn.
    pub(super) fn update(&mut self, hosts: Vec<Host>, now: Instant) -> bool {
        self.hosts = hosts;
        let servers = self.hosts.iter().flat_map(|host| &host.server);
        if servers.clone().any(|server| server.commits_with_standby) {
            self.newest.clear();
        }
        for timeline in servers.flat_map(|server| &server.timeline) {
            let newest = self.newest.entry(timeline.cluster.clone()).or_default();
            *newest = timeline.number.max(*newest);
        }

        let previous = self.primary.take();
        let candidates = self.candidates();
        let Some(&(index, server)) = candidates.first() else {
            // A primary that is only slow keeps its role, so that its transactions can finish.
            let is_silent = |primary: &Primary| self.hosts[primary.index].server.is_err();
            self.primary = previous
                .clone()
                .filter(|primary| is_silent(primary) && !self.is_superseded(&primary.server));
            return previous.is_some() && self.primary.is_none();
        };
        if is_tie(&candidates) {
            return previous.is_some();
        }

        let is_same = |primary: &&Primary| primary.server.started_at == server.started_at;
        let unchanged = previous.as_ref().filter(is_same);
        self.primary = Some(Primary {
            index,
            server: server.clone(),
            chosen_at: unchanged.map_or(now, |primary| primary.chosen_at),
        });
        previous.is_some() && unchanged.is_none()
    }

    pub(super) fn primary(&self) -> Option<&Primary> {
        self.primary.as_ref()
    }

    /// Says why there is no primary, and what to do about it.
    pub(super) fn explain(&self) -> String {
        let candidates = self.candidates();
        if is_tie(&candidates) {
            let addresses = candidates.iter().map(|(at, _)| &*self.hosts[*at].address);
            return format!(
                "several hosts accept writes, and neither a synchronous standby nor a newer timeline \
                 sets one apart ({}); stop all but one",
                Vec::from_iter(addresses).join(", ")
            );
        }
        let states = self.hosts.iter().map(|host| {
            let state = match &host.server {
                Ok(server) if server.is_writable => {
                    "a failover has replaced this primary; it is used again once it has its \
                     synchronous standby, or after a restart of the service without the newer servers"
                }
                Ok(_) => "the server is read-only",
                Err(error) => error,
            };
            format!("{}: {state}", host.address)
        });
        format!(
            "no host is the primary ({})",
            Vec::from_iter(states).join("; ")
        )
    }

    pub(super) fn layout(&self) -> Option<Layout> {
        let primary = self.primary.as_ref()?;
        let others = self.hosts.iter().enumerate().filter_map(|(index, host)| {
            let role = match &host.server {
                _ if index == primary.index => return None,
                Ok(server) if server.started_at == primary.server.started_at => return None,
                Ok(server) if server.is_writable => Role::Writable,
                Ok(server) => Role::Standby {
                    names_standbys: !server.standby_names.is_empty(),
                },
                Err(_) => Role::Unreachable,
            };
            Some((host.address.clone(), role))
        });
        let timeline = primary.server.timeline.as_ref();
        Some(Layout {
            primary: self.hosts[primary.index].address.clone(),
            is_promoted: timeline.is_some_and(|timeline| timeline.number > 1),
            others: others.collect(),
        })
    }

    /// Returns the hosts that commit with their standbys, or else those that accept writes on the newest
    /// timeline, with their positions.
    fn candidates(&self) -> Vec<(usize, &Server)> {
        let hosts = self.hosts.iter().enumerate();
        let mut servers = Vec::from_iter(
            hosts.filter_map(|(index, host)| Some((index, host.server.as_ref().ok()?))),
        );
        if servers
            .iter()
            .any(|(_, server)| server.commits_with_standby)
        {
            servers.retain(|(_, server)| server.commits_with_standby);
        } else {
            servers.retain(|(_, server)| server.is_writable && !self.is_superseded(server));
        }
        servers
    }

    fn is_superseded(&self, server: &Server) -> bool {
        let timeline = server.timeline.as_ref();
        timeline.is_some_and(|timeline| self.newest.get(&timeline.cluster) > Some(&timeline.number))
    }
}

/// Returns whether the candidates are more than one server.
fn is_tie(candidates: &[(usize, &Server)]) -> bool {
    let mut pairs = candidates.windows(2);
    pairs.any(|pair| pair[0].1.started_at != pair[1].1.started_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses hosts such as `a:rw:x1`: a server's name, its mode, and its cluster and timeline. `-` is
    /// an unreachable host, `?` a hidden timeline, and the mode `sync` commits with a standby.
    fn hosts(text: &str) -> Vec<Host> {
        let host = |text: &str| {
            let server = match text.split(':').collect::<Vec<_>>()[..] {
                [name, mode, timeline] => Ok(Server {
                    started_at: name.to_string(),
                    is_writable: mode != "ro",
                    standby_names: String::new(),
                    commits_with_standby: mode == "sync",
                    timeline: timeline[1..].parse().ok().map(|number| Timeline {
                        cluster: timeline[..1].to_string(),
                        number,
                    }),
                }),
                _ => Err("unreachable".to_string()),
            };
            let address = text.to_string();
            Host { address, server }
        };
        text.split(' ').map(host).collect()
    }

    /// Returns the primary after each of the states.
    fn elect(states: &[&str]) -> Vec<Option<usize>> {
        let mut election = Election::default();
        let choose = |state: &&str| {
            election.update(hosts(state), Instant::now());
            election.primary().map(|primary| primary.index)
        };
        states.iter().map(choose).collect()
    }

    #[test]
    fn only_the_one_writable_server_on_the_newest_timeline_is_chosen() {
        for (state, primary) in [
            ("a:ro:x1 b:rw:x1", Some(1)),
            ("a:rw:x1 -", Some(0)),
            ("a:rw:x9 b:rw:x10", Some(1)),
            ("a:rw:x1 b:rw:x2 b:rw:x2", Some(1)),
            ("a:rw:x1 b:rw:x2 c:rw:x2", None),
            ("a:rw:x1 - c:ro:x2", None),
            ("a:rw:x1 b:rw:y2", None),
            ("a:rw:x1 b:ro:y2", Some(0)),
            ("a:rw:? b:ro:?", Some(0)),
            ("a:rw:? b:rw:x2", None),
            ("a:ro:x1 -", None),
        ] {
            assert_eq!(elect(&[state]), [primary], "{state}");
        }
    }

    #[test]
    fn a_server_that_commits_with_its_standby_beats_a_newer_timeline() {
        assert_eq!(elect(&["a:sync:x1 b:ro:x1 c:rw:x2"]), [Some(0)]);
        assert_eq!(elect(&["a:sync:x1 c:sync:x2"]), [None]);

        let drill = [
            "a:sync:x1 b:ro:x1",
            "a:rw:x1 b:rw:x2",
            "a:rw:x1 -",
            "a:sync:x1 c:ro:x1",
            "a:rw:x1 -",
        ];
        assert_eq!(elect(&drill), [Some(0), Some(1), Some(1), Some(0), Some(0)]);
    }

    #[test]
    fn a_replaced_primary_without_a_standby_is_not_chosen_again() {
        let states = [
            "a:rw:x1 b:ro:x1",
            "- b:rw:x2",
            "c:rw:x1 b:ro:x2",
            "c:rw:x1 -",
        ];
        assert_eq!(elect(&states), [Some(0), Some(1), None, None]);
    }

    #[test]
    fn a_silent_primary_keeps_its_role_until_there_is_a_newer_timeline() {
        let states = ["a:rw:x1 b:ro:x1", "- b:ro:x1", "- b:ro:x2"];
        assert_eq!(elect(&states), [Some(0), Some(0), None]);
    }

    #[test]
    fn only_another_server_counts_as_a_change() {
        let mut election = Election::default();
        let states = [
            "a:rw:x1 a:rw:x1",
            "- a:rw:x1",
            "- -",
            "- b:rw:x1",
            "c:rw:x1 b:rw:x1",
        ];
        let changes = states.map(|state| election.update(hosts(state), Instant::now()));
        assert_eq!(changes, [false, false, false, true, true]);
    }
}
