//! The ids of brokers, and the replicas of topics.

use broker_core::types::NodeId;

use super::*;

fn with_ids(rest: &str) -> Result<Scenario, ScenarioError> {
    let text = format!("[cluster]\nbrokers = 4\nnode_ids = [1001, 0, 101]\nzones = ['a', 'a', 'a', 'b']\n{rest}");
    parse("test", "test.toml", &text).map(|loaded| loaded.scenario)
}

#[test]
fn controllers_and_clients_avoid_the_ids_of_brokers() {
    let cluster = with_ids("dedicated_controllers = 2").unwrap().cluster;
    assert_eq!(cluster.ids(), [1001, 0, 101, 1002]);
    assert_eq!(cluster.voter_ids(), [102, 103]);
    assert_eq!(cluster.first_client(), NodeId(1003));
}

#[test]
fn replicas_are_fitted_to_the_size_of_their_topic() {
    for (size, expected) in [
        ("", vec![vec![0, 101], vec![1001, 0]]),
        ("replication_factor = 3", vec![vec![0, 101, 1002], vec![1001, 0, 1002]]),
        (
            "replication_factor = 1\npartitions = 3",
            vec![vec![0], vec![1001], vec![0]],
        ),
    ] {
        let scenario = with_ids(&format!(
            "[[topics]]\nname = 't'\nreplicas = [[0, 101], [1001, 0]]\n{size}"
        ))
        .unwrap();
        let expected = Vec::from_iter(
            expected
                .into_iter()
                .map(|ids| Vec::from_iter(ids.into_iter().map(NodeId))),
        );
        assert_eq!(
            scenario.topics[0].to_create(&scenario.cluster).assignments,
            expected,
            "{size}"
        );
    }
}

#[test]
fn impossible_ids_and_replicas_are_refused() {
    for (rest, expected) in [
        (
            "[[faults]]\nat = '1s'\nkill = 'broker 1'",
            "the brokers are [1001, 0, 101, 1002]",
        ),
        ("[[topics]]\nname = 't'\nreplicas = [[1]]", "there is no broker 1"),
        (
            "[[topics]]\nname = 't'\nreplicas = [[0], [0, 101]]",
            "wrong number of replicas",
        ),
        ("broker_ids = [5]", "exclude each other"),
    ] {
        let error = with_ids(rest).unwrap_err().render(false);
        assert!(error.contains(expected), "{error}");
    }
}
