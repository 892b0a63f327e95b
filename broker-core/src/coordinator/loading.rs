//! How a new shard loads its state: it reads its partition from the first record to the last, committed or not.

use alloc::format;
use alloc::string::String;
use core::fmt::Display;
use core::time::Duration;

use super::{Host, Shard};
use crate::machine::Context;
use crate::protocol::{Codecs, RecordBatch};
use crate::types::Offset;

/// The backoff after a failed disk read.
const RETRY: Duration = Duration::from_secs(1);

/// Requests the next batches, or tells the shard that loading is complete.
pub(super) fn proceed<S: Shard>(ctx: &mut Context<'_>, host: &mut Host<'_, S::Shared>, shard: &mut S) {
    let log = shard.log_mut();
    if let Some(done) = log.loading.take_if(|loading| loading.next >= loading.until) {
        shard.loaded(ctx, host, done.until);
    } else if let Some(loading) = &log.loading
        && loading.retry_at.is_none()
    {
        host.replicas.read_for_coordinator(ctx, log.partition, loading.next);
    }
}

/// Resumes loading if the retry time has come.
pub(super) fn retry<S: Shard>(ctx: &mut Context<'_>, host: &mut Host<'_, S::Shared>, shard: &mut S) {
    if let Some(loading) = &mut shard.log_mut().loading
        && loading.retry_at.take_if(|at| *at <= ctx.now).is_some()
    {
        proceed(ctx, host, shard);
    }
}

/// Replays the batches that were read. `batches` is empty if the read failed. Batches appended since the election are
/// skipped, because the shard has already applied them.
pub(super) fn on_read<S: Shard>(
    ctx: &mut Context<'_>,
    host: &mut Host<'_, S::Shared>,
    shard: &mut S,
    batches: &[RecordBatch],
) -> Result<(), String> {
    let Some(mut loading) = shard.log_mut().loading.take() else {
        return Ok(());
    };
    if batches.is_empty() {
        loading.retry_at = Some(ctx.now + RETRY);
    }
    for batch in batches.iter().filter(|batch| batch.next_offset() <= loading.until) {
        replay(shard, batch, host.replicas.codecs())?;
        loading.next = batch.next_offset();
    }
    shard.log_mut().loading = Some(loading);
    proceed(ctx, host, shard);
    Ok(())
}

fn replay(shard: &mut impl Shard, batch: &RecordBatch, codecs: Codecs) -> Result<(), String> {
    let (partition, base_offset) = (shard.log().partition, batch.base_offset());
    let corrupt = |offset: Offset, error: &dyn Display| format!("{offset} of {partition}: {error}");
    if batch.is_control() {
        if let Some(marker) = batch.end_txn_marker() {
            shard.load_marker(base_offset, batch.producer_id(), marker);
        }
        return Ok(());
    }
    let transaction = batch.is_transactional().then(|| batch.producer_id());
    // An internal topic may have a `compression.type`, like any other.
    let plain = batch.decompressed(codecs);
    let plain = plain.map_err(|error| corrupt(base_offset, &error))?;
    for record in plain.records() {
        let record = record.map_err(|error| corrupt(base_offset, &error))?;
        let key = record.key.as_deref().unwrap_or_default();
        let loaded = shard.load_record(record.offset, transaction, key, record.value.as_deref());
        loaded.map_err(|error| corrupt(record.offset, &error))?;
    }
    Ok(())
}
