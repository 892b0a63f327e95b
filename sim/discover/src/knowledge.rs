//! What the runs so far have established.

use std::collections::BTreeSet;
use std::rc::Rc;

use broker_core::protocol::ApiKey;
use sim_check::programs::names;
use sim_runner::observers::observation::Client;
use sim_scenario::scenario::Request;

use super::draft::Draft;
use super::flow::Kind;
use super::load::{self, Load};
use super::rate;
use super::records::Records;
use super::runs::Run;
use super::survey::Survey;
use super::topics::TopicUse;

#[derive(Clone, Default)]
pub(super) struct Knowledge {
    /// The best scenario so far.
    pub draft: Draft,
    /// The latest survey that agrees with its pipelines.
    pub basis: Rc<Survey>,
    pub topics: TopicUse,
    /// What to return to if other unique values show no more hops.
    pub fallback: Option<Box<Knowledge>>,
    pub tried: Tried,
}

/// The experiments that need not be repeated.
#[derive(Clone, Default)]
pub(super) struct Tried {
    pub brokers: BTreeSet<(String, u16)>,
    /// A probe that blamed none of Trial's changes.
    pub probe: bool,
    /// Other unique values, which did not help.
    pub variations: bool,
    pub overload: bool,
    pub wait: bool,
    /// How many sets of pipelines were adopted.
    pub proposals: usize,
}

impl Knowledge {
    /// Surveys a run of the draft, and adds everything that the programs turned out to need.
    pub fn learn(&mut self, run: &Run) -> Rc<Survey> {
        let survey = Rc::new(Survey::of(&self.draft, run));
        let draft = &mut self.draft;
        for refused in run.refusals() {
            draft.hosts.serve(&refused.program, &refused.host, refused.port);
            draft.hosts.stand_in(&refused.host, refused.port);
        }
        draft.hosts.admit_clients(|program| run.output(program));
        draft
            .topic_settings
            .unpartitioned
            .extend(overpartitioned(&survey.draft, run));
        let feeds_itself = draft.inputs.is_empty() && !survey.flow.hops.is_empty();
        let needs_records = matches!(draft.records, Records::File { .. }) || draft.load.is_none() && !feeds_itself;
        self.topics
            .learn(&Vec::from_iter(run.observation.clients.values()), needs_records, draft);
        learn_programs(draft, run, &survey);
        learn_inputs(draft, run, &survey);
        draft.caveats.lacks_records = !survey.has_records();
        draft.caveats.starves_consumers = survey.starves_consumers();
        let ends = survey.proposals.iter().map(|proposal| &proposal.ends);
        let agrees = ends.eq(draft.pipelines.iter().map(|proposal| &proposal.ends)) && !self.basis.is_partial();
        if draft.pipelines.is_empty() || agrees {
            self.basis = Rc::clone(&survey);
        }
        survey
    }

    /// Gives the draft the pipelines of a survey.
    pub fn adopt(&mut self, survey: &Rc<Survey>) {
        self.draft.pipelines.clone_from(&survey.proposals);
        self.draft.load.clone_from(&survey.capturing_load);
        self.basis = Rc::clone(survey);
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

    /// Other inputs may take another path, at another speed.
    fn forget_results(&mut self) {
        self.draft.pipelines.clear();
        self.tried.overload = false;
        self.tried.wait = false;
    }

    pub fn has_better_fallback(&self, survey: &Survey) -> bool {
        self.fallback
            .as_ref()
            .is_some_and(|fallback| fallback.basis.flow.hops.len() >= survey.flow.hops.len())
    }

    /// Remembers the current load, if its survey is the best so far.
    pub fn keep_fallback(&mut self, survey: &Rc<Survey>) {
        if !survey.flow.hops.is_empty() && !self.has_better_fallback(survey) {
            let mut fallback = self.clone();
            fallback.adopt(survey);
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

/// When the consumers are ready, and which programs only make up inputs.
fn learn_programs(draft: &mut Draft, run: &Run, survey: &Survey) {
    for (name, client) in run.clients() {
        draft.share_groups.extend(client.share_groups.iter().cloned());
        // It cannot wait for a topic that is created on the first request.
        let is_early = |topic: &String| draft.topics.contains(topic) || !is_created_late(topic, run);
        let mut fetches = [ApiKey::ShareFetch, ApiKey::Fetch].into_iter();
        if let Some(fetch) = fetches.find(|api| client.steps.contains_key(api))
            && client.reads.iter().any(|(topic, _)| is_early(topic))
        {
            let api = standby_request(draft, name, client).unwrap_or(fetch);
            draft.consumers.insert(name.to_owned(), api);
        }
    }
    let first_hops = survey.flow.hops.iter().filter(|hop| hop.is_first);
    let writers = first_hops.flat_map(|hop| &survey.places[hop.from.place].rows[0].writers);
    // One that uses a database may be the relay of an outbox, which has to finish its work.
    let isolated = run.programs(|client| client.reads.is_empty() && client.calls.is_empty());
    let is_generator = |program: &&String| isolated.contains(*program) && run.callers(program).is_empty();
    if !draft.is_real_time || draft.load.is_none() {
        draft.generators.extend(writers.filter(is_generator).cloned());
    }
}

/// What the requests pass on to each other, their rate, and the fields of guessed records.
fn learn_inputs(draft: &mut Draft, run: &Run, survey: &Survey) {
    if let Some(load) = &mut draft.load {
        load.link(&run.observation.requests);
    }
    // A missing dependency explains a failure or a delay better than the inputs do.
    if draft.hosts != survey.draft.hosts || !draft.pipelines.is_empty() {
        return;
    }
    if draft.load.is_some() && draft.rate.is_none() && !survey.flow.hops.is_empty() {
        // An auto-commit comes up to 5 s late, so only a clear backlog counts.
        let mut throughput = rate::request_throughput(run).filter(|throughput| throughput * 2.0 < load::RATE);
        if survey.is_partial() {
            throughput = throughput.or_else(|| rate::relay_throughput(run));
        }
        draft.rate = throughput.and_then(rate::sustainable);
    }
    if !survey.draft.inputs.is_empty() {
        let failures = run
            .clients()
            .filter_map(|(_, client)| client.early_exit.as_ref()?.as_ref());
        draft.records.learn(&Vec::from_iter(failures), unmatched_fields(survey));
    }
}

/// The topics that were assumed to have several partitions, but whose readers rely on Kafka's default of one.
fn overpartitioned(draft: &Draft, run: &Run) -> BTreeSet<String> {
    let settings = &draft.topic_settings;
    let is_member = |client: &Client| {
        let joins = [ApiKey::JoinGroup, ApiKey::ConsumerGroupHeartbeat, ApiKey::ShareFetch];
        joins.iter().any(|api| client.steps.contains_key(api))
    };
    let is_overpartitioned = |topic: &&String| {
        // A member reads what its group assigns. A program that has exited may not have reached other partitions.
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

/// The heartbeat of a program that has more instances than partitions. Some of them never fetch.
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

/// A field that a service has found missing may show in its output as null or 0.
fn unmatched_fields(survey: &Survey) -> Vec<String> {
    if !survey.flow.hops.is_empty() {
        return Vec::new();
    }
    let output = survey
        .written()
        .find(|place| place.kind == Kind::Topic && !names::is_failure(&place.name));
    let value = output.and_then(|place| place.rows[0].get("value"));
    let object: Option<serde_json::Map<_, _>> = value.and_then(|value| serde_json::from_slice(value).ok());
    object.into_iter().flatten().map(|(name, _)| name).collect()
}
