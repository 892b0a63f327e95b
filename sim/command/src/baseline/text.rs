//! A comparison as a table for the terminal, and as Markdown for a pull request.

use core::fmt::Write as _;

use console::{Alignment, measure_text_width, pad_str};
use reports::escape;
use reports::numbers::decimal;
use reports::summary::BaselineVerdict;

use super::comparison::{Comparison, Row};
use super::difference::Verdict;
use super::quantity::Quantity;

const HEAD: [&str; 7] = [
    "scenario", "figure", "baseline", "this run", "change", "interval", "verdict",
];

impl Comparison {
    pub fn text(&self) -> String {
        let mut text = format!("{}\n", self.headline());
        if !self.rows.is_empty() {
            let mut lines = vec![HEAD.map(str::to_owned)];
            lines.extend(self.rows.iter().map(|row| row.cells(escape::terminal)));
            let width = |column: usize| {
                lines
                    .iter()
                    .map(|line| measure_text_width(&line[column]))
                    .max()
                    .unwrap_or(0)
            };
            let widths: Vec<usize> = (0..HEAD.len()).map(width).collect();
            for line in &lines {
                let cells = line
                    .iter()
                    .zip(&widths)
                    .map(|(cell, width)| pad_str(cell, *width, Alignment::Left, None));
                let _ = writeln!(text, "{}", Vec::from_iter(cells).join("  ").trim_end());
            }
            let _ = writeln!(text, "{}", self.method());
        }
        for note in self.note_lines() {
            let _ = writeln!(text, "note: {}", escape::terminal(&note));
        }
        text
    }

    pub fn markdown(&self) -> String {
        let mut text = format!("## trial {}\n", self.headline());
        if !self.rows.is_empty() {
            let _ = writeln!(text, "\n| {} |\n|---|---|--:|--:|--:|--:|---|", HEAD.join(" | "));
            let (worse, others): (Vec<&Row>, _) = self.rows.iter().partition(|row| row.verdict == Verdict::Worse);
            for row in worse {
                let _ = writeln!(text, "| **{}** |", row.cells(escape::markdown).join("** | **"));
            }
            for row in others {
                let _ = writeln!(text, "| {} |", row.cells(escape::markdown).join(" | "));
            }
            let _ = writeln!(text, "\n{}", self.method());
        }
        for note in self.note_lines() {
            let _ = writeln!(text, "\n**Note:** {}", escape::markdown(&note));
        }
        text
    }

    /// A line of GitHub's workflow commands for each figure that is worse.
    pub fn annotations(&self) -> impl Iterator<Item = String> {
        self.rows.iter().filter(|row| row.verdict == Verdict::Worse).map(|row| {
            let scenario = escape::github_property(&row.scenario);
            let message = escape::github_data(&row.sentence());
            format!("::error title={scenario}::{message}\n")
        })
    }

    /// The verdict on the scenarios that `is_meant` selects by name.
    pub(super) fn verdict(&self, is_meant: impl Fn(&str) -> bool) -> BaselineVerdict {
        let mut verdict = BaselineVerdict::default();
        for row in self.rows.iter().filter(|row| is_meant(&row.scenario)) {
            verdict.judged += u64::from(row.verdict != Verdict::TooFewSeeds);
            verdict
                .worse
                .extend((row.verdict == Verdict::Worse).then(|| row.sentence()));
        }
        let notes = self
            .notes
            .iter()
            .filter(|(scenario, _)| scenario.as_deref().is_none_or(&is_meant));
        verdict.notes = notes.map(|(_, text)| text.clone()).collect();
        verdict
    }

    fn headline(&self) -> String {
        format!("against the baseline: {}", self.verdict(|_| true).headline())
    }

    fn note_lines(&self) -> impl Iterator<Item = String> {
        self.notes.iter().map(|(scenario, text)| match scenario {
            Some(scenario) => format!("{scenario}: {text}"),
            None => text.clone(),
        })
    }

    fn method(&self) -> String {
        format!(
            "Means over seeds, with {} % confidence intervals. The tolerance is {} %.",
            decimal(self.confidence * 100.0),
            decimal(self.tolerance * 100.0)
        )
    }
}

impl Row {
    fn cells(&self, escaped: fn(&str) -> String) -> [String; 7] {
        let change = self.difference.change();
        let interval = |noise: f64| format!("{} to {}", self.change(change - noise), self.change(change + noise));
        let verdict = match self.verdict {
            Verdict::TooFewSeeds => "too few seeds",
            Verdict::WithinNoise => "within noise",
            Verdict::WithinTolerance => "within tolerance",
            Verdict::Better => "better",
            Verdict::Worse => "worse",
        };
        [
            escaped(&self.scenario),
            escaped(&self.quantity.name()),
            self.quantity.show(self.difference.before),
            self.quantity.show(self.difference.after),
            self.change(change),
            self.difference.noise.map_or_else(|| "-".to_owned(), interval),
            verdict.to_owned(),
        ]
    }

    fn sentence(&self) -> String {
        let [_, figure, before, after, _, interval, _] = self.cells(str::to_owned);
        format!("{figure} is {after}, against {before} in the baseline ({interval})")
    }

    /// As a share of the baseline, unless that is zero or a share itself.
    fn change(&self, change: f64) -> String {
        if self.difference.before > 0.0 && self.quantity != Quantity::NotRecovered {
            return format!("{:+.1} %", change / self.difference.before * 100.0);
        }
        let sign = if change < 0.0 { '-' } else { '+' };
        format!("{sign}{}", self.quantity.show(change.abs()))
    }
}
