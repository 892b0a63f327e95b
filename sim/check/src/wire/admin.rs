//! What an admin client is told has been done by then, and each rejection has a reason.

use broker_core::config::millis;
use broker_core::protocol::{CreatePartitionsRequest, ErrorCode, NewTopic, Request, Response, TopicReference};
use broker_core::types::{Offset, TopicId, TopicPartition};
use sim_events::history::SimTime;
use sim_events::words;

use crate::deadline::{Deadline, Excuses, Who};
use crate::kafka;
use crate::model::wire::Exchange;
use crate::model::{Model, Partition, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct AdminResults;

impl Rule for AdminResults {
    const EVIDENCE: Tier = Tier::Brokers;

    fn control_response_sent(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        let (Some(request), sent) = (exchange.request(), exchange.sent) else {
            return;
        };
        let flaw = match (request, response) {
            (Request::CreateTopics(asked), Response::CreateTopics(answer)) => {
                let created = asked
                    .topics
                    .iter()
                    .zip(&answer.topics)
                    .filter(|(_, (_, error, _))| error.is_ok());
                created
                    .into_iter()
                    .find_map(|(topic, (.., id))| of_creation(model, topic, (*id)?))
            }
            (_, Response::DeleteTopics(answer)) => answer.topics.iter().find_map(|(topic, error)| match topic {
                TopicReference::Id(id) if error.is_ok() && !model.is_deleted(TopicPartition::new(*id, 0)) => {
                    Some("a topic was reported as deleted but still exists")
                }
                _ => None,
            }),
            (Request::CreatePartitions(asked), Response::CreatePartitions(answer)) => {
                of_growth(model, asked, sent, answer.error)
            }
            (Request::DeleteRecords(asked), Response::DeleteRecords(answer)) => {
                let mut pairs = asked.partitions.iter().zip(&answer.partitions);
                pairs.find_map(|((id, before), (_, result))| match (model.find(*id)?, result) {
                    (partition, Err(ErrorCode::RequestTimedOut)) => of_timeout(scene, model, partition, sent),
                    // The leader may have had another `cleanup.policy`.
                    (partition, _) if partition.promise.since > sent => None,
                    (partition, _) => of_deletion(partition, *before, *result),
                })
            }
            _ => None,
        };
        if let Some(shape) = flaw {
            let error = words::error_name(response.errors().first().copied().unwrap_or(ErrorCode::None));
            violation!(scene, exchange, Check::WrongAnswer => shape, "{shape} (error code {error})");
        }
    }
}

fn of_creation(model: &Model, topic: &NewTopic, id: TopicId) -> Option<&'static str> {
    let is_there = |index: u32| {
        let state = model
            .find(TopicPartition::new(id, index as i32))
            .and_then(|partition| partition.state.as_ref());
        state.is_some_and(|state| state.replicas.len() == u32::from(topic.replication_factor))
    };
    (!(0..topic.partitions).all(is_there)).then_some("a topic was reported as created but lacks partitions or replicas")
}

fn of_growth(model: &Model, asked: &CreatePartitionsRequest, sent: SimTime, error: ErrorCode) -> Option<&'static str> {
    let last = model
        .partitions_of(&asked.topic.0)
        .filter(|partition| partition.id.partition.0 as u32 + 1 == asked.count);
    let created = last.filter_map(|partition| partition.created).max();
    match error {
        ErrorCode::None if created < Some(sent) => Some("partitions were reported as added, but none were"),
        ErrorCode::InvalidPartitions if created.is_none() => Some("CreatePartitions was rejected without a reason"),
        _ => None,
    }
}

fn of_deletion(
    partition: &Partition,
    before: Option<Offset>,
    result: Result<Offset, ErrorCode>,
) -> Option<&'static str> {
    let may_delete = kafka::deletes(partition.promise.cleanup_policy);
    match result {
        Ok(start) if !may_delete || before > Some(start) || start > partition.deleted_below => {
            Some("records were reported as deleted that are not, or must not be")
        }
        Err(ErrorCode::PolicyViolation) if may_delete => Some("DeleteRecords was rejected without a reason"),
        Err(ErrorCode::OffsetOutOfRange) if before.is_none() => Some("DeleteRecords was rejected without a reason"),
        _ => None,
    }
}

/// A deletion waits for the replicas that are alive, which learn of it with the answers to their next fetches (KIP-107).
fn of_timeout(scene: &Scene<'_>, model: &Model, partition: &Partition, sent: SimTime) -> Option<&'static str> {
    let (waited, backoff) = (scene.at.time.since(sent), millis(model.config.replica_fetch_backoff_ms));
    let is_fenced = |slot: usize| {
        model
            .brokers
            .get(&partition.replicas[slot].node)
            .is_some_and(|broker| broker.fenced && broker.changed.time < sent)
    };
    let follows = |slot: usize| partition.is_in_sync(slot) && partition.is_live(slot, scene.nodes);
    let recovery = Deadline::recovery(Who::ServersAnd(scene.node), Excuses::Impairment, waited + backoff * 2);
    let had_time = waited > partition.fetch_wait_max && scene.is_overdue(recovery.needing(scene, partition));
    (had_time
        && (0..partition.replicas.len())
            .all(|slot| follows(slot) || is_fenced(slot) || partition.replicas[slot].unassigned.is_some()))
    .then_some("DeleteRecords timed out although all live replicas are healthy")
}
