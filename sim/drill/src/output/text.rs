//! The results as plain text and as Markdown.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use reports::escape;
use reports::numbers::counted;

use super::weaknesses::{Weakness, ranked, weaknesses};
use super::{phrases, tables};
use crate::kind::Kind;
use crate::results::Results;

const COLUMNS: usize = 120;
/// The maximum width of the names in a weakness's title, in characters.
const NAMES_WIDTH: usize = 40;
/// The maximum number of lines before the closing list of files, which keeps the whole output within 30 lines.
const SCREEN_LINES: usize = 20;
/// The maximum number of harmed lines in a summary's table.
const SUMMARY_ROWS: usize = 5;

/// The terminal output without its closing lines. Output that does not fit on a screen is summarised, unless
/// `is_verbose` is set.
pub fn terminal(results: &Results, is_verbose: bool) -> String {
    let all = weaknesses(results);
    let lines = details(results, &all, is_verbose);
    if is_verbose || lines.len() <= SCREEN_LINES {
        return lines.join("\n");
    }
    summary(results, &all).join("\n")
}

fn details(results: &Results, all: &[Weakness<'_>], is_verbose: bool) -> Vec<String> {
    // Render single and severe failures as one table, so that their columns line up.
    let mut table = tables::single(results, all, is_verbose);
    let mut headings = Vec::new();
    for (heading, severe) in tables::severe(results, all, is_verbose) {
        headings.push((table.rows.len() + 1, heading));
        table.rows.extend(severe.rows);
    }
    let mut lines = table.lines();
    for (line, heading) in headings.into_iter().rev() {
        lines.insert(line, format!("{heading}:"));
    }
    if !is_verbose && table.rows.iter().any(|row| row[0].text.ends_with('*')) {
        lines.push("* under a probing load".to_owned());
    }
    lines.push(String::new());
    let width = if is_verbose { usize::MAX } else { NAMES_WIDTH };
    for (number, weakness) in (1..).zip(all) {
        let sentences = weakness.sentences(all, true).join(" ");
        lines.extend(wrapped(&format!("[{number}] {}. {sentences}", weakness.title(width))));
    }
    if all
        .iter()
        .any(|weakness| weakness.title(width) != weakness.title(usize::MAX))
    {
        lines.push("note: there is more; `--verbose` prints it all".to_owned());
    }
    for (label, note) in phrases::notes(results) {
        if is_verbose || !phrases::BACKGROUND.contains(&label) {
            lines.extend(wrapped(&format!("{label}: {note}")));
        }
    }
    lines
}

/// A paragraph that the summary shows if there is space.
struct Item {
    /// The priority: items with the lowest rank are kept first.
    rank: u8,
    /// The noun under which the last line counts the item if it is omitted.
    noun: &'static str,
    lines: Vec<String>,
}

/// The worst lines of the table, the most important paragraphs, and a pointer to the rest.
fn summary(results: &Results, all: &[Weakness<'_>]) -> Vec<String> {
    let mut table = tables::single(results, all, false);
    let harmed = tables::harmed_lines(&table);
    if harmed > 0 {
        table.rows.truncate(harmed.min(SUMMARY_ROWS));
    } else {
        table.rows.truncate(SCREEN_LINES / 2);
    }
    let mut lines = table.lines();
    lines.push(String::new());

    let budget = SCREEN_LINES - lines.len() - 1;
    let mut items = items(results, all, true);
    if items.iter().map(|item| item.lines.len()).sum::<usize>() > budget {
        items = self::items(results, all, false);
    }
    let mut left_out = fit(&mut items, budget);
    left_out.insert("harmful result", harmed.saturating_sub(table.rows.len()));
    left_out.retain(|noun, count| *count > 0 && !noun.is_empty());
    lines.extend(items.into_iter().flat_map(|item| item.lines));
    let counts = String::from_iter(
        left_out
            .into_iter()
            .map(|(noun, count)| counted(count as u64, noun) + ", "),
    );
    lines.push(format!(
        "more in `--verbose` and on the page: {counts}all figures, notes and assumptions"
    ));
    lines
}

/// Clears the least important items until the rest fit in `budget` lines. Returns the number of omitted items for each
/// noun.
fn fit(items: &mut [Item], mut budget: usize) -> BTreeMap<&'static str, usize> {
    let mut left_out = BTreeMap::new();
    let mut by_rank = Vec::from_iter(items);
    by_rank.sort_by_key(|item| item.rank);
    for item in by_rank {
        // Once an item is omitted, omit later ones of the same kind too, even if they would fit.
        if item.lines.len() <= budget && !left_out.contains_key(item.noun) {
            budget -= item.lines.len();
        } else {
            *left_out.entry(item.noun).or_default() += 1;
            item.lines.clear();
        }
    }
    left_out
}

fn items(results: &Results, all: &[Weakness<'_>], has_figures: bool) -> Vec<Item> {
    let mut items = Vec::new();
    let mut add = |rank, noun, text: String| {
        let lines = wrapped(&text);
        items.push(Item { rank, noun, lines });
    };
    for (number, weakness) in (1..).zip(all) {
        let text = format!(
            "{}. {}",
            weakness.title(NAMES_WIDTH),
            weakness.sentences(all, has_figures).join(" ")
        );
        if !weakness.is_severe() {
            add(2, "cause", format!("[{number}] {text}"));
        } else if !weakness.cures().is_empty() || !weakness.cells[0].0.kind.harms_every_cluster() {
            add(6, "double failure", format!("[{number}] in a double failure, {text}"));
        }
    }
    let usual = results
        .cells()
        .filter(|(row, cell)| row.kind.harms_every_cluster() && cell.harm().is_some());
    let usual = Vec::from_iter(usual.map(|(row, _)| row));
    if !usual.is_empty() {
        let kinds = BTreeSet::from_iter(usual.iter().map(|row| row.kind));
        let kinds = Vec::from_iter(kinds.into_iter().map(Kind::name)).join(", ");
        add(
            0,
            "usual harm",
            format!("as in every Kafka cluster, these do harm: {kinds}"),
        );
    }
    for (label, note) in phrases::notes(results) {
        let (rank, noun) = match label {
            "incomplete" | "inconclusive" | "missed" | "new" => (1, "remark"),
            // If nothing failed, the unchecked items are the reason that the drill does not pass, so they rank first.
            "not checked" => (if results.has_failed() { 3 } else { 1 }, "unchecked item"),
            "risk" => (4, "risk"),
            "lag" => (5, "backlog"),
            "restart" | "hint" => (5, ""),
            _ => continue,
        };
        add(rank, noun, format!("{label}: {note}"));
    }
    items
}

/// The command that replays the worst failure, whose trial is in `folder`.
pub fn replay(results: &Results, folder: &Path) -> Option<String> {
    let mut ranked = ranked(results).into_iter();
    let (row, _) = ranked.find(|(row, cell)| row.has_trial() && results.is_failing(row, cell))?;
    Some(escape::terminal(&phrases::replay(results, row, folder)))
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
        escape::markdown(&phrases::headline(results)),
        escape::markdown_code(&results.file),
        results.seed,
        tables::single(results, &all, false).markdown()
    );
    for (heading, table) in tables::severe(results, &all, false) {
        text += &format!("{heading}:\n\n{}\n", table.markdown());
    }
    for (number, weakness) in (1..).zip(&all) {
        let title = escape::markdown(&weakness.title(200));
        text += &format!(
            "{number}. **{title}.** {}\n",
            escape::markdown(&weakness.sentences(&all, true).join(" "))
        );
        if weakness.title(200) != weakness.title(usize::MAX) {
            let names = phrases::names(weakness.subjects(), usize::MAX);
            text += &format!("   It affects {}.\n", escape::markdown(&names));
        }
    }
    for (label, note) in phrases::notes(results) {
        text += &format!("\n**{label}:** {}\n", escape::markdown(&note));
    }
    text
}
