//! The share groups of one partition of the offsets topic: heartbeats, sessions, and conflicts with other types.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::shard::{Host, Shard, TIMER_RETRY};
use super::share_jobs::{Job, Purpose};
use crate::config::{ShareGroupConfig, millis};
use crate::group::share::{Heartbeat, ShareGroup};
use crate::group::step::Timer;
use crate::group::{GroupRecord, ShareGroupRecord};
use crate::machine::{Context, ReplyTo};
use crate::protocol::{
    ErrorCode, JoinGroupResponse, Request, ShareGroupDescribeResponse, ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
};
use crate::trace::{Event, RemovalCause, ShareMemberRemoved};
use crate::types::{ClientId, GroupEpoch, GroupId, MemberId};

impl Shard {
    /// Handles a request if it concerns a share group, and returns whether it did.
    pub(super) fn on_share_request(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        reply_to: ReplyTo,
        client: Option<&ClientId>,
        request: &Request,
    ) -> bool {
        let is_share = |group| self.share_groups.contains_key(group);
        let outcome = match request {
            Request::ShareGroupHeartbeat(body) => {
                let response = self.share_heartbeat(ctx, host, client, body);
                response.map(|response| self.reply(ctx, host, reply_to, response.into(), None))
            }
            Request::ShareGroupDescribe(body) => self.share_group(&body.group).map(|group| {
                let group = Ok(Box::new(group.describe(&body.group)));
                ctx.out.respond(reply_to, ShareGroupDescribeResponse { group }.into());
            }),
            Request::DescribeShareGroupOffsets(body) => {
                let partitions = self.share_partitions(&body.group).initialized;
                host.shared
                    .share_jobs
                    .push(Job::describe(reply_to, &body.group, partitions));
                Ok(())
            }
            Request::AlterShareGroupOffsets(body) => self.alter_share_offsets(ctx, host, reply_to, body),
            Request::DeleteShareGroupOffsets(body) => self.delete_share_offsets(ctx, host, reply_to, body),
            Request::DeleteGroups(body) if is_share(&body.group) => {
                self.delete_share_state(ctx, host, reply_to, &body.group)
            }
            Request::ConsumerGroupHeartbeat(body) if is_share(&body.group) => Err(ErrorCode::GroupIdNotFound),
            Request::OffsetCommit(body) if is_share(&body.group) => Err(ErrorCode::GroupIdNotFound),
            Request::JoinGroup(body) if is_share(&body.group) => {
                let response = JoinGroupResponse::error(ErrorCode::InconsistentGroupProtocol, None);
                ctx.out.respond(reply_to, response.into());
                Ok(())
            }
            _ => return false,
        };
        if let Err(error) = outcome {
            ctx.out.refuse(reply_to, request, error);
        }
        true
    }

    pub(super) fn share_group(&self, id: &GroupId) -> Result<&ShareGroup, ErrorCode> {
        self.share_groups.get(id).ok_or(ErrorCode::GroupIdNotFound)
    }

    /// The share group with this id, or `new` if the id is unused. A group of another type never becomes a share group,
    /// even if it is empty.
    pub(super) fn share_group_or<'a>(&'a self, id: &GroupId, new: &'a ShareGroup) -> Result<&'a ShareGroup, ErrorCode> {
        match self.share_group(id) {
            Err(_) if self.describe(id).is_none() => Ok(new),
            found => found,
        }
    }

    fn share_heartbeat(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        client: Option<&ClientId>,
        request: &ShareGroupHeartbeatRequest,
    ) -> Result<ShareGroupHeartbeatResponse, ErrorCode> {
        let id = &request.group;
        let new = ShareGroup::default();
        let group = match request.member_epoch {
            GroupEpoch::NONE => {
                self.remove_share_member(ctx, host, id, &request.member, RemovalCause::Left)?;
                return Ok(ShareGroupHeartbeatResponse {
                    member_epoch: GroupEpoch::NONE,
                    ..ShareGroupHeartbeatResponse::error(ErrorCode::None)
                });
            }
            GroupEpoch::ZERO => self.share_group_or(id, &new)?,
            _ => self.share_group(id)?,
        };
        let config = ShareGroupConfig::of(host.config, host.topics.group_overrides(id));
        let accepted = group.heartbeat(&Heartbeat {
            request,
            client,
            broker: host.config,
            config: &config,
            quirks: host.quirks,
            topics: host.topics,
            now: ctx.now,
            wall: ctx.wall,
        })?;
        self.append_share(ctx, host, id, accepted.records)?;
        let session = Timer::Session(request.member.clone());
        self.share_sessions
            .start(id, session, ctx.now + millis(config.session_timeout_ms));
        if let Some(change) = accepted.change {
            ctx.out.trace(Event::ShareMemberChanged(change));
        }
        if !accepted.initializations.is_empty() {
            self.start_when_committed(ctx, host, Job::new(id, accepted.initializations, Purpose::Subscribe));
        }
        Ok(accepted.response)
    }

    fn remove_share_member(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        group: &GroupId,
        member: &MemberId,
        cause: RemovalCause,
    ) -> Result<(), ErrorCode> {
        let records = self.share_group(group)?.remove(member, host.topics)?;
        self.append_share(ctx, host, group, records)?;
        self.share_sessions.stop(group, Timer::Session(member.clone()));
        ctx.out.trace(Event::ShareMemberRemoved(ShareMemberRemoved {
            group: group.clone(),
            member: member.clone(),
            cause,
        }));
        Ok(())
    }

    /// Gives every loaded member a fresh session.
    pub(super) fn start_share_sessions(&mut self, ctx: &Context<'_>, host: &Host<'_>) {
        for (id, group) in self.share_groups.iter_mut() {
            group.partitions_since = Some(ctx.now);
            let config = ShareGroupConfig::of(host.config, host.topics.group_overrides(id));
            let end = ctx.now + millis(config.session_timeout_ms);
            for member in group.member_ids() {
                self.share_sessions.start(id, Timer::Session(member.clone()), end);
            }
        }
    }

    pub(super) fn expire_share_sessions(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        while let Some((group, Timer::Session(member))) = self.share_sessions.expire(ctx.now) {
            let removed = self.remove_share_member(ctx, host, &group, &member, RemovalCause::SessionTimeout);
            if removed.is_err_and(ErrorCode::is_retriable) {
                self.share_sessions
                    .start(&group, Timer::Session(member), ctx.now + TIMER_RETRY);
            }
        }
    }

    pub(super) fn append_share(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        id: &GroupId,
        records: Vec<ShareGroupRecord>,
    ) -> Result<(), ErrorCode> {
        let records: Vec<_> = GroupRecord::of_share_group(id, records).collect();
        self.append(ctx, host, &records)?;
        if let Some(group) = self.share_groups.get_mut(id) {
            group.partitions_since.get_or_insert(ctx.now);
        }
        Ok(())
    }

    /// Applies a share group record. The group exists until all its records have been deleted by tombstones.
    pub(super) fn replay_share(&mut self, id: &GroupId, record: &ShareGroupRecord) {
        let group = self.share_groups.entry(id.clone()).or_default();
        group.replay(record.clone());
        if *group == ShareGroup::default() {
            self.share_groups.remove(id);
        }
    }
}
