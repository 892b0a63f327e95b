//! The context that every rule hook gets in addition to the model.

use core::time::Duration;

use broker_core::types::NodeId;
use sim_events::history::{At, SimTime};

use super::observations::{Observation, Observations};
use super::witness::PendingWitness;
use super::{Evidence, NodeName, Nodes, NoteKind, Notes};
use crate::policy::{Policy, RuleInfo};
use crate::verdict::{Check, Classification, Count, Description, Findings, Worded};

/// How far a wall clock may be off without a fault, in milliseconds, with a wide margin.
pub(crate) const CLOCK_SKEW_MS: i64 = 1_000;

/// Where and when an event happened, and where its findings go.
pub(crate) struct Context<'a> {
    pub at: At,
    /// The node that the event is about.
    pub node: NodeId,
    /// The rule that is being called.
    pub reporter: &'static RuleInfo,
    /// The nodes' names, and what faults did to them.
    pub nodes: &'a Nodes,
    /// The scenario's settings for how findings are treated.
    pub policy: &'a Policy,
    pub findings: &'a mut Findings,
    /// Collects the subjects of findings, whose witnesses are built at the end.
    pub pending_witnesses: &'a mut Vec<PendingWitness>,
    /// A second collection of the findings about real programs, grouped by their likely cause.
    pub observations: &'a mut Observations,
}

impl NodeName<'_> {
    /// Reports a violation by this node. `did` continues a sentence that starts with its name.
    #[cold]
    pub fn violation(self, ctx: &mut Context<'_>, check: Check, category: &str, did: impl FnOnce() -> String) {
        ctx.bare_violation(check, category, || format!("{self} {}", did()));
    }
}

impl<'a> Context<'a> {
    pub fn name(&self) -> NodeName<'a> {
        self.nodes.named(self.node)
    }

    /// The moment `time` ago, or the start of the trial if that is later.
    pub fn ago(&self, time: Duration) -> SimTime {
        SimTime(self.at.time.0.saturating_sub(time.as_nanos() as u64))
    }

    /// The earliest timestamp that the wall clock of `node` can have shown at `time`.
    pub fn earliest_wall(&self, node: NodeId, time: SimTime) -> i64 {
        self.nodes.wall(time).0 - CLOCK_SKEW_MS - self.clock_error(node).behind
    }

    /// The latest timestamp that the node's wall clock can show now.
    pub fn latest_wall(&self) -> i64 {
        self.nodes.wall(self.at.time).0 + CLOCK_SKEW_MS + self.clock_error(self.node).ahead
    }

    /// Logs in `notes` that `what` happened at this node, for use in witnesses.
    pub fn note(&self, notes: &mut Notes, what: NoteKind) {
        notes.add(self.at, self.node, what);
    }

    /// Adds a violation in the log that `notes` are about. `did` continues a sentence that starts with the name of `node`.
    #[cold]
    pub fn violation_by(
        &mut self,
        node: NodeId,
        check: Check,
        category: &str,
        notes: &Notes,
        did: impl FnOnce() -> String,
    ) {
        let node = self.nodes.named(node);
        self.violation(check, category, notes, || format!("{}: {node} {}", notes.about, did()));
    }

    /// Adds a violation without notes of earlier events.
    #[cold]
    pub fn bare_violation<E: Into<Evidence>>(&mut self, check: Check, category: &str, evidence: impl FnOnce() -> E) {
        self.violation(check, category, &Notes::default(), evidence);
    }

    /// Adds a finding. Its witness consists of the causes that the evidence names, and the `notes` that are relevant to
    /// the check.
    #[cold]
    #[inline(never)]
    pub fn finding<E: Into<Evidence>>(
        &mut self,
        check: Check,
        class: Classification,
        category: &str,
        notes: &Notes,
        evidence: impl FnOnce() -> E,
    ) {
        self.report(
            check,
            class,
            category,
            notes,
            Count::ONE,
            Box::new(|| evidence().into()),
        );
    }

    /// A copy of this context dated `at`, for something that happened earlier but is judged only now.
    pub fn earlier(&mut self, at: At) -> Context<'_> {
        Context {
            at,
            node: self.node,
            reporter: self.reporter,
            nodes: self.nodes,
            policy: self.policy,
            findings: self.findings,
            pending_witnesses: self.pending_witnesses,
            observations: self.observations,
        }
    }

    /// Adds a finding that counts for several records, or for a record that may be found again.
    #[cold]
    #[inline(never)]
    pub fn counted_finding<E: Into<Evidence>>(
        &mut self,
        check: Check,
        class: Classification,
        category: &str,
        notes: &Notes,
        count: Count,
        evidence: impl FnOnce() -> E,
    ) {
        self.report(check, class, category, notes, count, Box::new(|| evidence().into()));
    }

    /// The body of [`Context::counted_finding`]. It is not generic, because each of the many callers would get a copy.
    #[inline(never)]
    fn report(
        &mut self,
        check: Check,
        class: Classification,
        category: &str,
        notes: &Notes,
        count: Count,
        evidence: Box<dyn FnOnce() -> Evidence + '_>,
    ) {
        let (at, nodes) = (self.at, self.nodes);
        let class = match notes.explained {
            Some((weakness, checks)) if class == Classification::Violation && checks.contains(&check) => {
                weakness.into()
            }
            _ => class,
        };
        self.report_described(check, &class, category, count, |_, pending_witnesses| {
            let mut evidence = evidence();
            pending_witnesses.extend(evidence.take_pending_witness(check, at));
            Description {
                category,
                at,
                witness: notes.witness(check, at, &mut evidence, nodes),
                evidence: evidence.text,
            }
        });
    }

    /// Adds a finding whose rule builds the witness itself. `describe` runs only if the finding is kept, and may add a
    /// pending witness.
    pub fn report_described<'s>(
        &mut self,
        check: Check,
        class: &Classification,
        category: &str,
        count: Count,
        describe: impl FnOnce(&Worded, &mut Vec<PendingWitness>) -> Description<'s>,
    ) {
        let finder = (self.reporter, check);
        let key = self.observations.admit(check, class, category, self.node, self.at);
        let deviation = self.observations.deviation.take();
        let next_pending_witness = self.pending_witnesses.len();
        let describe = |worded: &Worded| describe(worded, self.pending_witnesses);
        let Some(key) = key else {
            return class.report(self.findings, self.policy, finder, self.at, count, describe);
        };
        let mut alone = Findings::default();
        let mut description = None;
        class.report(&mut alone, self.policy, finder, self.at, count.clone(), |worded| {
            description.insert(describe(worded)).clone()
        });
        class.report(self.findings, self.policy, finder, self.at, count, |_| {
            description.expect("what is kept among others is also kept alone")
        });
        if let [finding] = alone.kept() {
            let observation = Observation {
                finding: finding.clone(),
                pending_witness: (next_pending_witness < self.pending_witnesses.len()).then_some(next_pending_witness),
                deviation,
            };
            self.observations.add(key, observation);
        }
    }

    /// Adds a violation, as [`Context::finding`] does.
    #[cold]
    #[inline(never)]
    pub fn violation<E: Into<Evidence>>(
        &mut self,
        check: Check,
        category: &str,
        notes: &Notes,
        evidence: impl FnOnce() -> E,
    ) {
        let evidence = Box::new(|| evidence().into());
        self.report(check, Classification::Violation, category, notes, Count::ONE, evidence);
    }
}
