//! Scopes: the parts of a scenario that an operation changes, and that the result of a topic or group can depend on.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::scenario::{CommitMode, ProducerGroup, Scenario, WorkerGroup};

use crate::layout::{OFFSETS, SHARE_STATE, TRANSACTIONS};
use crate::results::Subject;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Scope {
    /// Nodes, their settings, and quotas. Everything depends on them.
    Cluster,
    Topic(String),
    /// An entry of `[[producers]]` or `[[workers]]`.
    Client(String),
}

/// An index of a scenario's clients, by the topics that they write to and by their groups.
#[derive(Default)]
pub(crate) struct Flows<'a> {
    producers: BTreeMap<&'a str, Vec<&'a ProducerGroup>>,
    writing_workers: BTreeMap<&'a str, Vec<&'a WorkerGroup>>,
    members: BTreeMap<&'a str, Vec<&'a WorkerGroup>>,
    /// The topic of each `[[consumers]]` entry, by the entry's name.
    consumers: BTreeMap<&'a str, &'a str>,
}

impl<'a> Flows<'a> {
    pub fn of(scenario: &'a Scenario) -> Flows<'a> {
        let mut flows = Flows::default();
        for producers in &scenario.producers {
            for topic in &producers.topics {
                flows.producers.entry(topic).or_default().push(producers);
            }
        }
        for workers in &scenario.workers {
            flows.members.entry(&workers.group).or_default().push(workers);
            for topic in workers.outputs() {
                flows.writing_workers.entry(topic).or_default().push(workers);
            }
        }
        for consumers in &scenario.consumers {
            flows.consumers.insert(&consumers.name, &consumers.topic);
        }
        flows
    }

    pub fn producers(&self, topic: &str) -> &[&'a ProducerGroup] {
        self.producers.get(topic).map_or(&[], Vec::as_slice)
    }

    pub fn writing_workers(&self, topic: &str) -> &[&'a WorkerGroup] {
        self.writing_workers.get(topic).map_or(&[], Vec::as_slice)
    }

    pub fn members(&self, group: &str) -> &[&'a WorkerGroup] {
        self.members.get(group).map_or(&[], Vec::as_slice)
    }

    /// Everything that a subject's records pass through on their way to it, and everything that it waits for.
    pub fn dependencies(&self, subject: &Subject) -> BTreeSet<Scope> {
        let mut found = BTreeSet::from([Scope::Cluster]);
        match subject {
            Subject::Topic(topic) => self.add_topic(topic, &mut found),
            Subject::Group(group) => self.add_group(group, &mut found),
            _ => {
                for topic in self.producers.keys() {
                    self.add_topic(topic, &mut found);
                }
                for group in self.members.keys() {
                    self.add_group(group, &mut found);
                }
            }
        }
        found
    }

    fn add_topic(&self, topic: &str, found: &mut BTreeSet<Scope>) {
        if !found.insert(Scope::Topic(topic.to_owned())) {
            return;
        }
        for producers in self.producers(topic) {
            let is_new = found.insert(Scope::Client(producers.name.clone()));
            // A transaction waits for all its partitions.
            if is_new && producers.config.transactional_id.is_some() {
                found.insert(Scope::Topic(TRANSACTIONS.to_owned()));
                for other in &producers.topics {
                    self.add_topic(other, found);
                }
            }
        }
        for workers in self.writing_workers(topic) {
            self.add_group(&workers.group, found);
        }
    }

    fn add_group(&self, group: &str, found: &mut BTreeSet<Scope>) {
        if let Some(topic) = self.consumers.get(group) {
            self.add_topic(topic, found);
        }
        for workers in self.members(group) {
            if !found.insert(Scope::Client(workers.name.clone())) {
                continue;
            }
            found.insert(Scope::Topic(OFFSETS.to_owned()));
            if workers.is_share() {
                found.insert(Scope::Topic(SHARE_STATE.to_owned()));
            }
            if workers.commit == CommitMode::Transaction {
                found.insert(Scope::Topic(TRANSACTIONS.to_owned()));
            }
            for topic in workers.subscription().chain(workers.outputs()) {
                self.add_topic(topic, found);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::scenario;

    #[test]
    fn a_topic_depends_on_what_is_upstream_and_not_on_its_readers() {
        let scenario = scenario(
            "topics = [{ name = 'in' }, { name = 'out' }, { name = 'other' }]
            producers = [{ name = 'shop', topics = ['in', 'other'], rate = 1 }]
            workers = [{ name = 'copy', topics = ['in'], program = 'transform', output_topic = 'out' }]",
        );
        let of = |topic: &str| {
            let found = Flows::of(&scenario).dependencies(&Subject::Topic(topic.into()));
            let names = found.into_iter().filter_map(|scope| match scope {
                Scope::Topic(name) | Scope::Client(name) => Some(name),
                Scope::Cluster => None,
            });
            Vec::from_iter(names)
        };
        assert_eq!(of("in"), ["in", "shop"]);
        assert_eq!(of("out"), [OFFSETS, "in", "out", "copy", "shop"]);
    }
}
