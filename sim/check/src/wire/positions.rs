//! A consumer looks up the offset that its program or `auto.offset.reset` names, and validates its position with a new
//! leader before it reads on (KIP-320).

use broker_core::config::AutoOffsetReset;
use broker_core::protocol::{OffsetSpec, Request, Response};
use broker_core::sorted::IndexedMap;
use broker_core::trace::{Event, ResetCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::history::{ConsumerFailure, Entry, What};
use sim_events::words;

use crate::client_libraries::other_out_of_range_policy;
use crate::model::wire::{Connection, Exchange};
use crate::model::{Harm, Model, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// How far a consumer's clock is from the right time at most, in milliseconds, besides its drift.
const CLOCK: u64 = 100;

/// By consumer and partition.
#[derive(Default)]
pub(crate) struct Positions(IndexedMap<(NodeId, TopicPartition), Position>);

#[derive(Default)]
struct Position {
    stage: Stage,
    /// The step of the last seek.
    sought_in: u64,
    /// The offset after the last record read since the last reset, and the leader epoch of that record.
    read: Option<(Offset, LeaderEpoch)>,
    /// The highest position that it was reset from.
    reset_from: Option<Offset>,
}

#[derive(Clone, Copy, PartialEq, Default)]
enum Stage {
    #[default]
    Reading,
    /// Its program has named an offset, and it has read nothing there: it knows no leader epoch of it.
    Sought,
    /// Its program has asked for this.
    Seeking(OffsetSpec),
    /// It has asked where the epoch of its last record ends.
    Validating,
    /// The leader has said where.
    Validated(Option<Offset>),
}

impl Rule for Positions {
    const EVIDENCE: Tier = Tier::Clients;

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        match event {
            Event::PartitionsAssigned(fact) => fact
                .partitions
                .iter()
                .for_each(|of| self.advance(scene, *of, Stage::Reading)),
            Event::PositionReset(fact) => {
                if let (ResetCause::Truncated, Some(from)) = (fact.cause, fact.from) {
                    self.check_truncation(scene, model, fact.partition, from);
                }
                let position = self.of(scene, fact.partition);
                position.read = None;
                position.reset_from = position.reset_from.max(fact.from);
                self.advance(scene, fact.partition, Stage::Reading);
            }
            _ => {}
        }
    }

    fn entry(&mut self, scene: &mut Scene<'_>, model: &Model, entry: &Entry) {
        match &entry.what {
            What::ConsumerOpened(_) => self.0.retain(|(node, _), _| *node != scene.node),
            What::ConsumerFailed(ConsumerFailure::LogCut(partition, from)) => {
                self.check_truncation(scene, model, *partition, *from)
            }
            What::Sought(sought) => self.sought(scene, sought.partition, Stage::Sought),
            What::SoughtTo(sought) => self.sought(scene, sought.partition, Stage::Seeking(sought.spec)),
            What::Polled(records) => {
                for records in records.chunk_by(|one, next| one.partition == next.partition) {
                    let position = self.of(scene, records[0].partition);
                    position.read = records.last().map(|last| (last.offset.next(), last.leader_epoch));
                    if core::mem::take(&mut position.stage) == Stage::Validating {
                        violation!(scene, scene.name(), Check::UndetectedTruncation => "a consumer read on before a new leader had validated its position",
                            "polled offset {} of {}", records[0].offset, model.label(records[0].partition));
                    }
                }
            }
            // Until a leader has said where a seek leads, the consumer has no position to commit.
            What::CommitInvoked(commit) if commits_automatically(model, scene.node) => {
                for (partition, offset) in commit.offsets.iter() {
                    if matches!(self.stage(scene, *partition), Some(Stage::Seeking(_))) {
                        violation!(scene, scene.name(), Check::UnexplainedReset => "a consumer committed its old position after a seek",
                            "committed offset {offset} of {}", model.label(*partition));
                    }
                }
            }
            _ => {}
        }
    }

    fn control_request_sent(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Connection, request: &Request) {
        let consumer = || model.wire.clients.consumer(scene.node);
        match request {
            Request::ListOffsets(request) => {
                let Some(consumer) = consumer() else { return };
                let policies = [
                    consumer.config.auto_offset_reset,
                    other_out_of_range_policy(&consumer.config),
                ];
                let mut established = model.contract.established.iter();
                let is_established = established.any(|name| scene.nodes.is_of(scene.node, name));
                for (partition, _, spec) in &request.partitions {
                    if is_established && *spec == OffsetSpec::Earliest && self.may_be_unread(scene, model, *partition) {
                        continue;
                    }
                    // A seek outlasts the id of a recreated topic.
                    let mut earlier = model.namesakes(*partition).skip(1);
                    if self
                        .stage(scene, *partition)
                        .is_some_and(|stage| !policies.iter().any(|policy| is_wanted(scene, stage, *policy, *spec)))
                        && !earlier.any(|other| {
                            self.0
                                .get(&(scene.node, other))
                                .is_some_and(|position| position.stage == Stage::Seeking(*spec))
                        })
                    {
                        violation!(scene, scene.name(), Check::UnexplainedReset => "a consumer asked for an offset that neither its program nor auto.offset.reset chose",
                            "asked for {} of {}", words::edge(*spec), model.label(*partition));
                    }
                }
            }
            Request::OffsetForLeaderEpoch(request) if consumer().is_some() => {
                for (partition, _, epoch) in &request.partitions {
                    // Markers, aborted records and batches that the cleaner has emptied move a position without a poll.
                    if self.stage(scene, *partition) == Some(Stage::Sought)
                        && model
                            .find(*partition)
                            .is_some_and(|of| !of.is_cleaned && of.ledger.transactions.is_empty())
                    {
                        violation!(scene, scene.name(), Check::UnexplainedReset => "a consumer validated the position after a seek with the leader epoch of the old one",
                            "asked where epoch {epoch} of {} ends, and has read nothing since its seek", model.label(*partition));
                    }
                    self.advance(scene, *partition, Stage::Validating);
                }
            }
            // The next owner needs the leader epoch of the last record read to detect a truncation.
            Request::OffsetCommit(commit) if commits_automatically(model, scene.node) => {
                for (partition, stored) in &commit.partitions {
                    let position = self.of(scene, *partition);
                    // After a seek or a reset, a commit that has waited may be about an earlier read of the offset.
                    if position.sought_in == 0
                        && position.reset_from < Some(stored.offset)
                        && position
                            .read
                            .is_some_and(|(next, epoch)| next == stored.offset && stored.leader_epoch != Some(epoch))
                        && model
                            .find(*partition)
                            .is_some_and(|of| !of.is_damaged(Harm::LostRecords.at(stored.offset.plus(-1))))
                    {
                        violation!(scene, scene.name(), Check::UndetectedTruncation => "an offset was committed without the leader epoch of its record",
                            "committed offset {} of {} without that epoch", stored.offset, model.label(*partition));
                    }
                }
            }
            _ => {}
        }
    }

    fn control_response_received(&mut self, scene: &mut Scene<'_>, _: &Model, _: &Exchange, response: &Response) {
        let Response::OffsetForLeaderEpoch(response) = response else {
            return;
        };
        for (partition, error, end) in &response.partitions {
            let stage = &mut self.of(scene, *partition).stage;
            if error.is_ok() && matches!(stage, Stage::Validating | Stage::Validated(_)) {
                *stage = Stage::Validated(end.map(|end| end.end_offset));
            }
        }
    }
}

impl Positions {
    /// Whether a consumer that does not seek has yet to read a partition, or its group to commit an offset in it.
    fn may_be_unread(&self, scene: &Scene<'_>, model: &Model, partition: TopicPartition) -> bool {
        let own = self.0.get(&(scene.node, partition));
        let is_unread = match model.groups.of_member(scene.node) {
            Some(group) => group.position(partition).is_none(),
            None => own.is_none_or(|own| own.read.is_none()),
        };
        is_unread && !own.is_some_and(|own| matches!(own.stage, Stage::Seeking(_)))
    }

    fn of(&mut self, scene: &Scene<'_>, partition: TopicPartition) -> &mut Position {
        self.0.entry((scene.node, partition)).or_default()
    }

    /// The stage of a position; `None` in the step of a seek, whose requests may have been made before it.
    fn stage(&mut self, scene: &Scene<'_>, partition: TopicPartition) -> Option<Stage> {
        let position = self.of(scene, partition);
        (position.sought_in != scene.at.step).then_some(position.stage)
    }

    fn advance(&mut self, scene: &Scene<'_>, partition: TopicPartition, stage: Stage) {
        if self.stage(scene, partition).is_some() {
            self.of(scene, partition).stage = stage;
        }
    }

    fn sought(&mut self, scene: &Scene<'_>, partition: TopicPartition, stage: Stage) {
        let position = self.of(scene, partition);
        (position.stage, position.sought_in) = (stage, scene.at.step);
    }

    /// The consumer reports that the log was truncated below `position`.
    fn check_truncation(&mut self, scene: &mut Scene<'_>, model: &Model, partition: TopicPartition, position: Offset) {
        if let Stage::Validated(Some(end)) = self.of(scene, partition).stage
            && end >= position
        {
            violation!(scene, scene.name(), Check::UnexplainedReset => "a consumer reported a truncation that did not happen",
                "was at offset {position} of {}, in an epoch that ends at {end}", model.label(partition));
        }
    }
}

/// Whether all commits of a consumer are auto-commits. A user's program may commit what it likes besides.
fn commits_automatically(model: &Model, node: NodeId) -> bool {
    !model.contract.has_user_programs
        && model
            .wire
            .clients
            .consumer(node)
            .is_some_and(|of| of.config.enable_auto_commit)
}

fn is_wanted(scene: &Scene<'_>, stage: Stage, policy: AutoOffsetReset, spec: OffsetSpec) -> bool {
    match (stage, policy, spec) {
        (Stage::Seeking(sought), ..) => spec == sought,
        (_, AutoOffsetReset::Earliest, OffsetSpec::Earliest) | (_, AutoOffsetReset::Latest, OffsetSpec::Latest) => true,
        (_, AutoOffsetReset::ByDuration(ago), OffsetSpec::AtTimestamp(asked)) => {
            let wanted = scene
                .nodes
                .wall(scene.at.time)
                .0
                .saturating_sub_unsigned(ago.as_millis() as u64)
                .max(0);
            let drift = scene.at.time.seconds() as u64 / 10;
            asked.0.abs_diff(wanted) <= CLOCK + drift + scene.clock_error(scene.node).spread().cast_unsigned()
        }
        _ => false,
    }
}
