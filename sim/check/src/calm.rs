//! Calm periods, the only time at which timers judge.
//!
//! One begins at a tick at which the cluster is whole and no fault is active, and ends with the next disturbance of any
//! node. Timers therefore need no excuses.

use core::time::Duration;

use sim_events::history::SimTime;

use crate::model::{Model, Partition, Scene};

/// A period that has lasted until the current tick.
#[derive(Clone, Copy)]
pub(crate) struct Calm {
    pub since: SimTime,
}

impl Calm {
    /// Whether more than `budget` of this period has passed since `due`.
    pub fn is_late(self, scene: &Scene<'_>, due: SimTime, budget: Duration) -> bool {
        due.max(self.since) < scene.ago(budget)
    }
}

#[derive(Default)]
pub(crate) struct Periods {
    last_tick: SimTime,
    /// Without faults, moves or congestion.
    pub fault_free: Option<Calm>,
    /// Without throttling either.
    pub calm: Option<Calm>,
}

impl Periods {
    pub fn tick(&mut self, scene: &Scene<'_>, model: &Model) {
        let now = scene.at.time;
        let last_tick = core::mem::replace(&mut self.last_tick, now);
        let disturbances = &scene.nodes.disturbances;
        let begin = || is_whole(scene, model).then_some(Calm { since: now });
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
fn is_whole(scene: &Scene<'_>, model: &Model) -> bool {
    let is_in_sync = |partition: &Partition| {
        partition.state.as_ref().is_some_and(|state| {
            let mut replicas = state.replicas.iter();
            state.leader.is_some()
                && replicas.all(|slot| state.isr.contains(slot) && partition.is_live(slot, scene.nodes))
        })
    };
    let mut partitions = model.partitions.iter().filter(|partition| model.exists(partition));
    model.quorum.waits_for(scene.nodes).is_none() && partitions.all(is_in_sync)
}
