//! The clauses about transactions.

use sim_events::checks::{Check, Clause};

use super::{History, Kind, Pair};
use crate::transactions::script::Cluster;
use crate::transactions::{ABSORBED, DELAYED_ABORT, LATE_PRODUCE, NEWER, UNVERIFIED, V1, V2};

/// A transaction under transaction version 1 that is committed in only one of its two partitions.
const TORN: &str = "begin 0; state Ongoing 0 0,1; send x; write x 0 0; send y; write y 1 0
    commit; state PrepareCommit 0 0,1; marker 0 commit 0; marker 1 abort 0";
/// Transforms two inputs under transaction version 1. `AGAIN` transforms the first input a second time.
const BOTH: &str =
    "owns; plain a 0; plain b 0; run 0 commit x:1 1:g; transform a x; run 0 commit y:1 2:g; transform b y";
const AGAIN: &str = "run 0 commit z:1 1:g; transform a z";
/// The output of a new topic's first record is aborted, and a position in the deleted topic is committed.
const OLD_POSITION: &str = "plain a 0; recreate; plain b n; run 0 abort x:n; transform b x; run 0 commit 1:g
    plain c n; run 0 commit y:1; transform c y";

/// The checks that report an input without an output, across all kinds of service. `REPEATED` has those for an input
/// with two outputs.
const SKIPPED: &[Check] = &[Check::ExactlyOnceCount, Check::MissingOutput, Check::WrongAggregate];
const REPEATED: &[Check] = &[
    Check::ExactlyOnceCount,
    Check::DuplicateOutput,
    Check::DuplicateHop,
    Check::WrongAggregate,
];
const FALSE_ACK: &[Check] = &[Check::LostWrite, Check::FalseAckOffset, Check::InconsistentOffset];
/// The second input has its output, and the first has none.
const SECOND: &str = "owns; plain a 0; plain b 0; run 0 abort x:1; transform a x; run 0 commit y:1 2:g; transform b y";

/// A transaction commits offset 1 without having sent it.
const STRAY_OFFSET: &str = "begin 0; state Ongoing 0 g; pending 1 0; commit; marker g commit 0; apply 1";

fn services(cluster: Cluster, text: &str) -> History {
    History::new(Kind::Services(cluster, "exactly-once"), text)
}

fn history(cluster: Cluster, text: &str) -> History {
    History::new(Kind::Transactions(cluster), text)
}

pub(super) fn protocol() -> Vec<Pair> {
    vec![
        history(V1, DELAYED_ABORT)
            .allows(Clause::DelayedEndTxn, Check::TornTransaction)
            .unless("0 0; abort;", "0 0;"),
        history(V1, ABSORBED)
            .allows_all(Clause::DelayedProduce, &[Check::OutcomeLie, Check::AbortedRead])
            .unless_under(Kind::Transactions(V2)),
        history(
            V1,
            &format!(
                "run 0 commit p:0; poll p; {}",
                ABSORBED.replace("write a", "marker 0 commit 0; write a")
            ),
        )
        .allows_all(Clause::DelayedProduce, &[Check::OutcomeLie, Check::AbortedRead])
        .unless_under(Kind::Transactions(V2)),
        history(UNVERIFIED, LATE_PRODUCE)
            .allows_all(Clause::UnverifiedProduce, &[Check::X5, Check::L6])
            .unless_under(Kind::Transactions(V1)),
        // In the near misses, the marker is the first of its transaction, or comes from a deposed coordinator.
        history(
            V2,
            "state Ongoing 0 0; state PrepareAbort 1 0; marker 0 abort 1 first; begin 1
            state Ongoing 1 0; send b; write b 0 1; marker 0 abort 1",
        )
        .allows(Clause::LateMarker, Check::X4)
        .unless("marker 0 abort 1 first", ""),
        history(
            V2,
            "state Ongoing 0 0; state PrepareAbort 1 0; load; marker 0 abort 1; state CompleteAbort 1
            begin 1; state Ongoing 1 0; send b; write b 0 1; marker 0 abort 1 from 2",
        )
        .allows(Clause::LateMarker, Check::X4)
        .unless("from 2", "from 0")
        .violating(Check::X7),
        // In the near miss, the only commit decision is one that never takes effect, which does not explain the marker.
        history(
            V1,
            "run 0 commit p:0; begin 0; state Ongoing 0 0,1; send x; write x 0 0; send y; write y 1 0; commit
            state PrepareCommit 0 0,1 held; marker 0 commit 0; power t 5
            state PrepareAbort 1 0,1 by timeout; marker 1 abort 1",
        )
        .allows(Clause::LateMarker, Check::TornTransaction)
        .unless("run 0 commit", "run 0 abort"),
        // Kafka 4.4 has fixed the next two cases, so their near misses use that version.
        history(
            V2,
            "state Ongoing 0 0; state PrepareAbort 1 0; marker 0 abort 1 first; begin 1
            state Ongoing 1 0; send b; write b 0 1; marker 0 abort 1",
        )
        .allows(Clause::LateMarker, Check::X4)
        .unless_under(Kind::Transactions(NEWER)),
        history(V2, "other; state Empty 32767; state Ongoing 32767 0; wait 1; wait 60")
            .allows(Clause::LastEpoch, Check::L6)
            .unless_under(Kind::Transactions(NEWER)),
        history(V2, "other; state Empty 32767; state Ongoing 32767 0; wait 1; wait 60")
            .allows(Clause::LastEpoch, Check::L6)
            .unless("32767", "32766"),
        history(
            V2,
            "begin 0; state Ongoing 0 0,1; send x; write x 0 0; send y; write y 1 0; commit
            state PrepareCommit 1 0,1 held; load; marker 0 commit 1; power t 2
            state PrepareAbort 1 0,1 by timeout; marker 1 abort 1",
        )
        .allows(Clause::UnreplicatedState, Check::TornTransaction)
        .unless("load", ""),
        history(
            V2,
            "begin 0; state Ongoing 0 0; wait 11; state PrepareAbort 1 0 by timeout; run 1 commit a:0
            begin 2; state Ongoing 2 0; wait 11; state PrepareAbort 3 0 by timeout",
        )
        .allows(Clause::TransactionTimeout, Check::TimedOutTransaction)
        .unless("run 1 commit a:0", ""),
        // The aborted transaction's write arrives two transactions later, ahead of the output of an earlier input.
        history(
            V1,
            "plain a 0; plain b 0; begin 0; state Ongoing 0 1; send x; write x 1 0; send y; transform b y; abort
            state PrepareAbort 0 1; aborted; marker 1 abort 0; state CompleteAbort 0
            run 0 commit p:1; state Ongoing 0 1; write y 1 0; run 0 commit z:1; transform a z",
        )
        .allows_all(
            Clause::DelayedProduce,
            &[Check::TornTransaction, Check::TransactionOrder, Check::ExactlyOnceOrder],
        )
        .unless_under(Kind::Transactions(V2)),
        history(
            V2,
            "begin 0; state Ongoing 0 0 held; load; send a; write a 0 0; power t 1; other; state Empty 0; other
            fails InvalidTxnState",
        )
        .allows_all(Clause::UnreplicatedState, &[Check::FailedSends, Check::L6])
        .unless("load", ""),
        history(
            V2,
            "begin 0; state Ongoing 0 0 held; load; state PrepareAbort 1 0 held; marker 0 abort 1; power t 1
            other; state Empty 0; other; send a; write a 0 0",
        )
        .allows(Clause::UnreplicatedState, Check::X5)
        .unless("load", ""),
        history(
            V1,
            "begin 0; send v; unknown v; begin 0; send b; refused b; abort; aborted",
        )
        .allows(Clause::ReusedSequence, Check::FailedSends)
        .unless("unknown v", ""),
        // In the near miss, the failed send came before the batch that has the same sequence number.
        history(
            V1,
            "begin 0; send u; run 0 commit a:0; begin 0; send v; unknown v; begin 0; send b; acked b 0 0",
        )
        .allows_all(Clause::ReusedSequence, FALSE_ACK)
        .unless("unknown v", "unknown u"),
    ]
}

pub(super) fn losses() -> Vec<Pair> {
    vec![
        // In the near misses, the producer has completed a transaction since the loss, or the loss affected another
        // producer.
        history(V1, &format!("run 0 commit a:0; power t 2; {TORN}"))
            .allows(Clause::AfterLoss, Check::TornTransaction)
            .unless("power t 2", "power t 2; run 0 commit b:0"),
        history(
            V1,
            &format!("other; state Empty 0; other; run 0 commit a:0; power t 2; {TORN}"),
        )
        .allows(Clause::AfterLoss, Check::TornTransaction)
        .unless("other; run 0 commit a:0", "run 0 commit a:0; other"),
        history(V2, "run 0 commit a:0; power t 3; fails ProducerFenced")
            .allows(Clause::AfterLoss, Check::FailedSends)
            .unless("fails", "run 1 commit b:0; run 2 commit c:0; fails"),
        history(V1, "run 0 commit a:0; power t 1; begin 0; send b; acked b 0 0")
            .allows_all(Clause::AfterLoss, FALSE_ACK)
            .unless("power t 1", "power t 4"),
        history(
            V1,
            "state Empty 1; identity 1; init 1; power t 1; identity 1; run 0 commit a:0",
        )
        .allows_all(Clause::AfterLoss, &[Check::S4, Check::ZombieEffect])
        .unless("power t 1", "power t 2"),
        history(
            V1,
            "begin 0; send a; commit; run 0 commit b:0; power t 2; write a 0 0; marker 0 commit 0",
        )
        .allows_all(Clause::AfterLoss, &[Check::TransactionOrder, Check::X5])
        .unless("power t 2", "power t 4"),
        history(
            V2,
            "state Ongoing 0 0; state PrepareAbort 1 0; marker 0 abort 1; power 0 0; begin 1
            state Ongoing 1 0; send b; write b 0 1; marker 0 abort 1",
        )
        .allows(Clause::AfterLoss, Check::X4)
        .unless("marker 0 abort 1; power", "power"),
        // Compaction has removed the first record of a transaction that a loss has reopened. In the near miss, the
        // transaction never ended.
        history(V2, "run 0 commit a:0 A:0; clean 0 2 1; power 0 2; instantly; lso 0 1")
            .allows(Clause::AfterLoss, Check::X6)
            .unless(
                "run 0 commit a:0 A:0",
                "begin 0; send a; write a 0 0; plain A 0; plain b 0",
            ),
        // In the near miss, the hanging transaction is not the one that lost its marker.
        history(V2, "run 0 commit a:0; power 0 1")
            .allows(Clause::AfterLoss, Check::L6)
            .unless("power 0 1", "power 0 0; begin 1; send b; write b 0 1"),
        history(V2, "run 0 commit a:0; power 0 1; poll a")
            .allows(Clause::AfterLoss, Check::EarlyRead)
            .unless("run 0 commit a:0", "begin 0; send a; write a 0 0; commit; plain b 0"),
        history(V2, "run 0 commit 0:g; clean g 2 1; power g 1; fetched -")
            .allows(Clause::AfterLoss, Check::UnstableOffset)
            .unless("clean g 2 1", ""),
    ]
}

pub(super) fn inputs() -> Vec<Pair> {
    vec![
        // In the near miss, only the commit of the second input is lost.
        services(V1, &format!("{BOTH}; power g 0; {AGAIN}"))
            .allows_all(Clause::AfterLoss, REPEATED)
            .unless("power g 0", "power g 2"),
        services(V1, &format!("{BOTH}; reset 2 0; {AGAIN}"))
            .allows_all(Clause::PositionReset, REPEATED)
            .unless("reset 2 0", "reset 2 1"),
        history(V1, &format!("{BOTH}; reset 2 0; {AGAIN}"))
            .allows(Clause::PositionReset, Check::ExactlyOnceCount)
            .unless("reset 2 0", "")
            .unless("transform a z", "transform a z; reset 2 0"),
        services(V1, &format!("{BOTH}; expired g; {AGAIN}"))
            .allows_all(Clause::OffsetExpired, REPEATED)
            .unless("expired g", "expired h"),
        // In the near miss, the offset that covers the input is committed after the loss.
        history(
            V1,
            &format!("{BOTH}; power 0 1; plain c 0; run 0 abort z:1; transform c z"),
        )
        .allows(Clause::AfterLoss, Check::ExactlyOnceCount)
        .unless("plain c 0", "plain c 0; run 0 commit 2:g"),
        // In the near miss, the deleted topic never reached the offset.
        services(V1, OLD_POSITION)
            .allows_all(Clause::RecreatedTopic, SKIPPED)
            .unless("1:g", "2:g"),
        // In the near miss, the offset is committed too long after the recreation to be meant for the old topic.
        history(V1, OLD_POSITION)
            .allows(Clause::RecreatedTopic, Check::ExactlyOnceCount)
            .unless("transform b x", "transform b x; wait 10; wait 1"),
        // In the near miss, the offset that rewinds the group was meant for the new topic.
        history(
            V1,
            "plain a 0; begin 0; state Ongoing 0 g; offsets 0; recreate; owns
            other; state Empty 0; init 0; plain b n; run 0 commit x:1; transform b x; run 0 commit 1:g
            other; pending 0 0; commit; marker g commit 0; apply 0; run 0 commit y:1 1:g; transform b y",
        )
        .allows(Clause::RecreatedTopic, Check::ExactlyOnceCount)
        .unless("offsets 0; recreate", "recreate; offsets 0"),
        // In the near miss, the late committer had taken over the partition.
        services(V1, &format!("{BOTH}; other; state Empty 0; init 0; {AGAIN}"))
            .allows_all(Clause::UnfencedZombie, REPEATED)
            .unless("init 0", "init 0; owns"),
        // In the near miss, the input without an output lies beyond the offset that was carried over.
        history(
            V2,
            "owns; plain a 0; plain b 0; run 0 abort x:1 1:g; transform a x; begin 1; state Ongoing 1 g
            pending 1 1; commit; marker g commit 2; apply 1; run 2 commit 2:g",
        )
        .allows(Clause::CarriedOffset, Check::ExactlyOnceCount)
        .unless("run 2 commit", "run 2 abort y:1; transform b y; run 3 commit"),
        // In the near miss, the former owner has sent the offset again itself.
        history(
            V1,
            "owns; plain a 0; run 0 abort 1:g; revokes; other; owns; other
            begin 0; state Ongoing 0 g; pending 1 0 member",
        )
        .allows(Clause::CarriedOffset, Check::StaleOwnerCommit)
        .unless("pending", "offsets 1; pending"),
        // The offset of an aborted transaction is committed with the next transaction. In the near miss, that offset
        // was never sent.
        services(
            V1,
            &format!(
                "owns; plain a 0; plain b 0; run 0 abort x:1 1:g; transform a x; {STRAY_OFFSET}
            run 0 commit y:1 2:g; transform b y"
            ),
        )
        .allows_all(Clause::CarriedOffset, SKIPPED)
        .unless("x:1 1:g", "x:1"),
        services(
            V1,
            &format!("{BOTH}; run 0 abort 1:g; {STRAY_OFFSET}; run 0 commit z:1 2:g; transform b z"),
        )
        .allows_all(Clause::CarriedOffset, REPEATED)
        .unless("transform b z", "transform a z"),
        services(
            V1,
            &format!(
                "owns; plain a 0; plain b 0; run 0 abort x:1 1:g; transform a x; {}
            run 0 commit y:1 2:g; transform b y",
                STRAY_OFFSET.replace("pending", "offsets 0; pending")
            ),
        )
        .allows_all(Clause::DelayedProduce, SKIPPED)
        .unless("x:1 1:g", "x:1"),
        history(V1, &format!("{SECOND}; other; state Empty 0; init 0; {AGAIN}"))
            .allows(Clause::UnfencedZombie, Check::ExactlyOnceOrder)
            .unless("init 0", "init 0; owns"),
        history(V1, &format!("{SECOND}; run 0 abort 1:g; {STRAY_OFFSET}; {AGAIN}"))
            .allows(Clause::CarriedOffset, Check::ExactlyOnceOrder)
            .unless("run 0 abort 1:g", ""),
        // The group goes back to an input that it had passed without producing an output.
        history(V1, &format!("{SECOND}; reset 2 0; {AGAIN}"))
            .allows(Clause::PositionReset, Check::ExactlyOnceOrder)
            .unless("reset 2 0", ""),
        History::new(Kind::Services(V1, "at-most-once"), SECOND)
            .allows_all(Clause::AtMostOncePipeline, &SKIPPED[1..])
            .unless_under(Kind::Services(V1, "at-least-once")),
        History::new(Kind::Services(V1, "at-least-once"), &format!("{BOTH}; {AGAIN}"))
            .allows(Clause::AtLeastOncePipeline, Check::WrongAggregate)
            .unless_under(Kind::Services(V1, "at-most-once")),
        services(V1, "plain a 0; plain A 0; run 0 commit x:1 2:g; transform a x")
            .allows_all(Clause::Suspected, &SKIPPED[1..])
            .unless("plain A", "plain b"),
        // In the near miss, the repeated input lies before the delayed offset.
        services(
            V1,
            &format!(
                "{BOTH}; begin 0; state Ongoing 0 g; pending 1 0; commit; marker g commit 0; apply 1
            run 0 commit z:1 2:g; transform b z"
            ),
        )
        .allows_all(Clause::DelayedProduce, REPEATED)
        .unless("transform b z", "transform a z"),
        history(
            V1,
            "plain a 0; fetched -; plain x 1; transform a x; plain y 1; transform a y",
        )
        .allows(Clause::AtLeastOncePipeline, Check::DuplicateOutput)
        .unless("plain x 1", "run 0 commit x:1")
        .unless("plain y 1", "run 0 commit y:1")
        .violating(Check::ExactlyOnceCount),
    ]
}

/// Combines each cause of a marker that ends a transaction against its application's intent with each effect of such a
/// marker.
pub(super) fn stray_markers() -> Vec<Pair> {
    // Each row has the clause, the steps before the transaction, the steps that produce the marker, and the text that
    // the near miss omits.
    let causes = [
        (
            Clause::DelayedEndTxn,
            "run 0 {end} p:1",
            "state Prepare{End} 0 1; marker 1 {end} 0",
            "run 0 {end} p:1",
        ),
        (
            Clause::LateMarker,
            "run 0 {end} p:1",
            "marker 1 {end} 0",
            "run 0 {end} p:1",
        ),
        (
            Clause::AfterLoss,
            "state Ongoing 0 0; power t 1",
            "marker 1 {end} 0",
            "power t 1",
        ),
        (
            Clause::UnreplicatedState,
            "",
            "state Prepare{End} 0 1 held; load; marker 1 {end} 0; power t 2; state Ongoing 0 1",
            "load",
        ),
    ];
    // Each row has the marker, the steps after it, and the checks that report it. The marker ends the transaction that
    // wrote y, the output of the second input.
    let effects: [(&str, &str, &[&[Check]]); 6] = [
        (
            "Abort",
            "send x; transform a x; write x 1 0; offsets 2; pending 2 0; commit
            marker 1 commit 0; marker g commit 0; apply 2",
            &[SKIPPED, &[Check::TornTransaction]],
        ),
        (
            "Commit",
            "poll y; abort; aborted; run 0 commit x:1 z:1 2:g; transform a x; transform b z",
            &[
                REPEATED,
                &[Check::OutcomeLie, Check::AbortedRead, Check::ExactlyOnceOrder],
            ],
        ),
        ("Commit", "poll y; send x", &[&[Check::IntermediateRead]]),
        ("Commit", "init 1; commit", &[&[Check::ZombieEffect]]),
        ("Commit", "poll y", &[&[Check::PrecommittedRead]]),
        ("Abort", "fails InvalidTxnState", &[&[Check::FailedSends]]),
    ];
    let mut pairs = Vec::new();
    for (clause, before, marker, witness) in causes {
        for (decision, after, checks) in effects {
            let fill = |text: &str| {
                text.replace("{End}", decision)
                    .replace("{end}", &decision.to_lowercase())
            };
            let text = format!(
                "owns; plain a 0; plain b 0; {before}
                begin 0; state Ongoing 0 1; send y; transform b y; write y 1 0; {marker}; {after}"
            );
            pairs.push(
                services(V1, &fill(&text))
                    .allows_all(clause, &checks.concat())
                    .unless(&fill(witness), ""),
            );
        }
    }
    pairs
}

/// A replica lacks a marker, because it has missed or lost it.
pub(super) fn absent_markers() -> Vec<Pair> {
    // In the near miss the follower has the marker.
    let missed = |after: &str, checks: &[Check]| {
        let text = format!("run 0 abort a:0; clean 0 2 0,1; on 2; copy 0 1; {after}");
        history(V1, &text)
            .allows_all(Clause::MissedMarker, checks)
            .unless("copy 0 1", "copy 0 9")
    };
    vec![
        missed("serve 0 0 2 2; poll a", &[Check::R14, Check::AbortedRead]),
        missed(
            "on 1; begin 0; send b; write b 0 0; fails InvalidTxnState",
            &[Check::X5, Check::L6, Check::FailedSends],
        ),
        history(
            V1,
            "run 0 abort 0:g; clean g 2 0,1; on 2; copy g 1; on 1; marker g commit 0; apply 0",
        )
        .allows(Clause::MissedMarker, Check::X8)
        .unless("copy g 1", "copy g 9"),
        history(V1, "run 0 abort 0:g; power g 1; marker g commit 0")
            .allows(Clause::AfterLoss, Check::X8)
            .unless("run 0 abort 0:g", "begin 0; offsets 0; pending 0 0"),
        history(
            V1,
            "run 0 abort a:0; clean 0 2 0,1; power 0 1; marker 0 abort 0; serve 0 0 2 2",
        )
        .allows(Clause::AfterLoss, Check::R14)
        .unless("power 0 1", "power 0 2"),
    ]
}
