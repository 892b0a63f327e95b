//! Each weakness of Kafka has a case that it explains, and a near miss that stays a violation.

use broker_core::config::GroupProtocol;
use broker_core::protocol::{Request, Response};
use broker_core::trace::Event;
use broker_core::types::{GroupEpoch, LeaderEpoch, NodeId, TransactionResult};
use sim_events::checks::{Check, Findings, Weakness};

use super::altered::{Altered, findings, findings_of_seed};
use super::groups::{AFTER, ONE};
use super::script::{PLAIN, judge};
use super::{BEGIN, late_expansion};

const SHARED_EPOCH: &str = include_str!("../../../../scenarios/regressions/fenced-abort-taken-for-a-retry.toml");
const DROPPED: &str = include_str!("../../../../scenarios/regressions/dropped-replica-in-elr.toml");
const STALE_SEGMENT: &str = include_str!("../../../../scenarios/regressions/stale-segment.toml");

const MOVE_BACK: &str = r#"
    [[faults]]
    at = "20s"
    reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [1, 2, 3] }] }
"#;

/// The checks do not see that the dropped replica is in the ELR.
const NOT_ELIGIBLE: Altered = Altered::Events(|event| {
    if let Event::PartitionChanged(payload) = event {
        payload.elr = payload.elr.iter().copied().filter(|node| *node != NodeId(2)).collect();
    }
});

/// Asserts that the scenario violates `check` with a finding that names the weakness, that it is clean once the
/// weakness is allowed, and that the near miss still fails.
#[track_caller]
fn assert_explains(weakness: Weakness, check: Check, scenario: &str, near_miss: Altered) {
    let found = findings(scenario, Altered::Nothing);
    assert!(found.violations(check) > 0, "{found:#?}");
    assert!(
        found.worst().unwrap().signature().contains(weakness.name()),
        "{found:#?}"
    );

    let allowing = format!("allow = [\"{}\"]\n{scenario}", weakness.name());
    let allowed = findings(&allowing, Altered::Nothing);
    assert!(allowed.is_clean() && allowed.allowed(check) > 0, "{allowed:#?}");
    assert_eq!(allowed.weaknesses(), [weakness].into());

    let missed = findings(&allowing, near_miss);
    assert!(
        missed.violations(check) > 0 && missed.weaknesses().is_empty(),
        "{missed:#?}"
    );
}

#[test]
fn a_late_expansion_is_named_and_needs_no_allow() {
    let found = |script| judge(&format!("{BEGIN}{script}"), PLAIN).findings;
    let late = found(late_expansion::ALLOWED[0].script);
    assert!(late.is_clean());
    assert_eq!(late.weaknesses(), [Weakness::LateIsrExpansion].into());
    assert!(found(late_expansion::NEAR_MISSES[0].script).weaknesses().is_empty());
}

#[test]
fn only_a_request_from_before_the_first_fetch_is_a_late_initialization() {
    let scenario = include_str!("../../../../scenarios/regressions/late-share-initialization.toml");
    let scenario = scenario
        .replace("allow =", "# allow =")
        .replace("at_least =", "# at_least =");
    let assigned_earlier = Altered::Events(|event| {
        if let Event::ShareMemberChanged(payload) = event {
            payload.epoch = GroupEpoch(1);
        }
    });
    // With frequent heartbeats, the assignment is the first event of the group after its initialization.
    let frequent =
        r#"config = { "group.share.min.heartbeat.interval.ms" = 20, "group.share.heartbeat.interval.ms" = 20,"#;
    for scenario in [scenario.replace("config = {", frequent), scenario] {
        assert_explains(
            Weakness::LateShareInitialization,
            Check::FinishedRedelivered,
            &scenario,
            assigned_earlier,
        );
    }
}

#[test]
fn only_an_abort_can_get_the_epoch_of_a_successor() {
    let as_commits = Altered::Requests(|request| {
        if let Request::EndTxn(end) = request {
            end.result = TransactionResult::Commit;
        }
    });
    assert_explains(Weakness::SharedProducerEpoch, Check::S4, SHARED_EPOCH, as_commits);
}

#[test]
fn a_dropped_replica_explains_its_offline_partition() {
    assert_explains(Weakness::DroppedReplicaEligible, Check::L2, DROPPED, NOT_ELIGIBLE);
}

#[test]
fn a_dropped_replica_explains_a_refused_move() {
    let scenario = format!("{DROPPED}{MOVE_BACK}");
    assert_explains(
        Weakness::DroppedReplicaEligible,
        Check::WrongResponse,
        &scenario,
        NOT_ELIGIBLE,
    );
}

#[test]
fn a_dropped_replica_explains_the_loss_at_its_election() {
    let scenario = format!("{DROPPED}{MOVE_BACK}[[faults]]\nat = '18s'\nfor = '4s'\nstop = 'broker 2'");
    assert_explains(
        Weakness::DroppedReplicaEligible,
        Check::LostWrite,
        &scenario,
        NOT_ELIGIBLE,
    );
}

#[test]
fn a_dropped_replica_explains_nothing_about_another_topic() {
    // A change of `min.insync.replicas` clears the ELR, so this topic stays offline for another reason.
    let scenario = format!(
        r#"allow = ["dropped-replica-eligible"]
        {DROPPED}
        [[topics]]
        name = "other"
        partitions = 3
        replication_factor = 1
        [[faults]]
        at = "11s"
        alter_config = {{ topic = "other", config = {{ "min.insync.replicas" = 1 }} }}"#
    );
    let found = findings(&scenario, Altered::Nothing);
    assert_eq!(
        (found.allowed(Check::L2), found.violations(Check::L2)),
        (1, 1),
        "{found:#?}"
    );
}

#[test]
fn stale_records_are_explained_only_if_a_truncation_deleted_their_segment() {
    let mut recovered = 0;
    for seed in 0..6 {
        let found = findings_of_seed(STALE_SEGMENT, seed, Altered::Nothing);
        assert!(found.is_clean(), "{found:#?}");
        recovered += found.allowed(Check::D2);
        // The stale records seem to follow the new ones within one file.
        let in_one_file = Altered::Events(|event| {
            if let Event::LogRecovered(payload) = event {
                payload.files.truncate(1);
            }
        });
        if found.allowed(Check::D2) > 0 {
            let missed = findings_of_seed(STALE_SEGMENT, seed, in_one_file);
            assert!(missed.violations(Check::D2) > 0 && missed.weaknesses().is_empty());
        }
    }
    assert!(recovered > 0);
}

/// `w1` has yet to revoke partition 0 when the group is downgraded. After the script `between`, an upgrade assigns that
/// partition to `w2`.
fn upgrade(between: &str) -> Findings {
    let script = format!(
        "{BEGIN}{ONE}
        member w2 1 1; w2 owns 1; member w1 1 - releasing 0; group PreparingRebalance 1 2
        {between}
        group Assigning 1 2; member w2 1 0,1"
    );
    judge(&script.replace(';', "\n"), AFTER).findings
}

#[test]
fn an_upgrade_after_a_downgrade_needs_two_live_owners() {
    let both_live = upgrade("");
    assert_eq!(both_live.violations(Check::G4), 1);
    assert_eq!(both_live.weaknesses(), [Weakness::UpgradeAfterDowngrade].into());
    for between in ["w1 gives 0", "kill 301", "kill 301; start 301", "kill 302"] {
        assert_eq!(upgrade(between).found(Check::G4), 0, "{between}");
    }
    let after_rebalance = upgrade("group Stable 1 2");
    assert_eq!(after_rebalance.violations(Check::G4), 1);
    assert!(after_rebalance.weaknesses().is_empty());
}

#[test]
fn only_aborted_records_explain_a_stalled_share_partition() {
    let scenario = include_str!("../../../../scenarios/regressions/aborted-records-stall.toml");
    let with_more_locks = Altered::Scenario("locks\" = 100", "locks\" = 2000");
    let scenario = scenario.replace("allow =", "# allow =");
    assert_explains(Weakness::AbortedRecordsStall, Check::L8, &scenario, with_more_locks);
}

#[test]
fn classic_members_explain_a_stall_only_without_a_downgrade_or_another_member() {
    let scenario = include_str!("../../../../scenarios/regressions/only-classic-members-left.toml");
    let scenario = scenario.replace("allow =", "# allow =");
    let near_misses = [
        Altered::Scenario("\"upgrade\"", "\"bidirectional\""),
        Altered::Scenario("\"4.4\"", "\"4.1\""),
        Altered::Consumer(|config| config.group_protocol = GroupProtocol::Consumer),
    ];
    for near_miss in near_misses {
        assert_explains(Weakness::ClassicMembersStall, Check::L7, &scenario, near_miss);
    }
}

const STATIC_LEADER: &str = include_str!("../../../../scenarios/regressions/static-leader-stall.toml");

#[test]
fn only_a_leader_that_was_spared_its_assignment_explains_partitions_without_an_owner() {
    let scenario = STATIC_LEADER.replace("allow =", "# allow =");
    let as_rebalance = Altered::Returned(|response| {
        if let Response::JoinGroup(join) = response {
            join.skip_assignment = false;
        }
    });
    assert_explains(Weakness::StaticLeaderStall, Check::L7, &scenario, as_rebalance);
}

#[test]
fn both_ways_out_of_a_static_leaders_stall_work() {
    for (old, new) in [
        (r#"for = "5s""#, r#"for = "14s""#),
        (r#""session.timeout.ms" = 10000"#, r#""group.protocol" = "consumer""#),
    ] {
        // Stop the member cleanly: under the consumer protocol, its instance id stays taken until it leaves.
        let scenario = STATIC_LEADER.replace(old, new).replace("kill =", "stop =");
        let found = findings(&scenario, Altered::Nothing);
        assert!(found.is_clean() && found.weaknesses().is_empty(), "{new}: {found:#?}");
    }
}

#[test]
fn a_missed_high_watermark_explains_only_the_stall_of_a_consumer_with_a_rack() {
    let scenario = include_str!("../../../../scenarios/regressions/missed-high-watermark.toml");
    let scenario = scenario.replace("allow =", "# allow =");
    let without_rack = Altered::Consumer(|config| config.client_rack = None);
    assert_explains(
        Weakness::MissedHighWatermark,
        Check::StalledConsumer,
        &scenario,
        without_rack,
    );
}

#[test]
fn a_missed_high_watermark_does_not_explain_the_lag_of_another_consumer() {
    let audit = r#"consumers = [{ name = "audit", topic = "orders", config = { "client.rack" = "b", "max.poll.records" = 7 } }, "#;
    let scenario = include_str!("../../../../scenarios/regressions/missed-high-watermark.toml");
    // Reject the probe that is sent after the faults, because it would give the follower a new high watermark.
    let refusing =
        r#"faults = [{ at = "12s", alter_config = { topic = "orders", config = { "max.message.bytes" = 1 } } },"#;
    let scenario = scenario.replace("consumers = [", audit).replace("faults = [", refusing);
    let both_held_up = findings(&scenario, Altered::Nothing);
    assert!(
        both_held_up.violations(Check::L8) == 0 && both_held_up.allowed(Check::L8) > 0,
        "{both_held_up:#?}"
    );

    let audit_without_rack = Altered::Consumer(|config| {
        if config.max_poll_records == 7 {
            config.client_rack = None;
        }
    });
    assert!(findings(&scenario, audit_without_rack).violations(Check::L8) > 0);
}

#[test]
fn a_late_heartbeat_explains_only_the_partitions_that_it_was_assigned() {
    let scenario = include_str!("../../../../scenarios/regressions/lost-share-assignment.toml");
    let scenario = scenario.replace("allow =", "# allow =");
    let never_reassigned = Altered::Events(|event| {
        if let Event::ShareMemberChanged(payload) = event
            && payload.assigned.len() == 2
        {
            payload.assigned.clear();
        }
    });
    assert_explains(Weakness::LostShareAssignment, Check::L8, &scenario, never_reassigned);
}

#[test]
fn a_committed_epoch_explains_a_stall_only_while_the_metadata_is_older() {
    let scenario = include_str!("../../../../scenarios/regressions/committed-epoch-stall.toml");
    let scenario = scenario.replace("allow =", "# allow =");
    let current_metadata = Altered::Returned(|response| {
        if let Response::Metadata(metadata) = response {
            for partition in metadata.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.leader_epoch = LeaderEpoch(9);
            }
        }
    });
    let never_refreshed = Altered::Returned(|response| {
        if let Response::Metadata(metadata) = response {
            metadata.brokers.clear();
        }
    });
    for check in [Check::StalledConsumer, Check::L8] {
        for near_miss in [current_metadata, never_refreshed] {
            assert_explains(Weakness::CommittedEpochStall, check, &scenario, near_miss);
        }
    }
}

const UNDONE_TRUNCATION: &str = include_str!("../../../../scenarios/regressions/undone-truncation.toml");

#[test]
fn a_wrong_epoch_cache_is_explained_only_from_the_undone_truncation_on() {
    let scenario = UNDONE_TRUNCATION.replace("allow =", "# allow =");
    let wrong_from_the_start = Altered::Events(|event| {
        let state = match event {
            Event::BecameLeader(event) => &mut event.log,
            Event::BecameFollower(event) => &mut event.log,
            _ => return,
        };
        state.epochs.retain(|(_, start)| start.0 > 0);
    });
    assert_explains(Weakness::UndoneTruncation, Check::L8, &scenario, wrong_from_the_start);
}

#[test]
fn a_truncation_survives_a_kill() {
    let found = findings(&UNDONE_TRUNCATION.replace("power_loss =", "kill ="), Altered::Nothing);
    assert!(found.is_clean() && found.weaknesses().is_empty(), "{found:#?}");
}

#[test]
fn a_truncation_survives_a_power_loss_after_thirty_seconds() {
    let later = UNDONE_TRUNCATION
        .replace("\"26s\"", "\"56s\"")
        .replace("\"7s\"", "\"37s\"");
    for (time, is_undone) in [("44s", true), ("47s", false)] {
        let found = findings(&later.replace("20s", time), Altered::Nothing);
        assert!(found.is_clean(), "{found:#?}");
        assert_eq!(found.allowed(Check::L8) > 0, is_undone, "{time}");
    }
}

#[test]
fn a_stale_buffer_explains_a_missed_truncation_only_of_the_first_records() {
    let scenario = include_str!("../../../../scenarios/regressions/stale-fetch-buffer.toml");
    let scenario = scenario.replace("allow =", "# allow =");
    let check = Check::UndetectedTruncation;
    let found = findings(&scenario, Altered::Nothing);
    assert!(found.violations(check) > 0, "{found:#?}");
    assert_eq!(found.weaknesses(), [Weakness::StaleFetchBuffer].into());

    // This consumer has polled before the election, so it has a position that it must validate.
    let mut cases = super::broken::CASES.iter();
    let case = cases.find(|case| case.finds.contains(check.name())).unwrap();
    let missed = judge(&format!("{BEGIN}{}", case.script), PLAIN).findings;
    assert!(
        missed.violations(check) > 0 && missed.weaknesses().is_empty(),
        "{missed:#?}"
    );
}
