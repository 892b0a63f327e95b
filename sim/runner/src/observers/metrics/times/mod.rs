//! Measures record latencies, and the gaps in which a partition makes no progress.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::packed_vec::PackedVec;
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::trace::{self, Event};
use broker_core::types::{NodeId, TopicId, TopicName, TopicPartition};
use reports::latency::{Distribution, Latencies, Span};
use reports::record::{LatencyPart, LatencySeries};
use sim_check::view::RecordTiming;
use sim_events::history::{
    Entry, PolledRecord, ProcessEnded, ProcessOutcome, SendFailed, SendUnknown, SendsOk, SimTime, Uid, What,
};
use sim_scenario::scenario::measures::Quantity;

use super::buckets::Buckets;
use super::exact::Exact;
use super::gaps::Gaps;
use super::samples::{Samples, Time, rank};
use super::start_up::Early;

/// Looks up the times from which a record's latencies count. `None` if the record is not timed.
type Lives<'a> = &'a dyn Fn(Uid) -> Option<RecordTiming>;

/// Measures the latencies of one trial. Feed it every event and history entry in order, then call
/// [`Stopwatch::finish`].
#[derive(Default)]
pub(crate) struct Stopwatch {
    /// Records sent before this time are not timed.
    warm_up: SimTime,
    programs: SortedMap<NodeId, String>,
    topics: SortedMap<TopicId, TopicName>,
    measurements: Measurements,
    /// The wait for acknowledgements in each partition.
    waits: IndexedMap<TopicPartition, Wait>,
    /// The wait for processing, by program and partition. The node stands for all instances of its program.
    unprocessed: IndexedMap<(NodeId, TopicPartition), Wait>,
    /// Maps each node to the first node of the same program.
    first_of_program: IndexedMap<NodeId, NodeId>,
    /// The retries that each program has already received. A program polls a retry repeatedly until it is due.
    polled_retries: BTreeSet<(Option<NodeId>, Option<Uid>)>,
    /// The send times of the records of one batch. The buffer is reused.
    batch: Vec<SimTime>,
}

/// The latencies measured so far.
#[derive(Default)]
struct Measurements {
    early: Early,
    /// The overall distributions, in the order of [`SPANS`]. The ones in `by_client` are added at the end.
    latencies: [Option<Distribution>; SPANS.len()],
    /// Whether individual samples are kept in `each`.
    keeps_each: bool,
    /// When the load ends.
    end: SimTime,
    longest: SortedMap<(Span, TopicId), Longest>,
    each: IndexedMap<(Quantity, Option<NodeId>, Route), Samples>,
    /// Without `keeps_each`, only one distribution per client and topic is kept.
    by_client: IndexedMap<(Quantity, Option<NodeId>, TopicId), Distribution>,
}

/// The longest waits of records, by span and topic name.
pub(crate) type Waits = BTreeMap<(Span, String), Longest>;

/// The longest waits of a topic's records. Waits below [`Longest::MIN`] count as zero.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(crate) struct Longest {
    pub ever: Duration,
    /// How long the oldest record had waited when the load ended.
    pub at_end: Duration,
}

impl Longest {
    pub const MIN: Duration = Duration::from_secs(1);

    fn add(&mut self, other: Longest) {
        (self.ever, self.at_end) = (self.ever.max(other.ever), self.at_end.max(other.at_end));
    }
}

/// The topic of a record, and that of its original if it is a retry.
type Route = (TopicId, Option<TopicId>);

/// Tracks how long a partition's records have been waiting without any being served.
#[derive(Default)]
struct Wait {
    /// When a record was last served.
    served: SimTime,
    /// The period in which records waited and then failed.
    failed: Option<(SimTime, SimTime)>,
    /// The gaps between writes. Only used for acknowledgements.
    gaps: Gaps,
}

/// All latencies and waits of a trial.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Times {
    early: Early,
    latencies: Latencies,
    pub(crate) waits: Waits,
    parts: Vec<Part>,
    /// The latencies by program and topic, in a trial that has no `parts`.
    by_client: Vec<(Span, String, String, Distribution)>,
    /// The exact changes of each level and count. `Gatherer::finish` sets this.
    pub(super) exact: Option<Box<Exact>>,
}

/// The samples of one quantity, for one program and topic.
#[derive(Clone, PartialEq, Debug)]
struct Part {
    quantity: Quantity,
    /// Empty for quantities that belong to the topic alone.
    program: String,
    topic: String,
    /// For retries, the topic of their originals. The samples count for both topics.
    first_topic: Option<String>,
    /// Whether the latencies start at the Produce request, and so omit the wait in the producer.
    is_from_request: bool,
    /// One list of samples per topic id, each ordered by end time.
    times: Vec<PackedVec<Time>>,
}

/// The spans that are measured, in the declaration order of [`Span`].
const SPANS: [Span; 3] = [Span::Publish, Span::EndToEnd, Span::Processed];

/// The span that a quantity measures. `None` if it is not a latency.
fn span_of(quantity: Quantity) -> Option<Span> {
    match quantity {
        Quantity::PublishLatency => Some(Span::Publish),
        Quantity::EndToEndLatency => Some(Span::EndToEnd),
        Quantity::ProcessedLatency => Some(Span::Processed),
        _ => None,
    }
}

impl Stopwatch {
    /// Times the records sent from `warm_up` on. `programs` maps each client node to its group's name. Without
    /// `keeps_each`, individual samples are dropped and only [`Times::latencies`] is available.
    pub fn new(warm_up: SimTime, programs: SortedMap<NodeId, String>, keeps_each: bool) -> Stopwatch {
        let mut names: SortedMap<&str, NodeId> = SortedMap::new();
        let mut first_of_program = IndexedMap::new();
        for (node, name) in &programs {
            first_of_program.insert(*node, *names.entry(name).or_insert(*node));
        }
        Stopwatch {
            warm_up,
            first_of_program,
            programs,
            measurements: Measurements {
                keeps_each,
                ..Measurements::default()
            },
            ..Stopwatch::default()
        }
    }

    /// Sets the time at which the load ends.
    pub fn until(mut self, end: SimTime) -> Stopwatch {
        self.measurements.end = end;
        self
    }

    /// Observes an event that a node emitted.
    #[inline]
    pub fn event(&mut self, event: &Event) {
        if let Event::TopicCreated(trace::TopicCreated { name, topic, .. }) = event {
            self.topics.entry(*topic).or_insert_with(|| name.clone());
        }
    }

    /// Observes a history entry.
    pub fn entry(&mut self, entry: &Entry, lives: Lives<'_>) {
        let now = entry.at.time;
        let warm_up = self.warm_up;
        let timed = |uid| lives(uid).filter(|life| life.offered >= warm_up);
        match &entry.what {
            What::SendsOk(ok) => self.acknowledged(now, self.program(entry), ok, &timed),
            What::SendFailed(SendFailed { uid, partition, .. })
            | What::SendUnknown(SendUnknown { uid, partition, .. }) => {
                if let (Some(partition), Some(life)) = (partition, timed(*uid)) {
                    self.waits.entry(*partition).or_default().fail(life.sent, now);
                }
            }
            What::Polled(records) => self.polled(now, self.program(entry), records, &timed),
            What::ProcessEnded(ended) => self.processed(now, self.program(entry), ended, &timed),
            _ => {}
        }
    }

    /// The node that represents all instances of the entry's program. Without `keeps_each`, the entry's own node.
    fn program(&self, entry: &Entry) -> NodeId {
        if !self.measurements.keeps_each {
            return entry.process;
        }
        self.first_of_program
            .get(&entry.process)
            .copied()
            .unwrap_or(entry.process)
    }

    fn acknowledged(&mut self, now: SimTime, process: NodeId, ok: &SendsOk, lives: Lives<'_>) {
        self.batch.clear();
        for uid in &ok.uids {
            if let Some(life) = lives(*uid) {
                self.batch.push(life.sent);
            }
        }
        let route = (ok.partition.topic, None);
        self.measurements
            .add(Quantity::PublishLatency, Some(process), route, now, &self.batch);
        if self.measurements.keeps_each
            && let Some(&first) = self.batch.iter().min()
        {
            let wait = self.waits.entry(ok.partition).or_default();
            let revealed = wait.gaps.written(first, now);
            let since = wait.serve(first, now).min(SimTime(now.0 - revealed));
            self.measurements.add(Quantity::Gap, None, route, now, &[since]);
        }
    }

    fn polled(&mut self, now: SimTime, process: NodeId, records: &[PolledRecord], lives: Lives<'_>) {
        const LATENCY: Quantity = Quantity::EndToEndLatency;
        for run in records.chunk_by(|a, b| a.partition == b.partition) {
            let topic = run[0].partition.topic;
            self.batch.clear();
            for record in run {
                let Some(life) = record.uid.and_then(lives) else {
                    continue;
                };
                if life.first_topic.is_none() {
                    self.batch.push(life.offered);
                } else if self
                    .polled_retries
                    .insert((self.first_of_program.get(&process).copied(), record.uid))
                {
                    self.measurements
                        .add(LATENCY, Some(process), (topic, life.first_topic), now, &[life.offered]);
                }
            }
            self.measurements
                .add(LATENCY, Some(process), (topic, None), now, &self.batch);
        }
    }

    fn processed(&mut self, now: SimTime, process: NodeId, ended: &ProcessEnded, lives: Lives<'_>) {
        let partition = ended.processing.partition;
        let Some(life) = ended.processing.uid.and_then(lives) else {
            return;
        };
        if ended.outcome == ProcessOutcome::Processed {
            let route = (partition.topic, life.first_topic);
            self.measurements
                .add(Quantity::ProcessedLatency, Some(process), route, now, &[life.offered]);
        }
        if self.measurements.keeps_each && ended.outcome != ProcessOutcome::WillRetry {
            let wait = self.unprocessed.entry((process, partition)).or_default();
            let since = wait.serve(life.sent, now);
            self.measurements
                .add(Quantity::Pause, Some(process), (partition.topic, None), now, &[since]);
        }
    }

    /// Returns the measured latencies.
    pub fn finish(self) -> Times {
        let name = |topic: TopicId| {
            let known = self.topics.get(&topic);
            known.map_or_else(|| topic.to_string(), ToString::to_string)
        };
        let program = |process: Option<NodeId>| process.and_then(|process| self.programs.get(&process)).cloned();
        let by_client =
            self.measurements
                .by_client
                .into_iter()
                .filter_map(|((quantity, process, topic), distribution)| {
                    Some((
                        span_of(quantity)?,
                        program(process).unwrap_or_default(),
                        name(topic),
                        distribution,
                    ))
                });
        let mut parts: SortedMap<_, Vec<PackedVec<Time>>> = SortedMap::new();
        for ((quantity, process, (topic, first_topic)), times) in self.measurements.each {
            let key = (
                quantity,
                program(process).unwrap_or_default(),
                name(topic),
                first_topic.map(name),
            );
            parts.entry(key).or_default().push(times.into_times());
        }
        let parts = parts
            .into_iter()
            .filter(|(_, times)| times.iter().any(|of_one| !of_one.is_empty()));
        let parts = parts.map(|((quantity, program, topic, first_topic), times)| Part {
            quantity,
            program,
            topic,
            first_topic,
            is_from_request: false,
            times,
        });
        let measurements = SPANS.into_iter().zip(self.measurements.latencies);
        let mut latencies =
            Latencies::from_iter(measurements.filter_map(|(span, measurements)| Some((span, measurements?))));
        let by_client = Vec::from_iter(by_client);
        for (span, _, _, distribution) in &by_client {
            latencies
                .entry(*span)
                .and_modify(|all| all.add(distribution))
                .or_insert_with(|| distribution.clone());
        }
        let mut waits = Waits::new();
        for ((span, topic), longest) in self.measurements.longest {
            waits.entry((span, name(topic))).or_default().add(longest);
        }
        Times {
            early: self.measurements.early,
            waits,
            latencies,
            parts: parts.collect(),
            by_client,
            exact: None,
        }
    }
}

impl Measurements {
    /// Records a latency from each time in `begun` until `now`.
    fn add(&mut self, quantity: Quantity, process: Option<NodeId>, route: Route, now: SimTime, begun: &[SimTime]) {
        if !begun.is_empty()
            && let Some(span) = span_of(quantity)
        {
            let distribution = if self.keeps_each {
                self.latencies[span as usize].get_or_insert_default()
            } else {
                self.by_client.entry((quantity, process, route.0)).or_default()
            };
            // Record equal latencies together, since the records of a batch are often sent at the same time.
            let mut rest = begun;
            while let [first, ..] = rest {
                let mut count = 0;
                while let [next, later @ ..] = rest
                    && next.0 == first.0
                {
                    count += 1;
                    rest = later;
                }
                let nanos = now.0 - first.0;
                distribution.record_many(nanos, count);
                self.early.record(span, Time { at: now, nanos, count });
                if nanos >= Longest::MIN.as_nanos() as u64 {
                    let at_end = if now > self.end {
                        self.end.0.saturating_sub(first.0)
                    } else {
                        0
                    };
                    let [ever, at_end] = [nanos, at_end].map(Duration::from_nanos);
                    self.longest
                        .entry((span, route.0))
                        .or_default()
                        .add(Longest { ever, at_end });
                }
            }
        }
        if self.keeps_each {
            let each = self.each.entry((quantity, process, route)).or_default();
            each.extend(now, begun.iter().map(|begun| now.0 - begun.0));
        }
    }
}

impl Wait {
    /// A record that was sent at `sent` failed.
    fn fail(&mut self, sent: SimTime, now: SimTime) {
        let begun = self.begun(sent);
        self.failed = Some((begun, now));
    }

    /// Serves a record that was sent at `sent`. Returns the start of the period in which records waited and none was
    /// served.
    fn serve(&mut self, sent: SimTime, now: SimTime) -> SimTime {
        let begun = self.begun(sent);
        self.served = now;
        self.failed = None;
        begun
    }

    /// The start of the continuous wait that includes a record sent at `sent`.
    fn begun(&self, sent: SimTime) -> SimTime {
        let begun = match self.failed {
            Some((from, to)) if sent <= to => from.min(sent),
            _ => sent,
        };
        begun.max(self.served)
    }
}

impl Times {
    /// The latency distributions over all programs and topics.
    pub fn latencies(&self) -> Latencies {
        self.latencies.clone()
    }

    /// The latency distributions with their program and topic. A pair can occur more than once.
    pub(super) fn distributions(&self) -> impl Iterator<Item = (Span, &str, &str, Distribution)> {
        let of_clients = self
            .by_client
            .iter()
            .map(|(span, program, topic, all)| (*span, &**program, &**topic, all.clone()));
        of_clients.chain(
            self.spans()
                .map(|(span, part)| (span, &*part.program, &*part.topic, part.distribution())),
        )
    }

    /// The consumer latencies, without the start-up that lasted until `from` seconds.
    pub(crate) fn steady_latencies(&self, from: f64) -> Latencies {
        self.early.steady(&self.latencies, from)
    }

    /// Replaces the samples of the topics that `is_untimed` selects with the ones in `from_requests`. Both must have
    /// kept individual samples.
    pub(super) fn fall_back(mut self, from_requests: Times, is_untimed: impl Fn(&str) -> bool) -> Times {
        self.parts.retain(|part| !is_untimed(&part.topic));
        let substitutes = from_requests.parts.into_iter().filter(|part| is_untimed(&part.topic));
        self.parts.extend(substitutes.map(|part| Part {
            is_from_request: true,
            ..part
        }));
        let mut latencies = Latencies::new();
        let mut early = Early::default();
        for (span, part) in self.spans() {
            for time in part.iter() {
                early.record(span, time);
            }
            latencies.entry(span).or_default().add(&part.distribution());
        }
        Times {
            early,
            latencies,
            ..self
        }
    }

    /// The samples of a quantity, for one program or topic or for all. `None` if there are no samples.
    pub(super) fn of(&self, quantity: Quantity, of: Option<&str>) -> Option<Vec<Time>> {
        in_order(self.parts_of(quantity, of))
    }

    /// Whether any of the samples that [`Times::of`] returns omits the wait in the producer.
    pub(super) fn is_from_request(&self, quantity: Quantity, of: Option<&str>) -> bool {
        self.parts_of(quantity, of).any(|part| part.is_from_request)
    }

    fn parts_of(&self, quantity: Quantity, name: Option<&str>) -> impl Iterator<Item = &Part> {
        let parts = self.parts.iter().filter(move |part| part.quantity == quantity);
        parts.filter(move |part| name.is_none_or(|name| part.is_of(name)))
    }

    /// The latencies over time, and their distributions.
    pub(super) fn series(&self, buckets: Buckets) -> Vec<LatencySeries> {
        let of_span = |span: Span| {
            let parts = || self.parts.iter().filter(|part| part.span() == Some(span));
            let mut series = LatencySeries {
                span,
                p50: vec![None; buckets.count()],
                p99: vec![None; buckets.count()],
                max: vec![None; buckets.count()],
                parts: Vec::new(),
            };
            parts().next()?;
            let lists = parts().flat_map(|part| &part.times);
            let mut lists = Vec::from_iter(lists.map(|times| times.iter().peekable()));
            let mut in_bucket = Vec::new();
            for (bucket, end) in buckets.ends().enumerate() {
                in_bucket.clear();
                for list in &mut lists {
                    while let Some(time) = list.next_if(|time| time.at <= end) {
                        in_bucket.push(time);
                    }
                }
                if in_bucket.is_empty() {
                    continue;
                }
                in_bucket.sort_unstable_by_key(|time| time.nanos);
                let figure = |share| Some(rank(&in_bucket, share, |time| time.count).millis());
                series.p50[bucket] = figure(0.5);
                series.p99[bucket] = figure(0.99);
                series.max[bucket] = figure(1.0);
            }
            series.parts = parts().map(Part::summed_up).collect();
            Some(series)
        };
        self.latencies.keys().copied().filter_map(of_span).collect()
    }

    /// The parts that are latencies.
    fn spans(&self) -> impl Iterator<Item = (Span, &Part)> {
        self.parts.iter().filter_map(|part| Some((part.span()?, part)))
    }
}

/// The samples of all `parts`, ordered by end time. `None` if there are no samples.
fn in_order<'a>(parts: impl Iterator<Item = &'a Part>) -> Option<Vec<Time>> {
    let mut times: Vec<Time> = parts.flat_map(Part::iter).collect();
    times.sort_by_key(|time| time.at);
    (!times.is_empty()).then_some(times)
}

impl Part {
    fn iter(&self) -> impl Iterator<Item = Time> {
        self.times.iter().flat_map(PackedVec::iter)
    }

    fn is_of(&self, name: &str) -> bool {
        self.program == name || self.topic == name || self.first_topic.as_deref() == Some(name)
    }

    fn span(&self) -> Option<Span> {
        span_of(self.quantity).map(|span| match span {
            Span::Publish if self.is_from_request => Span::RequestToAck,
            Span::EndToEnd if self.is_from_request => Span::RequestToFetch,
            span => span,
        })
    }

    fn distribution(&self) -> Distribution {
        let mut distribution = Distribution::default();
        for time in self.iter() {
            distribution.record_many(time.nanos, time.count);
        }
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

#[cfg(test)]
pub(super) mod tests;
