//! Records that a transactional producer keeps although it has refused their sends.
//!
//! `KafkaProducer.doSend` adds a record to its batch before it checks that a transaction is open, and leaves it there
//! if none is. The record is sent once a transaction includes its partition. Until then it holds up every commit.

use crate::machine::Instant;

use super::{Producer, SendCompletion, SendId, SendOk};

impl SendId {
    /// The placeholder for a refused record among the sends of its batch. The application never sees it.
    pub(super) const REFUSED: SendId = SendId(u64::MAX);
}

impl Producer {
    /// Holds back the batches of partitions that are not in the transaction (`isSendToPartitionAllowed`).
    pub(super) fn withhold_refused(&mut self, now: Instant) {
        if let Some(transactions) = self.transactions.as_ref().filter(|_| self.refused > 0) {
            for index in 0..self.accumulator.len() {
                self.accumulator
                    .set_withheld(now, index, !transactions.manager.includes(index));
            }
        }
    }

    /// Reports the result of these sends to the application, leaving out the refused ones.
    pub(super) fn report(&mut self, completion: SendCompletion) {
        self.pending -= completion.ids.len();
        if self.refused == 0 {
            return self.completions.push_back(completion);
        }
        let is_refused = |id: &SendId| *id == SendId::REFUSED;
        self.refused -= completion.ids.iter().copied().filter(is_refused).count();
        let mut first = 0;
        for accepted in completion.ids.split(is_refused) {
            if !accepted.is_empty() {
                self.completions.push_back(SendCompletion {
                    ids: accepted.to_vec(),
                    partition: completion.partition,
                    result: completion.result.map(|ok| SendOk {
                        base_offset: ok.offset(first),
                    }),
                });
            }
            first += accepted.len() + 1;
        }
    }
}
