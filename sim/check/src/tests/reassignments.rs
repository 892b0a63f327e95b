//! Partitions that move: when replicas may be dropped, and who answers for committed records afterwards.

use broker_core::protocol::Request;
use broker_core::types::NodeId;

use super::altered::Altered;
use super::omissions::assert_found;
use super::script::PLAIN;
use super::{Story, check_stories};

/// Record `a` is committed on brokers 1 to 3, and broker 4 is about to take the place of broker 3.
macro_rules! moving {
    ($rest:literal) => {
        concat!(
            "send a
            commit a
            ok a@0
            isr 1,2,3 replicas 1,2,4,3 adding 4 removing 3
            1 adopts 1,2,3
            4 follows
            ",
            $rest,
            "\nunsettled\ncut off"
        )
    };
}

/// The same, and the move has completed.
macro_rules! moved {
    ($rest:literal) => {
        concat!(
            "send a
            commit a
            ok a@0
            isr 1,2,3 replicas 1,2,4,3 adding 4 removing 3
            1 adopts 1,2,3
            4 follows
            4 copies
            4 fetches
            1 proposes 1,2,3,4
            elect 1 isr 1,2,4 replicas 1,2,4
            1 leads
            ",
            $rest,
            "\nunsettled\ncut off"
        )
    };
}

const fn story(name: &'static str, script: &'static str, finds: &'static str) -> Story<'static> {
    Story {
        name,
        contract: PLAIN,
        script,
        finds,
    }
}

pub const BROKEN: &[Story<'_>] = &[
    story(
        "a replica is dropped before its substitute is in sync",
        moving!("elect 1 isr 1,2 replicas 1,2,4"),
        "R16",
    ),
    story(
        "a cancellation keeps the leader epoch",
        moving!("isr 1,2,3 replicas 1,2,3"),
        "R16",
    ),
    story(
        "a move goes on although its target is in sync",
        moving!("4 copies\n4 fetches\n1 proposes 1,2,3,4\nisr 1,2,3,4 adding 4 removing 3"),
        "R16",
    ),
    story(
        "a move completes with a replica that has copied nothing",
        moving!("elect 1 isr 1,2,4 replicas 1,2,4"),
        "R3 R7",
    ),
    story(
        "a broker deletes an in-sync replica",
        moving!("3 removes"),
        "stray-replica",
    ),
    story(
        "a removed replica keeps running",
        moved!("unfence 3\nwait 10\n1 flushes"),
        "stray-replica",
    ),
    story(
        "a removed replica keeps its files",
        moved!("unfence 3\n3 removes\nwait 10\n1 flushes\nleft 3"),
        "stray-replica",
    ),
];

#[test]
fn wrong_moves_are_caught() {
    check_stories(BROKEN);
}

#[test]
fn moves_complete_and_are_cancelled() {
    check_stories(&[
        story("completed", moved!("unfence 3\n3 removes\nwait 10\n1 flushes"), ""),
        story(
            "cancelled",
            moving!("elect 1 isr 1,2,3 replicas 1,2,3\n1 leads\n4 removes"),
            "",
        ),
    ]);
}

#[test]
fn the_replicas_that_are_left_answer_for_committed_records() {
    check_stories(&[
        story(
            "all of them lose power",
            moved!("3 removes\npower 1 2 4\nstart 1\n1 recovers 0\nelect 1 isr 1\n1 leads"),
            "(lost-write) (R3)",
        ),
        story(
            "the new one keeps the record",
            moved!("3 removes\n4 flushes\npower 1\nstart 1\n1 recovers 0\nelect 1 isr 1,4\n1 leads"),
            "lost-write R3",
        ),
    ]);
}

#[test]
fn an_accepted_move_assigns_its_whole_target() {
    let scenario = r#"duration = "6s"
cluster = { brokers = 4 }
topics = [{ name = "orders", replication_factor = 2 }]
faults = [{ at = "3s", reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [1, 2, 3] }] } }]"#;
    let wider = Altered::Requests(|request| {
        if let Request::AlterPartitionReassignments(body) = request {
            body.partitions[0].1 = Some([1, 2, 3, 9].map(NodeId).into());
        }
    });
    assert_found(scenario, &[(wider, "reported as started")]);
}
