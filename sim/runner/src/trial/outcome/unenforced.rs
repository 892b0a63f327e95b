//! Finds the checks in `forbid` and `at_most` that have nothing to judge, and would otherwise pass silently.

use core::fmt;

use reports::account::Count;
use sim_events::checks::Check;
use sim_scenario::scenario::{CommitMode, Keys, Scenario, WorkerProgram};

/// A check that a scenario relies on, and that cannot find anything in it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unenforced {
    key: &'static str,
    check: Check,
    need: Need,
}

/// Who takes part in a trial besides the scenario's simulated clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Guests {
    None,
    /// A user's Rust programs and checks, which may do whatever a worker does.
    Rust,
    RealClients,
}

/// What a check needs besides a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Need {
    /// What clients report about themselves.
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
    pub fn all(scenario: &Scenario, guests: Guests) -> impl Iterator<Item = Unenforced> {
        let forbidden = scenario
            .forbid
            .iter()
            .filter_map(|id| Some(("forbid", Check::from_name(id)?)));
        let bounded = scenario.at_most.keys().map(|check| ("at_most", *check));
        forbidden.chain(bounded).filter_map(move |(key, check)| {
            let need = unmet_need(scenario, guests, check)?;
            Some(Unenforced { key, check, need })
        })
    }
}

/// Why a check cannot find anything in a scenario, if it cannot. It names the count that does the job instead.
pub(super) fn why_unenforced(scenario: &Scenario, guests: Guests, check: Check) -> Option<String> {
    let why = unmet_need(scenario, guests, check)?.why();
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
pub(super) fn has_keys(scenario: &Scenario, guests: Guests) -> bool {
    let mut producers = scenario.producers.iter();
    guests != Guests::None || producers.any(|group| group.keys.distribution != Keys::None)
}

fn unmet_need(scenario: &Scenario, guests: Guests, check: Check) -> Option<Need> {
    needs(check).iter().copied().find(|need| !need.is_met(scenario, guests))
}

fn needs(check: Check) -> &'static [Need] {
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
        | C::L9 => &[Need::Reports, Need::Group],
        C::RetryKeyOrder => &[Need::Reports, Need::Group, Need::Keys],
        C::NonmonotonicPoll
        | C::PausedPoll
        | C::UndetectedTruncation
        | C::DeletedUnread
        | C::ThrownOut
        | C::Overload => &[Need::Reports, Need::Consumer],
        C::IntermediateRead | C::PrecommittedRead | C::EarlyRead => {
            &[Need::Reports, Need::Consumer, Need::Transactions]
        }
        C::TornTransaction
        | C::OutcomeLie
        | C::ZombieEffect
        | C::WriteReadCycle
        | C::UnstableOffset
        | C::TransactionOrder
        | C::TimedOutTransaction
        | C::X5 => &[Need::Transactions],
        C::OverlappingHolders | C::FinishedRedelivered | C::DeliveriesExhausted | C::MissingDeadLetter => {
            &[Need::ShareGroup]
        }
        C::KeyMoved | C::WrongPartition => &[Need::Reports, Need::Keys],
        C::UnfoundedAck | C::FailedSends | C::UnavailablePartition | C::StalledProducer | C::S4 => &[Need::Reports],
        C::PollSkip | C::StalledConsumer | C::UnexplainedReset | C::UncommittedRead => &[Need::Consumer],
        C::SlowPoll => &[Need::ReportsOrPrograms, Need::Group],
        C::AbortedRead => &[Need::Consumer, Need::ReportsOrPipeline, Need::Transactions],
        C::LostCommittedOffset | C::StaleOwnerCommit | C::OverlappingOwners => &[Need::Group],
        C::UndeliveredCommit => &[Need::Wire, Need::Group],
        C::MissingOutput | C::DuplicateOutput => &[Need::Pipeline],
        C::ExactlyOnceCount | C::ExactlyOnceOrder => &[Need::Reports, Need::TransactionalWorker],
        C::CommandFailed | C::CrashLoop | C::DataRace | C::RebalanceStorm => &[Need::RealClients],
        C::InventedOutput
        | C::OutputOrder
        | C::NeedlessRepeat
        | C::OverdueCommit
        | C::ScatteredKey
        | C::VanishedRow => &[Need::Wire, Need::Pipeline],
        C::LateFailure | C::StuckCommit => &[Need::Wire],
        C::WrongAggregate => &[Need::Aggregate],
        C::Panic => &[Need::Rust],
        C::Own => &[Need::RustOrInvariant],
        _ => &[],
    }
}

impl Need {
    fn is_met(self, scenario: &Scenario, guests: Guests) -> bool {
        let mut workers = scenario.workers.iter();
        match self {
            Need::Reports => !scenario.is_judged_from_wire(),
            Need::ReportsOrPrograms => !scenario.is_judged_from_wire() || !scenario.programs.is_empty(),
            Need::Wire => scenario.is_judged_from_wire(),
            Need::ReportsOrPipeline => !scenario.is_judged_from_wire() || !scenario.pipelines.is_empty(),
            Need::Consumer => !scenario.consumers.is_empty() || Need::Group.is_met(scenario, guests),
            Need::Group => guests != Guests::None || !scenario.workers.is_empty(),
            Need::Pipeline if scenario.is_judged_from_wire() => !scenario.pipelines.is_empty(),
            Need::Pipeline => {
                guests == Guests::Rust || workers.any(|group| matches!(group.program, WorkerProgram::Transform { .. }))
            }
            Need::Aggregate => scenario.pipelines.iter().any(|pipeline| pipeline.aggregate.is_some()),
            Need::TransactionalWorker => {
                guests == Guests::Rust || workers.any(|group| group.commit == CommitMode::Transaction)
            }
            Need::Transactions => {
                guests != Guests::None
                    || workers.any(|group| group.commit == CommitMode::Transaction)
                    || scenario.producers.iter().any(|group| group.transactions.is_some())
            }
            Need::ShareGroup => guests != Guests::None || workers.any(|group| group.share.is_some()),
            Need::Keys => has_keys(scenario, guests),
            Need::RealClients => guests == Guests::RealClients,
            Need::RustOrInvariant => guests == Guests::Rust || !scenario.invariants.is_empty(),
            Need::Rust => guests == Guests::Rust,
        }
    }

    fn why(self) -> &'static str {
        match self {
            Need::Reports | Need::ReportsOrPrograms => {
                "it needs what clients report about themselves, and only their traffic is visible"
            }
            Need::Wire => "it judges only real clients, or others with `evidence = \"wire\"`",
            Need::ReportsOrPipeline => "without `[[pipelines]]`, it is not visible what clients do with records",
            Need::Consumer => "the scenario has no consumer or worker",
            Need::Group => "the scenario has no worker",
            Need::Pipeline => "no pipeline or `transform` worker says which outputs are owed",
            Need::Aggregate => "no pipeline has an `aggregate`",
            Need::TransactionalWorker => "no worker has `commit = \"transaction\"`",
            Need::Transactions => "no client uses transactions",
            Need::ShareGroup => "no worker is in a share group",
            Need::Keys => "no producer has `keys`",
            Need::RealClients => "only `trial run --exec` runs commands",
            Need::RustOrInvariant => "only a Rust test or `[[invariants]]` can define a check",
            Need::Rust => "only a Rust test has user-defined code",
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

    /// The scenarios' own tests prove that each finds what it expects, so this holds [`needs`] to the rules.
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
            let guests = if scenario.programs.is_empty() {
                Guests::None
            } else {
                Guests::RealClients
            };
            assert_eq!(Unenforced::all(&scenario, guests).next(), None, "{}", found.name);
        }
    }
}
