//! The fault plan: the nodes that a fault affects are decided when it begins, and all is undone when it ends.

mod primitives;

use std::ops::Range;
use std::time::Duration;

use broker_core::config::millis;
use broker_core::protocol::ApiKey;
use sim_events::history::{Effect, Environment, NOWHERE, SimTime};
use sim_scenario::faults::reassign::Reassign;
use sim_scenario::faults::trigger::Counted;
use sim_scenario::faults::{Applied, Fault, PlannedFault, Primitives};

use super::engine::World;
use super::event::{Kind, WorldEvent, fold};
use super::network::Direction;
use super::node::Membership;
use super::plan::Course;
use crate::program::client::Admin;
use primitives::Acting;

/// How often a fault that waits for a condition looks.
const CHECK: Duration = Duration::from_millis(100);

impl World<'_> {
    // ---- beginning

    pub(super) fn begin_fault(&mut self, number: usize) {
        if self.faults.courses[number].is_cancelled {
            return;
        }
        let PlannedFault {
            at,
            until,
            fault,
            occasions,
        } = &self.faults.plan[number].clone();
        if let Some(trigger) = &occasions.when
            && !self.faults.courses[number].is_due
        {
            if self.watch.wait(&self.cluster, number, trigger) {
                self.trigger(number);
            }
            self.watch_real_disks(&trigger.counted);
            return;
        }
        if occasions.recoverable && !self.is_recoverable(number) {
            return;
        }
        let condition = fault.condition();
        if condition.is_some_and(|holds| !holds(&self.acting(number))) || fault.waits(&self.acting(number)) {
            let again = self.now + SimTime::after(CHECK).0;
            return self.queue.push(again, WorldEvent::Begin(number));
        }
        if condition.is_some() || occasions.when.is_some() {
            // It lasts from now on, not from when it was to begin.
            if let Some(until) = until {
                let ends_at = self.now + SimTime::after(until.saturating_sub(*at)).0;
                self.faults.courses[number].ends_at = Some(ends_at);
                self.queue.push(ends_at, WorldEvent::End(number));
            }
        }
        self.count(Kind::FaultBegins, NOWHERE, fold(number));
        self.faults.courses[number].began = Some(SimTime(self.now));
        // A target that cannot be found leaves the fault unfired, with the name that the plan gives it.
        let Some(name) = self.name(fault) else { return };
        self.faults.courses[number].name = name;
        self.apply_fault(number, fault);
        self.look_for_effects();
    }

    /// Whether a fault affects a single node of a cluster that has recovered from everything before. Brokers that could send no
    /// heartbeats may still be fenced a session later.
    fn is_recoverable(&mut self, number: usize) -> bool {
        let servers = self.roles.len() as u32;
        let (affected, _) = self
            .scenario
            .surroundings(&[])
            .affected_by(&self.faults.plan[number].fault, servers);
        let session = millis(self.scenario.cluster.config.broker_session_timeout_ms);
        let is_over = |course: &Course| {
            let ended = course.ended.map(|ended| ended.0 + SimTime::after(session).0);
            course.lasting.is_none() && ended.is_none_or(|over| over <= self.now)
        };
        let is_alone = self.faults.courses.iter().all(is_over);
        affected <= 1 && is_alone && self.acting(number).is_in_sync()
    }

    /// A node sends a request or receives a response, which a fault may be waiting for.
    pub(super) fn watch_message(&mut self, node: usize, api: ApiKey, direction: Direction) {
        for fault in self.watch.observe_message(&self.nodes[node].name, api, direction) {
            self.trigger(fault);
        }
    }

    /// What a fault waited for has happened.
    pub(super) fn trigger(&mut self, number: usize) {
        self.faults.courses[number].is_due = true;
        let occasions = &self.faults.plan[number].occasions;
        let begins_at = self.now + SimTime::after(occasions.delay).0;
        let counted = occasions.when.as_ref().map(|trigger| &trigger.counted);
        let is_step = matches!(
            counted,
            Some(Counted::Replies(_) | Counted::ResponsesTo(..) | Counted::FileChanges(..))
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
        self.faults.courses[number].targets = targets.iter().map(|node| self.nodes[*node].id).collect();
        match fault.apply(&mut self.acting(number)) {
            Applied::Nothing => {}
            Applied::AtOnce => self.faults.had_effect(number),
            Applied::Lasting(lasting) => {
                self.faults.courses[number].lasting = Some(lasting);
                if fault.is_in_history() {
                    let name = self.faults.courses[number].name.clone();
                    let effect = fault.effect(&self.acting(number));
                    let affects_all = effect == Effect::WrongMetadata || targets.is_empty();
                    let ids = self.faults.courses[number].targets.clone();
                    self.faults.courses[number].hindered = match effect {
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

    /// The world, for this fault to act on.
    fn acting(&mut self, fault: usize) -> Acting<'_, Self> {
        Acting { world: self, fault }
    }

    /// Notes which of the faults that last have an effect: to cut the links of a node that is dead all the time changes
    /// nothing. Asked when a fault begins, when one ends, and when a node starts that one may be waiting for. What faults
    /// do to single messages is noted when it happens.
    pub(super) fn look_for_effects(&mut self) {
        for number in 0..self.faults.courses.len() {
            let course = &mut self.faults.courses[number];
            if !course.is_on() || course.fired {
                continue;
            }
            if let Some(lasting) = course.lasting.take() {
                let has_effect = lasting.has_effect(&self.acting(number));
                let course = &mut self.faults.courses[number];
                course.fired = has_effect;
                course.lasting = Some(lasting);
            }
        }
    }

    // ---- ending

    /// A fault's time may be over: not yet, if it began later than planned.
    pub(super) fn time_is_up(&mut self, number: usize) {
        let ends_at = self.faults.courses[number].ends_at;
        if ends_at.is_none_or(|ends_at| ends_at <= self.now) {
            self.end_fault(number);
        }
    }

    fn end_fault(&mut self, number: usize) {
        if !self.faults.courses[number].is_on() {
            return;
        }
        self.look_for_effects();
        let course = &mut self.faults.courses[number];
        course.ended = Some(SimTime(self.now));
        let lasting = course.lasting.take();
        self.count(Kind::FaultEnds, NOWHERE, fold(number));
        if let Some(lasting) = lasting {
            lasting.undo(&mut self.acting(number));
            if self.faults.plan[number].fault.is_in_history() {
                let name = self.faults.courses[number].name.clone();
                self.note_everywhere(Environment::FaultEnded(name));
            }
        }
        self.end_silence();
    }

    /// Ends these faults, also those that have not begun.
    pub(super) fn end_faults(&mut self, numbers: Range<usize>) {
        for number in numbers {
            self.end_fault(number);
            self.faults.courses[number].is_cancelled = true;
        }
    }

    /// The safety phase is over: every fault ends, and everything runs.
    pub(super) fn heal(&mut self) {
        self.usage = Some(self.usage_now());
        self.end_faults(0..self.faults.plan.len());
        self.faults.healed = true;
        self.settle_by = SimTime(self.now) + self.scenario.settle;
        for index in 0..self.nodes.len() {
            // Who operates the cluster has made room.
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
            self.order(Admin::lift_throttles);
        }
        self.count(Kind::Heal, NOWHERE, |_| {});
        self.note_everywhere(Environment::Healed);
        self.stop_generators();
        self.ask_later();
    }
}
