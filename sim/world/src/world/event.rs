//! The events in the world's queue, and the kinds under which delivered events enter the digest.

use std::hash::Hash;

use broker_core::digest::DigestHasher;
use broker_core::disk::{DiskError, DiskReply, FileName, OpId};
use broker_core::machine::Input;

use super::disk::SyncPoint;
use super::flows::InFlight;
use super::network::{Connection, Handshake, Message};
use super::rope::Rope;
use crate::program::shared_state::SleeperId;

/// An event in the world's queue.
pub(super) enum WorldEvent {
    /// A message reaches its receiver's NIC.
    Message(Box<Message>),
    /// A message leaves its sender for a network card that connections share.
    Departure(Box<InFlight>),
    /// A message has finished passing through the shared network cards.
    Passed,
    /// An input reaches a process.
    Input(Box<Delivery>),
    /// The CPU is free for the next input in the node's inbox.
    NextInput { node: usize, incarnation: u32 },
    /// A state machine's deadline may have been reached.
    Alarm { node: usize, incarnation: u32 },
    /// A disk operation is done.
    Disk(Box<DiskDone>),
    /// A node's process stalls briefly.
    Stall(usize),
    /// The next step of a TCP handshake.
    Handshake(Connection, Handshake),
    /// Both ends of a broken connection are notified.
    Closed(Connection),
    /// A program's sleep ends.
    SleepEnded(SleeperId),
    /// A driver's timer fires. The driver may no longer be waiting for it.
    DriverTimer(usize),
    /// A fault of the plan begins.
    Begin(usize),
    /// A fault of the plan ends.
    End(usize),
    /// Check whether the consumers are ready for the load to start.
    WarmStart,
    /// The scenario's `duration` is over, and all faults end.
    Heal,
    /// Check whether the cluster has settled.
    Settle,
    /// The trial forks: from now on, its environment (such as network latencies) is drawn from this seed.
    Fork(u64),
    /// A timer for real programs fires.
    Program(ProgramTimer),
    /// A real client's login fails, and this connection is closed.
    LoginFailed(u64),
    /// The throttle time of a connection is over.
    Unmuted(Connection),
    /// An autoscaling timer fires for the deployment with this index.
    Scaling(u32, ScalingStep),
}

/// The timers of workers that autoscale on their lag.
#[derive(Clone, Copy, Hash)]
pub(super) enum ScalingStep {
    /// KEDA's polling loop.
    Poll,
    /// The sync loop of Kubernetes' horizontal pod autoscaler.
    Sync,
    /// A start-up delay or a grace period ends.
    Pods,
}

/// The timers of real programs.
#[derive(Clone, Copy)]
pub(super) enum ProgramTimer {
    /// The restart of a client that has exited.
    Restart(u32),
    /// The next run of a readiness probe, by its index among the queries.
    Probe(u32),
    /// A run of a query has taken too long.
    QueryTimeout { query: u32, run: u32 },
    /// The deadline for the programs to become ready.
    ReadyTimeout,
}

// Keep events small, because the queue moves them by value.
const _: () = assert!(size_of::<WorldEvent>() <= 16);

/// An input on its way to a process.
pub(super) struct Delivery {
    pub(super) node: usize,
    pub(super) incarnation: u32,
    pub(super) input: Input,
    /// The CPU time needed to handle the input, in nanoseconds.
    pub(super) cost: u64,
}

/// A completed disk operation.
pub(super) struct DiskDone {
    pub(super) node: usize,
    pub(super) incarnation: u32,
    pub(super) power_cycle: u32,
    pub(super) op: OpId,
    pub(super) file: Option<FileName>,
    /// The point up to which the operation makes the file durable.
    pub(super) durable: Option<SyncPoint>,
    pub(super) result: Result<Reply, DiskError>,
}

/// The pending result of a disk operation.
pub(super) enum Reply {
    Ready(DiskReply),
    /// The bytes of a read. They are only joined into one buffer on completion, to save memory: a starting broker reads
    /// all its files at once.
    Read(Rope),
}

impl From<Reply> for DiskReply {
    fn from(reply: Reply) -> DiskReply {
        match reply {
            Reply::Ready(reply) => reply,
            Reply::Read(bytes) => DiskReply::Data(bytes.join()),
        }
    }
}

/// The kinds of delivered events, for the digest.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Input = 1,
    SleepEnded = 2,
    FaultBegins = 3,
    FaultEnds = 4,
    Heal = 5,
    /// One of the executor's timers, set by a program.
    Timer = 6,
    /// An input from the real world.
    Arrival = 7,
    Scaling = 8,
}

impl Kind {
    pub(super) fn description(self) -> &'static str {
        match self {
            Kind::Input => "handled an input",
            Kind::SleepEnded => "a program woke from sleep",
            Kind::FaultBegins => "a planned fault is due",
            Kind::FaultEnds => "a planned fault is over",
            Kind::Heal => "started waiting for the cluster to settle",
            Kind::Arrival => "took an input from the real world",
            Kind::Timer => "a program's timer fired",
            Kind::Scaling => "an autoscaler's timer fired",
        }
    }
}

/// Returns a closure that hashes `value` into a digest.
pub(super) fn fold(value: impl Hash) -> impl FnOnce(&mut DigestHasher) {
    move |digest| value.hash(digest)
}
