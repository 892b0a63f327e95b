//! The world and its loop.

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
use crate::program::station::{Client, Running, Shared, SleeperId, Station};
use crate::program::{Cast, Role};
use crate::running::During;

/// How often the observer is asked whether the healed cluster has settled.
const SETTLE_INTERVAL: Duration = Duration::from_millis(100);
/// How often the observer checks its deadlines.
const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the observer is shown what network cards have carried, in nanoseconds.
const SAMPLE_INTERVAL: u64 = 500_000_000;
/// So many deadlines may fall on one instant, besides one for each node.
const MOST_WAKES: usize = 10_000;

/// So many in a second, with no output between them, need a reason.
const MOST_IDLE_WAKES: u32 = 300;

/// Runs a world with servers of any kind.
pub(super) fn run<'a>(
    setup: Setup<'a>,
    cast: Cast,
    node_factory: NodeFactory,
    external: Option<Box<External<'a>>>,
    observer: &'a mut dyn Observer,
) -> Report {
    host::block_on(setup.seed, async move {
        let mut world = World::new(&setup, cast, node_factory, observer);
        world.external = external;
        let end = world.run().await;
        world.host.end(&mut world.station).await;
        world.finish(end)
    })
}

/// Everything that is simulated.
pub(super) struct World<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) seed: u64,
    pub(super) trace: bool,
    pub(super) now: u64,
    /// Delivered events.
    pub(super) step: u64,
    pub(super) digest: DigestHasher,
    pub(super) queue: Queue<WorldEvent>,
    /// Servers first, then the clients.
    pub(super) nodes: Vec<Node>,
    pub(super) roles: Vec<Roles>,
    /// The place of each node in `nodes`.
    pub(super) places: SortedMap<NodeId, usize>,
    /// The node that listens at each endpoint, by its place, and for what.
    pub(super) addresses: SortedMap<Endpoint, (usize, Listener)>,
    pub(super) network: Network,
    /// The boxes of messages that have arrived. The last one is still in the processor's cache, unlike a new one.
    #[expect(clippy::vec_box, reason = "the boxes are what is reused")]
    pub(super) spare_messages: Vec<Box<MaybeUninit<Message>>>,
    pub(super) load_balancers: Vec<LoadBalancer>,
    pub(super) costs: Costs,
    pub(super) kafka_cpu: Option<KafkaCpu>,
    /// What passes the network cards, if connections share them.
    pub(super) flows: Option<Flows>,
    pub(super) stalls: Option<Stalls>,
    pub(super) cluster: Cluster,
    pub(super) faults: Faults,
    pub(super) watch: Watch,
    pub(super) deployments: Vec<Deployment<'a>>,
    /// Real clients, if the trial has any.
    pub(super) external: Option<Box<External<'a>>>,
    pub(super) node_factory: NodeFactory,
    pub(super) cast: Arc<Cast>,
    /// What programs and the world share; programs have it while they run.
    pub(super) station: Box<Station>,
    pub(super) host: Host,
    pub(super) drivers: Drivers,
    has_own_programs: bool,
    pub(super) observer: Backlog<'a>,
    /// How many programs' waits have ended since they last ran.
    pub(super) woken: u32,
    /// Requests and responses delivered.
    pub(super) messages: u64,
    /// What the nodes' hardware had done when load and faults ended.
    pub(super) usage: Option<Vec<(String, Usage)>>,
    /// About how many bytes logs and history take.
    pub(super) memory: u64,
    pub(super) records_sent: u64,
    pub(super) cold_start: Option<ColdStart>,
    /// When each server that is shutting down was asked to.
    pub(super) shutdowns: SortedMap<usize, SimTime>,
    pub(super) slow_shutdown: Option<SlowShutdown>,
    /// When the healed cluster has to have settled.
    pub(super) settle_by: SimTime,
    /// The limit of simulated time.
    last_moment: u64,
    /// The first tick at which the trial had failed, if a limit counts from that.
    failed_at: Option<SimTime>,
    gauge: Option<&'a Gauge>,
    /// The step at which the gauge is updated next.
    next_gauge_update: u64,
    /// The time of the observer's next tick.
    next_tick: u64,
    next_sample: u64,
    /// The instant at which a machine was last woken, and how often any was then.
    wakes: (u64, usize),
    pub(super) end: Option<End>,
}

impl<'a> World<'a> {
    fn new(setup: &Setup<'a>, cast: Cast, node_factory: NodeFactory, observer: &'a mut dyn Observer) -> World<'a> {
        let (scenario, seed) = (setup.scenario, setup.seed);
        let servers = servers(&scenario.cluster);
        let hardware = &scenario.cluster.hardware;
        let cast = Arc::new(cast);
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
        for (place, endpoint) in cast.endpoints.iter().enumerate() {
            let clocks = clocks(cast.head_of(place).id);
            clients.push(Client::new(endpoint.id, endpoint.name.clone(), clocks));
            let name = format!("client {}", endpoint.name);
            nodes.push(Node::new(endpoint.id, name, Kind::Client(place), clocks));
        }
        for node in &mut nodes {
            node.equip(hardware, &scenario.cluster.config, seed);
            observer.wall_clock(node.id, node.clocks.wall_from(SimTime(0)));
        }
        for spare in &mut nodes[scenario.cluster.brokers as usize..scenario.cluster.all_brokers() as usize] {
            spare.membership = Membership::Spare;
        }
        let programs = cast.members.iter().map(|member| Running::new(member.endpoints.clone()));
        let mut station = Box::new(Station::new(clients, programs.collect(), scenario));
        station.unread = cast.unread(scenario);
        let places = nodes.iter().enumerate().map(|(place, node)| (node.id, place));
        let places = places.collect();
        let mut addresses = SortedMap::new();
        for (place, (id, roles)) in servers.iter().enumerate() {
            for (listener, endpoint) in address::listeners(*id, *roles).0 {
                addresses.insert(endpoint, (place, listener));
            }
        }
        let flows = hardware
            .nic_is_shared
            .then(|| Flows::new(nodes.len(), hardware.nic_bytes_per_sec));
        let names = nodes
            .iter()
            .map(|node| node.name.strip_prefix("client ").unwrap_or(&node.name));
        let zone = |name| {
            let own = scenario.zone_of(name)?;
            scenario.cluster.zones.iter().position(|zone| zone == own)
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
            places,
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
            host: Host::new(Shared::new(), Arc::clone(&cast), seed),
            drivers: Drivers::new(cast.members.len()),
            has_own_programs: cast
                .members
                .iter()
                .any(|member| matches!(member.role, Role::Own { .. })),
            cast,
            station,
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
            last_moment: SimTime::after(scenario.limits.sim_time).0,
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
            if self.has_own_programs {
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

    /// The beginning: every process starts, and the course of the trial is laid down.
    fn set_up(&mut self) {
        self.deploy();
        let awaits_programs = self.await_programs();
        if !awaits_programs {
            self.start_command();
        }
        for index in 0..self.nodes.len() {
            match self.nodes[index].kind {
                Kind::Client(place) if !self.cast.member_of(place).role.starts_at_once() => {}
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

    /// The scenario's load, its `planned` faults and its duration count from now.
    pub(super) fn begin_plan(&mut self, planned: usize) {
        let origin = Duration::from_nanos(self.now);
        self.station.load_origin = Some(origin);
        self.faults.schedule(planned, origin, &mut self.queue);
        self.queue
            .push(SimTime::after(origin + self.scenario.duration).0, WorldEvent::Heal);
        if self.scenario.warm_start {
            self.station.is_load_held = true;
            self.queue.push(self.now, WorldEvent::WarmStart);
        }
    }

    #[inline(always)]
    fn dispatch(&mut self, event: WorldEvent) {
        match event {
            WorldEvent::Message(message) => self.arrive(message),
            WorldEvent::Departure(flying) => self.leave(*flying),
            WorldEvent::Passed => self.pass(),
            WorldEvent::Input(due) => self.reach(due.node, due.incarnation, due.input, due.cost),
            WorldEvent::Call { node, incarnation } => self.call(node, incarnation),
            WorldEvent::Alarm { node, incarnation } => self.alarm(node, incarnation),
            WorldEvent::Disk(done) => self.disk_done(*done),
            WorldEvent::Stall(node) => self.stall(node),
            WorldEvent::Handshake(connection, step) => self.shake_hands(connection, step),
            WorldEvent::Closed(connection) => self.notify(connection),
            WorldEvent::Ring(sleeper) => self.ring(sleeper),
            WorldEvent::RingDriver(program) => self.ring_driver(program),
            WorldEvent::Begin(fault) => self.begin_fault(fault),
            WorldEvent::End(fault) => self.time_is_up(fault),
            WorldEvent::WarmStart => self.try_warm_start(),
            WorldEvent::Heal if self.external.is_some() => self.end_plan(),
            WorldEvent::Heal => self.heal(),
            WorldEvent::Settle => self.ask_whether_settled(),
            WorldEvent::Program(timer) => self.ring_program_timer(timer),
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

    /// Lets programs run until all of them wait, and does what they asked for meanwhile.
    async fn run_programs(&mut self) {
        loop {
            self.station.at = self.at();
            self.woken += self.station.take_woken();
            let woken = std::mem::take(&mut self.woken);
            let now = SimTime(self.now);
            if !self.host.run_programs(&mut self.station, now, woken).await {
                self.never_waits();
            }
            if self.has_own_programs {
                self.note_refusal();
            }
            self.after_programs();
            self.run_drivers();
            if self.woken == 0 || self.end.is_some() {
                return;
            }
        }
    }

    /// Lets programs run whose own timers ring before the next event. Trial's programs sleep on the world's clock; only
    /// a user's can have others, and only their trials pay for this.
    async fn run_timers(&mut self) {
        while let Some(next) = self.queue.next_time()
            && self.end.is_none()
            && self.host.run_timers(&mut self.station, SimTime(next)).await
        {
            self.now = self.station.at.time.0;
            self.count(event::Kind::Timer, NOWHERE, |_| {});
            self.run_programs().await;
        }
    }

    /// A program that wanted something of the real world has failed, as by a panic; perhaps it has panicked of it too.
    fn note_refusal(&mut self) {
        let Some(refusal) = guard::take_refusal() else {
            return;
        };
        let program = self
            .cast
            .members
            .iter()
            .position(|member| member.name == refusal.program);
        let program = program.expect("only programs run under the guard");
        let station = &mut self.station;
        if station.panicked.iter().all(|(panicked, _)| *panicked != program) {
            let panic = Panic {
                place: "the guard".to_owned(),
                message: refusal.to_string(),
                during: Some(During {
                    program: refusal.program,
                    time: SimTime(self.now),
                }),
            };
            station.panicked.push((program, panic));
        }
    }

    /// Programs or drivers run on and on at one instant.
    pub(super) fn never_waits(&mut self) {
        self.end = Some(End::Limit("the programs never wait".to_owned()));
    }

    /// A machine is woken for its deadline. If that never moves, time would never go on.
    pub(super) fn count_wake(&mut self, index: usize) {
        let (at, node) = (self.at(), self.nodes[index].id);
        let (idle, since) = &mut self.nodes[index].idle_wakes;
        if *idle == 0 || at.time >= SimTime(*since) + TICK_INTERVAL {
            (*idle, *since) = (0, self.now);
        }
        *idle += 1;
        if *idle == MOST_IDLE_WAKES {
            self.observer.caught_up().spins(at, node, MOST_IDLE_WAKES);
        }

        let before = if self.wakes.0 == self.now { self.wakes.1 } else { 0 };
        self.wakes = (self.now, before + 1);
        if before > MOST_WAKES + self.nodes.len() {
            self.observer.caught_up().spins(at, node, before as u32);
            self.end = Some(End::Limit("a node never waits".to_owned()));
        }
    }

    /// Does what programs asked for.
    fn after_programs(&mut self) {
        self.station.take_woken();
        for (time, sleeper) in self.station.new_timers.drain(..) {
            self.queue.push(time.0.max(self.now), WorldEvent::Ring(sleeper));
        }
        let ended = std::mem::take(&mut self.station.ended);
        let panicked = std::mem::take(&mut self.station.panicked);
        self.serve_clients();
        for program in ended {
            self.program_ended(program);
        }
        for (program, panic) in panicked {
            self.program_panicked(program, panic);
        }
    }

    /// Passes on what clients have written, and carries out what their machines want.
    pub(super) fn serve_clients(&mut self) {
        self.records_sent = self.station.records;
        self.pass_on_entries();
        while let Some(place) = self.station.next_touched() {
            self.drain_client(place);
        }
    }

    fn ring(&mut self, sleeper: SleeperId) {
        if self.station.ring(sleeper) {
            self.woken += self.station.take_woken();
            self.count(event::Kind::Ring, NOWHERE, |_| {});
        }
    }

    // ---- the end

    /// Asks the observer, once all sends have ended, until it is content or time is up.
    fn ask_whether_settled(&mut self) {
        let (at, mut missing) = (self.at(), self.missing());
        if missing.is_empty() && self.observer.caught_up().is_settled(at) {
            match self.wind_down() {
                // The gateway kills those that take too long.
                true => self.queue.push((at.time + SETTLE_INTERVAL).0, WorldEvent::Settle),
                false => self.end = Some(self.unaccepted_load().map_or(End::Settled, End::Limit)),
            }
        } else if at.time < self.settle_by || self.extend_settle() {
            self.ask_later();
        } else {
            if missing.is_empty() {
                missing = self.observer.caught_up().settled(at).err().unwrap_or_default();
            }
            self.end = Some(End::NotSettled(missing));
        }
    }

    /// Starts `settle` again at the expiry of a timer that holds the trial up. Returns whether time is left.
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
            self.last_moment += deadline.0 - self.settle_by.0;
        }
        self.settle_by = deadline;
        at.time < deadline
    }

    /// Schedules the next question, at the end of the settle time at the latest.
    pub(super) fn ask_later(&mut self) {
        let until = self.settle_by.0;
        let next = self.now + SimTime::after(SETTLE_INTERVAL).0;
        self.queue.push(next.min(until.max(self.now)), WorldEvent::Settle);
    }

    /// What the clients still have to do.
    fn missing(&self) -> Vec<String> {
        let station = &self.station;
        if !station.has_topics() {
            return vec!["the topics were never created".to_owned()];
        }
        let named = self.cast.endpoints.iter().zip(&station.clients);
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
        let words = if self.step > limits.events {
            format!("more than {} events", show_count(limits.events))
        } else if self.records_sent > limits.records {
            format!("more than {} records", show_count(limits.records))
        } else if self.now > self.last_moment {
            format!("more than {:?} of simulated time", limits.sim_time)
        } else if self.memory > limits.memory && self.recount_memory() > limits.memory {
            let hint = cost::memory_hint(self.scenario).map(|hint| format!(" ({hint})"));
            format!(
                "more than {} of logs and history{}",
                show_size(limits.memory),
                hint.unwrap_or_default()
            )
        } else {
            self.station.cut_off.clone()?
        };
        Some(End::Limit(words))
    }

    #[cold]
    fn tick_observer(&mut self) {
        self.next_tick = (SimTime(self.now) + TICK_INTERVAL).0;
        let awaited = self.station.awaited(SimTime(self.now));
        let lasting = self.faults.courses.iter().filter(|course| course.lasting.is_some());
        let hindered: Vec<NodeId> = lasting
            .flat_map(|course| &course.hindered)
            .map(|node| self.nodes[*node].id)
            .collect();
        let at = self.at();
        self.observer.caught_up().look(at, &awaited, &hindered);
        if let Some(limit) = self.scenario.limits.after_violation
            && self.observer.caught_up().has_failed()
            && at.time.since(*self.failed_at.get_or_insert(at.time)) >= limit
        {
            self.end = Some(End::Limit(format!("{limit:?} had passed since a violation")));
        }
    }

    /// Shows the observer the counters of the servers' network cards, which have not changed since `time`.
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
        self.next_gauge_update = self.step + gauge::EVENTS;
        let reason = self.gauge?.note(self.step, self.now)?;
        Some(End::Limit(reason.to_owned()))
    }

    /// What the hardware of each node has done.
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
