//! Log access for the share partition leader: reads, offset lookups, and change notifications.

use alloc::vec::Vec;

use crate::config::QuotaKind;
use crate::log::{Log, Read};
use crate::machine::{ConnectionId, Context, ReplyTo};
use crate::protocol::{ErrorCode, IsolationLevel, OffsetSpec, RecordBatch};
use crate::replica::partition::Partition;
use crate::replica::reads::ReadFor;
use crate::replica::{ReadId, Replicas, ShareNotice, led, offsets};
use crate::types::{LeaderEpoch, Offset, TopicPartition};

/// The log of a partition that this broker leads.
pub(crate) struct LedLog<'a> {
    pub log: &'a Log,
    pub leader_epoch: LeaderEpoch,
    /// The high watermark or the last stable offset.
    pub visible_end: Offset,
}

impl Replicas {
    /// Enables change notices. From now on, the caller must drain [`Replicas::next_share_notice`].
    pub(crate) fn enable_share_notices(&mut self) {
        self.share_notices.get_or_insert_default();
    }

    pub(crate) fn next_share_notice(&mut self) -> Option<ShareNotice> {
        self.share_notices.as_mut()?.pop_front()
    }

    pub(crate) fn led_log(&self, id: TopicPartition, isolation: IsolationLevel) -> Result<LedLog<'_>, ErrorCode> {
        let partition = led(self.partitions.get(&id), None).map_err(|error| self.refine_error(id, error))?;
        Ok(LedLog {
            log: partition.log(),
            leader_epoch: partition.leader_epoch(),
            visible_end: partition.visible_end(isolation),
        })
    }

    /// Performs a log read, from disk if necessary. The result arrives as [`ShareNotice::Read`].
    pub(crate) fn read_for_share(&mut self, ctx: &mut Context<'_>, id: TopicPartition, read: Read) -> ReadId {
        let read_id = self.next_read_id();
        match read {
            Read::Batches(batches) => self.report_share_read(read_id, Ok(batches)),
            Read::OnDisk(read) => self.reads.begin(ctx, id, read, ReadFor::Share(read_id)),
        }
        read_id
    }

    /// Looks up an offset below the high watermark. The result arrives as [`ShareNotice::Found`].
    pub(crate) fn find_for_share(&mut self, ctx: &mut Context<'_>, id: TopicPartition, spec: OffsetSpec) -> ReadId {
        let read_id = self.next_read_id();
        let isolation = IsolationLevel::ReadUncommitted;
        let lookup = offsets::offset_of(self.partitions.get(&id), None, spec, isolation, self.local.codecs);
        self.report_share_lookup(ctx, id, read_id, lookup);
        read_id
    }

    /// The maximum size of a share fetch under the broker's configs and the client's quota.
    pub(crate) fn max_share_fetch_bytes(&self, connection: ConnectionId) -> u32 {
        self.config.fetch_max_bytes.min(self.quotas.max_fetch_bytes(connection))
    }

    /// Charges a response to its client's quota, and returns the throttle time in milliseconds.
    pub(crate) fn charge_share_fetch(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, bytes: u64) -> u32 {
        self.quotas.charge(ctx, reply_to, QuotaKind::Fetch, bytes)
    }

    fn next_read_id(&mut self) -> ReadId {
        self.reply_count += 1;
        ReadId(self.reply_count)
    }

    pub(super) fn report_share_read(&mut self, read_id: ReadId, batches: Result<Vec<RecordBatch>, ErrorCode>) {
        let notices = self.share_notices.get_or_insert_default();
        notices.push_back(ShareNotice::Read(read_id, batches));
    }

    pub(super) fn report_share_lookup(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartition,
        read_id: ReadId,
        lookup: Result<offsets::Lookup, ErrorCode>,
    ) {
        let found = match lookup {
            Ok(offsets::Lookup::OnDisk(search, read)) => {
                return self.reads.begin(ctx, id, read, ReadFor::ShareOffset(read_id, search));
            }
            Ok(offsets::Lookup::Found((offset, ..))) => offset.ok_or(ErrorCode::OffsetNotAvailable),
            Err(error) => Err(error),
        };
        let notices = self.share_notices.get_or_insert_default();
        notices.push_back(ShareNotice::Found(read_id, found));
    }

    /// Notifies the share partition leader that a partition's high watermark or leadership has changed.
    #[inline]
    pub(super) fn notify_share_leader(&mut self, id: TopicPartition) {
        if let Some(notices) = &mut self.share_notices {
            let is_led = self.partitions.get(&id).is_some_and(Partition::leads);
            notices.push_back(if is_led {
                ShareNotice::Advanced(id)
            } else {
                ShareNotice::NotLed(id)
            });
        }
    }
}

impl LedLog<'_> {
    /// The end offset for a read that stops after the batch containing `last`. `last` must not be below the log start
    /// offset.
    pub fn end_of_read(&self, last: Offset) -> Offset {
        let end = self.log.end_of_batch(last).unwrap_or(self.visible_end);
        end.min(self.visible_end)
    }
}
