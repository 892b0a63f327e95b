//! A consumer looks up the offset that its program or `auto.offset.reset` names, and validates its position with a new
//! leader before it reads on (KIP-320).

use broker_core::config::AutoOffsetReset;
use broker_core::protocol::{OffsetSpec, Request, Response};
use broker_core::sorted::IndexedMap;
use broker_core::trace::{Event, ResetCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::describe;
use sim_events::history::{ConsumerFailure, Entry, What};

use crate::client_libraries::other_out_of_range_policy;
use crate::model::wire::{Connection, Exchange};
use crate::model::{Context, Harm, Model};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// The maximum error of a consumer's wall clock, in milliseconds, not counting drift.
const CLOCK_ERROR_MS: u64 = 100;

/// The position state of each consumer in each partition.
#[derive(Default)]
pub(crate) struct Positions(IndexedMap<(NodeId, TopicPartition), Position>);

#[derive(Default)]
struct Position {
    phase: Phase,
    /// The step of the last seek.
    seek_step: u64,
    /// The offset after the last record read since the last reset, and the leader epoch of that record.
    read: Option<(Offset, LeaderEpoch)>,
    /// The highest position that the consumer was reset from.
    reset_from: Option<Offset>,
}

#[derive(Clone, Copy, PartialEq, Default)]
enum Phase {
    #[default]
    Reading,
    /// The program has seeked to an offset and the consumer has read nothing since, so it knows no leader epoch for the
    /// position.
    AfterSeek,
    /// The program has requested a seek that needs this offset lookup.
    Seeking(OffsetSpec),
    /// The consumer has asked the leader where the epoch of its last record ends.
    Validating,
    /// The leader has responded with this end offset.
    Validated(Option<Offset>),
}

impl Rule for Positions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        match event {
            Event::PartitionsAssigned(event) => event
                .partitions
                .iter()
                .for_each(|of| self.advance(ctx, *of, Phase::Reading)),
            Event::PositionReset(event) => {
                if let (ResetCause::Truncated, Some(from)) = (event.cause, event.from) {
                    self.check_truncation(ctx, model, event.partition, from);
                }
                let position = self.of(ctx, event.partition);
                position.read = None;
                position.reset_from = position.reset_from.max(event.from);
                self.advance(ctx, event.partition, Phase::Reading);
            }
            _ => {}
        }
    }

    fn entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        match &entry.what {
            What::ConsumerOpened(_) => self.0.retain(|(node, _), _| *node != ctx.node),
            What::ConsumerFailed(ConsumerFailure::LogTruncated(partition, from)) => {
                self.check_truncation(ctx, model, *partition, *from)
            }
            What::SeekInvoked(seek) => self.seek(ctx, seek.partition, Phase::AfterSeek),
            What::SeekToInvoked(seek) => self.seek(ctx, seek.partition, Phase::Seeking(seek.spec)),
            What::Polled(records) => {
                for records in records.chunk_by(|one, next| one.partition == next.partition) {
                    let position = self.of(ctx, records[0].partition);
                    position.read = records.last().map(|last| (last.offset.next(), last.leader_epoch));
                    if core::mem::take(&mut position.phase) == Phase::Validating {
                        violation!(ctx, ctx.name(), Check::UndetectedTruncation => "a consumer read on before a new leader had validated its position",
                            "polled offset {} of {}", records[0].offset, model.label(records[0].partition));
                    }
                }
            }
            // Until a leader has resolved the seek, the consumer has no position to commit.
            What::CommitInvoked(commit) if commits_automatically(model, ctx.node) => {
                for (partition, offset) in commit.offsets.iter() {
                    if matches!(self.phase(ctx, *partition), Some(Phase::Seeking(_))) {
                        violation!(ctx, ctx.name(), Check::UnexplainedReset => "a consumer committed its old position after a seek",
                            "committed offset {offset} of {}", model.label(*partition));
                    }
                }
            }
            _ => {}
        }
    }

    fn control_request_sent(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Connection, request: &Request) {
        let consumer = || model.wire.clients.consumer(ctx.node);
        match request {
            Request::ListOffsets(request) => {
                let Some(consumer) = consumer() else { return };
                let policies = [
                    consumer.config.auto_offset_reset,
                    other_out_of_range_policy(&consumer.config),
                ];
                let mut established = model.contract.established.iter();
                let is_established = established.any(|name| ctx.nodes.is_instance_of(ctx.node, name));
                for (partition, _, spec) in &request.partitions {
                    if is_established && *spec == OffsetSpec::Earliest && self.may_be_unread(ctx, model, *partition) {
                        continue;
                    }
                    // A pending seek survives the recreation of its topic under a new id.
                    let mut earlier = model.namesakes(*partition).skip(1);
                    if self
                        .phase(ctx, *partition)
                        .is_some_and(|phase| !policies.iter().any(|policy| is_expected(ctx, phase, *policy, *spec)))
                        && !earlier.any(|other| {
                            self.0
                                .get(&(ctx.node, other))
                                .is_some_and(|position| position.phase == Phase::Seeking(*spec))
                        })
                    {
                        violation!(ctx, ctx.name(), Check::UnexplainedReset => "a consumer asked for an offset that neither its program nor auto.offset.reset chose",
                            "asked for {} of {}", describe::seek_target(*spec), model.label(*partition));
                    }
                }
            }
            Request::OffsetForLeaderEpoch(request) if consumer().is_some() => {
                for (partition, _, epoch) in &request.partitions {
                    // Skip logs with markers, aborted records or emptied batches, which move a position without a poll.
                    if self.phase(ctx, *partition) == Some(Phase::AfterSeek)
                        && model
                            .find(*partition)
                            .is_some_and(|of| !of.is_cleaned && of.committed_log.transactions.is_empty())
                    {
                        violation!(ctx, ctx.name(), Check::UnexplainedReset => "a consumer validated the position after a seek with the leader epoch of the old one",
                            "asked where epoch {epoch} of {} ends, and has read nothing since its seek", model.label(*partition));
                    }
                    self.advance(ctx, *partition, Phase::Validating);
                }
            }
            // The next owner needs the leader epoch of the last record read to detect a truncation.
            Request::OffsetCommit(commit) if commits_automatically(model, ctx.node) => {
                for (partition, stored) in &commit.partitions {
                    let position = self.of(ctx, *partition);
                    // After a seek or a reset, a delayed commit may refer to an earlier read of the same offset.
                    if position.seek_step == 0
                        && position.reset_from < Some(stored.offset)
                        && position
                            .read
                            .is_some_and(|(next, epoch)| next == stored.offset && stored.leader_epoch != Some(epoch))
                        && model
                            .find(*partition)
                            .is_some_and(|of| !of.is_damaged(Harm::LostRecords.at(stored.offset.plus(-1))))
                    {
                        violation!(ctx, ctx.name(), Check::UndetectedTruncation => "an offset was committed without the leader epoch of its record",
                            "committed offset {} of {} without that epoch", stored.offset, model.label(*partition));
                    }
                }
            }
            _ => {}
        }
    }

    fn control_response_received(&mut self, ctx: &mut Context<'_>, _: &Model, _: &Exchange, response: &Response) {
        let Response::OffsetForLeaderEpoch(response) = response else {
            return;
        };
        for (partition, error, end) in &response.partitions {
            let phase = &mut self.of(ctx, *partition).phase;
            if error.is_ok() && matches!(phase, Phase::Validating | Phase::Validated(_)) {
                *phase = Phase::Validated(end.map(|end| end.end_offset));
            }
        }
    }
}

impl Positions {
    /// Whether a consumer has no pending seek and has not read the partition yet. For a group member, whether the group
    /// has no committed offset there.
    fn may_be_unread(&self, ctx: &Context<'_>, model: &Model, partition: TopicPartition) -> bool {
        let position = self.0.get(&(ctx.node, partition));
        let is_unread = match model.groups.of_member(ctx.node) {
            Some(group) => group.position(partition).is_none(),
            None => position.is_none_or(|position| position.read.is_none()),
        };
        is_unread && !position.is_some_and(|position| matches!(position.phase, Phase::Seeking(_)))
    }

    fn of(&mut self, ctx: &Context<'_>, partition: TopicPartition) -> &mut Position {
        self.0.entry((ctx.node, partition)).or_default()
    }

    /// The phase of a position. `None` during the step of a seek, because that step's requests may predate the seek.
    fn phase(&mut self, ctx: &Context<'_>, partition: TopicPartition) -> Option<Phase> {
        let position = self.of(ctx, partition);
        (position.seek_step != ctx.at.step).then_some(position.phase)
    }

    fn advance(&mut self, ctx: &Context<'_>, partition: TopicPartition, phase: Phase) {
        if self.phase(ctx, partition).is_some() {
            self.of(ctx, partition).phase = phase;
        }
    }

    fn seek(&mut self, ctx: &Context<'_>, partition: TopicPartition, phase: Phase) {
        let position = self.of(ctx, partition);
        (position.phase, position.seek_step) = (phase, ctx.at.step);
    }

    /// Checks a consumer's report that the log was truncated below `position`.
    fn check_truncation(&mut self, ctx: &mut Context<'_>, model: &Model, partition: TopicPartition, position: Offset) {
        if let Phase::Validated(Some(end)) = self.of(ctx, partition).phase
            && end >= position
        {
            violation!(ctx, ctx.name(), Check::UnexplainedReset => "a consumer reported a truncation that did not happen",
                "was at offset {position} of {}, in an epoch that ends at {end}", model.label(partition));
        }
    }
}

/// Whether all commits of a consumer are auto-commits. A user's program may also commit arbitrary offsets.
fn commits_automatically(model: &Model, node: NodeId) -> bool {
    !model.contract.has_user_programs
        && model
            .wire
            .clients
            .consumer(node)
            .is_some_and(|of| of.config.enable_auto_commit)
}

fn is_expected(ctx: &Context<'_>, phase: Phase, policy: AutoOffsetReset, spec: OffsetSpec) -> bool {
    match (phase, policy, spec) {
        (Phase::Seeking(seek), ..) => spec == seek,
        (_, AutoOffsetReset::Earliest, OffsetSpec::Earliest) | (_, AutoOffsetReset::Latest, OffsetSpec::Latest) => true,
        (_, AutoOffsetReset::ByDuration(ago), OffsetSpec::AtTimestamp(requested)) => {
            let expected = ctx
                .nodes
                .wall(ctx.at.time)
                .0
                .saturating_sub_unsigned(ago.as_millis() as u64)
                .max(0);
            let drift = ctx.at.time.seconds() as u64 / 10;
            requested.0.abs_diff(expected)
                <= CLOCK_ERROR_MS + drift + ctx.clock_error(ctx.node).spread().cast_unsigned()
        }
        _ => false,
    }
}
