//! One node: its process, its clocks, and what its hardware is busy with.

use std::collections::VecDeque;
use std::time::Duration;

use broker_core::config::BrokerConfig;
use broker_core::disk::{DiskError, DiskOp, FileName};
use broker_core::machine::{Input, Instant, Machine};
use broker_core::random::Random;
use broker_core::types::{Directories, NodeId, Offset, TopicPartition};
use sim_events::clocks::NodeClocks;
use sim_events::history::Environment;
use sim_scenario::faults::Drift;
use sim_scenario::scaled::log_normal;
use sim_scenario::scenario::Hardware;

use super::append_stall::AppendStall;
use super::cores::Cores;
use super::disk::Disk;
use super::drives::Drives;
use super::event::DiskDone;
use super::network::Connection;
use super::page_cache::PageCache;
use super::usage::Usage;
use crate::program::client::ClientMachine;

/// A node.
pub(super) struct Node {
    pub(super) id: NodeId,
    /// As a person would call it: `broker 2`, `controller 1`, `client load/1`.
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) state: State,
    /// Counts the runs of its process from 0.
    pub(super) incarnation: u32,
    /// When each run but a living one ended.
    deaths: Vec<u64>,
    /// Whether its process ended by itself: nothing but a fault's end starts it again.
    pub(super) has_ended: bool,
    pub(super) membership: Membership,
    /// Whether its broker refuses connections, as it does while it starts and while it stops.
    pub(super) is_closed: bool,
    /// Whether this run of its broker has opened its listener.
    pub(super) has_listened: bool,
    /// How many faults keep its process from running.
    pub(super) kept_down: u32,
    /// How many faults pause its process.
    pub(super) kept_still: u32,
    /// How many faults pause its program, but not its libraries.
    pub(super) held_programs: u32,
    pub(super) clocks: NodeClocks,
    /// What faults have the clocks gain.
    pub(super) clock_drift: Drift,
    /// The machine of a server; that of a client is with its program.
    pub(super) machine: Option<Box<dyn Machine>>,

    /// Until when the CPU works on what it has begun.
    pub(super) busy_until: u64,
    /// The other cores, and what goes with having several.
    pub(super) cores: Option<Box<Cores>>,
    /// Inputs that wait for the CPU, with the time that they will take it.
    pub(super) inbox: VecDeque<(Input, u64)>,
    /// Whether an event will take the next input from the inbox.
    pub(super) called: bool,
    /// When the NIC has sent, and received, everything so far.
    pub(super) egress_free: u64,
    pub(super) ingress_free: u64,
    pub(super) disk: Disk,
    /// The data folders on it: others for each disk that the node has had.
    pub(super) directories: Directories,
    /// What the disks have to do.
    pub(super) drives: Drives,
    pub(super) page_cache: PageCache,
    /// Decides how long an fsync takes, if that is left to chance.
    pub(super) fsyncs: Option<Random>,
    /// How many times as long the disk takes, for each fault that slows it.
    pub(super) disk_slowness: Vec<f64>,
    /// How many faults keep the disk from answering.
    pub(super) stuck_disks: u32,
    pub(super) append_stall: Option<Box<AppendStall>>,
    /// How often its disk has made a vote durable that this run has not said to be.
    pub(super) durable_votes: u32,
    /// How often it was woken and did nothing, and since when.
    pub(super) idle_wakes: (u32, u64),
    /// What it would have answered meanwhile.
    pub(super) unanswered: Vec<DiskDone>,
    /// Why the disk fails, for each fault that makes it.
    pub(super) disk_errors: Vec<DiskError>,
    /// Why nothing of a run succeeds on the disk any more.
    pub(super) disk_failure: Option<DiskFailure>,
    /// How many bytes of files the disk has room for; none if there is always more.
    pub(super) disk_size: Option<u64>,
    /// Counts power losses and disks, so that an operation of before has no effect after.
    pub(super) power_cycle: u32,

    /// What it has done; the times are those of all cores together.
    pub(super) usage: Usage,

    pub(super) alarms: Alarms,
    /// The connections that this run of the process has opened, in the order of their numbers from 1.
    pub(super) opened: Vec<Connection>,
}

/// Why nothing of a run of a process succeeds on its disk any more.
#[derive(Clone, Copy)]
pub(super) struct DiskFailure {
    /// Which run.
    run: u32,
    error: DiskError,
    /// The size of the disk, if it is full of the node's own files.
    filled: Option<u64>,
    /// How many bytes the disk has not taken since.
    unwritten: u64,
    /// The first batch among them.
    first: Option<(TopicPartition, Offset)>,
}

/// What runs on a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// A broker or controller.
    Server,
    /// A client, by its place in the cast.
    Client(usize),
}

/// The state of a node's process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    Running,
    /// It is paused: the machine answers pings, but nothing is processed.
    Paused,
    /// It has ended; the machine refuses its connections.
    Dead,
    /// The machine has no power: silence.
    PowerOff,
}

/// A machine that is out of its place while the world drives it.
pub(super) enum Taken {
    Server(Box<dyn Machine>),
    Client(ClientMachine),
}

impl Taken {
    #[inline]
    pub(super) fn as_machine(&mut self) -> &mut dyn Machine {
        match self {
            Taken::Server(machine) => &mut **machine,
            Taken::Client(machine) => machine.as_machine(),
        }
    }
}

/// Whether a node belongs to the cluster. Faults affect only members.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Membership {
    /// A broker or a worker that has not been added yet.
    Spare,
    Member,
    Removed,
}

impl Node {
    /// A node whose process has not started.
    pub(super) fn new(id: NodeId, name: String, kind: Kind, clocks: NodeClocks) -> Node {
        Node {
            id,
            name,
            kind,
            state: State::Dead,
            incarnation: 0,
            deaths: Vec::new(),
            has_ended: false,
            membership: Membership::Member,
            is_closed: false,
            has_listened: false,
            kept_down: 0,
            kept_still: 0,
            held_programs: 0,
            clocks,
            clock_drift: Drift::default(),
            machine: None,
            busy_until: 0,
            cores: None,
            inbox: VecDeque::new(),
            called: false,
            egress_free: 0,
            ingress_free: 0,
            disk: Disk::default(),
            directories: Directories::default(),
            drives: Drives::new(1, None),
            page_cache: PageCache::default(),
            fsyncs: None,
            disk_slowness: Vec::new(),
            stuck_disks: 0,
            append_stall: None,
            durable_votes: 0,
            idle_wakes: (0, 0),
            unanswered: Vec::new(),
            disk_errors: Vec::new(),
            disk_failure: None,
            disk_size: None,
            power_cycle: 0,
            usage: Usage::default(),
            alarms: Alarms::default(),
            opened: Vec::new(),
        }
    }

    /// Gives it what only some scenarios have.
    pub(super) fn equip(&mut self, hardware: &Hardware, config: &BrokerConfig, seed: u64) {
        let has_cores = matches!(self.kind, Kind::Server);
        let cores = hardware.cores.filter(|_| has_cores);
        let per_request = hardware.cpu_per_request.as_nanos() as u64;
        self.cores = cores.map(|count| Box::new(Cores::new(count, config, per_request)));
        self.disk_size = hardware.disk_size;
        let disk = PerByte::from_bandwidth(hardware.disk_bytes_per_sec);
        self.drives = Drives::new(hardware.disks, hardware.dirty_limit.map(|limit| disk.bytes(limit)));
        self.page_cache = PageCache::new(hardware.page_cache_bytes());
        let chance = || Random::new(seed, &format!("fsyncs {}", self.id));
        self.fsyncs = hardware.fsync_p99.map(|_| chance());
    }

    /// Why an operation of this run fails, if it does. After the first failure nothing of a run succeeds: its later writes
    /// would leave a hole.
    #[inline]
    pub(super) fn fails(&mut self, what: &DiskOp) -> Option<DiskError> {
        let written = match what {
            DiskOp::Write { bytes, .. } | DiskOp::Replace { bytes, .. } => Some(bytes.len() as u64),
            _ => None,
        };
        let run = self.incarnation;
        if self.disk_failure.is_none_or(|failure| failure.run != run) {
            // A file is replaced by one that is written beside it.
            let after = self.disk.size() + written.unwrap_or(0);
            let filled = self.disk_size.filter(|size| written.is_some() && after > *size);
            let mut errors = self.disk_errors.iter().copied();
            let error = errors.find(|error| written.is_some() || *error == DiskError::Io);
            self.disk_failure = Some(DiskFailure {
                run,
                error: error.or(filled.map(|_| DiskError::NoSpace))?,
                filled: filled.filter(|_| error.is_none()),
                unwritten: 0,
                first: None,
            });
        }
        let failure = self.disk_failure.as_mut()?;
        if let DiskOp::Write { .. } = what {
            failure.unwritten += written.unwrap_or(0);
        }
        if let DiskOp::Write {
            file: FileName::Segment { partition, .. },
            bytes,
            ..
        } = what
            && let Some(base) = bytes.first_chunk()
        {
            failure
                .first
                .get_or_insert((*partition, Offset(i64::from_be_bytes(*base))));
        }
        Some(failure.error)
    }

    /// The first offset of a log below `end` that its disk has not synced, or never took.
    pub(super) fn not_durable(&self, partition: TopicPartition, end: Offset) -> Option<Offset> {
        let refused = self
            .disk_failure
            .filter(|failure| failure.run == self.incarnation)
            .and_then(|failure| failure.first);
        let refused = refused.filter(|(of, offset)| *of == partition && *offset < end);
        self.disk
            .not_durable(partition, end)
            .or(refused.map(|(_, offset)| offset))
    }

    /// How its process ends that halts now: what the disk has to do with it.
    pub(super) fn halted(&self) -> Environment {
        match self.disk_failure.filter(|failure| failure.run == self.incarnation) {
            None => Environment::Halted,
            Some(DiskFailure { filled, unwritten, .. }) => match filled {
                None => Environment::DiskFailed { lost_bytes: unwritten },
                Some(disk_size) => Environment::DiskFull {
                    disk_size,
                    lost_bytes: unwritten,
                },
            },
        }
    }

    /// What its hardware has done since the trial began.
    pub(super) fn usage(&self) -> Usage {
        let (cores, [network_threads, io_threads]) = match &self.cores {
            Some(cores) => (cores.count(), cores.threads()),
            None => (1, [1, 1]),
        };
        Usage {
            cpu: self.usage.cpu / cores,
            writes: self.usage.writes / cores,
            network_threads: self.usage.network_threads / network_threads,
            io_threads: self.usage.io_threads / io_threads,
            disk: self.usage.disk / self.drives.count(),
            ..self.usage
        }
    }

    /// Whether its process is there, be it running or paused.
    #[inline]
    pub(super) fn is_alive(&self) -> bool {
        matches!(self.state, State::Running | State::Paused)
    }

    /// Whether its process runs, and has nothing to do.
    #[inline]
    pub(super) fn is_free(&self, now: u64) -> bool {
        self.state == State::Running && self.busy_until <= now && self.inbox.is_empty()
    }

    /// Whether its machine gets an input at once, with no core to wait for.
    #[inline]
    pub(super) fn takes_input(&self, now: u64) -> bool {
        self.cores.is_none() && self.is_free(now)
    }

    /// Whether this run of its process is there.
    pub(super) fn is_in_run(&self, incarnation: u32) -> bool {
        self.incarnation == incarnation && self.is_alive()
    }

    /// Whether this run of its process ended before `time`.
    #[inline]
    pub(super) fn died_before(&self, incarnation: u32, time: u64) -> bool {
        self.deaths.get(incarnation as usize).is_some_and(|death| *death < time)
    }

    /// Its process ended: what was in its memory is gone.
    pub(super) fn die(&mut self, state: State, now: u64) {
        self.state = state;
        self.deaths.push(now);
        self.machine = None;
        self.inbox.clear();
        if let Some(stall) = &mut self.append_stall {
            stall.process_ended();
        }
        self.called = false;
        self.busy_until = now;
        if let Some(cores) = &mut self.cores {
            cores.clear(now);
        }
        self.kept_still = 0;
        self.held_programs = 0;
        self.alarms = Alarms::default();
        self.opened.clear();
    }

    /// A new run of its process begins.
    pub(super) fn start(&mut self) {
        self.incarnation = self.deaths.len() as u32;
        self.state = State::Running;
        self.has_ended = false;
        self.has_listened = false;
    }
}

/// When a machine wants to be woken. Deadlines move all the time; the event queue gets an alarm only when one comes closer
/// than every alarm that is set, and an alarm that rings too early is set again.
#[derive(Default)]
pub(super) struct Alarms {
    /// The times at which alarms will ring, the latest first.
    set: Vec<u64>,
    /// The machine's deadline after its last turn.
    pub(super) deadline: Option<Instant>,
    /// Whether an alarm will ring by that deadline.
    is_covered: bool,
    /// Whether a wake waits in the inbox.
    pub(super) wake_waits: bool,
}

impl Alarms {
    /// The time of a further alarm, if `deadline` needs one. Nothing rings before `now`.
    #[inline(always)]
    pub(super) fn set(&mut self, deadline: Option<Instant>, clocks: &NodeClocks, now: u64) -> Option<u64> {
        if deadline == self.deadline && self.is_covered {
            return None;
        }
        (self.deadline, self.is_covered) = (deadline, !self.wake_waits);
        if self.wake_waits {
            return None;
        }
        let time = clocks.when(deadline?).0.max(now);
        if self.set.last().is_some_and(|earliest| *earliest <= time) {
            return None;
        }
        self.set.push(time);
        Some(time)
    }

    /// The node's monotonic clock goes at another rate: the deadline has another time.
    pub(super) fn rate_changed(&mut self) {
        self.is_covered = false;
    }

    /// The earliest alarm rang.
    pub(super) fn rang(&mut self) {
        self.set.pop();
        self.is_covered = false;
    }
}

/// What work costs, in nanoseconds.
pub(super) struct Costs {
    /// Whether servers have several cores, and clients pay for records instead of bytes.
    pub(super) has_cores: bool,
    pub(super) cpu_per_request: u64,
    cpu_per_byte: PerByte,
    pub(super) nic: PerByte,
    pub(super) disk: PerByte,
    fsync: Duration,
    /// How many times as long one fsync of a hundred takes.
    fsync_tail: f64,
}

/// Nanoseconds a byte, as a fraction of 2^20.
#[derive(Clone, Copy)]
pub(super) struct PerByte(u64);

impl PerByte {
    #[inline]
    pub(super) fn bytes(self, count: u64) -> u64 {
        ((u128::from(count) * u128::from(self.0)) >> 20) as u64
    }

    fn from_bandwidth(bytes_per_second: u64) -> PerByte {
        PerByte(((1_000_000_000_u128 << 20) / u128::from(bytes_per_second.max(1))) as u64)
    }
}

impl Costs {
    pub(super) fn new(hardware: &Hardware) -> Costs {
        let nanos = |duration: Duration| duration.as_nanos() as u64;
        Costs {
            has_cores: hardware.cores.is_some(),
            cpu_per_request: nanos(hardware.cpu_per_request),
            cpu_per_byte: PerByte((hardware.cpu_per_byte_ns * f64::from(1 << 20)) as u64),
            nic: PerByte::from_bandwidth(hardware.nic_bytes_per_sec),
            disk: PerByte::from_bandwidth(hardware.disk_bytes_per_sec),
            fsync: hardware.fsync,
            fsync_tail: hardware.fsync_p99.map_or(1.0, |p99| {
                p99.as_nanos() as f64 / hardware.fsync.as_nanos().max(1) as f64
            }),
        }
    }

    /// The CPU time of a message that a node receives.
    #[inline]
    pub(super) fn cpu(&self, kind: Kind, bytes: u64) -> u64 {
        match kind {
            Kind::Client(_) if self.has_cores => self.cpu_per_request,
            _ => self.cpu_per_request + self.cpu_per_byte.bytes(bytes),
        }
    }

    /// The time of an fsync besides the bytes that it writes.
    pub(super) fn fsync(&self, chance: &mut Option<Random>) -> u64 {
        match chance {
            None => self.fsync.as_nanos() as u64,
            Some(random) => log_normal(self.fsync, self.fsync_tail, random),
        }
    }
}

#[cfg(test)]
mod tests {
    use broker_core::random::Random;
    use sim_events::clocks::EPOCH;
    use sim_events::history::SimTime;

    use super::*;

    #[test]
    fn moving_deadlines_set_few_alarms() {
        let clocks = NodeClocks::draw(&mut Random::new(1, "clock"));
        let second = |s: u64| Some(Instant(EPOCH + s * 1_000_000_000));
        let mut alarms = Alarms::default();
        assert!(alarms.set(second(10), &clocks, 0).is_some());
        for deadline in [second(20), second(30), None, second(15)] {
            assert_eq!(
                alarms.set(deadline, &clocks, 0),
                None,
                "an earlier alarm is set already"
            );
        }
        assert!(alarms.set(second(5), &clocks, 0).is_some(), "closer than every alarm");
        alarms.rang();
        assert_eq!(
            alarms.set(second(12), &clocks, 6_000_000_000),
            None,
            "the alarm of 10 s is still set"
        );
        alarms.rang();
        assert!(alarms.set(second(12), &clocks, 11_000_000_000).is_some());
    }

    #[test]
    fn a_clock_that_goes_faster_has_its_deadline_earlier() {
        let mut clocks = NodeClocks::draw(&mut Random::new(1, "clock"));
        let deadline = Some(Instant(EPOCH + 10_000_000_000));
        let mut alarms = Alarms::default();
        let first = alarms.set(deadline, &clocks, 0).expect("the first alarm");
        clocks.drift_monotonic(SimTime(0), 1_000_000);
        alarms.rate_changed();
        let second = alarms.set(deadline, &clocks, 0).expect("an earlier one");
        assert!(
            (first / 2).abs_diff(second) < 1_000_000,
            "twice as fast: {first}, then {second}"
        );
        clocks.drift_monotonic(SimTime(0), -500_000);
        alarms.rate_changed();
        let third = alarms.set(deadline, &clocks, 0);
        assert_eq!(third, None, "one that rings too early is set anew when it has rung");
    }

    #[test]
    fn bandwidth_becomes_time() {
        for (bandwidth, bytes, nanos) in [
            (1_000_000_000, 1_000, 1_000),
            (125_000_000, 1_000, 8_000),
            (1_000_000, 5_000_000, 5_000_000_000),
        ] {
            assert_eq!(
                PerByte::from_bandwidth(bandwidth).bytes(bytes),
                nanos,
                "{bytes} at {bandwidth}"
            );
        }
    }
}
