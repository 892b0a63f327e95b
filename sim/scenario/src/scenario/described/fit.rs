//! Reconciles `[described]` with a file whose brokers, topics or groups were edited after the import.
//!
//! Such an edit is not an error. An entry that no longer fits is removed and listed in `not_checked`. Afterwards each
//! `like` names a simulated topic or group, each broker exists, and each topic's lists agree with its replicas.

use std::collections::{BTreeMap, BTreeSet};

use super::{Described, DescribedTopic};
use crate::scenario::{Cluster, InternalTopic, Topic, WorkerGroup};

/// The replicas of each simulated topic, keyed by its name. Empty if the controller places them.
type Simulated<'a> = BTreeMap<&'a str, &'a [Vec<u32>]>;

impl Described {
    /// The description without the entries that contradict the rest of the file.
    pub(in crate::scenario) fn fitted(
        mut self,
        cluster: &Cluster,
        topics: &[Topic],
        internal_topics: &[InternalTopic],
        workers: &[WorkerGroup],
    ) -> Described {
        let brokers = BTreeSet::from_iter(cluster.initial_ids());
        let mut simulated = Simulated::new();
        for topic in topics {
            simulated.insert(&topic.name, &topic.replicas);
        }
        for topic in internal_topics {
            simulated.insert(&topic.name, &topic.replicas);
        }
        for topic in &mut self.topics {
            if simulated.contains_key(topic.name.as_str()) {
                topic.like = None;
            }
        }
        let groups = BTreeSet::from_iter(workers.iter().map(|workers| workers.group.as_str()));
        self.groups.retain(|group| !groups.contains(group.name.as_str()));

        let stale = self.topics.extract_if(.., |topic| !topic.fits(&simulated, &brokers));
        self.not_checked
            .extend(sentence("topic", stale.map(|topic| topic.name).collect()));
        let stale = self
            .groups
            .extract_if(.., |group| !groups.contains(group.like.as_str()));
        self.not_checked
            .extend(sentence("group", stale.map(|group| group.name).collect()));
        let stale = self.disks.extract_if(.., |disk| !brokers.contains(&disk.broker));
        self.not_checked
            .extend(sentence("broker", stale.map(|disk| disk.broker.to_string()).collect()));
        self
    }
}

impl DescribedTopic {
    fn fits(&self, simulated: &Simulated<'_>, brokers: &BTreeSet<u32>) -> bool {
        let Some(&of_model) = simulated.get(self.like.as_deref().unwrap_or(&self.name)) else {
            return false;
        };
        let is_as_simulated = self.replicas.is_empty() && self.like.is_none();
        let replicas = if is_as_simulated {
            of_model
        } else {
            self.replicas.as_slice()
        };
        let has_all_partitions = |lists: &[Vec<u32>]| lists.is_empty() || lists.len() == replicas.len();
        let mut in_sync = self.isr.iter().zip(replicas);
        replicas
            .iter()
            .all(|ids| !ids.is_empty() && ids.iter().all(|id| brokers.contains(id)))
            && has_all_partitions(&self.isr)
            && has_all_partitions(&self.observers)
            && in_sync.all(|(isr, replicas)| isr.iter().all(|id| replicas.contains(id)))
            && self
                .offline
                .iter()
                .all(|partition| (*partition as usize) < replicas.len())
    }
}

fn sentence(noun: &str, mut names: Vec<String>) -> Option<String> {
    const NAMED: usize = 5;
    let plural = match names.len() {
        0 => return None,
        1 => "",
        _ => "s",
    };
    let more = match names.len().saturating_sub(NAMED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    names.truncate(NAMED);
    Some(format!(
        "what `[described]` says of {noun}{plural} {}{more} no longer fits the rest of the file: import again, or remove it",
        names.join(", ")
    ))
}
