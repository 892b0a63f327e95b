//! The world's implementation of the primitives through which faults act.

use core::time::Duration;

use broker_core::config::{ByteRates, ConfigChange, QuotaEntity, QuotaKind};
use broker_core::disk::DiskError;
use broker_core::types::acl::Acl;
use broker_core::types::{NodeId, Offset};
use sim_events::history::{ClockChange, Environment};
use sim_scenario::faults::{
    Assignment, Degradation, Drift, Filter, Member, NewOffset, Node, Primitives, Procedure, Scope, Target,
};

use crate::program::client::commands::{Election, OffsetReset};
use crate::world::engine::World;
use crate::world::gateway::Emission;
use crate::world::node::{Membership, State};

/// The world, as seen by one fault.
pub(super) struct FaultHandle<'w, W> {
    pub(super) world: &'w mut W,
    pub(super) fault: usize,
}

impl FaultHandle<'_, World<'_>> {
    /// Whether a node owns its clocks: it is a server, or the first node of a program.
    fn has_clocks(&self, node: Node) -> bool {
        node < self.world.roles.len() || self.world.headed_by(node).is_some()
    }

    fn report_link(&mut self, from: Node, to: Node, is_cut: bool) {
        let (at, from, to) = (self.world.at(), self.id(from), self.id(to));
        self.world.observer.caught_up().link_changed(at, from, to, is_cut);
    }
}

impl Primitives for FaultHandle<'_, World<'_>> {
    // ---- queries

    fn resolve(&self, target: &Target) -> Vec<Node> {
        self.world.resolve(target)
    }

    fn id(&self, node: Node) -> NodeId {
        self.world.nodes[node].id
    }

    fn servers(&self) -> usize {
        self.world.roles.len()
    }

    fn is_alive(&self, node: Node) -> bool {
        self.world.nodes[node].is_alive()
    }

    fn has_power(&self, node: Node) -> bool {
        self.world.nodes[node].state != State::PowerOff
    }

    fn has_program(&self, node: Node) -> bool {
        self.world.headed_by(node).is_some()
    }

    fn is_in_sync(&self) -> bool {
        let servers = self.world.nodes[..self.servers()].iter();
        let mut members = servers.filter(|node| node.membership == Membership::Member);
        members.all(|node| node.is_alive() && node.kept_down == 0) && self.world.cluster.is_in_sync()
    }

    // ---- processes

    fn kill(&mut self, node: Node) {
        self.world.die(node, State::Dead);
        self.world.note(node, Environment::Killed);
    }

    fn cut_power(&mut self, node: Node) {
        self.world.cut_power(node);
    }

    fn start(&mut self, node: Node) {
        self.world.start(node);
    }

    fn request_stop(&mut self, node: Node) {
        if node < self.servers() {
            self.world.begin_shutdown(node);
        } else if let Some(program) = self.world.headed_by(node) {
            self.world.request_stop(program);
        }
    }

    fn keep_down(&mut self, node: Node) {
        self.world.nodes[node].kept_down += 1;
    }

    fn end_keep_down(&mut self, node: Node) {
        let state = &mut self.world.nodes[node];
        state.kept_down -= 1;
        if state.kept_down == 0 && !state.is_alive() {
            self.world.start(node);
        }
    }

    fn pause(&mut self, node: Node) -> u32 {
        let state = &mut self.world.nodes[node];
        state.kept_paused += 1;
        let run = state.incarnation;
        if state.state == State::Running {
            self.world.pause(node);
        }
        run
    }

    fn resume(&mut self, node: Node, run: u32) {
        let state = &mut self.world.nodes[node];
        if state.is_in_run(run) {
            state.kept_paused -= 1;
            if state.kept_paused == 0 {
                self.world.resume(node);
            }
        }
    }

    // ---- hardware

    fn is_dispensable(&self, node: Node) -> bool {
        self.world.is_dispensable(node)
    }

    fn replace_disk(&mut self, node: Node) {
        self.world.replace_disk(node);
    }

    fn damage_disk(&mut self, node: Node) -> bool {
        let is_recoverable = self.world.faults.plan[self.fault].timing.recoverable;
        self.world.damage_disk(node, is_recoverable)
    }

    fn slow_disk(&mut self, node: Node, factor: f64) {
        self.world.nodes[node].disk_slowness.push(factor);
        self.world.update_real_disk(node);
    }

    fn end_slow_disk(&mut self, node: Node, factor: f64) {
        remove_one(&mut self.world.nodes[node].disk_slowness, factor);
        self.world.speed_up_disk(node, factor);
        self.world.update_real_disk(node);
    }

    fn block_disk(&mut self, node: Node) {
        self.world.nodes[node].stuck_disks += 1;
        self.world.update_real_disk(node);
    }

    fn end_block_disk(&mut self, node: Node) {
        self.world.release_disk(node);
        self.world.update_real_disk(node);
    }

    fn stall_appends(&mut self, node: Node) {
        self.world.nodes[node].append_stall.get_or_insert_default().faults += 1;
    }

    fn end_stall_appends(&mut self, node: Node) {
        let state = &mut self.world.nodes[node];
        state.append_stall.as_mut().expect("the fault has begun").faults -= 1;
        if let Some(stall) = state.append_stall.take_if(|stall| stall.faults == 0) {
            state.inbox = stall.held.into_iter().chain(state.inbox.drain(..)).collect();
            self.world.schedule_next_input(node);
        }
    }

    fn has_stalled(&self, node: Node) -> bool {
        let state = &self.world.nodes[node];
        !state.stuck_operations.is_empty() || state.append_stall.as_ref().is_some_and(|stall| stall.has_held)
    }

    fn fail_disk(&mut self, node: Node, error: DiskError) {
        self.world.nodes[node].disk_errors.push(error);
        self.world.update_real_disk(node);
    }

    fn end_fail_disk(&mut self, node: Node, error: DiskError) {
        remove_one(&mut self.world.nodes[node].disk_errors, error);
        self.world.update_real_disk(node);
    }

    fn cut(&mut self, from: Node, to: Node) {
        self.world.network.cut(from, to);
        if self.cuts(from, to) == 1 {
            self.report_link(from, to, true);
        }
    }

    fn mend(&mut self, from: Node, to: Node) {
        self.world.network.uncut(from, to);
        if self.cuts(from, to) == 0 {
            self.report_link(from, to, false);
        }
    }

    fn cuts(&self, from: Node, to: Node) -> u32 {
        self.world.network.cuts(from, to)
    }

    fn affected_messages(&self, from: Node, to: Node) -> Option<u64> {
        let is_real = |node: Node| self.world.real_client(node).is_some();
        let may_be_idle = is_real(from) || is_real(to) || from.min(to) >= self.servers();
        may_be_idle.then(|| self.world.network.affected_messages(from, to))
    }

    fn degrade(&mut self, from: Node, to: Node, degradation: Degradation) {
        self.world.network.degradation(from, to, self.fault, degradation);
    }

    fn restore_link(&mut self, from: Node, to: Node) {
        self.world.network.restore(from, to, self.fault);
    }

    // ---- clocks

    fn jump_wall_clock(&mut self, node: Node, nanos: i64) {
        if nanos != 0 && self.has_clocks(node) {
            self.world.change_clocks(node, ClockChange::Jump(nanos));
        }
    }

    fn drift_clocks(&mut self, node: Node, drift: Drift) {
        if !self.has_clocks(node) {
            return;
        }
        let sum = &mut self.world.nodes[node].clock_drift;
        sum.wall += drift.wall;
        sum.monotonic += drift.monotonic;
        // Clamp the drift, so that several faults together cannot stop a clock.
        let [wall, monotonic] = [sum.wall, sum.monotonic].map(|ppm| ppm.clamp(-999_999, 1_000_000_000));
        if drift.wall != 0 {
            self.world.change_clocks(node, ClockChange::WallDrift(wall));
        }
        if drift.monotonic != 0 {
            self.world.change_clocks(node, ClockChange::MonotonicDrift(monotonic));
        }
    }

    // ---- messages

    fn filter(&mut self, filter: Box<dyn Filter>) {
        self.world.faults.filters.add(self.fault, filter);
    }

    fn end_filters(&mut self) {
        for stream in self.world.faults.filters.end(self.fault) {
            self.world.release(stream);
        }
    }

    fn add_load_balancer(&mut self, clients: Vec<Node>, idle_timeout: Duration) {
        self.world.add_load_balancer(self.fault, clients, idle_timeout);
    }

    fn remove_load_balancer(&mut self) {
        self.world.remove_load_balancer(self.fault);
    }

    // ---- brokers that join and leave, and partitions that move

    fn members(&self) -> Vec<Member> {
        self.world.members()
    }

    fn assignments(&self) -> Vec<Assignment> {
        self.world.cluster.assignments()
    }

    fn is_drained(&self, broker: u32) -> bool {
        self.world.is_drained(NodeId(broker))
    }

    fn add_broker(&mut self) -> bool {
        self.world.add_broker()
    }

    fn remove_broker(&mut self, broker: u32) -> bool {
        self.world.remove_broker(NodeId(broker))
    }

    fn reassign(&mut self, targets: Vec<Assignment>, procedure: Procedure) -> bool {
        self.world.reassign(targets, procedure)
    }

    fn cancel_reassignments(&mut self, topic: Option<&str>) -> bool {
        self.world.cancel_reassignments(topic)
    }

    // ---- commands of an operator

    fn reset_offsets(&mut self, group: &str, scope: Scope, to: NewOffset) {
        let tool = Box::new(OffsetReset::new(group.into(), &scope, to));
        self.world
            .with_admin(|admin, now| admin.run(now, self.fault, scope, tool));
    }

    fn elect_leaders(&mut self, scope: Scope, is_unclean: bool) {
        let tool = Box::new(Election { is_unclean });
        self.world
            .with_admin(|admin, now| admin.run(now, self.fault, scope, tool));
    }

    // ---- programs and what they call

    fn slow_program(&mut self, node: Node, factor: f64) {
        if let Some(program) = self.world.headed_by(node) {
            self.world.shared.programs[program].slowness.push(factor);
        }
    }

    fn end_slow_program(&mut self, node: Node, factor: f64) {
        if let Some(program) = self.world.headed_by(node) {
            remove_one(&mut self.world.shared.programs[program].slowness, factor);
        }
    }

    fn set_stalls(&mut self, node: Node, longest: Duration, begins: bool) {
        if let Some(client) = self.world.real_client(node) {
            self.world.emit(Emission::Stalls {
                client,
                longest,
                begins,
            });
        }
    }

    fn hold_program(&mut self, node: Node) -> u32 {
        self.world.hold_program(node);
        self.world.nodes[node].incarnation
    }

    fn release_program(&mut self, node: Node, run: u32) {
        if self.world.nodes[node].is_in_run(run) {
            self.world.release_program(node);
        }
    }

    fn close_service(&mut self, name: &str) -> Option<u64> {
        let service = self.world.shared.service(name)?;
        service.down += 1;
        Some(service.refused)
    }

    fn open_service(&mut self, name: &str) {
        if let Some(service) = self.world.shared.service(name) {
            service.down -= 1;
        }
    }

    fn refused(&self, service: &str) -> u64 {
        let mut services = self.world.shared.services.iter();
        let found = services.find(|known| *known.name == *service);
        found.map_or(0, |service| service.refused)
    }

    fn revoke(&mut self, user: &str) -> bool {
        self.world.set_revoked(user, true)
    }

    fn set_acls_revoked(&mut self, acls: Vec<Acl>, begins: bool) {
        self.world
            .with_admin(|admin, now| admin.set_acls_revoked(now, acls, begins));
    }

    fn refused_requests(&self, user: &str) -> u64 {
        self.world.cluster.refused_requests(user)
    }

    fn end_revoke(&mut self, user: &str) {
        self.world.set_revoked(user, false);
    }

    fn refused_logins(&self, user: &str) -> u64 {
        let revocation = self
            .world
            .external
            .as_ref()
            .and_then(|external| external.revocations.get(user));
        revocation.map_or(0, |revocation| revocation.refused)
    }

    fn create_partitions(&mut self, topic: &str, partitions: u32) {
        let topic = topic.into();
        self.world
            .with_admin(|admin, now| admin.create_partitions(now, topic, partitions));
        self.world.phase_metadata_refreshes();
    }

    fn delete_records(&mut self, topic: &str, before: Option<u32>) -> bool {
        let Some(id) = self.world.cluster.topic(topic) else {
            return false;
        };
        let before = before.map(|before| Offset(before.into()));
        let records = self
            .world
            .cluster
            .partitions_of(id)
            .map(|partition| (partition, before));
        let records = records.collect();
        self.world.with_admin(|admin, now| admin.delete_records(now, records));
        true
    }

    fn delete_topic(&mut self, topic: &str) -> bool {
        let Some(id) = self.world.cluster.topic(topic) else {
            return false;
        };
        self.world.with_admin(|admin, now| admin.delete_topic(now, id));
        true
    }

    fn alter_config(&mut self, topic: &str, changes: Vec<(String, ConfigChange)>) -> bool {
        let exists = self.world.cluster.topic(topic).is_some();
        if exists {
            self.world
                .with_admin(|admin, now| admin.alter_config(now, topic.into(), changes));
        }
        exists
    }

    fn alter_broker_config(&mut self, broker: Option<NodeId>, changes: Vec<(String, ConfigChange)>) -> bool {
        self.world
            .with_admin(|admin, now| admin.alter_broker_config(now, broker, changes));
        true
    }

    fn alter_quota(&mut self, entity: QuotaEntity, changes: Vec<(QuotaKind, Option<u64>)>) -> bool {
        self.world
            .with_admin(|admin, now| admin.alter_quota(now, entity, changes));
        true
    }

    fn declared_quota(&self, entity: &QuotaEntity) -> ByteRates {
        let mut quotas = self.world.scenario.quotas.iter();
        let declared = quotas.find(|quota| quota.entity() == *entity);
        declared.map_or_else(ByteRates::default, |quota| quota.rates())
    }

    fn recreate_topic(&mut self, topic: &str) {
        let topic = topic.into();
        self.world.with_admin(|admin, now| admin.recreate_topic(now, topic));
    }
}

/// Removes one occurrence of a value that a fault has added.
fn remove_one<T: PartialEq>(all: &mut Vec<T>, added: T) {
    let index = all.iter().position(|one| *one == added);
    all.remove(index.expect("the fault has added it"));
}
