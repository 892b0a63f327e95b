//! What every hook gets besides the model.

use core::time::Duration;

use broker_core::types::NodeId;
use sim_events::history::{At, SimTime};

use super::sightings::{Sighting, Sightings};
use super::witness::Draft;
use super::{Evidence, Named, Nodes, Noted, Notes};
use crate::policy::{Policy, RuleInfo};
use crate::verdict::{Check, Count, Description, Findings, Ruling, Worded};

/// How far a wall clock may be off without a fault, in milliseconds, with a wide margin.
pub(crate) const CLOCKS: i64 = 1_000;

/// Where and when an event happened, and where its findings go.
pub(crate) struct Scene<'a> {
    /// When.
    pub at: At,
    /// The node that the event is about.
    pub node: NodeId,
    /// The rule that is being called.
    pub reporter: &'static RuleInfo,
    /// What faults did to every node.
    pub nodes: &'a Nodes,
    /// What the scenario says about findings.
    pub policy: &'a Policy,
    /// Where findings go.
    pub findings: &'a mut Findings,
    /// Where the subjects of findings go.
    pub drafts: &'a mut Vec<Draft>,
    /// Where the findings about real programs go besides.
    pub sightings: &'a mut Sightings,
}

impl Named<'_> {
    /// Reports a violation by this node. `did` continues a sentence that starts with its name.
    #[cold]
    pub fn violation(self, scene: &mut Scene<'_>, check: Check, shape: &str, did: impl FnOnce() -> String) {
        scene.finds(check, shape, || format!("{self} {}", did()));
    }
}

impl<'a> Scene<'a> {
    /// The display name of the node.
    pub fn name(&self) -> Named<'a> {
        self.nodes.named(self.node)
    }

    /// The time that long ago, or the start of the trial.
    pub fn ago(&self, time: Duration) -> SimTime {
        SimTime(self.at.time.0.saturating_sub(time.as_nanos() as u64))
    }

    /// The earliest timestamp that the wall clock of `node` can have shown at `time`.
    pub fn earliest_wall(&self, node: NodeId, time: SimTime) -> i64 {
        self.nodes.wall(time).0 - CLOCKS - self.clock_error(node).behind
    }

    /// The latest timestamp that the node's wall clock can show now.
    pub fn latest_wall(&self) -> i64 {
        self.nodes.wall(self.at.time).0 + CLOCKS + self.clock_error(self.node).ahead
    }

    /// Notes that this happened at the node.
    pub fn note(&self, notes: &mut Notes, what: Noted) {
        notes.add(self.at, self.node, what);
    }

    /// Adds a violation in the log that `notes` are about. `did` continues a sentence that starts with the name of `node`.
    #[cold]
    pub fn violation_by(
        &mut self,
        node: NodeId,
        check: Check,
        shape: &str,
        notes: &Notes,
        did: impl FnOnce() -> String,
    ) {
        let node = self.nodes.named(node);
        self.violation(check, shape, notes, || format!("{}: {node} {}", notes.about, did()));
    }

    /// Adds a violation that no earlier event explains.
    #[cold]
    pub fn finds<E: Into<Evidence>>(&mut self, check: Check, shape: &str, evidence: impl FnOnce() -> E) {
        self.violation(check, shape, &Notes::default(), evidence);
    }

    /// Adds a finding. Its witness are the causes that the evidence names, and those of `notes` that bear on the check.
    #[cold]
    #[inline(never)]
    pub fn rule<E: Into<Evidence>>(
        &mut self,
        check: Check,
        ruling: Ruling,
        shape: &str,
        notes: &Notes,
        evidence: impl FnOnce() -> E,
    ) {
        self.report(check, ruling, shape, notes, Count::ONE, Box::new(|| evidence().into()));
    }

    /// The same scene at the time of something that is judged only now.
    pub fn earlier(&mut self, at: At) -> Scene<'_> {
        Scene {
            at,
            node: self.node,
            reporter: self.reporter,
            nodes: self.nodes,
            policy: self.policy,
            findings: self.findings,
            drafts: self.drafts,
            sightings: self.sightings,
        }
    }

    /// Adds a finding that counts for several records, or for a record that may be found again.
    #[cold]
    #[inline(never)]
    pub fn rule_counting<E: Into<Evidence>>(
        &mut self,
        check: Check,
        ruling: Ruling,
        shape: &str,
        notes: &Notes,
        count: Count,
        evidence: impl FnOnce() -> E,
    ) {
        self.report(check, ruling, shape, notes, count, Box::new(|| evidence().into()));
    }

    /// The body of [`Scene::rule_counting`]. It is not generic, because each of the many callers would get a copy.
    #[inline(never)]
    fn report(
        &mut self,
        check: Check,
        ruling: Ruling,
        shape: &str,
        notes: &Notes,
        count: Count,
        evidence: Box<dyn FnOnce() -> Evidence + '_>,
    ) {
        let (at, nodes) = (self.at, self.nodes);
        let ruling = match notes.explained {
            Some((weakness, checks)) if ruling == Ruling::Violation && checks.contains(&check) => weakness.into(),
            _ => ruling,
        };
        self.report_described(check, &ruling, shape, count, |_, drafts| {
            let mut evidence = evidence();
            drafts.extend(evidence.take_draft(check, at));
            Description {
                shape,
                at,
                witness: notes.witness(check, at, &mut evidence, nodes),
                evidence: evidence.text,
            }
        });
    }

    /// Adds a finding whose rule words its witness. `describe` runs only if it is kept, and may add a draft.
    pub fn report_described<'s>(
        &mut self,
        check: Check,
        ruling: &Ruling,
        shape: &str,
        count: Count,
        describe: impl FnOnce(&Worded, &mut Vec<Draft>) -> Description<'s>,
    ) {
        let finder = (self.reporter, check);
        let key = self.sightings.admit(check, ruling, shape, self.node, self.at);
        let deviation = self.sightings.deviation.take();
        let next_draft = self.drafts.len();
        let describe = |worded: &Worded| describe(worded, self.drafts);
        let Some(key) = key else {
            return ruling.report(self.findings, self.policy, finder, self.at, count, describe);
        };
        let mut alone = Findings::default();
        let mut description = None;
        ruling.report(&mut alone, self.policy, finder, self.at, count.clone(), |worded| {
            description.insert(describe(worded)).clone()
        });
        ruling.report(self.findings, self.policy, finder, self.at, count, |_| {
            description.expect("what is kept among others is also kept alone")
        });
        if let [finding] = alone.kept() {
            let sighting = Sighting {
                finding: finding.clone(),
                draft: (next_draft < self.drafts.len()).then_some(next_draft),
                deviation,
            };
            self.sightings.add(key, sighting);
        }
    }

    /// Adds a violation, as [`Scene::rule`] does.
    #[cold]
    #[inline(never)]
    pub fn violation<E: Into<Evidence>>(
        &mut self,
        check: Check,
        shape: &str,
        notes: &Notes,
        evidence: impl FnOnce() -> E,
    ) {
        let evidence = Box::new(|| evidence().into());
        self.report(check, Ruling::Violation, shape, notes, Count::ONE, evidence);
    }
}
