//! Broker ids and racks.

use super::*;

/// Imports a file for each broker's id and rack, and a consumer in the rack `/eu/1`.
fn brokers(nodes: &[(u32, &str)]) -> (Import, Scenario) {
    let text = |(id, rack): &(u32, &str)| format!("broker.id={id}\nbroker.rack={rack}");
    let texts = Vec::from_iter(nodes.iter().map(text));
    let mut files = Vec::from_iter(texts.iter().map(|text| ("server.properties", text.as_str())));
    files.push(("consumer.properties", "client.rack=/eu/1"));
    imported(&files)
}

#[test]
fn each_broker_keeps_its_id_and_its_rack() {
    for nodes in [
        &[(1, "a"), (2, "b"), (3, "c")][..],
        &[(2, "a"), (0, "a"), (1, "b")],
        &[(1001, "a"), (1002, "a"), (1005, "a"), (1007, "b")],
        &[(10, "a"), (20, "a"), (30, "a")],
    ] {
        let (import, Scenario { cluster, .. }) = brokers(nodes);
        assert_eq!(import.warnings, []);
        for (id, rack) in nodes {
            assert!(cluster.ids().contains(id), "{nodes:?}");
            assert_eq!(cluster.rack_of(*id), Some(*rack), "{nodes:?}");
        }
    }
}

#[test]
fn a_renamed_rack_still_matches_its_consumers() {
    let (import, scenario) = brokers(&[(1, "/eu/1"), (2, "/eu/2"), (3, "/eu/1")]);
    assert_eq!(scenario.cluster.zones, ["_eu_1", "_eu_2"]);
    assert!(import.scenario.contains("\"client.rack\" = \"_eu_1\""));
}

#[test]
fn missing_racks_are_not_guessed() {
    let (import, scenario) = brokers(&[(1, "a"), (2, "b"), (3, "")]);
    assert_eq!(lines(&import.warnings), ["server.properties:2: left out `broker.rack`"]);
    assert_eq!(scenario.cluster.rack_of(1), None);
}

#[test]
fn ids_come_from_voters_variables_and_strimzi() {
    let debezium = "services:
      a: { image: debezium/kafka, environment: [NODE_ID=1, NODE_ROLE=broker] }
      b: { image: debezium/kafka, environment: [NODE_ID=2, NODE_ROLE=combined] }";
    let combined = "node.id=1\nprocess.roles=broker,controller\ncontroller.quorum.voters=0@a:1,1@b:1,2@c:1";
    let pool = "kind: KafkaNodePool\nspec: { replicas: 2, roles: [broker] }\nstatus: { nodeIds: [3, 5] }";
    for (file, expected) in [
        (("server.properties", combined), &[0, 1, 2][..]),
        (("server.properties", "broker.id=0\nnum.partitions=2"), &[]),
        (("compose.yml", debezium), &[2, 1]),
        (("k.yaml", "kind: Kafka\nspec: { kafka: { replicas: 3 } }"), &[0, 1, 2]),
        (("k.yaml", pool), &[3, 5]),
    ] {
        assert_eq!(imported(&[file]).1.cluster.node_ids, expected, "{file:?}");
    }
    let (import, _) = imported(&[("compose.yml", &debezium.replace("ID=2", "ID=1"))]);
    assert!(import.warnings[0].text.starts_with("two brokers have the same id"));
}
