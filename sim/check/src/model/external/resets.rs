//! The records that consumers skipped because they had no valid position.
//!
//! `auto.offset.reset` is not visible on the wire. A reset is inferred when such a consumer looks up an offset and then
//! fetches from it.

use core::ops::Range;
use std::collections::VecDeque;

use broker_core::protocol::{ErrorCode, OffsetSpec, Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupId, NodeId, Offset, TopicPartition};
use sim_events::history::{At, SimTime};

use super::Reads;
use crate::model::{Context, Model, Partition};
use crate::verdict::Clause;

/// The maximum number of offset lookups remembered before a first fetch. A client may make some only to report its lag.
const MAX_LOOKUPS: usize = 8;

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
    /// True if a leader rejected the consumer's position as out of range, false if the consumer had no position.
    pub was_out_of_range: bool,
    /// The groups that had a committed offset to resume from. For these groups the jump was a seek, not a reset.
    positioned: Vec<GroupId>,
}

impl Resets {
    fn consumer(&mut self, node: NodeId, partition: TopicPartition) -> &mut Consumer {
        self.0.entry(partition).or_default().entry(node).or_default()
    }

    fn fetches(&mut self, ctx: &Context<'_>, partition: TopicPartition, offset: Offset) {
        let consumer = self.consumer(ctx.node, partition);
        consumer.first_fetch.get_or_insert(ctx.at.time);
        consumer.position = Position::Valid(offset);
        let used = consumer.lookups.drain(..).find(|lookup| lookup.skipped.end == offset);
        consumer.resets.extend(used.filter(|reset| !reset.skipped.is_empty()));
        // Records that the process fetches later, perhaps with another consumer, no longer count as skipped.
        for reset in consumer
            .resets
            .iter_mut()
            .filter(|reset| reset.clause != Clause::DeletionIgnoresConsumers)
        {
            reset.skipped.end = reset.skipped.end.min(offset);
        }
    }

    /// Records that a consumer without a valid position skips the deleted records before `end`. This holds however it
    /// found its offset: franz-go asks for a timestamp, and others use the log start offset.
    fn skips_deleted(&mut self, ctx: &Context<'_>, partition: TopicPartition, end: Offset) {
        let consumer = self.consumer(ctx.node, partition);
        let start = match consumer.position {
            Position::Valid(_) => return,
            Position::OutOfRange(offset) => offset,
            Position::None => Offset::ZERO,
        };
        if start < end {
            consumer.resets.push(Reset {
                at: ctx.at,
                skipped: start..end,
                clause: Clause::DeletionIgnoresConsumers,
                was_out_of_range: matches!(consumer.position, Position::OutOfRange(_)),
                positioned: Vec::new(),
            });
        }
    }

    pub(super) fn returned(&mut self, ctx: &Context<'_>, reads: &Reads, request: &Request, response: &Response) {
        match (request, response) {
            (_, Response::OffsetFetch(body)) => {
                for (partition, _) in body.partitions.iter().filter(|(_, stored)| stored.is_none()) {
                    self.consumer(ctx.node, *partition).position = Position::None;
                }
            }
            (_, Response::Fetch(body)) => {
                for read in body
                    .partitions
                    .iter()
                    .filter(|read| read.error == ErrorCode::OffsetOutOfRange)
                {
                    let position = &mut self.consumer(ctx.node, read.partition).position;
                    if let Position::Valid(offset) = *position {
                        *position = Position::OutOfRange(offset);
                    }
                }
            }
            (Request::ListOffsets(requested), Response::ListOffsets(body)) => {
                for (partition, _, spec) in &requested.partitions {
                    let found = body.partitions.iter().find(|found| found.partition == *partition);
                    if let Some(offset) = found.and_then(|found| found.offset) {
                        self.looked_up(ctx, reads, *partition, *spec, offset);
                    }
                }
            }
            _ => {}
        }
    }

    fn looked_up(&mut self, ctx: &Context<'_>, reads: &Reads, partition: TopicPartition, spec: OffsetSpec, to: Offset) {
        let consumer = self.consumer(ctx.node, partition);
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
        let (at, skipped) = (ctx.at, from..to);
        consumer.lookups.truncate(MAX_LOOKUPS - 1);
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
    /// Records that the client `context.node` fetches a partition from `offset`.
    pub(super) fn note_position(&mut self, ctx: &Context<'_>, partition: TopicPartition, offset: Offset) {
        let log_start = self.find(partition).map_or(Offset::ZERO, |known| known.deleted_below);
        let is_first = self.external.resets.consumer(ctx.node, partition).first_fetch.is_none();
        // Most clients know a partition by its name, and keep their position when its topic is recreated.
        let was_reached = |deleted| self.external.reads.cursor(ctx.node, deleted).position >= Some(offset);
        let is_inherited = is_first && self.namesakes(partition).skip(1).any(was_reached);
        let resets = &mut self.external.resets;
        if is_inherited {
            resets.consumer(ctx.node, partition).resets.push(Reset {
                at: ctx.at,
                skipped: Offset::ZERO..offset,
                clause: Clause::RecreatedTopic,
                was_out_of_range: false,
                positioned: Vec::new(),
            });
        }
        resets.skips_deleted(ctx, partition, offset.min(log_start));
        resets.fetches(ctx, partition, offset);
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

    /// The time from which the service must process a partition's new records: its first fetch there, or the
    /// partition's creation if it was added to a topic that the service was already reading.
    pub fn subscribed_since(&self, groups: &SortedSet<&GroupId>, partition: &Partition) -> Option<SimTime> {
        // With several groups the time is unknown: each has its own start, and a fetch does not name its group.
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
