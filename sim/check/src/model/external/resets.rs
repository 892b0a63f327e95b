//! The records that consumers passed over because they had no valid position.
//!
//! `auto.offset.reset` is not on the wire. It shows when such a consumer looks an offset up and then fetches from
//! there.

use core::ops::Range;
use std::collections::VecDeque;

use broker_core::protocol::{ErrorCode, OffsetSpec, Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupId, NodeId, Offset, TopicPartition};
use sim_events::history::{At, SimTime};

use super::Reads;
use crate::model::{Model, Partition, Scene};
use crate::verdict::Clause;

/// Lookups that are remembered before a first fetch. A client may make some only to report its lag.
const LOOKUPS: usize = 8;

#[derive(Default)]
pub(crate) struct Resets(SortedMap<TopicPartition, SortedMap<NodeId, Consumer>>);

#[derive(Default)]
struct Consumer {
    position: Position,
    first_fetch: Option<SimTime>,
    lookups: VecDeque<Reset>,
    resets: Vec<Reset>,
}

#[derive(Clone, Copy, Default)]
enum Position {
    #[default]
    None,
    Valid(Offset),
    OutOfRange(Offset),
}

pub struct Reset {
    pub at: At,
    pub skipped: Range<Offset>,
    pub clause: Clause,
    /// A leader had refused the position. Otherwise the consumer had none.
    pub was_out_of_range: bool,
    /// The groups that had an offset to go on from. For them it was a seek.
    positioned: Vec<GroupId>,
}

impl Resets {
    fn consumer(&mut self, node: NodeId, partition: TopicPartition) -> &mut Consumer {
        self.0.entry(partition).or_default().entry(node).or_default()
    }

    fn fetches(&mut self, scene: &Scene<'_>, partition: TopicPartition, offset: Offset) {
        let consumer = self.consumer(scene.node, partition);
        consumer.first_fetch.get_or_insert(scene.at.time);
        consumer.position = Position::Valid(offset);
        let used = consumer.lookups.drain(..).find(|lookup| lookup.skipped.end == offset);
        consumer.resets.extend(used.filter(|reset| !reset.skipped.is_empty()));
        // The process reads them after all, perhaps with another consumer.
        for reset in consumer
            .resets
            .iter_mut()
            .filter(|reset| reset.clause != Clause::DeletionIgnoresConsumers)
        {
            reset.skipped.end = reset.skipped.end.min(offset);
        }
    }

    /// A consumer without a valid position is about to fetch, and the records before `end` are deleted. It passes over
    /// those however it has found its offset: franz-go asks for a timestamp, and others use the log start offset.
    fn passes_deleted(&mut self, scene: &Scene<'_>, partition: TopicPartition, end: Offset) {
        let consumer = self.consumer(scene.node, partition);
        let start = match consumer.position {
            Position::Valid(_) => return,
            Position::OutOfRange(offset) => offset,
            Position::None => Offset::ZERO,
        };
        if start < end {
            consumer.resets.push(Reset {
                at: scene.at,
                skipped: start..end,
                clause: Clause::DeletionIgnoresConsumers,
                was_out_of_range: matches!(consumer.position, Position::OutOfRange(_)),
                positioned: Vec::new(),
            });
        }
    }

    pub(super) fn returned(&mut self, scene: &Scene<'_>, reads: &Reads, request: &Request, response: &Response) {
        match (request, response) {
            (_, Response::OffsetFetch(body)) => {
                for (partition, _) in body.partitions.iter().filter(|(_, stored)| stored.is_none()) {
                    self.consumer(scene.node, *partition).position = Position::None;
                }
            }
            (_, Response::Fetch(body)) => {
                for read in body
                    .partitions
                    .iter()
                    .filter(|read| read.error == ErrorCode::OffsetOutOfRange)
                {
                    let position = &mut self.consumer(scene.node, read.partition).position;
                    if let Position::Valid(offset) = *position {
                        *position = Position::OutOfRange(offset);
                    }
                }
            }
            (Request::ListOffsets(asked), Response::ListOffsets(body)) => {
                for (partition, _, spec) in &asked.partitions {
                    let found = body.partitions.iter().find(|found| found.partition == *partition);
                    if let Some(offset) = found.and_then(|found| found.offset) {
                        self.looked_up(scene, reads, *partition, *spec, offset);
                    }
                }
            }
            _ => {}
        }
    }

    fn looked_up(&mut self, scene: &Scene<'_>, reads: &Reads, partition: TopicPartition, spec: OffsetSpec, to: Offset) {
        let consumer = self.consumer(scene.node, partition);
        let clause = match spec {
            OffsetSpec::Latest => Clause::ResetToLatest,
            OffsetSpec::Earliest => Clause::DeletionIgnoresConsumers,
            OffsetSpec::AtTimestamp(_) | OffsetSpec::MaxTimestamp => return,
        };
        let (from, positioned) = match consumer.position {
            Position::Valid(_) => return,
            Position::OutOfRange(from) => (from, Vec::new()),
            Position::None => {
                let committed = reads
                    .committed
                    .keys()
                    .filter(|(_, other)| *other == partition && spec == OffsetSpec::Latest);
                (Offset::ZERO, committed.map(|(group, _)| group.clone()).collect())
            }
        };
        let (at, skipped) = (scene.at, from..to);
        consumer.lookups.truncate(LOOKUPS - 1);
        consumer.lookups.push_front(Reset {
            at,
            skipped,
            clause,
            was_out_of_range: matches!(consumer.position, Position::OutOfRange(_)),
            positioned,
        });
    }

    pub(super) fn process_ended(&mut self, node: NodeId) {
        for consumer in self.0.values_mut().filter_map(|consumers| consumers.get_mut(&node)) {
            consumer.position = Position::None;
        }
    }
}

impl Model {
    /// The scene's client fetches a partition from `offset`.
    pub(super) fn note_position(&mut self, scene: &Scene<'_>, partition: TopicPartition, offset: Offset) {
        let log_start = self.find(partition).map_or(Offset::ZERO, |known| known.deleted_below);
        let is_first = self
            .external
            .resets
            .consumer(scene.node, partition)
            .first_fetch
            .is_none();
        // Most clients know a partition by its name, and keep their position when its topic is recreated.
        let was_reached = |deleted| self.external.reads.cursor(scene.node, deleted).position >= Some(offset);
        let is_inherited = is_first && self.namesakes(partition).skip(1).any(was_reached);
        let resets = &mut self.external.resets;
        if is_inherited {
            resets.consumer(scene.node, partition).resets.push(Reset {
                at: scene.at,
                skipped: Offset::ZERO..offset,
                clause: Clause::RecreatedTopic,
                was_out_of_range: false,
                positioned: Vec::new(),
            });
        }
        resets.passes_deleted(scene, partition, offset.min(log_start));
        resets.fetches(scene, partition, offset);
    }

    /// The resets in a partition by the consumers of these groups, or by any program if there are no groups.
    pub fn resets_of<'a>(
        &'a self,
        groups: &'a SortedSet<&GroupId>,
        partition: TopicPartition,
    ) -> impl Iterator<Item = &'a Reset> {
        let resets = self
            .consumers_of(groups, partition)
            .flat_map(|consumer| &consumer.resets);
        resets.filter(|reset| !reset.positioned.iter().any(|group| groups.contains(group)))
    }

    /// Since when a partition's new records are the service's to process: its first fetch there, or the creation of a
    /// partition that was added to a topic which it already read.
    pub fn subscribed_since(&self, groups: &SortedSet<&GroupId>, partition: &Partition) -> Option<SimTime> {
        // A fetch does not name its group, and each group has its own start.
        if groups.len() > 1 {
            return None;
        }
        let first_fetch = |id| {
            self.consumers_of(groups, id)
                .filter_map(|consumer| consumer.first_fetch)
                .min()
        };
        let siblings = self
            .external
            .resets
            .0
            .keys()
            .filter(|id| id.topic == partition.id.topic);
        let topic_read = siblings.copied().filter_map(first_fetch).min()?;
        let added = partition.created.filter(|created| *created > topic_read);
        added.or_else(|| first_fetch(partition.id))
    }

    fn consumers_of<'a>(
        &'a self,
        groups: &'a SortedSet<&GroupId>,
        partition: TopicPartition,
    ) -> impl Iterator<Item = &'a Consumer> {
        let consumers = self.external.resets.0.get(&partition).into_iter().flatten();
        let theirs = consumers.filter(|(node, _)| match groups.is_empty() {
            true => self.contract.is_under_test(**node),
            false => groups
                .iter()
                .any(|group| self.external.claims.users(group).any(|user| user == **node)),
        });
        theirs.map(|(_, consumer)| consumer)
    }
}
