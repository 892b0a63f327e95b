//! Distinguishes a crash loop from a program that fails, is restarted and continues.

use core::time::Duration;

use broker_core::sorted::SortedMap;
use sim_events::history::Uid;

use super::backlog::uncommitted;
use super::stalls::last_progress;
use crate::deadline::slack;
use crate::model::{Context, Evidence, Model};

/// The number of consecutive failures that count as a loop.
pub(super) const CRASHES: u32 = 3;
pub(super) const CATEGORY: &str = "a program keeps failing after its restarts";
/// A program that has no record to work on and fails sooner than this has failed to start.
const STARTUP: Duration = Duration::from_secs(10);

/// The failure streaks, keyed by program name and not by instance, because a record moves to another instance when its
/// owner fails.
#[derive(Default)]
pub(super) struct CrashLoops(SortedMap<String, Streak>);

#[derive(Default)]
struct Streak {
    record: Option<Uid>,
    failures: u32,
    last: Evidence,
}

impl CrashLoops {
    /// Records that the context's process failed, possibly at `record`. Returns `evidence` if this completes a crash
    /// loop.
    pub fn failed(
        &mut self,
        ctx: &Context<'_>,
        model: &Model,
        record: Option<Uid>,
        evidence: Evidence,
    ) -> Option<Evidence> {
        let started = ctx.nodes.started_at(ctx.node);
        let streak = self
            .0
            .entry(model.contract.program_of(ctx.node)?.to_owned())
            .or_default();
        let is_stuck = || {
            last_progress(model) < Some(started) && !uncommitted(model, ctx.nodes, |node| node == ctx.node).is_empty()
        };
        let counts = !ctx.is_program_excused(model, ctx.node, started.time.min(ctx.ago(slack::BACK_OFF)))
            && (record.is_some() || ctx.at.time.since(started.time) < STARTUP || is_stuck());
        if !counts || streak.record != record {
            streak.failures = 0;
        }
        (streak.record, streak.last) = (record, evidence);
        streak.failures += u32::from(counts);
        (streak.failures == CRASHES).then(|| core::mem::take(&mut streak.last))
    }

    /// The evidence for a record that has crashed its program twice and is still uncommitted. Two crashes count at the
    /// end of a trial, because with long session timeouts `settle` leaves no time for a third.
    pub fn unresolved(&mut self, model: &Model) -> Option<Evidence> {
        let is_uncommitted = |uid| {
            let location = model.sends.find(uid).and_then(|send| send.location());
            location.is_some_and(|(partition, offset)| {
                let mut claims = model
                    .external
                    .claims
                    .all()
                    .filter(|claim| model.contract.is_service(claim.node));
                claims.any(|claim| {
                    claim.partition == model.partitions[partition].id && claim.committed(model) <= Some(offset)
                })
            })
        };
        let mut streaks = self.0.values_mut();
        let streak =
            streaks.find(|streak| streak.failures == CRASHES - 1 && streak.record.is_some_and(is_uncommitted))?;
        Some(core::mem::take(&mut streak.last))
    }
}
