//! What is durable, and what a restart finds.

use core::ops::Range;

use broker_core::trace::LogRecovered;
use broker_core::types::{Offset, TopicPartition};
use reports::numbers::size;
use sim_events::history::{Entry, Environment, What};

use crate::model::format::{self, Intact};
use crate::model::{Evidence, Log, Model, Recovered, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Ruling, Weakness, with_way_out};

/// D1: what a node treats as flushed is synced to its disk.
#[derive(Default)]
pub(crate) struct Flushes;

impl Rule for Flushes {
    const EVIDENCE: Tier = Tier::Brokers;

    fn not_durable(&mut self, scene: &mut Scene<'_>, model: &Model, id: TopicPartition, offsets: &Range<Offset>) {
        let notes = model.find(id).map_or(&model.quorum.notes, |partition| &partition.notes);
        let (Range { start, end }, shape) = (offsets, "a log counted as flushed before its disk had synced it");
        scene.violation_by(scene.node, Check::D1, shape, notes, || {
            format!("treated its log as flushed up to offset {end}, but its disk has synced nothing from {start} on")
        });
    }
}

/// D2, L10: a restart recovers what was written, as far as the disk guarantees it, and nothing that was deleted.
#[derive(Default)]
pub(crate) struct Recovery;

impl Rule for Recovery {
    const EVIDENCE: Tier = Tier::Brokers;

    fn log_recovered(&mut self, scene: &mut Scene<'_>, log: Log<'_>, found: &Recovered<'_>) {
        if let Some(fact) = found.fact {
            compare_with_files(scene, log, fact);
        }
        if found.is_new_disk {
            return;
        }
        let (start, (before, is_segment_start)) = (found.start, found.start_before);
        let moved_start = || format!("recovered its log from offset {start}, but its log start offset was {before}");
        if !found.may_lose && start < before && !is_segment_start {
            log.violation(scene, Check::L10, "deleted records reappear", moved_start);
        }
        if start > before {
            let shape = "a log was recovered without its first records";
            log.violation(scene, Check::D2, shape, moved_start);
        }
        if let Some(offset) = found.foreign {
            let ruling = if found.has_stale_segment {
                Weakness::StaleSegment.into()
            } else {
                Ruling::Violation
            };
            let shape = "a log recovered records that were never written to it";
            let name = scene.name();
            scene.rule(Check::D2, ruling, shape, log.notes, || {
                format!(
                    "{}: {name} recovered other records at offset {offset} than it had written",
                    log.notes.about
                )
            });
        }
        let (end, reached, flushed) = (found.kept_end, found.end_before, found.flushed_before);
        let cut = found.fact.map_or(0, |fact| fact.cut_bytes);
        if !found.may_lose && (found.is_shorter || cut > 0) {
            violation!(scene, log, Check::D2 => "a log lost records in a restart without a power loss",
                "recovered up to offset {end} of {reached} and discarded {cut} bytes, without a power loss");
        }
        if found.may_lose && end < flushed {
            violation!(scene, log, Check::D2 => "a log lost flushed records",
                "recovered up to offset {end}, but had flushed up to {flushed}");
        }
    }
}

/// A restart recovers the longest intact prefix of its files.
fn compare_with_files(scene: &mut Scene<'_>, log: Log<'_>, fact: &LogRecovered) {
    let (first, end) = (fact.files.first(), fact.log_end_offset);
    let first = first.map_or(fact.log_start_offset, |file| file.base_offset);
    let on_disk = scene.nodes.disks.intact_end(scene.node, fact.partition, first);
    // Damage that an index covers is only found when it is read.
    if let Some(intact) =
        on_disk.filter(|intact| *intact != end && log.mirror.damaged.is_empty() && log.mirror.cut_by_damage.is_none())
    {
        violation!(scene, log, Check::D2 => "a recovered log differs from what its disk holds",
            "recovered up to offset {end}, but the log on its disk is intact up to {intact}");
    }
    let ((expected, rest), cut) = (format::longest_prefix(&fact.files), fact.cut_bytes);
    if cut != rest || !fact.batches.iter().map(Intact::stated).eq(expected.iter().copied()) {
        let intact = expected.last().map_or(fact.log_start_offset, |last| last.next);
        violation!(scene, log, Check::D2 => "a recovered log differs from the files that were read",
            "recovered up to offset {end} and discarded {cut} bytes, but its files are intact up to {intact}, \
             followed by {rest} bytes");
    }
}

/// full-disk: what a cluster is configured to retain fits on its disks.
#[derive(Default)]
pub(crate) struct DiskSpace;

impl Rule for DiskSpace {
    const EVIDENCE: Tier = Tier::Brokers;

    fn entry(&mut self, scene: &mut Scene<'_>, _: &Model, entry: &Entry) {
        if let What::Environment(Environment::DiskFull { disk_size, .. }) = entry.what {
            let text = format!("{} has filled its disk of {} and halted", scene.name(), size(disk_size));
            let evidence = Evidence::from(with_way_out(text.clone(), Check::FullDisk.way_out()));
            let shape = "brokers keep more than their disks have room for";
            scene.finds(Check::FullDisk, shape, || evidence.because(entry.at, text));
        }
    }
}
