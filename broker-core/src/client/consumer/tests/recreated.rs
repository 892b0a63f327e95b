//! Members of a group whose topic is deleted, and recreated under its name.

use super::groups::*;
use super::*;
use crate::config::GroupProtocol;

/// The partition of the old topic goes with its position, and that of the new one comes without any.
#[test]
fn a_member_gives_up_the_old_partition_and_begins_the_new_one() {
    for protocol in [GroupProtocol::Classic, GroupProtocol::Consumer] {
        let mut bench = Bench::member(member_config(protocol), 1);
        bench.logs[0].append(5);
        bench.lose(1);
        bench.pass(ms(1_000));
        bench.settle();
        assert_eq!(bench.take().len(), 5);

        bench.topic = TopicId(200);
        bench.logs[0].batches.clear();
        bench.logs[0].append(2);
        let new = TopicPartition::new(TopicId(200), 0);
        bench.coordinator.target = vec![new];
        bench.lose(1);
        bench.pass(ms(1_000));
        bench.settle();
        let commit = bench.consumer.commit(bench.now(), None);
        let sent = bench.notices().into_iter().find_map(|notice| match notice {
            ConsumerNotice::CommitSent { id, offsets } if id == commit => Some(offsets),
            _ => None,
        });
        assert_eq!(sent, Some(vec![]), "the old position is nobody's any more");
        bench.pass(ms(6_000));
        let heard: Vec<Rebalance> = (0..3).flat_map(|_| bench.poll()).collect();
        assert_eq!(heard, [revoked(0..1), Rebalance::Assigned(vec![new])], "{protocol:?}");
        bench.settle();
        assert_eq!(bench.take(), ["0@0", "1@0"], "{protocol:?}");
        assert_eq!(bench.consumer.position(new), Some(Offset(2)));
    }
}

/// The member has no partition of the old topic, so no fetch error tells it that this id is the stale one.
#[test]
fn a_member_that_learns_the_old_id_last_still_gets_its_assignment() {
    let mut bench = Bench::with(member_config(GroupProtocol::Consumer), 1);
    let refresh = |bench: &mut Bench| {
        bench.consumer.metadata.request_update();
        bench.pass(ms(1_500));
        bench.settle();
    };
    bench.consumer.subscribe(bench.now(), vec!["t".into()]);
    bench.settle();
    bench.topic = TopicId(50);
    refresh(&mut bench);
    assert!(bench.consumer.metadata.name(TopicId(50)).is_some());

    bench.topic = TOPIC;
    bench.coordinator.target = ids(0..1);
    bench.coordinator.generation += 1;
    for _ in 0..8 {
        refresh(&mut bench);
    }
    assert_eq!(bench.poll(), [assigned(0..1)]);
}
