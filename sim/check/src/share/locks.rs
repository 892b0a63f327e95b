//! wrong-lock: a lock lasts as long as the group's config says, unless its member's share session ends.

use core::mem::take;

use broker_core::protocol::RecordState;
use broker_core::trace::{Event, RecordCause, SharePartitionChange, ShareSessionClosed};
use broker_core::types::{NodeId, Offset};
use reports::units::show_seconds;
use sim_events::history::At;

use crate::model::share::{InFlight, SharePartition, offsets};
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::settings;
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct Locks {
    /// The sessions that have ended since the last tick, each with its broker.
    closed: Vec<(At, NodeId, ShareSessionClosed)>,
}

impl Rule for Locks {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, _: &Model, event: &Event) {
        if let Event::ShareSessionClosed(session) = event {
            self.closed.push((ctx.at, ctx.node, session.clone()));
        }
    }

    fn share_changed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        share: &SharePartition,
        change: &SharePartitionChange,
    ) {
        let node = ctx.node;
        let (SharePartitionChange::Records(change), Some(leader)) = (change, share.leader(ctx.nodes, node)) else {
            return;
        };
        if let RecordCause::Acquired { lock } | RecordCause::Renewed { lock } = change.cause
            && let Some(settings) = model.share_settings_since(&share.group, node, leader.loaded.time)
        {
            ctx.observe(
                settings::LOCK_DURATION,
                lock.as_millis(),
                settings.lock.as_millis(),
                node,
            );
        }
        for offset in offsets(change.first_offset, change.last_offset) {
            let record = leader.record(offset);
            let (since, duration) = record.lock;
            let is_early = match change.cause {
                RecordCause::LockExpired | RecordCause::RolledBack => {
                    change.state != RecordState::Acquired && ctx.is_early(node, since, duration)
                }
                RecordCause::SessionClosed => self
                    .closed
                    .last()
                    .is_none_or(|(_, _, session)| !record.is_held_by(&session.member)),
                _ => false,
            };
            if is_early {
                report(ctx, model, (share, node), (offset, record), "a lock ended early");
            }
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        let nodes = ctx.nodes;
        for (at, node, session) in take(&mut self.closed) {
            for share in session
                .partitions
                .iter()
                .filter_map(|id| model.shares.find(&session.group, *id))
            {
                let mut records = share.leader(nodes, node).into_iter().flat_map(|leader| &leader.records);
                let kept = records.find(|(_, record)| record.is_held_by(&session.member) && record.changed < at);
                if let Some((offset, record)) = kept {
                    report(
                        ctx,
                        model,
                        (share, node),
                        (*offset, record),
                        "a lock outlasted its share session",
                    );
                }
            }
        }
    }
}

fn report(
    ctx: &mut Context<'_>,
    model: &Model,
    (share, leader): (&SharePartition, NodeId),
    (offset, record): (Offset, &InFlight),
    category: &str,
) {
    let (since, duration) = record.lock;
    let age = show_seconds(ctx.at.time.since(since));
    let leader = ctx.nodes.named(leader);
    share.violation(ctx, model, offset, (Check::WrongLock, category), || {
        format!(
            "{leader} locked offset {offset} at {since} for {}, and has kept that lock for {age}",
            show_seconds(duration)
        )
    });
}
