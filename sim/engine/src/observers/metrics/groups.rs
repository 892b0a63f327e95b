//! What consumer groups do: work, lag of committed positions, owners, rebalances.

use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::trace::{self, Event};
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId, Offset, TopicPartition};
use reports::record::{GroupSeries, GroupTotals, OwnerBand};

use super::commits::Commit;
use super::names::Names;
use super::progress::Reader;
use super::readers::{Position, Readers};
use super::steps::Steps;
use super::work::{ByTopic, Distinct};
use crate::history::{ProcessEnded, ProcessOutcome, SimTime, Uid};
use crate::scenario::measures::Quantity;

/// At most so many rebalances of a group are drawn.
const KEPT: usize = 2_000;

/// Every consumer group that ever said anything.
#[derive(Default)]
pub(super) struct Groups {
    groups: IndexedMap<GroupId, Gathered>,
    /// The group that each member's node is in.
    of_node: SortedMap<NodeId, GroupId>,
}

#[derive(Default)]
struct Gathered {
    processed: Steps,
    retried: Steps,
    given_up: Steps,
    /// The records that were processed, if its members report their work.
    useful: Option<Distinct>,
    /// Every node that was assigned partitions.
    nodes: SortedSet<NodeId>,
    totals: GroupTotals,
    epoch: Option<GroupEpoch>,
    reads_committed: bool,
    rebalances: Vec<SimTime>,
    rebalance_count: Steps,
    committed: SortedMap<TopicPartition, Steps>,
    /// Where members first began to read.
    begins: SortedMap<TopicPartition, i64>,
    owning: SortedMap<(TopicPartition, NodeId), SimTime>,
    /// All of them, since the measure `unowned` needs exact gaps. The run record keeps fewer.
    owned: Vec<Owned>,
    /// Its members, and whether they may own anything.
    members: SortedMap<MemberId, bool>,
}

struct Owned {
    partition: TopicPartition,
    node: NodeId,
    from: SimTime,
    to: SimTime,
}

impl Groups {
    pub fn fact(&mut self, time: SimTime, node: NodeId, event: &Event) {
        match event {
            Event::GroupChanged(trace::GroupChanged { group, epoch, .. }) => {
                let group = self.groups.entry(group.clone()).or_default();
                if group.epoch.replace(*epoch) != Some(*epoch) {
                    group.totals.rebalances += 1;
                    group.rebalance_count.count(time, 1);
                    if group.rebalances.len() < KEPT {
                        group.rebalances.push(time);
                    }
                }
            }
            Event::MemberChanged(trace::MemberChanged {
                group,
                member,
                assigned,
                ..
            }) => {
                let group = self.groups.entry(group.clone()).or_default();
                group.members.insert(member.clone(), !assigned.is_empty());
            }
            Event::MemberRemoved(trace::MemberRemoved { group, member, .. }) => {
                self.groups.entry(group.clone()).or_default().members.remove(member);
            }
            Event::PositionReset(trace::PositionReset { partition, to, .. }) => {
                self.began(node, *partition, *to);
            }
            Event::PartitionsAssigned(trace::PartitionsAssigned { group, partitions, .. }) => {
                self.of_node.insert(node, group.clone());
                let group = self.groups.entry(group.clone()).or_default();
                group.nodes.insert(node);
                for partition in partitions {
                    group.owning.entry((*partition, node)).or_insert(time);
                }
            }
            Event::PartitionsRevoked(trace::PartitionsRevoked { group, partitions, .. })
            | Event::PartitionsLost(trace::PartitionsLost { group, partitions, .. }) => {
                let group = self.groups.entry(group.clone()).or_default();
                for partition in partitions {
                    group.release(time, *partition, node);
                }
            }
            _ => {}
        }
    }

    /// A coordinator serves a commit from now on.
    pub fn committed(&mut self, time: SimTime, commit: Commit) {
        let group = self.groups.entry(commit.group).or_default();
        let begin = || Steps::starting_at(group.begins.get(&commit.partition).copied().unwrap_or(commit.offset.0));
        let position = group.committed.entry(commit.partition).or_insert_with(begin);
        position.set(time, commit.offset.0);
    }

    /// A client began to read a partition. Until its group commits, lag counts from the first such offset.
    pub fn began(&mut self, node: NodeId, partition: TopicPartition, offset: Offset) {
        if let Some(group) = self.of_node.get(&node).and_then(|id| self.groups.get_mut(id)) {
            group.begins.entry(partition).or_insert(offset.0);
        }
    }

    /// A client fetched with `read_committed`.
    pub fn reads_committed(&mut self, node: NodeId) {
        if let Some(group) = self.of_node.get(&node).and_then(|id| self.groups.get_mut(id)) {
            group.reads_committed = true;
        }
    }

    /// Work on a record ended.
    pub fn ended(&mut self, time: SimTime, ended: &ProcessEnded, last_uid: Uid) {
        let Some(group) = &ended.processing.group else { return };
        let group = self.groups.entry(group.clone()).or_default();
        let useful = group.useful.get_or_insert_default();
        if ended.outcome == ProcessOutcome::Processed {
            useful.add(time, ended.processing.partition.topic, ended.processing.uid, last_uid);
        }
        let (counts, total) = match ended.outcome {
            ProcessOutcome::WillRetry => return,
            ProcessOutcome::Processed => (&mut group.processed, &mut group.totals.processed),
            ProcessOutcome::Retried(_) => (&mut group.retried, &mut group.totals.retried),
            ProcessOutcome::DeadLettered(_) => (&mut group.given_up, &mut group.totals.dead_lettered),
            ProcessOutcome::Skipped => (&mut group.given_up, &mut group.totals.skipped),
        };
        counts.count(time, 1);
        *total += 1;
    }

    /// A process ended: it owns nothing any more.
    pub fn died(&mut self, time: SimTime, node: NodeId) {
        let Some(id) = self.of_node.remove(&node) else { return };
        let Some(group) = self.groups.get_mut(&id) else { return };
        let owned: Vec<TopicPartition> = group
            .owning
            .keys()
            .filter(|(_, by)| *by == node)
            .map(|(of, _)| *of)
            .collect();
        for partition in owned {
            group.release(time, partition, node);
        }
    }

    /// The programs that were members of any group.
    pub fn programs(&self, names: &Names) -> SortedSet<usize> {
        self.groups.values().flat_map(|group| group.programs(names)).collect()
    }

    /// The series of all groups. What programs have `received` stands in for work that they do not report.
    pub fn finish<'a>(
        self,
        readers: &mut Readers<'_>,
        received: impl Fn(usize) -> Option<&'a ByTopic>,
    ) -> Vec<GroupSeries> {
        let mut all = Vec::new();
        for (id, mut group) in self.groups {
            let name = id.to_string();
            group.close(readers.exact.end);
            let positions = Vec::from_iter(group.committed.iter().map(Position::new));
            if let Some(useful) = group.useful.take() {
                let finished = Steps::sum(useful.totals.values().chain([&group.retried, &group.given_up]));
                readers.add_work(&name, &positions, useful.totals, Some(finished), group.reads_committed);
            } else {
                let useful = group
                    .programs(readers.names)
                    .into_iter()
                    .filter_map(&received)
                    .flat_map(Clone::clone);
                readers.add_work(&name, &positions, useful, None, group.reads_committed);
            }
            all.push(GroupSeries {
                group: name.clone(),
                lag: readers.add_lag(&name, &positions, group.reader()),
                owners: group.owner_bands(readers.names),
                totals: group.totals,
                processed: readers.buckets.rates(&group.processed),
                retried: readers.buckets.rates(&group.retried),
                dead_lettered: readers.buckets.rates(&group.given_up),
                rebalances: group.rebalances.iter().map(|time| time.seconds()).collect(),
                owners_from: 0.0,
                idle: group.members.values().filter(|owns| !**owns).count() as u64,
            });
            readers.exact.add(Quantity::Processed, &name, group.processed);
            readers.exact.add(Quantity::Retried, &name, group.retried);
            readers.exact.add(Quantity::DeadLettered, &name, group.given_up);
            readers.exact.add(Quantity::Rebalances, &name, group.rebalance_count);
        }
        all
    }
}

impl Gathered {
    fn programs(&self, names: &Names) -> SortedSet<usize> {
        self.nodes
            .iter()
            .filter_map(|node| names.clients.get(node))
            .copied()
            .collect()
    }

    fn owner_bands(&mut self, names: &Names) -> Vec<OwnerBand> {
        self.owned
            .sort_by_cached_key(|owned| (owned.from, names.partition(owned.partition), owned.node));
        let bands = self.owned.iter().map(|owned| OwnerBand {
            partition: names.partition(owned.partition).to_string(),
            owner: names.instance(owned.node),
            from: owned.from.seconds(),
            to: owned.to.seconds(),
        });
        bands.collect()
    }

    fn reader(&self) -> Reader {
        if self.reads_committed {
            Reader::Group
        } else {
            Reader::ReadUncommitted
        }
    }

    /// The trial has ended.
    fn close(&mut self, end: SimTime) {
        let owning: Vec<(TopicPartition, NodeId)> = self.owning.keys().copied().collect();
        for (partition, node) in owning {
            self.release(end, partition, node);
        }
        // What is owned and never committed is behind as well.
        for owned in &self.owned {
            let begin = self.begins.get(&owned.partition).copied().unwrap_or(0);
            self.committed
                .entry(owned.partition)
                .or_insert_with(|| Steps::starting_at(begin));
        }
    }

    fn release(&mut self, time: SimTime, partition: TopicPartition, node: NodeId) {
        let Some(from) = self.owning.remove(&(partition, node)) else {
            return;
        };
        self.owned.push(Owned {
            partition,
            node,
            from,
            to: time,
        });
    }
}
