//! The order of records by their key before salting.
//!
//! Kafka orders each salted key by itself, and so does retry-key-order. A record also counts as out of order if it is
//! processed after one that would have followed it in the log without salts: the same producer sent that one later, or
//! another producer sent it after the record had been acknowledged.

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, Offset, TopicPartition};
use reports::account::Cause;

use crate::contract::Contract;
use crate::history::{At, Uid};
use crate::model::places::Places;
use crate::model::uid_set::RecordsByCause;
use crate::model::{Model, grown};
use crate::scenario::KeyStrategy;

/// What separates a key from its salt.
const SEPARATOR: u8 = b'#';

/// One reader's work on records with salted keys.
#[derive(Default)]
pub(super) struct SaltedOrder {
    /// Gives an index into `latest` to each topic and key, and to each of those with a producer.
    indexes: Places,
    latest: Vec<Option<Latest>>,
    /// The highest offset that was processed in each partition, with its record.
    highest: SortedMap<TopicPartition, (Offset, Uid)>,
    pub late: RecordsByCause,
}

/// Of the processed records of a key, the one that was sent last.
#[derive(Clone, Copy)]
struct Latest {
    uid: Uid,
    sent: At,
    partition: TopicPartition,
}

/// A record that a reader has processed for the first time.
pub(super) struct Processed {
    pub uid: Uid,
    /// Where it was read. For a retry, where its original was.
    pub location: (TopicPartition, Offset),
    pub is_retry: bool,
    /// Why this reader may process the records of one partition out of order.
    pub cause_within_partition: Cause,
}

/// The producers that salt their keys.
pub(super) fn salting_nodes(contract: &Contract) -> SortedSet<NodeId> {
    let mut nodes = SortedSet::new();
    for producers in &contract.producers {
        if matches!(producers.keys.strategy, KeyStrategy::Salted(_)) {
            for (node, name) in &contract.names {
                if name.split_once('/').is_some_and(|(group, _)| group == producers.name) {
                    nodes.insert(*node);
                }
            }
        }
    }
    nodes
}

impl SaltedOrder {
    pub fn processed(&mut self, model: &Model, salting_nodes: &SortedSet<NodeId>, record: &Processed) {
        let (sends, uid, (partition, offset)) = (&model.sends, record.uid, record.location);
        let Some(index) = sends.place_of(uid) else { return };
        let send = &sends.sends[index];
        let node = sends.nodes[send.program as usize];
        let salted_key = sends.keys.get(index);
        let salt_start = salted_key.iter().rposition(|byte| *byte == SEPARATOR);
        let Some(salt_start) = salt_start.filter(|_| salting_nodes.contains(&node)) else {
            return;
        };
        let key = &salted_key[..salt_start];
        let this = Latest {
            uid,
            sent: send.invoked,
            partition,
        };
        let of_producer = self.later_than(this, (send.topic, key, Some(node)));
        let of_any = self.later_than(this, (send.topic, key, None));
        let of_any = of_any.filter(|later| sends.ack(send).is_some_and(|ack| ack.at < later.sent));

        let highest = self.highest.entry(partition).or_insert((offset, uid));
        // After a loss, later records take lower offsets.
        let is_overtaken_in_partition = offset < highest.0 && uid < highest.1;
        if !is_overtaken_in_partition {
            *highest = (offset, uid);
        }
        let Some(later) = of_producer.or(of_any) else { return };
        if record.is_retry {
            self.late.insert(uid, Cause::RetryTopic);
        } else if is_overtaken_in_partition {
            self.late.insert(uid, record.cause_within_partition);
        } else if later.partition != partition {
            self.late.insert(uid, Cause::Salting);
        }
    }

    /// The processed record of this topic, key and producer that was sent after `this`. Without one, `this` is now the latest.
    fn later_than(&mut self, this: Latest, name: (u32, &[u8], Option<NodeId>)) -> Option<Latest> {
        let latest = grown(&mut self.latest, self.indexes.place(&name));
        let later = latest.filter(|latest| latest.uid > this.uid);
        if later.is_none() {
            *latest = Some(this);
        }
        later
    }
}
