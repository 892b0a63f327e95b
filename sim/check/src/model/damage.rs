//! Damage: the harm done by data loss, an offset reset or a topic recreation, with its cause and extent.
//!
//! The model records damage on the affected partition. A rule describes the damage that would explain its finding as an
//! [`Extent`], and calls [`Partition::excuse`] to see whether there is any. So a loss excuses nothing in another log,
//! producer, group, offset range or period.

use core::ops::Range;

use broker_core::types::{NodeId, Offset, ProducerId};
use sim_events::history::SimTime;

use super::Partition;
use super::disturbances::slack;
use crate::verdict::Classification;

/// The end of an offset range that has no upper bound yet.
pub(crate) const NO_END: Offset = Offset(i64::MAX);
const ONGOING: SimTime = SimTime(u64::MAX);

/// The kind of damage. Each variant documents what its [`Extent`] covers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Harm {
    /// Committed records were lost. Extent: their offsets, at the time of the loss.
    LostRecords,
    /// One producer's batches and markers were lost, and with them the leader's state for it. Extent: the producer and
    /// the offsets, at the time of the loss.
    LostBatches,
    /// A transaction is open again because its marker was lost. Extent: its producer and its remaining offsets.
    LostMarker,
    /// A node has a transaction's records but not its marker. Extent: from the first record to the producer's next
    /// marker.
    MissedMarker,
    /// In `__transaction_state`: the coordinator has lost track of who holds the epochs of a producer id. Extent: until
    /// it completes a transaction in an epoch that the loss did not affect.
    LostTransactionState,
    /// In `__transaction_state`: a deposed coordinator rejected a request. Extent: the producer id, at that time.
    StaleRefusal,
    /// In the offsets topic: a group's records were lost. Extent: the group, at the time of the loss.
    LostGroupState,
    /// A group's commits for this partition were lost. Extent: the offsets that only they covered, at the time of the
    /// loss.
    LostCommits,
    /// A reset, an expiry or a stray transactional commit moved a group's position. Extent: the offsets that it moved
    /// over, at that time.
    Displaced,
    /// A reset moved a group forward, so work that it had done in an aborted transaction is not redone. Extent: the
    /// skipped offsets, at that time.
    PassedOver,
    /// A group member seeked backwards. Extent: the offsets crossed, at that time.
    Rewound,
    /// Nodes may confuse the partition with one of a deleted topic. Extent: from the deletion until they know the new
    /// topic.
    Recreated,
    /// A member owns the partition only because it owned the same one of a deleted topic. Extent: that node, until it
    /// gives the partition up.
    KeptByName,
    /// A node got OUT_OF_ORDER_SEQUENCE_NUMBER, for a reason that also occurs in Kafka. Extent: that node, at that
    /// time.
    RefusedSequence,
    /// A batch was too large, and its producer may have split it. Extent: that time.
    SplitBatch,
    /// A replica stayed in the ELR when a reassignment dropped it. Extent: that node, until it catches up, leads or can
    /// no longer be elected.
    DroppedEligible,
    /// A restart recovered records that had been truncated. Extent: that node and their offsets, until it truncates
    /// them again.
    StaleRecords,
    /// A recovered epoch cache contradicts its log. Extent: that node and its followers, from the first affected batch
    /// on, until they truncate it.
    StaleEpochs,
}

/// The scope of recorded damage, or of the damage that a finding needs. Unset fields match anything.
#[derive(Clone, Debug)]
pub(crate) struct Extent {
    harm: Harm,
    producer: Option<ProducerId>,
    /// The group's index in the model.
    group: Option<usize>,
    node: Option<NodeId>,
    pub offsets: Range<Offset>,
    from: SimTime,
    pub until: SimTime,
}

#[derive(Debug)]
pub(crate) struct Damage {
    /// The classification of findings that this damage explains: a violation if Kafka does not allow the damage itself.
    cause: Classification,
    pub extent: Extent,
}

impl Harm {
    pub fn during(self, from: SimTime, until: SimTime) -> Extent {
        Extent {
            harm: self,
            producer: None,
            group: None,
            node: None,
            offsets: Offset::ZERO..NO_END,
            from,
            until,
        }
    }

    pub fn since(self, from: SimTime) -> Extent {
        self.during(from, ONGOING)
    }

    /// Damage that has not ended.
    pub fn ongoing(self) -> Extent {
        self.since(ONGOING)
    }

    pub fn over(self, offsets: Range<Offset>) -> Extent {
        self.since(SimTime(0)).over(offsets)
    }

    pub fn at(self, offset: Offset) -> Extent {
        self.since(SimTime(0)).at(offset)
    }
}

impl Extent {
    pub fn over(self, offsets: Range<Offset>) -> Extent {
        Extent { offsets, ..self }
    }

    pub fn at(self, offset: Offset) -> Extent {
        self.over(offset..Offset(offset.0.saturating_add(1)))
    }

    pub fn producer(mut self, producer: impl Into<Option<ProducerId>>) -> Extent {
        self.producer = producer.into();
        self
    }

    pub fn group(mut self, group: usize) -> Extent {
        self.group = Some(group);
        self
    }

    pub fn node(mut self, node: impl Into<Option<NodeId>>) -> Extent {
        self.node = node.into();
        self
    }

    fn overlaps(&self, other: &Extent) -> bool {
        fn agree<T: PartialEq>(one: Option<T>, other: Option<T>) -> bool {
            one.is_none() || other.is_none() || one == other
        }
        self.harm == other.harm
            && agree(self.producer, other.producer)
            && agree(self.group, other.group)
            && agree(self.node, other.node)
            && self.offsets.start.max(other.offsets.start) < self.offsets.end.min(other.offsets.end)
            && self.from.max(other.from) <= self.until.min(other.until)
    }

    /// Whether `next` can be merged into this extent: it has the same subject, and starts within or right after these
    /// offsets and within a tick.
    fn is_continued_by(&self, next: &Extent) -> bool {
        (self.harm, self.producer, self.group, self.node) == (next.harm, next.producer, next.group, next.node)
            && (self.offsets.start..=self.offsets.end).contains(&next.offsets.start)
            && self.from <= next.from
            && (next.from <= self.until || next.from.since(self.until) < slack::TICK)
    }
}

impl Partition {
    /// The damage that overlaps `extent`, newest first.
    pub fn damage_in(&self, extent: Extent) -> impl Iterator<Item = &Damage> {
        self.damage
            .iter()
            .rev()
            .filter(move |damage| damage.extent.overlaps(&extent))
    }

    /// Classifies a finding that only damage within `extent` can explain.
    pub fn excuse(&self, extent: Extent) -> Classification {
        Classification::any(self.damage_in(extent).map(|damage| damage.cause.clone()))
    }

    /// Whether any damage overlaps `extent`. For rules that must skip damaged data.
    pub fn is_damaged(&self, extent: Extent) -> bool {
        self.damage_in(extent).next().is_some()
    }

    pub(super) fn record_damage(&mut self, cause: impl Into<Classification>, extent: Extent) {
        if extent.offsets.is_empty() {
            return;
        }
        let cause = cause.into();
        match self
            .damage
            .iter_mut()
            .rfind(|damage| damage.extent.is_continued_by(&extent) && damage.cause == cause)
        {
            Some(Damage { extent: known, .. }) => {
                known.offsets.end = known.offsets.end.max(extent.offsets.end);
                known.until = known.until.max(extent.until);
            }
            None => self.damage.push(Damage { cause, extent }),
        }
    }

    /// Ends the damage that overlaps `extent`.
    pub(super) fn end_damage(&mut self, extent: Extent, now: SimTime) {
        self.damage_mut(extent).for_each(|extent| extent.until = now);
    }

    pub(super) fn damage_mut(&mut self, extent: Extent) -> impl Iterator<Item = &mut Extent> {
        self.damage
            .iter_mut()
            .map(|damage| &mut damage.extent)
            .filter(move |known| known.overlaps(&extent))
    }
}
