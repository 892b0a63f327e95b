//! Requests that reach a node with the wrong role, and requests that a broker forwards to the controller.

use super::*;
use crate::fixtures;
use crate::protocol::{
    Acks, AllocateProducerIdsRequest, ApiVersionsRequest, BatchBuilder, CreatePartitionsRequest, InitProducerIdRequest,
    ProduceRequest,
};
use crate::types::{BrokerEpoch, Timestamp, TopicId};

/// A cluster with one controller and two brokers.
fn dedicated() -> Cluster {
    let roles = [Roles::Controller, Roles::Broker, Roles::Broker];
    let mut cluster = Cluster::of(roles, BrokerConfig::default(), Quirks::default(), 1);
    cluster.pass(5 * SECOND);
    cluster
}

fn more_partitions() -> CreatePartitionsRequest {
    fixtures::create_partitions(TopicName::from("orders"), 4)
}

fn produce(acks: Acks) -> ProduceRequest {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(0), None, Some(b"x"), &[]);
    fixtures::produce(
        acks,
        SECOND,
        [(TopicPartition::new(TopicId(100), 0), builder.build())].into(),
    )
}

/// Matches Kafka's `SocketServer`.
#[test]
fn a_request_that_its_listener_does_not_serve_ends_the_connection() {
    let mut cluster = dedicated();
    let topics = || Some([TopicName::from("orders")].into());
    let of_brokers: [Request; 4] = [
        fixtures::metadata(topics()).into(),
        InitProducerIdRequest::default().into(),
        produce(Acks::All).into(),
        produce(Acks::None).into(),
    ];
    let of_controllers = Request::from(AllocateProducerIdsRequest {
        broker: NodeId(3),
        broker_epoch: BrokerEpoch(1),
    });
    let to_controller = of_brokers.into_iter().map(|body| (1, body));
    for (connection, (node, body)) in (200..).zip(to_controller.chain([(2, of_controllers)])) {
        let unserved = cluster.send_over(connection, node, body.clone());
        let behind = cluster.send_over(connection, node, more_partitions());
        cluster.pass(SECOND);
        let closed = (node, ConnectionId::Inbound(connection));
        assert!(cluster.hung_up.contains(&closed), "{body:?}");
        assert!(!cluster.responses.contains_key(&unserved) && !cluster.responses.contains_key(&behind));
    }
    let id = cluster.send(1, more_partitions());
    assert!(cluster.wait(id, SECOND).is_some(), "other connections go on");
}

#[test]
fn a_broker_is_not_the_controller() {
    let mut cluster = dedicated();
    // A request that arrives on the controller listener is not forwarded again.
    cluster.cut.insert((2, 1));
    let reply_to = fixtures::reply_to(NodeId(3), 3, RequestId(1_000_000));
    let machine = cluster.nodes.get_mut(&2).and_then(|node| node.machine.as_mut());
    let machine = machine.expect("it runs");
    let opened = Input::Opened {
        connection: reply_to.connection,
        peer: Endpoint::of(NodeId(3), Listener::Broker),
        listener: Listener::Controller,
        client_id: None,
    };
    machine.handle(Now::at(cluster.now), opened);
    let body = more_partitions().into();
    machine.handle(Now::at(cluster.now), Input::Request { reply_to, body });
    let responses = core::iter::from_fn(|| machine.poll()).filter_map(|output| match output {
        Output::Response { to, body } if to == reply_to => Some(body),
        _ => None,
    });
    let responses: Vec<Response> = responses.collect();
    let [Response::CreatePartitions(body)] = &responses[..] else {
        panic!("{responses:?}")
    };
    assert_eq!(body.error, ErrorCode::NotController);
}

#[test]
fn a_controller_that_resigns_while_it_appends_does_not_report_success() {
    let mut cluster = Cluster::new(Quirks::NONE);
    cluster.pass(5 * SECOND);
    cluster.create_topic("orders");
    let controller = cluster.controller().expect("one is elected");
    let reply_to = fixtures::reply_to(CLIENT, 200, RequestId(1_000_000));
    cluster.announce(controller, reply_to.connection, CLIENT.0, Listener::Controller);
    cluster.pass(SECOND);
    // The request is the first input after a pause that is longer than the quorum's timeouts.
    let now = Now::at(cluster.now + 10 * SECOND);
    let machine = cluster
        .nodes
        .get_mut(&controller)
        .and_then(|node| node.machine.as_mut());
    let machine = machine.expect("it runs");
    let body = more_partitions().into();
    machine.handle(now, Input::Request { reply_to, body });
    let errors = core::iter::from_fn(|| machine.poll()).filter_map(|output| match output {
        Output::Response { to, body } if to == reply_to => Some(body.errors()),
        _ => None,
    });
    assert_eq!(errors.flatten().collect::<Vec<_>>(), [ErrorCode::NotController]);
}

#[test]
fn a_request_that_was_passed_on_is_sent_again_for_a_minute() {
    let mut cluster = dedicated();
    let forwarded = |cluster: &mut Cluster| match cluster.request(2, more_partitions()) {
        Response::CreatePartitions(body) => body.error,
        other => panic!("{other:?}"),
    };
    assert_eq!(
        forwarded(&mut cluster),
        ErrorCode::UnknownTopicOrPartition,
        "the controller's own answer"
    );
    // The controller stops receiving messages, and then the connection to it breaks.
    cluster.cut.extend([(1, 2), (2, 1)]);
    let id = cluster.send(2, more_partitions());
    cluster.pass(SECOND / 10);
    assert!(cluster.responses.is_empty(), "it waits");
    for lost in cluster.nodes[&2].peers.lost(NodeId(1)) {
        cluster.post(2, None, lost);
    }
    assert!(cluster.wait(id, SECOND).is_none(), "it is not refused");
    cluster.cut.clear();
    let response = cluster.wait(id, 30 * SECOND).expect("another attempt");
    assert_eq!(response.errors(), [ErrorCode::UnknownTopicOrPartition]);
    // The controller becomes permanently unreachable.
    cluster.cut.extend([(1, 2), (2, 1)]);
    let (begin, id) = (cluster.now, cluster.send(2, more_partitions()));
    let response = cluster.wait(id, 100 * SECOND).expect("a response");
    assert_eq!(response.errors(), [ErrorCode::RequestTimedOut]);
    let waited = cluster.now.since(begin);
    assert!(waited >= 60 * SECOND && waited < 61 * SECOND, "{waited:?}");
}

/// The expected API keys and versions are Kafka 4.1.1's (`ApiKeys`), and the listeners come from its message
/// definitions.
#[test]
fn a_listener_says_what_it_serves() {
    let mut cluster = dedicated();
    let mut api_versions = |node: u32, listener: Listener, name: &str| {
        let reply_to = fixtures::reply_to(NodeId(9), 77, RequestId(1_000_000));
        let opened = Input::Opened {
            connection: reply_to.connection,
            peer: Endpoint::of(NodeId(9), Listener::Broker),
            listener,
            client_id: None,
        };
        let body = ApiVersionsRequest {
            client_software_name: name.into(),
            client_software_version: "0.2.0".into(),
        };
        let machine = cluster.nodes.get_mut(&node).and_then(|node| node.machine.as_mut());
        let machine = machine.expect("it runs");
        machine.handle(Now::at(cluster.now), opened);
        let request = Input::Request {
            reply_to,
            body: body.into(),
        };
        machine.handle(Now::at(cluster.now), request);
        let response = core::iter::from_fn(|| machine.poll()).find_map(|output| match output {
            Output::Response { to, body } if to == reply_to => Some(body),
            _ => None,
        });
        let Some(Response::ApiVersions(body)) = response else {
            panic!("{response:?}")
        };
        let versions = body.api_keys.iter();
        let versions = versions.map(|api| (api.api_key, api.min_version, api.max_version));
        (body.error, versions.collect::<Vec<_>>())
    };
    let of_broker = [
        (0, 3, 13),
        (1, 4, 18),
        (2, 1, 10),
        (3, 0, 13),
        (8, 2, 9),
        (9, 1, 9),
        (10, 0, 6),
        (11, 0, 9),
        (12, 0, 4),
        (13, 0, 5),
        (14, 0, 5),
        (15, 0, 6),
        (16, 0, 5),
        (18, 0, 4),
        (19, 2, 7),
        (20, 1, 6),
        (21, 0, 2),
        (22, 0, 5),
        (23, 2, 4),
        (24, 0, 5),
        (25, 0, 4),
        (26, 0, 5),
        (27, 1, 1),
        (28, 0, 5),
        (29, 1, 3),
        (30, 1, 3),
        (31, 1, 3),
        (32, 1, 4),
        (35, 1, 4),
        (37, 0, 3),
        (42, 0, 2),
        (43, 0, 2),
        (44, 0, 1),
        (45, 0, 1),
        (46, 0, 0),
        (47, 0, 0),
        (48, 0, 1),
        (49, 0, 1),
        (55, 0, 2),
        (61, 0, 0),
        (64, 0, 0),
        (65, 0, 0),
        (66, 0, 2),
        (68, 0, 1),
    ];
    let of_controller = [
        (1, 4, 18),
        (18, 0, 4),
        (19, 2, 7),
        (20, 1, 6),
        (30, 1, 3),
        (31, 1, 3),
        (37, 0, 3),
        (43, 0, 2),
        (44, 0, 1),
        (45, 0, 1),
        (46, 0, 0),
        (49, 0, 1),
        (52, 0, 2),
        (53, 0, 1),
        (54, 0, 1),
        (55, 0, 2),
        (56, 2, 3),
        (58, 0, 0),
        (62, 0, 4),
        (63, 0, 1),
        (64, 0, 0),
        (67, 0, 0),
    ];
    assert_eq!(
        api_versions(2, Listener::Broker, "trial"),
        (ErrorCode::None, of_broker.to_vec())
    );
    assert_eq!(
        api_versions(1, Listener::Controller, "apache-kafka-java"),
        (ErrorCode::None, of_controller.to_vec())
    );
    for name in ["", "-trial", "trial.", "tri al"] {
        assert_eq!(
            api_versions(2, Listener::Broker, name),
            (ErrorCode::InvalidRequest, Vec::new()),
            "{name:?}"
        );
    }
}
