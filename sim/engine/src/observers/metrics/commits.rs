//! When an offset commit becomes visible to a lag exporter.
//!
//! A coordinator traces a commit when it appends it, but serves it only once it is replicated. While the offsets topic
//! lacks replicas, lag therefore grows although the group keeps committing.

use core::time::Duration;
use std::collections::VecDeque;

use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, ReplicaRole};
use broker_core::types::{GroupId, LeaderEpoch, NodeId, Offset, TopicPartition};

use crate::history::SimTime;

/// A group's new offset in a partition.
pub(super) struct Commit {
    pub group: GroupId,
    pub partition: TopicPartition,
    pub offset: Offset,
}

/// The commits that coordinators do not serve yet.
#[derive(Default)]
pub(super) struct Commits {
    /// Kafka 3.9 ignores a commit that takes this long to replicate, until the coordinator loads again.
    pub timeout: Option<Duration>,
    logs: SortedMap<TopicPartition, Log>,
}

/// A partition of the offsets topic.
struct Log {
    leader: NodeId,
    leader_epoch: LeaderEpoch,
    high_watermark: Offset,
    unreplicated: VecDeque<Record>,
    ignored: SortedMap<(GroupId, TopicPartition), Commit>,
}

struct Record {
    commit: Commit,
    log_offset: Offset,
    /// When its request began to wait, if that can still time out.
    waiting_since: Option<SimTime>,
}

impl Commits {
    /// Passes the commits that this fact makes visible to `apply`, oldest first.
    pub fn fact(&mut self, time: SimTime, node: NodeId, event: &Event, apply: &mut dyn FnMut(Commit)) {
        let log_id = match event {
            Event::OffsetCommitted(fact) => fact.at.0,
            Event::TxnOffsetApplied(fact) => fact.at.0,
            Event::HighWatermarkChanged(fact) if fact.role == ReplicaRole::Leader => fact.partition,
            Event::BecameLeader(fact) => fact.partition,
            Event::CoordinatorLoaded(fact) => {
                self.logs.entry(fact.partition).or_insert_with(|| Log {
                    leader: node,
                    leader_epoch: fact.leader_epoch,
                    high_watermark: Offset::ZERO,
                    unreplicated: VecDeque::new(),
                    ignored: SortedMap::new(),
                });
                fact.partition
            }
            _ => return,
        };
        if let Some(log) = self.logs.get_mut(&log_id) {
            log.fact(time, node, event, apply);
            log.release(time, self.timeout, apply);
        } else if let Some(record) = Record::from_fact(time, event) {
            // A trial on real Kafka traces no loads, and only the commits that were acknowledged.
            apply(record.commit);
        }
    }
}

impl Log {
    fn fact(&mut self, time: SimTime, node: NodeId, event: &Event, apply: &mut dyn FnMut(Commit)) {
        match event {
            Event::BecameLeader(fact) if fact.leader_epoch >= self.leader_epoch => {
                self.leader = node;
                self.leader_epoch = fact.leader_epoch;
                self.high_watermark = fact.high_watermark;
                self.unreplicated
                    .retain(|record| record.log_offset < fact.epoch_start_offset);
            }
            // What a deposed leader appends is never replicated.
            _ if node != self.leader => {}
            Event::HighWatermarkChanged(fact) => self.high_watermark = fact.to,
            Event::CoordinatorLoaded(_) => {
                for (_, commit) in core::mem::take(&mut self.ignored) {
                    apply(commit);
                }
                for record in &mut self.unreplicated {
                    record.waiting_since = None;
                }
            }
            _ => self.unreplicated.extend(Record::from_fact(time, event)),
        }
    }

    fn release(&mut self, time: SimTime, timeout: Option<Duration>, apply: &mut dyn FnMut(Commit)) {
        let count = self
            .unreplicated
            .partition_point(|record| record.log_offset < self.high_watermark);
        for record in self.unreplicated.drain(..count) {
            if let Some(timeout) = timeout {
                let key = (record.commit.group.clone(), record.commit.partition);
                if record.waiting_since.is_some_and(|start| time.since(start) >= timeout) {
                    self.ignored.insert(key, record.commit);
                    continue;
                }
                self.ignored.remove(&key);
            }
            apply(record.commit);
        }
    }
}

impl Record {
    fn from_fact(time: SimTime, event: &Event) -> Option<Record> {
        match event {
            Event::OffsetCommitted(fact) => Some(Record {
                commit: Commit {
                    group: fact.group.clone(),
                    partition: fact.partition,
                    offset: fact.offset,
                },
                log_offset: fact.at.1,
                waiting_since: Some(time),
            }),
            Event::TxnOffsetApplied(fact) => Some(Record {
                commit: Commit {
                    group: fact.group.clone(),
                    partition: fact.partition,
                    offset: fact.offset,
                },
                log_offset: fact.at.1,
                waiting_since: None,
            }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use broker_core::trace;
    use broker_core::types::{GroupEpoch, PartitionEpoch, ProducerId, TopicId};

    use super::*;

    /// Takes one step a second, each `NODE VERB OFFSET`, and returns the log offsets of the visible commits.
    fn visible(timeout: Option<u64>, steps: &str) -> Vec<i64> {
        let partition = TopicPartition::new(TopicId(200), 0);
        let mut commits = Commits {
            timeout: timeout.map(Duration::from_secs),
            ..Commits::default()
        };
        let mut offsets = Vec::new();
        for (second, step) in (0..).zip(steps.split("; ")) {
            let words = Vec::from_iter(step.split(' '));
            let node = NodeId(words[0].parse().unwrap());
            let leader_epoch = LeaderEpoch(words[0].parse().unwrap());
            let offset = Offset(words[2].parse().unwrap());
            let event = match words[1] {
                "loads" => Event::CoordinatorLoaded(trace::CoordinatorLoaded {
                    partition,
                    leader_epoch,
                    end: offset,
                    digest: 0,
                }),
                "leads" => Event::BecameLeader(trace::BecameLeader {
                    partition,
                    leader_epoch,
                    partition_epoch: PartitionEpoch(0),
                    epoch_start_offset: offset,
                    high_watermark: Offset::ZERO,
                    isr: vec![node],
                    log: Box::default(),
                }),
                "replicates" => Event::HighWatermarkChanged(trace::HighWatermarkChanged {
                    partition,
                    role: ReplicaRole::Leader,
                    leader_epoch,
                    from: Offset::ZERO,
                    to: offset.plus(1),
                }),
                "appends" => Event::OffsetCommitted(trace::OffsetCommitted {
                    group: "billing".into(),
                    member: None,
                    epoch: GroupEpoch(1),
                    partition: TopicPartition::new(TopicId(100), 0),
                    offset,
                    at: (partition, offset),
                }),
                "marks" => Event::TxnOffsetApplied(trace::TxnOffsetApplied {
                    group: "billing".into(),
                    partition: TopicPartition::new(TopicId(100), 0),
                    offset,
                    producer_id: ProducerId(1),
                    at: (partition, offset),
                }),
                verb => panic!("unknown verb {verb}"),
            };
            let time = SimTime::after(Duration::from_secs(second));
            commits.fact(time, node, &event, &mut |commit| offsets.push(commit.offset.0));
        }
        offsets
    }

    #[test]
    fn a_commit_counts_once_it_is_replicated() {
        assert_eq!(
            visible(None, "1 loads 0; 1 appends 0; 1 appends 1; 1 replicates 0"),
            [0]
        );
        // A single replica advances its high watermark before the commit is traced.
        assert_eq!(visible(None, "1 loads 0; 1 replicates 0; 1 appends 0"), [0]);
    }

    #[test]
    fn a_transactional_commit_counts_once_its_marker_is_replicated_however_late() {
        for timeout in [None, Some(1)] {
            assert_eq!(visible(timeout, "1 loads 0; 1 marks 0; 1 marks 1; 1 replicates 0"), [0]);
        }
    }

    #[test]
    fn commits_that_the_next_leader_lacks_never_count() {
        let steps = "1 loads 0; 1 appends 0; 1 appends 1; 2 leads 1; 1 appends 2; 2 loads 1; 2 replicates 5";
        assert_eq!(visible(None, steps), [0]);
    }

    #[test]
    fn kafka_3_9_ignores_a_late_commit_until_it_loads() {
        let steps = "1 loads 0; 1 appends 0; 1 appends 1; 1 replicates 0";
        assert_eq!(visible(Some(3), steps), [0]);
        assert!(visible(Some(2), steps).is_empty());
        assert_eq!(visible(Some(2), &format!("{steps}; 1 loads 2; 1 replicates 1")), [0, 1]);
        assert_eq!(
            visible(Some(2), &format!("{steps}; 1 appends 2; 1 replicates 2; 1 loads 3")),
            [2]
        );
    }
}
