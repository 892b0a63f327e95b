//! Tests when an offset commit lowers a group's lag.

use broker_core::config::KafkaVersion;
use broker_core::types::{ProducerId, TopicName};
use sim_check::Contract;

use super::*;

pub(super) const OFFSETS: TopicPartition = TopicPartition {
    topic: TopicId(200),
    partition: PartitionIndex(0),
};

impl Feed {
    pub(super) fn start_coordinator(&mut self) {
        self.create(0, TopicName::CONSUMER_OFFSETS, OFFSETS.topic);
        self.lead(0, BROKER, OFFSETS, 0);
    }

    /// A coordinator appends a commit of `billing` for `orders/0` at `log_offset`.
    pub(super) fn commit(&mut self, ms: u64, node: NodeId, log_offset: i64, offset: i64) {
        self.store(ms, (node, node), (OFFSETS, log_offset), batch_of(1, &[]));
        self.event(ms, node, committed(log_offset, offset));
    }
}

fn committed(log_offset: i64, offset: i64) -> Event {
    Event::OffsetCommitted(trace::OffsetCommitted {
        group: "billing".into(),
        member: None,
        epoch: GroupEpoch(1),
        partition: orders(0),
        offset: Offset(offset),
        at: (OFFSETS, Offset(log_offset)),
    })
}

/// Runs one step per second, each written as `NODE ACTION OFFSET`, and returns the log offsets of the commits that were
/// served. With a `timeout` in seconds, the brokers behave like Kafka 3.9.
fn served(timeout: Option<u64>, steps: &str) -> Vec<i64> {
    let mut feed = Feed::new(1_000);
    if let Some(seconds) = timeout {
        let mut contract = Contract::default();
        contract.config.version = KafkaVersion::V3_9;
        contract.config.offsets_commit_timeout_ms = seconds * 1_000;
        feed.model = Checks::of(&contract).with_rules(|_| false);
    }
    feed.start_coordinator();
    for (second, step) in (1..).zip(steps.split("; ")) {
        let words = Vec::from_iter(step.split(' '));
        let node = NodeId(words[0].parse().unwrap());
        let offset = words[2].parse().unwrap();
        let ms = second * 1_000;
        match words[1] {
            "leads" => feed.lead(ms, node, OFFSETS, offset),
            "replicates" => feed.replicate(ms, node, OFFSETS, offset + 1),
            "appends" => feed.commit(ms, node, offset, offset),
            "writes" => feed.store(ms, (node, node), (OFFSETS, offset), batch_of(1, &[])),
            "copies" => feed.store(ms, (node, BROKER), (OFFSETS, offset), batch_of(1, &[])),
            "traces" => feed.event(ms, node, committed(offset, offset)),
            "loads" => {
                let event = trace::CoordinatorLoaded {
                    partition: OFFSETS,
                    leader_epoch: LeaderEpoch(node.0 as i32 - 1),
                    end: Offset(offset),
                    digest: 0,
                };
                feed.event(ms, node, Event::CoordinatorLoaded(event));
            }
            "marks" => {
                feed.store(ms, (node, node), (OFFSETS, offset), batch_of(1, &[]));
                let event = trace::TxnOffsetApplied {
                    group: "billing".into(),
                    partition: orders(0),
                    offset: Offset(offset),
                    producer_id: ProducerId(1),
                    at: (OFFSETS, Offset(offset)),
                };
                feed.event(ms, node, Event::TxnOffsetApplied(event));
            }
            action => panic!("unknown verb {action}"),
        }
    }
    let groups = feed.model.view().groups(at(60_000).time);
    let positions = groups.values().flat_map(|group| group.positions.values());
    positions.flat_map(Steps::changes).map(|(_, offset)| offset).collect()
}

#[test]
fn a_commit_counts_once_it_is_replicated() {
    assert_eq!(served(None, "1 appends 0; 1 appends 1; 1 replicates 0"), [0]);
    // A single replica advances its high watermark before the commit is traced.
    assert_eq!(served(None, "1 writes 0; 1 replicates 0; 1 traces 0"), [0]);
}

#[test]
fn a_transactional_commit_counts_once_its_marker_is_replicated_however_late() {
    for timeout in [None, Some(1)] {
        assert_eq!(served(timeout, "1 marks 0; 1 marks 1; 1 replicates 0"), [0]);
    }
}

#[test]
fn commits_that_the_next_leader_lacks_never_count() {
    let failover = "1 appends 0; 2 copies 0; 1 appends 1; 2 leads 1; 1 appends 2; 2 loads 1";
    let steps = format!("{failover}; 2 writes 1; 2 writes 2; 2 replicates 2");
    assert_eq!(served(None, &steps), [0]);
}

#[test]
fn kafka_3_9_ignores_a_late_commit_until_it_loads() {
    let steps = "1 appends 0; 1 appends 1; 1 replicates 0";
    assert_eq!(served(Some(3), steps), [0]);
    assert!(served(Some(2), steps).is_empty());
    assert_eq!(served(Some(2), &format!("{steps}; 1 loads 2; 1 replicates 1")), [0, 1]);
    assert_eq!(
        served(Some(2), &format!("{steps}; 1 appends 2; 1 replicates 2; 1 loads 3")),
        [2]
    );
}
