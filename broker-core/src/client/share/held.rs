//! The records that a share consumer holds, from the fetch that acquires them to their acknowledgement.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::mem;

use super::acknowledgements::{Acknowledgements, batch};
use super::output::{ShareError, ShareRecord};
use crate::client::consumer::ConsumerRecord;
use crate::protocol::{
    AcknowledgeType, AcknowledgementBatch, AcquiredRecords, Codecs, Record, RecordBatch, ShareFetchPartitionResponse,
};
use crate::sorted::SortedMap;
use crate::types::{NodeId, Offset, TopicPartition};

/// A partition, with the leader that holds its records' locks. Only that broker can take their acknowledgements.
pub(super) type Source = (NodeId, TopicPartition);

type Records = BTreeMap<(TopicPartition, Offset), (NodeId, ShareRecord)>;

#[derive(Default)]
pub(super) struct Held {
    /// Records acquired but not yet returned by a poll. Their locks are already running down.
    buffer: VecDeque<Fetched>,
    /// The records returned by the last poll.
    delivered: Records,
    /// Acknowledgements that can still be changed. Invariant: each of their records is in `delivered`.
    acknowledged: SortedMap<Source, Acknowledgements>,
    /// Records whose lock renewal is in progress.
    renewing: Records,
    /// Renewed records, which the next poll returns again.
    renewed: Records,
}

/// The acquired records of one batch, and the acquired offsets around them that have no record.
struct Fetched {
    source: Source,
    records: Vec<ShareRecord>,
    skipped: Vec<AcknowledgementBatch>,
}

impl Held {
    /// Buffers the acquired records of a response. Returns false if a batch is corrupt, which Java rejects as a whole.
    pub fn add(&mut self, leader: NodeId, response: ShareFetchPartitionResponse, codecs: Codecs) -> bool {
        let source = (leader, response.partition);
        let mut unseen = Unseen(response.acquired.into());
        let mut is_intact = true;
        for batch in response.records.iter().filter(|batch| !batch.is_control()) {
            let mut fetched = Fetched {
                source,
                records: Vec::new(),
                skipped: Vec::new(),
            };
            let records = decode(batch, codecs).unwrap_or_else(|| {
                is_intact = false;
                unseen.skip_below(batch.base_offset(), AcknowledgeType::Gap, &mut fetched.skipped);
                unseen.skip_below(batch.next_offset(), AcknowledgeType::Reject, &mut fetched.skipped);
                Vec::new()
            });
            for record in records {
                unseen.skip_below(record.offset, AcknowledgeType::Gap, &mut fetched.skipped);
                let Some(delivery_count) = unseen.take(record.offset) else {
                    continue;
                };
                let record = ConsumerRecord {
                    partition: response.partition,
                    leader_epoch: batch.leader_epoch(),
                    timestamp_type: batch.timestamp_type(),
                    record,
                };
                fetched.records.push(ShareRecord {
                    record,
                    delivery_count,
                    is_renewed: false,
                });
            }
            self.push(fetched);
        }
        let mut skipped = Vec::new();
        unseen.skip_below(Offset(i64::MAX), AcknowledgeType::Gap, &mut skipped);
        self.push(Fetched {
            source,
            records: Vec::new(),
            skipped,
        });
        is_intact
    }

    fn push(&mut self, fetched: Fetched) {
        if !fetched.records.is_empty() || !fetched.skipped.is_empty() {
            self.buffer.push_back(fetched);
        }
    }

    /// Whether [`Held::deliver`] has anything to do.
    pub fn can_deliver(&self) -> bool {
        !self.renewed.is_empty() || self.renewing.is_empty() && !self.buffer.is_empty()
    }

    pub fn is_renewing(&self) -> bool {
        !self.renewing.is_empty()
    }

    /// The records for a poll: only renewed ones while there are renewals, and otherwise whole batches up to `limit`.
    pub fn deliver(&mut self, limit: usize) -> Vec<ShareRecord> {
        let mut records = mem::take(&mut self.renewed);
        if records.is_empty() && self.renewing.is_empty() {
            while let Some(fetched) = self.buffer.pop_front() {
                if records.len() >= limit && !fetched.records.is_empty() {
                    self.buffer.push_front(fetched);
                    break;
                }
                let (leader, partition) = fetched.source;
                for record in fetched.records {
                    records.insert((partition, record.record.record.offset), (leader, record));
                }
                if !fetched.skipped.is_empty() {
                    self.acknowledged
                        .entry(fetched.source)
                        .or_default()
                        .skipped
                        .extend(fetched.skipped);
                }
            }
        }
        let returned = records.values().map(|(_, record)| record.clone()).collect();
        self.delivered.extend(records);
        returned
    }

    pub fn acknowledge(
        &mut self,
        partition: TopicPartition,
        offset: Offset,
        kind: AcknowledgeType,
    ) -> Result<(), ShareError> {
        let (leader, _) = self.delivered.get(&(partition, offset)).ok_or(ShareError::NotHeld)?;
        self.acknowledged
            .entry((*leader, partition))
            .or_default()
            .records
            .insert(offset, kind);
        Ok(())
    }

    pub fn accept_all(&mut self) {
        for ((partition, offset), (leader, _)) in &self.delivered {
            let acknowledgements = self.acknowledged.entry((*leader, *partition)).or_default();
            acknowledgements.records.insert(*offset, AcknowledgeType::Accept);
        }
    }

    pub fn is_acknowledged(&self) -> bool {
        let counts = self.acknowledged.values().map(|partition| partition.records.len());
        counts.sum::<usize>() == self.delivered.len()
    }

    /// Takes the pending acknowledgements, which can no longer be changed afterwards.
    pub fn take_acknowledged(&mut self) -> SortedMap<Source, Acknowledgements> {
        for ((_, partition), acknowledgements) in &self.acknowledged {
            for (offset, kind) in &acknowledgements.records {
                let record = self.delivered.remove_entry(&(*partition, *offset));
                self.renewing.extend(record.filter(|_| *kind == AcknowledgeType::Renew));
            }
        }
        mem::take(&mut self.acknowledged)
    }

    /// Handles the result of sent acknowledgements. A record whose renewal failed is dropped.
    pub fn completed(&mut self, partition: TopicPartition, acknowledgements: &Acknowledgements, is_ok: bool) {
        for offset in acknowledgements.records.keys() {
            if let Some((leader, mut record)) = self.renewing.remove(&(partition, *offset))
                && is_ok
            {
                record.is_renewed = true;
                self.renewed.insert((partition, *offset), (leader, record));
            }
        }
    }
}

fn decode(batch: &RecordBatch, codecs: Codecs) -> Option<Vec<Record>> {
    if !batch.is_intact() {
        return None;
    }
    let plain = batch.decompressed(codecs).ok()?;
    plain.records().map(Result::ok).collect()
}

/// The acquired offsets that have not been matched to a record of the response yet.
struct Unseen(VecDeque<AcquiredRecords>);

impl Unseen {
    fn skip_below(&mut self, end: Offset, kind: AcknowledgeType, skipped: &mut Vec<AcknowledgementBatch>) {
        while let Some(range) = self.0.front().filter(|range| range.first_offset < end) {
            let last = range.last_offset.min(Offset(end.0 - 1));
            skipped.push(batch(range.first_offset, last, kind));
            self.pass(last);
        }
    }

    /// Consumes `offset` and returns its delivery count, if it is the next acquired offset.
    fn take(&mut self, offset: Offset) -> Option<u16> {
        let range = self.0.front().filter(|range| range.first_offset == offset)?;
        let delivery_count = range.delivery_count;
        self.pass(offset);
        Some(delivery_count)
    }

    fn pass(&mut self, offset: Offset) {
        match self.0.front_mut() {
            Some(range) if offset < range.last_offset => range.first_offset = offset.next(),
            _ => drop(self.0.pop_front()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::AcknowledgeType::{Accept, Gap, Reject, Renew};
    use crate::protocol::{BatchBuilder, ErrorCode};
    use crate::types::{LeaderEpoch, Timestamp, TopicId};

    fn jobs() -> TopicPartition {
        TopicPartition::new(TopicId(100), 0)
    }

    /// Holds the `acquired` ranges of two batches, which have the offsets 0 to 3 and 6 to 9.
    fn holding(acquired: &[(i64, i64)]) -> Held {
        let mut response = ShareFetchPartitionResponse::error(jobs(), ErrorCode::None);
        for base in [0, 6] {
            let mut builder = BatchBuilder::new();
            for _ in 0..4 {
                builder.push(Timestamp(1), None, Some(b"job"), &[]);
            }
            response
                .records
                .push(builder.build().stamped(Offset(base), LeaderEpoch(0)));
        }
        response
            .acquired
            .extend(acquired.iter().map(|(first, last)| AcquiredRecords {
                first_offset: Offset(*first),
                last_offset: Offset(*last),
                delivery_count: 1,
            }));
        let mut held = Held::default();
        assert!(held.add(NodeId(1), response, Codecs::NONE));
        held
    }

    fn poll(held: &mut Held, limit: usize) -> Vec<i64> {
        held.deliver(limit)
            .iter()
            .map(|record| record.record.record.offset.0)
            .collect()
    }

    fn commit(held: &mut Held) -> Acknowledgements {
        held.take_acknowledged().into_values().next().unwrap()
    }

    #[test]
    fn only_acquired_records_are_delivered_and_other_acquired_offsets_are_gaps() {
        let mut held = holding(&[(1, 6), (9, 11)]);
        assert_eq!(poll(&mut held, 500), [1, 2, 3, 6, 9]);
        assert_eq!(held.acknowledge(jobs(), Offset(7), Accept), Err(ShareError::NotHeld));
        held.accept_all();
        held.acknowledge(jobs(), Offset(3), Reject).unwrap();
        let expected = [
            (1, 2, Accept),
            (3, 3, Reject),
            (4, 5, Gap),
            (6, 6, Accept),
            (9, 9, Accept),
            (10, 11, Gap),
        ];
        let expected = expected.map(|(first, last, kind)| batch(Offset(first), Offset(last), kind));
        assert_eq!(commit(&mut held).batches(), expected);
    }

    #[test]
    fn a_renewal_keeps_other_records_back_until_it_ends() {
        for (is_ok, next) in [(true, &[2][..]), (false, &[6, 7, 8, 9])] {
            let mut held = holding(&[(0, 9)]);
            assert_eq!(poll(&mut held, 1), [0, 1, 2, 3]);
            held.accept_all();
            held.acknowledge(jobs(), Offset(2), Renew).unwrap();
            let sent = commit(&mut held);
            assert!(!held.can_deliver() && poll(&mut held, 1).is_empty());
            held.completed(jobs(), &sent, is_ok);
            assert_eq!(poll(&mut held, 1), next);
        }
    }
}
