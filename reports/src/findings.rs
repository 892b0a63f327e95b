//! The findings of a hunt of real programs: what identifies each, how they rank, and which of them are known.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::table::{Cell, Table};

/// Identifies a finding by what an engineer would have to fix, so it has no seed, time, offset or instance. Projects
/// commit identities to their repositories, so the wording must stay stable.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct Identity {
    /// The name of the check, or else the verdict: `missed` or `inconclusive`.
    pub check: String,
    /// The affected pipeline, such as `orders -> invoices`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pipeline: Option<String>,
    /// The name of a `[[programs]]` entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// The first step that went wrong, such as `INSERT to postgres failed`.
    pub step: String,
}

/// The kind of harm that a finding does, most severe first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Harm {
    /// An effect is missing.
    Lost,
    /// An effect happened more than once.
    Doubled,
    /// A result is wrong in another way.
    Wrong,
    /// Work stopped.
    Stall,
    /// Bookkeeping data, such as a table of processed ids, is wrong.
    Bookkeeping,
    /// A client broke a protocol rule, possibly without harm.
    Protocol,
    /// A bound was missed, or there is no verdict.
    #[default]
    Other,
}

/// A finding as it appears in a trial's line of `--json` output.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct IdentifiedFinding {
    /// A hash of the identity. Also part of the name of the finding's file.
    pub id: String,
    #[serde(flatten)]
    pub identity: Identity,
    /// The failure signature: the check and the category of the violation. Empty for a known finding that was not seen.
    pub signature: String,
    pub harm: Harm,
    /// The kind of the fault that most closely preceded the failed step, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
    /// The known client library bug that the finding matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub library_bug: Option<String>,
    /// The reason for which the project has accepted the finding, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known: Option<String>,
    /// The less specific step by which earlier releases identified the finding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_step: Option<String>,
    /// Whether the project's accepted findings match this one only by its `former_step`, not by its current step.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_known_by_former_step: bool,
}

impl IdentifiedFinding {
    /// The identity that earlier releases gave the finding, if it differed.
    pub fn former(&self) -> Option<Identity> {
        Some(Identity {
            step: self.former_step.clone()?,
            ..self.identity.clone()
        })
    }

    /// Whether the current or the former identity is displayed as `title`.
    pub fn has_title(&self, title: &str) -> bool {
        self.identity.to_string() == title || self.former().is_some_and(|former| former.to_string() == title)
    }

    /// Sets `known` from the project's accepted findings, which map identities to reasons.
    pub fn look_up(&mut self, accepted: &BTreeMap<Identity, String>) {
        let exact = accepted.get(&self.identity);
        let wider = self.former().and_then(|former| accepted.get(&former));
        self.is_known_by_former_step = exact.is_none() && wider.is_some();
        self.known = exact.or(wider).cloned();
    }
}

/// A finding, aggregated over all trials of a scenario.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct FindingRow {
    /// The finding, with the most common kind of fault that has led to it.
    #[serde(flatten)]
    pub finding: IdentifiedFinding,
    /// Decides whether the finding fails the hunt.
    pub status: Status,
    /// The number of trials that had the finding.
    pub trials: u64,
    /// The rank of the finding's fault kind: 0 for no fault, and higher for faults that are rarer in production.
    pub rarity: u32,
}

/// Whether a finding is among those that the project has accepted, and whether it occurred.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Not accepted.
    New,
    /// Accepted, and seen in a trial.
    Known,
    /// Accepted, but not seen in any trial.
    #[default]
    NotSeen,
}

/// The findings of a hunt: new ones first, then by harm, then everyday causes before rare ones.
#[derive(Clone, Debug)]
pub struct Ranking(Vec<FindingRow>);

impl FindingRow {
    /// Merges this row into `rows`, keeping them ranked.
    pub fn add_to(self, rows: &mut Vec<FindingRow>) {
        FindingRow::add_all([self], rows);
    }

    /// Like `add_to` for many rows, but sorts only once.
    pub fn add_all(added: impl IntoIterator<Item = FindingRow>, rows: &mut Vec<FindingRow>) {
        rows.extend(added);
        rows.sort_by(|one, other| (&one.finding.identity, one.rank()).cmp(&(&other.finding.identity, other.rank())));
        rows.dedup_by(|later, first| {
            let is_same = later.finding.identity == first.finding.identity;
            if is_same {
                first.trials = first.trials.saturating_add(later.trials);
            }
            is_same
        });
        rows.sort_by(|one, other| one.rank().cmp(&other.rank()));
    }

    fn rank(&self) -> impl Ord {
        let finding = &self.finding;
        (
            self.status,
            finding.harm,
            self.rarity,
            &finding.identity,
            &finding.fault,
        )
    }
}

impl Ranking {
    /// Ranks the rows. A finding that occurs in several scenarios is listed once.
    pub fn of<'a>(rows: impl IntoIterator<Item = &'a FindingRow>) -> Ranking {
        let mut ranked = Vec::new();
        FindingRow::add_all(rows.into_iter().cloned(), &mut ranked);
        Ranking(ranked)
    }

    /// The rows, most important first.
    pub fn rows(&self) -> &[FindingRow] {
        &self.0
    }

    /// The rank of the finding whose identity is displayed as `title`.
    pub fn position(&self, title: &str) -> Option<usize> {
        self.0.iter().position(|row| row.finding.identity.to_string() == title)
    }

    /// A summary such as `1 new, 2 known, 1 not seen`.
    pub fn headline(&self) -> String {
        let count = |status| format!("{} {status}", self.0.iter().filter(|row| row.status == status).count());
        [Status::New, Status::Known, Status::NotSeen].map(count).join(", ")
    }

    /// A row for each finding.
    pub fn table(&self) -> Table {
        let head = [
            "finding", "status", "harm", "check", "pipeline", "program", "step", "fault", "trials",
        ];
        let mut table = Table::new(head, head.len() - 1);
        let optional = |text: Option<&str>| Cell::new(text.unwrap_or("-"));
        for row in &self.0 {
            let IdentifiedFinding {
                id,
                identity,
                harm,
                fault,
                ..
            } = &row.finding;
            let is_seen = row.status != Status::NotSeen;
            table.rows.push(vec![
                Cell::new(id),
                Cell::new(row.status).bad_if(row.status == Status::New),
                optional(is_seen.then_some(harm.name())),
                Cell::new(&identity.check),
                optional(identity.pipeline.as_deref()),
                optional(identity.program.as_deref()),
                Cell::new(&identity.step),
                optional(fault.as_deref().or(is_seen.then_some("none"))),
                Cell::new(row.trials),
            ]);
        }
        table
    }

    /// One line for each matching library bug and each reason for accepting findings.
    pub fn notes(&self) -> Vec<String> {
        let mut ids: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for FindingRow { finding, .. } in &self.0 {
            let bug = finding
                .library_bug
                .iter()
                .map(|bug| format!("matches a known bug of {bug}"));
            for note in bug.chain(finding.known.iter().map(|reason| format!("accepted: {reason}"))) {
                ids.entry(note).or_default().push(&finding.id);
            }
        }
        ids.iter()
            .map(|(note, ids)| format!("{}: {note}", ids.join(", ")))
            .collect()
    }
}

impl Harm {
    fn name(self) -> &'static str {
        match self {
            Harm::Lost => "lost",
            Harm::Doubled => "doubled",
            Harm::Wrong => "wrong",
            Harm::Stall => "stall",
            Harm::Bookkeeping => "bookkeeping",
            Harm::Protocol => "protocol",
            Harm::Other => "other",
        }
    }
}

/// Formats as `missing-output: orders -> invoices: billing: crash`.
impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.check)?;
        let mut parts = self.pipeline.iter().chain(&self.program).chain([&self.step]);
        parts.try_for_each(|part| write!(f, ": {part}"))
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Status::New => "new",
            Status::Known => "known",
            Status::NotSeen => "not seen",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_rank_alike_in_any_order() {
        let mut rows = [
            ("gone", Status::NotSeen, Harm::Other, 0),
            ("accepted", Status::NotSeen, Harm::Other, 0),
            ("accepted", Status::Known, Harm::Lost, 1),
            ("commit", Status::New, Harm::Protocol, 0),
            ("mark", Status::New, Harm::Bookkeeping, 1),
            ("hang", Status::New, Harm::Stall, 1),
            ("twice", Status::New, Harm::Doubled, 1),
            ("rare", Status::New, Harm::Lost, 5),
            ("usual", Status::New, Harm::Lost, 9),
            ("usual", Status::New, Harm::Lost, 2),
        ]
        .map(|(step, status, harm, rarity)| {
            let mut finding = IdentifiedFinding {
                harm,
                ..IdentifiedFinding::default()
            };
            step.clone_into(&mut finding.identity.step);
            FindingRow {
                finding,
                status,
                trials: u64::from(status != Status::NotSeen),
                rarity,
            }
        });
        let ranking = Ranking::of(&rows);
        let steps = Vec::from_iter(ranking.rows().iter().map(|row| &*row.finding.identity.step));
        assert_eq!(steps.join(" "), "usual rare twice hang mark commit accepted gone");
        assert_eq!(ranking.headline(), "6 new, 1 known, 1 not seen");
        assert_eq!(ranking.rows()[0].trials, 2);
        rows.reverse();
        assert_eq!(Ranking::of(&rows).rows(), ranking.rows());
    }
}
