//! The cached share partitions and the requests in progress, which refer to each other by id.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::partition::{Demand, Policy, SharePartition};
use super::sessions::SessionKey;
use crate::config::{ShareGroupConfig, millis};
use crate::machine::{Instant, ReplyTo};
use crate::protocol::{ErrorCode, ShareFetchPartitionResponse, ShareSessionEpoch};
use crate::sorted::SortedSet;
use crate::types::{GroupId, LeaderEpoch, StateEpoch, TopicPartition};

/// Identifies one load of a share partition, so that a late result cannot be applied after a reload.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LoadId(pub u64);

/// Identifies a request in progress. Earlier requests have lower ids.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PendingId(pub u64);

/// A share partition, with what the broker needs to load, read and store it.
pub(super) struct CachedPartition {
    pub group: GroupId,
    pub partition: TopicPartition,
    pub config: ShareGroupConfig,
    /// The leader epoch in which loading began. As in Kafka, it is not updated if the same broker leads a later epoch.
    pub leader_epoch: LeaderEpoch,
    pub state_epoch: StateEpoch,
    /// `None` while loading.
    pub records: Option<SharePartition>,
    /// The fetches that wait for records from this share partition.
    pub waiting: SortedSet<PendingId>,
    /// Whether a fetch is reading the log. A second fetch must wait, or it would read the same records.
    pub is_being_read: bool,
    /// The time of this share partition's entry in `ShareLeader::lock_timers`.
    pub timer: Option<Instant>,
    /// The number of writes and dead-letter jobs in progress.
    pub tasks: usize,
    /// An unloaded share partition serves no requests, and is kept only until its tasks have finished.
    pub is_unloaded: bool,
}

impl CachedPartition {
    pub fn policy(&self) -> Policy {
        Policy {
            lock_duration: millis(self.config.record_lock_duration_ms),
            delivery_limit: self.config.delivery_count_limit,
            max_locks: self.config.partition_max_record_locks.into(),
            allows_renewal: self.config.renew_acknowledge_enable,
            has_dead_letters: !self.config.dead_letter_topic.is_empty(),
        }
    }

    /// The records, if a fetch may read them now.
    pub fn readable(&self) -> Option<&SharePartition> {
        self.records
            .as_ref()
            .filter(|_| !self.is_unloaded && !self.is_being_read)
    }
}

/// A ShareFetch or ShareAcknowledge request in progress. It completes when its writes and its fetch have finished.
pub(super) struct Pending {
    pub reply_to: ReplyTo,
    pub session: SessionKey,
    pub epoch: ShareSessionEpoch,
    /// The error of the whole request.
    pub error: ErrorCode,
    /// The result of each partition's acknowledgements.
    pub acknowledged: Vec<(TopicPartition, ErrorCode)>,
    /// The number of state writes in progress.
    pub writes: usize,
    /// `None` for a ShareAcknowledge.
    pub fetch: Option<Fetch>,
    pub is_disconnected: bool,
}

/// The part of a ShareFetch that acquires records.
pub(super) struct Fetch {
    pub stage: Stage,
    /// The records that the fetch still wants.
    pub demand: Demand,
    pub min_bytes: u64,
    pub max_bytes: u64,
    /// The share partitions that the fetch has not read yet.
    pub unread: VecDeque<LoadId>,
    pub results: Vec<ShareFetchPartitionResponse>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Waiting { until: Instant },
    Reading { bytes_per_partition: u64 },
    Done,
}

impl Pending {
    pub fn new(reply_to: ReplyTo, session: SessionKey, epoch: ShareSessionEpoch) -> Pending {
        Pending {
            reply_to,
            session,
            epoch,
            error: ErrorCode::None,
            acknowledged: Vec::new(),
            writes: 0,
            fetch: None,
            is_disconnected: false,
        }
    }

    pub fn is_complete(&self) -> bool {
        self.writes == 0 && self.fetch.as_ref().is_none_or(|fetch| fetch.stage == Stage::Done)
    }
}

impl Fetch {
    /// Adds a result without records.
    pub fn report(&mut self, partition: TopicPartition, error: ErrorCode) {
        self.results.push(ShareFetchPartitionResponse::error(partition, error));
    }
}
