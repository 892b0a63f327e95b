//! The byte limits of fetches, and what counts against quotas and throttles.

use alloc::vec;
use alloc::vec::Vec;

use crate::config::{
    ByteRates, ClientIdentity, ClientQuotas, EntityName, QuotaEntity, QuotaKind, ThrottleSide, ThrottledReplicas,
};
use crate::disk::DiskOp;
use crate::fixtures;
use crate::machine::{Now, Outbox, Output, ReplyTo};
use crate::protocol::{Acks, BatchBuilder, FetchMetadata, FetchPartition, FetchRequest, FetchResponse, Request};
use crate::replica::*;
use crate::types::Timestamp;

const ORDERS: TopicPartition = TopicPartition::new(TopicId(100), 0);
/// The size of every batch, in bytes.
const BATCH: u32 = 1_000;

/// Broker 1, which leads a partition that broker 2 follows.
struct Bench {
    replicas: Replicas,
    out: Outbox,
    rng: Random,
    now: Instant,
    connection: ConnectionId,
    files: SortedMap<FileName, Vec<u8>>,
}

impl Bench {
    /// Starts with six batches in the log, four of them in the first segment.
    fn new(config: &BrokerConfig, isr: &[u32]) -> Bench {
        let mut rng = Random::new(1, "limits");
        let now = Instant(0);
        let mut bench = Bench {
            replicas: Replicas::new(
                now,
                &mut rng,
                NodeId(1),
                config,
                Quirks::NONE,
                SortedMap::new(),
                &Bytes::new(),
            ),
            out: Outbox::default(),
            rng,
            now,
            connection: ConnectionId::Inbound(1),
            files: SortedMap::new(),
        };
        let state = fixtures::partition_state(
            Some(NodeId(1)),
            vec![NodeId(1), NodeId(2)],
            isr.iter().copied().map(NodeId).collect(),
        );
        let topic = TopicConfig {
            segment_bytes: 4_500,
            min_insync_replicas: 1,
            ..TopicConfig::default()
        };
        bench.with(|replicas, ctx| replicas.apply(ctx, ORDERS, &topic, state));
        for _ in 0..6 {
            bench.produce(Acks::Leader).unwrap();
        }
        bench
    }

    /// Runs `act`, executes the resulting disk operations, and returns the response, if any.
    fn with(&mut self, act: impl FnOnce(&mut Replicas, &mut Context<'_>)) -> Option<Response> {
        let ctx = &mut Context::new(Now::at(self.now), &mut self.rng, &mut self.out);
        act(&mut self.replicas, ctx);
        let mut response = None;
        while let Some(output) = ctx.out.poll() {
            match output {
                Output::Response { body, .. } => response = Some(body),
                Output::Disk { op, what } => match what {
                    DiskOp::Write { file, bytes, .. } => self.files.entry(file).or_default().extend(bytes),
                    DiskOp::Read { file, at, len } => {
                        let bytes = Bytes::copy_from_slice(&self.files[&file][at as usize..][..len as usize]);
                        self.replicas.on_disk(ctx, op, file, &Ok(DiskReply::Data(bytes)));
                    }
                    _ => {}
                },
                _ => {}
            }
        }
        response
    }

    fn meter(&mut self, request: &Request) -> ReplyTo {
        self.replicas.meter(self.connection, request, || ClientIdentity {
            user: "ann".into(),
            client_id: "app".into(),
        });
        ReplyTo {
            node: NodeId(9),
            connection: self.connection,
            id: RequestId(1),
        }
    }

    fn produce(&mut self, acks: Acks) -> Option<Response> {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(1), None, Some(&[7; 930]), &[]);
        let batch = builder.build();
        assert_eq!(batch.size(), u64::from(BATCH));
        let request = fixtures::produce(acks, Duration::from_secs(1), vec![(ORDERS, batch)]);
        let reply_to = self.meter(&request.clone().into());
        self.with(|replicas, ctx| replicas.on_produce(ctx, reply_to, request))
    }

    fn fetch(&mut self, request: FetchRequest) -> Option<FetchResponse> {
        let reply_to = self.meter(&request.clone().into());
        self.with(|replicas, ctx| replicas.on_fetch(ctx, reply_to, request))?
            .try_into()
            .ok()
    }

    fn set_quota(&mut self, kind: QuotaKind, rate: u64) {
        let entity = QuotaEntity {
            user: Some(EntityName::Default),
            client_id: None,
        };
        let mut quotas = ClientQuotas::default();
        quotas.set(entity, ByteRates::default().with(kind, Some(rate)));
        self.replicas.set_client_quotas(&quotas);
    }

    /// Sets a throttle for all replicas, and returns whether it is exceeded.
    fn throttle(&mut self, side: ThrottleSide, rate: u64) -> bool {
        let all = ThrottledReplicas::of(&[(side.replicas_key().into(), "*".into())]);
        self.replicas.set_throttled_replicas(ORDERS.topic, all);
        self.replicas.set_throttled_rate(side, Some(rate));
        self.replicas.throttles.is_exceeded(side, self.now)
    }
}

fn consumer_fetch(offset: i64, max_bytes: u32) -> FetchRequest {
    FetchRequest {
        max_bytes: u32::MAX,
        ..fixtures::consumer_fetch(
            FetchMetadata::NONE,
            0,
            vec![FetchPartition {
                current_leader_epoch: Some(LeaderEpoch(0)),
                ..fixtures::fetch_partition(ORDERS, Offset(offset), max_bytes)
            }],
        )
    }
}

fn follower_fetch(offset: i64, max_bytes: u32) -> FetchRequest {
    FetchRequest {
        replica: Some(fixtures::replica(NodeId(2), Some(BrokerEpoch(1)))),
        ..consumer_fetch(offset, max_bytes)
    }
}

#[test]
fn a_fetch_is_a_slice_of_the_segment_from_memory_and_from_the_disk() {
    for (log_tail_cache_bytes, trial_verify_reads) in [(1 << 20, false), (1, false), (1, true)] {
        let config = BrokerConfig {
            log_tail_cache_bytes,
            trial_verify_reads,
            ..BrokerConfig::default()
        };
        let mut bench = Bench::new(&config, &[1, 2]);
        bench.fetch(follower_fetch(5, BATCH));
        let log: Vec<u8> = bench.files.values().flatten().copied().collect();
        for (case, offset, limit, size) in [
            ("within the first batch", 0, 10, 1_000),
            ("within a header", 0, 1_005, 1_005),
            ("between batches", 0, 2_000, 2_000),
            ("one byte short", 1, 2_999, 2_999),
            ("beyond the segment", 3, 1_500, 1_000),
            ("beyond the high watermark", 4, 1_500, 1_000),
        ] {
            let data = bench.fetch(consumer_fetch(offset, limit)).unwrap().partitions.remove(0);
            let mut sent: Vec<u8> = data.records.iter().flat_map(|batch| batch.bytes().to_vec()).collect();
            sent.extend(data.partial_batch);
            assert_eq!(sent, log[offset as usize * BATCH as usize..][..size], "{case}");
        }
        assert_eq!(bench.replicas.damaged(), None);
    }
}

#[test]
fn a_partial_batch_counts_on_the_network_and_against_a_quota() {
    for log_tail_cache_bytes in [1 << 20, 1] {
        let config = BrokerConfig {
            log_tail_cache_bytes,
            ..BrokerConfig::default()
        };
        let mut bench = Bench::new(&config, &[1]);
        bench.set_quota(QuotaKind::Fetch, 200);
        let first = bench.fetch(consumer_fetch(0, 1_720)).unwrap();
        assert_eq!(first.wire_size(), 1_800);
        // Two such responses use 18 s worth of the quota, and a new client starts with 10 s worth.
        assert_eq!(bench.fetch(consumer_fetch(1, 1_720)).unwrap().throttle_time_ms, 8_000);
    }
}

#[test]
fn a_partial_batch_counts_against_both_throttles() {
    for side in ThrottleSide::ALL {
        let mut bench = Bench::new(&BrokerConfig::default(), &[1]);
        assert!(!bench.throttle(side, 1_699));
        let response = bench.fetch(follower_fetch(0, 1_700)).unwrap();
        bench
            .replicas
            .throttles
            .count_fetched(bench.now, &response.partitions[0]);
        assert!(bench.throttle(side, 1_699), "{side:?}");
        assert!(!bench.throttle(side, 1_800), "{side:?}");
    }
}

#[test]
fn a_produce_counts_against_the_quota_after_its_connection_has_closed() {
    let mut bench = Bench::new(&BrokerConfig::default(), &[1, 2]);
    bench.set_quota(QuotaKind::Produce, 120);
    assert!(bench.produce(Acks::All).is_none());
    bench.replicas.on_closed(bench.connection);
    bench.now = Instant(0) + Duration::from_secs(1);
    assert!(bench.with(Replicas::on_wake).is_none());
    assert!(!bench.replicas.quotas.is_metered(bench.connection));

    // Each request uses 9 s worth of the quota, and a new client starts with 10 s worth.
    bench.connection = ConnectionId::Inbound(2);
    assert_eq!(
        bench.produce(Acks::Leader).unwrap().throttle_time(),
        Duration::from_secs(8)
    );
}

#[test]
fn a_leader_counts_the_headers_of_responses_without_records() {
    let mut bench = Bench::new(&BrokerConfig::default(), &[1, 2]);
    bench.fetch(follower_fetch(6, BATCH));
    assert!(bench.throttle(ThrottleSide::Leader, 15));
    assert!(!bench.throttle(ThrottleSide::Leader, 16));
    // The partition is now listed as throttled, so the partition and topic headers count too.
    bench.fetch(follower_fetch(6, BATCH));
    assert!(bench.throttle(ThrottleSide::Leader, 16 + 70));
    assert!(!bench.throttle(ThrottleSide::Leader, 16 + 71));
}

#[test]
fn a_fetch_does_not_wait_for_more_than_it_may_return() {
    for (max_bytes, fetch_max_bytes, waits) in [(2_000, 9_000, false), (9_000, 2_000, false), (2_001, 2_001, true)] {
        let config = BrokerConfig {
            fetch_max_bytes,
            ..BrokerConfig::default()
        };
        let request = FetchRequest {
            max_wait_ms: 500,
            min_bytes: 8_000,
            max_bytes,
            ..consumer_fetch(4, 9_000)
        };
        assert_eq!(Bench::new(&config, &[1]).fetch(request).is_none(), waits);
    }
}

#[test]
fn a_session_still_owes_the_high_watermark_that_a_throttled_response_left_out() {
    let mut bench = Bench::new(&BrokerConfig::default(), &[1]);
    let fetch = |session_id, epoch, offset| FetchRequest {
        metadata: FetchMetadata { session_id, epoch },
        ..consumer_fetch(offset, BATCH)
    };
    let session = bench.fetch(fetch(0, 0, 6)).unwrap().session_id;
    bench.produce(Acks::Leader);
    bench.set_quota(QuotaKind::Fetch, 1);
    let throttled = bench.fetch(fetch(session, 1, 6)).unwrap();
    assert!(throttled.throttle_time_ms > 0 && throttled.partitions.is_empty());

    bench.set_quota(QuotaKind::Fetch, 1 << 20);
    let at_end = bench.fetch(fetch(session, 2, 7)).unwrap();
    assert_eq!(at_end.partitions[0].high_watermark, Offset(7));
}
