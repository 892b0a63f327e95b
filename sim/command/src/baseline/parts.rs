//! Matches the topics, or the groups, of two runs.

use core::fmt;
use std::collections::BTreeMap;

#[derive(Clone, Copy)]
pub(super) enum Side {
    Baseline,
    Run,
}

/// A topic or group, by its name in each run. Several that were renamed at once form one part.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Part {
    after: Vec<String>,
    before: Vec<String>,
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
    /// If some names went and others came, they are taken as renamed, so that a known loss does not count as a new one.
    pub fn all<T>(before: &BTreeMap<String, T>, after: &BTreeMap<String, T>) -> Vec<Part> {
        let gone = Vec::from_iter(before.keys().filter(|name| !after.contains_key(*name)).cloned());
        let (mut unchanged, added): (Vec<String>, Vec<String>) =
            after.keys().cloned().partition(|name| before.contains_key(name));
        let mut parts = Vec::new();
        if gone.is_empty() || added.is_empty() {
            unchanged.extend(gone.into_iter().chain(added));
        } else {
            parts.push(Part {
                before: gone,
                after: added,
            });
        }
        for name in unchanged {
            parts.push(Part {
                before: vec![name.clone()],
                after: vec![name],
            });
        }
        parts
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
