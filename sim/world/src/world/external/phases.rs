//! The phases of a trial with real clients.
//!
//! The cluster boots at full speed, and is then paced by real time. The scenario's faults end with its duration. When
//! client 0 (the user's command) exits, the trial heals all faults, waits for the programs to catch up, reads sources
//! and sinks, and stops the programs. It then settles at full speed again.

use core::time::Duration;

use broker_core::types::NodeId;
use sim_events::history::{Environment, SimTime};
use sim_scenario::faults::PlannedFault;
use sim_scenario::scenario::{Query, parse_fault};

use super::{Control, Emission, Phase, ProcessCommand, State, World};
use crate::program::Role;
use crate::world::event::WorldEvent;
use crate::world::{End, node};

/// After this long, clients are let in even if the cluster is not fully up.
const LONGEST_BOOT: Duration = Duration::from_secs(30);
/// How long programs may take to shut down, and the cluster to settle after that, even if `settle` is used up.
const SHUTDOWN: Duration = Duration::from_secs(20);
/// How long programs get between their last record and the reading of their sinks.
const STORING: Duration = Duration::from_secs(2);
/// The extra time that programs get whenever the checks still await outputs.
const EXTENSION: Duration = Duration::from_secs(5);
/// The maximum number of faults in one trial, planned and injected.
const MAX_FAULTS: usize = 100_000;

impl World<'_> {
    /// Starts real time and the programs once the cluster has booted.
    pub(super) fn note_readiness(&mut self) {
        if self.external.as_ref().is_none_or(|external| external.is_ready) || !self.has_booted() {
            return;
        }
        let Some(external) = &mut self.external else { return };
        external.is_ready = true;
        external.is_paced = true;
        let unstarted = external.unstarted.clone();
        (0..self.nodes.len()).for_each(|index| self.report_clocks(index));
        self.emit(Emission::Ready);
        self.start_queries(|query| matches!(query, Query::Ready(instance) if !unstarted.contains(&(1 + instance))));
        self.start_dependents();
    }

    /// Whether the cluster is up, or as far up as the scenario's faults and topics allow.
    fn has_booted(&self) -> bool {
        let now = Duration::from_nanos(self.now);
        let is_disturbed = self.faults.states.iter().any(|fault_state| fault_state.began.is_some());
        // Without `[[programs]]`, let clients in at the first fault, so that a test that asks for an early fault sees
        // it.
        if now >= LONGEST_BOOT || is_disturbed && self.scenario.programs.is_empty() {
            return true;
        }
        let brokers = 0..self.scenario.cluster.brokers as usize;
        let is_running = |broker: usize| self.nodes[broker].state == node::State::Running;
        let is_open = |broker: usize| is_running(broker) && !self.nodes[broker].is_closed;
        let is_faulty = |broker: usize| {
            let mut fault_states = self.faults.states.iter();
            !is_running(broker)
                || fault_states
                    .any(|fault_state| fault_state.is_active() && fault_state.affected_nodes.contains(&broker))
        };
        let are_open =
            brokers.clone().any(is_open) && brokers.into_iter().all(|broker| is_open(broker) || is_faulty(broker));
        are_open && (self.shared.has_topics() || is_disturbed || now >= self.scenario.duration / 2)
    }

    /// Passes a node's clocks to its real process, if it has one.
    pub(in crate::world) fn report_clocks(&mut self, index: usize) {
        if let Some(client) = self.process_on(index) {
            let clocks = self.nodes[index].clocks;
            self.emit(Emission::Clocks { client, clocks });
        }
    }

    /// Sends a command to a node's real process, if it has one. Client 0, the user's own command, gets none.
    pub(in crate::world) fn command_process(&mut self, index: usize, command: ProcessCommand) {
        if command == ProcessCommand::Start
            && let Some(brokers) = self.external.as_mut().and_then(|external| external.brokers.as_mut())
        {
            brokers.started.insert(index, SimTime(self.now));
            // Other processes get their clocks when the cluster is ready, but a real Kafka node starts before that.
            self.report_clocks(index);
        }
        if let Some(client @ 1..) = self.process_on(index) {
            let run = self.nodes[index].incarnation;
            self.emit(Emission::Process { client, run, command });
        }
    }

    pub(super) fn process_exited(&mut self, client: usize, run: u32, failure: Option<String>) {
        let node = self.node_of(client).filter(|node| self.nodes[*node].is_in_run(run));
        let Some(program) = node.and_then(|node| self.headed_by(node)) else {
            return;
        };
        if let Some(failure) = failure.as_ref().filter(|_| node == self.running_load()) {
            // The last line of the output gives the reason.
            let reason = failure.lines().last().unwrap_or_default();
            self.end = Some(End::Limit(format!("the load could not run: {reason}")));
            return;
        }
        if self
            .external
            .as_ref()
            .is_some_and(|external| external.phase >= Phase::Stopping)
            || self.is_done_generating(client)
        {
            self.shared.programs[program].is_stopping = false;
        } else if !self.shared.programs[program].is_stopping {
            self.program_exited(client, failure.is_some());
        }
        let ends_trial = client == 0 && (failure.is_some() || !self.outlasts_command());
        match failure {
            None => self.program_ended(program),
            Some(how) => drop(self.end_process(program, Environment::Failed(how))),
        }
        if ends_trial {
            self.stop_load();
            self.heal();
        }
        let is_needed = !self.live_clients().is_empty() || !self.faults.healed || !self.awaited_restarts().is_empty();
        if let Some(external) = &mut self.external {
            external.is_paced = is_needed || !external.queries.is_empty() || external.brokers.is_some();
        }
    }

    fn stop_load(&mut self) {
        for (program, member) in self.programs.members.iter().enumerate() {
            match &member.role {
                // Let a transactional load end its open transaction, which would otherwise block readers until it times
                // out.
                Role::Load { group, .. } if group.transactions.is_some() => self.drivers.make_due(program),
                Role::Load { .. } => self.drivers.kill(program),
                _ => {}
            }
        }
        self.stop_requests();
        self.shared.end_load(SimTime(self.now));
    }

    /// Handles the end of the scenario's duration.
    pub(in crate::world) fn end_plan(&mut self) {
        let Some(external) = self.external.as_ref().filter(|_| !self.faults.healed) else {
            return;
        };
        if !external.is_ready && external.location.ends_with_duration {
            // Booting took longer than the duration, so the programs have not run yet. Give them another full duration.
            let later = SimTime(self.now) + self.scenario.duration.max(Duration::from_millis(1));
            return self.queue.push(later.0, WorldEvent::Heal);
        }
        if external.location.ends_with_duration {
            self.process_exited(0, 0, None);
        } else if self.node_of(0).is_some_and(|node| self.nodes[node].is_alive()) {
            self.end_faults(0..external.planned);
        } else {
            self.stop_load();
            self.heal();
        }
    }

    /// Whether the load and the faults continue if the command succeeds now.
    fn outlasts_command(&self) -> bool {
        let end = self.shared.load_origin.unwrap_or_default() + self.scenario.duration;
        let ends_trial = self.scenario.command.as_ref().and_then(|command| command.ends_trial);
        ends_trial == Some(false) && SimTime(self.now) < SimTime::after(end)
    }

    /// Advances the shutdown by one phase, once the cluster has settled and the programs have caught up. Returns
    /// whether there is more to wait for.
    ///
    /// A sink is read before and after programs stop, because some sinks need a running program, and some services
    /// write when they shut down.
    pub(in crate::world) fn wind_down(&mut self) -> bool {
        let (now, is_sink) = (SimTime(self.now), |query: Query| matches!(query, Query::Sink(_)));
        if self.running_load().is_some() {
            // Give the HTTP load's last requests time to complete or time out.
            self.settle_by = self.settle_by.max(now + SHUTDOWN);
            return true;
        }
        let live = self.live_clients();
        let at = self.at();
        let Some(external) = &mut self.external else {
            return false;
        };
        if external.queries.iter().any(|run| run.is_running) {
            return true;
        }
        let reads_state = |query: Query| matches!(query, Query::Sink(_) | Query::Invariant(_));
        let is_state_read = external.queries.iter().any(|run| reads_state(run.query));
        external.phase = match external.phase {
            Phase::Working => Phase::ReadingSources,
            Phase::ReadingSources if is_state_read => Phase::Storing(now + STORING),
            Phase::Storing(until) if now < until => return true,
            Phase::Storing(_) => Phase::ReadingSinks,
            Phase::ReadingSources | Phase::ReadingSinks if self.observer.caught_up().awaits_outputs(at) => {
                Phase::Storing(now + EXTENSION)
            }
            Phase::ReadingSources | Phase::ReadingSinks => Phase::CheckingInvariants,
            Phase::CheckingInvariants => Phase::Stopping,
            Phase::Stopping if live.iter().any(|client| external.stopped.contains(client)) => return true,
            Phase::Stopping => Phase::ReadingSinksAgain,
            Phase::ReadingSinksAgain if !live.is_empty() => Phase::Stopping,
            Phase::ReadingSinksAgain => return false,
        };
        let phase = external.phase;
        if phase != Phase::ReadingSinksAgain {
            self.settle_by = self.settle_by.max(now + SHUTDOWN);
        }
        match phase {
            Phase::ReadingSources => {
                self.start_queries(|query| matches!(query, Query::Source(_)));
                if !self.scenario.requests.is_empty() {
                    self.list_requests();
                    // Listing the requests adds inputs, so the checks may now wait for more outputs.
                    return true;
                }
            }
            Phase::ReadingSinks | Phase::ReadingSinksAgain => self.start_queries(is_sink),
            // Unlike sinks, invariants do not run again after programs stop: with its database gone, one might pass on
            // an empty result.
            Phase::CheckingInvariants => {
                self.start_queries(|query| matches!(query, Query::Invariant(_)));
                self.search_stores();
            }
            Phase::Stopping => self.stop_unneeded_programs(),
            Phase::Working | Phase::Storing(_) => {}
        }
        self.wind_down()
    }

    pub(super) fn control(&mut self, control: Control) {
        let injected = matches!(control, Control::Inject(_)).then_some(self.faults.plan.len());
        let done = match control {
            Control::Inject(text) => self.inject(&text),
            Control::Heal(None) => {
                // Faults that the scenario plans for later still happen.
                let planned = self.external.as_ref().map_or(0, |external| external.planned);
                for id in 0..self.faults.plan.len() {
                    if id >= planned || self.faults.states[id].began.is_some() {
                        self.end_faults(id..id + 1);
                    }
                }
                Ok(())
            }
            Control::Heal(Some(id)) if id < self.faults.plan.len() => {
                self.end_faults(id..id + 1);
                Ok(())
            }
            Control::Heal(Some(id)) => Err(format!("there is no fault {id}")),
            Control::State => Ok(()),
        };
        self.check_effects();
        self.emit(Emission::Reply(done.map(|()| self.state(injected))));
    }

    fn inject(&mut self, text: &str) -> Result<(), String> {
        if self.faults.healed {
            return Err("the trial is ending".to_owned());
        }
        let plan = parse_fault(self.scenario, text)?;
        if self.faults.plan.len() + plan.len() > MAX_FAULTS {
            return Err(format!("a trial has at most {MAX_FAULTS} faults"));
        }
        let is_now = |planned: &&PlannedFault| planned.at.is_zero() && planned.timing.when.is_none();
        if let Some(planned) = plan
            .iter()
            .filter(is_now)
            .find(|planned| self.name(&planned.fault).is_none())
        {
            let name = planned.fault.text(&ToString::to_string);
            return Err(format!("`{name}` has no target at the moment"));
        }
        let now = Duration::from_nanos(self.now);
        for mut planned in plan {
            let (is_now, number) = (planned.at.is_zero(), self.faults.plan.len());
            planned.at += now;
            planned.until = planned.until.map(|until| until + now);
            self.watch.is_needed |= planned.timing.when.is_some();
            if let Some(until) = planned.until {
                self.queue.push(SimTime::after(until).0, WorldEvent::End(number));
            }
            let at = SimTime::after(planned.at).0;
            if let Some(external) = &mut self.external {
                external.injected.push(planned.clone());
            }
            self.faults.add(planned);
            match is_now {
                // Begin immediately, so that the fault is in effect by the time of the reply.
                true => self.begin_fault(number),
                false => self.queue.push(at, WorldEvent::Begin(number)),
            }
        }
        Ok(())
    }

    fn state(&self, injected: Option<usize>) -> State {
        let brokers = self
            .nodes
            .iter()
            .take(self.scenario.cluster.all_brokers() as usize)
            .map(|broker| -> (NodeId, _) {
                let state = match broker.state {
                    _ if broker.membership == node::Membership::Spare => "spare",
                    _ if broker.membership == node::Membership::Removed => "removed",
                    node::State::Dead | node::State::PowerOff => "down",
                    node::State::Paused => "paused",
                    node::State::Running if broker.is_closed && !broker.has_listened => "starting",
                    node::State::Running if self.cluster.is_fenced(broker.id) => "fenced",
                    node::State::Running => "running",
                };
                (broker.id, state)
            });
        let faults = self
            .faults
            .outcome(SimTime(self.now))
            .into_iter()
            .zip(&self.faults.states)
            .enumerate();
        let faults = faults.filter(|(_, (_, fault_state))| fault_state.began.is_some());
        State {
            injected,
            next_fault: self.faults.plan.len(),
            time: SimTime(self.now),
            brokers: brokers.collect(),
            controller: self.cluster.controller(),
            partitions: self.cluster.states().collect(),
            faults: faults
                .map(|(id, (fault, fault_state))| (id, fault, fault_state.active_fault.is_some()))
                .collect(),
        }
    }
}
