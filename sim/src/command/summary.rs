//! The report at the end of `trial run` and `trial merge`: the table, the failures, and what to do next.

use std::path::Path;

use reports::escape::shell_word;
use reports::run::RunSummary;
use reports::summary::{SummaryRow, brief_table, table};

use super::exit::Exit;
use crate::verdict::Word;

/// Columns of the table: it is the same in a terminal, a log and a file.
const TABLE_WIDTH: usize = 120;

/// The table and the warnings. Of several scenarios each passing one gets a single line, unless `is_verbose`.
#[must_use]
pub fn results(summary: &RunSummary, is_verbose: bool, colour: bool) -> String {
    let rows: Vec<SummaryRow> = summary.scenarios.iter().map(|scenario| scenario.row.clone()).collect();
    match is_verbose || rows.len() == 1 {
        true => table(&rows, TABLE_WIDTH, colour),
        false => brief_table(&rows, TABLE_WIDTH, colour),
    }
}

/// The exit code that the trials ask for.
#[must_use]
pub fn exit(summary: &RunSummary) -> Exit {
    match summary.word() {
        Word::Error => Exit::Internal,
        _ if !summary.not_deterministic.is_empty() => Exit::NotDeterministic,
        Word::Missed | Word::Violation => Exit::Violation,
        Word::Inconclusive => Exit::Inconclusive,
        Word::Pass | Word::Allowed | Word::Found => Exit::AsExpected,
    }
}

/// A command that a shell reads back as meant: `trial VERB FILE FLAGS --quirk NAME…`.
#[must_use]
pub fn command(verb: &str, file: &Path, flags: &str, quirks: &[String]) -> String {
    let file = file.to_string_lossy();
    // A path that begins with `-` would be a flag.
    let prefix = if file.starts_with('-') { "./" } else { "" };
    let quirks: String = quirks
        .iter()
        .map(|quirk| format!(" --quirk {}", shell_word(quirk)))
        .collect();
    format!("trial {verb} {}{flags}{quirks}", shell_word(&format!("{prefix}{file}")))
}
