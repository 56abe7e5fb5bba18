//! Shortens the command that a report cites.

use clap::Parser;
use flashlock_analysis::plan::PlanFile;

use crate::arguments::Arguments;
use crate::schedule::describe_choices;

/// Removes those of `options` that only repeat a default. Each is an option with its values, quoted for a shell.
pub fn without_defaults(mut options: Vec<String>) -> Vec<String> {
    let Some(plan) = plan_file_of(&options) else {
        return options;
    };
    for index in (0..options.len()).rev() {
        let option = options.remove(index);
        // The default seed differs in each process, so the citation would depend on who builds the report.
        if option.starts_with("--seed ") || plan_file_of(&options).as_ref() != Some(&plan) {
            options.insert(index, option);
        }
    }
    options
}

fn plan_file_of(options: &[String]) -> Option<PlanFile> {
    let words = shlex::split(&format!("compare {}", options.join(" ")))?;
    let mut plan = Arguments::try_parse_from(words)
        .ok()?
        .with_defaults()
        .ok()?;
    describe_choices(&mut plan);
    Some(PlanFile::of(&plan))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_is_cited_even_if_this_process_has_chosen_it() {
        let arguments = Arguments::try_parse_from(["compare"]).unwrap();
        let seed = format!("--seed {}", arguments.with_defaults().unwrap().seed);
        assert_eq!(without_defaults(vec![seed.clone()]), [seed]);
    }

    #[test]
    fn only_the_options_that_change_the_plan_are_cited() {
        let options = [
            "--crowd 64",
            "--profile standard",
            "--seed 1",
            "--stock 200",
            "--time-max-s 720",
        ];
        assert_eq!(
            without_defaults(options.map(String::from).to_vec()),
            ["--profile standard", "--seed 1", "--time-max-s 720"]
        );
    }
}
