//! The kinds of rule, and what a violation of each means for a trial.

use broker_core::config::Quirks;
use sim_events::checks::{Check, Weakness};
use sim_scenario::scenario::{Expectation, Scenario};

/// Why a trial of a user's programs is inconclusive if a self-check fails.
pub const MODEL_DEFECT: &str = "Trial is at fault, not your program";

/// What callers select a rule by.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RuleInfo {
    /// Its name.
    pub name: &'static str,
    /// What it asks.
    pub kind: RuleKind,
    /// The evidence that it needs.
    pub evidence: Tier,
}

/// What a rule asks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RuleKind {
    /// Did a client get what Kafka or a pipeline promises? This includes coarse stalls.
    Guarantee,
    /// Are Trial's own cluster and clients consistent?
    SelfCheck,
    /// Did a step of Trial's cluster take as long as its settings say? It is asked only in calm periods.
    Timer,
}

/// The evidence that a rule needs. Each tier includes the ones before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Tier {
    /// Requests and responses.
    Requests,
    /// The facts that brokers and controllers trace, their disks, and the sends and transactions that requests imply.
    /// This is all there is for an external client.
    Brokers,
    /// The inside of Trial's own clients and programs.
    Clients,
}

/// What a scenario says about findings. No rule reads it.
#[derive(Clone, Default, Debug)]
pub(crate) struct Policy {
    /// The weaknesses of Kafka whose findings do not fail the trial.
    pub allowed: Vec<Weakness>,
    /// The checks that the scenario expects, forbids, allows or bounds.
    named: Vec<Check>,
    has_quirks: bool,
    pub is_self_test: bool,
    /// Whether a user's programs take part, real or in Rust.
    pub has_programs: bool,
    /// A wiped voter has cost the quorum committed metadata. Kafka's state is then as inconsistent as the model's.
    pub has_lost_metadata: bool,
}

/// What becomes of a rule's violation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Treatment {
    Violation,
    /// A violation that says that the defect is in the model.
    ModelViolation,
    /// The trial cannot judge the user's programs.
    Inconclusive,
    Ignored,
}

impl Policy {
    pub fn of(scenario: &Scenario) -> Policy {
        let expected = match &scenario.expect {
            Expectation::Pass => &[][..],
            Expectation::Finds(names) => names,
        };
        let listed = expected.iter().chain(&scenario.forbid).chain(&scenario.allow);
        let bounded = scenario.at_most.keys().chain(scenario.at_least.keys());
        Policy {
            allowed: scenario
                .allow
                .iter()
                .filter_map(|name| Weakness::from_name(name))
                .collect(),
            named: listed
                .filter_map(|name| Check::from_name(name))
                .chain(bounded.copied())
                .collect(),
            has_quirks: scenario.quirk_set != Quirks::default(),
            is_self_test: scenario.self_test,
            has_programs: false,
            has_lost_metadata: false,
        }
    }

    /// Whether a timer's finding can count.
    pub fn needs_timers(&self) -> bool {
        self.is_self_test || self.has_quirks || !self.named.is_empty()
    }

    pub fn treatment(&self, kind: RuleKind, check: Check) -> Treatment {
        match kind {
            RuleKind::Guarantee => Treatment::Violation,
            _ if self.has_quirks || self.named.contains(&check) => Treatment::Violation,
            RuleKind::SelfCheck if self.has_lost_metadata && !self.has_programs => Treatment::Violation,
            _ if self.is_self_test => Treatment::ModelViolation,
            RuleKind::Timer => Treatment::Ignored,
            RuleKind::SelfCheck if self.has_programs => Treatment::Inconclusive,
            RuleKind::SelfCheck => Treatment::ModelViolation,
        }
    }
}
