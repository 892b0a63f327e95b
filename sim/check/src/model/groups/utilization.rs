//! How busy a group's workers have been since the faults ended.
//!
//! A group lags either because something keeps records from its workers or because they have too much to do. Only the
//! first is the cluster's fault.

use core::time::Duration;

use broker_core::sorted::IndexedMap;
use broker_core::types::{NodeId, TopicPartition};
use sim_events::history::{At, SimTime};

use crate::model::clients::BUSY;
use crate::model::disturbances::slack;

#[derive(Default)]
pub(crate) struct Utilization {
    workers: IndexedMap<NodeId, Worker>,
    healed: Option<SimTime>,
    /// Whether processing of any record ever started.
    pub has_begun: bool,
    /// When a record was last finished for the first time.
    pub advanced: SimTime,
    /// When members were evicted while they were still processing their last poll.
    pub slow_polls: Vec<At>,
}

#[derive(Default)]
struct Worker {
    in_progress: u32,
    /// The start of the worker's current busy interval.
    since: SimTime,
    /// When an attempt last began.
    begun: SimTime,
    /// When an attempt last ended.
    ended: SimTime,
    /// Whether the worker is waiting to retry a failed record. This counts as busy, since it blocks other records.
    is_backing_off: bool,
    polled: SimTime,
    /// The partition of the latest record, and the number of consecutive records started there since the faults ended.
    run: Option<(TopicPartition, u64)>,
    period: Period,
}

/// A worker's activity since the faults ended, or since a later long pause such as a rebalance.
#[derive(Default)]
struct Period {
    start: SimTime,
    /// The total busy time, excluding the current interval.
    busy: Duration,
    /// The number of records started. This measures progress better than completions, since a `transform` finishes all
    /// records of a poll together.
    started: u64,
    last_started: SimTime,
}

impl Period {
    fn starting(start: SimTime) -> Period {
        Period {
            start,
            ..Period::default()
        }
    }
}

impl Worker {
    fn is_occupied(&self) -> bool {
        self.in_progress > 0 || self.is_backing_off
    }

    /// The fraction of its period in which the worker was busy, from 0 to 1.
    fn busy_fraction(&self, now: SimTime) -> f64 {
        let open = if self.is_occupied() {
            now.since(self.since)
        } else {
            Duration::ZERO
        };
        (self.period.busy + open).as_secs_f64() / now.since(self.period.start).as_secs_f64().max(1e-9)
    }
}

impl Utilization {
    /// A worker's records per second, if it is busy nearly all the time and not stuck on one record. `retrying` is the
    /// longest backoff allowed for one record.
    pub fn busy_rate(&self, node: NodeId, retrying: Duration, now: SimTime) -> Option<f64> {
        let worker = self.workers.get(&node)?;
        let period = &worker.period;
        if period.started <= 5 || worker.busy_fraction(now) < BUSY {
            return None;
        }
        // Allow a longer gap with more records in progress, because the records of a batch all start at once.
        let pace = period.last_started.since(period.start).div_f64(period.started as f64);
        let max_gap = (pace * (9 + worker.in_progress.max(1))).max(slack::TICK) + retrying;
        let rate = (period.started - 1) as f64 / now.since(period.start).as_secs_f64().max(1e-9);
        (now.since(period.last_started) <= max_gap).then_some(rate)
    }

    /// The partition of a worker's latest record, and how many of its records the worker has started in a row.
    pub fn run(&self, node: NodeId) -> Option<(TopicPartition, u64)> {
        self.workers.get(&node)?.run
    }

    /// When a worker last began a record, and how many it has in progress, if any.
    pub fn in_progress(&self, node: NodeId) -> Option<(SimTime, u32)> {
        let worker = self.workers.get(&node).filter(|worker| worker.in_progress > 0)?;
        Some((worker.begun, worker.in_progress))
    }

    /// Whether a worker has been working on its last poll for a while.
    pub fn is_in_long_poll(&self, node: NodeId, now: SimTime) -> bool {
        let worker = self.workers.get(&node);
        worker.is_some_and(|worker| worker.is_occupied() && now.since(worker.polled) > slack::TICK)
    }

    /// Whether a worker is in the middle of a record of this partition.
    pub fn is_processing(&self, node: NodeId, partition: TopicPartition) -> bool {
        let is_at_partition = self.run(node).is_some_and(|(current, _)| current == partition);
        is_at_partition && self.workers[&node].is_occupied()
    }

    pub(super) fn polled(&mut self, node: NodeId, now: SimTime) {
        let worker = self.workers.entry(node).or_default();
        worker.polled = now;
        worker.is_backing_off = false;
    }

    pub(super) fn begun(&mut self, node: NodeId, partition: TopicPartition, attempt: u32, now: SimTime) {
        self.has_begun = true;
        let worker = self.workers.entry(node).or_default();
        if !worker.is_occupied() {
            worker.since = now;
            if now.since(worker.ended) > slack::PROGRESS {
                worker.period = Period::starting(now);
            }
        }
        if worker.run.is_none_or(|(current, _)| current != partition) {
            worker.run = Some((partition, 0));
        }
        worker.in_progress += 1;
        worker.begun = now;
        let is_retry = worker.is_backing_off && attempt > 1;
        if self.healed.is_some() && !is_retry {
            worker.period.started += 1;
            worker.period.last_started = now;
            worker.run = worker.run.map(|(partition, count)| (partition, count + 1));
        }
    }

    pub(super) fn ended(&mut self, node: NodeId, now: SimTime, is_finished: bool) {
        let worker = self.workers.entry(node).or_default();
        worker.in_progress = worker.in_progress.saturating_sub(1);
        worker.is_backing_off = !is_finished;
        worker.ended = now;
        if self.healed.is_none() {
            return;
        }
        worker.period.busy += now.since(worker.since);
        worker.since = now;
    }

    pub(super) fn stopped(&mut self, node: NodeId) {
        self.workers.remove(&node);
    }

    /// Records the eviction of a running member, if it was slow. Half of `max.poll.interval.ms` since its poll returned
    /// counts as slow: the interval begins when the poll does, and the poll may wait for the other half.
    pub(super) fn evicted(&mut self, node: NodeId, poll_interval: Duration, at: At) {
        let is_slow = |worker: &Worker| worker.is_occupied() && at.time.since(worker.polled) >= poll_interval / 2;
        if self.healed.is_some() && self.workers.get(&node).is_some_and(is_slow) {
            self.slow_polls.push(at);
        }
    }

    pub(super) fn healed(&mut self, now: SimTime) {
        self.healed = Some(now);
        for worker in self.workers.values_mut() {
            worker.since = worker.since.max(now);
            worker.period = Period::starting(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use broker_core::types::{PartitionIndex, TopicId};

    use super::*;

    const NODE: NodeId = NodeId(301);
    const ORDERS: TopicPartition = TopicPartition {
        topic: TopicId(100),
        partition: PartitionIndex(0),
    };

    fn at(seconds: u64) -> SimTime {
        SimTime(seconds * 1_000_000_000)
    }

    /// The busy rate of a worker that starts a one-second record at each of `starts`, in seconds. The faults end at 10
    /// s.
    fn rate(starts: &[u64], now: u64) -> Option<f64> {
        let mut utilization = Utilization::default();
        utilization.begun(NODE, ORDERS, 1, at(1));
        utilization.ended(NODE, at(9), true);
        utilization.healed(at(10));
        for start in starts {
            utilization.begun(NODE, ORDERS, 1, at(*start));
            utilization.ended(NODE, at(start + 1), true);
        }
        utilization.begun(NODE, ORDERS, 1, at(starts[starts.len() - 1] + 1));
        utilization.busy_rate(NODE, Duration::ZERO, at(now))
    }

    #[test]
    fn work_counts_from_the_heal_or_the_last_long_pause() {
        assert_eq!(rate(&[10, 11, 12, 13, 14], 15), Some(1.0));
        assert_eq!(rate(&[10, 60, 61, 62, 63, 64], 65), Some(1.0));
        assert_eq!(rate(&[10, 11, 12, 13], 14), None, "too few records");
        assert_eq!(rate(&[10, 13, 16, 19, 22], 23), None, "mostly idle");
        assert_eq!(rate(&[10, 11, 12, 13, 14], 30), None, "stuck");
    }

    #[test]
    fn an_eviction_during_long_processing_is_a_slow_poll() {
        let lost = |healed: u64, begun: bool, now: u64| {
            let mut busy = Utilization::default();
            busy.healed(at(healed));
            busy.polled(NODE, at(10));
            if begun {
                busy.begun(NODE, ORDERS, 1, at(10));
            }
            busy.evicted(NODE, Duration::from_secs(5), At { step: 1, time: at(now) });
            busy.slow_polls.len()
        };
        assert_eq!(lost(1, true, 15), 1);
        assert_eq!(lost(1, true, 12), 0, "it had time");
        assert_eq!(lost(1, false, 15), 0, "it does nothing");
    }
}
