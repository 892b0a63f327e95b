//! Reassignments: when replicas may be dropped, and which replicas must hold the committed records afterwards.

use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset};

use super::altered::Altered;
use super::omissions::assert_found;
use super::script::{Contract, PLAIN};
use super::{Case, case, check_cases, plain};

/// Record `a` is committed on brokers 1 to 3, and broker 4 is about to take the place of broker 3.
macro_rules! moving {
    ($rest:literal) => {
        concat!(
            "store a@0
            isr 1,2,3 replicas 1,2,4,3 adding 4 removing 3
            1 adopts 1,2,3
            4 follows
            ",
            $rest,
            "\nunsettled\ncut off"
        )
    };
}

/// Like `moving!`, but the reassignment has completed.
macro_rules! moved {
    ($rest:literal) => {
        concat!(
            "store a@0
            isr 1,2,3 replicas 1,2,4,3 adding 4 removing 3
            1 adopts 1,2,3
            4 follows
            4 copies
            4 fetches
            1 proposes 1,2,3,4
            1 wins isr 1,2,4 replicas 1,2,4
            ",
            $rest,
            "\nunsettled\ncut off"
        )
    };
}

pub const BROKEN: &[Case<'_>] = &[
    plain(
        "a replica is dropped before its substitute is in sync",
        moving!("elect 1 isr 1,2 replicas 1,2,4"),
        "R16",
    ),
    plain(
        "a move does not say what it adds",
        "isr 1,2,3 replicas 1,2,4,3 removing 3\nunsettled\ncut off",
        "R16",
    ),
    plain(
        "a cancellation keeps the leader epoch",
        moving!("isr 1,2,3 replicas 1,2,3"),
        "R16",
    ),
    plain(
        "a move goes on although its target is in sync",
        moving!("4 copies\n4 fetches\n1 proposes 1,2,3,4\nisr 1,2,3,4 adding 4 removing 3"),
        "R16",
    ),
    plain(
        "a move completes with a replica that has copied nothing",
        moving!("elect 1 isr 1,2,4 replicas 1,2,4"),
        "R3 R7",
    ),
    plain(
        "a broker deletes an in-sync replica",
        moving!("3 removes"),
        "stray-replica",
    ),
    plain(
        "a removed replica keeps running",
        moved!("unfence 3\nwait 10\n1 flushes"),
        "stray-replica",
    ),
    plain(
        "a removed replica keeps its files",
        moved!("unfence 3\n3 removes\nwait 10\n1 flushes\nleft 3"),
        "stray-replica",
    ),
];

#[test]
fn wrong_moves_are_caught() {
    check_cases(BROKEN);
}

#[test]
fn moves_complete_and_are_cancelled() {
    check_cases(&[
        plain("completed", moved!("unfence 3\n3 removes\nwait 10\n1 flushes"), ""),
        plain(
            "cancelled",
            moving!("elect 1 isr 1,2,3 replicas 1,2,3\n1 leads\n4 removes"),
            "",
        ),
    ]);
}

#[test]
fn the_replicas_that_are_left_answer_for_committed_records() {
    check_cases(&[
        plain(
            "all of them lose power",
            moved!("3 removes\npower 1 2 4\nstart 1\n1 recovers 0\nelect 1 isr 1\n1 leads"),
            "(lost-write) (R3)",
        ),
        plain(
            "the new one keeps the record",
            moved!("3 removes\n4 flushes\npower 1\nstart 1\n1 recovers 0\nelect 1 isr 1,4\n1 leads"),
            "lost-write R3",
        ),
    ]);
}

#[test]
fn the_responses_about_a_move_agree_with_the_metadata() {
    let scenario = r#"duration = "6s"
cluster = { brokers = 4 }
topics = [{ name = "orders", replication_factor = 2 }]
faults = [{ at = "3s", reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [1, 2, 3] }] } }]"#;
    let wider = Altered::Requests(|request| {
        if let Request::AlterPartitionReassignments(body) = request {
            body.partitions[0].1 = Some([1, 2, 3, 9].map(NodeId).into());
        }
    });
    let narrower = Altered::Requests(|request| {
        if let Request::AlterPartitionReassignments(body) = request {
            body.partitions[0].1 = Some([1, 2].map(NodeId).into());
        }
    });
    let rejected = Altered::Responses(|response| {
        if let Response::AlterPartitionReassignments(body) = response {
            body.partitions[0].1 = ErrorCode::InvalidReplicaAssignment;
        }
    });
    assert_found(
        scenario,
        &[
            (wider, "reported as started"),
            (narrower, "reported as started"),
            (rejected, "was rejected"),
        ],
    );
}

#[test]
fn a_move_is_listed_until_it_is_cancelled() {
    // The moves cannot complete without broker 2.
    let scenario = r#"duration = "8s"
cluster = { brokers = 1, spare_brokers = 1, dedicated_controllers = 1 }
topics = [{ name = "orders", replication_factor = 1 }]
faults = [
  { at = "100ms", add_brokers = 1 },
  { at = "2s", hold = { from = "broker 2", to = "broker 1", api = "Fetch" } },
  { at = "3s", reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [2] }] } },
  { at = "6s", reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [1, 2] }] } },
]"#;
    let unlisted = Altered::Responses(|response| {
        if let Response::ListPartitionReassignments(body) = response {
            body.partitions.clear();
        }
    });
    let cancelled = Altered::Requests(|request| {
        if let Request::AlterPartitionReassignments(body) = request {
            body.partitions[0].1 = None;
        }
    });
    assert_found(
        scenario,
        &[
            (unlisted, "list of reassignments"),
            (cancelled, "after its cancellation"),
        ],
    );
}

#[test]
fn an_append_is_held_to_the_replicas_that_its_leader_knew() {
    let (append, grow) = (
        "1 appends a",
        "isr 1,2,3 replicas 1,2,3,4 adding 4 removing -\n1 adopts 1,2,3",
    );
    for (name, first, second, finds) in [
        ("before the move", append, grow, ""),
        ("during it", grow, append, "R13"),
    ] {
        let script = format!(
            "send a
            {first}
            {second}
            4 follows
            2 copies\n3 copies\n4 copies
            2 fetches\n3 fetches\n4 fetches
            1 proposes 1,2,3,4
            1 sets 1,2,3,4
            1 hw 1
            1 answers all 0-0 isr 3
            ok a@0
            unsettled
            cut off"
        );
        let contract = Contract {
            min_insync_replicas: 4,
            ..PLAIN
        };
        check_cases(&[case(name, contract, &script, finds)]);
    }
}

#[test]
fn a_retry_is_held_to_the_replicas_that_are_left() {
    let retried = |name, state, finds| {
        let script = format!("send a\ncommit a\n{state}\n1 leads\n1 answers all 0-0 isr 1\nok a@0\nunsettled\ncut off");
        check_cases(&[plain(name, &script, finds)]);
    };
    retried("one replica", "elect 1 isr 1 replicas 1", "");
    retried("two replicas", "elect 1 isr 1,2 replicas 1,2", "R13");
}

/// Broker 1 learns of the reassignment, which raises its minimum ISR to two, but not that broker 2 has become the only
/// replica.
const DEPOSED: &str = r#"duration = "8s"
cluster = { brokers = 1, spare_brokers = 1, dedicated_controllers = 1 }
topics = [{ name = "orders", replication_factor = 1, config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "shop", topic = "orders", rate = 20 }]
faults = [
  { at = "100ms", add_brokers = 1 },
  { at = "2s", for = "2s", hold = { from = "broker 2", to = "broker 1", api = "Fetch" } },
  { at = "3s", reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [2] }] } },
  { at = "3500ms", for = "4s", drop = { from = "controller 1", to = "broker 1", api = "Fetch", response = true } },
]
"#;

#[test]
fn a_deposed_leader_may_refuse_writes_that_its_successor_must_accept() {
    let successor_refuses = Altered::Responses(|response| {
        if let Response::Produce(body) = response
            && body.partitions[0].base_offset > Some(Offset(100))
        {
            body.partitions[0].error = ErrorCode::NotEnoughReplicas;
        }
    });
    assert_found(DEPOSED, &[(successor_refuses, "the ISR is large enough")]);
}

#[test]
fn a_replica_that_is_added_to_an_offline_partition_need_not_be_elected() {
    let scenario = r#"duration = "14s"
cluster = { brokers = 1, spare_brokers = 1, dedicated_controllers = 1 }
topics = [{ name = "orders", replication_factor = 1, config = { "unclean.leader.election.enable" = true } }]
faults = [
  { at = "100ms", add_brokers = 1 },
  { at = "2s", stop = "broker 1" },
  { at = "6s", reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [1, 2] }] } },
]"#;
    let always_assigned = Altered::Events(|event| {
        if let Event::PartitionChanged(payload) = event {
            payload.replicas = vec![NodeId(1), NodeId(2)];
        }
    });
    assert_found(scenario, &[(always_assigned, "although one could lead")]);
}

#[test]
fn added_and_removed_replicas_are_sorted_by_id() {
    let scenario = r#"duration = "4s"
cluster = { brokers = 2, spare_brokers = 2, dedicated_controllers = 1 }
topics = [{ name = "orders", replication_factor = 2 }]
faults = [
  { at = "1s", add_brokers = 2 },
  { at = "3s", reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [4, 3] }] } },
]"#;
    let added = Altered::Events(|event| {
        if let Event::PartitionReassigning(payload) = event {
            payload.reassignment.adding.reverse();
        }
    });
    let removed = Altered::Events(|event| {
        if let Event::PartitionReassigning(payload) = event {
            payload.reassignment.removing.reverse();
        }
    });
    assert_found(scenario, &[(added, "out of order"), (removed, "out of order")]);
}
