//! Rules about flushing, recovery after a restart, and disk space.

use core::ops::Range;

use broker_core::trace::LogRecovered;
use broker_core::types::{Offset, TopicPartition};
use reports::numbers::size;
use sim_events::history::{Entry, Environment, What};

use crate::model::format::{self, Intact};
use crate::model::{Context, Evidence, Log, Model, Recovered};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification, Weakness, with_advice};

/// D1: data that a node treats as flushed has been synced to its disk.
#[derive(Default)]
pub(crate) struct Flushes;

impl Rule for Flushes {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn not_durable(&mut self, ctx: &mut Context<'_>, model: &Model, id: TopicPartition, offsets: &Range<Offset>) {
        let notes = model.find(id).map_or(&model.quorum.notes, |partition| &partition.notes);
        let (Range { start, end }, category) = (offsets, "a log counted as flushed before its disk had synced it");
        ctx.violation_by(ctx.node, Check::D1, category, notes, || {
            format!("treated its log as flushed up to offset {end}, but its disk has synced nothing from {start} on")
        });
    }
}

/// D2, L10: a restart recovers what was written, as far as the disk guarantees it, and nothing that was deleted.
#[derive(Default)]
pub(crate) struct Recovery;

impl Rule for Recovery {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn log_recovered(&mut self, ctx: &mut Context<'_>, log: Log<'_>, found: &Recovered<'_>) {
        if let Some(event) = found.event {
            compare_with_files(ctx, log, event);
        }
        if found.is_new_disk {
            return;
        }
        let (start, (before, is_segment_start)) = (found.start, found.start_before);
        let moved_start = || format!("recovered its log from offset {start}, but its log start offset was {before}");
        if !found.may_lose && start < before && !is_segment_start {
            log.violation(ctx, Check::L10, "deleted records reappear", moved_start);
        }
        if start > before {
            let category = "a log was recovered without its first records";
            log.violation(ctx, Check::D2, category, moved_start);
        }
        if let Some(offset) = found.foreign {
            let class = if found.has_stale_segment {
                Weakness::StaleSegment.into()
            } else {
                Classification::Violation
            };
            let category = "a log recovered records that were never written to it";
            let name = ctx.name();
            ctx.finding(Check::D2, class, category, log.notes, || {
                format!(
                    "{}: {name} recovered other records at offset {offset} than it had written",
                    log.notes.about
                )
            });
        }
        let (end, reached, flushed) = (found.kept_end, found.end_before, found.flushed_before);
        let cut = found.event.map_or(0, |event| event.cut_bytes);
        if !found.may_lose && (found.is_shorter || cut > 0) {
            violation!(ctx, log, Check::D2 => "a log lost records in a restart without a power loss",
                "recovered up to offset {end} of {reached} and discarded {cut} bytes, without a power loss");
        }
        if found.may_lose && end < flushed {
            violation!(ctx, log, Check::D2 => "a log lost flushed records",
                "recovered up to offset {end}, but had flushed up to {flushed}");
        }
    }
}

/// Checks that a restart recovers the longest intact prefix of its files.
fn compare_with_files(ctx: &mut Context<'_>, log: Log<'_>, event: &LogRecovered) {
    let (first, end) = (event.files.first(), event.log_end_offset);
    let first = first.map_or(event.log_start_offset, |file| file.base_offset);
    let on_disk = ctx.nodes.disks.intact_end(ctx.node, event.partition, first);
    // Damage in a range that an index covers is found only when it is read, not during recovery.
    if let Some(intact) = on_disk.filter(|intact| {
        *intact != end && log.replica_log.damaged.is_empty() && log.replica_log.cut_by_damage.is_none()
    }) {
        violation!(ctx, log, Check::D2 => "a recovered log differs from what its disk holds",
            "recovered up to offset {end}, but the log on its disk is intact up to {intact}");
    }
    let ((expected, rest), cut) = (format::longest_prefix(&event.files), event.cut_bytes);
    if cut != rest || !event.batches.iter().map(Intact::stated).eq(expected.iter().copied()) {
        let intact = expected.last().map_or(event.log_start_offset, |last| last.next);
        violation!(ctx, log, Check::D2 => "a recovered log differs from the files that were read",
            "recovered up to offset {end} and discarded {cut} bytes, but its files are intact up to {intact}, \
             followed by {rest} bytes");
    }
}

/// full-disk: the data that a cluster is configured to retain fits on its disks.
#[derive(Default)]
pub(crate) struct DiskSpace;

impl Rule for DiskSpace {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn entry(&mut self, ctx: &mut Context<'_>, _: &Model, entry: &Entry) {
        if let What::Environment(Environment::DiskFull { disk_size, .. }) = entry.what {
            let text = format!("{} has filled its disk of {} and halted", ctx.name(), size(disk_size));
            let evidence = Evidence::from(with_advice(text.clone(), Check::FullDisk.way_out()));
            let category = "brokers keep more than their disks have room for";
            ctx.bare_violation(Check::FullDisk, category, || evidence.because(entry.at, text));
        }
    }
}
