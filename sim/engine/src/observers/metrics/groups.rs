//! What consumer groups do, for the plots: work, lag of committed positions, owners, rebalances.

use broker_core::sorted::SortedMap;
use broker_core::trace::{self, Event};
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId, Offset, TopicPartition};
use reports::record::{GroupSeries, GroupTotals, OwnerBand, PartitionLag};

use super::progress::{Position, Progress, Reader, lag};
use super::readers::Readers;
use super::steps::Steps;
use super::{Counts, PartitionName};
use crate::history::{ProcessOutcome, SimTime};

/// At most so many rebalances of a group are kept.
const KEPT: usize = 2_000;

/// Every consumer group that ever said anything.
#[derive(Default)]
pub(super) struct Groups {
    groups: SortedMap<GroupId, Gathered>,
    /// The group that each member's node is in.
    of_node: SortedMap<NodeId, GroupId>,
}

#[derive(Default)]
struct Gathered {
    processed: Counts,
    retried: Counts,
    given_up: Counts,
    totals: GroupTotals,
    epoch: Option<GroupEpoch>,
    reads_committed: bool,
    rebalances: Vec<SimTime>,
    committed: SortedMap<TopicPartition, Position>,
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
    /// A fact in this bucket.
    pub fn fact(&mut self, time: SimTime, bucket: usize, node: NodeId, event: &Event) {
        match event {
            Event::GroupChanged(trace::GroupChanged { group, epoch, .. }) => {
                let group = self.groups.entry(group.clone()).or_default();
                if group.epoch.replace(*epoch) != Some(*epoch) {
                    group.totals.rebalances += 1;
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
            Event::OffsetCommitted(trace::OffsetCommitted {
                group,
                partition,
                offset,
                ..
            })
            | Event::TxnOffsetApplied(trace::TxnOffsetApplied {
                group,
                partition,
                offset,
                ..
            }) => {
                let group = self.groups.entry(group.clone()).or_default();
                let begin = group.begins.get(partition).copied().unwrap_or(offset.0);
                let begin = || Position {
                    begin,
                    steps: Steps::default(),
                };
                let position = group.committed.entry(*partition).or_insert_with(begin);
                position.steps.set(bucket, offset.0);
            }
            Event::PositionReset(trace::PositionReset { partition, to, .. }) => {
                self.began(node, *partition, *to);
            }
            Event::PartitionsAssigned(trace::PartitionsAssigned { group, partitions, .. }) => {
                self.of_node.insert(node, group.clone());
                let group = self.groups.entry(group.clone()).or_default();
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
    pub fn ended(&mut self, bucket: usize, group: &GroupId, outcome: ProcessOutcome) {
        if !self.groups.contains_key(group) {
            self.groups.insert(group.clone(), Gathered::default());
        }
        let group = self.groups.get_mut(group).expect("it was just put there");
        let (counts, total) = match outcome {
            ProcessOutcome::WillRetry => return,
            ProcessOutcome::Processed => (&mut group.processed, &mut group.totals.processed),
            ProcessOutcome::Retried(_) => (&mut group.retried, &mut group.totals.retried),
            ProcessOutcome::DeadLettered(_) => (&mut group.given_up, &mut group.totals.dead_lettered),
            ProcessOutcome::Skipped => (&mut group.given_up, &mut group.totals.skipped),
        };
        counts.add(bucket, 1);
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

    /// Two buckets become one.
    pub fn halve(&mut self) {
        for group in self.groups.values_mut() {
            for counts in [&mut group.processed, &mut group.retried, &mut group.given_up] {
                counts.halve();
            }
            group.committed.values_mut().for_each(|position| position.steps.halve());
        }
    }

    /// The series of all groups. `committed` is what the partitions have, and names are those of people.
    pub fn finish(
        self,
        end: SimTime,
        (buckets, bucket_seconds): (usize, f64),
        readers: &mut Readers,
        committed: &SortedMap<TopicPartition, Progress>,
        name: impl Fn(TopicPartition) -> PartitionName,
        owner: impl Fn(NodeId) -> String,
    ) -> Vec<GroupSeries> {
        let series = |(id, mut group): (GroupId, Gathered)| {
            group.close(end);
            for (partition, position) in &group.committed {
                readers.add(id.to_string(), committed.get(partition), position, group.reader());
            }
            group
                .owned
                .sort_by_cached_key(|owned| (owned.from, name(owned.partition), owned.node));
            let named = group.committed.iter();
            let named: SortedMap<_, _> = named
                .map(|(partition, position)| (name(*partition), (partition, position)))
                .collect();
            let reader = group.reader();
            let lags = named.into_iter().map(|(name, (partition, position))| PartitionLag {
                partition: name.to_string(),
                records: lag(committed.get(partition), position, buckets, reader),
            });
            let bands = group.owned.iter().map(|owned| OwnerBand {
                partition: name(owned.partition).to_string(),
                owner: owner(owned.node),
                from: owned.from.seconds(),
                to: owned.to.seconds(),
            });
            GroupSeries {
                group: id.to_string(),
                lag: lags.collect(),
                owners: bands.collect(),
                totals: group.totals,
                processed: group.processed.rates(buckets, bucket_seconds),
                retried: group.retried.rates(buckets, bucket_seconds),
                dead_lettered: group.given_up.rates(buckets, bucket_seconds),
                rebalances: group.rebalances.iter().map(|time| time.seconds()).collect(),
                owners_from: 0.0,
                idle: group.members.values().filter(|owns| !**owns).count() as u64,
            }
        };
        self.groups.into_iter().map(series).collect()
    }
}

impl Gathered {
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
            self.committed.entry(owned.partition).or_insert_with(|| Position {
                begin,
                steps: Steps::default(),
            });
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
