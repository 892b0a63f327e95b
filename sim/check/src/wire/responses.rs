//! A broker's responses about partitions match its logs and the metadata, and each error has a reason.

use core::time::Duration;

use broker_core::protocol::{ConfigResource, ErrorCode, IsolationLevel, OffsetSpec, Request, Response};
use broker_core::types::{EpochEndOffset, LeaderEpoch, Timestamp, TopicPartition};
use sim_events::describe::error_name;
use sim_events::history::Link;

use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::kafka::codec_id;
use crate::model::share::{SessionRequest, acknowledge_result};
use crate::model::transactions::ids::Id;
use crate::model::wire::{Exchange, RequestSummary, is_routine};
use crate::model::{Context, Harm, Leading, Model, Partition, Replica};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification, Weakness};

/// Reports the errors that only a bug in a client or a broker can cause.
#[derive(Default)]
pub(crate) struct UnexpectedErrors;

impl Rule for UnexpectedErrors {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Requests;

    #[inline]
    fn response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        /// How long after a fault INVALID_FETCH_SESSION_EPOCH is tolerated: a delayed fetch may start a session that
        /// replaces a newer one.
        const DELAYED: Duration = slack::PROGRESS.saturating_add(slack::TICK);
        if is_routine(response) {
            return;
        }
        let is_exhausted = |id: &Id| model.has_reached_last_epoch(id, exchange.sent.min(ctx.ago(slack::RECOVERY)));
        let changes_broker_configs = matches!(
            exchange.request(),
            Some(Request::IncrementalAlterConfigs(request)) if matches!(request.resource, ConfigResource::Broker(_))
        );
        let is_unexpected = |error: &ErrorCode| match error {
            ErrorCode::UnknownServerError if model.transactions.ids.values().any(is_exhausted) => false,
            // Only a real client can request an invalid broker config. A scenario that contains one fails to load.
            ErrorCode::InvalidRequest | ErrorCode::InvalidConfig if changes_broker_configs => {
                !model.contract.is_from_wire
            }
            ErrorCode::InvalidRequest if validates_arguments(response) => model.contract.real_clients.is_empty(),
            ErrorCode::InvalidRequest if may_lack_share_state(model, exchange, response) => false,
            ErrorCode::InvalidRequest if acknowledges_forgotten_records(ctx, model, exchange, response) => false,
            ErrorCode::UnknownServerError if may_fail_to_persist(ctx, model, exchange) => false,
            // A voter with a new disk is no longer a voter, but the other nodes do not know that.
            ErrorCode::InvalidRequest | ErrorCode::UnknownServerError => {
                let is_for_voter = matches!(
                    response,
                    Response::Vote(_) | Response::BeginQuorumEpoch(_) | Response::EndQuorumEpoch(_)
                );
                !is_for_voter || !ctx.nodes.has_new_disk_since(exchange.link.server, 0)
            }
            ErrorCode::InvalidFetchSessionEpoch => {
                let peers = Scope::ServersAnd(exchange.link.client);
                ctx.is_overdue(Deadline::recovery(peers, Excuses::AnyFault, DELAYED))
            }
            _ => false,
        };
        if let Some(error) = response.errors().into_iter().find(is_unexpected) {
            let class = if error == ErrorCode::UnknownServerError && adds_dropped_replicas(model, exchange, response) {
                Weakness::DroppedReplicaEligible.into()
            } else {
                Classification::Violation
            };
            let category = "a request was rejected as malformed";
            exchange.rule(ctx, Check::WrongResponse, class, category, || {
                format!("it was rejected with {}", error_name(error))
            });
        }
    }
}

/// Whether Kafka refuses an administrator's bad arguments to this API with INVALID_REQUEST.
fn validates_arguments(response: &Response) -> bool {
    use Response::{AlterClientQuotas, CreateAcls, CreateTopics, IncrementalAlterConfigs};
    matches!(
        response,
        AlterClientQuotas(_) | CreateAcls(_) | CreateTopics(_) | IncrementalAlterConfigs(_)
    )
}

/// Whether a leader may have found no state for a member's partition, or lost its connection in the last attempt to
/// reach the share coordinator. Kafka reports both as UNKNOWN_SERVER_ERROR.
fn may_fail_to_persist(ctx: &Context<'_>, model: &Model, exchange: &Exchange) -> bool {
    /// How long an attempt waits for its response.
    const ATTEMPT: Duration = Duration::from_secs(30);
    let Some(request) = exchange.request().and_then(SessionRequest::of) else {
        return false;
    };
    let mut shares = model.shares.partitions().filter(|share| share.group == *request.group);
    shares.any(|share| !share.is_stored_since(model, exchange.sent))
        || ctx.is_excused(
            Scope::Servers,
            Excuses::AnyFault,
            ctx.ago(ATTEMPT + slack::RECOVERY),
            ctx.at.time,
        )
}

/// Whether every partition that a share coordinator refused with INVALID_REQUEST may lack state on that coordinator.
fn may_lack_share_state(model: &Model, exchange: &Exchange, response: &Response) -> bool {
    let is_justified = |group, partition, error| {
        let share = model.shares.find(group, partition);
        error != Some(&ErrorCode::InvalidRequest)
            || share.is_none_or(|share| !share.is_stored_at(model, exchange.link.server, exchange.sent))
    };
    match (exchange.request(), response) {
        (Some(Request::ReadShareGroupState(request)), Response::ReadShareGroupState(response)) => {
            let mut results = response.partitions.iter();
            results.all(|(partition, result)| is_justified(&request.group, *partition, result.as_ref().err()))
        }
        (Some(Request::WriteShareGroupState(request)), Response::WriteShareGroupState(response)) => {
            let mut results = response.partitions.iter();
            results.all(|(partition, error)| is_justified(&request.group, *partition, Some(error)))
        }
        _ => false,
    }
}

/// Whether each acknowledgement that failed with INVALID_REQUEST ends at a record that was acquired before the leader
/// loaded its partition. Kafka returns that error for an offset past the records in flight.
fn acknowledges_forgotten_records(ctx: &Context<'_>, model: &Model, exchange: &Exchange, response: &Response) -> bool {
    let Some(request) = exchange.request().and_then(SessionRequest::of) else {
        return false;
    };
    let Link { client, server, .. } = exchange.link;
    let is_forgotten = |partition, offset| {
        let share = model.shares.find(request.group, partition)?;
        let acquired = share.record(offset)?.last_acquired(client, exchange.sent)?;
        Some(
            share
                .leader(ctx.nodes, server)
                .is_none_or(|leader| acquired < leader.loaded),
        )
    };
    let is_refused = |partition| acknowledge_result(response, partition) == Some(ErrorCode::InvalidRequest);
    let mut refused = request
        .partitions
        .iter()
        .filter(|(partition, _)| is_refused(*partition))
        .peekable();
    refused.peek().is_some()
        && refused.all(|(partition, batches)| {
            batches
                .iter()
                .any(|batch| is_forgotten(*partition, batch.last_offset) == Some(true))
        })
}

/// Whether each reassignment that failed with UNKNOWN_SERVER_ERROR adds a replica that an earlier one had dropped, but
/// that was still in the ELR.
fn adds_dropped_replicas(model: &Model, exchange: &Exchange, response: &Response) -> bool {
    let (Some(Request::AlterPartitionReassignments(request)), Response::AlterPartitionReassignments(response)) =
        (exchange.request(), response)
    else {
        return false;
    };
    let has_failed = |id| response.partitions.contains(&(id, ErrorCode::UnknownServerError));
    let mut failed = request.partitions.iter().filter(|(id, _)| has_failed(*id));
    response.error.is_ok()
        && failed.all(|(id, target)| {
            let was_eligible = |node| {
                model
                    .find(*id)
                    .is_some_and(|log| log.is_damaged(Harm::DroppedEligible.since(exchange.sent).node(node)))
            };
            target.iter().flatten().copied().any(was_eligible)
        })
}

/// The errors and offsets in a leader's responses match its role and its log.
#[derive(Default)]
pub(crate) struct LeaderResponses;

impl Rule for LeaderResponses {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let nodes = ctx.nodes;
        let led = |id: TopicPartition| {
            let partition = model.find(id).filter(|partition| partition.deleted.is_none())?;
            let (replica, leading) = partition.led_by(exchange.link.server, exchange.sent, nodes)?;
            Some(LeaderResponse {
                exchange,
                partition,
                replica,
                leading,
            })
        };
        let mut check_error = |id, error| led(id).map_or((), |leader| leader.check_error(ctx, None, error));
        match (exchange.request(), response) {
            _ if is_routine(response) => {}
            (_, Response::Produce(body)) => body
                .partitions
                .iter()
                .for_each(|of| check_error(of.partition, of.error)),
            (_, Response::Fetch(body)) => body
                .partitions
                .iter()
                .for_each(|of| check_error(of.partition, of.error)),
            (Some(Request::ListOffsets(request)), Response::ListOffsets(body)) => {
                for ((partition, epoch, spec), of) in request.partitions.iter().zip(&body.partitions) {
                    let Some(leader) = led(*partition) else { continue };
                    if let (OffsetSpec::AtTimestamp(time), ErrorCode::None, None) = (spec, of.error, of.offset) {
                        leader.check_none_since(ctx, *time, request.isolation);
                    }
                    leader.check_error(ctx, *epoch, of.error);
                }
            }
            (Some(Request::OffsetForLeaderEpoch(request)), Response::OffsetForLeaderEpoch(body)) => {
                for ((partition, epoch, requested), (_, error, end)) in request.partitions.iter().zip(&body.partitions)
                {
                    let Some(leader) = led(*partition) else { continue };
                    leader.check_error(ctx, *epoch, *error);
                    if error.is_ok() {
                        leader.check_epoch_end(ctx, *requested, *end);
                    }
                }
            }
            _ => {}
        }
    }
}

/// A broker that has applied the whole metadata log serves what the controller has committed.
#[derive(Default)]
pub(crate) struct MetadataResponses;

impl Rule for MetadataResponses {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn control_response_sent(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        let Response::Metadata(body) = response else { return };
        if !model.wire.applied.is_current(ctx, exchange.link.server) {
            return;
        }

        let category = "metadata differs from what the controller has committed";
        for (broker, registration) in &model.brokers {
            if body.brokers.iter().any(|(listed, _)| listed == broker) == registration.fenced {
                let how = if registration.fenced {
                    "lists fenced"
                } else {
                    "omits unfenced"
                };
                violation!(ctx, exchange, Check::WrongResponse => category, "the response {how} broker {broker}");
            }
        }
        let state_of = |topic, index| {
            let partition = model.find(TopicPartition::new(topic, index))?;
            Some((partition, partition.state.as_ref()?))
        };
        for (topic, listed) in body
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|of| (topic.id, of)))
        {
            let Some((partition, state)) = topic.and_then(|topic| state_of(topic, listed.index.0)) else {
                continue;
            };
            let (label, replicas) = (&partition.label, state.replicas.len());
            if state_of(partition.id.topic, 0)
                .is_some_and(|(first, state)| replicas < state.replicas.len() && !first.moves.has_moved)
                && !partition.moves.has_moved
            {
                violation!(ctx, exchange, Check::R8 => "a partition was added with too few replicas",
                    "{label} has {replicas} replicas");
            }
            let committed = (
                state.leader.map(|slot| partition.replicas[slot].node),
                state.leader_epoch,
                state.isr.len() as usize,
            );
            if (listed.leader, listed.leader_epoch, listed.isr.len()) != committed || partition.deleted.is_some() {
                let leader = listed.leader.map_or("none".to_owned(), |leader| leader.to_string());
                violation!(ctx, exchange, Check::WrongResponse => category,
                    "the response gives {label} leader {leader} in epoch {} and an ISR of {}", listed.leader_epoch, listed.isr.len());
            }
        }
    }
}

/// A response about a partition whose leader and epoch have not changed since before the request was sent.
struct LeaderResponse<'a> {
    exchange: &'a Exchange,
    partition: &'a Partition,
    replica: &'a Replica,
    leading: &'a Leading,
}

impl LeaderResponse<'_> {
    /// Checks the error for a partition. The request may have named a leader epoch (KIP-320).
    fn check_error(&self, ctx: &mut Context<'_>, epoch: Option<LeaderEpoch>, error: ErrorCode) {
        use ErrorCode as E;
        let (exchange, partition, replica, leading) = (self.exchange, self.partition, self.replica, self.leading);
        let sufficient = partition.guarantee.highest_min_isr.min(replica.known_replicas(ctx.at));
        let has_enough = leading.isr.len() >= sufficient && leading.isr_since < exchange.sent;
        let (guarantee, request) = (&partition.guarantee, &exchange.requested);
        let fits = matches!(request, RequestSummary::Produce { largest_batch, .. } if *largest_batch <= u64::from(guarantee.max_message_bytes));
        let is_transactional = matches!(
            request,
            RequestSummary::Produce {
                is_transactional: true,
                ..
            }
        );
        let category = match error {
            // A transactional append also uses these codes to pass on the errors of the transaction coordinator.
            E::NotEnoughReplicas | E::UnknownTopicOrPartition if is_transactional => return,
            E::None if epoch.is_some_and(|epoch| epoch != replica.epoch) => {
                "a leader served a request with another leader epoch"
            }
            E::FencedLeaderEpoch if epoch >= Some(replica.epoch) => "a leader epoch was wrongly rejected as too old",
            E::UnknownLeaderEpoch if epoch.is_some_and(|epoch| epoch <= replica.epoch) => {
                "a leader epoch was wrongly rejected as too new"
            }
            E::NotLeaderOrFollower | E::UnknownTopicOrPartition | E::UnknownTopicId => "a leader denied that it leads",
            // The leader may have had different settings when it handled the request.
            _ if guarantee.since > exchange.sent => return,
            E::NotEnoughReplicas | E::NotEnoughReplicasAfterAppend if has_enough => {
                "records were rejected although the ISR is large enough"
            }
            E::MessageTooLarge if fits && codec_id(guarantee.compression_type).is_none() => {
                "a batch within max.message.bytes was rejected as too large"
            }
            _ => return,
        };
        let check = if error.is_ok() {
            Check::R12
        } else {
            Check::WrongResponse
        };
        violation!(ctx, exchange, check => category,
            "{} for {}, which it leads in epoch {}", error_name(error), partition.label, replica.epoch);
    }

    /// Checks a response that claims that no record has this timestamp or a later one.
    fn check_none_since(&self, ctx: &mut Context<'_>, time: Timestamp, isolation: IsolationLevel) {
        let (exchange, partition, replica) = (self.exchange, self.partition, self.replica);
        let (log, committed) = (&replica.replica_log, replica.high_watermark_at(exchange.sent));
        let committed = match isolation {
            IsolationLevel::ReadUncommitted => committed,
            IsolationLevel::ReadCommitted => partition.committed_log.transactions.last_stable_offset(committed),
        };
        let mut batches = log.kept().iter().filter(|_| !partition.is_cleaned);
        if let Some(batch) =
            batches.find(|batch| batch.timestamp >= time && log.start <= batch.base && batch.next <= committed)
        {
            violation!(ctx, exchange, Check::OffsetsForTimes => "a lookup by timestamp missed a record that the leader has",
                "{} is said to have no record from timestamp {} on, but has one at offset {}", partition.label, time.0, batch.base);
        }
    }

    /// Checks a reported epoch end offset: an epoch ends where the next later epoch starts (KIP-279).
    fn check_epoch_end(&self, ctx: &mut Context<'_>, requested: LeaderEpoch, reported: Option<EpochEndOffset>) {
        let (exchange, partition, replica) = (self.exchange, self.partition, self.replica);
        let log = replica.replica_log.batches();
        let later = log.get(log.partition_point(|batch| batch.epoch <= requested));
        let end = later.map_or(replica.replica_log.end(), |batch| batch.base);
        let reported = reported.map(|report| report.end_offset);
        if requested <= replica.epoch && end > replica.replica_log.start && reported != Some(end) {
            let (label, reported) = (&partition.label, reported.map_or(-1, |offset| offset.0));
            let class = partition.excuse(Harm::StaleEpochs.ongoing().at(end).node(replica.node));
            let category = "a leader reported a wrong end offset for an epoch";
            exchange.rule(ctx, Check::WrongResponse, class, category, || {
                format!("epoch {requested} of {label} is said to end at offset {reported}, but ends at {end}")
            });
        }
    }
}
