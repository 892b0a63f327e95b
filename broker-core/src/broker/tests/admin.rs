//! Admin operations on topics: creation, config changes and leader elections.

use super::*;
use crate::config::{ConfigChange, Limit, TopicConfig, TopicSettings};
use crate::fixtures;
use crate::protocol::{
    ConfigResource, CreatePartitionsRequest, CreateTopicsRequest, DescribeConfigsRequest, ElectLeadersRequest,
    ElectLeadersResponse, IncrementalAlterConfigsRequest, MetadataRequest, MetadataResponse, MetadataTopic, NewTopic,
};

fn started(config: BrokerConfig) -> Cluster {
    let mut cluster = Cluster::with(config, Quirks::default(), 1);
    cluster.pass(5 * SECOND);
    cluster
}

/// A cluster in which node 1 is the only controller, so that metadata can change while both brokers are down.
fn dedicated() -> Cluster {
    let roles = [Roles::Controller, Roles::Broker, Roles::Broker];
    let mut cluster = Cluster::of(roles, BrokerConfig::default(), Quirks::default(), 1);
    cluster.pass(5 * SECOND);
    cluster
}

fn nodes(assignments: &[&[u32]]) -> Vec<Vec<NodeId>> {
    let replicas = |replicas: &&[u32]| replicas.iter().copied().map(NodeId).collect();
    assignments.iter().map(replicas).collect()
}

fn assigned(name: &str, assignments: &[&[u32]]) -> NewTopic {
    let (partitions, replicas) = (assignments.len() as u32, assignments[0].len() as u16);
    NewTopic {
        assignments: nodes(assignments),
        ..NewTopic::new(name.into(), partitions, replicas, TopicConfig::default())
    }
}

fn metadata(names: &[&str], allow_auto_topic_creation: bool) -> MetadataRequest {
    MetadataRequest {
        topics: Some(names.iter().copied().map(TopicName::from).collect()),
        allow_auto_topic_creation,
    }
}

fn setting(topic: &str, key: &str, value: &str) -> IncrementalAlterConfigsRequest {
    fixtures::alter_configs(
        ConfigResource::Topic,
        topic.into(),
        [(key.into(), ConfigChange::Set(value.into()))].into(),
    )
}

impl Cluster {
    /// The error in the response, once the cluster has had time to act on the request.
    pub(super) fn outcome(&mut self, through: u32, request: impl Into<Request>) -> ErrorCode {
        let error = match self.request(through, request) {
            Response::CreateTopics(body) => body.topics[0].1,
            Response::CreatePartitions(body) => body.error,
            Response::IncrementalAlterConfigs(body) => body.error,
            Response::DeleteGroups(body) => body.error,
            Response::OffsetDelete(body) => body.partitions.first().map_or(body.error, |(_, error)| *error),
            other => panic!("{other:?}"),
        };
        self.pass(SECOND);
        error
    }

    fn create(&mut self, topic: NewTopic, validate_only: bool) -> ErrorCode {
        let topics = [topic].into();
        self.outcome(2, CreateTopicsRequest { topics, validate_only })
    }

    fn topic(&mut self, name: &str) -> MetadataTopic {
        let mut body = MetadataResponse::try_from(self.request(2, metadata(&[name], false))).unwrap();
        body.topics.remove(0)
    }

    fn replicas(&mut self, name: &str) -> Vec<Vec<NodeId>> {
        let partitions = self.topic(name).partitions.into_iter();
        partitions.map(|partition| partition.replicas).collect()
    }

    /// Creates `orders` with one partition on these brokers.
    pub(super) fn orders_on(&mut self, replicas: &[u32]) -> TopicPartition {
        assert_eq!(self.create(assigned("orders", &[replicas]), false), ErrorCode::None);
        TopicPartition::new(self.topic("orders").id.expect("it was created"), 0)
    }

    pub(super) fn set(&mut self, through: u32, topic: &str, key: &str, value: &str) {
        assert_eq!(self.outcome(through, setting(topic, key, value)), ErrorCode::None);
    }

    fn settings(&mut self, through: u32, topic: &str) -> Result<TopicSettings, ErrorCode> {
        match self.request(
            through,
            DescribeConfigsRequest {
                resource: ConfigResource::Topic,
                topic: topic.into(),
            },
        ) {
            Response::DescribeConfigs(body) => body.settings.map(|settings| *settings),
            other => panic!("{other:?}"),
        }
    }

    fn elect(&mut self, is_unclean: bool, partition: Option<TopicPartition>) -> Vec<ErrorCode> {
        let partitions = partition.map(|partition| [partition].into());
        let body =
            ElectLeadersResponse::try_from(self.request(1, ElectLeadersRequest { is_unclean, partitions })).unwrap();
        self.pass(SECOND);
        body.partitions.into_iter().map(|(_, error)| error).collect()
    }
}

#[test]
fn metadata_creates_a_topic_only_if_client_and_broker_allow_it() {
    for (is_enabled, is_allowed, partitions) in [(true, true, 4), (true, false, 0), (false, true, 0)] {
        let mut cluster = started(BrokerConfig {
            auto_create_topics_enable: is_enabled,
            num_partitions: 4,
            default_replication_factor: 2,
            ..BrokerConfig::default()
        });
        let first =
            MetadataResponse::try_from(cluster.request(3, metadata(&["new", "new", "not legal"], is_allowed))).unwrap();
        assert_eq!(first.topics[0].error, ErrorCode::UnknownTopicOrPartition);
        cluster.pass(SECOND);
        let counts: Vec<usize> = cluster.replicas("new").iter().map(Vec::len).collect();
        assert_eq!(counts, [2].repeat(partitions), "{is_enabled} {is_allowed}");
        assert_eq!(cluster.topic("not legal").id, None);
    }
}

#[test]
fn a_topic_that_is_named_while_another_is_being_created_is_created_too() {
    let mut cluster = started(BrokerConfig::default());
    for name in ["first", "second", TopicName::CONSUMER_OFFSETS] {
        cluster.send(3, metadata(&[name], true));
    }
    cluster.pass(SECOND);
    let partitions = ["first", "second", TopicName::CONSUMER_OFFSETS].map(|name| cluster.replicas(name).len());
    assert_eq!(partitions, [1, 1, 50]);
}

#[test]
fn validate_only_checks_a_request_and_changes_nothing() {
    let mut cluster = started(BrokerConfig::default());
    assert_eq!(cluster.create(assigned("orders", &[&[1]]), true), ErrorCode::None);
    assert_eq!(cluster.topic("orders").id, None);
    cluster.orders_on(&[1]);
    assert_eq!(
        cluster.create(assigned("orders", &[&[1]]), true),
        ErrorCode::TopicAlreadyExists
    );
    for (count, error) in [(3, ErrorCode::None), (1, ErrorCode::InvalidPartitions)] {
        let request = CreatePartitionsRequest {
            validate_only: true,
            ..fixtures::create_partitions("orders".into(), count)
        };
        assert_eq!(cluster.outcome(2, request), error);
    }
    for (value, error) in [("5", ErrorCode::None), ("soon", ErrorCode::InvalidConfig)] {
        let request = IncrementalAlterConfigsRequest {
            validate_only: true,
            ..setting("orders", "retention.ms", value)
        };
        assert_eq!(cluster.outcome(2, request), error);
    }
    assert_eq!(cluster.replicas("orders").len(), 1);
    assert_eq!(
        cluster.settings(2, "orders"),
        Ok(TopicSettings::new(TopicConfig::default()))
    );
}

#[test]
fn manual_assignments_are_followed_or_refused() {
    let mut cluster = started(BrokerConfig::default());
    let wrong: [&[&[u32]]; 4] = [&[&[1, 1]], &[&[1, 4]], &[&[1, 2], &[3]], &[&[]]];
    for assignments in wrong {
        let error = cluster.create(assigned("orders", assignments), false);
        assert_eq!(error, ErrorCode::InvalidReplicaAssignment, "{assignments:?}");
    }
    assert_eq!(
        cluster.create(assigned("orders", &[&[3, 1], &[3, 2]]), false),
        ErrorCode::None
    );
    let added: [(&[&[u32]], _); 3] = [
        (&[&[1]], ErrorCode::InvalidReplicaAssignment),
        (&[&[1, 2], &[2, 1]], ErrorCode::InvalidReplicaAssignment),
        (&[&[2, 1]], ErrorCode::None),
    ];
    for (assignments, error) in added {
        let request = CreatePartitionsRequest {
            assignments: nodes(assignments),
            ..fixtures::create_partitions("orders".into(), 3)
        };
        assert_eq!(cluster.outcome(2, request), error, "{assignments:?}");
    }
    assert_eq!(cluster.replicas("orders"), nodes(&[&[3, 1], &[3, 2], &[2, 1]]));
    assert_eq!(cluster.leader_of(1, "orders"), Some(3));
}

#[test]
fn configs_are_changed_together_or_not_at_all() {
    let mut cluster = started(BrokerConfig::default());
    cluster.orders_on(&[1]);
    cluster.set(3, "orders", "retention.ms", "-1");
    let mut partly_wrong = setting("orders", "segment.ms", "5");
    partly_wrong
        .changes
        .push(("no.such.key".into(), ConfigChange::Set("1".into())));
    assert_eq!(cluster.outcome(2, partly_wrong), ErrorCode::InvalidConfig);
    let expected = TopicSettings {
        config: TopicConfig {
            retention_ms: Limit::NONE,
            ..TopicConfig::default()
        },
        overrides: [("retention.ms".into(), "-1".into())].into(),
    };
    for through in BROKERS {
        assert_eq!(cluster.settings(through, "orders").as_ref(), Ok(&expected));
    }

    let replacement = IncrementalAlterConfigsRequest {
        replaces_all: true,
        ..setting("orders", "segment.ms", "5")
    };
    assert_eq!(cluster.outcome(2, replacement), ErrorCode::None);
    let config = cluster.settings(1, "orders").unwrap().config;
    assert_eq!(
        (config.segment_ms, config.retention_ms),
        (5, TopicConfig::default().retention_ms)
    );

    let unknown = ErrorCode::UnknownTopicOrPartition;
    assert_eq!(cluster.outcome(2, setting("other", "segment.ms", "5")), unknown);
    assert_eq!(cluster.settings(2, "other"), Err(unknown));
}

#[test]
fn a_config_reaches_every_replica_also_one_that_was_down() {
    let mut cluster = started(BrokerConfig::default());
    let orders = cluster.orders_on(&[1, 2]);
    assert_eq!(cluster.produce(1, orders), ErrorCode::None);
    cluster.stop(1).expect("it stops");
    cluster.pass(5 * SECOND);
    cluster.set(2, "orders", "max.message.bytes", "10");
    assert_eq!(cluster.produce(2, orders), ErrorCode::MessageTooLarge);

    cluster.start(1);
    cluster.pass(20 * SECOND);
    assert_eq!(cluster.elect(false, Some(orders)), [ErrorCode::None]);
    assert_eq!(cluster.produce(1, orders), ErrorCode::MessageTooLarge);
    cluster.set(3, "orders", "max.message.bytes", "1000");
    assert_eq!(cluster.produce(1, orders), ErrorCode::None);
}

#[test]
fn replication_goes_on_when_every_record_has_to_be_flushed() {
    let mut cluster = started(BrokerConfig::default());
    let orders = cluster.orders_on(&[1, 2, 3]);
    assert_eq!(cluster.produce(1, orders), ErrorCode::None);
    cluster.set(2, "orders", "flush.messages", "1");
    cluster.pass(60 * SECOND);
    assert_eq!(cluster.describe(1, "orders").isr.len(), 3);
    assert_eq!(cluster.produce(1, orders), ErrorCode::None);
}

#[test]
fn the_preferred_leader_is_elected_once_it_is_in_sync() {
    let mut cluster = dedicated();
    let orders = cluster.orders_on(&[3, 2]);
    assert_eq!(cluster.elect(false, Some(orders)), [ErrorCode::ElectionNotNeeded]);
    assert_eq!(cluster.elect(true, Some(orders)), [ErrorCode::ElectionNotNeeded]);
    assert_eq!(cluster.elect(false, None), []);
    let unknown = TopicPartition::new(orders.topic, 1);
    assert_eq!(
        cluster.elect(false, Some(unknown)),
        [ErrorCode::UnknownTopicOrPartition]
    );

    cluster.stop(3).expect("it stops");
    assert_eq!(cluster.elect(false, None), [ErrorCode::PreferredLeaderNotAvailable]);
    cluster.start(3);
    cluster.pass(20 * SECOND);
    assert_eq!(cluster.leader_of(2, "orders"), Some(2));
    assert_eq!(cluster.elect(false, None), [ErrorCode::None]);
    assert_eq!(cluster.produce(3, orders), ErrorCode::None);
}

#[test]
fn an_unclean_election_follows_a_request_or_the_config() {
    for is_requested in [true, false] {
        let mut cluster = dedicated();
        let orders = cluster.orders_on(&[3, 2]);
        for broker in [2, 3] {
            cluster.kill(broker);
            cluster.pass(20 * SECOND);
        }
        assert_eq!(
            cluster.elect(true, Some(orders)),
            [ErrorCode::EligibleLeadersNotAvailable]
        );
        cluster.start(2);
        cluster.pass(20 * SECOND);
        assert_eq!(cluster.leader_of(2, "orders"), None);
        match is_requested {
            true => assert_eq!(cluster.elect(true, Some(orders)), [ErrorCode::None]),
            false => {
                cluster.set(2, "orders", "unclean.leader.election.enable", "true");
                assert_eq!(cluster.leader_of(2, "orders"), None, "until the periodic check");
                cluster.pass(300 * SECOND);
            }
        }
        assert_eq!(cluster.describe(2, "orders").isr, [NodeId(2)]);
        assert_eq!(cluster.produce(2, orders), ErrorCode::None);
    }
}
