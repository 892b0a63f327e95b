//! What a run says about the surroundings that the programs need.

use std::collections::BTreeSet;

use broker_core::protocol::ApiKey;
use sim_engine::observers::observation::Client;
use sim_scenario::faults::valid_topic_name;
use sim_scenario::scenario::Request;

use super::draft::Draft;
use super::flow::Kind;
use super::names;
use super::places::Survey;
use super::records::Records;
use super::runs::Run;

/// The draft with what a run of it has shown.
pub(super) fn refined(draft: &Draft, run: &Run, survey: &Survey) -> Draft {
    let mut next = draft.clone();
    for refused in run.refusals() {
        next.hosts.serve(&refused.program, &refused.host, refused.port);
        next.hosts.stand_in(&refused.host, refused.port);
    }
    next.hosts.admit_clients(|program| run.output(program));
    next.topic_settings.unpartitioned.extend(overpartitioned(draft, run));
    learn_topics(&mut next, run, survey);
    for (name, client) in run.clients() {
        next.share_groups.extend(client.share_groups.iter().cloned());
        // It cannot wait for a topic that is created on the first request.
        let is_early = |topic: &String| next.topics.contains(topic) || !is_created_late(topic, run);
        let mut fetches = [ApiKey::ShareFetch, ApiKey::Fetch].into_iter();
        if let Some(fetch) = fetches.find(|api| client.steps.contains_key(api))
            && client.reads.iter().any(|(topic, _)| is_early(topic))
        {
            let api = standby_request(draft, name, client).unwrap_or(fetch);
            next.consumers.insert(name.to_owned(), api);
        }
    }
    let first_hops = survey.flow.hops.iter().filter(|hop| hop.is_first);
    let writers = first_hops.flat_map(|hop| &survey.places[hop.from.place].rows[0].writers);
    // One that uses a database may be the relay of an outbox, which has to finish its work.
    let isolated = run.programs(|client| client.reads.is_empty() && client.calls.is_empty());
    let is_generator = |program: &&String| isolated.contains(*program) && run.callers(program).is_empty();
    if !draft.is_real_time || draft.load.is_none() {
        next.generators.extend(writers.filter(is_generator).cloned());
    }
    if let Some(load) = &mut next.load {
        load.link(&run.observation.requests);
    }
    // A missing dependency explains a failure better than a missing field does.
    if !draft.inputs.is_empty() && next.hosts == draft.hosts {
        let failures = Vec::from_iter(
            run.clients()
                .filter_map(|(_, client)| client.early_exit.as_ref()?.as_ref()),
        );
        next.records.learn(&failures, unmatched_fields(survey));
    }
    next
}

/// The topics that were assumed to have several partitions, but whose readers rely on Kafka's default of one.
pub(super) fn overpartitioned(draft: &Draft, run: &Run) -> BTreeSet<String> {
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

/// The topics that programs have read or written, and which therefore existed.
pub(super) fn used_topics(run: &Run) -> BTreeSet<String> {
    topics(run, |client| client.reads.union(&client.writes).map(|(topic, _)| topic))
}

fn topics<'a, I: IntoIterator<Item = &'a String>>(run: &'a Run, of: impl Fn(&'a Client) -> I) -> BTreeSet<String> {
    let all = run.clients().flat_map(|(_, client)| of(client));
    all.filter(|topic| valid_topic_name(topic).is_ok()).cloned().collect()
}

fn learn_topics(draft: &mut Draft, run: &Run, survey: &Survey) {
    let used = used_topics(run);
    draft.provided.extend(&used - &draft.topics);
    draft.created.extend(topics(run, |client| &client.created));
    draft
        .written
        .extend(topics(run, |client| client.writes.iter().map(|(topic, _)| topic)));
    draft.topics.extend(&used | &topics(run, |client| &client.named));

    let feeds_itself = draft.inputs.is_empty() && !survey.flow.hops.is_empty();
    if matches!(draft.records, Records::File { .. }) || draft.load.is_none() && !feeds_itself {
        let mut read = topics(run, |client| client.reads.iter().map(|(topic, _)| topic));
        read.retain(|topic| !names::is_relay(topic));
        if !read.iter().all(|topic| names::is_for_dead_letters(topic)) {
            read.retain(|topic| !names::is_for_dead_letters(topic));
        }
        draft.inputs.extend(read);
    }
    draft.inputs = &draft.inputs - &draft.written;
    // A program may need other settings for the topics that it creates, but a producer's topic has to be declared.
    draft.topics = &(&draft.topics - &draft.created) | &draft.inputs;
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
    let mut outputs = survey.written().filter(|_| survey.flow.hops.is_empty());
    let output = outputs.find(|place| place.kind == Kind::Topic && !names::is_for_dead_letters(&place.name));
    let value = output.and_then(|place| place.rows[0].get("value"));
    let object: Option<serde_json::Map<_, _>> = value.and_then(|value| serde_json::from_slice(value).ok());
    object.into_iter().flatten().map(|(name, _)| name).collect()
}
