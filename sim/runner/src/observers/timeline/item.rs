//! One observed event: its kind, what it is about, and its sentence.

use broker_core::machine::{ConnectionId, Input, RequestId};
use broker_core::protocol::{RecordBatch, Request, Response};
use broker_core::trace::{Event, RecordCause, SharePartitionChange, TransactionCause, TransactionPhase};
use broker_core::types::{NodeId, Offset, TopicPartition};
use reports::html::timeline::Kind;
use sim_events::describe::{Describer, Names};
use sim_events::history::{
    At, Environment, Exchange, ExchangeStep, Link, ProcessOutcome, ShareStep, TransactionStep, Uid, What,
};

pub(super) struct Item {
    pub at: At,
    pub node: NodeId,
    pub kind: Kind,
    pub body: Body,
}

pub(super) enum Body {
    Event(Event),
    Entry(What),
    /// A message that arrived at the item's node, or left it and never arrived.
    Message(Box<Message>),
    /// The connection to the given node broke, or was refused.
    Disconnected(NodeId),
    /// The item's node closed its connection to the given node.
    Closed(NodeId),
    /// A finding, or a line that a program logged.
    Text(String),
}

pub(super) struct Message {
    pub link: Link,
    pub id: RequestId,
    pub sent: At,
    pub has_arrived: bool,
    pub is_error: bool,
    pub content: Content,
}

pub(super) enum Content {
    Request(Request),
    Response(Response),
    /// A request or a response between programs, as it was sent.
    Exchange(Exchange),
}

/// The timeline kind of an event. `None` if the event only repeats what a message shows.
pub(super) fn kind_of_event(event: &Event) -> Option<Kind> {
    Some(match event {
        Event::FollowerFetched(_)
        | Event::FetchServed(_)
        | Event::MetadataApplied(_)
        | Event::HeartbeatTaken(_)
        | Event::BatchSent(_) => return None,
        Event::BatchCompleted(event) if event.error.is_ok() => return None,
        Event::ProduceAnswered(event) if event.error.is_ok() => Kind::Replication,
        Event::TransactionChanged(event)
            if event.entry.phase == TransactionPhase::PrepareAbort
                && !matches!(event.cause, TransactionCause::EndTxn(_)) =>
        {
            Kind::Error
        }
        Event::BatchCompleted(_)
        | Event::ProduceAnswered(_)
        | Event::LogWentOffline(_)
        | Event::IsrProposalRejected(_)
        | Event::HeartbeatRefused(_)
        | Event::CommitRefused(_) => Kind::Error,
        Event::AccessDecided(event) if event.is_refusal() => Kind::Record,
        Event::BecameLeader(_) | Event::BecameFollower(_) | Event::QuorumRoleChanged(_) | Event::VoteGranted(_) => {
            Kind::Election
        }
        Event::SharePartitionChanged(event) => match &event.change {
            SharePartitionChange::Loaded { .. } | SharePartitionChange::Unloaded => Kind::Group,
            SharePartitionChange::StartMoved { .. } => Kind::Replication,
            SharePartitionChange::Records(change) => match change.cause {
                RecordCause::LockExpired | RecordCause::RolledBack | RecordCause::DeadLetterFailed(_) => Kind::Error,
                _ => Kind::Record,
            },
        },
        Event::ShareSessionClosed(_) => Kind::Group,
        Event::IsrProposed(_) | Event::IsrChanged(_) => Kind::Isr,
        Event::Truncated(_) | Event::LogStartRaised(_) | Event::RecordsDeleted(_) | Event::LogCleaned(_) => {
            Kind::Truncation
        }
        Event::CoordinatorLoading(_)
        | Event::CoordinatorLoaded(_)
        | Event::CoordinatorUnloaded(_)
        | Event::GroupChanged(_)
        | Event::MemberChanged(_)
        | Event::MemberRemoved(_)
        | Event::ShareMemberChanged(_)
        | Event::ShareMemberRemoved(_)
        | Event::OffsetsFetched(_)
        | Event::OffsetExpired(_)
        | Event::OffsetDeleted(_)
        | Event::PartitionsAssigned(_)
        | Event::PartitionsRevoked(_)
        | Event::PartitionsLost(_)
        | Event::PositionReset(_) => Kind::Group,
        Event::ReplicaRemoved(_) | Event::LogRecovered(_) | Event::VoteRecovered(_) | Event::ProducerIdAssigned(_) => {
            Kind::Node
        }
        Event::TopicCreated(_)
        | Event::TopicConfigured(_)
        | Event::BrokerConfigured(_)
        | Event::GroupConfigured(_)
        | Event::GroupOverridesChanged(_)
        | Event::QuotaChanged(_)
        | Event::AclChanged(_)
        | Event::TopicDeleted(_)
        | Event::PartitionChanged(_)
        | Event::PartitionReassigning(_)
        | Event::BrokerUnregistered(_)
        | Event::RackRegistered(_)
        | Event::BrokerChanged(_) => Kind::Metadata,
        Event::OffsetCommitted(_)
        | Event::OffsetListed(_)
        | Event::ShareStateWritten(_)
        | Event::ClientThrottled(_)
        | Event::FetchRedirected(_)
        | Event::TransactionChanged(_)
        | Event::TxnOffsetCommitted(_)
        | Event::TxnOffsetApplied(_) => Kind::Record,
        Event::TransactionalIdExpired(_) | Event::TransactionsLoaded(_) => Kind::Node,
        Event::Appended(_)
        | Event::SegmentBegun(_)
        | Event::SegmentCleaned(_)
        | Event::LogStateRebuilt(_)
        | Event::Flushed(_)
        | Event::HighWatermarkChanged(_)
        | Event::LastStableOffsetChanged(_)
        | Event::VoteStored(_)
        | Event::ReplicaThrottled(_)
        | Event::AccessDecided(_)
        | Event::Branch(_) => Kind::Replication,
    })
}

/// The timeline kind of a history entry. `None` if the entry is only meant for the checks.
pub(super) fn kind_of_entry(what: &What) -> Option<Kind> {
    Some(match what {
        What::Environment(what) if what.is_detail() => return None,
        What::Environment(Environment::Started | Environment::Ended | Environment::ScaledAway { .. }) => Kind::Node,
        What::Environment(Environment::Scaled(_)) => Kind::Group,
        What::Environment(_) => Kind::Fault,
        What::CommitEnded(ended) if !ended.error.is_ok() => Kind::Error,
        What::ProcessEnded(ended) if ended.outcome != ProcessOutcome::Processed => Kind::Error,
        What::Transaction(call) if matches!(call.step, TransactionStep::Failed(_)) => Kind::Error,
        What::Transaction(call) if matches!(call.step, TransactionStep::Ended(.., error) if !error.is_ok()) => {
            Kind::Error
        }
        What::Share(event) if matches!(event.step, ShareStep::AcknowledgeEnded(_, error) if !error.is_ok()) => {
            Kind::Error
        }
        What::ServiceCalled(call) if !call.ok => Kind::Error,
        What::SendFailed(_) | What::SendUnknown(_) | What::ConsumerFailed(_) | What::BufferHeld(_) => Kind::Error,
        What::ProducerOpened(_) | What::ConsumerOpened(_) | What::ConsumerClosed(_) => Kind::Node,
        What::Notified(_) | What::SeekInvoked(_) | What::SeekToInvoked(_) => Kind::Group,
        What::SendInvoked(_)
        | What::SendsOk(_)
        | What::Polled(_)
        | What::Paused(_)
        | What::ProcessBegun(_)
        | What::ProcessEnded(_)
        | What::CommitInvoked(_)
        | What::CommitEnded(_)
        | What::Transaction(_)
        | What::Transformed(_)
        | What::Exchange(_)
        | What::Share(_)
        | What::ServiceCalled(_) => Kind::Record,
    })
}

/// The offset of the metadata record that a node has applied, if the event is about one.
pub(super) fn metadata_offset(event: &Event) -> Option<Offset> {
    match event {
        Event::TopicCreated(event) => Some(event.offset),
        Event::TopicConfigured(event) => Some(event.offset),
        Event::BrokerConfigured(event) => Some(event.offset),
        Event::GroupConfigured(event) => Some(event.offset),
        Event::GroupOverridesChanged(event) => Some(event.offset),
        Event::AclChanged(event) => Some(event.offset),
        Event::QuotaChanged(event) => Some(event.offset),
        Event::TopicDeleted(event) => Some(event.offset),
        Event::PartitionChanged(event) => Some(event.offset),
        Event::BrokerChanged(event) => Some(event.offset),
        Event::PartitionReassigning(event) => Some(event.offset),
        Event::BrokerUnregistered(event) => Some(event.offset),
        Event::RackRegistered(event) => Some(event.offset),
        _ => None,
    }
}

impl Item {
    pub fn message(&self) -> Option<&Message> {
        match &self.body {
            Body::Message(message) => Some(message),
            _ => None,
        }
    }

    /// The first partition that the item is about.
    pub fn partition(&self) -> Option<TopicPartition> {
        self.find_partition(&|_| true)
    }

    pub fn is_about(&self, partition: TopicPartition) -> bool {
        self.find_partition(&|one| *one == partition).is_some()
    }

    /// The first partition that the item is about and that satisfies `wanted`.
    pub fn find_partition(&self, wanted: &dyn Fn(&TopicPartition) -> bool) -> Option<TopicPartition> {
        macro_rules! among {
            ($list:expr, $field:tt) => {
                $list.iter().map(|one| one.$field).find(wanted)
            };
        }
        let among = |partitions: &[TopicPartition]| partitions.iter().copied().find(wanted);
        match &self.body {
            Body::Event(Event::PartitionsAssigned(event)) => among(&event.partitions),
            Body::Event(Event::PartitionsRevoked(event)) => among(&event.partitions),
            Body::Event(Event::PartitionsLost(event)) => among(&event.partitions),
            Body::Event(Event::MemberChanged(event)) => among(&event.assigned),
            Body::Event(Event::OffsetsFetched(event)) => among!(event.partitions, 0),
            Body::Event(Event::SharePartitionChanged(event)) => among(&[event.partition]),
            Body::Event(Event::ShareSessionClosed(event)) => among(&event.partitions),
            Body::Event(event) => partition_of_event(event).filter(wanted),
            Body::Entry(What::Polled(records)) => among!(records, partition),
            Body::Entry(What::CommitInvoked(commit)) => among!(commit.offsets, 0),
            Body::Entry(What::CommitEnded(commit)) => among!(commit.offsets, 0),
            Body::Entry(what) => partition_of_entry(what).filter(wanted),
            Body::Message(message) => match &message.content {
                Content::Request(Request::Produce(body)) => among!(body.partitions, 0),
                Content::Request(Request::Fetch(body)) => among!(body.partitions, partition),
                Content::Request(Request::ListOffsets(body)) => among!(body.partitions, 0),
                Content::Request(Request::OffsetForLeaderEpoch(body)) => among!(body.partitions, 0),
                Content::Request(Request::AlterPartition(body)) => among!(body.partitions, partition),
                Content::Request(Request::OffsetCommit(body)) => among!(body.partitions, 0),
                Content::Request(Request::ShareFetch(body)) => among!(body.partitions, 0),
                Content::Request(Request::ShareAcknowledge(body)) => among!(body.partitions, 0),
                Content::Response(Response::ShareFetch(body)) => among!(body.partitions, partition),
                Content::Response(Response::ShareAcknowledge(body)) => among!(body.partitions, partition),
                Content::Response(Response::Produce(body)) => among!(body.partitions, partition),
                Content::Response(Response::Fetch(body)) => among!(body.partitions, partition),
                Content::Response(Response::ListOffsets(body)) => among!(body.partitions, partition),
                Content::Response(Response::OffsetForLeaderEpoch(body)) => among!(body.partitions, 0),
                Content::Response(Response::AlterPartition(body)) => among!(body.partitions, partition),
                Content::Response(Response::OffsetCommit(body)) => among!(body.partitions, 0),
                Content::Response(Response::OffsetFetch(body)) => among!(body.partitions, 0),
                Content::Request(_) | Content::Response(_) | Content::Exchange(_) => None,
            },
            Body::Disconnected(_) | Body::Closed(_) | Body::Text(_) => None,
        }
    }

    /// Whether the item is a client's action on the record.
    pub fn concerns(&self, uid: Uid) -> bool {
        match &self.body {
            Body::Entry(What::SendInvoked(sent)) => sent.uid == uid,
            Body::Entry(What::SendFailed(send)) => send.uid == uid,
            Body::Entry(What::SendUnknown(send)) => send.uid == uid,
            Body::Entry(What::ServiceCalled(call)) => call.uid == Some(uid),
            _ => self.position_of(uid).is_some(),
        }
    }

    /// The partition and offset at which this item shows a client seeing the record.
    pub fn position_of(&self, uid: Uid) -> Option<(TopicPartition, Offset)> {
        let processing = match &self.body {
            Body::Entry(What::SendsOk(ok)) => {
                let nth = ok.uids.iter().position(|one| *one == uid)?;
                return Some((ok.partition, ok.offset(nth)?));
            }
            Body::Entry(What::Polled(records)) => {
                let record = records.iter().find(|record| record.uid == Some(uid))?;
                return Some((record.partition, record.offset));
            }
            Body::Entry(What::ProcessBegun(processing)) => processing,
            Body::Entry(What::ProcessEnded(ended)) => &ended.processing,
            _ => return None,
        };
        (processing.uid == Some(uid)).then_some((processing.partition, processing.offset))
    }

    /// Whether the item appends, commits or carries the record at this offset, or changes its state in a share group.
    pub fn covers(&self, (partition, offset): (TopicPartition, Offset)) -> bool {
        let holds = |batch: &RecordBatch| (batch.base_offset()..batch.next_offset()).contains(&offset);
        match &self.body {
            Body::Event(Event::Appended(event)) => event.partition == partition && holds(&event.batch),
            Body::Event(Event::HighWatermarkChanged(event)) => {
                event.partition == partition && (event.from..event.to).contains(&offset)
            }
            Body::Event(Event::SharePartitionChanged(event)) if event.partition == partition => {
                matches!(&event.change, SharePartitionChange::Records(records)
                    if (records.first_offset..=records.last_offset).contains(&offset))
            }
            Body::Message(message) => matches!(&message.content, Content::Response(Response::Fetch(body))
                if body.partitions.iter().any(|one| one.partition == partition && one.records.iter().any(holds))),
            _ => false,
        }
    }

    /// A key that is equal for events that differ only in their details.
    pub fn type_key(&self) -> (NodeId, Kind, Option<(NodeId, String)>) {
        let message = self.message().map(|message| (message.from(), message.label()));
        (self.node, self.kind, message)
    }

    /// Describes the item in a sentence without its subject.
    pub fn sentence(&self, names: &dyn Names) -> String {
        match &self.body {
            Body::Event(event) => Describer(names).event(event),
            Body::Entry(what) => Describer(names).what(what),
            Body::Message(message) => message.sentence(names),
            Body::Disconnected(peer) => format!("lost or failed to open its connection to {}", names.node(*peer)),
            Body::Closed(peer) => format!("closed its connection to {}", names.node(*peer)),
            Body::Text(text) => text.clone(),
        }
    }
}

fn partition_of_event(event: &Event) -> Option<TopicPartition> {
    macro_rules! of {
        ($($fact:ident),*) => {
            match event {
                $(Event::$fact(fact) => Some(fact.partition),)*
                Event::QuorumRoleChanged(_) | Event::VoteRecovered(_) | Event::VoteStored(_) | Event::VoteGranted(_) => {
                    Some(TopicPartition::CLUSTER_METADATA)
                }
                _ => None,
            }
        };
    }
    of! {
        LogRecovered, Appended, SegmentBegun, SegmentCleaned, LogCleaned, LogStartRaised, Truncated, LogStateRebuilt,
        Flushed, LogWentOffline, BecameLeader, BecameFollower, HighWatermarkChanged, IsrProposed, IsrChanged,
        IsrProposalRejected, ProduceAnswered, OffsetListed, RecordsDeleted, PartitionChanged, CoordinatorLoading,
        CoordinatorLoaded, CoordinatorUnloaded, OffsetCommitted, OffsetExpired, OffsetDeleted, BatchCompleted,
        PositionReset, LastStableOffsetChanged, TransactionsLoaded, TxnOffsetApplied
    }
}

fn partition_of_entry(what: &What) -> Option<TopicPartition> {
    match what {
        What::SendsOk(ok) => Some(ok.partition),
        What::SendFailed(send) => send.partition,
        What::SendUnknown(send) => send.partition,
        What::SeekInvoked(seek) => Some(seek.partition),
        What::SeekToInvoked(seek) => Some(seek.partition),
        What::Paused(paused) => Some(paused.partition),
        What::ProcessBegun(processing) => Some(processing.partition),
        What::Share(event) => match &event.step {
            ShareStep::Acknowledged(sent) | ShareStep::AcknowledgeEnded(sent, _) => Some(sent.partition),
            _ => None,
        },
        What::ProcessEnded(ended) => Some(ended.processing.partition),
        What::Environment(Environment::BatchDamaged { partition, .. }) => Some(*partition),
        _ => None,
    }
}

impl Message {
    /// Whether this is request `id` of the link's client or, with `is_response`, its response.
    pub fn is(&self, link: Link, id: RequestId, is_response: bool) -> bool {
        self.id == id && self.link.client == link.client && self.is_response() == is_response
    }

    pub fn is_response(&self) -> bool {
        match &self.content {
            Content::Request(_) => false,
            Content::Response(_) => true,
            Content::Exchange(exchange) => exchange.step == ExchangeStep::Responded,
        }
    }

    pub fn from(&self) -> NodeId {
        if self.is_response() {
            self.link.server
        } else {
            self.link.client
        }
    }

    pub fn to(&self) -> NodeId {
        if self.is_response() {
            self.link.client
        } else {
            self.link.server
        }
    }

    /// A short label, such as `Fetch request`.
    pub fn label(&self) -> String {
        let direction = if self.is_response() { "response" } else { "request" };
        match &self.content {
            Content::Request(request) => format!("{:?} {direction}", request.api_key()),
            Content::Response(response) => format!("{:?} {direction}", response.api_key()),
            Content::Exchange(exchange) => format!("{} {direction}", exchange.label.as_deref().unwrap_or("a")),
        }
    }

    fn sentence(&self, names: &dyn Names) -> String {
        // Reuse the fields from the trace's sentence, which follow its first colon.
        let (connection, id) = (ConnectionId::Outbound(0), self.id);
        let traced = match &self.content {
            Content::Request(request) => Describer(names).sent_request(self.from(), connection, id, request),
            Content::Response(response) => {
                let body = response.clone();
                Describer(names).input(self.to(), &Input::Response { connection, id, body })
            }
            Content::Exchange(exchange) => {
                let status = exchange.status.as_ref().map(|status| format!(": {status}"));
                return self.sentence_with(names, &self.label(), &status.unwrap_or_default());
            }
        };
        let fields = traced.find(": ").map_or("", |colon| &traced[colon..]);
        self.sentence_with(names, &format!("{} {}", self.label(), id.0), fields)
    }

    fn sentence_with(&self, names: &dyn Names, label: &str, fields: &str) -> String {
        if self.has_arrived {
            format!("received {label} from {}{fields}", names.node(self.from()))
        } else {
            format!("sent {label} to {}, which never arrived{fields}", names.node(self.to()))
        }
    }
}
