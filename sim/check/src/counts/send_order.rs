//! Tracks the send order of each key's records, in cases where the log does not preserve it.
//!
//! Kafka orders the records of one partition, and the retry-key-order check judges that order. But salts and
//! partitioners can spread a key over several partitions, and a library's retries can reorder it within one. So record
//! A also counts as out of order if it is processed after a record B that should have followed it: the same producer
//! sent B after A, or another producer sent B after A was acknowledged.

use broker_core::config::{Library, Partitioner, ProducerConfig};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, Offset, TopicPartition};
use reports::record_counts::Cause;
use sim_events::history::{At, Uid};
use sim_scenario::scenario::KeyStrategy;

use crate::contract::Contract;
use crate::model::indexes::Indexer;
use crate::model::uid_set::RecordsByCause;
use crate::model::{Model, get_or_grow};

/// The separator between a key and its salt, a suffix that spreads a hot key over several partitions.
const SEPARATOR: u8 = b'#';

/// The producers whose send order the log may not preserve. Other producers are not tracked.
pub(super) type Senders = SortedMap<NodeId, Sender>;

#[derive(Clone, Copy)]
pub(super) struct Sender {
    is_salting: bool,
    /// `None` if the producer ignores keys.
    partitioner: Option<Partitioner>,
    /// Whether a send that is overtaken within its partition counts as out of order. False for the Java client, where
    /// it counts only as `reordered`.
    counts_overtaking: bool,
}

/// The order in which one reader processed the records of [`Senders`].
#[derive(Default)]
pub(super) struct SendOrder {
    /// Maps each (topic, key) and each (topic, key, producer) to an index into `latest`.
    indexes: Indexer,
    latest: Vec<Option<Latest>>,
    /// The highest offset that was processed in each partition, with its record.
    highest: SortedMap<TopicPartition, (Offset, Uid)>,
    pub late: RecordsByCause,
}

/// The most recently sent record among a key's processed records.
#[derive(Clone, Copy)]
struct Latest {
    uid: Uid,
    sent: At,
    sender: Sender,
    partition: TopicPartition,
    offset: Offset,
}

/// A record that a reader has processed for the first time.
pub(super) struct Processed {
    pub uid: Uid,
    /// The location from which the record was read. For a retry, the location of its original.
    pub location: (TopicPartition, Offset),
    pub is_retry: bool,
    /// Why this reader may process the records of one partition out of order.
    pub cause_within_partition: Cause,
}

pub(super) fn senders(contract: &Contract) -> Senders {
    let mut programs: Vec<(&str, Vec<&str>, Sender)> = Vec::new();
    for producers in &contract.producers {
        let is_salting = matches!(producers.keys.strategy, KeyStrategy::Salted(_));
        let topics = producers.topics.iter().map(String::as_str).collect();
        programs.push((&producers.name, topics, Sender::new(&producers.config, is_salting)));
    }
    for workers in &contract.workers {
        let topics = workers.program.output_topics();
        programs.push((&workers.name, topics, Sender::new(&workers.producer, false)));
    }
    let mut partitioners: SortedMap<&str, SortedSet<Option<usize>>> = SortedMap::new();
    for (_, topics, sender) in &programs {
        for topic in topics {
            let partitioner = sender.partitioner.map(|partitioner| partitioner as usize);
            partitioners.entry(*topic).or_default().insert(partitioner);
        }
    }
    programs.retain(|(_, topics, sender)| {
        let splits_keys = |topic: &&str| sender.partitioner.is_none() || partitioners[topic].len() > 1;
        sender.is_salting || !topics.is_empty() && sender.counts_overtaking || topics.iter().any(splits_keys)
    });
    let mut senders = Senders::new();
    for (node, name) in &contract.names {
        let program = name.split_once('/').map(|(program, _)| program);
        if let Some((.., sender)) = programs.iter().find(|(name, ..)| Some(*name) == program) {
            senders.insert(*node, *sender);
        }
    }
    senders
}

impl Sender {
    fn new(config: &ProducerConfig, is_salting: bool) -> Sender {
        Sender {
            is_salting,
            partitioner: (!config.partitioner_ignore_keys).then_some(config.partitioner_class),
            counts_overtaking: config.trial_client != Library::Java,
        }
    }

    /// Why this producer and `other` may send the same key to different partitions. Keys that move because partitions
    /// were added are reported by the retry-key-order check instead.
    fn cause_of_split(self, other: Sender) -> Option<Cause> {
        if self.partitioner.is_none() || other.partitioner.is_none() {
            Some(Cause::KeysIgnored)
        } else if self.is_salting || other.is_salting {
            Some(Cause::Salting)
        } else {
            (self.partitioner != other.partitioner).then_some(Cause::DifferentPartitioners)
        }
    }
}

impl SendOrder {
    pub fn processed(&mut self, model: &Model, senders: &Senders, record: &Processed) {
        let (sends, uid, (partition, offset)) = (&model.sends, record.uid, record.location);
        let Some(index) = sends.index_of(uid) else { return };
        let send = sends.sends.at(index);
        let node = sends.nodes[send.program as usize];
        let Some(&sender) = senders.get(&node).filter(|_| send.has_key) else {
            return;
        };
        let mut key = sends.keys.get(index);
        if sender.is_salting
            && let Some(salt_start) = key.iter().rposition(|byte| *byte == SEPARATOR)
        {
            key = &key[..salt_start];
        }
        let this = Latest {
            uid,
            sent: send.invoked,
            sender,
            partition,
            offset,
        };
        let of_producer = self.later_than(this, (send.topic, key, Some(node)));
        let of_any = self.later_than(this, (send.topic, key, None));
        let of_any = of_any.filter(|later| sends.ack(send).is_some_and(|ack| ack.at < later.sent));

        let highest = self.highest.entry(partition).or_insert((offset, uid));
        // Compare uids too, because after data loss, later records can get lower offsets.
        let is_overtaken_in_partition = offset < highest.0 && uid < highest.1;
        if !is_overtaken_in_partition {
            *highest = (offset, uid);
        }
        let Some(later) = of_producer.or(of_any) else { return };
        let is_split = later.partition != partition;
        let cause = match sender.cause_of_split(later.sender) {
            Some(_) if record.is_retry => Cause::RetryTopic,
            Some(_) if is_overtaken_in_partition => record.cause_within_partition,
            Some(cause) if is_split => cause,
            _ if !is_split && later.offset < offset && of_producer.is_some() && sender.counts_overtaking => {
                Cause::OvertakenSend
            }
            _ => return,
        };
        self.late.insert(uid, cause);
    }

    /// The already processed record with this topic, key and producer that was sent after `this`. If there is none,
    /// `this` is stored as the latest.
    fn later_than(&mut self, this: Latest, name: (u32, &[u8], Option<NodeId>)) -> Option<Latest> {
        let latest = get_or_grow(&mut self.latest, self.indexes.index(&name));
        let later = latest.filter(|latest| latest.uid > this.uid);
        if later.is_none() {
            *latest = Some(this);
        }
        later
    }
}
