//! Runs a trial with a correct authorizer, but shows the checks different ACLs or different decisions.

use broker_core::trace::Event;
use broker_core::types::acl::{Acl, Operation, PatternType, Permission};
use sim_events::checks::Check;

use super::altered::{Altered, findings};
use super::omissions::assert_found;

/// The checks that these tests cause to be violated.
pub(super) const BROKEN: [Check; 1] = [Check::WrongAuthorization];

const SCENARIO: &str = r#"duration = "4s"
cluster.brokers = 1
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 5 }]
consumers = [{ name = "audit", topic = "orders" }]
faults = [{ at = "2s", for = "1s", revoke_acl = { user = "shop", allow = ["Write"], topic = "ord", prefixed = true } }]
authorizer.super_users = ["audit"]
authorizer.acls = [{ user = "shop", allow = ["Write"], topic = "ord", prefixed = true }]"#;

fn change(event: &mut Event, alter: fn(&mut Acl)) {
    if let Event::AclChanged(payload) = event {
        alter(&mut payload.acl);
    }
}

#[test]
fn each_decision_follows_from_the_acls_of_its_node() {
    let too_lax: [fn(&mut Event); 5] = [
        |event| change(event, |acl| acl.permission = Permission::Deny),
        |event| change(event, |acl| acl.pattern_type = PatternType::Literal),
        |event| change(event, |acl| acl.operation = Operation::Read),
        |event| change(event, |acl| acl.principal = "Team:shop".into()),
        |event| {
            if let Event::AccessDecided(decision) = event {
                decision.is_allowed |= decision.operation == Operation::Write;
            }
        },
    ];
    let too_strict: [fn(&mut Event); 2] = [
        |event| {
            if let Event::AclChanged(payload) = event {
                payload.exists = true;
            }
        },
        |event| {
            if let Event::AccessDecided(decision) = event {
                decision.is_allowed &= decision.user != "audit";
            }
        },
    ];
    let mut rows = Vec::from(too_lax.map(|alter| (Altered::Events(alter), "allowed against the ACLs")));
    rows.extend(too_strict.map(|alter| (Altered::Events(alter), "denied against the ACLs")));
    assert_found(SCENARIO, &rows);
}

#[test]
fn all_sends_may_fail_while_their_permission_is_revoked() {
    let scenario = SCENARIO
        .replace("rate = 5", r#"rate = 20, start = "3s", stop = "3500ms""#)
        .replace(r#"for = "1s""#, r#"for = "1900ms""#);
    let of_another_user = Altered::Events(|event| change(event, |acl| acl.principal = "User:other".into()));
    let of_another_topic = Altered::Events(|event| change(event, |acl| acl.name = "payments".into()));
    let for_reading = Altered::Events(|event| change(event, |acl| acl.operation = Operation::Read));
    assert_found(
        &scenario,
        &[of_another_user, of_another_topic, for_reading].map(|altered| (altered, "no send of a producer succeeds")),
    );
}

#[test]
fn what_is_served_follows_from_the_acls_even_without_a_decision() {
    let scenario = r#"duration = "6s"
cluster = { config = { "offsets.topic.num.partitions" = 1, "transaction.state.log.num.partitions" = 1 } }
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 5, config = { "transactional.id" = "shop" } }]
workers = [{ name = "billing", topics = ["orders"] }]
authorizer.super_users = ["root"]
authorizer.acls = [
    { user = "shop", allow = ["Write"], topic = "orders" },
    { user = "shop", allow = ["Write"], transactional_id = "*" },
    { user = "billing", allow = ["Read"], topic = "orders" },
    { user = "billing", allow = ["Read"], group = "billing" },
]"#;
    /// Hides an ACL from the checks, and replaces each reported decision with one that is correct without it.
    fn omit(event: &mut Event, operation: Operation, name: &str) {
        match event {
            Event::AclChanged(event) if event.acl.operation == operation && event.acl.name == name => {
                event.acl.operation = Operation::Describe;
            }
            Event::AccessDecided(decision) => (decision.user, decision.is_allowed) = ("root".into(), true),
            _ => {}
        }
    }
    let permitted = findings(
        scenario,
        Altered::Events(|event| omit(event, Operation::Write, "other")),
    );
    assert!(permitted.is_clean(), "{permitted:#?}");
    for (altered, api) in [
        (
            Altered::Events(|event| omit(event, Operation::Write, "orders")),
            "Produce",
        ),
        (Altered::Events(|event| omit(event, Operation::Read, "orders")), "Fetch"),
        (
            Altered::Events(|event| omit(event, Operation::Read, "billing")),
            "OffsetCommit",
        ),
        (Altered::Events(|event| omit(event, Operation::Write, "*")), "EndTxn"),
    ] {
        let found = findings(scenario, altered);
        let served = format!("served {api} to");
        assert!(
            found.kept().iter().any(|finding| finding.evidence.contains(&served)),
            "{api}: {found:#?}"
        );
    }
}
