//! Starting, killing, pausing and resuming processes.

use broker_core::broker::Roles;
use broker_core::machine::{Input, Now};
use broker_core::random::Random;
use broker_core::types::DirectoryId;
use reports::details::SlowShutdown;
use sim_events::history::{Environment, SimTime};

use super::NewNode;
use super::dispatch::OVERLOAD;
use super::engine::World;
use super::event::WorldEvent;
use super::gateway::ProcessCommand;
use super::node::{Kind, Membership, State};
use super::real_brokers::BrokerCommand;
use crate::panics::Panic;
use crate::program::Role;
use crate::program::client::{Admin, ClientMachine};

impl World<'_> {
    /// Starts a new incarnation of a node's process, unless the node is a worker that its autoscaler has scaled away.
    pub(super) fn start(&mut self, index: usize) {
        if self.nodes[index].kind != Kind::Server && self.nodes[index].membership != Membership::Member {
            return;
        }
        let had_power = self.nodes[index].state != State::PowerOff;
        let node = &mut self.nodes[index];
        node.start();
        node.durable_votes = 0;
        let (id, incarnation, directories) = (node.id, node.incarnation, node.directories);
        let now = node.clocks.at(SimTime(self.now));
        self.cluster.node_starts(id);
        match self.nodes[index].kind {
            Kind::Server => {
                let new = NewNode {
                    now,
                    id,
                    roles: self.roles[index],
                    directories,
                    uptime: match self.now {
                        0 => super::running_system::uptime(self.seed, id),
                        _ => core::time::Duration::ZERO,
                    },
                    random: Random::new(self.seed, &format!("node {id} run {incarnation}")),
                };
                self.nodes[index].machine = Some((self.node_factory)(new));
            }
            Kind::Client(position) => self.start_client(position, incarnation),
        }
        self.update_real_disk(index);
        self.command_process(index, ProcessCommand::Start);
        self.note(index, Environment::Started);
        self.report_disk(index);
        self.check_effects();
        if !had_power {
            self.end_silence();
        }
        self.drain(index);
    }

    /// Starts one client endpoint. A program's endpoints start together, and the first one also starts the program.
    fn start_client(&mut self, position: usize, incarnation: u32) {
        let member = self.programs.member_of(position);
        let random = Random::new(self.seed, &format!("client {} run {incarnation}", member.name));
        self.shared.at = self.at();
        self.shared.start(position, incarnation);
        let Some(program) = self.programs.headed_by(position) else {
            return;
        };
        self.shared.programs[program].start();
        if let Some((machine, opening)) = member.role.machine(self.shared.new_client(random)) {
            self.shared.open(position, machine, opening);
        }
        let random = member.random(self.seed, incarnation);
        match member.role.driver(&mut self.shared, position, random) {
            Some(driver) => self.drivers.start(program, driver),
            None if matches!(member.role, Role::Admin { .. } | Role::Real) => {}
            None => {
                self.host.start(program);
                self.woken += 1;
            }
        }
    }

    /// Ends the process of a program that has returned.
    pub(super) fn program_ended(&mut self, program: usize) {
        let should_run = {
            let running = &self.shared.programs[program];
            running.is_stopping || running.is_restarting
        };
        let nodes = self.end_process(program, Environment::Ended);
        // Restart if the fault that stopped the program is already over, or the program asked for a restart.
        for index in nodes {
            if should_run && self.nodes[index].kept_down == 0 {
                self.start(index);
            }
        }
        for deployment in 0..self.deployments.len() {
            self.update_pods(deployment);
        }
    }

    /// Ends the process of a program that panicked. Only the end of a fault can restart it.
    pub(super) fn program_panicked(&mut self, program: usize, panic: Panic) {
        let Panic {
            location: position,
            message,
            ..
        } = panic;
        self.end_process(
            program,
            Environment::Panicked {
                place: position,
                message,
            },
        );
    }

    /// Ends a program's process, and records `why` for its first node. Returns the indexes of its nodes.
    pub(super) fn end_process(&mut self, program: usize, why: Environment) -> Vec<usize> {
        let servers = self.roles.len();
        let endpoints = self.programs.members[program].endpoints.clone();
        let nodes: Vec<usize> = endpoints.map(|position| servers + position).collect();
        let mut why = Some(why);
        for index in &nodes {
            if self.nodes[*index].is_alive() {
                self.die(*index, State::Dead);
                self.nodes[*index].has_ended = true;
                self.note(*index, why.take().unwrap_or(Environment::Ended));
            }
        }
        nodes
    }

    /// Asks a server for a controlled shutdown.
    pub(super) fn begin_shutdown(&mut self, index: usize) {
        if self.nodes[index].is_alive() {
            self.shutdowns.entry(index).or_insert(SimTime(self.now));
        }
        self.accept(index, Input::Stop, 0);
    }

    /// Records how long a server's controlled shutdown took, if one was in progress.
    pub(super) fn end_shutdown(&mut self, index: usize, is_finished: bool) {
        if let Some(began) = self.shutdowns.remove(&index) {
            let shutdown = SlowShutdown::of(&self.nodes[index].name, SimTime(self.now).since(began), is_finished);
            self.slow_shutdown = self.slow_shutdown.take().max(shutdown);
        }
    }

    /// Asks a program to shut down gracefully.
    pub(super) fn request_stop(&mut self, program: usize) {
        self.command_process(
            self.roles.len() + self.programs.members[program].endpoints.start,
            ProcessCommand::Stop,
        );
        self.shared.request_stop(program);
        self.woken += self.shared.take_woken();
    }

    /// Suspends a program's application code, while its Kafka clients keep running.
    pub(super) fn hold_program(&mut self, head: usize) {
        self.nodes[head].held_programs += 1;
        if let Some(program) = self.headed_by(head) {
            self.pause_program(program);
        }
    }

    /// Undoes `hold_program`. The program resumes unless something else still suspends it.
    pub(super) fn release_program(&mut self, head: usize) {
        self.nodes[head].held_programs -= 1;
        self.resume_program(head);
    }

    fn pause_program(&mut self, program: usize) {
        self.drivers.pause(program);
        self.host.pause(program);
    }

    fn resume_program(&mut self, head: usize) {
        let node = &self.nodes[head];
        let should_run = node.held_programs == 0 && node.state == State::Running;
        if let Some(program) = self.headed_by(head).filter(|_| should_run) {
            self.drivers.resume(program);
            self.host.resume(program);
            self.woken += u32::from(self.host.has_started(program));
        }
    }

    /// The index of the program whose first endpoint is node `index`, if any.
    pub(super) fn headed_by(&self, index: usize) -> Option<usize> {
        match self.nodes[index].kind {
            Kind::Client(position) => self.programs.headed_by(position),
            Kind::Server => None,
        }
    }

    /// Runs a closure on the admin client, and carries out the resulting outputs.
    pub(super) fn with_admin(&mut self, with_admin: impl FnOnce(&mut Admin, Now)) {
        let admin = self
            .programs
            .member("admin")
            .expect("every cast has one")
            .endpoints
            .start;
        let now = self.nodes[self.roles.len() + admin].clocks.at(SimTime(self.now));
        if let Some(ClientMachine::Admin(machine)) = &mut self.shared.clients[admin].machine {
            with_admin(machine, now);
        }
        self.drain_client(admin);
    }

    /// Ends a node's process. `state` says whether its host still has power.
    pub(super) fn die(&mut self, index: usize, state: State) {
        self.end_shutdown(index, false);
        self.command_process(index, ProcessCommand::Kill);
        self.forget_connections(index);
        // A host without power does not refuse connections, it just never responds. So its port stays open.
        self.report_listener(index, state == State::PowerOff);
        self.nodes[index].die(state, self.now);
        if let Kind::Client(position) = self.nodes[index].kind {
            if let Some(program) = self.programs.headed_by(position) {
                self.drivers.kill(program);
                self.host.kill(program);
                self.woken += u32::from(self.host.has_started(program));
            }
            self.shared.at = self.at();
            self.shared.die(position);
            self.forward_entries();
        }
        self.network.abandon_handshakes(index);
        self.forget_abandoned_streams();
        for connection in self.network.open_connections(index) {
            let (client, server) = self.network.ends(connection, super::network::Direction::ToServer);
            let (direction, peer) = match client == index {
                true => (super::network::Direction::ToServer, server),
                false => (super::network::Direction::ToClient, client),
            };
            let silently = state == State::PowerOff || self.network.is_cut(index, peer);
            self.finish_connection(connection, direction, silently);
        }
    }

    /// Cuts the power of a node, whether its process runs or not.
    pub(super) fn cut_power(&mut self, index: usize) {
        let was_alive = self.nodes[index].is_alive();
        if was_alive {
            self.die(index, State::PowerOff);
        }
        let node = &mut self.nodes[index];
        node.state = State::PowerOff;
        node.power_cycle += 1;
        node.drives.clear(self.now);
        node.page_cache.clear();
        let label = format!("power {} loss {}", node.id, node.power_cycle);
        let mut random = Random::new(self.seed, &label);
        let lost_bytes = match self.cut_real_power(index, &mut random) {
            Some(lost_bytes) => lost_bytes,
            None => self.nodes[index].disk.lose_power(&mut random),
        };
        if self.real_client(index).is_some() {
            // For a real client, the checks treat a power loss as a crash. The gateway reports the discarded changes
            // later, as an `Arrival`, so that recordings include them.
            if was_alive {
                self.note(index, Environment::Killed);
            }
            return;
        }
        self.note(index, Environment::PowerLost { lost_bytes });
        self.report_disk(index);
        self.report_disk_size(index);
    }

    /// Ends a node's process, if there is one, and gives the node an empty disk.
    pub(super) fn replace_disk(&mut self, index: usize) {
        if self.nodes[index].is_alive() {
            self.die(index, State::Dead);
        }
        let node = &mut self.nodes[index];
        node.power_cycle += 1;
        node.drives.clear(self.now);
        node.page_cache.clear();
        node.directories.metadata.0 += 1;
        node.directories.logs.0 += 1;
        self.cluster.disk_replaced(node.id);
        let lost_bytes = std::mem::take(&mut node.disk).size();
        self.command_broker(BrokerCommand::Wipe(self.nodes[index].id));
        self.note(index, Environment::DiskReplaced { lost_bytes });
        self.report_disk_size(index);
    }

    /// Corrupts one batch in every partition's log on a node's disk, and returns whether there was any. If
    /// `is_recoverable`, only one node may ever be damaged. A replica loses everything from its corrupt batch on, so
    /// two damaged nodes could lose the same records.
    pub(super) fn damage_disk(&mut self, index: usize, is_recoverable: bool) -> bool {
        if is_recoverable && *self.faults.damaged.get_or_insert(index) != index {
            return false;
        }
        let node = &mut self.nodes[index];
        let label = format!("damage {} at {}", node.id, self.now);
        let damaged = node.disk.damage(&mut Random::new(self.seed, &label));
        for (partition, offset) in &damaged {
            let (partition, offset) = (*partition, *offset);
            self.note(index, Environment::BatchDamaged { partition, offset });
        }
        !damaged.is_empty()
    }

    /// Whether the metadata quorum can survive the loss of a node's disk, which requires a majority of voters to keep
    /// their logs. A voter that lost its disk counts again once it has caught up. With `kraft.version=1` it never does,
    /// because its directory id has changed.
    pub(super) fn is_dispensable(&self, index: usize) -> bool {
        let is_voter = |index: &usize| self.roles[*index] != Roles::Broker;
        let has_lost_none = |index: &usize| match self.scenario.cluster.config.kraft_version {
            0 => !self.cluster.is_catching_up(self.nodes[*index].id),
            _ => self.nodes[*index].directories.metadata == DirectoryId::FIRST,
        };
        let voters = || (0..self.roles.len()).filter(is_voter);
        let left = voters().filter(has_lost_none).filter(|voter| *voter != index).count();
        !is_voter(&index) || !has_lost_none(&index) || left > voters().count() / 2
    }

    /// Schedules a node's next stall, if stalls are enabled.
    pub(super) fn schedule_stall(&mut self, index: usize, from: u64) {
        if let Some(stalls) = &mut self.stalls {
            self.queue.push(from + stalls.gap(index), WorldEvent::Stall(index));
        }
    }

    /// Stalls a process: its current work is delayed, and new inputs wait.
    pub(super) fn stall(&mut self, index: usize) {
        let Some(stalls) = &mut self.stalls else { return };
        let time = stalls.length(index);
        let node = &mut self.nodes[index];
        node.busy_until = node.busy_until.max(self.now) + time;
        if let Some(cores) = &mut node.cores {
            cores.stall(self.now, time);
        }
        if node.busy_until > self.now + OVERLOAD {
            let until = node.busy_until;
            self.congested(index, until);
        }
        self.schedule_stall(index, self.now + time);
    }

    pub(super) fn pause(&mut self, index: usize) {
        self.nodes[index].state = State::Paused;
        if let Some(program) = self.headed_by(index) {
            self.pause_program(program);
        }
        self.command_process(index, ProcessCommand::Pause);
        self.note(index, Environment::Paused);
    }

    pub(super) fn resume(&mut self, index: usize) {
        self.nodes[index].state = State::Running;
        self.resume_program(index);
        self.command_process(index, ProcessCommand::Resume);
        self.note(index, Environment::Resumed);
        self.schedule_next_input(index);
    }
}
