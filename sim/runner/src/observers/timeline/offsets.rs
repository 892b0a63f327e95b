//! A replica's offsets, as its facts tell them.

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

/// The partition whose offsets a fact changes on its node.
pub(super) fn log_of(event: &Event) -> Option<TopicPartition> {
    Some(match event {
        Event::Appended(fact) => fact.partition,
        Event::Truncated(fact) => fact.partition,
        Event::LogRecovered(fact) => fact.partition,
        Event::LogStartRaised(fact) => fact.partition,
        Event::Flushed(fact) => fact.partition,
        Event::HighWatermarkChanged(fact) => fact.partition,
        Event::BecameLeader(fact) => fact.partition,
        Event::BecameFollower(fact) => fact.partition,
        _ => return None,
    })
}

impl Ends {
    pub fn apply(&mut self, event: &Event) {
        match event {
            Event::Appended(fact) => self.end = fact.batch.next_offset().0,
            Event::Flushed(fact) => self.flushed = fact.end.0,
            Event::HighWatermarkChanged(fact) => self.high_watermark = fact.to.0,
            Event::BecameLeader(fact) => {
                (self.end, self.high_watermark) = (fact.epoch_start_offset.0, fact.high_watermark.0);
            }
            Event::BecameFollower(fact) => {
                (self.end, self.high_watermark) = (fact.log_end_offset.0, fact.high_watermark.0);
            }
            Event::Truncated(fact) => self.cut(fact.to),
            Event::LogRecovered(fact) => {
                self.start = fact.log_start_offset.0;
                self.cut(fact.log_end_offset);
            }
            Event::LogStartRaised(fact) => (self.start, self.end) = (fact.to.0, self.end.max(fact.to.0)),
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

/// The latest routine facts that changed each replica's offsets, and that the timeline has skipped.
#[derive(Default)]
pub(super) struct SkippedOffsets {
    /// A replica keeps its entry, since filling a large map again would be slow.
    replicas: IndexedMap<(NodeId, TopicPartition), Latest>,
    /// The replicas that have any facts.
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
            Event::Appended(fact) => latest.appended = Some((at, fact.clone())),
            Event::Flushed(fact) => latest.flushed = Some((at, fact.clone())),
            Event::HighWatermarkChanged(fact) => latest.high_watermark = Some((at, fact.clone())),
            _ => unreachable!("other changes of a log are not routine, so they are never skipped"),
        }
    }

    /// Takes all facts, in the order of their replicas.
    pub fn drain(&mut self) -> impl Iterator<Item = (At, NodeId, Event)> {
        sort(&mut self.changed);
        self.changed.drain(..).flat_map(|key @ (node, _)| {
            let latest = self.replicas.get_mut(&key).map(core::mem::take).unwrap_or_default();
            let facts = [
                latest.appended.map(|(at, fact)| (at, node, Event::Appended(fact))),
                latest.flushed.map(|(at, fact)| (at, node, Event::Flushed(fact))),
                latest
                    .high_watermark
                    .map(|(at, fact)| (at, node, Event::HighWatermarkChanged(fact))),
            ];
            facts.into_iter().flatten()
        })
    }
}
