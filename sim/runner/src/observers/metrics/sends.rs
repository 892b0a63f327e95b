//! Measures write outages: how long the partitions of each topic accept no writes.

use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::types::{NodeId, PartitionIndex, TopicName, TopicPartition};
use sim_check::delays::GRACE;
use sim_check::view::View;
use sim_events::history::{SendsOk, SentRecord, SimTime, TransactionStep, Uid};

use super::gaps::Gaps;
use super::steps::SECOND;

/// Failed sends belong to one outage unless they are separated by a write, or by more idle time than this.
const IDLE: u64 = 10 * SECOND;
/// Sends within this time of a topic's first write may still be waiting for a leader, since a new topic's partitions do
/// not all get one at once.
const NEW_TOPIC: u64 = SECOND;

/// Tracks how long each topic's sends wait. The start time of each send comes from the model.
#[derive(Default)]
pub(super) struct Sends {
    topics: IndexedMap<TopicName, TopicSends>,
    transactions: SortedMap<NodeId, OpenTransaction>,
}

/// A producer's open transaction. The producer sends nothing while the transaction is ending, so that wait counts as an
/// outage too.
#[derive(Default)]
struct OpenTransaction {
    topics: SortedSet<TopicName>,
    ending_since: Option<SimTime>,
}

/// The sends to one topic.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct TopicSends {
    /// The number of records sent by each node.
    pub senders: SortedMap<NodeId, u64>,
    /// Whether the topic received only retries or dead letters.
    pub has_only_copies: bool,
    pub last_sent: SimTime,
    /// The start and the end of each outage in which sends failed, or a transaction was slow to end.
    pub failed_outages: SortedMap<SimTime, SimTime>,
    /// The period in which the earliest sends waited for their partitions' first writes.
    pub start_up: Option<(SimTime, SimTime)>,
    /// When the last send of the start-up period was acknowledged.
    pub started: Option<SimTime>,
    first_write: Option<SimTime>,
    /// The longest outage in nanoseconds, excluding `start_up`.
    longest_outage: u64,
    overall: Outage,
    partitions: IndexedMap<PartitionIndex, Outage>,
}

/// The current write outage of a partition or a topic.
#[derive(Clone, PartialEq, Debug, Default)]
struct Outage {
    last_write: SimTime,
    /// The start time of the newest send that was written. Always 0 for a topic.
    newest_written: SimTime,
    /// The period in which sends have been waiting and failing since the last write.
    failing: Option<(SimTime, SimTime)>,
    /// The gaps between a partition's writes. Empty for a topic.
    gaps: Gaps,
}

impl Sends {
    pub fn sent(&mut self, time: SimTime, sender: NodeId, record: &SentRecord) {
        let topic = match self.topics.get_mut(&record.topic) {
            Some(topic) => topic,
            None => self.topics.entry(record.topic.clone()).or_insert(TopicSends {
                has_only_copies: true,
                ..TopicSends::default()
            }),
        };
        *topic.senders.entry(sender).or_default() += 1;
        topic.has_only_copies &= record.hop.is_some();
        topic.last_sent = time;
        if record.transaction.is_some() {
            let transaction = self.transactions.entry(sender).or_default();
            transaction.topics.insert(record.topic.clone());
        }
    }

    pub fn acked(&mut self, model: View<'_>, now: SimTime, ok: &SendsOk) {
        // A batch holds its records in the order in which they were sent.
        if let Some(oldest) = ok.uids.iter().find_map(|uid| model.open_send(*uid)) {
            self.topic(oldest.topic)
                .written(oldest.sent, now, ok.partition.partition);
        }
    }

    pub fn failed(&mut self, model: View<'_>, now: SimTime, uid: Uid, partition: Option<TopicPartition>) {
        if let Some(send) = model.open_send(uid) {
            self.topic(send.topic)
                .not_written(send.sent, now, partition.map(|id| id.partition));
        }
    }

    pub fn transaction_step(&mut self, now: SimTime, sender: NodeId, step: &TransactionStep) {
        match step {
            TransactionStep::OffsetsSent(..) | TransactionStep::EndInvoked(..) => {
                let transaction = self.transactions.entry(sender).or_default();
                transaction.ending_since.get_or_insert(now);
            }
            TransactionStep::Ended(_, _, error) if !error.is_ok() => {}
            _ => self.end_transaction(now, sender),
        }
    }

    /// Ends a producer's wait for its transaction.
    pub fn end_transaction(&mut self, now: SimTime, sender: NodeId) {
        if let Some(transaction) = self.transactions.remove(&sender)
            && let Some(since) = transaction.ending_since
        {
            for topic in transaction.topics.iter() {
                let sends = self.topic(topic);
                sends.note_outage(since, now);
                if now.since(since) > GRACE {
                    sends.failed_outages.insert(since, now);
                }
            }
        }
    }

    /// Returns the sends of each topic. Sends that are still pending count as waiting until `end`.
    pub fn finish(mut self, model: View<'_>, end: SimTime) -> SortedMap<String, TopicSends> {
        for sender in Vec::from_iter(self.transactions.keys().copied()) {
            self.end_transaction(end, sender);
        }
        for send in model.open_sends() {
            self.topic(send.topic).not_written(send.sent, end, None);
        }
        let topics = self.topics.into_iter();
        topics.map(|(name, sends)| (name.to_string(), sends)).collect()
    }

    fn topic(&mut self, name: &TopicName) -> &mut TopicSends {
        self.topics.get_mut(name).expect("a send is seen before its result")
    }
}

impl TopicSends {
    /// The longest outage in nanoseconds. The wait for the first write counts only from the first fault on.
    pub fn longest_outage(&self, first_fault: Option<SimTime>) -> u64 {
        match (self.start_up, first_fault) {
            (Some((from, until)), Some(fault)) => self.longest_outage.max(until.0.saturating_sub(from.max(fault).0)),
            _ => self.longest_outage,
        }
    }

    fn written(&mut self, sent: SimTime, now: SimTime, partition: PartitionIndex) {
        let outage = self.partitions.entry(partition).or_default();
        let is_first = outage.last_write == SimTime(0);
        outage.newest_written = outage.newest_written.max(sent);
        self.longest_outage = self.longest_outage.max(outage.gaps.written(sent, now));
        let since = outage.end(sent, now).min(self.overall.end(sent, now));
        let is_early = sent.0 <= self.first_write.get_or_insert(now).0 + NEW_TOPIC;
        if is_early || self.start_up.is_some_and(|(_, until)| sent <= until) {
            self.started = Some(now);
        }
        if is_first && is_early {
            let from = self.start_up.map_or(since, |(from, _)| from.min(since));
            self.start_up = Some((from, now));
        } else {
            self.note_outage(since, now);
        }
    }

    fn not_written(&mut self, sent: SimTime, now: SimTime, partition: Option<PartitionIndex>) {
        let in_partition = match partition {
            Some(partition) => {
                let outage = self.partitions.entry(partition).or_default();
                self.longest_outage = self.longest_outage.max(outage.gaps.reveal(sent));
                // Ignore this failure if a later send has been written, since the partition has accepted writes
                // meanwhile. The wire reports such a failure only when the trial ends.
                if sent < outage.newest_written {
                    return;
                }
                outage.extend(sent, now)
            }
            // Assume that the send waited for the partition that has gone longest without a write.
            None => self
                .partitions
                .values()
                .map(|outage| outage.start(sent, 0))
                .min()
                .unwrap_or(sent),
        };
        let since = in_partition.min(self.overall.extend(sent, now));
        self.failed_outages.insert(since, now);
        self.note_outage(since, now);
    }

    fn note_outage(&mut self, since: SimTime, now: SimTime) {
        self.longest_outage = self.longest_outage.max(now.0.saturating_sub(since.0));
    }
}

impl Outage {
    /// Records a successful send. Returns when the outage began.
    fn end(&mut self, sent: SimTime, now: SimTime) -> SimTime {
        // If this send was slow too, the outage continued after the last failed send, so count both as one outage.
        let was_held_up = now.0 > sent.0 + SECOND / 2;
        let start = self.start(sent, if was_held_up { IDLE } else { 0 });
        self.last_write = now;
        self.failing = None;
        start
    }

    /// Records a failed send. Returns when the outage began.
    fn extend(&mut self, sent: SimTime, now: SimTime) -> SimTime {
        let start = self.start(sent, IDLE);
        self.failing = Some((start, now));
        start
    }

    /// When the outage of a send began, including the failures up to `idle` nanoseconds before it.
    fn start(&self, sent: SimTime, idle: u64) -> SimTime {
        let start = match self.failing {
            Some((from, until)) if sent.0 <= until.0 + idle => from.min(sent),
            _ => sent,
        };
        start.max(self.last_write)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A finished send: its start and end in seconds, its partition, and whether it was written.
    type Ended = (u64, u64, i32, bool);

    #[test]
    fn an_outage_lasts_while_sends_wait_or_fail_without_a_write() {
        let cases: [(&str, &[Ended], Option<u64>, u64); 13] = [
            ("start-up", &[], None, 0),
            ("a late first leader", &[(6, 8, 1, true)], None, 0),
            ("a fault during start-up", &[], Some(2), 3),
            ("idle time", &[(100, 101, 0, true)], None, 1),
            ("one partition", &[(15, 16, 1, true), (10, 22, 0, true)], None, 12),
            ("ended by another", &[(20, 20, 0, true), (10, 21, 0, true)], None, 10),
            ("failed after that", &[(20, 20, 0, true), (10, 21, 0, false)], None, 10),
            ("a queue that moves", &[(10, 12, 0, true), (10, 14, 0, true)], None, 2),
            (
                "held up after a timeout",
                &[(10, 15, 0, false), (16, 19, 0, true)],
                None,
                9,
            ),
            (
                "prompt after a timeout",
                &[(10, 15, 0, false), (19, 19, 0, true)],
                None,
                5,
            ),
            ("a timeout", &[(10, 40, 0, false), (35, 50, 0, true)], None, 40),
            (
                "refusals",
                &[(10, 10, 0, false), (17, 17, 0, false), (90, 90, 0, true)],
                None,
                7,
            ),
            ("failures far apart", &[(10, 11, 0, false), (90, 92, 0, false)], None, 2),
        ];
        let time = |seconds: u64| SimTime(seconds * SECOND);
        for (name, sends, first_fault, expected) in cases {
            let mut topic = TopicSends::default();
            topic.written(time(1), time(5), PartitionIndex(0));
            for &(sent, ended, partition, is_written) in sends {
                if is_written {
                    topic.written(time(sent), time(ended), PartitionIndex(partition));
                } else {
                    topic.not_written(time(sent), time(ended), Some(PartitionIndex(partition)));
                }
            }
            assert_eq!(topic.longest_outage(first_fault.map(time)), expected * SECOND, "{name}");
        }
    }
}
