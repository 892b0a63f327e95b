//! Explains from the wire why a program stalled or crashed.

use broker_core::protocol::{ApiKey, CoordinatorType, ErrorCode, Request, Response};
use broker_core::sorted::{SortedMap, sort};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, Environment, Uid};

use crate::model::external::wording::Wording;
use crate::model::external::{Call, Operation, first_error};
use crate::model::names::error_text;
use crate::model::witness::{Line, Subject};
use crate::model::{Context, Model, Partition};
use crate::verdict::Unit;

#[derive(Default)]
pub(super) struct Causes {
    /// By client and API: the error in the last response, with its time and the number of consecutive occurrences.
    errors: SortedMap<(NodeId, ApiKey), (At, ErrorCode, u64)>,
    /// The coordinator that each client last looked up for a group or a transactional id, and when.
    coordinators: SortedMap<(NodeId, String), (At, NodeId)>,
}

impl Causes {
    pub fn on_response(&mut self, ctx: &Context<'_>, request: Option<&Request>, response: &Response) {
        let key = (ctx.node, response.api_key());
        let previous = self.errors.remove(&key);
        if let Some(error) = first_error(response) {
            let earlier = previous
                .filter(|previous| previous.1 == error)
                .map_or(0, |previous| previous.2);
            self.errors.insert(key, (ctx.at, error, earlier + 1));
        }
        if let (Some(Request::FindCoordinator(lookup)), Response::FindCoordinator(body)) = (request, response)
            && let Some((broker, _)) = &body.coordinator
        {
            let subject = match lookup.key_type {
                CoordinatorType::Group => format!("group {}", lookup.group),
                CoordinatorType::Transaction => format!("transactional id {}", lookup.group),
                CoordinatorType::Share => format!("share partition {}", lookup.group),
            };
            self.coordinators.insert((ctx.node, subject), (ctx.at, *broker));
        }
    }

    /// Describes the problem if the last fetch of a client's current process was out of range.
    pub fn missing_reset(&self, ctx: &Context<'_>, node: NodeId) -> Option<String> {
        let &(at, error, _) = self.errors.get(&(node, ApiKey::Fetch))?;
        let name = ctx.nodes.named(node);
        (error == ErrorCode::OffsetOutOfRange && at >= ctx.nodes.started_at(node))
            .then(|| format!("{name} got OFFSET_OUT_OF_RANGE, and did not reset its position to a valid offset"))
    }

    /// The unresolved problems of the selected clients, most important first: a coordinator that is down, then errors
    /// after `since` with no later success.
    pub fn stall_causes(&self, ctx: &Context<'_>, is_selected: impl Fn(NodeId) -> bool, since: At) -> Vec<Line> {
        let nodes = ctx.nodes;
        let gone = self
            .coordinators
            .iter()
            .filter_map(|((node, subject), (looked_up_at, broker))| {
                let at = nodes
                    .down_since(*broker)
                    .filter(|_| is_selected(*node) && *looked_up_at >= nodes.started_at(*node))?;
                let (name, broker) = (nodes.named(*node), nodes.named(*broker));
                let text = format!("{broker} went down, and {name} has not looked up the new coordinator of {subject}");
                Some(Line { at, text })
            });
        let errors = self
            .errors
            .iter()
            .filter(|((node, ..), (last, ..))| is_selected(*node) && *last >= since.max(nodes.started_at(*node)));
        let errors = errors.map(|(&(node, api), &(at, error, count))| {
            let (name, error, times) = (nodes.named(node), error_text(error), Unit::Times.show(count));
            let text = format!("{api:?} requests of {name} failed {times} with {error}, and none has succeeded since");
            Line { at, text }
        });
        let mut errors: Vec<Line> = errors.collect();
        sort(&mut errors);
        gone.chain(errors.into_iter().rev().take(3)).collect()
    }
}

/// Describes the last request that the selected clients' applications made before `until`. Client libraries commit
/// automatically, so a commit is used only if there is no other request.
pub(super) fn last_request(
    ctx: &Context<'_>,
    model: &Model,
    is_selected: impl Fn(NodeId) -> bool,
    until: At,
) -> Option<String> {
    let calls = model.external.handling.calls.all().iter().rev();
    let mut calls = calls
        .filter(|call| is_selected(call.client) && (ctx.nodes.started_at(call.client)..until).contains(&call.sent));
    let is_commit = |call: &&Call| call.operation == Operation::Kafka(ApiKey::OffsetCommit);
    let call = calls
        .clone()
        .find(|call| call.is_producer_call() || call.is_to_dependency());
    let call = call.or_else(|| calls.find(is_commit))?;
    let name = ctx.nodes.named(call.client);
    let subject = if call.is_producer_call() {
        format!("the last request of {name}'s producer")
    } else if call.is_to_dependency() {
        format!("{name}'s last call to another program")
    } else {
        format!("{name}'s last commit")
    };
    let awaited = match call.operation {
        _ if call.has_failed() => "",
        Operation::Kafka(ApiKey::AddOffsetsToTxn) => ", and no TxnOffsetCommit followed",
        Operation::Kafka(ApiKey::TxnOffsetCommit) => ", and no EndTxn followed",
        _ => "",
    };
    Some(format!("{subject} was {}{awaited}", Wording(model).call(call)))
}

/// Describes the problem if a member of a classic group lost its partitions, and its process has not tried to rejoin.
pub(super) fn missing_join(ctx: &Context<'_>, model: &Model, node: NodeId) -> Option<String> {
    let handling = &model.external.handling;
    let change = handling.assignments.iter().rfind(|change| change.node == node)?;
    let mut calls = handling.calls.all().iter();
    let join = calls.rfind(|call| call.client == node && call.operation == Operation::Kafka(ApiKey::JoinGroup))?;
    let is_running = handling
        .incidents_of(node, join.sent)
        .all(|incident| incident.began.1 == Environment::Paused);
    (!change.is_gain && join.sent.time < change.at.time && is_running).then(|| {
        format!(
            "{} lost its partitions at {} and has sent no JoinGroup since, as when a rebalance callback blocks or \
             polling has ended",
            ctx.nodes.named(node),
            change.at.time
        )
    })
}

/// Whether there are uncommitted records, and exactly one in each affected partition: the last.
pub(super) fn are_commits_one_short(model: &Model) -> bool {
    let claims = model.external.claims.all().filter(|claim| claim.is_committing(model));
    let mut lags = claims
        .filter_map(|claim| Some(claim.uncommitted(model)?.committed_log.end().0 - claim.committed(model)?.0))
        .peekable();
    lags.peek().is_some() && lags.all(|lag| lag == 1)
}

/// The uncommitted record that the selected clients received first.
pub(super) fn oldest_uncommitted(
    model: &Model,
    is_selected: impl Fn(NodeId) -> bool,
) -> Option<(TopicPartition, Offset)> {
    let (claims, _) = model.active_and_paused_claims();
    let claims = claims
        .into_iter()
        .filter(|claim| is_selected(claim.node) && claim.is_committing(model));
    let records = claims.filter_map(|claim| {
        let committed = claim.committed(model).unwrap_or_default();
        let mut deliveries = model.external.handling.deliveries.get(&claim.partition)?.iter();
        let first = deliveries.find(|delivery| delivery.node == claim.node && delivery.offsets.end > committed)?;
        Some((first.at, claim.partition, committed.max(first.offsets.start)))
    });
    records.min().map(|(_, partition, offset)| (partition, offset))
}

/// The subject of a finding that the context's process failed, possibly at the record `suspect`.
pub(super) fn subject_of_failure(ctx: &Context<'_>, model: &Model, suspect: Option<Uid>, failure: &str) -> Subject {
    let location = suspect.and_then(|uid| {
        let claims = model.external.claims.of(ctx.node);
        claims
            .filter_map(|claim| Some((model.find(claim.partition)?, claim.committed(model).unwrap_or_default())))
            .find_map(|(partition, committed)| {
                let mut offsets = (committed.0..partition.committed_log.end().0).map(Offset);
                let offset = offsets.find(|offset| {
                    partition
                        .committed_log
                        .at(*offset)
                        .is_some_and(|record| record.uid == Some(uid))
                })?;
                Some((partition.id, offset))
            })
    });
    let first_delivery = location.and_then(|(partition, offset)| {
        let mut deliveries = model.external.handling.deliveries_of(partition, offset);
        deliveries.find(|delivery| delivery.node == ctx.node)
    });
    let since = first_delivery.map_or(ctx.nodes.started_at(ctx.node), |delivery| delivery.at);
    Subject {
        nodes: vec![ctx.node],
        records: location.into_iter().collect(),
        last_lines: failure.lines().skip(1).map(str::to_owned).collect(),
        ..Subject::during(since..ctx.at)
    }
}

/// The record at which the context's process most likely failed, with witness lines for that record and for the last
/// one received.
///
/// Clients fetch ahead, so any uncommitted record could be the culprit. A tombstone or a record that the pipeline
/// cannot parse is preferred, and otherwise the oldest.
pub(super) fn last_records(ctx: &Context<'_>, model: &Model) -> (Option<Uid>, Vec<Line>) {
    let (external, name) = (&model.external, ctx.name());
    let cursors = external.reads.cursors.iter().filter(|((node, _), _)| *node == ctx.node);
    let deliveries = cursors.filter_map(|((_, id), cursor)| Some((model.find(*id)?, cursor.delivered?)));
    let send = |partition: &Partition, offset| model.sends.find(partition.committed_log.at(offset)?.uid?);
    let uncommitted = deliveries.clone().flat_map(|(partition, (next, at))| {
        let claim = external
            .claims
            .of(ctx.node)
            .find(|claim| claim.partition == partition.id);
        let from = claim.map_or(next, |claim| claim.committed(model).unwrap_or_default());
        (from.0..next.0)
            .map(Offset)
            .filter_map(move |offset| Some((at, partition, offset, send(partition, offset)?)))
    });
    let is_odd = |uid| {
        let mut unreadable = external
            .pipelines
            .iter()
            .flat_map(|pipeline| &pipeline.without_id.inputs);
        external.sends.tombstones.contains(&uid) || unreadable.any(|input| input.uid == uid)
    };
    let suspect = uncommitted
        .clone()
        .filter(|(.., send)| is_odd(send.uid))
        .min_by_key(|(.., send)| send.uid);
    let suspect = suspect.or_else(|| uncommitted.min_by_key(|(.., send)| send.uid));
    let uid = suspect.map(|(.., send)| send.uid);
    let last = deliveries
        .max_by_key(|(_, (_, at))| *at)
        .and_then(|(partition, (next, at))| {
            (0..next.0)
                .rev()
                .map(Offset)
                .find_map(|offset| Some((at, partition, offset, send(partition, offset)?)))
        });
    let suspect = suspect.filter(|(.., send)| last.is_none_or(|(.., last)| last.uid != send.uid));
    let records = [(suspect, "had received and not committed"), (last, "last received")];
    let lines = records.into_iter().filter_map(|(record, did)| {
        let (at, partition, offset, send) = record?;
        let kind = if external.sends.tombstones.contains(&send.uid) {
            "a tombstone"
        } else if is_odd(send.uid) {
            "an unreadable record"
        } else {
            "the record"
        };
        let text = format!(
            "{name} {did} {kind} at offset {offset} of {}, {}",
            partition.label,
            model.sends.record(send)
        );
        Some(Line { at, text })
    });
    (uid, lines.collect())
}
