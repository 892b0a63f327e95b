//! Compares `trial serve` with responses that were recorded from Apache Kafka. See `tests/kafka/requests`.

use requests::{Cluster, Counters, differences, in_parallel, recording};

use super::Server;
use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    responses_equal_those_recorded_from_kafka,
    #[ignore = "long"]
    share_responses_equal_those_recorded_from_kafka,
    #[ignore = "long"]
    older_responses_equal_those_recorded_from_kafka,
];

fn responses_equal_those_recorded_from_kafka(dir: &TestDir) {
    let missing = compare(
        dir,
        include_str!("../../../kafka/requests/cluster.toml"),
        include_str!("../../../kafka/requests/responses.txt"),
    );
    assert_eq!(missing, [], "record these with `tests/kafka/compare --record requests`");
}

fn share_responses_equal_those_recorded_from_kafka(dir: &TestDir) {
    let mut missing = compare(
        dir,
        include_str!("../../../kafka/requests/cluster-4.4.toml"),
        include_str!("../../../kafka/requests/responses-4.4.txt"),
    );
    missing.retain(|(api, _)| api.contains("Share"));
    assert_eq!(missing, [], "record these with `tests/kafka/compare --record requests`");
}

fn older_responses_equal_those_recorded_from_kafka(dir: &TestDir) {
    let missing = compare(
        dir,
        include_str!("../../../kafka/requests/cluster-3.9.toml"),
        include_str!("../../../kafka/requests/responses-3.9.txt"),
    );
    assert_eq!(missing, [], "record these with `tests/kafka/compare --record requests`");
}

/// Replays a recording against `trial serve`, and returns the advertised API versions that the recording lacks.
fn compare(dir: &TestDir, scenario: &str, responses: &str) -> Vec<(String, i16)> {
    let server = Server::start(dir, Some(scenario));
    let trial = Cluster::connect(&server.brokers[0]);
    let versions = trial.versions();
    let recorded = recording::read(responses).unwrap();
    let runs = in_parallel(&recorded, |(sequence, _)| sequence.run(&trial, &versions));

    let (mut counters, mut unexpected) = (Counters::default(), Vec::new());
    for ((_, kafka), trial) in recorded.iter().zip(&runs) {
        let found = differences(kafka, trial);
        counters.add(kafka, &found);
        if let Some(first) = found.iter().find(|difference| difference.row.is_none()) {
            let request = trial.get(first.exchange).map(|exchange| exchange.request.to_string());
            unexpected.push(format!("{first}\n  after {}", request.unwrap_or_default()));
        }
    }
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
    counters.missing(&versions)
}
