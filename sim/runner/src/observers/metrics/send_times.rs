//! Measures latencies from record timestamps, in a trial that is judged from the wire.
//!
//! The wire first shows a record in its Produce request, but during an outage most of its latency passes before that,
//! in the producer's buffer. Most clients set the timestamp in `send`. Whether a program does so only becomes clear
//! over the whole trial, so every record is timed both ways, and [`SendTimes::finish`] chooses one per topic.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::{NodeId, Timestamp, TopicName, TopicPartition};
use sim_check::view::RecordTiming;
use sim_events::history::{At, ClockPeriod, Entry, Link, Observer, SentRecord, SimTime, Uid, What};

use super::steps::MILLISECOND;
use super::wall_clock::WallClock;
use super::{Stopwatch, Times};

/// Substrings of the ApiVersions software names of libraries that set the timestamp in `send`. Others, such as KafkaJS,
/// set it when they build a request, and their timestamps look just as plausible.
const STAMP_IN_SEND: [&str; 5] = ["apache-kafka-java", "rdkafka", "confluent-kafka", "kafka-python", "kgo"];
/// If timestamps are send times, at least one record reaches the wire within this time of its timestamp.
const LONGEST_LINGER: u64 = 1_500 * MILLISECOND;
/// How far a program's threads may reorder timestamps, in milliseconds.
const REORDERING_MS: i64 = 50;

#[derive(Default)]
pub(crate) struct SendTimes {
    /// A stopwatch that sees each send at the time of its timestamp.
    timer: Stopwatch,
    /// The name of each client's program.
    programs: SortedMap<NodeId, String>,
    /// For each real client and connection, whether it reported a library in [`STAMP_IN_SEND`].
    libraries: SortedMap<NodeId, SortedMap<usize, bool>>,
    clocks: SortedMap<NodeId, WallClock>,
    /// The partition and the timestamp of the next send.
    next: Option<(TopicPartition, Timestamp)>,
    /// Each record's timestamp, and the time at which its producer's clock showed that value. Indexed by uid minus 1.
    timestamps: Vec<(Timestamp, Option<SimTime>)>,
    /// The send times derived from timestamps, by topic. Omits records with an impossible timestamp.
    due: SortedMap<TopicName, Vec<(Uid, SimTime)>>,
    /// The timestamps of the records that each program has fetched.
    fetched: BTreeMap<String, BTreeSet<Timestamp>>,
    latest: SortedMap<(NodeId, TopicPartition), Timestamp>,
    /// The timestamp statistics, by topic and program.
    streams: SortedMap<(TopicName, String), Stream>,
}

/// Statistics on the timestamps that one program wrote to one topic.
#[derive(Default)]
struct Stream {
    records: u64,
    /// The number of records whose timestamp equals that of a record that the program had fetched.
    copied: u64,
    /// The number of records older than the previous one in their partition.
    out_of_order: u64,
    has_impossible_time: bool,
    has_fresh_record: bool,
    senders: SortedSet<NodeId>,
}

/// A topic whose records are timed from their Produce requests, and the program whose timestamps are unusable.
pub(crate) struct Untimed {
    topic: TopicName,
    program: String,
    doubt: Doubt,
}

/// Why timestamps cannot be treated as the times of `send`.
#[derive(Clone, Copy)]
enum Doubt {
    Copied,
    EventTimes,
    Library,
}

impl SendTimes {
    /// The arguments are those of [`Stopwatch::new`].
    pub fn new(warm_up: SimTime, programs: SortedMap<NodeId, String>) -> SendTimes {
        SendTimes {
            timer: Stopwatch::new(warm_up, programs.clone(), true),
            programs,
            ..SendTimes::default()
        }
    }

    /// In real time, `host_start` is what the host's clock showed at time 0, in epoch milliseconds.
    pub fn set_real_clients(&mut self, nodes: &[NodeId], host_start: Option<u64>) {
        self.libraries
            .extend(nodes.iter().map(|node| (*node, SortedMap::new())));
        if let Some(start) = host_start {
            self.clocks
                .extend(nodes.iter().map(|node| (*node, WallClock::of_host(start))));
        }
    }

    /// Records the library that a client reported on a connection.
    pub fn library(&mut self, link: Link, name: &str) {
        if let Some(links) = self.libraries.get_mut(&link.client) {
            links.insert(link.number, STAMP_IN_SEND.iter().any(|part| name.contains(part)));
        }
    }

    /// Sets the partition and timestamp for the next send entry.
    pub fn stamp(&mut self, partition: TopicPartition, timestamp: Timestamp) {
        self.next = Some((partition, timestamp));
    }

    /// Returns the trial's latencies, using `from_requests` for topics with unusable timestamps. For the other topics,
    /// tells `checks` when each record was due.
    pub fn finish(self, from_requests: Times, checks: &mut impl Observer) -> (Times, Vec<Untimed>) {
        let stamps_in_send = |node: &NodeId| {
            self.libraries
                .get(node)
                .is_none_or(|links| !links.is_empty() && links.values().all(|is_known| *is_known))
        };
        let untimed = Vec::from_iter(self.streams.into_iter().filter_map(|((topic, program), stream)| {
            stream
                .doubt(stamps_in_send)
                .map(|doubt| Untimed { topic, program, doubt })
        }));
        let is_untimed = |topic: &str| untimed.iter().any(|untimed| *untimed.topic.0 == *topic);
        let timed = self.due.into_iter().filter(|(topic, _)| !is_untimed(&topic.0));
        let mut due = Vec::from_iter(timed.flat_map(|(_, due)| due));
        due.sort();
        for (uid, time) in due {
            checks.overdue(uid, time);
        }
        (self.timer.finish().fall_back(from_requests, is_untimed), untimed)
    }

    fn sent(&mut self, entry: &Entry, record: &SentRecord) {
        let (partition, timestamp) = self.next.take().expect("each send is announced");
        let node = entry.process;
        let now = entry.at.time;
        let sent = self.clocks.get_mut(&node).and_then(|clock| clock.when(timestamp, now));
        self.timestamps.push((timestamp, sent));

        let program = self.program(node);
        let is_copied = self.fetched.get(&program).is_some_and(|all| all.contains(&timestamp));
        let stream = self.streams.entry((record.topic.clone(), program)).or_default();
        stream.records += 1;
        stream.copied += u64::from(is_copied);
        let previous = self.latest.insert((node, partition), timestamp).unwrap_or(timestamp);
        stream.out_of_order += u64::from(previous.0.saturating_sub(timestamp.0) > REORDERING_MS);
        stream.senders.insert(node);
        let Some(sent) = sent else {
            stream.has_impossible_time = true;
            return;
        };
        stream.has_fresh_record |= now.0 - sent.0 <= LONGEST_LINGER;
        self.due
            .entry(record.topic.clone())
            .or_default()
            .push((record.uid, sent));
    }

    fn program(&self, node: NodeId) -> String {
        self.programs.get(&node).cloned().unwrap_or_default()
    }
}

impl Observer for SendTimes {
    fn event(&mut self, _at: At, _node: NodeId, event: &Event) {
        self.timer.event(event);
    }

    fn entry(&mut self, entry: &Entry) {
        if let What::SendInvoked(record) = &entry.what {
            return self.sent(entry, record);
        }
        let stamped = |uid: Uid| self.timestamps.get((uid.0 as usize).checked_sub(1)?).copied();
        if let What::Polled(records) = &entry.what {
            let timestamps = records.iter().filter_map(|record| Some(stamped(record.uid?)?.0));
            let program = self.program(entry.process);
            self.fetched.entry(program).or_default().extend(timestamps);
        }
        self.timer
            .entry(entry, &|uid| stamped(uid)?.1.map(RecordTiming::sent_at));
    }

    fn wall_clock(&mut self, node: NodeId, period: ClockPeriod) {
        let clock = self.clocks.entry(node).or_insert(WallClock::Simulated(Vec::new()));
        if let WallClock::Simulated(periods) = clock {
            periods.push(period);
        }
    }
}

impl Stream {
    fn doubt(&self, stamps_in_send: impl Fn(&NodeId) -> bool) -> Option<Doubt> {
        // Tolerate a few records out of order, which a retry or a clock that is set back also causes.
        let is_unordered = self.out_of_order * 10 > self.records;
        if self.copied == self.records {
            Some(Doubt::Copied)
        } else if self.has_impossible_time || !self.has_fresh_record || is_unordered {
            Some(Doubt::EventTimes)
        } else if !self.senders.iter().all(stamps_in_send) {
            Some(Doubt::Library)
        } else {
            None
        }
    }
}

impl fmt::Display for Untimed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Untimed { topic, program, doubt } = self;
        let reason = match doubt {
            Doubt::Copied => "are those of its inputs",
            Doubt::EventTimes => "are not the times of `send`",
            Doubt::Library => "come from a library that is not known to set them in `send`",
        };
        write!(
            f,
            "how long records for {topic} waited in their producer: the timestamps of {program} {reason}"
        )
    }
}
