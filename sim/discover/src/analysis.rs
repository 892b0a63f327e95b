//! The analysis of one run, as plain data.

use std::collections::BTreeSet;

use sim_check::programs::names;
use sim_events::requests::{RequestOutcome, RequestResult};
use sim_runner::observers::observation::Refused;
use sim_scenario::scenario::Request;

use super::draft::Draft;
use super::flow::{self, Dataset, Flow, Reason};
use super::load::{self, Load};
use super::pipelines::{self, Proposal};
use super::runs::Run;
use super::{datasets, rate, topics};

const TOO_MANY_REQUESTS: u16 = 429;

#[derive(Default)]
pub(super) struct Analysis {
    /// The scenario that ran.
    pub draft: Draft,
    pub has_reached_cluster: bool,
    /// The refused connections of programs that never reached the cluster.
    pub refusals: Vec<Refused>,
    pub used_topics: BTreeSet<String>,
    pub reception: Reception,
    pub has_failure: bool,
    /// Whether a program exited that was not restarted, but would be in a later run.
    pub lacked_restart: bool,
    /// An error that a program printed for most inputs, escaped for a terminal.
    pub repeated_error: Option<String>,
    /// Whether the programs may be too slow for the default rate of records.
    pub may_be_slow: bool,
    /// Whether the run ended before the contents of some database were listed.
    pub lacks_listing: bool,
    pub datasets: Vec<Dataset>,
    pub flow: Flow,
    /// The programs that read a topic or use a server, but appear in no hop.
    pub unchecked_programs: BTreeSet<String>,
    /// The pipelines proposed for the flow. `capturing_load` is the load with the response captures that they need.
    pub proposals: Vec<Proposal>,
    pub capturing_load: Option<Load>,
    /// The indices of the draft's pipelines that did not hold.
    pub refuted: Vec<usize>,
}

/// How the service's HTTP API responded to the load.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) enum Reception {
    /// Requests were accepted, or there was no load.
    #[default]
    Accepted,
    /// Only one request was accepted. The others were probably rejected as duplicates.
    OnlyFirst,
    /// No request was accepted.
    Refused {
        /// Whether the API rejected the request itself as invalid, so that fixing the cluster would not help.
        is_invalid: bool,
        /// Whether Trial's changes to the sample request may be the cause, so that the unchanged sample may succeed.
        blames_changes: bool,
    },
}

impl Analysis {
    pub fn of(draft: &Draft, run: &Run) -> Analysis {
        let datasets = datasets::all(draft, run);
        let flow = flow::follow(&datasets);
        let mut capturing_load = draft.load.clone();
        let (accepted, _) = run.load_results();
        Analysis {
            draft: draft.clone(),
            has_reached_cluster: run.clients().any(|(_, client)| !client.steps.is_empty()),
            refusals: run
                .refusals()
                .filter(|refused| !run.has_reached_cluster(&refused.program))
                .cloned()
                .collect(),
            used_topics: run.clients().flat_map(|(_, client)| topics::used(client)).collect(),
            reception: if draft.load.is_some() {
                reception(run)
            } else {
                Reception::Accepted
            },
            has_failure: run.failure().is_some(),
            lacked_restart: !run
                .programs(|client| client.early_exit.is_some())
                .is_disjoint(&run.unrestarted),
            repeated_error: run.repeated_error(accepted.len() / 2),
            may_be_slow: rate::may_be_slow(draft, run),
            lacks_listing: run.listings(draft).any(|listing| listing.is_empty()),
            unchecked_programs: unchecked_programs(draft, run, &datasets, &flow),
            proposals: pipelines::propose(&datasets, &flow, run, capturing_load.as_mut()),
            capturing_load,
            refuted: pipelines::refuted(&draft.pipelines, run),
            datasets,
            flow,
        }
    }

    pub fn datasets_with(&self, reason: Reason) -> impl Iterator<Item = &Dataset> {
        let all = self.datasets.iter().zip(&self.flow.reasons);
        all.filter(move |(_, other)| **other == reason)
            .map(|(dataset, _)| dataset)
    }

    /// The datasets that the programs wrote to during the load.
    pub fn written(&self) -> impl Iterator<Item = &Dataset> {
        let datasets = self.datasets.iter().filter(|dataset| !dataset.rows.is_empty());
        datasets.filter(|dataset| !dataset.is_fed() && !dataset.is_preloaded && !dataset.is_internal)
    }

    /// The datasets that may have a row for each input, but contain no tracer.
    pub fn untraced(&self) -> impl Iterator<Item = &Dataset> {
        let origins = self.datasets.iter().filter(|dataset| dataset.is_fed());
        let inputs = origins
            .map(|dataset| dataset.rows.len() + dataset.controls)
            .min()
            .unwrap_or(usize::MAX);
        self.datasets_with(Reason::Untraced)
            .filter(move |dataset| dataset.rows.len().is_multiple_of(inputs))
    }

    pub fn has_omitted(&self, reason: Reason) -> bool {
        self.flow.omitted.iter().any(|omitted| omitted.reason == reason)
    }

    /// Whether some dataset received only part of the inputs.
    pub fn is_partial(&self) -> bool {
        self.has_omitted(Reason::Partial) || self.has_omitted(Reason::LateStart)
    }

    /// Whether the flow accounts for every input and every program.
    pub fn is_complete(&self) -> bool {
        !self.flow.hops.is_empty() && !self.is_partial() && self.unchecked_programs.is_empty()
    }

    /// Whether programs read topics, and all of those are empty.
    pub fn starves_consumers(&self) -> bool {
        let topics = self.datasets.iter().filter(|dataset| dataset.kind == flow::Kind::Topic);
        let mut read = topics.filter(|topic| !topic.readers.is_empty() && !topic.is_internal);
        self.datasets_with(Reason::Silent).next().is_some() && read.all(|topic| topic.rows.is_empty())
    }

    /// Whether any topic has a record, other than a framework's state.
    pub fn has_records(&self) -> bool {
        let mut topics = self.datasets.iter().filter(|dataset| dataset.kind == flow::Kind::Topic);
        topics.any(|topic| !topic.rows.is_empty() && !topic.is_internal)
    }
}

fn reception(run: &Run) -> Reception {
    let (accepted, others) = run.load_results();
    let is_repeat = |result: &&RequestResult| result.status != Some(TOO_MANY_REQUESTS);
    if accepted.len() == 1 && others.iter().any(is_repeat) {
        return Reception::OnlyFirst;
    }
    if !accepted.is_empty() {
        return Reception::Accepted;
    }
    let is_invalid = run.last_refusal().is_some_and(|result| {
        matches!(result.status, Some(400..500)) && !names::has_word(&result.body, "kafka topic broker partition")
    });
    let control = run
        .observation
        .requests
        .iter()
        .find(|result| result.name == load::CONTROL);
    let blames_changes = others.last().is_some_and(|changed| {
        control.is_none_or(|control| control.outcome == RequestOutcome::Accepted || control.status != changed.status)
    });
    Reception::Refused {
        is_invalid,
        blames_changes,
    }
}

fn unchecked_programs(draft: &Draft, run: &Run, datasets: &[Dataset], flow: &Flow) -> BTreeSet<String> {
    let mut programs = run.programs(|client| !client.calls.is_empty() && client.early_exit != Some(None));
    programs.retain(|program| program != Request::HOST && !draft.is_job(program));
    programs.extend(datasets.iter().flat_map(|dataset| &dataset.readers).cloned());
    for hop in &flow.hops {
        // In real time, the writer of a table is unknown.
        let checked = if hop.programs.is_empty() {
            &datasets[hop.from.dataset].readers
        } else {
            &hop.programs
        };
        programs = &programs - checked;
    }
    programs
}
