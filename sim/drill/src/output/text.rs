//! The results as plain text and as Markdown.

use std::path::Path;

use reports::escape;

use super::weaknesses::{ranked, weaknesses};
use super::{tables, words};
use crate::results::Results;

const COLUMNS: usize = 120;
/// The most lines of single failures, and the most weaknesses, that a terminal gets by default.
const SHOWN: usize = 16;

/// All but the last line.
pub fn terminal(results: &Results, is_verbose: bool) -> String {
    let shown = if is_verbose { usize::MAX } else { SHOWN };
    let all = weaknesses(results);
    // One table aligns both parts.
    let mut table = tables::single(results, &all, is_verbose);
    let has_more_names = all
        .iter()
        .any(|weakness| weakness.title(40) != weakness.title(usize::MAX));
    let is_abridged = table.rows.len() > shown || all.len() > shown || (has_more_names && !is_verbose);
    table.rows.truncate(shown);
    let mut headings = Vec::new();
    for (heading, apart) in tables::apart(results, &all, is_verbose) {
        headings.push((table.rows.len() + 1, heading));
        table.rows.extend(apart.rows);
    }
    let mut lines = table.lines();
    for (line, heading) in headings.into_iter().rev() {
        lines.insert(line, format!("{heading}:"));
    }
    lines.push(String::new());
    for (number, weakness) in (1..).zip(&all).take(shown) {
        let sentences = weakness.sentences(&all).join(" ");
        let title = weakness.title(if is_verbose { usize::MAX } else { 40 });
        lines.extend(wrapped(&format!("[{number}] {title}. {sentences}")));
    }
    if is_abridged {
        lines.push("note: there is more; `--verbose` prints it all".to_owned());
    }
    for (label, remark) in words::remarks(results) {
        lines.extend(wrapped(&format!("{label}: {remark}")));
    }
    lines.join("\n")
}

/// The command that replays the worst failure, whose trial is in `folder`.
#[must_use]
pub fn replay(results: &Results, folder: &Path) -> Option<String> {
    let mut ranked = ranked(results).into_iter();
    let (row, _) = ranked.find(|(row, cell)| row.has_trial() && results.is_failing(row, cell))?;
    Some(escape::terminal(&words::replay(results, row, folder)))
}

fn wrapped(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in escape::terminal(text).split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.len() < COLUMNS => *line += &format!(" {word}"),
            Some(_) => lines.push(format!("    {word}")),
            None => lines.push(word.to_owned()),
        }
    }
    lines
}

pub fn markdown(results: &Results) -> String {
    let all = weaknesses(results);
    let mut text = format!(
        "## trial drill {}\n\n{}, seed {}\n\n{}\n",
        escape::markdown(&words::headline(results)),
        escape::markdown_code(&results.file),
        results.seed,
        tables::single(results, &all, false).markdown()
    );
    for (heading, table) in tables::apart(results, &all, false) {
        text += &format!("{heading}:\n\n{}\n", table.markdown());
    }
    for (number, weakness) in (1..).zip(&all) {
        let title = escape::markdown(&weakness.title(200));
        text += &format!(
            "{number}. **{title}.** {}\n",
            escape::markdown(&weakness.sentences(&all).join(" "))
        );
        if weakness.title(200) != weakness.title(usize::MAX) {
            let names = words::names(weakness.subjects(), usize::MAX);
            text += &format!("   It affects {}.\n", escape::markdown(&names));
        }
    }
    for (label, remark) in words::remarks(results) {
        text += &format!("\n**{label}:** {}\n", escape::markdown(&remark));
    }
    if let Some(assumed) = words::assumed_clients(results) {
        text += &format!("\n**This result** {}.\n", escape::markdown(&assumed));
    }
    text
}
