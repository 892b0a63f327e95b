//! The records delivered to each client, and the offsets that groups have committed.
//!
//! A process may have several consumers, which cannot be told apart on the wire, so each node is credited with its
//! furthest position.

use broker_core::config::IsolationLevel;
use broker_core::protocol::{FetchPartitionResponse, RecordBatch, Request, Response, ShareFetchPartitionResponse};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupId, NodeId, Offset, TopicId, TopicPartition};
use codecs::CODECS;
use sim_events::history::{At, Link, PolledRecord, SimTime, Uid, What};

use super::handling::Delivery;
use crate::model::transactions::Status;
use crate::model::{Context, Model};

#[derive(Default)]
pub struct Reads {
    pub cursors: SortedMap<(NodeId, TopicPartition), Cursor>,
    /// The last committed offset of each group and partition, and when it was committed.
    pub committed: SortedMap<(GroupId, TopicPartition), (Offset, At)>,
    /// The commits that led up to each entry of `committed`, in increasing offset order.
    advances: SortedMap<(GroupId, TopicPartition), Vec<(Offset, At)>>,
    /// The highest offset that each group has committed since an operator last reset it.
    pub highest: SortedMap<(GroupId, TopicPartition), Offset>,
    pub deleted: SortedSet<TopicId>,
}

/// One client's progress in one partition.
#[derive(Clone, Copy, Default)]
pub struct Cursor {
    /// The offset after the last record received, and the time of that delivery.
    pub delivered: Option<(Offset, At)>,
    /// The highest offset that the client can have reached without skipping a record, through deliveries or a committed
    /// offset.
    pub reached: Option<Offset>,
    /// The highest offset that the client has fetched from or looked up.
    pub max_requested: Offset,
    /// The highest offset that the client has fetched from.
    pub fetched: Offset,
    /// The highest fetch offset of the client's current process.
    pub position: Option<Offset>,
    /// The isolation level of the last fetch.
    pub isolation: IsolationLevel,
}

impl Reads {
    pub fn cursor(&self, node: NodeId, partition: TopicPartition) -> Cursor {
        self.cursors.get(&(node, partition)).copied().unwrap_or_default()
    }

    /// The cursors of all clients in a partition.
    pub fn cursors(&self, partition: TopicPartition) -> impl Iterator<Item = (NodeId, Cursor)> {
        let cursors = self.cursors.iter().filter(move |((_, of), _)| *of == partition);
        cursors.map(|((node, _), cursor)| (*node, *cursor))
    }

    fn cursor_mut(&mut self, node: NodeId, partition: TopicPartition) -> &mut Cursor {
        self.cursors.entry((node, partition)).or_default()
    }

    pub(super) fn fetches(
        &mut self,
        node: NodeId,
        partition: TopicPartition,
        offset: Offset,
        isolation: IsolationLevel,
    ) {
        let cursor = self.cursor_mut(node, partition);
        cursor.isolation = isolation;
        cursor.fetched = cursor.fetched.max(offset);
        cursor.max_requested = cursor.max_requested.max(offset);
        cursor.position = cursor.position.max(Some(offset));
        cursor.reached = cursor.reached.max(Some(offset));
    }

    pub(super) fn commits(&mut self, at: At, group: &GroupId, partition: TopicPartition, offset: Offset) {
        let committed = self.committed.entry((group.clone(), partition)).or_insert((offset, at));
        if committed.0 != offset {
            *committed = (offset, at);
        }
        let highest = self.highest.entry((group.clone(), partition)).or_default();
        *highest = offset.max(*highest);
        let advances = self.advances.entry((group.clone(), partition)).or_default();
        advances.truncate(advances.partition_point(|(earlier, _)| *earlier <= offset));
        if advances.last().is_none_or(|(last, _)| *last < offset) {
            advances.push((offset, at));
        }
    }

    /// A group's last committed offset, and the time of the commit.
    pub(crate) fn last_commit(&self, group: &GroupId, partition: TopicPartition) -> Option<(Offset, At)> {
        self.committed.get(&(group.clone(), partition)).copied()
    }

    /// The commit that moved a group past `offset` and was never rewound.
    pub fn commit_past(&self, group: &GroupId, partition: TopicPartition, offset: Offset) -> Option<(Offset, At)> {
        let key = (group.clone(), partition);
        let advances = self.advances.get(&key).filter(|_| self.committed.contains_key(&key))?;
        advances
            .get(advances.partition_point(|(next, _)| *next <= offset))
            .copied()
    }

    /// The number of commits from `since` on that advanced a group's offset in a partition.
    pub fn advances_since(&self, group: &GroupId, partition: TopicPartition, since: SimTime) -> usize {
        let advances = self.advances.get(&(group.clone(), partition)).into_iter().flatten();
        advances.rev().take_while(|(_, at)| at.time >= since).count()
    }

    /// The median number of offsets by which a group's commits have advanced it in a partition.
    pub fn usual_advance(&self, group: &GroupId, partition: TopicPartition) -> Option<i64> {
        let advances = self.advances.get(&(group.clone(), partition))?;
        let mut steps = Vec::from_iter(advances.windows(2).map(|pair| pair[1].0.0 - pair[0].0.0));
        steps.sort_unstable();
        steps.get(steps.len() / 2).copied()
    }

    pub(super) fn process_ended(&mut self, node: NodeId) {
        let cursors = self.cursors.iter_mut().filter(|((of, _), _)| *of == node);
        cursors.for_each(|(_, cursor)| cursor.position = None);
    }
}

impl Model {
    /// Updates cursors and committed offsets from a response that reached a client.
    pub(super) fn consumer_received(&mut self, ctx: &Context<'_>, link: Link, request: &Request, response: &Response) {
        let reads = &mut self.external.reads;
        match (request, response) {
            (Request::Fetch(requested), Response::Fetch(body)) => body
                .partitions
                .iter()
                .for_each(|read| self.delivered(ctx, link, read, requested.isolation)),
            (_, Response::ShareFetch(body)) => body
                .partitions
                .iter()
                .for_each(|result| self.acquired(ctx, link, result)),
            (_, Response::ListOffsets(body)) => {
                for (partition, offset) in body.partitions.iter().filter_map(|of| Some((of.partition, of.offset?))) {
                    let cursor = reads.cursor_mut(ctx.node, partition);
                    cursor.max_requested = cursor.max_requested.max(offset);
                }
            }
            (Request::OffsetFetch(requested), Response::OffsetFetch(body)) => {
                for (partition, stored) in &body.partitions {
                    let Some(offset) = stored.as_ref().map(|stored| stored.offset) else {
                        // The coordinator has no offset, so forget the group's last commit, which a failure may have
                        // lost.
                        reads.committed.remove(&(requested.group.clone(), *partition));
                        continue;
                    };
                    let cursor = reads.cursor_mut(ctx.node, *partition);
                    cursor.reached = cursor.reached.max(Some(offset));
                    reads.commits(ctx.at, &requested.group, *partition, offset);
                }
            }
            _ => {}
        }
    }

    /// Records the deliveries of a ShareFetch response. A share consumer has no position, so its cursor is unchanged.
    fn acquired(&mut self, ctx: &Context<'_>, link: Link, result: &ShareFetchPartitionResponse) {
        let batches = result.records.iter().filter(|batch| !batch.is_control());
        let present: Vec<Offset> = batches.flat_map(offsets).collect();
        for range in &result.acquired {
            let offsets = range.first_offset..range.last_offset.next();
            let [first, end] =
                [offsets.start, offsets.end].map(|bound| present.partition_point(|offset| *offset < bound));
            self.reads.consumed += end.saturating_sub(first) as u64;
            self.external
                .handling
                .deliveries
                .entry(result.partition)
                .or_default()
                .push(Delivery {
                    at: ctx.at,
                    node: ctx.node,
                    broker: link.server,
                    high_watermark: offsets.end,
                    offsets,
                });
        }
    }

    fn delivered(&mut self, ctx: &Context<'_>, link: Link, read: &FetchPartitionResponse, isolation: IsolationLevel) {
        let (Some(last), partition) = (read.records.last(), read.partition) else {
            return;
        };
        let connection = self.external.connections.get(&link.number);
        let from = connection.and_then(|connection| connection.positions.get(&partition).copied());
        let committed_log = self.find(partition).map(|known| &known.committed_log);
        let uids = committed_log.and_then(|committed_log| committed_log.uids.as_ref());
        // The client hides control batches and, under `read_committed`, aborted batches from its application.
        let is_hidden = |batch: &RecordBatch| {
            let first = || committed_log?.at(batch.base_offset());
            batch.is_control()
                || isolation == IsolationLevel::ReadCommitted && first().is_some_and(|of| of.status == Status::ABORTED)
        };
        let mut records = Vec::new();
        for batch in read.records.iter().filter(|batch| !is_hidden(batch)) {
            let (leader_epoch, base) = (batch.leader_epoch(), batch.base_offset());
            let first = uids.and_then(|uids| uids.get(&(leader_epoch, base)));
            let offsets = offsets(batch).into_iter().filter(|offset| Some(*offset) >= from);
            records.extend(offsets.map(|offset| PolledRecord {
                partition,
                offset,
                leader_epoch,
                uid: first.map(|first| Uid(first.0 + (offset.0 - base.0) as u64)),
                fingerprint: 0,
                is_probe: false,
            }));
        }
        let cursor = self.external.reads.cursor_mut(ctx.node, partition);
        let next = last.next_offset();
        if cursor.delivered.is_none_or(|(delivered, _)| delivered < next) {
            cursor.delivered = Some((next, ctx.at));
        }
        cursor.reached = cursor.reached.max(Some(next));
        cursor.position = cursor.position.max(Some(next));
        if let Some(first) = records.first() {
            let deliveries = self.external.handling.deliveries.entry(partition).or_default();
            deliveries.push(Delivery {
                at: ctx.at,
                node: ctx.node,
                broker: link.server,
                offsets: first.offset..next,
                high_watermark: read.high_watermark,
            });
            self.reads.consumed += records.len() as u64;
            self.external.derived.write(ctx, What::Polled(records));
        }
    }
}

/// The offsets at which a batch has records.
fn offsets(batch: &RecordBatch) -> Vec<Offset> {
    if batch.count() > batch.last_offset_delta() {
        return (batch.base_offset().0..batch.next_offset().0).map(Offset).collect();
    }
    let plain = batch.decompressed(CODECS);
    let records = plain.iter().flat_map(RecordBatch::views).map_while(Result::ok);
    records.map(|record| record.offset).collect()
}
