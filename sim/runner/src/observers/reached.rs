//! Coverage: which kinds of events and error codes trials reach, and in which order. A check cannot test what no trial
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
use sim_events::history::{At, Effect, Entry, Environment, Link, Observer, SimTime, Traffic, What};

/// Names events with `pattern => "description",` arms. The first matching arm wins.
macro_rules! facts {
    ($($pattern:pat $(if $guard:expr)? => $name:literal,)*) => {
        /// The name of every kind of event.
        const FACTS: &[&str] = &[$($name,)*];

        fn name(event: &Event) -> &'static str {
            match event { $($pattern $(if $guard)? => $name,)*
                Event::Branch(branch) => branch.text(), }
        }
    };
}

facts! {
    Event::LogRecovered(event) if event.cut_bytes > 0 => "recovery cut the end of a log",
    Event::LogRecovered(event) if event.log_start_offset == event.log_end_offset => "an empty log was opened",
    Event::LogRecovered(event) if event.files.iter().any(|file| file.known_bytes > 0) => "a log was recovered with its indexes",
    Event::LogRecovered(_) => "a log was recovered whole",
    Event::Appended(event) if event.role == ReplicaRole::Leader => "a leader appended records",
    Event::Appended(_) => "a follower appended records",
    Event::SegmentBegun(_) => "a segment was begun",
    Event::SegmentCleaned(_) => "a segment was cleaned",
    Event::LogCleaned(_) => "the cleaner had gone over a log",
    Event::LogStartRaised(event) if event.cause == StartCause::Age => "retention deleted by age",
    Event::LogStartRaised(event) if event.cause == StartCause::Size => "retention deleted by size",
    Event::LogStartRaised(event) if event.cause == StartCause::Request => "a client had records deleted",
    Event::LogStartRaised(_) => "a follower deleted what its leader had deleted",
    Event::Truncated(event) if event.cause == TruncationCause::DivergingEpoch => "a follower cut what its leader does not have",
    Event::Truncated(event) if event.cause == TruncationCause::OutOfRange => "a follower began its log anew",
    Event::Truncated(_) => "a follower cut its log to the high watermark (only a quirk does)",
    Event::LogStateRebuilt(event) if has_open_transaction(&event.log) => "a truncated log had an open transaction",
    Event::LogStateRebuilt(_) => "a log that was cut rebuilt its epochs and producers",
    Event::Flushed(_) => "a log was flushed",
    Event::LogWentOffline(_) => "a log went offline",

    Event::BecameLeader(event) if has_open_transaction(&event.log) => "a new leader had an open transaction",
    Event::BecameLeader(_) => "a replica became the leader",
    Event::BecameFollower(event) if event.leader.is_none() => "a partition had no leader",
    Event::BecameFollower(event) if has_open_transaction(&event.log) => "a new follower had an open transaction",
    Event::BecameFollower(_) => "a replica became a follower",
    Event::HighWatermarkChanged(event) if event.to < event.from => "a high watermark fell",
    Event::HighWatermarkChanged(_) => "a high watermark rose",
    Event::FollowerFetched(_) => "a follower fetched",
    Event::IsrProposed(event) if event.isr.len() < event.maximal_isr.len() => "a leader asked for a smaller ISR",
    Event::IsrProposed(_) => "a leader asked for a larger ISR",
    Event::IsrChanged(_) => "a leader learned of its ISR",
    Event::IsrProposalRejected(_) => "the controller refused an ISR",
    Event::ProduceAnswered(event) if event.error.is_ok() => "a leader acknowledged records",
    Event::ProduceAnswered(_) => "a leader refused records",
    Event::FetchServed(_) => "a leader served a reader",
    Event::OffsetListed(_) => "a leader looked up an offset",
    Event::RecordsDeleted(_) => "a client was answered that records are deleted",

    Event::QuorumRoleChanged(event) if event.role == QuorumRole::Unattached => "a voter lost its quorum leader",
    Event::QuorumRoleChanged(event) if event.role == QuorumRole::Observer => "an observer joined the quorum",
    Event::QuorumRoleChanged(event) if event.role == QuorumRole::Follower => "a voter followed a quorum leader",
    Event::QuorumRoleChanged(event) if event.role == QuorumRole::Prospective => "a voter asked for pre-votes",
    Event::QuorumRoleChanged(event) if event.role == QuorumRole::Candidate => "a voter stood for election",
    Event::QuorumRoleChanged(event) if event.role == QuorumRole::Leader => "a voter won an election",
    Event::QuorumRoleChanged(_) => "a quorum leader resigned",
    Event::VoteRecovered(event) if event.voted_for.is_some() => "a voter started with a vote that it had given",
    Event::VoteRecovered(_) => "a node started without a vote",
    Event::VoteStored(_) => "a vote was stored",
    Event::VoteGranted(_) => "a vote was granted",
    Event::MetadataApplied(_) => "metadata was applied",
    Event::TopicCreated(_) => "a topic was created",
    Event::TopicConfigured(_) => "a topic's configs were set",
    Event::BrokerConfigured(_) => "a broker's dynamic configs were set",
    Event::GroupConfigured(_) | Event::GroupOverridesChanged(_) => "a group's configs were set",
    Event::AclChanged(event) if event.exists => "an ACL was created",
    Event::AclChanged(_) => "an ACL was deleted",
    Event::AccessDecided(event) if event.is_refusal() => "a request was refused for lack of an ACL",
    Event::AccessDecided(_) => "the authorizer let a request pass",
    Event::QuotaChanged(_) => "a client quota was set or removed",
    Event::ClientThrottled(event) if event.kind == QuotaKind::Produce => "a producer was throttled",
    Event::ClientThrottled(_) => "a consumer was throttled",
    Event::ReplicaThrottled(event) if event.side == ThrottleSide::Leader => "a leader throttled a follower",
    Event::ReplicaThrottled(_) => "a follower throttled itself",
    Event::TopicDeleted(_) => "a topic was deleted",
    Event::PartitionChanged(event) if event.leader.is_none() => "no replica could be elected",
    Event::PartitionChanged(event) if !event.elr.is_empty() => "a partition had eligible leader replicas",
    Event::PartitionChanged(_) => "a partition was created or changed",
    Event::BrokerChanged(event) if event.fenced => "a broker was fenced",
    Event::BrokerChanged(_) => "a broker was unfenced",
    Event::BrokerUnregistered(_) => "a broker was unregistered",
    Event::PartitionReassigning(_) => "a partition was being reassigned",
    Event::ReplicaRemoved(_) => "a replica was removed",

    Event::CoordinatorLoading(_) => "a coordinator began to load its groups",
    Event::CoordinatorLoaded(_) => "a coordinator had loaded its groups",
    Event::CoordinatorUnloaded(_) => "a coordinator gave its groups up",
    Event::GroupChanged(event) if event.state == GroupState::Empty => "a group became empty",
    Event::GroupChanged(event) if event.state == GroupState::PreparingRebalance => "a classic group began to rebalance",
    Event::GroupChanged(event) if event.state == GroupState::CompletingRebalance => "a classic group waited for its assignment",
    Event::GroupChanged(event) if event.state == GroupState::Assigning => "a group was to be assigned",
    Event::GroupChanged(event) if event.state == GroupState::Reconciling => "a group was reconciled",
    Event::GroupChanged(event) if event.state == GroupState::Stable => "a group became stable",
    Event::GroupChanged(_) => "a group was removed",
    Event::MemberChanged(event) if !event.revoking.is_empty() => "a member was asked to give partitions up",
    Event::MemberChanged(event) if event.instance.is_some() => "a static member joined or changed",
    Event::MemberChanged(_) => "a member joined or changed",
    Event::MemberRemoved(event) if event.cause == RemovalCause::Left => "a member left",
    Event::MemberRemoved(event) if event.cause == RemovalCause::SessionTimeout => "a member's session timed out",
    Event::MemberRemoved(event) if event.cause == RemovalCause::RebalanceTimeout => "a member was too late for a rebalance",
    Event::MemberRemoved(_) => "a static member was replaced",
    Event::OffsetCommitted(event) if event.member.is_none() => "a position was committed without a member",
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
    Event::ProducerIdAssigned(event) if event.producer_epoch.0 > 0 => "a producer's epoch was raised",
    Event::ProducerIdAssigned(_) => "a producer got an id",
    Event::BatchSent(event) if event.attempt > 1 => "a batch was sent again",
    Event::BatchSent(_) => "a batch was sent",
    Event::BatchCompleted(event) if event.error.is_ok() => "a batch was acknowledged",
    Event::BatchCompleted(_) => "a batch failed",
    Event::PositionReset(event) if event.cause == ResetCause::NoPosition => "a consumer began without a position",
    Event::PositionReset(event) if event.cause == ResetCause::OutOfRange => "a consumer's position was out of range",
    Event::PositionReset(event) if event.cause == ResetCause::Truncated => "a consumer's log was truncated below its position",
    Event::PositionReset(event) if event.cause == ResetCause::Seek => "a consumer sought a position",
    Event::PositionReset(event) if event.cause == ResetCause::Recreated => "a consumer kept its position in a recreated topic",
    Event::PositionReset(_) => "a consumer went on at its committed position",

    Event::TransactionChanged(event) if event.cause == TransactionCause::Timeout => "a transaction timed out",
    Event::TransactionChanged(event) if event.entry.phase == TransactionPhase::Empty => "a transactional producer was initialised",
    Event::TransactionChanged(event) if event.cause == TransactionCause::InitProducerId => "a new producer aborted its predecessor's transaction",
    Event::TransactionChanged(event) if event.entry.phase == TransactionPhase::Ongoing => "partitions were added to a transaction",
    Event::TransactionChanged(event) if event.entry.phase == TransactionPhase::PrepareCommit => "a commit was decided",
    Event::TransactionChanged(event) if event.entry.phase == TransactionPhase::PrepareAbort => "an abort was decided",
    Event::TransactionChanged(_) => "a transaction was completed",
    Event::TransactionalIdExpired(_) => "a transactional id expired",
    Event::TransactionsLoaded(event) if event.entries.is_empty() => "a transaction coordinator loaded an empty log",
    Event::TransactionsLoaded(_) => "a transaction coordinator took over transactional ids",
    Event::TxnOffsetCommitted(_) => "an offset was added to a transaction",
    Event::TxnOffsetApplied(_) => "a transaction committed an offset",
    Event::LastStableOffsetChanged(_) => "a transaction held back a last stable offset",

    Event::RackRegistered(_) => "a broker registered with a rack",
    Event::FetchRedirected(_) => "a consumer was sent to a follower",

    Event::SharePartitionChanged(event) if matches!(event.change, SharePartitionChange::Loaded { .. }) => "a share partition was loaded",
    Event::SharePartitionChanged(event) if event.change == SharePartitionChange::Unloaded => "a share partition was unloaded",
    Event::SharePartitionChanged(event) if cause(event) == Some(RecordCause::LockExpired) => "an acquisition lock expired",
    Event::SharePartitionChanged(event) if cause(event) == Some(RecordCause::Released) => "a member released a record",
    Event::SharePartitionChanged(event) if cause(event) == Some(RecordCause::DeadLettered) => "a leader wrote a dead letter",
    Event::SharePartitionChanged(_) => "records of a share partition changed their state",
    Event::ShareSessionClosed(_) => "a share session ended",
}

fn cause(event: &SharePartitionChanged) -> Option<RecordCause> {
    match &event.change {
        SharePartitionChange::Records(records) => Some(records.cause),
        _ => None,
    }
}

fn has_open_transaction(log: &LogState) -> bool {
    log.producers
        .iter()
        .any(|producer| producer.transaction_start.is_some())
}

/// Whether a healthy cluster emits this event all the time.
fn is_routine(event: &Event) -> bool {
    match event {
        Event::Appended(_)
        | Event::Flushed(_)
        | Event::FollowerFetched(_)
        | Event::FetchServed(_)
        | Event::MetadataApplied(_)
        | Event::HeartbeatTaken(_) => true,
        Event::HighWatermarkChanged(event) => event.to >= event.from,
        Event::ProduceAnswered(event) => event.error.is_ok(),
        Event::SharePartitionChanged(event) => {
            matches!(event.change, SharePartitionChange::StartMoved { .. })
                || matches!(cause(event), Some(RecordCause::Acquired { .. } | RecordCause::Accepted))
        }
        Event::BatchSent(event) => event.attempt == 1,
        Event::BatchCompleted(event) => event.error.is_ok(),
        _ => false,
    }
}

type Predicate = fn(&What) -> bool;

/// The coverage points for history entries: actions of the simulator, and results that programs saw.
#[rustfmt::skip]
const LINES: &[(&str, Predicate)] = &[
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

fn points_of_entry(what: &What) -> impl Iterator<Item = CoveragePoint> {
    let lines = LINES.iter().filter(|(_, applies)| applies(what));
    lines.map(|(name, _)| CoveragePoint::Event(name))
}

const BUDGET: [&str; 2] = [
    "the faults stayed within their budget",
    "the faults went over their budget",
];

/// Something that a trial can reach.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum CoveragePoint {
    /// A kind of event, by its description.
    Event(&'static str),
    /// A node responded to a request of this API with this error.
    Response(ApiKey, ErrorCode),
}

impl CoveragePoint {
    /// Every event point. Response points cannot be listed, because no table says which API can return which error.
    pub fn events() -> impl Iterator<Item = CoveragePoint> {
        FACTS
            .iter()
            .copied()
            .chain(Branch::ALL.iter().map(|branch| branch.text()))
            .chain(LINES.iter().map(|(name, _)| *name))
            .chain(BUDGET)
            .map(CoveragePoint::Event)
    }
}

impl Display for CoveragePoint {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            CoveragePoint::Event(name) => f.write_str(name),
            CoveragePoint::Response(api, error) => write!(f, "{api:?} was answered {error:?}"),
        }
    }
}

/// The coverage of one trial.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Reached {
    points: BTreeSet<CoveragePoint>,
    /// The time and node at which each [`Order`] first occurred.
    orders: SortedMap<Order, (SimTime, NodeId)>,
    /// The latest non-routine point of each node.
    latest: SortedMap<NodeId, CoveragePoint>,
}

/// Two consecutive non-routine points of one node. The first is `None` for a node's first point.
pub type Order = (Option<CoveragePoint>, CoveragePoint);

impl Reached {
    /// Ends the trial, and records whether it exceeded its fault budget.
    pub fn finish(mut self, is_over_budget: bool) -> Reached {
        self.points
            .insert(CoveragePoint::Event(BUDGET[usize::from(is_over_budget)]));
        self
    }

    /// The distinct points reached.
    pub fn points(&self) -> impl Iterator<Item = CoveragePoint> {
        self.points.iter().copied()
    }

    /// The distinct orders, each with the time and node of its first occurrence.
    pub fn orders(&self) -> impl Iterator<Item = (Order, SimTime, NodeId)> {
        self.orders.iter().map(|(order, (time, node))| (*order, *time, *node))
    }

    /// Records a response that reached its requester.
    fn response(&mut self, at: At, requester: NodeId, response: &Response) {
        for error in response.errors() {
            self.append(at, requester, CoveragePoint::Response(response.api_key(), error));
        }
    }

    fn append(&mut self, at: At, node: NodeId, point: CoveragePoint) {
        self.points.insert(point);
        let previous = self.latest.insert(node, point);
        self.orders.entry((previous, point)).or_insert((at.time, node));
    }
}

impl Observer for Reached {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        let point = CoveragePoint::Event(name(event));
        match is_routine(event) {
            true => _ = self.points.insert(point),
            false => self.append(at, node, point),
        }
    }

    fn entry(&mut self, entry: &Entry) {
        for point in points_of_entry(&entry.what) {
            self.append(entry.at, entry.process, point);
        }
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        if let Traffic::Returned(_, response) = traffic {
            self.response(at, link.client, response);
        }
    }
}

/// The coverage of many trials.
#[derive(Default)]
pub struct Coverage {
    trials: u64,
    points: BTreeMap<CoveragePoint, u64>,
}

impl Coverage {
    pub fn add(&mut self, reached: &Reached) {
        self.trials += 1;
        for point in reached.points() {
            *self.points.entry(point).or_default() += 1;
        }
    }
}

/// Lists the points that no trial reached, and then the rest with their trial counts, rarest first.
impl Display for Coverage {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let never: Vec<CoveragePoint> = CoveragePoint::events()
            .filter(|point| !self.points.contains_key(point))
            .collect();
        if !never.is_empty() {
            writeln!(f, "in no trial:")?;
        }
        for point in never {
            writeln!(f, "  {point}")?;
        }
        let mut points: Vec<(u64, CoveragePoint)> = self.points.iter().map(|(point, count)| (*count, *point)).collect();
        points.sort();
        write!(f, "in so many of {} trials:", self.trials)?;
        for (count, point) in points {
            write!(f, "\n{count:>8}  {point}")?;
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
        let (at, node) = (At::default(), NodeId(1));
        let (mut first, mut second) = (Reached::default(), Reached::default());
        first.event(at, node, &sent(1));
        first.event(at, node, &sent(1));
        second.event(at, node, &sent(1));
        second.event(at, node, &sent(2));
        let end = Offset(5);
        second.event(at, node, &Event::LogCleaned(LogCleaned { partition, end }));
        let refusal = |error| Response::from(HeartbeatResponse { error });
        second.response(at, node, &refusal(ErrorCode::None));
        second.response(at, node, &refusal(ErrorCode::RebalanceInProgress));
        let mut reach = Coverage::default();
        reach.add(&first);
        reach.add(&second);
        let text = reach.to_string();
        let (never, reached) = text.split_once("in so many of 2 trials:\n").expect("both parts");
        assert_eq!(never.lines().count(), 1 + CoveragePoint::events().count() - 3);
        insta::assert_snapshot!(reached, @"
               1  a batch was sent again
               1  the cleaner had gone over a log
               1  Heartbeat was answered RebalanceInProgress
               2  a batch was sent
        ");
    }
}
