//! Handles one input of a node: schedules it on the CPU, passes it to the state machine, and carries out the outputs.

use std::hash::Hash;
use std::ops::Range;

use broker_core::disk::{DiskError, DiskOp, DiskReply, FileName, OpId};
use broker_core::machine::{ConnectionId, HaltReason, Input, Instant, Output};
use broker_core::protocol::{Request, Response};
use broker_core::types::Listener;
use sim_events::history::{ClockChange, Environment, SimTime, Traffic};

use super::cores::Admission;
use super::disk::SyncPoint;
use super::drives::DiskTime;
use super::engine::World;
use super::event::{self, Delivery, DiskDone, Reply, WorldEvent};
use super::network::Connection;
use super::node::{Kind, Node, PerByte, State, TakenMachine};
use crate::codec_time;
use crate::program::client::ClientMachine;

/// A CPU or a disk with a backlog of more than this many nanoseconds is reported as congested.
pub(super) const OVERLOAD: u64 = 250_000_000;
/// A disk that blocks one input's writes for more than this many nanoseconds is reported as congested. The threshold is
/// low because a commit waits for several such writes in sequence.
const BLOCKING_WRITES: u64 = 20_000_000;

impl World<'_> {
    // ---- scheduling inputs

    /// Delivers an input to a process, if that incarnation is still alive.
    pub(super) fn deliver_input(&mut self, index: usize, incarnation: u32, input: Input, cost: u64) {
        if self.nodes[index].is_in_run(incarnation) {
            self.accept(index, input, cost);
        }
    }

    /// Passes an input to the state machine if the CPU is free, and otherwise queues it in the inbox.
    pub(super) fn accept(&mut self, index: usize, mut input: Input, cost: u64) {
        let node = &mut self.nodes[index];
        if let Some(cores) = &mut node.cores {
            match cores.admit(self.now, input, cost, &mut node.busy_until, &mut node.usage) {
                Admission::Now(admitted) => input = admitted,
                Admission::At(time, input, cost) => return self.accept_at(index, time, input, cost),
                Admission::Later => return,
            }
        }
        if node.is_free(self.now) {
            return self.handle_input(index, input, cost);
        }
        node.inbox.push_back((input, cost));
        let drained = node.busy_until + cost * node.inbox.len() as u64;
        if node.state == State::Running && drained > self.now + OVERLOAD {
            self.congested(index, drained);
        }
        self.schedule_next_input(index);
    }

    /// Reports that a node's hardware has a backlog until `until`.
    #[cold]
    pub(super) fn congested(&mut self, index: usize, until: u64) {
        self.observer.congested(self.at(), self.nodes[index].id, SimTime(until));
    }

    /// Schedules the next input of the inbox for when the CPU is free.
    pub(super) fn schedule_next_input(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if node.is_input_scheduled || node.inbox.is_empty() || node.state != State::Running {
            return;
        }
        node.is_input_scheduled = true;
        let time = node.busy_until.max(self.now);
        let (node, incarnation) = (index, node.incarnation);
        self.queue.push(time, WorldEvent::NextInput { node, incarnation });
    }

    /// Handles the next input in the inbox, if the CPU is free.
    pub(super) fn handle_next_input(&mut self, index: usize, incarnation: u32) {
        let node = &mut self.nodes[index];
        if !node.is_in_run(incarnation) {
            return;
        }
        node.is_input_scheduled = false;
        if node.state == State::Running
            && node.busy_until <= self.now
            && let Some((input, cost)) = node.inbox.pop_front()
        {
            self.handle_input(index, input, cost);
        }
        self.schedule_next_input(index);
    }

    /// Handles an alarm: the state machine's deadline may have been reached.
    pub(super) fn alarm(&mut self, index: usize, incarnation: u32) {
        let node = &mut self.nodes[index];
        if !node.is_in_run(incarnation) {
            return;
        }
        node.alarms.fired();
        if node.alarms.is_wake_queued {
            return;
        }
        if node.is_free(self.now) {
            self.handle_input(index, Input::Wake, 0);
            return;
        }
        node.alarms.is_wake_queued = true;
        node.inbox.push_back((Input::Wake, 0));
        self.schedule_next_input(index);
    }

    // ---- running the state machine

    /// Passes `input` to the state machine, charges `cost` to the CPU, and carries out the outputs.
    pub(super) fn handle_input(&mut self, index: usize, input: Input, cost: u64) {
        if self.nodes[index].append_stall.is_some()
            && let io_threads = self.io_threads_for(index, &input)
            && let Some(stall) = &mut self.nodes[index].append_stall
            && stall.blocks(&input, io_threads)
        {
            return stall.hold(input, cost, self.scenario.cluster.config.version);
        }
        let node = &mut self.nodes[index];
        let now = node.clocks.at(SimTime(self.now));
        let id = node.id;
        if let Input::Wake = input {
            node.alarms.is_wake_queued = false;
            let deadline = node.alarms.deadline;
            if deadline.is_none_or(|deadline| deadline > now.monotonic) {
                // The alarm was set for a deadline that has moved since.
                return self.set_alarm(index, deadline);
            }
        }
        let mut machine = self.take_machine(index);
        self.count(event::Kind::Input, id, |digest| input.hash(digest));
        self.trace_input(id, &input);
        let (mut established, mut unanswered, mut is_request) = (None, None, false);
        match &input {
            Input::Request { reply_to, body } => {
                self.count_message(index, reply_to.connection, Traffic::Received(reply_to.id));
                unanswered = (!body.expects_response()).then_some(*reply_to);
                is_request = true;
            }
            Input::Response { connection, id, body } => {
                self.count_message(index, *connection, Traffic::Returned(*id, body));
                if self.watch.is_needed {
                    self.watch_message(index, body.api_key(), super::network::Direction::ToClient);
                }
            }
            Input::Connected { connection } => established = Some(self.connection_of(index, *connection)),
            Input::Closed { connection, .. } => {
                let traffic = match connection {
                    ConnectionId::Outbound(_) => Traffic::Lost,
                    ConnectionId::Inbound(_) => Traffic::Abandoned,
                };
                self.report_traffic(self.connection_of(index, *connection), traffic);
            }
            Input::Wake => self.count_wake(index),
            Input::Opened { .. } | Input::LoggedIn { .. } | Input::Sent { .. } | Input::Disk { .. } | Input::Stop => {}
        }
        let cost = cost + self.measured_time(index, &input);
        let waited = self.nodes[index].usage.writes;
        machine.as_machine().handle(now, input);
        let node = &mut self.nodes[index];
        node.busy_until = self.now + cost;
        node.usage.cpu += cost;
        self.spend(index, codec_time::take());
        if let Some(connection) = established {
            self.send_waiting(connection);
        }
        let is_unread = unanswered
            .is_some_and(|request| self.leave_unread(self.connection_of(index, request.connection), request.id));
        self.carry_out_all(index, machine);
        if let Some(request) = unanswered {
            if !is_unread {
                self.read_from_socket(self.connection_of(index, request.connection), request.id);
            }
            self.complete_request(index, request.connection, self.now);
        }
        let blocked = self.nodes[index].usage.writes - waited;
        if blocked > BLOCKING_WRITES {
            self.congested(index, self.nodes[index].busy_until.max(self.now));
        }
        let node = &mut self.nodes[index];
        if let Some(cores) = &mut node.cores {
            if is_request {
                node.usage.io_threads += cores.end_request(self.now, node.busy_until);
            }
            // A thread that is blocked on the page cache frees its core. `max` is needed if the process has just ended,
            // which resets `busy_until` to now.
            node.busy_until = node.busy_until.saturating_sub(blocked).max(self.now);
            cores.swap_earliest(&mut node.busy_until);
        }
    }

    /// The size of the broker's I/O thread pool, if the input needs that pool. A controller has a separate one.
    #[cold]
    fn io_threads_for(&self, index: usize, input: &Input) -> Option<u32> {
        let Input::Request { reply_to, .. } = input else {
            return None;
        };
        let connection = &self.network.connections[self.connection_of(index, reply_to.connection) as usize];
        (connection.listener == Listener::Broker).then_some(self.scenario.cluster.config.num_io_threads)
    }

    /// Reports and counts a request or response that a state machine is about to handle.
    #[inline(always)]
    fn count_message(&mut self, index: usize, connection: ConnectionId, traffic: Traffic<'_>) {
        self.report_traffic(self.connection_of(index, connection), traffic);
        self.messages += 1;
        self.nodes[index].usage.messages += 1;
    }

    /// The time that Kafka's handler or fetcher thread would spend on an input, beyond `cpu_per_request`.
    #[inline(always)]
    fn measured_time(&mut self, index: usize, input: &Input) -> u64 {
        let connection = match input {
            _ if self.kafka_cpu.is_none() || self.nodes[index].kind != Kind::Server => return 0,
            Input::Request { reply_to, .. } => self.connection_of(index, reply_to.connection),
            Input::Response { connection, .. } => self.connection_of(index, *connection),
            _ => return 0,
        };
        let time = match (&mut self.kafka_cpu, input) {
            (Some(cpu), Input::Request { body, .. }) => cpu.handle(connection, body, self.step),
            (Some(cpu), Input::Response { body, .. }) => cpu.append(connection, body),
            _ => 0,
        };
        time.saturating_sub(self.costs.cpu_per_request)
    }

    /// Charges the CPU time to build a response and to write it on a network thread. Returns when the write is done.
    #[inline(always)]
    pub(super) fn write_response(&mut self, index: usize, connection: Connection, response: &Response) -> u64 {
        let Some(cpu) = &mut self.kafka_cpu else {
            return self.now;
        };
        let [building, writing] = cpu.respond(connection, response, self.step);
        self.spend(index, building);
        let node = &mut self.nodes[index];
        match node.cores.as_mut().filter(|cores| writing > 0 && cores.count() > 1) {
            Some(cores) => cores.write(self.now, connection, writing, node.busy_until, &mut node.usage),
            None => {
                self.spend(index, writing);
                self.now
            }
        }
    }

    /// Charges `time` to the core that handles the current input.
    fn spend(&mut self, index: usize, time: u64) {
        if time > 0 {
            let node = &mut self.nodes[index];
            node.busy_until = node.busy_until.max(self.now) + time;
            node.usage.cpu += time;
        }
    }

    /// Completes a request, so that the server can take the connection's next one, but not before `earliest`.
    pub(super) fn complete_request(&mut self, index: usize, connection: ConnectionId, earliest: u64) {
        let node = &mut self.nodes[index];
        let time = node.busy_until.max(earliest);
        if let Some(cores) = &mut node.cores
            && let Some((input, cost)) = cores.finish(connection, time)
        {
            self.accept_at(index, time, input, cost);
        }
    }

    /// Schedules an input for a process at `time`.
    pub(super) fn accept_at(&mut self, index: usize, time: u64, input: Input, cost: u64) {
        let delivery = Delivery {
            node: index,
            incarnation: self.nodes[index].incarnation,
            input,
            cost,
        };
        self.queue.push(time, WorldEvent::Input(Box::new(delivery)));
    }

    /// Carries out the outputs of a client's state machine after its program has called it.
    #[inline]
    pub(super) fn drain_client(&mut self, client: usize) {
        let index = self.roles.len() + client;
        let codec_time = self.shared.take_codec_time(client);
        self.nodes[index].idle_wakes.0 = 0;
        if self.nodes[index].is_alive() {
            self.spend(index, codec_time);
            self.drain(index);
        }
    }

    /// Carries out a state machine's pending outputs. Does nothing if a program has not opened this client yet.
    #[inline]
    pub(super) fn drain(&mut self, index: usize) {
        if let Kind::Client(client) = self.nodes[index].kind
            && self.shared.clients[client].machine.is_none()
        {
            return;
        }
        let machine = self.take_machine(index);
        self.carry_out_all(index, machine);
    }

    fn carry_out_all(&mut self, index: usize, mut machine: TakenMachine) {
        let polled = machine.as_machine();
        // Destructure each output in a single match. Outputs are large, and passing them on would copy them.
        loop {
            match polled.poll() {
                None => break,
                Some(Output::Open {
                    connection,
                    endpoint,
                    client_id,
                    ..
                }) => self.open_connection(index, connection, endpoint, client_id),
                Some(Output::Close { connection }) => self.close_connection(index, connection),
                Some(Output::Request {
                    connection,
                    id,
                    mut body,
                }) => {
                    if !self.shared.has_topics() {
                        forbid_topic_creation(&mut body);
                    }
                    self.send_request(index, connection, id, body);
                }
                Some(Output::Response { to, body }) => self.send_response(index, to, body),
                Some(Output::Disk { op, what }) => self.start_disk_operation(index, op, what),
                Some(Output::Trace(event)) => self.report_event(index, event),
                Some(Output::Listen { is_open }) => {
                    self.nodes[index].is_closed = !is_open;
                    self.nodes[index].has_listened |= is_open;
                    self.report_listener(index, is_open);
                }
                Some(Output::Halt { reason }) => {
                    self.nodes[index].idle_wakes.0 = 0;
                    return self.halt(index, &reason);
                }
            }
            self.nodes[index].idle_wakes.0 = 0;
        }
        let deadline = polled.deadline();
        self.put_machine(index, machine);
        self.set_alarm(index, deadline);
        if let Kind::Client(client) = self.nodes[index].kind {
            self.collect_client_results(client);
        }
    }

    /// Ensures that an alarm fires by the state machine's deadline.
    #[inline(always)]
    fn set_alarm(&mut self, index: usize, deadline: Option<Instant>) {
        let node = &mut self.nodes[index];
        if let Some(time) = node.alarms.set(deadline, &node.clocks, self.now) {
            let (node, incarnation) = (index, node.incarnation);
            self.queue.push(time, WorldEvent::Alarm { node, incarnation });
        }
    }

    /// Applies a fault's clock change to a node, and to all other nodes of the same program.
    pub(super) fn change_clocks(&mut self, index: usize, change: ClockChange) {
        let indices = match self.nodes[index].kind {
            Kind::Server => index..index + 1,
            Kind::Client(client) => {
                let Range { start, end } = self.programs.member_of(client).endpoints;
                self.roles.len() + start..self.roles.len() + end
            }
        };
        for index in indices {
            self.note(index, Environment::ClockChanged(change));
            let node = &mut self.nodes[index];
            match change {
                ClockChange::Jump(nanos) => node.clocks.jump_wall(nanos),
                ClockChange::WallDrift(ppm) => node.clocks.drift_wall(SimTime(self.now), ppm),
                ClockChange::MonotonicDrift(ppm) => node.clocks.drift_monotonic(SimTime(self.now), ppm),
            }
            self.observer
                .caught_up()
                .wall_clock(node.id, node.clocks.wall_from(SimTime(self.now)));
            node.alarms.rate_changed();
            if let Kind::Client(client) = node.kind {
                self.shared.clients[client].clocks = node.clocks;
            }
            self.report_clocks(index);
            if self.nodes[index].is_alive() {
                self.drain(index);
            }
        }
    }

    /// Collects a client's results for its program, and wakes whatever waits for them.
    fn collect_client_results(&mut self, client: usize) {
        self.shared.at = self.at();
        let had_topics = self.shared.has_topics();
        if self.shared.collect_results(client) {
            self.drivers.notify(self.programs.endpoints[client].member);
        }
        if self.shared.has_topics() != had_topics {
            self.drivers.notify_all();
        }
        while let Some(ClientMachine::Admin(admin)) = &mut self.shared.clients[client].machine
            && let Some((fault, outcome)) = admin.take_outcome()
        {
            self.faults.command_ended(fault, outcome);
        }
        self.woken += self.shared.take_woken();
        self.forward_entries();
        if self.external.is_some() {
            self.deliver_to_sessions(client);
        }
    }

    #[inline(always)]
    fn take_machine(&mut self, index: usize) -> TakenMachine {
        match self.nodes[index].kind {
            Kind::Server => TakenMachine::Server(
                self.nodes[index]
                    .machine
                    .take()
                    .expect("a running server has a machine"),
            ),
            Kind::Client(client) => {
                let machine = self.shared.clients[client].machine.take();
                TakenMachine::Client(machine.expect("a running client has a machine"))
            }
        }
    }

    #[inline(always)]
    fn put_machine(&mut self, index: usize, machine: TakenMachine) {
        match (machine, self.nodes[index].kind) {
            (TakenMachine::Server(machine), _) => self.nodes[index].machine = Some(machine),
            (TakenMachine::Client(machine), Kind::Client(client)) => {
                self.shared.clients[client].machine = Some(machine);
            }
            (TakenMachine::Client(_), Kind::Server) => unreachable!("a machine returns to where it was"),
        }
    }

    /// Ends the process of a state machine that has halted.
    #[cold]
    pub(super) fn halt(&mut self, index: usize, reason: &HaltReason) {
        self.trace_halt(self.nodes[index].id, reason);
        let end = match reason {
            HaltReason::Stopped => Environment::Ended,
            HaltReason::DamagedLog(_) => {
                // As if an operator had moved the intact data to a new log directory, which has a new id.
                self.nodes[index].directories.logs.0 += 1;
                Environment::DamageFound
            }
            _ => self.nodes[index].halted(),
        };
        // Restart here unless a fault still keeps the node down. Otherwise nothing would: the fault that stopped the
        // node may already be over, or there was none.
        let starts_again = matches!(
            end,
            Environment::Ended | Environment::DamageFound | Environment::DiskFailed { .. }
        ) || self.faults.healed && *reason == HaltReason::RegistrationTimeout;
        self.end_shutdown(index, *reason == HaltReason::Stopped);
        self.die(index, State::Dead);
        self.note(index, end);
        if self.nodes[index].membership == super::node::Membership::Removed {
            self.unregister(index);
        } else if starts_again && self.nodes[index].kept_down == 0 {
            self.start(index);
        }
    }

    // ---- the disk

    #[inline(never)]
    fn start_disk_operation(&mut self, index: usize, op: OpId, what: DiskOp) {
        let node = &mut self.nodes[index];
        if let Some(error) = node.disk_error(&what) {
            return self.end_disk_operation(index, op, what.file(), DiskTime::default(), None, Err(error));
        }
        let before = node.disk.size();
        match what {
            // The process blocks while it writes to the page cache, so a slow disk slows the process.
            DiskOp::Write { file, at, bytes } => {
                let begins = node.busy_until.max(self.now);
                let time = disk_time(node, self.costs.disk, bytes.len() as u64);
                if node.drives.has_cache() {
                    node.usage.disk += time;
                }
                let waits = node.drives.write(file, begins, time);
                node.busy_until = begins + waits;
                node.usage.writes += waits;
                self.memory += bytes.len() as u64;
                node.page_cache.touch(file, at, bytes.len() as u64);
                node.disk.write(file, at, bytes);
            }
            DiskOp::Truncate { file, len } => node.disk.truncate(file, len),
            // Do not report the disk's new size yet. The removal or replacement that follows a link does that.
            DiskOp::Link { file, link } => {
                node.page_cache.rename(file, link);
                return node.disk.link(file, link);
            }
            DiskOp::Remove { file } => {
                node.page_cache.remove(file);
                node.disk.remove(file);
            }
            DiskOp::List => {
                let reply = DiskReply::Files(node.disk.list());
                self.end_disk_operation(index, op, None, DiskTime::default(), None, Ok(Reply::Ready(reply)));
            }
            DiskOp::Read { file, at, len } => {
                let bytes = node.disk.slice(file, at, len);
                let missing = node.page_cache.touch(file, at, bytes.len());
                let time = DiskTime::serial(disk_time(node, self.costs.disk, missing));
                node.drives
                    .delay_writes(file, node.busy_until.max(self.now), time.serial);
                if node.drives.has_cache() {
                    node.usage.disk += time.serial;
                }
                self.end_disk_operation(index, op, Some(file), time, None, Ok(Reply::Read(bytes)));
            }
            DiskOp::Sync { file } => {
                let (point, dirty) = node.disk.sync(file);
                self.make_durable(index, op, file, point, dirty);
            }
            DiskOp::Replace { file, bytes } => {
                self.memory += bytes.len() as u64;
                let len = bytes.len() as u64;
                node.page_cache.remove(file);
                node.page_cache.touch(file, 0, len);
                let point = node.disk.replace(file, bytes);
                self.make_durable(index, op, file, point, len);
            }
        }
        if self.observer.wants_stored && self.nodes[index].disk.size() != before {
            self.report_disk_size(index);
        }
    }

    /// Reports the size of a node's files to the observer.
    pub(super) fn report_disk_size(&mut self, index: usize) {
        let node = &self.nodes[index];
        let (bytes, segments) = (node.disk.size(), node.disk.segments());
        self.observer.stored(self.at(), node.id, bytes, segments);
    }

    /// Schedules a sync that makes `file` durable up to `point`, and has to write `bytes`.
    fn make_durable(&mut self, index: usize, op: OpId, file: FileName, point: SyncPoint, bytes: u64) {
        let node = &mut self.nodes[index];
        let fsync = self.costs.fsync(&mut node.fsyncs);
        let (fsync, bytes) = (slow(node, fsync), disk_time(node, self.costs.disk, bytes));
        let time = match node.drives.has_cache() {
            false => DiskTime::serial(fsync + bytes),
            true => DiskTime {
                serial: bytes,
                parallel: fsync,
            },
        };
        let done = Reply::Ready(DiskReply::Done);
        self.end_disk_operation(index, op, Some(file), time, Some(point), Ok(done));
    }

    /// Queues an operation that takes `time` behind the disk's other work, and schedules its completion.
    fn end_disk_operation(
        &mut self,
        index: usize,
        op: OpId,
        file: Option<FileName>,
        time: DiskTime,
        durable: Option<SyncPoint>,
        result: Result<Reply, DiskError>,
    ) {
        let node = &mut self.nodes[index];
        let end = node.drives.work(file, node.busy_until.max(self.now), time);
        if !node.drives.has_cache() {
            node.usage.disk += time.serial;
        }
        let done = DiskDone {
            node: index,
            incarnation: node.incarnation,
            power_cycle: node.power_cycle,
            op,
            file,
            durable,
            result,
        };
        if end > self.now + OVERLOAD {
            self.congested(index, end);
        }
        self.queue.push(end, WorldEvent::Disk(Box::new(done)));
    }

    /// Completes a disk operation. The kernel finishes it even if the process was killed, but then nobody gets the
    /// result.
    pub(super) fn disk_done(&mut self, done: DiskDone) {
        let node = &mut self.nodes[done.node];
        if node.power_cycle != done.power_cycle {
            return;
        }
        if node.stuck_disks > 0 {
            return node.stuck_operations.push(done);
        }
        if let (Some(point), Some(file)) = (done.durable, done.file) {
            node.disk.done(file, point);
            node.durable_votes += u32::from(file == FileName::QuorumState && node.is_in_run(done.incarnation));
        }
        let input = Input::Disk {
            op: done.op,
            file: done.file,
            result: done.result.map(DiskReply::from),
        };
        self.deliver_input(done.node, done.incarnation, input, 0);
    }

    /// Shortens the queued operations of a disk when a fault that slowed it by `factor` ends.
    pub(super) fn speed_up_disk(&mut self, index: usize, factor: f64) {
        let node = &mut self.nodes[index];
        // A write that the process already waits for is not shortened, and later operations stay after it.
        let from = node.busy_until.max(self.now);
        let sooner = |end: u64| end.min(from + (end.saturating_sub(from) as f64 / factor) as u64);
        node.drives.reschedule(sooner);
        self.queue.reschedule(|time, event| match event {
            WorldEvent::Disk(done) if done.node == index => sooner(time),
            _ => time,
        });
    }

    /// Ends one fault that makes a disk hang. After the last one, all held operations complete immediately.
    pub(super) fn release_disk(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        node.stuck_disks -= 1;
        if node.stuck_disks == 0 {
            for done in std::mem::take(&mut node.stuck_operations) {
                self.queue.push(self.now, WorldEvent::Disk(Box::new(done)));
            }
        }
    }
}

/// Turns off auto-creation in a Metadata request. Used until the scenario's topics exist, so that an early client
/// cannot create them with the default settings.
#[cold]
#[inline(never)]
fn forbid_topic_creation(request: &mut Request) {
    if let Request::Metadata(request) = request {
        request.allow_auto_topic_creation = false;
    }
}

#[inline]
fn disk_time(node: &Node, disk: PerByte, bytes: u64) -> u64 {
    slow(node, disk.bytes(bytes))
}

#[inline]
fn slow(node: &Node, time: u64) -> u64 {
    match &node.disk_slowness[..] {
        [] => time,
        factors => (time as f64 * factors.iter().product::<f64>()) as u64,
    }
}
