//! The faults that a hunt has derived for real programs: which were tried, and which took effect.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::escape::{markdown, terminal};
use crate::numbers::counted;

/// The derived faults of one scenario. The counts include the earlier hunts that this hunt continues.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FaultTable {
    /// The actions, in the order in which they are shown.
    pub columns: Vec<String>,
    /// Keyed by fault name.
    pub faults: BTreeMap<String, DerivedFault>,
    /// The number of combinations of overlapping faults that were tried.
    pub combinations: Count,
    /// The number of trials whose faults were drawn by the nemesis.
    pub nemesis: Count,
    /// Notes on what the table has no faults for, and why.
    pub left_out: BTreeSet<String>,
    /// The losses and duplicates that the settings allow, each with the number of this hunt's trials in which it
    /// occurred.
    pub allowed: BTreeMap<String, u64>,
}

/// One derived fault. Its counts cover only the trials in which no other fault overlapped it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DerivedFault {
    /// The kind of fault, such as `reply-lost`.
    pub kind: String,
    /// The step that the fault targets. Selects the table row.
    pub step: String,
    /// The action that the fault performs. Selects the table column.
    pub action: String,
    pub tried: Count,
    pub took_effect: Count,
}

/// A count split into earlier hunts and this hunt. All shards of a hunt inherit the same `earlier` from the corpus, so
/// merging them must count that part only once.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Count {
    pub earlier: u64,
    pub now: u64,
}

impl Count {
    pub fn total(self) -> u64 {
        self.earlier.saturating_add(self.now)
    }

    fn merge(&mut self, other: Count) {
        self.earlier = self.earlier.max(other.earlier);
        self.now = self.now.saturating_add(other.now);
    }
}

impl FaultTable {
    /// Moves all counts so far into `earlier`.
    pub fn begin_next_hunt(&mut self) {
        let of_faults = self
            .faults
            .values_mut()
            .flat_map(|fault| [&mut fault.tried, &mut fault.took_effect]);
        for count in of_faults.chain([&mut self.combinations, &mut self.nemesis]) {
            *count = Count {
                earlier: count.total(),
                now: 0,
            };
        }
        self.allowed.clear();
    }

    /// Adds the table of another shard.
    pub fn merge(&mut self, other: FaultTable) {
        if self.columns.is_empty() {
            self.columns = other.columns;
        }
        for (name, theirs) in other.faults {
            if let Some(ours) = self.faults.get_mut(&name) {
                ours.tried.merge(theirs.tried);
                ours.took_effect.merge(theirs.took_effect);
            } else {
                self.faults.insert(name, theirs);
            }
        }
        self.combinations.merge(other.combinations);
        self.nemesis.merge(other.nemesis);
        self.left_out.extend(other.left_out);
        for (what, trials) in other.allowed {
            *self.allowed.entry(what).or_default() += trials;
        }
    }

    fn tried(&self) -> impl Iterator<Item = &DerivedFault> {
        self.faults.values().filter(|fault| fault.tried.total() > 0)
    }

    /// A one-line summary of how much was tried.
    pub fn headline(&self) -> String {
        let tried = self.tried().count();
        let now = self.tried().filter(|fault| fault.tried.now > 0).count();
        let share = if now < tried {
            format!(" ({now} in this hunt)")
        } else {
            String::new()
        };
        format!(
            "tried {tried} of {} faults{share}, {} of them, and {} of the nemesis",
            self.faults.len(),
            counted(self.combinations.total(), "combination"),
            counted(self.nemesis.total(), "trial"),
        )
    }

    /// The header row, followed by a row for each step.
    pub fn rows(&self) -> Vec<Vec<String>> {
        let mut steps: BTreeMap<&str, BTreeMap<&str, (u64, u64)>> = BTreeMap::new();
        for fault in self.faults.values() {
            let (took_effect, tried) = steps.entry(&fault.step).or_default().entry(&fault.action).or_default();
            *took_effect = took_effect.saturating_add(fault.took_effect.total());
            *tried = tried.saturating_add(fault.tried.total());
        }
        let mut rows = vec![[&["took effect/tried".to_owned()], &self.columns[..]].concat()];
        for (step, counts) in steps {
            let cells = self.columns.iter().map(|action| match counts.get(action.as_str()) {
                None => String::new(),
                Some((_, 0)) => "-".to_owned(),
                Some((took_effect, tried)) => format!("{took_effect}/{tried}"),
            });
            rows.push([step.to_owned()].into_iter().chain(cells).collect());
        }
        rows
    }

    /// One line each for the faults still to try, what was left out, and what the settings allowed.
    pub fn notes(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let left = self.faults.len() - self.tried().count();
        if left > 0 {
            lines.push(format!(
                "left: {} (`-`, and other lengths); raise the budget, or continue with `--out` or `--corpus`",
                counted(left as u64, "fault")
            ));
        }
        let mut kinds: BTreeSet<&str> = self.faults.values().map(|fault| fault.kind.as_str()).collect();
        for fault in self.tried() {
            kinds.remove(fault.kind.as_str());
        }
        if !kinds.is_empty() {
            lines.push(format!(
                "kinds that the budget did not reach: {}",
                Vec::from_iter(kinds).join(", ")
            ));
        }
        lines.extend(self.left_out.iter().map(|what| format!("not tried: {what}")));
        for (what, trials) in &self.allowed {
            lines.push(format!(
                "allowed in {}: {what}; `forbid` makes it a finding",
                counted(*trials, "trial")
            ));
        }
        lines
    }

    /// The table and its notes for a terminal.
    pub fn text(&self) -> String {
        let rows = self.rows();
        let width = |column: usize| {
            rows.iter()
                .map(|row| terminal(&row[column]).chars().count())
                .fold(5, usize::max)
        };
        let widths = Vec::from_iter((0..=self.columns.len()).map(width));
        let mut lines = Vec::new();
        for row in &rows {
            let mut line = format!("{:<1$}", terminal(&row[0]), widths[0]);
            for (cell, width) in row.iter().zip(&widths).skip(1) {
                line += &format!("  {:>width$}", terminal(cell));
            }
            lines.push(line.trim_end().to_owned());
        }
        lines.extend([String::new(), self.headline()]);
        lines.extend(self.notes().iter().map(|note| terminal(note)));
        lines.join("\n")
    }

    /// The headline, followed by the table and notes in a collapsed `<details>` block.
    pub(crate) fn markdown(&self) -> String {
        let line = |row: &Vec<String>| {
            format!(
                "| {} |",
                Vec::from_iter(row.iter().map(|cell| markdown(cell))).join(" | ")
            )
        };
        let mut lines: Vec<String> = self.rows().iter().map(line).collect();
        lines.insert(1, format!("|---|{}", "---:|".repeat(self.columns.len())));
        lines.push(String::new());
        lines.extend(self.notes().iter().map(|note| format!("- {}", markdown(note))));
        format!(
            "{}\n\n<details><summary>Steps by faults</summary>\n\n{}\n\n</details>",
            self.headline(),
            lines.join("\n")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A table as `hunt.json` and `summary.json` store it.
    const STORED: &str = r#"{"columns": ["kill"], "combinations": {"earlier": 1, "now": 2}, "faults": {
        "a": {"kind": "x", "step": "GET /<b>|\u001b", "action": "kill", "tried": {"now": 1}, "took_effect": {"now": 1}},
        "b": {"kind": "y", "step": "Fetch", "action": "kill"},
        "c": {"kind": "z", "step": "Fetch", "action": "kill"}}}"#;

    #[test]
    fn what_shards_have_inherited_counts_once() {
        let [mut merged, other] = ["b", "c"].map(|name| {
            let mut shard: FaultTable = serde_json::from_str(STORED).unwrap();
            shard.begin_next_hunt();
            shard.faults.get_mut(name).unwrap().tried.now += 1;
            shard.combinations.now += 1;
            shard
        });
        assert_eq!(merged.notes()[1], "kinds that the budget did not reach: z");
        merged.merge(other);
        assert!(
            merged
                .headline()
                .starts_with("tried 3 of 3 faults (2 in this hunt), 5 combinations")
        );
        assert_eq!([&merged.rows()[1][1], &merged.rows()[2][1]], ["0/2", "1/1"]);
    }

    #[test]
    fn the_name_of_a_step_stays_text() {
        let table: FaultTable = serde_json::from_str(STORED).unwrap();
        assert!(!table.text().contains('\u{1b}'));
        assert!(!table.markdown().contains("<b>") && !table.markdown().contains(">|"));
    }
}
