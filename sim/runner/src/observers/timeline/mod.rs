//! Records the timeline that a trial's report shows.
//!
//! While the trial runs, a [`Recorder`] only copies what it observes, because which events matter is not known until
//! the checks have finished. It then finds each finding's [`focus`], [`select`]s the events near it, and formats only
//! those. Routine events (records, replication and messages) are copied only while the [`routine_filter`] allows.

mod build;
mod causality;
mod cluster;
mod focus;
mod frames;
mod item;
mod logs;
mod missing;
mod names;
mod offsets;
mod picture;
mod positions;
mod routine_filter;
mod select;
mod transactions;

use std::collections::{BTreeMap, VecDeque};

use broker_core::machine::RequestId;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{Event, LogRecovered, ReplicaRole};
use broker_core::types::{NodeId, Offset};
use reports::html::timeline::Kind;
use reports::units::duration;
use sim_events::checks::Finding;
use sim_events::history::{
    At, Entry, Exchange, ExchangeStep, Link, Observer, Printed, SentRecord, SimTime, Traffic, What,
};
use sim_scenario::faults::PlannedFault;
use sim_scenario::scenario::{Scenario, cost};
use sim_world::traced::Line;

use item::{Body, Content, Item, Message};
pub(crate) use missing::missing_moments;
use names::Directory;
use offsets::SkippedOffsets;
use picture::PictureRecorder;
use routine_filter::{RoutineFilter, START_UP};
use select::{Budget, Class, Omitted};
use transactions::Transactions;

/// The approximate number of bytes of routine events that are held before the ones far from findings and faults are
/// dropped.
const MEMORY: u64 = 96 << 20;
/// Replaces [`MEMORY`] in a long trial, which needs the memory for its logs. This still holds more events than a report
/// shows.
const LONG_TRIAL_MEMORY: u64 = 8 << 20;
/// A trial is long if it is expected to have more events than this.
const LONG_TRIAL_EVENTS: u64 = 1_000_000;
/// A trial that is expected to have at most this many events records them all.
const TINY_TRIAL_EVENTS: u64 = 10_000;

/// The request id for exchanges between programs, which have no ids. A connection has one exchange at a time.
const EXCHANGE: RequestId = RequestId(u64::MAX);

/// Collects the timeline of a trial.
pub(crate) struct Recorder {
    names: Directory,
    /// The recorded events, nearly in order: routine traffic may be observed ahead of earlier events.
    items: Vec<Item>,
    filter: RoutineFilter,
    /// The steps of findings and their witnesses, if an earlier run of the trial has shown them.
    finding_steps: Vec<u64>,
    /// Skipped replication events. They are added before the next item, so that the logs' offsets are exact at that
    /// point.
    skipped_offsets: SkippedOffsets,
    /// The messages in flight by [`Link::number`], oldest first. Empty queues are removed, to keep the map small while
    /// messages are skipped.
    in_flight: BTreeMap<usize, VecDeque<Box<Message>>>,
    /// The offset of the newest metadata record that any node has applied, and the step in which it was first applied.
    applied: Option<(Offset, u64)>,
    /// The approximate size in bytes of the items added since [`Recorder::thin`] last dropped some.
    weight: u64,
    max_weight: u64,
    /// When the cluster had started. Until then, refused connections and requests are routine.
    started: Option<At>,
    /// The (client, server) pairs whose last connection broke. Further failures to connect are routine.
    disconnected: SortedSet<(NodeId, NodeId)>,
    /// The lines that users' programs logged or printed.
    logged: Vec<Printed>,
    omitted: Omitted,
    transactions: Transactions,
    picture: PictureRecorder,
    /// Whether the values of records begin with their uids.
    has_uids: bool,
}

impl Recorder {
    pub(crate) fn new(names: SortedMap<NodeId, String>, scenario: &Scenario) -> Recorder {
        let zones = names
            .iter()
            .filter_map(|(node, name)| Some((*node, scenario.zone_of(name)?.to_owned())));
        Recorder {
            picture: PictureRecorder::new(zones.collect()),
            names: Directory::new(names, scenario.cluster.first_client()),
            items: Vec::new(),
            filter: RoutineFilter::constant(),
            finding_steps: Vec::new(),
            skipped_offsets: SkippedOffsets::default(),
            in_flight: BTreeMap::new(),
            applied: None,
            weight: 0,
            max_weight: if cost::estimate(scenario).events > LONG_TRIAL_EVENTS {
                LONG_TRIAL_MEMORY
            } else {
                MEMORY
            },
            started: None,
            disconnected: SortedSet::new(),
            logged: Vec::new(),
            omitted: Omitted::default(),
            transactions: Transactions::default(),
            has_uids: !scenario.is_judged_from_wire(),
        }
    }

    /// Skips the routine events that are far from faults, from other changes and from `moments`, unless the trial is
    /// tiny. Returns whether skipping was enabled.
    pub(crate) fn skip_quiet_spans(&mut self, scenario: &Scenario, plan: &[PlannedFault], moments: &[At]) -> bool {
        let events = cost::estimate(scenario).events;
        if events <= TINY_TRIAL_EVENTS {
            return false;
        }
        self.filter = RoutineFilter::planned(scenario.duration, events, plan, moments);
        self.finding_steps = moments.iter().map(|at| at.step).collect();
        true
    }

    /// Adds the lines that users' programs logged, in order.
    pub(crate) fn add_logged(&mut self, lines: Vec<Line>) {
        self.logged.extend(lines.into_iter().filter_map(|line| {
            Some(Printed {
                time: SimTime::after(duration(&line.time).ok()?),
                program: line.node,
                text: line.text,
            })
        }));
    }

    /// Adds the lines that real programs printed, in order.
    pub(crate) fn add_printed(&mut self, lines: &[Printed]) {
        self.logged.extend(lines.iter().map(|line| Printed {
            time: line.time,
            program: line.program.clone(),
            text: format!("prints: {}", line.text),
        }));
    }

    /// Whether to skip an event without copying it. Skipped events are counted.
    #[inline]
    fn skips(&mut self, at: At, kind: Kind) -> bool {
        let is_skipped = Class::of(kind) == Class::Routine && !self.filter.is_recording(at.time);
        self.omitted.count_routine(u64::from(is_skipped));
        is_skipped
    }

    #[cold]
    fn add_skipped_offsets(&mut self) {
        for (at, node, event) in self.skipped_offsets.drain() {
            self.omitted.uncount_routine(1);
            self.items.push(Item {
                at,
                node,
                kind: Kind::Replication,
                body: Body::Event(event),
            });
        }
    }

    fn add(&mut self, at: At, node: NodeId, mut kind: Kind, body: Body) {
        if Class::of(kind) != Class::Routine {
            self.filter.extend_from(at.time);
        }
        if !self.skipped_offsets.is_empty() {
            self.add_skipped_offsets();
        }
        if self.started.is_none() {
            let is_send = matches!(body, Body::Entry(What::SendInvoked(_)));
            self.started = (is_send || kind == Kind::Fault || at.time >= SimTime::after(START_UP)).then_some(at);
            if kind == Kind::Error && matches!(body, Body::Message(_) | Body::Disconnected(_)) {
                kind = Kind::Message;
            }
        }
        let payload = match &body {
            // Count a batch once, at the leader: messages and followers share these bytes, or hold a copy of the same
            // size.
            Body::Event(Event::Appended(event)) if event.role == ReplicaRole::Leader => event.batch.size(),
            Body::Entry(What::Polled(records)) => size_of_val(&records[..]) as u64,
            Body::Message(_) => size_of::<Message>() as u64,
            _ => 0,
        };
        self.weight += size_of::<Item>() as u64 + payload;
        self.items.push(Item { at, node, kind, body });
    }

    /// Whether it is time to [`Recorder::thin`].
    pub(crate) fn is_full(&self) -> bool {
        self.weight > self.max_weight
    }

    /// Drops three quarters of the routine events: those farthest from `findings`, from disturbances, from the start and from now.
    pub(crate) fn thin<'a>(&mut self, findings: impl Iterator<Item = &'a Finding>) {
        let routine = self.items.iter().filter(|item| Class::of(item.kind) == Class::Routine);
        let budget = Budget::with_routine(routine.count() / 4);
        let now = self.items.last().map_or(0, |item| item.at.step);
        let mut anchors = select::disturbances(&self.items, now);
        anchors.extend(findings.map(|finding| finding.at.step));
        anchors.extend(self.started.map(|at| at.step));
        anchors.extend(&self.finding_steps);
        anchors.sort_unstable();
        let mut is_kept = select::nearest(&self.items, budget, |_, item| select::distance(&anchors, item.at.step));
        logs::keep_offsets(&self.items, &mut is_kept);
        self.omitted.drop(&mut self.items, &is_kept);
        self.weight = 0;
        // Raise the threshold, because each thinning scans all remaining items, and in a large cluster most of them are
        // not routine.
        self.max_weight = self.max_weight.max(size_of_val(&self.items[..]) as u64 / 2);
    }

    /// Whether this step is the first to apply the metadata record at `offset`. Every node applies each record, but
    /// only the first time is a change to the cluster.
    fn is_first_to_apply(&mut self, offset: Offset, at: At) -> bool {
        if self.applied.is_none_or(|(newest, _)| newest < offset) {
            self.applied = Some((offset, at.step));
        }
        self.applied == Some((offset, at.step))
    }

    fn depart(&mut self, sent: At, link: Link, id: RequestId, content: Content, is_error: bool) {
        let message = Message {
            link,
            id,
            sent,
            has_arrived: false,
            is_error,
            content,
        };
        let in_flight = self.in_flight.entry(link.number).or_default();
        if id == EXCHANGE {
            in_flight.retain(|earlier| !earlier.is(link, id, message.is_response()));
        }
        in_flight.push_back(Box::new(message));
    }

    /// Records a request or response between programs like a Kafka message.
    fn exchange(&mut self, entry: &Entry, exchange: &Exchange) {
        let link = exchange.link;
        let content = || Content::Exchange(exchange.clone());
        let kind = match exchange.step {
            ExchangeStep::Requested => return self.depart(entry.at, link, EXCHANGE, content(), false),
            ExchangeStep::Responded => return self.depart(entry.at, link, EXCHANGE, content(), exchange.is_error()),
            ExchangeStep::Received => return self.arrive(entry.at, link, EXCHANGE, false),
            ExchangeStep::Returned => return self.arrive(entry.at, link, EXCHANGE, true),
            ExchangeStep::Refused | ExchangeStep::Reset if self.disconnected.insert((link.client, link.server)) => {
                Kind::Error
            }
            _ => Kind::Message,
        };
        self.add(entry.at, entry.process, kind, Body::Entry(entry.what.clone()));
    }

    fn arrive(&mut self, at: At, link: Link, id: RequestId, is_response: bool) {
        let (from, to) = if is_response {
            (link.server, link.client)
        } else {
            (link.client, link.server)
        };
        if !self.disconnected.is_empty() {
            self.disconnected.remove(&(to, from));
        }
        let Some(in_flight) = self.in_flight.get_mut(&link.number) else {
            return;
        };
        let index = in_flight.iter().position(|message| message.is(link, id, is_response));
        if let Some(mut message) = index.and_then(|index| in_flight.remove(index)) {
            if in_flight.is_empty() {
                self.in_flight.remove(&link.number);
            }
            message.has_arrived = true;
            let kind = if message.is_error { Kind::Error } else { Kind::Message };
            self.add(at, to, kind, Body::Message(message));
        }
    }
}

impl Observer for Recorder {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        self.names.observe(node, event);
        self.picture.event(at, node, event, &self.names);
        if let Event::TransactionChanged(payload) = event {
            self.transactions.observe(focus::seconds(at), payload);
        }
        let Some(mut kind) = item::kind_of_event(event) else {
            return;
        };
        if item::metadata_offset(event).is_some_and(|offset| !self.is_first_to_apply(offset, at)) {
            kind = Kind::Replication;
        }
        if self.skips(at, kind) {
            return self.skipped_offsets.note(at, node, event);
        }
        let event = match event {
            Event::LogRecovered(payload) => Event::LogRecovered(LogRecovered {
                batches: Vec::new(),
                files: Vec::new(),
                ..*payload
            }),
            event => event.clone(),
        };
        self.add(at, node, kind, Body::Event(event));
    }

    fn entry(&mut self, entry: &Entry) {
        self.picture.entry(entry);
        if let What::Exchange(exchange) = &entry.what {
            return self.exchange(entry, exchange);
        }
        let Some(kind) = item::kind_of_entry(&entry.what) else {
            return;
        };
        if self.skips(entry.at, kind) {
            return;
        }
        let what = match &entry.what {
            What::SendInvoked(sent) => What::SendInvoked(SentRecord {
                topic: sent.topic.clone(),
                key: sent.key.clone(),
                value: None,
                hop: sent.hop.clone(),
                ..*sent
            }),
            what => what.clone(),
        };
        self.add(entry.at, entry.process, kind, Body::Entry(what));
    }

    fn link_changed(&mut self, at: At, from: NodeId, to: NodeId, is_cut: bool) {
        self.picture.link_changed(at, (from, to), is_cut);
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        self.picture.traffic(at, link, traffic, &self.names);
        match traffic {
            Traffic::Requested(id, request) => {
                self.names.observe_request(link.client, request);
                if !self.skips(at, Kind::Message) {
                    self.depart(at, link, id, Content::Request(request.clone()), false);
                }
            }
            Traffic::Responded(id, response) => {
                let is_error = !traffic.is_routine() && !response.errors().is_empty();
                if is_error || !self.skips(at, Kind::Message) {
                    self.depart(at, link, id, Content::Response(response.clone()), is_error);
                }
            }
            Traffic::Received(id) => self.arrive(at, link, id, false),
            Traffic::Returned(id, _) => self.arrive(at, link, id, true),
            Traffic::Lost => {
                let is_news = self.disconnected.insert((link.client, link.server));
                let kind = if is_news { Kind::Error } else { Kind::Message };
                self.add(at, link.client, kind, Body::Disconnected(link.server));
            }
            Traffic::Closed => self.add(at, link.client, Kind::Message, Body::Closed(link.server)),
            Traffic::Opened | Traffic::ClosedByServer | Traffic::Abandoned => {}
        }
    }
}
