//! The clauses about lost, repeated and misplaced records.

use sim_events::checks::{Check, Clause};

use super::{History, Kind, Pair};
use crate::allowed::{CORRELATED, LEADER_CHANGE, OUTSIDE};
use crate::eligible::{ELR, LAST_REPLICA};
use crate::script::{Contract, PLAIN};
use crate::{MIN_ISR_ONE, NON_IDEMPOTENT, UNCLEAN, late_expansion};

const ONE_IN_FLIGHT: Contract = Contract {
    in_flight: 1,
    ..NON_IDEMPOTENT
};
const LOOSE_UNCLEAN: Contract = Contract {
    idempotent: false,
    ..UNCLEAN
};

const REORDERED: &str = "send a b; isr 1; 1 adopts 1; commit b; commit a; ok b@0 a@1";
/// The batches are lost in an unclean election, and come back in the next election.
const RETURNING: &str = "kill 1; elect 2 isr 2; 2 leads; kill 2; start 1; 1 recovers; elect 1 isr 1; 1 leads; 1 hw 2";
const ACKED_BY_LEADER: &str = "send a; 1 appends a; 1 answers 1 0-0; ok acks=1 a@0";
const COMMITTED: &str = "send a b; commit a; commit b; ok a@0 b@1";
/// All replicas lose what follows the first record.
const BLACKOUT: &str = "power 1 2 3; start 1 2 3; 1 recovers 1; 2 recovers 1; 3 recovers 1
    elect 1 isr 1,2,3; 1 leads; 2 follows; 3 follows";

/// The checks that report the loss of a record that was never committed. `COMMITTED_LOSS` has those for a committed
/// record.
const UNCOMMITTED_LOSS: &[Check] = &[Check::LostWrite, Check::FalseAckOffset, Check::InconsistentOffset];
const COMMITTED_LOSS: &[Check] = &[Check::LostWrite, Check::InconsistentOffset, Check::R3];

/// A history after which `leader` commits another record at the offset of a lost one.
fn overwritten(contract: Contract, text: &str, leader: u32, offset: u32) -> History {
    let end = offset + 1;
    script(
        contract,
        &format!("{text}; send z; {leader} appends z; {leader} hw {end}; ok z@{offset}"),
    )
}

pub(super) fn script(contract: Contract, text: &str) -> History {
    History::new(Kind::Script(contract), text)
}

pub(super) fn losses() -> Vec<Pair> {
    vec![
        script(PLAIN, "send a; ok acks=0 a@?")
            .allows(Clause::AcksZero, Check::LostWrite)
            .unless("acks=0", "acks=1"),
        overwritten(PLAIN, LEADER_CHANGE, 2, 1)
            .allows_all(Clause::AcksOneLeaderChange, UNCOMMITTED_LOSS)
            .unless("acks=1", "acks=all"),
        script(
            PLAIN,
            &format!("elect 1 isr 1,2,3; 1 leads; {ACKED_BY_LEADER}; elect 2 isr 2,3"),
        )
        .allows(Clause::AcksOneLeaderChange, Check::LostWrite)
        .unless("; elect 2 isr 2,3", ""),
        script(
            PLAIN,
            "elect 1 isr 1,2,3; 1 leads; send a z; 1 appends a; 1 answers 1 0-0
            elect 2 isr 2,3; 2 leads; 2 appends z; 2 answers 1 0-0; ok acks=1 a@0",
        )
        .allows(Clause::AcksOneLeaderChange, Check::LostWrite)
        .unless("2 appends z", "2 appends a"),
        overwritten(
            MIN_ISR_ONE,
            &format!("{ACKED_BY_LEADER}; power 1; start 1; 1 recovers 0; 1 leads"),
            1,
            0,
        )
        .allows_all(Clause::AcksOnePowerLoss, UNCOMMITTED_LOSS)
        .unless("power", "kill"),
        overwritten(PLAIN, &format!("{LEADER_CHANGE}; delete"), 2, 1)
            .allows_all(Clause::AcksOneTopicDeleted, UNCOMMITTED_LOSS)
            .unless("acks=1", "acks=all"),
        overwritten(UNCLEAN, OUTSIDE, 2, 1)
            .allows_all(Clause::UncleanElection, COMMITTED_LOSS)
            .unless_under(Kind::Script(MIN_ISR_ONE)),
        script(PLAIN, CORRELATED)
            .allows_all(Clause::IsrPowerLoss, COMMITTED_LOSS)
            .unless("power 1 2 3", "1 flushes; power 1 2 3"),
        overwritten(
            PLAIN,
            &format!("{COMMITTED}; wipe 1 2 3; start 1 2 3; elect 1 isr 1; 1 leads"),
            1,
            0,
        )
        .allows_all(Clause::IsrDiskLoss, COMMITTED_LOSS)
        .unless("wipe 1 2 3", "wipe 1 2; kill 3"),
        overwritten(
            ELR,
            &format!("{COMMITTED}; damage 1 1; kill 1; start 1; 1 recovers 1; elect 1 isr 1; 1 leads"),
            1,
            1,
        )
        .allows_all(Clause::LastReplicaCorrupt, COMMITTED_LOSS)
        .unless("isr 1", "isr 1,2"),
        overwritten(
            PLAIN,
            &format!("{COMMITTED}; isr 1; power 1; start 1; 1 recovers 1; elect 1 isr 1; 1 leads"),
            1,
            1,
        )
        .allows_all(Clause::LastReplicaPowerLoss, COMMITTED_LOSS)
        .unless_under(Kind::Script(ELR)),
        overwritten(
            ELR,
            &format!("{LAST_REPLICA}; isr - elr 2; elect 1 isr 1; 1 leads"),
            1,
            1,
        )
        .allows_all(Clause::LastKnownLeader, COMMITTED_LOSS)
        .unless("isr - elr 2", "isr - elr 1"),
        overwritten(
            PLAIN,
            &format!("{COMMITTED}; power 1 2; start 1 2; 1 recovers 1; elect 1 isr 1,2,3; 1 leads; isr 1"),
            1,
            1,
        )
        .allows_all(Clause::TooManyPowerLosses, COMMITTED_LOSS)
        .unless("power 1 2", "power 1; kill 2"),
        script(PLAIN, late_expansion::ALLOWED[0].script)
            .allows(Clause::LateIsrExpansion, Check::LostWrite)
            .unless("isr 1,2,3 unasked", "isr 1,3; isr 1,2,3 unasked"),
        // In the near misses, the lost batches belong to another producer, or the loss comes before the sends.
        script(PLAIN, &format!("{COMMITTED}; send c d; {BLACKOUT}; commit d; commit c"))
            .allows(Clause::AfterLoss, Check::NonmonotonicSend)
            .unless("commit b", "producer 8 0; commit b; producer 7 0"),
        script(PLAIN, &format!("{COMMITTED}; send c d; {BLACKOUT}; commit d; commit c"))
            .allows(Clause::AfterLoss, Check::NonmonotonicSend)
            .unless("send c d", "")
            .unless("commit d", "send c d; commit d"),
        script(PLAIN, &format!("now; {COMMITTED}; {BLACKOUT}; commit a"))
            .allows(Clause::AfterLoss, Check::Duplicate)
            .unless("commit b", "producer 8 0; commit b; producer 7 0"),
        script(PLAIN, &format!("{COMMITTED}; 1 deletes 1 by request; gone 0 1"))
            .allows(Clause::DeletionIgnoresConsumers, Check::DeletedUnread)
            .unless("gone 0 1", "gone 1 2")
            .violating(Check::UnexplainedReset),
    ]
}

pub(super) fn producers() -> Vec<Pair> {
    const REFUSED: &str = "wait 100; read 0; reply 0 OutOfOrderSequenceNumber; gives up 2";
    vec![
        script(NON_IDEMPOTENT, "send a; tries 0 1; commit a; tries 0 2; commit a")
            .allows(Clause::RetryWithoutIdempotence, Check::Duplicate)
            .unless("tries 0 2", ""),
        script(
            PLAIN,
            &format!(
                "now; isr 1,2; 1 adopts 1,2; {COMMITTED}; 1 deletes 2; 3 cuts 2 by start; isr 1,2,3
            elect 3 isr 1,2,3; 3 leads; 1 follows; 2 follows; commit b"
            ),
        )
        .allows(Clause::ProducerStateDeleted, Check::Duplicate)
        .unless("3 cuts 2 by start", "3 cuts 1 by start; 3 copies"),
        script(PLAIN, "now; send a; commit a; wait 2000000001; commit a")
            .allows(Clause::ProducerStateExpired, Check::Duplicate)
            .unless("2000000001", "1999999000"),
        script(PLAIN, "now; send a b c; commit c; wait 2000000001; commit a; commit b")
            .allows(Clause::ProducerStateExpired, Check::NonmonotonicSend)
            .unless("2000000001", "1999999000"),
        script(
            PLAIN,
            "now; send a; commit a; gives up 1; producer 7 1; number 0; commit a",
        )
        .allows(Clause::RenumberedBatch, Check::Duplicate)
        .unless("gives up 1", "")
        .unless("send a", "gives up 1; send a"),
        script(PLAIN, &format!("request 101 produce 0; gives up 1; {REFUSED}"))
            .allows(Clause::SequenceRefused, Check::L5)
            .unless("produce 0", "produce 1"),
        script(PLAIN, &format!("request 101 produce 0; gives up 1; {REFUSED}"))
            .allows(Clause::SequenceRefused, Check::L5)
            .unless("gives up 1", ""),
        script(NON_IDEMPOTENT, "send a b; commit b; commit a; ok b@0 a@1")
            .allows(Clause::InFlightWithoutIdempotence, Check::NonmonotonicSend)
            .unless_under(Kind::Script(ONE_IN_FLIGHT)),
        // The batches are committed again, when their leader no longer shows their records.
        script(LOOSE_UNCLEAN, &format!("{REORDERED}; {RETURNING}"))
            .allows(Clause::InFlightWithoutIdempotence, Check::NonmonotonicSend)
            .unless_under(Kind::Script(UNCLEAN)),
        script(ONE_IN_FLIGHT, "send a b; unknown a; commit b; commit a; ok b@0")
            .allows(Clause::LateRequest, Check::NonmonotonicSend)
            .unless("unknown a", "")
            .unless("ok b@0", "ok b@0 a@1"),
        script(
            PLAIN,
            "now; send a b; commit b; gives up 1; producer 7 1; number 0; commit a",
        )
        .allows(Clause::RenumberedBatch, Check::NonmonotonicSend)
        .unless("gives up 1", ""),
        // With two partitions, key `d` hashes to the second and key `k` to the first.
        script(PLAIN, "send a=d b=d; commit a; keep 1 b")
            .allows(Clause::PartitionsAdded, Check::KeyMoved)
            .unless("=d", "=k"),
    ]
}
