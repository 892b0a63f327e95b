//! Histories that look wrong but that the contract allows. The finding must name the clause, and none of its
//! consequences may count as a violation.

use sim_events::checks::{Check, Clause};

use super::script::{Contract, PLAIN, judge};
use super::{BEGIN, Case, MIN_ISR_ONE, NON_IDEMPOTENT, UNCLEAN, case, check_cases, check_rows, plain};

/// Broker 1 acks `b` alone and is replaced by broker 2.
pub(super) const LEADER_CHANGE: &str = "
    send a b
    commit a
    ok a@0
    1 appends b
    1 answers 1 1-1
    ok acks=1 b@1
    kill 1
    elect 2 isr 2,3
    2 leads
    3 follows";

/// All replicas lose power before anything is flushed.
pub(super) const CORRELATED: &str = "
    send a b c
    commit a
    commit b
    ok a@0 b@1
    poll a@0 b@1
    power 1 2 3
    start 1 2 3
    1 recovers 1
    2 recovers 1
    3 recovers 1
    elect 1 isr 1
    1 leads
    2 follows
    3 follows
    isr 1,2,3
    1 adopts 1,2,3
    commit c
    ok c@1
    reset 2 1 cut
    poll c@1";

/// Broker 1 is cut off while it is the only ISR member, and broker 2 is elected from outside the ISR.
pub(super) const OUTSIDE: &str = "
    send a b c d
    commit a
    ok a@0
    isr 1
    1 adopts 1
    commit b
    ok b@1
    poll a@0 b@1
    elect 2 isr 2
    2 leads
    3 follows
    3 copies
    3 fetches
    1 appends c
    1 hw 3
    1 answers all 2-2
    ok c@2
    poll c@2
    1 follows
    1 cuts 1";

const CASES: &[Case<'_>] = &[
    plain(
        "acks=0",
        "send a
         ok acks=0 a@?",
        "(lost-write)",
    ),
    plain("acks=1 and a leader change", LEADER_CHANGE, "(lost-write)"),
    plain(
        "acks=1 by a leader that was deposed already",
        "send a
         2 wins isr 2,3 followers 3
         1 appends a
         1 answers 1 0-0
         ok acks=1 a@0
         1 follows
         1 cuts 0",
        "(lost-write)",
    ),
    plain(
        "acks=1 answered in the leader's next epoch",
        "send a
         1 appends a
         1 wins isr 1,2 replicas 1,2
         1 answers 1 0-0
         ok acks=1 a@0
         kill 1
         2 wins isr 2",
        "(lost-write)",
    ),
    plain(
        "the same loss with acks=all",
        "send a
         1 appends a
         1 wins isr 1,2 replicas 1,2
         ok a@0
         kill 1
         2 wins isr 2",
        "lost-write",
    ),
    plain(
        "acks=1 and another record at the offset",
        "send a b
         1 appends a
         1 answers 1 0-0
         ok acks=1 a@0
         kill 1
         2 wins isr 2,3 followers 3
         commit b
         ok b@0
         poll b@0",
        "(lost-write) (inconsistent-offset) (false-ack-offset)",
    ),
    case(
        "acks=1 and a power loss of the leader, which leads again",
        MIN_ISR_ONE,
        "send a b
         1 appends a
         1 answers 1 0-0
         ok acks=1 a@0
         restart power 1
         1 recovers 0
         1 leads",
        "(lost-write)",
    ),
    plain(
        "acks=1 when the trial is cut off",
        "send a
         1 appends a
         1 answers 1 0-0
         ok acks=1 a@0
         cut off",
        "(lost-write?)",
    ),
    plain(
        "every in-sync replica got a new disk, though all was flushed",
        "send a b
         commit a
         ok a@0
         poll a@0
         1,2,3 flushes
         restart wipe 1 2 3
         1 wins isr 1 followers 2,3
         1 sets 1,2,3
         commit b
         ok b@0
         reset 1 0 cut
         poll b@0",
        "(lost-write) (inconsistent-offset) (R3)",
    ),
    case(
        "the only replica in sync got a new disk, and leads again",
        MIN_ISR_ONE,
        "send a b
         commit a
         ok a@0
         kill 2 3
         1 sets 1
         commit b
         ok b@1
         poll a@0 b@1
         restart wipe 1
         1 wins isr 1",
        "(lost-write) (R3)",
    ),
    plain(
        "the only replica in sync was damaged",
        "send a b
         commit a
         commit b
         ok a@0 b@1
         poll a@0 b@1
         1 sets 1
         damage 1 1
         restart kill 1
         1 recovers 1
         1 wins isr 1",
        "(lost-write) (R3)",
    ),
    plain(
        "every in-sync replica lost it",
        CORRELATED,
        "(lost-write) (inconsistent-offset) (R3)",
    ),
    case(
        "every in-sync replica lost it, min.insync.replicas=1",
        MIN_ISR_ONE,
        CORRELATED,
        "(lost-write) (inconsistent-offset) (R3)",
    ),
    plain(
        "a loss takes what the leader knew of its producer, and what was in flight comes in another order",
        "send a b c d
         commit a
         commit b
         ok a@0 b@1
         restart power 1 2 3
         1,2,3 recovers 1
         1 wins isr 1 followers 2,3
         1 sets 1,2,3
         commit d
         commit c
         ok d@1 c@2",
        "(lost-write) (inconsistent-offset) (nonmonotonic-send) (R3)",
    ),
    case(
        "the last replica standing",
        MIN_ISR_ONE,
        "send a b
         commit a
         1 sets 1
         kill 2 3
         commit b
         ok a@0 b@1
         restart power 1
         1 recovers 1
         1 wins isr 1
         start 2
         2 recovers
         2 follows
         2 fetches
         2 hw 1
         1 sets 1,2",
        "(lost-write) (R3)",
    ),
    plain(
        "min.insync.replicas=2 and two power losses",
        "send a b
         commit a
         commit b
         ok a@0 b@1
         restart power 1 2
         1,2 recovers 1
         1 wins isr 1,2,3 followers 2,3
         3 cuts 1",
        "(lost-write) (R3)",
    ),
    case(
        "an election outside the ISR, while the old leader goes on committing",
        UNCLEAN,
        OUTSIDE,
        "(lost-write) (R3)",
    ),
    case(
        "a record twice without idempotence",
        NON_IDEMPOTENT,
        "send a b
         commit a
         commit b
         commit a
         ok a@0 b@1",
        "(duplicate)",
    ),
    case(
        "another order without idempotence",
        NON_IDEMPOTENT,
        "send a b
         commit b
         commit a
         ok b@0 a@1",
        "(nonmonotonic-send)",
    ),
    case(
        "a late attempt without idempotence",
        Contract {
            in_flight: 1,
            ..NON_IDEMPOTENT
        },
        "send a b
         unknown a
         commit b
         commit a
         ok b@0",
        "(nonmonotonic-send)",
    ),
    case(
        "a late attempt that nobody waited for",
        Contract {
            in_flight: 1,
            ..NON_IDEMPOTENT
        },
        "send a b
         ok acks=0 a@?
         commit b
         commit a
         ok acks=0 b@?",
        "(nonmonotonic-send)",
    ),
    plain(
        "progress when the trial is cut off",
        "heal
         cut off",
        "(L1?)",
    ),
];

/// Only `acks=1` allows an acknowledged record to be lost before it is committed, whether by the deletion of its topic
/// or otherwise.
#[test]
fn a_deletion_takes_what_was_not_committed() {
    const DELETED: &str = "
        send a
        1 appends a
        1 answers 1 0-0
        ok acks=1 a@0
        delete";
    check_cases(&[
        plain("acks=1", DELETED, "(lost-write)"),
        plain("acks=all", &DELETED.replace("acks=1", "acks=all"), "lost-write"),
    ]);
}

#[test]
fn what_the_contract_allows_is_no_violation() {
    check_cases(CASES);
}

#[test]
fn the_clause_is_the_right_one() {
    let cases = [
        (LEADER_CHANGE, PLAIN, Clause::AcksOneLeaderChange),
        (CORRELATED, PLAIN, Clause::IsrPowerLoss),
        (OUTSIDE, UNCLEAN, Clause::UncleanElection),
    ];
    for (script, contract, clause) in cases {
        let judged = judge(&format!("{BEGIN}{script}"), contract);
        let lost = judged
            .findings
            .kept()
            .iter()
            .find(|finding| finding.check == Check::LostWrite);
        let lost = lost.expect("the story loses a write");
        assert_eq!(lost.clause, Some(clause));
        assert!(
            lost.evidence.contains("uid 98") && lost.evidence.contains("orders/0"),
            "{}",
            lost.evidence
        );
        assert!((1..=8).contains(&lost.witness.len()), "{:?}", lost.witness);
    }
}

#[test]
fn a_power_loss_excuses_only_what_it_explains() {
    let flushed = Contract {
        flush_ms: 1_000,
        ..PLAIN
    };
    let later = CORRELATED.replace("power 1 2 3", "wait 60\n    power 1 2 3");
    let again = CORRELATED.replace("reset 2 1 cut\n    poll c@1", "reset 2 0 cut\n    poll a@0 c@1");
    let allowed = "(lost-write) (inconsistent-offset) (R3)";
    let cases = [
        ("it comes before the next flush", flushed, CORRELATED, allowed),
        ("without flush.ms nothing is ever due", PLAIN, &later, allowed),
        (
            "it comes long after flush.ms",
            flushed,
            &later,
            "lost-write inconsistent-offset R3",
        ),
        (
            "a consumer begins again where it could go on behind what is left",
            PLAIN,
            &again,
            "(lost-write) (inconsistent-offset) unexplained-reset (R3)",
        ),
    ];
    check_rows(&cases, str::to_owned);
}
