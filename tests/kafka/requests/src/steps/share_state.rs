//! The requests that brokers send to the share coordinator.

use kafka_protocol::messages::ApiKey;
use kafka_protocol::protocol::StrBytes;
use wire::messages::Topic;
use wire::messages::share_state::{
    ChangedState, DeleteRequest, DeletedState, InitialState, InitializeRequest, ReadRequest, RequestedState,
    StateBatch, SummaryRequest, WriteRequest,
};

use crate::dice::Dice;
use crate::run::{GROUPS, Run, To};

/// The delivery states: available, acknowledged and archived.
const STATES: [i8; 3] = [0, 2, 4];

/// Picks a request's destination, group and partition: usually the coordinator, the first group and the first
/// partition.
fn target<P>(run: &Run<'_>, dice: &Dice, entry: impl FnOnce(i32) -> P) -> (To, StrBytes, Vec<Topic<P>>) {
    let (topic, index) = dice.mostly(("a", 0), 12, &[("a", 1), ("a", 9), ("a", -1), ("missing", 0)]);
    let topics = vec![Topic {
        topic_id: run.id(topic),
        partitions: vec![entry(index)],
    }];
    let to = dice.mostly(To::ShareCoordinator, 4, &[To::NotShareCoordinator]);
    (to, run.name(dice.mostly(GROUPS[0], 3, &[""])), topics)
}

/// Picks an epoch that tends to rise as the sequence goes on.
fn rising(run: &Run<'_>, dice: &Dice) -> i32 {
    let current = run.step as i32 / 6;
    dice.mostly(current, 20, &[-1, 0, current + 1])
}

pub(super) fn initialize(run: &mut Run<'_>, dice: &Dice) {
    let (to, group_id, topics) = target(run, dice, |partition| InitialState {
        partition,
        state_epoch: rising(run, dice),
        start_offset: dice.pick(&[-1, 0, 0, 3]),
    });
    run.call(to, 0, &InitializeRequest { group_id, topics });
}

pub(super) fn write(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::WriteShareGroupState);
    let mut next = dice.below(8) as i64;
    let state_batches = dice.few(|| {
        let first_offset = next + dice.pick(&[0, 0, 2]);
        next = first_offset + dice.pick(&[1, 2, 5]);
        StateBatch {
            first_offset,
            last_offset: next - 1,
            delivery_state: dice.pick(&STATES),
            delivery_count: dice.pick(&[1, 1, 2, 3]),
        }
    });
    let (to, group_id, topics) = target(run, dice, |partition| ChangedState {
        partition,
        state_epoch: rising(run, dice),
        leader_epoch: rising(run, dice),
        start_offset: rising(run, dice).into(),
        delivery_complete_count: dice.pick(&[0, 1, 4]),
        state_batches,
    });
    run.call(to, version, &WriteRequest { group_id, topics });
}

pub(super) fn read(run: &mut Run<'_>, dice: &Dice) {
    let leader_epoch = rising(run, dice);
    let (to, group_id, topics) = target(run, dice, |partition| RequestedState {
        partition,
        leader_epoch,
    });
    if dice.percent(65) {
        run.call(to, 0, &ReadRequest { group_id, topics });
    } else {
        let version = run.version(dice, ApiKey::ReadShareGroupStateSummary);
        run.call(to, version, &SummaryRequest { group_id, topics });
    }
}

pub(super) fn delete(run: &mut Run<'_>, dice: &Dice) {
    let (to, group_id, topics) = target(run, dice, |partition| DeletedState { partition });
    run.call(to, 0, &DeleteRequest { group_id, topics });
}
