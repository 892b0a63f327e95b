//! Detecting two owners of a partition from traffic alone, without any group events.

use broker_core::protocol::Response;
use broker_core::trace::Event;
use broker_core::types::{NodeId, TopicPartition};
use sim_check::{Checks, EvidenceLevel};
use sim_events::checks::{Check, Findings, Weakness};
use sim_events::history::{At, Entry, FIRST_CLIENT, Link, Observer, Traffic};
use sim_scenario::scenario::parse::parse;
use sim_world::world;

use super::altered::run;

const UPGRADE: &str = include_str!("../../../../scenarios/regressions/upgrade-after-downgrade.toml");

/// Shows the checks which partitions exist, and the traffic of clients with altered responses.
struct Requests {
    checks: Checks,
    alter: fn(&mut Response),
}

impl Observer for Requests {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        if matches!(event, Event::TopicCreated(_) | Event::PartitionChanged(_)) {
            self.checks.event(at, node, event);
        }
    }

    fn entry(&mut self, entry: &Entry) {
        self.checks.entry(entry);
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        match traffic {
            _ if link.client.0 < FIRST_CLIENT => {}
            Traffic::Returned(id, response) => {
                let mut response = response.clone();
                (self.alter)(&mut response);
                self.checks.client_traffic(at, link, Traffic::Returned(id, &response));
            }
            _ => self.checks.client_traffic(at, link, traffic),
        }
    }

    fn settled(&self, _: At) -> Result<(), Vec<String>> {
        Ok(())
    }
}

fn findings(text: &str, alter: fn(&mut Response)) -> Findings {
    let text = format!("evidence = 'wire'\n{text}");
    let scenario = parse("owners", "owners.toml", &text).unwrap().scenario;
    let checks = Checks::new(&scenario, &world::names(&scenario, &[]))
        .with_rules(|rule| rule.evidence == EvidenceLevel::Requests);
    let (_, observer) = run(&scenario, 0, Requests { checks, alter });
    observer.checks.findings().clone()
}

/// A scenario in which a member of the consumer protocol joins a group whose existing member uses `protocol`.
fn handover(protocol: &str, faults: &str) -> String {
    format!(
        r#"duration = "70s"
        topics = [{{ name = "orders", partitions = 2 }}]
        workers = [
            {{ name = "old", group = "g", topics = ["orders"], consumer = {{ "group.protocol" = "{protocol}" }} }},
            {{ name = "new", group = "g", topics = ["orders"], consumer = {{ "group.protocol" = "consumer" }}, start = "12s" }},
        ]
        faults = [{faults}]"#
    )
}

#[test]
fn an_upgrade_after_a_downgrade_is_named_if_the_holder_runs() {
    let found = findings(UPGRADE, |_| {});
    assert_eq!(found.violations(Check::G4), 1);
    assert_eq!(found.weaknesses(), [Weakness::UpgradeAfterDowngrade].into());

    let killed = format!("{UPGRADE}[[faults]]\nat = '9s'\nkill = 'client classic/1'");
    assert_eq!(findings(&killed, |_| {}).found(Check::G4), 0);
}

#[test]
fn any_other_overlap_is_a_violation_without_a_name() {
    let assign_both: fn(&mut Response) = |response| {
        if let Response::ConsumerGroupHeartbeat(body) = response
            && let Some(assignment) = &mut body.assignment
            && let [only] = assignment[..]
        {
            assignment.push(TopicPartition::new(only.topic, 1 - only.partition.0));
        }
    };
    for protocol in ["classic", "consumer"] {
        let scenario = handover(protocol, "");
        assert_eq!(findings(&scenario, |_| {}).found(Check::OverlappingOwners), 0);
        let found = findings(&scenario, assign_both);
        assert_eq!(found.violations(Check::OverlappingOwners), 1, "{protocol}");
        assert!(found.weaknesses().is_empty());
    }
}

#[test]
fn a_member_whose_session_has_expired_is_no_owner() {
    for protocol in ["classic", "consumer"] {
        let scenario = handover(protocol, r#"{ at = "11s", for = "54s", pause = "client old/1" }"#);
        assert_eq!(
            findings(&scenario, |_| {}).found(Check::OverlappingOwners),
            0,
            "{protocol}"
        );
    }
}
