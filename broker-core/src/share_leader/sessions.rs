//! Share sessions: the partitions that each member fetches from this broker (Kafka's `ShareSessionCache`).

use alloc::vec::Vec;

use crate::machine::ConnectionId;
use crate::protocol::{ErrorCode, ShareFetchPartitionResponse, ShareFetchRequest, ShareSessionEpoch};
use crate::sorted::SortedMap;
use crate::types::{GroupId, MemberId, TopicPartition};

/// The length of a UUID as text.
const MAX_MEMBER_ID_LENGTH: usize = 36;

/// Identifies a session. The leader does not check with the group coordinator that the member exists.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SessionKey {
    pub group: GroupId,
    pub member: MemberId,
}

/// A broker's share sessions. Sessions are never evicted: each ends with its final request or when its connection
/// closes.
pub(super) struct Sessions {
    capacity: usize,
    open: SortedMap<SessionKey, Session>,
    /// The last session that each connection opened, even if the session has ended.
    by_connection: SortedMap<ConnectionId, SessionKey>,
}

struct Session {
    connection: ConnectionId,
    next_epoch: ShareSessionEpoch,
    partitions: SortedMap<TopicPartition, SessionPartition>,
    last_rank: u64,
}

struct SessionPartition {
    /// The partition's position in the read order. A partition that delivers records moves to the end.
    rank: u64,
    /// Whether the partition's next result is sent even if it has no records.
    must_report: bool,
}

impl SessionKey {
    pub fn new(group: &GroupId, member: &MemberId) -> SessionKey {
        SessionKey {
            group: group.clone(),
            member: member.clone(),
        }
    }

    pub fn is_valid(&self) -> bool {
        (1..=MAX_MEMBER_ID_LENGTH).contains(&self.member.0.encode_utf16().count())
    }
}

impl Sessions {
    pub fn new(capacity: usize) -> Sessions {
        Sessions {
            capacity,
            open: SortedMap::new(),
            by_connection: SortedMap::new(),
        }
    }

    pub fn partitions(&self, key: &SessionKey) -> impl Iterator<Item = TopicPartition> {
        self.open
            .get(key)
            .into_iter()
            .flat_map(|session| session.partitions.keys().copied())
    }

    /// Opens or continues a session. Returns the partitions to read, rotated so that they take turns being first.
    pub fn on_fetch(
        &mut self,
        key: &SessionKey,
        connection: ConnectionId,
        request: &ShareFetchRequest,
    ) -> Result<Vec<TopicPartition>, ErrorCode> {
        let epoch = request.session_epoch;
        let is_initial = epoch == ShareSessionEpoch::INITIAL;
        if is_initial {
            self.begin(key, connection)?;
        }
        let session = self.advance(key, epoch)?;
        if epoch == ShareSessionEpoch::FINAL {
            return Ok(Vec::new());
        }
        for (partition, _) in &request.partitions {
            session.last_rank += 1;
            session.partitions.entry(*partition).or_insert(SessionPartition {
                rank: session.last_rank,
                must_report: !is_initial,
            });
        }
        if !is_initial {
            for partition in &request.forgotten {
                session.partitions.remove(partition);
            }
        }
        let mut partitions = session.ranked();
        let rotation = (epoch.0 as usize).checked_rem(partitions.len()).unwrap_or(0);
        partitions.rotate_left(rotation);
        Ok(partitions)
    }

    pub fn on_acknowledge(&mut self, key: &SessionKey, epoch: ShareSessionEpoch) -> Result<(), ErrorCode> {
        if epoch == ShareSessionEpoch::INITIAL {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        self.advance(key, epoch).map(|_| ())
    }

    /// Opens a session. If it replaces an earlier session, the member keeps its locks.
    fn begin(&mut self, key: &SessionKey, connection: ConnectionId) -> Result<(), ErrorCode> {
        self.open.remove(key);
        if self.open.len() >= self.capacity {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        let session = Session {
            connection,
            next_epoch: ShareSessionEpoch::INITIAL,
            partitions: SortedMap::new(),
            last_rank: 0,
        };
        self.open.insert(key.clone(), session);
        self.by_connection.insert(connection, key.clone());
        Ok(())
    }

    fn advance(&mut self, key: &SessionKey, epoch: ShareSessionEpoch) -> Result<&mut Session, ErrorCode> {
        let session = self.open.get_mut(key).ok_or(ErrorCode::ShareSessionNotFound)?;
        if epoch == session.next_epoch {
            session.next_epoch = epoch.next();
        } else if epoch != ShareSessionEpoch::FINAL {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        Ok(session)
    }

    /// Removes the results that tell the member nothing new from the response to an incremental fetch.
    pub fn trim(&mut self, key: &SessionKey, results: &mut Vec<ShareFetchPartitionResponse>) {
        let Some(session) = self.open.get_mut(key) else { return };
        results.retain(|result| {
            let Some(partition) = session.partitions.get_mut(&result.partition) else {
                return true;
            };
            let has_records = !result.records.is_empty();
            if has_records {
                session.last_rank += 1;
                partition.rank = session.last_rank;
            }
            let has_failed = !result.error.is_ok();
            core::mem::replace(&mut partition.must_report, has_failed) || has_failed || has_records
        });
    }

    /// Ends a session, and returns its partitions.
    pub fn close(&mut self, key: &SessionKey) -> Option<Vec<TopicPartition>> {
        Some(self.open.remove(key)?.ranked())
    }

    /// Forgets a connection, and returns the last session that it opened.
    pub fn disconnect(&mut self, connection: ConnectionId) -> Option<SessionKey> {
        self.by_connection.remove(&connection)
    }

    pub fn is_bound_to(&self, key: &SessionKey, connection: ConnectionId) -> bool {
        self.open
            .get(key)
            .is_some_and(|session| session.connection == connection)
    }

    pub fn has_group(&self, group: &GroupId) -> bool {
        self.open.keys().any(|key| key.group == *group)
    }
}

impl Session {
    fn ranked(&self) -> Vec<TopicPartition> {
        let mut partitions: Vec<TopicPartition> = self.partitions.keys().copied().collect();
        partitions.sort_unstable_by_key(|id| self.partitions[id].rank);
        partitions
    }
}
