//! The world's state and its event loop.

use std::hash::Hasher as _;
use std::mem::MaybeUninit;
use std::sync::Arc;
use std::time::Duration;

use broker_core::broker::Roles;
use broker_core::digest::DigestHasher;
use broker_core::random::Random;
use broker_core::sorted::SortedMap;
use broker_core::types::{Endpoint, Listener, NodeId, TopicName};
use reports::details::SlowShutdown;
use reports::numbers::counted;
use reports::units::{show_count, show_size};
use sim_events::clocks::{EPOCH, NodeClocks};
use sim_events::history::{NOWHERE, Observer, SimTime};
use sim_scenario::scenario::{Scenario, cost};

use super::backlog::Backlog;
use super::cluster::Cluster;
use super::deployment::Deployment;
use super::drivers::Drivers;
use super::event::{self, WorldEvent};
use super::flows::Flows;
use super::gateway::{Emission, External};
use super::host::{self, Host};
use super::kafka_cpu::KafkaCpu;
use super::network::{LoadBalancer, Message, Network};
use super::node::{Costs, Kind, Membership, Node};
use super::plan::Faults;
use super::queue::Queue;
use super::stalls::Stalls;
use super::usage::Usage;
use super::watch::Watch;
use super::{ColdStart, End, NodeFactory, Report, Setup, server_name, servers};
use crate::address;
use crate::gauge::{self, Gauge};
use crate::panics::Panic;
use crate::program::shared_state::{Client, ProgramState, Shared, SharedState, SleeperId};
use crate::program::{Programs, Role};
use crate::running::PanicOrigin;

/// How often the observer is asked whether the healed cluster has settled.
const SETTLE_INTERVAL: Duration = Duration::from_millis(100);
/// How often the observer checks its deadlines.
const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the network cards' byte counters are reported to the observer, in nanoseconds.
const SAMPLE_INTERVAL: u64 = 500_000_000;
/// The maximum number of wake-ups at one instant, plus one per node, before the trial ends as a busy loop.
const MAX_WAKES: usize = 10_000;

/// A node that wakes this many times in a second without any output is reported as spinning.
const MAX_IDLE_WAKES: u32 = 300;

/// Runs a trial whose servers come from `node_factory`.
pub(super) fn run<'a>(
    setup: Setup<'a>,
    programs: Programs,
    node_factory: NodeFactory,
    external: Option<Box<External<'a>>>,
    observer: &'a mut dyn Observer,
) -> Report {
    host::block_on(setup.seed, async move {
        let mut world = World::new(&setup, programs, node_factory, observer);
        world.external = external;
        let end = world.run().await;
        world.host.end(&mut world.shared).await;
        world.finish(end)
    })
}

/// Everything that is simulated.
pub(super) struct World<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) seed: u64,
    pub(super) trace: bool,
    pub(super) now: u64,
    /// The number of events delivered so far.
    pub(super) step: u64,
    pub(super) digest: DigestHasher,
    pub(super) queue: Queue<WorldEvent>,
    /// Servers first, then the clients.
    pub(super) nodes: Vec<Node>,
    pub(super) roles: Vec<Roles>,
    /// The index of each node in `nodes`.
    pub(super) node_indexes: SortedMap<NodeId, usize>,
    /// The node index and the listener behind each endpoint.
    pub(super) addresses: SortedMap<Endpoint, (usize, Listener)>,
    pub(super) network: Network,
    /// The allocations of delivered messages, for reuse. The most recent one is still in the CPU cache, unlike a new
    /// one.
    #[expect(clippy::vec_box, reason = "the boxes are what is reused")]
    pub(super) spare_messages: Vec<Box<MaybeUninit<Message>>>,
    pub(super) load_balancers: Vec<LoadBalancer>,
    pub(super) costs: Costs,
    pub(super) kafka_cpu: Option<KafkaCpu>,
    /// The traffic through the network cards, if connections share their bandwidth.
    pub(super) flows: Option<Flows>,
    pub(super) stalls: Option<Stalls>,
    pub(super) cluster: Cluster,
    pub(super) faults: Faults,
    pub(super) watch: Watch,
    pub(super) deployments: Vec<Deployment<'a>>,
    /// Real clients, if the trial has any.
    pub(super) external: Option<Box<External<'a>>>,
    pub(super) node_factory: NodeFactory,
    pub(super) programs: Arc<Programs>,
    /// The state shared with programs, which is lent to them while they run.
    pub(super) shared: Box<SharedState>,
    pub(super) host: Host,
    pub(super) drivers: Drivers,
    has_user_programs: bool,
    pub(super) observer: Backlog<'a>,
    /// The number of program tasks woken since programs last ran.
    pub(super) woken: u32,
    /// Requests and responses delivered.
    pub(super) messages: u64,
    /// Each node's hardware utilization, captured when the load and the faults ended.
    pub(super) usage: Option<Vec<(String, Usage)>>,
    /// An estimate of the bytes that the logs and the history occupy.
    pub(super) memory: u64,
    pub(super) records_sent: u64,
    pub(super) cold_start: Option<ColdStart>,
    /// When each shutting-down server was asked to stop, keyed by node index.
    pub(super) shutdowns: SortedMap<usize, SimTime>,
    pub(super) slow_shutdown: Option<SlowShutdown>,
    /// The deadline for the cluster to settle after the faults have healed.
    pub(super) settle_by: SimTime,
    /// The limit on simulated time, in nanoseconds.
    time_limit: u64,
    /// The first tick at which the trial had a violation, if a time limit counts from there.
    failed_at: Option<SimTime>,
    gauge: Option<&'a Gauge>,
    /// The step at which the gauge is updated next.
    next_gauge_update: u64,
    /// The time of the observer's next tick.
    next_tick: u64,
    next_sample: u64,
    /// The time of the latest wake-up of any state machine, and the number of wake-ups at that time.
    wakes: (u64, usize),
    pub(super) end: Option<End>,
}

impl<'a> World<'a> {
    fn new(
        setup: &Setup<'a>,
        programs: Programs,
        node_factory: NodeFactory,
        observer: &'a mut dyn Observer,
    ) -> World<'a> {
        let (scenario, seed) = (setup.scenario, setup.seed);
        let servers = servers(&scenario.cluster);
        let hardware = &scenario.cluster.hardware;
        let programs = Arc::new(programs);
        let clocks = |id: NodeId| {
            let mut clocks = NodeClocks::draw(&mut Random::new(seed, &format!("clock {id}")));
            if let Some(millis) = scenario.wall_clock {
                clocks.jump_wall(millis as i64 * 1_000_000 - EPOCH as i64);
            }
            clocks
        };
        let mut nodes: Vec<Node> = Vec::new();
        for (id, _) in &servers {
            nodes.push(Node::new(
                *id,
                server_name(&scenario.cluster, *id),
                Kind::Server,
                clocks(*id),
            ));
        }
        let mut clients = Vec::new();
        for (index, endpoint) in programs.endpoints.iter().enumerate() {
            let clocks = clocks(programs.head_of(index).id);
            clients.push(Client::new(endpoint.id, endpoint.name.clone(), clocks));
            let name = format!("client {}", endpoint.name);
            nodes.push(Node::new(endpoint.id, name, Kind::Client(index), clocks));
        }
        for node in &mut nodes {
            node.configure_hardware(hardware, &scenario.cluster.config, seed);
            observer.wall_clock(node.id, node.clocks.wall_from(SimTime(0)));
        }
        for spare in &mut nodes[scenario.cluster.brokers as usize..scenario.cluster.all_brokers() as usize] {
            spare.membership = Membership::Spare;
        }
        let states = programs
            .members
            .iter()
            .map(|member| ProgramState::new(member.endpoints.clone()));
        let mut shared = Box::new(SharedState::new(clients, states.collect(), scenario));
        shared.unread = programs.unread(scenario);
        let node_indexes = nodes.iter().enumerate().map(|(index, node)| (node.id, index));
        let node_indexes = node_indexes.collect();
        let mut addresses = SortedMap::new();
        for (index, (id, roles)) in servers.iter().enumerate() {
            for (listener, endpoint) in address::listeners(*id, *roles).0 {
                addresses.insert(endpoint, (index, listener));
            }
        }
        let flows = hardware
            .nic_is_shared
            .then(|| Flows::new(nodes.len(), hardware.nic_bytes_per_sec));
        let names = nodes
            .iter()
            .map(|node| node.name.strip_prefix("client ").unwrap_or(&node.name));
        let zone = |name| {
            let node_zone = scenario.zone_of(name)?;
            scenario.cluster.zones.iter().position(|zone| zone == node_zone)
        };
        let zones = names.map(zone).collect();
        let chance_of = |node: &Node| Random::new(seed, &format!("stalls {}", node.id));
        let stalls = Stalls::new(hardware, nodes.iter().map(chance_of));
        World {
            scenario,
            seed,
            trace: setup.trace,
            now: 0,
            step: 0,
            digest: DigestHasher::new(),
            queue: Queue::new(),
            network: Network::new(
                nodes.iter().map(|node| node.id).collect(),
                &scenario.cluster.network,
                seed,
            )
            .with_zones(zones, scenario.cluster.zone_latency),
            spare_messages: Vec::new(),
            load_balancers: Vec::new(),
            nodes,
            roles: servers.iter().map(|(_, roles)| *roles).collect(),
            node_indexes,
            addresses,
            costs: Costs::new(hardware),
            kafka_cpu: KafkaCpu::new(hardware, seed),
            flows,
            stalls,
            cluster: Cluster::default(),
            faults: Faults::new(setup.plan),
            watch: Watch::new(setup.plan),
            deployments: Vec::new(),
            external: None,
            node_factory,
            host: Host::new(Shared::new(), Arc::clone(&programs), seed),
            drivers: Drivers::new(programs.members.len()),
            has_user_programs: programs
                .members
                .iter()
                .any(|member| matches!(member.role, Role::User { .. })),
            programs,
            shared,
            observer: Backlog::new(observer, scenario.is_judged_from_wire()),
            woken: 0,
            messages: 0,
            usage: None,
            memory: 0,
            records_sent: 0,
            cold_start: None,
            shutdowns: SortedMap::new(),
            slow_shutdown: None,
            settle_by: SimTime::default(),
            time_limit: SimTime::after(scenario.limits.sim_time).0,
            failed_at: None,
            gauge: setup.gauge,
            next_gauge_update: 0,
            next_tick: 0,
            next_sample: SAMPLE_INTERVAL,
            wakes: (0, 0),
            end: None,
        }
    }

    async fn run(&mut self) -> End {
        self.set_up();
        self.run_drivers();
        self.run_programs().await;
        loop {
            if let Some(end) = self.end.take().or_else(|| self.exceeded_limit()) {
                return end;
            }
            if self.step >= self.next_gauge_update
                && let Some(end) = self.update_gauge()
            {
                return end;
            }
            if self.has_user_programs {
                self.run_timers().await;
            }
            if self.external.is_none() || !self.take_arrival() {
                let Some((time, event)) = self.queue.pop() else {
                    return End::NotSettled(vec!["no events are left".to_owned()]);
                };
                self.now = time;
                if time > self.next_sample {
                    self.sample_network(self.next_sample);
                }
                if time >= self.next_tick {
                    self.tick_observer();
                }
                self.dispatch(event);
            }
            self.run_drivers();
            if self.woken > 0 {
                self.run_programs().await;
            }
        }
    }

    /// Starts the processes, and schedules the trial's initial events.
    fn set_up(&mut self) {
        self.deploy();
        let awaits_programs = self.await_programs();
        if !awaits_programs {
            self.start_command();
        }
        for index in 0..self.nodes.len() {
            match self.nodes[index].kind {
                Kind::Client(position) if !self.programs.member_of(position).role.starts_immediately() => {}
                Kind::Client(_) if self.awaits_dependencies(index) => {}
                Kind::Server if self.nodes[index].membership == Membership::Spare => {}
                _ => self.start(index),
            }
            self.schedule_stall(index, 0);
        }
        if let Some(fork) = self.scenario.fork {
            self.queue.push(SimTime::after(fork.at).0, WorldEvent::Fork(fork.seed));
        }
        if !awaits_programs {
            self.begin_plan(self.faults.plan.len());
        }
    }

    /// Starts the scenario's load, its first `planned` faults and its duration, all relative to now.
    pub(super) fn begin_plan(&mut self, planned: usize) {
        let origin = Duration::from_nanos(self.now);
        self.shared.load_origin = Some(origin);
        self.faults.schedule(planned, origin, &mut self.queue);
        self.queue
            .push(SimTime::after(origin + self.scenario.duration).0, WorldEvent::Heal);
        if self.scenario.warm_start {
            self.shared.is_load_held = true;
            self.queue.push(self.now, WorldEvent::WarmStart);
        }
    }

    #[inline(always)]
    fn dispatch(&mut self, event: WorldEvent) {
        match event {
            WorldEvent::Message(message) => self.arrive(message),
            WorldEvent::Departure(flying) => self.enter_nics(*flying),
            WorldEvent::Passed => self.leave_nics(),
            WorldEvent::Input(due) => self.deliver_input(due.node, due.incarnation, due.input, due.cost),
            WorldEvent::NextInput { node, incarnation } => self.handle_next_input(node, incarnation),
            WorldEvent::Alarm { node, incarnation } => self.alarm(node, incarnation),
            WorldEvent::Disk(done) => self.disk_done(*done),
            WorldEvent::Stall(node) => self.stall(node),
            WorldEvent::Handshake(connection, step) => self.handshake_step(connection, step),
            WorldEvent::Closed(connection) => self.notify(connection),
            WorldEvent::SleepEnded(sleeper) => self.wake_sleeper(sleeper),
            WorldEvent::DriverTimer(program) => self.fire_driver_timer(program),
            WorldEvent::Begin(fault) => self.begin_fault(fault),
            WorldEvent::End(fault) => self.time_is_up(fault),
            WorldEvent::WarmStart => self.try_warm_start(),
            WorldEvent::Heal if self.external.is_some() => self.end_plan(),
            WorldEvent::Heal => self.heal(),
            WorldEvent::Settle => self.check_settled(),
            WorldEvent::Program(timer) => self.fire_program_timer(timer),
            WorldEvent::LoginFailed(connection) => self.disconnect(connection),
            WorldEvent::Unmuted(connection) => self.unmute(connection),
            WorldEvent::Scaling(deployment, step) => self.run_scaler(deployment, step),
            WorldEvent::Fork(seed) => {
                self.seed = seed;
                self.network.reseed(seed);
                self.emit(Emission::Fork(seed));
            }
        }
    }

    // ---- programs

    /// Runs programs until all are blocked, and carries out their requests.
    async fn run_programs(&mut self) {
        loop {
            self.shared.at = self.at();
            self.woken += self.shared.take_woken();
            let woken = std::mem::take(&mut self.woken);
            let now = SimTime(self.now);
            if !self.host.run_programs(&mut self.shared, now, woken).await {
                self.end_as_busy_loop();
            }
            if self.has_user_programs {
                self.note_refusal();
            }
            self.after_programs();
            self.run_drivers();
            if self.woken == 0 || self.end.is_some() {
                return;
            }
        }
    }

    /// Runs the programs whose executor timers fire before the next event. Built-in programs sleep on the world's
    /// clock, so only trials with users' programs pay for this.
    async fn run_timers(&mut self) {
        while let Some(next) = self.queue.next_time()
            && self.end.is_none()
            && self.host.run_timers(&mut self.shared, SimTime(next)).await
        {
            self.now = self.shared.at.time.0;
            self.count(event::Kind::Timer, NOWHERE, |_| {});
            self.run_programs().await;
        }
    }

    /// Treats a program's refused attempt to reach the real world as a panic, unless the program has already panicked.
    fn note_refusal(&mut self) {
        let Some(refusal) = guard::take_refusal() else {
            return;
        };
        let program = self
            .programs
            .members
            .iter()
            .position(|member| member.name == refusal.program);
        let program = program.expect("only programs run under the guard");
        let shared = &mut self.shared;
        if shared.panicked.iter().all(|(panicked, _)| *panicked != program) {
            let panic = Panic {
                location: "the guard".to_owned(),
                message: refusal.to_string(),
                origin: Some(PanicOrigin {
                    program: refusal.program,
                    time: SimTime(self.now),
                }),
            };
            shared.panicked.push((program, panic));
        }
    }

    /// Ends the trial because programs or drivers keep running without time advancing.
    pub(super) fn end_as_busy_loop(&mut self) {
        self.end = Some(End::Limit("the programs never wait".to_owned()));
    }

    /// Counts a state machine's wake-up, to detect a deadline that never moves and so would stop time.
    pub(super) fn count_wake(&mut self, index: usize) {
        let (at, node) = (self.at(), self.nodes[index].id);
        let (idle, since) = &mut self.nodes[index].idle_wakes;
        if *idle == 0 || at.time >= SimTime(*since) + TICK_INTERVAL {
            (*idle, *since) = (0, self.now);
        }
        *idle += 1;
        if *idle == MAX_IDLE_WAKES {
            self.observer.caught_up().spins(at, node, MAX_IDLE_WAKES);
        }

        let before = if self.wakes.0 == self.now { self.wakes.1 } else { 0 };
        self.wakes = (self.now, before + 1);
        if before > MAX_WAKES + self.nodes.len() {
            self.observer.caught_up().spins(at, node, before as u32);
            self.end = Some(End::Limit("a node never waits".to_owned()));
        }
    }

    /// Carries out the programs' requests, and handles their exits and panics.
    fn after_programs(&mut self) {
        self.shared.take_woken();
        for (time, sleeper) in self.shared.new_timers.drain(..) {
            self.queue.push(time.0.max(self.now), WorldEvent::SleepEnded(sleeper));
        }
        let ended = std::mem::take(&mut self.shared.ended);
        let panicked = std::mem::take(&mut self.shared.panicked);
        self.serve_clients();
        for program in ended {
            self.program_ended(program);
        }
        for (program, panic) in panicked {
            self.program_panicked(program, panic);
        }
    }

    /// Passes the clients' history entries to the observer, and carries out their state machines' outputs.
    pub(super) fn serve_clients(&mut self) {
        self.records_sent = self.shared.records;
        self.forward_entries();
        while let Some(index) = self.shared.next_touched() {
            self.drain_client(index);
        }
    }

    fn wake_sleeper(&mut self, sleeper: SleeperId) {
        if self.shared.fire(sleeper) {
            self.woken += self.shared.take_woken();
            self.count(event::Kind::SleepEnded, NOWHERE, |_| {});
        }
    }

    // ---- the end

    /// Once all sends have completed, asks the observer whether the cluster has settled. Repeats until it has, or time
    /// is up.
    fn check_settled(&mut self) {
        let (at, mut missing) = (self.at(), self.missing());
        if missing.is_empty() && self.observer.caught_up().is_settled(at) {
            match self.wind_down() {
                // Programs are still shutting down. The gateway kills those that take too long.
                true => self.queue.push((at.time + SETTLE_INTERVAL).0, WorldEvent::Settle),
                false => self.end = Some(self.unaccepted_load().map_or(End::Settled, End::Limit)),
            }
        } else if at.time < self.settle_by || self.extend_settle() {
            self.schedule_settle_check();
        } else {
            if missing.is_empty() {
                missing = self.observer.caught_up().settled(at).err().unwrap_or_default();
            }
            self.end = Some(End::NotSettled(missing));
        }
    }

    /// Restarts the `settle` period from the expiry of a timer that the trial is waiting for. Returns whether time is
    /// left.
    fn extend_settle(&mut self) -> bool {
        let scenario = self.scenario;
        if !scenario.wait_for_timers || self.external.is_some() {
            return false;
        }
        let at = self.at();
        let Some(expiry) = self.observer.caught_up().last_expiry(at) else {
            return false;
        };
        let deadline = self.settle_by.max(expiry + scenario.settle);
        let has_default_limit = scenario.limits.sim_time == (scenario.duration + scenario.settle) * 2;
        if has_default_limit {
            self.time_limit += deadline.0 - self.settle_by.0;
        }
        self.settle_by = deadline;
        at.time < deadline
    }

    /// Schedules the next settle check, no later than the settle deadline.
    pub(super) fn schedule_settle_check(&mut self) {
        let until = self.settle_by.0;
        let next = self.now + SimTime::after(SETTLE_INTERVAL).0;
        self.queue.push(next.min(until.max(self.now)), WorldEvent::Settle);
    }

    /// Describes what the clients still have to do before the trial can settle.
    fn missing(&self) -> Vec<String> {
        let shared = &self.shared;
        if !shared.has_topics() {
            return vec!["the topics were never created".to_owned()];
        }
        let named = self.programs.endpoints.iter().zip(&shared.clients);
        named
            .filter_map(|(endpoint, client)| match client.open_sends() {
                0 if client.is_probing => Some(format!("client {} cannot write to every partition", endpoint.name)),
                0 => None,
                open => Some(format!(
                    "client {} has {} in flight",
                    endpoint.name,
                    counted(open as u64, "send")
                )),
            })
            .chain(self.awaited_restarts())
            .collect()
    }

    #[inline]
    fn exceeded_limit(&mut self) -> Option<End> {
        let limits = &self.scenario.limits;
        let message = if self.step > limits.events {
            format!("more than {} events", show_count(limits.events))
        } else if self.records_sent > limits.records {
            format!("more than {} records", show_count(limits.records))
        } else if self.now > self.time_limit {
            format!("more than {:?} of simulated time", limits.sim_time)
        } else if self.memory > limits.memory && self.recount_memory() > limits.memory {
            let hint = cost::memory_hint(self.scenario).map(|hint| format!(" ({hint})"));
            format!(
                "more than {} of logs and history{}",
                show_size(limits.memory),
                hint.unwrap_or_default()
            )
        } else {
            self.shared.cut_off.clone()?
        };
        Some(End::Limit(message))
    }

    #[cold]
    fn tick_observer(&mut self) {
        self.next_tick = (SimTime(self.now) + TICK_INTERVAL).0;
        let awaited = self.shared.awaited(SimTime(self.now));
        let active = self.faults.states.iter().filter(|state| state.active_fault.is_some());
        let hindered: Vec<NodeId> = active
            .flat_map(|state| &state.affected_nodes)
            .map(|node| self.nodes[*node].id)
            .collect();
        let at = self.at();
        self.observer.caught_up().tick(at, &awaited, &hindered);
        if let Some(limit) = self.scenario.limits.after_violation
            && self.observer.caught_up().has_failed()
            && at.time.since(*self.failed_at.get_or_insert(at.time)) >= limit
        {
            self.end = Some(End::Limit(format!("{limit:?} had passed since a violation")));
        }
    }

    /// Reports the byte counters of the servers' network cards to the observer, as a sample taken at `time`. That may
    /// be in the past, as long as the counters have not changed since.
    #[cold]
    fn sample_network(&mut self, time: u64) {
        if !self.observer.wants_stored {
            self.next_sample = u64::MAX;
            return;
        }
        self.next_sample = self.now.next_multiple_of(SAMPLE_INTERVAL);
        let mut at = self.at();
        at.time = SimTime(time);
        let observer = self.observer.caught_up();
        for node in self.nodes.iter().filter(|node| node.kind == super::node::Kind::Server) {
            observer.carried(at, node.id, node.usage.received_bytes, node.usage.sent_bytes);
        }
    }

    fn update_gauge(&mut self) -> Option<End> {
        self.next_gauge_update = self.step + gauge::CHECK_INTERVAL;
        let reason = self.gauge?.update(self.step, self.now)?;
        Some(End::Limit(reason.to_owned()))
    }

    /// Each node's hardware utilization so far.
    pub(super) fn usage_now(&self) -> Vec<(String, Usage)> {
        self.nodes
            .iter()
            .map(|node| (node.name.clone(), node.usage()))
            .collect()
    }

    fn finish(mut self, end: End) -> Report {
        self.sample_network(self.now);
        for server in 0..self.roles.len() {
            self.end_shutdown(server, false);
        }
        let load = self.offered_load();
        self.observer.caught_up().offered(&load);
        let absences = self.external.iter().flat_map(|external| {
            external
                .absences
                .list(external.catalog.id(TopicName::CONSUMER_OFFSETS).is_some())
        });
        let report = Report {
            absences: absences.collect(),
            cold_start: self.cold_start.take(),
            slow_shutdown: self.slow_shutdown.take(),
            failed_commands: self.faults.failed_commands(),
            digest: self.digest.finish(),
            events: self.step,
            sim_time: SimTime(self.now),
            end,
            faults: self.faults.outcome(SimTime(self.now)),
            records_sent: self.records_sent,
            messages: self.messages,
            usage: self.usage.clone().unwrap_or_else(|| self.usage_now()),
            logs: self
                .nodes
                .iter()
                .flat_map(|node| node.disk.logs().map(|log| (node.id, log)))
                .collect(),
        };
        self.observer.finish();
        report
    }
}
