//! Applies the requests of share group members and their responses. `context.node` is the client.

use broker_core::config::AutoOffsetReset;
use broker_core::protocol::{
    AcknowledgeType, ErrorCode, Request, Response, ShareFetchPartitionResponse, ShareGroupHeartbeatRequest,
};
use broker_core::types::{GroupId, MemberId};
use sim_events::history::SimTime;

use super::messages::{SessionRequest, ShareExchange, acknowledge_result, offsets};
use super::record::{Action, Confirmation, Ending};
use super::{Member, Shares};
use crate::model::{Context, Model};

impl Shares {
    pub fn heartbeat_read(&mut self, request: &ShareGroupHeartbeatRequest, sent: SimTime) {
        let group = self.groups.get_mut(&request.group);
        if let Some(member) = group.and_then(|group| group.members.get_mut(&request.member)) {
            member.is_heartbeat_late = sent < member.heartbeat_sent;
        }
    }
}

impl Model {
    pub fn share_request_sent(&mut self, ctx: &Context<'_>, request: &Request) {
        match request {
            Request::ShareGroupHeartbeat(body) => {
                let member = self.share_member(ctx, &body.group, &body.member);
                member.is_joined = body.member_epoch.0 >= 0;
                member.heartbeat_sent = ctx.at.time;
                if body.member_epoch.0 <= 0 || body.subscribed_topics.is_some() {
                    member.changed = ctx.at.time;
                }
                if let Some(topics) = body.subscribed_topics.as_ref().filter(|_| member.is_joined) {
                    member.topics.clone_from(topics);
                }
            }
            Request::AlterShareGroupOffsets(body) => {
                self.shares.groups.entry(body.group.clone()).or_default().altered = Some(ctx.at);
            }
            _ => {}
        }
        let Some(request) = SessionRequest::of(request) else {
            return;
        };
        self.share_member(ctx, request.group, request.member);
        let group = self.shares.groups.entry(request.group.clone()).or_default();
        for (partition, batches) in request.partitions {
            let Some(share) = group.partitions.get_mut(partition) else {
                continue;
            };
            for (offset, kind) in share.acknowledged(batches) {
                share.record_mut(offset).add(ctx.at, ctx.node, Action::Requested(kind));
                group.progress = Some(ctx.at);
            }
        }
    }

    pub fn share_response_sent(&mut self, ctx: &Context<'_>, exchange: ShareExchange<'_>) {
        let Some(request) = SessionRequest::of(exchange.request) else {
            return;
        };
        for (partition, batches) in request.partitions {
            let is_confirmed = acknowledge_result(exchange.response, *partition) == Some(ErrorCode::None);
            let Some(share) = self.shares.find(request.group, *partition).filter(|_| is_confirmed) else {
                continue;
            };
            let confirmation = Confirmation {
                at: ctx.at,
                sent: exchange.sent,
                client: ctx.node,
                leader: exchange.link.server,
                leader_epoch: share.epoch_of(self, ctx.nodes, exchange.link.server),
            };
            let share = self.share_partition(request.group, *partition);
            for (offset, kind) in share.acknowledged(batches) {
                let record = share.record_mut(offset);
                if matches!(kind, AcknowledgeType::Accept | AcknowledgeType::Reject) {
                    record.confirmed.get_or_insert(confirmation);
                }
                // A rejected record is not finished yet, because its dead letter may still have to be written.
                if kind == AcknowledgeType::Accept {
                    record.ending.get_or_insert((ctx.at, Ending::Accepted));
                }
            }
        }
    }

    pub fn share_response_received(&mut self, ctx: &Context<'_>, exchange: ShareExchange<'_>) {
        match (exchange.request, exchange.response) {
            (Request::ShareGroupHeartbeat(request), Response::ShareGroupHeartbeat(response)) => {
                let member = self.share_member(ctx, &request.group, &request.member);
                if let Some(assignment) = &response.assignment {
                    member.assigned.clone_from(assignment);
                    member.lost_assignment.clear();
                }
                if response.error == ErrorCode::GroupMaxSizeReached {
                    member.is_joined = false;
                }
            }
            (Request::ShareFetch(request), Response::ShareFetch(response)) => {
                for result in response.partitions.iter().filter(|result| result.error.is_ok()) {
                    self.share_records_received(ctx, &request.group, result);
                }
            }
            _ => {}
        }
    }

    fn share_records_received(&mut self, ctx: &Context<'_>, group: &GroupId, result: &ShareFetchPartitionResponse) {
        let Some(end) = self.find(result.partition).map(|log| log.committed_log.end()) else {
            return;
        };
        let is_start_unknown =
            self.contract.has_real_brokers && self.share_settings(group).reset != AutoOffsetReset::Earliest;
        let share = self.share_partition(group, result.partition);
        // Until a real leader delivers a record, its start offset is only known to be at or before the log end.
        if is_start_unknown && share.stored_start().is_none() && share.records.is_empty() {
            match result.acquired.first() {
                Some(first) => share.resets = vec![(ctx.at, first.first_offset)],
                None if share.resets.is_empty() => share.resets.push((ctx.at, end)),
                None => {}
            }
        }
        for acquired in &result.acquired {
            for offset in offsets(acquired.first_offset, acquired.last_offset) {
                share
                    .record_mut(offset)
                    .add(ctx.at, ctx.node, Action::Received(acquired.delivery_count));
            }
        }
        if !result.acquired.is_empty() {
            self.shares.groups.entry(group.clone()).or_default().progress = Some(ctx.at);
        }
    }

    fn share_member(&mut self, ctx: &Context<'_>, group: &GroupId, id: &MemberId) -> &mut Member {
        let members = &mut self.shares.groups.entry(group.clone()).or_default().members;
        members.entry(id.clone()).or_insert_with(|| Member {
            node: ctx.node,
            incarnation: ctx.nodes.incarnation(ctx.node),
            topics: Vec::new(),
            assigned: Vec::new(),
            lost_assignment: Vec::new(),
            heartbeat_sent: ctx.at.time,
            is_heartbeat_late: false,
            changed: ctx.at.time,
            is_joined: false,
        })
    }
}
