//! The log cleaner, which compacts one log at a time, dirtiest first (Kafka's `LogCleaner` with one thread).

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::{BrokerConfig, millis};
use crate::disk::OpId;
use crate::log::{Next, Pass};
use crate::machine::{Context, Instant};
use crate::protocol::RecordBatch;
use crate::replica::Replicas;
use crate::replica::partition::Partition;
use crate::replica::reads::ReadFor;
use crate::types::TopicPartition;

/// The cleaner's current work, and when it next looks for work.
pub(super) struct Cleaner {
    is_on: bool,
    backoff: Duration,
    next: Instant,
    /// Whether there may be work at `next`: some compacted log has a closed segment.
    may_have_work: bool,
    work: Option<Work>,
}

struct Work {
    partition: TopicPartition,
    pass: Pass,
    /// The segment replacement in progress on disk, if any.
    replacing: Option<OpId>,
}

impl Cleaner {
    pub fn new(now: Instant, config: &BrokerConfig) -> Cleaner {
        Cleaner {
            is_on: config.log_cleaner_enable,
            backoff: millis(config.log_cleaner_backoff_ms),
            next: now,
            may_have_work: false,
            work: None,
        }
    }

    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        (self.may_have_work && self.work.is_none()).then_some(self.next)
    }
}

impl Replicas {
    pub(super) fn cleaner_on_wake(&mut self, ctx: &mut Context<'_>) {
        if self.cleaner.is_on && self.cleaner.work.is_none() && ctx.now >= self.cleaner.next {
            self.clean_next_log(ctx);
        }
    }

    /// Handles a completed disk operation on one of a log's files.
    pub(super) fn cleaner_on_disk(&mut self, ctx: &mut Context<'_>, id: TopicPartition, op: OpId) {
        // The operation may have flushed the first closed segment. Check for work here, because a broker that only
        // follows may have no other reason to wake up.
        let has_work = |partition: &Partition| partition.is_compacted() && partition.log().has_closed_segments();
        self.cleaner.may_have_work |= self.cleaner.is_on && self.partitions.get(&id).is_some_and(has_work);
        let work = self.cleaner.work.as_mut();
        if work.is_some_and(|work| work.replacing.take_if(|replacing| *replacing == op).is_some()) {
            self.continue_cleaning(ctx);
        }
    }

    /// Handles the batches of a segment that was read for the cleaner.
    pub(super) fn clean(&mut self, ctx: &mut Context<'_>, batches: Vec<RecordBatch>) {
        let Some(work) = &mut self.cleaner.work else { return };
        if let Some(partition) = self.partitions.get_mut(&work.partition) {
            let taken = work.pass.on_read(ctx.wall, partition.log(), batches, self.local.codecs);
            if taken.is_err() {
                partition.log_mut().give_up_cleaning();
                self.cleaner.work = None;
                return self.clean_next_log(ctx);
            }
        }
        self.continue_cleaning(ctx);
    }

    fn clean_next_log(&mut self, ctx: &mut Context<'_>) {
        let compacted = self.partitions.iter().filter(|(_, partition)| partition.is_compacted());
        let compacted = compacted.filter(|(_, partition)| partition.log().has_closed_segments());
        let mut dirtiest = None;
        self.cleaner.may_have_work = false;
        for (id, partition) in compacted {
            self.cleaner.may_have_work = true;
            dirtiest = dirtiest.max(partition.dirty_ratio(ctx.wall).map(|dirt| (dirt, id)));
        }
        let Some((_, id)) = dirtiest else {
            return self.pause_cleaner(ctx);
        };
        let pass = self.partitions[&id].begin_pass(ctx.wall);
        self.cleaner.work = Some(Work {
            partition: id,
            pass,
            replacing: None,
        });
        self.continue_cleaning(ctx);
    }

    fn continue_cleaning(&mut self, ctx: &mut Context<'_>) {
        let Some(work) = &mut self.cleaner.work else { return };
        let id = work.partition;
        let partition = self.partitions.get_mut(&id);
        match partition.map_or(Next::Nothing, |partition| partition.clean(ctx, &mut work.pass)) {
            Next::Read(read) => self.reads.begin(ctx, id, read, ReadFor::Cleaner),
            Next::Replace(op) => {
                work.replacing = Some(op);
                self.schedule_file_deletions(ctx.now, id);
            }
            Next::Nothing => {
                self.cleaner.work = None;
                self.clean_next_log(ctx);
            }
        }
    }

    /// Abandons the pass over a log that is being removed.
    pub(super) fn stop_cleaning(&mut self, ctx: &Context<'_>, id: TopicPartition) {
        if self.cleaner.work.as_ref().is_some_and(|work| work.partition == id) {
            self.pause_cleaner(ctx);
        }
    }

    /// Drops the current work, and waits `log.cleaner.backoff.ms` before looking for more.
    fn pause_cleaner(&mut self, ctx: &Context<'_>) {
        self.cleaner.work = None;
        self.cleaner.next = ctx.now + self.cleaner.backoff;
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::config::{CleanupPolicy, Quirks, Ratio, TopicConfig};
    use crate::disk::{DiskOp, DiskReply, FileName};
    use crate::fixtures;
    use crate::log::{AppendOrigin, Writer};
    use crate::machine::{Now, Outbox, Output, RequestId};
    use crate::protocol::{
        BatchBuilder, EndTxnMarker, FetchMetadata, FetchPartitionResponse, FetchRequest, IsolationLevel, Response,
    };
    use crate::random::Random;
    use crate::sorted::SortedMap;
    use crate::trace::{Event, ReplicaRole};
    use crate::types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, TopicId};

    /// A broker that leads three compacted partitions, and its disk.
    struct Bench {
        replicas: Replicas,
        now: Instant,
        rng: Random,
        out: Outbox,
        files: SortedMap<FileName, Vec<u8>>,
        /// The partitions that were cleaned.
        cleaned: Vec<i32>,
        /// While this is `Some`, disk operations are queued here instead of being executed.
        held: Option<Vec<(OpId, DiskOp)>>,
        fetched: Vec<FetchPartitionResponse>,
    }

    fn tp(partition: i32) -> TopicPartition {
        TopicPartition::new(TopicId(100), partition)
    }

    fn record(key: &[u8]) -> RecordBatch {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(1), Some(key), Some(b"value"), &[]);
        builder.build()
    }

    impl Bench {
        fn new(segment_bytes: u64) -> Bench {
            let (now, id, found, quirks) = (Instant(0), NodeId(1), SortedMap::new(), Quirks::default());
            let config = BrokerConfig {
                log_tail_cache_bytes: 1,
                ..BrokerConfig::default()
            };
            let mut rng = Random::new(1, "cleaner");
            let mut bench = Bench {
                replicas: Replicas::new(now, &mut rng, id, &config, quirks, found, &Bytes::new()),
                now,
                rng,
                out: Outbox::default(),
                files: SortedMap::new(),
                cleaned: Vec::new(),
                held: None,
                fetched: Vec::new(),
            };
            let config = TopicConfig {
                cleanup_policy: CleanupPolicy::Compact,
                min_cleanable_dirty_ratio: Ratio::of(1, 10),
                delete_retention_ms: 0,
                segment_bytes,
                ..TopicConfig::default()
            };
            for partition in 0..3 {
                let state = fixtures::partition_state(Some(id), [id].into(), [id].into());
                bench.with(|replicas, ctx| replicas.apply(ctx, tp(partition), &config, state));
            }
            bench
        }

        fn with(&mut self, act: impl FnOnce(&mut Replicas, &mut Context<'_>)) {
            let mut ctx = Context::new(Now::at(self.now), &mut self.rng, &mut self.out);
            act(&mut self.replicas, &mut ctx);
            while let Some(output) = self.out.poll() {
                match output {
                    Output::Disk { op, what } => match &mut self.held {
                        Some(held) => held.push((op, what)),
                        None => self.carry_out(op, what),
                    },
                    Output::Response {
                        body: Response::Fetch(body),
                        ..
                    } => self.fetched.extend(body.partitions),
                    Output::Trace(Event::LogCleaned(event)) => self.cleaned.push(event.partition.partition.0),
                    _ => {}
                }
            }
        }

        fn carry_out(&mut self, op: OpId, what: DiskOp) {
            let (file, reply) = match what {
                DiskOp::Write { file, bytes, .. } => return self.files.entry(file).or_default().extend(bytes),
                DiskOp::Read { file, at, len } => {
                    let bytes = self.files[&file].iter().skip(at as usize).take(len as usize);
                    (file, DiskReply::Data(bytes.copied().collect()))
                }
                DiskOp::Replace { file, bytes } => {
                    self.files.insert(file, bytes.to_vec());
                    (file, DiskReply::Done)
                }
                DiskOp::Sync { file } => (file, DiskReply::Done),
                _ => return,
            };
            self.with(|replicas, ctx| replicas.on_disk(ctx, op, file, &Ok(reply)));
        }

        fn append(&mut self, partition: i32, batches: usize) {
            for _ in 0..batches {
                self.write(partition, &record(b"key"), Writer::Client);
            }
        }

        fn write(&mut self, partition: i32, batch: &RecordBatch, writer: Writer) {
            self.with(|replicas, ctx| {
                let led = replicas.partitions.get_mut(&tp(partition)).expect("it is there");
                led.append(ctx, replicas.local.view(), batch, AppendOrigin::unverified(writer))
                    .expect("it is taken");
            });
        }

        /// Wakes the cleaner after its backoff, and returns the partitions that it cleans.
        fn clean(&mut self) -> Vec<i32> {
            self.now = self.now + self.replicas.cleaner.backoff;
            self.with(Replicas::cleaner_on_wake);
            core::mem::take(&mut self.cleaned)
        }
    }

    /// Modelled on the tests for the filthiest log in Kafka's `LogCleanerManagerTest`.
    #[test]
    fn the_dirtiest_log_comes_first() {
        // Each batch gets its own segment.
        let mut bench = Bench::new(1);
        for partition in 0..3 {
            bench.append(partition, 4);
        }
        assert_eq!(bench.clean(), [2, 1, 0], "all are as dirty");
        for (more, expected) in [([8, 2, 0], &[0, 1][..]), ([0, 0, 0], &[]), ([4, 0, 20], &[2, 0])] {
            for (partition, batches) in (0..).zip(more) {
                bench.append(partition, batches);
            }
            assert_eq!(bench.clean(), expected, "after {more:?} more batches");
        }
    }

    #[test]
    fn a_fetch_lists_no_transaction_whose_marker_was_removed_while_it_read_the_index() {
        let (mut bench, producer, epoch) = (Bench::new(400), ProducerId(1), ProducerEpoch(0));
        for (sequence, committed) in [(0, false), (1, true)] {
            let batch = record(b"own").into_transactional();
            bench.write(
                0,
                &batch.with_producer(producer, epoch, Sequence(sequence)),
                Writer::Client,
            );
            let coordinator_epoch = LeaderEpoch(0);
            let marker = EndTxnMarker {
                committed,
                coordinator_epoch,
            };
            bench.write(0, &marker.batch(producer, epoch, Timestamp(1)), Writer::Coordinator);
        }
        let request = FetchRequest {
            isolation: IsolationLevel::ReadCommitted,
            ..fixtures::consumer_fetch(
                FetchMetadata::INITIAL,
                0,
                Vec::from([fixtures::fetch_partition(tp(0), Offset(0), 1 << 20)]),
            )
        };
        let reply_to = fixtures::reply_to(NodeId(9), 1, RequestId(1));
        // The passes remove the aborted record, set the delete horizon of its marker, and remove the marker.
        for has_marker in [true, true, false] {
            bench.append(0, 200);
            bench.with(|replicas, ctx| {
                let led = replicas.partitions.get_mut(&tp(0)).expect("it is there");
                let high_watermark = led.high_watermark();
                // Running retention also drops the in-memory positions of old batches, so the fetch must read the
                // index.
                led.log_mut()
                    .delete_old_segments(ctx, high_watermark, ReplicaRole::Leader);
            });
            bench.held = Some(Vec::new());
            bench.with(|replicas, ctx| replicas.on_fetch(ctx, reply_to, request.clone()));
            let (op, read) = bench
                .held
                .take()
                .and_then(|mut held| held.pop())
                .expect("it reads from the disk");
            assert!(matches!(
                read,
                DiskOp::Read {
                    file: FileName::SegmentIndex { .. },
                    ..
                }
            ));
            assert_eq!(bench.clean(), [0]);
            bench.carry_out(op, read);
            let fetched = bench.fetched.pop().expect("it is answered");
            let mut markers = fetched.records.iter().filter_map(RecordBatch::end_txn_marker);
            assert!(!fetched.records.is_empty(), "{fetched:?}");
            assert_eq!(markers.any(|marker| !marker.committed), has_marker);
            assert_eq!(fetched.aborted_transactions.len(), usize::from(has_marker));
        }
    }
}
