//! The clauses about consumer groups. At first w1 owns the partition, and has polled records a and b.

use sim_events::checks::{Check, Clause};
use sim_scenario::scenario::CommitMode;

use super::logs::script;
use super::{History, Kind, Pair};
use crate::groups::{AFTER, BEFORE, BLOCKING, COPY_LOST, FORGOTTEN, LATE, ONE, OVERLOAD, POOL, RETRY};
use crate::script::{Contract, Program, WORK, Work};
use crate::versions::newer;

const AUTO: Contract = committing(CommitMode::Auto);
const TRANSACTIONAL: Contract = committing(CommitMode::Transaction);

const DONE: &str = "w1 does a@0 b@1; w1 commits 0 2 1";
const AGAIN: &str = "member w2 2 0; w2 joins 0 -; w2 does a@0";
/// w1 commits its position in the deleted topic as an offset of the recreated one. w2 starts at 0, and later resumes
/// from that commit.
const OLD_POSITION: &str = "delete; recreate; keep n e; keep n f; keep n g; w1 gives 0; w1 commits n 2 1
    member w2 2 n; w2 joins n -; wait 10; tick; w2 gives n; w2 joins n 2; w2 does g@n2; w2 commits n 3 2";
const DEPOSED_REMOVAL: &str = "2 coordinates; remove w1 SessionTimeout by 1; 3 coordinates; member w2 2 0; w2 owns 0";

const fn committing(commit: CommitMode) -> Contract {
    Contract {
        work: Some(Work { commit, ..WORK }),
        ..AFTER
    }
}

/// Workers that retry a record in place, and then dead-letter it.
const fn blocking(commit: CommitMode) -> Contract {
    Contract {
        work: Some(Work {
            commit,
            program: Program::Blocking,
            ..WORK
        }),
        ..AFTER
    }
}

fn group(contract: Contract, text: &str) -> History {
    script(contract, &format!("{ONE};{text}"))
}

pub(super) fn processing() -> Vec<Pair> {
    vec![
        group(
            AFTER,
            "w1 gives 0; send e; commit e; w1 owns 0; w1 fetched 0 -; w1 begins 0 5",
        )
        .allows(Clause::ResetToLatest, Check::PollSkip)
        .unless("w1 gives 0", "w1 commits 0 0 1; wait 20; w1 gives 0")
        .violating(Check::UnexplainedReset),
        group(AFTER, OVERLOAD.2)
            .allows(Clause::Overload, Check::Overload)
            .unless("wait 10", "")
            .violating(Check::L8),
        group(BEFORE, "w1 commits 0 2 1; w1 does a@0; kill 301")
            .allows(Clause::CommitBeforeProcessing, Check::SkippedProcessing)
            .unless_under(Kind::Script(AFTER)),
        group(POOL, "w1 works a@0; w1 does b@1; w1 commits 0 2 1; kill 301")
            .allows(Clause::WorkerPool, Check::SkippedProcessing)
            .unless_under(Kind::Script(AFTER)),
        group(
            AUTO,
            "w1 asks 0 0; w1 answered 0 0 NotCoordinator; instantly; w1 commits 0 2 1; kill 301",
        )
        .allows(Clause::AutoCommitRetry, Check::SkippedProcessing)
        .unless("instantly", "instantly; w1 commits 0 0 1"),
        group(AFTER, &format!("w1 does a@0; kill 301; {AGAIN}"))
            .allows(Clause::ConsumerCrash, Check::Reprocessed)
            .unless("kill", "w1 commits 0 1 1; kill"),
        group(AFTER, &format!("wait 20; w1 does a@0; w1 loses 0; {AGAIN}"))
            .allows(Clause::Rebalance, Check::Reprocessed)
            .unless("loses", "gives"),
        group(
            AFTER,
            &format!("w1 does a@0; w1 asks 0 1; w1 answered 0 1 NotCoordinator; w1 gives 0; {AGAIN}"),
        )
        .allows(Clause::CommitFailed, Check::Reprocessed)
        .unless("w1 gives", "w1 commits 0 1 1; w1 gives"),
        group(TRANSACTIONAL, "w1 does a@0 b@1; w1 seeks 0 0; w1 does a@0")
            .allows(Clause::AbortedTransaction, Check::Reprocessed)
            .unless("seeks 0 0", "seeks 0 1")
            .violating(Check::UnexplainedReprocess),
        group(AFTER, &format!("{DONE}; w1 thrown 0 2 0; w1 gives 0; {AGAIN}"))
            .allows(Clause::PositionReset, Check::Reprocessed)
            .unless("thrown 0 2 0", "thrown 0 2 1"),
        group(AFTER, &format!("{DONE}; w1 seeks 0 0; w1 gives 0; {AGAIN}"))
            .allows(Clause::Seek, Check::Reprocessed)
            .unless("seeks 0 0", "seeks 0 1"),
        group(AFTER, &format!("{DONE}; w1 gives 0; wait 70; expire 0; {AGAIN}"))
            .allows(Clause::OffsetExpired, Check::Reprocessed)
            .unless("expire 0", "expire 1"),
        // In the near miss, the record's commit came after the loss.
        group(
            BEFORE,
            &format!("{FORGOTTEN}; wait 60; w2 commits 0 4 1; w2 does c@2; w2 gives 0; w2 joins 0 2"),
        )
        .allows(Clause::AfterLoss, Check::Reprocessed)
        .unless("joins 0 2", "joins 0 2; w2 does c@2"),
        group(
            RETRY,
            "send e=k f=k; commit e f; w1 works e@4; w1 copies x e@4 1; w1 copied x@0; w1 retried e@4 x
            w1 does f@5; w1 works x@r0 2; w1 done x@r0 2",
        )
        .allows(Clause::RetryTopic, Check::RetryKeyOrder)
        .unless_under(Kind::Script(BLOCKING)),
        group(
            RETRY,
            "w1 works a@0; w1 copies x a@0 1; keep r x; w1 copies y a@0 1; w1 copied y@1",
        )
        .allows(Clause::ForwardUnacknowledged, Check::DuplicateHop)
        .unless("keep r x", "w1 copied x@0"),
    ]
}

pub(super) fn forwarding() -> Vec<Pair> {
    /// Record a is forwarded only after its offset is committed, and record b is never forwarded.
    const EARLY: &str = "w1 works a@0; w1 asks 0 0; w1 answered 0 0 NotCoordinator; instantly; w1 commits 0 2 1
        w1 copies x a@0 1; w1 copied x@0; w1 retried a@0 x; kill 301";
    const BURIED: &str = "w1 works a@0 3; w1 copies z a@0 3 dead; w1 copied z@0 dead; w1 buried a@0 z";
    const ONE_KEY: &str = "send e=k f=k; commit e f";
    let early =
        |contract, clause| group(contract, EARLY).allows_all(clause, &[Check::TerminalOutcome, Check::HopBeforeCommit]);
    // In the near miss, nothing makes the group receive the record again.
    let twice = |contract, clause| {
        group(
            contract,
            &format!("{BURIED}; w1 seeks 0 0; w1 does a@0; w1 commits 0 1 1"),
        )
        .allows(clause, Check::TerminalOutcome)
        .unless("w1 seeks 0 0; w1 does", "w1 done")
    };
    vec![
        // The commit is excused as a position in the deleted topic. In the near miss, that topic never had such an
        // offset.
        group(
            RETRY,
            "w1 does a@0 b@1; w1 commits 0 2 1; delete; recreate; send e f g h i j; keep n e; keep n f; keep n g
            keep n h; keep n i; keep n j; w1 gives 0; member w1 2 n; w1 joins n -; w1 commits n 2 2
            w1 works e@n0; w1 copies x e@n0 1; w1 copied x@0; w1 retried e@n0 x",
        )
        .allows(Clause::RecreatedTopic, Check::HopBeforeCommit)
        .unless("w1 commits n 2 2", "w1 commits n 6 2"),
        early(LATE, Clause::CommitBeforeForwarding).unless_under(Kind::Script(RETRY)),
        early(blocking(CommitMode::Before), Clause::CommitBeforeProcessing).unless_under(Kind::Script(BLOCKING)),
        early(blocking(CommitMode::AsyncPool { tasks: 4 }), Clause::WorkerPool).unless_under(Kind::Script(BLOCKING)),
        early(blocking(CommitMode::Auto), Clause::AutoCommitRetry).unless("instantly", "instantly; w1 commits 0 0 1"),
        twice(BLOCKING, Clause::Rebalance),
        twice(blocking(CommitMode::Transaction), Clause::AbortedTransaction),
        // The dead letter is stored, but its sender loses the partition before it has finished the record.
        group(
            BLOCKING,
            "w1 works a@0 3; w1 copies z a@0 3 dead; w1 copied z@0 dead; w1 loses 0
            member w2 2 0; w2 joins 0 -; w2 does a@0; w1 buried a@0 z; w2 commits 0 1 2",
        )
        .allows(Clause::Rebalance, Check::TerminalOutcome)
        .unless("w2 does", "w2 done"),
        group(
            RETRY,
            "w1 works a@0; w1 copies x a@0 1; w1 copied x@0; w2 copies y a@0 1; w2 copied y@1",
        )
        .allows(Clause::Rebalance, Check::DuplicateHop)
        .unless("w2", "w1"),
        group(POOL, &format!("{ONE_KEY}; w1 does f@5 e@4"))
            .allows(Clause::WorkerPool, Check::RetryKeyOrder)
            .unless_under(Kind::Script(AFTER)),
        group(AFTER, &format!("{ONE_KEY}; w1 does f@5; w2 does e@4"))
            .allows(Clause::Rebalance, Check::RetryKeyOrder)
            .unless("w2", "w1"),
        group(AFTER, &format!("{ONE_KEY}; w1 does f@5; w1 thrown 0 6 4; w1 does e@4"))
            .allows(Clause::PositionReset, Check::RetryKeyOrder)
            .unless("0 6 4", "0 6 5"),
        group(AFTER, "send e=d f=d; commit e; keep 1 f; w1 does f@p0 e@4")
            .allows(Clause::PartitionsAdded, Check::RetryKeyOrder)
            .unless("keep 1 f; w1 does f@p0", "commit f; w1 does f@5"),
    ]
}

/// A record is written twice. One copy is processed, and the other is dead-lettered after its retries.
pub(super) fn second_writes() -> Vec<Pair> {
    const RETRIES: &str = "w1 copied x@0; w1 retried e@4 x
        w1 works x@r0 2; w1 copies y x@r0 2 of e; w1 copied y@1; w1 retried x@r0 y
        w1 works y@r1 3; w1 copies z y@r1 3 of e dead; w1 copied z@0 dead; w1 buried y@r1 z";
    const LOOSE: Contract = Contract {
        idempotent: false,
        ..RETRY
    };
    // In the near miss, the record at one offset is both processed and forwarded.
    let written_twice = |contract, clause, again: &str| {
        let text = format!(
            "now; w1 does a@0 b@1 c@2 d@3; send e; commit e; w1 works e@4; w1 copies x e@4 1; {RETRIES}
            {again}; commit e; w1 does e@5; w1 commits 0 6 1"
        );
        group(contract, &text)
            .allows(clause, Check::TerminalOutcome)
            .unless("w1 retried e@4", "w1 done e@4; w1 retried e@4")
    };
    vec![
        written_twice(LOOSE, Clause::RetryWithoutIdempotence, ""),
        // In the near miss, no clause allows the duplicate.
        written_twice(LOOSE, Clause::RetryWithoutIdempotence, "")
            .unless("w1 done e@4;", "")
            .unless_under(Kind::Script(RETRY)),
        written_twice(RETRY, Clause::ProducerStateExpired, "wait 2000000001"),
        written_twice(RETRY, Clause::RenumberedBatch, "gives up 1; producer 7 1; number 0"),
        written_twice(
            RETRY,
            Clause::ProducerStateDeleted,
            "1 deletes 5; 3 cuts 5 by start; elect 3 isr 1,2,3; 3 leads; 1 follows; 2 follows",
        ),
        written_twice(
            RETRY,
            Clause::AfterLoss,
            "power 1 2 3; start 1 2 3; 1 recovers 4; 2 recovers 4; 3 recovers 4
            elect 1 isr 1,2,3; 1 leads; 2 follows; 3 follows; send f; commit f; w1 does f@4",
        )
        .unless("power", "kill"),
    ]
}

pub(super) fn losses() -> Vec<Pair> {
    /// The partition loses records e and f.
    const CUT: &str = "send g=k e=k f=k; commit e f; w1 does e@4 f@5; power 1 2 3; start 1 2 3
        1 recovers 4; 2 recovers 4; 3 recovers 4; elect 1 isr 1,2,3; 1 leads; 2 follows; 3 follows";
    // In the near miss there is no power loss, so the loss itself is a violation.
    let after_loss = |contract, text: &str, checks: &[Check]| {
        group(contract, text)
            .allows_all(Clause::AfterLoss, checks)
            .unless("power", "kill")
    };
    vec![
        after_loss(AFTER, FORGOTTEN, &[Check::OverlappingOwners, Check::G2]),
        after_loss(
            AFTER,
            &format!("{FORGOTTEN}; member w1 1 -; w1 gives 0; w1 commits 0 2 1; expire 0"),
            &[Check::StaleOwnerCommit, Check::G5],
        ),
        after_loss(RETRY, COPY_LOST, &[Check::TerminalOutcome]),
        // In the near miss, the group has received the record that took the lost offset.
        group(
            RETRY,
            &format!("w1 does a@0 b@1 c@2 d@3; {CUT}; commit g; w1 commits 0 6 1"),
        )
        .allows(Clause::AfterLoss, Check::TerminalOutcome)
        .unless("commit g", "commit g; w1 seeks 0 4; w1 polls g@4"),
        after_loss(AFTER, &format!("{CUT}; commit g; w1 does g@4"), &[Check::RetryKeyOrder]),
        after_loss(
            AFTER,
            &format!("{CUT}; commit e; w1 does e@4"),
            &[Check::UnexplainedReprocess],
        ),
    ]
}

/// The group has given w1's partition to w2. Only a commit that w1 requested as its owner may still arrive.
pub(super) fn last_commits() -> Vec<Pair> {
    let causes = [
        (
            Clause::StaticMemberMissedRebalance,
            "request 301 join as w1; read 0; reply 0 None generation 1",
        ),
        (
            Clause::UpgradedWhileRevoking,
            "group PreparingRebalance 1 2; group Assigning 2 2; member w1 1 -",
        ),
    ];
    let mut pairs = Vec::new();
    for (clause, cause) in causes {
        for end in ["w1 gives 0", "w1 loses 0", "kill 301; start 301"] {
            let text = format!("{cause}; member w2 2 0; w2 owns 0; w1 asks 0 0; {end}; wait 20; w1 taken 0 0 1");
            let pair = || group(AFTER, &text).allows(clause, Check::StaleOwnerCommit);
            pairs.push(pair().unless("w1 taken 0 0 1", "w1 taken 0 0 1; w1 commits 0 0 1"));
            pairs.push(pair().unless("w1 asks", "w2 asks"));
        }
    }
    pairs
}

pub(super) fn membership() -> Vec<Pair> {
    let joins = "request 301 heartbeat 0;".repeat(200);
    let refusal = |number| format!("read {number}; reply {number} FencedMemberEpoch;");
    let refusals: String = (0..200).map(refusal).collect();
    vec![
        group(AFTER, "remove w1 SessionTimeout; member w2 2 0; w2 owns 0")
            .allows(Clause::RemovedMember, Check::OverlappingOwners)
            .unless("member w2", "member w1 2 0; member w2"),
        // In the near miss, no later coordinator has loaded the removal.
        group(AFTER, DEPOSED_REMOVAL)
            .allows(Clause::RemovedMember, Check::OverlappingOwners)
            .unless("3 coordinates", ""),
        // In the near miss, the later coordinator still has the member.
        group(AFTER, DEPOSED_REMOVAL)
            .allows(Clause::RemovedMember, Check::OverlappingOwners)
            .unless("member w2", "w1 beats 1; member w2"),
        group(
            AFTER,
            "request 301 join as w1; read 0; reply 0 None generation 1; member w2 2 0; w2 owns 0
            w1 asks 0 0; w1 gives 0; w1 taken 0 0 1",
        )
        .allows_all(
            Clause::StaticMemberMissedRebalance,
            &[Check::OverlappingOwners, Check::StaleOwnerCommit],
        )
        .unless("generation 1", "generation 2"),
        group(
            AFTER,
            "request 301 heartbeat 1; read 0; reply 0 None assigning 0,1; request 301 heartbeat 1 1
            member w2 2 0; w2 owns 0",
        )
        .allows(Clause::UnreportedPartition, Check::OverlappingOwners)
        .unless("heartbeat 1 1", "heartbeat 1 0"),
        group(
            AFTER,
            "group PreparingRebalance 1 2; group Assigning 2 2; member w1 1 -; member w2 2 0; w2 owns 0
            w1 asks 0 0; w1 gives 0; w1 taken 0 0 1",
        )
        .allows_all(
            Clause::UpgradedWhileRevoking,
            &[Check::OverlappingOwners, Check::StaleOwnerCommit],
        )
        .unless("w1 1 -", "w1 1 - releasing 0"),
        // The owners never overlap, but the new one starts while the old one's last commit is in flight.
        group(
            AFTER,
            "group PreparingRebalance 1 2; group Assigning 2 2; member w1 1 -; w1 asks 0 0; w1 gives 0
            member w2 2 0; w2 owns 0; w1 taken 0 0 1",
        )
        .allows(Clause::UpgradedWhileRevoking, Check::StaleOwnerCommit)
        .unless(
            "w1 1 -; w1 asks 0 0; w1 gives 0",
            "w1 1 - releasing 0; w1 asks 0 0; w1 gives 0; member w1 1 -",
        ),
        // In the near miss, the member is assigned the new partition after it has given up the old one.
        group(AFTER, "delete; recreate; w1 owns n; member w2 2 n; w2 owns n")
            .allows(Clause::RecreatedTopic, Check::OverlappingOwners)
            .unless("w1 owns n", "w1 gives 0; member w1 2 n; w1 owns n"),
        // In the near miss, the member requests the commit only after it has given up the partition.
        group(
            AFTER,
            "delete; recreate; w1 owns n; w1 gives 0; w1 asks n 1; w1 gives n; member w2 2 n; w2 owns n
            w1 taken n 1 1",
        )
        .allows(Clause::RecreatedTopic, Check::StaleOwnerCommit)
        .unless("w1 asks n 1; w1 gives n", "w1 gives n; w1 asks n 1"),
        // A commit requested after giving up the partition is a violation even if the new owner has since requested the
        // same offset.
        group(
            AFTER,
            "delete; recreate; w1 owns n; w1 gives 0; w1 asks n 1; w1 gives n; member w2 2 n; w2 owns n
            w2 asks n 1; w1 taken n 1 1",
        )
        .allows(Clause::RecreatedTopic, Check::StaleOwnerCommit)
        .unless("w1 asks n 1; w1 gives n", "w1 gives n; w1 asks n 1"),
        // In the near miss, the new owner also skips a record that the old position does not cover.
        group(AFTER, &format!("{DONE}; {OLD_POSITION}"))
            .allows(Clause::RecreatedTopic, Check::SkippedProcessing)
            .unless("w2 does g@n2", ""),
        // In the near miss, the position is committed too long after the recreation to be meant for the old topic.
        group(AFTER, &format!("{DONE}; {OLD_POSITION}"))
            .allows(Clause::RecreatedTopic, Check::SkippedProcessing)
            .unless("w1 commits n", "wait 10; tick; wait 1; w1 commits n"),
        // In the near miss, the new owner's commit replaces the old position permanently.
        group(
            AFTER,
            &format!("{DONE}; {OLD_POSITION}").replace(
                "wait 10",
                "w2 asks n 0; w2 taken n 0 2 is uncommitted; 2 coordinates; wait 10",
            ),
        )
        .allows(Clause::RecreatedTopic, Check::SkippedProcessing)
        .unless(" is uncommitted", ""),
        // In the near miss, the consumer also skips a record after the inherited offset.
        group(
            AFTER,
            &format!(
                "{DONE}; 1 unloads; delete; 2 coordinates; recreate; send e f g h
            keep n e; keep n f; keep n g; keep n h; w1 taken n 2 -1; w1 joins n 2; w1 polls g@n2"
            ),
        )
        .allows(Clause::RecreatedTopic, Check::PollSkip)
        .unless("g@n2", "h@n3"),
        // With two partitions, key `d` hashes to the second and key `k` to the first.
        group(AFTER, "delete; recreate; send e=d f=d; keep n e; keep m f")
            .allows(Clause::RecreatedTopic, Check::KeyMoved)
            .unless("=d", "=k"),
        // In the near miss, the coordinator is loaded when the topic is deleted.
        group(
            AFTER,
            &format!("{DONE}; 1 unloads; delete; 2 coordinates; recreate; w1 joins n -; w1 taken n 2 -1"),
        )
        .allows(Clause::RecreatedTopic, Check::SkippedProcessing)
        .unless("1 unloads", "")
        .unless("2 coordinates", "")
        .violating(Check::G5),
        group(
            AFTER,
            "request 301 heartbeat 1; read 0; reply 0 GroupIdNotFound; w1 unseated GroupIdNotFound",
        )
        .allows(Clause::GroupNotFound, Check::DeadWorker)
        .unless("heartbeat 1", "heartbeat 0"),
        // In the near miss, the earlier request never arrives.
        group(
            AFTER,
            "open 301; request 301 join; request 301 join; read 1; read 0; w1 unseated FencedInstanceId",
        )
        .allows(Clause::FencedByEarlierJoin, Check::DeadWorker)
        .unless("read 0", ""),
        group(
            AFTER,
            "open 301; request 301 join; read 0; reply 0 None; 2 coordinates
            w1 unseated FencedInstanceId",
        )
        .allows(Clause::FencedAfterFailover, Check::DeadWorker)
        .unless("301 join", "301 join as w1"),
        group(
            AFTER,
            &format!(
                "meta 1 leader 1; {DONE}; w1 gives 0; group PreparingRebalance 1 2
            group CompletingRebalance 2 2; member w1 2 -; group Stable 2 2; remove w1 Replaced; heal
            wait 60; tick; unsettled"
            ),
        )
        .allows(Clause::SecondRebalanceMissed, Check::L7)
        .unless("w1 2 -", "w1 2 0"),
        group(AFTER, &format!("{joins}; tick; open 301; {refusals}; tick"))
            .allows(Clause::FencedJoin, Check::L11)
            .unless("heartbeat 0", "heartbeat 1"),
        group(AFTER, &format!("{joins}; tick; open 301; {refusals}; tick"))
            .allows(Clause::FencedJoin, Check::L11)
            .unless_under(Kind::Script(newer(AFTER))),
    ]
}

#[test]
fn a_classic_assignment_may_name_a_topic_only_while_it_is_recreated() {
    let is_unassigned = |steps: &str| {
        let text = format!("group PreparingRebalance 1 2; w1 gives 0; delete; {steps}; w1 owns n");
        let findings = group(AFTER, &text).findings();
        findings
            .kept()
            .iter()
            .any(|finding| finding.shape.contains("was not assigned"))
    };
    assert!(!is_unassigned("member w1 2 -; recreate; keep n e; wait 10; tick"));
    assert!(is_unassigned("recreate; keep n e; wait 10; tick; member w1 2 -"));
}
