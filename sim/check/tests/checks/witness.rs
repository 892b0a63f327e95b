//! Tests the witness shown with a finding: the events that led to it, as selected by each check.

use core::fmt::Write as _;

use broker_core::config::AutoOffsetReset;
use broker_core::types::Offset;
use sim_events::checks::Check;
use sim_scenario::scenario::CommitMode;

use super::groups::{AFTER, BEFORE};
use super::interpreter::{ORDERS, uid};
use super::script::{Contract, PLAIN, WORK, Work, judge, steps, watch};
use super::{BEGIN, MIN_ISR_ONE, UNCLEAN};

/// Formats the check's first finding: its time, evidence and witness.
fn first(script: &str, contract: Contract, check: Check) -> String {
    let judged = judge(&format!("{BEGIN}{script}"), contract);
    let kept = judged.findings.kept();
    let Some(finding) = kept.iter().find(|finding| finding.check == check) else {
        panic!("{} is not among {kept:#?}", check.id());
    };
    let mut text = format!("step {}: {}\n", finding.at.step, finding.evidence);
    for line in &finding.witness {
        let (_, line) = line.split_once(" s ").expect("a time");
        let _ = writeln!(text, "  {line}");
    }
    text
}

/// `w1` has processed `a` and `b` out of four records, and committed the offset after `a`.
const WORKED: &str = "
    1 coordinates
    send a b c d
    commit a b
    commit c d
    ok a@0 b@1 c@2 d@3
    group Reconciling 1 1
    member w1 1 0
    group Stable 1 1
    w1 joins 0 -
    w1 polls a@0 b@1
    w1 does a@0
    w1 commits 0 1 1
    w1 does b@1";

/// `w2` takes the partition over, and begins to process `b`.
const REPEATED_BY_W2: &str = "
    group Reconciling 2 1
    member w2 2 0
    group Stable 2 1
    w2 joins 0 1
    w2 polls b@1
    w2 works b@1";

#[test]
fn a_committed_write_is_lost_where_a_leader_begins_without_it() {
    let script = "
        send a=k b=k
        commit a
        ok a@0
        commit b
        ok b@1
        restart power 1 2 3
        1,2,3 recovers 1
        1 wins isr 1 followers 2,3
        isr 1,2,3";
    insta::assert_snapshot!(first(script, PLAIN, Check::LostWrite));
}

#[test]
fn an_uncommitted_write_is_lost_with_the_next_leader() {
    let script = "
        send a b
        commit a
        ok a@0
        1 appends b
        1 answers 1 1-1
        ok acks=1 b@1
        kill 1
        2 wins isr 2,3 followers 3
        start 1
        1 recovers
        1 follows
        1 cuts 1";
    insta::assert_snapshot!(first(script, MIN_ISR_ONE, Check::LostWrite));
}

/// `b`, `c` and `d` are all appended at offset 1: one is committed and lost, one is never committed, and one stays.
#[test]
fn the_records_that_took_one_offset_are_told_apart() {
    let script = "
        send a b c d
        commit a
        1 sets 1
        commit b
        2 wins isr 2
        2 appends c
        3 wins isr 3 followers 2
        2 cuts 1
        commit d";
    let checks = watch(&steps(&format!("{BEGIN}{script}"), UNCLEAN), UNCLEAN);
    let leaders =
        ['a', 'b', 'c', 'd'].map(|name| Some(checks.appender_of(ORDERS, uid(&name.to_string()), Offset(1))?.0));
    assert_eq!(leaders, [None, Some(1), Some(2), Some(3)]);
}

#[test]
fn an_expired_position_is_why_a_record_is_processed_again() {
    let script = format!(
        "{WORKED}
        w1 commits 0 2 1
        w1 gives 0
        remove w1 Left
        group Empty 2 0
        wait 90
        expire 0
        group Reconciling 3 1
        member w1 3 0
        group Stable 3 1
        w1 joins 0 -
        w1 polls a@0
        w1 works a@0"
    );
    let contract = Contract {
        work: Some(Work {
            resets: AutoOffsetReset::Earliest,
            ..WORK
        }),
        ..PLAIN
    };
    insta::assert_snapshot!(first(&script, contract, Check::Reprocessed));
    // This is no violation for a worker that commits before processing either: the offset was committed, and was kept
    // for its full retention time.
    let before = Contract {
        work: Some(Work {
            commit: CommitMode::Before,
            resets: AutoOffsetReset::Earliest,
            ..WORK
        }),
        ..PLAIN
    };
    let judged = judge(&format!("{BEGIN}{script}"), before);
    assert_eq!(judged.findings.violations(Check::Reprocessed), 0);
    assert_eq!(judged.findings.allowed(Check::Reprocessed), 1);
}

#[test]
fn a_refused_commit_is_why_a_record_is_processed_again() {
    let script = format!(
        "{WORKED}
        w1 asks 0 2
        w1 answered 0 2 IllegalGeneration
        w1 loses 0
        {REPEATED_BY_W2}"
    );
    insta::assert_snapshot!(first(&script, AFTER, Check::Reprocessed));
}

#[test]
fn the_death_of_a_worker_is_why_a_record_is_processed_again() {
    let script = format!(
        "{WORKED}
        kill 301
        remove w1 SessionTimeout
        {REPEATED_BY_W2}"
    );
    insta::assert_snapshot!(first(&script, AFTER, Check::Reprocessed));
}

#[test]
fn a_refused_commit_is_why_a_group_stays_behind() {
    let script = format!(
        "{WORKED}
        1 wins isr 1,2,3
        heal
        w1 polls c@2 d@3
        w1 does c@2 d@3
        w1 asks 0 4
        w1 answered 0 4 IllegalGeneration
        unsettled"
    );
    let judged = judge(&format!("{BEGIN}{script}"), AFTER);
    let behind = judged.findings.kept().iter();
    let behind: Vec<_> = behind
        .filter(|finding| finding.check == Check::L8 && finding.evidence.contains("group g has committed"))
        .collect();
    assert_eq!(behind.len(), 1, "{:#?}", judged.findings.kept());
    let refused =
        "w/1 failed to commit offset 4 of orders/0: ILLEGAL_GENERATION (the member's generation or epoch is stale)";
    assert!(
        behind[0].witness.iter().any(|line| line.ends_with(refused)),
        "{:#?}",
        behind[0].witness
    );
    assert!(
        !behind[0].witness.iter().any(|line| line.contains("elected")),
        "{:#?}",
        behind[0].witness
    );
}

#[test]
fn a_duplicate_shows_both_places_and_what_was_between() {
    let script = "
        store a@0
        kill 1
        2 wins isr 2,3 followers 3
        commit a";
    insta::assert_snapshot!(first(script, PLAIN, Check::Duplicate));
}

#[test]
fn a_new_leader_without_committed_records_shows_what_took_them() {
    let script = "
        store a@0
        2 cuts 0
        2 wins isr 2,3";
    insta::assert_snapshot!(first(script, PLAIN, Check::R3));
}

#[test]
fn skipped_records_show_when_their_position_was_asked_for() {
    let script = format!(
        "{WORKED}
        w1 commits 0 4 1"
    );
    insta::assert_snapshot!(first(&script, AFTER, Check::SkippedProcessing));
}

#[test]
fn overlapping_owners_show_how_each_came_to_own() {
    let script = format!(
        "{WORKED}
        group Reconciling 2 2
        member w2 2 0
        w2 owns 0"
    );
    insta::assert_snapshot!(first(&script, AFTER, Check::OverlappingOwners));
}

/// `b` (uid 98) is committed at offset 1 and lost, and `c` (uid 99) takes its offset before the ack of `b` arrives.
#[test]
fn a_lost_record_is_not_confused_with_the_one_that_took_its_offset() {
    let script = "
        send a b c
        commit a
        ok a@0
        commit b
        restart power 1 2 3
        1,2,3 recovers 1
        2 wins isr 1,2,3 followers 1,3
        commit c
        ok b@1
        ok c@1";
    let lost = first(script, PLAIN, Check::LostWrite);
    assert!(
        lost.contains("broker 1 appended uid 98 at offset 1 of orders/0 in leader epoch 0"),
        "{lost}"
    );
    assert!(!lost.contains("broker 2 appended"), "{lost}");
    insta::assert_snapshot!(lost + &first(script, PLAIN, Check::InconsistentOffset));
}

#[test]
fn failed_sends_state_their_error_and_date_from_the_first() {
    let script = "
        send a b c
        fail a
        wait 10
        fail b c";
    insta::assert_snapshot!(first(script, PLAIN, Check::FailedSends));
}

#[test]
fn a_worker_that_commits_first_repeats_a_record_only_if_it_has_given_it_back() {
    for (lower_commit, violations) in [("w1 commits 0 1 1", 0), ("", 1)] {
        let worked = WORKED.replace("w1 commits 0 1 1", lower_commit);
        let worked = worked.replace("w1 does a@0", "w1 commits 0 2 1\nw1 does a@0");
        let script = format!(
            "{BEGIN}{worked}
            kill 301
            remove w1 SessionTimeout
            {REPEATED_BY_W2}"
        );
        let findings = judge(&script, BEFORE).findings;
        assert_eq!(findings.violations(Check::Reprocessed), violations, "{findings:#?}");
    }
}
