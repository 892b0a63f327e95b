//! The lines of a [`script`](super::script) about the metadata quorum.

use broker_core::protocol::BatchBuilder;
use broker_core::trace::{self, Event, QuorumRole, ReplicaRole, TruncationCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, Timestamp, TopicPartition};

use super::interpreter::{self, Interpreter, nodes, number, offset};

impl Interpreter {
    pub(super) fn metadata(&mut self, node: NodeId, action: &str, words: &[&str]) {
        let partition = TopicPartition::CLUSTER_METADATA;
        let epoch = || LeaderEpoch(number(words[0]) as i32);
        let candidate = || interpreter::node(words[1]);
        match action {
            "appends" => {
                let mut builder = BatchBuilder::new();
                builder.push(Timestamp(0), None, Some(words.get(1).unwrap_or(&"x").as_bytes()), &[]);
                if !self.quorum_leaders.contains(&(node, epoch())) && !words.contains(&"unelected") {
                    self.metadata(node, "leader", &words[..1]);
                }
                let end = self.end_of(node, partition);
                let batch = builder.build().stamped(end, epoch());
                self.append(node, partition, ReplicaRole::Leader, batch);
            }
            "copies" => self.copy(node, interpreter::node(words[0]), partition),
            "cuts" => {
                let to = offset(words[0]);
                self.log(node, partition).retain(|batch| batch.next_offset() <= to);
                let cause = TruncationCause::DivergingEpoch;
                let event = trace::Truncated {
                    partition,
                    to,
                    leader_epoch: LeaderEpoch(9),
                    cause,
                };
                self.event(node, Event::Truncated(event));
            }
            "flushes" => {
                let end = self.end_of(node, partition);
                self.event(node, Event::Flushed(trace::Flushed { partition, end }));
            }
            "recovers" => self.recover(node, partition, words),
            "hw" => {
                if !words.contains(&"unflushed") {
                    for voter in nodes("1,2,3") {
                        if !self.down.contains(&voter) && !self.log(voter, partition).is_empty() {
                            self.metadata(voter, "flushes", &[]);
                        }
                    }
                }
                let (to, role) = (offset(words[1]), ReplicaRole::Leader);
                let from = words.get(2).filter(|word| **word != "unflushed");
                let from = from.map_or(Offset::ZERO, |from| offset(from));
                let event = trace::HighWatermarkChanged {
                    partition,
                    role,
                    leader_epoch: epoch(),
                    from,
                    to,
                };
                self.event(node, Event::HighWatermarkChanged(event));
            }
            "leader" => {
                self.elect_in_quorum(node, epoch(), words.contains(&"unelected"));
                self.change_role(node, QuorumRole::Leader, epoch(), Some(node));
            }
            "follower" => self.change_role(node, QuorumRole::Follower, epoch(), Some(candidate())),
            "asks" => self.change_role(node, QuorumRole::Prospective, epoch(), None),
            "stands" => self.change_role(node, QuorumRole::Candidate, epoch(), None),
            "stores" => {
                let voted_for = words.get(1).map(|name| interpreter::node(name));
                self.voted.insert((node, epoch()));
                let event = trace::VoteStored {
                    epoch: epoch(),
                    voted_for,
                };
                self.event(node, Event::VoteStored(event));
            }
            "forgets" => self.event(
                node,
                Event::VoteRecovered(trace::VoteRecovered {
                    epoch: epoch(),
                    voted_for: None,
                }),
            ),
            "votes" => self.event(
                node,
                Event::VoteGranted(trace::VoteGranted {
                    epoch: epoch(),
                    candidate: candidate(),
                }),
            ),
            "applied" => {
                let digest = number(words[1]) as u64;
                let event = trace::MetadataApplied {
                    end: offset(words[0]),
                    digest,
                };
                self.event(node, Event::MetadataApplied(event));
            }
            other => panic!("no meta {other}"),
        }
    }

    fn change_role(&mut self, node: NodeId, role: QuorumRole, epoch: LeaderEpoch, leader: Option<NodeId>) {
        let changed = trace::QuorumRoleChanged { role, epoch, leader };
        self.event(node, Event::QuorumRoleChanged(changed));
    }

    /// Every node that has not voted yet votes for `leader`. Nodes with longer logs only vote if they are needed for a
    /// majority.
    fn elect_in_quorum(&mut self, leader: NodeId, epoch: LeaderEpoch, is_unelected: bool) {
        let partition = TopicPartition::CLUSTER_METADATA;
        self.quorum_leaders.insert((leader, epoch));
        if is_unelected {
            return;
        }
        self.change_role(leader, QuorumRole::Candidate, epoch, None);
        let down = self.down.clone();
        let mut length = |node: NodeId| {
            let last = self.log(node, partition).last();
            last.map(|last| (last.leader_epoch(), last.next_offset()))
        };
        let leader_length = length(leader);
        let mut voters = nodes("1,2,3");
        voters.retain(|voter| !down.contains(voter));
        voters.sort_by_key(|voter| (*voter != leader, length(*voter) > leader_length));
        let fitting = voters.iter().filter(|voter| length(**voter) <= leader_length).count();
        for voter in voters.into_iter().take(fitting.max(2)) {
            if self.voted.insert((voter, epoch)) {
                let voted_for = Some(leader);
                self.event(voter, Event::VoteStored(trace::VoteStored { epoch, voted_for }));
                let candidate = leader;
                self.event(voter, Event::VoteGranted(trace::VoteGranted { epoch, candidate }));
            }
        }
    }
}
