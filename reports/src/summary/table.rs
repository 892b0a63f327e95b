//! The results table that is printed after a run.
//!
//! ```text
//! scenario                  outcome         trials   records   sim time     wall
//! durability/leader-killed  nothing lost       100     1.0 M    6,000 s   12.3 s
//! durability/acks-one       37 lost            100     1.0 M    6,000 s   11.9 s
//!     lost: 37 of 1,000,000 records in orders (acks=1)
//!
//! 2 scenarios, 200 trials · 2 passed
//! 2.0 M records acknowledged, 2.0 M consumed, 12,000 simulated s in 24.2 s of wall time, summed over trials (496×)
//! ```

use std::fmt::Write as _;
use std::ops::RangeInclusive;

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use super::anomalies::Anomaly;
use super::{AllowedCount, Expected, MeasuredRange, SummaryRow};
use crate::details::{SlowShutdown, with_errors};
use crate::escape::{terminal, terminal_lines};
use crate::outcome::Severity;
use crate::record::GroupTotals;
use crate::record_counts::{Count, RecordCounts};
use crate::requirements::Listing;
use crate::verdict::Word;
use crate::{latency, numbers};

/// The table sizes at which each row also shows what its scenario teaches. A longer table is scanned rather than read,
/// and a user who runs a single scenario already knows what it is about.
const ROWS_WITH_LESSONS: RangeInclusive<usize> = 2..=20;

/// The table with all details, the totals and the warnings, with a newline at its end. It aims at `width` terminal
/// columns: long scenario names are shortened to fit, and reasons are wrapped. A warning stays one line, for `grep`.
pub fn table(rows: &[SummaryRow], width: usize, colour: bool) -> String {
    render(rows, width, colour, Length::Full)
}

/// Like [`table`], without the findings that the counts of records cover, and with only the worst topics and groups.
pub fn standard_table(rows: &[SummaryRow], width: usize, colour: bool) -> String {
    render(rows, width, colour, Length::Standard)
}

/// Like [`table`], but gives only a short form of the causes for each scenario whose verdict is as expected.
pub fn brief_table(rows: &[SummaryRow], width: usize, colour: bool) -> String {
    render(rows, width, colour, Length::Brief)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Length {
    Brief,
    Standard,
    Full,
}

fn render(rows: &[SummaryRow], width: usize, colour: bool, length: Length) -> String {
    let is_brief = length == Length::Brief;
    // Omit the lesson (`teaches`) of a failed scenario, since the failure may have disproved it.
    let has_lesson = |row: &SummaryRow| {
        ROWS_WITH_LESSONS.contains(&rows.len()) && row.verdict.is_as_expected() && !row.teaches.is_empty()
    };
    let mut text = String::new();
    if !rows.is_empty() {
        let widest = rows.iter().map(|row| terminal(&row.scenario).width()).max();
        let figures = &FIGURES[..if width < NARROW { 2 } else { FIGURES.len() }];
        let space = width.saturating_sub(figures.iter().map(|(_, width)| width).sum::<usize>() + 2);
        let scenario = widest
            .unwrap_or(0)
            .clamp(8, space.saturating_sub(MIN_OUTCOME).clamp(16, 64));
        let limit = space.saturating_sub(scenario).max(MIN_OUTCOME);
        let outcomes = rows.iter().map(|row| outcome_within(row, limit).width());
        let columns = Columns {
            scenario,
            outcome: outcomes.fold("outcome".len(), usize::max),
            figures,
            width,
            colour,
        };
        columns.heading(&mut text);
        for row in rows {
            columns.figures(&mut text, row);
            let lesson = has_lesson(row).then_some(row.teaches.as_str());
            let (detail, mut lines) = if !is_brief {
                (
                    row.detail.clone(),
                    [causes(row, length), background(row, length)].concat(),
                )
            } else if !row.verdict.is_as_expected() {
                (row.detail.clone(), causes(row, length))
            } else if lesson.is_some() {
                (String::new(), listed(row))
            } else {
                (in_short(row), row.record_lines())
            };
            lines.splice(..0, row.details.checked_line());
            lines.extend(row.figures_line());
            if length != Length::Full && row.has_passed() {
                lines.extend(row.details.assumptions().cloned());
            }
            if !is_brief {
                lines.extend(row.details.figures.recovery_lines());
            } else if let Some(advice) = row.details.figures.recovery_advice() {
                lines.push(format!("  {advice}"));
            }
            columns.below(&mut text, &detail, lesson, lines);
            if !is_brief {
                counts(&mut text, row, length);
            }
        }
        text.push('\n');
    }
    totals(&mut text, rows, width, colour);
    for row in rows {
        for warning in if length == Length::Full {
            row.caveats()
        } else {
            row.warnings()
        } {
            let _ = writeln!(text, "{}", terminal(&format!("warning: {}: {warning}", row.scenario)));
        }
    }
    for line in Listing::of_rows(rows).not_checked_text() {
        let _ = writeln!(text, "{}", terminal(&line));
    }
    text
}

/// The heading and width of each figure column. The width includes two leading spaces.
const FIGURES: [(&str, usize); 4] = [("trials", 8), ("records", 10), ("sim time", 11), ("wall", 9)];
/// A terminal narrower than this gets only the first two figure columns.
const NARROW: usize = 100;
/// The width reserved for the outcome. Scenario names are shortened to leave this much.
const MIN_OUTCOME: usize = 26;

/// The outcome, without its timing if that does not fit in `width`. The lines below the row have the full information.
fn outcome_within(row: &SummaryRow, width: usize) -> String {
    let outcome = row.outcome();
    let [full, records] = [outcome.to_string(), outcome.records].map(|text| terminal(&text).to_string());
    if full.width() <= width {
        full
    } else if records.width() <= width {
        records
    } else {
        take(records.chars(), width - 1) + "…"
    }
}

struct Columns {
    scenario: usize,
    outcome: usize,
    figures: &'static [(&'static str, usize)],
    width: usize,
    colour: bool,
}

impl Columns {
    fn heading(&self, text: &mut String) {
        let mut line = pad("scenario", self.scenario);
        line += &format!("  {}", pad("outcome", self.outcome));
        for (name, width) in self.figures {
            line += &format!("{name:>width$}");
        }
        let _ = writeln!(text, "{}", paint(&line, "2", self.colour));
    }

    fn figures(&self, text: &mut String, row: &SummaryRow) {
        let name = pad(&cut_front(&terminal(&row.scenario), self.scenario), self.scenario);
        let outcome = pad(&outcome_within(row, self.outcome), self.outcome);
        let colour = sgr(row.outcome().severity);
        let _ = write!(text, "{name}  {}", paint(&outcome, colour, self.colour));
        let figures = [
            numbers::thousands(row.trials),
            numbers::short(row.records),
            format!("{} s", numbers::thousands(row.sim_seconds.round() as u64)),
            seconds(row.wall_seconds),
        ];
        for (figure, (_, width)) in figures.iter().zip(self.figures) {
            let _ = write!(text, "{figure:>width$}");
        }
    }

    /// Finishes a row: writes `detail` beside the figures if it fits, and the lesson and `lines` below.
    fn below(&self, text: &mut String, detail: &str, lesson: Option<&str>, lines: Vec<String>) {
        let figures: usize = self.figures.iter().map(|(_, width)| width).sum();
        let space = self
            .width
            .saturating_sub(self.scenario + 2 + self.outcome + figures + 2);
        let detail = terminal(detail);
        let _ = match detail.width() {
            0 => writeln!(text),
            width if width <= space => writeln!(text, "  {detail}"),
            _ => writeln!(text, "\n{}", wrap(&detail, self.width)),
        };
        if let Some(lesson) = lesson {
            let _ = writeln!(text, "{}", wrap(&terminal(lesson), self.width));
        }
        for line in lines {
            let _ = writeln!(text, "{}", paint(&wrap(&terminal(&line), self.width), "2", self.colour));
        }
    }
}

/// Indents a line, and wraps it at spaces to fit `width`. Continuation lines are indented further.
fn wrap(line: &str, width: usize) -> String {
    let words = line.trim_start();
    let indent = " ".repeat(4 + line.len() - words.len());
    let mut lines: Vec<String> = Vec::new();
    for word in words.split(' ') {
        match lines.last_mut() {
            Some(last) if last.width() + 1 + word.width() <= width => last.extend([" ", word]),
            Some(_) => lines.push(format!("{indent}  {word}")),
            None => lines.push(format!("{indent}{word}")),
        }
    }
    // Escape again: a word that now begins a line may look like a command to a CI runner.
    terminal_lines(&lines.join("\n"))
}

/// The tables of a scenario's topics and groups.
fn counts(text: &mut String, row: &SummaryRow, length: Length) {
    const MAX_ROWS: usize = 8;
    for table in row.details.account.tables() {
        let mut lines = table.lines();
        if length != Length::Full && table.rows.len() > MAX_ROWS {
            lines.truncate(1 + MAX_ROWS);
            lines.push(format!(
                "and {} more, which `--verbose` lists",
                table.rows.len() - MAX_ROWS
            ));
        }
        let _ = writeln!(text, "\n{}", terminal_lines(&format!("    {}", lines.join("\n    "))));
    }
    if row.trials > 1 && !row.details.account.is_empty() {
        let _ = writeln!(text, "    {}", RecordCounts::LEGEND);
    }
}

/// One short line with the causes of trouble that the record counts do not show, such as failed commits.
fn in_short(row: &SummaryRow) -> String {
    let details = &row.details;
    let commits = details.failed_commits.values().map(|error| error.count).sum();
    let commits = with_errors(commits, "failed", &details.failed_commits);
    let mut parts = vec![row.detail.clone()];
    parts.extend(details.weakness_lines());
    parts.extend(details.slow_shutdown.iter().map(SlowShutdown::line));
    parts.extend(row.other_findings().into_iter().map(allowed));
    if details.account.sum(Count::Failed).records == 0 {
        parts.extend(sends(row));
    }
    parts.extend(commits.map(|commits| format!("commits: {commits}")));
    parts.extend(details.compression.iter().map(|(topic, batches)| batches.line(topic)));
    parts.retain(|part| !part.is_empty());
    parts.join("; ")
}

/// One list item for each anomaly, and for each kind of failed request.
fn listed(row: &SummaryRow) -> Vec<String> {
    let mut anomalies = row.anomalies();
    for finding in row.other_findings() {
        anomalies.push(Anomaly {
            text: allowed(finding),
            first_seed: finding.first_seed,
            findings: vec![finding],
        });
    }
    let mut items = Vec::new();
    for Expected { check, trials, .. } in &row.expected {
        let found = format!(
            "; expected, and found in {} of {}",
            numbers::thousands(*trials),
            numbers::counted(row.trials, "trial")
        );
        let is_expected = |anomaly: &&mut Anomaly<'_>| anomaly.findings.iter().any(|finding| finding.title() == *check);
        match anomalies.iter_mut().find(is_expected) {
            Some(anomaly) => anomaly.text += &found,
            None => items.push(format!("{check}{found}")),
        }
    }
    items.splice(..0, anomalies.into_iter().map(|anomaly| anomaly.text));
    items.extend(request_details(row));
    items.iter().map(|item| format!("- {item}")).collect()
}

/// Why sends and commits failed, and how records were compressed.
fn request_details(row: &SummaryRow) -> Vec<String> {
    let mut lines = Vec::new();
    // Older summaries have only the counts, without errors.
    if row.details.failed_sends.is_empty() && row.details.unknown_sends.is_empty() {
        lines.extend(sends(row));
    }
    lines.extend(row.details.lines());
    lines
}

/// Lines that explain what went wrong in a scenario's trials and why, whether the contract allows it or not.
fn causes(row: &SummaryRow, length: Length) -> Vec<String> {
    let mut lines = Vec::new();
    for anomaly in row.anomalies() {
        lines.push(match anomaly.first_seed {
            Some(seed) if row.trials > 1 => format!("{}, first in seed {seed}", anomaly.text),
            _ => anomaly.text,
        });
    }
    let findings = if length == Length::Full {
        row.allowed.iter().collect()
    } else {
        row.other_findings()
    };
    for one in findings {
        lines.push(allowed(one));
        if let Some(seed) = one.first_seed {
            lines.push(format!("  first in seed {seed}: {}", one.evidence));
        }
        if AllowedCount::reason(&one.clause) != one.clause {
            lines.push(format!("  allowed: {}", one.clause));
        }
    }
    lines.extend(request_details(row));
    lines.extend(
        row.measures
            .iter()
            .map(|(measure, range)| measured(row, measure, range)),
    );
    lines
}

/// Background lines: how many faults took effect, what groups did, latencies, and the notes that are not warnings.
fn background(row: &SummaryRow, length: Length) -> Vec<String> {
    let latencies = latency::lines(&row.latencies, &row.details.steady_latencies);
    let notes = row.details.notes.iter();
    let notes = notes.filter(|note| length == Length::Full && !row.important_notes.contains(note));
    let notes = notes.map(|note| format!("note: {note}"));
    let (fired, planned) = (row.coverage.faults_fired, row.coverage.faults_planned);
    let faults = (fired < planned).then(|| {
        format!(
            "faults: {} of {} took effect",
            numbers::thousands(fired),
            numbers::thousands(planned)
        )
    });
    let verdict = Word::ALL
        .iter()
        .find(|(word, _)| *word == row.verdict && *word != Word::Pass);
    let verdict = verdict.map(|(word, meaning)| format!("verdict: {word} ({meaning})"));
    verdict
        .into_iter()
        .chain(faults)
        .chain(work(row))
        .chain(latencies)
        .chain(notes)
        .collect()
}

/// The sends that were not acknowledged, if there were any.
fn sends(row: &SummaryRow) -> Option<String> {
    let failed = with_errors(row.failed, "failed", &row.details.failed_sends);
    let unknown = with_errors(row.unknown, "unknown", &row.details.unknown_sends);
    let parts: Vec<String> = failed.into_iter().chain(unknown).collect();
    (!parts.is_empty()).then(|| format!("sends: {}", parts.join(" · ")))
}

/// A line with the totals of consumer groups, if there were any groups.
fn work(row: &SummaryRow) -> Option<String> {
    let GroupTotals {
        processed,
        retried,
        dead_lettered,
        skipped,
        rebalances,
    } = row.groups;
    let mut parts = Vec::new();
    let mut more = vec![
        (processed, "processed"),
        (retried, "retried"),
        (dead_lettered, "dead-lettered"),
        (skipped, "skipped"),
    ];
    // Show only retries: the record tables already have the other three totals, and count each record only once.
    if !row.details.account.is_empty() {
        more = vec![(retried, "retried")];
    }
    let more = more.iter().filter(|(count, _)| *count > 0);
    parts.extend(more.map(|(count, what)| format!("{} {what}", numbers::short(*count))));
    let trials = row.details.figures.trials();
    parts.push(if trials.len() as u64 == row.trials {
        numbers::counted(trials.iter().map(|trial| trial.rebalances).sum(), "rebalance") + " after start-up"
    } else {
        // This total includes the epochs in which groups first formed, so it is not labelled as rebalances.
        numbers::counted(rebalances, "group epoch")
    });
    (row.groups != GroupTotals::default()).then(|| format!("groups: {}", parts.join(" · ")))
}

/// A line with a measure, its values, and the number of trials in which it stayed within its bounds.
fn measured(row: &SummaryRow, measure: &str, range: &MeasuredRange) -> String {
    let shown = if range.is_time { numbers::time } else { numbers::decimal };
    let figures = match range.range {
        None => "never measured".to_owned(),
        Some((low, high)) if low == high => shown(low),
        Some((low, high)) => format!("{} to {}", shown(low), shown(high)),
    };
    if range.is_unbounded {
        return format!("{measure}: {figures}");
    }
    let mut unchecked = row.details.requirements.not_checked();
    if unchecked.any(|one| one.kind == crate::requirements::Kind::Measure && one.name == measure) {
        return match range.range {
            Some(_) => format!("{measure}: {figures} · not checked"),
            None => format!("{measure}: not checked"),
        };
    }
    let (met, trials) = (numbers::thousands(range.met), numbers::thousands(range.trials));
    format!("{measure}: {figures} · met in {met} of {trials}")
}

/// Formats an allowed finding as `lost-write: 37 records (acks=1)`.
fn allowed(allowed: &AllowedCount) -> String {
    let amount = match (allowed.count, allowed.unit.as_deref().unwrap_or("times")) {
        (1, "times") => "once".to_owned(),
        (1, "batches") => "1 batch".to_owned(),
        (1, unit) => format!("1 {}", unit.trim_end_matches('s')),
        (count, unit) => format!("{} {unit}", numbers::thousands(count)),
    };
    format!("{}: {amount} ({})", allowed.title(), allowed.reasons_text())
}

/// Writes the totals of scenarios by result, worst first. Results that no scenario had are omitted.
fn totals(text: &mut String, rows: &[SummaryRow], width: usize, colour: bool) {
    let trials: u64 = rows.iter().map(|row| row.trials).sum();
    let records: u64 = rows.iter().map(|row| row.records).sum();
    let sim: f64 = rows.iter().map(|row| row.sim_seconds).sum();
    let wall: f64 = rows.iter().map(|row| row.wall_seconds).sum();
    let mut line = format!(
        "{}, {}",
        numbers::counted(rows.len() as u64, "scenario"),
        numbers::counted(trials, "trial")
    );
    let mut used = line.width();
    let result = |row: &SummaryRow| match row.verdict {
        _ if row.has_passed() => Severity::Clean,
        verdict if verdict == Word::Inconclusive || verdict.is_as_expected() => Severity::Disturbed,
        _ => Severity::Failed,
    };
    for (severity, words) in [
        (Severity::Failed, "failed"),
        (Severity::Disturbed, "without a verdict"),
        (Severity::Clean, "passed"),
    ] {
        let count = rows.iter().filter(|row| result(row) == severity).count();
        if count == 0 {
            continue;
        }
        let part = format!("{count} {words}");
        let separator = if used + 3 + part.width() > width {
            "\n  "
        } else {
            " · "
        };
        used = part.width() + if separator == " · " { used + 3 } else { 2 };
        line += separator;
        line += &paint(&part, sgr(severity), colour);
    }
    let _ = writeln!(text, "{line}");
    let consumed: Option<u64> = rows.iter().map(|row| row.consumed).sum();
    let _ = write!(
        text,
        "{} acknowledged, {}{} simulated s",
        numbers::counted_short(records, "record"),
        consumed.map_or_else(String::new, |count| format!("{} consumed, ", numbers::short(count))),
        numbers::thousands(sim.round() as u64)
    );
    if wall > 0.0 {
        let factor = match sim / wall {
            factor @ 9.95.. => numbers::thousands(factor.round() as u64),
            factor => numbers::decimal((factor * 100.0).round() / 100.0),
        };
        let _ = write!(
            text,
            " in {} of wall time, summed over trials ({factor}×)",
            seconds(wall)
        );
    }
    text.push('\n');
}

/// Formats wall-clock seconds compactly: `0.04 s`, `12.3 s`, `1,234 s`.
fn seconds(seconds: f64) -> String {
    match seconds {
        s if s < 1.0 => format!("{s:.2} s"),
        s if s < 99.95 => format!("{s:.1} s"),
        s => format!("{} s", numbers::thousands(s.round() as u64)),
    }
}

fn paint(text: &str, sgr: &str, colour: bool) -> String {
    match colour {
        true => format!("\x1b[{sgr}m{text}\x1b[0m"),
        false => text.to_owned(),
    }
}

fn pad(text: &str, width: usize) -> String {
    let blanks = width.saturating_sub(text.width());
    format!("{text}{}", " ".repeat(blanks))
}

/// Truncates the start of a text and keeps the end, which is where names in the same folder differ.
fn cut_front(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let end: String = take(text.chars().rev(), width.saturating_sub(1));
    format!("…{}", end.chars().rev().collect::<String>())
}

fn take(chars: impl Iterator<Item = char>, width: usize) -> String {
    let mut used = 0;
    let fits = |c: &char| {
        used += c.width().unwrap_or(0);
        used <= width
    };
    chars.take_while(fits).collect()
}

/// The SGR code for a severity. Uses the terminal's own green, yellow and red, which suit its background.
fn sgr(severity: Severity) -> &'static str {
    match severity {
        Severity::Clean => "32",
        Severity::Disturbed | Severity::Harmed => "33",
        Severity::Failed => "1;31",
    }
}
