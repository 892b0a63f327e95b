//! stalled-consumer: where an answer has no room for all partitions, they take turns (KIP-74, KIP-227).

use broker_core::protocol::{FetchRequest, FetchResponse};
use broker_core::sorted::SortedMap;
use broker_core::types::{Offset, TopicPartition};

/// Fetches with so much room are not followed: it takes a large backlog to fill it.
const PLENTY: u32 = 1 << 20;

/// What the fetches of one connection want.
#[derive(Default)]
pub(super) struct Turns(SortedMap<TopicPartition, Wanted>);

#[derive(Default)]
struct Wanted {
    from: Offset,
    /// As the leader has said last.
    high_watermark: Offset,
    /// How many answers in a row had none of its records although there were some.
    passed_over: usize,
}

impl Turns {
    pub fn asked(&mut self, fetch: &FetchRequest) {
        if fetch.max_bytes >= PLENTY {
            return;
        }
        self.0.retain(|id, _| match fetch.metadata.is_full() {
            true => fetch.partitions.iter().any(|of| of.partition == *id),
            false => !fetch.forgotten.contains(id),
        });
        for of in &fetch.partitions {
            self.0.entry(of.partition).or_default().from = of.fetch_offset;
        }
    }

    /// Takes an answer. Returns a partition that has now waited while each of the others could have had two turns.
    pub fn returned(&mut self, answer: &FetchResponse) -> Option<TopicPartition> {
        let (most, mut starved) = (2 * self.0.len() + 1, None);
        for (id, wanted) in self.0.iter_mut() {
            let said = answer.partitions.iter().find(|of| of.partition == *id);
            wanted.high_watermark = said.map_or(wanted.high_watermark, |said| said.high_watermark);
            let is_served = said
                .is_some_and(|said| !said.records.is_empty() || !said.error.is_ok() || said.diverging_epoch.is_some());
            wanted.passed_over = if is_served || wanted.from >= wanted.high_watermark {
                0
            } else {
                wanted.passed_over + 1
            };
            starved = starved.or((wanted.passed_over == most).then_some(*id));
        }
        starved
    }
}
