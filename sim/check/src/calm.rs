//! Calm periods: the only times at which timer rules are evaluated.
//!
//! A calm period begins at a tick at which the cluster is healthy and no fault is active, and ends with the next
//! disturbance of any node. So the rules that check timers never have to ask whether a fault excuses a delay.

use core::time::Duration;

use sim_events::history::SimTime;

use crate::model::{Context, Model, Partition};

/// A period that has lasted until the current tick.
#[derive(Clone, Copy)]
pub(crate) struct Calm {
    pub since: SimTime,
}

impl Calm {
    /// Whether more than `budget` of this period has passed since `due`.
    pub fn is_late(self, ctx: &Context<'_>, due: SimTime, budget: Duration) -> bool {
        due.max(self.since) < ctx.ago(budget)
    }
}

#[derive(Default)]
pub(crate) struct Periods {
    last_tick: SimTime,
    /// The current period without faults, reassignments or congestion.
    pub fault_free: Option<Calm>,
    /// The current period that is both fault-free and unthrottled.
    pub calm: Option<Calm>,
}

impl Periods {
    pub fn tick(&mut self, ctx: &Context<'_>, model: &Model) {
        let now = ctx.at.time;
        let last_tick = core::mem::replace(&mut self.last_tick, now);
        let disturbances = &ctx.nodes.disturbances;
        let begin = || is_healthy(ctx, model).then_some(Calm { since: now });
        self.fault_free = if disturbances.had_fault(last_tick, now) {
            None
        } else {
            self.fault_free.or_else(begin)
        };
        let was_throttled = disturbances.throttling(now).any(|(_, until)| until >= last_tick);
        self.calm = if was_throttled || self.fault_free.is_none() {
            None
        } else {
            self.calm.or_else(begin)
        };
    }
}

/// Whether there is one controller, and every replica runs and is in sync.
fn is_healthy(ctx: &Context<'_>, model: &Model) -> bool {
    let is_in_sync = |partition: &Partition| {
        partition.state.as_ref().is_some_and(|state| {
            let mut replicas = state.replicas.iter();
            state.leader.is_some()
                && replicas.all(|slot| state.isr.contains(slot) && partition.is_live(slot, ctx.nodes))
        })
    };
    let mut partitions = model.partitions.iter().filter(|partition| model.exists(partition));
    model.quorum.waits_for(ctx.nodes).is_none() && partitions.all(is_in_sync)
}
