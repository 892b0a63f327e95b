//! Tracks a replica's offsets from its events.

use broker_core::sorted::{IndexedMap, sort};
use broker_core::trace::{Appended, Event, Flushed, HighWatermarkChanged};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::At;

#[derive(Clone, Copy, PartialEq, Default)]
pub(super) struct Ends {
    pub start: i64,
    pub end: i64,
    pub high_watermark: i64,
    pub flushed: i64,
}

/// The partition whose offsets an event changes on its node.
pub(super) fn log_of(event: &Event) -> Option<TopicPartition> {
    Some(match event {
        Event::Appended(event) => event.partition,
        Event::Truncated(event) => event.partition,
        Event::LogRecovered(event) => event.partition,
        Event::LogStartRaised(event) => event.partition,
        Event::Flushed(event) => event.partition,
        Event::HighWatermarkChanged(event) => event.partition,
        Event::BecameLeader(event) => event.partition,
        Event::BecameFollower(event) => event.partition,
        _ => return None,
    })
}

impl Ends {
    pub fn apply(&mut self, event: &Event) {
        match event {
            Event::Appended(event) => self.end = event.batch.next_offset().0,
            Event::Flushed(event) => self.flushed = event.end.0,
            Event::HighWatermarkChanged(event) => self.high_watermark = event.to.0,
            Event::BecameLeader(event) => {
                (self.end, self.high_watermark) = (event.epoch_start_offset.0, event.high_watermark.0);
            }
            Event::BecameFollower(event) => {
                (self.end, self.high_watermark) = (event.log_end_offset.0, event.high_watermark.0);
            }
            Event::Truncated(event) => self.cut(event.to),
            Event::LogRecovered(event) => {
                self.start = event.log_start_offset.0;
                self.cut(event.log_end_offset);
            }
            Event::LogStartRaised(event) => (self.start, self.end) = (event.to.0, self.end.max(event.to.0)),
            _ => {}
        }
    }

    pub fn cut(&mut self, Offset(end): Offset) {
        *self = Ends {
            start: self.start.min(end),
            end,
            high_watermark: self.high_watermark.min(end),
            flushed: self.flushed.min(end),
        };
    }
}

/// The latest skipped routine events that changed each replica's offsets.
#[derive(Default)]
pub(super) struct SkippedOffsets {
    /// Entries are never removed, since refilling a large map would be slow.
    replicas: IndexedMap<(NodeId, TopicPartition), Latest>,
    /// The replicas that have pending events.
    changed: Vec<(NodeId, TopicPartition)>,
}

#[derive(Default)]
struct Latest {
    is_changed: bool,
    appended: Option<(At, Appended)>,
    flushed: Option<(At, Flushed)>,
    high_watermark: Option<(At, HighWatermarkChanged)>,
}

impl SkippedOffsets {
    pub fn is_empty(&self) -> bool {
        self.changed.is_empty()
    }

    #[inline]
    pub fn note(&mut self, at: At, node: NodeId, event: &Event) {
        let Some(partition) = log_of(event) else { return };
        let latest = self.replicas.entry((node, partition)).or_default();
        if !core::mem::replace(&mut latest.is_changed, true) {
            self.changed.push((node, partition));
        }
        match event {
            Event::Appended(event) => latest.appended = Some((at, event.clone())),
            Event::Flushed(event) => latest.flushed = Some((at, event.clone())),
            Event::HighWatermarkChanged(event) => latest.high_watermark = Some((at, event.clone())),
            _ => unreachable!("other changes of a log are not routine, so they are never skipped"),
        }
    }

    /// Takes all pending events, sorted by replica.
    pub fn drain(&mut self) -> impl Iterator<Item = (At, NodeId, Event)> {
        sort(&mut self.changed);
        self.changed.drain(..).flat_map(|key @ (node, _)| {
            let latest = self.replicas.get_mut(&key).map(core::mem::take).unwrap_or_default();
            let events = [
                latest.appended.map(|(at, event)| (at, node, Event::Appended(event))),
                latest.flushed.map(|(at, event)| (at, node, Event::Flushed(event))),
                latest
                    .high_watermark
                    .map(|(at, event)| (at, node, Event::HighWatermarkChanged(event))),
            ];
            events.into_iter().flatten()
        })
    }
}
