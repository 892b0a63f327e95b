//! The coordinator of one partition of the offsets topic.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use core::ops::Range;
use core::time::Duration;

use super::responses;
use super::share_jobs::{Job, Jobs};
use crate::config::{BrokerConfig, Difference, millis};
use crate::coordinator::{self, Election, StateLog, client_error};
use crate::group::offsets::Offsets;
use crate::group::records::Serialized;
use crate::group::share::ShareGroup;
use crate::group::step::Timers;
use crate::group::{Decision, GroupRecord, Groups};
use crate::machine::{Context, Instant, ReplyTo, earliest};
use crate::protocol::{
    Compacted, DescribeGroupsResponse, EndTxnMarker, ErrorCode, HeartbeatResponse, Request, Response,
};
use crate::sorted::{SortedMap, SortedSet};
use crate::trace::{self, Event};
use crate::types::{ClientId, GroupId, MemberId, Offset, ProducerId, TopicId};

/// The backoff after the records of a timer could not be appended (500 ms in Kafka's `CoordinatorRuntime`).
pub(super) const TIMER_RETRY: Duration = Duration::from_millis(500);

/// How long the quirk `group-load-partial-state` delays loading. The defect needs a slow load to show, and trials have
/// short logs.
const LONG_LOAD: Duration = Duration::from_secs(5);

pub(super) type Host<'a> = coordinator::Host<'a, Shared>;

/// Whether to behave like the old group coordinator, which Kafka had before 4.0.
pub(super) fn is_old(config: &BrokerConfig) -> bool {
    !config.version.has(Difference::NewGroupCoordinator)
}

/// The groups of one partition that this broker leads. Lives for one leader epoch.
pub(super) struct Shard {
    /// After loading, every record that the writer has accepted has also been replayed.
    pub(super) log: StateLog<Waiter>,
    pub(super) groups: Groups,
    pub(super) offsets: Offsets,
    /// Invariant: no group of another type has one of these ids.
    pub(super) share_groups: SortedMap<GroupId, ShareGroup>,
    pub(super) share_sessions: Timers,
    /// The `client.id` of each member. Kafka stores it; here a new coordinator learns it from the next heartbeat.
    pub(super) clients: SortedMap<MemberId, ClientId>,
    /// The groups that a commit or a join has mentioned since the last check for expired offsets. They exist as empty
    /// groups, even without members or offsets.
    pub(super) named: SortedSet<GroupId>,
    /// The topics with offsets here that were deleted before the partition was loaded.
    pub(super) missed_deletions: SortedSet<TopicId>,
    /// The offset at which loading ended. This shard wrote all records from there on.
    pub(super) loaded_end: Offset,
    /// The quirk `group-load-partial-state`.
    serves_while_loading: bool,
    next_expiry_check: Instant,
    /// Group timers do not fire before this time. Set after the records of a timer could not be appended.
    paused_until: Option<Instant>,
}

/// Identifies a transaction marker that a group coordinator is writing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct CompletionId(pub(super) u64);

/// State shared by all shards of a broker.
#[derive(Default)]
pub(super) struct Shared {
    /// The outcomes of marker writes, queued until the broker takes them.
    pub completions: VecDeque<(CompletionId, ErrorCode)>,
    pub share_jobs: Jobs,
}

/// An operation that waits for the log to be committed.
pub(super) enum Waiter {
    Reply(Box<Reply>),
    Marker(CompletionId),
    ShareJob(Box<Job>),
}

pub(super) struct Reply {
    pub(super) reply_to: ReplyTo,
    response: Response,
    access: Option<OffsetAccess>,
}

/// How a request with a pending response accessed committed offsets.
pub(super) enum OffsetAccess {
    /// An OffsetFetch, with the event to emit when the response is sent.
    Fetched(trace::OffsetsFetched),
    /// An OffsetCommit, with the log offsets of its records.
    Committed(Range<Offset>),
}

impl Shard {
    /// Applies the record at `offset` of the log.
    pub fn replay(&mut self, offset: Offset, record: &GroupRecord) {
        self.offsets.replay(offset, record);
        self.groups.replay(record);
        if let GroupRecord::Share { group, record } = record {
            self.replay_share(group, record);
        }
    }

    /// A digest of the shard's whole state, encoded as record keys and values.
    pub fn digest(&self) -> u64 {
        let share_groups = self.share_groups.iter();
        let records = self
            .offsets
            .to_records()
            .chain(self.groups.to_records())
            .chain(share_groups.flat_map(|(id, group)| GroupRecord::of_share_group(id, group.to_records())))
            .map(|record| record.encode());
        let pending = self.offsets.pending_records().map(|(producer_id, at, record)| {
            let (key, value) = record.encode();
            ((key, producer_id), (at, value))
        });
        let latest = records.filter_map(|(key, value)| Some((key, value?)));
        Compacted::of(latest.collect(), pending.collect()).digest()
    }

    /// Whether the shard serves requests: it has finished loading, or a quirk lets it serve early.
    pub fn is_serving(&self) -> bool {
        !self.log.is_loading() || self.serves_while_loading
    }

    /// Handles a request, or rejects it while loading.
    pub fn on_request(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        reply_to: ReplyTo,
        client: Option<&ClientId>,
        request: Request,
    ) {
        if !self.is_serving() {
            return ctx.out.respond(reply_to, while_loading(&request, host.config));
        }
        if self.on_share_request(ctx, host, reply_to, client, &request) {
            return;
        }
        match request {
            Request::OffsetCommit(body) => self.commit(ctx, host, reply_to, &body),
            Request::OffsetFetch(body) => self.fetch(ctx, host, reply_to, &body),
            Request::DescribeGroups(body) => {
                let group = self.describe(&body.group).map(Box::new);
                let group = group.ok_or(ErrorCode::GroupIdNotFound);
                ctx.out.respond(reply_to, DescribeGroupsResponse { group }.into());
            }
            Request::DeleteGroups(body) => {
                let decision = self.delete_group(reply_to, &body.group);
                self.named.remove(&body.group);
                self.execute(ctx, host, decision);
            }
            Request::OffsetDelete(body) => {
                let decision = self.delete_offsets(host.topics, reply_to, &body);
                // Not `execute`: its recovery from a failed append may start a rebalance, and OffsetDelete affects no
                // members.
                self.try_execute(ctx, host, decision);
            }
            request => {
                let member = responses::member_of(&request).filter(|member| !self.clients.contains_key(member));
                let new_member =
                    member.and_then(|member| Some((member.clone(), responses::group_of(&request)?.clone())));
                let mut instance = None;
                if let Request::JoinGroup(join) = &request
                    && join.member.is_none()
                {
                    self.named.insert(join.group.clone());
                    instance = join.instance.clone().map(|instance| (join.group.clone(), instance));
                }
                let decision = self.groups.on_request(ctx, host.topics, reply_to, client, request);
                self.execute(ctx, host, decision);
                // A static member that joined without an id has just been given one.
                let new_member = new_member.or_else(|| {
                    let (group, instance) = instance?;
                    let mut members = self.groups.describe(&group)?.members.into_iter();
                    Some((
                        members.find(|member| member.instance.as_ref() == Some(&instance))?.id,
                        group,
                    ))
                });
                // Clients can send arbitrary member ids, so store client ids only for actual members.
                if let Some(((member, group), client)) = new_member.zip(client)
                    && self.groups.has_member(&group, &member)
                {
                    self.clients.insert(member, client.clone());
                }
            }
        }
    }

    /// Appends and replays a decision's records, and responds once they are committed. If the append fails, responds
    /// with errors, lets the groups repair their in-memory state, and returns `false`.
    fn execute(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, decision: Decision) -> bool {
        let groups: SortedSet<GroupId> = decision.records.iter().map(|record| record.group().clone()).collect();
        if self.try_execute(ctx, host, decision) {
            return true;
        }
        for group in groups {
            let settled = self.groups.append_failed(ctx, &group);
            self.try_execute(ctx, host, settled);
        }
        false
    }

    fn try_execute(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, decision: Decision) -> bool {
        let assigns =
            |(_, response): &(ReplyTo, Response)| matches!(response, Response::SyncGroup(body) if body.error.is_ok());
        let allowed = if decision.replies.iter().any(assigns) {
            self.check_min_isr(host, &decision.records)
        } else {
            Ok(())
        };
        let appended = allowed.and_then(|()| self.append(ctx, host, &decision.records));
        if appended.is_ok() {
            for event in decision.events {
                ctx.out.trace(event);
            }
        }
        for (reply_to, response) in decision.replies {
            match appended {
                Ok(_) if decision.records.is_empty() && responses::is_immediate(&response) => {
                    ctx.out.respond(reply_to, response)
                }
                Ok(_)
                    if is_old(host.config) && matches!(response, Response::Heartbeat(_) | Response::LeaveGroup(_)) =>
                {
                    ctx.out.respond(reply_to, response)
                }
                Ok(_) => self.reply(ctx, host, reply_to, response, None),
                Err(error) => ctx.out.respond(reply_to, responses::failed(response, error)),
            }
        }
        appended.is_ok()
    }

    /// Writes records, all in one batch, and replays them. Returns the offset of the first.
    pub(super) fn append(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        records: &[GroupRecord],
    ) -> Result<Offset, ErrorCode> {
        let serialized = self.serialize(host, records);
        let written = self.log.writer.write(ctx, host.replicas, &serialized.records());
        let base_offset = written.map_err(client_error)?;
        for (index, record) in (0..).zip(records) {
            self.replay(base_offset.plus(index), record);
        }
        Ok(base_offset)
    }

    /// Serializes records, stopping early once they exceed the maximum batch size.
    pub(super) fn serialize(&self, host: &Host<'_>, records: &[GroupRecord]) -> Serialized {
        Serialized::of(
            records,
            host.replicas.max_message_bytes(self.log.partition).unwrap_or(0),
        )
    }

    /// Responds once everything written so far is committed. Even a decision without records may depend on uncommitted
    /// state.
    pub(super) fn reply(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        reply_to: ReplyTo,
        response: Response,
        access: Option<OffsetAccess>,
    ) {
        let reply = Reply {
            reply_to,
            response,
            access,
        };
        let timeout = millis(host.config.offsets_commit_timeout_ms);
        self.wait(ctx, host, timeout, Waiter::Reply(Box::new(reply)));
    }

    pub(super) fn wait(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, timeout: Duration, waiter: Waiter) {
        if let Some(waiter) = self.log.wait(ctx.now + timeout, waiter) {
            coordinator::Shard::complete(self, ctx, host, waiter, Ok(()));
        }
    }

    /// Called when topics are created, expanded or deleted.
    pub fn topics_changed(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        if self.is_serving() {
            self.drop_offsets_of_deleted_topics(ctx, host);
            self.inherit_offsets(ctx, host);
            self.forget_deleted_share_topics(ctx, host);
            let decision = self.groups.topics_changed(ctx, host.topics);
            self.execute(ctx, host, decision);
        }
    }
}

impl coordinator::Shard for Shard {
    type Waiter = Waiter;
    type Shared = Shared;

    fn elected(ctx: &mut Context<'_>, host: &Host<'_>, election: Election) -> Shard {
        ctx.out.trace(Event::CoordinatorLoading(trace::CoordinatorLoading {
            partition: election.partition,
            leader_epoch: election.leader_epoch,
        }));
        let linger_ms = if is_old(host.config) {
            0
        } else {
            host.config.group_coordinator_append_linger_ms
        };
        let mut shard = Shard {
            log: StateLog::new(election, millis(linger_ms)),
            groups: Groups::new(host.config, host.quirks),
            offsets: Offsets::new(election.high_watermark),
            share_groups: SortedMap::new(),
            share_sessions: Timers::default(),
            clients: SortedMap::new(),
            named: SortedSet::new(),
            missed_deletions: SortedSet::new(),
            loaded_end: Offset::ZERO,
            serves_while_loading: host.quirks.group_load_partial_state,
            next_expiry_check: ctx.now
                + host
                    .config
                    .rest_of(millis(host.config.offsets_retention_check_interval_ms)),
            paused_until: None,
        };
        if shard.serves_while_loading {
            shard.groups.loaded(ctx.now);
            shard.log.delay_loading(ctx.now + LONG_LOAD);
        }
        shard
    }

    fn log(&self) -> &StateLog<Waiter> {
        &self.log
    }

    fn log_mut(&mut self) -> &mut StateLog<Waiter> {
        &mut self.log
    }

    fn load_record(
        &mut self,
        offset: Offset,
        transaction: Option<ProducerId>,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), String> {
        let record = GroupRecord::decode(key, value)?;
        match transaction {
            Some(producer_id) => self.offsets.replay_pending(offset, producer_id, &record),
            None => self.replay(offset, &record),
        }
        Ok(())
    }

    fn load_marker(&mut self, offset: Offset, producer_id: ProducerId, marker: EndTxnMarker) {
        self.offsets.replay_marker(offset, producer_id, marker.committed);
    }

    fn loaded(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, end: Offset) {
        ctx.out.trace(Event::CoordinatorLoaded(trace::CoordinatorLoaded {
            partition: self.log.partition,
            leader_epoch: self.log.leader_epoch,
            end,
            digest: self.digest(),
        }));
        self.loaded_end = end;
        self.groups.loaded_with(host.topics, ctx.now);
        self.start_share_sessions(ctx, host);
        self.note_missed_deletions(host.topics);
        self.topics_changed(ctx, host);
    }

    fn replicated(&mut self, high_watermark: Offset) {
        self.offsets.replicated(high_watermark);
    }

    fn complete(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, waiter: Waiter, outcome: Result<(), ErrorCode>) {
        match (waiter, outcome) {
            (Waiter::Reply(reply), Ok(())) => reply.send(ctx),
            (Waiter::Reply(reply), Err(error @ ErrorCode::RequestTimedOut)) if is_old(host.config) => {
                // Undo the commit in memory, since the old coordinator caches only acknowledged commits. The records
                // stay in the log, and take effect at the next load.
                if let Some(OffsetAccess::Committed(records)) = &reply.access {
                    self.offsets.revert(records.clone());
                }
                match reply.response {
                    Response::OffsetCommit(_) | Response::TxnOffsetCommit(_) => reply.fail(ctx, error),
                    Response::SyncGroup(_) => reply.fail(ctx, ErrorCode::RebalanceInProgress),
                    _ => reply.fail(ctx, client_error(error)),
                }
            }
            (Waiter::Reply(reply), Err(error)) => reply.fail(ctx, client_error(error)),
            (Waiter::ShareJob(job), Ok(())) => host.shared.share_jobs.push(*job),
            (Waiter::ShareJob(job), Err(error)) => job.fail(ctx, client_error(error)),
            (Waiter::Marker(id), _) => host
                .shared
                .completions
                .push_back((id, outcome.err().unwrap_or(ErrorCode::None))),
        }
    }

    fn on_wake(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        if !self.is_serving() {
            return;
        }
        if self.next_expiry_check <= ctx.now {
            self.next_expiry_check = ctx.now + millis(host.config.offsets_retention_check_interval_ms);
            self.expire_offsets(ctx, host);
            self.prune_clients();
            self.named = SortedSet::new();
            let unused = self.groups.delete_unused(|group| self.offsets.has(group));
            self.execute(ctx, host, unused);
        }
        self.expire_share_sessions(ctx, host);
        self.paused_until.take_if(|until| *until <= ctx.now);
        while self.paused_until.is_none() && self.groups.deadline().is_some_and(|at| at <= ctx.now) {
            let decision = self.groups.on_wake(ctx, host.topics);
            if !self.execute(ctx, host, decision) {
                self.paused_until = Some(ctx.now + TIMER_RETRY);
            }
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let groups = self.groups.deadline().map(|at| self.paused_until.unwrap_or(at).max(at));
        earliest([groups, self.share_sessions.next(), Some(self.next_expiry_check)]).filter(|_| self.is_serving())
    }

    fn unload(self, ctx: &mut Context<'_>, _: &mut Host<'_>) {
        for (reply_to, response) in self.groups.abandon() {
            ctx.out.respond(reply_to, response);
        }
        ctx.out.trace(Event::CoordinatorUnloaded(trace::CoordinatorUnloaded {
            partition: self.log.partition,
            leader_epoch: self.log.leader_epoch,
        }));
    }
}

impl Reply {
    fn send(self, ctx: &mut Context<'_>) {
        if let Some(OffsetAccess::Fetched(event)) = self.access {
            ctx.out.trace(Event::OffsetsFetched(event));
        }
        ctx.out.respond(self.reply_to, self.response);
    }

    fn fail(self, ctx: &mut Context<'_>, error: ErrorCode) {
        ctx.out.respond(self.reply_to, responses::failed(self.response, error));
    }
}

/// The response to a request that arrives during loading. As in Kafka, a classic heartbeat succeeds, since the member
/// can only carry on anyway.
fn while_loading(request: &Request, config: &BrokerConfig) -> Response {
    match request {
        Request::Heartbeat(_) => HeartbeatResponse { error: ErrorCode::None }.into(),
        Request::SyncGroup(_) if is_old(config) => request.error_response(ErrorCode::RebalanceInProgress),
        request => request.error_response(ErrorCode::CoordinatorLoadInProgress),
    }
}
