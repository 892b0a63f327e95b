//! Assigns stable identities to the findings about real programs.
//!
//! Projects commit these identity strings in `known-findings.toml`. An identity includes the finding's failed step.
//! When a release renames a step, the old name is kept too, so that an accepted finding does not show up as new.

mod libraries;
mod pipelines;

use core::cmp::Reverse;

use reports::findings::{Harm, Identity};
use reports::summary::AllowedCount;
use sim_check::{Distinct, FailedStep};
use sim_events::checks::{Check, Clause, Finding, Word};
use sim_events::history::SimTime;
use sim_runner::trial::outcome::{Judgement, Occurrence, Outcome, identified};
use sim_scenario::scenario::{ProducerGroup, Scenario};
use sim_world::world::Report;

/// Records the identity of each finding that failed the trial. If the scenario records a failure, focuses the outcome
/// on that finding.
pub(super) fn identify(outcome: &mut Outcome, scenario: &Scenario, distinct: &[Distinct], report: &Report) {
    if outcome.judgement.word != Word::Violation {
        return;
    }
    // `distinct` lacks the findings of a few rules about the cluster, so add those from the outcome.
    let is_listed = |kept: &Finding| distinct.iter().any(|one| one.finding.signature() == kept.signature());
    let unlisted = outcome.findings.kept().iter().filter(|kept| !is_listed(kept));
    let mut all = Vec::from_iter(distinct.iter().map(|one| (&one.finding, Some(one))));
    all.extend(unlisted.map(|finding| (finding, None)));
    all.retain(|(finding, _)| {
        Judgement::is_failed_by(scenario, finding) && !scenario.allow.iter().any(|id| id == finding.check.id())
    });
    all.sort_by_key(|(finding, _)| (finding.at.time, finding.at.step, finding.check));

    let mut occurrences: Vec<Occurrence> = Vec::new();
    for (finding, distinct) in all {
        let mut about = identified(identity(scenario, finding, distinct));
        if occurrences
            .iter()
            .any(|earlier| earlier.about.identity == about.identity)
        {
            continue;
        }
        let fault = nearest_fault(report, distinct.map_or(finding.at.time, |one| one.time));
        about.signature = finding.signature();
        about.former_step = distinct.and_then(|one| former_step(scenario, one));
        about.harm = match distinct.and_then(|one| one.pipeline) {
            Some(index) if pipelines::is_bookkeeping(&scenario.pipelines, index) => Harm::Bookkeeping,
            _ => harm(finding.check),
        };
        about.fault = fault.map(|index| outcome.plan[index].fault.entry().key.name.to_owned());
        about.library_bug = distinct.and_then(|one| libraries::known_bug(one, outcome.observation.as_ref()?));
        // Prefer the fault recorded in the scenario's `failure`: only the hunt that derived the fault knew its kind.
        if let Some(failure) = &scenario.failure
            && failure.finding.as_ref().is_some_and(|title| about.has_title(title))
        {
            about.fault = failure.fault.clone().or(about.fault);
        }
        let finding = Some(finding.clone());
        occurrences.push(Occurrence { about, finding, fault });
    }
    outcome.identities.all = occurrences;
    if let Some(title) = scenario.failure.as_ref().and_then(|failure| failure.finding.as_ref()) {
        outcome.focus(scenario, title);
    }
}

fn identity(scenario: &Scenario, finding: &Finding, distinct: Option<&Distinct>) -> Identity {
    let mut identity = Identity {
        check: finding.check.name().to_owned(),
        step: match (distinct.and_then(|one| one.step.as_ref()), finding.clause) {
            (Some(step), _) => words(step),
            // Identify a lost write by the setting that allowed the loss, since that is what an engineer would change.
            (None, Some(clause)) if finding.check == Check::LostWrite && clause != Clause::AfterLoss => {
                AllowedCount::reason(clause.sentence()).to_owned()
            }
            (None, _) if finding.shape.is_empty() => words(&FailedStep::Unseen),
            (None, _) => finding.shape.clone(),
        },
        ..Identity::default()
    };
    let Some(distinct) = distinct else { return identity };
    identity.pipeline = distinct
        .pipeline
        .map(|index| pipelines::name(&scenario.pipelines, index));
    identity.program = distinct.program.as_ref().map(|name| service(scenario, name).to_owned());
    // These findings are the same bug with or without a fault, so their step is not marked as fault-free. Otherwise the
    // identity would change when shrinking removes the last fault.
    let is_self_explanatory = finding.check == Check::CommandFailed
        || distinct.step.is_none()
            && distinct.pipeline.is_none()
            && !matches!(finding.check, Check::Own | Check::StuckCommit);
    if !distinct.follows_fault && !is_self_explanatory {
        identity.step += &without_fault(scenario);
    }
    identity
}

/// The finding's step as an earlier release named it, which `known-findings.toml` may still use.
fn former_step(scenario: &Scenario, distinct: &Distinct) -> Option<String> {
    let (step, follows_fault) = distinct.former.as_ref()?;
    let mut step = words(step);
    if !follows_fault {
        step += &without_fault(scenario);
    }
    Some(step)
}

fn without_fault(scenario: &Scenario) -> String {
    let mut text = ", without a fault".to_owned();
    for kind in odd_inputs(scenario) {
        text += &format!(", with {kind}");
    }
    text
}

/// The service that a program belongs to. Compose files often list instances as `worker-1` and `worker-2`. If these
/// have the same command, both map to `worker`.
fn service<'a>(scenario: &Scenario, name: &'a str) -> &'a str {
    fn stem(name: &str) -> &str {
        name.trim_end_matches(|letter: char| letter.is_ascii_digit())
            .trim_end_matches(['-', '_'])
    }
    let programs = scenario.programs.iter();
    let alike = Vec::from_iter(programs.filter(|program| stem(&program.name) == stem(name)));
    match &alike[..] {
        [first, _, ..] if alike.iter().all(|other| other.command == first.command) => stem(name),
        _ => name,
    }
}

fn words(step: &FailedStep) -> String {
    let words = match step {
        FailedStep::Call { server, operation } => {
            return format!("{} to {server} failed", operation.as_deref().unwrap_or("a call"));
        }
        FailedStep::Exit(Some(exception)) => return format!("exit with {exception}"),
        FailedStep::Repeats(api) => return format!("repeats {api}"),
        FailedStep::Exit(None) => "exit",
        FailedStep::Produce => "Produce failed",
        FailedStep::AckedOutputLost => "acknowledged output lost",
        FailedStep::Abort => "transaction aborted",
        FailedStep::OffsetsNotSent => "TxnOffsetCommit never sent",
        FailedStep::Consume => "a request to Kafka failed",
        FailedStep::Crash => "crash",
        FailedStep::Shutdown => "shutdown",
        FailedStep::Rebalance => "rebalance",
        FailedStep::RedeliveryAfterExit => "redelivery after an exit",
        FailedStep::Redelivery => "redelivery",
        FailedStep::NotReceived => "never received",
        FailedStep::FileWrite => "file write lost",
        FailedStep::ThreadStall => "thread stalled",
        FailedStep::Backlog => "backlog",
        FailedStep::Reset => "skipped by a reset",
        FailedStep::EarlyCommit => "committed before its output",
        FailedStep::EarlyReply => "accepted before its output",
        FailedStep::Removed => "stored and then removed",
        FailedStep::StoppedWriting => "stopped writing",
        FailedStep::StoppedFetching => "stopped fetching",
        FailedStep::OnlyFetches => "fetches without processing",
        FailedStep::Unseen => "no step failed",
    };
    words.to_owned()
}

/// The kinds of unusual records that the scenario sends. In an identity, they take the place of a fault.
fn odd_inputs(scenario: &Scenario) -> impl Iterator<Item = &'static str> {
    let is_sent = |share: fn(&ProducerGroup) -> Option<f64>| {
        let mut shares = scenario.producers.iter().filter_map(share);
        shares.any(|share| share > 0.0)
    };
    let kinds = [
        is_sent(|group| Some(group.tombstones)).then_some("tombstones"),
        is_sent(|group| Some(group.odd.as_ref()?.missing_keys)).then_some("missing keys"),
        is_sent(|group| Some(group.odd.as_ref()?.duplicates)).then_some("duplicates"),
        is_sent(|group| Some(group.odd.as_ref()?.unparsable)).then_some("unparsable values"),
        is_sent(|group| Some(group.odd.as_ref()?.large)).then_some("large values"),
        is_sent(|group| group.transactions.as_ref().and(Some(1.0))).then_some("offset gaps"),
    ];
    kinds.into_iter().flatten()
}

fn harm(check: Check) -> Harm {
    use Check as C;
    match check {
        C::MissingOutput
        | C::VanishedRow
        | C::LostWrite
        | C::PollSkip
        | C::DeliveriesExhausted
        | C::MissingDeadLetter => Harm::Lost,
        C::DuplicateOutput | C::Duplicate | C::NeedlessRepeat => Harm::Doubled,
        C::WrongAggregate | C::InventedOutput | C::OutputOrder | C::AbortedRead | C::TornTransaction | C::Own => {
            Harm::Wrong
        }
        C::StalledConsumer | C::CrashLoop | C::CommandFailed | C::SlowPoll | C::RebalanceStorm | C::L5 => Harm::Stall,
        C::LateFailure | C::StuckCommit => Harm::Stall,
        _ => Harm::Protocol,
    }
}

/// The index of the newest fault that was active at `time`, or else of the last one that had ended by then.
fn nearest_fault(report: &Report, time: SimTime) -> Option<usize> {
    let faults = report.faults.iter().enumerate();
    let begun = faults.filter(|(_, fault)| fault.fired && fault.from <= time);
    let nearest = begun.min_by_key(|(_, fault)| (time.since(fault.to.max(fault.from)), Reverse(fault.from)));
    nearest.map(|(index, _)| index)
}
