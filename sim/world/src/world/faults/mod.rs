//! Runs the fault plan. A fault's targets are resolved when it begins, and its effects are undone when it ends.

mod primitives;

use std::ops::Range;
use std::time::Duration;

use broker_core::config::millis;
use broker_core::protocol::ApiKey;
use sim_events::history::{Effect, Environment, NOWHERE, SimTime};
use sim_scenario::faults::reassign::Reassign;
use sim_scenario::faults::trigger::TriggerCounter;
use sim_scenario::faults::{Applied, Fault, PlannedFault, Primitives};

use super::engine::World;
use super::event::{Kind, WorldEvent, fold};
use super::network::Direction;
use super::node::Membership;
use super::plan::FaultState;
use crate::program::client::Admin;
use primitives::FaultHandle;

/// How often a waiting fault rechecks its condition.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

impl World<'_> {
    // ---- beginning

    pub(super) fn begin_fault(&mut self, number: usize) {
        if self.faults.states[number].is_cancelled {
            return;
        }
        let PlannedFault {
            at,
            until,
            fault,
            timing,
        } = &self.faults.plan[number].clone();
        if let Some(trigger) = &timing.when
            && !self.faults.states[number].is_due
        {
            if self.watch.wait(&self.cluster, number, trigger) {
                self.trigger(number);
            }
            self.watch_real_disks(&trigger.counter);
            return;
        }
        if timing.recoverable && !self.is_recoverable(number) {
            return;
        }
        let condition = fault.condition();
        if condition.is_some_and(|holds| !holds(&self.acting(number))) || fault.waits(&self.acting(number)) {
            let again = self.now + SimTime::after(CHECK_INTERVAL).0;
            return self.queue.push(again, WorldEvent::Begin(number));
        }
        if condition.is_some() || timing.when.is_some() {
            // The fault's duration counts from its actual start, not the planned one.
            if let Some(until) = until {
                let ends_at = self.now + SimTime::after(until.saturating_sub(*at)).0;
                self.faults.states[number].ends_at = Some(ends_at);
                self.queue.push(ends_at, WorldEvent::End(number));
            }
        }
        self.count(Kind::FaultBegins, NOWHERE, fold(number));
        self.faults.states[number].began = Some(SimTime(self.now));
        // If a target cannot be resolved, the fault stays unfired and keeps its name from the plan.
        let Some(name) = self.name(fault) else { return };
        self.faults.states[number].name = name;
        self.apply_fault(number, fault);
        self.check_effects();
    }

    /// Whether a fault affects at most one node, and the cluster has recovered from all earlier faults. Those must have
    /// ended at least a broker session timeout ago, because a broker that missed heartbeats may be fenced that late.
    fn is_recoverable(&mut self, number: usize) -> bool {
        let servers = self.roles.len() as u32;
        let (affected, _) = self
            .scenario
            .surroundings(&[])
            .affected_by(&self.faults.plan[number].fault, servers);
        let session = millis(self.scenario.cluster.config.broker_session_timeout_ms);
        let is_over = |state: &FaultState| {
            let ended = state.ended.map(|ended| ended.0 + SimTime::after(session).0);
            state.active_fault.is_none() && ended.is_none_or(|over| over <= self.now)
        };
        let is_alone = self.faults.states.iter().all(is_over);
        affected <= 1 && is_alone && self.acting(number).is_in_sync()
    }

    /// Counts a request that a node sends, or a response that it receives, for the faults' triggers.
    pub(super) fn watch_message(&mut self, node: usize, api: ApiKey, direction: Direction) {
        for fault in self.watch.observe_message(&self.nodes[node].name, api, direction) {
            self.trigger(fault);
        }
    }

    /// Schedules the start of a fault whose trigger has fired.
    pub(super) fn trigger(&mut self, number: usize) {
        self.faults.states[number].is_due = true;
        let timing = &self.faults.plan[number].timing;
        let begins_at = self.now + SimTime::after(timing.delay).0;
        let counted = timing.when.as_ref().map(|trigger| &trigger.counter);
        let is_step = matches!(
            counted,
            Some(TriggerCounter::Replies(_) | TriggerCounter::ResponsesTo(..) | TriggerCounter::FileChanges(..))
        );
        if begins_at == self.now && is_step {
            self.faults.due_at = Some(begins_at);
        }
        self.queue.push(begins_at, WorldEvent::Begin(number));
    }

    fn apply_fault(&mut self, number: usize, fault: &Fault) {
        let targets: Vec<usize> = fault
            .targets()
            .iter()
            .flat_map(|(_, target)| self.resolve(target))
            .collect();
        self.faults.states[number].targets = targets.iter().map(|node| self.nodes[*node].id).collect();
        match fault.apply(&mut self.acting(number)) {
            Applied::Nothing => {}
            Applied::AtOnce => self.faults.had_effect(number),
            Applied::ActiveFault(active_fault) => {
                self.faults.states[number].active_fault = Some(active_fault);
                if fault.is_in_history() {
                    let name = self.faults.states[number].name.clone();
                    let effect = fault.effect(&self.acting(number));
                    let affects_all = effect == Effect::WrongMetadata || targets.is_empty();
                    let ids = self.faults.states[number].targets.clone();
                    self.faults.states[number].affected_nodes = match effect {
                        Effect::IdleProgram => Vec::new(),
                        _ if affects_all => (0..self.nodes.len()).collect(),
                        _ => targets,
                    };
                    self.note_everywhere(Environment::FaultBegan(name, effect));
                    if !affects_all {
                        self.note_everywhere(Environment::FaultTargets(ids));
                    }
                }
            }
        }
    }

    /// The handle through which `fault` acts on the world.
    fn acting(&mut self, fault: usize) -> FaultHandle<'_, Self> {
        FaultHandle { world: self, fault }
    }

    /// Marks the active faults that have had an effect. For example, cutting the links of a node that is dead
    /// throughout has none. Called when a fault begins or ends, and when a node starts. Effects on single messages are
    /// recorded when they happen.
    pub(super) fn check_effects(&mut self) {
        for number in 0..self.faults.states.len() {
            let state = &mut self.faults.states[number];
            if !state.is_active() || state.fired {
                continue;
            }
            if let Some(active_fault) = state.active_fault.take() {
                let has_effect = active_fault.has_effect(&self.acting(number));
                let state = &mut self.faults.states[number];
                state.fired = has_effect;
                state.active_fault = Some(active_fault);
            }
        }
    }

    // ---- ending

    /// Ends a fault at its planned time, unless it began late and so lasts longer.
    pub(super) fn time_is_up(&mut self, number: usize) {
        let ends_at = self.faults.states[number].ends_at;
        if ends_at.is_none_or(|ends_at| ends_at <= self.now) {
            self.end_fault(number);
        }
    }

    fn end_fault(&mut self, number: usize) {
        if !self.faults.states[number].is_active() {
            return;
        }
        self.check_effects();
        let state = &mut self.faults.states[number];
        state.ended = Some(SimTime(self.now));
        let active_fault = state.active_fault.take();
        self.count(Kind::FaultEnds, NOWHERE, fold(number));
        if let Some(active_fault) = active_fault {
            active_fault.undo(&mut self.acting(number));
            if self.faults.plan[number].fault.is_in_history() {
                let name = self.faults.states[number].name.clone();
                self.note_everywhere(Environment::FaultEnded(name));
            }
        }
        self.end_silence();
    }

    /// Ends these faults, and cancels those that have not begun.
    pub(super) fn end_faults(&mut self, numbers: Range<usize>) {
        for number in numbers {
            self.end_fault(number);
            self.faults.states[number].is_cancelled = true;
        }
    }

    /// Heals the cluster: all faults end, and the nodes that are down restart.
    pub(super) fn heal(&mut self) {
        self.usage = Some(self.usage_now());
        self.end_faults(0..self.faults.plan.len());
        self.faults.healed = true;
        self.settle_by = SimTime(self.now) + self.scenario.settle;
        for index in 0..self.nodes.len() {
            // Assume that the operator has freed disk space.
            self.nodes[index].disk_size = None;
            let node = &self.nodes[index];
            if !node.is_alive() && !node.has_ended && node.membership == Membership::Member {
                self.start(index);
            }
        }
        self.end_silence();
        if self
            .faults
            .plan
            .iter()
            .any(|planned| planned.fault.of_kind::<Reassign>().is_some())
        {
            self.with_admin(Admin::lift_throttles);
        }
        self.count(Kind::Heal, NOWHERE, |_| {});
        self.note_everywhere(Environment::Healed);
        self.stop_generators();
        self.schedule_settle_check();
    }
}
