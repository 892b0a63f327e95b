//! One input and its consequences: the CPU that takes it, the machine that handles it, the outputs that follow.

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
use super::node::{Kind, Node, PerByte, State, Taken};
use crate::codec_time;
use crate::program::client::ClientMachine;

/// A processor or a disk that has work for longer than this holds everybody up.
pub(super) const OVERLOAD: u64 = 250_000_000;
/// So does a disk that blocks the writes of one input for longer than this: a commit waits for several of them in turn.
const BLOCKING_WRITES: u64 = 20_000_000;

impl World<'_> {
    // ---- the way to the machine

    /// An input reaches a process, if that still runs.
    pub(super) fn reach(&mut self, index: usize, incarnation: u32, input: Input, cost: u64) {
        if self.nodes[index].is_in_run(incarnation) {
            self.accept(index, input, cost);
        }
    }

    /// Hands an input to the machine if the CPU is free, else puts it into the inbox.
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
            return self.turn(index, input, cost);
        }
        node.inbox.push_back((input, cost));
        let drained = node.busy_until + cost * node.inbox.len() as u64;
        if node.state == State::Running && drained > self.now + OVERLOAD {
            self.congested(index, drained);
        }
        self.call_later(index);
    }

    /// Reports that the hardware of a node has a backlog until that time.
    #[cold]
    pub(super) fn congested(&mut self, index: usize, until: u64) {
        self.observer.congested(self.at(), self.nodes[index].id, SimTime(until));
    }

    /// Schedules the next input of the inbox for when the CPU is free.
    pub(super) fn call_later(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if node.called || node.inbox.is_empty() || node.state != State::Running {
            return;
        }
        node.called = true;
        let time = node.busy_until.max(self.now);
        let (node, incarnation) = (index, node.incarnation);
        self.queue.push(time, WorldEvent::Call { node, incarnation });
    }

    /// The CPU takes the next input of the inbox.
    pub(super) fn call(&mut self, index: usize, incarnation: u32) {
        let node = &mut self.nodes[index];
        if !node.is_in_run(incarnation) {
            return;
        }
        node.called = false;
        if node.state == State::Running
            && node.busy_until <= self.now
            && let Some((input, cost)) = node.inbox.pop_front()
        {
            self.turn(index, input, cost);
        }
        self.call_later(index);
    }

    /// A machine's deadline may have come.
    pub(super) fn alarm(&mut self, index: usize, incarnation: u32) {
        let node = &mut self.nodes[index];
        if !node.is_in_run(incarnation) {
            return;
        }
        node.alarms.rang();
        if node.alarms.wake_waits {
            return;
        }
        if node.is_free(self.now) {
            self.turn(index, Input::Wake, 0);
            return;
        }
        node.alarms.wake_waits = true;
        node.inbox.push_back((Input::Wake, 0));
        self.call_later(index);
    }

    // ---- the machine

    /// The machine handles `input`, which takes the CPU `cost`, and its outputs are carried out.
    pub(super) fn turn(&mut self, index: usize, input: Input, cost: u64) {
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
            node.alarms.wake_waits = false;
            let deadline = node.alarms.deadline;
            if deadline.is_none_or(|deadline| deadline > now.monotonic) {
                // The alarm was set for a deadline that has moved since.
                return self.set_alarm(index, deadline);
            }
        }
        let mut machine = self.take_machine(index);
        self.count(event::Kind::Input, id, |digest| input.hash(digest));
        self.say_input(id, &input);
        let (mut established, mut unanswered, mut is_request) = (None, None, false);
        match &input {
            Input::Request { reply_to, body } => {
                self.count_message(index, reply_to.connection, Traffic::Received(reply_to.id));
                unanswered = (!body.is_answered()).then_some(*reply_to);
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
                self.show(self.connection_of(index, *connection), traffic);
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
            self.request_is_over(index, request.connection, self.now);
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
            // Whoever waits for the page cache leaves the core to others. A process that has just ended waits for nothing.
            node.busy_until = node.busy_until.saturating_sub(blocked).max(self.now);
            cores.take_turns(&mut node.busy_until);
        }
    }

    /// How many I/O threads the broker has, if the input needs one. A controller has its own.
    #[cold]
    fn io_threads_for(&self, index: usize, input: &Input) -> Option<u32> {
        let Input::Request { reply_to, .. } = input else {
            return None;
        };
        let connection = &self.network.connections[self.connection_of(index, reply_to.connection) as usize];
        (connection.listener == Listener::Broker).then_some(self.scenario.cluster.config.num_io_threads)
    }

    /// A machine is about to handle a request or a response.
    #[inline(always)]
    fn count_message(&mut self, index: usize, connection: ConnectionId, traffic: Traffic<'_>) {
        self.show(self.connection_of(index, connection), traffic);
        self.messages += 1;
        self.nodes[index].usage.messages += 1;
    }

    /// What Kafka's handler or fetcher thread takes for an input, beyond `cpu_per_request`.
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

    /// A server builds a response, and a network thread writes it. Returns when that thread is done.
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

    /// The core that has the current input works so much longer.
    fn spend(&mut self, index: usize, time: u64) {
        if time > 0 {
            let node = &mut self.nodes[index];
            node.busy_until = node.busy_until.max(self.now) + time;
            node.usage.cpu += time;
        }
    }

    /// A server has done with a request: it may take the next one of the connection, not before `earliest`.
    pub(super) fn request_is_over(&mut self, index: usize, connection: ConnectionId, earliest: u64) {
        let node = &mut self.nodes[index];
        let time = node.busy_until.max(earliest);
        if let Some(cores) = &mut node.cores
            && let Some((input, cost)) = cores.finish(connection, time)
        {
            self.accept_at(index, time, input, cost);
        }
    }

    /// A process gets an input later.
    pub(super) fn accept_at(&mut self, index: usize, time: u64, input: Input, cost: u64) {
        let delivery = Delivery {
            node: index,
            incarnation: self.nodes[index].incarnation,
            input,
            cost,
        };
        self.queue.push(time, WorldEvent::Input(Box::new(delivery)));
    }

    /// Carries out what the machine of a client wants after its program used it.
    #[inline]
    pub(super) fn drain_client(&mut self, place: usize) {
        let index = self.roles.len() + place;
        let coding = self.station.take_coding(place);
        self.nodes[index].idle_wakes.0 = 0;
        if self.nodes[index].is_alive() {
            self.spend(index, coding);
            self.drain(index);
        }
    }

    /// Carries out what a machine wants without an input. A program may not have asked for its library yet.
    #[inline]
    pub(super) fn drain(&mut self, index: usize) {
        if let Kind::Client(place) = self.nodes[index].kind
            && self.station.clients[place].machine.is_none()
        {
            return;
        }
        let machine = self.take_machine(index);
        self.carry_out_all(index, machine);
    }

    fn carry_out_all(&mut self, index: usize, mut machine: Taken) {
        let polled = machine.as_machine();
        // One match takes each output apart: they are large, and every step on their way would copy them.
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
                    if !self.station.has_topics() {
                        forbid_topic_creation(&mut body);
                    }
                    self.send_request(index, connection, id, body);
                }
                Some(Output::Response { to, body }) => self.send_response(index, to, body),
                Some(Output::Disk { op, what }) => self.start_disk_operation(index, op, what),
                Some(Output::Trace(event)) => self.state_fact(index, event),
                Some(Output::Listen { is_open }) => {
                    self.nodes[index].is_closed = !is_open;
                    self.nodes[index].has_listened |= is_open;
                    self.show_listener(index, is_open);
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
        if let Kind::Client(place) = self.nodes[index].kind {
            self.after_client_turn(place);
        }
    }

    /// Sees that an alarm rings at a machine's deadline.
    #[inline(always)]
    fn set_alarm(&mut self, index: usize, deadline: Option<Instant>) {
        let node = &mut self.nodes[index];
        if let Some(time) = node.alarms.set(deadline, &node.clocks, self.now) {
            let (node, incarnation) = (index, node.incarnation);
            self.queue.push(time, WorldEvent::Alarm { node, incarnation });
        }
    }

    /// A fault changes the clocks of a node, and of all nodes of the same program.
    pub(super) fn change_clocks(&mut self, index: usize, change: ClockChange) {
        let indices = match self.nodes[index].kind {
            Kind::Server => index..index + 1,
            Kind::Client(place) => {
                let Range { start, end } = self.cast.member_of(place).endpoints;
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
            if let Kind::Client(place) = node.kind {
                self.station.clients[place].clocks = node.clocks;
            }
            self.show_clocks(index);
            if self.nodes[index].is_alive() {
                self.drain(index);
            }
        }
    }

    /// Looks what a client's machine has got for its program.
    fn after_client_turn(&mut self, place: usize) {
        self.station.at = self.at();
        let had_topics = self.station.has_topics();
        if self.station.after_turn(place) {
            self.drivers.news(self.cast.endpoints[place].member);
        }
        if self.station.has_topics() != had_topics {
            self.drivers.news_for_all();
        }
        while let Some(ClientMachine::Admin(admin)) = &mut self.station.clients[place].machine
            && let Some((fault, outcome)) = admin.take_outcome()
        {
            self.faults.command_ended(fault, outcome);
        }
        self.woken += self.station.take_woken();
        self.pass_on_entries();
        if self.external.is_some() {
            self.deliver_to_sessions(place);
        }
    }

    #[inline(always)]
    fn take_machine(&mut self, index: usize) -> Taken {
        match self.nodes[index].kind {
            Kind::Server => Taken::Server(
                self.nodes[index]
                    .machine
                    .take()
                    .expect("a running server has a machine"),
            ),
            Kind::Client(place) => {
                let machine = self.station.clients[place].machine.take();
                Taken::Client(machine.expect("a running client has a machine"))
            }
        }
    }

    #[inline(always)]
    fn put_machine(&mut self, index: usize, machine: Taken) {
        match (machine, self.nodes[index].kind) {
            (Taken::Server(machine), _) => self.nodes[index].machine = Some(machine),
            (Taken::Client(machine), Kind::Client(place)) => {
                self.station.clients[place].machine = Some(machine);
            }
            (Taken::Client(_), Kind::Server) => unreachable!("a machine returns to where it was"),
        }
    }

    /// A machine stops itself.
    #[cold]
    pub(super) fn halt(&mut self, index: usize, reason: &HaltReason) {
        self.say_halt(self.nodes[index].id, reason);
        let end = match reason {
            HaltReason::Stopped => Environment::Ended,
            HaltReason::DamagedLog(_) => {
                // Its host puts what is intact into a new folder.
                self.nodes[index].directories.logs.0 += 1;
                Environment::DamageFound
            }
            _ => self.nodes[index].halted(),
        };
        // The fault that asked for its end may be over already, or there was none.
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
        if let Some(error) = node.fails(&what) {
            return self.end_disk_operation(index, op, what.file(), DiskTime::default(), None, Err(error));
        }
        let before = node.disk.size();
        match what {
            // A write goes to the page cache while the process waits, so that a slow disk slows the process.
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
            // The size is stated by the removal or replacement that follows.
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
                let time = DiskTime::in_turn(disk_time(node, self.costs.disk, missing));
                node.drives
                    .delay_writes(file, node.busy_until.max(self.now), time.in_turn);
                if node.drives.has_cache() {
                    node.usage.disk += time.in_turn;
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
            self.state_size(index);
        }
    }

    /// The files of a node have another size now.
    pub(super) fn state_size(&mut self, index: usize) {
        let node = &self.nodes[index];
        let (bytes, segments) = (node.disk.size(), node.disk.segments());
        self.observer.stored(self.at(), node.id, bytes, segments);
    }

    /// Lets the disk take the time to make `file` durable up to `point`, for which it writes so many bytes.
    fn make_durable(&mut self, index: usize, op: OpId, file: FileName, point: SyncPoint, bytes: u64) {
        let node = &mut self.nodes[index];
        let fsync = self.costs.fsync(&mut node.fsyncs);
        let (fsync, bytes) = (slow(node, fsync), disk_time(node, self.costs.disk, bytes));
        let time = match node.drives.has_cache() {
            false => DiskTime::in_turn(fsync + bytes),
            true => DiskTime {
                in_turn: bytes,
                beside: fsync,
            },
        };
        let done = Reply::Ready(DiskReply::Done);
        self.end_disk_operation(index, op, Some(file), time, Some(point), Ok(done));
    }

    /// Lets the disk work for `time` after everything that it already has to do.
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
            node.usage.disk += time.in_turn;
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

    /// A disk operation is done. The kernel finishes what a killed process began; only the answer has no receiver.
    pub(super) fn disk_done(&mut self, done: DiskDone) {
        let node = &mut self.nodes[done.node];
        if node.power_cycle != done.power_cycle {
            return;
        }
        if node.stuck_disks > 0 {
            return node.unanswered.push(done);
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
        self.reach(done.node, done.incarnation, input, 0);
    }

    /// A fault no longer slows a disk by `factor`, so the operations that are queued on it end sooner.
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

    /// One fault less keeps a disk from answering: without any, it answers all at once.
    pub(super) fn release_disk(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        node.stuck_disks -= 1;
        if node.stuck_disks == 0 {
            for done in std::mem::take(&mut node.unanswered) {
                self.queue.push(self.now, WorldEvent::Disk(Box::new(done)));
            }
        }
    }
}

/// The scenario's topics come first: a client that starts at once must not create them with the defaults.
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
