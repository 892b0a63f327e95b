//! What the programs do with topics, and so which ones the scenario declares and feeds.

use std::collections::BTreeSet;

use broker_core::protocol::ApiKey;
use sim_check::programs::names;
use sim_runner::observers::observation::Client;
use sim_scenario::faults::valid_topic_name;

use super::draft::Draft;

/// What all runs so far have shown.
#[derive(Clone, Default)]
pub(super) struct TopicUse {
    pub created: BTreeSet<String>,
    pub written: BTreeSet<String>,
    /// Those that the user has named, or that came to exist without being declared.
    pub provided: BTreeSet<String>,
}

impl TopicUse {
    /// Declares the topics that `clients` need. If the draft `needs_records`, it also feeds their inputs.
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
        // A program may need other settings for the topics that it creates, but a producer's topic has to be declared.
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
    let own = &of_partitions(&client.reads) & &client.created;
    // A Connect worker creates three topics, and reads them outside of its group. Only its sinks fetch offsets.
    let has_sent = |api| client.steps.contains_key(&api);
    let keeps_offsets = own.iter().any(|topic| names::ends_in(topic, "offset offsets"));
    if own.len() >= 3 && has_sent(ApiKey::JoinGroup) && (keeps_offsets || !has_sent(ApiKey::OffsetFetch)) {
        return own;
    }
    let mut topics = &used(client) | &client.named;
    topics
        .retain(|topic| names::has_word(topic, "connect") && names::ends_in(topic, "offsets configs status statuses"));
    for topic in client.created.iter().filter(|topic| names::is_stream_state(topic)) {
        // Frameworks put the group's id beside the name of a store, so `price-changelog` is no state of `price`.
        let name = topic.trim_end_matches("changelog").trim_end_matches("repartition");
        let has_group = |group: &String| {
            let store = name.strip_prefix(&format!("{group}-"));
            store.is_some_and(|store| !store.is_empty()) || topic.contains(&format!("__{group}--"))
        };
        if own.contains(topic) || client.groups.iter().any(has_group) {
            topics.insert(topic.clone());
        }
    }
    topics
}

/// Without failures, a topic for retries or dead letters is as empty as an input. Names decide if there is a choice.
fn inputs(read: &BTreeSet<String>, known: &BTreeSet<String>) -> BTreeSet<String> {
    let is_primary = |topic: &&String| {
        let is_derived = read.iter().any(|other| other != *topic && topic.contains(other));
        let is_retry = is_derived && topic.contains("retry");
        let has_sibling = known
            .iter()
            .any(|other| other != *topic && names::share_word(topic, other));
        let is_for_failures = names::is_dead_letter_queue(topic) || names::is_failure(topic) && has_sibling;
        !is_retry && !names::is_detour(topic) && !is_for_failures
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
