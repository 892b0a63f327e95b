//! Lag and the last stable offset in a partition with transactions.

use broker_core::protocol::record_batch::EndTxnMarker;
use broker_core::types::{ProducerEpoch, ProducerId, Sequence};

use super::*;

const JOB: (ProducerId, ProducerEpoch) = (ProducerId(7), ProducerEpoch(0));

impl Feed {
    fn append(&mut self, ms: u64, node: NodeId, offset: i64, batch: RecordBatch) {
        self.store(ms, (node, node), (orders(0), offset), batch);
    }

    /// A feed in which `READER` uses `read_committed` and `AUDITOR` uses `read_uncommitted`. Both stay at offset 0.
    fn with_readers() -> Feed {
        let mut feed = Feed::new(1_000);
        let (partition, zero) = (orders(0), Offset::ZERO);
        for reader in [READER, AUDITOR] {
            feed.seek_as(0, reader, partition, 0);
        }
        let served = trace::FetchServed {
            partition,
            reader: READER,
            from: zero,
            to: zero,
            high_watermark: zero,
            leader_epoch: LeaderEpoch(0),
            stable: Some(Box::new(trace::StableRead {
                last_stable_offset: zero,
                aborted: Vec::new(),
            })),
        };
        feed.event(0, BROKER, Event::FetchServed(served));
        feed
    }
}

fn records(count: i64) -> RecordBatch {
    batch_of(count, &[])
        .with_producer(JOB.0, JOB.1, Sequence(0))
        .into_transactional()
}

fn marker(committed: bool) -> RecordBatch {
    let marker = EndTxnMarker {
        committed,
        coordinator_epoch: LeaderEpoch(0),
    };
    marker.batch(JOB.0, JOB.1, Timestamp(0))
}

fn lags_by_reader(series: &Series) -> Vec<(&str, &[u64])> {
    lags(series)
        .into_iter()
        .map(|(who, _, records)| (who, records))
        .collect()
}

#[test]
fn lag_counts_only_the_records_that_a_reader_can_get() {
    let mut feed = Feed::with_readers();
    // In each second, a transaction opens or ends: three records are committed, and then two are aborted.
    let batches = [(0, records(3)), (3, marker(true)), (4, records(2)), (6, marker(false))];
    for (second, (offset, batch)) in (0..).zip(batches) {
        let (ms, end) = (
            second * 1_000 + 1,
            offset + batch.next_offset().0 - batch.base_offset().0,
        );
        feed.append(ms, BROKER, offset, batch);
        feed.replicate(ms, BROKER, orders(0), end);
    }
    let series = feed.finish(4_000);
    assert_eq!(
        lags_by_reader(&series),
        [("audit", &[3, 3, 5, 5][..]), ("readers", &[0, 3, 3, 3])]
    );
    assert_eq!(series.offset_lags["readers"], [3, 4, 6, 7]);
    assert_eq!(series.throughput.committed, [3.0, 0.0, 2.0, 0.0]);
    assert_eq!(series.stable[0].high_watermark, [3, 4, 6, 7]);
    assert_eq!(series.stable[0].last_stable_offset, [0, 4, 4, 7]);
}

#[test]
fn a_marker_that_a_new_leader_overwrites_decides_nothing() {
    let mut feed = Feed::with_readers();
    let successor = NodeId(2);
    feed.append(1, BROKER, 0, records(3));
    feed.store(1, (successor, BROKER), (orders(0), 0), records(3));
    feed.append(2, BROKER, 3, marker(false));
    feed.lead(3, successor, orders(0), 3);
    feed.append(3, successor, 3, marker(true));
    feed.replicate(4, successor, orders(0), 4);
    assert_eq!(
        lags_by_reader(&feed.finish(1_000)),
        [("audit", &[3][..]), ("readers", &[3])]
    );
}
