//! Expectations of the rules that depend on the Kafka version.

use broker_core::config::KafkaVersion;
use sim_events::checks::Check;

use super::BEGIN;
use super::altered::Altered;
use super::groups::{AFTER, ONE};
use super::omissions::assert_found;
use super::script::{Contract, PLAIN, judge};

pub(super) const fn newer(contract: Contract) -> Contract {
    Contract {
        release: KafkaVersion::V4_4,
        ..contract
    }
}

/// Whether the steps violate the check in Kafka 4.1, and in 4.4.
fn violations(steps: &str, contract: Contract, check: Check) -> [bool; 2] {
    let script = format!("{BEGIN}{steps}; unsettled; cut off").replace(';', "\n");
    [contract, newer(contract)].map(|contract| judge(&script, contract).findings.violations(check) > 0)
}

#[test]
fn an_older_epoch_may_commit_a_partition_that_was_held_throughout() {
    for (meanwhile, expected) in [
        ("member w1 2 0", [true, false]),
        ("member w1 2 -", [true, true]),
        ("member w1 2 -; member w1 3 0", [true, true]),
    ] {
        let steps = format!("{ONE}; w1 does a@0 b@1; group Reconciling 3 1; {meanwhile}; w1 commits 0 2 1");
        assert_eq!(
            violations(&steps, AFTER, Check::StaleOwnerCommit),
            expected,
            "{meanwhile}"
        );
    }
}

/// Asserts that the steps violate the check, unless Kafka 3.9 has failed to replicate the commit between them.
fn assert_needs_ignored_commit(before: &str, after: &str, check: Check) {
    for (release, state, expected) in [
        (KafkaVersion::V3_9, " is uncommitted", 0),
        (KafkaVersion::V3_9, "", 1),
        (KafkaVersion::V4_1, " is uncommitted", 1),
    ] {
        let script = format!("{BEGIN}{ONE}; {before}; w1 asks 0 2; w1 taken 0 2 1{state}; {after}; unsettled; cut off");
        let findings = judge(&script.replace(';', "\n"), Contract { release, ..AFTER }).findings;
        assert_eq!(findings.violations(check), expected, "{release:?}{state}");
    }
}

#[test]
fn only_kafka_3_9_may_ignore_a_commit_and_only_after_its_timeout() {
    assert_needs_ignored_commit(
        "w1 does a@0 b@1; w1 commits 0 1 1",
        "wait 11; w1 fetched 0 1",
        Check::LostCommittedOffset,
    );
}

#[test]
fn an_offset_may_expire_soon_after_a_commit_only_if_kafka_3_9_ignored_that_commit() {
    assert_needs_ignored_commit(
        "w1 does a@0 b@1; w1 commits 0 1 1; wait 70",
        "w1 gives 0; remove w1 Left; wait 11; expire 0",
        Check::G5,
    );
}

#[test]
fn a_deleted_topic_may_leave_an_offset_only_if_kafka_3_9_ignored_its_commit() {
    assert_needs_ignored_commit("w1 does a@0 b@1", "wait 11; delete; wait 1; tick", Check::G5);
}

#[test]
fn a_move_waits_for_a_lagging_replica_only_if_the_replication_factor_falls() {
    const MOVING: &str = "isr 1,3; isr 1,3 replicas 1,2,4,3 adding 4 removing 3";
    for (end, expected) in [
        ("elect 1 isr 1,4 replicas 1,2,4", [true, false]),
        ("isr 1,3,4 adding 4 removing 3", [false, true]),
        ("elect 1 isr 1,2 replicas 1,2,4", [true, true]),
        ("elect 4 isr 4 replicas 2,4", [true, true]),
        // Another reassignment replaces the first, and inherits its list of added replicas.
        ("elect 3 isr 3,4 replicas 2,3,4", [true, false]),
    ] {
        assert_eq!(
            violations(&format!("{MOVING}; {end}"), PLAIN, Check::R16),
            expected,
            "{end}"
        );
    }
}

#[test]
fn the_replica_that_completes_a_move_may_become_its_leader() {
    const MOVING: &str = "isr 1,3; isr 1,3 replicas 4,2,3,1 adding 4 removing 1";
    for (end, is_unclean) in [("elect 4 isr 3,4", false), ("elect 2 isr 2", true)] {
        let steps = format!("{MOVING}; {end} replicas 4,2,3");
        assert_eq!(violations(&steps, PLAIN, Check::R8)[1], is_unclean, "{end}");
    }
}

#[test]
fn fencing_an_uncleanly_elected_replica_does_not_complete_its_move() {
    const MOVE: &str = "adding 4 removing 3";
    for (leader, is_due) in [("-", false), ("4", true)] {
        let steps = format!("isr 1; isr 1 replicas 1,2,4,3 {MOVE}; elect 4 isr 4 {MOVE}; elect {leader} isr 4 {MOVE}");
        assert_eq!(violations(&steps, PLAIN, Check::R16)[1], is_due, "{leader}");
    }
}

#[test]
fn a_new_coordinator_needs_a_second_scan_to_abort_in_the_last_epoch() {
    let scenario = r#"duration = "32s"
cluster = { version = "4.4", config = { "trial.transaction.initial.epoch" = 32766, "transaction.state.log.num.partitions" = 1, "transaction.abort.timed.out.transaction.cleanup.interval.ms" = 10000 } }
topics = [{ name = "payments" }]
producers = [{ name = "job", topic = "payments", rate = 10, transactions = { size = 100, duration = "3s" }, config = { "transactional.id" = "job", "transaction.timeout.ms" = 4000 } }]
faults = [
    { at = "1s", when = "transactions(Ongoing) >= 1", delay = "200ms", kill = "client job/1" },
    { at = "5s", for = "1s", stop = "leader of __transaction_state/0" },
]"#;
    let near_misses = [(Altered::Scenario("= 10000", "= 500"), "not aborted after its timeout")];
    assert_found(scenario, &near_misses);
}

#[test]
fn only_in_kafka_3_9_may_a_voter_stand_while_the_others_hear_the_leader() {
    const STEPS: &str = "meta 1 appends 1; meta 2 follower 1 1; meta 2 copies 1; meta 3 follower 1 1; \
        meta 3 copies 1; wait 3; meta 3 asks 1; meta 3 leader 2";
    let older = Contract {
        release: KafkaVersion::V3_9,
        ..PLAIN
    };
    assert_eq!(violations(STEPS, older, Check::L11), [false, true]);
}
