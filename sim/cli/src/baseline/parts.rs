//! Matches the topics, the groups or the producers of two runs.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use reports::summary::SummaryRow;

#[derive(Clone, Copy)]
pub(super) enum Side {
    Baseline,
    Run,
}

/// A topic, group or producer, with its name in each run. If several were renamed at once, they form a single part.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Part {
    after: Vec<String>,
    before: Vec<String>,
    /// Whether the part is new in this run.
    pub is_added: bool,
}

impl Side {
    pub fn name(self) -> &'static str {
        match self {
            Side::Baseline => "the baseline",
            Side::Run => "this run",
        }
    }
}

impl Part {
    /// Matches the topics and the groups of two runs. If some names disappeared and others appeared, they are treated
    /// as renamed, so that a known loss does not count as a new one. A renamed group must read the same topics as
    /// before.
    pub fn all(baseline: &SummaryRow, run: &SummaryRow) -> (Vec<Part>, Vec<Part>) {
        let (before, after) = (&baseline.details.account, &run.details.account);
        let topics = Part::matched(&before.topics, &after.topics, |_, _| ());
        let inputs = |row: &SummaryRow| Some(row.details.figures.trials().first()?.inputs.clone());
        let inputs = [baseline, run].map(|row| inputs(row).unwrap_or_default());
        let are_inputs_known = inputs.iter().all(|inputs| !inputs.is_empty());
        let groups = Part::matched(&before.groups, &after.groups, |side, group| {
            let read_topics = inputs[side as usize].get(group).filter(|_| are_inputs_known)?;
            let is_read = |topic: &&Part| topic.names(side).iter().any(|name| read_topics.contains(name));
            Some(BTreeSet::from_iter(topics.iter().filter(is_read)))
        });
        (topics, groups)
    }

    /// Matches the producers of two runs. A run that did not record their names counts as having none.
    pub fn producers(baseline: &SummaryRow, run: &SummaryRow) -> Vec<Part> {
        let [before, after] = [baseline, run].map(|row| {
            let trials = row.details.figures.trials().iter();
            BTreeMap::from_iter(trials.flat_map(|trial| trial.producers.clone()))
        });
        Part::matched(&before, &after, |_, _| ())
    }

    /// Matches names across two runs. An old and a new name count as a rename only if they have the same `role`.
    fn matched<T, R: Ord>(
        before: &BTreeMap<String, T>,
        after: &BTreeMap<String, T>,
        role: impl Fn(Side, &str) -> R,
    ) -> Vec<Part> {
        let mut unchanged = Vec::from_iter(after.keys().filter(|name| before.contains_key(*name)).cloned());
        let mut changed: BTreeMap<R, Part> = BTreeMap::new();
        for name in before.keys().filter(|name| !after.contains_key(*name)) {
            let part = changed.entry(role(Side::Baseline, name)).or_default();
            part.before.push(name.clone());
        }
        for name in after.keys().filter(|name| !before.contains_key(*name)) {
            let part = changed.entry(role(Side::Run, name)).or_default();
            part.after.push(name.clone());
        }
        let mut parts = Vec::new();
        for part in changed.into_values() {
            if part.before.is_empty() || part.after.is_empty() {
                unchanged.extend(part.before.into_iter().chain(part.after));
            } else {
                parts.push(part);
            }
        }
        for name in unchanged {
            parts.push(Part {
                is_added: !before.contains_key(&name),
                before: vec![name.clone()],
                after: vec![name],
            });
        }
        parts
    }

    /// Whether the part combines several names, so that the worst of them hides changes in the others.
    pub fn is_ambiguous(&self) -> bool {
        self.before.len() > 1 || self.after.len() > 1
    }

    /// The part's old and new name, or `None` if it combines several.
    pub fn renaming(&self) -> Option<(&str, &str)> {
        (!self.is_ambiguous()).then(|| (self.before[0].as_str(), self.after[0].as_str()))
    }

    pub fn names(&self, side: Side) -> &[String] {
        match side {
            Side::Baseline => &self.before,
            Side::Run => &self.after,
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.after.join(", "))?;
        if self.before != self.after {
            write!(f, " (was {})", self.before.join(", "))?;
        }
        Ok(())
    }
}
