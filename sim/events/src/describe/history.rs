//! Describes the history: what programs did, and what faults did to the nodes.

use broker_core::client::consumer::Rebalance;
use broker_core::protocol::{AcknowledgeType, ErrorCode};
use broker_core::types::{Offset, TopicPartition};
use reports::numbers::{counted, size};

use super::{Describer, acks, error_name, key, listed, offsets, seek_target};
use crate::history::{
    Acknowledgements, CommitEnded, ConsumerFailure, Environment, Exchange, ExchangeStep, PolledRecord, ProcessEnded,
    ProcessOutcome, Processing, SendGuarantees, SendsOk, SentRecord, ServiceCalled, ShareEvent, ShareStep, What,
};

impl Describer<'_> {
    pub fn what(&self, what: &What) -> String {
        match what {
            What::ProducerOpened(config) => {
                format!("opened a producer (acks={})", acks(SendGuarantees::of(config).acks))
            }
            What::SendInvoked(record) => sent(record),
            What::SendsOk(ok) => self.acked(ok),
            What::SendFailed(send) => format!("failed to send uid {}: {}", send.uid.0, error_name(send.error)),
            // `UnknownServerError` is a placeholder here: the process ended before the send did.
            What::SendUnknown(send) if send.error == ErrorCode::UnknownServerError => {
                format!("does not know whether uid {} was written", send.uid.0)
            }
            What::SendUnknown(send) => format!(
                "does not know whether uid {} was written: {}",
                send.uid.0,
                error_name(send.error)
            ),
            What::BufferHeld(bytes) => format!(
                "has no sends in flight but still uses {} of buffer.memory",
                counted(*bytes, "byte")
            ),
            What::ConsumerOpened(_) => "opened a consumer".to_owned(),
            What::ConsumerClosed(_) => "closed its consumer".to_owned(),
            What::Notified(rebalance) => {
                let (callback, partitions) = match rebalance {
                    Rebalance::Assigned(partitions) => ("onPartitionsAssigned", partitions),
                    Rebalance::Revoked(partitions) => ("onPartitionsRevoked", partitions),
                    Rebalance::Lost(partitions) => ("onPartitionsLost", partitions),
                };
                format!("was notified: {callback} for {}", self.partitions(partitions))
            }
            What::ConsumerFailed(failure) => self.consumer_failure(failure),
            What::Polled(records) => self.polled(records),
            What::SeekInvoked(seek) => format!(
                "called seek on {} to offset {}",
                self.0.partition(seek.partition),
                seek.to
            ),
            What::SeekToInvoked(seek) => format!(
                "called seek on {} {}",
                self.0.partition(seek.partition),
                seek_target(seek.spec)
            ),
            What::Paused(paused) => {
                let verb = if paused.is_paused { "paused" } else { "resumed" };
                format!("{verb} {}", self.0.partition(paused.partition))
            }
            What::ProcessBegun(processing) => format!(
                "started processing {} (attempt {})",
                self.record(processing),
                processing.attempt
            ),
            What::ProcessEnded(ended) => self.processed(ended),
            What::CommitInvoked(commit) => format!(
                "requested a commit for group {}: {}",
                commit.group,
                self.commit(&commit.offsets)
            ),
            What::CommitEnded(CommitEnded { group, offsets, error }) => {
                // Avoid saying that the commit failed, since it may have taken effect despite a retriable error.
                let result = match error.is_ok() {
                    true => "the ack".to_owned(),
                    false => error_name(*error),
                };
                format!(
                    "received {result} for its commit for group {group}: {}",
                    self.commit(offsets)
                )
            }
            What::ServiceCalled(call) => called(call),
            What::Environment(event) => self.environment(event),
            What::Transaction(call) => self.transactional(call),
            What::Transformed(step) => self.transformed(step),
            What::Exchange(exchange) => self.exchange(exchange),
            What::Share(event) => self.share_step(event),
        }
    }

    fn share_step(&self, event: &ShareEvent) -> String {
        if let Some(what) = event.as_consumer_step() {
            return self.what(&what);
        }
        match &event.step {
            ShareStep::Polled(records) => format!("polled {} again", counted(records.len() as u64, "renewed record")),
            ShareStep::Acknowledged(sent) => format!("asked to {}", self.member_acknowledgements(sent)),
            ShareStep::AcknowledgeEnded(sent, error) => {
                let result = if error.is_ok() {
                    "the ack".to_owned()
                } else {
                    error_name(*error)
                };
                format!(
                    "received {result} for its request to {}",
                    self.member_acknowledgements(sent)
                )
            }
            ShareStep::PollFailed(error) => format!("polled and got {}", error_name(*error)),
            ShareStep::Closing => "began to close its share consumer".to_owned(),
            _ => "closed its share consumer".to_owned(),
        }
    }

    fn member_acknowledgements(&self, sent: &Acknowledgements) -> String {
        format!(
            "{} of {}",
            acknowledged_offsets(&sent.offsets),
            self.0.partition(sent.partition)
        )
    }

    fn exchange(&self, exchange: &Exchange) -> String {
        let client = self.0.node(exchange.link.client);
        let server = self.0.node(exchange.link.server);
        let port = exchange.port;
        let request = exchange.label.as_deref().unwrap_or("a request");
        let status = exchange
            .status
            .as_ref()
            .map_or(String::new(), |status| format!(": {status}"));
        match exchange.step {
            ExchangeStep::Connected => format!("connected to {server} on port {port}"),
            ExchangeStep::Refused => format!("could not connect to {server} on port {port}"),
            ExchangeStep::Requested => format!("sent {request} to {server}"),
            ExchangeStep::Received => format!("received {request} from {client}"),
            ExchangeStep::Responded => format!("replied to {request} from {client}{status}"),
            ExchangeStep::Returned => format!("received the reply of {server} to {request}{status}"),
            ExchangeStep::Closed => format!("closed the connection from {client} to {server}"),
            ExchangeStep::Reset => format!("lost the connection from {client} to {server}"),
        }
    }

    /// Describes why a consumer's next poll fails.
    pub fn consumer_failure(&self, failure: &ConsumerFailure) -> String {
        match failure {
            ConsumerFailure::NoPosition(partition) => format!(
                "has no valid offset for {}, and auto.offset.reset is none",
                self.0.partition(*partition)
            ),
            ConsumerFailure::LogTruncated(partition, position) => format!(
                "detected that {} was truncated below its position {position}, and auto.offset.reset is none",
                self.0.partition(*partition)
            ),
            ConsumerFailure::JoinRejected(group, error) => {
                format!("cannot be a member of group {group}: {}", error_name(*error))
            }
        }
    }

    fn acked(&self, ok: &SendsOk) -> String {
        let noun = if ok.uids.len() == 1 { "uid" } else { "uids" };
        let uids = listed(ok.uids.iter().map(|uid| uid.0.to_string()));
        let (partition, acks) = (self.0.partition(ok.partition), acks(ok.acks));
        match ok.base_offset.zip(ok.offset(ok.uids.len().saturating_sub(1))) {
            Some((first, last)) => format!(
                "received the ack for {noun} {uids} at {} of {partition} (acks={acks})",
                offsets(first, last)
            ),
            None => format!("completed the send of {noun} {uids} to {partition} without an offset (acks={acks})"),
        }
    }

    fn polled(&self, records: &[PolledRecord]) -> String {
        if records.is_empty() {
            return "polled no records".to_owned();
        }
        let by_partition = records.chunk_by(|one, next| one.partition == next.partition);
        let ranges = by_partition.filter_map(|records| {
            let (first, last) = (records.first()?, records.last()?);
            let partition = self.0.partition(first.partition);
            Some(format!("{} of {partition}", offsets(first.offset, last.offset)))
        });
        format!("polled {}: {}", counted(records.len() as u64, "record"), listed(ranges))
    }

    fn processed(&self, ended: &ProcessEnded) -> String {
        let record = self.record(&ended.processing);
        let consequence = match ended.outcome {
            ProcessOutcome::Processed => return format!("processed {record}"),
            ProcessOutcome::WillRetry => "will retry".to_owned(),
            ProcessOutcome::Retried(copy) => format!("copied it to the retry topic as uid {}", copy.0),
            ProcessOutcome::DeadLettered(copy) => format!("copied it to the dead-letter topic as uid {}", copy.0),
            ProcessOutcome::Skipped => "skipped it".to_owned(),
        };
        format!("failed to process {record} and {consequence}")
    }

    fn record(&self, processing: &Processing) -> String {
        let (partition, offset) = (self.0.partition(processing.partition), processing.offset);
        match processing.uid {
            Some(uid) => format!("uid {} at offset {offset} of {partition}", uid.0),
            None => format!("offset {offset} of {partition}"),
        }
    }

    pub(super) fn commit(&self, offsets: &[(TopicPartition, Offset)]) -> String {
        self.group_offsets(offsets.iter().map(|(partition, offset)| (*partition, Some(*offset))))
    }

    fn environment(&self, event: &Environment) -> String {
        let bytes = |bytes: &u64| counted(*bytes, "byte");
        match event {
            Environment::Killed => "was killed".to_owned(),
            Environment::PowerLost { lost_bytes } => {
                format!("lost power and {}", counted(*lost_bytes, "unflushed byte"))
            }
            Environment::DiskReplaced { lost_bytes } => {
                format!("had its disk replaced by an empty one, losing {}", bytes(lost_bytes))
            }
            Environment::BatchDamaged { partition, offset } => format!(
                "now has a corrupt batch on disk at offset {offset} of {}",
                self.0.partition(*partition)
            ),
            Environment::DamageFound => "halted after reading a corrupt batch".to_owned(),
            Environment::Started => "started".to_owned(),
            Environment::Paused => "was paused".to_owned(),
            Environment::Resumed => "resumed".to_owned(),
            Environment::Halted => "halted".to_owned(),
            Environment::DiskFailed { lost_bytes } => {
                format!("halted because its disk failed, losing {}", bytes(lost_bytes))
            }
            Environment::DiskFull { disk_size, lost_bytes } => format!(
                "halted because its disk of {} is full, losing {}",
                size(*disk_size),
                bytes(lost_bytes)
            ),
            Environment::Ended => "exited".to_owned(),
            Environment::Panicked { place, message } => format!("panicked at {place}: {message}"),
            Environment::FaultBegan(fault, _) => format!("fault started: {fault}"),
            Environment::FaultTargets(nodes) => format!("the fault affects {} of the nodes", nodes.len()),
            Environment::ClockChanged(_) => "a fault changed its clock".to_owned(),
            Environment::FaultEnded(fault) => format!("fault ended: {fault}"),
            Environment::Failed(how) => how.lines().take(1).collect(),
            Environment::Stopping => "the programs are asked to stop".to_owned(),
            Environment::Left => "left the cluster".to_owned(),
            Environment::Scaled(scaling) => scaling.to_string(),
            Environment::ScaledAway { .. } => "was removed by its autoscaler".to_owned(),
            Environment::SchemaRegistered(_) => "a schema was registered".to_owned(),
            Environment::ThreadStalled(stall) => stall.to_string(),
            Environment::RequestEnded(result) => result.to_string(),
            Environment::Disk(event) => event.to_string(),
            Environment::InvariantChecked { .. } => "an invariant was checked".to_owned(),
            Environment::Listed(_) => "a source or a sink was read".to_owned(),
            Environment::StoreListed { .. } => "a database was searched for missing outputs".to_owned(),
            Environment::HostLagged(lag) => format!("fell {} behind real time", reports::units::show_seconds(*lag)),
            Environment::Healed => "the scenario's duration is over: no fault is active from now on".to_owned(),
        }
    }
}

/// Describes acknowledgements, which must be sorted by offset: `accept offsets 3 to 5, release offset 6`.
pub fn acknowledged_offsets(acknowledged: &[(Offset, AcknowledgeType)]) -> String {
    let runs = acknowledged.chunk_by(|(offset, kind), next| (offset.next(), *kind) == *next);
    listed(runs.map(|run| {
        let (first, kind) = run[0];
        let verb = match kind {
            AcknowledgeType::Gap => "skip",
            AcknowledgeType::Accept => "accept",
            AcknowledgeType::Release => "release",
            AcknowledgeType::Reject => "reject",
            AcknowledgeType::Renew => "renew",
        };
        format!("{verb} {}", offsets(first, run[run.len() - 1].0))
    }))
}

fn sent(record: &SentRecord) -> String {
    let key = record.key.as_ref().map(|bytes| format!(" (key {})", key(bytes)));
    let copy = record.hop.as_ref().map(|hop| {
        let kind = if hop.dead_letter { "dead letter" } else { "retry" };
        let attempts = counted(hop.attempts.into(), "attempt");
        format!(" as a {kind} of uid {} after {attempts}", hop.origin.0)
    });
    let transaction = record.transaction.map(|number| format!(" in transaction {}", number.0));
    format!(
        "sent uid {}{} to topic {}{}{}",
        record.uid.0,
        key.unwrap_or_default(),
        record.topic,
        copy.unwrap_or_default(),
        transaction.unwrap_or_default()
    )
}

fn called(call: &ServiceCalled) -> String {
    let record = call.uid.map(|uid| format!(" for uid {}", uid.0));
    let result = match (call.effect, call.ok) {
        (true, true) => "it succeeded",
        (true, false) => "it took effect but returned an error",
        (false, true) => "it returned success but had no effect",
        (false, false) => "it failed",
    };
    format!(
        "called service {}{}: {result}",
        call.service,
        record.unwrap_or_default()
    )
}
