//! The report at the end of `trial run` and `trial merge`: the table, the failures, and what to do next.

use std::path::Path;

use reports::escape::{shell_word, terminal};
use reports::run::RunSummary;
use reports::summary::{SummaryRow, brief_table, standard_table, table};
use sim_scenario::secrets::masked_assignment;

use super::voice::Voice;

/// Columns of the table in a log or a file.
const TABLE_WIDTH: usize = 120;

/// The table, the warnings, and what was not checked. Of several scenarios each passing one gets the short form, unless `is_verbose`.
pub fn results(summary: &RunSummary, is_verbose: bool, voice: &Voice) -> String {
    let mut rows: Vec<SummaryRow> = summary.scenarios.iter().map(|scenario| scenario.row.clone()).collect();
    for row in rows.iter_mut().filter(|_| summary.is_single_shard()) {
        row.details.requirements.retain(|one| !one.is_idle);
    }
    let (width, colour) = (voice.columns().unwrap_or(TABLE_WIDTH), voice.colour());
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

/// A command that a shell reads back as meant: `trial VERB FILE FLAGS ARGUMENTS…`.
pub fn command(verb: &str, file: &Path, flags: &str, arguments: &[&str]) -> String {
    let file = file.to_string_lossy();
    // A path that begins with `-` would be a flag.
    let prefix = if file.starts_with('-') { "./" } else { "" };
    let arguments: String = arguments
        .iter()
        .map(|argument| format!(" {}", shell_word(&masked_assignment(argument))))
        .collect();
    format!(
        "trial {verb} {}{flags}{arguments}",
        shell_word(&format!("{prefix}{file}"))
    )
}
