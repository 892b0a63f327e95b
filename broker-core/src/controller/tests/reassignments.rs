//! Tests of starting, changing, completing and cancelling reassignments, and of unregistering brokers.

use alloc::format;
use alloc::string::{String, ToString};

use super::alter_partition::propose;
use super::*;
use crate::protocol::{AlterPartitionReassignmentsRequest, ListPartitionReassignmentsRequest, UnregisterBrokerRequest};

fn digits(brokers: &[NodeId]) -> String {
    brokers.iter().map(ToString::to_string).collect()
}

fn numbers(digits: &str) -> Vec<u32> {
    digits.chars().filter_map(|digit| digit.to_digit(10)).collect()
}

impl Bench {
    /// Runs one step: `move BROKERS`, `resize BROKERS` (a move that may not change the replication factor), `cancel`,
    /// `isr BROKERS`, `alive BROKERS` or `unregister BROKER`.
    fn operate(&mut self, partition: TopicPartition, step: &str) -> ErrorCode {
        let (action, brokers) = step.split_once(' ').unwrap_or((step, ""));
        let brokers = numbers(brokers);
        let response = match action {
            "isr" => {
                let (leader, _, leader_epoch, partition_epoch) = self.state(partition);
                return propose(
                    self,
                    partition,
                    leader.unwrap(),
                    (leader_epoch, partition_epoch),
                    &brokers,
                )
                .0;
            }
            "alive" => {
                self.only_alive(&brokers);
                return ErrorCode::None;
            }
            "unregister" => self.call(UnregisterBrokerRequest {
                broker: NodeId(brokers[0]),
            }),
            _ => self.call(AlterPartitionReassignmentsRequest {
                partitions: [(partition, (action != "cancel").then(|| nodes(&brokers)))].into(),
                allow_replication_factor_change: action != "resize",
            }),
        };
        response.errors().pop().unwrap_or(ErrorCode::None)
    }

    /// Formats the partition as `replicas+adding-removing isr/elr leader@epoch`.
    fn placement(&mut self, partition: TopicPartition) -> String {
        let Response::ListPartitionReassignments(listed) =
            self.call(ListPartitionReassignmentsRequest { partitions: None })
        else {
            panic!("another response")
        };
        let moves = listed.partitions.iter().map(|ongoing| &ongoing.reassignment);
        let moves: String = moves
            .map(|one| format!("+{}-{}", digits(&one.adding), digits(&one.removing)))
            .collect();
        let state = self.partition(partition);
        let (replicas, isr, elr) = (digits(&state.replicas), digits(&state.isr), digits(&state.elr));
        format!(
            "{replicas}{moves} {isr}/{elr} {}@{}",
            digits(state.leader.as_slice()),
            state.leader_epoch
        )
    }
}

/// Steps | the last step's error | the resulting placement | what the row shows. The partition starts on brokers 1 and
/// 2 of five.
const MOVES: &str = "
    move 13                        | None                     | 132+3-2 12/ 1@0  | the replicas become the union
    move 13, isr 123               | None                     | 13 13/ 1@1       | a removal starts a new leader epoch
    move 32, isr 123               | NewLeaderElected         | 32 23/ 3@1       | a removed leader hands over
    move 123, isr 123              | None                     | 123 123/ 1@0     | an addition keeps the epoch
    move 21                        | None                     | 21 12/ 1@0       | a new order elects nobody
    move 2                         | None                     | 2 2/1 2@1        | a mere removal completes at once
    move 12                        | None                     | 12 12/ 1@0       | nothing changes
    isr 1, move 23, isr 13         | None                     | 231+3-1 13/ 1@0  | the whole target has to be in sync
    move 34, isr 123, move 35      | None                     | 35124+5-124 123/ 1@0 | a new target replaces the lists
    move 13, cancel                | None                     | 12 12/ 1@1       | a cancellation drops what was added
    move 34, isr 123, alive 2345, alive 345, cancel | InvalidReplicaAssignment | 3412+34-12 3/2 3@1 | but not the whole ISR
    move 34, isr 13, cancel        | None                     | 12 1/3 1@1       | the ELR may keep a dropped replica
    move 34, isr 13, cancel, alive 345, move 13 | UnknownServerError | 12 /13 @2 | which cannot be added while it is active
    move 34, isr 13, cancel, alive 45, move 13  | None   | 132+3-2 /13 @2   | but while it is fenced
    cancel                         | NoReassignmentInProgress | 12 12/ 1@0       |
    move                           | InvalidReplicaAssignment | 12 12/ 1@0       | an empty target
    move 11                        | InvalidReplicaAssignment | 12 12/ 1@0       | a broker twice
    move 19                        | InvalidReplicaAssignment | 12 12/ 1@0       | an unknown broker
    alive 12, move 13              | None                     | 132+3-2 12/ 1@0  | a fenced broker is a valid target
    resize 123                     | InvalidReplicationFactor | 12 12/ 1@0       |
    move 13, resize 14             | None                     | 1423+4-23 12/ 1@0 | the size is that of the earlier target
    unregister 1                   | None                     | 12 2/1 2@1       | its replicas stay assigned
    unregister 3, move 13          | InvalidReplicaAssignment | 12 12/ 1@0       |
    unregister 3, alive 1245, unregister 3 | BrokerIdNotRegistered | 12 12/ 1@0  | its session ends with it
";

#[test]
fn reassignments_follow_the_table() {
    let config = TopicConfig {
        min_insync_replicas: 2,
        ..TopicConfig::default()
    };
    for row in MOVES.trim().lines() {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let mut bench = Bench::with_brokers(&[1, 2]);
        let partition = bench.create_configured(&[1, 2], &config);
        bench.join(&[3, 4, 5]);
        let errors: Vec<ErrorCode> = cells[0]
            .split(", ")
            .map(|step| bench.operate(partition, step))
            .collect();
        let (last, earlier) = errors.split_last().unwrap();
        assert!(earlier.iter().all(|error| error.is_ok()), "{row}: {errors:?}");
        assert_eq!([format!("{last:?}"), bench.placement(partition)], cells[1..3], "{row}");
    }
}

#[test]
fn a_cancellation_may_be_an_unclean_election() {
    let config = TopicConfig {
        unclean_leader_election_enable: true,
        ..TopicConfig::default()
    };
    let mut bench = Bench::with_brokers(&[1, 2, 3, 4]);
    let partition = bench.create_configured(&[1], &config);
    for step in ["move 34", "isr 13", "alive 234", "alive 1234", "cancel"] {
        assert_eq!(bench.operate(partition, step), ErrorCode::None, "{step}");
    }
    assert_eq!(bench.placement(partition), "1 1/ 1@2");
}
