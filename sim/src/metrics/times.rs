//! How long records take, and how long partitions take none. Each time is kept by itself, so that any part of a trial has
//! exact figures; a record costs 40 bytes.

use broker_core::sorted::SortedMap;
use broker_core::trace::{self, Event};
use broker_core::types::{NodeId, TopicId, TopicName, TopicPartition};
use reports::latency::{Distribution, Latencies, Span};
use reports::record::{LatencyPart, LatencySeries};

use super::Buckets;
use crate::history::{
    Entry, PolledRecord, ProcessEnded, ProcessOutcome, SendFailed, SendUnknown, SendsOk, SimTime, Uid, What,
};
use crate::scenario::measures::Quantity;

/// Takes the times of a trial. Feed it every fact and every entry in order, then take [`Timer::finish`].
pub struct Timer {
    /// Records that are sent before are not timed.
    warm_up: SimTime,
    programs: SortedMap<NodeId, String>,
    topics: SortedMap<TopicId, TopicName>,
    /// When each record was sent, by its number from 1; none for one that is not timed.
    sent: Vec<Option<SimTime>>,
    times: SortedMap<(Quantity, Option<NodeId>, TopicId), Vec<Time>>,
    /// For their acknowledgement.
    waits: SortedMap<TopicPartition, Wait>,
    /// For the programs of a name to process them.
    unprocessed: SortedMap<(NodeId, TopicPartition), Wait>,
    /// The first node of the same name, for each.
    first_of_name: SortedMap<NodeId, NodeId>,
}

/// How long something took, and when it was done.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Time {
    /// When it was done.
    pub at: SimTime,
    /// Nanoseconds.
    pub nanos: u64,
}

/// Since when records of a partition wait and none is served.
#[derive(Default)]
struct Wait {
    /// When the last one was.
    served: SimTime,
    /// From when to when records waited, and failed in the end.
    failed: Option<(SimTime, SimTime)>,
}

/// All times of a trial.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Times(Vec<Part>);

/// The times of one program with one topic.
#[derive(Clone, PartialEq, Debug)]
struct Part {
    quantity: Quantity,
    /// Empty for what is the topic's alone.
    program: String,
    topic: String,
    /// Those of each process, in the order in which they were done.
    times: Vec<Vec<Time>>,
}

const LATENCIES: [(Quantity, Span); 3] = [
    (Quantity::PublishLatency, Span::Publish),
    (Quantity::EndToEndLatency, Span::EndToEnd),
    (Quantity::ProcessedLatency, Span::Processed),
];

impl Timer {
    /// Times what is sent from `warm_up` on. `programs` maps the client nodes to the names of their groups.
    #[must_use]
    pub fn new(warm_up: SimTime, programs: SortedMap<NodeId, String>) -> Timer {
        let mut names: SortedMap<&str, NodeId> = SortedMap::new();
        let mut first_of_name = SortedMap::new();
        for (node, name) in &programs {
            first_of_name.insert(*node, *names.entry(name).or_insert(*node));
        }
        Timer {
            warm_up,
            first_of_name,
            unprocessed: SortedMap::new(),
            programs,
            topics: SortedMap::new(),
            sent: Vec::new(),
            times: SortedMap::new(),
            waits: SortedMap::new(),
        }
    }

    /// A machine stated a fact.
    pub fn fact(&mut self, event: &Event) {
        if let Event::TopicCreated(trace::TopicCreated { name, topic, .. }) = event {
            self.topics.entry(*topic).or_insert_with(|| name.clone());
        }
    }

    /// A line was added to the history.
    pub fn entry(&mut self, entry: &Entry) {
        let (now, process) = (entry.at.time, entry.process);
        match &entry.what {
            What::SendInvoked(record) => {
                let place = record.uid.0 as usize;
                if place > self.sent.len() {
                    self.sent.resize(place, None);
                }
                self.sent[place - 1] = (!record.is_probe && now >= self.warm_up).then_some(now);
            }
            What::SendsOk(ok) => self.acknowledged(now, process, ok),
            What::SendFailed(SendFailed { uid, partition, .. })
            | What::SendUnknown(SendUnknown { uid, partition, .. }) => {
                if let (Some(partition), Some(sent)) = (partition, self.sent_at(*uid)) {
                    self.waits.entry(*partition).or_default().fail(sent, now);
                }
            }
            What::Polled(records) => self.polled(now, process, records),
            What::ProcessEnded(ended) => self.processed(now, process, ended),
            _ => {}
        }
    }

    fn acknowledged(&mut self, now: SimTime, process: NodeId, ok: &SendsOk) {
        let sent: Vec<SimTime> = ok.uids.iter().filter_map(|uid| self.sent_at(*uid)).collect();
        self.add(
            Quantity::PublishLatency,
            Some(process),
            ok.partition,
            now,
            sent.iter().copied(),
        );
        if let Some(first) = sent.iter().min() {
            let since = self.waits.entry(ok.partition).or_default().serve(*first, now);
            self.add(Quantity::Gap, None, ok.partition, now, [since]);
        }
    }

    fn polled(&mut self, now: SimTime, process: NodeId, records: &[PolledRecord]) {
        for run in records.chunk_by(|a, b| a.partition == b.partition) {
            let sent: Vec<SimTime> = run.iter().filter_map(|record| self.sent_at(record.uid?)).collect();
            self.add(Quantity::EndToEndLatency, Some(process), run[0].partition, now, sent);
        }
    }

    fn processed(&mut self, now: SimTime, process: NodeId, ended: &ProcessEnded) {
        let partition = ended.processing.partition;
        let Some(sent) = ended.processing.uid.and_then(|uid| self.sent_at(uid)) else {
            return;
        };
        if ended.outcome == ProcessOutcome::Processed {
            self.add(Quantity::ProcessedLatency, Some(process), partition, now, [sent]);
        }
        if ended.outcome != ProcessOutcome::WillRetry {
            let team = self.first_of_name.get(&process).copied().unwrap_or(process);
            let since = self.unprocessed.entry((team, partition)).or_default().serve(sent, now);
            self.add(Quantity::Pause, Some(process), partition, now, [since]);
        }
    }

    /// When a record was sent, if it is timed. Records of a user may look as if they had a name.
    fn sent_at(&self, uid: Uid) -> Option<SimTime> {
        let place = usize::try_from(uid.0).ok()?.checked_sub(1)?;
        *self.sent.get(place)?
    }

    /// What began at these times is done now.
    fn add(
        &mut self,
        quantity: Quantity,
        process: Option<NodeId>,
        partition: TopicPartition,
        now: SimTime,
        begun: impl IntoIterator<Item = SimTime>,
    ) {
        let times = self.times.entry((quantity, process, partition.topic)).or_default();
        times.extend(begun.into_iter().map(|begun| Time {
            at: now,
            nanos: now.0 - begun.0,
        }));
    }

    /// All that it has taken.
    #[must_use]
    pub fn finish(self) -> Times {
        let mut parts: SortedMap<(Quantity, String, String), Vec<Vec<Time>>> = SortedMap::new();
        for ((quantity, process, topic), times) in self.times {
            let program = process.and_then(|process| self.programs.get(&process)).cloned();
            let topic = self
                .topics
                .get(&topic)
                .map_or_else(|| topic.to_string(), ToString::to_string);
            parts
                .entry((quantity, program.unwrap_or_default(), topic))
                .or_default()
                .push(times);
        }
        let parts = parts
            .into_iter()
            .filter(|(_, times)| times.iter().any(|of_one| !of_one.is_empty()));
        let parts = parts.map(|((quantity, program, topic), times)| Part {
            quantity,
            program,
            topic,
            times,
        });
        Times(parts.collect())
    }
}

impl Wait {
    /// A record that was sent at `sent` failed.
    fn fail(&mut self, sent: SimTime, now: SimTime) {
        let begun = self.begun(sent);
        self.failed = Some((begun, now));
    }

    /// One that was sent at `sent` is served. Since when none of the partition was while one waited.
    fn serve(&mut self, sent: SimTime, now: SimTime) -> SimTime {
        let begun = self.begun(sent);
        *self = Wait {
            served: now,
            failed: None,
        };
        begun
    }

    /// Since when records wait without a break, if one waits since `sent`.
    fn begun(&self, sent: SimTime) -> SimTime {
        let begun = match self.failed {
            Some((from, to)) if sent <= to => from.min(sent),
            _ => sent,
        };
        begun.max(self.served)
    }
}

impl Times {
    /// The distributions of the latencies, of all programs and topics together.
    #[must_use]
    pub fn latencies(&self) -> Latencies {
        let mut latencies = Latencies::new();
        for (span, part) in self.spans() {
            latencies.entry(span).or_default().add(&part.distribution());
        }
        latencies
    }

    /// The times of a quantity, of one program or topic or of all; none if there never was any.
    pub(super) fn of(&self, quantity: Quantity, of: Option<&str>) -> Option<Vec<Time>> {
        let parts = self.0.iter().filter(|part| part.quantity == quantity);
        let parts = parts.filter(|part| of.is_none_or(|of| part.program == of || part.topic == of));
        let mut times: Vec<Time> = parts.flat_map(|part| &part.times).flatten().copied().collect();
        times.sort_by_key(|time| time.at);
        (!times.is_empty()).then_some(times)
    }

    /// The latencies over time, and their distributions.
    pub(super) fn series(&self, clock: &Buckets, buckets: usize) -> Vec<LatencySeries> {
        let of_span = |(quantity, span): (Quantity, Span)| {
            let mut series = LatencySeries {
                span,
                p50: vec![None; buckets],
                p99: vec![None; buckets],
                max: vec![None; buckets],
                parts: Vec::new(),
            };
            for in_bucket in self
                .of(quantity, None)?
                .chunk_by_mut(|a, b| clock.of(a.at) == clock.of(b.at))
            {
                let bucket = clock.of(in_bucket[0].at);
                in_bucket.sort_unstable_by_key(|time| time.nanos);
                let figure = |share| Some(rank(in_bucket, share).millis());
                series.p50[bucket] = figure(0.5);
                series.p99[bucket] = figure(0.99);
                series.max[bucket] = figure(1.0);
            }
            let parts = self.spans().filter(|(of, _)| *of == span);
            series.parts = parts.map(|(_, part)| part.summed_up()).collect();
            Some(series)
        };
        LATENCIES.into_iter().filter_map(of_span).collect()
    }

    /// The parts that are latencies.
    fn spans(&self) -> impl Iterator<Item = (Span, &Part)> {
        self.0.iter().filter_map(|part| {
            let (_, span) = LATENCIES.iter().find(|(quantity, _)| *quantity == part.quantity)?;
            Some((*span, part))
        })
    }
}

impl Part {
    fn distribution(&self) -> Distribution {
        let mut distribution = Distribution::default();
        self.times
            .iter()
            .flatten()
            .for_each(|time| distribution.record(time.nanos));
        distribution
    }

    fn summed_up(&self) -> LatencyPart {
        LatencyPart {
            program: self.program.clone(),
            topic: self.topic.clone(),
            distribution: self.distribution(),
        }
    }
}

impl Time {
    /// The time between two moments, in seconds; none if there is none.
    pub(super) fn between(from: f64, to: f64) -> Option<Time> {
        (to > from).then(|| Time {
            at: SimTime((to * 1e9).round() as u64),
            nanos: ((to - from) * 1e9).round() as u64,
        })
    }

    /// In milliseconds, to a thousandth.
    pub(super) fn millis(self) -> f64 {
        (self.nanos as f64 / 1e3).round() / 1e3
    }
}

/// Of sorted values the least that is not below this share of them, which is above 0.
pub(super) fn rank<T: Copy>(sorted: &[T], share: f64) -> T {
    let place = (share * sorted.len() as f64).ceil() as usize;
    sorted[place.clamp(1, sorted.len()) - 1]
}

#[cfg(test)]
pub(super) mod tests;
