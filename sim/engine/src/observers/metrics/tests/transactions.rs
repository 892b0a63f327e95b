//! Lag and the last stable offset in a partition with transactions.

use broker_core::protocol::record_batch::{BatchBuilder, EndTxnMarker};
use broker_core::types::{ProducerEpoch, ProducerId, Sequence, Timestamp};

use super::*;

const JOB: (ProducerId, ProducerEpoch) = (ProducerId(7), ProducerEpoch(0));

impl Feed {
    fn append(&mut self, ms: u64, offset: i64, batch: RecordBatch) {
        let appended = trace::Appended {
            partition: orders(0),
            role: ReplicaRole::Leader,
            batch: batch.stamped(Offset(offset), LeaderEpoch(0)),
        };
        self.fact(ms, BROKER, Event::Appended(appended));
    }

    fn last_stable_offset(&mut self, ms: u64, stable: i64, high_watermark: i64) {
        let changed = trace::LastStableOffsetChanged {
            partition: orders(0),
            last_stable_offset: Offset(stable),
            high_watermark: Offset(high_watermark),
        };
        self.fact(ms, BROKER, Event::LastStableOffsetChanged(changed));
    }

    /// `READER` reads committed records and `AUDITOR` all. Both stay at offset 0.
    fn with_readers() -> Feed {
        let mut feed = Feed::new(1_000);
        let (partition, zero) = (orders(0), Offset::ZERO);
        for reader in [READER, AUDITOR] {
            feed.entry(0, reader, What::Sought(Sought { partition, to: zero }));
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
        feed.fact(0, BROKER, Event::FetchServed(served));
        feed
    }
}

fn records(count: usize) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    (0..count).for_each(|_| builder.push(Timestamp(0), None, Some(b"x"), &[]));
    builder
        .build()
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
    for (second, (offset, batch, stable)) in (0..).zip([
        (0, records(3), 0),
        (3, marker(true), 4),
        (4, records(2), 4),
        (6, marker(false), 7),
    ]) {
        let (ms, end) = (
            second * 1_000 + 1,
            offset + batch.next_offset().0 - batch.base_offset().0,
        );
        feed.append(ms, offset, batch);
        feed.high_watermark(ms, orders(0), offset, end);
        feed.last_stable_offset(ms, stable, end);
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
    feed.append(1, 0, records(3));
    feed.append(2, 3, marker(false));
    feed.append(3, 3, marker(true));
    feed.high_watermark(4, orders(0), 0, 4);
    assert_eq!(
        lags_by_reader(&feed.finish(1_000)),
        [("audit", &[3][..]), ("readers", &[3])]
    );
}
