//! The kinds of rule, and what a violation of each means for a trial.

use broker_core::config::Quirks;
use sim_events::checks::{Check, Weakness};
use sim_scenario::scenario::{Expectation, Scenario};

/// The reason given when a failed self-check makes a trial of user programs inconclusive.
pub const MODEL_DEFECT: &str = "Trial is at fault, not your program";

/// The attributes by which callers select rules.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RuleInfo {
    pub name: &'static str,
    pub kind: RuleKind,
    /// The evidence that the rule needs.
    pub evidence: EvidenceLevel,
}

/// The kind of question that a rule asks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RuleKind {
    /// Did a client get what Kafka or a pipeline guarantees? This includes coarse checks for stalls.
    Guarantee,
    /// Are the simulated cluster and clients consistent?
    SelfCheck,
    /// Did a step of the simulated cluster take as long as its settings say? Checked only in calm periods.
    Timer,
}

/// The evidence that a rule needs. Each level includes the ones before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum EvidenceLevel {
    /// Requests and responses.
    Requests,
    /// Also the events and disks of brokers and controllers, and the sends and transactions that requests imply. This
    /// is the highest level available with real clients.
    Brokers,
    /// The internal state of simulated clients and programs.
    Clients,
}

/// The scenario's settings for how findings are treated. No rule reads them.
#[derive(Clone, Default, Debug)]
pub(crate) struct Policy {
    /// The weaknesses of Kafka whose findings do not fail the trial.
    pub allowed: Vec<Weakness>,
    /// The checks that the scenario names in an expectation, `forbid`, `allow`, `at_most` or `at_least`.
    named: Vec<Check>,
    has_quirks: bool,
    pub is_self_test: bool,
    /// Whether a user's programs take part, real or in Rust.
    pub has_programs: bool,
    /// Whether wiping a voter made the quorum lose committed metadata. Real Kafka would then be as inconsistent as the
    /// simulation.
    pub has_lost_metadata: bool,
}

/// How a rule's violation is reported.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Treatment {
    Violation,
    /// Reported as a violation, and attributed to a defect in the simulator.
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

    /// Whether a timer rule's finding could affect the verdict.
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
