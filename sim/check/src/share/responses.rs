//! A leader's responses match what it did: which records it acquired, and which acknowledgements it stored.

use broker_core::config::{AcquireMode, IsolationLevel};
use broker_core::protocol::{
    AcknowledgeType, AcknowledgementBatch, AcquiredRecords, ErrorCode, RecordState, Request, Response,
    ShareFetchPartitionResponse,
};
use broker_core::trace::RecordCause;
use broker_core::types::{MemberId, Offset};
use sim_events::describe::error_name;

use super::records::acknowledgement;
use crate::model::share::{Action, SessionRequest, ShareExchange, SharePartition, acknowledge_result, offsets};
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::settings;
use crate::verdict::{Check, Classification};

#[derive(Default)]
pub(crate) struct ShareResponses;

impl Rule for ShareResponses {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn share_response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: ShareExchange<'_>) {
        let Some(request) = SessionRequest::of(exchange.request) else {
            return;
        };
        let reply = |partition| {
            Some(PartitionResponse {
                model,
                share: model.shares.find(request.group, partition)?,
                exchange,
            })
        };
        for (partition, batches) in request.partitions {
            match (reply(*partition), acknowledge_result(exchange.response, *partition)) {
                (Some(reply), Some(ErrorCode::None)) => reply.check_success(ctx, batches),
                (Some(reply), Some(error @ ErrorCode::InvalidRecordState)) => {
                    reply.check_refusal(ctx, request.member, batches, error)
                }
                _ => {}
            }
        }
        let (Request::ShareFetch(fetch), Response::ShareFetch(response)) = (exchange.request, exchange.response) else {
            return;
        };
        for result in &response.partitions {
            if let Some(reply) = reply(result.partition) {
                reply.check_acquired(ctx, result, response.acquisition_lock_timeout_ms);
            }
        }
        let ranges = response.partitions.iter().flat_map(|result| &result.acquired);
        let count: i64 = ranges.map(|range| range.last_offset.0 - range.first_offset.0 + 1).sum();
        if fetch.acquire_mode == AcquireMode::RecordLimit || fetch.max_records == 0 {
            ctx.observe(
                settings::ACQUIRED_RECORDS,
                count,
                fetch.max_records.into(),
                exchange.link,
            );
        }
    }
}

/// The part of a response that is about one partition.
struct PartitionResponse<'a> {
    model: &'a Model,
    share: &'a SharePartition,
    exchange: ShareExchange<'a>,
}

impl PartitionResponse<'_> {
    /// The changes that the broker made to a record for this client since the request was sent, each with the new
    /// delivery count and state.
    fn changes(&self, offset: Offset) -> impl Iterator<Item = (RecordCause, (u16, RecordState))> {
        let link = self.exchange.link;
        let steps = self
            .share
            .record(offset)
            .into_iter()
            .flat_map(|record| record.steps.iter().rev());
        steps
            .take_while(|step| step.at.time >= self.exchange.sent)
            .filter_map(move |step| match step.action {
                Action::Changed {
                    cause,
                    state,
                    count,
                    holder,
                } if step.node == link.server && holder == Some(link.client) => Some((cause, (count, state))),
                _ => None,
            })
    }

    fn check_success(&self, ctx: &mut Context<'_>, batches: &[AcknowledgementBatch]) {
        let PartitionResponse { model, share, exchange } = *self;
        let flaw = share.acknowledged(batches).find_map(|(offset, kind)| {
            let flaw = match self
                .changes(offset)
                .find(|(cause, _)| acknowledgement(*cause) == Some(kind))
            {
                // Kafka ignores an acknowledgement below the start offset.
                None if offset < share.highest_start => return None,
                None => (Check::WrongResponse, "an acknowledgement succeeded, but had no effect"),
                Some((_, state))
                    if kind != AcknowledgeType::Renew
                        && share.lacks(offset, state, exchange.sent)
                        && share.after_state_loss(model, exchange.sent) == Classification::Violation =>
                {
                    (
                        Check::WrongShareState,
                        "an acknowledgement succeeded before it was stored",
                    )
                }
                Some(_) => return None,
            };
            Some((offset, kind, flaw))
        });
        if let Some((offset, kind, flaw)) = flaw {
            self.report(ctx, offset, flaw, &format!("confirmed {kind:?}"));
        }
    }

    fn check_refusal(
        &self,
        ctx: &mut Context<'_>,
        member: &MemberId,
        batches: &[AcknowledgementBatch],
        error: ErrorCode,
    ) {
        let Some(leader) = self.share.leader(ctx.nodes, self.exchange.link.server) else {
            return;
        };
        let may_renew = self.model.share_settings(&self.share.group).may_renew;
        let is_valid = |(offset, kind)| {
            let record = leader.record(offset);
            record.is_held_by(member)
                && record.changed.time < self.exchange.sent
                && (may_renew || kind != AcknowledgeType::Renew)
        };
        if let Some(last) = batches.last()
            && (leader.start..leader.end()).contains(&last.last_offset)
            && batches.is_sorted_by(|one, next| one.last_offset < next.first_offset)
            && self.share.acknowledged(batches).all(is_valid)
        {
            let flaw = (
                Check::WrongResponse,
                "a leader refused the acknowledgements of a record's holder",
            );
            self.report(ctx, last.last_offset, flaw, &format!("returned {}", error_name(error)));
        }
    }

    fn check_acquired(&self, ctx: &mut Context<'_>, result: &ShareFetchPartitionResponse, lock_ms: u32) {
        let PartitionResponse { model, share, exchange } = *self;
        let committed_log = &share.log(model).committed_log;
        let mut next = Offset::ZERO;
        for range in &result.acquired {
            let flaw = offsets(range.first_offset, range.last_offset).find_map(|offset| {
                let is_acquired = self.changes(offset).any(|(cause, (count, _))| {
                    matches!(cause, RecordCause::Acquired { .. }) && count == range.delivery_count
                });
                let batch = result
                    .records
                    .get(result.records.partition_point(|batch| batch.next_offset() <= offset));
                let is_missing = batch.is_none_or(|batch| batch.base_offset() > offset)
                    && committed_log
                        .at(offset)
                        .is_some_and(|record| record.is_due(IsolationLevel::ReadUncommitted));
                if offset < next {
                    Some((offset, "the acquired ranges of a response overlap"))
                } else if !is_acquired {
                    Some((offset, "a response has a record that was not acquired for it"))
                } else {
                    is_missing.then_some((offset, "a response lacks a record that it acquired"))
                }
            });
            if let Some((offset, category)) = flaw {
                let action = format!("returned delivery count {}", range.delivery_count);
                self.report(ctx, offset, (Check::WrongResponse, category), &action);
            }
            next = range.last_offset.next();
        }
        if let Some(leader) = share.leader(ctx.nodes, exchange.link.server)
            && let Some(settings) = model.share_settings_since(&share.group, exchange.link.server, leader.loaded.time)
        {
            ctx.observe(
                settings::LOCK_DURATION,
                lock_ms.into(),
                settings.lock.as_millis(),
                exchange.link,
            );
            self.check_last_delivery(ctx, &result.acquired, settings.delivery_limit);
        }
    }

    /// Checks that a record's last allowed delivery contains no other records, so that a poison record cannot use up
    /// its neighbours' deliveries. Kafka isolates records only from their third delivery on, so the limit must be above
    /// 2.
    fn check_last_delivery(&self, ctx: &mut Context<'_>, acquired: &[AcquiredRecords], limit: u16) {
        if limit > 2
            && let Some(last) = acquired.iter().find(|range| range.delivery_count == limit)
            && (acquired.len() > 1 || last.first_offset < last.last_offset)
        {
            let flaw = (
                Check::WrongResponse,
                "the last delivery of a record came with other records",
            );
            self.report(
                ctx,
                last.first_offset,
                flaw,
                &format!("returned delivery count {limit}"),
            );
        }
    }

    fn report(&self, ctx: &mut Context<'_>, offset: Offset, flaw: (Check, &str), action: &str) {
        let ShareExchange { link, sent, .. } = self.exchange;
        let [client, server] = [link.client, link.server].map(|node| ctx.nodes.named(node));
        self.share.violation(ctx, self.model, offset, flaw, || {
            format!("{server} {action} for offset {offset}, to a request that {client} sent at {sent}")
        });
    }
}
