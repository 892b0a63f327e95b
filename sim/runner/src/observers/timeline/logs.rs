//! The replicas' logs of one partition, around one offset.

use std::collections::BTreeMap;
use std::mem::{discriminant, take};
use std::ops::Range;

use broker_core::protocol::RecordBatch;
use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use reports::html::timeline::{Batch, LogEnds, PartitionLogs, ReplicaLog};
use reports::numbers::counted;
use sim_events::history::{Environment, What};

use super::focus::{Focus, Observed, seconds};
use super::item::{Body, Item};
use super::offsets::{Ends, log_of};
use crate::observers::journey::uids;

/// How many batches are shown on each side of the offset.
const BATCHES: usize = 6;
/// How often a log's offsets are sampled, besides at the events of the timeline.
const SAMPLES: f64 = 200.0;

#[derive(Default)]
struct Replica {
    ends: Ends,
    /// The last change, if it has not been added to `log` yet.
    pending: Option<(f64, Ends)>,
    log: ReplicaLog,
}

/// The logs that a finding is about. `is_kept` says which items the timeline has. If `is_complete` is false, some
/// appends were dropped or never recorded.
pub(super) fn around(
    focus: &Focus,
    observed: Observed<'_>,
    is_kept: &[bool],
    has_uids: bool,
    is_complete: bool,
) -> Option<PartitionLogs> {
    let (partition, names) = (focus.partition?, observed.names);
    let longest = || {
        appended(observed.until(focus.at), partition)
            .map(RecordBatch::last_offset)
            .max()
    };
    let offset = focus.offset.or_else(longest)?;
    let window = window(observed.items, partition, offset, is_complete);
    let has_uids = has_uids && !names.is_internal(partition);
    let interval = seconds(observed.items.last()?.at) / SAMPLES;
    let mut replicas: SortedMap<NodeId, Replica> = SortedMap::new();
    for (item, is_kept) in observed.items.iter().zip(is_kept) {
        let time = seconds(item.at);
        match &item.body {
            Body::Event(event) if log_of(event) == Some(partition) => {
                let replica = replicas.entry(item.node).or_default();
                replica.change(time, interval, |replica| {
                    replica.apply(time, event);
                    if !is_complete && matches!(event, Event::HighWatermarkChanged(_) | Event::Flushed(_)) {
                        // Advance the log end too, because the appends up to this offset may be missing.
                        let ends = &mut replica.ends;
                        ends.end = ends.end.max(ends.high_watermark).max(ends.flushed);
                    }
                });
                if let Event::Appended(payload) = event
                    && window.contains(&payload.batch.base_offset())
                {
                    replica.log.batches.push(batch(&payload.batch, time, has_uids));
                }
            }
            Body::Entry(What::Environment(Environment::DiskReplaced { .. })) => {
                if let Some(replica) = replicas.get_mut(&item.node) {
                    replica.change(time, interval, |replica| {
                        replica.cut(time, Offset::ZERO, "lost with the disk")
                    });
                }
            }
            _ => {}
        }
        if *is_kept {
            replicas.values_mut().for_each(Replica::sample);
        }
    }
    let logs = replicas.into_iter().filter_map(|(node, mut replica)| {
        replica.sample();
        Some(ReplicaLog {
            node: names.node_index(node)?,
            ..replica.log
        })
    });
    Some(PartitionLogs {
        partition: names.partition_index(partition)?,
        offset: offset.0,
        replicas: logs.collect(),
    })
}

/// Also keeps the last change of each log's offsets before every kept item, so that the offsets are exact at that item.
pub(super) fn keep_offsets(items: &[Item], is_kept: &mut [bool]) {
    let mut dropped: SortedMap<(NodeId, Option<TopicPartition>), Vec<usize>> = SortedMap::new();
    for (index, item) in items.iter().enumerate() {
        match &item.body {
            _ if is_kept[index] => take(&mut dropped)
                .into_values()
                .flatten()
                .for_each(|last| is_kept[last] = true),
            Body::Event(event) if log_of(event).is_some() => {
                let last = dropped.entry((item.node, item.partition())).or_default();
                let is_superseded = |other: &Event| discriminant(other) == discriminant(event);
                last.retain(|other| !matches!(&items[*other].body, Body::Event(other) if is_superseded(other)));
                last.push(index);
            }
            _ => {}
        }
    }
}

fn appended(items: &[Item], partition: TopicPartition) -> impl Iterator<Item = &RecordBatch> {
    items.iter().filter_map(move |item| match &item.body {
        Body::Event(Event::Appended(event)) if event.partition == partition => Some(&event.batch),
        _ => None,
    })
}

/// The base offsets of the batches to show. If `is_complete` is false, the range ends at the first gap on either side.
fn window(items: &[Item], partition: TopicPartition, offset: Offset, is_complete: bool) -> Range<Offset> {
    let mut ends: BTreeMap<Offset, Offset> = BTreeMap::new();
    for batch in appended(items, partition) {
        let end = ends.entry(batch.base_offset()).or_default();
        *end = batch.next_offset().max(*end);
    }
    let mut window = offset..offset;
    for (base, end) in ends.range(..=offset).rev().take(BATCHES + 1) {
        if !is_complete && *end < window.start {
            break;
        }
        window.start = *base;
    }
    let mut reached = ends
        .range(..offset)
        .next_back()
        .map_or(offset, |(_, end)| offset.max(*end));
    for (base, end) in ends.range(offset..).take(BATCHES + 1) {
        if !is_complete && *base > reached {
            break;
        }
        reached = reached.max(*end);
        window.end = base.next();
    }
    window
}

fn batch(batch: &RecordBatch, appended: f64, has_uids: bool) -> Batch {
    let uids = if has_uids { uids(batch) } else { Vec::new() };
    let label = match &uids[..] {
        [] => counted(batch.count().unsigned_abs().into(), "record"),
        [(_, uid)] => format!("uid {}", uid.0),
        [(_, first), (_, last)] => format!("uids {}, {}", first.0, last.0),
        [(_, first), .., (_, last)] => format!("uids {}, …, {}", first.0, last.0),
    };
    Batch {
        first: batch.base_offset().0,
        last: batch.last_offset().0,
        epoch: batch.leader_epoch().0,
        label,
        appended,
        removed: None,
        cause: None,
    }
}

impl Replica {
    fn change(&mut self, time: f64, interval: f64, change: impl FnOnce(&mut Replica)) {
        if self.log.ends.time.last().is_none_or(|last| time - last >= interval) {
            self.sample();
        }
        let before = self.ends;
        change(self);
        if self.ends != before || self.log.ends.time.is_empty() {
            self.pending = Some((time, self.ends));
        }
    }

    /// Adds the pending change to the log, replacing any sample with the same time.
    fn sample(&mut self) {
        let Some((at, ends)) = self.pending.take() else { return };
        let LogEnds {
            time,
            start,
            end,
            high_watermark,
            flushed,
        } = &mut self.log.ends;
        if time.last() != Some(&at) {
            time.push(at);
        }
        for (column, value) in [
            (start, ends.start),
            (end, ends.end),
            (high_watermark, ends.high_watermark),
            (flushed, ends.flushed),
        ] {
            column.truncate(time.len() - 1);
            column.push(value);
        }
    }

    fn apply(&mut self, time: f64, event: &Event) {
        self.ends.apply(event);
        match event {
            Event::Truncated(event) => self.cut(time, event.to, "truncated"),
            Event::LogRecovered(event) => self.cut(time, event.log_end_offset, "lost in a crash"),
            Event::LogStartRaised(event) => self.remove(time, "deleted", |batch| batch.last < event.to.0),
            _ => {}
        }
    }

    fn cut(&mut self, time: f64, end: Offset, cause: &str) {
        self.ends.cut(end);
        self.remove(time, cause, |batch| batch.last >= end.0);
    }

    fn remove(&mut self, time: f64, cause: &str, is_gone: impl Fn(&Batch) -> bool) {
        for batch in &mut self.log.batches {
            if batch.removed.is_none() && is_gone(batch) {
                (batch.removed, batch.cause) = (Some(time), Some(cause.to_owned()));
            }
        }
    }
}
