//! Histories of a system that breaks its guarantees: the expected checks must report them, and no others.

use sim_events::checks::Check;

use super::script::{Contract, PLAIN};
use super::{Case, MIN_ISR_ONE, NON_IDEMPOTENT, check_cases};

pub const CASES: &[Case<'_>] = &[
    Case {
        name: "acks=all is answered at once, and the leader dies",
        contract: PLAIN,
        script: "
            send a b
            commit a
            ok a@0
            1 appends b
            1 answers all 1-1
            ok b@1
            kill 1
            elect 2 isr 2,3
            2 leads
            3 follows",
        finds: "lost-write R13",
    },
    Case {
        name: "acks=all is answered at once, and nothing happens",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            1 answers all 0-0",
        finds: "R13",
    },
    Case {
        name: "acks=all is accepted with too small an ISR",
        contract: PLAIN,
        script: "
            send a
            commit a
            1 answers all 0-0 isr 1",
        finds: "R13",
    },
    Case {
        name: "a producer takes an error for success",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            takes 0 1",
        finds: "unfounded-ack",
    },
    Case {
        name: "a refused record is appended",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            1 answers all 0-0 error NotEnoughReplicas",
        finds: "R13",
    },
    Case {
        name: "KIP-101 undone: a follower cuts to its own high watermark and is elected",
        contract: MIN_ISR_ONE,
        script: "
            send a b c
            commit a
            1 appends b
            2 copies
            3 copies
            2 fetches
            3 fetches
            1 hw 2
            1 answers all 1-1
            ok a@0 b@1
            poll a@0 b@1
            kill 1
            elect 2 isr 2,3
            2 leads
            3 follows
            3 cuts 1 by hw
            kill 2
            elect 3 isr 3
            3 leads
            commit c
            ok c@1
            seek 1
            poll c@1",
        finds: "lost-write inconsistent-offset R3 R11",
    },
    Case {
        name: "a consumer goes on behind records that every replica lost",
        contract: PLAIN,
        script: "
            send a b c d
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
            commit d
            ok c@1 d@2
            poll d@2",
        finds: "(lost-write) (inconsistent-offset) undetected-truncation (R3)",
    },
    Case {
        name: "an ack names an offset where something else stands",
        contract: PLAIN,
        script: "
            send a b
            commit a b
            ok a@1 b@1",
        finds: "inconsistent-offset false-ack-offset",
    },
    Case {
        name: "a record is stored with other content",
        contract: PLAIN,
        script: "
            send a
            commit a!
            ok a@0
            poll a!@0",
        finds: "corruption",
    },
    Case {
        name: "a record is delivered with other content",
        contract: PLAIN,
        script: "
            send a
            commit a
            ok a@0
            poll a!@0",
        finds: "corruption uncommitted-read",
    },
    Case {
        name: "a record that nobody sent is committed",
        contract: PLAIN,
        script: "commit z",
        finds: "phantom",
    },
    Case {
        name: "a record that nobody sent is delivered",
        contract: PLAIN,
        script: "
            send a
            commit a
            poll z@0",
        finds: "phantom uncommitted-read",
    },
    Case {
        name: "a failed write is committed",
        contract: PLAIN,
        script: "
            send a
            fail a
            commit a",
        finds: "failed-write-visible failed-sends",
    },
    Case {
        name: "a failed write is read but never committed",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            fail a
            poll a@0",
        finds: "failed-write-visible uncommitted-read failed-sends",
    },
    Case {
        name: "a record is read above the high watermark",
        contract: PLAIN,
        script: "
            send a b
            commit a
            ok a@0
            1 appends b
            poll a@0 b@1",
        finds: "uncommitted-read",
    },
    Case {
        name: "a record is served above the high watermark",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            1 serves 0-1",
        finds: "uncommitted-read",
    },
    Case {
        name: "a consumer goes to the beginning although its program wants to go to the end",
        contract: PLAIN,
        script: "
            send a b
            commit a b
            ok a@0 b@1
            poll a@0
            seek end
            1 lists 2
            reset 1 0",
        finds: "unexplained-reset",
    },
    Case {
        name: "a consumer begins in the middle, and has not said why",
        contract: PLAIN,
        script: "
            send a b
            commit a b
            ok a@0 b@1
            poll b@1",
        finds: "poll-skip",
    },
    Case {
        name: "a producer takes a record for stored before it is committed",
        contract: PLAIN,
        script: "
            send a
            ok a@?
            commit a",
        finds: "R13",
    },
    Case {
        name: "a new leader names an end below what is committed",
        contract: PLAIN,
        script: "
            send a b
            commit a b
            ok a@0 b@1
            kill 1
            elect 2 isr 2,3
            2 leads
            2 lists 1",
        finds: "end-offset-regression",
    },
    Case {
        name: "a leader names an end above the high watermark",
        contract: PLAIN,
        script: "
            send a b
            commit a
            1 appends b
            ok a@0
            1 lists 2
            unknown b",
        finds: "uncommitted-read",
    },
    Case {
        name: "a follower has other records than the leader",
        contract: PLAIN,
        script: "
            send a b
            isr 1,2
            1 adopts 1,2
            commit a
            3 writes b
            3 hw 1",
        finds: "replica-divergence R1 R10",
    },
    Case {
        name: "an idempotent producer's record stands twice",
        contract: PLAIN,
        script: "
            send a
            commit a
            commit a
            ok a@0",
        finds: "duplicate",
    },
    Case {
        name: "records are not in the order in which they were sent",
        contract: PLAIN,
        script: "
            send a b
            commit b
            commit a
            ok b@0 a@1",
        finds: "nonmonotonic-send",
    },
    Case {
        name: "records stand in another order although only one request is in flight",
        contract: Contract {
            in_flight: 1,
            ..NON_IDEMPOTENT
        },
        script: "
            send a b
            commit b
            commit a
            ok b@0 a@1",
        finds: "nonmonotonic-send",
    },
    Case {
        name: "a consumer jumps over a record within a poll",
        contract: PLAIN,
        script: "
            send a b c
            commit a b c
            reset - 0
            poll a@0 c@2",
        finds: "poll-skip",
    },
    Case {
        name: "a consumer jumps over a record between polls",
        contract: PLAIN,
        script: "
            send a b c
            commit a b c
            poll a@0
            poll c@2",
        finds: "poll-skip",
    },
    Case {
        name: "a consumer begins behind its position",
        contract: PLAIN,
        script: "
            send a b
            commit a b
            reset - 0
            poll b@1",
        finds: "poll-skip",
    },
    Case {
        name: "a consumer gets a record twice",
        contract: PLAIN,
        script: "
            send a b
            commit a b
            poll a@0 b@1
            poll b@1",
        finds: "nonmonotonic-poll",
    },
    Case {
        name: "a high watermark passes the log's end",
        contract: PLAIN,
        script: "
            send a
            commit a
            2 hw 2",
        finds: "R2 R6",
    },
    Case {
        name: "a leader's high watermark falls",
        contract: PLAIN,
        script: "
            send a
            commit a
            1 hw 0",
        finds: "R2",
    },
    Case {
        name: "a committed ISR contains a replica that lacks committed records",
        contract: PLAIN,
        script: "
            send a
            isr 1,2
            1 adopts 1,2
            commit a
            isr 1,2,3",
        finds: "R3 R7",
    },
    Case {
        name: "a replica that lacks committed records is elected",
        contract: PLAIN,
        script: "
            send a b
            isr 1,2
            1 adopts 1,2
            commit a
            ok a@0
            elect 3 isr 3
            3 leads",
        finds: "lost-write R3 R8",
    },
    Case {
        name: "a high watermark advances without an in-sync follower's fetch",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            2 copies
            3 copies
            2 fetches
            1 hw 1",
        finds: "R6",
    },
    Case {
        name: "a high watermark advances by a fetch that claims too much",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            2 copies
            2 fetches
            1 learns 3 1
            1 hw 1",
        finds: "R3 R6",
    },
    Case {
        name: "a high watermark ignores a proposed ISR",
        contract: PLAIN,
        script: "
            send a b
            isr 1,2
            1 adopts 1,2
            commit a
            3 copies
            3 fetches
            1 proposes 1,2,3
            commit b",
        finds: "R6",
    },
    Case {
        name: "a high watermark advances with too small an ISR",
        contract: PLAIN,
        script: "
            send a
            isr 1
            1 adopts 1
            1 appends a
            1 hw 1",
        finds: "R6",
    },
    Case {
        name: "a restarted broker takes an old ISR of itself alone for true",
        contract: MIN_ISR_ONE,
        script: "
            isr 1
            1 adopts 1
            send a b c
            commit a
            2 copies
            isr 1,2
            1 adopts 1,2
            1 appends b
            kill 1
            elect 2 isr 2
            2 leads
            commit c
            start 1
            1 recovers
            1 leads epoch 0
            1 adopts 1
            1 hw 2",
        finds: "R1 R5 R6",
    },
    Case {
        name: "two leaders in one epoch",
        contract: PLAIN,
        script: "2 leads",
        finds: "R9",
    },
    Case {
        name: "epochs decrease along a log",
        contract: PLAIN,
        script: "
            send a b
            elect 1 isr 1,2,3
            1 leads
            1 appends a
            1 appends b epoch 0",
        finds: "R9",
    },
    Case {
        name: "a leader cuts its own log",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            1 cuts 0",
        finds: "R11",
    },
    Case {
        name: "an in-sync follower cuts what is committed",
        contract: PLAIN,
        script: "
            send a b
            commit a
            commit b
            ok a@0 b@1
            2 cuts 1",
        finds: "R3 R11",
    },
    Case {
        name: "a follower obeys the answer of an earlier epoch",
        contract: PLAIN,
        script: "
            send a
            elect 2 isr 1,2,3
            2 leads
            3 follows
            3 writes a epoch 0
            3 cuts 0 epoch 0",
        finds: "R10 R11",
    },
    Case {
        name: "a kill takes records",
        contract: PLAIN,
        script: "
            send a b
            commit a
            commit b
            ok a@0 b@1
            kill 2
            start 2
            2 recovers 1",
        finds: "R3 D2",
    },
    Case {
        name: "a power loss takes flushed records",
        contract: PLAIN,
        script: "
            send a b
            commit a
            commit b
            2 flushes 2
            power 2
            start 2
            2 recovers 1",
        finds: "R3 D2",
    },
    Case {
        name: "a log vanishes in a kill",
        contract: PLAIN,
        script: "
            send a
            commit a
            kill 2
            isr 1,3
            1 adopts 1,3
            start 2
            2 vanishes
            2 follows",
        finds: "D2",
    },
    Case {
        name: "recovery invents records",
        contract: PLAIN,
        script: "
            send a b
            commit a
            kill 2
            start 2
            2 invents b",
        finds: "D2",
    },
    Case {
        name: "all replicas lose power although everything was flushed",
        contract: PLAIN,
        script: "
            send a
            commit a
            ok a@0
            1 flushes
            2 flushes
            3 flushes
            power 1 2 3
            start 1 2 3
            1 recovers 0
            2 recovers 0
            3 recovers 0
            elect 1 isr 1
            1 leads",
        finds: "lost-write R3 D2",
    },
    Case {
        name: "a broker with a new disk leads although others have everything",
        contract: PLAIN,
        script: "
            send a
            commit a
            ok a@0
            wipe 1
            start 1
            elect 1 isr 1
            1 leads",
        finds: "lost-write R3",
    },
    Case {
        name: "a damaged replica leads although others have everything",
        contract: PLAIN,
        script: "
            send a
            commit a
            ok a@0
            damage 1 0
            kill 1
            start 1
            1 recovers 0
            elect 1 isr 1,2,3
            1 leads",
        finds: "lost-write R3",
    },
    Case {
        name: "damage takes what comes before it",
        contract: PLAIN,
        script: "
            send a b
            commit a
            commit b
            damage 2 1
            kill 2
            isr 1,3
            1 adopts 1,3
            start 2
            2 recovers 0
            2 follows",
        finds: "D2",
    },
    Case {
        name: "min.insync.replicas=2 and one power loss",
        contract: PLAIN,
        script: "
            send a b
            commit a
            commit b
            ok a@0 b@1
            power 1
            start 1
            1 recovers 1
            elect 1 isr 1,2,3
            1 leads
            2 follows
            2 cuts 1
            3 follows
            3 cuts 1",
        finds: "lost-write R3",
    },
    Case {
        name: "an election outside the ISR although the topic forbids it",
        contract: MIN_ISR_ONE,
        script: "
            send a
            isr 1
            1 adopts 1
            commit a
            ok a@0
            kill 1
            elect 2 isr 2
            2 leads",
        finds: "lost-write R3 R8",
    },
    Case {
        name: "an acks=1 write is gone although nothing happened",
        contract: PLAIN,
        script: "
            send a
            1 appends a
            1 answers 1 0-0
            ok acks=1 a@0",
        finds: "lost-write",
    },
    Case {
        name: "two leaders of the quorum in one epoch",
        contract: PLAIN,
        script: "
            meta 1 leader 3
            meta 2 leader 3",
        finds: "Q1",
    },
    Case {
        name: "a voter votes twice, with a power loss between",
        contract: PLAIN,
        script: "
            meta 1 votes 3 2
            power 1
            start 1
            meta 1 votes 3 3",
        finds: "Q1",
    },
    Case {
        name: "metadata logs part below an entry that they share",
        contract: PLAIN,
        script: "
            meta 1 appends 1 x
            meta 1 appends 2 y
            meta 2 appends 1 z
            meta 2 appends 2 y",
        finds: "Q1 Q3",
    },
    Case {
        name: "a quorum leader lacks a committed entry",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            meta 1 appends 1
            meta 3 copies 1
            meta 1 hw 1 1
            meta 2 leader 2",
        finds: "Q4 Q11",
    },
    Case {
        name: "equal metadata, different states",
        contract: PLAIN,
        script: "
            meta 1 appends 1
            meta 2 copies 1
            meta 1 applied 1 77
            meta 2 applied 1 78",
        finds: "Q5",
    },
    Case {
        name: "a durable epoch falls",
        contract: PLAIN,
        script: "
            meta 1 stores 3
            kill 1
            start 1
            meta 1 stores 2",
        finds: "Q6",
    },
    Case {
        name: "a prior epoch's entry is committed by counting (Raft figure 8)",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            meta 1 appends 1
            meta 2 copies 1
            meta 2 leader 2
            meta 2 hw 2 1",
        finds: "Q7",
    },
    Case {
        name: "the quorum leader's high watermark falls",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            meta 1 appends 1
            meta 1 appends 1
            meta 2 copies 1
            meta 1 hw 1 2
            meta 1 hw 1 1 2",
        finds: "Q7",
    },
    Case {
        name: "committed metadata is cut",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            meta 1 appends 1
            meta 2 copies 1
            meta 1 hw 1 1
            meta 2 cuts 0",
        finds: "R11",
    },
    Case {
        name: "a broker fills its disk",
        contract: PLAIN,
        script: "
            send a
            commit a
            ok a@0
            fill 2
            start 2
            2 recovers",
        finds: "full-disk",
    },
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
