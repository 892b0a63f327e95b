//! The readiness and the restart policy of real programs.

use core::time::Duration;

use broker_core::protocol::ApiKey;
use reports::units::show_duration;
use sim_events::history::SimTime;
use sim_scenario::scenario::{ProgramGroup, Ready, Restart};

use super::{Emission, Phase, ProcessCommand, World};
use crate::world::End;
use crate::world::event::{ProgramTimer, WorldEvent};

/// The delay before a restart. It doubles with each consecutive short run, up to `MAX_DOUBLINGS` times.
const RESTART_DELAY: Duration = Duration::from_secs(1);
const MAX_DOUBLINGS: u32 = 4;
const SHORT_RUN: Duration = Duration::from_secs(10);
/// A group member that only sends heartbeats for this long is assumed to have no partitions. This is longer than a
/// rebalance of two rounds takes.
const SPARE_AFTER: Duration = Duration::from_secs(12);

impl<'a> World<'a> {
    /// The program group that a client is an instance of.
    pub(super) fn group_of(&self, client: usize) -> Option<&'a ProgramGroup> {
        Some(self.scenario.instances().nth(client.checked_sub(1)?)?.0)
    }

    pub(super) fn client_name(&self, client: usize) -> &str {
        let node = self.node_of(client).expect("a program has a node");
        self.nodes[node].name.trim_start_matches("client ")
    }

    /// Records which programs must become ready before the plan starts. Returns whether there are any.
    pub(in crate::world) fn await_programs(&mut self) -> bool {
        let Some(external) = &mut self.external else {
            return false;
        };
        let awaited = (1..)
            .zip(self.scenario.instances())
            .filter(|(_, (group, _))| group.ready.is_some());
        external.unready = awaited.map(|(client, _)| client).collect();
        let instances = (1..).zip(self.scenario.instances());
        let dependents = instances.filter(|(_, (group, _))| !group.depends_on.is_empty());
        external.unstarted = dependents.map(|(client, _)| client).collect();
        if !external.unready.is_empty() {
            let deadline = SimTime::after(self.scenario.settle);
            self.queue
                .push(deadline.0, WorldEvent::Program(ProgramTimer::ReadyTimeout));
        }
        !external.unready.is_empty()
    }

    /// Starts client 0, if it is a command.
    pub(in crate::world) fn start_command(&mut self) {
        if let Some(external) = &self.external
            && external.location.ends_with_duration
        {
            return;
        }
        self.emit(Emission::Process {
            client: 0,
            run: 0,
            command: ProcessCommand::Start,
        });
    }

    pub(super) fn program_requested(&mut self, client: usize, api: ApiKey) {
        if !self.is_awaited(client) {
            return;
        }
        let Some(group) = self.group_of(client) else { return };
        let may_be_spare = group.count > 1 && group.ready == Some(Ready::Request(ApiKey::Fetch));
        if group.ready == Some(Ready::Request(api)) || may_be_spare && self.is_spare_member(client, api) {
            self.program_is_ready(client);
        }
    }

    /// Whether a client has sent heartbeats for `SPARE_AFTER` without fetching, as a member without partitions does.
    fn is_spare_member(&mut self, client: usize, api: ApiKey) -> bool {
        let (ApiKey::Heartbeat | ApiKey::ConsumerGroupHeartbeat, Some(external)) = (api, &mut self.external) else {
            return false;
        };
        let now = SimTime(self.now);
        now.since(*external.first_heartbeats.entry(client).or_insert(now)) >= SPARE_AFTER
    }

    pub(super) fn is_awaited(&self, client: usize) -> bool {
        self.external
            .as_ref()
            .is_some_and(|external| external.unready.contains(&client))
    }

    pub(super) fn program_is_ready(&mut self, client: usize) {
        let Some(external) = &mut self.external else { return };
        if !external.unready.remove(&client) || self.faults.healed {
            return;
        }
        let is_last = external.unready.is_empty();
        let planned = external.planned;
        self.start_dependents();
        if is_last {
            self.begin_plan(planned);
            self.start_command();
            self.drivers.notify_all();
        }
    }

    /// Applies the restart policy to a client that exited without being asked to.
    pub(super) fn program_exited(&mut self, client: usize, has_failed: bool) {
        let policy = self.group_of(client).and_then(|group| group.restart);
        let restarts = policy == Some(Restart::Always) || policy == Some(Restart::OnFailure) && has_failed;
        let Some(external) = self.external.as_mut().filter(|_| restarts) else {
            // Stop waiting for a program that will not restart. A job such as a migration is meant to exit.
            return self.program_is_ready(client);
        };
        let (now, restarts) = (SimTime(self.now), external.restarts.entry(client).or_default());
        if now.since(restarts.last) > SHORT_RUN {
            restarts.streak = 0;
        }
        restarts.last = now + RESTART_DELAY * 2_u32.pow(restarts.streak.min(MAX_DOUBLINGS));
        restarts.streak += 1;
        restarts.is_pending = true;
        self.queue.push(
            restarts.last.0,
            WorldEvent::Program(ProgramTimer::Restart(client as u32)),
        );
    }

    /// Describes the pending restarts, which the end of the trial waits for.
    pub(in crate::world) fn awaited_restarts(&self) -> Vec<String> {
        let restarts = self.external.iter().flat_map(|external| &external.restarts);
        let pending = restarts.filter(|(_, restarts)| restarts.is_pending);
        pending
            .map(|(client, _)| format!("{} has exited, and waits for its restart", self.client_name(*client)))
            .collect()
    }

    pub(in crate::world) fn fire_program_timer(&mut self, timer: ProgramTimer) {
        match timer {
            ProgramTimer::Restart(client) => self.restart_program(client as usize),
            ProgramTimer::Probe(query) => self.start_query(query as usize),
            ProgramTimer::QueryTimeout { query, run } => self.query_timed_out(query as usize, run),
            ProgramTimer::ReadyTimeout => {
                if let Some(external) = &self.external
                    && let Some(&client) = external.unready.difference(&external.unstarted).next()
                {
                    let (name, settle) = (self.client_name(client), show_duration(self.scenario.settle));
                    let reason = format!(
                        "{name} was not ready after {settle}; see its output, and check `ready` or raise `settle`"
                    );
                    self.end = Some(End::Limit(reason));
                }
            }
        }
    }

    fn restart_program(&mut self, client: usize) {
        let (Some(node), Some(external)) = (self.node_of(client), &mut self.external) else {
            return;
        };
        external.restarts.entry(client).or_default().is_pending = false;
        let should_run = external.phase < Phase::Stopping && !self.is_done_generating(client);
        // If a fault keeps the program down, the end of that fault restarts it.
        if should_run && !self.nodes[node].is_alive() && self.nodes[node].kept_down == 0 {
            self.start(node);
        }
    }
}
