//! Collects details that explain a verdict: the errors that clients saw, compression, and consumers that received
//! nothing.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::{Acks, ErrorCode, RecordBatch};
use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::trace::{Branch, Event, ReplicaRole, StartCause};
use broker_core::types::acl::Need;
use broker_core::types::{Compression, NodeId, Offset, ProducerId, TopicId, TopicName, TopicPartition};
use bytes::Bytes;
use reports::details::{Batches, Details, ErrorCount, Errors};
use reports::permissions::Permissions;
use reports::record_counts::{Cause, Count, RecordCounts};
use sim_events::checks::cause_of;
use sim_events::describe::error_name;
use sim_events::history::{At, Entry, Environment, Observer, SendFailed, SendUnknown, TransactionStep, Uid, What};
use sim_scenario::scenario::Scenario;

use super::activity::{Activity, TAIL};

/// Counts what programs did, excluding the probe records sent at the end of a trial.
#[derive(Default)]
pub(crate) struct Causes {
    probes: SortedSet<Uid>,
    failed_sends: SortedMap<ErrorCode, u64>,
    unknown_sends: SortedMap<ErrorCode, u64>,
    /// The number of sends still pending when their producer's process ended.
    abandoned_sends: u64,
    failed_commits: SortedMap<ErrorCode, u64>,
    permissions: Permissions,
    topics: SortedMap<TopicId, TopicName>,
    /// The replicas of each partition, with the offset of the metadata record that set them.
    replicas: IndexedMap<TopicPartition, (Offset, Vec<NodeId>)>,
    sent: IndexedMap<TopicName, Volume>,
    appended: IndexedMap<TopicId, Appended>,
    /// The nodes that opened a consumer.
    consumers: SortedSet<NodeId>,
    pub activity: Activity,
}

#[derive(Clone, Copy, Default)]
struct Volume {
    records: u64,
    bytes: u64,
}

#[derive(Default)]
struct Appended {
    batches: u64,
    volume: Volume,
    /// A bit set of the codecs used, indexed by codec number.
    codecs: u8,
}

impl Observer for Causes {
    #[inline]
    fn event(&mut self, _at: At, node: NodeId, event: &Event) {
        match event {
            Event::TopicCreated(created) => drop(self.topics.insert(created.topic, created.name.clone())),
            Event::PartitionChanged(event) => {
                if let (Some(topic), [_]) = (self.topics.get(&event.partition.topic), &event.replicas[..]) {
                    self.activity.unreplicated_topics.insert(topic.clone());
                }
                let known = self.replicas.entry(event.partition).or_default();
                if known.0 < event.offset {
                    *known = (event.offset, event.replicas.clone());
                }
            }
            Event::AccessDecided(decision) if decision.need != Need::Optional => {
                let resource = (decision.resource_type.name(), &*decision.name);
                self.permissions.add(
                    &decision.user,
                    decision.operation.name(),
                    resource,
                    decision.is_refusal(),
                );
            }
            Event::ClientThrottled(_) => self.activity.has_throttled = true,
            // Skip probe batches, which are uncompressed and written after the load has ended.
            Event::Appended(appended) if !self.probes.is_empty() && appended.batch.compression() == 0 => {}
            Event::Appended(appended) => {
                let topic = self.topics.get(&appended.partition.topic);
                if topic.is_some() {
                    self.activity.busy.insert(node);
                }
                if appended.role == ReplicaRole::Leader {
                    if let Some(topic) = topic {
                        self.activity.appended(topic, appended.partition.partition.0);
                        self.activity.has_batches_without_producer_id |=
                            appended.batch.producer_id() == ProducerId::NONE && !topic.0.starts_with("__");
                    }
                    let topic = self.appended.entry(appended.partition.topic);
                    topic.or_default().add(&appended.batch);
                }
            }
            Event::Truncated(truncated) if self.topics.contains_key(&truncated.partition.topic) => {
                self.activity.truncated(node, truncated.partition);
            }
            Event::LogStartRaised(raised) if matches!(raised.cause, StartCause::Age | StartCause::Size) => {
                self.activity.has_deleted_records |= self.topics.contains_key(&raised.partition.topic);
            }
            Event::Branch(Branch::SegmentsBehindGap) => self.activity.has_safer_recovery = true,
            _ => {}
        }
    }

    fn entry(&mut self, entry: &Entry) {
        match &entry.what {
            What::SendInvoked(record) if record.is_probe => drop(self.probes.insert(record.uid)),
            What::SendInvoked(record) => {
                let size = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len) as u64;
                self.activity.sent(&record.topic, entry.at.time);
                // Skip copies in retry topics, which repeat their original's key.
                if let (Some(key), None) = (&record.key, &record.hop) {
                    self.activity.keyed(&record.topic, key);
                }
                let bytes = size(&record.key) + size(&record.value);
                match self.sent.get_mut(&record.topic) {
                    Some(sent) => sent.add(1, bytes),
                    None => drop(self.sent.insert(record.topic.clone(), Volume { records: 1, bytes })),
                }
            }
            What::SendFailed(SendFailed { uid, partition, error }) if !self.probes.contains(uid) => {
                // Extend the load period to this failure, so that a fault that stops the load at once still overlaps
                // it.
                if let Some(topic) = partition.and_then(|partition| self.topics.get(&partition.topic)) {
                    self.activity.read(topic, entry.at.time + TAIL);
                }
                *self.failed_sends.entry(*error).or_default() += 1;
            }
            What::SendUnknown(SendUnknown { uid, partition, error }) if !self.probes.contains(uid) => {
                match (partition, error) {
                    (None, ErrorCode::UnknownServerError) => self.abandoned_sends += 1,
                    _ => *self.unknown_sends.entry(*error).or_default() += 1,
                }
            }
            What::CommitEnded(commit) if !commit.error.is_ok() => {
                *self.failed_commits.entry(commit.error).or_default() += 1;
            }
            What::SendsOk(ok) => self.activity.has_early_acks |= ok.acks != Acks::All && self.probes.is_empty(),
            What::ConsumerOpened(_) => {
                self.consumers.insert(entry.process);
                self.activity.opened(entry.process);
            }
            What::Notified(rebalance) => self.activity.rebalanced(entry.process, rebalance, entry.at.time),
            What::Transaction(transactional) => {
                if let TransactionStep::Ended(_, _, error) | TransactionStep::Failed(error) = &transactional.step {
                    self.activity.has_transaction_errors |= !error.is_ok();
                }
            }
            What::Environment(Environment::PowerLost { lost_bytes: 1.. }) => self.activity.lost_power(entry.process),
            What::Polled(records) if records.iter().any(|record| !record.is_probe) => {
                self.activity.busy.insert(entry.process);
                for run in records.chunk_by(|a, b| a.partition.topic == b.partition.topic) {
                    self.read(run[0].partition.topic, entry.at);
                }
            }
            What::ProcessEnded(ended) => self.read(ended.processing.partition.topic, entry.at),
            _ => {}
        }
    }
}

impl Causes {
    fn read(&mut self, topic: TopicId, at: At) {
        if let Some(topic) = self.topics.get(&topic) {
            self.activity.read(topic, at.time);
        }
    }

    /// Notes that a share consumer acquired records. The history derived from the wire has no polls for share
    /// consumers.
    pub(crate) fn acquired(&mut self, client: NodeId) {
        self.activity.busy.insert(client);
    }

    /// Summarises the clients' errors and compression.
    pub(crate) fn details(&self, counts: &RecordCounts) -> Details {
        let mut failed_sends = errors(&self.failed_sends);
        // Explain the timeouts that were not real: a producer with a full buffer reports one even if it did not wait.
        let mut causes = counts.causes(Count::Failed).into_iter();
        if let Some((_, refused)) = causes.find(|(cause, _)| *cause == Cause::QueueFull)
            && let Some(error) = failed_sends.get_mut(&error_name(ErrorCode::RequestTimedOut))
        {
            let others = if refused < error.count {
                ", or the send timed out"
            } else {
                ""
            };
            error.cause = Some(format!("the producer's queue was full{others}"));
        }
        let mut unknown_sends = errors(&self.unknown_sends);
        if self.abandoned_sends > 0 {
            let (count, cause) = (
                self.abandoned_sends,
                Some("its process ended before a response arrived".to_owned()),
            );
            unknown_sends.insert("producer stopped".to_owned(), ErrorCount { count, cause });
        }
        // In a history derived from the wire, a send that its producer abandoned is recorded with this error code, as
        // if a broker had returned it.
        if let Some(error) = unknown_sends.get_mut(&error_name(ErrorCode::UnknownServerError)) {
            error.cause = Some("usually the producer's process ended before the response arrived".to_owned());
        }
        Details {
            failed_sends,
            unknown_sends,
            failed_commits: errors(&self.failed_commits),
            compression: self.compression(),
            permissions: self.permissions.clone(),
            ..Details::default()
        }
    }

    /// The brokers of each partition, by topic.
    pub(crate) fn replicas(&self) -> BTreeMap<String, Vec<Vec<u32>>> {
        let mut changes = Vec::from_iter(self.replicas.iter());
        // Sort by metadata offset, so that a recreated topic's partitions replace those of the deleted topic.
        changes.sort_by_key(|(_, (offset, _))| *offset);
        let mut topics: BTreeMap<String, BTreeMap<_, Vec<u32>>> = BTreeMap::new();
        for (partition, (_, replicas)) in changes {
            if let Some(name) = self.topics.get(&partition.topic) {
                let brokers = replicas.iter().map(|node| node.0).collect();
                topics
                    .entry(name.to_string())
                    .or_default()
                    .insert(partition.partition, brokers);
            }
        }
        let in_order = |(name, partitions): (String, BTreeMap<_, _>)| (name, partitions.into_values().collect());
        topics.into_iter().map(in_order).collect()
    }

    fn compression(&self) -> BTreeMap<String, Batches> {
        let mut topics: BTreeMap<String, Batches> = BTreeMap::new();
        for (id, appended) in self.appended.iter().filter(|(_, appended)| appended.codecs > 1) {
            let Some(name) = self.topics.get(id) else { continue };
            // A topic that was deleted and created again has several ids.
            let topic = topics.entry(name.to_string()).or_default();
            let codecs = (0..8).filter(|codec| appended.codecs & (1 << codec) != 0);
            let codecs = codecs.filter_map(Compression::of_number);
            topic
                .codecs
                .extend(codecs.map(|codec| format!("{codec:?}").to_lowercase()));
            topic.batches += appended.batches;
            topic.records += appended.volume.records;
            topic.stored_bytes += appended.volume.bytes;
            let sent = self.sent.get(name).copied().unwrap_or_default();
            (topic.sent_records, topic.sent_bytes) = (sent.records, sent.bytes);
        }
        topics
    }

    /// The programs that had something to read and received no record. `programs` names the program of each client.
    pub(crate) fn starved(&self, scenario: &Scenario, programs: &SortedMap<NodeId, String>) -> BTreeSet<String> {
        let was_sent_to = |topic: &String| self.sent.keys().any(|sent| *sent.0 == **topic);
        // The topics of a user's program are not known, so assume that it has input if any record was sent.
        let opened = self.consumers.iter().filter_map(|node| programs.get(node));
        let mut has_input: SortedMap<&String, bool> = opened.map(|name| (name, !self.sent.is_empty())).collect();
        for group in &scenario.consumers {
            has_input.insert(&group.name, was_sent_to(&group.topic));
        }
        for group in &scenario.workers {
            has_input.insert(&group.name, group.topics.iter().any(was_sent_to));
        }
        for name in self.activity.busy.iter().filter_map(|node| programs.get(node)) {
            has_input.remove(name);
        }
        let starved = has_input.into_iter().filter(|(_, has_input)| *has_input);
        starved.map(|(name, _)| name.clone()).collect()
    }
}

impl Volume {
    fn add(&mut self, records: u64, bytes: u64) {
        self.records += records;
        self.bytes += bytes;
    }
}

impl Appended {
    fn add(&mut self, batch: &RecordBatch) {
        self.batches += 1;
        self.volume.add(u64::try_from(batch.count()).unwrap_or(0), batch.size());
        self.codecs |= 1 << (batch.compression() & 7);
    }
}

fn errors(counts: &SortedMap<ErrorCode, u64>) -> Errors {
    let named = counts.iter().map(|(&error, &count)| {
        let cause = cause_of(error).map(str::to_owned);
        (error_name(error), ErrorCount { count, cause })
    });
    named.collect()
}
