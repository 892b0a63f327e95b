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

/// Names one load of a share partition, so that a late result cannot reach a later load.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LoadId(pub u64);

/// Names a request in progress. Earlier requests have lower ids.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PendingId(pub u64);

/// A share partition, with what the broker needs to load, read and store it.
pub(super) struct Cached {
    pub group: GroupId,
    pub partition: TopicPartition,
    pub config: ShareGroupConfig,
    /// The epoch in which loading began. As in Kafka, a later epoch of the same leader does not change it.
    pub leader_epoch: LeaderEpoch,
    pub state_epoch: StateEpoch,
    /// Absent while it loads.
    pub records: Option<SharePartition>,
    /// The fetches that wait for its records.
    pub waiting: SortedSet<PendingId>,
    /// Whether a fetch is reading the log. Another one would read the same records.
    pub is_being_read: bool,
    /// The time of its entry in the broker's lock timers.
    pub timer: Option<Instant>,
    /// The number of its writes and dead letters in progress.
    pub tasks: usize,
    /// An unloaded share partition serves no requests, and stays only until its tasks have ended.
    pub is_unloaded: bool,
}

impl Cached {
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

/// A ShareFetch or ShareAcknowledge request. It is complete once its writes and its fetch are.
pub(super) struct Pending {
    pub reply_to: ReplyTo,
    pub session: SessionKey,
    pub epoch: ShareSessionEpoch,
    /// The error of the whole request.
    pub error: ErrorCode,
    /// The result of each partition's acknowledgements.
    pub acknowledged: Vec<(TopicPartition, ErrorCode)>,
    /// The number of its writes in progress.
    pub writes: usize,
    /// Absent for a ShareAcknowledge.
    pub fetch: Option<Fetch>,
    pub is_disconnected: bool,
}

/// The part of a ShareFetch that acquires records.
pub(super) struct Fetch {
    pub stage: Stage,
    /// What it still wants.
    pub demand: Demand,
    pub min_bytes: u64,
    pub max_bytes: u64,
    /// The share partitions that it has not read yet.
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
