//! Readers that ask for what only transactions would give.

use super::*;
use crate::protocol::{FetchMetadata, FetchPartition, FetchRequest, IsolationLevel, ListOffsetsRequest, OffsetSpec};

#[test]
fn read_committed_is_refused() {
    let mut cluster = Cluster::new(Quirks::default());
    let orders = cluster.create_topic("orders");
    for (isolation, is_refused) in [
        (IsolationLevel::ReadUncommitted, false),
        (IsolationLevel::ReadCommitted, true),
    ] {
        let fetch = FetchRequest {
            replica: None,
            metadata: FetchMetadata::INITIAL,
            max_wait_ms: 0,
            min_bytes: 0,
            max_bytes: 1 << 20,
            isolation,
            partitions: [FetchPartition {
                partition: orders,
                current_leader_epoch: None,
                fetch_offset: Offset(0),
                last_fetched_epoch: None,
                log_start_offset: Offset(-1),
                max_bytes: 1 << 20,
            }]
            .into(),
            forgotten: [].into(),
        };
        let partitions = [(orders, None, OffsetSpec::Latest)].into();
        for request in [
            Request::from(fetch),
            ListOffsetsRequest { isolation, partitions }.into(),
        ] {
            let error = match cluster.ask(1, request) {
                Response::Fetch(body) => body.partitions.first().map_or(body.error, |answer| answer.error),
                Response::ListOffsets(body) => body.partitions[0].error,
                other => panic!("{other:?}"),
            };
            assert_eq!(error == ErrorCode::InvalidRequest, is_refused, "{error:?}");
        }
    }
}
