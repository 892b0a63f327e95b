//! Histories of transactions: correct ones, anomalies that Kafka allows (each with a witness), and a broken one for
//! each check.

mod protocols;
pub(super) mod script;

use broker_core::config::KafkaVersion;
use sim_events::checks::Clause;

use super::script::found;
use super::{unfit_witnesses, unlisted_clauses};
use script::{Cluster, judge, steps};

pub(super) const V2: Cluster = Cluster {
    version: 2,
    verifies: true,
    release: KafkaVersion::V4_1,
};
pub(super) const NEWER: Cluster = Cluster {
    release: KafkaVersion::V4_4,
    ..V2
};
pub(super) const V1: Cluster = Cluster { version: 1, ..V2 };
pub(super) const UNVERIFIED: Cluster = Cluster { verifies: false, ..V1 };

/// The name, the cluster, the history, and the expected findings.
type Case = (&'static str, Cluster, &'static str, &'static str);

/// An input is transformed twice, the first time in an aborted transaction. The id is then fenced, times out, moves to
/// another coordinator and expires.
pub(super) const EVERYTHING: &str = "
    plain a 0; poll a; fetched -
    run 0 abort x:1; transform a x
    begin 1; state Ongoing 1 1,g; send y; transform a y; write y 1 1; lso 1 2; serve 1 0 2 2 0; offsets 1; pending 1 1
    commit; state PrepareCommit 2 1,g; committed; load
    marker 1 commit 2; lso 1 4; marker g commit 2; apply 1; state CompleteCommit 2
    serve 1 2 4 4; poll y; fetched 1
    begin 2; state Ongoing 2 1; send z; write z 1 2; abort; wait 11
    state PrepareAbort 3 1 by timeout; marker 1 abort 3; state CompleteAbort 3; fails ProducerFenced
    state Empty 4; init 4; wait 101; expire; load nothing";

const GOOD: &[Case] = &[
    ("every kind of step", V2, EVERYTHING, ""),
    (
        "a new coordinator acts on a state that is not replicated yet",
        V2,
        "begin 0; state Ongoing 0 0 held; load; send a; write a 0 0; replicate
        commit; state PrepareCommit 1 0 held; load; marker 0 commit 1; replicate; state CompleteCommit 1",
        "",
    ),
    (
        "version 1 keeps its epoch",
        V1,
        "run 0 commit a:0 b:1; run 0 abort c:0; run 0 commit d:0; poll a d; poll b",
        "",
    ),
    (
        "a successor aborts what its predecessor left open",
        V2,
        "begin 0; state Ongoing 0 0; send a; write a 0 0; plain b 0
        state PrepareAbort 1 0 by init; marker 0 abort 1; state CompleteAbort 1; state Empty 2; init 2; poll b",
        "",
    ),
    (
        "an append that timed out changes no state",
        V2,
        "begin 0; state Ongoing 0 0; send a; write a 0 0; commit; state PrepareCommit 1 0 held; wait 11; replicate
        state PrepareAbort 1 0 by timeout; marker 0 abort 1; state CompleteAbort 1",
        "",
    ),
    (
        "an aborted record supersedes nothing, and its marker goes after it",
        V2,
        "run 0 commit a:0; run 1 abort A:0; plain b 0; clean 0 5 0,1,3,4; wait 7; clean 0 5 0,1,4; serve 0 0 5 5",
        "",
    ),
];

pub(super) const DELAYED_ABORT: &str = "
    begin 0; state Ongoing 0 0; abort; state PrepareAbort 0 0; aborted; marker 0 abort 0; state CompleteAbort 0
    begin 0; state Ongoing 0 0; send b; write b 0 0
    state PrepareAbort 0 0; marker 0 abort 0; state CompleteAbort 0
    send c; state Ongoing 0 1; write c 1 0; commit; state PrepareCommit 0 1; committed; marker 1 commit 0; state CompleteCommit 0";

pub(super) const LATE_PRODUCE: &str = "
    begin 0; state Ongoing 0 0; send a; abort; state PrepareAbort 0 0; aborted; marker 0 abort 0; state CompleteAbort 0
    write a 0 0";

pub(super) const ABSORBED: &str = "
    begin 0; state Ongoing 0 0; send a; abort; state PrepareAbort 0 0; aborted; marker 0 abort 0; state CompleteAbort 0
    begin 0; state Ongoing 0 0; write a 0 0; commit; state PrepareCommit 0 0; committed; marker 0 commit 0; state CompleteCommit 0
    poll a";

const ALLOWED: &[(Case, Clause)] = &[
    (
        (
            "a delayed abort ends the next transaction",
            V1,
            DELAYED_ABORT,
            "(torn-txn)",
        ),
        Clause::DelayedEndTxn,
    ),
    (
        (
            "a late batch opens a transaction",
            UNVERIFIED,
            LATE_PRODUCE,
            "(X5) (L6)",
        ),
        Clause::UnverifiedProduce,
    ),
    (
        (
            "a late batch joins the next transaction",
            V1,
            ABSORBED,
            "(outcome-lie) (aborted-read)",
        ),
        Clause::DelayedProduce,
    ),
    (
        (
            "a marker arrives twice",
            V2,
            "run 0 abort a:0; begin 1; state Ongoing 1 0; send b; write b 0 1; marker 0 abort 1
            commit; state PrepareCommit 2 0; committed; marker 0 commit 2; state CompleteCommit 2",
            "(outcome-lie) (X4)",
        ),
        Clause::LateMarker,
    ),
    (
        (
            "two ids commit one input",
            V2,
            "plain a 0; run 0 commit x:1 1:g; transform a x; other; state Empty 0; init 0; run 0 commit y:1 1:g; transform a y",
            "(exactly-once-count)",
        ),
        Clause::UnfencedZombie,
    ),
    (
        (
            "without transactions an input is transformed twice",
            V2,
            "plain a 0; fetched -; plain x 1; transform a x; plain y 1; transform a y",
            "(duplicate-output)",
        ),
        Clause::AtLeastOncePipeline,
    ),
    (
        (
            "a transaction begins in the last epoch",
            V2,
            "other; state Empty 32767; begin 32767; state Ongoing 32767 0; send a; write a 0 32767; wait 1; wait 60",
            "(L6)",
        ),
        Clause::LastEpoch,
    ),
];

pub(super) const BROKEN: &[Case] = &[
    ("version 2 keeps its epoch", V2, DELAYED_ABORT, "torn-txn X1"),
    (
        "an abort that nobody asked for",
        V1,
        "begin 0; state Ongoing 0 0; send b; write b 0 0; state PrepareAbort 0 0; marker 0 abort 0; state CompleteAbort 0
        commit; committed",
        "outcome-lie",
    ),
    ("a late batch gets past verification", V1, LATE_PRODUCE, "X5 L6"),
    ("version 2 lets a late batch join the next transaction", V2, ABSORBED, "outcome-lie aborted-read X1"),
    ("a batch without a transaction", UNVERIFIED, "begin 0; send a; write a 0 0", "X5 L6"),
    (
        "a commit leaves out a record",
        V2,
        "begin 0; state Ongoing 0 0; send a; send b; write a 0 0; commit; state PrepareCommit 1 0; marker 0 commit 1",
        "torn-txn",
    ),
    (
        "a commit leaves out an offset",
        V2,
        "plain i 0; begin 0; state Ongoing 0 1; send a; write a 1 0; offsets 1; commit; state PrepareCommit 1 1; marker 1 commit 1",
        "torn-txn",
    ),
    (
        "a fenced producer commits",
        V2,
        "begin 0; state Ongoing 0 0; send a; write a 0 0; init 1; commit; state PrepareCommit 1 0; marker 0 commit 1",
        "zombie-effect X7",
    ),
    (
        "a fenced producer aborts its successor's transaction",
        V2,
        "state Empty 1; init 1; state Ongoing 1 0; state PrepareAbort 2 0 by end 0",
        "zombie-effect",
    ),
    ("an aborted record is read", V2, "run 0 abort a:0; poll a", "aborted-read"),
    (
        "a record is read before the next is sent",
        V2,
        "begin 0; state Ongoing 0 0; send a; write a 0 0; poll a; send b; write b 0 0",
        "intermediate-read",
    ),
    ("a record is read before the commit", V2, "begin 0; state Ongoing 0 0; send a; write a 0 0; poll a; commit", "precommitted-read"),
    ("a record is read before its marker", V2, "begin 0; state Ongoing 0 0; send a; write a 0 0; commit; poll a", "early-read"),
    (
        "a record is read beyond an open transaction",
        V2,
        "begin 0; state Ongoing 0 0; send a; write a 0 0; plain b 0; poll b",
        "early-read poll-skip",
    ),
    ("a committed record is skipped", V2, "run 0 commit a:0; plain b 0; poll b", "poll-skip"),
    ("a transaction has read its own record", V2, "run 0 commit a:0 1:g", "wr-cycle"),
    (
        "two transactions have read each other's records",
        V2,
        "run 0 commit a:0 3:g; run 1 commit b:0 1:g",
        "wr-cycle",
    ),
    (
        "an input has two outputs",
        V2,
        "plain a 0; run 0 commit x:1 1:g; transform a x; run 1 commit y:1 1:g; transform a y",
        "exactly-once-count",
    ),
    (
        "a program goes on after an abort",
        V2,
        "plain a 0; plain b 0; run 0 abort x:1 1:g; transform a x; run 1 commit y:1 2:g; transform b y",
        "exactly-once-count",
    ),
    (
        "outputs are swapped",
        V2,
        "plain a 0; plain b 0; run 0 commit y:1 x:1 2:g; transform b y; transform a x",
        "exactly-once-order",
    ),
    (
        "a record of an earlier transaction comes later",
        V1,
        "begin 0; send a; commit; committed; run 0 commit b:0
        state Ongoing 0 0; write a 0 0; state PrepareCommit 0 0; marker 0 commit 0",
        "txn-order nonmonotonic-send",
    ),
    (
        "a pending offset is ignored",
        V2,
        "plain a 0; begin 0; state Ongoing 0 g; offsets 1; pending 1 0; fetched -",
        "unstable-offset",
    ),
    ("a commit without a transaction", V2, "state PrepareCommit 1", "X1"),
    ("a decision is reversed", V2, "state Ongoing 0 0; state PrepareCommit 1 0; state PrepareAbort 2 0", "X1"),
    ("a partition is dropped", V2, "state Ongoing 0 0,1; state PrepareCommit 1 0", "X1"),
    (
        "two transactions in a row time out",
        V2,
        "begin 0; state Ongoing 0 0; send a; write a 0 0; wait 11; state PrepareAbort 1 0 by timeout; marker 0 abort 1
        state CompleteAbort 1; state Empty 2; init 2
        begin 2; state Ongoing 2 0; send b; write b 0 2; wait 11; state PrepareAbort 3 0 by timeout; marker 0 abort 3
        state CompleteAbort 3",
        "timed-out-txn",
    ),
    ("an early timeout", V2, "state Ongoing 0 0; wait 9; state PrepareAbort 1 0 by timeout", "X1"),
    ("an early expiry", V2, "wait 99; expire", "X1"),
    ("a coordinator forgets an id", V2, "load nothing", "X2"),
    ("a marker precedes the replication of its decision", V2, "state Ongoing 0 0; state PrepareCommit 1 0 held; marker 0 commit 1", "X3"),
    ("a marker contradicts its decision", V2, "state Ongoing 0 0; state PrepareCommit 1 0; marker 0 abort 1", "X3"),
    ("a marker is missing", V2, "state Ongoing 0 0,1; state PrepareCommit 1 0,1; marker 0 commit 1; state CompleteCommit 1", "X4"),
    ("a last stable offset is too high", V2, "begin 0; state Ongoing 0 0; send a; write a 0 0; lso 0 1", "X6"),
    ("a last stable offset is too low", V2, "run 0 commit a:0; lso 0 0", "X6"),
    ("a last stable offset is above the high watermark", V2, "run 0 commit a:0; lso 0 3", "R2"),
    ("an epoch is given out before it is replicated", V2, "state Empty 1 held; init 1", "X7"),
    (
        "a batch of a fenced epoch is accepted",
        V2,
        "begin 0; state Ongoing 0 0; send a; state PrepareAbort 1 0 by init; marker 0 abort 1; write a 0 0",
        "X5 X7",
    ),
    (
        "a marker leaves an offset pending",
        V2,
        "plain a 0; begin 0; state Ongoing 0 g; offsets 1; pending 1 0; commit; state PrepareCommit 1 g; marker g commit 1",
        "X8",
    ),
    ("an abort commits an offset", V2, "plain a 0; run 0 abort 1:g; apply 1", "X8"),
    ("an open transaction is served", V2, "begin 0; state Ongoing 0 0; send a; write a 0 0; serve 0 0 1 0", "R14"),
    ("an aborted transaction is not listed", V2, "run 0 abort a:0; serve 0 0 2 2", "R14"),
    ("a committed transaction is listed", V2, "run 0 commit a:0; serve 0 0 2 2 0", "R14"),
    ("an abort is listed beyond its marker", V2, "run 0 abort a:0; run 1 commit b:0; serve 0 2 4 4 0", "R14"),
    ("a transaction never times out", V2, "state Ongoing 0 0; wait 1; wait 25", "L6"),
    ("a transaction is never completed", V2, "state Ongoing 0 0; state PrepareCommit 1 0; wait 1; wait 45", "L6"),
    ("a producer is fenced without a cause", V2, "fails ProducerFenced", "failed-sends"),
    ("the cleaner passes an open transaction", V2, "begin 0; state Ongoing 0 0; send a; write a 0 0; clean 0 1 0", "C2"),
    ("an aborted record supersedes a committed one", V2, "run 0 commit a:0; run 1 abort A:0; clean 0 4 1,3", "C3"),
    ("a marker goes before its records", V2, "run 0 commit a:0; wait 7; clean 0 2 0", "C4"),
    ("a marker goes too early", V2, "run 0 abort a:0; clean 0 2", "C4"),
];

/// Lists what is wrong with the findings of a case. Every allowed finding must name `clause`.
fn mistakes(&(name, cluster, history, finds): &Case, clause: Option<Clause>) -> Vec<String> {
    let judged = judge(&steps(history, cluster), cluster);
    let mut wrong: Vec<String> = unfit_witnesses(&judged).chain(unlisted_clauses(&judged)).collect();
    let kept = judged.findings.kept();
    let sorted = |finds: &str| {
        let mut expected: Vec<String> = finds.split_whitespace().map(str::to_owned).collect();
        expected.sort();
        expected
    };
    if sorted(&found(&judged)) != sorted(finds) || kept.iter().any(|finding| finding.clause != clause) {
        let evidence = kept
            .iter()
            .map(|of| format!("\n  {} {:?}: {}", of.check.id(), of.clause, of.evidence));
        wrong.push(format!("expected {finds:?}, found{}", evidence.collect::<String>()));
    }
    wrong.into_iter().map(|why| format!("{name}: {why}")).collect()
}

#[test]
fn good_transactions_pass() {
    let wrong: Vec<String> = GOOD.iter().flat_map(|case| mistakes(case, None)).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn what_kafka_does_by_design_is_allowed_with_its_witness() {
    let wrong: Vec<String> = ALLOWED
        .iter()
        .flat_map(|(case, clause)| mistakes(case, Some(*clause)))
        .collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn broken_transactions_are_caught() {
    let wrong: Vec<String> = BROKEN.iter().flat_map(|case| mistakes(case, None)).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
