//! Nodes with an authorizer.

use alloc::format;
use alloc::string::String;

use super::*;
use crate::config::{KafkaVersion, TopicConfig};
use crate::fixtures;
use crate::protocol::arbitrary::Arbitrary;
use crate::protocol::*;
use crate::types::TopicId;
use crate::types::acl::{Acl, AclFilter, Operation, PatternType, Permission, ResourceType};

const CONTROLLER: u32 = 1;
const BROKER: u32 = 2;
const DENIED: ErrorCode = ErrorCode::TopicAuthorizationFailed;

/// A cluster whose only running broker has two topics, a group with an offset, and a transactional id.
fn cluster() -> (Cluster, [TopicId; 2]) {
    let config = BrokerConfig {
        offsets_topic_num_partitions: 1,
        offsets_topic_replication_factor: 1,
        transaction_state_log_num_partitions: 1,
        transaction_state_log_replication_factor: 1,
        transaction_state_log_min_isr: 1,
        metadata_max_idle_interval_ms: 0,
        ..BrokerConfig::of(KafkaVersion::LATEST)
    };
    let mut cluster = Cluster::of(
        [Roles::Controller, Roles::Broker, Roles::Broker],
        config,
        Quirks::NONE,
        1,
    );
    cluster.authorizer = Some(Authorizer::default());
    cluster.kill(3);
    cluster.start(CONTROLLER);
    cluster.start(BROKER);
    cluster.pass(5 * SECOND);
    let created: CreateTopicsResponse = cluster
        .request(BROKER, create(&["orders", "payments"]))
        .try_into()
        .unwrap();
    let topics = [0, 1].map(|index| created.topics[index].2.unwrap());
    cluster.find(BROKER, "workers", None);
    cluster.pass(SECOND);
    assert!(
        cluster
            .commit(BROKER, "workers", TopicPartition::new(topics[0], 0), 0)
            .is_ok()
    );
    let init = InitProducerIdRequest {
        current: None,
        transactional_id: Some("billing".into()),
        transaction_timeout: SECOND,
    };
    while !cluster.request(BROKER, init.clone()).errors().is_empty() {
        cluster.request(BROKER, FindCoordinatorRequest::of_transaction("billing".into()));
        cluster.pass(SECOND);
    }
    cluster.grant(&acl("bob", Operation::All, ResourceType::Topic, "*"));
    (cluster, topics)
}

fn create(names: &[&str]) -> CreateTopicsRequest {
    let new = |name: &&str| NewTopic::new((*name).into(), 1, 1, TopicConfig::default());
    fixtures::create_topics(names.iter().map(new).collect())
}

fn acl(user: &str, operation: Operation, resource_type: ResourceType, name: &str) -> Acl {
    Acl {
        resource_type,
        name: name.into(),
        pattern_type: PatternType::Literal,
        principal: format!("User:{user}"),
        host: "*".into(),
        operation,
        permission: Permission::Allow,
    }
}

impl Cluster {
    fn grant(&mut self, acl: &Acl) {
        let acls = [acl.clone()].into();
        assert_eq!(self.request(BROKER, CreateAclsRequest { acls }).errors(), []);
        self.pass(SECOND);
    }

    /// Sends a request as the user `ann`, over a new connection. `None` if there is no response.
    fn request_as_ann(&mut self, to: u32, request: impl Into<Request>) -> Option<Response> {
        let number = 200 + self.requests;
        let connection = ConnectionId::Inbound(number);
        let listener = if to == CONTROLLER {
            Listener::Controller
        } else {
            Listener::Broker
        };
        self.announce(to, connection, CLIENT.0, listener);
        let user = "ann".into();
        self.post(to, None, Input::LoggedIn { connection, user });
        let id = self.send_over(number, to, request);
        self.wait(id, SECOND)
    }

    fn logs(&self) -> Vec<Vec<u8>> {
        let files = self.nodes.values().flat_map(|node| node.files.iter());
        let segments = files.filter(|(name, _)| matches!(name, FileName::Segment { .. }));
        segments.map(|(_, bytes)| bytes.clone()).collect()
    }
}

/// A response's debug text with every error code replaced by `None`.
fn without_errors(response: &Response) -> String {
    let errors = response.errors().into_iter();
    errors.fold(format!("{response:?}"), |text, error| {
        text.replace(&format!("{error:?}"), "None")
    })
}

/// Whether a response contains more than an error response built from the request alone.
fn reveals_something(request: &Request, response: &Response) -> bool {
    match response {
        // Listing the APIs and the brokers needs no permission.
        Response::ApiVersions(_) => false,
        Response::Metadata(body) => body
            .topics
            .iter()
            .any(|topic| topic.error != DENIED || topic.id.is_some()),
        // Creating a fetch session needs no permission.
        Response::Fetch(body) => body.partitions.iter().any(|read| {
            let refusal = FetchPartitionResponse::error(read.partition, read.error);
            read.error.is_ok() || format!("{read:?}") != format!("{refusal:?}")
        }),
        _ => without_errors(response) != without_errors(&request.error_response(DENIED)),
    }
}

#[test]
fn a_user_without_acls_reads_and_changes_nothing() {
    const EACH: usize = 20;
    let (mut cluster, topics) = cluster();
    let logs = cluster.logs();
    cluster.events.clear();
    let mut random = Random::new(1, "requests");
    let mut left: SortedMap<ApiKey, usize> = ApiKey::ALL.iter().map(|api| (*api, EACH)).collect();
    let mut never_denied: SortedSet<ApiKey> = ApiKey::ALL.iter().copied().collect();
    while !left.is_empty() {
        let request = Arbitrary(&mut random, &topics).request(true);
        let api = request.api_key();
        let Some(count) = left.get_mut(&api) else { continue };
        *count -= 1;
        left.retain(|_, count| *count > 0);
        for (node, listener) in [(BROKER, Listener::Broker), (CONTROLLER, Listener::Controller)] {
            if !api.is_served_by(listener) {
                continue;
            }
            let Some(response) = cluster.request_as_ann(node, request.clone()) else {
                assert!(!request.expects_response(), "no response to {request:?}");
                continue;
            };
            assert!(!reveals_something(&request, &response), "{request:?} got {response:?}");
            if response.errors().into_iter().any(ErrorCode::is_denial) {
                never_denied.remove(&api);
            }
        }
    }
    cluster.pass(5 * SECOND);
    let never_denied = Vec::from_iter(never_denied);
    assert_eq!(
        never_denied,
        [ApiKey::ApiVersions, ApiKey::ListGroups, ApiKey::ListTransactions]
    );
    assert!(cluster.logs() == logs, "a log has changed");
    // Any in-memory change, such as a new member or a vote, would have emitted an event.
    for (_, event) in &cluster.events {
        match event {
            Event::AccessDecided(decision) => assert!(!decision.is_allowed, "{decision:?}"),
            Event::ProduceAnswered(response) => assert!(!topics.contains(&response.partition.topic), "{response:?}"),
            other => panic!("{other:?}"),
        }
    }
    // Confirm that the listings were empty only because the user lacks permission.
    let transactions = ListTransactionsRequest { duration_filter: None };
    for listing in [Request::from(ListGroupsRequest), transactions.into()] {
        assert!(reveals_something(&listing, &cluster.request(BROKER, listing.clone())));
    }
}

#[test]
fn the_controller_decides_about_each_topic_of_a_forwarded_request() {
    let (mut cluster, _) = cluster();
    cluster.grant(&acl("ann", Operation::Create, ResourceType::Topic, "b"));
    let response = cluster.request_as_ann(BROKER, create(&["a", "b", "orders"])).unwrap();
    let results = CreateTopicsResponse::try_from(response).unwrap().topics;
    let errors: Vec<_> = results.iter().map(|(name, error, _)| (&*name.0, *error)).collect();
    assert_eq!(errors, [("a", DENIED), ("b", ErrorCode::None), ("orders", DENIED)]);
    let decisions = cluster
        .events
        .iter()
        .filter(|(_, event)| matches!(event, Event::AccessDecided(_)));
    assert_eq!(decisions.map(|(node, _)| *node).collect::<Vec<_>>(), [CONTROLLER; 4]);
    assert_eq!(cluster.request(BROKER, create(&["a"])).errors(), []);
}

#[test]
fn a_fetch_session_loses_and_regains_a_topic_with_its_acl() {
    let (mut cluster, topics) = cluster();
    let orders = acl("ann", Operation::Read, ResourceType::Topic, "orders");
    cluster.grant(&orders);
    cluster.grant(&acl("ann", Operation::Read, ResourceType::Topic, "payments"));
    let mut partitions =
        Vec::from(topics.map(|topic| fixtures::fetch_partition(TopicPartition::new(topic, 0), Offset::ZERO, 1_000)));
    let mut metadata = FetchMetadata::INITIAL;
    let mut fetch = |cluster: &mut Cluster| -> Vec<(TopicId, ErrorCode)> {
        let request = FetchRequest {
            max_bytes: 1_000,
            ..fixtures::consumer_fetch(metadata, 500, core::mem::take(&mut partitions))
        };
        let sent = cluster.now;
        let response: FetchResponse = cluster.request_as_ann(BROKER, request).unwrap().try_into().unwrap();
        assert!(cluster.now.since(sent) >= SECOND / 2, "it waits for the other topic");
        metadata = metadata.next(response.session_id);
        response
            .partitions
            .iter()
            .map(|read| (read.partition.topic, read.error))
            .collect()
    };
    assert_eq!(fetch(&mut cluster), topics.map(|topic| (topic, ErrorCode::None)));
    assert_eq!(fetch(&mut cluster), []);
    let filters = [orders.clone().into()].into();
    cluster.request(BROKER, DeleteAclsRequest { filters });
    cluster.pass(SECOND);
    for _ in 0..2 {
        assert_eq!(fetch(&mut cluster), [(topics[0], DENIED)]);
    }
    cluster.grant(&orders);
    assert_eq!(fetch(&mut cluster), [(topics[0], ErrorCode::None)]);
}

#[test]
fn acls_survive_a_restart_and_need_an_authorizer() {
    let (mut cluster, _) = cluster();
    let stored = [acl("bob", Operation::All, ResourceType::Topic, "*")];
    for (authorizer, expected) in [
        (Some(Authorizer::default()), Ok(stored.into())),
        (None, Err(ErrorCode::SecurityDisabled)),
    ] {
        cluster.authorizer = authorizer;
        for node in [CONTROLLER, BROKER] {
            cluster.kill(node);
            cluster.start(node);
        }
        cluster.pass(15 * SECOND);
        let filter = AclFilter::default();
        let response: DescribeAclsResponse = cluster
            .request(BROKER, DescribeAclsRequest { filter })
            .try_into()
            .unwrap();
        assert_eq!(response.acls, expected);
    }
}
