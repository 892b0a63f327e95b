//! Damage: what a loss, a reset or a recreation has harmed, with its cause and its extent.
//!
//! The model records damage on the partition that it affects. A rule describes the damage that would explain its
//! finding, as an [`Extent`], and asks [`Partition::excuse`] whether there is any. So a loss excuses nothing about
//! another log, producer or group, about other offsets, or at another time.

use core::ops::Range;

use broker_core::types::{NodeId, Offset, ProducerId};
use sim_events::history::SimTime;

use super::Partition;
use super::disturbances::slack;
use crate::verdict::Ruling;

/// The end of offsets that have no upper bound yet.
pub(crate) const NO_END: Offset = Offset(i64::MAX);
const ONGOING: SimTime = SimTime(u64::MAX);

/// What was damaged. Each variant says how far its damage extends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Harm {
    /// Committed records are gone: their offsets, at the time of the loss.
    LostRecords,
    /// The same for the batches and markers of one producer, and so for what the leader knew of it.
    LostBatches,
    /// A transaction is open again because its marker is gone: its producer, and the offsets that are left of it.
    LostMarker,
    /// A node has records of a transaction but not its marker: from the first record to the producer's next marker.
    MissedMarker,
    /// In `__transaction_state`: the coordinator has lost track of who has the epochs of a producer id, until it
    /// completes a transaction in a sound epoch.
    LostTransactionState,
    /// In `__transaction_state`: a deposed coordinator refused a request of a producer id, at that time.
    StaleRefusal,
    /// In the offsets topic: records of a group are gone, at the time of the loss.
    LostGroupState,
    /// A group's commits for this partition are gone: the offsets that only they covered, at the time of the loss.
    LostCommits,
    /// A reset, an expiry or a stray transactional commit moved a group over these offsets, at that time.
    Displaced,
    /// A reset moved a group forward over these offsets, at that time. What it had done there in an aborted transaction
    /// is not done again.
    PassedOver,
    /// A member of a group went back over these offsets with a seek, at that time.
    Sought,
    /// Nodes may confuse the partition with one of a deleted topic: from the deletion until they know the new topic.
    Recreated,
    /// A member owns the partition only because it had that of a deleted topic: that node, until it gives it up.
    KeptByName,
    /// A node was told that its sequence numbers are out of order, for a cause that Kafka has too, at that time.
    RefusedSequence,
    /// A batch was too large, and its producer may have split it, at that time.
    SplitBatch,
    /// A replica stayed in the ELR when a reassignment dropped it: that node, until it catches up, leads or can no
    /// longer be elected.
    DroppedEligible,
    /// A restart recovered truncated records: that node and their offsets, until it truncates them again.
    StaleRecords,
    /// A recovered epoch cache contradicts its log: that node and those that follow it, from the first such batch on,
    /// until they truncate it.
    StaleEpochs,
}

/// How far damage extends, or where a finding needs it. What is not set is not restricted.
#[derive(Clone, Debug)]
pub(crate) struct Extent {
    harm: Harm,
    producer: Option<ProducerId>,
    /// Its index in the model.
    group: Option<usize>,
    node: Option<NodeId>,
    pub offsets: Range<Offset>,
    from: SimTime,
    pub until: SimTime,
}

#[derive(Debug)]
pub(crate) struct Damage {
    /// The ruling on what it explains: a violation if Kafka does not allow the damage itself.
    cause: Ruling,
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

    /// Whether `next` is more of the same: it starts within these offsets or at their end, and within a tick.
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

    /// The ruling on a finding that only damage within `extent` explains.
    pub fn excuse(&self, extent: Extent) -> Ruling {
        Ruling::any(self.damage_in(extent).map(|damage| damage.cause.clone()))
    }

    /// For a rule that cannot judge what is damaged.
    pub fn is_damaged(&self, extent: Extent) -> bool {
        self.damage_in(extent).next().is_some()
    }

    pub(super) fn record_damage(&mut self, cause: impl Into<Ruling>, extent: Extent) {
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
