//! Placement over racks and fetching from followers, in real trials that are altered on their way to the checks.

use broker_core::protocol::Request;
use broker_core::trace::Event;
use broker_core::types::NodeId;

use super::altered::{Altered, findings};
use super::omissions::assert_found;
use crate::verdict::{Check, Findings};

const SCENARIO: &str = r#"
duration = "8s"

[cluster]
zones = ["a", "b", "c"]
config = { "replica.selector.class" = "org.apache.kafka.common.replica.RackAwareReplicaSelector" }

[[topics]]
name = "orders"
partitions = 3

[[producers]]
name = "checkout"
topic = "orders"
rate = 10

[[consumers]]
name = "billing"
topic = "orders"
config = { "client.rack" = "a" }
"#;

fn has(findings: &Findings, check: Check, words: &str) -> bool {
    let mut kept = findings.kept().iter();
    findings.violations(check) > 0 && kept.any(|finding| finding.check == check && finding.signature().contains(words))
}

#[test]
fn the_trial_as_it_was_is_clean() {
    let findings = findings(SCENARIO, Altered::Nothing);
    assert!(findings.is_clean(), "{findings:#?}");
}

#[test]
fn a_follower_serves_nothing_above_its_high_watermark() {
    let altered = Altered::Facts(|event| {
        if let Event::FetchServed(fact) = event {
            fact.high_watermark = fact.from;
        }
    });
    assert!(has(
        &findings(SCENARIO, altered),
        Check::UncommittedRead,
        "a follower served"
    ));
}

#[test]
fn a_redirect_stays_in_the_consumers_rack() {
    let altered = Altered::Facts(|event| {
        if let Event::FetchRedirected(fact) = event {
            fact.to = NodeId(2);
        }
    });
    assert!(has(&findings(SCENARIO, altered), Check::WrongAnswer, "does not choose"));
}

#[test]
fn new_replicas_are_in_as_many_racks_as_there_are() {
    // Brokers 1 and 4 never share a partition, but 1 and 2 do.
    let text = SCENARIO.replace("[cluster]", "[cluster]\nbrokers = 4");
    let is_found = |altered| has(&findings(&text, altered), Check::R8, "not spread over racks");
    assert!(is_found(Altered::Facts(|event| {
        if let Event::RackRegistered(fact) = event {
            fact.rack = ["a", "a", "b", "c"][fact.broker.0 as usize - 1].into();
        }
    })));
    // With two racks, three replicas cannot do better.
    assert!(!is_found(Altered::Facts(|event| {
        if let Event::RackRegistered(fact) = event {
            fact.rack = ["a", "a", "b", "a"][fact.broker.0 as usize - 1].into();
        }
    })));
}

#[test]
fn a_rack_is_left_out_only_while_its_brokers_shut_down() {
    let text = r#"duration = "6s"
cluster = { brokers = 4, zones = ["a", "b", "a", "c"], config = { "broker.heartbeat.interval.ms" = 3000 } }
topics = [{ name = "orders", partitions = 6 }]
faults = [{ at = "3s", stop = "broker 4" }, { at = "4s", create_partitions = { topic = "orders", partitions = 7 } }]"#;
    let not_stopping = Altered::Requests(|request| {
        if let Request::BrokerHeartbeat(body) = request {
            body.want_shut_down = false;
        }
    });
    let placed_there = Altered::Facts(|event| {
        if let Event::PartitionChanged(fact) = event
            && !fact.replicas.contains(&NodeId(4))
        {
            fact.replicas.push(NodeId(4));
        }
    });
    assert_found(
        text,
        &[
            (not_stopping, "not spread over racks"),
            (placed_there, "in controlled shutdown"),
        ],
    );
}

#[test]
fn a_fenced_broker_gets_a_replica_only_as_the_last_of_its_rack() {
    // Broker 3 shares its rack with broker 1. Broker 4 is alone in its rack, and so gets a replica while it is fenced.
    let text = r#"duration = "16s"
cluster = { brokers = 4, dedicated_controllers = 1, zones = ["a", "b", "a", "c"] }
topics = [{ name = "orders" }]
faults = [
    { at = "2s", kill = "broker 3 and broker 4" },
    { at = "14s", create_partitions = { topic = "orders", partitions = 2 } },
]"#;
    fn place(event: &mut Event, replicas: [u32; 3]) {
        if let Event::PartitionChanged(fact) = event
            && fact.partition.partition.0 == 1
        {
            fact.replicas = replicas.map(NodeId).into();
            fact.isr.retain(|broker| replicas.contains(&broker.0));
        }
    }
    let first = Altered::Facts(|event| place(event, [4, 1, 2]));
    let first_of_its_rack = Altered::Facts(|event| place(event, [2, 3, 4]));
    let words = "prefers a fenced broker";
    assert_found(text, &[(first, words), (first_of_its_rack, words)]);
}

#[test]
fn brokers_and_consumers_are_held_to_their_racks() {
    let rows = [
        (Altered::Scenario(r#""b", "c""#, r#""c", "b""#), "broker.rack"),
        (
            Altered::Consumer(|config| config.client_rack = Some("b".to_owned())),
            "client.rack",
        ),
        (
            Altered::Consumer(|config| config.metadata_max_age_ms = 100),
            "has not asked the leader",
        ),
    ];
    for (altered, words) in rows {
        let found = findings(SCENARIO, altered);
        assert!(
            found.kept().iter().any(|finding| finding.evidence.contains(words)),
            "{words}"
        );
    }
}

#[test]
fn a_leader_with_a_selector_redirects() {
    let without_selector = SCENARIO.replacen("config =", "# config =", 1);
    assert_found(
        &without_selector,
        &[(Altered::Scenario("# config", "config"), "did not send a consumer")],
    );
}

#[test]
fn brokers_of_one_rack_take_turns_as_leaders_of_a_new_topic() {
    let text = "duration = '2s'\ntopics = [{ name = 'orders', partitions = 7 }]";
    let same_order = Altered::Facts(|event| {
        if let Event::PartitionChanged(fact) = event {
            fact.replicas.sort();
        }
    });
    assert_found(text, &[(same_order, "not spread over brokers")]);

    // The broker that is alone in its rack leads every second partition.
    let uneven = format!("cluster = {{ brokers = 4, zones = ['a', 'a', 'a', 'b'] }}\n{text}");
    assert_found(&uneven, &[]);
}
