//! Processes start, die, pause and resume.

use broker_core::broker::Roles;
use broker_core::machine::{Input, Now};
use broker_core::random::Random;
use broker_core::types::DirectoryId;
use reports::details::SlowShutdown;
use sim_events::history::{Environment, SimTime};

use super::NewNode;
use super::engine::World;
use super::event::WorldEvent;
use super::gateway::Order;
use super::node::{Kind, Membership, State};
use super::real_brokers::BrokerOrder;
use super::turn::OVERLOAD;
use crate::panics::Panic;
use crate::program::Role;
use crate::program::client::{Admin, ClientMachine};

impl World<'_> {
    /// A new run of a node's process begins, unless it is a worker that its autoscaler does not want.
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
            Kind::Client(place) => self.start_client(place, incarnation),
        }
        self.update_real_disk(index);
        self.order_process(index, Order::Start);
        self.note(index, Environment::Started);
        self.show_disk(index);
        self.look_for_effects();
        if !had_power {
            self.end_silence();
        }
        self.drain(index);
    }

    /// The endpoints of one program start together, and the program with the first of them.
    fn start_client(&mut self, place: usize, incarnation: u32) {
        let member = self.cast.member_of(place);
        let random = Random::new(self.seed, &format!("client {} run {incarnation}", member.name));
        self.station.at = self.at();
        self.station.start(place, incarnation);
        let Some(program) = self.cast.headed_by(place) else {
            return;
        };
        self.station.programs[program].start();
        if let Some((machine, opening)) = member.role.machine(self.station.new_client(random)) {
            self.station.open(place, machine, opening);
        }
        let random = member.random(self.seed, incarnation);
        match member.role.driver(&mut self.station, place, random) {
            Some(driver) => self.drivers.start(program, driver),
            None if matches!(member.role, Role::Admin { .. } | Role::Real) => {}
            None => {
                self.host.start(program);
                self.woken += 1;
            }
        }
    }

    /// A program ended by itself, and its process with it.
    pub(super) fn program_ended(&mut self, program: usize) {
        let goes_on = {
            let running = &self.station.programs[program];
            running.is_stopping || running.is_restarting
        };
        let nodes = self.end_process(program, Environment::Ended);
        // The fault that asked for its end is over already, or it is to be tried again.
        for index in nodes {
            if goes_on && self.nodes[index].kept_down == 0 {
                self.start(index);
            }
        }
        for deployment in 0..self.deployments.len() {
            self.update_pods(deployment);
        }
    }

    /// A program panicked: its process is dead, and nothing but a fault's end starts it again.
    pub(super) fn program_panicked(&mut self, program: usize, panic: Panic) {
        let Panic { place, message, .. } = panic;
        self.end_process(program, Environment::Panicked { place, message });
    }

    /// The process of a program ends, for a reason that is noted at its first node; returns its nodes.
    pub(super) fn end_process(&mut self, program: usize, why: Environment) -> Vec<usize> {
        let servers = self.roles.len();
        let places = self.cast.members[program].endpoints.clone();
        let nodes: Vec<usize> = places.map(|place| servers + place).collect();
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

    /// Notes how long a server has been shutting down, if it was.
    pub(super) fn end_shutdown(&mut self, index: usize, is_finished: bool) {
        if let Some(began) = self.shutdowns.remove(&index) {
            let shutdown = SlowShutdown::of(&self.nodes[index].name, SimTime(self.now).since(began), is_finished);
            self.slow_shutdown = self.slow_shutdown.take().max(shutdown);
        }
    }

    /// Asks a program to shut down gracefully.
    pub(super) fn ask_to_stop(&mut self, program: usize) {
        self.order_process(
            self.roles.len() + self.cast.members[program].endpoints.start,
            Order::Stop,
        );
        self.station.ask_to_stop(program);
        self.woken += self.station.take_woken();
    }

    /// The program of a process is paused, and all else in the process goes on.
    pub(super) fn hold_program(&mut self, head: usize) {
        self.nodes[head].held_programs += 1;
        if let Some(program) = self.headed_by(head) {
            self.pause_program(program);
        }
    }

    /// It goes on, if nothing else keeps it from that.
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
        let goes_on = node.held_programs == 0 && node.state == State::Running;
        if let Some(program) = self.headed_by(head).filter(|_| goes_on) {
            self.drivers.resume(program);
            self.host.resume(program);
            self.woken += u32::from(self.host.has(program));
        }
    }

    /// The program whose first endpoint a node is.
    pub(super) fn headed_by(&self, index: usize) -> Option<usize> {
        match self.nodes[index].kind {
            Kind::Client(place) => self.cast.headed_by(place),
            Kind::Server => None,
        }
    }

    /// Has the admin do something about topics.
    pub(super) fn order(&mut self, order: impl FnOnce(&mut Admin, Now)) {
        let admin = self.cast.member("admin").expect("every cast has one").endpoints.start;
        let now = self.nodes[self.roles.len() + admin].clocks.at(SimTime(self.now));
        if let Some(ClientMachine::Admin(machine)) = &mut self.station.clients[admin].machine {
            order(machine, now);
        }
        self.drain_client(admin);
    }

    /// A node's process ends; `state` says whether its machine lives on.
    pub(super) fn die(&mut self, index: usize, state: State) {
        self.end_shutdown(index, false);
        self.order_process(index, Order::Kill);
        self.forget_connections(index);
        // A machine without power does not refuse connections: it is silent.
        self.show_listener(index, state == State::PowerOff);
        self.nodes[index].die(state, self.now);
        if let Kind::Client(place) = self.nodes[index].kind {
            if let Some(program) = self.cast.headed_by(place) {
                self.drivers.kill(program);
                self.host.kill(program);
                self.woken += u32::from(self.host.has(program));
            }
            self.station.at = self.at();
            self.station.die(place);
            self.pass_on_entries();
        }
        self.network.give_up_set_ups(index);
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
            // The checks take it for a crash. What was undone follows as an arrival, so that a recording has it.
            if was_alive {
                self.note(index, Environment::Killed);
            }
            return;
        }
        self.note(index, Environment::PowerLost { lost_bytes });
        self.show_disk(index);
        self.state_size(index);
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
        self.order_broker(BrokerOrder::Wipe(self.nodes[index].id));
        self.note(index, Environment::DiskReplaced { lost_bytes });
        self.state_size(index);
    }

    /// Damages a batch in every partition's log on a node's disk. Whether there is any. If the cluster is to recover, only the
    /// first node that this happens to may have any: who reads a damaged batch loses what stands behind it, too.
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

    /// Whether the metadata quorum can do without the disk of a node. A majority of the voters must be left with
    /// their logs. One that has lost its disk counts again once it has caught up, but never with `kraft.version=1`.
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

    /// Schedules the next stall of a node, if there are any.
    pub(super) fn schedule_stall(&mut self, index: usize, from: u64) {
        if let Some(stalls) = &mut self.stalls {
            self.queue.push(from + stalls.gap(index), WorldEvent::Stall(index));
        }
    }

    /// A process stalls: what it works on takes longer, and what comes waits.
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

    /// A running process is paused.
    pub(super) fn pause(&mut self, index: usize) {
        self.nodes[index].state = State::Paused;
        if let Some(program) = self.headed_by(index) {
            self.pause_program(program);
        }
        self.order_process(index, Order::Pause);
        self.note(index, Environment::Paused);
    }

    /// A paused process goes on.
    pub(super) fn resume(&mut self, index: usize) {
        self.nodes[index].state = State::Running;
        self.resume_program(index);
        self.order_process(index, Order::Resume);
        self.note(index, Environment::Resumed);
        self.call_later(index);
    }
}
