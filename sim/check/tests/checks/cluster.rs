//! Scripted histories about leadership, the ISR, voting and record numbering, each in a correct and a broken variant.

use broker_core::config::TopicCompression;

use super::script::{Contract, PLAIN};
use super::{Case, MIN_ISR_ONE, NON_IDEMPOTENT, UNCLEAN, case, check_cases, plain};

/// With `flush.messages=1`.
const DURABLE: Contract = Contract {
    flushes_each: true,
    ..PLAIN
};

const GOOD: &[Case<'_>] = &[
    plain(
        "each tick finds a different proposal in flight",
        "meta 1 appends 1
         meta 2 copies 1
         store a@0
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
    plain(
        "a replica that rejoined at the high watermark is removed before it reaches the log end",
        "send a b c
         commit a
         wait 40
         1 proposes 1,2
         1 sets 1,2
         commit b
         ok a@0 b@1
         wait 100
         3 copies
         1 appends c
         1 sets 1,2,3
         1 proposes 1,2
         unknown c",
        "",
    ),
    plain(
        "every send times out while brokers crash in turn",
        "unfence 2
         unfence 3
         send a b c d e
         kill 2
         unknown a b
         start 2
         restart kill 3
         unknown c d e",
        "",
    ),
    case(
        "everything is flushed before it is acknowledged",
        DURABLE,
        "1 appends a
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
    plain(
        "a fenced broker leaves the ISR, and joins it again once it is back",
        "unfence 3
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
         1 sets 1,2,3",
        "",
    ),
    case(
        "the last in-sync replica stays in sync when it is fenced",
        MIN_ISR_ONE,
        "unfence 3
         elect 3 isr 3
         fence 3
         elect - isr 3
         applied",
        "",
    ),
    plain(
        "a laggard leaves the ISR",
        "send a b
         commit a
         1 appends b
         kill 2
         3 copies
         3 fetches
         wait 46
         1 proposes 1,3
         1 sets 1,3
         1 hw 2",
        "",
    ),
    plain(
        "a producer goes on in its next epoch",
        "identity 101 7 0
         identity 101 7 1
         identity 102 8 0
         restart kill 101
         identity 101 9 0",
        "",
    ),
    plain(
        "a vote is answered late, when the voter has heard of a later epoch",
        "meta 1 stores 1 2
         meta 1 stores 2
         meta 1 votes 1 2",
        "",
    ),
    plain(
        "who no longer hears the leader stands with the vote of another that does not",
        "meta 1 appends 1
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
    plain(
        "a broker ends in good order",
        "unfence 3
         fence 3
         end 3",
        "",
    ),
    plain(
        "a broker is fenced that takes long to start",
        "unfence 3
         restart kill 3
         wait 30
         fence 3",
        "",
    ),
    plain(
        "a broker that is gone is fenced",
        "unfence 3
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
    plain(
        "a broker is stopped when its log is flushed",
        "unfence 3
         store a@0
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
    plain(
        "a broker reads a later request first",
        "1 overtakes 101",
        "answer-order",
    ),
    plain(
        "a broker never answers a client",
        "send a\ncommit a\nok a@0\nwait 60\n1 ignores 101 5",
        "unanswered",
    ),
    plain(
        "a broker takes the time of a request for over",
        "1 hurries 101 5 30",
        "unanswered",
    ),
    plain("a leader acts on an ISR that nobody committed", "1 adopts 1,2", "R5"),
    plain(
        "a leader does not commit what all have",
        "send a b
         1 appends a
         2,3 copies
         2,3 fetches
         1 appends b
         unknown a b",
        "stalled-high-watermark",
    ),
    plain(
        "a follower forgets to take over the high watermark",
        "send a b c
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
    plain(
        "a committed record is answered as timed out",
        "send a
         commit a
         1 answers all 0-0 error RequestTimedOut
         ok a@0",
        "R13",
    ),
    plain(
        "a leader writes in the epoch of another",
        "send a
         1 appends a epoch 1
         unknown a",
        "R9",
    ),
    plain(
        "a replica is to join the ISR without the leader's log",
        "1 sets 1,2
         send a
         commit a
         1 learns 3 1
         1 proposes 1,2,3
         ok a@0",
        "R7",
    ),
    plain(
        "an ISR grows without its leader",
        "1 sets 1,2
         3 fetches
         isr 1,2,3 unasked",
        "R7",
    ),
    plain(
        "a broker joins the ISR that has started again since it fetched",
        "1 sets 1,2
         3 fetches
         1 proposes 1,2,3
         unfence 3 epoch 2
         isr 1,2,3",
        "R7",
    ),
    plain(
        "a leader comes from outside the ISR",
        "isr 1,2
         elect 3 isr 3",
        "R8",
    ),
    plain(
        "a fenced broker keeps its place in the ISR",
        "unfence 3
         kill 3
         fence 3
         applied",
        "R8",
    ),
    case(
        "a fenced broker is elected",
        UNCLEAN,
        "fence 2
         elect 2 isr 2,3",
        "R8",
    ),
    plain(
        "a replica that the partition does not have is in sync",
        "isr 1,4",
        "R8 L4",
    ),
    plain(
        "a follower goes on behind records that its leader does not have",
        "send a b c
         commit a
         ok a@0
         1 appends b
         2 wins isr 2,3 followers 3,1
         2 appends c c
         1 writes c
         unknown b c",
        "R10",
    ),
    plain(
        "a leader takes the fetch of an earlier epoch",
        "2 wins isr 1,2,3 followers 1
         2 learns 1 0 in 0",
        "R12",
    ),
    plain(
        "a producer's numbers have a gap",
        "send a b
         commit a
         number 2
         commit b
         ok a@0 b@1",
        "S1",
    ),
    plain(
        "a producer's number comes twice",
        "send a b
         commit a
         number 0
         commit b
         ok a@0 b@1",
        "S2",
    ),
    plain(
        "a new leader has forgotten what it knew of producers",
        "store a@0
         kill 1
         elect 2 isr 2,3
         forget
         2 leads",
        "S3",
    ),
    plain(
        "two producers have one id",
        "identity 101 7 0
         identity 102 7 0",
        "S4",
    ),
    plain(
        "a producer has the id of its earlier run",
        "identity 101 7 0
         restart kill 101
         identity 101 7 0",
        "S4",
    ),
    plain("a voter votes before that is on its disk", "meta 1 votes 1 1", "Q1"),
    plain(
        "a quorum leader has too few votes",
        "meta 1 stores 1 1
         meta 1 votes 1 1
         meta 1 leader 1 unelected",
        "Q1",
    ),
    plain(
        "a node writes metadata that does not lead",
        "meta 1 appends 1 x unelected",
        "Q2",
    ),
    plain(
        "metadata is committed that is on no majority's disk",
        "meta 1 appends 1
         meta 2 copies 1
         meta 1 flushes
         meta 1 hw 1 1 unflushed",
        "Q8",
    ),
    plain(
        "a vote for a shorter log",
        "meta 1 appends 1
         meta 2 copies 1
         meta 3 leader 2 unelected
         meta 2 stores 2 3
         meta 2 votes 2 3",
        "Q1 Q11",
    ),
    case(
        "a batch counts more records than it has",
        NON_IDEMPOTENT,
        "send a
         1 garbles a
         unknown a",
        "D3",
    ),
    case(
        "acks=1 is answered before the flush",
        DURABLE,
        "send a
         1 appends a
         1 answers 1 0-0
         unknown a",
        "D5",
    ),
    case(
        "a follower fetches on before its flush",
        DURABLE,
        "send a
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
        "send a b
         commit a
         ok a@0
         restart power 1 2 3
         1,2,3 recovers 0
         1 wins isr 1,2,3",
        "lost-write R3 D5",
    ),
    plain(
        "a replaced quorum leader does not resign",
        "meta 1 leader 1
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
    plain(
        "a broker that shut down cleanly is not fenced",
        "unfence 3
         end 3",
        "L3",
    ),
    plain(
        "a broker is stopped before its log is flushed",
        "unfence 3
         store a@0
         poll a@0
         fence 3
         end 3",
        "D1",
    ),
    plain(
        "a broker that was stopped has forgotten its high watermark",
        "store a@0
         poll a@0
         wait 5
         end 1
         start 1
         1 recovers
         elect 1 isr 1,2,3
         1 leads hw 0
         2,3 follows
         2,3 fetches
         1 hw 1",
        "R2",
    ),
    plain(
        "a voter stands though the others hear the leader",
        "meta 1 appends 1
         meta 2 follower 1 1
         meta 2 copies 1
         meta 3 follower 1 1
         meta 3 copies 1
         wait 3
         meta 3 asks 1
         meta 3 leader 2",
        "L11",
    ),
    plain(
        "a partition begins with a fenced broker in sync",
        "fence 3
         1 coordinates",
        "R8",
    ),
    plain(
        "the offsets topic has one replica, and should have three",
        "1 coordinates alone",
        "R8",
    ),
    plain(
        "a log counts as flushed before its disk has synced it",
        "store a@0 b@1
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
        "store a@0
         poll a@0",
        "D3",
    ),
    plain(
        "a proposal for the ISR stays undecided",
        "meta 1 appends 1
         meta 2 copies 1
         store a@0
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
    plain(
        "sends still time out after the brokers are back",
        "unfence 2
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
        plain(
            "a vote is lost with the disk",
            "meta 3 stores 1 1
             restart wipe 3
             meta 3 forgets 1",
            "",
        ),
        plain(
            "a vote on the new disk is forgotten",
            "restart wipe 3
             meta 3 stores 1 1
             restart kill 3
             meta 3 forgets 1",
            "Q1",
        ),
    ]);
}
