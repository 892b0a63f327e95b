//! The state of the search: everything learned from the runs so far.

use std::collections::BTreeSet;
use std::rc::Rc;

use broker_core::protocol::ApiKey;
use sim_check::programs::names;
use sim_runner::observers::observation::Client;
use sim_scenario::scenario::Request;

use super::analysis::Analysis;
use super::draft::Draft;
use super::flow::Kind;
use super::load::{self, Load};
use super::rate;
use super::records::Records;
use super::runs::Run;
use super::topics::TopicUse;

#[derive(Clone, Default)]
pub(super) struct Knowledge {
    /// The best scenario so far.
    pub draft: Draft,
    /// The latest analysis that agrees with the draft's pipelines.
    pub basis: Rc<Analysis>,
    pub topics: TopicUse,
    /// The state to revert to if giving other fields of the inputs unique values reveals no more hops.
    pub fallback: Option<Box<Knowledge>>,
    pub tried: Tried,
}

/// The experiments that were already tried, and need not be repeated.
#[derive(Clone, Default)]
pub(super) struct Tried {
    pub brokers: BTreeSet<(String, u16)>,
    /// Whether `Experiment::Probe` found that none of Trial's changes made the API reject the sample request.
    pub probe: bool,
    /// Whether giving other fields of the inputs unique values was tried without success.
    pub variations: bool,
    pub overload: bool,
    pub wait: bool,
    /// How many sets of pipelines were adopted.
    pub proposals: usize,
}

impl Knowledge {
    /// Analyzes a run of the draft, and adds to the draft everything that the programs turned out to need.
    pub fn learn(&mut self, run: &Run) -> Rc<Analysis> {
        let analysis = Rc::new(Analysis::of(&self.draft, run));
        let draft = &mut self.draft;
        for refused in run.refusals() {
            draft.hosts.serve(&refused.program, &refused.host, refused.port);
            draft.hosts.add_http_stub(&refused.host, refused.port);
        }
        draft.hosts.admit_clients(|program| run.output(program));
        draft
            .topic_settings
            .unpartitioned
            .extend(overpartitioned(&analysis.draft, run));
        let feeds_itself = draft.inputs.is_empty() && !analysis.flow.hops.is_empty();
        let needs_records = matches!(draft.records, Records::File { .. }) || draft.load.is_none() && !feeds_itself;
        self.topics
            .learn(&Vec::from_iter(run.observation.clients.values()), needs_records, draft);
        learn_programs(draft, run, &analysis);
        learn_inputs(draft, run, &analysis);
        draft.caveats.lacks_records = !analysis.has_records();
        draft.caveats.starves_consumers = analysis.starves_consumers();
        let ends = analysis.proposals.iter().map(|proposal| &proposal.ends);
        let agrees = ends.eq(draft.pipelines.iter().map(|proposal| &proposal.ends)) && !self.basis.is_partial();
        if draft.pipelines.is_empty() || agrees {
            self.basis = Rc::clone(&analysis);
        }
        analysis
    }

    /// Copies the pipelines that an analysis proposes into the draft.
    pub fn adopt(&mut self, analysis: &Rc<Analysis>) {
        self.draft.pipelines.clone_from(&analysis.proposals);
        self.draft.load.clone_from(&analysis.capturing_load);
        self.basis = Rc::clone(analysis);
        self.fallback = None;
        self.tried.proposals += 1;
    }

    pub fn replace_load(&mut self, load: Load) {
        self.draft.load = Some(load);
        self.forget_results();
    }

    pub fn replace_records(&mut self, records: Records) {
        self.draft.records = records;
        self.forget_results();
    }

    /// Discards the results that depend on the inputs, since different inputs may take another path at another speed.
    fn forget_results(&mut self) {
        self.draft.pipelines.clear();
        self.tried.overload = false;
        self.tried.wait = false;
    }

    pub fn has_better_fallback(&self, analysis: &Analysis) -> bool {
        self.fallback
            .as_ref()
            .is_some_and(|fallback| fallback.basis.flow.hops.len() >= analysis.flow.hops.len())
    }

    /// Saves the current state as the fallback, if its analysis shows the most hops so far.
    pub fn keep_fallback(&mut self, analysis: &Rc<Analysis>) {
        if !analysis.flow.hops.is_empty() && !self.has_better_fallback(analysis) {
            let mut fallback = self.clone();
            fallback.adopt(analysis);
            fallback.tried.variations = true;
            self.fallback = Some(Box::new(fallback));
        }
    }

    pub fn revert(&mut self) {
        if let Some(fallback) = self.fallback.take() {
            *self = *fallback;
        }
    }
}

/// Learns which request shows that each consumer is ready, and which programs only generate inputs.
fn learn_programs(draft: &mut Draft, run: &Run, analysis: &Analysis) {
    for (name, client) in run.clients() {
        draft.share_groups.extend(client.share_groups.iter().cloned());
        // A consumer's readiness cannot depend on a topic that is only created by the first request.
        let is_early = |topic: &String| draft.topics.contains(topic) || !is_created_late(topic, run);
        let mut fetches = [ApiKey::ShareFetch, ApiKey::Fetch].into_iter();
        if let Some(fetch) = fetches.find(|api| client.steps.contains_key(api))
            && client.reads.iter().any(|(topic, _)| is_early(topic))
        {
            let api = standby_request(draft, name, client).unwrap_or(fetch);
            draft.consumers.insert(name.to_owned(), api);
        }
    }
    let first_hops = analysis.flow.hops.iter().filter(|hop| hop.is_first);
    let writers = first_hops.flat_map(|hop| &analysis.datasets[hop.from.dataset].rows[0].writers);
    // A program that uses a database is no generator: it may be an outbox relay, which must finish its work.
    let isolated = run.programs(|client| client.reads.is_empty() && client.calls.is_empty());
    let is_generator = |program: &&String| isolated.contains(*program) && run.callers(program).is_empty();
    if !draft.is_real_time || draft.load.is_none() {
        draft.generators.extend(writers.filter(is_generator).cloned());
    }
}

/// Learns the values that requests pass to each other, a sustainable request rate, and the fields of guessed records.
fn learn_inputs(draft: &mut Draft, run: &Run, analysis: &Analysis) {
    if let Some(load) = &mut draft.load {
        load.link(&run.observation.requests);
    }
    // Leave the inputs alone if a dependency was missing, since that explains a failure or a delay better.
    if draft.hosts != analysis.draft.hosts || !draft.pipelines.is_empty() {
        return;
    }
    if draft.load.is_some() && draft.rate.is_none() && !analysis.flow.hops.is_empty() {
        // An auto-commit up to 5 s late understates the throughput, so trust only a figure below half the load's rate.
        let mut throughput = rate::request_throughput(run).filter(|throughput| throughput * 2.0 < load::RATE);
        if analysis.is_partial() {
            throughput = throughput.or_else(|| rate::relay_throughput(run));
        }
        draft.rate = throughput.and_then(rate::sustainable);
    }
    if !analysis.draft.inputs.is_empty() {
        let failures = run
            .clients()
            .filter_map(|(_, client)| client.early_exit.as_ref()?.as_ref());
        draft
            .records
            .learn(&Vec::from_iter(failures), unmatched_fields(analysis));
    }
}

/// The topics that were assumed to have several partitions, but whose readers only read partition 0, relying on Kafka's
/// default of one.
fn overpartitioned(draft: &Draft, run: &Run) -> BTreeSet<String> {
    let settings = &draft.topic_settings;
    let is_member = |client: &Client| {
        let joins = [ApiKey::JoinGroup, ApiKey::ConsumerGroupHeartbeat, ApiKey::ShareFetch];
        joins.iter().any(|api| client.steps.contains_key(api))
    };
    let is_overpartitioned = |topic: &&String| {
        // Ignore group members, which read what they are assigned, and programs that exited, perhaps before reaching
        // other partitions.
        let readers = run
            .clients()
            .filter(|(_, client)| !is_member(client) && client.early_exit.is_none());
        let reads = readers
            .flat_map(|(_, client)| &client.reads)
            .filter(|(name, _)| name == *topic);
        let highest_read = reads.map(|(_, partition)| *partition).max();
        highest_read == Some(0) && settings.partitions(topic).is_none() && settings.assumed_partitions(topic) > 1
    };
    draft.topics.iter().filter(is_overpartitioned).cloned().collect()
}

/// The heartbeat API that signals readiness if a program has more instances than partitions, since the standby
/// instances never fetch.
fn standby_request(draft: &Draft, name: &str, client: &Client) -> Option<ApiKey> {
    let count = draft.hosts.programs.iter().find(|program| program.name == name)?.count;
    let partitions = |topic: &str| {
        draft
            .topic_settings
            .partitions(topic)
            .unwrap_or_else(|| draft.topic_settings.assumed_partitions(topic))
    };
    if count == 1 || client.reads.iter().any(|(topic, _)| partitions(topic) >= count) {
        return None;
    }
    let mut heartbeats = [ApiKey::ConsumerGroupHeartbeat, ApiKey::Heartbeat].into_iter();
    heartbeats.find(|api| client.steps.contains_key(api))
}

fn is_created_late(topic: &str, run: &Run) -> bool {
    let senders = run.clients().filter(|(name, _)| *name == Request::HOST);
    let calls = senders.flat_map(|(_, client)| client.calls.values());
    let first_request = calls.map(|step| step.first).min();
    let mut creators = run.clients().filter(|(_, client)| client.created.contains(topic));
    creators.all(|(_, client)| {
        let creation = client.steps.get(&ApiKey::CreateTopics);
        creation
            .zip(first_request)
            .is_some_and(|(step, request)| request < step.first)
    })
}

/// Guesses the fields that the input records lack from those of the service's output, where a missing field may show up
/// as null or 0.
fn unmatched_fields(analysis: &Analysis) -> Vec<String> {
    if !analysis.flow.hops.is_empty() {
        return Vec::new();
    }
    let output = analysis
        .written()
        .find(|dataset| dataset.kind == Kind::Topic && !names::is_failure(&dataset.name));
    let value = output.and_then(|dataset| dataset.rows[0].get("value"));
    let object: Option<serde_json::Map<_, _>> = value.and_then(|value| serde_json::from_slice(value).ok());
    object.into_iter().flatten().map(|(name, _)| name).collect()
}
