//! The messages that led to a witness.
//!
//! Nearly every earlier message is a cause in Lamport's sense, because followers fetch in a loop. The report shows only
//! direct causes: the message that a node was handling in each step of the witness, and the message that made its
//! sender send it.

use std::collections::BTreeSet;

use broker_core::types::TopicPartition;

use super::focus::{Focus, Observed};
use super::item::Message;

/// How many messages are traced back from a step, not counting the requests that responses answer.
const HOPS: usize = 2;
/// The maximum number of extra messages: those that carried the finding's record, or the last ones before the finding.
const MAX_EXTRA: usize = 12;

/// The item indices of the messages that led to a finding.
pub(super) fn messages(focus: &Focus, observed: Observed<'_>) -> BTreeSet<usize> {
    let mut found = BTreeSet::new();
    let before = observed.until(focus.at).iter().enumerate();
    let carriers = before.filter(|(_, item)| item.message().is_some() && focus.follows(item));
    found.extend(carriers.take(MAX_EXTRA).map(|(index, _)| index));
    for step in focus.steps() {
        trace_back(step, observed, &mut found);
    }
    found
}

/// The last message of each type before a finding that is not about one record. If something failed to happen, these
/// show where it stopped.
pub(super) fn last_exchanges(focus: &Focus, observed: Observed<'_>) -> Vec<usize> {
    if focus.offset.is_some() {
        return Vec::new();
    }
    let mut seen = BTreeSet::new();
    let messages = observed.recent(focus.at).filter(|(_, item)| item.message().is_some());
    let related =
        messages.filter(|(_, item)| focus.is_related(item) && (focus.nodes.is_empty() || focus.involves(item)));
    let last = related.filter(|(_, item)| seen.insert(item.type_key()));
    last.take(MAX_EXTRA).map(|(index, _)| index).collect()
}

fn trace_back(mut step: u64, observed: Observed<'_>, found: &mut BTreeSet<usize>) {
    for _ in 0..HOPS {
        let Some((index, message)) = handled_in(step, observed) else {
            return;
        };
        found.insert(index);
        step = message.sent.step;
        // Stop at a message about the metadata log: whatever made the controller write to it is many hops further back.
        if observed.items[index].partition() == Some(TopicPartition::CLUSTER_METADATA) {
            return;
        }
        found.extend(request_of(index, message, observed));
    }
}

/// The message that arrived in a step.
fn handled_in(step: u64, observed: Observed<'_>) -> Option<(usize, &Message)> {
    let mut messages = observed
        .of_step(step)
        .filter_map(|index| Some((index, observed.items[index].message()?)));
    messages.find(|(_, message)| message.has_arrived)
}

fn request_of(index: usize, response: &Message, observed: Observed<'_>) -> Option<usize> {
    let is_request = |other: &Message| (other.link, other.id) == (response.link, response.id) && !other.is_response();
    let earlier = response.is_response().then(|| &observed.items[..index])?;
    earlier.iter().rposition(|item| item.message().is_some_and(is_request))
}
