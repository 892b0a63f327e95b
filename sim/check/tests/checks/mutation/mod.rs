//! Mutation tests: each field of a correct history is changed in turn, and some check must notice unless the result is
//! also correct.

mod groups;
mod replication;
mod transactions;
mod trials;

use broker_core::disk::DiskError;
use broker_core::protocol::{Acks, BatchBuilder, ErrorCode, OffsetSpec, RecordBatch};
use broker_core::sorted::SortedSet;
use broker_core::trace::*;
use broker_core::types::{
    BrokerEpoch, GroupEpoch, GroupId, GroupInstanceId, LeaderEpoch, MemberId, NodeId, Offset, PartitionEpoch,
    ProducerEpoch, ProducerId, Sequence, Timestamp, TopicId, TopicName, TopicPartition,
};
use sim_check::Finish;
use sim_events::checks::Findings;
use sim_events::history::{
    CommitEnded, CommitInvoked, Paused, PolledRecord, ProcessEnded, ProcessOutcome, Processing, SeekInvoked,
    SeekToInvoked, SendFailed, SendUnknown, SendsOk, SentRecord, Uid, What,
};

use super::script::{Contract, Step, steps, watch};

/// The mutations that leave a history correct, each as a name prefix and a reason. In names, `+` and `-` mean the next
/// larger and smaller value, and `~` a different value.
type Harmless = &'static [(&'static str, &'static str)];

/// Produces mutated copies of a value, each with the suffix that names the mutation.
trait Vary: Sized {
    fn varied(&self) -> Vec<(&'static str, Self)>;
}

macro_rules! vary_number {
    ($($number:ty),*) => {
        $(impl Vary for $number {
            fn varied(&self) -> Vec<(&'static str, Self)> {
                vec![("+", Self(self.0 + 1)), ("-", Self(self.0.wrapping_sub(1)))]
            }
        })*
    };
}

macro_rules! vary_other {
    ($($kind:ty: $old:pat => $other:expr),* $(,)?) => {
        $(impl Vary for $kind {
            fn varied(&self) -> Vec<(&'static str, Self)> {
                let $old = self;
                vec![("~", $other)]
            }
        })*
    };
}

vary_number!(
    Offset,
    LeaderEpoch,
    PartitionEpoch,
    BrokerEpoch,
    GroupEpoch,
    ProducerId,
    ProducerEpoch,
    Sequence
);
vary_other!(
    NodeId: old => NodeId(if old.0 == 3 { 1 } else { old.0 + 1 }),
    TopicPartition: old => TopicPartition::new(old.topic, old.partition.0 + 1),
    TopicId: old => TopicId(old.0 + 1),
    TopicName: _ => "payments".into(),
    ReplicaRole: old => if *old == ReplicaRole::Leader { ReplicaRole::Follower } else { ReplicaRole::Leader },
    TruncationCause: _ => TruncationCause::OutOfRange,
    QuorumRole: old => if *old == QuorumRole::Leader { QuorumRole::Follower } else { QuorumRole::Leader },
    Acks: old => if *old == Acks::All { Acks::Leader } else { Acks::All },
    ErrorCode: _ => ErrorCode::RequestTimedOut,
    Uid: old => Uid(old.0 + 1),
    GroupState: old => if *old == GroupState::Stable { GroupState::Empty } else { GroupState::Stable },
    MemberId: old => if *old == MemberId::from("w1") { "w2".into() } else { "w1".into() },
    GroupId: _ => "other".into(),
    Timestamp: old => Timestamp(old.0 - 60_000),
    OffsetSpec: old => if *old == OffsetSpec::Earliest { OffsetSpec::Latest } else { OffsetSpec::Earliest },
    StartCause: old => if *old == StartCause::Age { StartCause::Size } else { StartCause::Age },
    ResetCause: old => if *old == ResetCause::OutOfRange { ResetCause::NoPosition } else { ResetCause::OutOfRange },
    DiskError: old => if *old == DiskError::Io { DiskError::NoSpace } else { DiskError::Io },
    Vec<FoundSegment>: _ => Vec::new(),
    GroupInstanceId: _ => "other".into(),
    RemovalCause: old => if *old == RemovalCause::Left { RemovalCause::SessionTimeout } else { RemovalCause::Left },
    ProcessOutcome: old => if *old == ProcessOutcome::Processed { ProcessOutcome::Skipped } else { ProcessOutcome::Processed },
    u64: old => old + 1,
    bool: old => !old,
    Box<LogState>: _ => Box::new(LogState { epochs: Vec::new(), producers: Vec::new() }),
    LogState: _ => LogState { epochs: Vec::new(), producers: Vec::new() },
);

impl Vary for u32 {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        vec![("+", self + 1), ("-", self.saturating_sub(1))]
    }
}

impl<T: Vary> Vary for Option<T> {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        let Some(value) = self else { return Vec::new() };
        value
            .varied()
            .into_iter()
            .map(|(suffix, value)| (suffix, Some(value)))
            .collect()
    }
}

impl Vary for (Offset, Offset) {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        vec![
            ("+", (self.0.next(), self.1.next())),
            ("-", (self.0.plus(-1), self.1.plus(-1))),
        ]
    }
}

impl Vary for Vec<NodeId> {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        let Some((_, fewer)) = self.split_last() else {
            return vec![("~", vec![NodeId(4)])];
        };
        let (fewer, other) = (fewer.to_vec(), [&[NodeId(4)], &self[1..]].concat());
        vec![("~", fewer), ("~", other)]
    }
}

impl Vary for (TopicPartition, Offset) {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        let offsets = self
            .1
            .varied()
            .into_iter()
            .map(|(suffix, offset)| (suffix, (self.0, offset)));
        let partitions = self
            .0
            .varied()
            .into_iter()
            .map(|(suffix, partition)| (suffix, (partition, self.1)));
        offsets.chain(partitions).collect()
    }
}

impl Vary for (TopicPartition, Option<Offset>) {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        let offset = self.1.map_or(vec![("+", Some(Offset(1)))], |offset| {
            let varied = offset.varied().into_iter();
            varied
                .map(|(suffix, offset)| (suffix, Some(offset)))
                .chain([("~", None)])
                .collect()
        });
        offset
            .into_iter()
            .map(|(suffix, offset)| (suffix, (self.0, offset)))
            .collect()
    }
}

impl Vary for Vec<(TopicPartition, Option<Offset>)> {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        one_varied(self)
    }
}

impl Vary for Vec<(TopicPartition, Offset)> {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        one_varied(self)
    }
}

/// Every copy of `all` in which exactly one element is mutated.
fn one_varied<T: Vary + Clone>(all: &[T]) -> Vec<(&'static str, Vec<T>)> {
    let each = all.iter().enumerate().flat_map(|(index, element)| {
        element.varied().into_iter().map(move |(suffix, element)| {
            let mut other = all.to_vec();
            other[index] = element;
            (suffix, other)
        })
    });
    each.collect()
}

impl Vary for Vec<TopicPartition> {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        let Some(last) = self.last() else { return Vec::new() };
        let fewer = self[..self.len() - 1].to_vec();
        let more = [&self[..], &[TopicPartition::new(last.topic, last.partition.0 + 1)]].concat();
        vec![("-", fewer), ("+", more)]
    }
}

impl Vary for Box<[NodeId]> {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        vec![("+", [&self[..], &[NodeId(4)]].concat().into())]
    }
}

impl Vary for Vec<Uid> {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        one_varied(self)
    }
}

impl Vary for Processing {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        let mut out = Vec::new();
        for (_, partition) in self.partition.varied() {
            out.push((
                ".partition~",
                Processing {
                    partition,
                    ..self.clone()
                },
            ));
        }
        for (_, offset) in self.offset.varied() {
            out.push((".offset", Processing { offset, ..self.clone() }));
        }
        for (_, uid) in self.uid.varied() {
            out.push((".uid~", Processing { uid, ..self.clone() }));
        }
        for (_, attempt) in self.attempt.varied() {
            out.push((
                ".attempt",
                Processing {
                    attempt,
                    ..self.clone()
                },
            ));
        }
        out
    }
}

impl Vary for RecordBatch {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        let mut other = BatchBuilder::new();
        for record in self.views().map_while(Result::ok) {
            other.push(
                Timestamp(1),
                None,
                Some(&[record.value.unwrap_or(&[]), b"?"].concat()),
                &[],
            );
        }
        if other.is_empty() {
            return Vec::new();
        }
        let (base, epoch) = (self.base_offset(), self.leader_epoch());
        vec![
            (".base+", self.stamped(base.next(), epoch)),
            (".epoch+", self.stamped(base, LeaderEpoch(epoch.0 + 1))),
            (".epoch-", self.stamped(base, LeaderEpoch(epoch.0 - 1))),
            (".records~", other.build().stamped(base, epoch)),
        ]
    }
}

impl Vary for Vec<RecordBatch> {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        let Some(last) = self.last() else { return Vec::new() };
        let rest = &self[..self.len() - 1];
        let others = last
            .varied()
            .into_iter()
            .map(|(_, other)| ("~", [rest, &[other]].concat()));
        others.chain([("-", rest.to_vec())]).collect()
    }
}

impl Vary for Vec<PolledRecord> {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        let mut out = Vec::new();
        for index in 0..self.len() {
            let record = self[index];
            let with = |changed: PolledRecord| {
                let mut all = self.clone();
                all[index] = changed;
                all
            };
            for (_, partition) in record.partition.varied() {
                out.push((".partition~", with(PolledRecord { partition, ..record })));
            }
            for (_, offset) in record.offset.varied() {
                out.push((".offset", with(PolledRecord { offset, ..record })));
            }
            for (_, leader_epoch) in record.leader_epoch.varied() {
                out.push((".leader_epoch", with(PolledRecord { leader_epoch, ..record })));
            }
            for (_, uid) in record.uid.varied() {
                out.push((".uid~", with(PolledRecord { uid, ..record })));
            }
            out.push((
                ".fingerprint~",
                with(PolledRecord {
                    fingerprint: !record.fingerprint,
                    ..record
                }),
            ));
        }
        for index in 1..self.len() {
            let mut swapped = self.clone();
            swapped.swap(index - 1, index);
            out.push((".order", swapped));
            let mut shorter = self.clone();
            shorter.remove(index - 1);
            out.push((".len", shorter));
        }
        out
    }
}

/// Every mutation of every listed field of an enum's variants.
macro_rules! changes {
    ($of:expr, $kind:ident { $($variant:ident { $($field:ident),* }),* $(,)? }) => {{
        let mut out: Vec<(String, $kind)> = Vec::new();
        match $of {
            $($kind::$variant($variant { $($field,)* .. }) => {
                $(for (word, value) in $field.varied() {
                    let mut copy = $of.clone();
                    if let $kind::$variant($variant { $field, .. }) = &mut copy {
                        *$field = value;
                    }
                    let name = concat!(stringify!($variant), ".", stringify!($field));
                    out.push((format!("{name}{word}"), copy));
                })*
            })*
            _ => {}
        }
        out
    }};
}

fn of_event(event: &Event) -> Vec<(String, Event)> {
    changes!(event, Event {
        LogRecovered { partition, batches, cut_bytes },
        Appended { partition, role, batch },
        LogStartRaised { partition, from, to },
        Truncated { partition, to, leader_epoch, cause },
        Flushed { partition, end },
        BecameLeader { partition, leader_epoch, partition_epoch, epoch_start_offset, high_watermark, isr },
        BecameFollower { partition, leader, leader_epoch, log_end_offset, high_watermark },
        HighWatermarkChanged { partition, role, leader_epoch, from, to },
        FollowerFetched { partition, follower, broker_epoch, leader_epoch, fetched_in, fetch_offset },
        IsrProposed { partition, leader_epoch, partition_epoch, isr, maximal_isr },
        IsrChanged { partition, leader_epoch, partition_epoch, isr },
        ProduceAnswered { partition, acks, error, offsets, leader_epoch, high_watermark, isr_at_append },
        FetchServed { partition, from, to, high_watermark },
        OffsetListed { partition, offset, leader_epoch },
        RecordsDeleted { partition, low_watermark },
        QuorumRoleChanged { role, epoch, leader },
        VoteStored { epoch, voted_for },
        VoteGranted { epoch, candidate },
        MetadataApplied { end, digest },
        TopicCreated { offset, name, topic },
        TopicDeleted { offset, topic },
        PartitionChanged { offset, partition, replicas, isr, leader, leader_epoch, partition_epoch, elr },
        PositionReset { partition, from, to },
        CoordinatorLoading { partition, leader_epoch },
        CoordinatorLoaded { partition, leader_epoch, end, digest },
        CoordinatorUnloaded { partition, leader_epoch },
        GroupChanged { state, epoch, members },
        MemberChanged { member, instance, epoch, assigned, revoking },
        MemberRemoved { member, cause },
        HeartbeatTaken { member, epoch },
        OffsetCommitted { member, epoch, partition, offset, at },
        OffsetsFetched { client, partitions },
        OffsetExpired { partition },
        OffsetDeleted { partition },
        PartitionsAssigned { member, epoch, partitions },
        PartitionsRevoked { member, epoch, partitions },
        PartitionsLost { member, partitions },
        TransactionalIdExpired { coordinator_epoch, at },
        TransactionsLoaded { partition, coordinator_epoch, end, entries },
        TxnOffsetApplied { group, partition, offset, producer_id, at },
        LastStableOffsetChanged { last_stable_offset },
    })
}

/// Like `of_event`, for the events and fields that only occur in full trials.
fn of_event_in_trial(event: &Event) -> Vec<(String, Event)> {
    changes!(event, Event {
        LogRecovered { log_start_offset, log_end_offset, files },
        LogStartRaised { cause },
        SegmentBegun { partition, role, base_offset },
        SegmentCleaned { partition, batches },
        LogCleaned { partition, end },
        LogStateRebuilt { partition, log },
        LogWentOffline { partition, error },
        BecameLeader { log },
        BecameFollower { log },
        IsrProposalRejected { partition, error },
        ProduceAnswered { min_insync_replicas },
        FetchServed { reader, leader_epoch },
        OffsetListed { spec, timestamp },
        PositionReset { cause, leader_epoch },
        VoteRecovered { epoch, voted_for },
        BrokerChanged { offset, broker, broker_epoch, fenced },
        GroupChanged { group },
        MemberChanged { group },
        MemberRemoved { group },
        ShareMemberChanged { group, member, epoch },
        ShareMemberRemoved { group, member, cause },
        ShareSessionClosed { group, member },
        HeartbeatTaken { group },
        HeartbeatRefused { group, member, epoch, owned, error },
        OffsetCommitted { group },
        CommitRefused { group, member, epoch, error },
        OffsetsFetched { group },
        OffsetExpired { group },
        OffsetDeleted { group },
        PartitionsAssigned { group },
        PartitionsRevoked { group },
        PartitionsLost { group },
        ProducerIdAssigned { producer_id, producer_epoch },
        BatchSent { partition, to, attempt, base_sequence, records },
        BatchCompleted { partition, error, base_offset, attempts },
    })
}

fn of_line(what: &What) -> Vec<(String, What)> {
    let mut out = match what {
        What::SendInvoked(sent) => {
            let with = |name: &str, sent: SentRecord| (format!("SendInvoked.{name}~"), What::SendInvoked(sent));
            vec![
                with(
                    "uid",
                    SentRecord {
                        uid: Uid(sent.uid.0 + 100),
                        ..sent.clone()
                    },
                ),
                with(
                    "topic",
                    SentRecord {
                        topic: "payments".into(),
                        ..sent.clone()
                    },
                ),
                with(
                    "fingerprint",
                    SentRecord {
                        fingerprint: !sent.fingerprint,
                        ..sent.clone()
                    },
                ),
            ]
        }
        What::Polled(records) => {
            let varied = records.varied().into_iter();
            varied
                .map(|(suffix, records)| (format!("Polled{suffix}"), What::Polled(records)))
                .collect()
        }
        What::ProcessBegun(processing) => {
            let varied = processing.varied().into_iter();
            varied
                .map(|(suffix, processing)| (format!("ProcessBegun{suffix}"), What::ProcessBegun(processing)))
                .collect()
        }
        _ => Vec::new(),
    };
    out.extend(changes!(what, What {
        SendsOk { uids, partition, base_offset, acks },
        SendFailed { uid },
        SendUnknown { uid },
        ProcessEnded { processing, outcome },
        CommitInvoked { offsets },
        CommitEnded { offsets, error },
        SeekInvoked { partition, to },
        SeekToInvoked { partition },
        Paused { partition, is_paused },
    }));
    out
}

fn mutants(step: &Step) -> Vec<(String, Step)> {
    match step {
        Step::Event(node, event) => {
            let name = format!("{event:?}");
            let name = name.split('(').next().expect("a name");
            let elsewhere = node.varied().into_iter();
            let elsewhere =
                elsewhere.map(|(suffix, node)| (format!("{name}.node{suffix}"), Step::Event(node, event.clone())));
            let changed = of_event(event)
                .into_iter()
                .chain(transactions::of_event(event))
                .map(|(change, event)| (change, Step::Event(*node, event)));
            changed.chain(elsewhere).collect()
        }
        Step::Line(process, what) => of_line(what)
            .into_iter()
            .map(|(change, what)| (change, Step::Line(*process, what)))
            .collect(),
        _ => Vec::new(),
    }
}

/// Mutates one field of the history at a time, in the events and entries whose names `is_selected` accepts. Returns how
/// many mutations were noticed. Fails if an unnoticed mutation is not listed in `as_good`, or if a listed one is always
/// noticed.
fn hunt(history: &str, contract: Contract, is_selected: fn(&str) -> bool, as_good: Harmless) -> usize {
    let good = steps(history, contract);
    let judge = |history: &[Step]| {
        let end = Finish {
            settled: true,
            cut_off: None,
            logs: &SortedSet::new(),
        };
        watch(history, contract).finish(end).findings
    };
    hunt_in(&good, judge, is_selected, as_good)
}

/// Like `hunt`, for arbitrary steps, whose findings `judge` computes.
fn hunt_in(
    good: &[Step],
    judge: impl Fn(&[Step]) -> Findings,
    is_selected: fn(&str) -> bool,
    as_good: Harmless,
) -> usize {
    let of_good = judge(good);
    assert!(of_good.kept().is_empty(), "the history is good: {:#?}", of_good.kept());
    let notices = |history: &[Step]| !judge(history).is_clean();
    let (mut caught, mut missed) = (0, Vec::new());
    let mut needed = vec![false; as_good.len()];
    for (index, step) in good.iter().enumerate() {
        let meant = mutants(step).into_iter().filter(|(change, _)| is_selected(change));
        for (change, mutant) in meant {
            let mut history = good.to_vec();
            history[index] = mutant;
            if notices(&history) {
                caught += 1;
                continue;
            }
            match as_good.iter().position(|(as_good, _)| change.starts_with(as_good)) {
                Some(reason) => needed[reason] = true,
                None => missed.push(format!("step {}: {change} of {step:?}", index + 1)),
            }
        }
    }
    assert!(missed.is_empty(), "{} caught, missed:\n{}", caught, missed.join("\n"));
    let idle: Vec<&str> = as_good
        .iter()
        .zip(needed)
        .filter(|(_, needed)| !needed)
        .map(|((name, _), _)| *name)
        .collect();
    assert!(idle.is_empty(), "no such change goes unnoticed any more: {idle:?}");
    caught
}
