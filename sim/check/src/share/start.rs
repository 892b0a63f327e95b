//! wrong-start-offset: checks a share partition's initial start offset, and which records the start offset may move
//! past.

use broker_core::config::AutoOffsetReset;
use broker_core::trace::{SharePartitionChange, ShareRecordKind, ShareStateWritten};
use broker_core::types::Offset;
use sim_events::history::SimTime;

use super::records::is_awaited;
use crate::model::share::{Leader, SharePartition, is_finished, offsets};
use crate::model::{Context, Harm, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification};

#[derive(Default)]
pub(crate) struct StartOffsets;

impl Rule for StartOffsets {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn share_changed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        share: &SharePartition,
        change: &SharePartitionChange,
    ) {
        match (change, share.leader(ctx.nodes, ctx.node)) {
            (
                SharePartitionChange::Loaded {
                    start_offset,
                    was_reset: true,
                    ..
                },
                _,
            ) => {
                check_reset(ctx, model, share, *start_offset);
            }
            (SharePartitionChange::StartMoved { to }, Some(leader)) => check_move(ctx, model, share, leader, *to),
            _ => {}
        }
    }

    fn share_stored(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        share: &SharePartition,
        write: &ShareStateWritten,
    ) {
        let start = write.state.start_offset;
        let before = share.stored_start();
        let category = match write.kind {
            ShareRecordKind::Deleted => return,
            ShareRecordKind::Initialized if model.shares.groups[&share.group].altered.is_some() => return,
            ShareRecordKind::Initialized if start > Some(Offset::ZERO) => {
                "a share partition was initialized past its first record"
            }
            ShareRecordKind::Initialized if start.is_none() && is_added(model, share) => {
                "a partition that was added to a subscribed topic does not start at offset 0"
            }
            ShareRecordKind::Initialized => return,
            _ if start < before => "the stored start offset decreased",
            _ if start > before.max(Some(share.highest_start)) => "the stored start offset is ahead of every leader's",
            _ => return,
        };
        let [before, after] =
            [before, start].map(|offset| offset.map_or("none".to_owned(), |offset| offset.to_string()));
        share.violation(
            ctx,
            model,
            start.unwrap_or_default(),
            (Check::WrongStartOffset, category),
            || {
                let (log, offset) = write.at;
                format!(
                    "the record at offset {offset} of {} stores start offset {after}, after {before}",
                    model.label(log)
                )
            },
        );
    }
}

fn check_move(ctx: &mut Context<'_>, model: &Model, share: &SharePartition, leader: &Leader, to: Offset) {
    let name = ctx.name();
    let from = leader.start;
    let mut passed = offsets(from.max(share.log(model).deleted_below), to.plus(-1));
    let is_unwritten = |offset: &Offset| {
        let record = leader.record(*offset);
        record.cause.is_some_and(is_awaited)
            && share.lacks(*offset, (record.count, record.state), leader.loaded.time)
            && share.after_state_loss(model, leader.loaded.time) == Classification::Violation
    };
    let (offset, category) = if to <= from {
        (to, "a leader's start offset did not move forward")
    } else if let Some(offset) = passed.clone().find(|offset| !is_finished(leader.record(*offset).state)) {
        (offset, "the start offset passed a record that is not finished")
    } else if let Some(offset) = passed.find(is_unwritten) {
        (
            offset,
            "the start offset passed a record before its acknowledgement was stored",
        )
    } else {
        return;
    };
    share.violation(ctx, model, offset, (Check::WrongStartOffset, category), || {
        let state = leader.record(offset).state;
        format!("{name} moved the start offset from {from} to {to}, and offset {offset} is {state:?}")
    });
}

fn check_reset(ctx: &mut Context<'_>, model: &Model, share: &SharePartition, start: Offset) {
    let log = share.log(model);
    let settings = model.share_settings_since(&share.group, ctx.node, ctx.at.time);
    let (Some(settings), Some(replica)) = (settings, log.replica_on(ctx.node)) else {
        return;
    };
    let expected = match settings.reset {
        AutoOffsetReset::Earliest => replica.replica_log.start..=replica.replica_log.start,
        AutoOffsetReset::Latest => replica.high_watermark..=replica.high_watermark,
        AutoOffsetReset::ByDuration(_) | AutoOffsetReset::None => Offset::ZERO..=replica.high_watermark,
    };
    if !expected.contains(&start) {
        let name = ctx.name();
        let flaw = (
            Check::WrongStartOffset,
            "a share partition does not begin where share.auto.offset.reset says",
        );
        share.violation(ctx, model, start, flaw, || {
            format!(
                "{name} began at offset {start}, with log start offset {} and high watermark {}",
                replica.replica_log.start, replica.high_watermark
            )
        });
    }
}

/// Whether the group was fetching from the partition's topic before the partition was created.
fn is_added(model: &Model, share: &SharePartition) -> bool {
    let created = share.log(model).created;
    let mut offsets_logs = model.partitions.iter().filter(|log| log.is_offsets_log());
    let mut siblings = model.shares.groups[&share.group].partitions.values();
    share.state_log.is_none()
        && !offsets_logs.any(|log| log.is_damaged(Harm::LostRecords.since(SimTime(0))))
        && siblings.any(|sibling| {
            sibling.id.topic == share.id.topic
                && sibling.stored.is_some()
                && sibling.first_fetched.is_some_and(|time| Some(time) < created)
        })
}
