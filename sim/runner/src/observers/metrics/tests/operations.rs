//! The load of brokers, and the progress of reassignments.

use super::*;

const NEW: NodeId = NodeId(2);
const MOVED: TopicPartition = TopicPartition {
    topic: TopicId(7),
    partition: PartitionIndex(0),
};

impl Feed {
    /// A node applies the metadata record at `offset`, which adds the new broker or else ends the move.
    pub(super) fn applies(&mut self, ms: u64, node: NodeId, offset: i64, is_moving: bool) {
        if is_moving {
            let mut event = trace::PartitionReassigning {
                offset: Offset(offset),
                partition: MOVED,
                reassignment: Default::default(),
            };
            event.reassignment.adding.push(NEW);
            self.event(ms, node, Event::PartitionReassigning(event));
        }
        let event = trace::PartitionChanged {
            offset: Offset(offset),
            partition: MOVED,
            replicas: vec![BROKER, NEW],
            isr: vec![BROKER],
            leader: Some(BROKER),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            elr: Box::default(),
        };
        self.event(ms, node, Event::PartitionChanged(event));
    }
}

#[test]
fn a_move_has_the_committed_records_left_that_retention_has_not_deleted() {
    let mut feed = Feed::new(100);
    feed.high_watermark(50, MOVED, 0, 40);
    feed.applies(150, BROKER, 10, true);
    feed.high_watermark(250, MOVED, 40, 60);
    let deleted = trace::LogStartRaised {
        partition: MOVED,
        from: Offset(0),
        to: Offset(25),
        cause: StartCause::Age,
    };
    feed.event(350, BROKER, Event::LogStartRaised(deleted));
    feed.applies(450, BROKER, 11, false);
    // A lagging node that applies the old record does not restart the move.
    feed.applies(550, NEW, 10, true);
    let moves = feed.finish(600).operations.moves;
    assert_eq!(moves[0].partitions, [0, 1, 1, 1, 0, 0]);
    assert_eq!(moves[0].records, [0, 40, 60, 35, 0, 0]);
}

#[test]
fn the_rate_of_a_network_card_stays_when_buckets_widen() {
    let mut feed = Feed::new(500);
    for sample in 1..=1_000 {
        feed.gatherer
            .carried(at(sample * 500), BROKER, sample * 50, sample * 150);
    }
    let card = &feed.finish(500_000).operations.network[0];
    assert_eq!((&card.received, &card.sent), (&vec![100; 250], &vec![300; 250]));
}
