//! Scripted histories about leadership, the ISR, voting and record numbering, each in a correct and a broken variant.

use broker_core::config::TopicCompression;

use super::script::{Contract, PLAIN};
use super::{Case, MIN_ISR_ONE, NON_IDEMPOTENT, UNCLEAN, check_cases};

/// With `flush.messages=1`.
const DURABLE: Contract = Contract {
    flushes_each: true,
    ..PLAIN
};

const fn case(name: &'static str, contract: Contract, script: &'static str, finds: &'static str) -> Case<'static> {
    Case {
        name,
        contract,
        script,
        finds,
    }
}

const GOOD: &[Case<'_>] = &[
    case(
        "each tick finds a different proposal in flight",
        PLAIN,
        "
            meta 1 appends 1
            meta 2 copies 1
            send a
            commit a
            ok a@0
            wait 40
            1 proposes 1,2
            meta 1 hw 1 1
            wait 2
            meta 1 hw 1 1 1
            wait 2
            meta 1 hw 1 1 1
            1 withdraws
            1 proposes 1,2
            wait 2
            meta 1 hw 1 1 1
            wait 2
            meta 1 hw 1 1 1
            wait 2
            meta 1 hw 1 1 1",
        "",
    ),
    case(
        "a replica that rejoined at the high watermark is removed before it reaches the log end",
        PLAIN,
        "
            send a b c
            commit a
            wait 40
            1 proposes 1,2
            isr 1,2
            1 adopts 1,2
            commit b
            ok a@0 b@1
            wait 100
            3 copies
            1 appends c
            isr 1,2,3
            1 adopts 1,2,3
            1 proposes 1,2
            unknown c",
        "",
    ),
    case(
        "every send times out while brokers crash in turn",
        PLAIN,
        "
            unfence 2
            unfence 3
            send a b c d e
            kill 2
            unknown a b
            start 2
            kill 3
            start 3
            unknown c d e",
        "",
    ),
    case(
        "everything is flushed before it is acknowledged",
        DURABLE,
        "
            1 appends a
            1 flushes
            1 answers 1 0-0
            2 copies
            2 flushes
            2 fetches
            3 copies
            3 flushes
            3 fetches
            1 hw 1
            send a",
        "",
    ),
    case(
        "a fenced broker leaves the ISR, and joins it again once it is back",
        PLAIN,
        "
            unfence 3
            kill 3
            fence 3
            isr 1,2
            applied
            1 adopts 1,2
            start 3
            fence 3 epoch 2
            3 recovers
            unfence 3 epoch 2
            3 follows
            1 learns 3 0 as 2
            1 proposes 1,2,3
            isr 1,2,3
            1 adopts 1,2,3",
        "",
    ),
    case(
        "the last in-sync replica stays in sync when it is fenced",
        MIN_ISR_ONE,
        "
            unfence 3
            elect 3 isr 3
            fence 3
            elect - isr 3
            applied",
        "",
    ),
    case(
        "a laggard leaves the ISR",
        PLAIN,
        "
            send a b
            commit a
            1 appends b
            kill 2
            3 copies
            3 fetches
            wait 46
            1 proposes 1,3
            isr 1,3
            1 adopts 1,3
            1 hw 2",
        "",
    ),
    case(
        "a producer goes on in its next epoch",
        PLAIN,
        "
            identity 101 7 0
            identity 101 7 1
            identity 102 8 0
            kill 101
            start 101
            identity 101 9 0",
        "",
    ),
    case(
        "a vote is answered late, when the voter has heard of a later epoch",
        PLAIN,
        "
            meta 1 stores 1 2
            meta 1 stores 2
            meta 1 votes 1 2",
        "",
    ),
    case(
        "who no longer hears the leader stands with the vote of another that does not",
        PLAIN,
        "
            meta 1 appends 1
            meta 2 follower 1 1
            meta 2 copies 1
            meta 3 follower 1 1
            meta 3 copies 1
            wait 3
            meta 2 asks 1
            meta 3 asks 1
            meta 3 leader 2",
        "",
    ),
    case(
        "a broker ends in good order",
        PLAIN,
        "
            unfence 3
            fence 3
            end 3",
        "",
    ),
    case(
        "a broker is fenced that takes long to start",
        PLAIN,
        "
            unfence 3
            kill 3
            start 3
            wait 30
            fence 3",
        "",
    ),
    case(
        "a broker that is gone is fenced",
        PLAIN,
        "
            unfence 3
            kill 3
            meta 1 appends 1
            meta 2 copies 1
            wait 12
            fence 3
            meta 1 hw 1 1
            wait 2
            meta 1 hw 1 1 1",
        "",
    ),
    case(
        "a broker is stopped when its log is flushed",
        PLAIN,
        "
            unfence 3
            send a
            commit a
            ok a@0
            poll a@0
            3 flushes
            fence 3
            end 3",
        "",
    ),
];

#[test]
fn who_leads_and_votes_as_it_should_passes() {
    check_cases(GOOD);
}

pub const BROKEN: &[Case<'_>] = &[
    Case {
        name: "a broker reads a later request first",
        contract: PLAIN,
        script: "1 overtakes 101",
        finds: "answer-order",
    },
    Case {
        name: "a broker never answers a client",
        contract: PLAIN,
        script: "send a\ncommit a\nok a@0\nwait 60\n1 ignores 101 5",
        finds: "unanswered",
    },
    Case {
        name: "a broker takes the time of a request for over",
        contract: PLAIN,
        script: "1 hurries 101 5 30",
        finds: "unanswered",
    },
    case(
        "a leader acts on an ISR that nobody committed",
        PLAIN,
        "1 adopts 1,2",
        "R5",
    ),
    case(
        "a leader does not commit what all have",
        PLAIN,
        "
            send a b
            1 appends a
            2 copies
            3 copies
            2 fetches
            3 fetches
            1 appends b
            unknown a b",
        "stalled-high-watermark",
    ),
    case(
        "a follower forgets to take over the high watermark",
        PLAIN,
        "
            send a b c
            commit a
            ok a@0
            1 appends b
            2 copies
            1 learns 2 2
            1 appends c
            2 cuts 0
            2 copies
            1 learns 2 3
            unknown b
            unknown c",
        "R3 R11",
    ),
    case(
        "a committed record is answered as timed out",
        PLAIN,
        "
            send a
            commit a
            1 answers all 0-0 error RequestTimedOut
            ok a@0",
        "R13",
    ),
    case(
        "a leader writes in the epoch of another",
        PLAIN,
        "
            send a
            1 appends a epoch 1
            unknown a",
        "R9",
    ),
    case(
        "a replica is to join the ISR without the leader's log",
        PLAIN,
        "
            isr 1,2
            1 adopts 1,2
            send a
            commit a
            1 learns 3 1
            1 proposes 1,2,3
            ok a@0",
        "R7",
    ),
    case(
        "an ISR grows without its leader",
        PLAIN,
        "
            isr 1,2
            1 adopts 1,2
            3 fetches
            isr 1,2,3 unasked",
        "R7",
    ),
    case(
        "a broker joins the ISR that has started again since it fetched",
        PLAIN,
        "
            isr 1,2
            1 adopts 1,2
            3 fetches
            1 proposes 1,2,3
            unfence 3 epoch 2
            isr 1,2,3",
        "R7",
    ),
    case(
        "a leader comes from outside the ISR",
        PLAIN,
        "
            isr 1,2
            elect 3 isr 3",
        "R8",
    ),
    case(
        "a fenced broker keeps its place in the ISR",
        PLAIN,
        "
            unfence 3
            kill 3
            fence 3
            applied",
        "R8",
    ),
    case(
        "a fenced broker is elected",
        UNCLEAN,
        "
            fence 2
            elect 2 isr 2,3",
        "R8",
    ),
    case(
        "a replica that the partition does not have is in sync",
        PLAIN,
        "isr 1,4",
        "R8 L4",
    ),
    case(
        "a follower goes on behind records that its leader does not have",
        PLAIN,
        "
            send a b c
            commit a
            ok a@0
            1 appends b
            elect 2 isr 2,3
            2 leads
            3 follows
            1 follows
            2 appends c c
            1 writes c
            unknown b c",
        "R10",
    ),
    case(
        "a leader takes the fetch of an earlier epoch",
        PLAIN,
        "
            elect 2 isr 1,2,3
            2 leads
            1 follows
            2 learns 1 0 in 0",
        "R12",
    ),
    case(
        "a producer's numbers have a gap",
        PLAIN,
        "
            send a b
            commit a
            number 2
            commit b
            ok a@0 b@1",
        "S1",
    ),
    case(
        "a producer's number comes twice",
        PLAIN,
        "
            send a b
            commit a
            number 0
            commit b
            ok a@0 b@1",
        "S2",
    ),
    case(
        "a new leader has forgotten what it knew of producers",
        PLAIN,
        "
            send a
            commit a
            ok a@0
            kill 1
            elect 2 isr 2,3
            forget
            2 leads",
        "S3",
    ),
    case(
        "two producers have one id",
        PLAIN,
        "
            identity 101 7 0
            identity 102 7 0",
        "S4",
    ),
    case(
        "a producer has the id of its earlier run",
        PLAIN,
        "
            identity 101 7 0
            kill 101
            start 101
            identity 101 7 0",
        "S4",
    ),
    case(
        "a voter votes before that is on its disk",
        PLAIN,
        "meta 1 votes 1 1",
        "Q1",
    ),
    case(
        "a quorum leader has too few votes",
        PLAIN,
        "
            meta 1 stores 1 1
            meta 1 votes 1 1
            meta 1 leader 1 unelected",
        "Q1",
    ),
    case(
        "a node writes metadata that does not lead",
        PLAIN,
        "meta 1 appends 1 x unelected",
        "Q2",
    ),
    case(
        "metadata is committed that is on no majority's disk",
        PLAIN,
        "
            meta 1 appends 1
            meta 2 copies 1
            meta 1 flushes
            meta 1 hw 1 1 unflushed",
        "Q8",
    ),
    case(
        "a vote for a shorter log",
        PLAIN,
        "
            meta 1 appends 1
            meta 2 copies 1
            meta 3 leader 2 unelected
            meta 2 stores 2 3
            meta 2 votes 2 3",
        "Q1 Q11",
    ),
    case(
        "a batch counts more records than it has",
        NON_IDEMPOTENT,
        "
            send a
            1 garbles a
            unknown a",
        "D3",
    ),
    case(
        "acks=1 is answered before the flush",
        DURABLE,
        "
            send a
            1 appends a
            1 answers 1 0-0
            unknown a",
        "D5",
    ),
    case(
        "a follower fetches on before its flush",
        DURABLE,
        "
            send a
            1 appends a
            1 flushes
            2 copies
            2 fetches
            unknown a",
        "D5",
    ),
    case(
        "a power loss takes what flush.messages=1 promised to keep",
        DURABLE,
        "
            send a b
            commit a
            ok a@0
            power 1 2 3
            start 1 2 3
            1 recovers 0
            2 recovers 0
            3 recovers 0
            elect 1 isr 1,2,3
            1 leads",
        "lost-write R3 D5",
    ),
    case(
        "a replaced quorum leader does not resign",
        PLAIN,
        "
            meta 1 leader 1
            meta 2 leader 2
            meta 2 appends 2
            meta 3 copies 2
            wait 5
            meta 2 hw 2 1
            wait 2
            meta 2 hw 2 1 1
            wait 2
            meta 2 hw 2 1 1",
        "L1",
    ),
    case(
        "a broker that shut down cleanly is not fenced",
        PLAIN,
        "
            unfence 3
            end 3",
        "L3",
    ),
    case(
        "a broker is stopped before its log is flushed",
        PLAIN,
        "
            unfence 3
            send a
            commit a
            ok a@0
            poll a@0
            fence 3
            end 3",
        "D1",
    ),
    case(
        "a broker that was stopped has forgotten its high watermark",
        PLAIN,
        "
            send a
            commit a
            ok a@0
            poll a@0
            wait 5
            end 1
            start 1
            1 recovers
            elect 1 isr 1,2,3
            1 leads hw 0
            2 follows
            3 follows
            2 fetches
            3 fetches
            1 hw 1",
        "R2",
    ),
    case(
        "a voter stands though the others hear the leader",
        PLAIN,
        "
            meta 1 appends 1
            meta 2 follower 1 1
            meta 2 copies 1
            meta 3 follower 1 1
            meta 3 copies 1
            wait 3
            meta 3 asks 1
            meta 3 leader 2",
        "L11",
    ),
    case(
        "a partition begins with a fenced broker in sync",
        PLAIN,
        "
            fence 3
            1 coordinates",
        "R8",
    ),
    case(
        "the offsets topic has one replica, and should have three",
        PLAIN,
        "1 coordinates alone",
        "R8",
    ),
    case(
        "a log counts as flushed before its disk has synced it",
        PLAIN,
        "
            send a b
            commit a b
            ok a@0 b@1
            1 flushes 2 unsynced 1
            meta 1 appends 1
            meta 1 flushes",
        "D1",
    ),
    case(
        "a topic's records are to be compressed",
        Contract {
            compression: TopicCompression::Zstd,
            ..PLAIN
        },
        "
            send a
            commit a
            ok a@0
            poll a@0",
        "D3",
    ),
    case(
        "a proposal for the ISR stays undecided",
        PLAIN,
        "
            meta 1 appends 1
            meta 2 copies 1
            send a
            commit a
            ok a@0
            1 proposes 1,2
            meta 1 hw 1 1
            wait 2
            meta 1 hw 1 1 1
            wait 2
            meta 1 hw 1 1 1
            wait 2
            meta 1 hw 1 1 1
            wait 2
            meta 1 hw 1 1 1
            wait 2
            meta 1 hw 1 1 1",
        "L4",
    ),
    case(
        "sends still time out after the brokers are back",
        PLAIN,
        "
            unfence 2
            send a b
            kill 2
            unknown a b
            start 2
            send c d e
            unknown c d e",
        "failed-sends",
    ),
];

#[test]
fn who_does_not_is_caught() {
    check_cases(BROKEN);
}

#[test]
fn a_wipe_excuses_only_the_votes_given_before_it() {
    check_cases(&[
        case(
            "a vote is lost with the disk",
            PLAIN,
            "
            meta 3 stores 1 1
            wipe 3
            start 3
            meta 3 forgets 1",
            "",
        ),
        case(
            "a vote on the new disk is forgotten",
            PLAIN,
            "
            wipe 3
            start 3
            meta 3 stores 1 1
            kill 3
            start 3
            meta 3 forgets 1",
            "Q1",
        ),
    ]);
}
