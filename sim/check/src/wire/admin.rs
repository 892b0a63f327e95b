//! An admin operation has taken effect by the time it is confirmed, and each rejection has a reason.

use broker_core::config::millis;
use broker_core::protocol::{CreatePartitionsRequest, ErrorCode, NewTopic, Request, Response, TopicReference};
use broker_core::types::{Offset, TopicId, TopicPartition};
use sim_events::describe;
use sim_events::history::SimTime;

use crate::deadline::{Deadline, Excuses, Scope};
use crate::kafka;
use crate::model::wire::Exchange;
use crate::model::{Context, Model, Partition};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct AdminResults;

impl Rule for AdminResults {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn control_response_sent(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        let (Some(request), sent) = (exchange.request(), exchange.sent) else {
            return;
        };
        let flaw = match (request, response) {
            (Request::CreateTopics(requested), Response::CreateTopics(body)) => {
                let created = requested
                    .topics
                    .iter()
                    .zip(&body.topics)
                    .filter(|(_, (_, error, _))| error.is_ok());
                created
                    .into_iter()
                    .find_map(|(topic, (.., id))| creation_flaw(model, topic, (*id)?))
            }
            (_, Response::DeleteTopics(body)) => body.topics.iter().find_map(|(topic, error)| match topic {
                TopicReference::Id(id) if error.is_ok() && !model.is_deleted(TopicPartition::new(*id, 0)) => {
                    Some("a topic was reported as deleted but still exists")
                }
                _ => None,
            }),
            (Request::CreatePartitions(requested), Response::CreatePartitions(body)) => {
                growth_flaw(model, requested, sent, body.error)
            }
            (Request::DeleteRecords(requested), Response::DeleteRecords(body)) => {
                let mut pairs = requested.partitions.iter().zip(&body.partitions);
                pairs.find_map(|((id, before), (_, result))| match (model.find(*id)?, result) {
                    (partition, Err(ErrorCode::RequestTimedOut)) => timeout_flaw(ctx, model, partition, sent),
                    // The leader may have had a different `cleanup.policy` when it handled the request.
                    (partition, _) if partition.guarantee.since > sent => None,
                    (partition, _) => deletion_flaw(partition, *before, *result),
                })
            }
            _ => None,
        };
        if let Some(category) = flaw {
            let error = describe::error_name(response.errors().first().copied().unwrap_or(ErrorCode::None));
            violation!(ctx, exchange, Check::WrongResponse => category, "{category} (error code {error})");
        }
    }
}

fn creation_flaw(model: &Model, topic: &NewTopic, id: TopicId) -> Option<&'static str> {
    let is_there = |index: u32| {
        let state = model
            .find(TopicPartition::new(id, index as i32))
            .and_then(|partition| partition.state.as_ref());
        state.is_some_and(|state| state.replicas.len() == u32::from(topic.replication_factor))
    };
    (!(0..topic.partitions).all(is_there)).then_some("a topic was reported as created but lacks partitions or replicas")
}

fn growth_flaw(
    model: &Model,
    requested: &CreatePartitionsRequest,
    sent: SimTime,
    error: ErrorCode,
) -> Option<&'static str> {
    let last = model
        .partitions_of(&requested.topic.0)
        .filter(|partition| partition.id.partition.0 as u32 + 1 == requested.count);
    let created = last.filter_map(|partition| partition.created).max();
    match error {
        ErrorCode::None if created < Some(sent) => Some("partitions were reported as added, but none were"),
        ErrorCode::InvalidPartitions if created.is_none() => Some("CreatePartitions was rejected without a reason"),
        _ => None,
    }
}

fn deletion_flaw(
    partition: &Partition,
    before: Option<Offset>,
    result: Result<Offset, ErrorCode>,
) -> Option<&'static str> {
    let may_delete = kafka::deletes(partition.guarantee.cleanup_policy);
    match result {
        Ok(start) if !may_delete || before > Some(start) || start > partition.deleted_below => {
            Some("records were reported as deleted that are not, or must not be")
        }
        Err(ErrorCode::PolicyViolation) if may_delete => Some("DeleteRecords was rejected without a reason"),
        Err(ErrorCode::OffsetOutOfRange) if before.is_none() => Some("DeleteRecords was rejected without a reason"),
        _ => None,
    }
}

/// Checks a DeleteRecords timeout. The request only waits for live replicas, which learn of the deletion from their
/// next Fetch responses (KIP-107).
fn timeout_flaw(ctx: &Context<'_>, model: &Model, partition: &Partition, sent: SimTime) -> Option<&'static str> {
    let (waited, backoff) = (ctx.at.time.since(sent), millis(model.config.replica_fetch_backoff_ms));
    let is_fenced = |slot: usize| {
        model
            .brokers
            .get(&partition.replicas[slot].node)
            .is_some_and(|broker| broker.fenced && broker.changed.time < sent)
    };
    let follows = |slot: usize| partition.is_in_sync(slot) && partition.is_live(slot, ctx.nodes);
    let recovery = Deadline::recovery(Scope::ServersAnd(ctx.node), Excuses::Impairment, waited + backoff * 2);
    let had_time = waited > partition.fetch_wait_max && ctx.is_overdue(recovery.requiring_leader(ctx, partition));
    (had_time
        && (0..partition.replicas.len())
            .all(|slot| follows(slot) || is_fenced(slot) || partition.replicas[slot].unassigned.is_some()))
    .then_some("DeleteRecords timed out although all live replicas are healthy")
}
