//! The lines of a [`script`](super::script) about retention and compaction.

use broker_core::protocol::{Header, RecordBatch};
use broker_core::trace::{self, Event, ReplicaRole, ResetCause, StartCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, Timestamp};
use sim_events::history::fingerprint;
use sim_events::record_tags;

use super::interpreter::{Interpreter, ORDERS, content, number, offset, option, uid};

/// The contents of a record.
pub(super) struct Parts {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<Header>,
}

impl Parts {
    pub fn fingerprint(&self) -> u32 {
        fingerprint(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }
}

impl Interpreter {
    /// The controller deletes `orders`.
    pub(super) fn delete(&mut self) {
        let deleted = Event::TopicDeleted(trace::TopicDeleted {
            offset: self.next_metadata(),
            topic: ORDERS.topic,
        });
        self.event(NodeId(9), deleted.clone());
        self.event(NodeId(8), deleted.clone());
        let (coordinator, epoch) = self.coordinator;
        if epoch >= LeaderEpoch(0) {
            self.event(coordinator, deleted);
        }
    }

    /// The contents of the record with this name. In a compacted topic, the key is the name's letter in lower case, and
    /// a trailing minus makes the record a tombstone.
    pub(super) fn parts(&self, name: &str) -> Parts {
        let is_tombstone = name.ends_with('-');
        let key = self.contract.cleanup.compacts().then(|| name[..1].to_lowercase());
        Parts {
            key: key.map(String::into_bytes),
            value: (!is_tombstone).then(|| content(name).1),
            headers: is_tombstone
                .then(|| record_tags::tombstone_header(uid(name)))
                .into_iter()
                .collect(),
        }
    }

    /// Interprets `1 cleans 3 0,2`: below offset 3, only the records at 0 and 2 are kept. `until 50` sets the delete
    /// horizon.
    fn clean(&mut self, node: NodeId, words: &[&str]) {
        let (end, kept) = (offset(words[0]), words.get(1).copied().unwrap_or_default());
        let kept: Vec<Offset> = kept.split(',').filter(|kept| !kept.is_empty()).map(offset).collect();
        let horizon = option(words, "until").map(|horizon| Timestamp(number(horizon)));
        let log = self.log(node, ORDERS);
        let cleaned: Vec<RecordBatch> = log
            .extract_if(.., |batch| batch.next_offset() <= end)
            .map(|batch| {
                let cleaned = batch.retained(horizon, |record| kept.contains(&record.offset));
                let cleaned = cleaned.expect("well formed");
                if cleaned.count() > 0 || !words.contains(&"bare") {
                    return cleaned;
                }
                let offsets = batch.base_offset()..batch.next_offset();
                RecordBatch::placeholder(offsets, batch.leader_epoch(), batch.max_timestamp())
            })
            .collect();
        log.splice(0..0, cleaned.clone());
        let partition = ORDERS;
        let batches = cleaned;
        self.event(
            node,
            Event::SegmentCleaned(trace::SegmentCleaned { partition, batches }),
        );
    }

    /// Interprets `1 rolls`, `1 deletes 2`, `1 deleted 2` (the broker's response to a client) and `1 cleaned 4`.
    pub(super) fn retention(&mut self, node: NodeId, action: &str, words: &[&str]) {
        if action == "cleans" {
            return self.clean(node, words);
        }
        let event = if action == "cleaned" {
            Event::LogCleaned(trace::LogCleaned {
                partition: ORDERS,
                end: offset(words[0]),
            })
        } else if action == "deleted" {
            Event::RecordsDeleted(trace::RecordsDeleted {
                partition: ORDERS,
                low_watermark: offset(words[0]),
            })
        } else if action == "rolls" {
            Event::SegmentBegun(trace::SegmentBegun {
                partition: ORDERS,
                role: ReplicaRole::Leader,
                base_offset: self.end(node),
            })
        } else {
            let to = offset(words[0]);
            Event::LogStartRaised(trace::LogStartRaised {
                partition: ORDERS,
                from: self.starts.insert(node, to).unwrap_or_default(),
                to,
                cause: match option(words, "by") {
                    None => StartCause::Age,
                    Some("size") => StartCause::Size,
                    Some("request") => StartCause::Request,
                    Some(_) => StartCause::Leader,
                },
            })
        };
        self.event(node, event);
    }

    /// Resets a consumer whose position is out of range.
    pub(super) fn gone(&mut self, consumer: NodeId, from: Offset, to: Offset) {
        let reset = Event::PositionReset(trace::PositionReset {
            partition: ORDERS,
            from: Some(from),
            to,
            cause: ResetCause::OutOfRange,
            leader_epoch: None,
        });
        self.event(consumer, reset);
    }
}
