//! The report at the end of `trial run` and `trial merge`: the table, the failures, and what to do next.

use std::path::Path;

use reports::escape::{shell_word, terminal};
use reports::run::{RunSummary, SCHEMA_VERSION, ScenarioSummary};
use reports::summary::{SummaryRow, brief_table, standard_table, table};
use sim_scenario::secrets::masked_assignment;

use super::printer::Printer;

/// The width of the table when it goes to a log or a file.
const TABLE_WIDTH: usize = 120;

/// The table, the warnings, and what was not checked. With several scenarios, passing ones use the short form unless
/// `is_verbose`.
pub fn results(summary: &RunSummary, is_verbose: bool, printer: &Printer) -> String {
    let mut rows: Vec<SummaryRow> = summary.scenarios.iter().map(|scenario| scenario.row.clone()).collect();
    for row in rows.iter_mut().filter(|_| summary.is_single_shard()) {
        row.details.requirements.retain(|one| !one.is_idle);
    }
    let (width, colour) = (printer.columns().unwrap_or(TABLE_WIDTH), printer.colour());
    let mut text = if is_verbose {
        table(&rows, width, colour)
    } else if rows.len() == 1 {
        standard_table(&rows, width, colour)
    } else {
        brief_table(&rows, width, colour)
    };
    for requirement in summary.not_run.iter() {
        text += &(terminal(&requirement.to_string()) + "\n");
    }
    text
}

/// The flag with which `trial replay` can tell whether it has run the same trial.
pub fn digest_flag(digest: u64) -> String {
    format!(" --digest {digest:016x}")
}

/// Formats a shell-quoted command: `trial SUBCOMMAND FILE FLAGS ARGUMENTS…`.
pub fn command(subcommand: &str, file: &Path, flags: &str, arguments: &[&str]) -> String {
    let file = file.to_string_lossy();
    // A path that begins with `-` would be read as a flag.
    let prefix = if file.starts_with('-') { "./" } else { "" };
    let arguments: String = arguments
        .iter()
        .map(|argument| format!(" {}", shell_word(&masked_assignment(argument))))
        .collect();
    format!(
        "trial {subcommand} {}{flags}{arguments}",
        shell_word(&format!("{prefix}{file}"))
    )
}

/// The summary of an unsharded run of these scenarios.
pub fn run_summary(build: &str, scenarios: Vec<ScenarioSummary>) -> RunSummary {
    RunSummary {
        schema_version: SCHEMA_VERSION,
        build: build.to_owned(),
        scenarios,
        not_deterministic: Vec::new(),
        shards: Vec::new(),
        missing_shards: Vec::new(),
        selection: None,
        not_run: Default::default(),
    }
}
