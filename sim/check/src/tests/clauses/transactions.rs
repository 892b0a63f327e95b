//! The clauses about transactions.

use super::{History, Kind, Pair};
use crate::tests::transactions::script::Cluster;
use crate::tests::transactions::{ABSORBED, DELAYED_ABORT, LATE_PRODUCE, UNVERIFIED, V1, V2};
use crate::verdict::{Check, Clause};

/// A transaction of version 1 that is committed in one of its two partitions.
const TORN: &str = "begin 0; state Ongoing 0 0,1; send x; write x 0 0; send y; write y 1 0
    commit; state PrepareCommit 0 0,1; marker 0 commit 0; marker 1 abort 0";
/// Version 1 transforms two inputs, and the first of them again.
const BOTH: &str =
    "owns; plain a 0; plain b 0; run 0 commit x:1 1:g; transform a x; run 0 commit y:1 2:g; transform b y";
const AGAIN: &str = "run 0 commit z:1 1:g; transform a z";
/// The output of a new topic's first record is aborted, and a position in the deleted topic is committed.
const OLD_POSITION: &str = "plain a 0; recreate; plain b n; run 0 abort x:n; transform b x; run 0 commit 1:g";

fn history(cluster: Cluster, text: &str) -> History {
    History::new(Kind::Transactions(cluster), text)
}

pub(super) fn protocol() -> Vec<Pair> {
    vec![
        history(V1, DELAYED_ABORT)
            .allows(Clause::DelayedEndTxn, Check::TornTransaction)
            .unless("0 0; abort;", "0 0;"),
        history(V1, ABSORBED)
            .allows(Clause::DelayedProduce, Check::OutcomeLie)
            .unless_under(Kind::Transactions(V2)),
        history(UNVERIFIED, LATE_PRODUCE)
            .allows(Clause::UnverifiedProduce, Check::X5)
            .unless_under(Kind::Transactions(V1)),
        // The marker is the first of its transaction, or comes from a deposed coordinator.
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
        // The failure came before the batch that has the same sequence number.
        history(
            V1,
            "begin 0; send u; run 0 commit a:0; begin 0; send v; unknown v; begin 0; send b; acked b 0 0",
        )
        .allows(Clause::ReusedSequence, Check::LostWrite)
        .unless("unknown v", "unknown u"),
    ]
}

pub(super) fn losses() -> Vec<Pair> {
    vec![
        // The producer has completed a transaction since the loss, or the loss was another producer's.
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
        // Compaction has removed the first record of a transaction that is open again, or of one that never ended.
        history(V2, "run 0 commit a:0 A:0; clean 0 2 1; power 0 2; instantly; lso 0 1")
            .allows(Clause::AfterLoss, Check::X6)
            .unless(
                "run 0 commit a:0 A:0",
                "begin 0; send a; write a 0 0; plain A 0; plain b 0",
            ),
        // The transaction that hangs is not the one that lost its marker.
        history(V2, "run 0 commit a:0; power 0 1")
            .allows(Clause::AfterLoss, Check::L6)
            .unless("power 0 1", "power 0 0; begin 1; send b; write b 0 1"),
        history(V2, "run 0 commit a:0; power 0 1; poll a")
            .allows(Clause::AfterLoss, Check::EarlyRead)
            .unless("run 0 commit a:0", "begin 0; send a; write a 0 0; commit; plain b 0"),
        history(V2, "run 0 commit 0:g; power g 1")
            .allows(Clause::AfterLoss, Check::L6)
            .unless(
                "power g 1",
                "power g 0; begin 1; state Ongoing 1 g; offsets 1; pending 1 1; fetched -",
            )
            .violating(Check::UnstableOffset),
    ]
}

pub(super) fn inputs() -> Vec<Pair> {
    vec![
        // The commit that was lost is that of the second input only.
        history(V1, &format!("{BOTH}; power g 0; {AGAIN}"))
            .allows(Clause::AfterLoss, Check::ExactlyOnceCount)
            .unless("power g 0", "power g 2"),
        history(V1, &format!("{BOTH}; reset 2 0; {AGAIN}"))
            .allows(Clause::PositionReset, Check::ExactlyOnceCount)
            .unless("reset 2 0", "reset 2 1"),
        history(V1, &format!("{BOTH}; reset 2 0; {AGAIN}"))
            .allows(Clause::PositionReset, Check::ExactlyOnceCount)
            .unless("reset 2 0", "")
            .unless("transform a z", "transform a z; reset 2 0"),
        history(V1, &format!("{BOTH}; expired g; {AGAIN}"))
            .allows(Clause::OffsetExpired, Check::ExactlyOnceCount)
            .unless("expired g", "expired h"),
        // The offset that covers the input was committed after the loss.
        history(
            V1,
            &format!("{BOTH}; power 0 1; plain c 0; run 0 abort z:1; transform c z"),
        )
        .allows(Clause::AfterLoss, Check::ExactlyOnceCount)
        .unless("plain c 0", "plain c 0; run 0 commit 2:g"),
        // The deleted topic never reached the offset.
        history(V1, OLD_POSITION)
            .allows(Clause::RecreatedTopic, Check::ExactlyOnceCount)
            .unless("1:g", "2:g"),
        // The offset was committed when nobody could confuse the topics any more.
        history(V1, OLD_POSITION)
            .allows(Clause::RecreatedTopic, Check::ExactlyOnceCount)
            .unless("transform b x", "transform b x; wait 10; wait 1"),
        // The late committer had taken the partition over.
        history(V1, &format!("{BOTH}; other; state Empty 0; init 0; {AGAIN}"))
            .allows(Clause::UnfencedZombie, Check::ExactlyOnceCount)
            .unless("init 0", "init 0; owns"),
        // The input without an output lies beyond the carried offset.
        history(
            V2,
            "owns; plain a 0; plain b 0; run 0 abort x:1 1:g; transform a x; begin 1; state Ongoing 1 g
            pending 1 1; commit; marker g commit 2; apply 1; run 2 commit 2:g",
        )
        .allows(Clause::CarriedOffset, Check::ExactlyOnceCount)
        .unless("run 2 commit", "run 2 abort y:1; transform b y; run 3 commit"),
        // The repeated input lies before the delayed offset.
        history(
            V1,
            &format!(
                "{BOTH}; begin 0; state Ongoing 0 g; pending 1 0; commit; marker g commit 0; apply 1
            run 0 commit z:1 2:g; transform b z"
            ),
        )
        .allows(Clause::DelayedProduce, Check::ExactlyOnceCount)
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
