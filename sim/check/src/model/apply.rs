//! Routes each event to the part of the model that it changes. Nothing here reports a finding.

use broker_core::config::millis;
use broker_core::protocol::Response;
use broker_core::trace::{BrokerChanged, Event, TopicCreated};
use broker_core::types::{NodeId, TopicId, TopicName, TopicPartition};
use sim_events::history::{At, Entry, Environment, What};

use super::change::{Change, Update};
use super::{Listed, Model, Noted, Partition, Promise, Registration, Scene, Topic};

const METADATA: TopicPartition = TopicPartition::CLUSTER_METADATA;

impl Model {
    /// Applies a fact of the scene's node. If the change [is implied](Change::is_implied), apply the fact again.
    #[inline(always)]
    pub fn apply<'a>(&mut self, scene: &Scene<'_>, event: &'a Event) -> Change<'a> {
        // Expands to the update of the node's replica of the fact's partition.
        macro_rules! replica {
            ($fact:ident, $update:ident) => {
                self.update_replica(scene, $fact.partition, |partition, slot| {
                    partition.$update(scene, slot, $fact)
                })
            };
        }
        let quorum = &mut self.quorum;
        match event {
            Event::LogRecovered(fact) if fact.partition == METADATA => quorum.restart(scene, Some(fact)),
            Event::Appended(fact) if fact.partition == METADATA => quorum.apply(scene, event),
            Event::Truncated(fact) if fact.partition == METADATA => quorum.apply(scene, event),
            Event::Flushed(fact) if fact.partition == METADATA => quorum.apply(scene, event),
            Event::HighWatermarkChanged(fact) if fact.partition == METADATA => quorum.apply(scene, event),
            Event::LogStateRebuilt(fact) if fact.partition == METADATA => Change::None,
            Event::SegmentBegun(fact) if fact.partition == METADATA => Change::None,
            Event::FollowerFetched(fact) if fact.partition == METADATA => Change::None,
            Event::QuorumRoleChanged(_) | Event::VoteStored(_) | Event::VoteGranted(_) | Event::MetadataApplied(_) => {
                quorum.apply(scene, event)
            }

            // Every node traces these. Only the first one changes the model.
            Event::TopicCreated(fact) => quorum
                .repeated(fact.offset, fact)
                .unwrap_or_else(|| self.create_topic(fact)),
            Event::TopicConfigured(fact) => quorum
                .repeated(fact.offset, fact)
                .unwrap_or_else(|| self.configure(fact)),
            Event::BrokerConfigured(fact) => quorum
                .repeated(fact.offset, fact)
                .unwrap_or_else(|| self.configure_broker(fact)),
            Event::AclChanged(fact) => quorum.repeated(fact.offset, fact).unwrap_or(Change::None),
            Event::QuotaChanged(fact) => quorum.repeated(fact.offset, fact).unwrap_or(Change::None),
            Event::GroupConfigured(fact) => quorum.repeated(fact.offset, fact).unwrap_or_else(|| {
                let default = self.config.group_consumer_session_timeout_ms;
                let timeouts = [fact.config.session_timeout_ms.unwrap_or(default), default].map(millis);
                self.groups.configure(&fact.group, timeouts);
                let longest = &mut self.external.members.longest_session;
                *longest = timeouts.into_iter().fold(*longest, Ord::max);
                Change::None
            }),
            Event::TopicDeleted(fact) => {
                let repeated = quorum.repeated(fact.offset, fact);
                repeated.unwrap_or_else(|| self.delete_topic(scene.at, fact.topic))
            }
            Event::BrokerChanged(fact) => {
                let repeated = quorum.repeated(fact.offset, fact);
                repeated.unwrap_or_else(|| self.register(scene.at, fact))
            }
            Event::BrokerUnregistered(fact) => quorum
                .repeated(fact.offset, fact)
                .unwrap_or_else(|| self.unregister(fact)),
            Event::PartitionReassigning(fact) => {
                self.partition(fact.partition).announce(fact);
                Change::None
            }
            Event::PartitionChanged(fact) => quorum.repeated(fact.offset, fact).unwrap_or_else(|| {
                self.count_recreated(scene, fact.partition);
                let partition = self.partition(fact.partition);
                Change::Partition(partition.index, fact, partition.set_state(scene, fact))
            }),

            Event::LogRecovered(fact) => {
                let partition = self.partition(fact.partition);
                let slot = partition.slot(scene.node);
                Change::Replica(partition.index, slot, partition.restart(scene, slot, Some(fact)))
            }
            // It may be of files that this run of the node has not opened.
            Event::ReplicaRemoved(fact) => {
                let partition = self.partition(fact.partition);
                let slot = partition.slot(scene.node);
                partition.remove_replica(scene, slot);
                Change::Replica(partition.index, slot, Update::Removed)
            }
            Event::Appended(fact) => replica!(fact, append),
            Event::Truncated(fact) => replica!(fact, truncate),
            Event::Flushed(fact) => replica!(fact, flush),
            Event::LogStartRaised(fact) => replica!(fact, raise_start),
            Event::SegmentBegun(fact) => replica!(fact, roll),
            Event::SegmentCleaned(fact) => replica!(fact, clean_segment),
            Event::LogCleaned(fact) => replica!(fact, end_cleaning),
            Event::LogWentOffline(fact) => replica!(fact, go_offline),
            Event::BecameLeader(fact) => {
                let index = self.place(fact.partition);
                self.ever_led.entry(scene.node).or_default().insert(index);
                let change = replica!(fact, lead);
                self.ledger_changed(scene, index);
                // The new leader acts on its log in this very step.
                self.assess_losses(u64::MAX);
                change
            }
            Event::BecameFollower(fact) => replica!(fact, follow),
            Event::HighWatermarkChanged(fact) => {
                let (index, change) = (self.place(fact.partition), replica!(fact, set_high_watermark));
                self.ledger_changed(scene, index);
                change
            }
            Event::FollowerFetched(fact) => replica!(fact, record_fetch),
            Event::IsrProposed(fact) => replica!(fact, propose_isr),
            Event::IsrChanged(fact) => replica!(fact, adopt_isr),
            Event::IsrProposalRejected(fact) => replica!(fact, withdraw_proposal),
            Event::ProduceAnswered(fact) => replica!(fact, record_answer),
            Event::LogStateRebuilt(fact) => {
                self.update_replica(scene, fact.partition, |_, _| Update::StateRebuilt(&fact.log))
            }
            Event::OffsetListed(fact) => self.update_replica(scene, fact.partition, |partition, _| {
                let (at, spec, offset) = (scene.at, fact.spec, fact.offset);
                partition.listed.push(Listed { at, spec, offset });
                Update::None
            }),
            _ => Change::None,
        }
    }

    #[inline]
    fn ledger_changed(&mut self, scene: &Scene<'_>, index: usize) {
        let partition = &self.partitions[index];
        if !partition.ledger.newly_lost.is_empty() {
            self.unassessed.push((scene.at, index));
            if let Some(lost) = partition.ledger.versions.last().filter(|lost| lost.at == scene.at) {
                self.rewind_groups(scene.at.time, partition.id, lost.base);
            }
        }
        if self.partitions[index].is_internal {
            self.serve_commits(scene.at.time, index);
        }
    }

    /// Applies a response that the scene's node received.
    #[inline]
    pub fn apply_response(&mut self, scene: &Scene<'_>, server: NodeId, response: &Response) {
        let (node, now) = (scene.node, scene.at.time);
        match response {
            Response::Produce(body) => self.note_refused_sequences(scene, server, body),
            Response::Metadata(body) if !self.deleted.is_empty() => {
                for id in body
                    .topics
                    .iter()
                    .filter(|topic| topic.error.is_ok())
                    .filter_map(|topic| topic.id)
                {
                    self.learned.entry((node, id)).or_insert(now);
                }
            }
            _ => {}
        }
    }

    /// Applies an entry of the history.
    #[inline]
    pub fn apply_entry(&mut self, entry: &Entry) {
        if let What::Environment(Environment::BatchDamaged { partition, offset }) = entry.what {
            let partition = self.partition(partition);
            let slot = partition.slot(entry.process);
            partition.replicas[slot].mirror.damaged.push(offset);
        }
    }

    /// Notes the end of a node's process for every log that it has.
    pub fn note_crash(&mut self, at: At, node: NodeId, how: &Noted) {
        if self.quorum.nodes.contains_key(&node) {
            self.quorum.notes.add(at, node, how.clone());
        }
        for partition in self.partitions.iter_mut() {
            if partition.slot_of(node).is_some() {
                partition.notes.add(at, node, how.clone());
            }
        }
    }

    /// The update is built in place: copying it costs more than most updates do.
    #[inline(always)]
    fn update_replica<'a>(
        &mut self,
        scene: &Scene<'_>,
        id: TopicPartition,
        update: impl FnOnce(&mut Partition, usize) -> Update<'a>,
    ) -> Change<'a> {
        let index = self.place(id);
        let partition = &mut self.partitions[index];
        let slot = partition.slot(scene.node);
        match partition.replicas[slot].mirror.life == scene.nodes.life(scene.node) {
            true => Change::Replica(index, slot, update(partition, slot)),
            false => Change::Replica(index, slot, partition.restart(scene, slot, None)),
        }
    }

    fn register<'a>(&mut self, at: At, fact: &'a BrokerChanged) -> Change<'a> {
        let before = self.brokers.get(&fact.broker).copied();
        let same = before.filter(|before| before.epoch == fact.broker_epoch);
        let registration = Registration {
            epoch: before.map_or(fact.broker_epoch, |before| before.epoch.max(fact.broker_epoch)),
            since: same.map_or(at, |same| same.since),
            changed: at,
            fenced: fact.fenced,
        };
        self.brokers.insert(fact.broker, registration);
        self.unregistered.remove(&fact.broker);
        Change::Broker(fact, before)
    }

    fn create_topic(&mut self, fact: &TopicCreated) -> Change<'static> {
        let (id, name) = (fact.topic, &*fact.name.0);
        if self.ids.contains_key(&id) {
            return Change::None;
        }
        let declared = self.topic_indexes.get(name).copied();
        let index = declared.unwrap_or_else(|| {
            self.topic_indexes.insert(name.to_owned(), self.topics.len());
            self.topics.push(Topic {
                name: name.to_owned(),
                promise: Promise::least(&self.config),
                partitions: None,
                logs: Vec::new(),
            });
            self.topics.len() - 1
        });
        let is_recreated = self.ids.values().any(|earlier| *earlier == index);
        self.ids.insert(id, index);
        if name == TopicName::CONSUMER_OFFSETS {
            self.offsets_topic = Some(id);
            if let Some(config) = &self.contract.offsets_config {
                self.topics[index].promise = Promise::least_under(config, &self.config);
            }
        } else if self.contract.is_from_wire || is_recreated || declared.is_none() {
            // A client may have created it, with other configs than the scenario's.
            self.topics[index].promise = Promise::of(&fact.config, &self.config);
        }
        for partition in self.partitions.iter_mut().filter(|partition| partition.id.topic == id) {
            partition.set_topic(index, &self.topics[index]);
            self.topics[index].logs.push(partition.index);
        }
        self.topics[index].logs.sort_unstable();
        self.configure_new_topic(fact);
        Change::None
    }

    fn delete_topic(&mut self, at: At, id: TopicId) -> Change<'static> {
        for partition in self.partitions.iter_mut().filter(|partition| partition.id.topic == id) {
            partition.deleted.get_or_insert(at);
            self.deleted.push(partition.index);
            for replica in &mut partition.replicas {
                replica.leading = None;
            }
        }
        Change::None
    }
}
