//! Fetching from followers, in full trials that are altered on their way to the checks.

use broker_core::trace::Event;
use broker_core::types::NodeId;
use sim_events::checks::{Check, Findings};

use super::altered::{Altered, findings};
use super::omissions::assert_found;

/// The checks that only these tests cause to be violated.
pub(super) const BROKEN: [Check; 1] = [Check::LateResponse];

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

fn has(findings: &Findings, check: Check, text: &str) -> bool {
    let mut kept = findings.kept().iter();
    findings.violations(check) > 0 && kept.any(|finding| finding.check == check && finding.signature().contains(text))
}

#[test]
fn the_trial_as_it_was_is_clean() {
    let findings = findings(SCENARIO, Altered::Nothing);
    assert!(findings.is_clean(), "{findings:#?}");
}

#[test]
fn a_follower_serves_nothing_above_its_high_watermark() {
    let altered = Altered::Events(|event| {
        if let Event::FetchServed(payload) = event {
            payload.high_watermark = payload.from;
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
    let altered = Altered::Events(|event| {
        if let Event::FetchRedirected(payload) = event {
            payload.to = NodeId(2);
        }
    });
    assert!(has(
        &findings(SCENARIO, altered),
        Check::WrongResponse,
        "does not choose"
    ));
}

#[test]
fn brokers_and_consumers_are_held_to_their_racks() {
    let rows = [
        (Altered::Scenario(r#""b", "c""#, r#""c", "b""#), "broker.rack"),
        (
            Altered::Consumer(|config| config.client_rack = Some("b".to_owned())),
            "client.rack",
        ),
    ];
    for (altered, text) in rows {
        let found = findings(SCENARIO, altered);
        assert!(
            found.kept().iter().any(|finding| finding.evidence.contains(text)),
            "{text}"
        );
    }
}

#[test]
fn a_redirect_does_not_wait_for_records() {
    let scenario = include_str!("../../../../scenarios/history/redirect-waits-for-records.toml");
    let planted = format!("quirks = ['redirect-waits-for-records']\n{scenario}");
    assert!(has(
        &findings(&planted, Altered::Nothing),
        Check::LateResponse,
        "held back"
    ));
    assert_found(scenario, &[]);
}
