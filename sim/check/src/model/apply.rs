//! Routes each event to the part of the model that it changes. Nothing here reports a finding.

use broker_core::config::millis;
use broker_core::protocol::Response;
use broker_core::trace::{BrokerChanged, Event, TopicCreated};
use broker_core::types::{NodeId, TopicId, TopicName, TopicPartition};
use sim_events::history::{At, Entry, Environment, What};

use super::change::{Change, Update};
use super::{Context, ListedOffset, Model, NoteKind, Partition, Registration, Topic, TopicGuarantee};

const METADATA: TopicPartition = TopicPartition::CLUSTER_METADATA;

impl Model {
    /// Applies an event of the context's node. If the result is only a recovery that the event
    /// [implies](Change::is_implied), the caller must apply the event again.
    #[inline(always)]
    pub fn apply<'a>(&mut self, ctx: &Context<'_>, event: &'a Event) -> Change<'a> {
        // Expands to an update of the node's replica of the event's partition.
        macro_rules! replica {
            ($fact:ident, $update:ident) => {
                self.update_replica(ctx, $fact.partition, |partition, slot| {
                    partition.$update(ctx, slot, $fact)
                })
            };
        }
        let quorum = &mut self.quorum;
        match event {
            Event::LogRecovered(payload) if payload.partition == METADATA => quorum.restart(ctx, Some(payload)),
            Event::Appended(payload) if payload.partition == METADATA => quorum.apply(ctx, event),
            Event::Truncated(payload) if payload.partition == METADATA => quorum.apply(ctx, event),
            Event::Flushed(payload) if payload.partition == METADATA => quorum.apply(ctx, event),
            Event::HighWatermarkChanged(payload) if payload.partition == METADATA => quorum.apply(ctx, event),
            Event::LogStateRebuilt(payload) if payload.partition == METADATA => Change::None,
            Event::SegmentBegun(payload) if payload.partition == METADATA => Change::None,
            Event::FollowerFetched(payload) if payload.partition == METADATA => Change::None,
            Event::QuorumRoleChanged(_) | Event::VoteStored(_) | Event::VoteGranted(_) | Event::MetadataApplied(_) => {
                quorum.apply(ctx, event)
            }

            // Every node traces these metadata events, and only the first to do so changes the model.
            Event::TopicCreated(payload) => quorum
                .repeated(payload.offset, payload)
                .unwrap_or_else(|| self.create_topic(payload)),
            Event::TopicConfigured(payload) => quorum
                .repeated(payload.offset, payload)
                .unwrap_or_else(|| self.configure(payload)),
            Event::BrokerConfigured(payload) => quorum
                .repeated(payload.offset, payload)
                .unwrap_or_else(|| self.configure_broker(payload)),
            Event::AclChanged(payload) => quorum.repeated(payload.offset, payload).unwrap_or(Change::None),
            Event::QuotaChanged(payload) => quorum.repeated(payload.offset, payload).unwrap_or(Change::None),
            Event::GroupConfigured(payload) => quorum.repeated(payload.offset, payload).unwrap_or_else(|| {
                let default = self.config.group_consumer_session_timeout_ms;
                let timeouts = [payload.config.session_timeout_ms.unwrap_or(default), default].map(millis);
                self.groups.configure(&payload.group, timeouts);
                let longest = &mut self.external.members.longest_session;
                *longest = timeouts.into_iter().fold(*longest, Ord::max);
                Change::None
            }),
            Event::TopicDeleted(payload) => {
                let repeated = quorum.repeated(payload.offset, payload);
                repeated.unwrap_or_else(|| self.delete_topic(ctx.at, payload.topic))
            }
            Event::BrokerChanged(payload) => {
                let repeated = quorum.repeated(payload.offset, payload);
                repeated.unwrap_or_else(|| self.register(ctx.at, payload))
            }
            Event::BrokerUnregistered(payload) => quorum
                .repeated(payload.offset, payload)
                .unwrap_or_else(|| self.unregister(payload)),
            Event::PartitionReassigning(payload) => {
                self.partition(payload.partition).announce(payload);
                Change::None
            }
            Event::PartitionChanged(payload) => quorum.repeated(payload.offset, payload).unwrap_or_else(|| {
                self.count_recreated(ctx, payload.partition);
                let partition = self.partition(payload.partition);
                Change::Partition(partition.index, payload, partition.set_state(ctx, payload))
            }),

            Event::LogRecovered(payload) => {
                let partition = self.partition(payload.partition);
                let slot = partition.slot(ctx.node);
                Change::Replica(partition.index, slot, partition.restart(ctx, slot, Some(payload)))
            }
            // The removal may concern files that the node has not opened since its restart.
            Event::ReplicaRemoved(payload) => {
                let partition = self.partition(payload.partition);
                let slot = partition.slot(ctx.node);
                partition.remove_replica(ctx, slot);
                Change::Replica(partition.index, slot, Update::Removed)
            }
            Event::Appended(payload) => replica!(payload, append),
            Event::Truncated(payload) => replica!(payload, truncate),
            Event::Flushed(payload) => replica!(payload, flush),
            Event::LogStartRaised(payload) => replica!(payload, raise_start),
            Event::SegmentBegun(payload) => replica!(payload, roll),
            Event::SegmentCleaned(payload) => replica!(payload, clean_segment),
            Event::LogCleaned(payload) => replica!(payload, end_cleaning),
            Event::LogWentOffline(payload) => replica!(payload, go_offline),
            Event::BecameLeader(payload) => {
                let index = self.partition_index(payload.partition);
                self.ever_led.entry(ctx.node).or_default().insert(index);
                let change = replica!(payload, lead);
                self.committed_log_changed(ctx, index);
                // Record the consequences of lost records now, since the new leader acts on its log in this same step.
                self.assess_losses(u64::MAX);
                change
            }
            Event::BecameFollower(payload) => replica!(payload, follow),
            Event::HighWatermarkChanged(payload) => {
                let (index, change) = (
                    self.partition_index(payload.partition),
                    replica!(payload, set_high_watermark),
                );
                self.committed_log_changed(ctx, index);
                change
            }
            Event::FollowerFetched(payload) => replica!(payload, record_fetch),
            Event::IsrProposed(payload) => replica!(payload, propose_isr),
            Event::IsrChanged(payload) => replica!(payload, adopt_isr),
            Event::IsrProposalRejected(payload) => replica!(payload, withdraw_proposal),
            Event::ProduceAnswered(payload) => replica!(payload, record_response),
            Event::LogStateRebuilt(payload) => {
                self.update_replica(ctx, payload.partition, |_, _| Update::StateRebuilt(&payload.log))
            }
            Event::OffsetListed(payload) => self.update_replica(ctx, payload.partition, |partition, _| {
                let (at, spec, offset) = (ctx.at, payload.spec, payload.offset);
                partition.listed.push(ListedOffset { at, spec, offset });
                Update::None
            }),
            _ => Change::None,
        }
    }

    #[inline]
    fn committed_log_changed(&mut self, ctx: &Context<'_>, index: usize) {
        let partition = &self.partitions[index];
        if !partition.committed_log.newly_lost.is_empty() {
            self.unassessed.push((ctx.at, index));
            if let Some(lost) = partition
                .committed_log
                .lost_versions
                .last()
                .filter(|lost| lost.at == ctx.at)
            {
                self.rewind_groups(ctx.at.time, partition.id, lost.base);
            }
        }
        if self.partitions[index].is_internal {
            self.serve_commits(ctx.at.time, index);
        }
    }

    /// Applies a response that the context's node received.
    #[inline]
    pub fn apply_response(&mut self, ctx: &Context<'_>, server: NodeId, response: &Response) {
        let (node, now) = (ctx.node, ctx.at.time);
        match response {
            Response::Produce(body) => self.note_refused_sequences(ctx, server, body),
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
            partition.replicas[slot].replica_log.damaged.push(offset);
        }
    }

    /// Adds a note about the end of a node's process to each of its logs.
    pub fn note_crash(&mut self, at: At, node: NodeId, how: &NoteKind) {
        if self.quorum.nodes.contains_key(&node) {
            self.quorum.notes.add(at, node, how.clone());
        }
        for partition in self.partitions.iter_mut() {
            if partition.slot_of(node).is_some() {
                partition.notes.add(at, node, how.clone());
            }
        }
    }

    /// Updates the node's replica. The `Update` is built in place, because copying it costs more than most updates do.
    #[inline(always)]
    fn update_replica<'a>(
        &mut self,
        ctx: &Context<'_>,
        id: TopicPartition,
        update: impl FnOnce(&mut Partition, usize) -> Update<'a>,
    ) -> Change<'a> {
        let index = self.partition_index(id);
        let partition = &mut self.partitions[index];
        let slot = partition.slot(ctx.node);
        match partition.replicas[slot].replica_log.incarnation == ctx.nodes.incarnation(ctx.node) {
            true => Change::Replica(index, slot, update(partition, slot)),
            false => Change::Replica(index, slot, partition.restart(ctx, slot, None)),
        }
    }

    fn register<'a>(&mut self, at: At, event: &'a BrokerChanged) -> Change<'a> {
        let before = self.brokers.get(&event.broker).copied();
        let same = before.filter(|before| before.epoch == event.broker_epoch);
        let registration = Registration {
            epoch: before.map_or(event.broker_epoch, |before| before.epoch.max(event.broker_epoch)),
            since: same.map_or(at, |same| same.since),
            changed: at,
            fenced: event.fenced,
        };
        self.brokers.insert(event.broker, registration);
        self.unregistered.remove(&event.broker);
        Change::Broker(event, before)
    }

    fn create_topic(&mut self, event: &TopicCreated) -> Change<'static> {
        let (id, name) = (event.topic, &*event.name.0);
        if self.ids.contains_key(&id) {
            return Change::None;
        }
        let declared = self.topic_indexes.get(name).copied();
        let index = declared.unwrap_or_else(|| {
            self.topic_indexes.insert(name.to_owned(), self.topics.len());
            self.topics.push(Topic {
                name: name.to_owned(),
                guarantee: TopicGuarantee::weakest(&self.config),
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
                self.topics[index].guarantee = TopicGuarantee::weakest_under(config, &self.config);
            }
        } else if self.contract.is_from_wire || is_recreated || declared.is_none() {
            // A client may have created the topic, with different configs than the scenario's.
            self.topics[index].guarantee = TopicGuarantee::of(&event.config, &self.config);
        }
        for partition in self.partitions.iter_mut().filter(|partition| partition.id.topic == id) {
            partition.set_topic(index, &self.topics[index]);
            self.topics[index].logs.push(partition.index);
        }
        self.topics[index].logs.sort_unstable();
        self.configure_new_topic(event);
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
