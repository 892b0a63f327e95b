//! Chooses the next experiment. Each one starts the whole deployment, so it is only chosen if it may change the
//! resulting scenario.

use sim_runner::observers::observation::Refused;

use crate::analysis::{Analysis, Reception};
use crate::draft::{Draft, LATE_OUTPUT_WAIT, Purpose};
use crate::flow::Reason;
use crate::knowledge::Knowledge;
use crate::load::Load;
use crate::pipelines::Proposal;
use crate::records::Records;

/// The maximum number of refused addresses at which a broker is tried.
const MAX_ADDRESSES: usize = 3;
/// The maximum number of times that pipelines are proposed before the failing ones are reported.
const MAX_PROPOSALS: usize = 3;

pub(super) enum Experiment {
    /// Run again, with the servers, topics, inputs and restarts that the last run lacked.
    Repeat,
    /// Put a broker at this address.
    Broker(Refused),
    /// Send each change to the sample request separately, to see which one is rejected.
    Probe(Load),
    /// Stop changing the values that refer to existing rows.
    KeepReferences(Load),
    /// Give other fields of the request unique values. This may reveal more hops, or fewer.
    VaryLoad(Load),
    VaryRecords(Records),
    /// Go back to the load that showed the most hops, and check its pipelines.
    Revert,
    /// Overload the programs, to measure their throughput.
    Overload,
    /// Delay the inputs for a consumer that starts at the end of its topic.
    StartLater,
    /// Keep running after the last input, to catch late outputs.
    Wait,
    /// Adopt the proposed pipelines and check them. With `waits`, also wait for late outputs.
    Check {
        waits: bool,
    },
    /// Report the refuted pipelines, and check the others without them.
    Withdraw,
}

/// The next experiment, or `None` to end the search. `knowledge` must already include `analysis`.
pub(super) fn next(knowledge: &Knowledge, analysis: &Analysis) -> Option<Experiment> {
    if let Some(experiment) = setup(knowledge, analysis).or_else(|| inputs(knowledge, analysis)) {
        return Some(experiment);
    }
    if knowledge.has_better_fallback(analysis) {
        return Some(Experiment::Revert);
    }
    if matches!(analysis.reception, Reception::Refused { .. }) {
        return None;
    }
    timing(knowledge, analysis).or_else(|| checks(knowledge, analysis))
}

/// An experiment that gives the programs what they need to start, if any is missing.
fn setup(knowledge: &Knowledge, analysis: &Analysis) -> Option<Experiment> {
    let (draft, ran) = (&knowledge.draft, &analysis.draft);
    if draft.hosts != ran.hosts || draft.load != ran.load || analysis.lacked_restart {
        return Some(Experiment::Repeat);
    }
    if matches!(analysis.reception, Reception::Refused { is_invalid: true, .. }) {
        return None;
    }
    let lacked_topics = !(&draft.topics - &ran.topics).is_subset(&analysis.used_topics);
    // If a consumer works already, or every send fails, the new topics can wait for the run that checks the flow.
    let is_flow_known = analysis
        .flow
        .hops
        .iter()
        .any(|hop| !hop.is_first || has_failed_sends(analysis));
    if lacked_topics && !(is_flow_known && draft.pipelines.is_empty())
        || draft.inputs != ran.inputs
        || draft.records != ran.records
        || draft.share_groups != ran.share_groups
        || draft.topic_settings.unpartitioned != ran.topic_settings.unpartitioned
    {
        return Some(Experiment::Repeat);
    }
    let tried = &knowledge.tried.brokers;
    // Try a broker at a refused address. Keep trying once one was tried, since other programs may use unusual addresses
    // too.
    if (!analysis.has_reached_cluster || !tried.is_empty()) && tried.len() < MAX_ADDRESSES {
        let is_new = |refused: &&Refused| !tried.contains(&(refused.host.clone(), refused.port));
        if let Some(refused) = analysis.refusals.iter().find(is_new) {
            return Some(Experiment::Broker(refused.clone()));
        }
    }
    let has_no_result = analysis.flow.hops.is_empty() && analysis.written().next().is_none();
    (has_no_result && was_unprepared(draft, ran)).then_some(Experiment::Repeat)
}

fn has_failed_sends(analysis: &Analysis) -> bool {
    !analysis.has_records() && analysis.repeated_error.is_some()
}

/// Whether inputs may have been sent before their topics existed or their consumers were ready.
fn was_unprepared(draft: &Draft, ran: &Draft) -> bool {
    draft.consumers != ran.consumers || draft.topics != ran.topics
}

/// An experiment that looks for inputs that are accepted and can be traced.
fn inputs(knowledge: &Knowledge, analysis: &Analysis) -> Option<Experiment> {
    if knowledge.tried.variations {
        return None;
    }
    let has_written = analysis.written().next().is_some();
    let Some(load) = &knowledge.draft.load else {
        if !analysis.flow.hops.is_empty() || !has_written && !knowledge.tried.wait {
            return None;
        }
        return knowledge.draft.records.with_other_ids().map(Experiment::VaryRecords);
    };
    if let Reception::Refused { blames_changes, .. } = analysis.reception {
        if !blames_changes || knowledge.tried.probe {
            return None;
        }
        return load.probe().map(Experiment::Probe);
    }
    let preloaded = Vec::from_iter(analysis.datasets_with(Reason::Preloaded));
    if let Some(load) = preloaded.iter().find_map(|dataset| load.keeping_references_to(dataset)) {
        return Some(Experiment::KeepReferences(load));
    }
    let mut candidates = Vec::new();
    if analysis.reception == Reception::OnlyFirst {
        candidates.extend(load.widened());
    }
    if analysis.has_omitted(Reason::AllFailed) {
        candidates.extend(load.unchanged());
    }
    candidates.extend(
        analysis
            .untraced()
            .find_map(|dataset| load.tracing(dataset, &preloaded)),
    );
    if has_written && analysis.flow.hops.is_empty() && analysis.flow.omitted.is_empty() {
        candidates.extend(load.widened());
    }
    candidates.into_iter().next().map(Experiment::VaryLoad)
}

/// An experiment that looks for a rate and a start time at which no input is missed.
fn timing(knowledge: &Knowledge, analysis: &Analysis) -> Option<Experiment> {
    let (draft, ran) = (&knowledge.draft, &analysis.draft);
    if analysis.may_be_slow && !analysis.has_failure && !knowledge.tried.overload {
        Some(Experiment::Overload)
    } else if was_unprepared(draft, ran) || draft.rate != ran.rate {
        // Repeat only if the wrong setup may have hidden part of the flow, which would yield wrong pipelines.
        let is_distorted = analysis.flow.hops.is_empty() || analysis.is_partial() || analysis.lacks_listing;
        is_distorted.then_some(Experiment::Repeat)
    } else {
        (analysis.has_omitted(Reason::LateStart) && !draft.starts_late).then_some(Experiment::StartLater)
    }
}

/// An experiment that looks for pipelines that hold. A run that checks them has more inputs, and may reveal more of the
/// flow.
fn checks(knowledge: &Knowledge, analysis: &Analysis) -> Option<Experiment> {
    let waits = may_have_late_outputs(knowledge, analysis);
    if has_better_pipelines(knowledge, analysis) {
        Some(Experiment::Check { waits })
    } else if !analysis.refuted.is_empty() {
        Some(Experiment::Withdraw)
    } else {
        waits.then_some(Experiment::Wait)
    }
}

fn has_better_pipelines(knowledge: &Knowledge, analysis: &Analysis) -> bool {
    let current = &knowledge.draft.pipelines;
    if analysis.proposals.is_empty() || current.is_empty() {
        return !analysis.proposals.is_empty();
    }
    let is_final = knowledge.tried.proposals >= MAX_PROPOSALS || current.iter().any(|pipeline| pipeline.has_failed);
    if is_final || analysis.lacks_listing || analysis.proposals == *current {
        return false;
    }
    let has_caught_up = knowledge.basis.is_partial() && !analysis.is_partial();
    // A longer run may reveal another outcome, for example when stock runs out.
    let ends = |proposals: &[Proposal]| proposals.iter().map(|proposal| proposal.ends.len()).sum::<usize>();
    !analysis.refuted.is_empty() || ends(&analysis.proposals) > ends(current) || has_caught_up
}

fn may_have_late_outputs(knowledge: &Knowledge, analysis: &Analysis) -> bool {
    if knowledge.tried.wait || analysis.is_complete() || analysis.datasets.iter().all(|dataset| dataset.rows.is_empty())
    {
        return false;
    }
    // The run that checked the pipelines has already waited for the whole `settle` time, in vain.
    if analysis.lacks_listing && !knowledge.draft.pipelines.is_empty() {
        return false;
    }
    if analysis.flow.hops.is_empty() {
        return !analysis.has_failure;
    }
    // A long run shows the late outputs of its first inputs anyway.
    let is_long = knowledge.draft.length(Purpose::File) > LATE_OUTPUT_WAIT;
    analysis.is_partial() || !has_failed_sends(analysis) && !is_long
}
