//! Isolation levels, and the group metadata that a consumer gives a transactional producer.

use super::groups::*;
use super::*;
use crate::config::GroupProtocol;
use crate::protocol::{AbortedTransaction, ApiKey, EndTxnMarker, OffsetAndMetadata, OffsetFetchResponse};
use crate::types::{GroupEpoch, ProducerEpoch, ProducerId, Sequence};

fn reader(isolation_level: IsolationLevel) -> Bench {
    let config = ConsumerConfig {
        isolation_level,
        auto_offset_reset: AutoOffsetReset::Earliest,
        max_poll_records: 1,
        ..ConsumerConfig::default()
    };
    let mut bench = Bench::with(config, 1);
    bench.assign();
    bench
}

/// Builds one single-record batch per word. The digit is the producer, and the letter the kind: `t` transactional, `p`
/// plain, `A` abort marker, `C` commit marker.
fn batches(log: &str) -> Vec<RecordBatch> {
    let batch = |(offset, word): (usize, &str)| {
        let (kind, producer) = word.split_at(1);
        let (id, epoch) = (ProducerId(producer.parse().unwrap()), ProducerEpoch(0));
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(0), None, Some(b"value"), &[]);
        let data = builder.build().with_producer(id, epoch, Sequence(0));
        let marker = EndTxnMarker {
            committed: kind == "C",
            coordinator_epoch: LeaderEpoch(0),
        };
        let batch = match kind {
            "p" => data,
            "t" => data.into_transactional(),
            _ => marker.batch(id, epoch, Timestamp(0)),
        };
        batch.stamped(Offset(offset as i64), LeaderEpoch(0))
    };
    log.split(' ').enumerate().map(batch).collect()
}

impl Bench {
    /// Responds to the next fetch with the log from offset `from`. The last stable offset is the log's end, and the
    /// high watermark is five higher.
    fn fetch_from(&mut self, from: usize, log: &str, aborted: &[(i64, i64)]) {
        let mut response = FetchPartitionResponse::error(tp(0), ErrorCode::None);
        let batches = batches(log);
        response.last_stable_offset = Offset(batches.len() as i64);
        response.high_watermark = response.last_stable_offset.plus(5);
        response.records = batches[from..].to_vec();
        let transaction = |(producer, first): &(i64, i64)| AbortedTransaction {
            producer_id: ProducerId(*producer),
            first_offset: Offset(*first),
        };
        response.aborted_transactions = aborted.iter().map(transaction).collect();
        let fetch = self.settle().remove(0);
        assert_eq!(fetch.fetch().isolation, self.consumer.config.isolation_level);
        self.respond(&fetch, FetchResponse::sessionless(vec![response]).into());
    }

    fn take_offsets(&mut self) -> Vec<i64> {
        let mut offsets = Vec::new();
        while self.consumer.has_records() {
            let taken = self.consumer.take_records(self.now()).into_iter();
            offsets.extend(
                taken
                    .flat_map(ConsumerRecords::into_records)
                    .map(|taken| taken.record.offset.0),
            );
        }
        offsets
    }
}

/// The cases of `FetcherTest` about aborted transactions.
#[test]
fn aborted_transactions_and_markers_are_skipped() {
    // (log, first fetched offset, aborted transactions as (producer, first offset), offsets delivered)
    type Row = (&'static str, usize, &'static [(i64, i64)], &'static [i64]);
    let rows: [Row; 8] = [
        ("t1 t1 C1", 0, &[], &[0, 1]),
        ("t1 t1 A1", 0, &[(1, 0)], &[]),
        ("t1 t2 t1 C1 t2 A2", 0, &[(2, 1)], &[0, 2]),
        // The same producer commits before and after.
        ("t1 C1 t1 A1 t1 C1", 0, &[(1, 2)], &[0, 4]),
        ("t1 A1 A1 t1 C1", 0, &[(1, 0)], &[3]),
        // The aborted transactions are listed in the order of their markers.
        ("t1 t2 A2 p3 t1 A1", 0, &[(2, 1), (1, 0)], &[3]),
        // The first record was compacted away, and the marker is in a later fetch.
        ("t1 t1 p1 t1", 1, &[(1, 0)], &[2]),
        ("t1 A1 t1 A1 t1 C1", 0, &[(1, 0), (1, 2)], &[4]),
    ];
    for (log, from, aborted, read) in rows {
        let mut bench = reader(IsolationLevel::ReadCommitted);
        bench.fetch_from(from, log, aborted);
        assert_eq!(bench.consumer.take_skipped(), read.is_empty(), "{log}");
        assert_eq!(bench.take_offsets(), read, "{log}");
        let end = log.split(' ').count() as i64;
        assert_eq!(bench.consumer.position(tp(0)), Some(Offset(end)), "{log}");
        assert_eq!(bench.request().fetched(), [(0, end)], "{log}");
        assert_eq!(bench.consumer.lag(tp(0)), Some(0), "{log}");
    }
}

#[test]
fn read_uncommitted_skips_only_markers_and_lags_behind_the_high_watermark() {
    let mut bench = reader(IsolationLevel::ReadUncommitted);
    bench.fetch_from(0, "t1 A1 t1 C1", &[]);
    assert_eq!(bench.take_offsets(), [0, 2]);
    assert_eq!(bench.consumer.lag(tp(0)), Some(5));
}

#[test]
fn the_end_of_a_partition_is_asked_for_by_isolation_level() {
    for level in [IsolationLevel::ReadUncommitted, IsolationLevel::ReadCommitted] {
        let mut bench = reader(level);
        let sent = bench.next(ApiKey::ListOffsets, ms(1_000));
        assert!(matches!(sent.body, Request::ListOffsets(request) if request.isolation == level));
    }
}

#[test]
fn no_partition_begins_while_an_offset_is_unstable() {
    let mut bench = Bench::with(member_config(GroupProtocol::Classic), 2);
    bench.logs.iter_mut().for_each(|log| log.append(5));
    bench.assign();
    let sent = bench.next(ApiKey::OffsetFetch, ms(1_000));
    assert!(matches!(&sent.body, Request::OffsetFetch(request) if request.require_stable));
    let response = OffsetFetchResponse {
        unstable: ids([1]),
        ..OffsetFetchResponse::of(ErrorCode::None, vec![(tp(0), Some(OffsetAndMetadata::at(Offset(1))))])
    };
    bench.respond(&sent, response.into());
    assert!(bench.requests().is_empty(), "it backs off");
    let positions = |bench: &Bench| [0, 1].map(|index| bench.consumer.position(tp(index)));
    assert_eq!((positions(&bench), bench.notices()), ([None, None], Vec::new()));
    bench.coordinator.stored.extend([
        (tp(0), OffsetAndMetadata::at(Offset(1))),
        (tp(1), OffsetAndMetadata::at(Offset(4))),
    ]);
    bench.pass_and_settle(ms(200));
    assert_eq!(positions(&bench), [Some(Offset(1)), Some(Offset(4))]);
}

#[test]
fn group_metadata_names_the_old_membership_until_the_application_learns_of_its_loss() {
    let rows = [
        (GroupProtocol::Classic, ApiKey::Heartbeat, ErrorCode::UnknownMemberId),
        (
            GroupProtocol::Consumer,
            ApiKey::ConsumerGroupHeartbeat,
            ErrorCode::FencedMemberEpoch,
        ),
    ];
    for (protocol, heartbeat, error) in rows {
        let mut bench = Bench::member(member_config(protocol), 1);
        let old = bench.consumer.transactional_group_metadata().unwrap();
        assert_eq!((old.member.is_some(), old.generation), (true, GroupEpoch(1)));
        bench.is_busy = true;
        bench.coordinator.fails = Some((heartbeat, error));
        bench.pass_and_settle(ms(6_000));
        assert_eq!(bench.consumer.rebalance(), Some(&lost([0])));
        assert_eq!(bench.consumer.transactional_group_metadata(), Some(old), "{protocol:?}");
        bench.poll();
        bench.pass(ms(1_000));
        bench.poll();
        let new = bench.consumer.transactional_group_metadata().unwrap();
        assert_eq!(new.generation, GroupEpoch(2), "{protocol:?}");
    }
}
