//! Coverage: the kinds of facts and error codes that trials reach, and their order. No check can test what no trial
//! reaches.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

use broker_core::config::{QuotaKind, ThrottleSide};
use broker_core::protocol::{ApiKey, ErrorCode, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{
    Branch, Event, GroupState, LogState, QuorumRole, RecordCause, RemovalCause, ReplicaRole, ResetCause,
    SharePartitionChange, SharePartitionChanged, StartCause, TransactionCause, TransactionPhase, TruncationCause,
};
use broker_core::types::NodeId;
use sim_events::history::{At, Effect, Entry, Environment, SimTime, What};

/// `pattern => "what happened",`: the first that fits an event names it.
macro_rules! facts {
    ($($pattern:pat $(if $guard:expr)? => $name:literal,)*) => {
        /// The name of every kind of fact.
        const FACTS: &[&str] = &[$($name,)*];

        fn name(event: &Event) -> &'static str {
            match event { $($pattern $(if $guard)? => $name,)*
                Event::Branch(branch) => branch.text(), }
        }
    };
}

facts! {
    Event::LogRecovered(fact) if fact.cut_bytes > 0 => "recovery cut the end of a log",
    Event::LogRecovered(fact) if fact.log_start_offset == fact.log_end_offset => "an empty log was opened",
    Event::LogRecovered(fact) if fact.files.iter().any(|file| file.known_bytes > 0) => "a log was recovered with its indexes",
    Event::LogRecovered(_) => "a log was recovered whole",
    Event::Appended(fact) if fact.role == ReplicaRole::Leader => "a leader appended records",
    Event::Appended(_) => "a follower appended records",
    Event::SegmentBegun(_) => "a segment was begun",
    Event::SegmentCleaned(_) => "a segment was cleaned",
    Event::LogCleaned(_) => "the cleaner had gone over a log",
    Event::LogStartRaised(fact) if fact.cause == StartCause::Age => "retention deleted by age",
    Event::LogStartRaised(fact) if fact.cause == StartCause::Size => "retention deleted by size",
    Event::LogStartRaised(fact) if fact.cause == StartCause::Request => "a client had records deleted",
    Event::LogStartRaised(_) => "a follower deleted what its leader had deleted",
    Event::Truncated(fact) if fact.cause == TruncationCause::DivergingEpoch => "a follower cut what its leader does not have",
    Event::Truncated(fact) if fact.cause == TruncationCause::OutOfRange => "a follower began its log anew",
    Event::Truncated(_) => "a follower cut its log to the high watermark (only a quirk does)",
    Event::LogStateRebuilt(fact) if has_open_transaction(&fact.log) => "a truncated log had an open transaction",
    Event::LogStateRebuilt(_) => "a log that was cut rebuilt its epochs and producers",
    Event::Flushed(_) => "a log was flushed",
    Event::LogWentOffline(_) => "a log went offline",

    Event::BecameLeader(fact) if has_open_transaction(&fact.log) => "a new leader had an open transaction",
    Event::BecameLeader(_) => "a replica became the leader",
    Event::BecameFollower(fact) if fact.leader.is_none() => "a partition had no leader",
    Event::BecameFollower(fact) if has_open_transaction(&fact.log) => "a new follower had an open transaction",
    Event::BecameFollower(_) => "a replica became a follower",
    Event::HighWatermarkChanged(fact) if fact.to < fact.from => "a high watermark fell",
    Event::HighWatermarkChanged(_) => "a high watermark rose",
    Event::FollowerFetched(_) => "a follower fetched",
    Event::IsrProposed(fact) if fact.isr.len() < fact.maximal_isr.len() => "a leader asked for a smaller ISR",
    Event::IsrProposed(_) => "a leader asked for a larger ISR",
    Event::IsrChanged(_) => "a leader learned of its ISR",
    Event::IsrProposalRejected(_) => "the controller refused an ISR",
    Event::ProduceAnswered(fact) if fact.error.is_ok() => "a leader acknowledged records",
    Event::ProduceAnswered(_) => "a leader refused records",
    Event::FetchServed(_) => "a leader served a reader",
    Event::OffsetListed(_) => "a leader looked up an offset",
    Event::RecordsDeleted(_) => "a client was answered that records are deleted",

    Event::QuorumRoleChanged(fact) if fact.role == QuorumRole::Unattached => "a voter lost its quorum leader",
    Event::QuorumRoleChanged(fact) if fact.role == QuorumRole::Observer => "an observer joined the quorum",
    Event::QuorumRoleChanged(fact) if fact.role == QuorumRole::Follower => "a voter followed a quorum leader",
    Event::QuorumRoleChanged(fact) if fact.role == QuorumRole::Prospective => "a voter asked for pre-votes",
    Event::QuorumRoleChanged(fact) if fact.role == QuorumRole::Candidate => "a voter stood for election",
    Event::QuorumRoleChanged(fact) if fact.role == QuorumRole::Leader => "a voter won an election",
    Event::QuorumRoleChanged(_) => "a quorum leader resigned",
    Event::VoteRecovered(fact) if fact.voted_for.is_some() => "a voter started with a vote that it had given",
    Event::VoteRecovered(_) => "a node started without a vote",
    Event::VoteStored(_) => "a vote was stored",
    Event::VoteGranted(_) => "a vote was granted",
    Event::MetadataApplied(_) => "metadata was applied",
    Event::TopicCreated(_) => "a topic was created",
    Event::TopicConfigured(_) => "a topic's configs were set",
    Event::BrokerConfigured(_) => "a broker's dynamic configs were set",
    Event::GroupConfigured(_) | Event::GroupOverridesChanged(_) => "a group's configs were set",
    Event::AclChanged(fact) if fact.exists => "an ACL was created",
    Event::AclChanged(_) => "an ACL was deleted",
    Event::AccessDecided(fact) if fact.is_refusal() => "a request was refused for lack of an ACL",
    Event::AccessDecided(_) => "the authorizer let a request pass",
    Event::QuotaChanged(_) => "a client quota was set or removed",
    Event::ClientThrottled(fact) if fact.kind == QuotaKind::Produce => "a producer was throttled",
    Event::ClientThrottled(_) => "a consumer was throttled",
    Event::ReplicaThrottled(fact) if fact.side == ThrottleSide::Leader => "a leader throttled a follower",
    Event::ReplicaThrottled(_) => "a follower throttled itself",
    Event::TopicDeleted(_) => "a topic was deleted",
    Event::PartitionChanged(fact) if fact.leader.is_none() => "no replica could be elected",
    Event::PartitionChanged(fact) if !fact.elr.is_empty() => "a partition had eligible leader replicas",
    Event::PartitionChanged(_) => "a partition was created or changed",
    Event::BrokerChanged(fact) if fact.fenced => "a broker was fenced",
    Event::BrokerChanged(_) => "a broker was unfenced",
    Event::BrokerUnregistered(_) => "a broker was unregistered",
    Event::PartitionReassigning(_) => "a partition was being reassigned",
    Event::ReplicaRemoved(_) => "a replica was removed",

    Event::CoordinatorLoading(_) => "a coordinator began to load its groups",
    Event::CoordinatorLoaded(_) => "a coordinator had loaded its groups",
    Event::CoordinatorUnloaded(_) => "a coordinator gave its groups up",
    Event::GroupChanged(fact) if fact.state == GroupState::Empty => "a group became empty",
    Event::GroupChanged(fact) if fact.state == GroupState::PreparingRebalance => "a classic group began to rebalance",
    Event::GroupChanged(fact) if fact.state == GroupState::CompletingRebalance => "a classic group waited for its assignment",
    Event::GroupChanged(fact) if fact.state == GroupState::Assigning => "a group was to be assigned",
    Event::GroupChanged(fact) if fact.state == GroupState::Reconciling => "a group was reconciled",
    Event::GroupChanged(fact) if fact.state == GroupState::Stable => "a group became stable",
    Event::GroupChanged(_) => "a group was removed",
    Event::MemberChanged(fact) if !fact.revoking.is_empty() => "a member was asked to give partitions up",
    Event::MemberChanged(fact) if fact.instance.is_some() => "a static member joined or changed",
    Event::MemberChanged(_) => "a member joined or changed",
    Event::MemberRemoved(fact) if fact.cause == RemovalCause::Left => "a member left",
    Event::MemberRemoved(fact) if fact.cause == RemovalCause::SessionTimeout => "a member's session timed out",
    Event::MemberRemoved(fact) if fact.cause == RemovalCause::RebalanceTimeout => "a member was too late for a rebalance",
    Event::MemberRemoved(_) => "a static member was replaced",
    Event::OffsetCommitted(fact) if fact.member.is_none() => "a position was committed without a member",
    Event::OffsetCommitted(_) => "a member committed a position",
    Event::HeartbeatTaken(_) => "a member sent a heartbeat",
    Event::HeartbeatRefused(_) => "a heartbeat was refused",
    Event::CommitRefused(_) => "a commit was refused",
    Event::OffsetsFetched(_) => "committed positions were fetched",
    Event::OffsetExpired(_) => "a committed position expired",
    Event::OffsetDeleted(_) => "a committed position went with its topic",
    Event::ShareMemberChanged(_) => "a member of a share group joined or changed",
    Event::ShareMemberRemoved(_) => "a member of a share group was removed",
    Event::ShareStateWritten(_) => "a share coordinator stored state",

    Event::PartitionsAssigned(_) => "a consumer was assigned partitions",
    Event::PartitionsRevoked(_) => "a consumer gave partitions up",
    Event::PartitionsLost(_) => "a consumer lost its partitions",
    Event::ProducerIdAssigned(fact) if fact.producer_epoch.0 > 0 => "a producer's epoch was raised",
    Event::ProducerIdAssigned(_) => "a producer got an id",
    Event::BatchSent(fact) if fact.attempt > 1 => "a batch was sent again",
    Event::BatchSent(_) => "a batch was sent",
    Event::BatchCompleted(fact) if fact.error.is_ok() => "a batch was acknowledged",
    Event::BatchCompleted(_) => "a batch failed",
    Event::PositionReset(fact) if fact.cause == ResetCause::NoPosition => "a consumer began without a position",
    Event::PositionReset(fact) if fact.cause == ResetCause::OutOfRange => "a consumer's position was out of range",
    Event::PositionReset(fact) if fact.cause == ResetCause::Truncated => "a consumer's log was truncated below its position",
    Event::PositionReset(fact) if fact.cause == ResetCause::Seek => "a consumer sought a position",
    Event::PositionReset(fact) if fact.cause == ResetCause::Recreated => "a consumer kept its position in a recreated topic",
    Event::PositionReset(_) => "a consumer went on at its committed position",

    Event::TransactionChanged(fact) if fact.cause == TransactionCause::Timeout => "a transaction timed out",
    Event::TransactionChanged(fact) if fact.entry.phase == TransactionPhase::Empty => "a transactional producer was initialised",
    Event::TransactionChanged(fact) if fact.cause == TransactionCause::InitProducerId => "a new producer aborted its predecessor's transaction",
    Event::TransactionChanged(fact) if fact.entry.phase == TransactionPhase::Ongoing => "partitions were added to a transaction",
    Event::TransactionChanged(fact) if fact.entry.phase == TransactionPhase::PrepareCommit => "a commit was decided",
    Event::TransactionChanged(fact) if fact.entry.phase == TransactionPhase::PrepareAbort => "an abort was decided",
    Event::TransactionChanged(_) => "a transaction was completed",
    Event::TransactionalIdExpired(_) => "a transactional id expired",
    Event::TransactionsLoaded(fact) if fact.entries.is_empty() => "a transaction coordinator loaded an empty log",
    Event::TransactionsLoaded(_) => "a transaction coordinator took over transactional ids",
    Event::TxnOffsetCommitted(_) => "an offset was added to a transaction",
    Event::TxnOffsetApplied(_) => "a transaction committed an offset",
    Event::LastStableOffsetChanged(_) => "a transaction held back a last stable offset",

    Event::RackRegistered(_) => "a broker registered with a rack",
    Event::FetchRedirected(_) => "a consumer was sent to a follower",

    Event::SharePartitionChanged(fact) if matches!(fact.change, SharePartitionChange::Loaded { .. }) => "a share partition was loaded",
    Event::SharePartitionChanged(fact) if fact.change == SharePartitionChange::Unloaded => "a share partition was unloaded",
    Event::SharePartitionChanged(fact) if cause(fact) == Some(RecordCause::LockExpired) => "an acquisition lock expired",
    Event::SharePartitionChanged(fact) if cause(fact) == Some(RecordCause::Released) => "a member released a record",
    Event::SharePartitionChanged(fact) if cause(fact) == Some(RecordCause::DeadLettered) => "a leader wrote a dead letter",
    Event::SharePartitionChanged(_) => "records of a share partition changed their state",
    Event::ShareSessionClosed(_) => "a share session ended",
}

fn cause(fact: &SharePartitionChanged) -> Option<RecordCause> {
    match &fact.change {
        SharePartitionChange::Records(records) => Some(records.cause),
        _ => None,
    }
}

fn has_open_transaction(log: &LogState) -> bool {
    log.producers
        .iter()
        .any(|producer| producer.transaction_start.is_some())
}

/// Whether a healthy cluster states this all the time.
fn is_routine(event: &Event) -> bool {
    match event {
        Event::Appended(_)
        | Event::Flushed(_)
        | Event::FollowerFetched(_)
        | Event::FetchServed(_)
        | Event::MetadataApplied(_)
        | Event::HeartbeatTaken(_) => true,
        Event::HighWatermarkChanged(fact) => fact.to >= fact.from,
        Event::ProduceAnswered(fact) => fact.error.is_ok(),
        Event::SharePartitionChanged(fact) => {
            matches!(fact.change, SharePartitionChange::StartMoved { .. })
                || matches!(cause(fact), Some(RecordCause::Acquired { .. } | RecordCause::Accepted))
        }
        Event::BatchSent(fact) => fact.attempt == 1,
        Event::BatchCompleted(fact) => fact.error.is_ok(),
        _ => false,
    }
}

type IsIt = fn(&What) -> bool;

/// What the simulator did, and what programs saw.
#[rustfmt::skip]
const LINES: &[(&str, IsIt)] = &[
    ("a process was killed", |what| matches!(what, What::Environment(Environment::Killed))),
    ("a process was paused", |what| matches!(what, What::Environment(Environment::Paused))),
    ("a process ended in good order", |what| matches!(what, What::Environment(Environment::Ended))),
    ("a power loss took bytes", |what| matches!(what, What::Environment(Environment::PowerLost { lost_bytes: 1.. }))),
    ("a disk was replaced", |what| matches!(what, What::Environment(Environment::DiskReplaced { .. }))),
    ("a disk failed", |what| matches!(what, What::Environment(Environment::DiskFailed { .. }))),
    ("a disk was full", |what| matches!(what, What::Environment(Environment::DiskFull { .. }))),
    ("a damaged batch was read", |what| matches!(what, What::Environment(Environment::DamageFound))),
    ("nodes were cut off", |what| matches!(what, What::Environment(Environment::FaultBegan(_, Effect::Isolation)))),
    ("a clock was wrong", |what| matches!(what, What::Environment(Environment::FaultBegan(_, Effect::WrongClock)))),
    ("metadata lacked a topic", |what| matches!(what, What::Environment(Environment::FaultBegan(_, Effect::WrongMetadata)))),
    ("a program did not poll", |what| matches!(what, What::Environment(Environment::FaultBegan(_, Effect::IdleProgram)))),
    ("a send failed", |what| matches!(what, What::SendFailed(_))),
    ("a send ended with an unknown outcome", |what| matches!(what, What::SendUnknown(_))),
    ("a poll failed", |what| matches!(what, What::ConsumerFailed(_))),
];

fn marks_of_entry(what: &What) -> impl Iterator<Item = Mark> {
    let lines = LINES.iter().filter(|(_, is_it)| is_it(what));
    lines.map(|(name, _)| Mark::Fact(name))
}

const BUDGET: [&str; 2] = [
    "the faults stayed within their budget",
    "the faults went over their budget",
];

/// Something that a trial can reach.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Mark {
    /// A kind of fact, in words.
    Fact(&'static str),
    /// A node answered a request of this API with this error.
    Answer(ApiKey, ErrorCode),
}

impl Mark {
    /// Every kind of fact. Which API can answer which error is written down nowhere.
    pub fn facts() -> impl Iterator<Item = Mark> {
        FACTS
            .iter()
            .copied()
            .chain(Branch::ALL.iter().map(|branch| branch.text()))
            .chain(LINES.iter().map(|(name, _)| *name))
            .chain(BUDGET)
            .map(Mark::Fact)
    }
}

impl Display for Mark {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Mark::Fact(name) => f.write_str(name),
            Mark::Answer(api, error) => write!(f, "{api:?} was answered {error:?}"),
        }
    }
}

/// What one trial reached.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Reached {
    marks: BTreeSet<Mark>,
    /// When and where each order first occurred.
    orders: SortedMap<Order, (SimTime, NodeId)>,
    /// The latest mark of each node that was not routine.
    latest: SortedMap<NodeId, Mark>,
}

/// Two marks of one node with only routine between them. A node's first mark follows nothing.
pub type Order = (Option<Mark>, Mark);

impl Reached {
    /// A node stated a fact.
    pub fn fact(&mut self, event: &Event) {
        self.marks.insert(Mark::Fact(name(event)));
    }

    /// A line was added to the history.
    pub fn entry(&mut self, what: &What) {
        self.marks.extend(marks_of_entry(what));
    }

    /// The trial has ended, within its fault budget or over it.
    pub fn finish(mut self, is_over_budget: bool) -> Reached {
        self.marks.insert(Mark::Fact(BUDGET[usize::from(is_over_budget)]));
        self
    }

    /// An answer reached its requester.
    pub fn answer(&mut self, response: &Response) {
        let answers = response.errors().into_iter();
        self.marks
            .extend(answers.map(|error| Mark::Answer(response.api_key(), error)));
    }

    /// Each once.
    pub fn marks(&self) -> impl Iterator<Item = Mark> {
        self.marks.iter().copied()
    }

    /// Each order once, with the time and the node of its first occurrence.
    pub fn orders(&self) -> impl Iterator<Item = (Order, SimTime, NodeId)> {
        self.orders.iter().map(|(order, (time, node))| (*order, *time, *node))
    }

    /// [`Reached::fact`], with its order.
    pub(crate) fn fact_at(&mut self, at: At, node: NodeId, event: &Event) {
        match is_routine(event) {
            true => self.fact(event),
            false => self.append(at, node, Mark::Fact(name(event))),
        }
    }

    /// [`Reached::entry`], with its order.
    pub(crate) fn entry_at(&mut self, entry: &Entry) {
        for mark in marks_of_entry(&entry.what) {
            self.append(entry.at, entry.process, mark);
        }
    }

    /// [`Reached::answer`], with its order at the requester.
    pub(crate) fn answer_at(&mut self, at: At, requester: NodeId, response: &Response) {
        for error in response.errors() {
            self.append(at, requester, Mark::Answer(response.api_key(), error));
        }
    }

    fn append(&mut self, at: At, node: NodeId, mark: Mark) {
        self.marks.insert(mark);
        let previous = self.latest.insert(node, mark);
        self.orders.entry((previous, mark)).or_insert((at.time, node));
    }
}

/// What many trials reached.
#[derive(Default)]
pub struct Reach {
    trials: u64,
    marks: BTreeMap<Mark, u64>,
}

impl Reach {
    /// Adds a trial.
    pub fn add(&mut self, reached: &Reached) {
        self.trials += 1;
        for mark in reached.marks() {
            *self.marks.entry(mark).or_default() += 1;
        }
    }
}

/// First what no trial reached, then the rest with the number of trials, the rarest first.
impl Display for Reach {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let never: Vec<Mark> = Mark::facts().filter(|mark| !self.marks.contains_key(mark)).collect();
        if !never.is_empty() {
            writeln!(f, "in no trial:")?;
        }
        for mark in never {
            writeln!(f, "  {mark}")?;
        }
        let mut marks: Vec<(u64, Mark)> = self.marks.iter().map(|(mark, count)| (*count, *mark)).collect();
        marks.sort();
        write!(f, "in so many of {} trials:", self.trials)?;
        for (count, mark) in marks {
            write!(f, "\n{count:>8}  {mark}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use broker_core::protocol::HeartbeatResponse;
    use broker_core::trace::{BatchSent, LogCleaned};
    use broker_core::types::{NodeId, Offset, Sequence, TopicPartition};

    use super::*;

    #[test]
    fn what_no_trial_came_to_stands_first() {
        let partition = TopicPartition::CLUSTER_METADATA;
        let sent = |attempt| {
            Event::BatchSent(BatchSent {
                partition,
                to: NodeId(1),
                attempt,
                base_sequence: Sequence(0),
                records: 1,
            })
        };
        let (mut first, mut second) = (Reached::default(), Reached::default());
        first.fact(&sent(1));
        first.fact(&sent(1));
        second.fact(&sent(1));
        second.fact(&sent(2));
        second.fact(&Event::LogCleaned(LogCleaned {
            partition,
            end: Offset(5),
        }));
        let refusal = |error| Response::from(HeartbeatResponse { error });
        second.answer(&refusal(ErrorCode::None));
        second.answer(&refusal(ErrorCode::RebalanceInProgress));
        let mut reach = Reach::default();
        reach.add(&first);
        reach.add(&second);
        let text = reach.to_string();
        let (never, reached) = text.split_once("in so many of 2 trials:\n").expect("both parts");
        assert_eq!(never.lines().count(), 1 + Mark::facts().count() - 3);
        insta::assert_snapshot!(reached, @"
               1  a batch was sent again
               1  the cleaner had gone over a log
               1  Heartbeat was answered RebalanceInProgress
               2  a batch was sent
        ");
    }
}
