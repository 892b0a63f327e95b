//! How busy a group's workers have been since the faults ended.
//!
//! A group lags either because something keeps records from its workers or because they have too much to do. Only the
//! first is the cluster's fault.

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, TopicPartition};

use crate::history::{At, SimTime};

#[derive(Default)]
pub(crate) struct Utilization {
    workers: SortedMap<NodeId, Worker>,
    /// How many records of each partition were finished, and when the last one was.
    finished: SortedMap<TopicPartition, (u64, SimTime)>,
    healed: Option<SimTime>,
    /// Whether processing of any record ever started.
    pub has_begun: bool,
    /// When members were evicted while they were still processing their last poll.
    pub slow_polls: Vec<At>,
}

#[derive(Default)]
struct Worker {
    in_progress: u32,
    /// Since when it has had records in progress.
    since: SimTime,
    /// Its busy time before that.
    busy: Duration,
    polled: SimTime,
    /// Since when it has been waiting to try a failed record again. That keeps it from other records, as work does.
    backing_off: Option<SimTime>,
}

impl Utilization {
    /// The share of the time that a worker was busy, from 0 to 1.
    pub fn share(&self, node: NodeId, now: SimTime) -> f64 {
        let Some((worker, healed)) = self.workers.get(&node).zip(self.healed) else {
            return 0.0;
        };
        let open = if worker.in_progress > 0 {
            now.since(worker.since)
        } else {
            Duration::ZERO
        };
        (worker.busy + open).as_secs_f64() / now.since(healed).as_secs_f64().max(1e-9)
    }

    /// Whether several records of a partition were finished, and the last one recently for that pace.
    pub fn makes_progress(&self, partition: TopicPartition, now: SimTime) -> bool {
        let Some((&(count, last), healed)) = self.finished.get(&partition).zip(self.healed) else {
            return false;
        };
        count >= 5 && now.0 - last.0 <= (10 * ((last.0 - healed.0) / count)).max(1_000_000_000)
    }

    /// Whether progress is so slow that all of it may have come from one fetch, which a consumer drains before it turns
    /// to its other partitions.
    pub fn may_be_in_one_fetch(&self, partition: TopicPartition, now: SimTime) -> bool {
        self.makes_progress(partition, now) && self.finished[&partition].0 < 100
    }

    /// How many records of these partitions were finished per second.
    pub fn rate(&self, partitions: impl Iterator<Item = TopicPartition>, now: SimTime) -> f64 {
        let Some(healed) = self.healed else { return 0.0 };
        let finished: u64 = partitions.filter_map(|of| Some(self.finished.get(&of)?.0)).sum();
        finished as f64 / now.since(healed).as_secs_f64().max(1e-9)
    }

    pub(super) fn polled(&mut self, node: NodeId, now: SimTime) {
        let worker = self.workers.entry(node).or_default();
        worker.polled = now;
        worker.backing_off = None;
    }

    pub(super) fn begun(&mut self, node: NodeId, now: SimTime) {
        self.has_begun = true;
        let worker = self.workers.entry(node).or_default();
        if worker.in_progress == 0 {
            let start = worker.backing_off.take().unwrap_or(now);
            worker.since = start.max(self.healed.unwrap_or_default());
        }
        worker.in_progress += 1;
    }

    pub(super) fn ended(&mut self, node: NodeId, partition: TopicPartition, now: SimTime, is_finished: bool) {
        let worker = self.workers.entry(node).or_default();
        worker.in_progress = worker.in_progress.saturating_sub(1);
        worker.backing_off = (!is_finished).then_some(now);
        if worker.in_progress == 0 && self.healed.is_some() {
            worker.busy += now.since(worker.since);
        }
        if is_finished && self.healed.is_some() {
            let (count, last) = self.finished.entry(partition).or_default();
            (*count, *last) = (*count + 1, now);
        }
    }

    pub(super) fn stopped(&mut self, node: NodeId) {
        self.workers.remove(&node);
    }

    /// A running member was removed. `max.poll.interval.ms` counts from the start of a poll, which may wait for records
    /// for half of it.
    pub(super) fn evicted(&mut self, node: NodeId, poll_interval: Duration, at: At) {
        let is_slow = |worker: &Worker| {
            (worker.in_progress > 0 || worker.backing_off.is_some())
                && at.time.since(worker.polled) >= poll_interval / 2
        };
        if self.healed.is_some() && self.workers.get(&node).is_some_and(is_slow) {
            self.slow_polls.push(at);
        }
    }

    pub(super) fn healed(&mut self, now: SimTime) {
        self.healed = Some(now);
        for worker in self.workers.values_mut() {
            worker.since = worker.since.max(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use broker_core::types::TopicId;

    use super::*;

    const NODE: NodeId = NodeId(301);

    fn at(seconds: u64) -> SimTime {
        SimTime(seconds * 1_000_000_000)
    }

    #[test]
    fn work_counts_from_the_heal_on() {
        let partition = TopicPartition::new(TopicId(100), 0);
        let mut busy = Utilization::default();
        busy.begun(NODE, at(1));
        busy.ended(NODE, partition, at(5), true);
        busy.begun(NODE, at(8));
        busy.healed(at(10));
        busy.begun(NODE, at(11));
        busy.ended(NODE, partition, at(12), true);
        busy.ended(NODE, partition, at(14), true);
        busy.begun(NODE, at(18));
        assert!((busy.share(NODE, at(20)) - 0.6).abs() < 1e-9, "four seconds, then two");
        let rate = |partition| busy.rate(core::iter::once(partition), at(20));
        assert!((rate(partition) - 0.2).abs() < 1e-9);
        assert_eq!(rate(TopicPartition::new(TopicId(100), 1)), 0.0);
        assert_eq!(busy.finished.get(&partition).map(|of| of.0), Some(2));
        busy.ended(NODE, partition, at(20), false);
        assert_eq!(
            busy.finished.get(&partition).map(|of| of.1),
            Some(at(14)),
            "it will be tried again"
        );
        busy.stopped(NODE);
        assert_eq!(busy.share(NODE, at(20)), 0.0);
    }

    #[test]
    fn an_eviction_during_long_processing_is_a_slow_poll() {
        let lost = |healed: u64, begun: bool, now: u64| {
            let mut busy = Utilization::default();
            busy.healed(at(healed));
            busy.polled(NODE, at(10));
            if begun {
                busy.begun(NODE, at(10));
            }
            busy.evicted(NODE, Duration::from_secs(5), At { step: 1, time: at(now) });
            busy.slow_polls.len()
        };
        assert_eq!(lost(1, true, 15), 1);
        assert_eq!(lost(1, true, 12), 0, "it had time");
        assert_eq!(lost(1, false, 15), 0, "it does nothing");
    }
}
