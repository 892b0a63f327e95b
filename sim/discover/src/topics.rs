//! Tracks how the programs use topics, which decides the topics that the scenario declares and produces to.

use std::collections::BTreeSet;

use broker_core::protocol::ApiKey;
use sim_check::programs::names;
use sim_runner::observers::observation::Client;
use sim_scenario::faults::valid_topic_name;

use super::draft::Draft;

/// The programs' use of topics, accumulated over all runs so far.
#[derive(Clone, Default)]
pub(super) struct TopicUse {
    pub created: BTreeSet<String>,
    pub written: BTreeSet<String>,
    /// The topics that the user named, or that came to exist without being declared.
    pub provided: BTreeSet<String>,
}

impl TopicUse {
    /// Declares the topics that `clients` need. With `needs_records`, topics that they read but never write become
    /// inputs of the draft.
    pub fn learn(&mut self, clients: &[&Client], needs_records: bool, draft: &mut Draft) {
        let declared = draft.topics.clone();
        for client in clients {
            self.provided.extend(&used(client) - &declared);
            self.created.extend(valid(&client.created));
            self.written.extend(of_partitions(&client.writes));
            draft.topics.extend(&used(client) | &valid(&client.named));
            draft.topic_settings.internal.extend(internal(client));
        }
        let settings = &draft.topic_settings;
        if needs_records {
            for client in clients {
                draft.inputs.extend(inputs(
                    &(&of_partitions(&client.reads) - &settings.internal),
                    &draft.topics,
                ));
            }
            draft.inputs = inputs(&draft.inputs, &draft.topics);
        }
        draft.inputs = &(&draft.inputs - &self.written) - &settings.internal;
        // Do not declare topics that a program creates, since it may need other settings. Input topics must be declared
        // regardless.
        draft.topics = &(&draft.topics - &self.created) | &draft.inputs;
        draft
            .topics
            .retain(|topic| !settings.internal.contains(topic) || settings.is_created(topic));
    }
}

/// The topics that a client has read or written, and which therefore existed.
pub(super) fn used(client: &Client) -> BTreeSet<String> {
    &of_partitions(&client.reads) | &of_partitions(&client.writes)
}

/// The topics in which a framework keeps its state.
pub(super) fn internal(client: &Client) -> BTreeSet<String> {
    let created_and_read = &of_partitions(&client.reads) & &client.created;
    // Detect a Kafka Connect worker: it creates three topics, and reads them outside its group. Only its sinks fetch
    // offsets.
    let has_sent = |api| client.steps.contains_key(&api);
    let keeps_offsets = created_and_read
        .iter()
        .any(|topic| names::ends_in(topic, "offset offsets"));
    if created_and_read.len() >= 3 && has_sent(ApiKey::JoinGroup) && (keeps_offsets || !has_sent(ApiKey::OffsetFetch)) {
        return created_and_read;
    }
    let mut topics = &used(client) | &client.named;
    topics
        .retain(|topic| names::has_word(topic, "connect") && names::ends_in(topic, "offsets configs status statuses"));
    for topic in client.created.iter().filter(|topic| names::is_stream_state(topic)) {
        // Frameworks combine the group id with a store name, so a plain `price-changelog` is not internal state of the
        // group `price`.
        let name = topic.trim_end_matches("changelog").trim_end_matches("repartition");
        let has_group = |group: &String| {
            let store = name.strip_prefix(&format!("{group}-"));
            store.is_some_and(|store| !store.is_empty()) || topic.contains(&format!("__{group}--"))
        };
        if created_and_read.contains(topic) || client.groups.iter().any(has_group) {
            topics.insert(topic.clone());
        }
    }
    topics
}

/// Picks the input topics among those that are `read`. Without failures, a retry or dead-letter topic is as empty as an
/// input that nobody writes to, so exclude such topics by name, unless that would exclude every topic.
fn inputs(read: &BTreeSet<String>, known: &BTreeSet<String>) -> BTreeSet<String> {
    let is_primary = |topic: &&String| {
        let is_derived = read.iter().any(|other| other != *topic && topic.contains(other));
        let is_retry = is_derived && topic.contains("retry");
        let has_sibling = known
            .iter()
            .any(|other| other != *topic && names::share_word(topic, other));
        let is_for_failures = names::is_dead_letter_queue(topic) || names::is_failure(topic) && has_sibling;
        !is_retry && !names::is_intermediate(topic) && !is_for_failures
    };
    let primary = BTreeSet::from_iter(read.iter().filter(is_primary).cloned());
    if primary.is_empty() { read.clone() } else { primary }
}

fn of_partitions(partitions: &BTreeSet<(String, i32)>) -> BTreeSet<String> {
    valid(partitions.iter().map(|(topic, _)| topic))
}

fn valid<'a>(topics: impl IntoIterator<Item = &'a String>) -> BTreeSet<String> {
    topics
        .into_iter()
        .filter(|topic| valid_topic_name(topic).is_ok())
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use sim_events::history::SimTime;
    use sim_runner::observers::observation::Step;

    use super::*;
    use crate::report::joined;

    #[test]
    fn inputs_are_read_but_neither_written_nor_internal() {
        for (read, written, created, fed, declared) in [
            (
                "payment-retry-requests",
                "",
                "",
                "payment-retry-requests",
                "payment-retry-requests",
            ),
            (
                "in pay-retry-requests",
                "",
                "",
                "in, pay-retry-requests",
                "in, pay-retry-requests",
            ),
            ("in-retry", "", "", "in-retry", "in-retry"),
            ("in in-retry-5s in.dlq", "", "", "in", "in, in-retry-5s, in.dlq"),
            ("in pay.failed", "", "", "in, pay.failed", "in, pay.failed"),
            ("in pay.failed", "pay.done", "", "in", "in, pay.done, pay.failed"),
            ("in a.failed", "b.failed", "", "a.failed, in", "a.failed, b.failed, in"),
            ("in loop", "loop", "in", "in", "in, loop"),
            ("in a b c", "c", "a b c", "in", "in"),
            ("connect-offsets", "", "", "", ""),
        ] {
            let topics = |list: &'static str| list.split_whitespace().map(str::to_owned);
            let step = Step {
                first: SimTime(0),
                last: SimTime(0),
                count: 1,
            };
            let client = Client {
                steps: [(ApiKey::JoinGroup, step)].into(),
                reads: topics(read).zip(0..).collect(),
                writes: topics(written).zip(0..).collect(),
                created: topics(created).collect(),
                ..Client::default()
            };
            let mut draft = Draft::default();
            TopicUse::default().learn(&[&client], true, &mut draft);
            assert_eq!([joined(draft.inputs), joined(draft.topics)], [fed, declared], "{read}");
        }
    }

    #[test]
    fn a_changelog_is_internal_if_it_is_read_back_or_named_after_the_group() {
        for (topic, read, expected) in [
            ("price-changelog", "in", false),
            ("app-changelog", "in", false),
            ("price-changelog", "price-changelog", true),
            ("app-price-changelog", "in", true),
            ("changelog__app--in--price", "in", true),
        ] {
            let client = Client {
                groups: ["app".to_owned()].into(),
                reads: [(read.to_owned(), 0)].into(),
                created: [topic.to_owned()].into(),
                ..Client::default()
            };
            assert_eq!(internal(&client).contains(topic), expected, "{topic}");
        }
    }
}
