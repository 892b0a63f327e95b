//! Holds `trial serve` to responses that were recorded from Apache Kafka. See `tests/kafka/requests`.

use requests::{Cluster, Tally, differences, in_parallel, recording};

use super::Server;
use crate::Test;
use crate::place::Place;

pub const TESTS: &[(&str, Test)] = tests![
    responses_equal_those_recorded_from_kafka,
    share_responses_equal_those_recorded_from_kafka,
    older_responses_equal_those_recorded_from_kafka,
];

fn responses_equal_those_recorded_from_kafka(place: &Place) {
    let missing = compare(
        place,
        include_str!("../../../kafka/requests/cluster.toml"),
        include_str!("../../../kafka/requests/responses.txt"),
    );
    assert_eq!(missing, [], "record these with `tests/kafka/compare --record requests`");
}

fn share_responses_equal_those_recorded_from_kafka(place: &Place) {
    let mut missing = compare(
        place,
        include_str!("../../../kafka/requests/cluster-4.4.toml"),
        include_str!("../../../kafka/requests/responses-4.4.txt"),
    );
    missing.retain(|(api, _)| api.contains("Share"));
    assert_eq!(missing, [], "record these with `tests/kafka/compare --record requests`");
}

fn older_responses_equal_those_recorded_from_kafka(place: &Place) {
    let missing = compare(
        place,
        include_str!("../../../kafka/requests/cluster-3.9.toml"),
        include_str!("../../../kafka/requests/responses-3.9.txt"),
    );
    assert_eq!(missing, [], "record these with `tests/kafka/compare --record requests`");
}

/// Returns the advertised versions that the recording lacks.
fn compare(place: &Place, scenario: &str, responses: &str) -> Vec<(String, i16)> {
    let server = Server::start(place, Some(scenario));
    let trial = Cluster::connect(&server.brokers[0]);
    let versions = trial.versions();
    let recorded = recording::read(responses).unwrap();
    let runs = in_parallel(&recorded, |(sequence, _)| sequence.run(&trial, &versions));

    let (mut tally, mut unexpected) = (Tally::default(), Vec::new());
    for ((_, kafka), trial) in recorded.iter().zip(&runs) {
        let found = differences(kafka, trial);
        tally.add(kafka, &found);
        if let Some(first) = found.iter().find(|difference| difference.row.is_none()) {
            let request = trial.get(first.exchange).map(|exchange| exchange.request.to_string());
            unexpected.push(format!("{first}\n  after {}", request.unwrap_or_default()));
        }
    }
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
    tally.missing(&versions)
}
