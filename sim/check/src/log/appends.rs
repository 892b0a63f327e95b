//! Rules for what may be appended to a log, including the metadata log.

use broker_core::config::NEVER;
use broker_core::trace::ReplicaRole;
use broker_core::types::Offset;
use broker_core::types::TimestampType;

use crate::kafka::codec_id;
use crate::model::format;
use crate::model::{Append, Context, Log, ReplicaRef, span};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::settings;
use crate::verdict::Check;

/// R2, R9: a log grows at its end, its leader epochs never decrease, and no offset that it reports is beyond its end.
#[derive(Default)]
pub(crate) struct LogOrder;

impl Rule for LogOrder {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn log_appended(&mut self, ctx: &mut Context<'_>, log: Log<'_>, append: &Append<'_>) {
        let (batch, end) = (append.batch, append.end);
        if batch.base_offset() != end {
            violation!(ctx, log, Check::R2 => "a batch was not appended at the log end offset",
                "appended {} to a log that ended at {end}", span(batch));
        }
        if let Some(last) = append.last_epoch.filter(|last| *last > batch.leader_epoch())
            && append.compacted.is_none()
        {
            violation!(ctx, log, Check::R9 => "epochs decrease along a log",
                "appended {} after a batch of leader epoch {last}", span(batch));
        }
    }

    fn log_flushed(&mut self, ctx: &mut Context<'_>, log: Log<'_>, to: Offset) {
        let end = log.replica_log.end();
        if to > end {
            violation!(ctx, log, Check::R2 => "a flushed offset is beyond the log end offset",
                "flushed up to offset {to}, but its log ends at {end}");
        }
    }

    #[inline]
    fn log_high_watermark(&mut self, ctx: &mut Context<'_>, log: Log<'_>, to: Offset) {
        let end = log.replica_log.end();
        if to > end {
            violation!(ctx, log, Check::R2 => "a high watermark is beyond the log end offset",
                "moved its high watermark to {to}, but its log ends at {end}");
        }
    }
}

/// D3: stored batches are well formed.
#[derive(Default)]
pub(crate) struct BatchFormat;

impl Rule for BatchFormat {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn log_appended(&mut self, ctx: &mut Context<'_>, log: Log<'_>, append: &Append<'_>) {
        if let (Some(stored), None) = (log.replica_log.batches().last(), &append.compacted)
            && let Some(flaw) = format::flaw(append.batch, stored.crc)
        {
            report_flaw(ctx, log, append, flaw);
        }
    }

    #[inline]
    fn appended(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, append: &Append<'_>) {
        // A batch that a follower copies was already checked when the leader appended it.
        if append.role == ReplicaRole::Follower {
            return;
        }
        if let Some(flaw) = format::flaw_of_records(append.batch) {
            report_flaw(ctx, replica.log(), append, flaw);
        }
        let codec = replica.partition.guarantee.compression_type;
        if !append.batch.is_control() && codec_id(codec).is_some_and(|id| id != append.batch.compression()) {
            violation!(ctx, replica, Check::D3 => "a leader stored a batch without the codec of compression.type",
                "appended {} without {codec:?} compression", span(append.batch));
        }
    }
}

fn report_flaw(ctx: &mut Context<'_>, log: Log<'_>, append: &Append<'_>, flaw: &str) {
    violation!(ctx, log, Check::D3 => "a malformed batch was appended",
        "appended {}, but {flaw}", span(append.batch));
}

/// setting-not-kept: batches and segments stay within their topic's limits. A segment's first batch is exempt from the
/// segment limits.
#[derive(Default)]
pub(crate) struct TopicLimits;

impl Rule for TopicLimits {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn appended(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, append: &Append<'_>) {
        let (batch, guarantee) = (append.batch, &replica.partition.guarantee);
        let (size, time) = (batch.size(), batch.max_timestamp().0);
        let (node, nodes, label) = (replica.node, ctx.nodes, &replica.partition.label);
        let subject = || format!("{} appended {} to {label}", nodes.named(node), span(batch));
        if append.role == ReplicaRole::Leader && !batch.is_control() {
            ctx.observe(
                settings::MESSAGE_BYTES,
                size,
                u64::from(guarantee.max_message_bytes),
                subject,
            );
            if let Some(configured) = guarantee.is_declared.then_some(guarantee.message_timestamp_type) {
                let [found, configured] =
                    [batch.timestamp_type(), configured].map(|kind| kind == TimestampType::LogAppendTime);
                ctx.observe(settings::TIMESTAMP_TYPE, found, configured, subject);
            }
            if time > 0 && guarantee.message_timestamp_before_max_ms < NEVER {
                let age = ctx.earliest_wall(node, ctx.at.time).saturating_sub(time).max(0);
                ctx.observe(
                    settings::TIMESTAMP_AGE,
                    age.cast_unsigned(),
                    guarantee.message_timestamp_before_max_ms,
                    subject,
                );
            }
        }
        // A segment does not roll until its truncation is durable.
        if let Some((bytes, Some(first))) = append.segment
            && !replica.replica_log.has_unsynced_truncation()
        {
            ctx.observe(settings::SEGMENT_BYTES, bytes + size, guarantee.segment_bytes, subject);
            if first.0 > 0 && time > first.0 {
                ctx.observe(
                    settings::SEGMENT_AGE,
                    time.abs_diff(first.0),
                    guarantee.segment_ms,
                    subject,
                );
            }
        }
    }
}
