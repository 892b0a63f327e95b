//! Graceful shutdown.

use super::*;
use crate::fixtures;
use crate::protocol::{Acks, MetadataResponse, ProduceResponse};
use crate::protocol::{BatchBuilder, MetadataPartition};
use crate::types::{LeaderEpoch, Timestamp};

impl Cluster {
    /// The node that last became the leader of the quorum.
    pub(super) fn controller(&self) -> Option<u32> {
        let leads =
            |event: &Event| matches!(event, Event::QuorumRoleChanged(event) if event.role == trace::QuorumRole::Leader);
        self.events.iter().rfind(|(_, event)| leads(event)).map(|(id, _)| *id)
    }

    /// Creates `orders` with a leader other than the active controller, because a new controller would restart all
    /// broker sessions.
    fn orders_off_the_controller(&mut self) -> TopicPartition {
        self.create_topic("other");
        let mut replicas = BROKERS;
        replicas.sort_by_key(|broker| Some(*broker) == self.controller());
        let orders = self.orders_on(&replicas);
        self.pass(SECOND);
        orders
    }

    /// The partition of a topic as a broker describes it.
    pub(super) fn describe(&mut self, through: u32, topic: &str) -> MetadataPartition {
        let topics = Some([TopicName::from(topic)].into());
        let body = MetadataResponse::try_from(self.request(through, fixtures::metadata(topics))).unwrap();
        body.topics[0].partitions[0].clone()
    }

    pub(super) fn leader_of(&mut self, through: u32, topic: &str) -> Option<u32> {
        self.describe(through, topic).leader.map(|leader| leader.0)
    }

    pub(super) fn produce(&mut self, to: u32, partition: TopicPartition) -> ErrorCode {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(0), None, Some(b"x"), &[]);
        let request = fixtures::produce(Acks::All, 30 * SECOND, [(partition, builder.build())].into());
        let body = ProduceResponse::try_from(self.request(to, request)).unwrap();
        body.partitions[0].error
    }

    /// The last flushed offset that a node reported for a partition.
    fn flushed(&self, node: u32, partition: TopicPartition) -> Option<Offset> {
        let mut flushed = self.events.iter().filter_map(|(reporter, event)| match event {
            Event::Flushed(trace::Flushed { partition: of, end }) if *reporter == node && *of == partition => {
                Some(*end)
            }
            _ => None,
        });
        flushed.next_back()
    }
}

#[test]
fn a_controlled_shutdown_moves_leaders_first() {
    let mut cluster = Cluster::new(Quirks::default());
    let orders = cluster.orders_off_the_controller();
    let leader = cluster.leader_of(1, "orders").unwrap();
    let other = BROKERS.into_iter().find(|id| *id != leader).unwrap();
    assert_eq!(cluster.produce(leader, orders), ErrorCode::None);
    cluster.pass(SECOND);
    assert_eq!(cluster.flushed(leader, orders), None, "Kafka flushes lazily");
    // Leadership moves before the broker exits.
    cluster.post(leader, None, Input::Stop);
    cluster.pass(SECOND / 10);
    assert!(cluster.nodes[&leader].machine.is_some());
    let moved = cluster.describe(other, "orders");
    assert!(moved.leader.is_some_and(|now| now.0 != leader), "{moved:?}");
    assert!(!moved.isr.contains(&NodeId(leader)), "{moved:?}");
    assert_eq!(moved.leader_epoch, LeaderEpoch(1));
    assert_eq!(cluster.produce(leader, orders), ErrorCode::NotLeaderOrFollower);
    assert_eq!(cluster.produce(moved.leader.unwrap().0, orders), ErrorCode::None);
    // The broker waits until all others have seen the change, which they report every two seconds.
    let took = cluster.stop(leader).expect("it ends");
    assert!(took < 3 * SECOND, "{took:?}");
    assert!(
        cluster.flushed(leader, orders) >= Some(Offset(1)),
        "the log is on the disk"
    );
    // The restarted broker cannot register until its old session has expired.
    cluster.start(leader);
    cluster.pass(8 * SECOND);
    assert_eq!(cluster.describe(other, "orders").isr.len(), 2);
    cluster.pass(4 * SECOND);
    assert_eq!(cluster.describe(other, "orders").isr.len(), 3);
}

#[test]
fn without_controlled_shutdown_the_session_times_out() {
    let config = BrokerConfig {
        controlled_shutdown_enable: false,
        ..BrokerConfig::default()
    };
    let mut cluster = Cluster::with(config, Quirks::default(), 1);
    let orders = cluster.orders_off_the_controller();
    let leader = cluster.leader_of(1, "orders").unwrap();
    let other = BROKERS.into_iter().find(|id| *id != leader).unwrap();
    assert_eq!(cluster.produce(leader, orders), ErrorCode::None);
    let took = cluster.stop(leader).expect("it ends");
    assert!(took < SECOND / 10, "{took:?}");
    assert_eq!(
        cluster.flushed(leader, orders),
        Some(Offset(1)),
        "logs are flushed all the same"
    );
    cluster.pass(7 * SECOND);
    assert_eq!(
        cluster.leader_of(other, "orders"),
        Some(leader),
        "its session lasts nine seconds"
    );
    cluster.pass(4 * SECOND);
    assert_ne!(cluster.leader_of(other, "orders"), Some(leader));
}

#[test]
fn the_broker_listener_closes_before_the_logs_are_flushed() {
    let config = BrokerConfig {
        controlled_shutdown_enable: false,
        ..BrokerConfig::default()
    };
    let mut cluster = Cluster::with(config, Quirks::default(), 1);
    cluster.create_topic("orders");
    let now = Now::at(cluster.now);
    // From here on, no disk operation completes.
    let mut broker = cluster.nodes.get_mut(&1).unwrap().machine.take().unwrap();
    let mut handle = |input| -> Vec<Output> {
        broker.handle(now, input);
        core::iter::from_fn(|| broker.poll()).collect()
    };
    let opened = |number, listener| Input::Opened {
        connection: ConnectionId::Inbound(number),
        peer: Endpoint::of(NodeId(2), listener),
        listener,
        client_id: None,
    };
    let closes = |outputs: &[Output], number| {
        let expected = ConnectionId::Inbound(number);
        outputs
            .iter()
            .any(|output| matches!(output, Output::Close { connection } if *connection == expected))
    };
    assert!(!closes(&handle(opened(901, Listener::Broker)), 901));
    handle(opened(902, Listener::Controller));

    let outputs = handle(Input::Stop);
    assert!(matches!(outputs[0], Output::Listen { is_open: false }), "{outputs:?}");
    assert!(closes(&outputs, 901));
    assert!(!closes(&outputs, 902), "the controller still votes");
    assert!(closes(&handle(opened(903, Listener::Broker)), 903));
    assert!(!closes(&handle(opened(904, Listener::Controller)), 904));
}

#[test]
fn nobody_is_let_go_without_a_majority() {
    let mut cluster = Cluster::new(Quirks::default());
    cluster.create_topic("orders");
    let leader = cluster.leader_of(1, "orders").unwrap();
    for id in BROKERS.into_iter().filter(|id| *id != leader) {
        cluster.isolate(id);
    }
    assert_eq!(cluster.stop(leader), None);
    cluster.cut.clear();
    cluster.pass(5 * SECOND);
    assert!(cluster.nodes[&leader].machine.is_none(), "now somebody can");
}

#[test]
fn a_controller_that_ends_does_not_let_the_others_wait() {
    let mut cluster = Cluster::new(Quirks::default());
    cluster.create_topic("orders");
    let controller = cluster.controller().expect("somebody leads the quorum");
    cluster.stop(controller).expect("it ends");
    let known = cluster.now;
    while cluster.controller() == Some(controller) {
        assert!(cluster.step(known + 10 * SECOND), "nobody leads");
    }
    let took = cluster.now.since(known);
    assert!(
        took < SECOND,
        "sooner than by the fetch timeout of two seconds: {took:?}"
    );
}

#[test]
fn who_has_not_begun_ends_at_once() {
    let mut cluster = Cluster::new(Quirks::default());
    cluster.create_topic("orders");
    cluster.kill(1);
    cluster.start(1);
    let took = cluster.stop(1).expect("it ends");
    assert!(took <= 2 * LATENCY, "{took:?}");
}

/// A clean shutdown leaves an index for each segment. A segment without a valid index is read in full.
#[test]
fn what_an_index_speaks_of_is_not_read_again() {
    const NODE: u32 = 2;
    let mut cluster = Cluster::new(Quirks::default());
    let partition = cluster.create_topic("orders");
    let coordinator = cluster.find(1, "workers", None);
    assert_eq!(cluster.commit(coordinator, "workers", partition, 7), ErrorCode::None);
    cluster.pass(SECOND);

    let mut restart = |damage: &dyn Fn(&mut Vec<u8>)| {
        assert!(cluster.stop(NODE).is_some());
        let files = &mut cluster.nodes.get_mut(&NODE).unwrap().files;
        for (file, content) in files.iter_mut() {
            if let FileName::SegmentIndex { .. } = file {
                damage(content);
            }
        }
        cluster.events.clear();
        cluster.start(NODE);
        cluster.pass(15 * SECOND);
        let found = cluster.events.iter().filter_map(|(node, event)| match event {
            Event::LogRecovered(found) if *node == NODE => Some(found),
            _ => None,
        });
        let found = found.filter(|found| found.partition != TopicPartition::CLUSTER_METADATA);
        let found: Vec<_> = found.flat_map(|found| found.files.clone()).collect();
        let read = found.iter().map(|file| file.bytes.len()).sum::<usize>();
        (found.iter().map(|file| file.known_bytes).sum::<u64>(), read)
    };
    let (known, read) = restart(&|_| {});
    assert!(known > 0 && read == 0, "{known} bytes are known, {read} were read");
    let (known, read) = restart(&|index| index[9] ^= 1);
    assert!(known == 0 && read > 0, "{known} bytes are known, {read} were read");
    let (known, read) = restart(&|_| {});
    assert!(
        known > 0 && read == 0,
        "the index is there again: {known} bytes, {read}"
    );
}
