//! Produces dead letters for records that were rejected or reached the delivery limit (KIP-1191; Kafka's
//! `ShareGroupDLQStateManager`).
//!
//! The writes are not idempotent, so a retry can duplicate a dead letter. They are also best effort: after five
//! attempts, or any error other than a leader change or a lost connection, the record is archived without a dead
//! letter.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;

use bytes::Bytes;

use super::Env;
use super::partition::Undeliverable;
use super::state::{CachedPartition, LoadId};
use crate::backoff::Backoff;
use crate::config::{BrokerConfig, TopicConfig};
use crate::controller::image::ClusterImage;
use crate::coordinator::{Sender, Topics as _};
use crate::machine::{Channel, Context, Instant, RequestId, earliest};
use crate::protocol::{
    Acks, BatchBuilder, CreateTopicsRequest, ErrorCode, Header, IsolationLevel, NewTopic, ProduceRequest, Record,
    RecordBatch, Response,
};
use crate::replica::ReadId;
use crate::sorted::SortedMap;
use crate::types::{GroupId, NodeId, Offset, Timestamp, TimestampType, TopicName, TopicPartition};

const MAX_ATTEMPTS: u32 = 5;
const BACKOFF: Backoff = Backoff::from_millis(1_000, 30_000);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// How much of the source partition is read at once.
const READ_BYTES: u64 = 1 << 20;

/// One broker's dead-letter jobs. Until it has an outcome, a job is in one of four states: due, being read, queued for
/// a leader, or in flight.
pub(crate) struct DeadLetters {
    broker: NodeId,
    prefix: String,
    topic_defaults: TopicConfig,
    /// The template for creating dead-letter topics, without the name. `None` if auto-creation is disabled.
    template: Option<NewTopic>,
    due: BTreeMap<Instant, VecDeque<Job>>,
    reading: SortedMap<ReadId, (Job, Destination)>,
    queued: SortedMap<NodeId, VecDeque<(Job, Destination)>>,
    sender: Sender<Vec<Sent>>,
    outcomes: VecDeque<Outcome>,
}

/// The result of producing the dead letters for a range of records.
pub(super) struct Outcome {
    pub load: LoadId,
    pub offsets: Range<Offset>,
    pub result: Result<(), ErrorCode>,
}

struct Job {
    load: LoadId,
    group: GroupId,
    source: TopicPartition,
    source_name: String,
    topic: TopicName,
    records: Undeliverable,
    /// The first record whose dead letter has not been acknowledged.
    next: Offset,
    /// The original records below `ready_end`, if the group copies them into its dead letters.
    originals: SortedMap<Offset, Record>,
    /// The dead letters below this offset can be built without another log read.
    ready_end: Offset,
    failures: u32,
}

#[derive(Clone, Copy)]
struct Destination {
    partition: TopicPartition,
    leader: NodeId,
    max_batch_bytes: u64,
}

/// A job whose dead letters below `end` are in flight.
struct Sent {
    job: Job,
    partition: TopicPartition,
    end: Offset,
}

impl DeadLetters {
    pub(super) fn new(broker: NodeId, config: &BrokerConfig) -> DeadLetters {
        let topic_config = TopicConfig {
            errors_deadletterqueue_group_enable: true,
            message_timestamp_type: TimestampType::CreateTime,
            ..config.topic_defaults()
        };
        let overrides = [
            ("errors.deadletterqueue.group.enable", "true"),
            ("message.timestamp.type", "CreateTime"),
        ];
        let template = || NewTopic {
            overrides: overrides.map(|(key, value)| (key.into(), value.into())).into(),
            ..NewTopic::new(
                "".into(),
                config.num_partitions,
                config.default_replication_factor,
                topic_config,
            )
        };
        DeadLetters {
            broker,
            prefix: config.errors_deadletterqueue_topic_name_prefix.clone(),
            topic_defaults: config.topic_defaults(),
            template: config.errors_deadletterqueue_auto_create_topics_enable.then(template),
            due: BTreeMap::new(),
            reading: SortedMap::new(),
            queued: SortedMap::new(),
            sender: Sender::new(Channel::DeadLetters, REQUEST_TIMEOUT),
            outcomes: VecDeque::new(),
        }
    }

    /// Starts a job, which ends with exactly one outcome.
    pub(super) fn add(&mut self, env: &Env<'_, '_>, load: LoadId, cached: &CachedPartition, records: Undeliverable) {
        let source = cached.partition;
        let source_name = env
            .image
            .name(source.topic)
            .or_else(|| env.image.deleted_name(source.topic));
        let job = Job {
            load,
            group: cached.group.clone(),
            source,
            source_name: source_name.map_or_else(|| source.topic.to_string(), |name| name.to_string()),
            topic: cached.config.dead_letter_topic.as_str().into(),
            originals: SortedMap::new(),
            ready_end: if cached.config.dead_letter_copy_record {
                records.offsets.start
            } else {
                records.offsets.end
            },
            next: records.offsets.start,
            records,
            failures: 0,
        };
        self.schedule(env.ctx.now, job);
    }

    pub(super) fn next_outcome(&mut self) -> Option<Outcome> {
        self.outcomes.pop_front()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        earliest([self.due.keys().next().copied(), self.sender.deadline()])
    }

    /// Finds the destination of a job that is due, and reads its records. Returns whether there was such a job.
    pub(super) fn prepare_next(&mut self, env: &mut Env<'_, '_>) -> bool {
        let Some(mut jobs) = self.due.first_entry().filter(|jobs| *jobs.key() <= env.ctx.now) else {
            return false;
        };
        let job = jobs.get_mut().pop_front().expect("no time is without a job");
        if jobs.get().is_empty() {
            jobs.remove();
        }
        match self.destination(env.image, &job) {
            Ok(destination) if job.next < job.ready_end => self.enqueue(job, destination),
            Ok(destination) => self.read(env, job, destination),
            Err(ErrorCode::InvalidConfig) => self.finish(job, Err(ErrorCode::InvalidConfig)),
            Err(error) => {
                if error == ErrorCode::UnknownTopicOrPartition {
                    self.create_topic(env.ctx, &job.topic);
                }
                self.retry(env.ctx, job, error);
            }
        }
        true
    }

    fn destination(&self, image: &ClusterImage, job: &Job) -> Result<Destination, ErrorCode> {
        let name = &job.topic.0;
        if !job.topic.is_legal() || name.starts_with("__") || !name.starts_with(&self.prefix) {
            return Err(ErrorCode::InvalidConfig);
        }
        let id = match image.topic_ids.get(&job.topic) {
            Some(id) if image.topics[id].config.errors_deadletterqueue_group_enable => *id,
            None if self.template.is_some() => return Err(ErrorCode::UnknownTopicOrPartition),
            _ => return Err(ErrorCode::InvalidConfig),
        };
        let topic = &image.topics[&id];
        let partition = TopicPartition::new(id, job.source.partition.0 % topic.partitions.len().max(1) as i32);
        let leader = image.partition(partition).and_then(|state| state.leader);
        let config = image
            .broker_configs
            .topic_config(Some(self.broker), topic.configured(), &self.topic_defaults);
        Ok(Destination {
            partition,
            leader: leader.ok_or(ErrorCode::LeaderNotAvailable)?,
            max_batch_bytes: config.max_message_bytes.into(),
        })
    }

    /// Sends CreateTopics to this broker, which forwards it to the controller. The job's next attempt checks whether
    /// the topic exists.
    fn create_topic(&mut self, ctx: &mut Context<'_>, name: &TopicName) {
        if let Some(template) = self.template.as_ref().filter(|_| self.sender.is_free(self.broker)) {
            let topic = NewTopic {
                name: name.clone(),
                ..template.clone()
            };
            let request = CreateTopicsRequest {
                topics: [topic].into(),
                validate_only: false,
            };
            self.sender.send(ctx, self.broker, request.into(), Vec::new());
        }
    }

    /// Reads the next original records. A record that cannot be read gets a dead letter with only headers.
    fn read(&mut self, env: &mut Env<'_, '_>, mut job: Job, destination: Destination) {
        let led = env.replicas.led_log(job.source, IsolationLevel::ReadUncommitted).ok();
        let read = led
            .filter(|led| job.next >= led.log.log_start_offset())
            .and_then(|led| {
                let end = led.end_of_read(job.records.offsets.end.plus(-1));
                led.log.read(job.next, end, READ_BYTES).ok()
            });
        job.originals.clear();
        job.ready_end = job.records.offsets.end;
        match read {
            Some(read) => {
                let read = env.replicas.read_for_share(env.ctx, job.source, read);
                self.reading.insert(read, (job, destination));
            }
            None => self.enqueue(job, destination),
        }
    }

    pub(super) fn on_read(&mut self, env: &Env<'_, '_>, read: ReadId, batches: &[RecordBatch]) {
        let (mut job, destination) = self.reading.remove(&read).expect("each read ends once");
        if let Some(last) = batches.last() {
            job.ready_end = job.ready_end.min(last.next_offset());
        }
        for batch in batches
            .iter()
            .filter_map(|batch| batch.decompressed(env.replicas.codecs()).ok())
        {
            let records = batch.records().map_while(Result::ok);
            for record in records.take_while(|record| record.offset < job.ready_end) {
                let size = record.key.iter().chain(&record.value).map(Bytes::len).sum::<usize>();
                if record.offset >= job.next && size as u64 <= destination.max_batch_bytes {
                    job.originals.insert(record.offset, record);
                }
            }
        }
        self.enqueue(job, destination);
    }

    fn enqueue(&mut self, job: Job, destination: Destination) {
        let queue = self.queued.entry(destination.leader).or_default();
        queue.push_back((job, destination));
    }

    /// Sends the queued dead letters to the leaders that have no request in flight, and times out overdue requests.
    pub(super) fn send(&mut self, ctx: &mut Context<'_>) {
        self.sender.on_wake(ctx);
        for (leader, queue) in self.queued.iter_mut() {
            if self.sender.is_free(*leader) {
                let (request, sent) = fill_request(queue, ctx.wall);
                self.sender.send(ctx, *leader, request.into(), sent);
            }
        }
        self.queued.retain(|_, queue| !queue.is_empty());
    }

    pub fn on_response(&mut self, ctx: &mut Context<'_>, from: NodeId, id: RequestId, response: &Response) {
        let results = match response {
            Response::Produce(body) => &body.partitions[..],
            _ => &[],
        };
        for Sent {
            mut job,
            partition,
            end,
        } in self.sender.on_response(from, id).into_iter().flatten()
        {
            let result = results.iter().find(|result| result.partition == partition);
            match result.map_or(ErrorCode::UnknownServerError, |result| result.error) {
                ErrorCode::None if end == job.records.offsets.end => self.finish(job, Ok(())),
                ErrorCode::None => {
                    job.next = end;
                    job.failures = 0;
                    self.schedule(ctx.now, job);
                }
                error @ ErrorCode::NotLeaderOrFollower => self.retry(ctx, job, error),
                error => self.finish(job, Err(error)),
            }
        }
    }

    pub fn on_disconnected(&mut self, ctx: &mut Context<'_>, peer: NodeId) {
        for sent in self.sender.on_disconnected(peer).into_iter().flatten() {
            self.retry(ctx, sent.job, ErrorCode::NetworkException);
        }
    }

    fn retry(&mut self, ctx: &mut Context<'_>, mut job: Job, error: ErrorCode) {
        job.failures += 1;
        if job.failures < MAX_ATTEMPTS {
            self.schedule(ctx.now + BACKOFF.after(job.failures, ctx.rng), job);
        } else {
            self.finish(job, Err(error));
        }
    }

    fn schedule(&mut self, at: Instant, job: Job) {
        self.due.entry(at).or_default().push_back(job);
    }

    fn finish(&mut self, job: Job, result: Result<(), ErrorCode>) {
        self.outcomes.push_back(Outcome {
            load: job.load,
            offsets: job.records.offsets,
            result,
        });
    }
}

/// Builds a Produce request from the queued jobs, stopping at the first job whose partition's batch is full.
fn fill_request(queue: &mut VecDeque<(Job, Destination)>, timestamp: Timestamp) -> (ProduceRequest, Vec<Sent>) {
    let mut batches: SortedMap<TopicPartition, BatchBuilder> = SortedMap::new();
    let mut sent = Vec::new();
    while let Some((job, destination)) = queue.pop_front() {
        let partition = destination.partition;
        let batch = batches.entry(partition).or_default();
        let end = job.append_to(batch, destination.max_batch_bytes, timestamp);
        if end == job.next {
            queue.push_front((job, destination));
            break;
        }
        sent.push(Sent { job, partition, end });
    }
    let request = ProduceRequest {
        acks: Acks::All,
        timeout: REQUEST_TIMEOUT,
        partitions: batches.into_iter().map(|(id, batch)| (id, batch.build())).collect(),
        transaction: None,
    };
    (request, sent)
}

impl Job {
    /// Appends the dead letters that fit, and returns the offset after the last one. An empty batch always accepts at
    /// least one.
    fn append_to(&self, batch: &mut BatchBuilder, max_bytes: u64, timestamp: Timestamp) -> Offset {
        let mut offset = self.next;
        while offset < self.ready_end {
            let original = self.originals.get(&offset);
            let key = original.and_then(|record| record.key.as_deref());
            let value = original.and_then(|record| record.value.as_deref());
            let headers = self.headers(offset);
            if !batch.is_empty() && batch.size_with(key, value, &headers) > max_bytes {
                break;
            }
            batch.push(timestamp, key, value, &headers);
            offset = offset.next();
        }
        offset
    }

    fn headers(&self, offset: Offset) -> [Header; 6] {
        let message = if self.records.is_rejected {
            "Offset rejected by client."
        } else {
            "Offset delivery count exceeded the threshold."
        };
        let headers = [
            ("__dlq.errors.topic", self.source_name.clone()),
            ("__dlq.errors.partition", self.source.partition.to_string()),
            ("__dlq.errors.offset", offset.to_string()),
            ("__dlq.errors.group", self.group.to_string()),
            ("__dlq.errors.delivery.count", self.records.delivery_count.to_string()),
            ("__dlq.errors.message", message.into()),
        ];
        headers.map(|(key, value)| Header {
            key: key.into(),
            value: Some(value.into()),
        })
    }
}
