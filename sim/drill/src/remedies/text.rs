//! Formats the cures of a failed trial for the terminal.

use reports::escape::terminal;
use reports::numbers::{counted, decimal, time};

use super::{Figure, Remedies, Remedy};

/// Describes the cures or, if there are none, the changes that were tried. Empty if no cause was found.
pub fn text(remedies: &Remedies) -> String {
    let mut lines = Vec::new();
    for (index, remedy) in remedies.cures.iter().enumerate() {
        let lead = if index == 0 { "cured" } else { "also cured" };
        let changes = match remedy.changes.len() {
            1 => "this change".to_owned(),
            count => format!("these {count} changes together"),
        };
        let reruns = counted(remedy.reruns.into(), "rerun");
        lines.push(format!(
            "{lead} by {changes}, in this trial and {reruns} with fresh randomness:"
        ));
        for change in &remedy.changes {
            lines.push(line(
                "cause",
                &format!("{}: {}", change.tables.join(", "), change.cause),
            ));
            lines.push(line("cure", &change.cure));
            lines.extend(change.price.iter().map(|price| line("price", price)));
        }
        lines.extend(figures(remedy));
        let remaining = remedy.remaining_failure.iter();
        lines.extend(remaining.map(|failure| line("but", &format!("it still fails on {failure}"))));
    }
    if remedies.cures.is_empty() && !remedies.rejected.is_empty() {
        lines.push("not cured by any of these changes, alone or together:".to_owned());
        for remedy in &remedies.rejected {
            // Omit the cause, since a change that did not work is no evidence for it.
            for change in &remedy.changes {
                lines.push(line("tried", &format!("{}: {}", change.tables.join(", "), change.cure)));
            }
            lines.extend(figures(remedy).take(1));
            lines.extend(remedy.objection.iter().map(|reason| line("but", reason)));
        }
    }
    if !remedies.incurable.is_empty() {
        lines.push("possible causes, which no rerun has tested:".to_owned());
    }
    for cause in &remedies.incurable {
        lines.push(line("cause", &cause.text));
        lines.extend(cause.advice.iter().map(|advice| line("advice", advice)));
    }
    lines.iter().map(|line| terminal(line) + "\n").collect()
}

fn figures(remedy: &Remedy) -> impl Iterator<Item = String> {
    let labels = core::iter::once("rerun").chain(core::iter::repeat("worse"));
    labels
        .zip(&remedy.figures)
        .map(|(label, figure)| line(label, &compared(figure)))
}

fn line(label: &str, text: &str) -> String {
    format!("  {label:<8} {text}")
}

/// Formats a figure as `time_lag(billing): 47 s → 12 s` or `lost: 19 → 0 records`.
fn compared(figure: &Figure) -> String {
    let Figure { what, unit, .. } = figure;
    let is_time = unit == "ms";
    let [before, after] = [figure.before, figure.after].map(|value| match value {
        None => "unknown".to_owned(),
        Some(ms) if is_time => time(ms),
        Some(number) => decimal(number),
    });
    if is_time {
        format!("{what}: {before} → {after}")
    } else {
        format!("{what}: {before} → {after} {unit}")
    }
}
