//! OffsetCommit and OffsetFetch.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use super::responses;
use super::shard::{Host, OffsetAccess, Shard, is_old};
use crate::coordinator::{by_name, each_by_name};
use crate::group::offsets::Offsets;
use crate::group::{GroupRecord, Topics};
use crate::machine::{Context, ReplyTo};
use crate::protocol::{ErrorCode, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse};
use crate::trace::{self, Event};
use crate::types::{Offset, TopicPartition};

impl Shard {
    pub(super) fn commit(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        reply_to: ReplyTo,
        request: &OffsetCommitRequest,
    ) {
        if !host.quirks.zombie_offset_commit
            && let Err(error) = self.groups.validate_commit(&with_current_ids(request, host.topics))
        {
            let error = match error {
                ErrorCode::GroupIdNotFound if self.is_simple(&request.group) => ErrorCode::UnknownMemberId,
                ErrorCode::GroupIdNotFound if is_old(host.config) => ErrorCode::IllegalGeneration,
                error => error,
            };
            ctx.out.trace(refusal(request, error));
            let partitions = request.partitions.iter().map(|(partition, _)| (*partition, error));
            let response = OffsetCommitResponse {
                partitions: partitions.collect(),
            };
            return ctx.out.respond(reply_to, response.into());
        }
        self.groups.committed(ctx.now, request);
        if !request.partitions.is_empty() && !self.named.contains(&request.group) {
            self.named.insert(request.group.clone());
        }
        let max_metadata = host.config.offset_metadata_max_bytes as usize;
        let checked = Offsets::check(request, host.topics, ctx.wall, max_metadata);
        let response = OffsetCommitResponse {
            partitions: checked.results,
        };
        let allowed = self.check_min_isr(host, &checked.records);
        match allowed.and_then(|()| self.append(ctx, host, &checked.records)) {
            Ok(base_offset) => {
                for event in self.commit_events(request, &checked.records, base_offset) {
                    ctx.out.trace(Event::OffsetCommitted(event));
                }
                let access = OffsetAccess::Committed(base_offset..base_offset.plus(checked.records.len() as i64));
                self.reply(ctx, host, reply_to, response.into(), Some(access));
            }
            Err(error) => ctx.out.respond(reply_to, responses::failed(response.into(), error)),
        }
    }

    /// The old coordinator appends with `acks=all`, which fails at once below `min.insync.replicas`.
    pub(super) fn check_min_isr(&self, host: &Host<'_>, records: &[GroupRecord]) -> Result<(), ErrorCode> {
        if is_old(host.config) && !records.is_empty() && !host.replicas.has_min_isr(self.log.partition) {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        Ok(())
    }

    /// The events for a commit whose records were appended at `base_offset`.
    pub(super) fn commit_events(
        &self,
        request: &OffsetCommitRequest,
        records: &[GroupRecord],
        base_offset: Offset,
    ) -> impl Iterator<Item = trace::OffsetCommitted> {
        (0..).zip(records).filter_map(move |(index, record)| match record {
            GroupRecord::OffsetCommit {
                partition,
                value: Some((position, _)),
                ..
            } => Some(trace::OffsetCommitted {
                group: request.group.clone(),
                member: request.member.clone(),
                epoch: request.generation_id_or_member_epoch,
                partition: *partition,
                offset: position.offset,
                at: (self.log.partition, base_offset.plus(index)),
            }),
            _ => None,
        })
    }

    pub(super) fn fetch(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        reply_to: ReplyTo,
        request: &OffsetFetchRequest,
    ) {
        if let Err(error) = self.groups.validate_fetch(request) {
            let partitions = Vec::new();
            return ctx
                .out
                .respond(reply_to, OffsetFetchResponse::of(error, partitions).into());
        }
        let current = |partition: &TopicPartition| by_name(host.topics, *partition).unwrap_or(*partition);
        let listed: Option<Vec<_>> = request
            .partitions
            .as_ref()
            .map(|listed| listed.iter().map(current).collect());
        let found = match request.require_stable {
            true => self.offsets.fetch(&request.group, listed.as_deref()),
            false => self.offsets.fetch_replicated(&request.group, listed.as_deref()),
        };
        let mut event = trace::OffsetsFetched {
            group: request.group.clone(),
            client: reply_to.node,
            partitions: Vec::new(),
            read_at: self.log.writer.end(),
        };
        let mut response = OffsetFetchResponse::of(ErrorCode::None, Vec::new());
        let must_be_stable = request.require_stable && !host.quirks.unstable_offset_ignored;
        for (index, (partition, position)) in found.into_iter().enumerate() {
            let requested = request
                .partitions
                .as_ref()
                .map_or(partition, |requested| requested[index]);
            let is_pending = self.offsets.is_pending(&request.group, partition)
                || is_old(host.config) && self.offsets.is_unreplicated(&request.group, partition, self.loaded_end);
            if must_be_stable && is_pending {
                response.unstable.push(requested);
            } else {
                event
                    .partitions
                    .push((partition, position.as_ref().map(|position| position.offset)));
                response.partitions.push((requested, position));
            }
        }
        let response = response.into();
        match request.require_stable {
            true => self.reply(ctx, host, reply_to, response, Some(OffsetAccess::Fetched(event))),
            false => ctx.out.respond(reply_to, response),
        }
    }
}

pub(super) fn refusal(request: &OffsetCommitRequest, error: ErrorCode) -> Event {
    Event::CommitRefused(trace::CommitRefused {
        group: request.group.clone(),
        member: request.member.clone(),
        epoch: request.generation_id_or_member_epoch,
        error,
    })
}

/// Replaces a commit's topic ids with the current ones, under which it would be stored. Owning a partition of a deleted
/// topic then does not count as owning that of the recreated topic.
pub(super) fn with_current_ids<'a>(
    request: &'a OffsetCommitRequest,
    topics: &dyn Topics,
) -> Cow<'a, OffsetCommitRequest> {
    let mut by_name = each_by_name(topics);
    let mut renamed = Cow::Borrowed(request);
    for (index, (partition, _)) in request.partitions.iter().enumerate() {
        if let Some(current) = by_name(*partition).filter(|current| current != partition) {
            renamed.to_mut().partitions[index].0 = current;
        }
    }
    renamed
}
