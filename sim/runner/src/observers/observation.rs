//! Records how real clients use the cluster and each other. Derived faults and `trial init --exec` build on this.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker_core::protocol::{
    AcknowledgeType, AcknowledgementBatch, ApiKey, CoordinatorType, IsolationLevel, Record, RecordBatch, Request,
};
use broker_core::trace::Event;
use broker_core::types::{NodeId, TopicId, TopicPartition};
use codecs::CODECS;
use reports::checked::Counts;
use sim_events::disks::{ChangeKind, DiskEvent, FileChange};
use sim_events::history::{At, Entry, Environment, Exchange, ExchangeStep, SimTime, What};
use sim_events::requests::RequestResult;

/// The maximum number of sampled records in total. The next two limits are the records per topic, and the size in bytes
/// of a batch to sample from.
const SAMPLES: usize = 5_000;
const TOPIC_SAMPLES: usize = 1_000;
const LARGEST_SAMPLE: u64 = 256 << 10;
const MAX_REQUESTS: usize = 1_000;
/// The maximum number of call labels per client. Further calls count as unlabelled.
const MAX_LABELS: usize = 256;
/// The maximum number of files tracked individually per client.
const MAX_FILES: usize = 256;
/// File changes that follow each other within this time count as one update.
const UPDATE_GAP: Duration = Duration::from_millis(10);

/// The traffic of a trial's real clients.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// The real clients, by name.
    pub clients: BTreeMap<String, Client>,
    /// The first records that were sent to each topic, by any client.
    pub records: BTreeMap<String, Vec<Record>>,
    /// For each entry of `records`, the send time and the real client that sent it.
    pub senders: BTreeMap<String, Vec<(SimTime, Option<String>)>>,
    /// The comparison counts of each of the scenario's pipelines.
    pub compared: Vec<Counts>,
    /// The first HTTP requests of the scenario, in the order in which they ended.
    pub requests: Vec<RequestResult>,
    /// When load and faults ended.
    pub healed: Option<SimTime>,
    /// The addresses at which nothing listened. Only available in virtual time.
    pub refused: Vec<Refused>,
    names: BTreeMap<NodeId, String>,
    topics: BTreeMap<TopicId, String>,
    samples: usize,
    is_stopping: bool,
}

/// An address that a program could not connect to.
#[derive(Clone, Debug)]
pub struct Refused {
    /// The first instance that tried.
    pub program: String,
    /// A host name or an IP address.
    pub host: String,
    /// The port, or 0 if the name did not resolve.
    pub port: u16,
}

impl Refused {
    pub fn new(program: &str, host: &str, port: u16) -> Refused {
        Refused {
            program: program.to_owned(),
            host: host.to_owned(),
            port,
        }
    }
}

/// The activity of one real client.
#[derive(Clone, Debug, Default)]
pub struct Client {
    /// The client's requests, by API.
    pub steps: BTreeMap<ApiKey, Step>,
    /// The client's consumer groups and share groups.
    pub groups: BTreeSet<String>,
    /// The subset of `groups` that are share groups.
    pub share_groups: BTreeSet<String>,
    /// The number of records accepted or rejected, by the API that carried the acknowledgements.
    pub acknowledged: BTreeMap<ApiKey, u64>,
    /// The client software names that were reported, and the `client.id` part of each member id.
    pub software: BTreeSet<String>,
    pub transactional_ids: BTreeSet<String>,
    /// The topics that the client requested metadata for or subscribed to.
    pub named: BTreeSet<String>,
    /// Whether the client requested the list of all topics.
    pub lists_topics: bool,
    /// The highest offset committed for each partition, outside of transactions.
    pub committed: BTreeMap<(String, i32), i64>,
    /// When an offset in `committed` last rose, or a record was last accepted or rejected.
    pub last_commit: Option<SimTime>,
    /// When the last Produce request was sent.
    pub last_write: Option<SimTime>,
    /// The topics that the client tried to create.
    pub created: BTreeSet<String>,
    /// The partitions fetched from.
    pub reads: BTreeSet<(String, i32)>,
    /// Whether any fetch used `read_uncommitted`.
    pub reads_uncommitted: bool,
    /// The partitions written to.
    pub writes: BTreeSet<(String, i32)>,
    /// The longest session timeout in the client's JoinGroup requests.
    pub session_timeout: Option<Duration>,
    /// The request, rebalance and transaction timeouts in the client's requests.
    pub timeouts: BTreeSet<Duration>,
    /// `Some` if the client exited before the end. The inner value describes its failure, if any: one line, followed by
    /// its last output.
    pub early_exit: Option<Option<String>>,
    /// When and how the client last failed, before the final shutdown.
    pub last_failure: Option<(SimTime, String)>,
    /// The client's requests to other programs.
    pub calls: BTreeMap<Call, Step>,
    /// The start of each second in which the client wrote to a file. Only available in virtual time.
    pub file_writes: BTreeSet<SimTime>,
    /// The client's changes under `TRIAL_STATE`, until load and faults ended. Only available in virtual time.
    pub state: Option<Updates>,
    /// The changes to each state file since it was first truncated or removed, by path.
    pub replaced_files: BTreeMap<String, Updates>,
    /// Whether the client synced any of its state files.
    pub syncs: bool,
}

/// File changes, grouped into updates that are close in time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Updates {
    /// The start times and number of the updates.
    pub step: Step,
    /// The number of changes in the last update.
    pub changes: u32,
    /// When the last change was made.
    pub last_change: SimTime,
}

impl Updates {
    fn new(time: SimTime) -> Updates {
        Updates {
            step: Step::new(time),
            changes: 0,
            last_change: time,
        }
    }

    fn add(&mut self, time: SimTime) {
        // Split long updates, because a busy program leaves no gaps between its changes.
        let is_long = time.since(self.step.last) > UPDATE_GAP * 10;
        if self.step.count == 0 || time.since(self.last_change) > UPDATE_GAP || is_long {
            self.step.add(time);
            self.changes = 0;
        }
        self.changes += 1;
        self.last_change = time;
    }
}

impl Client {
    fn changed(&mut self, time: SimTime, change: &FileChange) {
        self.state.get_or_insert(Updates::new(time)).add(time);
        let discards_data = match change.kind {
            ChangeKind::Resize { from, to } => to < from,
            ChangeKind::Remove => true,
            _ => false,
        };
        if discards_data && self.replaced_files.len() < MAX_FILES {
            self.replaced_files
                .entry(change.path.clone())
                .or_insert(Updates::new(time));
        }
        if let Some(updates) = self.replaced_files.get_mut(&change.path) {
            updates.add(time);
        }
    }

    fn acknowledge(&mut self, at: At, api: ApiKey, partitions: &[(TopicPartition, Vec<AcknowledgementBatch>)]) {
        let is_final = |kind: &&AcknowledgeType| matches!(kind, AcknowledgeType::Accept | AcknowledgeType::Reject);
        for batch in partitions.iter().flat_map(|(_, batches)| batches) {
            let count = match (batch.types.iter().filter(is_final).count(), batch.types.len()) {
                (0, _) => continue,
                // A batch with a single acknowledgement type applies it to all its offsets.
                (_, 1) => batch.last_offset.0.abs_diff(batch.first_offset.0).saturating_add(1),
                (count, _) => count as u64,
            };
            let total = self.acknowledged.entry(api).or_default();
            *total = total.saturating_add(count);
            self.last_commit = Some(at.time);
        }
    }
}

/// A kind of request to another program.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Call {
    /// The instance that serves the request.
    pub server: String,
    /// A label such as `POST /charges` or `COMMIT`, if the protocol is known.
    pub label: Option<Arc<str>>,
}

/// The requests of one API, or of one [`Call`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Step {
    /// When the first request was sent.
    pub first: SimTime,
    /// When the last request before the end of load and faults was sent, or else `first`.
    pub last: SimTime,
    /// The number of requests from `first` to `last`.
    pub count: u32,
}

impl Step {
    fn new(first: SimTime) -> Step {
        Step {
            first,
            last: first,
            count: 0,
        }
    }

    fn add(&mut self, time: SimTime) {
        self.last = time;
        self.count = self.count.saturating_add(1);
    }
}

impl Observation {
    /// Observes the clients with these names.
    pub fn of(names: BTreeMap<NodeId, String>) -> Observation {
        Observation {
            clients: names.values().map(|name| (name.clone(), Client::default())).collect(),
            names,
            ..Observation::default()
        }
    }

    pub(crate) fn event(&mut self, event: &Event) {
        if let Event::TopicCreated(payload) = event {
            self.topics.insert(payload.topic, payload.name.to_string());
        }
    }

    pub(crate) fn entry(&mut self, entry: &Entry) {
        let exit = match &entry.what {
            What::Environment(Environment::Healed) => return self.healed = Some(entry.at.time),
            What::Environment(Environment::Ended) if self.healed.is_none() => None,
            What::Environment(Environment::Failed(how)) => Some(how.clone()),
            What::Environment(Environment::Stopping) => return self.is_stopping = true,
            What::Environment(Environment::RequestEnded(result)) if self.requests.len() < MAX_REQUESTS => {
                return self.requests.push((**result).clone());
            }
            What::Environment(Environment::Disk(event)) if self.healed.is_none() => {
                return self.used_disk(entry.at, entry.process, event);
            }
            What::Exchange(exchange) if exchange.step == ExchangeStep::Requested => {
                return self.called(entry.at, exchange);
            }
            _ => return,
        };
        if let Some(client) = self
            .names
            .get(&entry.process)
            .and_then(|name| self.clients.get_mut(name))
        {
            if let Some(failure) = exit.clone().filter(|_| !self.is_stopping) {
                client.last_failure = Some((entry.at.time, failure));
            }
            client.early_exit.get_or_insert(exit);
        }
    }

    fn used_disk(&mut self, at: At, node: NodeId, event: &DiskEvent) {
        let client = self.names.get(&node).and_then(|name| self.clients.get_mut(name));
        match (client, event) {
            (Some(client), DiskEvent::Changed(change)) => client.changed(at.time, change),
            (Some(client), DiskEvent::Synced { .. }) => client.syncs = true,
            _ => {}
        }
    }

    fn called(&mut self, at: At, exchange: &Exchange) {
        let client = self
            .names
            .get(&exchange.link.client)
            .and_then(|name| self.clients.get_mut(name));
        let server = self
            .names
            .get(&exchange.link.server)
            .filter(|_| exchange.link.server != exchange.link.client);
        let Some((client, server)) = client.zip(server) else {
            return;
        };
        let mut call = Call {
            server: server.clone(),
            label: exchange.label.clone(),
        };
        if client.calls.len() >= MAX_LABELS && !client.calls.contains_key(&call) {
            call.label = None;
        }
        let step = client.calls.entry(call).or_insert(Step::new(at.time));
        if self.healed.is_none() {
            step.add(at.time);
        }
    }

    pub(crate) fn on_request(&mut self, at: At, node: NodeId, request: &Request) {
        if let Request::Produce(body) = request {
            body.partitions
                .iter()
                .for_each(|(partition, batch)| self.sample(at, node, *partition, batch));
        }
        let Some(client) = self.names.get(&node).and_then(|name| self.clients.get_mut(name)) else {
            return;
        };
        let step = client.steps.entry(request.api_key()).or_insert(Step::new(at.time));
        if self.healed.is_none() {
            step.add(at.time);
        }
        let named =
            |partition: TopicPartition| Some((self.topics.get(&partition.topic)?.clone(), partition.partition.0));
        match request {
            Request::Produce(body) => {
                client
                    .writes
                    .extend(body.partitions.iter().filter_map(|(partition, _)| named(*partition)));
                client.timeouts.insert(body.timeout);
                client.last_write = Some(at.time);
            }
            Request::Fetch(body) => {
                client.reads_uncommitted |= body.isolation == IsolationLevel::ReadUncommitted;
                client.reads.extend(
                    body.partitions
                        .iter()
                        .filter_map(|requested| named(requested.partition)),
                );
            }
            Request::OffsetCommit(body) => {
                for (partition, position) in &body.partitions {
                    let committed = named(*partition).map(|partition| client.committed.entry(partition).or_default());
                    if let Some(committed) = committed.filter(|committed| **committed < position.offset.0) {
                        *committed = position.offset.0;
                        client.last_commit = Some(at.time);
                    }
                }
            }
            Request::Metadata(body) if body.topics.is_none() => client.lists_topics = true,
            Request::Metadata(body) => client
                .named
                .extend(body.topics.iter().flatten().map(ToString::to_string)),
            Request::CreateTopics(body) => client
                .created
                .extend(body.topics.iter().map(|topic| topic.name.to_string())),
            Request::FindCoordinator(body) => {
                match body.key_type {
                    CoordinatorType::Group => client.groups.insert(body.group.to_string()),
                    CoordinatorType::Transaction => client.transactional_ids.insert(body.group.to_string()),
                    CoordinatorType::Share => false,
                };
            }
            Request::ApiVersions(body) => _ = client.software.insert(body.client_software_name.to_string()),
            Request::SyncGroup(body) => {
                let member = body.member.to_string();
                client
                    .software
                    .extend(member.rsplit_once('-').map(|(name, _)| name.to_owned()));
            }
            Request::JoinGroup(body) => {
                client.session_timeout = client.session_timeout.max(Some(body.session_timeout));
                client.timeouts.insert(body.rebalance_timeout);
            }
            Request::ConsumerGroupHeartbeat(body) => {
                client
                    .named
                    .extend(body.subscribed_topics.iter().flatten().map(ToString::to_string));
                client.timeouts.extend(body.rebalance_timeout);
            }
            Request::ShareGroupHeartbeat(body) => {
                client.share_groups.insert(body.group.to_string());
                client
                    .named
                    .extend(body.subscribed_topics.iter().flatten().map(ToString::to_string));
            }
            Request::ShareFetch(body) => {
                client
                    .reads
                    .extend(body.partitions.iter().filter_map(|(partition, _)| named(*partition)));
                client.acknowledge(at, ApiKey::ShareFetch, &body.partitions);
            }
            Request::ShareAcknowledge(body) => client.acknowledge(at, ApiKey::ShareAcknowledge, &body.partitions),
            Request::InitProducerId(body) if body.transactional_id.is_some() => {
                client.timeouts.insert(body.transaction_timeout);
            }
            _ => {}
        }
    }

    fn sample(&mut self, at: At, node: NodeId, partition: TopicPartition, batch: &RecordBatch) {
        let Some(topic) = self
            .topics
            .get(&partition.topic)
            .filter(|_| self.samples < SAMPLES && batch.size() <= LARGEST_SAMPLE)
        else {
            return;
        };
        let capacity = TOPIC_SAMPLES - self.records.get(topic).map_or(0, Vec::len);
        if capacity == 0 {
            return;
        }
        let plain = batch.decompressed(CODECS);
        for record in plain
            .iter()
            .flat_map(RecordBatch::records)
            .map_while(Result::ok)
            .take(capacity.min(SAMPLES - self.samples))
        {
            self.samples += 1;
            self.records.entry(topic.clone()).or_default().push(record);
            let sender = (at.time, self.names.get(&node).cloned());
            self.senders.entry(topic.clone()).or_default().push(sender);
        }
    }
}
