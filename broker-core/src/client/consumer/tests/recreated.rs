//! Group members whose topic is deleted and recreated with the same name.

use super::groups::*;
use super::*;
use crate::config::GroupProtocol;

/// The member keeps its position from the old topic, and so misses the first records of the new one.
#[test]
fn a_classic_member_skips_what_is_below_its_old_position() {
    let mut bench = Bench::member(member_config(GroupProtocol::Classic), 1);
    bench.logs[0].append(5);
    bench.lose(1);
    bench.pass_and_settle(ms(1_000));
    assert_eq!(bench.take().len(), 5);

    bench.topic = TopicId(200);
    bench.logs[0].batches.clear();
    bench.logs[0].append(7);
    bench.lose(1);
    bench.pass_and_settle(ms(1_000));
    assert_eq!(bench.poll(), []);
    assert_eq!(bench.take(), ["5@0", "6@0"]);
}

/// The metadata goes back to the old topic's id, and no fetch error reveals that, as the member has no partition of it.
#[test]
fn a_member_that_learns_the_old_id_last_still_gets_its_assignment() {
    let mut bench = Bench::with(member_config(GroupProtocol::Consumer), 1);
    let refresh = |bench: &mut Bench| {
        bench.consumer.metadata.request_update();
        bench.pass_and_settle(ms(1_500));
    };
    bench.subscribe_and_settle();
    bench.topic = TopicId(50);
    refresh(&mut bench);
    assert!(bench.consumer.metadata.name(TopicId(50)).is_some());

    bench.topic = TOPIC;
    bench.coordinator.target = ids(0..1);
    bench.coordinator.generation += 1;
    for _ in 0..8 {
        refresh(&mut bench);
    }
    assert_eq!(bench.poll(), [assigned([]), assigned(0..1)]);
}
