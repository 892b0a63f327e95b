//! Finds the checks in `forbid` and `at_most` that have nothing to judge, and would otherwise pass silently.

use core::fmt;

use reports::record_counts::Count;
use sim_events::checks::Check;
use sim_scenario::scenario::{CommitMode, Keys, Scenario, WorkerProgram};

/// A check that a scenario relies on but that cannot find anything in that scenario.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unenforced {
    key: &'static str,
    check: Check,
    need: Prerequisite,
}

/// The clients that take part in a trial besides the scenario's simulated ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExtraClients {
    None,
    /// A user's Rust programs and checks, which may do whatever a worker does.
    Rust,
    RealClients,
}

/// A feature that a scenario must have, besides a cluster, for a check to apply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Prerequisite {
    /// The events that simulated clients report about themselves.
    Reports,
    ReportsOrPipeline,
    ReportsOrPrograms,
    Wire,
    Consumer,
    Group,
    Pipeline,
    Aggregate,
    TransactionalWorker,
    Transactions,
    ShareGroup,
    Keys,
    RealClients,
    Rust,
    RustOrInvariant,
}

impl Unenforced {
    pub fn all(scenario: &Scenario, extra_clients: ExtraClients) -> impl Iterator<Item = Unenforced> {
        let forbidden = scenario
            .forbid
            .iter()
            .filter_map(|id| Some(("forbid", Check::from_name(id)?)));
        let bounded = scenario.at_most.keys().map(|check| ("at_most", *check));
        forbidden.chain(bounded).filter_map(move |(key, check)| {
            let need = unmet_need(scenario, extra_clients, check)?;
            Some(Unenforced { key, check, need })
        })
    }
}

/// Why a check cannot find anything in a scenario, or `None` if it can. The message suggests a record count to use
/// instead, if one fits.
pub(super) fn why_unenforced(scenario: &Scenario, extra_clients: ExtraClients, check: Check) -> Option<String> {
    let why = unmet_need(scenario, extra_clients, check)?.why();
    let count = match check {
        Check::OutputOrder | Check::ExactlyOnceOrder => Count::OutOfOrder,
        Check::MissingOutput | Check::SkippedProcessing => Count::Skipped,
        Check::DuplicateOutput | Check::NeedlessRepeat | Check::Reprocessed => Count::Repeated,
        _ => return Some(format!("{why}; remove the check")),
    };
    if scenario.is_judged_from_wire() || scenario.workers.is_empty() {
        return Some(format!("{why}; remove the check"));
    }
    Some(format!("{why}; for simulated workers, name `{}` instead", count.key()))
}

/// Whether some records may have keys.
pub(super) fn has_keys(scenario: &Scenario, extra_clients: ExtraClients) -> bool {
    let mut producers = scenario.producers.iter();
    extra_clients != ExtraClients::None || producers.any(|group| group.keys.distribution != Keys::None)
}

fn unmet_need(scenario: &Scenario, extra_clients: ExtraClients, check: Check) -> Option<Prerequisite> {
    needs(check)
        .iter()
        .copied()
        .find(|need| !need.is_met(scenario, extra_clients))
}

fn needs(check: Check) -> &'static [Prerequisite] {
    use Check as C;
    match check {
        C::SkippedProcessing
        | C::Reprocessed
        | C::UnexplainedReprocess
        | C::TerminalOutcome
        | C::HopBeforeCommit
        | C::DuplicateHop
        | C::Provenance
        | C::EarlyRetry
        | C::DeadWorker
        | C::IdleGroup
        | C::L9 => &[Prerequisite::Reports, Prerequisite::Group],
        C::RetryKeyOrder => &[Prerequisite::Reports, Prerequisite::Group, Prerequisite::Keys],
        C::NonmonotonicPoll
        | C::PausedPoll
        | C::UndetectedTruncation
        | C::DeletedUnread
        | C::ThrownOut
        | C::Overload => &[Prerequisite::Reports, Prerequisite::Consumer],
        C::IntermediateRead | C::PrecommittedRead | C::EarlyRead => &[
            Prerequisite::Reports,
            Prerequisite::Consumer,
            Prerequisite::Transactions,
        ],
        C::TornTransaction
        | C::OutcomeLie
        | C::ZombieEffect
        | C::WriteReadCycle
        | C::UnstableOffset
        | C::TransactionOrder
        | C::TimedOutTransaction
        | C::X5 => &[Prerequisite::Transactions],
        C::OverlappingHolders | C::FinishedRedelivered | C::DeliveriesExhausted | C::MissingDeadLetter => {
            &[Prerequisite::ShareGroup]
        }
        C::KeyMoved | C::WrongPartition => &[Prerequisite::Reports, Prerequisite::Keys],
        C::UnfoundedAck | C::FailedSends | C::UnavailablePartition | C::StalledProducer | C::S4 => {
            &[Prerequisite::Reports]
        }
        C::PollSkip | C::StalledConsumer | C::UnexplainedReset | C::UncommittedRead => &[Prerequisite::Consumer],
        C::SlowPoll => &[Prerequisite::ReportsOrPrograms, Prerequisite::Group],
        C::AbortedRead => &[
            Prerequisite::Consumer,
            Prerequisite::ReportsOrPipeline,
            Prerequisite::Transactions,
        ],
        C::LostCommittedOffset | C::StaleOwnerCommit | C::OverlappingOwners => &[Prerequisite::Group],
        C::UndeliveredCommit => &[Prerequisite::Wire, Prerequisite::Group],
        C::MissingOutput | C::DuplicateOutput => &[Prerequisite::Pipeline],
        C::ExactlyOnceCount | C::ExactlyOnceOrder => &[Prerequisite::Reports, Prerequisite::TransactionalWorker],
        C::CommandFailed | C::CrashLoop | C::DataRace | C::RebalanceStorm => &[Prerequisite::RealClients],
        C::InventedOutput
        | C::OutputOrder
        | C::NeedlessRepeat
        | C::OverdueCommit
        | C::ScatteredKey
        | C::VanishedRow => &[Prerequisite::Wire, Prerequisite::Pipeline],
        C::LateFailure | C::StuckCommit => &[Prerequisite::Wire],
        C::WrongAggregate => &[Prerequisite::Aggregate],
        C::Panic => &[Prerequisite::Rust],
        C::Own => &[Prerequisite::RustOrInvariant],
        _ => &[],
    }
}

impl Prerequisite {
    fn is_met(self, scenario: &Scenario, extra_clients: ExtraClients) -> bool {
        let mut workers = scenario.workers.iter();
        match self {
            Prerequisite::Reports => !scenario.is_judged_from_wire(),
            Prerequisite::ReportsOrPrograms => !scenario.is_judged_from_wire() || !scenario.programs.is_empty(),
            Prerequisite::Wire => scenario.is_judged_from_wire(),
            Prerequisite::ReportsOrPipeline => !scenario.is_judged_from_wire() || !scenario.pipelines.is_empty(),
            Prerequisite::Consumer => {
                !scenario.consumers.is_empty() || Prerequisite::Group.is_met(scenario, extra_clients)
            }
            Prerequisite::Group => extra_clients != ExtraClients::None || !scenario.workers.is_empty(),
            Prerequisite::Pipeline if scenario.is_judged_from_wire() => !scenario.pipelines.is_empty(),
            Prerequisite::Pipeline => {
                extra_clients == ExtraClients::Rust
                    || workers.any(|group| matches!(group.program, WorkerProgram::Transform { .. }))
            }
            Prerequisite::Aggregate => scenario.pipelines.iter().any(|pipeline| pipeline.aggregate.is_some()),
            Prerequisite::TransactionalWorker => {
                extra_clients == ExtraClients::Rust || workers.any(|group| group.commit == CommitMode::Transaction)
            }
            Prerequisite::Transactions => {
                extra_clients != ExtraClients::None
                    || workers.any(|group| group.commit == CommitMode::Transaction)
                    || scenario.producers.iter().any(|group| group.transactions.is_some())
            }
            Prerequisite::ShareGroup => {
                extra_clients != ExtraClients::None || workers.any(|group| group.share.is_some())
            }
            Prerequisite::Keys => has_keys(scenario, extra_clients),
            Prerequisite::RealClients => extra_clients == ExtraClients::RealClients,
            Prerequisite::RustOrInvariant => extra_clients == ExtraClients::Rust || !scenario.invariants.is_empty(),
            Prerequisite::Rust => extra_clients == ExtraClients::Rust,
        }
    }

    fn why(self) -> &'static str {
        match self {
            Prerequisite::Reports | Prerequisite::ReportsOrPrograms => {
                "it needs what clients report about themselves, and only their traffic is visible"
            }
            Prerequisite::Wire => "it judges only real clients, or others with `evidence = \"wire\"`",
            Prerequisite::ReportsOrPipeline => {
                "without `[[pipelines]]`, it is not visible what clients do with records"
            }
            Prerequisite::Consumer => "the scenario has no consumer or worker",
            Prerequisite::Group => "the scenario has no worker",
            Prerequisite::Pipeline => "no pipeline or `transform` worker says which outputs are owed",
            Prerequisite::Aggregate => "no pipeline has an `aggregate`",
            Prerequisite::TransactionalWorker => "no worker has `commit = \"transaction\"`",
            Prerequisite::Transactions => "no client uses transactions",
            Prerequisite::ShareGroup => "no worker is in a share group",
            Prerequisite::Keys => "no producer has `keys`",
            Prerequisite::RealClients => "only `trial run --exec` runs commands",
            Prerequisite::RustOrInvariant => "only a Rust test or `[[invariants]]` can define a check",
            Prerequisite::Rust => "only a Rust test has user-defined code",
        }
    }
}

impl fmt::Display for Unenforced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "`{}` names {}, which cannot be checked: {}",
            self.key,
            self.check.title(),
            self.need.why()
        )
    }
}

#[cfg(test)]
mod tests {
    use sim_scenario::scenario::Expectation;

    use super::*;
    use crate::load::{files, shipped};

    /// Verifies [`needs`] against the rules: other tests prove that each shipped scenario finds what it expects, so
    /// none of those checks may be unenforced.
    #[test]
    fn what_a_shipped_scenario_expects_can_be_checked() {
        for found in files::find(&[shipped::path("")]).unwrap() {
            if !shipped::text(&found.name).unwrap().contains("expect = [") {
                continue;
            }
            let mut scenario = files::load(&found).unwrap().scenario;
            let Expectation::Finds(expected) = &scenario.expect else {
                continue;
            };
            (scenario.forbid, scenario.at_most) = (expected.clone(), Default::default());
            let extra_clients = if scenario.programs.is_empty() {
                ExtraClients::None
            } else {
                ExtraClients::RealClients
            };
            assert_eq!(Unenforced::all(&scenario, extra_clients).next(), None, "{}", found.name);
        }
    }
}
