//! Outstanding disk reads of log files, and the purpose of each.

use alloc::vec::Vec;

use crate::disk::{DiskError, DiskReply, OpId};
use crate::log::FileRead;
use crate::machine::Context;
use crate::protocol::{ErrorCode, IsolationLevel};
use crate::replica::{ReadId, ReplicaEvent, Replicas};
use crate::sorted::SortedMap;
use crate::trace::Branch;
use crate::types::{Timestamp, TopicPartition};

/// Identifies a Fetch or ListOffsets response that waits for disk reads.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct ReplyId(pub u64);

/// A search for the first visible record at or after a timestamp.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Search {
    pub timestamp: Timestamp,
    pub isolation: IsolationLevel,
}

/// The purpose of a disk read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ReadFor {
    /// Partition `index` of a Fetch response.
    Fetch {
        reply: ReplyId,
        index: usize,
    },
    /// Partition `index` of a ListOffsets response.
    Offset {
        reply: ReplyId,
        index: usize,
        search: Search,
    },
    /// The coordinator that keeps its state in the partition.
    Coordinator,
    Cleaner,
    /// A truncation, which must read the segment's index first.
    Truncation,
    /// A share fetch, or a dead letter.
    Share(ReadId),
    /// A lookup of a share partition's start offset.
    ShareOffset(ReadId, Search),
}

#[derive(Default)]
pub(super) struct Reads(SortedMap<OpId, Outstanding>);

struct Outstanding {
    partition: TopicPartition,
    read: FileRead,
    purpose: ReadFor,
    /// The log being read was removed. The partition may have a new log by now.
    is_orphan: bool,
}

impl Reads {
    /// Starts a disk read.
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

    /// Handles the removal of a partition's log. Drops its reads, except those that a response waits for, which will
    /// fail.
    pub fn orphan(&mut self, partition: TopicPartition) {
        self.0.retain(|_, read| {
            read.is_orphan |= read.partition == partition;
            !read.is_orphan
                || !matches!(
                    read.purpose,
                    ReadFor::Coordinator | ReadFor::Cleaner | ReadFor::Truncation
                )
        });
    }

    /// Cancels the coordinator's reads of this partition.
    pub fn forget_coordinator(&mut self, partition: TopicPartition) {
        self.0
            .retain(|_, read| read.partition != partition || read.purpose != ReadFor::Coordinator);
    }
}

impl Replicas {
    /// Handles a completed disk read. Returns false if `op` is not an outstanding read.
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
                    if let ReadFor::Fetch { reply, index } = purpose {
                        next = replica.log().with_partial_batch(next);
                        self.list_aborted_again(reply, index, &next);
                    }
                    self.reads.begin(ctx, partition, next, purpose);
                    return true;
                }
                Ok(None) => (Ok(Vec::new()), false),
                Err(error) => (Err(error), error == ErrorCode::CorruptMessage),
            },
            // Only fetches may skip verification, since the broker passes their bytes on without decoding them.
            Ok(replica) if !verifies && matches!(purpose, ReadFor::Fetch { .. } | ReadFor::Share(_)) => {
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
            // There may be more corruption. Remove the indexes, so that the next startup reads every segment.
            for partition in self.partitions.values_mut() {
                partition.log_mut().remove_indexes(ctx);
            }
        }
        match purpose {
            ReadFor::Truncation => {}
            ReadFor::Fetch { reply, index } => {
                let partial_batch = read.partial_batch(result, batches.as_deref().unwrap_or_default());
                self.fill_reply(ctx, reply, index, batches, partial_batch);
            }
            ReadFor::Offset { reply, index, search } => {
                self.fill_offset(ctx, partition, (reply, index, search), batches)
            }
            ReadFor::Share(read_id) => self.report_share_read(read_id, batches),
            ReadFor::ShareOffset(read_id, search) => {
                let lookup = self.resume_search(partition, search, batches);
                self.report_share_lookup(ctx, partition, read_id, lookup);
            }
            ReadFor::Cleaner => self.clean(ctx, batches.unwrap_or_default()),
            ReadFor::Coordinator if is_damaged => self.events.push_back(ReplicaEvent::Unreadable { partition }),
            ReadFor::Coordinator => self.events.push_back(ReplicaEvent::Read {
                partition,
                batches: batches.unwrap_or_default(),
            }),
        }
        true
    }
}
