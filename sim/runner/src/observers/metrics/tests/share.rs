//! The series of a share group whose members report nothing, as real clients do.

use broker_core::protocol::RecordState::{self, Acknowledged, Acquired, Archived, Archiving};
use broker_core::protocol::StateBatch;
use broker_core::trace::{RecordCause, RecordsChanged, SharePartitionChange, SharePartitionChanged};
use broker_core::types::StateEpoch;

use super::*;

const FETCHED: RecordCause = RecordCause::Acquired {
    lock: Duration::from_secs(30),
};

fn loaded(epoch: i32, batches: Vec<StateBatch>) -> SharePartitionChange {
    SharePartitionChange::Loaded {
        leader_epoch: LeaderEpoch(epoch),
        state_epoch: StateEpoch(1),
        start_offset: Offset(0),
        was_reset: false,
        batches,
    }
}

fn records(first: i64, last: i64, state: RecordState, cause: RecordCause) -> SharePartitionChange {
    SharePartitionChange::Records(RecordsChanged {
        first_offset: Offset(first),
        last_offset: Offset(last),
        state,
        delivery_count: 1,
        member: None,
        cause,
    })
}

#[test]
fn the_series_follow_the_current_leader() {
    let mut feed = Feed::new(1_000);
    feed.high_watermark(1, orders(0), 0, 10);
    let accepted = StateBatch {
        first_offset: Offset(3),
        last_offset: Offset(5),
        state: Acknowledged,
        delivery_count: 1,
    };
    for (second, broker, change) in [
        (1, 1, loaded(0, Vec::new())),
        (1, 1, records(0, 5, Acquired, FETCHED)),
        (2, 1, records(3, 5, Acknowledged, RecordCause::Accepted)),
        (3, 2, loaded(1, vec![accepted])),
        (3, 1, records(6, 9, Acquired, FETCHED)),
        (4, 2, records(0, 2, Acquired, FETCHED)),
        (4, 2, records(6, 6, Acquired, FETCHED)),
        (5, 2, records(0, 2, Archiving, RecordCause::Rejected)),
        (5, 2, records(0, 1, Archived, RecordCause::DeadLettered)),
        (
            5,
            2,
            records(2, 2, Archived, RecordCause::DeadLetterFailed(ErrorCode::InvalidConfig)),
        ),
        (5, 2, SharePartitionChange::StartMoved { to: Offset(6) }),
    ] {
        let event = SharePartitionChanged {
            group: "queue".into(),
            partition: orders(0),
            change,
        };
        feed.event(
            second * 1_000,
            NodeId(broker),
            Event::SharePartitionChanged(Box::new(event)),
        );
    }
    let series = feed.finish(5_000);
    assert_eq!(series.groups[0].lag[0].records, [10, 7, 7, 7, 4]);
    assert_eq!(series.groups[0].totals.processed, 3);
    assert_eq!(series.throughput.consumed, [6.0, 0.0, 0.0, 4.0, 0.0]);
    let share = &series.operations.share_groups[0];
    assert_eq!(share.in_flight, [6, 6, 6, 7, 1]);
    assert_eq!(share.acquired, [6, 3, 0, 4, 1]);
    assert_eq!(share.redelivered, [0, 0, 0, 3, 3]);
    assert_eq!(share.dead_letters, [0, 0, 0, 0, 2]);
    assert_eq!(share.dropped, [0, 0, 0, 0, 1]);
}
