//! Commits and skipped records, as far as the wire shows them.

use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupId, MemberId, NodeId, Offset, TopicPartition};
use sim_events::history::At;

use crate::model::external::reads::Cursor;
use crate::model::{Context, Evidence, Model, Notes};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count};

/// A member commits only what it has received, and not for a partition that it knows to have lost.
#[derive(Default)]
pub(crate) struct Commits;

impl Rule for Commits {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Requests;

    fn broker_responded(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        sent_request: Option<(At, &Request)>,
        response: &Response,
    ) {
        let Some((sent, request)) = sent_request else { return };
        let (group, member, offsets, results) = match (request, response) {
            (Request::OffsetCommit(of), Response::OffsetCommit(body)) => {
                (&of.group, &of.member, &of.partitions, &body.partitions)
            }
            (Request::TxnOffsetCommit(of), Response::TxnOffsetCommit(body)) => {
                (&of.group, &of.member, &of.partitions, &body.partitions)
            }
            _ => return,
        };
        let Some(member) = member else { return };
        for (partition, position) in offsets {
            if results.contains(&(*partition, ErrorCode::None)) {
                check_delivered(ctx, model, group, *partition, position.offset);
                check_owner(ctx, model, (sent, group, member), *partition, position.offset);
            }
        }
    }
}

fn check_delivered(ctx: &mut Context<'_>, model: &Model, group: &GroupId, id: TopicPartition, offset: Offset) {
    let (name, label) = (ctx.name(), model.label(id));
    // A simulated program's producer and consumer are separate nodes, so include the reads of both.
    let cursors = model.external.reads.cursors(id);
    let cursors = cursors.filter(|(node, _)| model.groups.workers.is_one_program(*node, ctx.node));
    let reach = |cursor: &Cursor| cursor.reached.unwrap_or_default().max(cursor.max_requested);
    let cursor = cursors.map(|(_, cursor)| cursor).max_by_key(reach).unwrap_or_default();
    let furthest = reach(&cursor);
    // Clients track offsets by topic name, and may not have noticed that the topic was recreated.
    let mut earlier = model
        .namesakes(id)
        .skip(1)
        .flat_map(|other| model.external.reads.cursors(other));
    if offset <= furthest
        || model.find(id).is_none()
        || earlier.any(|(node, cursor)| model.groups.workers.is_one_program(node, ctx.node) && offset <= reach(&cursor))
    {
        return;
    }
    let at = ctx.at;
    let category = "a member committed beyond what it had received";
    ctx.bare_violation(Check::UndeliveredCommit, category, || {
        let text = format!("{name} committed offset {offset} of {label} for group {group}");
        let evidence = Evidence::from(format!("{text}, but had only reached offset {furthest}")).because(at, text);
        match cursor.delivered {
            Some((next, at)) => evidence.because(at, format!("{name} received {label} up to offset {}", next.plus(-1))),
            None => evidence,
        }
    });
}

fn check_owner(
    ctx: &mut Context<'_>,
    model: &Model,
    (sent, group, sender): (At, &GroupId, &MemberId),
    id: TopicPartition,
    offset: Offset,
) {
    let members = || model.external.members.of(group);
    let committer = members().find(|(member, _)| *member == sender);
    let lost = committer.and_then(|(_, member)| member.synced.filter(|_| !member.assigned.contains_key(&id)));
    let owner = members().find_map(|(_, member)| Some((member.node, *member.assigned.get(&id)?)));
    let Some((lost, (owner, since))) = lost.zip(owner).filter(|(lost, (_, since))| *lost.max(since) < sent) else {
        return;
    };
    // Committing the same offset again is harmless.
    let committed = model.external.reads.last_commit(group, id);
    if committed.is_some_and(|(_, changed)| changed < sent) {
        return;
    }
    let (name, owner, label) = (ctx.name(), ctx.nodes.named(owner), model.label(id));
    let category = "a member committed for a partition of another";
    ctx.bare_violation(Check::StaleOwnerCommit, category, || {
        let text = format!("{name} committed offset {offset} of {label} for group {group}");
        Evidence::from(format!("{text}, which {owner} owned"))
            .because(lost, format!("{name} received an assignment without {label}"))
            .because(since, format!("{owner} was assigned {label}"))
            .because(sent, text)
    });
}

/// A consumer continues where it or its group left off.
#[derive(Default)]
pub(crate) struct Skips;

impl Rule for Skips {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn client_requested(&mut self, ctx: &mut Context<'_>, model: &Model, request: &Request) {
        let Request::Fetch(fetch) = request else { return };
        for requested in &fetch.partitions {
            let cursor = model.external.reads.cursor(ctx.node, requested.partition);
            let to = requested.fetch_offset;
            let Some((from, partition)) = cursor
                .reached
                .filter(|from| *from < to)
                .zip(model.find(requested.partition))
            else {
                continue;
            };
            let offsets = from.max(partition.deleted_below).0..to.min(partition.committed_log.end()).0;
            let skipped = offsets.filter_map(|offset| {
                partition
                    .committed_log
                    .at(Offset(offset))
                    .filter(|record| record.is_due(fetch.isolation))?
                    .uid
            });
            let (count, name, label) = (Count::records(skipped), ctx.name(), &partition.label);
            let class = Classification::allowed(Clause::Suspected, "it may be a seek");
            let category = "a consumer's position jumped ahead";
            ctx.counted_finding(Check::PollSkip, class, category, &partition.notes, count, || {
                format!("{name} fetched {label} from offset {to}, but had only reached offset {from}")
            });
        }
    }
}

/// A member does not restart below its group's committed offset, unless a leader rejected its position as out of range.
#[derive(Default)]
pub(crate) struct Resets {
    /// The offset that each client has looked up since its last fetch.
    looked_up: SortedMap<(NodeId, TopicPartition), Offset>,
    /// The positions that were rejected as out of range since a looked-up offset was last used.
    refused: SortedSet<(NodeId, TopicPartition)>,
}

impl Rule for Resets {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Requests;

    fn broker_responded(&mut self, ctx: &mut Context<'_>, _: &Model, _: Option<(At, &Request)>, response: &Response) {
        match response {
            Response::ListOffsets(body) => {
                let found = body
                    .partitions
                    .iter()
                    .filter_map(|of| Some(((ctx.node, of.partition), of.offset?)));
                self.looked_up.extend(found);
            }
            Response::Fetch(body) => {
                let refused = body
                    .partitions
                    .iter()
                    .filter(|of| of.error == ErrorCode::OffsetOutOfRange);
                self.refused.extend(refused.map(|of| (ctx.node, of.partition)));
            }
            _ => {}
        }
    }

    fn client_requested(&mut self, ctx: &mut Context<'_>, model: &Model, request: &Request) {
        let Request::Fetch(fetch) = request else { return };
        for requested in &fetch.partitions {
            let (node, id, offset) = (ctx.node, requested.partition, requested.fetch_offset);
            if self.looked_up.remove(&(node, id)) != Some(offset) || self.refused.remove(&(node, id)) {
                continue;
            }
            let external = &model.external;
            let undone = external
                .reads
                .committed
                .iter()
                .find(|((group, partition), (committed, _))| {
                    let mut members = external.members.of(group);
                    *partition == id
                        && offset < *committed
                        && members.any(|(_, member)| member.node == node && member.assigned.contains_key(&id))
                });
            let Some(((group, _), (committed, _))) = undone else {
                continue;
            };
            let name = ctx.name();
            let label = model.label(id);
            let class = Classification::allowed(Clause::Suspected, "it may be a seek");
            let category = "a member started over below its committed offset";
            ctx.finding(Check::UnexplainedReset, class, category, &Notes::default(), || {
                format!(
                    "{name} reset {label} to offset {offset}, although group {group} had committed offset {committed}"
                )
            });
        }
    }
}
