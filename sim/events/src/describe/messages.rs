//! Describes requests, responses, and the other inputs of a node.

use broker_core::disk::{DiskReply, FileName};
use broker_core::machine::{CloseReason, ConnectionId, HaltReason, Input, RequestId};
use broker_core::protocol::{
    ErrorCode, FetchPartitionResponse, FetchRequest, OffsetSpec, Request, Response, TopicReference,
};
use broker_core::types::{Listener, NodeId, TopicPartition, TransactionResult};
use reports::numbers::counted;

use super::quotas::config_resource;
use super::share_groups::share_state;
use super::{Describer, acks, error_name, listed, offsets};

impl Describer<'_> {
    /// Describes an input of the node `at`.
    pub fn input(&self, at: NodeId, input: &Input) -> String {
        match input {
            Input::Request { reply_to, body } => format!(
                "received {:?} request {} from {}{}",
                body.api_key(),
                reply_to.id.0,
                self.0.node(reply_to.node),
                details(&self.request(body))
            ),
            Input::Response { connection, id, body } => format!(
                "received {:?} response {} from {}{}",
                body.api_key(),
                id.0,
                self.peer(at, *connection),
                details(&self.response(body))
            ),
            Input::Sent { connection, id } => {
                format!("finished writing request {} to {}", id.0, self.peer(at, *connection))
            }
            Input::Opened {
                connection, listener, ..
            } => {
                let listener = match listener {
                    Listener::Broker => "broker",
                    Listener::Controller => "controller",
                };
                let peer = self.peer(at, *connection);
                format!("accepted a connection from {peer} on its {listener} listener")
            }
            Input::LoggedIn { connection, user } => format!("{} logged in as {user}", self.peer(at, *connection)),
            Input::Connected { connection } => format!("connected to {}", self.peer(at, *connection)),
            Input::Closed { connection, reason } => {
                let peer = self.peer(at, *connection);
                match (connection, reason) {
                    (ConnectionId::Inbound(_), _) => format!("connection from {peer} closed"),
                    (_, CloseReason::Peer) => format!("connection to {peer} closed by peer"),
                    (_, CloseReason::Refused) => format!("connection to {peer} refused"),
                    (_, CloseReason::Lost) => format!("connection to {peer} lost"),
                }
            }
            Input::Disk { op, file, result } => {
                let file = file.map_or(String::new(), |file| format!(" on {}", self.file(&file)));
                let result = match result {
                    Ok(DiskReply::Data(bytes)) => format!("read {}", counted(bytes.len() as u64, "byte")),
                    Ok(DiskReply::Files(files)) => format!("listed {}", counted(files.len() as u64, "file")),
                    Ok(DiskReply::Done) => "completed".to_owned(),
                    Err(error) => format!("failed: {error}"),
                };
                format!("disk operation {}{file} {result}", op.0)
            }
            Input::Wake => "timer fired".to_owned(),
            Input::Stop => "was asked to shut down".to_owned(),
        }
    }

    /// Describes a request that the node `at` sends.
    pub fn sent_request(&self, at: NodeId, connection: ConnectionId, id: RequestId, request: &Request) -> String {
        format!(
            "sent {:?} request {} to {}{}",
            request.api_key(),
            id.0,
            self.peer(at, connection),
            details(&self.request(request))
        )
    }

    /// Describes why a node halts.
    pub fn halt(&self, reason: &HaltReason) -> String {
        match reason {
            HaltReason::LogDirOffline(error) => format!("is halting: its log directory failed: {error}"),
            HaltReason::DamagedLog(partition) => {
                format!(
                    "is halting: it read a corrupt batch of {}",
                    self.0.partition(*partition)
                )
            }
            HaltReason::CorruptState(what) => format!("is halting: {what} is corrupt"),
            HaltReason::DuplicateBrokerId => "is halting: another process registered with its id".to_owned(),
            HaltReason::RegistrationTimeout => {
                "is halting: it could not register within initial.broker.registration.timeout.ms".to_owned()
            }
            HaltReason::Stopped => "completed its shutdown".to_owned(),
        }
    }

    fn peer(&self, at: NodeId, connection: ConnectionId) -> String {
        let peer = self.0.peer(at, connection).map(|peer| self.0.node(peer));
        peer.unwrap_or_else(|| "an unknown node".to_owned())
    }

    /// A file, with its topic's name in place of the id: `orders/0/00000000000000000000.log`.
    fn file(&self, file: &FileName) -> String {
        let path = file.to_string();
        match *file {
            FileName::Segment { partition, .. }
            | FileName::SegmentIndex { partition, .. }
            | FileName::Deleted { partition, .. }
            | FileName::Stray { partition, .. }
            | FileName::LogBeginning { partition } => {
                path.replacen(&partition.to_string(), &self.0.partition(partition), 1)
            }
            FileName::QuorumState | FileName::CleanShutdown | FileName::HighWatermarkCheckpoint => path,
        }
    }

    /// Describes the interesting fields of a request. The result may be empty.
    fn request(&self, request: &Request) -> String {
        let partition = |partition: &TopicPartition| self.0.partition(*partition);
        match request {
            Request::Produce(body) => {
                let batches = body.partitions.iter().map(|(to, batch)| {
                    let records = counted(batch.count().unsigned_abs().into(), "record");
                    format!("{records} for {}", partition(to))
                });
                format!("{} (acks={})", listed(batches), acks(body.acks))
            }
            Request::Fetch(body) => self.fetch(body),
            Request::ListOffsets(body) => {
                let requested = body.partitions.iter();
                listed(requested.map(|(of, _, spec)| format!("{} ({})", partition(of), offset_spec(*spec))))
            }
            Request::OffsetForLeaderEpoch(body) => {
                let requested = body.partitions.iter();
                listed(requested.map(|(of, _, epoch)| format!("{} (leader epoch {epoch})", partition(of))))
            }
            Request::Metadata(body) => match body.topics.as_deref() {
                None => "all topics".to_owned(),
                Some([]) => "no topics".to_owned(),
                Some(topics) => listed(topics.iter().map(|name| format!("topic {name}"))),
            },
            Request::CreateTopics(body) => listed(body.topics.iter().map(|topic| format!("topic {}", topic.name))),
            Request::CreatePartitions(body) => {
                format!("topic {} to {}", body.topic, counted(body.count.into(), "partition"))
            }
            Request::DescribeConfigs(body) => config_resource(body.resource, &body.topic),
            Request::Envelope(body) => format!("{:?} of user {}", body.request.api_key(), body.user),
            Request::AlterClientQuotas(body) => format!("quotas of {}", body.entity),
            Request::IncrementalAlterConfigs(body) => {
                format!(
                    "{} of {}",
                    listed(body.changes.iter().map(|(key, _)| key.clone())),
                    config_resource(body.resource, &body.topic)
                )
            }
            Request::ElectLeaders(body) => listed(body.partitions.iter().flatten().map(partition)),
            Request::ListGroups(_) => String::new(),
            Request::DescribeGroups(body) => format!("group {}", body.group),
            Request::DeleteGroups(body) => format!("group {}", body.group),
            Request::OffsetDelete(body) => format!(
                "{} of group {}",
                listed(body.partitions.iter().map(partition)),
                body.group
            ),
            Request::DeleteTopics(body) => listed(body.topics.iter().map(|topic| self.topic_reference(topic))),
            Request::DeleteRecords(body) => listed(body.partitions.iter().map(|(of, before)| match before {
                Some(offset) => format!("{} below offset {offset}", partition(of)),
                None => format!("{} below the high watermark", partition(of)),
            })),
            Request::AlterPartition(body) => listed(body.partitions.iter().map(|change| {
                let isr: Vec<NodeId> = change.new_isr.iter().map(|(node, _)| *node).collect();
                format!("{} to ISR {}", partition(&change.partition), Describer::replicas(&isr))
            })),
            Request::Vote(body) => format!("epoch {}{}", body.epoch, if body.pre_vote { " (pre-vote)" } else { "" }),
            Request::BeginQuorumEpoch(body) => format!("epoch {}", body.epoch),
            Request::EndQuorumEpoch(body) => format!("epoch {}", body.epoch),
            Request::FindCoordinator(body) => match (body.transactional_id(), body.share_partition()) {
                (Some(id), _) => format!("transactional id {id}"),
                (_, Some((group, partition))) => format!("share group {group} in {}", self.0.partition(partition)),
                (None, None) => format!("group {}", body.group),
            },
            Request::ShareGroupHeartbeat(body) => format!("group {} (member epoch {})", body.group, body.member_epoch),
            Request::WriteShareGroupState(body) => {
                let changes = body
                    .partitions
                    .iter()
                    .map(|(partition, state)| format!("{}: {}", self.0.partition(*partition), share_state(state)));
                format!("group {}, {}", body.group, listed(changes))
            }
            Request::JoinGroup(body) => format!("group {}", body.group),
            Request::SyncGroup(body) => format!("group {} (generation {})", body.group, body.generation),
            Request::Heartbeat(body) => format!("group {} (generation {})", body.group, body.generation),
            Request::LeaveGroup(body) => format!("group {}", body.group),
            Request::ConsumerGroupHeartbeat(body) => {
                let owned = body.owned.as_ref();
                let owned = owned.map(|owned| format!(", owns {}", self.partitions(owned)));
                let (group, epoch) = (&body.group, body.member_epoch);
                format!("group {group} (member epoch {epoch}){}", owned.unwrap_or_default())
            }
            Request::OffsetCommit(body) => {
                let committed = body.partitions.iter().map(|(of, commit)| (*of, Some(commit.offset)));
                format!("group {}, {}", body.group, self.group_offsets(committed))
            }
            Request::OffsetFetch(body) => match &body.partitions {
                Some(partitions) => format!("group {}, {}", body.group, self.partitions(partitions)),
                None => format!("group {}, all partitions", body.group),
            },
            Request::InitProducerId(body) => {
                listed(body.transactional_id.iter().map(|id| format!("transactional id {id}")))
            }
            Request::AddPartitionsToTxn(body) => listed(body.transactions.iter().map(|of| {
                let verb = if of.verify_only { "verify" } else { "add" };
                let (id, epoch) = (&of.transactional_id, of.producer_epoch);
                format!(
                    "{verb} {} for {id} (producer epoch {epoch})",
                    self.partitions(&of.partitions)
                )
            })),
            Request::AddOffsetsToTxn(body) => format!("group {} for {}", body.group, body.transactional_id),
            Request::EndTxn(body) => {
                let (id, epoch) = (&body.transactional_id, body.producer_epoch);
                format!("{} for {id} (producer epoch {epoch})", ending(body.result))
            }
            Request::WriteTxnMarkers(body) | Request::VersionedTxnMarkers(body, _) => {
                listed(body.markers.iter().map(|marker| {
                    let partitions = self.partitions(&marker.partitions);
                    format!(
                        "{} for producer id {} in {partitions}",
                        ending(marker.result),
                        marker.producer_id
                    )
                }))
            }
            Request::TxnOffsetCommit(body) => {
                let offsets = self.group_offsets(body.partitions.iter().map(|of| (of.0, Some(of.1.offset))));
                format!("group {}, {offsets} for {}", body.group, body.transactional_id)
            }
            Request::ShareFetch(body) => self.share_session_request(&body.group, body.session_epoch, &body.partitions),
            Request::ShareAcknowledge(body) => {
                self.share_session_request(&body.group, body.session_epoch, &body.partitions)
            }
            Request::DescribeProducers(body) => self.partitions(&body.partitions),
            Request::DescribeTransactions(body) => format!("transactional id {}", body.transactional_id),
            _ => String::new(),
        }
    }

    fn fetch(&self, fetch: &FetchRequest) -> String {
        let requested = fetch.partitions.iter().map(|requested| {
            let partition = self.0.partition(requested.partition);
            format!("{partition} from offset {}", requested.fetch_offset)
        });
        let forgotten = fetch.forgotten.iter();
        let forgotten = forgotten.map(|partition| format!("forget {}", self.0.partition(*partition)));
        let partitions = listed(requested.chain(forgotten));
        match (fetch.metadata.is_full(), partitions.is_empty()) {
            (true, _) => partitions,
            (false, true) => "no changes (incremental)".to_owned(),
            (false, false) => format!("{partitions} (incremental)"),
        }
    }

    /// Describes a response's error or, if it has none, its interesting fields. The result may be empty.
    fn response(&self, response: &Response) -> String {
        let per_partition = |partition: TopicPartition, error: ErrorCode, success: String| {
            format!("{} {}", self.0.partition(partition), or_error(error, success))
        };
        let per_topic = |topic: String, error: ErrorCode| format!("{topic} {}", or_error(error, "ok".to_owned()));
        match response {
            Response::Produce(body) => listed(body.partitions.iter().map(|of| {
                let offset = of.base_offset.map(|offset| format!("at offset {offset}"));
                per_partition(of.partition, of.error, offset.unwrap_or_else(|| "ok".to_owned()))
            })),
            Response::Fetch(body) if body.partitions.is_empty() => or_error(body.error, "no records".to_owned()),
            Response::Fetch(body) => {
                let partitions = body.partitions.iter();
                let partitions = partitions.map(|of| per_partition(of.partition, of.error, fetched(of)));
                or_error(body.error, listed(partitions))
            }
            Response::ListOffsets(body) => listed(body.partitions.iter().map(|of| {
                let offset = of.offset.map(|offset| format!("at offset {offset}"));
                per_partition(
                    of.partition,
                    of.error,
                    offset.unwrap_or_else(|| "has no such offset".to_owned()),
                )
            })),
            Response::OffsetForLeaderEpoch(body) => listed(body.partitions.iter().map(|(partition, error, end)| {
                let end = end.map(|end| format!("leader epoch {} ends at {}", end.leader_epoch, end.end_offset));
                per_partition(
                    *partition,
                    *error,
                    end.unwrap_or_else(|| "has no such leader epoch".to_owned()),
                )
            })),
            Response::Metadata(body) => listed(body.topics.iter().map(|topic| {
                let partitions = counted(topic.partitions.len() as u64, "partition");
                format!(
                    "topic {} {}",
                    topic.name,
                    or_error(topic.error, format!("has {partitions}"))
                )
            })),
            Response::CreateTopics(body) => {
                let topics = body.topics.iter();
                listed(topics.map(|(name, error, _)| per_topic(format!("topic {name}"), *error)))
            }
            Response::DeleteTopics(body) => {
                let topics = body.topics.iter();
                listed(topics.map(|(topic, error)| per_topic(self.topic_reference(topic), *error)))
            }
            Response::DeleteRecords(body) => listed(body.partitions.iter().map(|(partition, result)| match result {
                Ok(offset) => per_partition(*partition, ErrorCode::None, format!("has low watermark {offset}")),
                Err(error) => per_partition(*partition, *error, String::new()),
            })),
            Response::AlterPartition(body) => {
                let results = body.partitions.iter().map(|of| {
                    let isr = format!("has ISR {}", Describer::replicas(&of.isr));
                    per_partition(of.partition, of.error, isr)
                });
                or_error(body.error, listed(results))
            }
            Response::InitProducerId(body) => or_error(
                body.error,
                format!(
                    "producer id {} (producer epoch {})",
                    body.producer_id, body.producer_epoch
                ),
            ),
            Response::BrokerRegistration(body) => or_error(body.error, format!("broker epoch {}", body.broker_epoch)),
            Response::BrokerHeartbeat(body) => or_error(
                body.error,
                if body.is_fenced { "fenced" } else { "unfenced" }.to_owned(),
            ),
            Response::Vote(body) => {
                let vote = if body.granted { "granted" } else { "rejected" };
                or_error(body.error, format!("{vote} (epoch {})", body.epoch))
            }
            Response::FindCoordinator(body) => {
                let coordinator = body.coordinator.as_ref();
                let coordinator = coordinator.map(|(node, _)| format!("the coordinator is {}", self.0.node(*node)));
                or_error(body.error, coordinator.unwrap_or_default())
            }
            Response::ShareGroupHeartbeat(body) => {
                let assignment = body.assignment.as_ref();
                let assignment = assignment.map(|partitions| format!(", assigned {}", self.partitions(partitions)));
                let text = format!("member epoch {}{}", body.member_epoch, assignment.unwrap_or_default());
                or_error(body.error, text)
            }
            Response::JoinGroup(body) => or_error(body.error, format!("generation {}", body.generation)),
            Response::ConsumerGroupHeartbeat(body) => {
                let assignment = body.assignment.as_ref();
                let assignment = assignment.map(|partitions| format!(", assigned {}", self.partitions(partitions)));
                let epoch = body.member_epoch;
                or_error(
                    body.error,
                    format!("member epoch {epoch}{}", assignment.unwrap_or_default()),
                )
            }
            Response::OffsetCommit(body) => {
                let results = body.partitions.iter();
                listed(results.map(|(partition, error)| per_partition(*partition, *error, "ok".to_owned())))
            }
            Response::OffsetFetch(body) => {
                let committed = body.partitions.iter();
                let committed = committed.map(|(of, commit)| (*of, commit.as_ref().map(|commit| commit.offset)));
                or_error(body.error, self.group_offsets(committed))
            }
            Response::EndTxn(body) if body.error.is_ok() && body.producer_epoch.0 >= 0 => {
                format!("producer epoch {}", body.producer_epoch)
            }
            Response::ShareFetch(body) => or_error(body.error, self.share_fetch_response(body)),
            _ => or_error(response.errors().pop().unwrap_or(ErrorCode::None), String::new()),
        }
    }

    fn topic_reference(&self, topic: &TopicReference) -> String {
        match topic {
            TopicReference::Name(name) => format!("topic {name}"),
            TopicReference::Id(id) => format!("topic {}", self.topic(*id)),
        }
    }
}

fn ending(result: TransactionResult) -> &'static str {
    match result {
        TransactionResult::Abort => "abort",
        TransactionResult::Commit => "commit",
    }
}

fn fetched(response: &FetchPartitionResponse) -> String {
    if let Some(replica) = response.preferred_read_replica {
        return format!("has the preferred read replica {replica}");
    }
    if let Some(diverging) = response.diverging_epoch {
        return format!(
            "diverges: leader epoch {} ends at {}",
            diverging.leader_epoch, diverging.end_offset
        );
    }
    let ends = response.records.first().zip(response.records.last());
    let records = ends.map(|(first, last)| offsets(first.base_offset(), last.last_offset()));
    format!(
        "{} (high watermark {})",
        records.as_deref().unwrap_or("no records"),
        response.high_watermark
    )
}

/// What a ListOffsets request asks for.
pub(super) fn offset_spec(spec: OffsetSpec) -> String {
    match spec {
        OffsetSpec::Earliest => "earliest".to_owned(),
        OffsetSpec::Latest => "latest".to_owned(),
        OffsetSpec::AtTimestamp(time) => format!("timestamp {}", time.0),
        OffsetSpec::MaxTimestamp => "max timestamp".to_owned(),
    }
}

fn or_error(error: ErrorCode, success: String) -> String {
    if error.is_ok() { success } else { error_name(error) }
}

fn details(text: &str) -> String {
    if text.is_empty() {
        String::new()
    } else {
        format!(": {text}")
    }
}
