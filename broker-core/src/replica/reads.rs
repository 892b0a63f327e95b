//! The reads of logs' files that the disk has not answered, and what each is for.

use alloc::vec::Vec;

use crate::disk::{DiskError, DiskReply, OpId};
use crate::log::FileRead;
use crate::machine::Context;
use crate::protocol::{ErrorCode, IsolationLevel};
use crate::replica::{ReadId, ReplicaFact, Replicas};
use crate::sorted::SortedMap;
use crate::trace::Branch;
use crate::types::{Timestamp, TopicPartition};

/// Names one answer to a fetch that waits for the disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct AnswerId(pub u64);

/// A search for the first visible record that is not older than a timestamp.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Search {
    pub timestamp: Timestamp,
    pub isolation: IsolationLevel,
}

/// What a read is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ReadFor {
    /// The `index`-th partition of an answer to a fetch.
    Answer { answer: AnswerId, index: usize },
    /// The `index`-th partition of an answer about offsets.
    Offset {
        answer: AnswerId,
        index: usize,
        search: Search,
    },
    /// The coordinator that keeps its state in the partition.
    Coordinator,
    /// The cleaner.
    Cleaner,
    /// The log is to be cut where only its index says how.
    Cut,
    /// A share fetch, or a dead letter.
    Share(ReadId),
    /// The start offset of a share partition.
    ShareOffset(ReadId, Search),
}

/// Every outstanding read.
#[derive(Default)]
pub(super) struct Reads(SortedMap<OpId, Outstanding>);

struct Outstanding {
    partition: TopicPartition,
    read: FileRead,
    purpose: ReadFor,
    /// Its log was removed, and the partition may have a new one.
    is_orphan: bool,
}

impl Reads {
    /// Asks the disk.
    pub fn begin(&mut self, ctx: &mut Context<'_>, partition: TopicPartition, read: FileRead, purpose: ReadFor) {
        ctx.out.reached(Branch::ReadFromDisk);
        let op = ctx.out.disk(read.op());
        let outstanding = Outstanding {
            partition,
            read,
            purpose,
            is_orphan: false,
        };
        self.0.insert(op, outstanding);
    }

    /// A partition's log is removed. Only reads that a response waits for are kept, and they will fail.
    pub fn orphan(&mut self, partition: TopicPartition) {
        self.0.retain(|_, read| {
            read.is_orphan |= read.partition == partition;
            !read.is_orphan || !matches!(read.purpose, ReadFor::Coordinator | ReadFor::Cleaner | ReadFor::Cut)
        });
    }

    /// Nobody wants what a coordinator asked for at this partition.
    pub fn forget_coordinator(&mut self, partition: TopicPartition) {
        self.0
            .retain(|_, read| read.partition != partition || read.purpose != ReadFor::Coordinator);
    }
}

impl Replicas {
    /// Takes the answer to a read; false if none waits for it.
    pub(super) fn on_read(&mut self, ctx: &mut Context<'_>, op: OpId, result: &Result<DiskReply, DiskError>) -> bool {
        let Some(Outstanding {
            partition,
            read,
            purpose,
            is_orphan,
        }) = self.reads.0.remove(&op)
        else {
            return false;
        };
        let verifies = self.config.trial_verify_reads && !self.quirks.bit_rot_served;
        let replica = match is_orphan {
            true => Err(ErrorCode::NotLeaderOrFollower),
            false => self
                .partitions
                .get_mut(&partition)
                .ok_or(ErrorCode::UnknownTopicOrPartition),
        };
        let (batches, is_damaged) = match replica {
            Ok(replica) if read.is_of_index() => match replica.log_mut().open_index(&read, result) {
                Ok(Some(mut next)) => {
                    if let ReadFor::Answer { answer, index } = purpose {
                        next = replica.log().with_partial_batch(next);
                        self.list_aborted_again(answer, index, &next);
                    }
                    self.reads.begin(ctx, partition, next, purpose);
                    return true;
                }
                Ok(None) => (Ok(Vec::new()), false),
                Err(error) => (Err(error), error == ErrorCode::CorruptMessage),
            },
            // Only fetches get bytes that the broker does not decode itself.
            Ok(replica) if !verifies && matches!(purpose, ReadFor::Answer { .. } | ReadFor::Share(_)) => {
                (replica.log().read_done_unverified(&read, result), false)
            }
            Ok(replica) => {
                let batches = replica.log().read_done(&read, result);
                let is_damaged = replica.log().is_damaged(&read, result, &batches);
                (batches, is_damaged)
            }
            Err(error) => (Err(error), false),
        };
        if is_damaged && verifies {
            self.damaged = Some(partition);
            // The next process reads everything: there may be more.
            for partition in self.partitions.values_mut() {
                partition.log_mut().remove_indexes(ctx);
            }
        }
        match purpose {
            ReadFor::Cut => {}
            ReadFor::Answer { answer, index } => {
                let partial_batch = read.partial_batch(result, batches.as_deref().unwrap_or_default());
                self.fill_answer(ctx, answer, index, batches, partial_batch);
            }
            ReadFor::Offset { answer, index, search } => {
                self.fill_offset(ctx, partition, (answer, index, search), batches)
            }
            ReadFor::Share(read_id) => self.report_share_read(read_id, batches),
            ReadFor::ShareOffset(read_id, search) => {
                let lookup = self.resume_search(partition, search, batches);
                self.report_share_lookup(ctx, partition, read_id, lookup);
            }
            ReadFor::Cleaner => self.clean(ctx, batches.unwrap_or_default()),
            ReadFor::Coordinator if is_damaged => self.facts.push_back(ReplicaFact::Unreadable { partition }),
            ReadFor::Coordinator => self.facts.push_back(ReplicaFact::Read {
                partition,
                batches: batches.unwrap_or_default(),
            }),
        }
        true
    }
}
