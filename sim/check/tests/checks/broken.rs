//! Histories of a system that breaks its guarantees: the expected checks must report them, and no others.

use sim_events::checks::Check;

use super::script::Contract;
use super::{Case, MIN_ISR_ONE, NON_IDEMPOTENT, case, check_cases, plain};

pub const CASES: &[Case<'_>] = &[
    plain(
        "acks=all is answered at once, and the leader dies",
        "send a b
         commit a
         ok a@0
         1 appends b
         1 answers all 1-1
         ok b@1
         kill 1
         2 wins isr 2,3 followers 3",
        "lost-write R13",
    ),
    plain(
        "acks=all is answered at once, and nothing happens",
        "send a
         1 appends a
         1 answers all 0-0",
        "R13",
    ),
    plain(
        "acks=all is accepted with too small an ISR",
        "send a
         commit a
         1 answers all 0-0 isr 1",
        "R13",
    ),
    plain(
        "a producer takes an error for success",
        "send a
         1 appends a
         takes 0 1",
        "unfounded-ack",
    ),
    plain(
        "a refused record is appended",
        "send a
         1 appends a
         1 answers all 0-0 error NotEnoughReplicas",
        "R13",
    ),
    case(
        "KIP-101 undone: a follower cuts to its own high watermark and is elected",
        MIN_ISR_ONE,
        "send a b c
         commit a
         1 appends b
         2,3 copies
         2,3 fetches
         1 hw 2
         1 answers all 1-1
         ok a@0 b@1
         poll a@0 b@1
         kill 1
         2 wins isr 2,3 followers 3
         3 cuts 1 by hw
         kill 2
         3 wins isr 3
         commit c
         ok c@1
         seek 1
         poll c@1",
        "lost-write inconsistent-offset R3 R11",
    ),
    plain(
        "a consumer goes on behind records that every replica lost",
        "send a b c d
         commit a
         commit b
         ok a@0 b@1
         poll a@0 b@1
         restart power 1 2 3
         1,2,3 recovers 1
         1 wins isr 1 followers 2,3
         1 sets 1,2,3
         commit c
         commit d
         ok c@1 d@2
         poll d@2",
        "(lost-write) (inconsistent-offset) undetected-truncation (R3)",
    ),
    plain(
        "an ack names an offset where something else stands",
        "store a@1 b@1",
        "inconsistent-offset false-ack-offset",
    ),
    plain(
        "a record is stored with other content",
        "send a
         commit a!
         ok a@0
         poll a!@0",
        "corruption",
    ),
    plain(
        "a record is delivered with other content",
        "store a@0
         poll a!@0",
        "corruption uncommitted-read",
    ),
    plain("a record that nobody sent is committed", "commit z", "phantom"),
    plain(
        "a record that nobody sent is delivered",
        "send a
         commit a
         poll z@0",
        "phantom uncommitted-read",
    ),
    plain(
        "a failed write is committed",
        "send a
         fail a
         commit a",
        "failed-write-visible failed-sends",
    ),
    plain(
        "a failed write is read but never committed",
        "send a
         1 appends a
         fail a
         poll a@0",
        "failed-write-visible uncommitted-read failed-sends",
    ),
    plain(
        "a record is read above the high watermark",
        "send a b
         commit a
         ok a@0
         1 appends b
         poll a@0 b@1",
        "uncommitted-read",
    ),
    plain(
        "a record is served above the high watermark",
        "send a
         1 appends a
         1 serves 0-1",
        "uncommitted-read",
    ),
    plain(
        "a consumer goes to the beginning although its program wants to go to the end",
        "store a@0 b@1
         poll a@0
         seek end
         1 lists 2
         reset 1 0",
        "unexplained-reset",
    ),
    plain(
        "a consumer begins in the middle, and has not said why",
        "store a@0 b@1
         poll b@1",
        "poll-skip",
    ),
    plain(
        "a producer takes a record for stored before it is committed",
        "send a
         ok a@?
         commit a",
        "R13",
    ),
    plain(
        "a new leader names an end below what is committed",
        "store a@0 b@1
         kill 1
         2 wins isr 2,3
         2 lists 1",
        "end-offset-regression",
    ),
    plain(
        "a leader names an end above the high watermark",
        "send a b
         commit a
         1 appends b
         ok a@0
         1 lists 2
         unknown b",
        "uncommitted-read",
    ),
    plain(
        "a follower has other records than the leader",
        "send a b
         1 sets 1,2
         commit a
         3 writes b
         3 hw 1",
        "replica-divergence R1 R10",
    ),
    plain(
        "an idempotent producer's record stands twice",
        "send a
         commit a
         commit a
         ok a@0",
        "duplicate",
    ),
    plain(
        "records are not in the order in which they were sent",
        "send a b
         commit b
         commit a
         ok b@0 a@1",
        "nonmonotonic-send",
    ),
    case(
        "records stand in another order although only one request is in flight",
        Contract {
            in_flight: 1,
            ..NON_IDEMPOTENT
        },
        "send a b
         commit b
         commit a
         ok b@0 a@1",
        "nonmonotonic-send",
    ),
    plain(
        "a consumer jumps over a record within a poll",
        "send a b c
         commit a b c
         reset - 0
         poll a@0 c@2",
        "poll-skip",
    ),
    plain(
        "a consumer jumps over a record between polls",
        "send a b c
         commit a b c
         poll a@0
         poll c@2",
        "poll-skip",
    ),
    plain(
        "a consumer begins behind its position",
        "send a b
         commit a b
         reset - 0
         poll b@1",
        "poll-skip",
    ),
    plain(
        "a consumer gets a record twice",
        "send a b
         commit a b
         poll a@0 b@1
         poll b@1",
        "nonmonotonic-poll",
    ),
    plain(
        "a high watermark passes the log's end",
        "send a
         commit a
         2 hw 2",
        "R2 R6",
    ),
    plain(
        "a leader's high watermark falls",
        "send a
         commit a
         1 hw 0",
        "R2",
    ),
    plain(
        "a committed ISR contains a replica that lacks committed records",
        "send a
         1 sets 1,2
         commit a
         isr 1,2,3",
        "R3 R7",
    ),
    plain(
        "a replica that lacks committed records is elected",
        "send a b
         1 sets 1,2
         commit a
         ok a@0
         3 wins isr 3",
        "lost-write R3 R8",
    ),
    plain(
        "a high watermark advances without an in-sync follower's fetch",
        "send a
         1 appends a
         2,3 copies
         2 fetches
         1 hw 1",
        "R6",
    ),
    plain(
        "a high watermark advances by a fetch that claims too much",
        "send a
         1 appends a
         2 copies
         2 fetches
         1 learns 3 1
         1 hw 1",
        "R3 R6",
    ),
    plain(
        "a high watermark ignores a proposed ISR",
        "send a b
         1 sets 1,2
         commit a
         3 copies
         3 fetches
         1 proposes 1,2,3
         commit b",
        "R6",
    ),
    plain(
        "a high watermark advances with too small an ISR",
        "send a
         1 sets 1
         1 appends a
         1 hw 1",
        "R6",
    ),
    case(
        "a restarted broker takes an old ISR of itself alone for true",
        MIN_ISR_ONE,
        "1 sets 1
         send a b c
         commit a
         2 copies
         1 sets 1,2
         1 appends b
         kill 1
         2 wins isr 2
         commit c
         start 1
         1 recovers
         1 leads epoch 0
         1 adopts 1
         1 hw 2",
        "R1 R5 R6",
    ),
    plain("two leaders in one epoch", "2 leads", "R9"),
    plain(
        "epochs decrease along a log",
        "send a b
         1 wins isr 1,2,3
         1 appends a
         1 appends b epoch 0",
        "R9",
    ),
    plain(
        "a leader cuts its own log",
        "send a
         1 appends a
         1 cuts 0",
        "R11",
    ),
    plain(
        "an in-sync follower cuts what is committed",
        "send a b
         commit a
         commit b
         ok a@0 b@1
         2 cuts 1",
        "R3 R11",
    ),
    plain(
        "a follower obeys the answer of an earlier epoch",
        "send a
         2 wins isr 1,2,3 followers 3
         3 writes a epoch 0
         3 cuts 0 epoch 0",
        "R10 R11",
    ),
    plain(
        "a kill takes records",
        "send a b
         commit a
         commit b
         ok a@0 b@1
         restart kill 2
         2 recovers 1",
        "R3 D2",
    ),
    plain(
        "a power loss takes flushed records",
        "send a b
         commit a
         commit b
         2 flushes 2
         restart power 2
         2 recovers 1",
        "R3 D2",
    ),
    plain(
        "a log vanishes in a kill",
        "send a
         commit a
         kill 2
         1 sets 1,3
         start 2
         2 vanishes
         2 follows",
        "D2",
    ),
    plain(
        "recovery invents records",
        "send a b
         commit a
         restart kill 2
         2 invents b",
        "D2",
    ),
    plain(
        "all replicas lose power although everything was flushed",
        "store a@0
         1,2,3 flushes
         restart power 1 2 3
         1,2,3 recovers 0
         1 wins isr 1",
        "lost-write R3 D2",
    ),
    plain(
        "a broker with a new disk leads although others have everything",
        "store a@0
         restart wipe 1
         1 wins isr 1",
        "lost-write R3",
    ),
    plain(
        "a damaged replica leads although others have everything",
        "store a@0
         damage 1 0
         restart kill 1
         1 recovers 0
         1 wins isr 1,2,3",
        "lost-write R3",
    ),
    plain(
        "damage takes what comes before it",
        "send a b
         commit a
         commit b
         damage 2 1
         kill 2
         1 sets 1,3
         start 2
         2 recovers 0
         2 follows",
        "D2",
    ),
    plain(
        "min.insync.replicas=2 and one power loss",
        "send a b
         commit a
         commit b
         ok a@0 b@1
         restart power 1
         1 recovers 1
         1 wins isr 1,2,3 followers 2
         2 cuts 1
         3 follows
         3 cuts 1",
        "lost-write R3",
    ),
    case(
        "an election outside the ISR although the topic forbids it",
        MIN_ISR_ONE,
        "send a
         1 sets 1
         commit a
         ok a@0
         kill 1
         2 wins isr 2",
        "lost-write R3 R8",
    ),
    plain(
        "an acks=1 write is gone although nothing happened",
        "send a
         1 appends a
         1 answers 1 0-0
         ok acks=1 a@0",
        "lost-write",
    ),
    plain(
        "two leaders of the quorum in one epoch",
        "meta 1 leader 3
         meta 2 leader 3",
        "Q1",
    ),
    plain(
        "a voter votes twice, with a power loss between",
        "meta 1 votes 3 2
         restart power 1
         meta 1 votes 3 3",
        "Q1",
    ),
    plain(
        "metadata logs part below an entry that they share",
        "meta 1 appends 1 x
         meta 1 appends 2 y
         meta 2 appends 1 z
         meta 2 appends 2 y",
        "Q1 Q3",
    ),
    plain(
        "a quorum leader lacks a committed entry",
        "meta 1 leader 1
         meta 1 appends 1
         meta 3 copies 1
         meta 1 hw 1 1
         meta 2 leader 2",
        "Q4 Q11",
    ),
    plain(
        "equal metadata, different states",
        "meta 1 appends 1
         meta 2 copies 1
         meta 1 applied 1 77
         meta 2 applied 1 78",
        "Q5",
    ),
    plain(
        "a durable epoch falls",
        "meta 1 stores 3
         restart kill 1
         meta 1 stores 2",
        "Q6",
    ),
    plain(
        "a prior epoch's entry is committed by counting (Raft figure 8)",
        "meta 1 leader 1
         meta 1 appends 1
         meta 2 copies 1
         meta 2 leader 2
         meta 2 hw 2 1",
        "Q7",
    ),
    plain(
        "the quorum leader's high watermark falls",
        "meta 1 leader 1
         meta 1 appends 1
         meta 1 appends 1
         meta 2 copies 1
         meta 1 hw 1 2
         meta 1 hw 1 1 2",
        "Q7",
    ),
    plain(
        "committed metadata is cut",
        "meta 1 leader 1
         meta 1 appends 1
         meta 2 copies 1
         meta 1 hw 1 1
         meta 2 cuts 0",
        "R11",
    ),
    plain(
        "a broker fills its disk",
        "store a@0
         fill 2
         start 2
         2 recovers",
        "full-disk",
    ),
];

#[test]
fn every_broken_word_is_caught() {
    check_cases(CASES);
}

#[test]
fn every_check_has_a_story() {
    let of_groups = super::groups::BROKEN.iter().map(|(.., finds)| *finds);
    let of_cluster = super::cluster::BROKEN.iter().map(|case| case.finds);
    let of_others = super::liveness::BROKEN.iter().chain(super::readers::BROKEN);
    let of_others = of_others.chain(super::reassignments::BROKEN);
    let of_others = of_others.map(|case| case.finds);
    let cases = CASES.iter().map(|case| case.finds).chain(of_cluster);
    let of_retention = super::retention::BROKEN.iter().map(|(.., finds)| *finds);
    let cases = cases.chain(of_others).chain(of_groups).chain(of_retention);
    let cases = cases.chain(super::compaction::BROKEN.iter().map(|(.., finds)| *finds));
    let cases = cases.chain(super::transactions::BROKEN.iter().map(|(.., finds)| *finds));
    let cases = cases.chain(super::altered::BROKEN.iter().map(|(_, check, _)| check.id()));
    let cases = cases.chain(super::authorization::BROKEN.iter().map(|check| check.id()));
    let cases = cases.chain(super::throttling::BROKEN.iter().map(|check| check.id()));
    let cases = cases.chain(super::racks::BROKEN.iter().map(|check| check.id()));
    let of_shares = super::share::BROKEN.iter().flat_map(|(_, found)| *found);
    let cases = cases.chain(of_shares.map(|(check, _)| check.id()));
    let finds: Vec<&str> = cases.collect();
    for check in Check::ALL {
        let name = check.id();
        // Users' code and real clients only take part in full trials: see the suites `own_trials` and `command::live`,
        // and `test_search.py` for a rebalance storm.
        let is_of_user = matches!(
            check,
            Check::Own | Check::Panic | Check::CommandFailed | Check::CrashLoop | Check::DataRace | Check::VanishedRow
        );
        let is_from_wire = matches!(
            check,
            Check::UndeliveredCommit | Check::OutputOrder | Check::RebalanceStorm | Check::WrongAggregate
        );
        // These checks are covered by the tests of their clauses.
        let is_always_allowed = *check == Check::DeliveriesExhausted || Check::ADVISORY.contains(check);
        if is_of_user || is_from_wire || is_always_allowed || name.ends_with("-output") {
            continue;
        }
        let is_caught = match check {
            // These findings break no guarantee, so they appear as allowed.
            Check::Overload => super::groups::OVERLOAD.3 == "(overload)",
            Check::UnavailablePartition => !super::outages::OUTAGES.is_empty(),
            Check::DeletedUnread => super::retention::GONE.3 == "(deleted-unread)",
            _ => finds.iter().any(|finds| finds.split(' ').any(|found| found == name)),
        };
        assert!(is_caught, "{name} never caught anything: {check:?}");
    }
}
