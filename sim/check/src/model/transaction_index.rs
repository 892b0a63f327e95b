//! The transactions of one committed log, as its batches and markers show them.

use broker_core::packed_vec::{Row, Values};
use broker_core::sorted::{SortedMap, partition_point_near_end};
use broker_core::types::{Offset, ProducerEpoch, ProducerId};
use sim_events::history::Decision;

use crate::model::replica_log::{Batch, ProducerInfo};

/// The transaction status of a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Status {
    /// The record is not transactional.
    Plain,
    /// No marker is committed yet.
    Open,
    Ended(Decision),
}

impl Status {
    pub const COMMITTED: Status = Status::Ended(Decision::Commit);
    pub const ABORTED: Status = Status::Ended(Decision::Abort);

    /// Whether the record has taken effect: it is not transactional, or its transaction committed.
    pub fn is_effective(self) -> bool {
        matches!(self, Status::Plain | Status::COMMITTED)
    }
}

impl Row for Status {
    #[inline]
    fn write(self, values: &mut Vec<i64>) {
        values.push(match self {
            Status::Plain => 0,
            Status::Open => 1,
            Status::COMMITTED => 2,
            Status::ABORTED => 3,
        });
    }

    #[inline]
    fn read(values: &mut Values<'_>) -> Status {
        [Status::Plain, Status::Open, Status::COMMITTED, Status::ABORTED][values.number() as usize]
    }
}

/// The transactional batches of a producer between two of its markers.
pub(crate) struct Span {
    pub producer: ProducerId,
    /// The producer epoch of the first batch.
    pub epoch: ProducerEpoch,
    /// The offset of the first record.
    pub first: Offset,
    /// The indexes of the batches in the committed log.
    pub batches: Vec<usize>,
    pub end: Option<Marker>,
}

#[derive(Clone, Copy)]
pub(crate) struct Marker {
    pub offset: Offset,
    pub epoch: ProducerEpoch,
    pub decision: Decision,
}

#[derive(Default)]
pub(crate) struct TransactionIndex {
    /// All spans, ordered by first offset. The other fields hold indexes into this list.
    spans: Vec<Span>,
    open: Vec<usize>,
    /// The ended spans with their marker offsets, in offset order.
    ended: Vec<(Offset, usize)>,
    producers: SortedMap<ProducerId, Producer>,
}

#[derive(Default)]
struct Producer {
    spans: Vec<usize>,
    /// All of the producer's markers, including those that ended no span.
    markers: Vec<Marker>,
}

impl TransactionIndex {
    /// Whether the log has neither a transactional batch nor a marker.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    /// Adds the transactional batch that has this index in the committed log.
    pub fn add(&mut self, index: usize, batch: &Batch, producer_info: ProducerInfo) {
        let producer = self.producers.entry(producer_info.producer).or_default();
        match producer.spans.last().map(|last| &mut self.spans[*last]) {
            Some(span) if span.end.is_none() => span.batches.push(index),
            _ => {
                producer.spans.push(self.spans.len());
                self.open.push(self.spans.len());
                self.spans.push(Span {
                    producer: producer_info.producer,
                    epoch: producer_info.epoch,
                    first: batch.base,
                    batches: vec![index],
                    end: None,
                });
            }
        }
    }

    /// Adds a marker, and returns the span that it ends.
    pub fn end(&mut self, producer: ProducerId, marker: Marker) -> Option<&Span> {
        let producer = self.producers.entry(producer).or_default();
        producer.markers.push(marker);
        let index = *producer.spans.last().filter(|last| self.spans[**last].end.is_none())?;
        self.spans[index].end = Some(marker);
        self.open.retain(|open| *open != index);
        self.ended.push((marker.offset, index));
        Some(&self.spans[index])
    }

    /// Every span, ordered by first offset.
    pub fn spans(&self) -> &[Span] {
        &self.spans
    }

    /// The spans without a marker, oldest first.
    pub fn open(&self) -> impl Iterator<Item = &Span> {
        self.open.iter().map(|index| &self.spans[*index])
    }

    /// The spans that begin below `end` and have no marker below it.
    pub fn unstable(&self, end: Offset) -> impl Iterator<Item = &Span> {
        let later = &self.ended[partition_point_near_end(&self.ended, |(marker, _)| *marker < end)..];
        let spans = later.iter().map(|(_, index)| &self.spans[*index]).chain(self.open());
        spans.filter(move |span| span.first < end)
    }

    /// The last stable offset of a log that starts at 0 and has this high watermark.
    pub fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let firsts = self.unstable(high_watermark).map(|span| span.first);
        firsts.fold(high_watermark, Offset::min)
    }

    /// The producer's span that covers `offset`, counting from its first record to its marker.
    pub fn span_at(&self, producer: ProducerId, offset: Offset) -> Option<&Span> {
        let spans = &self.producers.get(&producer)?.spans;
        let count = partition_point_near_end(spans, |index| self.spans[*index].first <= offset);
        let span = &self.spans[*spans[..count].last()?];
        span.end.is_none_or(|marker| offset <= marker.offset).then_some(span)
    }

    /// The markers of a producer below `end`, oldest first.
    pub fn markers(&self, producer: ProducerId, end: Offset) -> &[Marker] {
        let markers = self.producers.get(&producer).map_or(&[][..], |of| &of.markers);
        &markers[..partition_point_near_end(markers, |marker| marker.offset < end)]
    }
}
