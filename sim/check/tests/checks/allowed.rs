//! Histories that look wrong but that the contract allows. The finding must name the clause, and none of its
//! consequences may count as a violation.

use sim_events::checks::{Check, Clause};

use super::script::{Contract, PLAIN, judge};
use super::{BEGIN, Case, MIN_ISR_ONE, NON_IDEMPOTENT, UNCLEAN, check_cases};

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
    Case {
        name: "acks=0",
        contract: PLAIN,
        script: "
            send a
            ok acks=0 a@?",
        finds: "(lost-write)",
    },
    Case {
        name: "acks=1 and a leader change",
        contract: PLAIN,
        script: LEADER_CHANGE,
        finds: "(lost-write)",
    },
    Case {
        name: "acks=1 by a leader that was deposed already",
        contract: PLAIN,
        script: "
            send a
            elect 2 isr 2,3
            2 leads
            3 follows
            1 appends a
            1 answers 1 0-0
            ok acks=1 a@0
            1 follows
            1 cuts 0",
        finds: "(lost-write)",
    },
    Case {
        name: "acks=1 answered in the leader's next epoch",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            elect 1 isr 1,2 replicas 1,2
            1 leads
            1 answers 1 0-0
            ok acks=1 a@0
            kill 1
            elect 2 isr 2
            2 leads",
        finds: "(lost-write)",
    },
    Case {
        name: "the same loss with acks=all",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            elect 1 isr 1,2 replicas 1,2
            1 leads
            ok a@0
            kill 1
            elect 2 isr 2
            2 leads",
        finds: "lost-write",
    },
    Case {
        name: "acks=1 and another record at the offset",
        contract: PLAIN,
        script: "
            send a b
            1 appends a
            1 answers 1 0-0
            ok acks=1 a@0
            kill 1
            elect 2 isr 2,3
            2 leads
            3 follows
            commit b
            ok b@0
            poll b@0",
        finds: "(lost-write) (inconsistent-offset) (false-ack-offset)",
    },
    Case {
        name: "acks=1 and a power loss of the leader, which leads again",
        contract: MIN_ISR_ONE,
        script: "
            send a b
            1 appends a
            1 answers 1 0-0
            ok acks=1 a@0
            power 1
            start 1
            1 recovers 0
            1 leads",
        finds: "(lost-write)",
    },
    Case {
        name: "acks=1 when the trial is cut off",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            1 answers 1 0-0
            ok acks=1 a@0
            cut off",
        finds: "(lost-write?)",
    },
    Case {
        name: "every in-sync replica got a new disk, though all was flushed",
        contract: PLAIN,
        script: "
            send a b
            commit a
            ok a@0
            poll a@0
            1 flushes
            2 flushes
            3 flushes
            wipe 1 2 3
            start 1 2 3
            elect 1 isr 1
            1 leads
            2 follows
            3 follows
            isr 1,2,3
            1 adopts 1,2,3
            commit b
            ok b@0
            reset 1 0 cut
            poll b@0",
        finds: "(lost-write) (inconsistent-offset) (R3)",
    },
    Case {
        name: "the only replica in sync got a new disk, and leads again",
        contract: MIN_ISR_ONE,
        script: "
            send a b
            commit a
            ok a@0
            kill 2 3
            isr 1
            1 adopts 1
            commit b
            ok b@1
            poll a@0 b@1
            wipe 1
            start 1
            elect 1 isr 1
            1 leads",
        finds: "(lost-write) (R3)",
    },
    Case {
        name: "the only replica in sync was damaged",
        contract: PLAIN,
        script: "
            send a b
            commit a
            commit b
            ok a@0 b@1
            poll a@0 b@1
            isr 1
            1 adopts 1
            damage 1 1
            kill 1
            start 1
            1 recovers 1
            elect 1 isr 1
            1 leads",
        finds: "(lost-write) (R3)",
    },
    Case {
        name: "every in-sync replica lost it",
        contract: PLAIN,
        script: CORRELATED,
        finds: "(lost-write) (inconsistent-offset) (R3)",
    },
    Case {
        name: "every in-sync replica lost it, min.insync.replicas=1",
        contract: MIN_ISR_ONE,
        script: CORRELATED,
        finds: "(lost-write) (inconsistent-offset) (R3)",
    },
    Case {
        name: "a loss takes what the leader knew of its producer, and what was in flight comes in another order",
        contract: PLAIN,
        script: "
            send a b c d
            commit a
            commit b
            ok a@0 b@1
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
            commit d
            commit c
            ok d@1 c@2",
        finds: "(lost-write) (inconsistent-offset) (nonmonotonic-send) (R3)",
    },
    Case {
        name: "the last replica standing",
        contract: MIN_ISR_ONE,
        script: "
            send a b
            commit a
            isr 1
            1 adopts 1
            kill 2 3
            commit b
            ok a@0 b@1
            power 1
            start 1
            1 recovers 1
            elect 1 isr 1
            1 leads
            start 2
            2 recovers
            2 follows
            2 fetches
            2 hw 1
            isr 1,2
            1 adopts 1,2",
        finds: "(lost-write) (R3)",
    },
    Case {
        name: "min.insync.replicas=2 and two power losses",
        contract: PLAIN,
        script: "
            send a b
            commit a
            commit b
            ok a@0 b@1
            power 1 2
            start 1 2
            1 recovers 1
            2 recovers 1
            elect 1 isr 1,2,3
            1 leads
            2 follows
            3 follows
            3 cuts 1",
        finds: "(lost-write) (R3)",
    },
    Case {
        name: "an election outside the ISR, while the old leader goes on committing",
        contract: UNCLEAN,
        script: OUTSIDE,
        finds: "(lost-write) (R3)",
    },
    Case {
        name: "a record twice without idempotence",
        contract: NON_IDEMPOTENT,
        script: "
            send a b
            commit a
            commit b
            commit a
            ok a@0 b@1",
        finds: "(duplicate)",
    },
    Case {
        name: "another order without idempotence",
        contract: NON_IDEMPOTENT,
        script: "
            send a b
            commit b
            commit a
            ok b@0 a@1",
        finds: "(nonmonotonic-send)",
    },
    Case {
        name: "a late attempt without idempotence",
        contract: Contract {
            in_flight: 1,
            ..NON_IDEMPOTENT
        },
        script: "
            send a b
            unknown a
            commit b
            commit a
            ok b@0",
        finds: "(nonmonotonic-send)",
    },
    Case {
        name: "a late attempt that nobody waited for",
        contract: Contract {
            in_flight: 1,
            ..NON_IDEMPOTENT
        },
        script: "
            send a b
            ok acks=0 a@?
            commit b
            commit a
            ok acks=0 b@?",
        finds: "(nonmonotonic-send)",
    },
    Case {
        name: "progress when the trial is cut off",
        contract: PLAIN,
        script: "
            heal
            cut off",
        finds: "(L1?)",
    },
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
        Case {
            name: "acks=1",
            contract: PLAIN,
            script: DELETED,
            finds: "(lost-write)",
        },
        Case {
            name: "acks=all",
            contract: PLAIN,
            script: &DELETED.replace("acks=1", "acks=all"),
            finds: "lost-write",
        },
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
    check_cases(&cases.map(|(name, contract, script, finds)| Case {
        name,
        contract,
        script,
        finds,
    }));
}
