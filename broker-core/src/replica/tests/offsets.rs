//! Timestamp lookups must find the exact record, whether its batch is in memory or on disk.

use alloc::vec;
use alloc::vec::Vec;

use crate::disk::DiskOp;
use crate::fixtures;
use crate::machine::{Now, Outbox, Output, ReplyTo};
use crate::protocol::{Acks, BatchBuilder, IsolationLevel, ListOffsetsRequest, OffsetSpec};
use crate::random::Random;
use crate::replica::*;
use crate::types::Timestamp;

pub(super) const TP: TopicPartition = TopicPartition::new(TopicId(100), 0);

/// A broker with the only replica of one partition, and its disk.
pub(super) struct SingleBroker {
    pub replicas: Replicas,
    pub now: Instant,
    out: Outbox,
    rng: Random,
    files: SortedMap<FileName, Vec<u8>>,
}

impl SingleBroker {
    pub fn new(tail_cache_bytes: u64) -> SingleBroker {
        let config = BrokerConfig {
            log_tail_cache_bytes: tail_cache_bytes,
            ..BrokerConfig::default()
        };
        let mut rng = Random::new(0, "alone");
        let (id, found) = (NodeId(1), SortedMap::new());
        let replicas = Replicas::new(Instant(0), &mut rng, id, &config, Quirks::NONE, found, &Bytes::new());
        let mut broker = SingleBroker {
            replicas,
            now: Instant(0),
            out: Outbox::default(),
            rng,
            files: SortedMap::new(),
        };
        let state = fixtures::partition_state(Some(id), vec![id], vec![id]);
        broker.call(|replicas, ctx| replicas.apply(ctx, TP, &TopicConfig::default(), state));
        broker
    }

    /// Calls the broker and executes its disk operations. Returns the response and the number of disk reads.
    pub fn call(&mut self, call: impl FnOnce(&mut Replicas, &mut Context<'_>)) -> (Option<Response>, u32) {
        let now = Now::at(self.now);
        call(&mut self.replicas, &mut Context::new(now, &mut self.rng, &mut self.out));
        let (mut response, mut reads) = (None, 0);
        while let Some(output) = self.out.poll() {
            match output {
                Output::Response { body, .. } => response = Some(body),
                Output::Disk { op, what } => match what {
                    DiskOp::Write { file, bytes, .. } => self.files.entry(file).or_default().extend_from_slice(&bytes),
                    DiskOp::Read { file, at, len } => {
                        reads += 1;
                        let content = &self.files[&file][at as usize..(at + len) as usize];
                        let data = Ok(DiskReply::Data(Bytes::copy_from_slice(content)));
                        let ctx = &mut Context::new(now, &mut self.rng, &mut self.out);
                        self.replicas.on_disk(ctx, op, file, &data);
                    }
                    _ => {}
                },
                _ => {}
            }
        }
        (response, reads)
    }

    pub fn reply_to() -> ReplyTo {
        fixtures::reply_to(NodeId(9), 1, RequestId(1))
    }

    fn produce(&mut self, timestamps: &[i64]) {
        let mut builder = BatchBuilder::new();
        for timestamp in timestamps {
            builder.push(Timestamp(*timestamp), None, Some(b"value"), &[]);
        }
        let request = fixtures::produce(Acks::Leader, Duration::ZERO, vec![(TP, builder.build())]);
        self.call(|replicas, ctx| replicas.on_produce(ctx, SingleBroker::reply_to(), request));
    }
}

#[test]
fn the_first_record_at_a_time_is_found() {
    for (tail_cache_bytes, reads_files) in [(1 << 20, false), (0, true)] {
        let mut broker = SingleBroker::new(tail_cache_bytes);
        for timestamps in [&[100, 110][..], &[300, 200], &[250, 260], &[270]] {
            broker.produce(timestamps);
        }
        let at = |timestamp| OffsetSpec::AtTimestamp(Timestamp(timestamp));
        for (requested, expected) in [
            (at(0), Some((0, 100))),
            (at(105), Some((1, 110))),
            (at(111), Some((2, 300))),
            (at(250), Some((2, 300))),
            (at(301), None),
            (OffsetSpec::MaxTimestamp, Some((2, 300))),
        ] {
            let request = ListOffsetsRequest {
                isolation: IsolationLevel::ReadUncommitted,
                partitions: vec![(TP, None, requested)],
            };
            let (response, reads) =
                broker.call(|replicas, ctx| replicas.on_list_offsets(ctx, SingleBroker::reply_to(), &request));
            let Some(Response::ListOffsets(response)) = response else {
                panic!("no answer for {requested:?}");
            };
            let found = &response.partitions[0];
            let found = found.offset.map(|offset| (offset.0, found.timestamp.0));
            assert_eq!(found, expected, "{requested:?}");
            assert_eq!(reads > 0, reads_files && expected.is_some(), "{requested:?}");
        }
    }
}
