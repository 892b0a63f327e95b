//! A simulated share consumer passes on exactly what it is given: records to its program, and acknowledgements to the
//! leader.

use std::collections::VecDeque;
use std::sync::Arc;

use broker_core::config::{AcquireMode, ConsumerConfig, IsolationLevel};
use broker_core::protocol::{AcknowledgeType, ErrorCode, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{GroupId, NodeId, Offset, TopicPartition};
use sim_events::describe::error_name;
use sim_events::history::{Acknowledgements, DeliveredRecord, ShareEvent, ShareStep, SimTime};

use crate::model::share::{Action, SessionRequest, ShareExchange, SharePartition, offsets};
use crate::model::{Context, Model, Notes};
use crate::rule::{EvidenceLevel, Rule};
use crate::settings;
use crate::verdict::{Check, Classification};

#[derive(Default)]
pub(crate) struct ShareConsumers {
    consumers: SortedMap<NodeId, Consumer>,
}

#[derive(Default)]
struct Consumer {
    config: Arc<ConsumerConfig>,
    opened: SimTime,
    /// The offsets received from brokers but not yet returned by a poll, each with its delivery count.
    buffered: SortedMap<TopicPartition, VecDeque<(Offset, u16)>>,
}

impl Rule for ShareConsumers {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn share_step(&mut self, ctx: &mut Context<'_>, model: &Model, event: &ShareEvent) {
        let consumer = self.consumers.entry(ctx.node).or_default();
        match &event.step {
            ShareStep::Opened(config) => {
                consumer.config = Arc::clone(config);
                consumer.opened = ctx.at.time;
                consumer.buffered.clear();
            }
            ShareStep::Polled(records) => {
                for delivered in records {
                    consumer.polled(ctx, model, &event.group, delivered);
                }
            }
            ShareStep::AcknowledgeEnded(acknowledgements, ErrorCode::None) => {
                check_success(ctx, model, &event.group, acknowledgements);
            }
            // A denial is no finding, since the program may restart. If the ACL never comes, the group does not finish.
            ShareStep::Failed(error) if error.is_denial() && model.contract.authorizer.is_some() => {}
            ShareStep::Failed(error) => {
                let class = match error {
                    ErrorCode::GroupIdNotFound => model.after_share_group_loss(&event.group, consumer.opened),
                    _ => Classification::Violation,
                };
                let name = ctx.name();
                let category = "a share group refused a member for good";
                ctx.finding(Check::DeadWorker, class, category, &Notes::default(), || {
                    format!("{name} cannot join share group {}: {}", event.group, error_name(*error))
                });
            }
            _ => {}
        }
    }

    fn share_request_sent(&mut self, ctx: &mut Context<'_>, model: &Model, request: &Request) {
        let node = ctx.node;
        let (Some(consumer), Some(session)) = (self.consumers.get(&node), SessionRequest::of(request)) else {
            return;
        };
        if let Request::ShareFetch(fetch) = request
            && fetch.max_records > 0
        {
            let config = &consumer.config;
            let [requested, configured] =
                [fetch.acquire_mode, config.share_acquire_mode].map(|mode| mode == AcquireMode::RecordLimit);
            ctx.observe(settings::ACQUIRE_MODE, requested, configured, node);
            ctx.observe(
                settings::ASKED_RECORDS,
                fetch.max_records,
                config.max_poll_records,
                node,
            );
            ctx.observe(
                settings::ASKED_WAIT,
                fetch.max_wait_ms.into(),
                config.fetch_max_wait_ms,
                node,
            );
            ctx.observe(settings::ASKED_BYTES, fetch.max_bytes, config.fetch_max_bytes, node);
        }
        for (partition, batches) in session.partitions {
            let Some(share) = model.shares.find(session.group, *partition) else {
                continue;
            };
            let unfounded = share
                .acknowledged(batches)
                .find(|&(offset, kind)| match (kind, share.record(offset)) {
                    (AcknowledgeType::Gap, _) => has_record(model, share, offset),
                    (_, Some(record)) => !record.is_summarized && record.last(node, Action::Decided(kind)).is_none(),
                    (_, None) => true,
                });
            if let Some((offset, kind)) = unfounded {
                let name = ctx.name();
                let flaw = (
                    Check::WrongRecordState,
                    "a consumer sent an acknowledgement that its program had not made",
                );
                share.violation(ctx, model, offset, flaw, || {
                    format!("{name} sent {kind:?} for offset {offset}")
                });
            }
        }
    }

    fn share_response_received(&mut self, ctx: &mut Context<'_>, _: &Model, exchange: ShareExchange<'_>) {
        let (Some(consumer), Response::ShareFetch(response)) = (self.consumers.get_mut(&ctx.node), exchange.response)
        else {
            return;
        };
        for result in &response.partitions {
            let buffered = consumer.buffered.entry(result.partition).or_default();
            for range in &result.acquired {
                buffered.extend(
                    offsets(range.first_offset, range.last_offset).map(|offset| (offset, range.delivery_count)),
                );
            }
        }
    }
}

impl Consumer {
    fn polled(&mut self, ctx: &mut Context<'_>, model: &Model, group: &GroupId, delivered: &DeliveredRecord) {
        let polled = delivered.record;
        let offset = polled.offset;
        let name = ctx.name();
        let Some(share) = model.shares.find(group, polled.partition) else {
            return;
        };
        let buffered = self.buffered.entry(polled.partition).or_default();
        let mut versions = share.log(model).committed_log.ever_at(offset);
        let flaw = if !versions
            .any(|(record, _)| record.visible && (record.uid, record.fingerprint) == (polled.uid, polled.fingerprint))
        {
            (
                Check::UncommittedRead,
                "a share consumer returned a record that differs from the committed one",
            )
        } else if delivered.is_renewed {
            let renewal = Action::Decided(AcknowledgeType::Renew);
            if share
                .record(offset)
                .is_some_and(|record| record.last(ctx.node, renewal).is_some())
            {
                return;
            }
            (
                Check::NonmonotonicPoll,
                "a share consumer returned a record again that was not renewed",
            )
        } else if let Some(index) = buffered
            .iter()
            .position(|next| *next == (offset, delivered.delivery_count))
        {
            if !buffered
                .drain(..=index)
                .take(index)
                .any(|(skipped, _)| has_record(model, share, skipped))
            {
                return;
            }
            (Check::PollSkip, "a share consumer dropped records that it had acquired")
        } else {
            (
                Check::NonmonotonicPoll,
                "a share consumer returned a record that it had not acquired",
            )
        };
        share.violation(ctx, model, offset, flaw, || {
            format!(
                "a poll of {name} returned offset {offset} with delivery count {}",
                delivered.delivery_count
            )
        });
    }
}

fn check_success(ctx: &mut Context<'_>, model: &Model, group: &GroupId, acknowledgements: &Acknowledgements) {
    let Some(share) = model.shares.find(group, acknowledgements.partition) else {
        return;
    };
    let unconfirmed = acknowledgements.offsets.iter().find(|(offset, kind)| {
        matches!(kind, AcknowledgeType::Accept | AcknowledgeType::Reject)
            && share.record(*offset).is_none_or(|record| record.confirmed.is_none())
    });
    if let Some((offset, kind)) = unconfirmed {
        let name = ctx.name();
        let flaw = (
            Check::WrongShareState,
            "a consumer reported success for an acknowledgement that no leader had confirmed",
        );
        share.violation(ctx, model, *offset, flaw, || {
            format!("{name} reported that {kind:?} succeeded for offset {offset}")
        });
    }
}

/// Whether all replicas agree that this offset holds a record that programs can read.
fn has_record(model: &Model, share: &SharePartition, offset: Offset) -> bool {
    let record = share.log(model).committed_log.at(offset);
    record.is_some_and(|record| record.is_due(IsolationLevel::ReadUncommitted)) && !share.is_reused(model, offset)
}
