//! What consumers ask leaders about their positions: the offset that the program or `auto.offset.reset` names (unexplained-reset), and
//! whether a new leader has what they have read (undetected-truncation, KIP-320).

use broker_core::config::{AutoOffsetReset, ConsumerConfig};
use broker_core::protocol::{OffsetCommitRequest, OffsetSpec, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{PositionReset, ResetCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};

use crate::history::PolledRecord;
use crate::model::wall;
use crate::model::{Model, Scene};
use crate::verdict::Check;

/// How far a consumer's clock is from the right time at most, in milliseconds, besides its drift.
const CLOCK: u64 = 100;

/// By consumer and partition.
#[derive(Default)]
pub(crate) struct Positions(SortedMap<(NodeId, TopicPartition), Position>);

#[derive(Default)]
struct Position {
    stage: Stage,
    /// The step in which its program last moved it. A request of that step may have been made before.
    sought_in: u64,
    /// The offset behind the last record that it has read since it last moved, and the leader epoch of that record.
    read: Option<(Offset, LeaderEpoch)>,
}

#[derive(Clone, Copy, PartialEq, Default)]
enum Stage {
    #[default]
    Reading,
    /// Its program has named an offset, and it has read nothing there: it knows no leader epoch of it.
    Sought,
    /// Its program has asked for this.
    Seeking(OffsetSpec),
    /// A leader has said that no record is young enough for `by_duration`.
    NothingYoung,
    /// It has asked where the epoch of its last record ends.
    Validating,
    /// There.
    Validated(Option<Offset>),
}

impl Positions {
    fn of(&mut self, scene: &Scene<'_>, partition: TopicPartition) -> &mut Position {
        self.0.entry((scene.node, partition)).or_default()
    }

    /// A consumer is opened, and knows nothing.
    pub fn forget(&mut self, node: NodeId) {
        self.0.retain(|(of, _), _| *of != node);
    }

    /// A member is given these.
    pub fn assigned(&mut self, scene: &Scene<'_>, partitions: &[TopicPartition]) {
        for partition in partitions {
            let position = self.of(scene, *partition);
            if position.sought_in != scene.at.step {
                position.stage = Stage::Reading;
            }
        }
    }

    /// A program moves a position: to an offset, or to one that a leader has to name.
    pub fn sought(&mut self, scene: &Scene<'_>, partition: TopicPartition, spec: Option<OffsetSpec>) {
        let position = self.of(scene, partition);
        (position.stage, position.sought_in) = (spec.map_or(Stage::Sought, Stage::Seeking), scene.at.step);
    }

    /// A consumer has moved a position.
    pub fn reset(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &PositionReset) {
        if let (ResetCause::Truncated, Some(from)) = (fact.cause, fact.from) {
            self.check_cut(scene, model, fact.partition, from);
        }
        let position = self.of(scene, fact.partition);
        position.read = None;
        if position.sought_in != scene.at.step {
            position.stage = Stage::Reading;
        }
    }

    /// A consumer takes its log for cut below this position.
    pub fn check_cut(&mut self, scene: &mut Scene<'_>, model: &Model, partition: TopicPartition, position: Offset) {
        if let Stage::Validated(Some(end)) = self.of(scene, partition).stage
            && end >= position
        {
            let (name, label) = (scene.name(), model.label(partition));
            scene.finds(
                Check::UnexplainedReset,
                "a consumer reported a truncation that did not happen",
                || format!("{name} stood at {position} of {label}, and the epoch of its last record ends at {end}"),
            );
        }
    }

    /// A consumer commits by itself. While a leader has yet to say where its program has sent it, it has no position.
    pub fn commits(&mut self, scene: &mut Scene<'_>, model: &Model, offsets: &[(TopicPartition, Offset)]) {
        for (partition, offset) in offsets {
            let position = self.of(scene, *partition);
            if matches!(position.stage, Stage::Seeking(_)) && position.sought_in != scene.at.step {
                let (name, label) = (scene.name(), model.label(*partition));
                scene.finds(
                    Check::UnexplainedReset,
                    "a consumer committed its old position after a seek",
                    || format!("{name} asked to commit position {offset} of {label}"),
                );
            }
        }
    }

    /// It sends such a commit: with the leader epoch of the last record read, by which the next owner finds a cut.
    pub(super) fn sends_commit(&mut self, scene: &mut Scene<'_>, model: &Model, commit: &OffsetCommitRequest) {
        for (partition, stored) in &commit.partitions {
            let is_other =
                |(next, epoch): (Offset, LeaderEpoch)| next == stored.offset && stored.leader_epoch != Some(epoch);
            // One that has waited may be about an earlier reading of the same offset.
            let position = self.of(scene, *partition);
            if position.sought_in == 0
                && position.read.is_some_and(is_other)
                && model.find(*partition).is_some_and(|of| of.ledger.versions.is_empty())
            {
                let (name, label) = (scene.name(), model.label(*partition));
                scene.finds(
                    Check::UndetectedTruncation,
                    "a position was committed without the leader epoch of its record",
                    || {
                        format!(
                            "{name} committed position {} of {label} with epoch {:?}",
                            stored.offset, stored.leader_epoch
                        )
                    },
                );
            }
        }
    }

    /// A poll returns records.
    pub fn polled(&mut self, scene: &mut Scene<'_>, model: &Model, records: &[PolledRecord]) {
        for of_one in records.chunk_by(|one, next| one.partition == next.partition) {
            let partition = of_one[0].partition;
            let position = self.of(scene, partition);
            position.read = of_one.last().map(|last| (last.offset.next(), last.leader_epoch));
            if core::mem::take(&mut position.stage) == Stage::Validating {
                let (name, label) = (scene.name(), model.label(partition));
                scene.finds(
                    Check::UndetectedTruncation,
                    "a consumer continued before a new leader had validated its position",
                    || {
                        format!(
                            "{name} got offset {} of {label} without learning where the previous epoch ends",
                            of_one[0].offset
                        )
                    },
                );
            }
        }
    }

    /// A consumer with these settings sends a request.
    pub(super) fn asked(&mut self, scene: &mut Scene<'_>, model: &Model, config: &ConsumerConfig, request: &Request) {
        let name = scene.name();
        match request {
            Request::ListOffsets(body) => {
                for (partition, _, spec) in &body.partitions {
                    let position = self.of(scene, *partition);
                    if position.sought_in != scene.at.step
                        && !is_wanted(scene, position.stage, config.auto_offset_reset, *spec)
                    {
                        let shape =
                            "a consumer asked for an offset that neither its program nor auto.offset.reset chose";
                        scene.finds(Check::UnexplainedReset, shape, || {
                            format!("{name} asked for {spec:?} of {}", model.label(*partition))
                        });
                    }
                }
            }
            Request::OffsetForLeaderEpoch(body) => {
                for (partition, _, epoch) in &body.partitions {
                    let position = self.of(scene, *partition);
                    // Batches that the cleaner has emptied move a position without a poll.
                    if position.sought_in != scene.at.step
                        && core::mem::replace(&mut position.stage, Stage::Validating) == Stage::Sought
                        && model.find(*partition).is_some_and(|of| !of.is_cleaned)
                    {
                        let shape = "a consumer judges a new position by the leader epoch of its old one";
                        scene.finds(Check::UnexplainedReset, shape, || {
                            format!(
                                "{name} asked where epoch {epoch} of {} ends, and has read nothing since its seek",
                                model.label(*partition)
                            )
                        });
                    }
                }
            }
            _ => {}
        }
    }

    /// A consumer gets an answer.
    pub(super) fn returned(&mut self, scene: &Scene<'_>, response: &Response) {
        match response {
            Response::ListOffsets(answer) => {
                for of in answer
                    .partitions
                    .iter()
                    .filter(|of| of.error.is_ok() && of.offset.is_none())
                {
                    let stage = &mut self.of(scene, of.partition).stage;
                    if !matches!(stage, Stage::Seeking(_)) {
                        *stage = Stage::NothingYoung;
                    }
                }
            }
            Response::OffsetForLeaderEpoch(answer) => {
                for (partition, error, end) in &answer.partitions {
                    let stage = &mut self.of(scene, *partition).stage;
                    if error.is_ok() && matches!(stage, Stage::Validating | Stage::Validated(_)) {
                        *stage = Stage::Validated(end.map(|end| end.end_offset));
                    }
                }
            }
            _ => {}
        }
    }
}

fn is_wanted(scene: &Scene<'_>, stage: Stage, policy: AutoOffsetReset, spec: OffsetSpec) -> bool {
    match (stage, policy, spec) {
        (Stage::Seeking(sought), ..) => spec == sought,
        (Stage::NothingYoung, AutoOffsetReset::ByDuration(_), OffsetSpec::Latest)
        | (_, AutoOffsetReset::Earliest, OffsetSpec::Earliest)
        | (_, AutoOffsetReset::Latest, OffsetSpec::Latest) => true,
        (_, AutoOffsetReset::ByDuration(ago), OffsetSpec::AtTimestamp(asked)) => {
            let wanted = wall(scene.at.time)
                .0
                .saturating_sub_unsigned(ago.as_millis() as u64)
                .max(0);
            let drift = scene.at.time.seconds() as u64 / 10;
            asked.0.abs_diff(wanted) <= CLOCK + drift + scene.clock_error(scene.node).spread().cast_unsigned()
        }
        _ => false,
    }
}
