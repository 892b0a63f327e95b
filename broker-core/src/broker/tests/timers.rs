//! The timing of a broker's periodic actions, and of the requests that wait in it.

use super::members::with_coordinator;
use super::*;
use crate::fixtures;
use crate::protocol::{Acks, ApiKey, BatchBuilder, DeleteRecordsRequest, InitProducerIdRequest};

impl Cluster {
    /// Runs until a matching request is in transit, and returns its index in the queue.
    fn await_request(&mut self, is_match: impl Fn(&Request) -> bool) -> usize {
        let end = self.now + 60 * SECOND;
        loop {
            let mut inputs = self.in_transit.iter().map(|(_, delivery)| &delivery.input);
            if let Some(index) = inputs.position(|input| matches!(input, Input::Request { body, .. } if is_match(body)))
            {
                return index;
            }
            assert!(self.step(end), "no such request within a minute");
        }
    }

    /// Runs until a request of this API is sent, and drops it.
    pub(super) fn lose_next(&mut self, api: ApiKey) {
        let index = self.await_request(|request| request.api_key() == api);
        self.in_transit.remove(index);
    }

    /// Asserts that a response takes exactly `time`, and returns its errors.
    #[track_caller]
    pub(super) fn errors_after(&mut self, id: RequestId, time: Duration) -> Vec<ErrorCode> {
        let start = self.now;
        let response = self.wait(id, 2 * time).expect("a response");
        assert_eq!(self.now.since(start), time);
        response.errors()
    }

    /// Fails the fetches of followers, but not those of the metadata log.
    pub(super) fn stall_replication(&mut self) {
        self.forger = Some(Box::new(|request| {
            let Request::Fetch(fetch) = request else { return None };
            let is_of_metadata = fetch
                .partitions
                .iter()
                .any(|fetched| fetched.partition == TopicPartition::CLUSTER_METADATA);
            (!is_of_metadata).then(|| request.error_response(ErrorCode::UnknownServerError))
        }));
        self.pass(SECOND);
    }

    /// The errors of a request that is waiting when a controlled shutdown moves its broker's leaderships away.
    #[track_caller]
    pub(super) fn errors_on_handover(&mut self, broker: u32, request: impl Into<Request>) -> Vec<ErrorCode> {
        let id = self.send(broker, request);
        assert!(self.wait(id, SECOND).is_none(), "the request waits");
        self.post(broker, None, Input::Stop);
        self.wait(id, SECOND / 10).expect("a response").errors()
    }

    /// For each broker, the offset in its latest event that `offset_of` selects.
    fn last_reported(&self, offset_of: impl Fn(&Event) -> Option<Offset>) -> [Option<Offset>; 3] {
        BROKERS.map(|broker| {
            let events = self.events.iter().filter(|(node, _)| *node == broker);
            events.rev().find_map(|(_, event)| offset_of(event))
        })
    }
}

/// A cluster in which broker 1 leads `orders`.
fn with_orders(config: BrokerConfig) -> (Cluster, TopicPartition) {
    let mut cluster = Cluster::with(config, Quirks::NONE, 1);
    cluster.pass(5 * SECOND);
    let orders = cluster.orders_on(&BROKERS);
    (cluster, orders)
}

#[test]
fn a_broker_sends_a_heartbeat_in_every_interval() {
    let (mut cluster, _) = with_orders(BrokerConfig {
        broker_heartbeat_interval_ms: 700,
        ..BrokerConfig::default()
    });
    let is_heartbeat = |request: &Request| matches!(request, Request::BrokerHeartbeat(body) if body.broker.0 == 1);
    cluster.await_request(is_heartbeat);
    for _ in 0..5 {
        let previous = cluster.now;
        cluster.pass(LATENCY);
        cluster.await_request(is_heartbeat);
        // The interval begins with the response, which may wait for a batch of the metadata log.
        let pause = cluster.now.since(previous).as_millis();
        assert!((700..750).contains(&pause), "{pause} ms");
    }
}

#[test]
fn an_offset_commit_takes_the_linger_and_one_round_of_replication() {
    let (mut cluster, orders, coordinator) = with_coordinator(Quirks::NONE);
    cluster.pass(SECOND);
    let linger = Duration::from_millis(cluster.config.group_coordinator_append_linger_ms);
    let id = cluster.send(coordinator, commit_of("workers", orders, 1));
    assert_eq!(cluster.errors_after(id, linger + 3 * LATENCY), []);
}

#[test]
fn a_producer_waits_five_seconds_for_a_block_of_ids() {
    let (mut cluster, _) = with_orders(BrokerConfig::default());
    let id = cluster.send(1, InitProducerIdRequest::default());
    cluster.lose_next(ApiKey::AllocateProducerIds);
    assert_eq!(
        cluster.errors_after(id, 5 * SECOND),
        [ErrorCode::CoordinatorLoadInProgress]
    );
}

#[test]
fn a_waiting_delete_records_request_ends_with_its_timeout_or_the_leadership() {
    let (mut cluster, orders) = with_orders(BrokerConfig::default());
    assert_eq!(cluster.produce(1, orders), ErrorCode::None);
    cluster.stall_replication();
    let request = DeleteRecordsRequest {
        partitions: [(orders, Some(Offset(1)))].into(),
        timeout: 3 * SECOND,
    };
    let id = cluster.send(1, request.clone());
    assert_eq!(
        cluster.errors_after(id, LATENCY + request.timeout),
        [ErrorCode::RequestTimedOut]
    );
    assert_eq!(cluster.errors_on_handover(1, request), [ErrorCode::NotLeaderOrFollower]);
}

#[test]
fn the_scheduler_flushes_every_replica_after_flush_ms() {
    let (mut cluster, orders) = with_orders(BrokerConfig {
        log_flush_scheduler_interval_ms: 100,
        ..BrokerConfig::default()
    });
    cluster.set(1, "orders", "flush.ms", "1000");
    for end in 1..=3 {
        assert_eq!(cluster.produce(1, orders), ErrorCode::None);
        cluster.pass(Duration::from_millis(1_100));
        let flushed = cluster.last_reported(|event| match event {
            Event::Flushed(event) if event.partition == orders => Some(event.end),
            _ => None,
        });
        assert_eq!(flushed, [Some(Offset(end)); 3]);
    }
}

#[test]
fn the_cleaner_reaches_every_dirty_replica_within_its_backoff() {
    let (mut cluster, orders) = with_orders(BrokerConfig {
        log_cleaner_backoff_ms: 2_000,
        ..BrokerConfig::default()
    });
    cluster.set(1, "orders", "cleanup.policy", "compact");
    cluster.set(1, "orders", "min.cleanable.dirty.ratio", "0.01");
    cluster.set(1, "orders", "segment.ms", "1000");
    for offset in 0..4 {
        let mut builder = BatchBuilder::new();
        builder.push(Now::at(cluster.now).wall, Some(b"key"), Some(b"value"), &[]);
        let request = fixtures::produce(Acks::All, 5 * SECOND, [(orders, builder.build())].into());
        assert_eq!(cluster.request(1, request).errors(), []);
        cluster.pass(Duration::from_millis(2_100));
        let cleaned = cluster.last_reported(|event| match event {
            Event::LogCleaned(event) if event.partition == orders => Some(event.end),
            _ => None,
        });
        // Each record rolls the segment that holds the previous one.
        assert_eq!(cleaned, [(offset > 0).then_some(Offset(offset)); 3]);
    }
}
