//! Tips for mistakes on the command line that clap cannot recognize.

use std::path::Path;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use sim_scenario::scenario::keys::{TOP, sections};

/// Adds a tip to `error` if the mistake is a common one. `subcommand` is the one that the user typed.
pub(super) fn with_tip(mut error: clap::Error, subcommand: &str) -> clap::Error {
    if let Some(tip) = tip(&error, subcommand) {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn tip(error: &clap::Error, subcommand: &str) -> Option<String> {
    let context = |kind| error.get(kind).map(ToString::to_string);
    match error.kind() {
        ErrorKind::InvalidSubcommand => {
            let is_scenario =
                subcommand.ends_with(".toml") || subcommand.starts_with("shipped:") || Path::new(subcommand).is_dir();
            is_scenario.then(|| format!("to run it: trial run {subcommand}"))
        }
        ErrorKind::MissingRequiredArgument if subcommand == "run" => context(ContextKind::InvalidArg)?
            .contains("PATHS")
            .then(|| "`trial run shipped:tour` runs the built-in tour, and `trial init` writes a scenario".to_owned()),
        ErrorKind::ValueValidation
            if subcommand == "run" && context(ContextKind::InvalidArg)?.starts_with("--seeds ") =>
        {
            let number: u64 = context(ContextKind::InvalidValue)?.parse().ok()?;
            Some(format!(
                "`--seeds 0..{number}` runs that many seeds, and `--seed {number}` runs that one"
            ))
        }
        ErrorKind::UnknownArgument if super::help::has_flag(subcommand, "set") => {
            let key = scenario_key(context(ContextKind::InvalidArg)?.strip_prefix("--")?)?;
            Some(format!("that is a key of the scenario: use `--set {key}=VALUE`"))
        }
        _ => None,
    }
}

/// The `--set` path of the first scenario key that is named like `flag`, at the top level or in one of the tables.
fn scenario_key(flag: &str) -> Option<String> {
    let name = flag.replace('-', "_");
    if TOP.key(&name).is_some_and(|key| key.takes.is_scalar()) {
        return Some(name);
    }
    let mut tables = sections().into_iter();
    let table = tables.find(|table| TOP.key(table.name).is_some() && table.key(&name).is_some())?;
    let is_list = TOP.key(table.name)?.takes.items().is_some();
    Some(format!("{}{}.{name}", table.name, if is_list { ".NAME" } else { "" }))
}
