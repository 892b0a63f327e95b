//! Tests that no client panics on arbitrary, late or unsolicited responses.

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;

use super::consumer::ConsumerGroupMetadata;
use super::producer::ProducerRecord;
use super::share::{ShareConsumer, ShareNotice};
use super::{Consumer, Producer};
use crate::config::{AcksSetting, AutoOffsetReset, ConsumerConfig, GroupProtocol, ProducerConfig};
use crate::machine::{CloseReason, ConnectionId, Input, Instant, Machine, Now, Output, ReplyTo, RequestId};
use crate::protocol::arbitrary::Arbitrary;
use crate::protocol::{ErrorCode, MetadataPartition, MetadataTopic, OffsetAndMetadata, Request, Response};
use crate::random::Random;
use crate::types::{LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

const STEPS: usize = 400;
/// The topic ids that generated responses use.
const TOPICS: [TopicId; 2] = [TopicId(100), TopicId(101)];
const START: u64 = 1_000_000_000_000;

/// A client, with all the requests that it has sent so far.
struct Client<M> {
    machine: M,
    now: Instant,
    requests: Vec<(ConnectionId, RequestId, Request)>,
    opened: Vec<ConnectionId>,
}

impl<M: Machine> Client<M> {
    fn new(machine: M) -> Client<M> {
        Client {
            machine,
            now: Instant(START),
            requests: Vec::new(),
            opened: Vec::new(),
        }
    }

    fn now(&self) -> Now {
        Now::at(self.now)
    }

    fn handle(&mut self, input: Input) {
        self.machine.handle(self.now(), input);
        while let Some(output) = self.machine.poll() {
            match output {
                Output::Request { connection, id, body } => self.requests.push((connection, id, body)),
                Output::Open { connection, .. } => self.opened.push(connection),
                _ => {}
            }
        }
    }

    /// The connection of a recent request, which may be closed by now, or a connection that never existed.
    fn any_connection(&self, random: &mut Random) -> ConnectionId {
        let back = random.below(6) as usize;
        let over = self.requests.iter().rev().nth(back).map(|(over, ..)| *over);
        over.unwrap_or(ConnectionId::Outbound(1_000))
    }

    /// Performs one random host action, such as delivering a response or advancing the clock.
    fn step(&mut self, random: &mut Random) {
        let latest = self.requests.len().saturating_sub(1);
        match random.below(12) {
            // Establish a connection, usually the latest. Some are established twice.
            10..=11 if !self.opened.is_empty() => {
                let back = random.below(4).min(random.below(4)) as usize;
                let latest = self.opened.len() - 1;
                let connection = self.opened[latest.saturating_sub(back)];
                self.handle(Input::Connected { connection });
            }
            // Respond to a request, usually the latest. Some get two responses.
            0..=5 if !self.requests.is_empty() => {
                let back = random.below(4).min(random.below(4)) as usize;
                let (over, id, request) = self.requests[latest.saturating_sub(back)].clone();
                let about = match random.chance(0.05) {
                    true => Arbitrary(random, &TOPICS).request(false),
                    false => request,
                };
                let body = Arbitrary(random, &TOPICS).response(&about);
                let connection = match random.chance(0.05) {
                    true => self.any_connection(random),
                    false => over,
                };
                self.handle(Input::Response { connection, id, body });
            }
            6 if random.chance(0.5) && !self.requests.is_empty() => {
                let (connection, id, _) = self.requests[latest];
                self.handle(Input::Sent { connection, id });
            }
            6 => {
                let connection = self.any_connection(random);
                let reason = CloseReason::Lost;
                self.handle(Input::Closed { connection, reason });
            }
            7 => {
                let reply_to = ReplyTo {
                    node: NodeId(1),
                    connection: ConnectionId::Inbound(1),
                    id: RequestId(1),
                };
                let body = Arbitrary(random, &TOPICS).request(true);
                self.handle(Input::Request { reply_to, body });
            }
            8 => {
                self.now = self.now + random.duration(Duration::ZERO, Duration::from_secs(2));
                self.handle(Input::Wake);
            }
            _ => {
                let due = self.machine.deadline().unwrap_or(self.now);
                // Do not jump to far-off deadlines, which come from unlimited settings.
                if due < self.now + Duration::from_secs(600) {
                    self.now = self.now.max(due);
                }
                self.handle(Input::Wake);
            }
        }
    }
}

/// A response that lets a share consumer get as far as fetching, which arbitrary responses rarely do.
fn helpful_response(request: &Request) -> Option<Response> {
    let mut response = request.error_response(ErrorCode::None);
    match &mut response {
        Response::ApiVersions(_) => {}
        Response::FindCoordinator(body) => body.coordinator = super::two_brokers().pop(),
        Response::ShareGroupHeartbeat(body) => {
            body.heartbeat_interval = Duration::from_secs(60);
            body.assignment = Some(vec![TopicPartition::new(TOPICS[0], 0)]);
        }
        Response::Metadata(body) => {
            body.brokers = super::two_brokers();
            body.topics = vec![MetadataTopic {
                name: "orders".into(),
                id: Some(TOPICS[0]),
                error: ErrorCode::None,
                partitions: vec![MetadataPartition {
                    index: PartitionIndex(0),
                    error: ErrorCode::None,
                    leader: Some(NodeId(1)),
                    leader_epoch: LeaderEpoch(0),
                    replicas: Vec::new(),
                    isr: Vec::new(),
                    elr: Vec::new(),
                    last_known_leader: None,
                }],
            }];
        }
        _ => return None,
    }
    Some(response)
}

#[test]
fn a_share_consumer_ends_every_acknowledgement_whatever_the_responses() {
    let mut acknowledged = 0;
    for seed in 0..100 {
        let mut random = Random::new(seed, "answers");
        let config = ConsumerConfig::default();
        let consumer = ShareConsumer::new(
            "queue".into(),
            config,
            super::two_brokers(),
            Random::new(seed, "client"),
        );
        let mut client = Client::new(consumer);
        client.machine.subscribe(client.now(), vec!["orders".into()]);
        for _ in 0..STEPS {
            match random.below(10) {
                0..=1 => _ = client.machine.begin_poll(client.now()),
                2 => client.machine.commit_sync(client.now()),
                3 => client.step(&mut random),
                _ => client.now = client.now + Duration::from_millis(50),
            }
            client.handle(Input::Wake);
            if let Some(connection) = client.opened.pop() {
                client.handle(Input::Connected { connection });
            } else if let Some((connection, id, request)) = client.requests.pop() {
                let body =
                    helpful_response(&request).unwrap_or_else(|| Arbitrary(&mut random, &TOPICS).response(&request));
                client.handle(Input::Response { connection, id, body });
            }
        }
        client.machine.close(client.now());
        client.now = client.now + Duration::from_secs(30);
        client.handle(Input::Wake);
        assert!(client.machine.is_closed());
        let mut open = Vec::new();
        while let Some(notice) = client.machine.next_notice() {
            match notice {
                ShareNotice::Acknowledged(partition, offsets) => {
                    acknowledged += offsets.len();
                    open.extend(offsets.into_iter().map(|offset| (partition, offset)));
                }
                ShareNotice::Completed(partition, offsets, _) => {
                    open.retain(|(known, offset)| *known != partition || !offsets.contains(offset));
                }
                ShareNotice::GroupFailed(_) => {}
            }
        }
        assert_eq!(open, [], "seed {seed}");
    }
    assert!(acknowledged > 100, "{acknowledged}");
}

fn produce(seed: u64, transactional_id: Option<&str>) {
    let mut random = Random::new(seed, "answers");
    let config = ProducerConfig {
        enable_idempotence: random.chance(0.7),
        acks: match random.chance(0.2) {
            true => AcksSetting::None,
            false => AcksSetting::All,
        },
        transactional_id: transactional_id.map(Into::into),
        ..ProducerConfig::default()
    };
    let producer = Producer::new(config, crate::client::two_brokers(), Random::new(seed, "producer"));
    let mut client = Client::new(producer);
    for _ in 0..STEPS {
        if random.chance(0.2) {
            let record = ProducerRecord {
                topic: TopicName::from("orders"),
                partition: random.chance(0.3).then(|| PartitionIndex(random.below(2) as i32)),
                key: random.chance(0.5).then(|| Bytes::from_static(b"key")),
                value: Some(Bytes::from_static(b"value")),
                headers: Vec::new(),
                timestamp: None,
            };
            // The producer may reject the record.
            let _ = client.machine.send(client.now(), &record);
        }
        if transactional_id.is_some() {
            call_any(&mut client, &mut random);
        }
        client.step(&mut random);
        while client.machine.next_completion().is_some() {}
    }
}

/// Makes a random transactional call, which may be invalid in the current state.
fn call_any(client: &mut Client<Producer>, random: &mut Random) {
    let (now, producer) = (client.now(), &mut client.machine);
    producer.next_transaction_result();
    let offsets = vec![(TopicPartition::new(TOPICS[0], 0), OffsetAndMetadata::at(Offset(3)))];
    let group = ConsumerGroupMetadata::of_group("workers".into());
    let _ = match random.below(16) {
        0 => producer.init_transactions(now),
        1..=3 => producer.begin_transaction(),
        4 => producer.send_offsets_to_transaction(now, offsets, group),
        5 => producer.commit_transaction(now),
        6 => producer.abort_transaction(now),
        _ => Ok(()),
    };
}

fn consume(seed: u64, protocol: Option<GroupProtocol>) {
    let mut random = Random::new(seed, "answers");
    let config = ConsumerConfig {
        auto_offset_reset: match random.below(3) {
            0 => AutoOffsetReset::Earliest,
            1 => AutoOffsetReset::Latest,
            _ => AutoOffsetReset::None,
        },
        group_id: Some("workers".into()),
        group_protocol: protocol.unwrap_or(GroupProtocol::Classic),
        ..ConsumerConfig::default()
    };
    let consumer = Consumer::new(config, crate::client::two_brokers(), Random::new(seed, "consumer"));
    let mut client = Client::new(consumer);
    let topic = TopicName::from("orders");
    match protocol {
        Some(_) => client.machine.subscribe(client.now(), vec![topic]),
        None => {
            let partitions = (0..2).map(|partition| (topic.clone(), PartitionIndex(partition)));
            client.machine.assign(client.now(), partitions.collect());
        }
    }
    for _ in 0..STEPS {
        client.step(&mut random);
        let now = client.now();
        while client.machine.next_notice().is_some() {}
        match random.below(8) {
            0 => client.machine.rebalance_done(now),
            1 => client.machine.polled(now),
            2 => drop(client.machine.take_records(now)),
            3 => drop(client.machine.commit(now, None)),
            4 => {
                if let Some(partition) = client.machine.assignment().first() {
                    client.machine.seek(now, *partition, Offset(random.below(9) as i64));
                }
            }
            _ => {}
        }
    }
    client.machine.close(client.now());
    for _ in 0..20 {
        client.step(&mut random);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn producers(seed in any::<u64>()) {
        produce(seed, None);
    }

    #[test]
    fn transactional_producers(seed in any::<u64>()) {
        produce(seed, Some("job"));
    }

    #[test]
    fn consumers_of_their_own(seed in any::<u64>()) {
        consume(seed, None);
    }

    #[test]
    fn members_of_the_classic_protocol(seed in any::<u64>()) {
        consume(seed, Some(GroupProtocol::Classic));
    }

    #[test]
    fn members_of_the_consumer_protocol(seed in any::<u64>()) {
        consume(seed, Some(GroupProtocol::Consumer));
    }
}
