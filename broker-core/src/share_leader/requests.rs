//! ShareFetch and ShareAcknowledge, from validation to response, and the end of a session.
//!
//! A ShareFetch's acknowledgements and its fetch run concurrently, and the response waits for both.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::partition::{Demand, is_well_formed};
use super::sessions::SessionKey;
use super::state::{Fetch, Pending, PendingId, Stage};
use super::{Env, ShareLeader};
use crate::config::millis;
use crate::controller::image::ClusterImage;
use crate::machine::{ConnectionId, ReplyTo};
use crate::protocol::{
    AcknowledgementBatch, ErrorCode, Response, ShareAcknowledgePartitionResponse, ShareAcknowledgeRequest,
    ShareAcknowledgeResponse, ShareFetchPartitionResponse, ShareFetchRequest, ShareFetchResponse, ShareSessionEpoch,
};
use crate::trace::{Event, ShareSessionClosed};
use crate::types::{LeaderIdAndEpoch, TopicId, TopicPartition};

type Acknowledgements = [(TopicPartition, Vec<AcknowledgementBatch>)];

impl ShareLeader {
    pub fn on_fetch(&mut self, env: &mut Env<'_, '_>, reply_to: ReplyTo, request: &ShareFetchRequest) {
        let id = PendingId(self.next_id());
        let session = SessionKey::new(&request.group, &request.member);
        let mut pending = Pending::new(reply_to, session, request.session_epoch);
        let max_bytes = request
            .max_bytes
            .min(env.replicas.max_share_fetch_bytes(reply_to.connection));
        let mut fetch = Fetch {
            stage: Stage::Done,
            demand: Demand {
                max_records: request.max_records.into(),
                batch_size: request.batch_size.into(),
                mode: request.acquire_mode,
            },
            min_bytes: request.min_bytes.min(max_bytes).into(),
            max_bytes: max_bytes.into(),
            unread: VecDeque::new(),
            results: Vec::new(),
        };
        let partitions = if pending.session.is_valid() && is_consistent(request) {
            self.sessions.on_fetch(&pending.session, reply_to.connection, request)
        } else {
            Err(ErrorCode::InvalidRequest)
        };
        match partitions {
            Ok(partitions) => {
                if has_acknowledgements(request) {
                    self.acknowledge_all(env, id, &mut pending, &request.partitions, request.is_renew_ack);
                }
                if !request.is_renew_ack {
                    self.add_partitions(env, id, &pending.session, &mut fetch, &partitions);
                }
            }
            Err(error) => pending.error = error,
        }
        // Delay the error when the session limit is reached, so that the member does not retry in a tight loop.
        if !fetch.unread.is_empty() || pending.error == ErrorCode::ShareSessionLimitReached {
            self.begin_waiting(id, &mut fetch, env.ctx.now + millis(request.max_wait_ms.into()));
        }
        pending.fetch = Some(fetch);
        self.pending.insert(id, pending);
        self.respond_if_complete(env, id);
    }

    /// The topics that a fetch keeps reading because they are in its session.
    pub fn session_topics(&self, request: &ShareFetchRequest) -> Vec<TopicId> {
        let session = SessionKey::new(&request.group, &request.member);
        self.sessions
            .partitions(&session)
            .map(|partition| partition.topic)
            .collect()
    }

    pub fn on_acknowledge(&mut self, env: &mut Env<'_, '_>, reply_to: ReplyTo, request: &ShareAcknowledgeRequest) {
        let id = PendingId(self.next_id());
        let session = SessionKey::new(&request.group, &request.member);
        let mut pending = Pending::new(reply_to, session, request.session_epoch);
        if !pending.session.is_valid() {
            pending.error = ErrorCode::InvalidRequest;
        } else if let Err(error) = self.sessions.on_acknowledge(&pending.session, pending.epoch) {
            pending.error = error;
        } else {
            self.acknowledge_all(env, id, &mut pending, &request.partitions, request.is_renew_ack);
        }
        self.pending.insert(id, pending);
        self.respond_if_complete(env, id);
    }

    fn add_partitions(
        &mut self,
        env: &mut Env<'_, '_>,
        id: PendingId,
        session: &SessionKey,
        fetch: &mut Fetch,
        partitions: &[TopicPartition],
    ) {
        let wants_records = fetch.demand.max_records > 0 && fetch.max_bytes > 0;
        for &partition in partitions {
            if let Err(error) = check_partition(env, partition) {
                fetch.report(partition, error);
            } else if wants_records {
                match self.find_or_load(env, &session.group, partition, id) {
                    Ok(load) => fetch.unread.push_back(load),
                    Err(error) => fetch.report(partition, error),
                }
            }
        }
    }

    fn acknowledge_all(
        &mut self,
        env: &mut Env<'_, '_>,
        id: PendingId,
        pending: &mut Pending,
        partitions: &Acknowledgements,
        may_renew: bool,
    ) {
        let mut has_valid = false;
        for (partition, batches) in partitions {
            let result = match check_partition(env, *partition) {
                Err(ErrorCode::UnknownTopicId) => Err(ErrorCode::UnknownTopicId),
                _ if !is_well_formed(batches, may_renew) => Err(ErrorCode::InvalidRequest),
                Ok(()) if !batches.is_empty() => {
                    has_valid = true;
                    self.acknowledge(env, id, pending, *partition, batches)
                }
                checked => checked,
            };
            let error = result.err().unwrap_or(ErrorCode::None);
            pending.acknowledged.push((*partition, error));
        }
        // Kafka's response lists partitions without acknowledgements only if some other partition has valid ones.
        pending.acknowledged.retain(|(_, error)| has_valid || !error.is_ok());
    }

    fn acknowledge(
        &mut self,
        env: &mut Env<'_, '_>,
        id: PendingId,
        pending: &mut Pending,
        partition: TopicPartition,
        batches: &[AcknowledgementBatch],
    ) -> Result<(), ErrorCode> {
        let SessionKey { group, member } = &pending.session;
        let now = env.ctx.now;
        // A former leader has unloaded the share partition, so it too returns UNKNOWN_TOPIC_OR_PARTITION.
        let load = self.find(group, partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        self.wake(load);
        let applied = self.change(env, load, |records, policy| {
            records.acknowledge(now, member, batches, policy)
        });
        if let Some(write) = applied.unwrap_or(Err(ErrorCode::InvalidRecordState))? {
            pending.writes += 1;
            self.store(env, load, write, Some(id));
        }
        Ok(())
    }

    /// Handles the completed write of one partition's acknowledgements.
    pub(super) fn on_acknowledged(
        &mut self,
        env: &mut Env<'_, '_>,
        id: PendingId,
        partition: TopicPartition,
        error: ErrorCode,
    ) {
        let pending = self.pending.get_mut(&id).expect("a request waits for its writes");
        pending.writes -= 1;
        for (acknowledged, result) in &mut pending.acknowledged {
            if *acknowledged == partition && result.is_ok() {
                *result = error;
            }
        }
        self.respond_if_complete(env, id);
    }

    pub(super) fn respond_if_complete(&mut self, env: &mut Env<'_, '_>, id: PendingId) {
        if !self.pending[&id].is_complete() {
            return;
        }
        let mut pending = self.pending.remove(&id).expect("it is complete");
        if pending.epoch == ShareSessionEpoch::FINAL && pending.error.is_ok() {
            self.close_session(env, &pending.session);
        }
        if pending.is_disconnected {
            return self.closed.push(pending.reply_to.connection);
        }
        let response = match pending.fetch.take() {
            Some(fetch) => self.fetch_response(env, &pending, fetch.results),
            None => self.acknowledge_response(env.image, &pending),
        };
        env.ctx.out.respond(pending.reply_to, response);
    }

    fn fetch_response(
        &mut self,
        env: &mut Env<'_, '_>,
        pending: &Pending,
        mut partitions: Vec<ShareFetchPartitionResponse>,
    ) -> Response {
        if pending.epoch != ShareSessionEpoch::INITIAL {
            self.sessions.trim(&pending.session, &mut partitions);
        }
        for result in &mut partitions {
            result.current_leader = current_leader(env.image, result.partition, result.error);
        }
        let mut response = ShareFetchResponse {
            throttle_time_ms: 0,
            error: pending.error,
            acquisition_lock_timeout_ms: self.lock_timeout_ms(env.image, pending),
            partitions,
        };
        if pending.error.is_ok() {
            response.throttle_time_ms =
                env.replicas
                    .charge_share_fetch(env.ctx, pending.reply_to, response.wire_size());
        }
        let results = &mut response.partitions;
        // Kafka applies the quota after acquiring the records, so they stay locked even though the member never
        // receives them.
        if response.throttle_time_ms > 0 {
            results.clear();
        }
        for &(partition, acknowledge_error) in &pending.acknowledged {
            match results.iter_mut().find(|result| result.partition == partition) {
                Some(result) => result.acknowledge_error = acknowledge_error,
                None => results.push(ShareFetchPartitionResponse {
                    acknowledge_error,
                    ..ShareFetchPartitionResponse::error(partition, ErrorCode::None)
                }),
            }
        }
        response.into()
    }

    fn acknowledge_response(&self, image: &ClusterImage, pending: &Pending) -> Response {
        let result = |&(partition, error): &(_, _)| ShareAcknowledgePartitionResponse {
            partition,
            error,
            current_leader: current_leader(image, partition, error),
        };
        let response = ShareAcknowledgeResponse {
            error: pending.error,
            acquisition_lock_timeout_ms: self.lock_timeout_ms(image, pending),
            partitions: pending.acknowledged.iter().map(result).collect(),
        };
        response.into()
    }

    fn lock_timeout_ms(&self, image: &ClusterImage, pending: &Pending) -> u32 {
        if !pending.error.is_ok() {
            return 0;
        }
        let config = self.group_config(image, &pending.session.group);
        u32::try_from(config.record_lock_duration_ms).unwrap_or(u32::MAX)
    }

    /// Ends the connection's session. When a group's last session ends, its share partitions are unloaded, so that the
    /// next load picks up offsets that an administrator alters while the group is empty.
    pub(super) fn on_connection_lost(&mut self, env: &mut Env<'_, '_>, connection: ConnectionId) {
        let Some(session) = self.sessions.disconnect(connection) else {
            return;
        };
        if self.sessions.is_bound_to(&session, connection) {
            self.close_session(env, &session);
        }
        if !self.sessions.has_group(&session.group) {
            let loads = self.current.values().filter_map(|groups| groups.get(&session.group));
            for load in loads.copied().collect::<Vec<_>>() {
                self.unload(env, load);
            }
        }
    }

    fn close_session(&mut self, env: &mut Env<'_, '_>, session: &SessionKey) {
        let Some(partitions) = self.sessions.close(session) else {
            return;
        };
        let SessionKey { group, member } = session;
        let loads: Vec<_> = partitions.iter().filter_map(|id| self.find(group, *id)).collect();
        env.ctx.out.trace(Event::ShareSessionClosed(ShareSessionClosed {
            group: group.clone(),
            member: member.clone(),
            partitions,
        }));
        for load in loads {
            if let Some(Some(write)) = self.change(env, load, |records, policy| records.release_all(member, policy)) {
                self.store(env, load, write, None);
            }
            self.wake(load);
        }
    }
}

fn has_acknowledgements(request: &ShareFetchRequest) -> bool {
    request.partitions.iter().any(|(_, batches)| !batches.is_empty())
}

/// A renewal must not fetch, and the first request of a session must not acknowledge.
fn is_consistent(request: &ShareFetchRequest) -> bool {
    let limits = [
        request.max_wait_ms,
        request.min_bytes,
        request.max_bytes,
        request.max_records,
    ];
    let renewal_fetches = request.is_renew_ack && limits != [0; 4];
    let opening_acknowledges = request.session_epoch == ShareSessionEpoch::INITIAL && has_acknowledgements(request);
    !renewal_fetches && !opening_acknowledges
}

/// Checks that the partition exists and that the user may read it.
fn check_partition(env: &Env<'_, '_>, partition: TopicPartition) -> Result<(), ErrorCode> {
    if !env.image.topics.contains_key(&partition.topic) {
        Err(ErrorCode::UnknownTopicId)
    } else if env.denied.binary_search(&partition.topic).is_ok() {
        Err(ErrorCode::TopicAuthorizationFailed)
    } else if env.image.partition(partition).is_none() {
        Err(ErrorCode::UnknownTopicOrPartition)
    } else {
        Ok(())
    }
}

fn current_leader(image: &ClusterImage, partition: TopicPartition, error: ErrorCode) -> Option<LeaderIdAndEpoch> {
    let state = image.partition(partition)?;
    (error == ErrorCode::NotLeaderOrFollower).then_some(LeaderIdAndEpoch {
        leader: state.leader,
        leader_epoch: state.leader_epoch,
    })
}
