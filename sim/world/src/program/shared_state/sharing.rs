//! The share consumer side of the shared state, and its events in the history.

use broker_core::client::share::{ShareConsumer, ShareNotice, ShareRecord};
use broker_core::protocol::AcknowledgeType;
use broker_core::types;
use sim_events::history::{Acknowledgements, DeliveredRecord, PolledRecord, ShareEvent, ShareStep, What, fingerprint};
use sim_events::record_tags;

use super::SharedState;
use crate::program::client::ClientMachine;
use crate::program::outcome::AcknowledgeError;
use crate::program::partition::TopicPartition;
use crate::program::received::ConsumerRecord;

impl SharedState {
    pub(crate) fn share_consumer(&mut self, index: usize) -> &mut ShareConsumer {
        match &mut self.clients[index].machine {
            Some(ClientMachine::Share(consumer)) => consumer,
            _ => unreachable!("a program runs only while its machine is there"),
        }
    }

    /// Adds a step to the history of the share consumer of client `index`.
    pub(crate) fn write_share(&mut self, index: usize, step: ShareStep) {
        let group = self.clients[index]
            .consuming
            .group
            .clone()
            .expect("a share consumer has a group");
        self.write(index, What::Share(Box::new(ShareEvent { group, step })));
    }

    /// Records a poll, and returns its records without the probes, which are accepted here.
    pub(crate) fn share_polled(&mut self, index: usize, records: Vec<ShareRecord>) -> Vec<ConsumerRecord> {
        self.write_share(index, ShareStep::Polled(records.iter().map(delivered).collect()));
        let mut returned = Vec::with_capacity(records.len());
        for ShareRecord {
            record, delivery_count, ..
        } in records
        {
            if record_tags::is_probe(&record.record.headers) {
                // Ignore the error that this returns in implicit mode, where the next poll accepts the probe anyway.
                _ = self.share_consumer(index).acknowledge(
                    record.partition,
                    record.record.offset,
                    AcknowledgeType::Accept,
                );
            } else {
                let partition = self.share_partition_name(index, record.partition);
                returned.push(ConsumerRecord::new(partition, record).acquired_by(index, delivery_count));
            }
        }
        returned
    }

    fn share_partition_name(&mut self, index: usize, id: types::TopicPartition) -> TopicPartition {
        let topic = self.share_consumer(index).topic_name(id.topic);
        TopicPartition {
            topic: topic.expect("the consumer has had records of it").clone(),
            partition: id.partition,
        }
    }

    /// Moves the consumer's notices into the history.
    pub(crate) fn take_share_notices(&mut self, index: usize) {
        while let Some(notice) = self.share_consumer(index).next_notice() {
            let step = match notice {
                ShareNotice::Acknowledged(partition, offsets) => {
                    ShareStep::Acknowledged(Acknowledgements { partition, offsets })
                }
                ShareNotice::Completed(partition, offsets, error) => {
                    if !error.is_ok() {
                        let failure = AcknowledgeError {
                            partition: self.share_partition_name(index, partition),
                            offsets: offsets.iter().map(|(offset, _)| *offset).collect(),
                            error,
                        };
                        self.clients[index].consuming.failed_acknowledgements.push(failure);
                    }
                    ShareStep::AcknowledgeEnded(Acknowledgements { partition, offsets }, error)
                }
                ShareNotice::GroupFailed(error) => ShareStep::Failed(error),
            };
            self.write_share(index, step);
        }
    }

    /// Wakes the program of client `index` if the condition that it waits for holds, and returns whether it did.
    pub(super) fn collect_share_results(&mut self, index: usize) -> bool {
        self.take_share_notices(index);
        let Some((is_ready, waker)) = self.clients[index].consuming.share_wait.take() else {
            return false;
        };
        let has_happened = is_ready(self.share_consumer(index));
        if has_happened {
            self.wake(waker);
        } else {
            self.clients[index].consuming.share_wait = Some((is_ready, waker));
        }
        has_happened
    }
}

fn delivered(acquired: &ShareRecord) -> DeliveredRecord {
    let record = &acquired.record.record;
    DeliveredRecord {
        record: PolledRecord {
            partition: acquired.record.partition,
            offset: record.offset,
            leader_epoch: acquired.record.leader_epoch,
            uid: record_tags::uid_of(record.value.as_deref(), &record.headers),
            fingerprint: fingerprint(record.key.as_deref(), record.value.as_deref(), &record.headers),
            is_probe: record_tags::is_probe(&record.headers),
        },
        delivery_count: acquired.delivery_count,
        is_renewed: acquired.is_renewed,
    }
}
