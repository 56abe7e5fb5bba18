//! Selects cells of the fault matrix by name, strategy and profile.

use std::collections::HashSet;

use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::strategy::StrategyKind;
use serde::{Deserialize, Serialize, Serializer};

use super::catalogue::{self, process};
use super::{Cell, Profile, matrix};

/// The options of `flashlock faults`, and the content of its `plan.json`.
#[derive(Debug, Clone, clap::Args, Serialize, Deserialize)]
pub struct FaultPlan {
    /// Scenarios to run, as FAULT, FAULT.STRATEGY, FAULT.STRATEGY.GUARD or
    /// FAULT.STRATEGY.GUARD.POINT (default: those of --profile)
    #[arg(value_parser = parse_cell_name)]
    pub only: Vec<String>,
    /// Strategies to test (default: every one that has a selected scenario)
    #[arg(long, value_delimiter = ',')]
    pub strategies: Vec<StrategyKind>,
    /// Set of scenarios to run. A name that matches nothing in this set selects from all scenarios
    #[arg(long, value_enum, default_value = "quick")]
    pub profile: Profile,
    /// Run one scenario per fault without injecting it, to check that none is reported as confirmed
    #[arg(long, hide = true, alias = "dry-run")]
    pub spare: bool,
    /// Database that stores the orders
    #[arg(long, default_value_t, value_parser = DatabaseKind::parser(|it| it.server().is_some()))]
    #[serde(
        default,
        skip_serializing_if = "is_postgres",
        serialize_with = "family"
    )]
    pub database: DatabaseKind,
}

fn is_postgres(database: &DatabaseKind) -> bool {
    *database == DatabaseKind::Postgres
}

/// A stored plan names only the family. The run's `environment.json` names the product.
fn family<S: Serializer>(database: &DatabaseKind, out: S) -> Result<S::Ok, S::Error> {
    database.family().serialize(out)
}

impl FaultPlan {
    /// Returns the plan of the named scenarios, or of all if there are no names.
    pub fn named(only: Vec<String>) -> Self {
        Self {
            only,
            strategies: Vec::new(),
            profile: Profile::Full,
            spare: false,
            database: DatabaseKind::Postgres,
        }
    }

    /// Returns a plan that pauses the lock holder, which shows the effect of a guard.
    pub fn holder_pause(strategies: Vec<StrategyKind>) -> Self {
        let only = vec![process::HOLDER_PAUSE.name.to_string()];
        Self {
            strategies,
            profile: Profile::Quick,
            ..Self::named(only)
        }
    }

    /// Returns the selected cells in matrix order.
    pub fn cells(&self) -> Vec<Cell> {
        let mut cells: Vec<_> = self
            .candidates()
            .filter(|cell| self.selects(cell))
            .collect();
        if self.spare {
            let mut faults = HashSet::new();
            cells.retain(|cell| faults.insert(cell.fault.name));
        }
        cells
    }

    /// Returns all cells of the selected strategies.
    fn candidates(&self) -> impl Iterator<Item = Cell> {
        let names: Vec<&str> = self.strategies.iter().map(Into::into).collect();
        matrix().filter(move |cell| names.is_empty() || names.contains(&cell.strategy.into()))
    }

    fn selects(&self, cell: &Cell) -> bool {
        if self.only.is_empty() {
            return self.is_in_profile(cell);
        }

        // A name with no match in the profile selects its cells from the whole matrix.
        self.only
            .iter()
            .filter(|name| name_matches(name, cell))
            .any(|name| self.is_in_profile(cell) || !self.has_match_in_profile(name))
    }

    fn is_in_profile(&self, cell: &Cell) -> bool {
        self.profile == Profile::Full || cell.of.profile == Profile::Quick
    }

    fn has_match_in_profile(&self, name: &str) -> bool {
        self.candidates()
            .any(|cell| name_matches(name, &cell) && self.is_in_profile(&cell))
    }
}

/// Returns whether `name` is the cell's name or a prefix of it that ends at a dot.
fn name_matches(name: &str, cell: &Cell) -> bool {
    let own = cell.name();
    own.strip_prefix(name)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn parse_cell_name(name: &str) -> Result<String, String> {
    if matrix().any(|cell| name_matches(name, &cell)) {
        return Ok(name.to_string());
    }
    let faults: Vec<_> = catalogue::all().map(|fault| fault.name).collect();
    Err(format!(
        "unknown scenario; the faults are {}",
        faults.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cell_names_are_unique() {
        let names: Vec<_> = matrix().map(|cell| cell.name()).collect();
        let unique: HashSet<_> = names.iter().collect();
        assert_eq!(unique.len(), names.len(), "{names:#?}");
        parse_cell_name("holder_pause.redis-set-nx").unwrap();
        parse_cell_name("holder_pause.redis").unwrap_err();
    }

    #[test]
    fn a_stored_plan_names_the_family_of_any_database_but_postgres() {
        let selection = r#""only":["db_slow"],"strategies":[],"profile":"full","spare":false"#;
        for (database, field, read) in [
            (DatabaseKind::Postgres, "", DatabaseKind::Postgres),
            (
                DatabaseKind::Mariadb,
                r#","database":"mariadb""#,
                DatabaseKind::Mariadb,
            ),
            (
                DatabaseKind::Mysql,
                r#","database":"mariadb""#,
                DatabaseKind::Mariadb,
            ),
        ] {
            let plan = FaultPlan {
                database,
                ..FaultPlan::named(vec!["db_slow".to_string()])
            };
            let stored = serde_json::to_string(&plan).unwrap();
            assert_eq!(stored, format!("{{{selection}{field}}}"));
            assert_eq!(
                serde_json::from_str::<FaultPlan>(&stored).unwrap().database,
                read
            );
        }
    }

    #[test]
    fn a_cell_is_found_by_its_name() {
        let plan = |only: &[&str], profile| {
            let only = only.iter().map(|name| name.to_string()).collect();
            FaultPlan {
                profile,
                ..FaultPlan::named(only)
            }
            .cells()
            .len()
        };
        assert_eq!(
            plan(&["holder_pause.redis-set-nx.lease.commit"], Profile::Quick),
            1
        );
        assert!(plan(&[], Profile::Quick) < plan(&[], Profile::Full));
    }
}
