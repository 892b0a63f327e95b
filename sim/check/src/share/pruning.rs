//! C1, L10: a share coordinator prunes its log up to the oldest snapshot that is still needed, and no further.

use broker_core::config::millis;
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, ShareRecordKind, ShareStateWritten};
use broker_core::types::{Offset, TopicPartition};
use sim_events::history::SimTime;

use crate::deadline::slack;
use crate::model::share::SharePartition;
use crate::model::{Context, Harm, Model, NO_END};
use crate::rule::{Calm, EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// C1: the latest snapshot of each share partition is never pruned.
#[derive(Default)]
pub(crate) struct Pruning;

impl Rule for Pruning {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        if let Event::LogStartRaised(payload) = event
            && let Some((share, snapshot)) =
                snapshots(model, payload.partition).find(|(_, snapshot)| *snapshot < payload.to)
            && let Some(log) = model.find(payload.partition)
            && !log.is_damaged(Harm::LostRecords.over(snapshot..NO_END))
        {
            let name = ctx.name();
            violation!(ctx, log, Check::C1 => "the latest snapshot of a share partition was deleted",
                "{name} deleted the records below offset {}, but offset {snapshot} has the state of {} in share group {}",
                payload.to, model.label(share.id), share.group);
        }
    }
}

/// L10: redundant records are gone within two prune intervals.
#[derive(Default)]
pub(crate) struct PruningProgress {
    /// For each state log, the pruning that is still due: since when the records below each offset have been redundant.
    redundant: SortedMap<TopicPartition, Vec<(SimTime, Offset)>>,
}

impl Rule for PruningProgress {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn share_stored(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        share: &SharePartition,
        write: &ShareStateWritten,
    ) {
        if write.kind == ShareRecordKind::Update {
            return;
        }
        let (log, offset) = write.at;
        let others = snapshots(model, log).filter(|(other, _)| (&other.group, other.id) != (&share.group, share.id));
        let needed = others.map(|(_, snapshot)| snapshot).fold(offset, Offset::min);
        let redundant = self.redundant.entry(log).or_default();
        if redundant.last().is_none_or(|(_, last)| *last < needed) {
            redundant.push((ctx.at.time, needed));
        }
    }

    fn calm_tick(&mut self, ctx: &mut Context<'_>, model: &Model, calm: Calm) {
        for (id, redundant) in self.redundant.iter_mut() {
            let Some(log) = model.find(*id) else { continue };
            let budget = millis(model.config.share_coordinator_state_topic_prune_interval_ms) * 2 + slack::PROGRESS;
            redundant.retain(|(since, offset)| {
                *offset > log.deleted_below && !log.is_damaged(Harm::LostRecords.since(*since))
            });
            if let Some(&(since, offset)) = redundant.first()
                && calm.is_late(ctx, since, budget)
            {
                violation!(ctx, log, Check::L10 => "the share state log is not pruned",
                    "it starts at offset {}, although the records below {offset} have been redundant since {since}",
                    log.deleted_below);
                redundant.clear();
            }
        }
    }
}

/// The share partitions that a log stores, each with the offset of its latest snapshot.
fn snapshots(model: &Model, log: TopicPartition) -> impl Iterator<Item = (&SharePartition, Offset)> {
    let shares = model
        .shares
        .partitions()
        .filter(move |share| share.state_log == Some(log));
    shares.filter_map(|share| Some((share, share.stored.as_ref()?.snapshot)))
}
