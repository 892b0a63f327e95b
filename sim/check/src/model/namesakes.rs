//! Topics that are deleted and recreated. Clients, committed offsets and transactions identify partitions by topic
//! name, so they can confuse the old and the new topic. Partitions with the same topic name and index are called
//! *namesakes*.

use broker_core::sorted::SortedSet;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, SimTime};

use super::disturbances::slack;
use super::{Context, Harm, Model, Nodes, Partition};
use crate::client_libraries::Behaviour;
use crate::verdict::Clause;

impl Model {
    /// This partition, followed by all others with the same topic name and index.
    pub fn namesakes(&self, id: TopicPartition) -> impl Iterator<Item = TopicPartition> {
        // Most callers need only the first item, so look up the topic lazily.
        let others = core::iter::once(id)
            .flat_map(|id| self.partitions_at(self.find(id).and_then(|partition| partition.topic)))
            .filter(move |other| other.id.partition == id.partition && other.id != id);
        core::iter::once(id).chain(others.map(|other| other.id))
    }

    /// Whether the partition is deleted, or a node may have confused it with a deleted one at some time after `since`.
    pub fn may_be_confused(&self, id: TopicPartition, since: SimTime) -> bool {
        self.find(id)
            .is_some_and(|partition| partition.deleted.is_some() || partition.is_damaged(Harm::Recreated.since(since)))
    }

    /// Whether `offset` may have been a position in another topic of the same name.
    pub fn may_be_inherited(&self, id: TopicPartition, offset: Offset) -> bool {
        let mut others = self.namesakes(id).skip(1).filter_map(|other| self.find(other));
        others.any(|other| other.committed_log.ever_end >= offset)
    }

    /// Whether the commit that moved the group past this offset may have been a position in the deleted topic.
    pub fn is_below_old_position(&self, group: usize, partition: &Partition, offset: Offset) -> bool {
        let (id, offsets) = (partition.id, &self.groups.list()[group].offsets);
        let beyond = offsets
            .of(id)
            .rev()
            .map_while(|commit| Some((commit.at, commit.offset.filter(|end| *end > offset)?)));
        beyond.last().is_some_and(|(committed, end)| {
            let requests = self.namesakes(id).filter_map(|other| offsets.requested_at(other, end));
            let requested = requests.filter(|at| *at < committed).max().unwrap_or(committed);
            self.may_be_inherited(id, end) && partition.is_damaged(Harm::Recreated.since(requested.time))
        })
    }

    /// Whether a commit of `offset` may be a position in the deleted topic. `requested` is when a client requested that
    /// commit for this partition, if any did.
    pub fn may_be_old_position(&self, id: TopicPartition, offset: Offset, requested: Option<At>) -> bool {
        self.may_be_inherited(id, offset) && requested.is_none_or(|at| self.may_be_confused(id, at.time))
    }

    /// Whether the partition belongs to an existing topic. A client that knew a deleted topic may refer to partitions
    /// that the recreated one lacks.
    pub fn exists(&self, partition: &Partition) -> bool {
        partition.deleted.is_none() && (partition.state.is_some() || self.predecessors(partition).next().is_none())
    }

    /// Whether a record that `node` sent at `sent` may be for a partition that only a deleted topic of this name had.
    pub fn has_lost_partition(&self, topic: &str, node: NodeId, sent: SimTime) -> bool {
        let present = || self.partitions_of(topic).filter(|partition| self.exists(partition));
        let is_replaced = |old: &Partition| present().any(|new| new.id.partition == old.id.partition);
        let was_known = |new: &Partition| {
            self.learned.get(&(node, new.id.topic)).is_some_and(|at| *at < sent) && !self.may_be_confused(new.id, sent)
        };
        self.partitions_of(topic)
            .any(|old| old.deleted.is_some() && !is_replaced(old))
            && !present().any(was_known)
    }

    /// Whether `node` still uses the id of a topic of this name that was deleted while it ran.
    pub fn keeps_deleted_id(&self, nodes: &Nodes, node: NodeId, topic: &str) -> bool {
        let (client, started) = (self.wire.clients.get(node), nodes.started_at(node).time);
        // A lagging broker may still describe the deleted topic to a client that has just started.
        let may_have_known = |deleted: At| started < deleted.time + slack::PROGRESS;
        client.is_some_and(|client| Behaviour::KeepsTopicIds.applies_to(client.library()))
            && self
                .partitions_of(topic)
                .any(|old| old.deleted.is_some_and(may_have_known))
    }

    /// Every partition count that a topic with this partition's topic name has had up to `until`.
    pub fn partition_counts(&self, partition: &Partition, until: SimTime) -> SortedSet<u32> {
        let is_last = |other: &&Partition| {
            let next = self.find(TopicPartition::new(other.id.topic, other.id.partition.0 + 1));
            other.created.is_some_and(|created| created <= until)
                && next.is_none_or(|next| next.created != other.created)
        };
        let all = self.partitions.iter().filter(|other| other.topic == partition.topic);
        let declared = partition.topic.and_then(|topic| self.topics[topic].partitions);
        all.filter(is_last)
            .map(|last| last.id.partition.0 as u32 + 1)
            .chain(declared)
            .collect()
    }

    /// The partitions of the deleted topics of the same name.
    pub fn predecessors<'a>(&'a self, partition: &'a Partition) -> impl Iterator<Item = &'a Partition> {
        let deleted = self.deleted.iter().map(|index| &self.partitions[*index]);
        deleted.filter(|other| other.topic == partition.topic)
    }

    /// Updates the number of partitions that producers must reach after a topic is recreated. A broker may recreate it
    /// with fewer partitions than the scenario declared.
    pub(super) fn count_recreated(&mut self, ctx: &Context<'_>, id: TopicPartition) {
        let index = self.partition_index(id);
        let (partition, first) = (&self.partitions[index], self.find(TopicPartition::new(id.topic, 0)));
        if let (None, Some(topic)) = (partition.created, partition.topic.map(|topic| &self.topics[topic]))
            && self.predecessors(partition).next().is_some()
            && first
                .and_then(|first| first.created)
                .is_none_or(|created| created == ctx.at.time)
        {
            let count = topic.partitions.unwrap_or(1).min(id.partition.0 as u32 + 1);
            self.sends.recreated(&topic.name.as_str().into(), count as usize);
        }
    }

    /// Records `Recreated` damage on a new partition, if its topic was recreated.
    pub(super) fn note_recreation(&mut self, index: usize) {
        if let Some(deleted) = self
            .predecessors(&self.partitions[index])
            .filter_map(|old| old.deleted)
            .max()
        {
            self.partitions[index].record_damage(Clause::RecreatedTopic, Harm::Recreated.since(deleted.time));
        }
    }

    /// Ends `Recreated` damage once no broker or group member uses the deleted topic. `is_delivered` returns whether
    /// everything sent at the given time has arrived.
    pub fn end_recreations(&mut self, ctx: &Context<'_>, is_delivered: impl Fn(SimTime) -> bool) {
        if self.deleted.is_empty() {
            return;
        }
        let lags = |broker: &NodeId| ctx.nodes.is_up(*broker) && self.wire.applied.is_behind(ctx, *broker);
        let is_owned = |old: &Partition| {
            self.groups
                .list()
                .iter()
                .any(|group| group.owners.owner(ctx.nodes, old.id).is_some())
        };
        let is_over = |new: &&Partition| {
            new.is_damaged(Harm::Recreated.ongoing())
                && new.created.is_some_and(&is_delivered)
                && !self.brokers.keys().any(lags)
                && !self
                    .predecessors(new)
                    .any(|old| old.id.partition == new.id.partition && is_owned(old))
        };
        let over: Vec<usize> = self.partitions.iter().filter(is_over).map(|new| new.index).collect();
        for index in over {
            self.partitions[index].end_damage(Harm::Recreated.ongoing(), ctx.at.time);
        }
    }
}
