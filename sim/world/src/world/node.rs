//! The state of a node: its process, its clocks, and the load on its hardware.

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

/// A simulated host and the process that runs on it.
pub(super) struct Node {
    pub(super) id: NodeId,
    /// The display name: `broker 2`, `controller 1`, `client load/1`.
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) state: State,
    /// The number of the process's current or latest run, from 0.
    pub(super) incarnation: u32,
    /// When each past incarnation ended, indexed by incarnation.
    deaths: Vec<u64>,
    /// Whether the process exited by itself. Only the end of a fault then restarts it.
    pub(super) has_ended: bool,
    pub(super) membership: Membership,
    /// Whether the broker refuses connections, as it does during startup and shutdown.
    pub(super) is_closed: bool,
    /// Whether the broker's current incarnation has opened its listener.
    pub(super) has_listened: bool,
    /// The number of active faults that keep the process down.
    pub(super) kept_down: u32,
    /// The number of active faults that pause the process.
    pub(super) kept_paused: u32,
    /// The number of active faults that pause the application code, but not its Kafka clients.
    pub(super) held_programs: u32,
    pub(super) clocks: NodeClocks,
    /// The clock drift that faults currently cause.
    pub(super) clock_drift: Drift,
    /// A server's state machine. A client's is in the shared state instead.
    pub(super) machine: Option<Box<dyn Machine>>,

    /// When the CPU finishes the work that it has started.
    pub(super) busy_until: u64,
    /// The other cores and the thread pools of a multi-core server.
    pub(super) cores: Option<Box<Cores>>,
    /// The inputs that wait for the CPU, each with its CPU cost.
    pub(super) inbox: VecDeque<(Input, u64)>,
    /// Whether an event is scheduled to take the next input from the inbox.
    pub(super) is_input_scheduled: bool,
    /// When the NIC finishes sending, and receiving, everything queued so far.
    pub(super) egress_free: u64,
    pub(super) ingress_free: u64,
    pub(super) disk: Disk,
    /// The ids of the log directories, which change when the disk is replaced.
    pub(super) directories: Directories,
    /// The timing of the disks.
    pub(super) drives: Drives,
    pub(super) page_cache: PageCache,
    /// The random stream for fsync durations, if they vary.
    pub(super) fsyncs: Option<Random>,
    /// The slowdown factor of each active fault that slows the disk.
    pub(super) disk_slowness: Vec<f64>,
    /// The number of active faults that make the disk hang.
    pub(super) stuck_disks: u32,
    pub(super) append_stall: Option<Box<AppendStall>>,
    /// The number of votes that the disk has made durable, and that this incarnation has not yet reported as stored.
    pub(super) durable_votes: u32,
    /// The number of wake-ups without any output, and the time of the first.
    pub(super) idle_wakes: (u32, u64),
    /// The completed disk operations that are held back while the disk hangs.
    pub(super) stuck_operations: Vec<DiskDone>,
    /// The error of each active fault that makes the disk fail.
    pub(super) disk_errors: Vec<DiskError>,
    /// The first disk failure of an incarnation, after which all of its disk operations fail.
    pub(super) disk_failure: Option<DiskFailure>,
    /// The disk's capacity in bytes. `None` if unlimited.
    pub(super) disk_size: Option<u64>,
    /// Counts power losses and disk replacements, so that an operation from before one has no effect after it.
    pub(super) power_cycle: u32,

    /// The hardware's utilization so far. Times are summed over all cores.
    pub(super) usage: Usage,

    pub(super) alarms: Alarms,
    /// The connections that this incarnation has opened, in the order of their numbers, which start at 1.
    pub(super) opened: Vec<Connection>,
}

/// A disk failure, after which all disk operations of that incarnation fail.
#[derive(Clone, Copy)]
pub(super) struct DiskFailure {
    /// The incarnation that saw the failure.
    run: u32,
    error: DiskError,
    /// The disk's capacity, if the node's own files filled it.
    filled: Option<u64>,
    /// The number of bytes that the disk has rejected since the failure.
    unwritten: u64,
    /// The partition and the base offset of the first rejected batch.
    first: Option<(TopicPartition, Offset)>,
}

/// What runs on a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// A broker or controller.
    Server,
    /// A client, with its endpoint index.
    Client(usize),
}

/// The state of a node's process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    Running,
    /// The process is paused: the host still responds to pings, but nothing is processed.
    Paused,
    /// The process has ended, and the host refuses connections.
    Dead,
    /// The host has no power, and never responds.
    PowerOff,
}

/// A state machine that is temporarily moved out of its owner while the world drives it.
pub(super) enum TakenMachine {
    Server(Box<dyn Machine>),
    Client(ClientMachine),
}

impl TakenMachine {
    #[inline]
    pub(super) fn as_machine(&mut self) -> &mut dyn Machine {
        match self {
            TakenMachine::Server(machine) => &mut **machine,
            TakenMachine::Client(machine) => machine.as_machine(),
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
            kept_paused: 0,
            held_programs: 0,
            clocks,
            clock_drift: Drift::default(),
            machine: None,
            busy_until: 0,
            cores: None,
            inbox: VecDeque::new(),
            is_input_scheduled: false,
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
            stuck_operations: Vec::new(),
            disk_errors: Vec::new(),
            disk_failure: None,
            disk_size: None,
            power_cycle: 0,
            usage: Usage::default(),
            alarms: Alarms::default(),
            opened: Vec::new(),
        }
    }

    /// Applies the scenario's optional hardware features: cores, disk size, drives, page cache and variable fsync
    /// times.
    pub(super) fn configure_hardware(&mut self, hardware: &Hardware, config: &BrokerConfig, seed: u64) {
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

    /// The error with which a disk operation fails, if any. After the first failure, all operations of that incarnation
    /// fail, because later writes would leave a hole.
    #[inline]
    pub(super) fn disk_error(&mut self, what: &DiskOp) -> Option<DiskError> {
        let written = match what {
            DiskOp::Write { bytes, .. } | DiskOp::Replace { bytes, .. } => Some(bytes.len() as u64),
            _ => None,
        };
        let run = self.incarnation;
        if self.disk_failure.is_none_or(|failure| failure.run != run) {
            // A replacement also needs its full size, because it is written next to the old file.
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

    /// The first offset of a log below `end` that the disk has not synced, or has rejected.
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

    /// The history event for a process that halts now, which names a disk failure if there was one.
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

    /// The hardware's utilization since the trial began, averaged per core, thread and disk.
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

    /// Whether the process exists, either running or paused.
    #[inline]
    pub(super) fn is_alive(&self) -> bool {
        matches!(self.state, State::Running | State::Paused)
    }

    /// Whether the process is running and idle.
    #[inline]
    pub(super) fn is_free(&self, now: u64) -> bool {
        self.state == State::Running && self.busy_until <= now && self.inbox.is_empty()
    }

    /// Whether an input can be handled immediately, without queueing for a core.
    #[inline]
    pub(super) fn takes_input(&self, now: u64) -> bool {
        self.cores.is_none() && self.is_free(now)
    }

    /// Whether this incarnation of the process is alive.
    pub(super) fn is_in_run(&self, incarnation: u32) -> bool {
        self.incarnation == incarnation && self.is_alive()
    }

    /// Whether this incarnation of the process ended before `time`.
    #[inline]
    pub(super) fn died_before(&self, incarnation: u32, time: u64) -> bool {
        self.deaths.get(incarnation as usize).is_some_and(|death| *death < time)
    }

    /// Ends the process, and drops everything that was in its memory.
    pub(super) fn die(&mut self, state: State, now: u64) {
        self.state = state;
        self.deaths.push(now);
        self.machine = None;
        self.inbox.clear();
        if let Some(stall) = &mut self.append_stall {
            stall.process_ended();
        }
        self.is_input_scheduled = false;
        self.busy_until = now;
        if let Some(cores) = &mut self.cores {
            cores.clear(now);
        }
        self.kept_paused = 0;
        self.held_programs = 0;
        self.alarms = Alarms::default();
        self.opened.clear();
    }

    /// Starts a new incarnation of the process.
    pub(super) fn start(&mut self) {
        self.incarnation = self.deaths.len() as u32;
        self.state = State::Running;
        self.has_ended = false;
        self.has_listened = false;
    }
}

/// The wake-up timers of a state machine. Its deadline moves constantly, so an alarm is only queued when the deadline
/// is earlier than every alarm already set. An alarm that fires too early is set again.
#[derive(Default)]
pub(super) struct Alarms {
    /// The times of the queued alarms, latest first.
    set: Vec<u64>,
    /// The state machine's deadline after its last input.
    pub(super) deadline: Option<Instant>,
    /// Whether an alarm will fire by `deadline`.
    is_covered: bool,
    /// Whether a wake-up is already in the inbox.
    pub(super) is_wake_queued: bool,
}

impl Alarms {
    /// Returns the time of a new alarm, if `deadline` needs one. That time is never before `now`.
    #[inline(always)]
    pub(super) fn set(&mut self, deadline: Option<Instant>, clocks: &NodeClocks, now: u64) -> Option<u64> {
        if deadline == self.deadline && self.is_covered {
            return None;
        }
        (self.deadline, self.is_covered) = (deadline, !self.is_wake_queued);
        if self.is_wake_queued {
            return None;
        }
        let time = clocks.when(deadline?).0.max(now);
        if self.set.last().is_some_and(|earliest| *earliest <= time) {
            return None;
        }
        self.set.push(time);
        Some(time)
    }

    /// Forces the alarm to be recomputed, because the node's monotonic clock now runs at a different rate.
    pub(super) fn rate_changed(&mut self) {
        self.is_covered = false;
    }

    /// Removes the earliest alarm, which has fired.
    pub(super) fn fired(&mut self) {
        self.set.pop();
        self.is_covered = false;
    }
}

/// The costs of the hardware's operations, in nanoseconds.
pub(super) struct Costs {
    /// Whether servers have several cores. Clients then pay CPU time per record instead of per byte.
    pub(super) has_cores: bool,
    pub(super) cpu_per_request: u64,
    cpu_per_byte: PerByte,
    pub(super) nic: PerByte,
    pub(super) disk: PerByte,
    fsync: Duration,
    /// The ratio of the 99th percentile of fsync times to `fsync`.
    fsync_tail: f64,
}

/// A cost in nanoseconds per byte, in fixed point with 20 fractional bits.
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

    /// The duration of an fsync, excluding the time to write its bytes.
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
        alarms.fired();
        assert_eq!(
            alarms.set(second(12), &clocks, 6_000_000_000),
            None,
            "the alarm of 10 s is still set"
        );
        alarms.fired();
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
