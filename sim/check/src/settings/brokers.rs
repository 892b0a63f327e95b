//! The settings that brokers keep to in their Fetch responses.

use broker_core::protocol::{FetchPartitionResponse, Response};

use crate::model::wire::{Asked, Exchange, ROOMY_FETCH};
use crate::model::{Model, Scene, sizes};
use crate::rule::{Rule, Tier};
use crate::settings::*;

/// A Fetch response keeps to the sizes and the wait of its request. The first batch may have any size (KIP-74).
#[derive(Default)]
pub(crate) struct FetchLimits;

impl Rule for FetchLimits {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn response_sent(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let link = exchange.link;
        let (Asked::Fetch(fetch), Response::Fetch(response)) = (&exchange.asked, response) else {
            return;
        };
        let (of_partition, of_response) = if fetch.is_of_consumer {
            (FETCH_PARTITION_BYTES, FETCH_BYTES)
        } else {
            (REPLICA_PARTITION_BYTES, REPLICA_BYTES)
        };
        let (mut bytes, mut batches) = (0, 0);
        for partition in &response.partitions {
            let size = sizes::fetched(partition);
            bytes += size;
            batches += partition.records.len() + usize::from(!partition.partial_batch.is_empty());
            if batches > 1 {
                scene.observe(of_partition, size, fetch.partition_bytes.into(), link);
            }
        }
        if batches > 1 {
            scene.observe(of_response, bytes, fetch.max_bytes.into(), link);
        }
        let is_complete = |partition: &FetchPartitionResponse| {
            partition
                .records
                .last()
                .is_some_and(|last| last.next_offset() == partition.high_watermark)
        };
        if fetch.is_of_consumer
            && (1..u64::from(fetch.min_bytes)).contains(&bytes)
            && fetch.max_bytes.min(fetch.partition_bytes) >= ROOMY_FETCH.max(fetch.min_bytes.saturating_mul(2))
            && response.partitions.iter().all(is_complete)
            && fetch.min_bytes <= model.config.fetch_max_bytes
            && !model.may_cap_fetch(scene, link.server, fetch.min_bytes)
        {
            scene.observe_timer(FETCH_MIN_BYTES, (link.server, exchange.turn), fetch.max_wait, link);
        }
    }
}
