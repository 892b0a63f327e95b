//! Times records from their timestamps, in a trial that is judged from the wire.
//!
//! The wire first shows a record in its Produce request, but during an outage most of its latency passes before that,
//! in the producer's buffer. Most clients stamp a record in `send`. Whether a program's timestamps are such times shows
//! only over the whole trial, so every record is timed in both ways, and [`SendTimes::finish`] chooses for each topic.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{NodeId, Timestamp, TopicName, TopicPartition};
use sim_history::clocks::NodeClocks;

use super::wall_clock::{MILLISECOND, WallClock};
use super::{Timer, Times};
use crate::history::{At, Entry, Observer, SendFailed, SendUnknown, SentRecord, SimTime, Uid, What};

/// A shorter wait may be no more than the rounding of a timestamp and the encoding of the request.
const SHORTEST_WAIT: u64 = 2 * MILLISECOND;
/// A producer sends at least one of its records this soon.
const LONGEST_LINGER: u64 = 1_500 * MILLISECOND;
/// How far the threads of one program may overtake each other, in milliseconds.
const REORDERING_MS: i64 = 50;

pub(crate) struct SendTimes {
    /// Sees each send at the time of its timestamp.
    timer: Timer,
    /// The name of each client's program.
    programs: SortedMap<NodeId, String>,
    real_clients: Vec<NodeId>,
    clocks: BTreeMap<NodeId, WallClock>,
    /// The partition and the timestamp of the next send.
    next: Option<(TopicPartition, Timestamp)>,
    /// By uid, from 1.
    records: Vec<(Content, Timestamp)>,
    /// The records of failed requests that have not been sent again.
    failed: BTreeMap<Content, Timestamp>,
    /// The timestamps of the records that each client has fetched.
    fetched: BTreeSet<(NodeId, Timestamp)>,
    latest: BTreeMap<(NodeId, TopicPartition), Timestamp>,
    /// By topic and program.
    streams: BTreeMap<(TopicName, String), Stream>,
}

/// A record's sender, the incarnation of that, and the record's fingerprint.
type Content = (NodeId, u32, u32);

/// What the records that one program wrote to one topic say about its timestamps.
#[derive(Default)]
struct Stream {
    records: u64,
    /// Those with the timestamp of a record that the program had fetched.
    copied: u64,
    /// Those that are older than the previous one of their partition.
    out_of_order: u64,
    has_impossible_time: bool,
    has_fresh_record: bool,
    is_stamped_before_request: bool,
    /// Whether any retry had the timestamp of its first attempt. `None` without retries.
    retries_keep_timestamp: Option<bool>,
}

/// A topic whose records are timed from their requests, and the program that is the reason.
pub(crate) struct Untimed {
    topic: TopicName,
    program: String,
    doubt: Doubt,
}

/// Why timestamps are not taken for the times of `send`.
#[derive(Clone, Copy)]
enum Doubt {
    Copied,
    EventTimes,
    RequestTimes,
}

impl SendTimes {
    /// The arguments are those of [`Timer::new`].
    pub fn new(warm_up: SimTime, programs: SortedMap<NodeId, String>) -> SendTimes {
        SendTimes {
            timer: Timer::new(warm_up, programs.clone(), true),
            programs,
            real_clients: Vec::new(),
            clocks: BTreeMap::new(),
            next: None,
            records: Vec::new(),
            failed: BTreeMap::new(),
            fetched: BTreeSet::new(),
            latest: BTreeMap::new(),
            streams: BTreeMap::new(),
        }
    }

    /// In real time, `host_start` is what the host's clock showed at time 0, in epoch milliseconds.
    pub fn set_real_clients(&mut self, nodes: &[NodeId], host_start: Option<u64>) {
        self.real_clients = nodes.to_vec();
        if let Some(start) = host_start {
            self.clocks
                .extend(nodes.iter().map(|node| (*node, WallClock::of_host(start))));
        }
    }

    /// Announces the record of the next entry.
    pub fn stamp(&mut self, partition: TopicPartition, timestamp: Timestamp) {
        self.next = Some((partition, timestamp));
    }

    /// The trial's times. Those of `from_requests` stand in for the topics whose timestamps are in doubt.
    pub fn finish(self, from_requests: Times) -> (Times, Vec<Untimed>) {
        let untimed =
            Vec::from_iter(self.streams.into_iter().filter_map(|((topic, program), stream)| {
                stream.doubt().map(|doubt| Untimed { topic, program, doubt })
            }));
        let is_untimed = |topic: &str| untimed.iter().any(|untimed| *untimed.topic.0 == *topic);
        (self.timer.finish().fall_back(from_requests, is_untimed), untimed)
    }

    fn sent(&mut self, entry: &Entry, record: &SentRecord) {
        let (partition, timestamp) = self.next.take().expect("each send is announced");
        let node = entry.process;
        let now = entry.at.time;
        let content = (node, entry.incarnation, record.fingerprint);
        self.records.push((content, timestamp));

        let program = self.programs.get(&node).cloned().unwrap_or_default();
        let stream = self.streams.entry((record.topic.clone(), program)).or_default();
        stream.records += 1;
        stream.copied += u64::from(self.fetched.contains(&(node, timestamp)));
        let previous = self.latest.insert((node, partition), timestamp).unwrap_or(timestamp);
        match self.failed.remove(&content) {
            Some(first) => *stream.retries_keep_timestamp.get_or_insert(false) |= first == timestamp,
            None => stream.out_of_order += u64::from(previous.0.saturating_sub(timestamp.0) > REORDERING_MS),
        }
        let Some(sent) = self.clocks.get_mut(&node).and_then(|clock| clock.when(timestamp, now)) else {
            stream.has_impossible_time = true;
            return;
        };
        let wait = now.0 - sent.0;
        stream.has_fresh_record |= wait <= LONGEST_LINGER;
        stream.is_stamped_before_request |= wait >= SHORTEST_WAIT || !self.real_clients.contains(&node);
        self.timer.sent(record.uid, sent);
    }

    fn record(&self, uid: Uid) -> Option<(Content, Timestamp)> {
        self.records.get((uid.0 as usize).checked_sub(1)?).copied()
    }
}

impl Observer for SendTimes {
    fn fact(&mut self, _at: At, _node: NodeId, event: &Event) {
        Timer::fact(&mut self.timer, event);
    }

    fn entry(&mut self, entry: &Entry) {
        match &entry.what {
            What::SendInvoked(record) => return self.sent(entry, record),
            What::SendFailed(SendFailed { uid, .. }) | What::SendUnknown(SendUnknown { uid, .. }) => {
                self.failed.extend(self.record(*uid));
            }
            What::Polled(records) => {
                for uid in records.iter().filter_map(|record| record.uid) {
                    self.fetched
                        .extend(self.record(uid).map(|(_, timestamp)| (entry.process, timestamp)));
                }
            }
            _ => {}
        }
        self.timer.entry(entry);
    }

    fn clocks(&mut self, from: SimTime, node: NodeId, clocks: NodeClocks) {
        let clock = self.clocks.entry(node).or_insert(WallClock::Simulated(Vec::new()));
        if let WallClock::Simulated(periods) = clock {
            periods.push((from, clocks));
        }
    }
}

impl Stream {
    fn doubt(&self) -> Option<Doubt> {
        // A clock that is set back puts a few records out of order too.
        let is_unordered = self.out_of_order * 10 > self.records;
        if self.copied == self.records {
            Some(Doubt::Copied)
        } else if self.has_impossible_time || !self.has_fresh_record || is_unordered {
            Some(Doubt::EventTimes)
        } else if !self.is_stamped_before_request || self.retries_keep_timestamp == Some(false) {
            Some(Doubt::RequestTimes)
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
            Doubt::RequestTimes => "seem to be set for each request",
        };
        write!(
            f,
            "how long records for {topic} waited in their producer: the timestamps of {program} {reason}"
        )
    }
}
