//! Tests of admin requests, and that the checks take their effects into account.

use kafka_protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreateTopicsRequest, DeleteGroupsRequest, DescribeConfigsRequest, ElectLeadersRequest,
    IncrementalAlterConfigsRequest, ListGroupsRequest, MetadataRequest, ProduceRequest,
};

use super::client::{Client, batch, produce, text};
use super::{CLUSTER, Server, eventually};
use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    a_topic_is_created_on_demand_and_named_in_its_turn,
    #[ignore = "long"]
    the_checks_follow_a_changed_config,
    #[ignore = "long"]
    an_unclean_election_on_request_is_allowed_to_lose_records,
    a_group_is_listed_and_deleted,
    an_invalid_acl_is_refused_without_a_finding,
];

const NOT_ENOUGH_REPLICAS: i16 = 19;
const INVALID_REQUEST: i16 = 42;

fn set(client: &mut Client, key: &str, value: &str) -> i16 {
    let config = AlterableConfig::default()
        .with_name(text(key))
        .with_value(Some(text(value)));
    let topic = AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("orders"));
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![topic.with_configs(vec![config])]);
    client.call(1, &request).responses[0].error_code
}

fn a_topic_is_created_on_demand_and_named_in_its_turn(dir: &TestDir) {
    let server = Server::start(dir, Some("[cluster]\nbrokers = 1"));
    let mut client = Client::connect(&server.brokers[0]);
    let mut partitions = |name: &str, may_create| {
        let topics = vec![MetadataRequestTopic::default().with_name(Some(text(name)))];
        let request = MetadataRequest::default()
            .with_topics(Some(topics))
            .with_allow_auto_topic_creation(may_create);
        client.call(12, &request).topics[0].partitions.len()
    };
    assert_eq!(partitions("unwanted", false), 0);
    eventually("the topic exists", || (partitions("wanted", true) == 1).then_some(()));
    assert_eq!(partitions("unwanted", false), 0);

    let topic = CreatableTopic::default()
        .with_name(text("fresh"))
        .with_num_partitions(1)
        .with_replication_factor(-1);
    client.send(7, &CreateTopicsRequest::default().with_topics(vec![topic]));
    client.send(9, &produce("fresh", 1, &batch(&["a"])));
    assert_eq!(
        client.receive::<CreateTopicsRequest>(7).unwrap().topics[0].error_code,
        0
    );
    assert_eq!(
        client.receive::<ProduceRequest>(9).unwrap().responses[0].partition_responses[0].error_code,
        0
    );
    server.stop().ended(0);
}

fn the_checks_follow_a_changed_config(dir: &TestDir) {
    let server = Server::start(dir, Some(&CLUSTER.replace("replicas\" = 2", "replicas\" = 3")));
    let mut client = Client::connect(&server.brokers[server.leader("orders")]);
    server.post("/faults", r#"{"stop": "follower of orders/0"}"#);
    eventually("the ISR shrinks", || {
        (server.partition("orders")["isr"].as_array()?.len() == 2).then_some(())
    });
    eventually("the leader refuses", || {
        (client.produce("orders", -1, &batch(&["a"])) == Err(NOT_ENOUGH_REPLICAS)).then_some(())
    });

    assert_eq!(set(&mut client, "min.insync.replicas", "0"), 40, "INVALID_CONFIG");
    eventually("the controller accepts it", || {
        (set(&mut client, "min.insync.replicas", "2") == 0).then_some(())
    });
    // With the old `min.insync.replicas`, committing this record would violate rule R6.
    eventually("the leader accepts", || {
        client.produce("orders", -1, &batch(&["b"])).ok()
    });

    let topic = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("orders"));
    let topic = topic.with_configuration_keys(Some(vec![text("min.insync.replicas")]));
    let described = client.call(4, &DescribeConfigsRequest::default().with_resources(vec![topic]));
    let entry = &described.results[0].configs[0];
    assert_eq!((entry.value.as_deref(), entry.config_source), (Some("2"), 1));
    server.stop().ended(0);
}

fn an_unclean_election_on_request_is_allowed_to_lose_records(dir: &TestDir) {
    let cluster = CLUSTER.replace("brokers = 3", "brokers = 3\ndedicated_controllers = 1");
    let server = Server::start(
        dir,
        Some(
            &cluster
                .replace("factor = 3", "factor = 2")
                .replace("replicas\" = 2", "replicas\" = 1"),
        ),
    );
    let leader = server.leader("orders");
    let follower = server.post("/faults", r#"{"stop": "follower of orders/0"}"#)["injected"].clone();
    eventually("the ISR shrinks", || {
        (server.partition("orders")["isr"].as_array()?.len() == 1).then_some(())
    });
    assert_eq!(
        Client::connect(&server.brokers[leader]).produce("orders", -1, &batch(&["doomed"])),
        Ok(0)
    );
    server.post("/faults", r#"{"kill": "leader of orders/0"}"#);
    eventually("nobody leads", || {
        server.partition("orders")["leader"].is_null().then_some(())
    });
    assert_eq!(
        server
            .http(&format!("DELETE /faults/{follower}"), "Host: localhost\r\n", "")
            .0,
        200
    );

    let replicas = server.partition("orders")["replicas"].clone();
    let bystander = (0..3)
        .find(|broker| !replicas.as_array().unwrap().contains(&(broker + 1).into()))
        .unwrap();
    let mut client = Client::connect(&server.brokers[bystander]);
    eventually("the follower is elected", || {
        client.call(
            2,
            &ElectLeadersRequest::default()
                .with_election_type(1)
                .with_topic_partitions(None),
        );
        server.partition("orders")["leader"].as_u64()
    });
    let output = server.stop().ended(0);
    output.prints_err("lost-write");
    output.prints_err("unclean");
}

fn a_group_is_listed_and_deleted(dir: &TestDir) {
    let server = Server::start(dir, Some(CLUSTER));
    let mut coordinator = Client::connect(&server.brokers[0]).coordinator("audit");
    assert_eq!(coordinator.commit("audit", None, "orders", 7), 0);
    assert_eq!(
        coordinator.call(5, &ListGroupsRequest::default()).groups[0]
            .group_id
            .as_str(),
        "audit"
    );
    let deleted = coordinator.call(
        2,
        &DeleteGroupsRequest::default().with_groups_names(vec![text("audit")]),
    );
    assert_eq!(deleted.results[0].error_code, 0);
    assert_eq!(coordinator.committed("audit", "orders"), Ok(-1));
    server.stop().ended(0);
}

fn an_invalid_acl_is_refused_without_a_finding(dir: &TestDir) {
    let scenario = "cluster = { brokers = 1, version = '4.4' }\nauthorizer.allow_everyone_if_no_acl_found = true";
    let server = Server::start(dir, Some(scenario));
    let mut client = Client::connect(&server.brokers[0]);
    for (host, error) in [("::ffff:10.0.0.0/104", INVALID_REQUEST), ("10.0.0.0/8", 0)] {
        let may_read_topic = AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(text("orders"))
            .with_resource_pattern_type(3)
            .with_principal(text("User:ann"))
            .with_host(text(host))
            .with_operation(3)
            .with_permission_type(3);
        let request = CreateAclsRequest::default().with_creations(vec![may_read_topic]);
        assert_eq!(client.call(3, &request).results[0].error_code, error);
    }
    server.stop().ended(0);
}
