//! `trial list` lists the scenarios, checks, quirks and faults. `trial schema` describes the format of scenario files.

use std::path::PathBuf;

use broker_core::config::Quirks;
use sim_events::checks::Check;
use sim_runner::load::files::{find, load};
use sim_scenario::faults::registry::REGISTRY;
use sim_scenario::scenario::schema;
use sim_scenario::toml_file::error::ScenarioError;

use super::columns::columns;
use super::exit::Exit;
use super::filter::Filter;
use super::plan::{PlanError, selected};
use super::printer::Printer;

/// The default folder of scenarios.
pub const SCENARIOS: &str = "scenarios";

/// Lists the scenarios in `paths`, and all checks, quirks and faults. Without paths, it is no error if there are no
/// scenarios. With filters, lists only the matching scenarios.
pub fn list(paths: &[PathBuf], filters: &[Filter]) -> Exit {
    let mut printer = Printer::new(false, false);
    // An argument such as `checks` names a built-in list, unless a folder of scenarios has that name.
    if let ([path], []) = (paths, filters)
        && let Some((_, text)) = built_in_lists()
            .into_iter()
            .find(|(title, _)| path.as_os_str() == *title)
        && find(paths).is_err()
    {
        printer.say(text);
        return printer.end(Exit::AsExpected);
    }
    let found = match paths {
        [] => find(&[PathBuf::from(SCENARIOS)]),
        paths => find(paths),
    };
    let found = match found {
        Ok(found) => found,
        Err(error @ (ScenarioError::Missing { .. } | ScenarioError::NothingThere { .. })) if paths.is_empty() => {
            printer.report(format!("note: no scenarios are listed: {error}"));
            Vec::new()
        }
        Err(error) => {
            printer.report(error.render(printer.terminal));
            return printer.end(PlanError::from(error).exit());
        }
    };
    let mut exit = Exit::AsExpected;
    let mut all = Vec::new();
    for found in found {
        match load(&found) {
            Ok(loaded) => all.push(loaded),
            Err(error) => {
                printer.report(error.render(printer.terminal));
                exit = Exit::Usage;
            }
        }
    }
    let scenarios = match selected(all, filters) {
        Ok(scenarios) => scenarios,
        Err(error) => {
            printer.report(error.render(printer.terminal));
            return printer.end(exit.or_worse(error.exit()));
        }
    };
    let borrowed: Vec<(&str, &str)> = scenarios
        .iter()
        .map(|loaded| (loaded.scenario.name.as_str(), loaded.scenario.teaches.as_str()))
        .collect();
    let mut parts = Vec::from_iter((!borrowed.is_empty()).then(|| columns("scenarios", &borrowed)));
    if filters.is_empty() {
        parts.extend(built_in_lists().map(|(_, text)| text));
    }
    printer.say(parts.join("\n"));
    printer.end(exit)
}

/// The title and the text of each list that needs no files.
fn built_in_lists() -> [(&'static str, String); 3] {
    let checks: Vec<(String, &str)> = Check::ALL
        .iter()
        .map(|check| (check.title(), check.meaning()))
        .collect();
    let checks: Vec<(&str, &str)> = checks.iter().map(|(title, meaning)| (&**title, *meaning)).collect();
    let faults: Vec<(&str, &str)> = REGISTRY
        .iter()
        .map(|entry| (entry.key.name, entry.key.meaning))
        .collect();
    let lists = [
        ("checks", checks.as_slice()),
        ("quirks", Quirks::ALL),
        ("faults", &faults),
    ];
    lists.map(|(title, entries)| (title, columns(title, entries)))
}

/// Prints the JSON Schema of scenario files.
pub fn schema() -> Exit {
    let mut printer = Printer::new(false, false);
    printer.say(format!("{:#}", schema::schema()));
    printer.end(Exit::AsExpected)
}
