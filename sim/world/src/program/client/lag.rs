//! Measures a group's lag as an admin client would, by comparing committed offsets with log end offsets.

use std::time::Duration;

use broker_core::machine::{Channel, Context, Input, Instant, Machine, Now, Outbox, Output, RequestId};
use broker_core::protocol::{
    FindCoordinatorRequest, IsolationLevel, ListOffsetsRequest, MetadataRequest, OffsetFetchRequest, OffsetSpec,
    Request, Response,
};
use broker_core::random::Random;
use broker_core::sorted::SortedMap;
use broker_core::types::{
    Endpoint, GroupEpoch, GroupId, LeaderEpoch, Listener, NodeId, Offset, TopicName, TopicPartition,
};

/// The time between two measurements.
const INTERVAL: Duration = Duration::from_millis(500);
/// How long a measurement waits for its responses.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A state machine that periodically measures a group's lag on one topic.
pub(crate) struct LagProbe {
    topic: TopicName,
    group: GroupId,
    brokers: Vec<NodeId>,
    /// The round-robin counter that selects the next broker.
    next_broker: usize,
    /// The largest lag of any partition, in records, as of the last completed measurement.
    lag: u64,
    measurement: Measurement,
    requested: Vec<RequestId>,
    /// When to start the next measurement, or to abandon the current one.
    deadline: Instant,
    random: Random,
    out: Outbox,
}

/// The results so far of one lag measurement.
#[derive(Default)]
struct Measurement {
    leaders: SortedMap<TopicPartition, NodeId>,
    committed: SortedMap<TopicPartition, Offset>,
    ends: SortedMap<TopicPartition, Offset>,
}

impl LagProbe {
    pub(crate) fn new(
        now: Instant,
        topic: TopicName,
        group: GroupId,
        bootstrap: Vec<(NodeId, Endpoint)>,
        random: Random,
    ) -> LagProbe {
        let mut out = Outbox::default();
        for (broker, endpoint) in &bootstrap {
            out.learn(*broker, Listener::Broker, *endpoint);
        }
        LagProbe {
            topic,
            group,
            brokers: bootstrap.into_iter().map(|(broker, _)| broker).collect(),
            next_broker: 0,
            lag: 0,
            measurement: Measurement::default(),
            requested: Vec::new(),
            deadline: now,
            random,
            out,
        }
    }

    /// The largest lag of any partition, in records.
    pub(crate) fn lag(&self) -> u64 {
        self.lag
    }

    fn request(&mut self, now: Now, broker: NodeId, body: Request) {
        let mut cx = Context::new(now, &mut self.random, &mut self.out);
        self.requested.push(cx.request(Channel::Client, broker, body));
    }

    /// Starts a measurement with a Metadata request.
    fn begin(&mut self, now: Now) {
        self.measurement = Measurement::default();
        self.requested.clear();
        self.deadline = now.monotonic + TIMEOUT;
        let broker = self.brokers[self.next_broker % self.brokers.len()];
        self.next_broker += 1;
        let request = MetadataRequest {
            topics: Some(vec![self.topic.clone()]),
            allow_auto_topic_creation: false,
        };
        self.request(now, broker, request.into());
    }

    /// Abandons the current measurement, and schedules the next one.
    fn give_up(&mut self, now: Instant) {
        self.requested.clear();
        self.deadline = now + INTERVAL;
    }

    fn on_response(&mut self, now: Now, from: NodeId, body: Response) {
        match body {
            Response::Metadata(body) => {
                for (broker, endpoint) in &body.brokers {
                    self.out.learn(*broker, Listener::Broker, *endpoint);
                    if !self.brokers.contains(broker) {
                        self.brokers.push(*broker);
                    }
                }
                for topic in body.topics.iter().filter(|topic| topic.name == self.topic) {
                    let Some(id) = topic.id else { continue };
                    for partition in &topic.partitions {
                        if let Some(leader) = partition.leader {
                            let partition = TopicPartition {
                                topic: id,
                                partition: partition.index,
                            };
                            self.measurement.leaders.insert(partition, leader);
                        }
                    }
                }
                let group = self.group.clone();
                self.request(now, from, FindCoordinatorRequest::of_group(group).into());
            }
            Response::FindCoordinator(body) => {
                let Some((coordinator, endpoint)) = body.coordinator.filter(|_| body.error.is_ok()) else {
                    return self.give_up(now.monotonic);
                };
                self.out.learn(coordinator, Listener::Broker, endpoint);
                let fetch = OffsetFetchRequest {
                    group: self.group.clone(),
                    member: None,
                    member_epoch: GroupEpoch::NONE,
                    partitions: Some(self.measurement.leaders.keys().copied().collect()),
                    require_stable: false,
                };
                self.request(now, coordinator, fetch.into());
            }
            Response::OffsetFetch(body) => {
                if !body.error.is_ok() {
                    return self.give_up(now.monotonic);
                }
                for (partition, position) in body.partitions {
                    // Without a committed offset, the whole log counts as lag.
                    let offset = position.map_or(Offset::ZERO, |position| position.offset);
                    self.measurement.committed.insert(partition, offset);
                }
                self.request_end_offsets(now);
            }
            Response::ListOffsets(body) => {
                for respond in body.partitions.iter().filter(|respond| respond.error.is_ok()) {
                    if let Some(end) = respond.offset {
                        self.measurement.ends.insert(respond.partition, end);
                    }
                }
                if self.requested.is_empty() {
                    self.finish(now.monotonic);
                }
            }
            _ => {}
        }
    }

    fn request_end_offsets(&mut self, now: Now) {
        let mut by_leader: SortedMap<NodeId, Vec<(TopicPartition, Option<LeaderEpoch>, OffsetSpec)>> = SortedMap::new();
        for (partition, leader) in &self.measurement.leaders {
            let entry = (*partition, None, OffsetSpec::Latest);
            by_leader.entry(*leader).or_default().push(entry);
        }
        for (leader, partitions) in by_leader {
            let isolation = IsolationLevel::ReadUncommitted;
            self.request(now, leader, ListOffsetsRequest { isolation, partitions }.into());
        }
    }

    fn finish(&mut self, now: Instant) {
        let behind = |(partition, end): (&TopicPartition, &Offset)| {
            let committed = self.measurement.committed.get(partition)?;
            u64::try_from(end.0 - committed.0).ok()
        };
        self.lag = self.measurement.ends.iter().filter_map(behind).max().unwrap_or(0);
        self.deadline = now + INTERVAL;
    }
}

impl Machine for LagProbe {
    fn handle(&mut self, clocks: Now, input: Input) {
        let now = clocks.monotonic;
        // Ignore connection timeouts: the next measurement tries another broker.
        while self.out.next_timed_out(now).is_some() {}
        match input {
            Input::Response { connection, id, body } => {
                let index = self.requested.iter().position(|requested| *requested == id);
                if let (Some(index), Some((from, _))) = (index, self.out.peer(connection)) {
                    self.requested.remove(index);
                    self.on_response(clocks, from, body);
                }
            }
            Input::Connected { connection } => {
                self.out.connected(connection);
            }
            Input::Closed { connection, .. } => {
                let was_open = self.out.closed(connection).is_some();
                if was_open && !self.requested.is_empty() {
                    self.give_up(now);
                }
            }
            Input::Wake if self.deadline <= now => self.begin(clocks),
            _ => {}
        }
    }

    fn poll(&mut self) -> Option<Output> {
        self.out.poll()
    }

    fn deadline(&self) -> Option<Instant> {
        let set_up = self.out.deadline();
        Some(set_up.map_or(self.deadline, |at| at.min(self.deadline)))
    }
}

#[cfg(test)]
mod tests {
    use broker_core::machine::{CloseReason, ConnectionId};
    use broker_core::protocol::{
        ErrorCode, FindCoordinatorResponse, ListOffsetsPartitionResponse, ListOffsetsResponse, MetadataPartition,
        MetadataResponse, MetadataTopic, OffsetAndMetadata, OffsetFetchResponse,
    };
    use broker_core::types::{PartitionIndex, Timestamp, TopicId};

    use super::*;
    use crate::address;

    const START: Instant = Instant(1_000_000_000);

    fn at(monotonic: Instant) -> Now {
        let wall = Timestamp::NONE;
        Now { monotonic, wall }
    }
    const TOPIC: TopicId = TopicId(100);

    fn probe_of(brokers: &[NodeId]) -> LagProbe {
        let (brokers, random) = (address::bootstrap(brokers.iter().copied()), Random::new(1, "lag probe"));
        LagProbe::new(START, "orders".into(), "billing".into(), brokers, random)
    }

    /// Responds to every request of a measurement. The two partitions end at 500 and 30, and the first has offset 100
    /// committed.
    fn respond(probe: &mut LagProbe, now: Instant, coordinator: Option<NodeId>) -> u32 {
        let mut requested = 0;
        while let Some(output) = probe.poll() {
            if let Output::Open { connection, .. } = output {
                probe.handle(at(now), Input::Connected { connection });
            }
            let Output::Request { connection, id, body } = output else {
                continue;
            };
            requested += 1;
            let partition = |index| TopicPartition::new(TOPIC, index);
            let body: Response = match body {
                Request::Metadata(_) => {
                    let partition = |index: i32| MetadataPartition {
                        index: PartitionIndex(index),
                        error: ErrorCode::None,
                        leader: Some(NodeId(index as u32 + 1)),
                        leader_epoch: LeaderEpoch(0),
                        replicas: Vec::new(),
                        isr: Vec::new(),
                        elr: Vec::new(),
                        last_known_leader: None,
                    };
                    let topic = MetadataTopic {
                        name: "orders".into(),
                        id: Some(TOPIC),
                        error: ErrorCode::None,
                        partitions: vec![partition(0), partition(1)],
                    };
                    let (brokers, topics) = (Vec::new(), vec![topic]);
                    MetadataResponse { brokers, topics }.into()
                }
                Request::FindCoordinator(_) => {
                    let error = coordinator.map_or(ErrorCode::CoordinatorNotAvailable, |_| ErrorCode::None);
                    let coordinator = coordinator.map(|node| (node, address::endpoint(node, Listener::Broker)));
                    FindCoordinatorResponse { error, coordinator }.into()
                }
                Request::OffsetFetch(_) => {
                    let committed = OffsetAndMetadata::at(Offset(100));
                    let partitions = vec![(partition(0), Some(committed)), (partition(1), None)];
                    OffsetFetchResponse::of(ErrorCode::None, partitions).into()
                }
                Request::ListOffsets(body) => {
                    let responses = body
                        .partitions
                        .iter()
                        .map(|(partition, ..)| ListOffsetsPartitionResponse {
                            partition: *partition,
                            error: ErrorCode::None,
                            offset: Some(Offset(if partition.partition.0 == 0 { 500 } else { 30 })),
                            timestamp: Timestamp::NONE,
                            leader_epoch: None,
                        });
                    let partitions = responses.collect();
                    ListOffsetsResponse { partitions }.into()
                }
                other => panic!("{other:?}"),
            };
            probe.handle(at(now), Input::Response { connection, id, body });
        }
        requested
    }

    #[test]
    fn it_knows_the_partition_that_is_furthest_behind() {
        let mut probe = probe_of(&[NodeId(1), NodeId(2)]);
        assert_eq!(probe.deadline(), Some(START));
        probe.handle(at(START), Input::Wake);
        assert_eq!(
            respond(&mut probe, START, Some(NodeId(2))),
            5,
            "two leaders are asked for ends"
        );
        assert_eq!((probe.lag, probe.deadline()), (400, Some(START + INTERVAL)));
    }

    #[test]
    fn a_look_that_fails_leaves_what_was_known_and_is_tried_again() {
        let mut probe = probe_of(&[NodeId(1)]);
        probe.lag = 7;
        probe.handle(at(START), Input::Wake);
        assert_eq!(respond(&mut probe, START, None), 2);
        assert_eq!((probe.lag, probe.deadline()), (7, Some(START + INTERVAL)));
        probe.handle(at(START + INTERVAL), Input::Wake);
        assert_eq!(
            probe.deadline(),
            Some(START + INTERVAL + TIMEOUT),
            "and after silence once more"
        );
        let (connection, reason) = (ConnectionId::Outbound(1), CloseReason::Lost);
        probe.handle(at(START + INTERVAL), Input::Closed { connection, reason });
        assert_eq!(probe.deadline(), Some(START + INTERVAL * 2));
    }
}
