//! Checks that brokers' Fetch responses respect the settings.

use broker_core::protocol::{FetchPartitionResponse, Response};

use crate::model::wire::{Exchange, LARGE_FETCH_BYTES, RequestSummary};
use crate::model::{Context, Model, sizes};
use crate::rule::{EvidenceLevel, Rule};
use crate::settings::*;

/// A Fetch response respects the size limits and the wait time of its request. The first batch may have any size
/// (KIP-74).
#[derive(Default)]
pub(crate) struct FetchLimits;

impl Rule for FetchLimits {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let link = exchange.link;
        let (RequestSummary::Fetch(fetch), Response::Fetch(response)) = (&exchange.requested, response) else {
            return;
        };
        let (partition_setting, response_setting) = if fetch.is_from_consumer {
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
                ctx.observe(partition_setting, size, fetch.partition_bytes.into(), link);
            }
        }
        if batches > 1 {
            ctx.observe(response_setting, bytes, fetch.max_bytes.into(), link);
        }
        let is_complete = |partition: &FetchPartitionResponse| {
            partition
                .records
                .last()
                .is_some_and(|last| last.next_offset() == partition.high_watermark)
        };
        if fetch.is_from_consumer
            && (1..u64::from(fetch.min_bytes)).contains(&bytes)
            && fetch.max_bytes.min(fetch.partition_bytes) >= LARGE_FETCH_BYTES.max(fetch.min_bytes.saturating_mul(2))
            && response.partitions.iter().all(is_complete)
            && fetch.min_bytes <= model.config.fetch_max_bytes
            && !model.may_cap_fetch(ctx, link.server, fetch.min_bytes)
        {
            ctx.observe_timer(FETCH_MIN_BYTES, (link.server, exchange.ready_at), fetch.max_wait, link);
        }
    }
}
