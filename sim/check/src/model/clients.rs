//! Which consumers cannot continue, and how much each has read since the faults ended.

use core::time::Duration;

use broker_core::protocol::ErrorCode;
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::types::{NodeId, TopicPartition};
use sim_events::history::{At, ConsumerFailure, PolledRecord, SimTime};

use crate::verdict::Clause;

/// The fraction of its time that a consumer must spend processing to count as limited by its work.
pub(crate) const BUSY: f64 = 0.75;

#[derive(Default)]
pub(crate) struct Clients {
    pub failed: SortedMap<NodeId, Failed>,
    /// The number of records that each consumer received from each partition since the heal, and when it received the
    /// last.
    read: IndexedMap<NodeId, SortedMap<TopicPartition, (u64, SimTime)>>,
    /// When each consumer last received records, and how many.
    last_polls: IndexedMap<NodeId, (SimTime, u32)>,
    healed: Option<SimTime>,
}

/// A consumer that cannot continue by itself.
pub(crate) struct Failed {
    pub at: At,
    pub failure: ConsumerFailure,
    /// Whether this is a static member that came back before its previous session had ended, and may try again.
    pub is_early: bool,
    /// The clause under which the consumer was fenced, if Kafka allows that.
    pub fenced_by: Option<Clause>,
}

impl Clients {
    /// Records a consumer's failure. `has_unique_instance` means that no other consumer has its instance id.
    /// `reason_to_fence` is set if fencing is excused, as when one of its joins got no response.
    pub fn fail(
        &mut self,
        at: At,
        node: NodeId,
        failure: &ConsumerFailure,
        has_unique_instance: bool,
        reason_to_fence: Option<Clause>,
    ) {
        let failed = self.failed.entry(node).or_insert_with(|| Failed {
            at,
            failure: failure.clone(),
            is_early: false,
            fenced_by: None,
        });
        if let ConsumerFailure::JoinRejected(_, error) = failure {
            (failed.at, failed.failure) = (at, failure.clone());
            failed.is_early |= has_unique_instance && *error == ErrorCode::UnreleasedInstanceId;
            if has_unique_instance && *error == ErrorCode::FencedInstanceId {
                failed.fenced_by = failed.fenced_by.or(reason_to_fence);
            }
        }
    }

    /// Clears a consumer's failure for this partition, because it has a position again.
    pub fn has_position(&mut self, node: NodeId, partition: TopicPartition) {
        if let Some(ConsumerFailure::NoPosition(of) | ConsumerFailure::LogTruncated(of, _)) =
            self.failed.get(&node).map(|failed| &failed.failure)
            && *of == partition
        {
            self.failed.remove(&node);
        }
    }

    /// Records that a poll returned these records of one partition.
    pub fn polled(&mut self, node: NodeId, records: &[PolledRecord], now: SimTime) {
        let poll = self.last_polls.entry(node).or_default();
        if poll.0 != now {
            *poll = (now, 0);
        }
        poll.1 += records.len() as u32;
        if self.healed.is_some() {
            let (count, last) = self
                .read
                .entry(node)
                .or_default()
                .entry(records[0].partition)
                .or_default();
            (*count, *last) = (*count + records.len() as u64, now);
        }
    }

    pub fn healed(&mut self, now: SimTime) {
        self.healed = Some(now);
    }

    /// How many records a consumer reads per second, if it spends most of its time processing them.
    pub fn busy_rate(&self, node: NodeId, processing: Duration, now: At) -> Option<f64> {
        let (polled, records) = *self.last_polls.get(&node)?;
        if now.time.since(polled) < processing.saturating_mul(records) {
            return Some(1.0 / processing.as_secs_f64());
        }
        let read = self.read.get(&node)?.values().map(|(count, _)| count).sum::<u64>() as f64;
        let seconds = now.time.since(self.healed?).as_secs_f64();
        (read * processing.as_secs_f64() >= BUSY * seconds).then_some(read / seconds)
    }

    /// How many records a consumer has received from each partition since the faults ended.
    pub fn received(&self, node: NodeId) -> impl Iterator<Item = (TopicPartition, u64)> {
        let partitions = self.read.get(&node).into_iter().flatten();
        partitions.map(|(partition, (records, _))| (*partition, *records))
    }

    /// Whether a consumer has received records from a partition in the second half of the time since the faults ended.
    pub fn is_progressing(&self, node: NodeId, partition: TopicPartition, now: At) -> bool {
        let read = self.read.get(&node).and_then(|read| read.get(&partition));
        read.zip(self.healed)
            .is_some_and(|((_, last), healed)| last.since(healed) >= now.time.since(healed) / 2)
    }

    /// Whether a consumer failed through no fault of the cluster. FENCED_INSTANCE_ID counts only if a clause allows it,
    /// since the coordinator may have wrongly forgotten the member.
    pub fn has_failed_by_itself(&self, node: NodeId) -> bool {
        self.failed.get(&node).is_some_and(|failed| {
            failed.fenced_by.is_some()
                || !matches!(
                    failed.failure,
                    ConsumerFailure::JoinRejected(_, ErrorCode::FencedInstanceId)
                )
        })
    }
}

#[cfg(test)]
mod tests {
    use broker_core::types::{LeaderEpoch, Offset, TopicId};

    use super::*;

    #[test]
    fn a_consumer_gets_on_where_it_has_had_records_lately() {
        let node = NodeId(201);
        let of = |index| TopicPartition::new(TopicId(100), index);
        let record = |index| PolledRecord {
            partition: of(index),
            offset: Offset(0),
            leader_epoch: LeaderEpoch(0),
            uid: None,
            fingerprint: 0,
            is_probe: false,
        };
        let time = |seconds: u64| SimTime(seconds * 1_000_000_000);
        let now = At {
            step: 9,
            time: time(30),
        };
        let mut clients = Clients::default();
        clients.polled(node, &[record(0)], time(5));
        clients.healed(time(10));
        assert!(
            !clients.is_progressing(node, of(0), now),
            "what was before the heal does not count"
        );
        clients.polled(node, &[record(0), record(0)], time(15));
        clients.polled(node, &[record(1)], time(15));
        clients.polled(node, &[record(1)], time(22));
        assert!(!clients.is_progressing(node, of(0), now) && clients.is_progressing(node, of(1), now));
        let rate = |seconds| clients.busy_rate(node, Duration::from_secs(seconds), now);
        assert_eq!((rate(5), rate(1)), (Some(0.2), None), "four records in twenty seconds");
    }
}
