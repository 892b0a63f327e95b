//! A comparison as a table for the terminal, and as Markdown for a pull request.

use core::fmt::Write as _;

use reports::escape;
use reports::numbers::decimal;
use reports::summary::{BaselineVerdict, Change};
use reports::table::{Cell, Table};

use super::comparison::{Comparison, Row};
use super::quantity::Kind;
use super::samples::Verdict;

impl Comparison {
    pub fn text(&self) -> String {
        let mut text = format!("{}\n", self.headline());
        if !self.rows.is_empty() {
            let _ = writeln!(text, "{}", self.table().lines().join("\n"));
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
            let _ = write!(text, "\n{}", self.table().markdown());
            let _ = writeln!(text, "\n{}", self.method());
        }
        for note in self.note_lines() {
            let _ = writeln!(text, "\n**Note:** {}", escape::markdown(&note));
        }
        text
    }

    /// One GitHub Actions `::error` line for each figure that is worse.
    pub fn annotations(&self) -> impl Iterator<Item = String> {
        self.rows.iter().filter(|row| row.verdict.is_worse()).map(|row| {
            let scenario = escape::github_property(&row.scenario);
            let message = escape::github_data(&row.sentence());
            format!("::error title={scenario}::{message}\n")
        })
    }

    /// The combined verdict on the scenarios whose names match the predicate.
    pub(super) fn verdict(&self, is_selected: impl Fn(&str) -> bool) -> BaselineVerdict {
        let mut verdict = BaselineVerdict {
            is_partial: self.partial.iter().any(|name| is_selected(name)),
            is_added: self.added.iter().any(|name| is_selected(name)),
            ..BaselineVerdict::default()
        };
        let mut accepted = self.accepted.iter().filter(|(name, _)| is_selected(name));
        verdict.accepted = accepted.next().map(|(_, reason)| reason.clone());
        for row in self.rows.iter().filter(|row| is_selected(&row.scenario)) {
            verdict.judged += u64::from(row.verdict.is_judged());
            verdict.gained.extend(row.is_gain().then(|| row.sentence()));
            verdict.worse.extend(row.verdict.is_worse().then(|| row.sentence()));
            verdict.changes.push(row.change());
        }
        let notes = self
            .notes
            .iter()
            .filter(|(scenario, _)| scenario.as_deref().is_none_or(&is_selected));
        verdict.notes = notes.map(|(_, text)| text.clone()).collect();
        verdict
    }

    fn headline(&self) -> String {
        let all = self.verdict(|name| !self.added.contains(name));
        format!("against the baseline: {}", all.headline())
    }

    fn note_lines(&self) -> impl Iterator<Item = String> {
        self.notes.iter().filter_map(|(scenario, text)| match scenario {
            Some(scenario) if self.accepted.contains_key(scenario) => None,
            Some(scenario) => Some(format!("{scenario}: {text}")),
            None => Some(text.clone()),
        })
    }

    fn table(&self) -> Table {
        let mut table = Table::new(["scenario"].into_iter().chain(Change::HEAD), 2);
        for row in &self.rows {
            let mut cells = vec![Cell::new(&row.scenario).bad_if(row.verdict.is_worse())];
            cells.extend(row.change().cells());
            table.rows.push(cells);
        }
        table
    }

    fn method(&self) -> String {
        let records = if self.rows.iter().any(|row| row.totals.is_some()) {
            "Counts of records are totals, and have no tolerance."
        } else {
            "Lost, duplicated and reordered records are listed only if there are any."
        };
        format!(
            "Means over seeds, with at least 99 % confidence. The tolerance is {} %.\n{records}",
            decimal(self.tolerance * 100.0)
        )
    }
}

impl Row {
    fn change(&self) -> Change {
        let Row {
            quantity, difference, ..
        } = self;
        let shift = difference.change();
        let mut change = Change {
            figure: quantity.name(),
            before: quantity.kind.show(difference.before),
            after: quantity.kind.show(difference.after),
            change: self.signed(shift),
            ..Change::default()
        };
        if let Some((before, after)) = self.totals {
            change.before = before.to_string();
            change.after = after.to_string();
            change.change += " a seed";
        } else if shift.abs() < 10.0 * difference.before && quantity.kind != Kind::NotRecovered {
            // Show a percentage only for a change below tenfold: against a baseline near zero, it would be meaningless.
            change.change = format!("{:+.1} %", shift / difference.before * 100.0);
        }
        if let Verdict::WorseIn(pair) = self.verdict {
            change.change = format!("{} in seed {}", self.signed(pair.change()), pair.seed);
        }
        let rests_on_interval = !matches!(self.verdict, Verdict::MuchWorse | Verdict::WorseIn(_));
        change.interval = match difference.noise {
            Some(noise) if rests_on_interval => {
                // Figures are never negative, so clamp the lower end of the interval.
                let lowest = (shift - noise).max(-difference.before);
                format!("{} to {}", self.signed(lowest), self.signed(shift + noise))
            }
            _ => "-".to_owned(),
        };
        let verdict = match self.verdict {
            Verdict::TooFewSeeds | Verdict::Unclear(_) => "too few seeds",
            Verdict::WithinNoise => "within noise",
            Verdict::WithinTolerance => "within tolerance",
            Verdict::Better => "better",
            Verdict::HarderTest => crate::folder::HARDER_TEST,
            Verdict::Worse | Verdict::MuchWorse | Verdict::WorseIn(_) => "worse",
        };
        change.verdict = verdict.to_owned();
        change.is_worse = self.verdict.is_worse();
        change
    }

    fn sentence(&self) -> String {
        let Change {
            figure,
            before,
            after,
            change,
            ..
        } = self.change();
        format!("{figure} is {after}, against {before} in the baseline ({change})")
    }

    fn signed(&self, shift: f64) -> String {
        let sign = if shift < 0.0 { '-' } else { '+' };
        format!("{sign}{}", self.quantity.kind.show(shift.abs()))
    }
}
