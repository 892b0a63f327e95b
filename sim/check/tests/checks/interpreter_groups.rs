//! The lines of a [`script`](super::script) about groups.

use broker_core::protocol::{Acks, BatchBuilder, Compacted, ErrorCode};
use broker_core::trace::{self, Event, GroupState, RemovalCause, ReplicaRole, ResetCause, TruncationCause};
use broker_core::types::{
    GroupEpoch, GroupId, LeaderEpoch, MemberId, NodeId, Offset, PartitionEpoch, PartitionIndex, Timestamp, TopicId,
    TopicName, TopicPartition,
};
use sim_events::history::{
    CommitEnded, CommitInvoked, ConsumerFailure, Hop, PolledRecord, ProcessEnded, ProcessOutcome, Processing,
    SeekInvoked, SendsOk, SentRecord, SimTime, What, fingerprint,
};

use super::interpreter::{Interpreter, ORDERS, content, node, number, offset, option, uid};

pub(super) const OFFSETS: TopicPartition = TopicPartition {
    topic: TopicId(200),
    partition: PartitionIndex(0),
};
const BROKERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Parses a partition name. A number is that partition of `orders`, and `r` and `d` are the partitions of `retry` and
/// `dead`. `p` is `orders/1`, for use before an offset. `n` and `m` are the partitions of a recreated `orders`.
pub(super) fn partition(index: &str) -> TopicPartition {
    match index {
        "r" => TopicPartition::new(TopicId(101), 0),
        "n" => TopicPartition::new(TopicId(103), 0),
        "m" => TopicPartition::new(TopicId(103), 1),
        "p" => TopicPartition::new(ORDERS.topic, 1),
        "d" => TopicPartition::new(TopicId(102), 0),
        index => TopicPartition::new(ORDERS.topic, number(index) as i32),
    }
}

/// Splits `r3` into a partition and an offset. A bare offset is in `orders/0`.
pub(super) fn split_location(word: &str) -> (&str, &str) {
    if word.starts_with(char::is_alphabetic) {
        word.split_at(1)
    } else {
        ("0", word)
    }
}

pub(super) fn partitions(indexes: &str) -> Vec<TopicPartition> {
    indexes
        .split(',')
        .filter(|index| !index.is_empty() && *index != "-")
        .map(partition)
        .collect()
}

pub(super) fn epoch(word: &str) -> GroupEpoch {
    GroupEpoch(number(word) as i32)
}

fn group() -> GroupId {
    "g".into()
}

/// The group of a member: `h` for `v1`, otherwise `g`.
fn group_of(member: &str) -> GroupId {
    if member.starts_with('v') { "h".into() } else { group() }
}

impl Interpreter {
    /// Interprets a line about the leader of the offsets topic.
    pub fn coordinator(&mut self, node: NodeId, action: &str, words: &[&str]) {
        match action {
            "coordinates" | "loads" => {
                self.lead_offsets(node, words);
                let (partition, leader_epoch) = (OFFSETS, self.coordinator.1);
                let loading = trace::CoordinatorLoading {
                    partition,
                    leader_epoch,
                };
                self.event(node, Event::CoordinatorLoading(loading));
                if action == "coordinates" {
                    self.loaded(node, None);
                }
            }
            "loaded" => self.loaded(node, words.first().map(|digest| number(digest) as u64)),
            _ => self.event(
                node,
                Event::CoordinatorUnloaded(trace::CoordinatorUnloaded {
                    partition: OFFSETS,
                    leader_epoch: self.coordinator.1,
                }),
            ),
        }
    }

    fn lead_offsets(&mut self, node: NodeId, words: &[&str]) {
        let replicas = match words.contains(&"alone") {
            true => vec![node],
            false => BROKERS.to_vec(),
        };
        if self.coordinator.1 == LeaderEpoch(-1) {
            self.create(TopicName::CONSUMER_OFFSETS, OFFSETS.topic);
        }
        let leader_epoch = LeaderEpoch(self.coordinator.1.0 + 1);
        self.coordinator = (node, leader_epoch);
        let partition_epoch = PartitionEpoch(leader_epoch.0);
        let state = Event::PartitionChanged(trace::PartitionChanged {
            elr: Box::default(),
            offset: self.next_metadata(),
            partition: OFFSETS,
            replicas: replicas.clone(),
            isr: replicas.clone(),
            leader: Some(node),
            leader_epoch,
            partition_epoch,
        });
        self.event(NodeId(9), state);
        for broker in BROKERS {
            let end = self.end_of(broker, OFFSETS);
            let event = if broker == node {
                Event::BecameLeader(trace::BecameLeader {
                    partition: OFFSETS,
                    leader_epoch,
                    partition_epoch,
                    epoch_start_offset: end,
                    high_watermark: end,
                    isr: replicas.clone(),
                    log: self.log_state(broker, OFFSETS, Some(leader_epoch)),
                })
            } else {
                Event::BecameFollower(trace::BecameFollower {
                    partition: OFFSETS,
                    leader: Some(node),
                    leader_epoch,
                    log_end_offset: end,
                    high_watermark: Offset::ZERO,
                    log: self.log_state(broker, OFFSETS, None),
                })
            };
            self.event(broker, event);
            let to = self.end_of(node, OFFSETS);
            if self.end_of(broker, OFFSETS) > to {
                self.log(broker, OFFSETS).retain(|batch| batch.next_offset() <= to);
                let cut = Event::Truncated(trace::Truncated {
                    partition: OFFSETS,
                    to,
                    leader_epoch,
                    cause: TruncationCause::DivergingEpoch,
                });
                self.event(broker, cut);
            }
        }
    }

    fn loaded(&mut self, node: NodeId, digest: Option<u64>) {
        let mut read = Compacted::default();
        for batch in self.log(node, OFFSETS) {
            read.apply(batch).expect("well formed");
        }
        let loaded = Event::CoordinatorLoaded(trace::CoordinatorLoaded {
            partition: OFFSETS,
            leader_epoch: self.coordinator.1,
            end: self.end_of(node, OFFSETS),
            digest: digest.unwrap_or_else(|| read.digest()),
        });
        self.event(node, loaded);
    }

    /// Interprets a line about the group or one of its members.
    pub fn group(&mut self, first: &str, words: &[&str]) {
        let (coordinator, _) = self.coordinator;
        match first {
            "group" => {
                let state = match words[0] {
                    "Empty" => GroupState::Empty,
                    "PreparingRebalance" => GroupState::PreparingRebalance,
                    "CompletingRebalance" => GroupState::CompletingRebalance,
                    "Assigning" => GroupState::Assigning,
                    "Reconciling" => GroupState::Reconciling,
                    "Stable" => GroupState::Stable,
                    other => panic!("no state {other}"),
                };
                let members = words.get(2).map_or(0, |count| number(count) as u32);
                let changed = Event::GroupChanged(trace::GroupChanged {
                    group: group(),
                    state,
                    epoch: epoch(words[1]),
                    members,
                });
                self.event(coordinator, changed);
            }
            "member" => {
                self.member_epochs.insert(words[0].into(), epoch(words[1]));
                let changed = Event::MemberChanged(trace::MemberChanged {
                    group: group_of(words[0]),
                    member: words[0].into(),
                    instance: option(words, "as").map(Into::into),
                    epoch: epoch(words[1]),
                    assigned: partitions(words.get(2).unwrap_or(&"")),
                    revoking: option(words, "releasing").map_or(Vec::new(), partitions),
                });
                self.event(option(words, "by").map_or(coordinator, node), changed);
            }
            "remove" => {
                let cause = match words[1] {
                    "Left" => RemovalCause::Left,
                    "SessionTimeout" => RemovalCause::SessionTimeout,
                    "Replaced" => RemovalCause::Replaced,
                    "RebalanceTimeout" => RemovalCause::RebalanceTimeout,
                    other => panic!("no cause {other}"),
                };
                let removed = Event::MemberRemoved(trace::MemberRemoved {
                    group: group_of(words[0]),
                    member: words[0].into(),
                    cause,
                });
                self.event(option(words, "by").map_or(coordinator, node), removed);
            }
            "expire" => {
                self.offsets_append(&[words[0]]);
                let event = trace::OffsetExpired {
                    group: group(),
                    partition: partition(words[0]),
                };
                self.event(coordinator, Event::OffsetExpired(event));
            }
            "drop" => {
                self.offsets_append(&[words[0]]);
                let event = trace::OffsetDeleted {
                    group: group(),
                    partition: partition(words[0]),
                    is_requested: false,
                };
                self.event(coordinator, Event::OffsetDeleted(event));
            }
            worker => self.worker(worker, words[0], &words[1..]),
        }
    }

    /// The newest epoch that a coordinator has reported for a member.
    fn epoch_of(&self, member: &MemberId) -> GroupEpoch {
        self.member_epochs.get(member).copied().unwrap_or(GroupEpoch(1))
    }

    fn worker(&mut self, name: &str, action: &str, words: &[&str]) {
        let first = if name.starts_with('v') { 320 } else { 300 };
        let worker = NodeId(first + node(&name[1..]).0);
        let member: MemberId = name.into();
        let (coordinator, _) = self.coordinator;
        let moved = |from: Option<&str>, to: &str, cause| {
            Event::PositionReset(trace::PositionReset {
                partition: partition(words[0]),
                from: from.map(offset),
                to: offset(to),
                cause,
                leader_epoch: None,
            })
        };
        match action {
            "owns" => {
                let assigned = Event::PartitionsAssigned(trace::PartitionsAssigned {
                    group: group_of(name),
                    member,
                    epoch: words
                        .get(1)
                        .map_or_else(|| self.epoch_of(&name.into()), |word| epoch(word)),
                    partitions: partitions(words[0]),
                });
                self.event(worker, assigned);
            }
            "gives" => {
                let revoked = Event::PartitionsRevoked(trace::PartitionsRevoked {
                    group: group_of(name),
                    member,
                    epoch: GroupEpoch(1),
                    partitions: partitions(words[0]),
                });
                self.event(worker, revoked);
            }
            "loses" => {
                let lost = Event::PartitionsLost(trace::PartitionsLost {
                    group: group_of(name),
                    member,
                    partitions: partitions(words[0]),
                });
                self.event(worker, lost);
            }
            "fetched" => {
                let position = (words[1] != "-").then(|| offset(words[1]));
                let fetched = Event::OffsetsFetched(trace::OffsetsFetched {
                    group: group_of(name),
                    client: worker,
                    partitions: vec![(partition(words[0]), position)],
                    read_at: Offset::ZERO,
                });
                let teller = option(words, "by").map_or(coordinator, node);
                self.event(teller, fetched);
            }
            "at" => self.event(worker, moved(None, words[1], ResetCause::Committed)),
            "begins" => self.event(worker, moved(None, words[1], ResetCause::NoPosition)),
            "thrown" => self.event(worker, moved(Some(words[1]), words[2], ResetCause::OutOfRange)),
            "seeks" => {
                let (partition, to) = (partition(words[0]), offset(words[1]));
                self.entry(worker, What::SeekInvoked(SeekInvoked { partition, to }));
            }
            "stuck" => {
                let failure = ConsumerFailure::NoPosition(partition(words[0]));
                self.entry(worker, What::ConsumerFailed(failure));
            }
            "unseated" => {
                let failure = ConsumerFailure::JoinRejected(
                    group_of(name),
                    match words[0] {
                        "FencedInstanceId" => ErrorCode::FencedInstanceId,
                        "UnreleasedInstanceId" => ErrorCode::UnreleasedInstanceId,
                        "GroupIdNotFound" => ErrorCode::GroupIdNotFound,
                        "GroupMaxSizeReached" => ErrorCode::GroupMaxSizeReached,
                        other => panic!("{other} throws nobody out"),
                    },
                );
                self.entry(worker, What::ConsumerFailed(failure));
            }
            "moves" => self.event(worker, moved(Some(words[1]), words[2], ResetCause::Seek)),
            "joins" => {
                self.worker(name, "owns", &words[..1]);
                self.worker(name, "fetched", words);
                let action = if words[1] == "-" { "begins" } else { "at" };
                let to = if words[1] == "-" { "0" } else { words[1] };
                self.worker(name, action, &[words[0], to]);
            }
            "polls" => {
                let polled: Vec<PolledRecord> = words.iter().map(|item| self.polled(item)).collect();
                self.entry(worker, What::Polled(polled));
            }
            "does" => {
                for item in words {
                    self.worker(name, "works", &[item]);
                    self.worker(name, "done", &[item]);
                }
            }
            "works" => {
                let processing = processing(name, words);
                self.entry(worker, What::ProcessBegun(processing));
            }
            "done" | "drops" | "again" | "retried" | "buried" => {
                let outcome = match action {
                    "done" => ProcessOutcome::Processed,
                    "retried" => ProcessOutcome::Retried(uid(words[1])),
                    "buried" => ProcessOutcome::DeadLettered(uid(words[1])),
                    "drops" => ProcessOutcome::Skipped,
                    _ => ProcessOutcome::WillRetry,
                };
                let processing = processing(name, words);
                self.entry(worker, What::ProcessEnded(ProcessEnded { processing, outcome }));
            }
            "copies" => self.copies(NodeId(worker.0 + 10), words),
            "copied" => {
                let (copy, at) = words[0].split_once('@').expect("`x@0`");
                let to = if words.contains(&"dead") { "d" } else { "r" };
                self.keep(to, copy);
                let ok = What::SendsOk(SendsOk {
                    uids: vec![uid(copy)],
                    partition: partition(to),
                    base_offset: Some(offset(at)),
                    acks: Acks::All,
                });
                self.entry(NodeId(worker.0 + 10), ok);
            }
            "forwards" => {
                let (copy, _) = words[1].split_once('@').expect("`x@0`");
                self.worker(name, "works", &words[..1]);
                self.worker(name, "copies", &[copy, words[0], "1"]);
                self.worker(name, "copied", &words[1..]);
                self.worker(name, "retried", &[words[0], copy]);
            }
            "asks" => {
                let offsets = vec![(partition(words[0]), offset(words[1]))];
                let group = group_of(name);
                self.entry(worker, What::CommitInvoked(CommitInvoked { group, offsets }));
            }
            "answered" => {
                let error = match words.get(2) {
                    Some(&"NotCoordinator") => ErrorCode::NotCoordinator,
                    Some(&"IllegalGeneration") => ErrorCode::IllegalGeneration,
                    Some(&"UnknownTopicOrPartition") => ErrorCode::UnknownTopicOrPartition,
                    _ => ErrorCode::None,
                };
                let ended = What::CommitEnded(CommitEnded {
                    group: group_of(name),
                    offsets: vec![(partition(words[0]), offset(words[1]))],
                    error,
                });
                self.entry(worker, ended);
            }
            "taken" => {
                let at = (OFFSETS, self.end_of(coordinator, OFFSETS));
                if option(words, "is") != Some("uncommitted") {
                    self.offsets_append(&words[..2]);
                } else {
                    self.offsets_write(&words[..2]);
                }
                let taken = Event::OffsetCommitted(trace::OffsetCommitted {
                    group: group_of(name),
                    member: (words[2] != "-1").then_some(member),
                    epoch: epoch(words[2]),
                    partition: partition(words[0]),
                    offset: offset(words[1]),
                    at,
                });
                self.event(coordinator, taken);
            }
            "beats" => {
                let taken = Event::HeartbeatTaken(trace::HeartbeatTaken {
                    group: group_of(name),
                    member,
                    epoch: epoch(words[0]),
                });
                self.event(coordinator, taken);
            }
            "fenced" => {
                let owned = |items: &&str| items.split(',').map(partition).collect();
                let fenced = Event::HeartbeatRefused(trace::HeartbeatRefused {
                    group: group_of(name),
                    member,
                    epoch: epoch(words[0]),
                    owned: words.get(1).map(owned),
                    error: ErrorCode::FencedMemberEpoch,
                });
                self.event(coordinator, fenced);
            }
            "refused" => {
                let refused = Event::CommitRefused(trace::CommitRefused {
                    group: group_of(name),
                    member: Some(member),
                    epoch: epoch(words[0]),
                    error: match words[1] {
                        "UnknownMemberId" => ErrorCode::UnknownMemberId,
                        _ => ErrorCode::RebalanceInProgress,
                    },
                });
                self.event(coordinator, refused);
            }
            "commits" => {
                for action in ["asks", "taken", "answered"] {
                    self.worker(name, action, words);
                }
            }
            other => panic!("no worker {other}"),
        }
    }

    fn copies(&mut self, producer: NodeId, words: &[&str]) {
        let (read, at) = words[1].split_once('@').expect("`a@0`");
        let (from, at) = split_location(at);
        let dead_letter = words.contains(&"dead");
        let (_, value) = content(words[0]);
        let hop = Hop {
            origin: uid(option(words, "of").unwrap_or(read)),
            from: (partition(from), offset(at)),
            attempts: number(words[2]) as u32,
            not_before: option(words, "after").map(|after| SimTime(number(after) as u64 * 1_000_000_000)),
            dead_letter,
        };
        let record = SentRecord {
            uid: uid(words[0]),
            topic: if dead_letter { "dead" } else { "retry" }.into(),
            key: None,
            value: None,
            fingerprint: fingerprint(None, Some(&value), &[]),
            payload: u32::from(words.contains(&"other")),
            hop: Some(Box::new(hop)),
            is_probe: false,
            transaction: None,
        };
        self.entry(producer, What::SendInvoked(record));
    }

    /// Commits a record in a partition whose only replica is on broker 1.
    pub fn keep(&mut self, to: &str, name: &str) {
        let partition = partition(to);
        let node = NodeId(1);
        let leader_epoch = LeaderEpoch(0);
        if self.log(node, partition).is_empty() {
            if matches!(to, "r" | "d") {
                self.create(if to == "r" { "retry" } else { "dead" }, partition.topic);
            }
            self.lead_alone(node, partition, leader_epoch, Offset::ZERO);
        }
        let from = Offset(self.log(node, partition).len() as i64);
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(0), None, Some(&content(name).1), &[]);
        self.append(
            node,
            partition,
            ReplicaRole::Leader,
            builder.build().stamped(from, leader_epoch),
        );
        let moved = Event::HighWatermarkChanged(trace::HighWatermarkChanged {
            partition,
            role: ReplicaRole::Leader,
            leader_epoch,
            from,
            to: from.next(),
        });
        self.event(node, moved);
    }

    /// A broker recovers what is left of the offsets topic, or recovers `retry` and leads it again.
    pub fn regain(&mut self, node: NodeId, words: &[&str]) {
        let [index, below] = words else {
            return self.recover(node, OFFSETS, words);
        };
        let partition = partition(index);
        self.recover(node, partition, &[below]);
        self.lead_alone(node, partition, LeaderEpoch(1), offset(below));
    }

    /// A broker is elected as the only replica of a partition, and begins to lead it at `end`.
    fn lead_alone(&mut self, node: NodeId, partition: TopicPartition, leader_epoch: LeaderEpoch, end: Offset) {
        let partition_epoch = PartitionEpoch(leader_epoch.0);
        let state = Event::PartitionChanged(trace::PartitionChanged {
            elr: Box::default(),
            offset: self.next_metadata(),
            partition,
            replicas: vec![node],
            isr: vec![node],
            leader: Some(node),
            leader_epoch,
            partition_epoch,
        });
        self.event(NodeId(9), state);
        let leads = Event::BecameLeader(trace::BecameLeader {
            partition,
            leader_epoch,
            partition_epoch,
            epoch_start_offset: end,
            high_watermark: end,
            isr: vec![node],
            log: self.log_state(node, partition, Some(leader_epoch)),
        });
        self.event(node, leads);
    }

    /// The coordinator writes to its log.
    fn offsets_write(&mut self, words: &[&str]) {
        let (leader, epoch) = self.coordinator;
        let mut builder = BatchBuilder::new();
        let value = words.join(" ");
        builder.push(Timestamp(0), Some(words[0].as_bytes()), Some(value.as_bytes()), &[]);
        let batch = builder.build().stamped(self.end_of(leader, OFFSETS), epoch);
        self.append(leader, OFFSETS, ReplicaRole::Leader, batch);
    }

    /// The coordinator writes to its log, and the write is committed.
    fn offsets_append(&mut self, words: &[&str]) {
        let (leader, leader_epoch) = self.coordinator;
        let from = self.end_of(leader, OFFSETS);
        self.offsets_write(words);
        let to = self.end_of(leader, OFFSETS);
        let others = BROKERS.into_iter().filter(|broker| *broker != leader);
        for follower in others.clone() {
            self.copy(follower, leader, OFFSETS);
            let fetched = Event::FollowerFetched(trace::FollowerFetched {
                partition: OFFSETS,
                follower,
                broker_epoch: None,
                leader_epoch,
                fetched_in: Some(leader_epoch),
                fetch_offset: to,
            });
            self.event(leader, fetched);
        }
        let moved = Event::HighWatermarkChanged(trace::HighWatermarkChanged {
            partition: OFFSETS,
            role: ReplicaRole::Leader,
            leader_epoch,
            from,
            to,
        });
        self.event(leader, moved);
    }
}

/// Parses a record such as `a@0`, or `a@r0` in `retry`, followed by an optional attempt number.
fn processing(worker: &str, words: &[&str]) -> Processing {
    let (name, at) = words[0].split_once('@').expect("`a@0`");
    let (of, at) = split_location(at);
    Processing {
        group: Some(group_of(worker)),
        partition: partition(of),
        offset: offset(at),
        uid: Some(content(name).0),
        attempt: words.get(1).and_then(|attempt| attempt.parse().ok()).unwrap_or(1),
    }
}
