//! Which experiment comes next. Each starts the whole deployment, so one is chosen only if it may change the file.

use sim_runner::observers::observation::Refused;

use crate::draft::{Draft, PATIENCE, Purpose};
use crate::flow::Reason;
use crate::knowledge::Knowledge;
use crate::load::Load;
use crate::pipelines::Proposal;
use crate::records::Records;
use crate::survey::{Reception, Survey};

/// How many refused addresses are tried as a broker's.
const MOST_ADDRESSES: usize = 3;
/// How often pipelines are proposed before those that fail are reported.
const MOST_PROPOSALS: usize = 3;

pub(super) enum Experiment {
    /// Run again, with the servers, topics, inputs and restarts that the last run lacked.
    Repeat,
    /// Put a broker at this address.
    Broker(Refused),
    /// Send each change of the sample by itself, to see which one is refused.
    Probe(Load),
    /// Leave alone the values that refer to existing rows.
    KeepReferences(Load),
    /// Make other values unique. This may also make things worse.
    VaryLoad(Load),
    VaryRecords(Records),
    /// Go back to the load that showed the most hops, and check its pipelines.
    Revert,
    /// Overload the programs, to measure their throughput.
    Overload,
    /// Delay the inputs for a consumer that starts at the end of its topic.
    StartLater,
    /// Go on after the last input, for late outputs.
    Wait,
    /// Adopt the survey's pipelines and check them, perhaps with that wait.
    Check {
        waits: bool,
    },
    /// Report the refuted pipelines, and check the others without them.
    Withdraw,
}

/// `knowledge` includes what `survey` has shown. `None` ends the search.
pub(super) fn next(knowledge: &Knowledge, survey: &Survey) -> Option<Experiment> {
    if let Some(experiment) = surroundings(knowledge, survey).or_else(|| inputs(knowledge, survey)) {
        return Some(experiment);
    }
    if knowledge.has_better_fallback(survey) {
        return Some(Experiment::Revert);
    }
    if matches!(survey.reception, Reception::Refused { .. }) {
        return None;
    }
    timing(knowledge, survey).or_else(|| checks(knowledge, survey))
}

/// Gives the programs what they need to start.
fn surroundings(knowledge: &Knowledge, survey: &Survey) -> Option<Experiment> {
    let (draft, ran) = (&knowledge.draft, &survey.draft);
    if draft.hosts != ran.hosts || draft.load != ran.load || survey.lacked_restart {
        return Some(Experiment::Repeat);
    }
    if matches!(survey.reception, Reception::Refused { is_invalid: true, .. }) {
        return None;
    }
    let lacked_topics = !(&draft.topics - &ran.topics).is_subset(&survey.used_topics);
    // If a consumer works already, or every send fails, the new topics can wait for the run that checks the flow.
    let is_flow_known = survey
        .flow
        .hops
        .iter()
        .any(|hop| !hop.is_first || has_failed_sends(survey));
    if lacked_topics && !(is_flow_known && draft.pipelines.is_empty())
        || draft.inputs != ran.inputs
        || draft.records != ran.records
        || draft.share_groups != ran.share_groups
        || draft.topic_settings.unpartitioned != ran.topic_settings.unpartitioned
    {
        return Some(Experiment::Repeat);
    }
    let tried = &knowledge.tried.brokers;
    // Where one program had an unusual address, another may have too.
    if (!survey.has_reached_cluster || !tried.is_empty()) && tried.len() < MOST_ADDRESSES {
        let is_new = |refused: &&Refused| !tried.contains(&(refused.host.clone(), refused.port));
        if let Some(refused) = survey.refusals.iter().find(is_new) {
            return Some(Experiment::Broker(refused.clone()));
        }
    }
    let has_no_result = survey.flow.hops.is_empty() && survey.written().next().is_none();
    (has_no_result && was_unprepared(draft, ran)).then_some(Experiment::Repeat)
}

fn has_failed_sends(survey: &Survey) -> bool {
    !survey.has_records() && survey.repeated_error.is_some()
}

/// Whether inputs may have been sent before their topics or consumers were there.
fn was_unprepared(draft: &Draft, ran: &Draft) -> bool {
    draft.consumers != ran.consumers || draft.topics != ran.topics
}

/// Finds inputs that are accepted, and that can be traced.
fn inputs(knowledge: &Knowledge, survey: &Survey) -> Option<Experiment> {
    if knowledge.tried.variations {
        return None;
    }
    let has_written = survey.written().next().is_some();
    let Some(load) = &knowledge.draft.load else {
        if !survey.flow.hops.is_empty() || !has_written && !knowledge.tried.wait {
            return None;
        }
        return knowledge.draft.records.with_other_ids().map(Experiment::VaryRecords);
    };
    if let Reception::Refused { blames_changes, .. } = survey.reception {
        if !blames_changes || knowledge.tried.probe {
            return None;
        }
        return load.probe().map(Experiment::Probe);
    }
    let preloaded = Vec::from_iter(survey.places_with(Reason::Preloaded));
    if let Some(load) = preloaded.iter().find_map(|place| load.keeping_references_to(place)) {
        return Some(Experiment::KeepReferences(load));
    }
    let mut candidates = Vec::new();
    if survey.reception == Reception::OnlyFirst {
        candidates.extend(load.widened());
    }
    if survey.has_omitted(Reason::AllFailed) {
        candidates.extend(load.unchanged());
    }
    candidates.extend(survey.untraced().find_map(|place| load.tracing(place, &preloaded)));
    if has_written && survey.flow.hops.is_empty() && survey.flow.omitted.is_empty() {
        candidates.extend(load.widened());
    }
    candidates.into_iter().next().map(Experiment::VaryLoad)
}

/// Finds a rate and a start at which no input is left behind.
fn timing(knowledge: &Knowledge, survey: &Survey) -> Option<Experiment> {
    let (draft, ran) = (&knowledge.draft, &survey.draft);
    if survey.may_be_slow && !survey.has_failure && !knowledge.tried.overload {
        Some(Experiment::Overload)
    } else if was_unprepared(draft, ran) || draft.rate != ran.rate {
        // Pipelines from such a run would have to be revised.
        let is_distorted = survey.flow.hops.is_empty() || survey.is_partial() || survey.lacks_listing;
        is_distorted.then_some(Experiment::Repeat)
    } else {
        (survey.has_omitted(Reason::LateStart) && !draft.starts_late).then_some(Experiment::StartLater)
    }
}

/// Finds pipelines that hold. A run that checks them has more inputs, and may show more of the flow.
fn checks(knowledge: &Knowledge, survey: &Survey) -> Option<Experiment> {
    let waits = may_have_late_outputs(knowledge, survey);
    if has_better_pipelines(knowledge, survey) {
        Some(Experiment::Check { waits })
    } else if !survey.refuted.is_empty() {
        Some(Experiment::Withdraw)
    } else {
        waits.then_some(Experiment::Wait)
    }
}

fn has_better_pipelines(knowledge: &Knowledge, survey: &Survey) -> bool {
    let current = &knowledge.draft.pipelines;
    if survey.proposals.is_empty() || current.is_empty() {
        return !survey.proposals.is_empty();
    }
    let is_final = knowledge.tried.proposals >= MOST_PROPOSALS || current.iter().any(|pipeline| pipeline.has_failed);
    if is_final || survey.lacks_listing || survey.proposals == *current {
        return false;
    }
    let has_caught_up = knowledge.basis.is_partial() && !survey.is_partial();
    // More inputs may reach another outcome, as when stock runs out.
    let ends = |proposals: &[Proposal]| proposals.iter().map(|proposal| proposal.ends.len()).sum::<usize>();
    !survey.refuted.is_empty() || ends(&survey.proposals) > ends(current) || has_caught_up
}

fn may_have_late_outputs(knowledge: &Knowledge, survey: &Survey) -> bool {
    if knowledge.tried.wait || survey.is_complete() || survey.places.iter().all(|place| place.rows.is_empty()) {
        return false;
    }
    // The run that checked the pipelines has waited in vain for all of `settle`.
    if survey.lacks_listing && !knowledge.draft.pipelines.is_empty() {
        return false;
    }
    if survey.flow.hops.is_empty() {
        return !survey.has_failure;
    }
    // A long run shows the late outputs of its first inputs anyway.
    let is_long = knowledge.draft.length(Purpose::File) > PATIENCE;
    survey.is_partial() || !has_failed_sends(survey) && !is_long
}
